//! Lists and labels of a project's volumes and snapshots, for an API that translates into this one.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use openstack::Refusal;
use uuid::Uuid;

use crate::table::Row;
use crate::types::DEFAULT_TYPE;
use crate::{Metadata, Snapshot, Volume, Volumes, check_metadata_size, names};

/// A place in a list, newest first: a row's creation time and id. The row need not exist any more.
pub type Position = (u64, Uuid);

impl Volumes {
    /// Up to `limit` volumes after a position.
    pub async fn volumes_of(
        &self,
        project: &str,
        after: Option<Position>,
        limit: usize,
    ) -> Result<Vec<Volume>, Refusal> {
        self.rows_of(project, after, limit).await
    }

    /// Up to `limit` snapshots after a position.
    pub async fn snapshots_of(
        &self,
        project: &str,
        after: Option<Position>,
        limit: usize,
    ) -> Result<Vec<Snapshot>, Refusal> {
        self.rows_of(project, after, limit).await
    }

    async fn rows_of<T: Row>(&self, project: &str, after: Option<Position>, limit: usize) -> Result<Vec<T>, Refusal> {
        let after = after.map(|(created_ms, id)| names::in_project(project, T::KIND, created_ms, id));
        let mut rows = Vec::new();
        let collect = |row| {
            rows.push(row);
            if rows.len() < limit {
                ControlFlow::Continue(())
            } else {
                ControlFlow::Break(())
            }
        };
        self.scan(Some(&names::project_index(project, T::KIND)), after, collect)
            .await?;
        Ok(rows)
    }

    /// The names of all volume types but the default.
    pub async fn type_names(&self) -> Result<BTreeMap<Uuid, String>, Refusal> {
        let types = self
            .types()
            .await?
            .row
            .into_iter()
            .filter(|kind| kind.id != DEFAULT_TYPE);
        Ok(types.map(|kind| (kind.id, kind.name)).collect())
    }

    /// Changes a volume's name and metadata.
    pub async fn label_volume(
        &self,
        id: Uuid,
        edit: impl Fn(&mut Option<String>, &mut Metadata) -> Result<(), Refusal>,
    ) -> Result<Volume, Refusal> {
        let edit =
            |row: &mut Volume| edit(&mut row.name, &mut row.metadata).and_then(|()| check_metadata_size(&row.metadata));
        self.edit(id, edit).await
    }

    /// Changes a snapshot's name and metadata.
    pub async fn label_snapshot(
        &self,
        id: Uuid,
        edit: impl Fn(&mut Option<String>, &mut Metadata) -> Result<(), Refusal>,
    ) -> Result<Snapshot, Refusal> {
        let edit = |row: &mut Snapshot| {
            edit(&mut row.name, &mut row.metadata).and_then(|()| check_metadata_size(&row.metadata))
        };
        self.edit(id, edit).await
    }
}
