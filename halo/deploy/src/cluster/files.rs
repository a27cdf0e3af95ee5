//! Generates all files of a plan's folder from the plan and from the credentials, which are generated only once.
//!
//! ```text
//! ca/ca.key, ca.crt, and others of a later CA (`authorities`)
//! secrets/cluster, at-rest, admin-token, first-admin.json, encryption-keys-N (with the first N root keys)
//! cluster.ring, ring.builder
//! clients/ca.crt, clouds.yaml, openrc, awsrc
//! machines/NAME/node.toml, first-admin.json, cluster.ring, secrets/, tls/ca.crt, node.crt, node.key, clients.crt, clients.key
//! ```
//! Knows: the files' contents. Must not know: how they are stored on disk (`folder`).

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context, anyhow, bail};
use clock::Rng;
use halo_config::{Api, Role};
use ids::DeviceId;
use kms::KeyFile;
use ring::Device;
use sha2::{Digest, Sha256};

use super::authorities::Authorities;
use super::ca_change::CaChange;
use super::certificates::Certified;
use super::first_admin::FirstAdmin;
use super::hosts::{Hosts, Https, Machine, with_port};
use super::machine_config;
use super::planned::PlannedCluster;
use crate::founding::{Cloud, Credentials, Endpoints, aws_lines, draw_secret, first_ring};

/// Files by their path in the folder.
pub type Files = BTreeMap<String, Vec<u8>>;

/// Hours a partition rests after a move.
const MIN_PART_HOURS: u32 = 1;
const RING: &str = "cluster.ring";
const CREDENTIALS: &str = "secrets/first-admin.json";
/// What only proxies are given.
pub const KEY_FILE: &str = "secrets/encryption-keys";
/// What every process of the cluster is given.
const SHARED_SECRETS: [&str; 3] = ["secrets/cluster", "secrets/at-rest", "secrets/admin-token"];

/// What the files are made from, beside the plan.
pub struct Inputs<'a> {
    /// Where the folder lies; clients' files name it.
    pub folder: &'a Path,
    /// The files that lie there as they were planned.
    pub kept: Files,
    /// The operator's own certificate chains and keys, by machine.
    pub own: BTreeMap<String, (Vec<u8>, Vec<u8>)>,
    /// Whether every certificate is made anew.
    pub renew: bool,
    /// Whether a root key is added.
    pub new_root_key: bool,
    /// What becomes of the CA.
    pub ca: CaChange,
    pub now_ms: u64,
    pub rng: &'a dyn Rng,
}

/// The files of a machine lie under this path.
pub fn of_machine(name: &str) -> String {
    format!("machines/{name}/")
}

/// Makes all files, and notes in the plan what they are.
///
/// # Errors
/// When what was drawn for this cluster is missing, or the settings are wrong.
pub fn make(plan: &mut PlannedCluster, inputs: &Inputs) -> anyhow::Result<Files> {
    plan.later_apis = super::planned::later_apis();
    plan.console = true;
    let mut draft = Draft {
        inputs,
        is_new: plan.files.is_empty(),
        files: Files::new(),
    };
    for secret in SHARED_SECRETS {
        draft.drawn(secret, || Ok(draw_secret(inputs.rng).reveal().as_bytes().to_vec()))?;
    }
    let credentials = draft.drawn(CREDENTIALS, || {
        Ok(serde_json::to_vec_pretty(&Credentials::draw(inputs.rng))?)
    })?;
    let credentials = Credentials::parse(&credentials).map_err(|reason| anyhow!("{CREDENTIALS}: {reason}"))?;
    draft.ring(plan)?;
    let mut ca = Authorities::of(plan, inputs)?;
    if inputs.renew && ca.is_lost {
        bail!("the key of the old CA is lost, so nothing can be reissued until you run `--retire-old-ca`");
    }
    draft.files.append(&mut ca.files);
    let endpoints = endpoints(plan);
    let seed = endpoints.seed(&plan.hosts.region, &credentials);
    let seed = seed.context("no computer has the role \"identity\"")?;
    let trusted = (plan.hosts.https == Https::Cluster).then(|| "tls/ca.crt".to_owned());
    let first_admin = FirstAdmin::new(
        &plan.hosts.name,
        trusted,
        super::console::url(plan),
        plan.url(Api::EC2),
        seed,
    );
    let first_admin = serde_json::to_vec_pretty(&first_admin)?;
    let key_file = draft.key_file(plan)?;
    for machine in plan.hosts.machines.clone() {
        if let Some(bytes) = key_file.as_ref().filter(|_| machine.roles.contains(&Role::Proxy)) {
            draft.put(&machine, KEY_FILE, bytes.clone());
        }
        draft.put(&machine, "first-admin.json", first_admin.clone());
        draft.machine(plan, &machine, &ca)?;
    }
    draft.clients(plan, &endpoints, &credentials, &ca.trusted_by_clients);
    let files = draft.files;
    plan.files = files
        .iter()
        .map(|(path, bytes)| (path.clone(), digest(bytes)))
        .collect();
    Ok(files)
}

