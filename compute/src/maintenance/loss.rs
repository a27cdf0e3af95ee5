//! Decides that a host is lost.
//!
//! ```text
//! silent -> marked by any process -> the mark stands for a whole lease -> fenced -> its servers restart elsewhere
//! ```
//! A process that hears the host removes the mark before it grants a lease. So a mark that stands proves that no process
//! hears the host, and that its lease has expired. No clocks are compared.

use std::collections::BTreeMap;
use std::time::Duration;

use compute_protocol::lease::{Request, Response};
use ledger::LedgerError;
use openstack::Refusal;
use store::RecordCondition;
use tokio::time::Instant;
use uuid::Uuid;

use super::{Policy, RestartMode};
use crate::entry::Entry;
use crate::hosts::HERE_MAX;
use crate::hosts::Inventory;
use crate::rows::{Assignment, Host, Loss, LossStage, Stored, names, stored};
use crate::service::Compute;

/// Two renewals of a lease.
const SILENT_WITH_LEASE: Duration = Duration::from_secs(10);
/// Longer than a poll is held and retried.
const SILENT: Duration = Duration::from_secs(35);
/// A longer gap between two rounds is an outage, or a stall of this process, during which no host could be heard.
const ROUND_MAX: Duration = Duration::from_secs(10);
/// Allows for hosts whose clocks run slow.
const MARGIN: f64 = 1.05;
const RETRY_EVERY: Duration = Duration::from_secs(5);

/// What one process has seen since its last outage.
pub(super) struct Watch {
    since: Instant,
    last_round: Instant,
    policy: Option<Policy>,
    /// When each mark was first seen.
    marks: BTreeMap<Uuid, Instant>,
    /// When this process last marked each host, or tried to restart its servers.
    acted: BTreeMap<String, Instant>,
}

impl Watch {
    pub(super) fn new() -> Self {
        Self {
            since: Instant::now(),
            last_round: Instant::now(),
            policy: None,
            marks: BTreeMap::new(),
            acted: BTreeMap::new(),
        }
    }

    fn may_act(&mut self, host: &str, every: Duration) -> bool {
        let is_due = self.acted.get(host).is_none_or(|last| last.elapsed() >= every);
        if is_due {
            self.acted.insert(host.to_owned(), Instant::now());
        }
        is_due
    }
}

impl Host {
    pub(crate) fn loss_stage(&self) -> Option<LossStage> {
        self.loss.map(|loss| loss.stage)
    }

    /// Whether its VMs may be started elsewhere.
    pub(crate) fn is_fenced(&self) -> bool {
        self.forced_down || self.loss_stage() == Some(LossStage::Fenced)
    }
}

fn period(seconds: u32) -> Duration {
    Duration::from_secs(seconds.into()).mul_f64(MARGIN)
}

/// Then the network is the likelier cause. Hosts that an operator has forced down do not count.
fn are_too_many(inventory: &Inventory) -> bool {
    let counted = || {
        inventory
            .hosts
            .values()
            .filter(|(host, _)| host.room.is_some() && !host.forced_down)
    };
    let silent = counted().filter(|(host, _)| host.loss.is_some()).count();
    silent > 1 && silent * 3 > counted().count()
}

impl Compute {
    pub(crate) async fn renew_lease(&self, host: &Stored<Host>, request: Request) -> Result<Response, LedgerError> {
        let (policy, timeline) = tokio::try_join!(self.restart_policy(), self.ledger.timeline())?;
        let seconds = policy.row.lease_seconds;
        // After a restore, the row may lack a loss.
        let may_send = host.row.surveyed_in == timeline;
        Ok(Response {
            granted: self.heard(host, true).await? && may_send && request.seconds <= seconds,
            seconds,
        })
    }

    /// Removes the mark of a host that has sent a request. Returns whether it may have a lease.
    pub(crate) async fn heard(&self, host: &Stored<Host>, is_for_lease: bool) -> Result<bool, LedgerError> {
        let (name, mut entry, was_lost) = (&host.row.name, Entry::default(), host.row.is_fenced());
        if host.row.forced_down {
            return Ok(false);
        }
        self.contacts.note_request(name, is_for_lease);
        if host.row.loss.is_none() && !host.row.was_down {
            return Ok(true);
        }
        if was_lost || host.row.was_down {
            let news = self.ledger.record(&names::news(name)).await?;
            entry.check(
                names::news(name),
                news.map_or(RecordCondition::Absent, |news| RecordCondition::Version(news.version)),
            );
            if self.has_old_vms(name).await? || self.network.current().await?.pending_handover(name).is_some() {
                return Ok(false);
            }
        }
        self.put_host(
            &mut entry,
            host.unchanged(),
            &Host {
                loss: None,
                was_down: false,
                ..host.row.clone()
            },
        )
        .await?;
        let is_back = self.committed(entry).await?;
        if is_back && was_lost {
            self.record_decision("host_returned", format!("host/{name}"), name);
            self.end_waits(name).await?;
        }
        Ok(is_back)
    }

