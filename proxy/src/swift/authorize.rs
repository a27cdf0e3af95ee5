//! Authorizes Swift requests (SEC-1). Identity's policy table, the account's ACLs or a signed URL can allow a request, unless the
//! bucket's policy or public access block forbids it.

use http::{Method, StatusCode};
use identity::DEFAULT_DOMAIN;
use identity::policy::Action;

use super::acl::{AccountAcl, Acl, EVERY_USER};
use super::bucket_policy::{self, Grant};
use super::principal::{AccountAccess, Principal};
use super::reply::{Refused, refuse};
use super::request::SwiftRequest;
use super::work::Work;
use super::{routes, sync};
use crate::rules::archive::{HISTORY, STACK};
use crate::rules::settings::{Changes, Settings};

/// The container's list for readers.
pub(crate) const READ: &str = "x-container-read";
/// The container's list for writers.
pub(crate) const WRITE: &str = "x-container-write";
/// The account's lists.
pub(crate) const ACCOUNT_ACL: &str = "x-account-access-control";

/// What only owners see and set.
pub(crate) const OWNERS_ONLY: [&str; 9] = [
    READ,
    WRITE,
    ACCOUNT_ACL,
    "x-container-sync-key",
    "x-container-sync-to",
    "x-account-meta-temp-url-key",
    "x-account-meta-temp-url-key-2",
    "x-container-meta-temp-url-key",
    "x-container-meta-temp-url-key-2",
];

/// Whether a request may be: one that came, or one that another leads to. Answers what the caller is in the account.
pub(crate) async fn authorize(request: &SwiftRequest) -> Result<AccountAccess, Refused> {
    // Who holds a signed URL, or comes from another cluster's container sync, has proven the right already.
    if request.by_signature.is_some() {
        bucket_policy::check_signed(request).await?;
        charge(request);
        return Ok(request.access);
    }
    if request.elsewhere.is_some() {
        bucket_policy::check(request, Grant::Key).await?;
        charge(request);
        return Ok(request.access);
    }
    match request.work {
        // A form proves its right by a signature among its fields.
        Work::Options | Work::Form => return Ok(request.access),
        _ if request.path.project().is_none() || !within_rules(request) => return Err(denied(request)),
        // Each of many things is judged when its turn comes, for whoever has a token.
        Work::BulkDelete | Work::Extract(_) if request.principal.is_some() => return Ok(request.access),
        Work::BulkDelete | Work::Extract(_) => return Err(denied(request)),
        _ if !within_scope(request) => return Err(denied(request)),
        _ => {}
    }
    match routes::find(&request.method, &request.path) {
        Some(route) => {
            let (access, grant) = permit(request, route.action).await?;
            bucket_policy::check(request, grant).await?;
            charge(request);
            // An owner sees the keys of temporary URLs, which write.
            let is_read_only = request.principal.as_ref().is_some_and(|who| who.is_read_only());
            Ok(if is_read_only {
                access.min(AccountAccess::Reader)
            } else {
                access
            })
        }
        // Whoever has a token is told that there is no such request.
        None if request.principal.is_some() => Ok(request.access),
        None => Err(denied(request)),
    }
}

/// A subrequest in another account says nothing about this one.
fn charge(request: &SwiftRequest) {
    if request.path.project() == request.ticket.project.get().map(String::as_str) {
        let _ = request.ticket.authorized.set(());
    }
}

/// Whether access rules allow what is asked. Where another request leads to a look at an object, a rule for reading it is
/// enough: it tells the same and more.
fn within_rules(request: &SwiftRequest) -> bool {
    request.within_rules(&request.method) || (request.method == Method::HEAD && request.within_rules(&Method::GET))
}

fn within_scope(request: &SwiftRequest) -> bool {
    let (project, container) = (request.path.project().unwrap_or_default(), request.path.container());
    let allows = |who: &Principal| who.covers(project, container) && (reads(&request.method) || !who.is_read_only());
    request.principal.as_deref().is_none_or(allows)
}

/// Refuses the settings by which a key for some containers would move objects to or from another one.
pub(crate) fn check_settings_in_scope(request: &SwiftRequest, changes: &Changes) -> Result<(), Refused> {
    let Some(who) = request.principal.as_ref().filter(|who| who.is_for_some_containers()) else {
        return Ok(());
    };
    let leaves_scope = |(name, value): &(String, Option<String>)| match (name.as_str(), value) {
        (STACK | HISTORY, Some(archive)) => !who.covers(request.path.project().unwrap_or_default(), archive),
        (STACK | HISTORY, None) => true,
        (name, _) => [sync::TO, sync::KEY].contains(&name),
    };
    match changes.iter().any(leaves_scope) {
        true => Err(denied(request)),
        false => Ok(()),
    }
}

/// Refuses unless the policy table or a list grants an action on what the path names.
async fn permit(request: &SwiftRequest, action: Action) -> Result<(AccountAccess, Grant), Refused> {
    if granted(request, action) {
        return Ok((request.access, Grant::Caller));
    }
    // No list gives what only resellers may.
    if action == Action::ObjectStoreAdministerAccount {
        return Err(denied(request));
    }
    let access = by_acls(request, Entries::All).await?.ok_or_else(|| denied(request))?;
    if request.path.container.is_some() {
        let block = bucket_policy::block(request).await?;
        if block.closes_swift() {
            let private = by_acls(request, Entries::Private).await?;
            return Ok(private.map_or((access, Grant::Public(block)), |access| (access, Grant::Caller)));
        }
    }
    Ok((access, Grant::Caller))
}

