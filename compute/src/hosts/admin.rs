//! Adding, listing, changing and removing hosts.

use compute_protocol::{Room, is_host_name, plan};
use futures::future::BoxFuture;
use ledger::{Contended, LedgerError, retry};
use network::HostStatus;
use openstack::Refusal;
use store::RecordCondition;
use uuid::Uuid;

use super::join::invitation_name;
use super::{Confirmed, Live};
use crate::entry::Entry;
use crate::rows::names::{self, Part};
use crate::rows::{Host, Stored};
use crate::service::Compute;

/// The vCPU counter of a removed host. Only a counter at 0 can take this much, and no VM fits afterwards, so of a removal and
/// a concurrent placement exactly one succeeds, even if a process of release 0.2 places the VM.
const REMOVED: i64 = 1 << 62;
/// Leftover records that one entry deletes.
pub(super) const LEFTOVERS_MAX: usize = 2000;

/// Why an operation on hosts failed.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum HostError {
    /// The name is no host name.
    #[error("a host name must be 1 to 63 letters, digits, hyphens and underscores")]
    BadName,
    /// The hash is no SHA-256.
    #[error("the hash of a host's key must be 64 hexadecimal digits")]
    BadHash,
    /// The token does not authorize this host.
    #[error("the token is wrong, used or expired; create a new one with: halo admin compute add NAME")]
    BadToken,
    /// The name is in use.
    #[error("host {0} exists; choose another name, or use --replace to give it a new key")]
    Exists(String),
    /// Neither a host nor a token has this name.
    #[error("there is no host {0}; see halo admin compute list")]
    NotFound(String),
    /// It cannot be removed.
    #[error("host {0} has VMs; delete them first. To list them: openstack server list --all-projects --host {0}")]
    HasVms(String),
    /// It has load balancers or gateways.
    #[error("host {0} has load balancers or gateways; drain it, or force it down and wait for its lease to expire")]
    HasPorts(String),
    /// Try again.
    #[error("the records of hosts are unavailable: {0}; try again")]
    Unavailable(String),
}

impl From<LedgerError> for HostError {
    fn from(error: LedgerError) -> Self {
        Self::Unavailable(error.to_string())
    }
}

/// A host's state.
#[derive(Clone, Debug)]
pub struct HostInfo {
    /// Its name.
    pub name: String,
    /// Its capacity; none until its agent has polled.
    pub room: Option<Room>,
    /// What its VMs take: vCPUs, MiB of memory and GiB of disk.
    pub used: [u64; 3],
    /// What it supports, such as `hw_firmware_type=uefi`.
    pub features: Vec<String>,
    /// Whether its agent applies network plans.
    pub enforces_networks: bool,
    /// What its agent last reported about networks.
    pub network: Option<HostStatus>,
    /// Its agent has polled this process lately.
    pub alive: bool,
    /// VMs that are there and not on record, as its agent told this process last.
    pub unknown: Vec<Uuid>,
    /// Its availability zone.
    pub zone: String,
    /// It gets no new servers.
    pub disabled: bool,
    /// The operator's reason for that.
    pub disabled_reason: Option<String>,
    /// An operator has declared it off.
    pub forced_down: bool,
    /// Its servers are being moved away.
    pub draining: bool,
    /// Its protected servers restart elsewhere.
    pub lost: bool,
    /// What its agent last told this process.
    pub live: Option<Live>,
}

/// Lets one host join once.
pub struct Invitation {
    /// Only its hash is stored.
    pub secret: String,
    /// When it expires, in milliseconds since the Unix epoch.
    pub expires_ms: u64,
}

pub(super) fn check_name(name: &str) -> Result<(), HostError> {
    is_host_name(name).then_some(()).ok_or(HostError::BadName)
}

impl From<Contended> for HostError {
    fn from(_: Contended) -> Self {
        Self::Unavailable("other requests keep changing them".to_owned())
    }
}

