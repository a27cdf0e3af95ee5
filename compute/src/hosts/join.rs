//! One-time tokens with which hosts register their keys.
//!
//! ```text
//! invite/HOST    a row: { secret_sha256, expires_ms, timeline }; the entry that registers the key deletes it
//! ```

use std::sync::Arc;
use std::time::Duration;

use audit::Importance;
use axum::Router;
use axum::body::to_bytes;
use axum::extract::{Request, State};
use axum::routing::post;
use compute_protocol::join;
use futures::future::BoxFuture;
use http::StatusCode;
use ledger::{LedgerError, retry};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use store::RecordCondition;
use subtle::ConstantTimeEq;
use tokio::sync::Semaphore;

use super::admin::{HostError, Invitation, LEFTOVERS_MAX, check_name};
use crate::entry::Entry;
use crate::rows::{Host, names, stored};
use crate::service::Compute;

const INVITATIONS: &[u8] = b"invite/";
const VALID_MS: u64 = 3_600_000;
/// Requests that may read the records at once; their senders are not authenticated yet (MEM-1).
const REQUESTS_MAX: usize = 256;
const BODY_WITHIN: Duration = Duration::from_secs(10);

#[derive(Serialize, Deserialize)]
struct InvitationRow {
    secret_sha256: String,
    expires_ms: u64,
    /// A token of an earlier timeline may have been used or revoked in the lost changes.
    #[serde(default)]
    timeline: u64,
}

pub(super) fn invitation_name(host: &str) -> Vec<u8> {
    [INVITATIONS, host.as_bytes()].concat()
}

fn sha256(secret: &str) -> String {
    hex::encode(Sha256::digest(secret))
}

fn same(one: &str, other: &str) -> bool {
    one.as_bytes().ct_eq(other.as_bytes()).into()
}

impl Compute {
    /// Creates a host's token, and revokes its previous one. With `replace`, the host may exist; its key works until the token
    /// is used.
    ///
    /// # Errors
    /// [`HostError`]
    pub fn invite_host<'a>(&'a self, name: &'a str, replace: bool) -> BoxFuture<'a, Result<Invitation, HostError>> {
        Box::pin(async move {
            check_name(name)?;
            if !replace && self.ledger.record(&names::host(name)).await?.is_some() {
                return Err(HostError::Exists(name.to_owned()));
            }
            let mut bytes = [0; 32];
            self.ledger.rng.fill(&mut bytes);
            let (secret, expires_ms) = (hex::encode(bytes), self.ledger.now_ms() + VALID_MS);
            let row = InvitationRow {
                secret_sha256: sha256(&secret),
                expires_ms,
                timeline: self.ledger.timeline().await?,
            };
            retry(|| async {
                let mut entry = self.expired_invitations().await?;
                entry.put(invitation_name(name), RecordCondition::Any, &row);
                Ok(self.committed(entry).await?.then_some(()))
            })
            .await
            .map(|()| Invitation { secret, expires_ms })
        })
    }

    async fn expired_invitations(&self) -> Result<Entry, LedgerError> {
        let mut removal = Entry::default();
        for (name, record) in self.ledger.all(INVITATIONS, LEFTOVERS_MAX).await? {
            let invitation = stored::<InvitationRow>(&record)?;
            if invitation.row.expires_ms <= self.ledger.now_ms() {
                removal.remove(name, invitation.unchanged());
            }
        }
        Ok(removal)
    }

    async fn join(&self, request: &join::Request) -> Result<(), HostError> {
        check_name(&request.host)?;
        let (name, shown) = (invitation_name(&request.host), sha256(&request.secret));
        let timeline = self.ledger.timeline().await?;
        let is_valid = |row: &InvitationRow| {
            row.timeline == timeline && same(&row.secret_sha256, &shown) && self.ledger.now_ms() < row.expires_ms
        };
        retry(|| async {
            let invitation = self.ledger.get::<InvitationRow>(&name).await?;
            let Some(invitation) = invitation.filter(|invitation| is_valid(&invitation.row)) else {
                let host = self.ledger.get::<Host>(&names::host(&request.host)).await?;
                let is_retry = host.is_some_and(|host| same(&host.row.key_sha256, &request.key_sha256));
                return is_retry.then_some(Some(())).ok_or(HostError::BadToken);
            };
            let mut entry = self.registration(&request.host, &request.key_sha256).await?;
            entry.remove(name.clone(), invitation.unchanged());
            Ok(self.committed(entry).await?.then_some(()))
        })
        .await
    }
}

/// The path at which hosts join.
pub(crate) fn router(compute: Arc<Compute>) -> Router {
    let places = Arc::new(Semaphore::new(REQUESTS_MAX));
    Router::new()
        .route(join::PATH, post(handle))
        .with_state((compute, places))
}

