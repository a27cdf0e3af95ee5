//! Metering on a cluster in memory, against a model that counts each minute.

use std::collections::BTreeMap;
use std::sync::Mutex;

use clock::SeededRng;
use http_server::TrafficMeter;
use ledger::{Changes, Holding};
use store::testing::{Cluster, Outage, body};
use store::{PutObject, Versioning};
use uuid::Uuid;

use super::*;
use crate::calendar::{HOUR_MS, Hour};
use crate::traffic::Recorder;

const MINUTE_MS: u64 = 60_000;

struct Volumes(Ledger, Mutex<BTreeMap<u64, Holding>>);

#[async_trait::async_trait]
impl Service for Volumes {
    fn ledger(&self) -> &Ledger {
        &self.0
    }

    async fn holdings(&self) -> Result<Vec<Holding>, LedgerError> {
        Ok(self.1.lock().unwrap().values().cloned().collect())
    }
}

struct World {
    cluster: Cluster,
    usage: Usage,
    volumes: Arc<Volumes>,
    metering: Metering,
}

fn february() -> Month {
    "2028-02".parse().unwrap()
}

impl World {
    async fn new() -> Self {
        let cluster = Cluster::default();
        let (store, clock, rng) = (
            cluster.store.clone(),
            Arc::new(cluster.clock.clone()),
            Arc::new(SeededRng::new(5)),
        );
        let directory = Arc::new(Directory::new(store.clone(), clock.clone(), rng.clone(), &[1; 32]));
        let usage = Usage::new(store.clone(), directory, clock.clone(), rng.clone());
        let volumes = Arc::new(Volumes(
            Ledger::new(store, clock, rng, (":volume", "volumes")),
            Mutex::default(),
        ));
        let metering = Metering {
            usage: usage.clone(),
            services: vec![volumes.clone()],
            history_days: 3,
            restored: ("test", "restored"),
        };
        let world = Self {
            cluster,
            usage,
            volumes,
            metering,
        };
        world
            .pass(february().0.span_ms().start - world.cluster.clock.now_ms())
            .await;
        world
            .usage
            .directory
            .create_project("=1+1", Some("a".into()))
            .await
            .unwrap();
        world.usage.progress().await.unwrap();
        world
    }

    /// The system shard learns the time from a write.
    async fn pass(&self, ms: u64) {
        self.cluster.clock.advance_ms(ms);
        self.usage.directory.records().put("test", "tick", &0).await.unwrap();
    }

    async fn pass_days(&self, days: u64) {
        self.pass(days * 24 * HOUR_MS + 4 * MINUTE_MS).await;
        self.usage.accept_clock().await.unwrap();
        self.metering.catch_up().await.unwrap();
    }

    /// Creates, resizes, transfers or, with a size of 0, deletes a volume.
    async fn set_volume(&self, slot: u64, project: &str, gib: u64) {
        let Volumes(ledger, live) = &*self.volumes;
        let before = live.lock().unwrap().remove(&slot);
        let (id, created_ms) = before
            .as_ref()
            .map_or((ledger.new_id(), ledger.now_ms()), |old| (old.id, old.created_ms));
        let after = (gib > 0).then(|| Holding::new(id, project, created_ms, &[("volume", gib)]));
        live.lock().unwrap().extend(after.clone().map(|after| (slot, after)));
        let mut changes = Changes::default();
        changes.track(before, after);
        ledger.commit(changes).await.unwrap();
    }

    async fn set_price(&self, from: &str, currency: &str, meter: &str, price: &str) -> Result<(), String> {
        let list = PriceList {
            from: from.into(),
            currency: currency.into(),
            prices: [(meter.into(), price.into())].into(),
        };
        self.usage.set_prices(&list).await.map_err(|error| error.to_string())
    }

    async fn statements(&self) -> Statements {
        self.usage.statements(february(), None).await.unwrap()
    }
}

/// Drops the work after so many turns of the runtime, as a crash or a lost response would.
async fn interrupt(work: impl Future, turns: u64) {
    let end = async {
        for _ in 0..turns {
            tokio::task::yield_now().await;
        }
    };
    tokio::select! { biased; _ = work => {} () = end => {} }
}