impl Compute {
    /// Adds a host, or gives an existing one another key. The key itself never leaves the host.
    ///
    /// # Errors
    /// [`HostError`]
    pub fn add_host<'a>(&'a self, name: &'a str, key_sha256: &'a str) -> BoxFuture<'a, Result<(), HostError>> {
        Box::pin(async move {
            retry(|| async {
                let entry = self.registration(name, key_sha256).await?;
                Ok(self.committed(entry).await?.then_some(()))
            })
            .await
        })
    }

    /// The changes that register a host with this key.
    pub(super) async fn registration(&self, name: &str, key_sha256: &str) -> Result<Entry, HostError> {
        check_name(name)?;
        if key_sha256.len() != 64 || !key_sha256.bytes().all(|b| b.is_ascii_hexdigit()) {
            return Err(HostError::BadHash);
        }
        let (key_sha256, key_in) = (key_sha256.to_ascii_lowercase(), self.ledger.timeline().await?);
        let (condition, row) = match self.ledger.get::<Host>(&names::host(name)).await? {
            Some(host) => (
                host.unchanged(),
                Host {
                    key_sha256,
                    key_in,
                    ..host.row
                },
            ),
            None => (
                RecordCondition::Absent,
                Host {
                    name: name.to_owned(),
                    key_sha256,
                    added_ms: self.ledger.now_ms(),
                    added_in: key_in,
                    key_in,
                    ..Host::default()
                },
            ),
        };
        let mut entry = Entry::default();
        self.put_host(&mut entry, condition, &row).await?;
        let vcpus = names::room(name, Part::Vcpus);
        if self.ledger.count(&vcpus).await? == REMOVED.unsigned_abs() {
            entry.count(vcpus, -REMOVED, None);
        }
        Ok(entry)
    }

    /// Removes a host without VMs, and revokes its key and its token.
    ///
    /// # Errors
    /// [`HostError`]
    pub fn remove_host<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<(), HostError>> {
        Box::pin(async move {
            check_name(name)?;
            retry(|| async {
                if self.committed(self.removal(name).await?).await? {
                    return Ok(Some(self.network.remove_host(name).await?));
                }
                Ok(None)
            })
            .await
        })
    }

    /// A host that was removed before is no error, so that a retry finishes an interrupted removal.
    async fn removal(&self, name: &str) -> Result<Entry, HostError> {
        let host = self.ledger.get::<Host>(&names::host(name)).await?;
        let may_have_lease = host
            .as_ref()
            .is_some_and(|host| host.row.loss_stage() != Some(crate::rows::LossStage::Fenced));
        if may_have_lease && !self.hosted_on(name, &[]).await?.is_empty() {
            return Err(HostError::HasPorts(name.to_owned()));
        }
        let vcpus = names::room(name, Part::Vcpus);
        let mut entry = Entry::default();
        match self.ledger.count(&vcpus).await? {
            0 if host.is_some() => entry.count(vcpus, REMOVED, Some(REMOVED.unsigned_abs())),
            0 if self.ledger.record(&invitation_name(name)).await?.is_none() => {
                return Err(HostError::NotFound(name.to_owned()));
            }
            used if used == 0 || used == REMOVED.unsigned_abs() => {}
            _ => return Err(HostError::HasVms(name.to_owned())),
        }
        let unchanged = host.as_ref().map_or(RecordCondition::Absent, Stored::unchanged);
        entry.remove(names::host(name), unchanged);
        let inventory = self.inventory().await?;
        inventory.leave_aggregates(&mut entry, name);
        self.stamp_inventory(&mut entry, Some(&inventory));
        entry.remove(invitation_name(name), RecordCondition::Any);
        // Assignments stay: if the host joins again, it must still stop or delete the VMs that left while it was down.
        if self.ledger.all(&names::here(name), 1).await?.is_empty() {
            entry.remove(names::news(name), RecordCondition::Any);
        }
        Ok(entry)
    }

    /// All hosts, by name.
    ///
    /// # Errors
    /// When the records cannot be read now.
    pub fn list_hosts(&self) -> BoxFuture<'_, Result<Vec<HostInfo>, HostError>> {
        Box::pin(async move {
            // Every node lists hosts, and only compute processes should load all network records.
            let hosts = self
                .host_views(&*self.inventory().await?, &network::State::default())
                .await?;
            let names: Vec<_> = hosts.iter().map(|host| host.name.as_str()).collect();
            let networks = self.network.hosts(&names).await?;
            let infos = hosts.into_iter().zip(networks).map(|(host, network)| HostInfo {
                used: Part::ALL.map(|part| host.used.part(part)),
                network,
                enforces_networks: host.row.features.iter().any(|feature| feature == plan::FEATURE),
                alive: self.contacts.heard(&host.name),
                unknown: self.contacts.unknown(&host.name),
                live: self.contacts.live(&host.name),
                zone: host.zone().to_owned(),
                disabled: host.row.disabled,
                disabled_reason: host.row.disabled_reason.clone(),
                forced_down: host.row.forced_down,
                draining: host.row.drain.is_some_and(|drain| drain.is_running),
                lost: host.row.loss_stage() == Some(crate::rows::LossStage::Fenced),
                room: host.row.room,
                features: host.row.features.clone(),
                name: host.name,
            });
            Ok(infos.collect())
        })
    }

    /// The hosts that must still report their VMs after a restore, or whose keys wait for [`Self::confirm_restore`].
    ///
    /// # Errors
    /// When the records cannot be read now.
    pub fn awaited_hosts(&self) -> BoxFuture<'_, Result<Vec<String>, HostError>> {
        Box::pin(async move {
            let mut hosts = self.unsurveyed_hosts().await?;
            hosts.extend(self.unconfirmed_hosts().await?);
            hosts.sort();
            hosts.dedup();
            Ok(hosts)
        })
    }

    /// Up to ten VMs whose start waits for [`Self::confirm_restore`].
    ///
    /// # Errors
    /// When the records cannot be read now.
    pub fn waiting_vms(&self) -> BoxFuture<'_, Result<Vec<Uuid>, HostError>> {
        Box::pin(async move { Ok(self.unconfirmed().await?) })
    }

    /// Lets VMs start that could run on a host which the restored records lack, and with [`Confirmed::All`] trusts the restored
    /// keys of hosts. False if there was no restore.
    ///
    /// # Errors
    /// When the records cannot be changed now.
    pub fn confirm_restore(&self, vms: Confirmed) -> BoxFuture<'_, Result<bool, HostError>> {
        Box::pin(async move { Ok(self.confirm(vms).await?) })
    }

    pub(crate) async fn update_host(&self, name: &str, change: impl Fn(&mut Host)) -> Result<(), Refusal> {
        self.require_upgraded().await?;
        retry(|| async {
            let host = self.ledger.get::<Host>(&names::host(name)).await?;
            let mut host = host.ok_or_else(|| Refusal::no_such("host", name))?;
            change(&mut host.row);
            let mut entry = Entry::default();
            self.put_host(&mut entry, host.unchanged(), &host.row).await?;
            Ok(self.committed(entry).await?.then_some(()))
        })
        .await
    }
}

