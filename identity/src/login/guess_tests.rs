use std::sync::Arc;

use clock::{ManualClock, SeededRng, WallClock};
use futures::future::join_all;
use serde_json::{Value, json};
use store::testing::Cluster;

use super::*;
use crate::bootstrap::Seed;
use crate::login::totp::passcode;
use crate::model::Document;
use crate::names;
use crate::passwords::HashCost;
use crate::row::{CREDENTIALS, DEFAULT_DOMAIN, USERS};
use crate::secrets::CredentialRow;
use crate::service::IdentityOptions;

const PASSWORD: &str = "the-admins-password";
const LOCKOUT_MS: u64 = 300_000;

/// A clock that is ahead of another one by so much.
struct Ahead(ManualClock, u64);

impl WallClock for Ahead {
    fn now_ms(&self) -> u64 {
        self.0.now_ms() + self.1
    }
}

/// Two processes of one cluster, its only user, and the clock of all.
struct Two {
    processes: [Identity; 2],
    user: String,
    clock: ManualClock,
}

impl Two {
    async fn start(lockout_failures: u32) -> Self {
        Self::start_ahead(lockout_failures, 0).await
    }

    /// The second one's clock is ahead.
    async fn start_ahead(lockout_failures: u32, ahead_ms: u64) -> Self {
        let cluster = Cluster::default();
        let clock = cluster.clock.clone();
        let process = |rng, ahead_ms| {
            let options = IdentityOptions {
                lockout_failures,
                lockout_s: LOCKOUT_MS / 1000,
                hash_cost: HashCost::least(),
                ..IdentityOptions::default()
            };
            let (store, rng) = (cluster.store.clone(), Arc::new(SeededRng::new(rng)));
            let clock = Arc::new(Ahead(clock.clone(), ahead_ms));
            Identity::new(store, clock, rng, &[1; 32], options)
        };
        let processes = [process(1, 0), process(2, ahead_ms)];
        let seed = Seed {
            admin: "admin".into(),
            password: PASSWORD.into(),
            project: "default".into(),
            access_key: None,
            secret_key: None,
            region: "here".into(),
            former_catalogs: Vec::new(),
            salt: None,
            catalog: Vec::new(),
        };
        processes[0].bootstrap(&seed).await.expect("bootstrapped");
        // Its password was set in the same millisecond.
        clock.advance_ms(2);
        let user = names::find(&processes[0].records, USERS, DEFAULT_DOMAIN, "admin").await;
        Self {
            user: user.expect("read").expect("there"),
            processes,
            clock,
        }
    }

    /// Gives the user one-time passwords, and a rule if it names methods; answers the code of now.
    async fn rule(&self, methods: &[&str]) -> String {
        let records = &self.processes[0].records;
        let (_, mut row) = records
            .get::<Document>(USERS, &self.user)
            .await
            .expect("read")
            .expect("there");
        if !methods.is_empty() {
            let options = json!({ "multi_factor_auth_enabled": true, "multi_factor_auth_rules": [methods] });
            row.insert("options".into(), options);
            records.put(USERS, &self.user, &row).await.expect("put");
        }
        let seed = CredentialRow {
            kind: "totp".into(),
            user: self.user.clone(),
            project: None,
            blob: self.processes[0].seal_blob("seed", "GEZDGNBVGY3TQOJQGEZDGNBVGY3TQOJQ"),
        };
        records.put(CREDENTIALS, "seed", &seed).await.expect("put");
        passcode(b"12345678901234567890", records.now_ms() / 30_000)
    }

    async fn log_in(&self, process: usize, password: Option<&str>, code: Option<&str>) -> Result<(), LoginError> {
        let mut identity = json!({ "methods": [] });
        for (method, field, proof) in [("totp", "passcode", code), ("password", "password", password)] {
            if let Some(proof) = proof {
                identity["methods"].as_array_mut().expect("a list").push(json!(method));
                identity[method] = json!({ "user": { "id": self.user, field: proof } });
            }
        }
        let request: Value = json!({ "auth": { "identity": identity } });
        self.processes[process].log_in(&request, None).await.map(drop)
    }

    async fn remembered(&self) -> Option<Lockout> {
        let found = self.processes[0].records.get::<Lockout>(LOCKOUTS, &self.user).await;
        found.expect("read").map(|(_, row)| row)
    }
}

#[test]
fn a_guess_is_counted_before_it_is_judged() {
    let lockout = |failures, judging| Lockout {
        failures,
        judging,
        last_ms: 10,
    };
    let next = |before| count(before, 3, 100, 20);
    let first = Lockout {
        failures: 1,
        judging: 1,
        last_ms: 20,
    };
    assert_eq!(next(None), Count::Allowed(first));
    assert_eq!(
        next(Some(lockout(2, 0))),
        Count::Allowed(Lockout { failures: 3, ..first })
    );
    assert_eq!(next(Some(lockout(3, 1))), Count::Wait);
    assert_eq!(next(Some(lockout(3, 0))), Count::Locked);
    assert_eq!(
        count(Some(lockout(3, 0)), 3, 100, 110),
        Count::Allowed(Lockout { last_ms: 110, ..first })
    );

    assert_eq!(judged(lockout(3, 1), Verdict::Right), None);
    assert_eq!(
        judged(lockout(3, 2), Verdict::Right),
        Some(lockout(1, 1)),
        "another one is being judged"
    );
    assert_eq!(judged(lockout(3, 1), Verdict::Wrong), Some(lockout(3, 0)));
    assert_eq!(judged(lockout(3, 1), Verdict::Neither), Some(lockout(2, 0)));
}

