//! Validates names, paths, descriptions and policy documents.

use access_policy::{Policy, PolicyKind};
use iam::entity::{Entity, Kind, limits};

use crate::query::{Error, Params};

/// The word for a kind in actions, parameters and responses.
pub(super) fn noun(kind: Kind) -> &'static str {
    match kind {
        Kind::User => "User",
        Kind::Group => "Group",
        Kind::Role => "Role",
        Kind::Policy => "Policy",
        Kind::OidcProvider => "OpenIDConnectProvider",
    }
}

pub(super) fn name_field(kind: Kind) -> String {
    format!("{}Name", noun(kind))
}

/// The order of listings.
pub(super) fn by_name(entity: &Entity) -> String {
    entity.name.to_ascii_lowercase()
}

pub(super) fn check_size<'a>(
    documents: impl IntoIterator<Item = &'a str>,
    most: usize,
    what: &str,
) -> Result<(), Error> {
    let size: usize = documents.into_iter().map(limits::size).sum();
    if size > most {
        return Err(Error::limit(format!(
            "{what} may have {most} characters besides white space, not {size}."
        )));
    }
    Ok(())
}

impl Params {
    pub(super) fn entity_name(&self, field: &str, kind: Kind) -> Result<&str, Error> {
        let (name, most) = (self.required(field)?, limits::name_max(kind));
        if !limits::is_name(name, kind) {
            return Err(Error::validation(format!(
                "{field} must be 1 to {most} letters, digits and +=,.@_-"
            )));
        }
        Ok(name)
    }

    pub(super) fn path(&self, field: &str) -> Result<Option<&str>, Error> {
        match self.optional(field) {
            Some(path) if !is_path_prefix(path) || !path.ends_with('/') => Err(Error::validation(format!(
                "{field} must begin and end with /, and have at most 512 printable ASCII characters."
            ))),
            path => Ok(path),
        }
    }

    /// The entities below `PathPrefix`.
    pub(super) fn below_prefix(&self, mut entities: Vec<Entity>) -> Result<Vec<Entity>, Error> {
        let prefix = self.optional("PathPrefix").unwrap_or("/");
        if !is_path_prefix(prefix) {
            return Err(Error::validation(
                "PathPrefix must begin with /, and have at most 512 printable ASCII characters.",
            ));
        }
        entities.retain(|entity| entity.path.starts_with(prefix));
        Ok(entities)
    }

    pub(super) fn description(&self) -> Result<Option<String>, Error> {
        let is_control = |c: char| c.is_control() && !"\t\n\r".contains(c);
        match self.optional("Description") {
            Some(text) if text.chars().count() > 1000 || text.contains(is_control) => Err(Error::validation(
                "Description must have at most 1000 printable characters.",
            )),
            text => Ok(text.map(str::to_owned)),
        }
    }

    pub(super) fn document(&self, field: &str, kind: PolicyKind) -> Result<(&str, Policy), Error> {
        let text = self.required(field)?;
        let policy = Policy::parse(text, kind).map_err(|error| Error::malformed_policy(error.to_string()))?;
        Ok((text, policy))
    }
}

fn is_path_prefix(text: &str) -> bool {
    text.starts_with('/') && text.len() <= 512 && text.bytes().all(|b| b.is_ascii_graphic())
}
