//! Evens out allocated memory and measured CPU use among the hosts of each zone. The plan is greedy: each step is the live
//! migration that reduces the sum of the hosts' squared shares most.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::BoxFuture;
use ledger::retry;
use openstack::Refusal;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::fleet::Fleet;
use super::{BalanceRequest, BalanceStatus, MOVES_AT_ONCE, MoveState, ServerMove};
use crate::entry::Entry;
use crate::migration::check_movable;
use crate::rows::{Cause, Move, Server, Stored};
use crate::schedule::HostView;
use crate::servers::Relocation;
use crate::service::Compute;

const QUEUE: &[u8] = b"maintenance/balance";
const MOVES_MAX: usize = 20;
const MOVES_PER_HOUR_MAX: u32 = 60;
/// The busiest hosts of a zone, whose servers one plan considers.
const SOURCES_MAX: usize = 5;
/// Hosts whose shares of memory and of CPU differ by less are even. CPU use is noisy.
const TOLERANCE: [f64; 2] = [0.1, 0.25];
/// A move must reduce the squares by this part of what it would if the server were tiny.
const GAIN_MIN: f64 = 0.25;
/// For how long a server stays after balancing has moved it, or tried to.
const REST_MS: u64 = 86_400_000;

/// Each host's memory and vCPUs when automatic balancing first saw it. A source controls its destination's libvirtd, so nothing
/// that a host reports later may cause a move that no operator has asked for.
type Capacities = BTreeMap<String, [u64; 2]>;

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
struct Queue {
    moves_per_hour: u32,
    moves: Vec<ServerMove>,
    failed: Vec<ServerMove>,
    #[serde(default)]
    capacities: Capacities,
}

/// The queue's version, and since when this process has neither seen another nor planned.
#[derive(Default)]
pub(super) struct Pace(Option<(u64, Instant)>);

/// A host's memory in MiB, and its CPU in thousandths of a thread or in vCPUs.
#[derive(Clone, Copy)]
struct Load {
    used: [f64; 2],
    all: [f64; 2],
}

impl Load {
    fn share(self, part: usize) -> f64 {
        self.used[part] / self.all[part]
    }
}

/// None unless moving `size` is worth it.
fn gain(from: Load, to: Load, size: [f64; 2]) -> Option<f64> {
    let gap = |part| from.share(part) - to.share(part);
    let step = |part: usize| size[part] / from.all[part] + size[part] / to.all[part];
    let helps = |part: usize| {
        gap(part) > TOLERANCE[part] && step(part) > 0.0 && step(part) <= gap(part) * 2.0 * (1.0 - GAIN_MIN)
    };
    let gain: f64 = (0..2)
        .map(|part| step(part) * (2.0 * gap(part) - step(part)) / TOLERANCE[part].powi(2))
        .sum();
    ((0..2).any(helps) && gain > 0.0).then_some(gain)
}

fn plan(
    mut fleet: Fleet,
    mut loads: BTreeMap<String, Load>,
    mut servers: Vec<(Server, HostView, [f64; 2])>,
    most: usize,
) -> Vec<ServerMove> {
    let (mut moves, to) = (Vec::new(), Move::default());
    while moves.len() < most {
        let options = servers.iter().enumerate().flat_map(|(index, (server, own, size))| {
            let came_from = server
                .migration
                .as_ref()
                .filter(|last| last.cause == Some(Cause::Balance))
                .map(|last| &last.source);
            let (hosts, loads) = (
                fleet.alternatives(server, own, Relocation::Send { to: &to, is_live: true }),
                &loads,
            );
            let hosts = hosts.into_iter().filter(move |host| Some(&host.name) != came_from);
            hosts.filter_map(move |host| {
                Some((
                    gain(*loads.get(&own.name)?, *loads.get(&host.name)?, *size)?,
                    index,
                    &host.name,
                ))
            })
        });
        let Some((_, index, host)) = options.max_by(|one, other| one.0.total_cmp(&other.0)) else {
            break;
        };
        let host = host.clone();
        let (server, own, size) = servers.swap_remove(index);
        for (name, sign) in [(own.name, -1.0), (host.clone(), 1.0)] {
            loads
                .entry(name)
                .and_modify(|load| load.used = [0, 1].map(|part| load.used[part] + sign * size[part]));
        }
        fleet.assume_moved(&server, &host);
        moves.push(ServerMove::planned(&server, Some(host), true));
    }
    moves
}

