//! Seeded sequences of actions, failures, and lost, repeated and late reports.

use std::collections::{BTreeMap, BTreeSet};

use clock::{Rng, SeededRng};
use compute_protocol::{OperationKind, Reboots, StopCause, VolumeState, Wanted};

use super::*;
use crate::testing::audit;

const SEEDS: u64 = 12;
const STEPS: usize = 300;

/// A VM on a host. Like a real agent's, it reports a state only until that report was accepted.
#[derive(Default)]
struct Vm {
    reported: Option<(Wanted, u64, Reboots)>,
    results: BTreeMap<Uuid, Event>,
    failed_generation: u64,
    /// After the guest has shut down, older desired states are ignored.
    revision_min: u64,
}

/// What a host reports on. A stopped VM is the same in every generation.
fn state_of(machine: &Machine, wanted: Wanted) -> (Wanted, u64, Reboots) {
    match wanted {
        Wanted::Running => (wanted, machine.generation, machine.reboots),
        _ => (wanted, 0, Reboots::default()),
    }
}

impl Vm {
    /// The next report, and the state that it leaves the VM in.
    fn next(&mut self, machine: &Machine, fails: bool) -> Option<(Event, Wanted)> {
        let (reason, wanted) = ("it broke".to_owned(), machine.wanted);
        let power = if wanted == Wanted::Running {
            Power::Running
        } else {
            Power::Stopped
        };
        if let Some(id) = machine.operation.as_ref().map(|operation| operation.id) {
            let result = if fails {
                Event::OperationFailed { id, reason, power }
            } else {
                Event::OperationDone { id, power }
            };
            return Some((self.results.entry(id).or_insert(result).clone(), Wanted::Other));
        }
        let is_reported = self.reported == Some(state_of(machine, wanted));
        let event = match wanted {
            Wanted::Deleted => Event::Deleted,
            Wanted::Running if machine.revision < self.revision_min || machine.generation == self.failed_generation => {
                return None;
            }
            Wanted::Running if fails && is_reported => {
                return Some((
                    Event::Stopped {
                        cause: StopCause::Guest,
                    },
                    Wanted::Stopped,
                ));
            }
            _ if is_reported => return None,
            Wanted::Running if fails => return Some((Event::Failed { reason, again: false }, Wanted::Other)),
            Wanted::Running => Event::Running,
            Wanted::Stopped => Event::Stopped {
                cause: StopCause::Wanted,
            },
            Wanted::Paused => Event::Paused,
            Wanted::Suspended => Event::Suspended,
            Wanted::Evacuated | Wanted::Other => Event::Evacuated,
        };
        Some((event, wanted))
    }
}

struct Run {
    cloud: Cloud,
    rng: SeededRng,
    vms: BTreeMap<(usize, Uuid), Vm>,
    sent: Vec<(usize, Machine, Event)>,
    accepted: Vec<(Uuid, &'static str)>,
    rebuilds: BTreeSet<Uuid>,
    with_volumes: bool,
}

impl Run {
    async fn new(seed: u64) -> Self {
        let mut run = Self {
            cloud: Cloud::new(Quota::default(), 6).await,
            rng: SeededRng::new(seed),
            vms: BTreeMap::new(),
            sent: Vec::new(),
            accepted: Vec::new(),
            rebuilds: BTreeSet::new(),
            with_volumes: false,
        };
        run.cloud.add_host("b", 6).await;
        run.cloud.add_host("c", 6).await;
        run
    }

    fn below(&self, bound: usize) -> usize {
        usize::try_from(self.rng.u64() % bound.max(1) as u64).unwrap()
    }

    /// Two requests at once.
    async fn act(&mut self, server: &Server) {
        let actions: Vec<_> = ACTIONS.split(' ').collect();
        let [one, other] = [0, 3].map(|rare| actions[self.below(actions.len() - rare)]);
        self.request(server, one, other).await;
    }

