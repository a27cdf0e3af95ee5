//! Security groups.

use compute_protocol::plan::{self, Direction, Remote};
use serde_json::{Value, json};
use uuid::Uuid;

use super::{Caller, Fields, Operations};
use crate::draft::Draft;
use crate::errors::{Result, conflict, in_use, not_found};
use crate::rows::{Base, Group, Kind, Port, Rule, derived_id};
use crate::state::State;

const DEFAULT: &str = "default";

pub(crate) fn default_group_id(project: &str) -> Uuid {
    derived_id("default-group", project)
}

impl Draft {
    /// A project's default group, which is created at its first use. It allows connections from its own members.
    pub(crate) fn default_group(&mut self, project: &str) -> Uuid {
        let id = default_group_id(project);
        if self.row(id).is_none() {
            let base = Base {
                id,
                description: "Default security group".into(),
                ..self.base(project, DEFAULT)
            };
            self.add_initial_rules(&base, Direction::Egress, Remote::Any);
            self.add_initial_rules(&base, Direction::Ingress, Remote::Group(id));
            self.put(Group { base });
        }
        id
    }

    fn add_initial_rules(&mut self, group: &Base, direction: Direction, remote: Remote) {
        for ipv6 in [false, true] {
            let id = derived_id("initial-rule", format!("{}/{direction:?}/{ipv6}", group.id));
            self.put(Rule {
                base: Base {
                    id,
                    ..self.base(&group.project, "")
                },
                group: group.id,
                ipv6,
                protocol: None,
                prefix: None,
                allows: plan::Rule {
                    direction,
                    protocol: None,
                    min: None,
                    max: None,
                    remote,
                },
            });
        }
    }

    /// Ports and rules can name only the groups of their own project.
    pub(super) fn require_group(&self, project: &str, id: Uuid) -> Result {
        let group = self.get::<Group>(id).filter(|group| group.base.project == project);
        group.map(drop).ok_or_else(|| not_found(Kind::Group, id))
    }
}

impl Group {
    fn is_default(&self) -> bool {
        self.base.id == default_group_id(&self.base.project)
    }
}

impl Operations for Group {
    const ATTRIBUTES: &str = "name stateful shared";

    fn create(draft: &mut Draft, caller: Caller<'_>, base: Base, fields: &mut Fields) -> Result {
        draft.default_group(&base.project);
        draft.add_initial_rules(&base, Direction::Egress, Remote::Any);
        Self { base }.update(draft, caller, fields)
    }

    fn update(self, draft: &mut Draft, _: Caller<'_>, fields: &mut Fields) -> Result {
        fields.constant("stateful", true)?;
        if self.is_default() && self.base.name != DEFAULT {
            return Err(conflict(
                "SecurityGroupCannotUpdateDefault",
                "The default security group cannot be renamed.",
            ));
        }
        if !self.is_default() && self.base.name.eq_ignore_ascii_case(DEFAULT) {
            return Err(conflict(
                "SecurityGroupDefaultAlreadyExists",
                "The default security group already exists.",
            ));
        }
        draft.put(self);
        Ok(())
    }

    fn delete(self, draft: &mut Draft, caller: Caller<'_>) -> Result {
        let id = self.base.id;
        if self.is_default() && !caller.is_admin {
            return Err(conflict(
                "SecurityGroupCannotRemoveDefault",
                "Only an administrator can delete a default security group.",
            ));
        }
        if let Some(port) = draft.using::<Port>(id).next() {
            return Err(in_use(
                Kind::Group,
                id,
                format!("remove it from port {} first", port.base.id),
            ));
        }
        // As in Neutron, this includes the rules of other groups that name it.
        for rule in draft.using::<Rule>(id).cloned().collect::<Vec<_>>() {
            rule.delete(draft, caller)?;
        }
        draft.remove(id);
        Ok(())
    }

    fn attributes(&self, state: &State, caller: Caller<'_>) -> Value {
        let rules: Value = state.rules(self.base.id).map(|rule| rule.show(state, caller)).collect();
        json!({ "stateful": true, "shared": false, "security_group_rules": rules })
    }
}
