//! Takes the account and container from the host name instead of the path (`container.AUTH-account.domain`), for websites with
//! their own names. The path is rewritten before authorization, so all other modules see an ordinary request.

use http::header::HOST;
use http::request::Parts;

use super::path::quote;
use super::reply::{Refused, bad_request};
use crate::host::Domains;

/// How every account's name begins; hosts are written without underscores, and by browsers in lower case.
const PREFIXES: [&str; 2] = ["AUTH-", "AUTH_"];

/// The path as the client wrote it, for links that lead it on.
#[derive(Clone)]
pub(crate) struct Asked(pub(crate) String);

/// Moves what the host names into the path.
pub(crate) fn rewrite(domains: &Domains, parts: &mut Parts) -> Result<(), Refused> {
    // Names of containers are UTF-8, and clients may send them as they are.
    let host = parts.headers.get(HOST);
    let host = host.and_then(|host| std::str::from_utf8(host.as_bytes()).ok());
    let Some(names) = host.and_then(|host| domains.name(host)) else {
        return Ok(());
    };
    let asked = parts.uri.path().to_owned();
    let Some(root) = root(names)?.filter(|_| asked.starts_with('/')) else {
        return Ok(());
    };
    let query = parts.uri.query().map_or(String::new(), |query| format!("?{query}"));
    let target = format!("{root}{asked}{query}");
    parts.uri = target.parse().map_err(|_| bad_request("Invalid path"))?;
    parts.extensions.insert(Asked(asked));
    Ok(())
}

/// The path of what a host names; `None`: it is no account.
fn root(names: &str) -> Result<Option<String>, Refused> {
    let (container, account) = match names.split('.').collect::<Vec<_>>()[..] {
        [account] => (None, account),
        [container, account] => (Some(container), account),
        _ => return Err(bad_request("Bad domain in host header")),
    };
    let Some((prefix, project)) = account.split_at_checked(PREFIXES[0].len()) else {
        return Ok(None);
    };
    if !PREFIXES.iter().any(|known| known.eq_ignore_ascii_case(prefix)) {
        return Ok(None);
    }
    let container = container.map_or(String::new(), |container| format!("/{}", quote(container)));
    Ok(Some(format!("/v1/AUTH_{}{container}", quote(project))))
}

#[cfg(test)]
mod tests {
    use http::Request;

    use super::*;

    fn path(host: &str, asked: &str) -> Result<String, u16> {
        let domains = Domains::new(&["swift.test".to_owned()]);
        let request = Request::get(asked).header("host", host.as_bytes()).body(());
        let (mut parts, ()) = request.expect("a request").into_parts();
        rewrite(&domains, &mut parts).map_err(|refused| refused.status.as_u16())?;
        Ok(parts.uri.to_string())
    }

    #[test]
    fn a_host_names_an_account_and_a_container() {
        for (host, asked, target) in [
            ("AUTH_a.swift.test", "/", "/v1/AUTH_a/"),
            ("auth-a.swift.test:8080", "/c/o%20p?x=y", "/v1/AUTH_a/c/o%20p?x=y"),
            ("photos.AUTH-a.swift.test", "//v1", "/v1/AUTH_a/photos//v1"),
            ("büro.AUTH-a.swift.test", "/", "/v1/AUTH_a/b%C3%BCro/"),
            ("swift.test", "/v1/AUTH_a", "/v1/AUTH_a"),
            ("other.test", "/v1/AUTH_a", "/v1/AUTH_a"),
            ("www.swift.test", "/v1/AUTH_a", "/v1/AUTH_a"),
        ] {
            assert_eq!(path(host, asked).as_deref(), Ok(target), "{host}{asked}");
        }
        assert_eq!(path("a.b.AUTH-a.swift.test", "/"), Err(400));
    }
}
