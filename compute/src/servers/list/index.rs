//! Indexes of live servers in the most used orders.
//!
//! ```text
//! sort/SCOPE/ORDER/POSITION   -   SCOPE is a project or `*`; ORDER and POSITION are those of `Sort`
//! sort-complete               -   the indexes may be used
//! ```
//! Release 0.2 does not maintain them, so they are corrected once after the upgrade, and not read before.

use std::collections::BTreeSet;

use bytes::Bytes;
use ledger::{ATTEMPTS_MAX, LedgerError};
use store::RecordCondition;
use uuid::Uuid;

use super::Sort;
use crate::entry::Entry;
use crate::history::ALL_PROJECTS;
use crate::rows::{Server, names};
use crate::service::Compute;

const SORT: &str = "sort/";
const COMPLETE: &[u8] = b"sort-complete";
/// Records that are corrected in one log entry.
const BATCH: usize = 100;

pub(super) fn prefix(scope: &str, sort: &Sort) -> String {
    format!("{SORT}{scope}/{}/", sort.name())
}

/// The names of a server's records in all indexes.
pub(crate) fn sort_records(server: &Server) -> BTreeSet<Vec<u8>> {
    let in_scopes = |sort: Sort| {
        let position = sort.position(server);
        [server.project.as_str(), ALL_PROJECTS].map(|scope| (prefix(scope, &sort) + &position).into_bytes())
    };
    Sort::indexed().into_iter().flat_map(in_scopes).collect()
}

impl Entry {
    pub(crate) fn index_server(&mut self, before: Option<&Server>, after: Option<&Server>) {
        let [before, after] = [before, after].map(|server| server.map(sort_records).unwrap_or_default());
        self.reindex(&before, &after, &Bytes::new());
    }
}

impl Compute {
    pub(super) async fn has_sort_indexes(&self) -> Result<bool, LedgerError> {
        Ok(self.ledger.record(COMPLETE).await?.is_some())
    }

    /// Removes stale records and adds missing ones. Returns false if it must be called again later.
    pub(crate) async fn complete_sort_indexes(&self) -> Result<bool, LedgerError> {
        if self.has_sort_indexes().await? {
            return Ok(true);
        }
        if !self.is_upgraded().await? || !self.correct(SORT.as_bytes()).await? || !self.correct(names::ALL).await? {
            return Ok(false);
        }
        let mut entry = Entry::default();
        entry.put_bytes(COMPLETE.to_vec(), RecordCondition::Absent, Bytes::new());
        self.committed(entry).await
    }

    async fn correct(&self, prefix: &[u8]) -> Result<bool, LedgerError> {
        let (mut after, mut conflicts) = (None::<Vec<u8>>, 0);
        while conflicts < ATTEMPTS_MAX {
            let (page, _) = self.ledger.page(prefix, after.as_deref(), BATCH).await?;
            let Some((last, _)) = page.last() else {
                return Ok(true);
            };
            let rows: Vec<_> = page
                .iter()
                .map(|(name, _)| names::server(names::id_in(name).unwrap_or(Uuid::nil())))
                .collect();
            let mut entry = Entry::default();
            for ((name, record), server) in page.iter().zip(self.ledger.get_all::<Server>(&rows).await?) {
                match server {
                    Some(server) if prefix == names::ALL => {
                        entry.check(names::server(server.row.id), server.unchanged());
                        entry.index_server(None, Some(&server.row));
                    }
                    Some(server) if sort_records(&server.row).contains(name) => {}
                    _ => entry.remove(name.clone(), RecordCondition::Version(record.version)),
                }
            }
            match self.committed(entry).await? {
                true => (after, conflicts) = (Some(last.clone()), 0),
                false => conflicts += 1,
            }
        }
        Ok(false)
    }
}
