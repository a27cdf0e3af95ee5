//! Delays the start of a VM that may be running on another host after a restore or recovery.
//!
//! No VM starts until all hosts are surveyed. But a host that joined during the lost changes is missing from the rows, and a VM
//! may have moved there. So a VM that no host has reported as running also waits for an administrator's confirmation.
//!
//! The lost changes may also have revoked a host's key, and nothing that survives them says so. So the same confirmation is
//! needed before any restored key is trusted (SEC-1).

use std::collections::BTreeSet;

use ledger::{LedgerError, retry};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::entry::Entry;
use crate::rows::{Fault, Host, Stored, Surveyed};
use crate::service::Compute;
use crate::volumes::host::wait;

/// What the owner of a server reads while its start is delayed.
const AWAITS_SURVEY: &str = "The cluster's metadata was restored. No server starts until every host has reported its VMs, or an \
                             administrator has forced it down.";
const AWAITS_CONFIRMATION: &str = "The cluster's metadata was restored. This server does not start until an administrator \
                                   confirms that it runs on no other host.";
const CONFIRM: &str = "If a host joined after the backup, run `halo-agent stop` there. If one was removed, remove it again \
                       or force it down. Then run: halo admin compute confirm-restore";
const CONFIRMATION: &[u8] = b"restore-confirmation";
const NAMED_MAX: usize = 10;

/// Which VMs may start although no host has reported them as running.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Confirmed {
    /// None.
    #[default]
    Nothing,
    /// Those that their host has. It may be a copy that a migration or evacuation left there.
    Stopped,
    /// Also those that no host has, and those that have moved to another host. The restored keys of hosts are trusted,
    /// unless the host is forced down.
    All,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Confirmation {
    timeline: u64,
    confirmed: Confirmed,
    /// The first VMs whose start or move was refused since.
    waiting: BTreeSet<Uuid>,
    /// The hosts that were forced down at every confirmation. That is the only way to revoke a host that has VMs, so the
    /// list outlasts the next restore.
    #[serde(default)]
    excluded: BTreeSet<String>,
}

impl Confirmation {
    fn trusts(&self, host: &Host) -> bool {
        host.key_in == self.timeline || (self.confirmed == Confirmed::All && !self.excluded.contains(&host.name))
    }
}

/// What must be confirmed before a VM starts.
fn needed(seen: Option<Surveyed>, timeline: u64) -> Confirmed {
    match seen.filter(|seen| seen.timeline == timeline) {
        Some(seen) if seen.is_on => Confirmed::Nothing,
        Some(_) => Confirmed::Stopped,
        None => Confirmed::All,
    }
}

fn waiting_for(mut hosts: Vec<String>) -> String {
    let more = hosts.len().saturating_sub(NAMED_MAX);
    hosts.truncate(NAMED_MAX);
    hosts.extend((more > 0).then(|| format!("and {more} more")));
    format!(
        "Waiting for {}. Start each one's agent, or make sure that the host is powered off and run: openstack compute \
         service set --down HOST nova-compute. Hosts also wait for a confirmation: see `halo admin status`",
        hosts.join(", ")
    )
}

pub(crate) fn is_delayed_start(fault: &Fault) -> bool {
    [AWAITS_SURVEY, AWAITS_CONFIRMATION].contains(&fault.message.as_str())
}

impl Compute {
    /// Whether the start of a VM must wait. If so, its row says why.
    pub(super) async fn delays_start(&self, host: &str, id: Uuid) -> Result<bool, LedgerError> {
        let timeline = self.ledger.timeline().await?;
        if timeline == 0 {
            return Ok(false);
        }
        let (hosts, server) = (self.unsurveyed_hosts().await?, self.server(id).await?);
        let Some(server) = server.filter(|server| server.row.is_on(host)) else {
            return Ok(!hosts.is_empty());
        };
        let mut entry = Entry::default();
        let (message, details) = if hosts.is_empty() {
            let level = needed(server.row.surveyed, timeline);
            if !self.awaits_confirmation(id, level, timeline).await? {
                return Ok(false);
            }
            (AWAITS_CONFIRMATION, Some(CONFIRM.to_owned()))
        } else {
            (AWAITS_SURVEY, Some(waiting_for(hosts)))
        };
        if server.row.waiting.as_ref().is_none_or(|fault| fault.details != details) {
            tracing::warn!(server = %id, details, "a VM cannot start yet after a restore");
            let mut after = server.row.clone();
            after.waiting = Some(Fault {
                details,
                ..wait(message.into(), self.ledger.now_ms())
            });
            entry.change_server(&server, &after);
            // The host asks again.
            self.committed(entry).await?;
        }
        Ok(true)
    }

