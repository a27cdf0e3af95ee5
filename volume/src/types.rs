//! Volume types, which name a storage policy. They are few, and share one record.

use std::collections::BTreeSet;

use ledger::{Changes, Stored, retry};
use openstack::Refusal;
use serde::{Deserialize, Serialize};
use store::{PolicyId, RecordCondition};
use uuid::Uuid;

use crate::{Metadata, Volumes, names};

/// The type of volumes that name none. It always exists.
pub(crate) const DEFAULT_TYPE: Uuid = Uuid::from_u128(0x0000_0000_0000_4000_8000_0000_0000_0001);
const TYPES_BYTES_MAX: usize = 256 << 10;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct VolumeType {
    pub(crate) id: Uuid,
    pub(crate) name: String,
    pub(crate) description: Option<String>,
    /// The name of a storage policy; the default policy if there is none.
    pub(crate) policy: Option<String>,
    /// Its other extra specs, which are only labels.
    #[serde(default, skip_serializing_if = "Metadata::is_empty")]
    pub(crate) labels: Metadata,
    pub(crate) private: bool,
    /// The projects that may use a private type.
    pub(crate) projects: BTreeSet<String>,
}

impl VolumeType {
    pub(crate) fn is_named(&self, name_or_id: &str) -> bool {
        self.name == name_or_id || name_or_id.parse() == Ok(self.id)
    }

    pub(crate) fn is_open_to(&self, project: &str) -> bool {
        !self.private || self.projects.contains(project)
    }
}

fn check(types: &[VolumeType]) -> Result<(), Refusal> {
    let mut names = BTreeSet::new();
    if let Some(twice) = types.iter().find(|kind| !names.insert(&kind.name)) {
        return Err(Refusal::Conflict(format!("Volume type {} already exists.", twice.name)));
    }
    if !types.iter().any(|kind| kind.id == DEFAULT_TYPE && !kind.private) {
        return Err(Refusal::BadRequest(
            "The default volume type cannot be deleted or made private.".into(),
        ));
    }
    if ledger::encode(&types).len() > TYPES_BYTES_MAX {
        return Err(Refusal::TooLarge(
            "The volume types and their access lists exceed 256 KiB. Delete some first.".into(),
        ));
    }
    Ok(())
}

impl Volumes {
    pub(crate) async fn types(&self) -> Result<Stored<Vec<VolumeType>>, Refusal> {
        Ok(self.ledger.get(names::TYPES).await?.unwrap_or_else(|| Stored {
            version: 0,
            row: vec![VolumeType {
                id: DEFAULT_TYPE,
                name: "__DEFAULT__".into(),
                description: Some("Default Volume Type".into()),
                ..VolumeType::default()
            }],
        }))
    }

    pub(crate) fn policy_id(&self, name: Option<&str>) -> Result<PolicyId, Refusal> {
        let Some(name) = name else { return Ok(PolicyId(0)) };
        let policy = self.store.policies().id_of(name);
        policy.ok_or_else(|| {
            Refusal::BadRequest(format!(
                "The cluster has no storage policy '{name}'. See `halo admin policy list`."
            ))
        })
    }

    /// Edits the types. One that has volumes can neither be deleted nor get another policy.
    pub(crate) async fn edit_types<R>(
        &self,
        edit: impl Fn(&mut Vec<VolumeType>) -> Result<R, Refusal>,
    ) -> Result<R, Refusal> {
        retry(|| async {
            let before = self.types().await?;
            let mut types = before.row.clone();
            let result = edit(&mut types)?;
            check(&types)?;
            let mut changes = Changes::default();
            changes.put(names::TYPES.to_vec(), before.unchanged(), &types);
            for old in &before.row {
                if types.iter().any(|new| new.id == old.id && new.policy == old.policy) {
                    continue;
                }
                if self.ledger.count(&names::of_type(old.id)).await? > 0 {
                    return Err(Refusal::BadRequest(format!(
                        "Volume type {} is in use. Delete its volumes first, or create another type.",
                        old.name
                    )));
                }
                changes.check(names::of_type(old.id), RecordCondition::Absent);
            }
            Ok(self.commit(changes).await?.then_some(result))
        })
        .await
    }
}
