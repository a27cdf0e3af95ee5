//! The service against models of three hosts that migrate one protected VM. Reports are lost, late and repeated, agents stall,
//! links break, QEMU dies, the hosts' timers run slow, and the service's clock jumps.

use clock::{Rng, SeededRng};
use compute_protocol::Wanted;
use compute_protocol::migration::{Role, Stage};
use tokio::time::{Instant, sleep};

use super::*;
use crate::maintenance::RestartMode;
use crate::testing::audit;

const SLOW_LEASE: Duration = Duration::from_secs(62);
const TICKS: u64 = 400;

#[derive(Default)]
struct Model {
    /// The number of writes that the guest in its QEMU knows of.
    memory: Option<u64>,
    runs: bool,
    attempt: Option<(Uuid, Stage)>,
    lease: Option<Instant>,
    cut_until: u64,
    stalled_until: u64,
}

struct Simulation {
    cloud: Cloud,
    rng: SeededRng,
    models: [Model; 3],
    late: Vec<(usize, Machine, Event)>,
    writes: u64,
    is_calm: bool,
    /// Migrations that completed, and restarts on another host.
    moves: [u32; 2],
}

impl Simulation {
    fn chance(&self, one_in: u64) -> bool {
        !self.is_calm && self.rng.u64().is_multiple_of(one_in)
    }

    async fn report(&mut self, host: usize, machine: &Machine, event: Event) -> bool {
        if self.chance(3) {
            self.late.push((host, machine.clone(), event.clone()));
        }
        !self.chance(3) && self.cloud.hosts[host].report(machine, event).await.accepted
    }

    /// libvirt can complete on the destination and still resume the source.
    fn copy(&mut self, source: usize, machine: &Machine, id: Uuid) -> Stage {
        let waits = |agent: &Agent| {
            agent
                .machines
                .get(&machine.id)
                .and_then(|one| one.migration)
                .is_some_and(|one| (one.id, one.role) == (id, Role::Destination))
        };
        if let (Some(host), Some(memory)) = (self.cloud.hosts.iter().position(waits), self.models[source].memory)
            && !self.models[host].runs
        {
            (self.models[host].memory, self.models[host].attempt) = (Some(memory), Some((id, Stage::Received)));
            if !self.chance(3) {
                (self.models[source].memory, self.models[source].runs) = (None, false);
                return Stage::Sent;
            }
        }
        Stage::Failed {
            reason: "the link broke".into(),
        }
    }

    async fn reconcile(&mut self, host: usize, machine: &Machine) {
        let result = self.models[host]
            .attempt
            .clone()
            .filter(|(id, _)| machine.migration.is_some_and(|one| one.id == *id));
        let event = match (machine.wanted, machine.migration.map(|one| (one.id, one.role)), result) {
            (Wanted::Deleted | Wanted::Evacuated, ..) => {
                (self.models[host].memory, self.models[host].runs) = (None, false);
                if machine.wanted == Wanted::Deleted {
                    Event::Deleted
                } else {
                    Event::Evacuated
                }
            }
            (_, Some((id, Role::Owner)), result) => {
                let model = &mut self.models[host];
                (model.runs, model.attempt) = (model.memory.is_some(), None);
                self.moves[0] += u32::from(result.is_some());
                Event::OperationDone {
                    id,
                    power: if model.runs { Power::Running } else { Power::Stopped },
                }
            }
            (_, _, Some((id, stage))) => Event::Migration { id, stage },
            (_, Some((id, Role::Source)), None) => {
                return self.models[host].attempt = Some((id, self.copy(host, machine, id)));
            }
            (_, Some(_), None) => return,
            _ if self.models[host].runs => {
                machine
                    .operation
                    .as_ref()
                    .map_or(Event::Running, |one| Event::OperationDone {
                        id: one.id,
                        power: Power::Running,
                    })
            }
            _ => {
                if self.report(host, machine, Event::Starting).await {
                    (self.models[host].memory, self.models[host].runs) = (Some(self.writes), true);
                    self.moves[1] += u32::from(machine.operation.is_some());
                }
                return;
            }
        };
        self.report(host, machine, event).await;
    }

    async fn tick(&mut self, tick: u64, id: Uuid) {
        for host in 0..3 {
            match self.rng.u64() % 150 {
                _ if self.is_calm => {}
                0 => self.models[host].cut_until = tick + self.rng.u64() % 60,
                1 => self.models[host].stalled_until = tick + self.rng.u64() % 60,
                2 => (self.models[host].memory, self.models[host].runs) = (None, false),
                3 => self.cloud.world.cluster.clock.advance_ms(3_600_000),
                _ => {}
            }
            let (begun, model) = (Instant::now(), &self.models[host]);
            if tick >= model.cut_until.max(model.stalled_until) && !self.chance(4) {
                self.cloud.poll(host).await;
            }
            if tick >= self.models[host].cut_until && self.cloud.gets_lease(host).await && !self.chance(4) {
                self.models[host].lease = Some(begun + SLOW_LEASE);
            }
        }
        for host in 0..3 {
            let works = tick >= self.models[host].cut_until.max(self.models[host].stalled_until);
            if let Some(machine) = self.cloud.hosts[host].machines.get(&id).filter(|_| works).cloned() {
                self.reconcile(host, &machine).await;
            }
        }
        if !self.late.is_empty() && self.chance(2) {
            let (host, machine, event) = self.late.swap_remove(self.rng.u64() as usize % self.late.len());
            self.cloud.hosts[host].report(&machine, event).await;
        }
        if self.chance(5) {
            self.cloud.act(ADMIN, id, migrations::live(None)).await;
        }
        self.cloud.sweep().await;
    }
}

#[tokio::test(start_paused = true)]
async fn at_most_one_guest_is_reachable_and_none_continues_with_old_memory() {
    let mut moves = [0; 2];
    for seed in 0..std::env::var("SEEDS").map_or(8, |seeds| seeds.parse().unwrap()) {
        let (mut cloud, id, volume) = Cloud::with_root_volume().await;
        cloud.grow(&[("b", 1), ("c", 1)]).await;
        cloud.protect(RestartMode::All).await;
        sleep(Duration::from_secs(2)).await;
        cloud.settle().await;
        let mut run = Simulation {
            cloud,
            rng: SeededRng::new(seed),
            models: Default::default(),
            late: Vec::new(),
            writes: 0,
            is_calm: false,
            moves,
        };
        let mut reachable = 0;
        for tick in 0..TICKS + 90 {
            run.is_calm = tick >= TICKS;
            sleep(Duration::from_secs(3)).await;
            run.tick(tick, id).await;
            reachable = run
                .models
                .iter()
                .filter(|model| model.runs && model.lease > Some(Instant::now()))
                .count();
            assert!(reachable <= 1, "seed {seed}, tick {tick}");
            let writer = &mut run.models[usize::from(run.cloud.writer(volume).await.as_bytes()[0] - b'a')];
            if writer.runs {
                assert_eq!(
                    writer.memory.replace(run.writes + 1),
                    Some(run.writes),
                    "seed {seed}, tick {tick}"
                );
                run.writes += 1;
            }
        }
        let (row, emulators) = (
            audit(&run.cloud.world).await.remove(0),
            run.models.iter().flat_map(|model| model.memory).count(),
        );
        assert_eq!(
            (reachable, emulators, row.shown_status(), row.task),
            (1, 1, "ACTIVE", None),
            "seed {seed}: {row:?}"
        );
        moves = run.moves;
    }
    assert!(moves[0] > 20 && moves[1] > 3, "{moves:?}");
}