#[tokio::test(start_paused = true)]
async fn sec_1_guesses_at_once_are_no_more_than_one_after_the_other() {
    let two = Two::start(10).await;
    let code = two.rule(&["totp"]).await;
    let wrong = if code == "000000" { "000001" } else { "000000" };
    let guesses = (0..100).map(|guess| two.log_in(guess % 2, None, Some(wrong)));
    assert!(join_all(guesses).await.iter().all(Result::is_err));
    assert_eq!(
        two.remembered().await.map(|row| (row.failures, row.judging)),
        Some((10, 0))
    );
    for process in 0..2 {
        let refused = two.log_in(process, None, Some(&code)).await;
        assert!(matches!(refused, Err(LoginError::Unproven)), "{refused:?}");
    }
    two.clock.advance_ms(LOCKOUT_MS);
    let code = passcode(b"12345678901234567890", two.clock.now_ms() / 30_000);
    two.log_in(1, None, Some(&code)).await.expect("unlocked");
    assert_eq!(two.remembered().await, None);
}

#[tokio::test(start_paused = true)]
async fn sec_1_a_clock_that_is_ahead_neither_forgives_guesses_nor_locks_for_longer() {
    let two = Two::start_ahead(4, 48 * 3_600_000).await;
    for guess in 0..4 {
        assert!(two.log_in(guess % 2, Some("wrong"), None).await.is_err());
    }
    assert_eq!(two.remembered().await.map(|row| row.failures), Some(4));
    let locked = two.log_in(0, Some(PASSWORD), None).await;
    assert!(matches!(locked, Err(LoginError::Unproven)), "{locked:?}");
    // Both go by the shard's time, which may be a little behind.
    two.clock.advance_ms(2 * LOCKOUT_MS);
    two.log_in(0, Some(PASSWORD), None).await.expect("unlocked");
}

/// Who has the password gets no more codes to try than who has not.
#[tokio::test(start_paused = true)]
async fn sec_1_a_right_password_does_not_forgive_wrong_codes() {
    let two = Two::start(2).await;
    let code = two.rule(&["password", "totp"]).await;
    let wrong = if code == "000000" { "000001" } else { "000000" };
    for _ in 0..2 {
        assert!(two.log_in(0, Some(PASSWORD), Some(wrong)).await.is_err());
        // One factor of two is neither a failure nor a login; nor is proving the password to change it.
        assert!(two.log_in(0, Some(PASSWORD), None).await.is_err());
        let known = two.processes[0]
            .may_change_password(&two.user, PASSWORD, PASSWORD, None)
            .await;
        assert!(!matches!(known, Ok(()) | Err(LoginError::Contended)), "{known:?}");
    }
    assert!(two.log_in(0, Some(PASSWORD), Some(&code)).await.is_err(), "locked");
    two.clock.advance_ms(LOCKOUT_MS);
    let code = passcode(b"12345678901234567890", two.clock.now_ms() / 30_000);
    two.log_in(0, Some(PASSWORD), Some(&code)).await.expect("unlocked");
}

/// Services start many workers that log in as one user: none of them is locked out by the others.
#[tokio::test(start_paused = true)]
async fn right_passwords_at_once_all_log_in() {
    let two = Two::start(2).await;
    let logins = (0..6).map(|login| two.log_in(login % 2, Some(PASSWORD), None));
    for login in join_all(logins).await {
        login.expect("a token");
    }
    assert_eq!(two.remembered().await, None, "nothing stays on record");
}

#[tokio::test(start_paused = true)]
async fn sec_1_a_code_alone_is_a_login_only_by_a_rule() {
    let two = Two::start(10).await;
    let code = two.rule(&[]).await;
    assert!(two.log_in(0, None, Some(&code)).await.is_err());
    assert_eq!(two.remembered().await, None, "it was not even judged");
    two.log_in(0, Some(PASSWORD), Some(&code)).await.expect("two factors");
}

/// Whoever knew a user's name kept them out, with ten wrong passwords every five minutes.
#[tokio::test(start_paused = true)]
async fn sec_1_wrong_passwords_from_elsewhere_keep_nobody_out() {
    let two = Two::start(3).await;
    let log_in = async |from: &str, password: &str| {
        let user = json!({ "id": two.user, "password": password });
        let request = json!({ "auth": { "identity": { "methods": ["password"], "password": { "user": user } } } });
        let from = Some(from.parse().expect("an address"));
        two.processes[0].log_in(&request, from).await.is_ok()
    };
    for _ in 0..6 {
        assert!(!log_in("192.0.2.1", "wrong").await);
    }
    for (from, is_in) in [("192.0.2.1", false), ("192.0.2.2", true)] {
        assert_eq!(log_in(from, PASSWORD).await, is_in, "{from}");
    }
    // Many addresses together have no more tries than twenty.
    for address in 0..20 {
        for _ in 0..3 {
            assert!(!log_in(&format!("198.51.100.{address}"), "wrong").await);
        }
    }
    assert!(!log_in("192.0.2.2", PASSWORD).await);
    two.clock.advance_ms(2 * LOCKOUT_MS);
    assert!(log_in("192.0.2.2", PASSWORD).await);
}
