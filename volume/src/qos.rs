//! QoS specs, which limit the IOPS and bytes per second of each volume of a type. They are few, and share one record.

use std::collections::BTreeSet;

use ledger::{Changes, Stored, retry};
use openstack::Refusal;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::{Metadata, Volume, Volumes, names};

const SPECS_BYTES_MAX: usize = 64 << 10;
const IOPS_MIN: u64 = 10;
/// The largest request then waits 8 seconds. A relay gives up after 90 seconds without a reply.
const BYTES_MIN: u64 = nbd::PAYLOAD_BYTES_MAX as u64 / 8;
/// Each limit's key, and its lowest rate.
const LIMITS: [(&str, u64); 6] = [
    ("total_iops_sec", IOPS_MIN),
    ("read_iops_sec", IOPS_MIN),
    ("write_iops_sec", IOPS_MIN),
    ("total_bytes_sec", BYTES_MIN),
    ("read_bytes_sec", BYTES_MIN),
    ("write_bytes_sec", BYTES_MIN),
];
/// Parts of misspelled limits, and of those of Cinder's drivers.
const LIMIT_WORDS: [&str; 11] = [
    "iop",
    "byte",
    "bps",
    "bws",
    "_sec",
    "per_g",
    "max",
    "burst",
    "limit",
    "bandwidth",
    "throughput",
];
/// OpenStack's conformance tests set it as a label.
const NOT_A_LIMIT: &str = "iops_bytes";

/// A volume's rates per second, in the order of [`LIMITS`]. None of them is 0.
pub(crate) type Rates = [Option<u64>; 6];

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct QosSpec {
    pub(crate) id: Uuid,
    pub(crate) name: String,
    /// Only a label: the volume server enforces every spec.
    pub(crate) consumer: String,
    pub(crate) keys: Metadata,
    /// A type is in at most one spec. A deleted one stays until the next edit.
    pub(crate) types: BTreeSet<Uuid>,
}

impl QosSpec {
    fn rates(&self, size_gib: u64) -> Rates {
        LIMITS.map(|(key, lowest)| {
            let value = |suffix: &str| {
                let text = self.keys.get(&format!("{key}{suffix}"))?;
                text.parse::<u64>().ok().filter(|rate| *rate > 0)
            };
            let lowest = lowest.max(value("_per_gb_min").unwrap_or(0));
            let by_size = value("_per_gb").map(|rate| rate.saturating_mul(size_gib).max(lowest));
            by_size.into_iter().chain(value("")).min()
        })
    }

    fn check_key(&self, key: &str, value: &str) -> Result<(), String> {
        let limit = LIMITS
            .iter()
            .find_map(|(name, lowest)| Some((key.strip_prefix(*name)?, *name, *lowest)));
        let looks_like_limit =
            key != NOT_A_LIMIT && LIMIT_WORDS.iter().any(|word| key.to_ascii_lowercase().contains(*word));
        match (limit, value.parse::<u64>()) {
            (Some(("", _, lowest)), Ok(rate)) if (1..lowest).contains(&rate) => {
                Err(format!("it must be at least {lowest}, or 0 for no limit"))
            }
            (Some(("_per_gb_min", name, _)), _) if !self.keys.contains_key(&format!("{name}_per_gb")) => {
                Err(format!("it needs {name}_per_gb"))
            }
            (Some(("" | "_per_gb" | "_per_gb_min", ..)), rate) => {
                rate.map(drop).map_err(|_| "it must be a whole number".to_owned())
            }
            _ if looks_like_limit => Err(format!(
                "it is not enforced. The limits are {}, each also with _per_gb and _per_gb_min",
                LIMITS.map(|(name, _)| name).join(", ")
            )),
            _ => Ok(()),
        }
    }
}

pub(crate) fn spec_of(specs: &[QosSpec], volume_type: Uuid) -> Option<&QosSpec> {
    specs.iter().find(|spec| spec.types.contains(&volume_type))
}

pub(crate) fn rates_of(specs: &[QosSpec], volume: &Volume) -> Rates {
    spec_of(specs, volume.volume_type).map_or_else(Rates::default, |spec| spec.rates(volume.size_gib))
}

fn check(specs: &[QosSpec]) -> Result<(), Refusal> {
    let (mut names, mut types) = (BTreeSet::new(), BTreeSet::new());
    for spec in specs {
        if !names.insert(&spec.name) {
            return Err(Refusal::Conflict(format!("QoS spec {} already exists.", spec.name)));
        }
        if let Some(twice) = spec.types.iter().find(|id| !types.insert(**id)) {
            return Err(Refusal::BadRequest(format!(
                "Volume type {twice} has another QoS spec. Disassociate that first."
            )));
        }
        for (key, value) in &spec.keys {
            spec.check_key(key, value).map_err(|why| Refusal::invalid(key, &why))?;
        }
    }
    if ledger::encode(&specs).len() > SPECS_BYTES_MAX {
        return Err(Refusal::TooLarge(
            "The QoS specs exceed 64 KiB. Delete some first.".into(),
        ));
    }
    Ok(())
}

impl Volumes {
    pub(crate) async fn qos_specs(&self) -> Result<Stored<Vec<QosSpec>>, Refusal> {
        Ok(self.ledger.get(names::QOS_SPECS).await?.unwrap_or_default())
    }

    pub(crate) async fn edit_qos_specs(
        &self,
        edit: impl Fn(&mut Vec<QosSpec>) -> Result<(), Refusal>,
    ) -> Result<(), Refusal> {
        retry(|| async {
            // In this order, a type that the specs name is missing only if it was deleted.
            let (mut specs, types) = (self.qos_specs().await?, self.types().await?.row);
            for spec in &mut specs.row {
                spec.types.retain(|id| types.iter().any(|kind| kind.id == *id));
            }
            edit(&mut specs.row)?;
            check(&specs.row)?;
            // A volume server of release 0.3 would ignore the limits.
            self.require_0_4().await?;
            let mut changes = Changes::default();
            changes.put(names::QOS_SPECS.to_vec(), specs.unchanged(), &specs.row);
            Ok(self.commit(changes).await?.then_some(()))
        })
        .await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_grows_with_the_size_between_its_bounds() {
        let keys = [
            ("total_iops_sec_per_gb", "3"),
            ("total_iops_sec_per_gb_min", "100"),
            ("total_iops_sec", "1000"),
            ("read_iops_sec", "0"),
            ("write_bytes_sec_per_gb", "65536"),
        ];
        let spec = QosSpec {
            keys: keys.map(|(key, value)| (key.to_owned(), value.to_owned())).into(),
            ..QosSpec::default()
        };
        for (gib, iops, mib) in [(1, 100, 1_u64), (64, 192, 4), (1024, 1000, 64)] {
            assert_eq!(spec.rates(gib), [Some(iops), None, None, None, None, Some(mib << 20)]);
        }
    }
}
