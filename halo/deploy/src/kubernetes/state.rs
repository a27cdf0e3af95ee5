//! What a cluster keeps outside its claims, in one Secret, and the decisions that change it.
//!
//! ```text
//! cluster, at-rest, admin-token, encryption-keys, ca.key, ca.crt, credentials.json, cluster.ring    written at the founding
//! state.json   { "version": 1, "founders": { POD: zone }, "plan": as plan.json, "pods": { POD: { "note", "disks_in_ring", "is_drained",
//!                "is_leaving" } }, "removed": { NODE: it was drained }, "is_set_up", "key_shards", "metadata_copies", "stopping": POD,
//!                "joining": { POD: "waiting" | "new" | { "former": as claim.json } } }
//! ```

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, ensure};
use clock::Rng;
use halo_cli::admin_documents::KnownNode;
use halo_cli::versioned;
use kms::KeyFile;
use node::shard::VOTERS_MIN;
use serde::{Deserialize, Serialize};

use super::claims::Mark;
use super::spec::Spec;
use crate::cluster::certificates::Authority;
use crate::cluster::files::ring_of;
use crate::cluster::hosts::{Hosts, Machine};
use crate::cluster::hosts_check;
use crate::cluster::planned::{Member, PlannedCluster};
use crate::founding::{Credentials, draw_secret};

const VERSION: u32 = 1;
const STATE: &str = "state.json";
pub(super) const SECRETS: [&str; 3] = ["cluster", "at-rest", "admin-token"];
pub(super) const ROOT_KEYS: &str = "encryption-keys";
pub(super) const CA_KEY: &str = "ca.key";
pub(super) const CA_CERTIFICATE: &str = "ca.crt";
pub(super) const CREDENTIALS: &str = "credentials.json";
pub(super) const RING: &str = "cluster.ring";

/// It has no `Debug`, because it holds secrets.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct State {
    version: u32,
    /// The pods that wait for the founding, with their zones.
    founders: BTreeMap<String, Option<String>>,
    pub(super) plan: Option<PlannedCluster>,
    pub(super) pods: BTreeMap<String, PodState>,
    /// The nodes that were removed, and whether each was drained while it ran. Only then may its claims be emptied.
    pub(super) removed: BTreeMap<u64, bool>,
    /// The administrator exists.
    pub(super) is_set_up: bool,
    /// The values that were last given to the cluster.
    pub(super) key_shards: u64,
    pub(super) metadata_copies: usize,
    /// The pod that was last allowed to stop, until it starts again.
    pub(super) stopping: Option<String>,
    #[serde(default)]
    joining: BTreeMap<String, Joining>,
    /// The Secret's other keys.
    #[serde(skip)]
    files: BTreeMap<String, Vec<u8>>,
}

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct PodState {
    /// The node's `node.member`, by which it tells lost claims from a first start (DUR-5).
    pub(super) note: Option<String>,
    /// The disks that were added once. They are not added again after a drain.
    pub(super) disks_in_ring: BTreeSet<u32>,
    /// Its node held no data when the pod stopped.
    pub(super) is_drained: bool,
    /// Its node is being removed, so the pod must not start.
    pub(super) is_leaving: bool,
}

/// A pod that has no node in the Secret or on its claims. The Secret may be outdated, so the running cluster says which ids are taken.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Joining {
    Waiting,
    New,
    /// The cluster has a node at the pod's address.
    Former(Mark),
}

/// A pod that starts.
pub(super) struct Arrival<'a> {
    pub(super) name: &'a str,
    pub(super) zone: Option<String>,
    /// Of its claims that have one.
    pub(super) marks: &'a [Mark],
    pub(super) spec: &'a Spec,
    pub(super) replicas: usize,
    /// For a new cluster; or why the given ones cannot be read.
    pub(super) credentials: Result<&'a Credentials, String>,
    pub(super) now_ms: u64,
    pub(super) rng: &'a dyn Rng,
}