/// A file is not there that cannot be made again.
pub fn missing(inputs: &Inputs, path: &str) -> anyhow::Error {
    let path = inputs.folder.join(path);
    anyhow!(
        "{} is missing or does not match the plan: restore it from a backup of the folder. Nothing was changed",
        path.display()
    )
}

/// What the plan notes of a file.
pub fn digest(bytes: &[u8]) -> String {
    hex::encode(Sha256::digest(bytes))
}

/// Where clients find each service.
pub fn endpoints(plan: &PlannedCluster) -> Endpoints {
    Endpoints::new(|api| plan.url(api))
}

/// The files, as far as they are made.
struct Draft<'a> {
    inputs: &'a Inputs<'a>,
    is_new: bool,
    files: Files,
}

impl Draft<'_> {
    /// A file that is drawn once, when the cluster is planned first, and stays.
    fn drawn(&mut self, path: &str, draw: impl FnOnce() -> anyhow::Result<Vec<u8>>) -> anyhow::Result<Vec<u8>> {
        let bytes = match self.inputs.kept.get(path) {
            Some(bytes) => bytes.clone(),
            None if self.is_new => draw()?,
            None => return Err(missing(self.inputs, path)),
        };
        self.files.insert(path.to_owned(), bytes.clone());
        Ok(bytes)
    }

    /// The root keys. A longer file gets a new name, so an interrupted run leaves the planned one as it was.
    fn key_file(&mut self, plan: &PlannedCluster) -> anyhow::Result<Option<Vec<u8>>> {
        let mut file = KeyFile::new(plan.id.parse()?);
        for path in plan.files.keys().filter(|path| path.starts_with(KEY_FILE)) {
            let kept = KeyFile::parse(&self.drawn(path, || bail!("a new plan has no files"))?);
            file = std::cmp::max_by_key(file, kept.context(path.clone())?, |file| file.ids().len());
        }
        if self.is_new || self.inputs.new_root_key {
            file.add(self.inputs.rng)?;
        }
        let (count, bytes) = (file.ids().len(), file.reveal().as_bytes().to_vec());
        if count == 0 {
            return Ok(None);
        }
        self.files.insert(format!("{KEY_FILE}-{count}"), bytes.clone());
        Ok(Some(bytes))
    }

    fn put(&mut self, machine: &Machine, path: &str, bytes: Vec<u8>) {
        self.files.insert(of_machine(&machine.name) + path, bytes);
    }

    /// The ring that the cluster starts with; later ones are the cluster's own.
    fn ring(&mut self, plan: &PlannedCluster) -> anyhow::Result<()> {
        const BUILDER: &str = "ring.builder";
        let mut made = None;
        if self.is_new {
            made = Some(ring_of(plan, self.inputs.now_ms, self.inputs.rng)?);
        }
        let missing = "made above for a new cluster";
        self.drawn(BUILDER, || Ok(made.as_ref().context(missing)?.to_bytes()))?;
        self.drawn(RING, || Ok(made.as_ref().context(missing)?.ring()?.to_bytes()))?;
        Ok(())
    }

    fn machine(&mut self, plan: &mut PlannedCluster, machine: &Machine, ca: &Authorities) -> anyhow::Result<()> {
        let text = machine_config::text(plan, machine).map_err(anyhow::Error::msg)?;
        self.put(machine, "node.toml", text.into_bytes());
        for shared in SHARED_SECRETS.into_iter().chain([RING]) {
            self.put(machine, shared, self.files[shared].clone());
        }
        self.put(machine, "tls/ca.crt", ca.trusted.clone());

        let mut member = plan.member_of(machine).clone();
        let names = internal_names(member.node);
        member.node_certificate = Some(self.certificate(machine, "node", member.node_certificate, names, ca)?);
        member.client_certificate = match plan.hosts.https {
            Https::Off | Https::Proxy => None,
            Https::Cluster => {
                let names = client_names(&plan.hosts, machine);
                Some(self.certificate(machine, "clients", member.client_certificate, names, ca)?)
            }
            Https::Own => {
                let own = self.inputs.own.get(&machine.name);
                let (chain, key) = own.context("its own certificate was not read")?;
                self.put(machine, "tls/clients.crt", chain.clone());
                self.put(machine, "tls/clients.key", key.clone());
                None
            }
        };
        plan.members.insert(machine.name.clone(), member);
        Ok(())
    }

    /// A certificate and its key: those that are there, as long as they name the same and last.
    fn certificate(
        &mut self,
        machine: &Machine,
        kind: &str,
        known: Option<Certified>,
        names: Vec<String>,
        ca: &Authorities,
    ) -> anyhow::Result<Certified> {
        let paths = ["crt", "key"].map(|ending| format!("tls/{kind}.{ending}"));
        let kept = |path: &String| self.inputs.kept.get(&(of_machine(&machine.name) + path)).cloned();
        let lasts = |known: &Certified| ca.is_lost || known.due_ms() > self.inputs.now_ms;
        let is_anew = self.inputs.renew || ca.has_changed;
        let good = |known: &Certified| !is_anew && known.names == names && lasts(known);
        let (certified, certificate, key) = match (known.filter(good), kept(&paths[0]), kept(&paths[1])) {
            (Some(known), Some(certificate), Some(key)) => (known, certificate, key),
            _ => {
                let signing = ca.signing.as_ref();
                let signing = signing.ok_or_else(|| missing(self.inputs, &(of_machine(&machine.name) + &paths[0])))?;
                let made = signing.certify(names, self.inputs.now_ms);
                let (certified, certificate, key) = made.with_context(|| format!("computer {}", machine.name))?;
                (certified, certificate.into_bytes(), key.into_bytes())
            }
        };
        self.put(machine, &paths[0], certificate);
        self.put(machine, &paths[1], key);
        Ok(certified)
    }

    fn clients(&mut self, plan: &PlannedCluster, endpoints: &Endpoints, credentials: &Credentials, trusted: &[u8]) {
        let hosts = &plan.hosts;
        let folder = self.inputs.folder.join("clients");
        let ca = (hosts.https == Https::Cluster).then(|| folder.join("ca.crt"));
        if ca.is_some() {
            self.files.insert("clients/ca.crt".to_owned(), trusted.to_vec());
        }
        let cloud = Cloud {
            by: "halo cluster plan",
            name: &hosts.name,
            auth_url: &endpoints.auth_url().unwrap_or_default(),
            region: &hosts.region,
            credentials,
            ca: ca.as_deref(),
        };
        let s3 = &plan.url(Api::S3).unwrap_or_default();
        let awsrc = aws_lines(
            s3,
            plan.url(Api::EC2).as_deref(),
            &hosts.region,
            credentials,
            ca.as_deref(),
        );
        for (name, text) in [
            ("clouds.yaml", cloud.clouds_yaml(&folder.join("clouds.yaml"))),
            ("openrc", cloud.openrc()),
            ("awsrc", awsrc),
        ] {
            self.files.insert(format!("clients/{name}"), text.into_bytes());
        }
    }
}

