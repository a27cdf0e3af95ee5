//! Users' key pairs. The private key is never stored.

use std::sync::Arc;

use http::StatusCode;
use ledger::retry;
use openstack::{Answer, Refusal, Target};
use serde_json::{Value, json};
use store::RecordCondition;

use super::check::{Fields, name, no_more_fields};
use super::differences::{Kind, as_of};
use super::version::{STRICT, Version};
use super::{Call, known_parameters, next_page, older, show, version_of};
use crate::entry::{Entry, Obstacle, Uncommitted};
use crate::rows::names::{self, Resource};
use crate::rows::{KeyKind, Keypair, Stored, stored_rows};
use crate::{authorized_keys, ssh_key};

/// From here on: the kind is shown, and what was made or deleted says so.
const KINDS: Version = Version(2);
/// From here on administrators can name another user.
const USERS: Version = Version(10);
/// From here on there are pages.
const PAGES: Version = Version(35);
/// From here on the client makes its keys, and names may have '@' and '.'.
const MADE_BY_CLIENTS: Version = Version(92);
/// The largest page.
const PAGE_MAX: usize = 1000;

/// Whose key pairs: those of who asks, or of the user that an administrator names.
fn owner(call: &Call, named: Option<&str>) -> Result<String, Refusal> {
    let owner = match named {
        Some(user) if version_of(call) >= USERS => user,
        _ => &call.caller()?.user.id,
    };
    call.allow(&Target::user(owner))?;
    if !openstack::form::is_id(owner) {
        return Err(Refusal::invalid("user_id", "it is not a valid id"));
    }
    Ok(owner.to_owned())
}

fn no_such_key(name: &str, user: &str) -> Refusal {
    Refusal::NotFound(format!("Keypair {name} not found for user {user}"))
}

pub(super) async fn find(call: &Call, user: &str, name: &str) -> Result<Option<Stored<Keypair>>, Refusal> {
    // Another name could not have been given, and might not fit into a record's.
    if name.contains('/') || name.len() > 255 {
        return Ok(None);
    }
    Ok(call.service.ledger.get(&names::key(user, name)).await?)
}

/// The key pair that a path names.
async fn named(call: &Call, user: &str) -> Result<Stored<Keypair>, Refusal> {
    let name = call.parameter("keypair_name");
    find(call, user, name).await?.ok_or_else(|| no_such_key(name, user))
}

pub(super) async fn list(call: Arc<Call>) -> Result<Answer, Refusal> {
    known_parameters(&call, STRICT, &["user_id", "limit", "marker"])?;
    let user = owner(&call, call.filter("user_id"))?;
    let version = version_of(&call);
    let page = match version >= PAGES {
        true => Some(call.page(PAGE_MAX, PAGE_MAX)?),
        false => None,
    };
    let limit = page.as_ref().map_or(PAGE_MAX, |page| page.limit);
    let after = match page.as_ref().and_then(|page| page.marker.as_deref()) {
        None => None,
        Some(marker) => {
            let known = find(&call, &user, marker).await?;
            known.ok_or_else(|| Refusal::BadRequest(format!("Marker {marker} could not be found.")))?;
            Some(names::key(&user, marker))
        }
    };
    let (records, more) = match limit {
        0 => (Vec::new(), false),
        limit => {
            call.service
                .ledger
                .page(&names::keys(&user), after.as_deref(), limit)
                .await?
        }
    };
    let rows: Vec<Stored<Keypair>> = stored_rows(&records).map_err(Refusal::internal)?;
    let older = older(&call);
    let one = |row: &Stored<Keypair>| {
        let shown = as_of(version, Kind::Keypair, show::listed_keypair(&row.row), &older);
        json!({ "keypair": shown })
    };
    let mut answer = json!({ "keypairs": rows.iter().map(one).collect::<Vec<_>>() });
    if let Some(last) = rows.last().filter(|_| more && page.is_some()) {
        answer["keypairs_links"] = next_page(&call, &last.row.name);
    }
    Ok(Answer::ok(answer))
}

pub(super) async fn show(call: Arc<Call>) -> Result<Answer, Refusal> {
    known_parameters(&call, STRICT, &["user_id"])?;
    let user = owner(&call, call.filter("user_id"))?;
    let keypair = named(&call, &user).await?.row;
    let shown = as_of(version_of(&call), Kind::Keypair, show::keypair(&keypair), &older(&call));
    Ok(Answer::ok(json!({ "keypair": shown })))
}