    /// Whether a lease would give their network back to VMs that have restarted elsewhere.
    async fn has_old_vms(&self, host: &str) -> Result<bool, LedgerError> {
        for (name, record) in self.ledger.all(&names::here(host), HERE_MAX).await? {
            let assignment = stored::<Assignment>(&record)?.row;
            if let Some(id) = names::id_in(&name).filter(|_| assignment.left)
                && (!assignment.evacuated
                    || self
                        .server(id)
                        .await?
                        .is_none_or(|server| server.row.has_only_volumes()))
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    pub(super) async fn watch_losses(&self, watch: &mut Watch) -> Result<(), Refusal> {
        let (Stored { version, row: policy }, has_hosted) =
            (self.restart_policy().await?, self.has_hosted_ports().await?);
        if version == 0 && !has_hosted {
            metrics::gauge!("halo_compute_hosts_lost").set(0.0);
            return Ok(());
        }
        let inventory = self.inventory().await?;
        let is_idle = (policy.mode == RestartMode::Off && !has_hosted) || !self.unsurveyed_hosts().await?.is_empty();
        if is_idle || watch.policy != Some(policy) || watch.last_round.elapsed() > ROUND_MAX {
            *watch = Watch {
                policy: Some(policy),
                ..Watch::new()
            };
        }
        let losses = Vec::from_iter(inventory.hosts.values().filter_map(|(host, _)| host.loss));
        watch.marks = losses
            .iter()
            .map(|loss| (loss.id, watch.marks.get(&loss.id).copied().unwrap_or_else(Instant::now)))
            .collect();
        watch.acted.retain(|name, _| inventory.hosts.contains_key(name));
        let lost = inventory
            .hosts
            .values()
            .filter(|(host, _)| !host.forced_down && host.loss_stage() > Some(LossStage::Marked));
        metrics::gauge!("halo_compute_hosts_lost").set(lost.count() as f64);
        let too_many = are_too_many(&inventory);
        for (host, _) in inventory.hosts.values().filter(|(host, _)| host.room.is_some()) {
            let step = if host.restart_policy != policy.id {
                self.send_policy(&host.name, policy).await.map_err(Refusal::from)
            } else if is_idle {
                continue;
            } else if let Some(loss) = self.next_loss(watch, host, policy, too_many) {
                self.set_loss(host, loss).await.map_err(Refusal::from)
            } else if host.loss_stage() == Some(LossStage::Fenced) && watch.may_act(&host.name, RETRY_EVERY) {
                self.restart_servers(&host.name, policy).await
            } else {
                continue;
            };
            if let Err(error) = step {
                tracing::warn!(host = host.name, %error, "a step of automatic restarts failed; retrying");
            }
        }
        if policy.longest_lease_seconds > policy.lease_seconds
            && watch.since.elapsed() >= period(policy.longest_lease_seconds)
        {
            self.forget_longer_leases(version).await?;
        }
        watch.last_round = Instant::now();
        Ok(())
    }

    fn next_loss(&self, watch: &mut Watch, host: &Host, policy: Policy, too_many: bool) -> Option<Loss> {
        let (quiet, has_lease) = self.contacts.quiet(&host.name);
        let silence = quiet.min(watch.since.elapsed());
        let Some(loss) = host.loss else {
            // If another process hears the host, it keeps removing the mark.
            let marks =
                silence >= if has_lease { SILENT_WITH_LEASE } else { SILENT } && watch.may_act(&host.name, SILENT);
            return marks.then(|| Loss {
                id: self.ledger.new_id(),
                stage: LossStage::Marked,
            });
        };
        // A host without a lease must get the time for a poll, and hosts that went silent together must all be marked.
        let stands = period(policy.lease_seconds).max(if has_lease {
            SILENT - SILENT_WITH_LEASE + RETRY_EVERY
        } else {
            SILENT
        });
        let has_expired = watch.marks.get(&loss.id)?.elapsed() >= stands
            && watch.since.elapsed() >= period(policy.longest_lease_seconds);
        let stage = if too_many && !host.forced_down {
            LossStage::Undecided
        } else {
            LossStage::Fenced
        };
        match (loss.stage, stage) {
            // The others have returned, and this one may be about to.
            (LossStage::Undecided, LossStage::Fenced) if !host.forced_down => Some(Loss {
                id: self.ledger.new_id(),
                stage: LossStage::Marked,
            }),
            _ => (has_expired && stage > loss.stage).then_some(Loss { stage, ..loss }),
        }
    }

    async fn set_loss(&self, seen: &Host, loss: Loss) -> Result<(), LedgerError> {
        // It was drained, and is off for its repair.
        if seen.disabled
            && seen.loss.is_none()
            && self.servers_of(&seen.name).await?.is_empty()
            && self.hosted_on(&seen.name, &[]).await?.is_empty()
        {
            return Ok(());
        }
        let (host, mut entry) = (self.host_row(&seen.name).await?, Entry::default());
        self.put_host(
            &mut entry,
            host.unchanged(),
            &Host {
                loss: Some(loss),
                ..seen.clone()
            },
        )
        .await?;
        if host.row == *seen && self.committed(entry).await? && loss.stage == LossStage::Fenced {
            self.record_decision("host_lost", format!("host/{}", seen.name), &seen.name);
        }
        Ok(())
    }
}
