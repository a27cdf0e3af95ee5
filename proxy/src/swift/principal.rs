//! The authenticated caller, and what identity's policy table allows it to do in each account (SEC-1).

use std::sync::Arc;

use identity::policy::{self, Action, Target};
use identity::token::TokenContext;
use identity::{DEFAULT_DOMAIN, KeyScope};

/// A verified caller.
#[derive(Clone, Debug)]
pub(crate) struct Principal {
    /// What access lists may name it by.
    pub(crate) groups: Vec<String>,
    /// The same by names, which are unique only inside a domain: they count in accounts of the default domain alone.
    pub(crate) named: Vec<String>,
    /// What the policy table is asked with.
    pub(crate) context: Arc<TokenContext>,
    /// The limits of the access key that its token was made with.
    pub(crate) scope: Option<Arc<KeyScope>>,
}

/// What somebody may do in an account without being named by a list.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum AccountAccess {
    /// Nothing.
    #[default]
    Stranger,
    /// GET and HEAD.
    Reader,
    /// Everything.
    Owner,
}

impl Principal {
    /// Of a token of identity's.
    pub(crate) fn of(context: Arc<TokenContext>) -> Self {
        let (mut projects, mut users) = (vec!["*"], vec!["*", context.user.id.as_str()]);
        projects.extend(context.project().map(|project| project.id.as_str()));
        let groups = pairs(&projects, &users);
        let mut named = Vec::new();
        if let Some(project) = context.project()
            && project.domain.id == DEFAULT_DOMAIN
            && context.user.domain.id == DEFAULT_DOMAIN
        {
            projects.push(&project.name);
            users.push(&context.user.name);
            named = pairs(&projects, &users);
            named.retain(|pair| !groups.contains(pair));
        }
        let scope = None;
        Self {
            groups,
            named,
            context,
            scope,
        }
    }

    /// Its roles in a project, lower case, as lists may name them. A role says nothing beyond the project that it was given
    /// in: everybody is a member somewhere.
    pub(crate) fn roles_in(&self, project: &str) -> Vec<String> {
        let here = self.context.project().is_some_and(|own| own.id == project);
        let roles = self.context.roles.iter().filter(|_| here);
        roles.map(|role| role.name.to_lowercase()).collect()
    }

    /// Whether the policy grants an action in a project's account.
    pub(crate) fn may(&self, action: Action, project: &str) -> bool {
        policy::allowed(action, Some(&self.context), &Target::project(project))
    }

    /// Whether its key opens only named containers.
    pub(crate) fn is_for_some_containers(&self) -> bool {
        self.scope.as_ref().is_some_and(|scope| scope.buckets.is_some())
    }

    pub(crate) fn is_read_only(&self) -> bool {
        self.scope.as_ref().is_some_and(|scope| scope.read_only)
    }

    /// Whether its key's scope includes a container of a project; the empty name stands for the account.
    pub(crate) fn covers(&self, project: &str, container: &str) -> bool {
        let is_own = self.context.project().is_some_and(|own| own.id == project);
        self.scope
            .as_ref()
            .is_none_or(|scope| scope.covers_bucket(container, is_own))
    }

    /// What it may do in a project's account.
    pub(crate) fn in_project(&self, project: &str) -> AccountAccess {
        if self.may(Action::ObjectStoreWriteContainer, project) && !self.is_read_only() {
            AccountAccess::Owner
        } else if self.may(Action::ObjectStoreReadContainer, project) {
            AccountAccess::Reader
        } else {
            AccountAccess::Stranger
        }
    }
}

fn pairs(projects: &[&str], users: &[&str]) -> Vec<String> {
    let pairs = projects
        .iter()
        .flat_map(|project| users.iter().map(move |user| (project, user)));
    pairs.map(|(project, user)| format!("{project}:{user}")).collect()
}

#[cfg(test)]
mod tests {
    use identity::token::{DomainRef, ProjectRef, Scope, UserRef};

    use super::*;

    fn groups(domain: &str) -> [Vec<String>; 2] {
        let domain = DomainRef {
            id: domain.into(),
            name: domain.into(),
        };
        let project = ProjectRef {
            id: "p1".into(),
            name: "lab".into(),
            domain: domain.clone(),
        };
        let user = UserRef {
            id: "u1".into(),
            name: "ann".into(),
            domain,
            password_expires_ms: None,
        };
        let context = TokenContext {
            user,
            ..TokenContext::vouched("ann", Scope::Project(project), &[])
        };
        let Principal { groups, named, .. } = Principal::of(Arc::new(context));
        [groups, named].map(|mut names| {
            names.sort_unstable();
            names
        })
    }

    #[test]
    fn sec_1_lists_name_people_by_ids_and_only_of_the_default_domain_by_names() {
        let by_id = ["*:*", "*:u1", "p1:*", "p1:u1"].map(String::from).to_vec();
        assert_eq!(groups("other"), [by_id.clone(), vec![]]);
        let by_name = ["*:ann", "lab:*", "lab:ann", "lab:u1", "p1:ann"].map(String::from);
        assert_eq!(groups("default"), [by_id, by_name.to_vec()]);
    }
}
