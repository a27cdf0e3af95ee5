//! Server groups and their members.
//!
//! ```text
//! group/ID                     ServerGroup   rewritten by every entry that places a member
//! groups/PROJECT/ID            -             a project's groups
//! member/GROUP/SERVER          text          the member's host, or empty, or `SOURCE DESTINATION`; it lasts as long as the server
//! used/PROJECT/server_groups   counter
//! ```
//! A placement reads the group before its members, and commits only if the group's version is unchanged. So of two
//! concurrent placements, one is repeated and sees the other.

use bytes::Bytes;
use ledger::{LedgerError, retry};
use openstack::Refusal;
use store::RecordCondition;
use uuid::Uuid;

use crate::entry::Entry;
use crate::rows::names::{self, Resource};
use crate::rows::{Server, ServerGroup, Stored};
use crate::service::Compute;

/// Members of a group, whatever the quota.
pub(super) const MEMBERS_MAX: usize = 10_000;
/// The largest offset in a list of groups.
const LISTED_MAX: usize = 100_000;

fn group_name(id: Uuid) -> Vec<u8> {
    format!("group/{id}").into_bytes()
}

fn listed_name(group: &ServerGroup) -> Vec<u8> {
    format!("groups/{}/{}", group.project, group.id).into_bytes()
}

/// The name and value of a server's record as a member.
pub(crate) fn membership(server: &Server) -> Option<(Vec<u8>, Bytes)> {
    let name = format!("member/{}/{}", server.scheduling.group?, server.id);
    let hosts = server
        .placement
        .iter()
        .map(|at| at.host.as_str())
        .chain(server.destination());
    Some((name.into_bytes(), Vec::from_iter(hosts).join(" ").into()))
}

impl Entry {
    pub(crate) fn track_group(&mut self, before: Option<&Server>, after: Option<&Server>) {
        match (before.and_then(membership), after.and_then(membership)) {
            (Some((name, _)), None) => self.remove(name, RecordCondition::Any),
            (before, Some(after)) if before.as_ref() != Some(&after) => {
                self.put_bytes(after.0, RecordCondition::Any, after.1)
            }
            _ => {}
        }
    }

    /// Makes this entry conflict with any other that places a member of the group.
    pub(super) fn claim_group(&mut self, group: &Stored<ServerGroup>) {
        self.put(group_name(group.row.id), group.unchanged(), &group.row);
    }
}

impl Compute {
    pub(crate) async fn group(&self, id: Option<Uuid>) -> Result<Option<Stored<ServerGroup>>, LedgerError> {
        match id {
            Some(id) => self.ledger.get(&group_name(id)).await,
            None => Ok(None),
        }
    }

    pub(crate) async fn groups_of(&self, server: &Server) -> Result<Vec<Uuid>, LedgerError> {
        Ok(self
            .group(server.scheduling.group)
            .await?
            .iter()
            .map(|group| group.row.id)
            .collect())
    }

    /// Each member with its host, which is empty if it has none.
    pub(crate) async fn members(&self, group: Uuid) -> Result<Vec<(Uuid, String)>, LedgerError> {
        let records = self
            .ledger
            .all(format!("member/{group}/").as_bytes(), MEMBERS_MAX)
            .await?;
        let members = records
            .iter()
            .filter_map(|(name, host)| Some((names::id_in(name)?, String::from_utf8_lossy(&host.value).into_owned())));
        Ok(members.collect())
    }

    /// The groups of one project, or of all, by id. The marker's group need not exist any more.
    pub(crate) async fn list_groups(
        &self,
        project: Option<&str>,
        marker: Option<Uuid>,
        offset: usize,
        limit: usize,
    ) -> Result<Vec<ServerGroup>, Refusal> {
        if offset > LISTED_MAX {
            return Err(Refusal::invalid("offset", &format!("it must be at most {LISTED_MAX}")));
        }
        let prefix = project.map_or_else(|| "group/".to_owned(), |project| format!("groups/{project}/"));
        let (mut ids, mut more) = (Vec::new(), true);
        while more && ids.len() < offset + limit {
            let after = ids
                .last()
                .or(marker.as_ref())
                .map(|id| format!("{prefix}{id}").into_bytes());
            let (before, wanted) = (ids.len(), offset + limit - ids.len());
            let (page, has_more) = self.ledger.page(prefix.as_bytes(), after.as_deref(), wanted).await?;
            ids.extend(page.iter().filter_map(|(name, _)| names::id_in(name)));
            more = has_more && ids.len() > before;
        }
        let names: Vec<_> = ids.into_iter().skip(offset).map(group_name).collect();
        Ok(self
            .ledger
            .get_all(&names)
            .await?
            .into_iter()
            .flatten()
            .map(|group| group.row)
            .collect())
    }

    pub(crate) async fn create_group(&self, group: &ServerGroup) -> Result<(), Refusal> {
        self.require_upgraded().await?;
        let (limit, mut entry) = (self.quota(&group.project).await?.server_groups, Entry::default());
        entry.count(names::used(&group.project, Resource::ServerGroups), 1, Some(limit));
        entry.put(group_name(group.id), RecordCondition::Absent, group);
        entry.put_bytes(listed_name(group), RecordCondition::Any, Bytes::new());
        match self.committed(entry).await? {
            true => Ok(()),
            false => Err(Refusal::Forbidden(format!(
                "Quota exceeded for server_groups: the project's limit is {limit}."
            ))),
        }
    }

    /// Its members stay where they are.
    pub(crate) async fn delete_group(&self, id: Uuid) -> Result<(), Refusal> {
        retry(|| async {
            let Some(group) = self.group(Some(id)).await? else {
                return Ok(Some(()));
            };
            let mut entry = Entry::default();
            entry.count(names::used(&group.row.project, Resource::ServerGroups), -1, None);
            entry.remove(group_name(id), group.unchanged());
            entry.remove(listed_name(&group.row), RecordCondition::Any);
            Ok(self.committed(entry).await?.then_some(()))
        })
        .await
    }
}