/// Which entries of ACLs count.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Entries {
    All,
    /// Neither referrers nor `*:*`.
    Private,
}

/// What the caller is in the account, if an ACL allows the request.
async fn by_acls(request: &SwiftRequest, entries: Entries) -> Result<Option<AccountAccess>, Refused> {
    if container_lets_in(request, entries).await? {
        return Ok(Some(request.access));
    }
    Ok(match account_lets_in(request, entries).await? {
        AccountAccess::Owner => Some(AccountAccess::Owner),
        // Those who read and write do not change the account itself.
        AccountAccess::Reader if reads(&request.method) => Some(request.access),
        _ => account_lets_write(request, entries).await?.then_some(request.access),
    })
}

/// Whether the policy table grants an action in the account, lists aside.
pub(crate) fn granted(request: &SwiftRequest, action: Action) -> bool {
    let project = request.path.project().unwrap_or_default();
    request.principal.as_ref().is_some_and(|who| who.may(action, project))
}

fn reads(method: &Method) -> bool {
    // A copy reads what its path names; what it writes is judged apart.
    matches!(*method, Method::GET | Method::HEAD) || method.as_str() == "COPY"
}

/// Whether the lists of the container let the caller in. Lists speak of objects, and of reading the container.
async fn container_lets_in(request: &SwiftRequest, entries: Entries) -> Result<bool, Refused> {
    if request.path.container.is_none() {
        return Ok(false);
    }
    let list = match (reads(&request.method), &request.path.object) {
        (true, _) => READ,
        (false, Some(_)) => WRITE,
        (false, None) => return Ok(false),
    };
    if request.work.is_of_old_versions() {
        return Ok(false);
    }
    let Some(container) = request.find_container().await? else {
        return Ok(false);
    };
    let acl = Acl::parse(container.settings.get(list).unwrap_or_default());
    let by_page = acl.lets_in_from(request.header("referer")) && (request.path.object.is_some() || acl.listings());
    let project = request.path.project().unwrap_or_default();
    let by_name = match &request.principal {
        Some(who) => acl.names_role(&who.roles_in(project)) || acl.names(&groups_here(request, who, entries).await?),
        None => false,
    };
    Ok((list == READ && entries == Entries::All && by_page) || by_name)
}

/// What the account's own lists make of the caller.
async fn account_lets_in(request: &SwiftRequest, entries: Entries) -> Result<AccountAccess, Refused> {
    let Some((acl, groups)) = account_acl(request, entries).await? else {
        return Ok(AccountAccess::Stranger);
    };
    let named = |list: &[String]| list.iter().any(|name| groups.contains(name));
    Ok(if named(&acl.admin) {
        AccountAccess::Owner
    } else if named(&acl.read_only) || named(&acl.read_write) {
        AccountAccess::Reader
    } else {
        AccountAccess::Stranger
    })
}

async fn account_lets_write(request: &SwiftRequest, entries: Entries) -> Result<bool, Refused> {
    if request.path.container.is_none() {
        return Ok(false);
    }
    let acl = account_acl(request, entries).await?;
    Ok(acl.is_some_and(|(acl, groups)| acl.read_write.iter().any(|name| groups.contains(name))))
}

async fn account_acl(request: &SwiftRequest, entries: Entries) -> Result<Option<(AccountAcl, Vec<String>)>, Refused> {
    let Some(who) = &request.principal else { return Ok(None) };
    let parse = |settings: &Settings| AccountAcl::parse(settings.get(ACCOUNT_ACL)?).ok();
    let groups = groups_here(request, who, entries).await?;
    let mut acl = parse(&*request.account().await?);
    // Before somebody is refused, the lists are read as they are now: who was just let in is in at once.
    if !acl.as_ref().is_some_and(|acl| acl.names(&groups)) {
        acl = parse(&Settings::of_account(&request.swift.store, &request.cx).await?);
    }
    Ok(acl.map(|acl| (acl, groups)))
}

/// What lists of this account may name the caller by. In an account of another domain a name means somebody of that one.
async fn groups_here(request: &SwiftRequest, who: &Principal, entries: Entries) -> Result<Vec<String>, Refused> {
    let mut groups = who.groups.clone();
    if !who.named.is_empty() {
        let project = request.path.project().unwrap_or_default();
        let domain = request.swift.tokens.domain_of(project).await;
        let domain = domain.map_err(|_| refuse(StatusCode::SERVICE_UNAVAILABLE))?;
        if domain.is_none_or(|domain| domain == DEFAULT_DOMAIN) {
            groups.extend(who.named.iter().cloned());
        }
    }
    groups.retain(|name| entries == Entries::All || name != EVERY_USER);
    Ok(groups)
}

/// 401 to nobody, 403 to somebody.
pub(crate) fn denied(request: &SwiftRequest) -> Refused {
    if request.principal.is_some() {
        return refuse(StatusCode::FORBIDDEN);
    }
    unauthorized(&request.path.account)
}

/// 401, with the realm to ask for.
pub(crate) fn unauthorized(account: &str) -> Refused {
    let realm = if account.is_empty() { "unknown" } else { account };
    let mut refused = refuse(StatusCode::UNAUTHORIZED);
    refused.set(
        "www-authenticate",
        format!("Swift realm=\"{}\"", super::path::quote(realm)),
    );
    refused
}