    /// Whether less than `level` is confirmed. If so, the VM is listed as waiting.
    pub(super) async fn awaits_confirmation(
        &self,
        id: Uuid,
        level: Confirmed,
        timeline: u64,
    ) -> Result<bool, LedgerError> {
        let mut confirmation = self.confirmation(timeline).await?;
        if confirmation.row.confirmed >= level {
            return Ok(false);
        }
        if confirmation.row.waiting.len() < NAMED_MAX && confirmation.row.waiting.insert(id) {
            let mut listing = Entry::default();
            listing.put(CONFIRMATION.to_vec(), confirmation.unchanged(), &confirmation.row);
            self.committed(listing).await?;
        }
        Ok(true)
    }

    async fn confirmation(&self, timeline: u64) -> Result<Stored<Confirmation>, LedgerError> {
        let mut stored: Stored<Confirmation> = self.ledger.get(CONFIRMATION).await?.unwrap_or_default();
        if stored.row.timeline != timeline {
            stored.row = Confirmation {
                timeline,
                excluded: std::mem::take(&mut stored.row.excluded),
                ..Confirmation::default()
            };
        }
        Ok(stored)
    }

    /// False while the host's key may be one that a restore has revived.
    pub(super) async fn trusts_key(&self, host: &Host) -> Result<bool, LedgerError> {
        let timeline = self.ledger.timeline().await?;
        Ok(timeline == 0 || self.confirmation(timeline).await?.row.trusts(host))
    }

    /// The hosts that are neither trusted nor forced down since the restore.
    pub(super) async fn unconfirmed_hosts(&self) -> Result<Vec<String>, LedgerError> {
        let (timeline, mut hosts) = (self.ledger.timeline().await?, Vec::new());
        if timeline == 0 {
            return Ok(hosts);
        }
        let (confirmation, inventory) = (self.confirmation(timeline).await?.row, self.inventory().await?);
        for (host, _) in inventory.hosts.values() {
            if !confirmation.trusts(host) && !host.is_declared_off(timeline) {
                hosts.push(host.name.clone());
            }
        }
        Ok(hosts)
    }

    pub(super) async fn unconfirmed(&self) -> Result<Vec<Uuid>, LedgerError> {
        Ok(match self.ledger.timeline().await? {
            0 => Vec::new(),
            timeline => Vec::from_iter(self.confirmation(timeline).await?.row.waiting),
        })
    }

    pub(super) async fn confirm(&self, confirmed: Confirmed) -> Result<bool, LedgerError> {
        retry(|| async {
            let timeline = self.ledger.timeline().await?;
            if timeline == 0 {
                return Ok(Some(false));
            }
            let (mut stored, mut entry) = (self.confirmation(timeline).await?, Entry::default());
            if confirmed == Confirmed::All {
                let (inventory, mut excluded) = (self.inventory().await?, BTreeSet::new());
                for (host, _) in inventory.hosts.values() {
                    let stays_out = host.forced_down && stored.row.excluded.contains(&host.name);
                    if !stored.row.trusts(host) && (stays_out || host.is_declared_off(timeline)) {
                        excluded.insert(host.name.clone());
                    }
                }
                stored.row.excluded = excluded;
            }
            stored.row.confirmed = stored.row.confirmed.max(confirmed);
            // The host of a VM that must still wait asks again.
            stored.row.waiting.clear();
            entry.put(CONFIRMATION.to_vec(), stored.unchanged(), &stored.row);
            Ok(self.committed(entry).await?.then_some(true))
        })
        .await
    }
}