    async fn request(&mut self, server: &Server, one: &'static str, other: &'static str) {
        let host = &server.placement.as_ref().unwrap().host;
        self.cloud.force_down(host, one == "evacuate").await;
        let act = async |action| (action, self.cloud.act(ADMIN, server.id, body(action)).await);
        for (action, reply) in futures::future::join_all([one, other].map(&act)).await {
            assert!(!reply.status.is_server_error(), "{action}: {reply:?}");
            self.accepted
                .extend(reply.status.is_success().then_some((server.id, action)));
        }
        self.cloud.force_down(host, false).await;
    }

    /// Acts on the last poll, which may be out of date.
    async fn work(&mut self, host: usize, is_faulty: bool) {
        for machine in self.cloud.hosts[host].machines.clone().into_values() {
            if !self.with_volumes {
                self.check_disk(&machine);
            }
            self.report_volumes(host, &machine, is_faulty).await;
            let (fails, deliveries) = if is_faulty {
                (self.below(10) == 0, self.below(3))
            } else {
                (false, 1)
            };
            let (agent, vm) = (
                &mut self.cloud.hosts[host],
                self.vms.entry((host, machine.id)).or_default(),
            );
            let Some((event, state)) = vm.next(&machine, fails).filter(|_| deliveries > 0) else {
                continue;
            };
            if event == Event::Running && !agent.report(&machine, Event::Starting).await.accepted {
                continue;
            }
            for _ in 0..deliveries {
                let verdict = agent.report(&machine, event.clone()).await;
                vm.reported = verdict.accepted.then(|| state_of(&machine, state));
                match event {
                    Event::Failed { .. } => vm.failed_generation = machine.generation,
                    Event::Stopped {
                        cause: StopCause::Guest,
                    } => vm.revision_min = verdict.revision,
                    Event::Deleted => drop(agent.machines.remove(&machine.id)),
                    _ => {}
                }
            }
            self.sent.push((host, machine, event));
        }
    }

    async fn report_volumes(&self, host: usize, machine: &Machine, is_faulty: bool) {
        for volume in &machine.volumes {
            let (attachment, reason) = (volume.attachment, "it broke".to_owned());
            let event = match (volume.state, is_faulty && self.below(4) == 0) {
                (VolumeState::Attached, _) => continue,
                (VolumeState::Attaching, false) => Event::VolumeAttached { attachment },
                (VolumeState::Attaching, true) => Event::AttachFailed { attachment, reason },
                (VolumeState::Detaching, false) => Event::VolumeDetached { attachment },
                (VolumeState::Detaching, true) => Event::DetachFailed { attachment, reason },
            };
            self.cloud.hosts[host].report(machine, event).await;
        }
    }

    /// A host destroys no disk without a request for it.
    fn check_disk(&mut self, machine: &Machine) {
        let rebuild = machine
            .operation
            .as_ref()
            .filter(|operation| matches!(operation.kind, OperationKind::Rebuild | OperationKind::Evacuate));
        self.rebuilds.extend(rebuild.map(|operation| operation.id));
        let requests = self
            .accepted
            .iter()
            .filter(|(_, action)| ["rebuild", "evacuate"].contains(action));
        assert!(self.rebuilds.len() <= requests.count());
        assert!(machine.wanted != Wanted::Deleted || self.accepted.contains(&(machine.id, "forceDelete")));
    }

    /// A result that was delivered before, or a report of an earlier generation, changes no server.
    async fn replay(&self, servers: &[Server]) {
        let Some((host, machine, event)) = self.sent.get(self.below(self.sent.len())) else {
            return;
        };
        let is_current = |server: &Server| {
            server.id == machine.id && server.placement.as_ref().unwrap().generation == machine.generation
        };
        if machine.operation.is_some() || !servers.iter().any(is_current) {
            self.cloud.hosts[*host].report(machine, event.clone()).await;
            assert_eq!(audit(&self.cloud.world).await, servers, "{event:?}");
        }
    }