impl State {
    pub(super) fn read(mut files: BTreeMap<String, Vec<u8>>) -> anyhow::Result<Self> {
        let text = files
            .remove(STATE)
            .context("it has no state.json: restore it from its backup")?;
        let state = versioned::read(&text, VERSION).map_err(anyhow::Error::msg)?;
        Ok(Self { files, ..state })
    }

    pub(super) fn into_files(mut self) -> anyhow::Result<BTreeMap<String, Vec<u8>>> {
        self.version = VERSION;
        let text = serde_json::to_vec(&self)?;
        self.files.insert(STATE.to_owned(), text);
        Ok(self.files)
    }

    pub(super) fn file(&self, name: &str) -> anyhow::Result<&[u8]> {
        let found = self.files.get(name).map(Vec::as_slice);
        found.with_context(|| format!("the cluster's Secret has no {name}: restore it from its backup"))
    }

    pub(super) fn planned(&self) -> anyhow::Result<&PlannedCluster> {
        self.plan
            .as_ref()
            .context("the cluster's Secret is gone: restore it from its backup")
    }

    pub(super) fn member(&self, pod: &str) -> anyhow::Result<&Member> {
        let member = self.planned()?.members.get(pod);
        member.with_context(|| format!("the cluster's Secret does not list {pod}: delete the pod to start it again"))
    }

    pub(super) fn pod(&mut self, name: &str) -> anyhow::Result<&mut PodState> {
        self.member(name)?;
        Ok(self.pods.entry(name.to_owned()).or_default())
    }

    /// What a pod still waits for after [`Self::arrive`].
    pub(super) fn awaited(&self, pod: &Arrival) -> Option<String> {
        if self.plan.is_none() {
            let missing = self.missing_founders(pod).join(", ");
            return Some(format!(
                "waiting for these pods to start, to found the cluster: {missing}"
            ));
        }
        if self.joining.contains_key(pod.name) {
            return Some("waiting until a running pod has checked which node ids are free".to_owned());
        }
        let is_leaving = self.pods.get(pod.name).is_some_and(|own| own.is_leaving);
        is_leaving.then(|| "waiting until the drained node of this pod is removed".to_owned())
    }

    /// Records a pod, founds the cluster if it is the last one missing, or gives it a node id in an existing cluster.
    pub(super) fn arrive(&mut self, pod: &Arrival) -> anyhow::Result<()> {
        let (id, secret) = (self.plan.as_ref().map(|plan| &plan.id), &pod.spec.secret);
        if let Some(other) = pod.marks.iter().find(|mark| Some(&mark.cluster) != id) {
            anyhow::bail!(
                "a claim of this pod holds data of the cluster {}, which the Secret {secret} does not describe. Restore that \
                 cluster's Secret, or delete the claims to start without their data",
                other.cluster
            );
        }
        if self.plan.is_none() {
            let credentials = pod.credentials.clone().map_err(anyhow::Error::msg)?;
            self.founders.insert(pod.name.to_owned(), pod.zone.clone());
            if !self.missing_founders(pod).is_empty() {
                return Ok(());
            }
            self.found(pod, credentials)?;
        }
        self.stopping.take_if(|stopping| stopping == pod.name);
        if let Some(former) = pod
            .marks
            .iter()
            .find(|mark| self.removed.get(&mark.node) == Some(&false))
        {
            anyhow::bail!(
                "the claims of this pod hold the data of node {}, which was removed without a drain. Delete the claims and \
                 the pod once `halo admin status` reports no lost chunks",
                former.node
            );
        }
        if let Some(own) = self.pods.get_mut(pod.name).filter(|own| !own.is_leaving) {
            own.is_drained = false;
        }
        self.join(pod)?;
        self.add_root_keys(pod)
    }

