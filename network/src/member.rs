//! What an ordinary member of one project sees and changes, for an API that translates into this one.

use std::collections::BTreeSet;

use serde_json::Value;
use uuid::Uuid;

use crate::draft::Draft;
use crate::errors::{Result, not_found};
use crate::resources::{self, Caller, Fields, Operations};
use crate::rows::{FloatingIp, Group, Key, Kind, Network, Port, Resource, Row, Rule};
use crate::state::State;

fn member(project: &str) -> Caller<'_> {
    Caller {
        project: Some(project),
        is_admin: false,
        sees_all: false,
    }
}

impl State {
    /// A resource of the project.
    pub fn own<T: Resource>(&self, project: &str, id: Uuid) -> Option<&T> {
        self.get::<T>(id).filter(|row| row.base().project == project)
    }

    /// The project's resources of one kind, in the order of their ids, from `first` on.
    pub fn all_own<T: Resource>(&self, project: &str, first: Uuid) -> impl Iterator<Item = &T> {
        let ids = self.ids_from(Key::Project(project.to_owned()), T::KIND, first);
        ids.filter_map(|id| self.get(id))
    }

    /// The networks that the project's servers can connect to, in the order of their ids.
    pub fn usable_networks(&self, project: &str) -> Vec<&Network> {
        let own = self
            .all_own::<Network>(project, Uuid::nil())
            .filter(|network| !network.external);
        let mut networks: Vec<_> = own
            .chain(self.find::<Network>(Key::Public).filter(|network| network.shared))
            .collect();
        networks.sort_by_key(|network| network.base.id);
        networks.dedup_by_key(|network| network.base.id);
        networks
    }

    /// The network that `Nic::Auto` chooses. Of several of the project's own, it is the oldest.
    pub fn default_network(&self, project: &str) -> Option<&Network> {
        match self.automatic_networks(project)[..] {
            [only] => Some(only),
            ref several => {
                let own = several
                    .iter()
                    .copied()
                    .filter(|network| network.base.project == project);
                own.min_by_key(|network| network.base.created_ms)
            }
        }
    }

    /// Whether [`Draft::create_defaults`] has nothing to do.
    pub fn has_defaults(&self, project: &str) -> bool {
        self.row(resources::default_group_id(project)).is_some() && !self.automatic_networks(project).is_empty()
    }
}

impl Draft {
    /// Gives a project its default security group, and its automatic network unless it has another.
    pub fn create_defaults(&mut self, project: &str) -> Result {
        self.default_group(project);
        if self.automatic_networks(project).is_empty() {
            self.auto_network(project)?;
        }
        Ok(())
    }

    /// Creates a floating IP, a security group or a rule from the Network API's attributes.
    pub fn create(&mut self, project: &str, kind: Kind, attributes: &Value) -> Result<Uuid> {
        let base = self.base(project, "");
        let id = base.id;
        match kind {
            Kind::FloatingIp => self.create_as::<FloatingIp>(base, attributes),
            Kind::Group => self.create_as::<Group>(base, attributes),
            Kind::Rule => self.create_as::<Rule>(base, attributes),
            _ => Err(openstack::Refusal::MethodNotAllowed),
        }?;
        Ok(id)
    }

    fn create_as<T: Operations>(&mut self, mut base: crate::rows::Base, attributes: &Value) -> Result {
        let (project, mut fields) = (base.project.clone(), Fields::of(T::KIND.name(), attributes)?);
        base.set::<T>(&mut fields)?;
        T::create(self, member(&project), base, &mut fields)?;
        fields.finish()
    }

    /// Changes a floating IP or a port, or replaces a rule with one of the same id.
    pub fn update(&mut self, project: &str, kind: Kind, id: Uuid, attributes: &Value) -> Result {
        match self.own_row(project, kind, id)? {
            Row::FloatingIp(ip) => self.update_as(ip, attributes),
            Row::Port(port) => self.update_as::<Port>(port, attributes),
            Row::Rule(rule) => {
                self.remove(id);
                self.create_as::<Rule>(rule.base, attributes)
            }
            _ => Err(openstack::Refusal::MethodNotAllowed),
        }
    }

    fn update_as<T: Operations>(&mut self, mut row: T, attributes: &Value) -> Result {
        let (project, mut fields) = (row.base().project.clone(), Fields::of(T::KIND.name(), attributes)?);
        row.base_mut().set::<T>(&mut fields)?;
        row.update(self, member(&project), &mut fields)?;
        fields.finish()
    }

    /// Deletes a floating IP, a security group or a rule.
    pub fn delete(&mut self, project: &str, kind: Kind, id: Uuid) -> Result {
        match self.own_row(project, kind, id)? {
            Row::FloatingIp(ip) => ip.delete(self, member(project)),
            Row::Group(group) => group.delete(self, member(project)),
            Row::Rule(rule) => rule.delete(self, member(project)),
            _ => Err(openstack::Refusal::MethodNotAllowed),
        }
    }

    /// Changes the name and the tags of any resource of the project.
    pub fn label(
        &mut self,
        project: &str,
        kind: Kind,
        id: Uuid,
        edit: impl FnOnce(&mut String, &mut BTreeSet<String>) -> Result,
    ) -> Result {
        let mut row = self.own_row(project, kind, id)?;
        let base = row.base_mut();
        edit(&mut base.name, &mut base.tags)?;
        resources::check_text("name", &base.name)?;
        base.tags = resources::tags(std::mem::take(&mut base.tags))?;
        self.put(row);
        Ok(())
    }

    fn own_row(&self, project: &str, kind: Kind, id: Uuid) -> Result<Row> {
        let row = self
            .row(id)
            .filter(|row| row.kind() == kind && row.base().project == project);
        row.cloned().ok_or_else(|| not_found(kind, id))
    }
}
