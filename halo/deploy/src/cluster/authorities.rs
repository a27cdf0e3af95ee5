//! The CAs of a cluster: the one that signs certificates and, during a rotation, its successor.
//!
//! ```text
//!                       signs           nodes trust        clients trust
//! initially             ca/ca.key       ca/ca.crt          ca/ca.crt
//! --new-ca              ca/ca.key       ca/both.crt        ca/both.crt
//! --retire-old-ca       ca/ca-2.key     ca/ca-2.crt        ca/both.crt, since nodes may still present old certificates
//! --old-ca-retired      ca/ca-2.key     ca/ca-2.crt        ca/ca-2.crt
//! ```
//! The next CA is `ca-3`. Each CA keeps its own file names, so an interrupted run can be repeated.
//!
//! If the old CA's key is lost, existing certificates are not renewed until that CA is retired, even when they are due. The new
//! CA signs the certificates that cannot wait, such as those of a joining node.
//!
//! Knows: which CAs exist and which are trusted. Must not know: which certificates are needed.

use anyhow::{Context, anyhow};

use super::ca_change::{CaChange, CaStage};
use super::certificates::{Authority, Certified};
use super::files::{Files, Inputs, missing};
use super::planned::PlannedCluster;

/// What is trusted while one CA takes the place of another. It stays after that: the commands of the change name it.
pub const BOTH: &str = "ca/both.crt";

/// What there is.
pub struct Authorities {
    /// Signs certificates. Without its key the old CA can still go, since every machine has its certificates by then.
    pub signing: Option<Authority>,
    /// The certificates that machines trust, as PEM.
    pub trusted: Vec<u8>,
    /// Those that clients trust.
    pub trusted_by_clients: Vec<u8>,
    /// Another one signs since this run, so every certificate is made anew.
    pub has_changed: bool,
    /// The old key is lost: certificates wait until the old CA goes.
    pub is_lost: bool,
    /// The files of `ca/`.
    pub files: Files,
}

/// A CA whose key is there.
struct Held {
    authority: Authority,
    certified: Certified,
    certificate: Vec<u8>,
}

impl Authorities {
    /// Those of the folder, after what this run changes in them.
    ///
    /// # Errors
    /// When a key is missing that has no substitute, or another run comes first.
    pub fn of(plan: &mut PlannedCluster, inputs: &Inputs) -> anyhow::Result<Self> {
        let stage = plan.ca_stage().after(inputs.ca).map_err(anyhow::Error::msg)?;
        let has_changed = stage == CaStage::Leaving && plan.next_ca.is_some();
        if has_changed {
            plan.ca = plan.next_ca.take();
            plan.ca_number += 1;
        }
        plan.old_ca_leaves = stage == CaStage::Leaving;
        let (number, next_number) = (plan.ca_number, plan.ca_number + 1);
        let key = match inputs.kept.get(&key_file(number)) {
            None if plan.files.is_empty() => Some(Authority::draw_key()?.into_bytes()),
            kept => kept.cloned(),
        };
        let next_key = inputs
            .kept
            .get(&key_file(next_number))
            .filter(|_| plan.next_ca.is_some());
        let next_key = match next_key {
            None if inputs.ca == CaChange::Begin => {
                plan.next_ca = None;
                Some(Authority::draw_key()?.into_bytes())
            }
            None if plan.next_ca.is_some() => return Err(without_key(inputs, next_number)),
            kept => kept.cloned(),
        };

        let mut files = Files::new();
        let mut hold = |number, key, known| Held::open(&plan.hosts.name, number, key, known, inputs, &mut files);
        let own = key.map(|key| hold(number, key, plan.ca.as_ref())).transpose()?;
        let next = next_key.map(|key| hold(next_number, key, plan.next_ca.as_ref()));
        let next = next.transpose()?;
        let is_lost = own.is_none();
        let certificate = match &own {
            Some(own) => own.certificate.clone(),
            None if next.is_none() && (has_changed || inputs.ca == CaChange::None) => {
                return Err(without_key(inputs, number));
            }
            None => {
                let path = certificate_file(number);
                let kept = inputs.kept.get(&path).ok_or_else(|| missing(inputs, &path))?;
                files.insert(path, kept.clone());
                kept.clone()
            }
        };
        if let Some(own) = &own {
            plan.ca = Some(own.certified.clone());
        }
        let both = match &next {
            Some(next) => {
                plan.next_ca = Some(next.certified.clone());
                Some([certificate.as_slice(), next.certificate.as_slice()].concat())
            }
            None => inputs.kept.get(BOTH).cloned(),
        };
        files.extend(both.iter().map(|both| (BOTH.to_owned(), both.clone())));
        let both = || both.clone().ok_or_else(|| missing(inputs, BOTH));
        let (trusted, trusted_by_clients) = match stage {
            CaStage::Settled => (certificate.clone(), certificate),
            CaStage::Both => (both()?, both()?),
            CaStage::Leaving => (certificate, both()?),
        };
        Ok(Self {
            signing: own.or(next).map(|held| held.authority),
            trusted,
            trusted_by_clients,
            has_changed,
            is_lost,
            files,
        })
    }
}

impl Held {
    /// With its own certificate: the one that is there, as long as it is not due to be renewed.
    fn open(
        cluster: &str,
        number: u32,
        key: Vec<u8>,
        known: Option<&Certified>,
        inputs: &Inputs,
        files: &mut Files,
    ) -> anyhow::Result<Self> {
        let authority = Authority::open(&name(cluster, number), std::str::from_utf8(&key)?);
        let authority = authority.with_context(|| key_file(number))?;
        let known = known.filter(|known| known.due_ms() > inputs.now_ms);
        let (certified, certificate) = match known.zip(inputs.kept.get(&certificate_file(number))) {
            Some((known, kept)) => (known.clone(), kept.clone()),
            None => {
                let (certified, made) = authority.own_certificate(inputs.now_ms, inputs.rng.u64() >> 1)?;
                (certified, made.into_bytes())
            }
        };
        files.insert(key_file(number), key);
        files.insert(certificate_file(number), certificate.clone());
        Ok(Self {
            authority,
            certified,
            certificate,
        })
    }
}

/// Each has a name of its own: some clients look for a certificate's CA by that alone.
fn name(cluster: &str, number: u32) -> String {
    match number {
        1 => format!("Halo cluster {cluster}"),
        later => format!("Halo cluster {cluster} (CA {later})"),
    }
}

fn key_file(number: u32) -> String {
    path(number, "key")
}

fn certificate_file(number: u32) -> String {
    path(number, "crt")
}

fn path(number: u32, ending: &str) -> String {
    match number {
        1 => format!("ca/ca.{ending}"),
        later => format!("ca/ca-{later}.{ending}"),
    }
}

fn without_key(inputs: &Inputs, number: u32) -> anyhow::Error {
    let why = missing(inputs, &key_file(number));
    anyhow!(
        "{why}. If there is no backup, rotate to a new CA: revert hosts.toml, run --new-ca and the commands it \
         prints, then redo your edits"
    )
}