async fn handle(
    State((compute, places)): State<(Arc<Compute>, Arc<Semaphore>)>,
    request: Request,
) -> (StatusCode, String) {
    let (head, body) = request.into_parts();
    let body = tokio::time::timeout(BODY_WITHIN, to_bytes(body, join::REQUEST_BYTES_MAX)).await;
    let body = body.ok().and_then(Result::ok).unwrap_or_default();
    let Ok(request) = serde_json::from_slice::<join::Request>(&body) else {
        return (
            StatusCode::BAD_REQUEST,
            "this is not a request of halo-agent join".to_owned(),
        );
    };
    let busy = || {
        (
            StatusCode::SERVICE_UNAVAILABLE,
            "the cluster is unavailable; try again".to_owned(),
        )
    };
    let Ok(_place) = places.try_acquire() else {
        return busy();
    };
    let id = || format!("req-{}", compute.ledger.new_id());
    let trail = http_server::audit_trail(&head.extensions, Importance::Important, "compute", id);
    let change = trail.change(|| (format!("POST {}", join::PATH), request.host.clone()));
    let response = match compute.join(&request).await {
        Ok(()) => {
            trail.identify(|| audit::Actor {
                user: Some(format!("host:{}", request.host)),
                ..audit::Actor::default()
            });
            (StatusCode::NO_CONTENT, String::new())
        }
        Err(HostError::Unavailable(cause)) => {
            tracing::warn!(%cause, "a host cannot join");
            busy()
        }
        Err(error @ HostError::BadToken) => (StatusCode::UNAUTHORIZED, error.to_string()),
        Err(error) => (StatusCode::BAD_REQUEST, error.to_string()),
    };
    change.end(response.0, None);
    response
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::ComputeOptions;
    use crate::testing::World;

    async fn send(world: &World, host: &str, secret: &str, key: &str) -> u16 {
        let body = json!({ "host": host, "secret": secret, "key_sha256": sha256(key) });
        let request = Request::post(join::PATH).body(body.to_string().into()).unwrap();
        world.send(request).await.status.as_u16()
    }

    async fn invite(world: &World, host: &str) -> String {
        world.compute.invite_host(host, false).await.unwrap().secret
    }

    #[tokio::test(start_paused = true)]
    async fn sec_1_a_token_registers_one_key_for_one_host() {
        let world = World::new(ComputeOptions::default());
        let secret = invite(&world, "h").await;
        invite(&world, "other").await;
        let row = world
            .compute
            .ledger
            .get::<InvitationRow>(b"invite/h")
            .await
            .unwrap()
            .unwrap()
            .row;
        assert_eq!(send(&world, "h", &row.secret_sha256, "a").await, 401);
        assert_eq!(send(&world, "other", &secret, "a").await, 401);
        assert_eq!(send(&world, "../h", &secret, "a").await, 400);
        assert_eq!(send(&world, "h", &secret.repeat(20), "a").await, 400);
        let race = async || tokio::join!(send(&world, "h", &secret, "a"), send(&world, "h", &secret, "b"));
        let first = race().await;
        assert!(matches!(first, (204, 401) | (401, 204)), "{first:?}");
        assert_eq!(race().await, first, "only the winner may retry");

        let again = world.compute.invite_host("h", false).await;
        assert_eq!(again.err(), Some(HostError::Exists("h".into())));
        let secret = world.compute.invite_host("h", true).await.unwrap().secret;
        assert_eq!(send(&world, "h", &secret, "c").await, 204);
        assert_eq!(race().await, (401, 401));
    }

    #[tokio::test(start_paused = true)]
    async fn sec_1_a_restored_token_is_refused() {
        let world = World::new(ComputeOptions::default());
        let restored = invite(&world, "h").await;
        world.cluster.mark_restored(":compute", "machines").await;
        assert_eq!(send(&world, "h", &restored, "a").await, 401);
        assert_eq!(send(&world, "h", &invite(&world, "h").await, "a").await, 204);
    }

    #[tokio::test(start_paused = true)]
    async fn sec_1_a_replaced_revoked_or_expired_token_is_refused() {
        let world = World::new(ComputeOptions::default());
        let (replaced, revoked) = (invite(&world, "h").await, invite(&world, "h").await);
        assert_eq!(send(&world, "h", &replaced, "a").await, 401);
        world.compute.remove_host("h").await.unwrap();
        assert_eq!(send(&world, "h", &revoked, "a").await, 401);
        let expired = invite(&world, "h").await;
        invite(&world, "forgotten").await;
        world.cluster.clock.advance_ms(VALID_MS);
        assert_eq!(send(&world, "h", &expired, "a").await, 401);
        assert_eq!(send(&world, "h", &invite(&world, "h").await, "a").await, 204);
        assert!(world.compute.ledger.all(INVITATIONS, 9).await.unwrap().is_empty());
    }
}