#[tokio::test(start_paused = true)]
async fn a_month_is_exact_although_work_is_interrupted_and_done_twice() {
    let (world, rng, meter) = (World::new().await, SeededRng::new(9), TrafficMeter::default());
    let (store, cx) = (&world.cluster.store, || world.cluster.request_of("a"));
    let bucket = store.create_bucket(&cx(), "data", true).await.unwrap().0;
    store.set_versioning(&cx(), &bucket, Versioning::Enabled).await.unwrap();
    let mut recorder = Recorder::new(world.usage.clone(), vec![meter.clone()]);
    let (mut expected, mut stored) = (BTreeMap::new(), 0);
    for hour in (february().0.0..).take(29 * 24).map(Hour) {
        let mut expect = |project: &str, meter: &str, count| {
            *expected
                .entry((project.to_owned(), hour.to_string(), meter.to_owned()))
                .or_insert(0) += count;
        };
        let first = 4 + rng.u64() % 50;
        for (step, minutes) in [first, 60 - first].into_iter().enumerate() {
            let (project, bytes) = (["a", "ab"][rng.u64() as usize % 2], 1 + rng.u64() % 999);
            world.set_volume(rng.u64() % 3, project, rng.u64() % 4).await;
            for volume in world.volumes.holdings().await.unwrap() {
                expect(
                    &volume.project,
                    "volume",
                    volume.amounts["volume"] * minutes * MINUTE_MS,
                );
            }
            meter.count(project).unwrap().sent(bytes);
            expect(project, "requests", 1);
            expect(project, "sent", bytes);
            world.pass(minutes * MINUTE_MS).await;
            world
                .cluster
                .metadata
                .set_outage([Outage::None, Outage::AnswersLost, Outage::Full][rng.u64() as usize % 3]);
            interrupt(recorder.store(), rng.u64() % 8).await;
            world.cluster.metadata.set_outage(Outage::None);
            recorder.store().await.unwrap();
            let attempt = || interrupt(world.metering.catch_up(), rng.u64() % 20);
            tokio::join!(attempt(), attempt());
            if step == 0 && hour.of_day() == 0 {
                world.metering.catch_up().await.unwrap();
                let data = body(&vec![0; bytes as usize]);
                store
                    .put_object(&cx(), &bucket, "key".into(), PutObject::plain(), data)
                    .await
                    .unwrap();
                stored += bytes;
            }
        }
        expect("a", "storage.STANDARD", stored);
    }
    assert!(!world.statements().await.closed);
    world.pass_days(0).await;
    for project in ["a", "ab"] {
        for line in world.usage.hours(february(), project).await.unwrap().hours {
            let key = (project.to_owned(), line.hour, line.meter);
            assert_eq!(line.count.parse().ok(), expected.remove(&key), "{key:?}");
        }
    }
    assert_eq!(expected, BTreeMap::new());
    world.pass_days(35).await;
    assert_eq!(world.volumes.0.past_holdings(0).await.unwrap(), []);
}

#[tokio::test(start_paused = true)]
async fn a_closed_month_never_changes_until_it_expires() {
    let (world, meter) = (World::new().await, TrafficMeter::default());
    let mut late = Recorder::new(world.usage.clone(), vec![meter.clone()]);
    meter.count("a");
    world.set_volume(0, "a", 10).await;
    world
        .set_price("2028-02-03", "EUR", "volume", "0.000104")
        .await
        .unwrap();
    let records = world.usage.directory.records();
    records.put("test", "restored", &0).await.unwrap();
    world.pass_days(29).await;
    world.set_price("2028-02-29", "EUR", "volume", "2").await.unwrap();
    records.remove("test", "restored").await.unwrap();
    world.pass_days(0).await;
    let closed = world.statements().await;
    assert_eq!(closed.statements[0].total, "480.65");
    assert_eq!(
        Vec::from_iter(closed.csv().lines().skip(1)),
        [
            "2028-02,true,a,'=1+1,volume,2028-02-01,1728000000,480.000000,GiB-hour,,0.00,EUR",
            "2028-02,true,a,'=1+1,volume,2028-02-03,22464000000,6240.000000,GiB-hour,0.000104,0.65,EUR",
            "2028-02,true,a,'=1+1,volume,2028-02-29,864000000,240.000000,GiB-hour,2,480.00,EUR",
        ]
    );

    late.store().await.unwrap();
    assert!(
        world
            .set_price("2028-02-29", "EUR", "volume", "3")
            .await
            .unwrap_err()
            .contains("closed")
    );
    assert!(world.usage.remove_prices("2028-02-03").await.is_err());
    world.set_price("2028-03-01", "USD", "volume", "3").await.unwrap();
    world.pass_days(3).await;
    assert_eq!(world.statements().await, closed);
    let march = world.usage.hours("2028-03".parse().unwrap(), "a").await.unwrap().csv();
    assert!(march.contains("a,2028-03-01T00:00:00Z,requests,1,requests"), "{march}");

    world.pass_days(1).await;
    assert!(
        world
            .usage
            .statements(february(), None)
            .await
            .unwrap_err()
            .to_string()
            .contains("expired")
    );
    assert_eq!(world.usage.ledger.all(b"month/2028-02", 9).await.unwrap(), []);
    assert_eq!(world.usage.ledger.all(b"month/2028-03", 9).await.unwrap().len(), 4);
}