impl Compute {
    /// Returns the moves in progress, or else a plan.
    pub fn balance(&self, request: BalanceRequest) -> BoxFuture<'_, Result<BalanceStatus, Refusal>> {
        Box::pin(async move {
            if request.moves_per_hour > Some(MOVES_PER_HOUR_MAX) {
                return Err(Refusal::BadRequest(format!(
                    "at most {MOVES_PER_HOUR_MAX} moves per hour are possible"
                )));
            }
            self.require_0_4().await?;
            retry(|| async {
                let before: Stored<Queue> = self.ledger.get(QUEUE).await?.unwrap_or_default();
                let (mut queue, mut moves) = (before.row.clone(), before.row.moves.clone());
                queue.moves_per_hour = request.moves_per_hour.unwrap_or(queue.moves_per_hour);
                if request.moves_per_hour.is_some() {
                    queue.capacities = self.capacities(&Capacities::new()).await?;
                }
                if moves.is_empty() {
                    moves = self.plan_balance(MOVES_MAX, None).await?;
                    if request.apply {
                        (queue.moves, queue.failed) = (moves.clone(), Vec::new());
                    }
                }
                let is_stored = self.store_queue(Entry::default(), &before, &queue).await?;
                self.add_progress(&mut moves).await?;
                Ok(is_stored.then_some(BalanceStatus {
                    moves_per_hour: queue.moves_per_hour,
                    applying: !queue.moves.is_empty(),
                    moves,
                    failed: queue.failed,
                }))
            })
            .await
        })
    }

    async fn store_queue(&self, mut entry: Entry, before: &Stored<Queue>, queue: &Queue) -> Result<bool, Refusal> {
        entry.put(QUEUE.to_vec(), before.unchanged(), queue);
        Ok(*queue == before.row || self.committed(entry).await?)
    }

    async fn capacities(&self, known: &Capacities) -> Result<Capacities, Refusal> {
        let capacity = |host: &HostView| {
            known.get(&host.name).copied().or(host
                .row
                .room
                .is_some()
                .then_some([host.most.memory_mib, host.most.vcpus]))
        };
        Ok(self
            .hosts()
            .await?
            .iter()
            .filter_map(|host| Some((host.name.clone(), capacity(host)?)))
            .collect())
    }

    fn load_of(&self, host: &HostView, fixed: Option<&Capacities>) -> Option<Load> {
        if let Some(fixed) = fixed {
            return Some(Load {
                used: [host.used.memory_mib as f64, host.used.vcpus as f64],
                all: fixed.get(&host.name)?.map(|all| all.max(1) as f64),
            });
        }
        let measured = self
            .contacts
            .live(&host.name)
            .map(|live| live.statistics)
            .unwrap_or_default();
        // Over 15 minutes, so that neither a burst nor a migration itself moves a server.
        let busy = measured
            .millicpus_in_use
            .min(measured.load_averages[2].saturating_mul(10));
        Some(Load {
            used: [host.used.memory_mib as f64, busy.into()],
            all: [
                host.most.memory_mib.max(1) as f64,
                f64::from(measured.cpus.max(1)) * 1000.0,
            ],
        })
    }

    async fn plan_balance(&self, most: usize, fixed: Option<&Capacities>) -> Result<Vec<ServerMove>, Refusal> {
        let (mut fleet, mut servers, now_ms) = (self.fleet().await?, Vec::new(), self.ledger.now_ms());
        let usable = fleet
            .hosts
            .iter()
            .filter(|host| host.alive && !host.row.disabled && host.row.can_migrate());
        let mut hosts = Vec::from_iter(usable.filter_map(|host| Some((host.clone(), self.load_of(host, fixed)?))));
        let highest = |load: &Load| load.share(0).max(load.share(1));
        hosts.sort_by(|(a, one), (b, other)| a.zone().cmp(b.zone()).then(highest(other).total_cmp(&highest(one))));
        let sources = Vec::from_iter(
            hosts
                .chunk_by(|(a, _), (b, _)| a.zone() == b.zone())
                .flat_map(|zone| zone.iter().take(SOURCES_MAX)),
        );
        for (host, load) in sources {
            let mut all = self.load_servers(&mut fleet, &host.name).await?;
            all.retain(|server| server.is_in_memory() && server.is_on(&host.name));
            let vcpus: f64 = all.iter().map(|server| f64::from(server.flavor.vcpus)).sum();
            for server in all {
                let rests = server
                    .migration
                    .as_ref()
                    .is_some_and(|last| last.cause == Some(Cause::Balance) && now_ms < last.updated_ms + REST_MS);
                let is_pinned = server.lock.is_some() || server.scheduling.host.as_ref() == Some(&host.name);
                if !rests && !is_pinned && check_movable(&server, &host.row, true, true).is_ok() {
                    let size = [
                        server.flavor.memory_mib as f64,
                        load.used[1] * f64::from(server.flavor.vcpus) / vcpus,
                    ];
                    servers.push((server, host.clone(), size));
                }
            }
        }
        servers.retain(|(server, ..)| !fleet.is_hinted(server.id));
        let loads = hosts.into_iter().map(|(host, load)| (host.name, load)).collect();
        tokio::task::spawn_blocking(move || plan(fleet, loads, servers, most))
            .await
            .map_err(|_| Refusal::Unavailable)
    }

    pub(super) async fn continue_balancing(&self, pace: &mut Pace) -> Result<(), Refusal> {
        let Some(before) = self.ledger.get::<Queue>(QUEUE).await? else {
            return Ok(());
        };
        let (mut queue, mut entry, mut begun) = (before.row.clone(), Entry::default(), None);
        pace.0.take_if(|(version, _)| *version != before.version);
        let idle = pace.0.get_or_insert((before.version, Instant::now())).1.elapsed();
        if queue.moves.is_empty() && idle * queue.moves_per_hour >= Duration::from_secs(3600) {
            queue.capacities = self.capacities(&queue.capacities).await?;
            (queue.moves, queue.failed, pace.0) =
                (self.plan_balance(1, Some(&queue.capacities)).await?, Vec::new(), None);
        }
        let later = queue.moves.split_off(queue.moves.len().min(MOVES_AT_ONCE));
        for one in std::mem::take(&mut queue.moves) {
            let Some(server) = self.server(one.server).await? else {
                continue;
            };
            let reason = match one.state {
                MoveState::Moving if server.row.transfer().is_some() => None,
                _ if !server.row.is_on(&one.source) => continue,
                MoveState::Moving => Some(
                    server
                        .row
                        .migration
                        .as_ref()
                        .and_then(|last| last.reason.clone())
                        .unwrap_or_default(),
                ),
                _ if begun.is_some() => None,
                _ => match self
                    .begin_move(
                        &server,
                        one.destination.as_deref(),
                        true,
                        Some(Cause::Balance),
                        &self.own_origin(&server.row.project),
                    )
                    .await
                {
                    Err(refusal) if refusal.status().is_client_error() => Some(refusal.to_string()),
                    beginning => {
                        (entry, begun) = (beginning?, Some(one.clone()));
                        queue.moves.push(ServerMove {
                            state: MoveState::Moving,
                            ..one
                        });
                        continue;
                    }
                },
            };
            match reason {
                None => queue.moves.push(one),
                Some(_) => queue.failed.push(ServerMove {
                    state: MoveState::Stays,
                    reason,
                    ..one
                }),
            }
        }
        queue.moves.extend(later);
        if self.store_queue(entry, &before, &queue).await?
            && let Some(one) = begun
        {
            self.record_decision("balance", format!("server/{}", one.server), &one.source);
        }
        Ok(())
    }
}
