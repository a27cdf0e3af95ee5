//! Stores namespaces of definitions in the images' bucket.
//!
//! ```text
//! name              value
//! 'd' | 0 | name    format | JSON of Namespace     a namespace with all that is in it
//! 'd' | 1           counter                        the bytes of all namespaces
//! ```
//! A namespace is one record, so creation and renaming are atomic, and deletion leaves nothing behind. The counter bounds how
//! much a listing reads (MEM-1).

use ledger::retry_or;
use openstack::Refusal;
use store::{RecordChange, RecordCondition, RecordRefusal, StoreError};

use super::kinds::NAMESPACE;
use super::namespace::Namespace;
use crate::rows::{put, read};
use crate::service::Images;

const NAMESPACES: &[u8] = &[b'd', 0];
const BYTES: &[u8] = &[b'd', 1];

/// The most bytes of one namespace with all that is in it: about what a request may bring, since clients send it back whole.
const NAMESPACE_BYTES_MAX: usize = 64 << 10;
/// The most bytes of all namespaces: fifty times those that OpenStack comes with.
const ALL_BYTES_MAX: u64 = 4 << 20;

/// A namespace's record as it was read: what a change expects.
struct Held {
    record: Vec<u8>,
    version: u64,
    bytes: usize,
}

fn record(name: &str) -> Vec<u8> {
    [NAMESPACES, name.as_bytes()].concat()
}

/// The changes that put `then` in the place of what was read; without one it is new, or gone.
fn changes(held: Option<&Held>, then: Option<&Namespace>) -> Result<Vec<RecordChange>, Refusal> {
    let (mut changes, mut before, mut after) = (Vec::new(), 0, 0);
    let name = then.map(|then| record(&then.name));
    if let Some(held) = held {
        before = held.bytes;
        if name.as_ref() != Some(&held.record) {
            let (name, expect) = (held.record.clone(), RecordCondition::Version(held.version));
            changes.push(RecordChange::Remove { name, expect });
        }
    }
    if let (Some(then), Some(name)) = (then, name) {
        let same = held.filter(|held| held.record == name);
        let expect = same.map_or(RecordCondition::Absent, |held| RecordCondition::Version(held.version));
        let change = put(name, expect, then);
        after = change.bytes() - change.name().len();
        if after > NAMESPACE_BYTES_MAX {
            let most = NAMESPACE_BYTES_MAX >> 10;
            return Err(Refusal::TooLarge(format!(
                "A namespace and its contents are limited to {most} KiB."
            )));
        }
        changes.push(change);
    }
    // Both are small.
    let by = i64::try_from(after).unwrap_or(i64::MAX) - i64::try_from(before).unwrap_or(i64::MAX);
    if by != 0 {
        changes.push(RecordChange::Count {
            name: BYTES.to_vec(),
            by,
            most: Some(ALL_BYTES_MAX),
        });
    }
    Ok(changes)
}

impl Images {
    /// All namespaces, as lists show them.
    pub(crate) async fn namespaces(&self) -> Result<Vec<Namespace>, Refusal> {
        self.all_records(NAMESPACES, |name, record| {
            let namespace: Namespace = read(name, record).map_err(Refusal::internal)?;
            Ok(named(namespace, name)?.shortened())
        })
        .await
    }

    /// A namespace with all that is in it.
    pub(crate) async fn namespace(&self, name: &str) -> Result<Option<Namespace>, Refusal> {
        Ok(self.held_namespace(name).await?.map(|(namespace, _)| namespace))
    }

    async fn held_namespace(&self, name: &str) -> Result<Option<(Namespace, Held)>, Refusal> {
        let name = record(name);
        let Some(found) = self.record(&name).await? else {
            return Ok(None);
        };
        let namespace = read(&name, &found).map_err(Refusal::internal)?;
        let namespace = named(namespace, &name)?;
        let held = Held {
            record: name,
            version: found.version,
            bytes: found.value.len(),
        };
        Ok(Some((namespace, held)))
    }

    /// Makes a namespace.
    pub(crate) async fn add_namespace(&self, namespace: &Namespace) -> Result<(), Refusal> {
        self.write_namespace(None, Some(namespace)).await.map(drop)
    }

    /// Changes a namespace or what is in it: `change` is done as often as others change it meanwhile. Answers what it is now,
    /// and what `change` answered.
    pub(crate) async fn change_namespace<T>(
        &self,
        name: &str,
        change: impl Fn(&mut Namespace) -> Result<T, Refusal>,
    ) -> Result<(Namespace, T), Refusal> {
        retry_or(
            || busy(name),
            || async {
                let (mut namespace, held) = self.found_namespace(name).await?;
                let answer = change(&mut namespace)?;
                let written = self.write_namespace(Some(&held), Some(&namespace)).await?;
                Ok(written.then_some((namespace, answer)))
            },
        )
        .await
    }

    /// Removes a namespace with all that is in it, if `check` lets it go.
    pub(crate) async fn remove_namespace(
        &self,
        name: &str,
        check: impl Fn(&Namespace) -> Result<(), Refusal>,
    ) -> Result<(), Refusal> {
        retry_or(
            || busy(name),
            || async {
                let (namespace, held) = self.found_namespace(name).await?;
                check(&namespace)?;
                Ok(self.write_namespace(Some(&held), None).await?.then_some(()))
            },
        )
        .await
    }

    async fn found_namespace(&self, name: &str) -> Result<(Namespace, Held), Refusal> {
        let found = self.held_namespace(name).await?;
        found.ok_or_else(|| NAMESPACE.missing(name))
    }

    /// Whether it was written: not when the namespace changed since it was read.
    async fn write_namespace(&self, held: Option<&Held>, then: Option<&Namespace>) -> Result<bool, Refusal> {
        match self.change(changes(held, then)?, None).await {
            Ok(_) => Ok(true),
            Err(StoreError::RecordRefused { name, why }) => match why {
                RecordRefusal::Version(_) if held.is_some_and(|held| held.record == name) => Ok(false),
                RecordRefusal::Version(_) => Err(NAMESPACE.taken(then.map_or("", |then| &then.name))),
                RecordRefusal::Full { .. } => {
                    let most = ALL_BYTES_MAX >> 20;
                    Err(Refusal::TooLarge(format!(
                        "The total size of all namespaces is limited to {most} MiB."
                    )))
                }
                RecordRefusal::BelowZero { .. } => {
                    Err(Refusal::internal("the recorded total size of the namespaces is wrong"))
                }
            },
            Err(error) => Err(error.into()),
        }
    }
}

/// The namespace of a record, with its name.
fn named(mut namespace: Namespace, record: &[u8]) -> Result<Namespace, Refusal> {
    let name = record.strip_prefix(NAMESPACES).unwrap_or_default().to_vec();
    namespace.name = String::from_utf8(name).map_err(Refusal::internal)?;
    Ok(namespace)
}

fn busy(name: &str) -> Refusal {
    Refusal::Conflict(format!(
        "The namespace '{name}' is being changed concurrently; try again."
    ))
}
