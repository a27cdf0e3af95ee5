//! Parses a request's path.
//!
//! ```text
//! /v1 / account [/ container [/ object, which may hold slashes]]
//! ```
//! The accounts of services' internal projects (`AUTH_:images`) are treated as nonexistent, for every caller and wherever a
//! request names them.

use http::StatusCode;
use identity::policy::is_service_project;

use super::reply::{Refused, Wrong, bad_request, not_found, refuse_with};
pub(crate) use crate::object_text::quote;
use crate::object_text::unquote;

/// An account, a container or an object, names decoded.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Path {
    pub(crate) account: String,
    pub(crate) container: Option<String>,
    pub(crate) object: Option<String>,
}

/// Whether an account is a service's own.
pub(crate) fn is_of_service(account: &str) -> bool {
    account.strip_prefix("AUTH_").is_some_and(is_service_project)
}

/// The account that a header names, decoded.
pub(crate) fn account(text: &str) -> Result<String, Wrong> {
    let account = unquote(text).filter(|account| !account.contains('/'));
    let slashes = Wrong(StatusCode::PRECONDITION_FAILED, "Account name cannot contain slashes");
    let account = account.ok_or(slashes)?;
    if is_of_service(&account) {
        return Err(Wrong(StatusCode::NOT_FOUND, ""));
    }
    Ok(account)
}

impl Path {
    /// Reads a path that begins with an API version.
    pub(crate) fn parse(raw: &str) -> Result<Self, Refused> {
        let path = decode(raw)?;
        let mut parts = path.strip_prefix('/').unwrap_or(&path).splitn(4, '/');
        let version = parts.next().unwrap_or_default();
        if version.is_empty() && parts.next().is_some() {
            return Err(not_found());
        }
        if !matches!(version, "v1" | "v1.0") {
            let mut letters = version.chars();
            let is_version =
                letters.next() == Some('v') && letters.next().is_some_and(|letter| letter.is_ascii_digit());
            return Err(if is_version {
                bad_request("Invalid path")
            } else {
                refuse_with(StatusCode::PRECONDITION_FAILED, "Bad URL")
            });
        }
        let account = match parts.next() {
            Some(account) if !account.is_empty() => account,
            // `/v1//c/o` names a container of no account.
            Some(_) if parts.any(|name| !name.is_empty()) => return Err(not_found()),
            _ => return Err(refuse_with(StatusCode::PRECONDITION_FAILED, "Bad URL")),
        };
        if is_of_service(account) {
            return Err(not_found());
        }
        let (container, object) = (parts.next(), parts.next());
        let filled = |part: Option<&str>| part.filter(|name| !name.is_empty()).map(str::to_owned);
        // `/v1/a//o` names an object of no container.
        if container == Some("") && object.is_some() {
            return Err(not_found());
        }
        Ok(Self {
            account: account.to_owned(),
            container: filled(container),
            object: filled(object),
        })
    }

    /// The project of an account's name; `None` for accounts of nobody, and of services.
    pub(crate) fn project(&self) -> Option<&str> {
        let project = self.account.strip_prefix("AUTH_");
        project.filter(|project| !project.is_empty() && !is_service_project(project))
    }

    /// The path as clients write it, below an API version.
    pub(crate) fn encoded(&self, version: &str) -> String {
        let mut path = format!("/{version}/{}", quote(&self.account));
        for name in [&self.container, &self.object].into_iter().flatten() {
            path.push('/');
            path.push_str(&quote(name));
        }
        path
    }

    /// The container's name; an account has none.
    pub(crate) fn container(&self) -> &str {
        self.container.as_deref().unwrap_or_default()
    }

    /// The object's name; a container has none.
    pub(crate) fn object(&self) -> &str {
        self.object.as_deref().unwrap_or_default()
    }
}

fn decode(raw: &str) -> Result<String, Refused> {
    let invalid = || refuse_with(StatusCode::PRECONDITION_FAILED, "Invalid UTF8 or contains NULL");
    unquote(raw).filter(|path| !path.contains('\0')).ok_or_else(invalid)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::object_text::container_and_object;

    fn names(raw: &str) -> Result<(String, String, String), u16> {
        let path = Path::parse(raw).map_err(|refused| refused.status.as_u16())?;
        let (container, object) = (path.container().to_owned(), path.object().to_owned());
        Ok((path.account, container, object))
    }

    fn named(account: &str, container: &str, object: &str) -> Result<(String, String, String), u16> {
        Ok((account.to_owned(), container.to_owned(), object.to_owned()))
    }

    #[test]
    fn paths_name_accounts_containers_and_objects() {
        assert_eq!(names("/v1/AUTH_a"), named("AUTH_a", "", ""));
        assert_eq!(names("/v1/AUTH_a/"), named("AUTH_a", "", ""));
        assert_eq!(names("/v1/AUTH_a/c"), named("AUTH_a", "c", ""));
        assert_eq!(names("/v1/AUTH_a/c/"), named("AUTH_a", "c", ""));
        assert_eq!(names("/v1.0/AUTH_a/c%20d/o/p%2Fq//"), named("AUTH_a", "c d", "o/p/q//"));
        assert_eq!(names("/v1/AUTH_a/c/../x%zz"), named("AUTH_a", "c", "../x%zz"));
        for raw in ["/v1/AUTH_a", "/v1/AUTH_a/c%20d", "/v1/AUTH_a/c/o/p%3F/%C3%BC"] {
            let path = Path::parse(raw).map_err(|_| raw).expect("a path");
            assert_eq!(path.encoded("v1"), raw);
        }
    }

    #[test]
    fn malformed_paths_are_refused() {
        assert_eq!(names("/v1"), Err(412));
        assert_eq!(names("/v1/"), Err(412));
        assert_eq!(names("/v1//c/o"), Err(404));
        assert_eq!(names("/v1///o"), Err(404));
        assert_eq!(names("//v1/AUTH_a"), Err(404));
        assert_eq!(names("/v2/AUTH_a"), Err(400));
        assert_eq!(names("/v1/AUTH_a//o"), Err(404));
        assert_eq!(names("/v1/AUTH_a/c/%ff"), Err(412));
        assert_eq!(names("/v1/AUTH_a/c/a%00b"), Err(412));
    }

    #[test]
    fn sec_1_accounts_of_services_are_not_there() {
        for raw in ["AUTH_:images", "AUTH_%3Aimages", "AUTH_%3a", "%41UTH_:images/c/o"] {
            assert_eq!(names(&format!("/v1/{raw}")), Err(404), "{raw}");
            let named = account(raw.split('/').next().unwrap_or_default());
            assert_eq!(named, Err(Wrong(StatusCode::NOT_FOUND, "")), "{raw}");
        }
        let by_hand = Path {
            account: "AUTH_:images".into(),
            ..Path::default()
        };
        assert_eq!(by_hand.project(), None);
        assert_eq!(names("/v1/AUTH_a/:images"), named("AUTH_a", ":images", ""));
    }

    #[test]
    fn key_1_names_in_headers_lose_only_their_encoding() {
        assert_eq!(container_and_object("/c%20d/o%2Fp"), Some(("c d".into(), "o/p".into())));
        assert_eq!(container_and_object("c"), None);
        assert_eq!(container_and_object("c/"), None);
        assert_eq!(quote("a b/ü?"), "a%20b/%C3%BC%3F");
    }
}