    async fn calm_down(&mut self) -> Vec<Server> {
        for host in [0, 1, 2].repeat(3) {
            self.cloud.poll(host).await;
            self.work(host, false).await;
            if self.with_volumes {
                self.cloud.sweep().await;
            }
        }
        audit(&self.cloud.world).await
    }
}

#[allow(clippy::print_stdout, reason = "a failure shows its seed")]
#[tokio::test(start_paused = true)]
async fn records_stay_consistent_and_every_task_ends() {
    let mut covered = BTreeSet::new();
    for seed in 0..SEEDS {
        println!("seed {seed}");
        let mut run = Run::new(seed).await;
        for _ in 0..STEPS {
            let (servers, host) = (audit(&run.cloud.world).await, run.below(3));
            match run.below(12) {
                _ if servers.len() < 2 => drop(run.cloud.create().await),
                0..4 => run.act(&servers[host % 2]).await,
                4..7 => run.cloud.poll(host).await,
                7..10 => run.work(host, true).await,
                10 => run.replay(&servers).await,
                _ => {
                    for server in run.calm_down().await {
                        assert_eq!(server.task, None, "{server:?} after {:?}", run.accepted);
                    }
                }
            }
        }
        for server in run.calm_down().await {
            run.cloud.run(server.id, "forceDelete").await;
            run.accepted.push((server.id, "forceDelete"));
        }
        assert_eq!(run.calm_down().await, []);
        assert!(run.cloud.hosts.iter().all(|host| host.machines.is_empty()));
        covered.extend(run.accepted.iter().map(|(_, action)| *action));
    }
    assert_eq!(covered, ACTIONS.split(' ').collect());
}

#[tokio::test(start_paused = true)]
async fn volumes_follow_their_server_through_any_sequence() {
    let actions: Vec<_> = "migrate migrate revert confirm evacuate stop hard resize error"
        .split(' ')
        .collect();
    for seed in 0..3 {
        let mut run = Run {
            with_volumes: true,
            ..Run::new(seed).await
        };
        let (root, data) = (run.cloud.new_volume("p").await, run.cloud.new_volume("p").await);
        let reply = run.cloud.boot(json!(""), json!([volumes::root(root)]), (1, 1)).await;
        let id = reply.server().parse().unwrap();
        for _ in 0..STEPS {
            let (host, pick) = (run.below(3), || actions[run.below(actions.len())]);
            let (server, one, other) = (run.cloud.row(id).await, pick(), pick());
            match run.below(12) {
                0..2 => run.request(&server, one, other).await,
                2 if server.mapping(data).is_some() => assert!(run.cloud.detach(id, data).await < 500),
                2 => assert!(
                    !run.cloud
                        .attach(id, json!({ "volumeId": data }))
                        .await
                        .status
                        .is_server_error()
                ),
                3..6 => run.cloud.poll(host).await,
                6..9 => run.work(host, true).await,
                9..11 => run.cloud.sweep().await,
                _ => {
                    let server = run.calm_down().await.remove(0);
                    assert_eq!(server.task, None, "seed {seed}: {server:?} after {:?}", run.accepted);
                    for volume in [root, data] {
                        let volume = run.cloud.cinder().volume(volume).await.unwrap().unwrap();
                        let status = server.mapping(volume.id).map_or("available", |_| "in-use");
                        assert_eq!(volume.status(), status, "seed {seed}");
                        assert!(
                            volume.attachment.is_none_or(|at| server.is_on(&at.host.unwrap())),
                            "seed {seed}"
                        );
                    }
                }
            }
        }
        assert!(run.accepted.contains(&(id, "migrate")), "seed {seed}");
        run.cloud.run(id, "forceDelete").await;
        assert_eq!(run.calm_down().await, []);
        assert_eq!(run.cloud.statuses().await, ["available"]);
    }
}