    /// Takes in the nodes that the running cluster knows, and lets the waiting pods join.
    pub(super) fn learn(&mut self, known: &[KnownNode], spec: &Spec) {
        let Some(plan) = &mut self.plan else { return };
        for node in known {
            reserve(plan, node.node, node.devices.iter());
        }
        for (pod, joining) in &mut self.joining {
            let address = format!("{pod}.{}:", spec.domain);
            let former = known
                .iter()
                .find(|node| !node.removed && node.blobs.starts_with(&address));
            *joining = former.map_or(Joining::New, |node| {
                let disks = spec.disk_paths().into_iter().zip(node.devices.iter().copied());
                Joining::Former(Mark::new(&plan.id, pod, node.node, disks.collect()))
            });
        }
        let is_removed = |node: u64| known.iter().any(|known| known.node == node && known.removed);
        let removed = plan.nodes().filter(|(node, _)| is_removed(*node));
        let removed: Vec<_> = removed.map(|(node, machine)| (machine.name.clone(), node)).collect();
        for (pod, node) in removed {
            // The sidecar that removes a node forgets it once the removal has finished.
            if !self.pods.get(&pod).is_some_and(|pod| pod.is_leaving) {
                self.forget(&pod, node);
            }
        }
    }

    /// Forgets a pod whose node was removed.
    pub(super) fn forget(&mut self, pod: &str, node: u64) {
        if let Some(plan) = self.plan.as_mut().filter(|plan| plan.node_of(pod) == Some(node)) {
            plan.members.remove(pod);
            plan.hosts.machines.retain(|machine| machine.name != pod);
            let was_drained = self.pods.remove(pod).is_some_and(|pod| pod.is_drained);
            self.stopping.take_if(|stopping| stopping == pod);
            self.removed.insert(node, was_drained);
        }
    }

    fn missing_founders(&self, pod: &Arrival) -> Vec<String> {
        let names = (0..pod.replicas.max(VOTERS_MIN)).map(|ordinal| pod.spec.pod_name(ordinal));
        names.filter(|name| !self.founders.contains_key(name)).collect()
    }

    fn found(&mut self, pod: &Arrival, credentials: &Credentials) -> anyhow::Result<()> {
        let (spec, rng) = (pod.spec, pod.rng);
        let names = (0..pod.replicas.max(VOTERS_MIN)).map(|ordinal| spec.pod_name(ordinal));
        let machines = names.map(|name| spec.machine(&name, self.founders[&name].clone()));
        let hosts = checked_hosts(spec, machines.collect(), spec.hosts.key_shards)?;
        let plan = PlannedCluster::first(format!("{:032x}", rng.u128()), hosts);
        let ca_key = Authority::draw_key()?;
        let (_, ca_certificate) = Authority::open(&plan.id, &ca_key)?.own_certificate(pod.now_ms, rng.u64() >> 1)?;
        let mut root_keys = KeyFile::new(plan.id.parse()?);
        root_keys.add(rng)?;
        let secrets = SECRETS.map(|name| (name, draw_secret(rng).reveal().into()));
        let others = [
            (ROOT_KEYS, root_keys.reveal().as_bytes().to_vec()),
            (CA_KEY, ca_key.into()),
            (CA_CERTIFICATE, ca_certificate.into()),
            (CREDENTIALS, serde_json::to_vec_pretty(credentials)?),
            (RING, ring_of(&plan, pod.now_ms, rng)?.ring()?.to_bytes()),
        ];
        let files = secrets.into_iter().chain(others);
        self.files = files.map(|(name, bytes)| (name.to_owned(), bytes)).collect();
        for (name, member) in &plan.members {
            self.pods.entry(name.clone()).or_default().disks_in_ring = member.disks.values().copied().collect();
        }
        (self.key_shards, self.metadata_copies) = (spec.hosts.key_shards, VOTERS_MIN);
        (self.founders, self.plan) = (BTreeMap::new(), Some(plan));
        Ok(())
    }