#[tokio::test(start_paused = true)]
async fn wrong_prices_are_refused() {
    let world = World::new().await;
    world
        .set_price("2028-02-01", "EUR", "sent", "999999999.999999")
        .await
        .unwrap();
    for price in [
        "-1",
        "+1",
        "",
        ".5",
        "1.",
        "1,5",
        "1e3",
        "NaN",
        "0.0000001",
        "1000000000",
    ] {
        assert!(
            world
                .set_price("2028-02-02", "EUR", "sent", price)
                .await
                .unwrap_err()
                .contains("not negative")
        );
    }
    for (from, currency, meter, why) in [
        ("2028-02-30", "EUR", "sent", "write the date"),
        ("2028-02-02", "=A1", "sent", "three capital"),
        ("2028-02-02", "USD", "sent", "first day"),
        ("2028-02-02", "EUR", "send", "no meter"),
    ] {
        assert!(
            world
                .set_price(from, currency, meter, "1")
                .await
                .unwrap_err()
                .contains(why)
        );
    }
    world
        .set_price("2028-02-01", "EUR", "storage.STANDARD", "2")
        .await
        .unwrap();
    let [list] = &world.usage.prices().await.unwrap().lists[..] else {
        panic!("one list")
    };
    assert_eq!(
        [list.price("storage.GLACIER"), list.price("sent")],
        [Some(&"2".to_owned()), None]
    );
}

#[tokio::test(start_paused = true)]
async fn wrong_clocks_close_no_month() {
    let world = World::new().await;
    world.set_volume(0, "a", 1).await;
    let (store, rng) = (&world.cluster.store, Arc::new(SeededRng::new(6)));
    let ahead = Arc::new(clock::ManualClock::at(world.cluster.clock.now_ms() + 20 * HOUR_MS));
    let directory = Arc::new(Directory::new(store.clone(), ahead.clone(), rng.clone(), &[1; 32]));
    let usage = Usage::new(store.clone(), directory, ahead, rng);
    Metering {
        usage,
        ..world.metering.clone()
    }
    .catch_up()
    .await
    .unwrap();
    world.pass(25 * HOUR_MS).await;
    world.metering.catch_up().await.unwrap();
    let stopped = world.statements().await;
    assert!(stopped.until.is_none() && stopped.problem.unwrap().contains("clock accept"));
    world.pass_days(400).await;
    let skipped = world.statements().await;
    assert!(skipped.closed && skipped.statements.is_empty());
}

#[test]
fn a_state_that_is_read_twice_or_dated_by_a_slow_clock_counts_once() {
    let state = |gib, until_ms| Holding {
        until_ms,
        ..Holding::new(Uuid::nil(), "a", 10, &[("volume", gib)])
    };
    let mut projects = BTreeMap::new();
    held::add(
        &mut projects,
        &[
            state(1, Some(50)),
            state(7, Some(40)),
            state(100, Some(170)),
            state(100, None),
        ],
        0..100,
    );
    assert_eq!(projects["a"]["volume"], 40 + 50 * 100);
}

#[test]
fn a_gib_that_is_stored_for_a_whole_month_is_one_unit() {
    for (month, days) in [("2027-02", 28), ("2028-02", 29), ("2028-12", 31)] {
        assert_eq!(meters::all()[0].1.counts(month.parse().unwrap()), (days * 24) << 30);
    }
}