/// The names in the certificate with which a process connects to the others.
pub(crate) fn internal_names(node: Option<u64>) -> Vec<String> {
    let node = node.map(|node| format!("node-{node}.halo.internal"));
    node.into_iter().chain(["proxy.halo.internal".to_owned()]).collect()
}

/// Whom clients may mean by a machine.
fn client_names(hosts: &Hosts, machine: &Machine) -> Vec<String> {
    let mut names = vec![machine.address.clone()];
    for name in std::iter::once(&machine.name).chain(&hosts.public_name) {
        if !names.contains(name) {
            names.push(name.clone());
        }
    }
    names
}

/// The ring that a new cluster starts with.
pub fn ring_of(plan: &PlannedCluster, now_ms: u64, rng: &dyn Rng) -> anyhow::Result<ring::Builder> {
    let (copies, expected) = (plan.hosts.copies, plan.hosts.expected_disks);
    first_ring(devices(plan), copies, expected, MIN_PART_HOURS, now_ms, rng.u64()).context("cannot build the ring")
}

fn devices(plan: &PlannedCluster) -> Vec<Device> {
    let mut devices = Vec::new();
    for (node, machine) in plan.nodes() {
        for number in plan.member_of(machine).disks.values() {
            devices.push(Device {
                id: DeviceId(*number),
                region: 1,
                zone: plan.zone_of(machine),
                node,
                address: with_port(&machine.address, plan.hosts.ports.blobs()),
                name: format!("device-{number}"),
                weight: machine.weight,
                ..Device::default()
            });
        }
    }
    devices
}