    fn join(&mut self, pod: &Arrival) -> anyhow::Result<()> {
        let (spec, mut plan) = (pod.spec, self.planned()?.clone());
        ensure!(
            spec.hosts.key_shards >= self.key_shards,
            "the cluster has {} shards, and shards cannot be removed: restore the value of cluster.shards",
            self.key_shards
        );
        for mark in pod.marks.iter().filter(|mark| !self.removed.contains_key(&mark.node)) {
            ensure!(
                mark.pod == pod.name,
                "a claim of this pod holds the data of {}: give each pod its own claims back",
                mark.pod
            );
            self.pods
                .extend(adopt(&mut plan, mark)?.then(|| (mark.pod.clone(), PodState::default())));
        }
        match self.joining.remove(pod.name) {
            _ if plan.node_of(pod.name).is_some() => {}
            Some(Joining::New) => {}
            Some(Joining::Former(mark)) => drop(adopt(&mut plan, &mark)?),
            Some(Joining::Waiting) | None => {
                self.joining.insert(pod.name.to_owned(), Joining::Waiting);
                return Ok(());
            }
        }
        let mut machines = plan.hosts.machines.clone();
        match machines.iter_mut().find(|machine| machine.name == pod.name) {
            Some(own) => {
                let disks = own.disks.len();
                ensure!(
                    spec.disks == disks,
                    "this node has {disks} disks, which cannot change: restore the value of cluster.disks"
                );
                // The ring cannot move a node to another zone.
                *own = spec.machine(pod.name, own.zone.take());
            }
            None => machines.push(spec.machine(pod.name, pod.zone.clone())),
        }
        let hosts = checked_hosts(spec, machines, plan.hosts.key_shards)?;
        self.plan = Some(plan.next(hosts, &BTreeSet::new())?);
        Ok(())
    }

    fn add_root_keys(&mut self, pod: &Arrival) -> anyhow::Result<()> {
        let keys = KeyFile::parse(self.file(ROOT_KEYS)?);
        let mut keys =
            keys.context("encryption-keys in the cluster's Secret is damaged: restore it from its backup")?;
        if keys.ids().len() < pod.spec.root_keys {
            while keys.ids().len() < pod.spec.root_keys {
                keys.add(pod.rng)?;
            }
            self.files
                .insert(ROOT_KEYS.to_owned(), keys.reveal().as_bytes().to_vec());
        }
        Ok(())
    }
}

/// Takes over the node of a claim that is newer than the Secret, as after the Secret's restore. False if the plan has that node.
fn adopt(plan: &mut PlannedCluster, mark: &Mark) -> anyhow::Result<bool> {
    let known = plan.node_of(&mark.pod);
    if known == Some(mark.node) {
        return Ok(false);
    }
    ensure!(
        known < Some(mark.node) && plan.members.values().all(|member| member.node != Some(mark.node)),
        "a claim of this pod holds the data of node {}, which the cluster's Secret does not give to this pod: restore \
         a newer Secret, or the pod's own claims",
        mark.node
    );
    reserve(plan, mark.node, mark.disks.values());
    let member = Member {
        node: Some(mark.node),
        disks: mark.disks.clone(),
        ..Member::default()
    };
    plan.members.insert(mark.pod.clone(), member);
    Ok(true)
}

fn reserve<'a>(plan: &mut PlannedCluster, node: u64, disks: impl Iterator<Item = &'a u32>) {
    plan.next_node = plan.next_node.max(node + 1);
    plan.next_disk = disks.fold(plan.next_disk, |next, disk| next.max(disk + 1));
}

/// The plan keeps the shards and metadata copies of the founding. The sidecar changes both in the running cluster.
fn checked_hosts(spec: &Spec, machines: Vec<Machine>, key_shards: u64) -> anyhow::Result<Hosts> {
    let hosts = Hosts {
        machines,
        key_shards,
        metadata_copies: VOTERS_MIN,
        ..spec.hosts.clone()
    };
    hosts_check::check(&hosts).map_err(anyhow::Error::msg)?;
    Ok(hosts)
}