#[cfg(test)]
mod tests {
    use compute_protocol::POLL_PATH;
    use http::StatusCode;

    use super::*;
    use crate::ComputeOptions;
    use crate::testing::{World, order};

    #[tokio::test(start_paused = true)]
    async fn a_vm_that_is_placed_during_a_removal_stops_it() {
        let world = World::new(ComputeOptions::default());
        world.host("h", 9).await.poll().await;
        let removal = world.compute.removal("h").await.unwrap();
        world
            .ask("p-member", "POST", "/servers", Some(order("vm", (1, 1))))
            .await;
        assert!(!world.compute.committed(removal).await.unwrap());
        assert_eq!(world.compute.remove_host("h").await, Err(HostError::HasVms("h".into())));
        assert_eq!(world.compute.list_hosts().await.unwrap()[0].used[..2], [1, 512]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_removed_host_takes_no_vm_until_it_is_added_again() {
        let world = World::new(ComputeOptions::default());
        let place = async || {
            let mut entry = Entry::default();
            entry.count(names::room("h", Part::Vcpus), 1, Some(u32::MAX.into()));
            world.compute.committed(entry).await.unwrap()
        };
        assert_eq!(
            world.compute.remove_host("h").await,
            Err(HostError::NotFound("h".into()))
        );
        let agent = world.host("h", 9).await;
        for _ in 0..2 {
            world.compute.remove_host("h").await.unwrap();
        }
        assert_eq!(agent.send::<()>(POLL_PATH, &()).await, Err(StatusCode::UNAUTHORIZED));
        assert!(!place().await);
        world.host("h", 9).await;
        assert!(place().await);
    }
}