pub(super) async fn create(call: Arc<Call>) -> Result<Answer, Refusal> {
    let version = version_of(&call);
    let body = call
        .body
        .as_object()
        .ok_or_else(|| Refusal::BadRequest("The request body must be a JSON object.".into()))?;
    no_more_fields(body, |field| field == "keypair")?;
    let given = openstack::form::inner(&call.body, "keypair")?;
    no_more_fields(given, |field| match field {
        "name" | "public_key" => true,
        "type" => version >= KINDS,
        "user_id" => version >= USERS,
        _ => false,
    })?;
    let user = owner(&call, given.get("user_id").and_then(Value::as_str))?;
    let name = key_name(given, version)?;
    let (public, private) = key(&call, given, &name, version)?;
    let keypair = row(&call, name, user, public);
    add(&call, &keypair).await?;
    let mut shown = show::new_keypair(&keypair);
    if let Some(private) = private {
        shown.insert("private_key".into(), json!(*private));
    }
    let shown = json!({ "keypair": as_of(version, Kind::Keypair, shown, &older(&call)) });
    Ok(if version >= KINDS {
        Answer::created(shown)
    } else {
        Answer::ok(shown)
    })
}

pub(super) fn row(call: &Call, name: String, user: String, public: ssh_key::PublicKey) -> Keypair {
    Keypair {
        name,
        user,
        kind: KeyKind::Ssh,
        public: public.text,
        fingerprint: public.fingerprint,
        number: u32::try_from(call.service.ledger.rng.u64() >> 33).unwrap_or(0),
        created_ms: call.service.ledger.now_ms(),
        tags: Default::default(),
    }
}

pub(super) fn key_name(given: &Fields, version: Version) -> Result<String, Refusal> {
    let value = given.get("name").ok_or_else(|| Refusal::required("name"))?;
    let name = name("name", value)?;
    let more: &[u8] = if version >= MADE_BY_CLIENTS { b"@." } else { b"" };
    let good = |b: u8| b.is_ascii_alphanumeric() || b"_- ".contains(&b) || more.contains(&b);
    match name.bytes().all(good) {
        true => Ok(name),
        false => Err(Refusal::invalid(
            "name",
            "it may contain only letters, digits, '_', '-' and ' '",
        )),
    }
}

type Private = Option<zeroize::Zeroizing<String>>;

/// The key that was given, or a new one for a client that speaks an older version.
pub(super) fn key(
    call: &Call,
    given: &Fields,
    name: &str,
    version: Version,
) -> Result<(ssh_key::PublicKey, Private), Refusal> {
    if given.get("type").is_some_and(|kind| kind != "ssh") {
        return Err(Refusal::invalid("type", "only SSH keys are supported"));
    }
    match given.get("public_key") {
        Some(Value::String(text)) => {
            let read = authorized_keys::read(text);
            let read = read.map_err(|why| Refusal::BadRequest(format!("Keypair data is invalid: {why}")))?;
            Ok((read, None))
        }
        Some(_) => Err(Refusal::invalid("public_key", "it must be a string")),
        None if version >= MADE_BY_CLIENTS => Err(Refusal::required("public_key")),
        None => {
            let made = ssh_key::make(name, call.service.ledger.rng.as_ref()).ok_or(Refusal::Unavailable)?;
            Ok((made.public, Some(made.private)))
        }
    }
}

pub(super) async fn add(call: &Call, keypair: &Keypair) -> Result<(), Refusal> {
    let mut entry = Entry::default();
    // A user has no limits of their own: those of the project that the token is for count.
    let project = call.caller()?.project().map_or("", |project| &project.id);
    let most = call.service.quota(project).await?.of(Resource::KeyPairs);
    entry.put(
        names::key(&keypair.user, &keypair.name),
        RecordCondition::Absent,
        keypair,
    );
    entry.count(names::used(&keypair.user, Resource::KeyPairs), 1, Some(most));
    match call.service.commit(entry).await {
        Ok(()) => Ok(()),
        Err(Uncommitted::Obstacle(Obstacle::Quota(_))) => {
            Err(Refusal::Forbidden("Quota exceeded, too many key pairs.".into()))
        }
        Err(Uncommitted::Obstacle(_)) => Err(Refusal::Conflict(format!(
            "Key pair '{}' already exists.",
            keypair.name
        ))),
        Err(Uncommitted::TooLarge) => Err(Refusal::BadRequest("Keypair data is invalid: it is too large".into())),
        Err(Uncommitted::Failed(error)) => Err(error.into()),
    }
}

pub(super) async fn delete(call: Arc<Call>) -> Result<Answer, Refusal> {
    known_parameters(&call, STRICT, &["user_id"])?;
    let user = owner(&call, call.filter("user_id"))?;
    retry(|| async {
        let keypair = named(&call, &user).await?;
        let mut entry = Entry::default();
        entry.remove(names::key(&user, &keypair.row.name), keypair.unchanged());
        entry.count(names::used(&user, Resource::KeyPairs), -1, None);
        if call.service.committed(entry).await? {
            let said = if version_of(&call) >= KINDS {
                StatusCode::NO_CONTENT
            } else {
                StatusCode::ACCEPTED
            };
            return Ok(Some(Answer::empty(said)));
        }
        Ok(None)
    })
    .await
}
