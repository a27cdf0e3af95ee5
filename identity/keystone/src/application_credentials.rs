//! Application credentials and the access rules of a user.

use std::collections::BTreeSet;
use std::collections::HashSet;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use identity::registry::tables::{ACCESS_RULES, APPLICATION_CREDENTIALS};
use identity::registry::{ApplicationCredential, End, access_keys, names, rights};
use identity::token::{AccessRule, RoleRef, Scope};
use openstack::form::{Document, future_moment, inner, moment_of_us, text};
use openstack::{Answer, Refusal, Target};
use serde_json::{Value, json};

use crate::kinds::USER;
use crate::resources::{listing_of, require};
use crate::{Call, credential_bounds, quota, trusts};

/// The most access rules of one credential.
const RULES_MAX: usize = 100;
/// Bytes of a secret we draw.
const SECRET_BYTES: usize = 64;
const METHODS: &[&str] = &["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "COPY", "OPTIONS"];

pub(crate) async fn list(call: Arc<Call>) -> Result<Answer, Refusal> {
    let user = call.parameter("user_id");
    call.allow(&Target::user(user))?;
    require(&call, &USER, user).await?;
    let mut shown = Vec::new();
    for (id, row) in own(&call, user).await? {
        if call.filter("name").is_none_or(|name| name == row.name) {
            shown.push(document(&call, &id, &row).await?);
        }
    }
    Ok(listing_of(&call, "application_credentials", shown))
}

pub(crate) async fn show(call: Arc<Call>) -> Result<Answer, Refusal> {
    let (id, row) = allowed(&call).await?;
    Ok(Answer::ok(
        json!({ "application_credential": document(&call, &id, &row).await? }),
    ))
}

pub(crate) async fn create(call: Arc<Call>) -> Result<Answer, Refusal> {
    let user = call.parameter("user_id");
    call.allow(&Target::user(user))?;
    call.refuse_delegated()?;
    let given = inner(&call.body, "application_credential")?;
    let name = text(given, "name").filter(|name| (1..=255).contains(&name.chars().count()));
    let name = name.ok_or_else(|| Refusal::required("name"))?;
    let caller = call.caller()?;
    let Scope::Project(project) = &caller.scope else {
        return Err(Refusal::BadRequest(
            "Creating an application credential requires a project-scoped token.".into(),
        ));
    };
    let roles = roles(given.get("roles"), &caller.roles)?;
    let mut end = End::at_us(future_moment(given, "expires_at", call.service.records().now_ms())?);
    if let Some(maker) = credential_bounds::credential(&call).await? {
        end = end.earlier(maker.end);
    }
    let secret = match given.get("secret") {
        None | Some(Value::Null) => {
            let mut bytes = zeroize::Zeroizing::new([0; SECRET_BYTES]);
            call.service.records().draw(&mut *bytes);
            URL_SAFE_NO_PAD.encode(*bytes)
        }
        Some(Value::String(secret)) if (1..=255).contains(&secret.len()) => secret.clone(),
        Some(_) => return Err(Refusal::invalid("secret", "it must have 1 to 255 characters")),
    };
    let made_with = caller.application_credential.as_ref().map(|one| one.id.clone());
    let makers = rights::makers_up(call.service.records(), made_with.as_deref()).await?;
    if makers.ok_or(Refusal::Unauthorized)?.len() >= rights::CREDENTIALS_DEPTH_MAX {
        return Err(Refusal::Forbidden(format!(
            "A chain of application credentials, each created with the previous one, is limited to {}.",
            rights::CREDENTIALS_DEPTH_MAX
        )));
    }
    let access_rules = access_rules(&call, user, given.get("access_rules")).await?;
    let access_rules = rules_within(access_rules, caller.access_rules.as_deref())?;
    let unrestricted = match given.get("unrestricted") {
        None => false,
        Some(Value::Bool(unrestricted)) => *unrestricted,
        Some(_) => return Err(Refusal::invalid("unrestricted", "it is not of type 'boolean'")),
    };
    let mut row = ApplicationCredential {
        name: name.to_owned(),
        description: text(given, "description").map(str::to_owned),
        user: user.to_owned(),
        project: project.id.clone(),
        roles,
        unrestricted,
        end,
        access_rules,
        made_with,
        secret_hash: String::new(),
    };
    quota::check("application credentials", &own(&call, user).await?, &row)?;
    row.secret_hash = call.service.hash_secret(&secret).await?;
    let (records, id) = (call.service.records(), call.service.records().new_id());
    let duplicate = |_| {
        Refusal::Conflict(format!(
            "Conflict occurred attempting to store application_credential - Duplicate entry found with name {name}."
        ))
    };
    names::take(records, APPLICATION_CREDENTIALS, user, name, &id)
        .await
        .map_err(duplicate)?;
    records.insert(APPLICATION_CREDENTIALS, &id, &row).await?;
    for rule in row.access_rules.iter().flatten() {
        records.put(ACCESS_RULES, &format!("{user}/{}", rule.id), rule).await?;
    }
    let mut document = document(&call, &id, &row).await?;
    document["secret"] = json!(secret);
    Ok(Answer::created(json!({ "application_credential": document })))
}

pub(crate) async fn remove(call: Arc<Call>) -> Result<Answer, Refusal> {
    let (id, row) = allowed(&call).await?;
    call.refuse_delegated()?;
    call.deleting(&row.name);
    drop_all(&call, &[(id, row)]).await?;
    call.service.records().settle().await;
    Ok(Answer::nothing())
}

/// Removes all application credentials of some user or project.
pub(crate) async fn forget(call: &Call, unwanted: impl Fn(&ApplicationCredential) -> bool) -> Result<(), Refusal> {
    let doomed = call.service.records().select(APPLICATION_CREDENTIALS, unwanted).await?;
    if doomed.is_empty() {
        return Ok(());
    }
    drop_all(call, &doomed).await
}

/// Removes credentials with all that was made with them.
async fn drop_all(call: &Call, doomed: &[(String, ApplicationCredential)]) -> Result<(), Refusal> {
    let mut makers = doomed.iter().map(|(id, _)| id.clone()).collect();
    // Before them, so that nothing is left of a removal that ends half-way, and after them, for what was made meanwhile.
    drop_made_with(call, &mut makers).await?;
    for (id, row) in doomed {
        drop_alone(call, id, row).await?;
    }
    drop_made_with(call, &mut makers).await
}

async fn drop_alone(call: &Call, id: &str, row: &ApplicationCredential) -> Result<(), Refusal> {
    let records = call.service.records();
    records.remove(APPLICATION_CREDENTIALS, id).await?;
    Ok(names::give_back(records, APPLICATION_CREDENTIALS, &row.user, &row.name, id).await?)
}

/// Removes what some credentials made: S3 keys, trusts, and further credentials with all that those made, which become makers
/// too.
async fn drop_made_with(call: &Call, makers: &mut BTreeSet<String>) -> Result<(), Refusal> {
    let records = call.service.records();
    let has_maker = |row: &ApplicationCredential| row.made_with.is_some();
    let rows = records.select(APPLICATION_CREDENTIALS, has_maker).await?;
    let doomed = made_with(&rows, makers);
    let is_of_them = |maker: &Option<String>| maker.as_ref().is_some_and(|maker| makers.contains(maker));
    for (access, _) in access_keys::select(records, |_, key| is_of_them(&key.application_credential)).await? {
        access_keys::remove(records, &access).await?;
    }
    trusts::forget(call, |trust| is_of_them(&trust.made_with)).await?;
    for (id, row) in doomed.into_iter().rev() {
        drop_alone(call, id, row).await?;
    }
    Ok(())
}

/// The credentials that some made, and those that these made in turn; the makers come first, and are noted.
fn made_with<'a>(
    rows: &'a [(String, ApplicationCredential)],
    makers: &mut BTreeSet<String>,
) -> Vec<&'a (String, ApplicationCredential)> {
    let mut made = Vec::new();
    loop {
        let is_new = |(id, row): &&(String, ApplicationCredential)| {
            let by_them = row.made_with.as_ref().is_some_and(|maker| makers.contains(maker));
            by_them && !makers.contains(id)
        };
        let next: Vec<_> = rows.iter().filter(is_new).collect();
        if next.is_empty() {
            return made;
        }
        makers.extend(next.iter().map(|(id, _)| id.clone()));
        made.extend(next);
    }
}

/// Whether a list is left out: clients say that with an empty one as well.
fn says_nothing(given: &Value) -> bool {
    given.is_null() || given.as_array().is_some_and(Vec::is_empty)
}

/// The roles asked for, which must be among the token's; all of the token's without.
fn roles(given: Option<&Value>, had: &[RoleRef]) -> Result<Vec<String>, Refusal> {
    let Some(wanted) = given.filter(|given| !says_nothing(given)) else {
        return Ok(had.iter().map(|role| role.id.clone()).collect());
    };
    let wanted = wanted
        .as_array()
        .ok_or_else(|| Refusal::invalid("roles", "it is not of type 'array'"))?;
    let mut ids = Vec::new();
    for one in wanted {
        let (id, name) = (one["id"].as_str(), one["name"].as_str());
        let found = had
            .iter()
            .find(|role| Some(role.id.as_str()) == id || (id.is_none() && Some(role.name.as_str()) == name));
        match found {
            Some(role) => ids.push(role.id.clone()),
            None => {
                let wanted = id.or(name).unwrap_or_default();
                return Err(Refusal::BadRequest(format!(
                    "Invalid application credential: Could not find role assignment with role: {wanted}."
                )));
            }
        }
    }
    Ok(ids)
}

/// What is made with access rules has none but these; all of them when it names none.
fn rules_within(
    asked: Option<Vec<AccessRule>>,
    own: Option<&[AccessRule]>,
) -> Result<Option<Vec<AccessRule>>, Refusal> {
    let Some(own) = own else { return Ok(asked) };
    match asked {
        None => Ok(Some(own.to_vec())),
        Some(asked) if asked.iter().all(|rule| own.iter().any(|had| is_same(had, rule))) => Ok(Some(asked)),
        Some(_) => Err(Refusal::Forbidden(
            "An application credential can create others only with its own access rules.".into(),
        )),
    }
}

/// The rules asked for: those the user has already, by id or as they read, and new ones.
async fn access_rules(call: &Call, user: &str, given: Option<&Value>) -> Result<Option<Vec<AccessRule>>, Refusal> {
    let Some(given) = given.filter(|given| !says_nothing(given)) else {
        return Ok(None);
    };
    let wrong = |why: &str| Refusal::invalid("access_rules", why);
    let given = given.as_array().filter(|rules| rules.len() <= RULES_MAX);
    let given = given.ok_or_else(|| wrong("it must be a list of at most 100 rules"))?;
    let by_id: HashSet<&str> = given.iter().filter_map(|one| one["id"].as_str()).collect();
    let mut known = own_rules(call, user).await?;
    let mut rules: Vec<AccessRule> = Vec::new();
    for one in given {
        if let Some(id) = one["id"].as_str() {
            let found = known.iter().find(|rule| rule.id == id).cloned();
            rules.push(found.ok_or_else(|| Refusal::no_such("access_rule", id))?);
            continue;
        }
        let (Some(service), Some(method), Some(path)) =
            (one["service"].as_str(), one["method"].as_str(), one["path"].as_str())
        else {
            return Err(wrong("a rule must have service, method and path"));
        };
        if !METHODS.contains(&method)
            || !path.starts_with('/')
            || path.len() > 255
            || service.is_empty()
            || service.len() > 255
        {
            return Err(wrong(
                "a rule must have a service, an HTTP method and a path that begins with '/'",
            ));
        }
        let new = AccessRule {
            id: call.service.records().new_id(),
            service: service.to_owned(),
            method: method.to_owned(),
            path: path.to_owned(),
        };
        if let Some(found) = known.iter().find(|rule| is_same(rule, &new)) {
            rules.push(found.clone());
            continue;
        }
        if quota::check_count("access rules", known.len()).is_err() {
            let chosen = rules.iter().map(|rule| rule.id.as_str());
            let chosen = chosen.chain(by_id.iter().copied()).collect();
            drop_unused_rules(call, user, &mut known, chosen).await?;
            quota::check_count("access rules", known.len())?;
        }
        known.push(new.clone());
        rules.push(new);
    }
    Ok(Some(rules))
}

/// Whether two rules allow the same, whatever their ids.
fn is_same(a: &AccessRule, b: &AccessRule) -> bool {
    (&a.service, &a.method, &a.path) == (&b.service, &b.method, &b.path)
}

/// A user's rules. They outlive the credentials that they were made for.
async fn own_rules(call: &Call, user: &str) -> Result<Vec<AccessRule>, Refusal> {
    let prefix = format!("{user}/");
    let rows = call.service.records().list::<AccessRule>(ACCESS_RULES, &prefix).await?;
    Ok(rows.into_iter().map(|(_, rule)| rule).collect())
}

/// Removes those of the `known` rules that no credential names, nor the one being made, which has `chosen` some. They stay
/// listed until their room is needed.
async fn drop_unused_rules(
    call: &Call,
    user: &str,
    known: &mut Vec<AccessRule>,
    chosen: HashSet<&str>,
) -> Result<(), Refusal> {
    let credentials = own(call, user).await?;
    let named = credentials
        .iter()
        .flat_map(|(_, row)| row.access_rules.iter().flatten());
    let named: HashSet<&str> = named.map(|rule| rule.id.as_str()).collect();
    let is_used = |rule: &AccessRule| named.contains(rule.id.as_str()) || chosen.contains(rule.id.as_str());
    let (kept, unused): (Vec<_>, Vec<_>) = known.drain(..).partition(is_used);
    *known = kept;
    for rule in unused {
        let key = format!("{user}/{}", rule.id);
        call.service.records().remove(ACCESS_RULES, &key).await?;
    }
    Ok(())
}

/// Removes the access rules of a user who goes.
pub(crate) async fn forget_rules(call: &Call, user: &str) -> Result<(), Refusal> {
    for rule in own_rules(call, user).await? {
        let key = format!("{user}/{}", rule.id);
        call.service.records().remove(ACCESS_RULES, &key).await?;
    }
    Ok(())
}

async fn own(call: &Call, user: &str) -> Result<Vec<(String, ApplicationCredential)>, Refusal> {
    let is_own = |row: &ApplicationCredential| row.user == user;
    Ok(call.service.records().select(APPLICATION_CREDENTIALS, is_own).await?)
}

async fn allowed(call: &Call) -> Result<(String, ApplicationCredential), Refusal> {
    let (user, id) = (call.parameter("user_id"), call.parameter("application_credential_id"));
    call.allow(&Target::user(user))?;
    let found = call
        .service
        .records()
        .get::<ApplicationCredential>(APPLICATION_CREDENTIALS, id)
        .await?;
    let found = found.filter(|(_, row)| row.user == user);
    found
        .map(|(_, row)| (id.to_owned(), row))
        .ok_or_else(|| Refusal::no_such("Application Credential", id))
}

async fn document(call: &Call, id: &str, row: &ApplicationCredential) -> Result<Value, Refusal> {
    let roles = rights::named(call.service.records(), &row.roles.iter().cloned().collect()).await?;
    let mut shown = json!({
        "id": id, "name": row.name, "description": row.description, "project_id": row.project, "user_id": row.user,
        "roles": roles.iter().map(|role| json!({ "id": role.id, "name": role.name, "domain_id": null })).collect::<Vec<_>>(),
        "expires_at": row.end.us().map(|us| moment_of_us(us).trim_end_matches('Z').to_owned()),
        "unrestricted": row.unrestricted, "system": null,
        "links": { "self": format!("{}/v3/users/{}/application_credentials/{id}", call.base, row.user) },
    });
    if let Some(rules) = &row.access_rules {
        shown["access_rules"] = json!(rules);
    }
    Ok(shown)
}

pub(crate) async fn list_rules(call: Arc<Call>) -> Result<Answer, Refusal> {
    let user = call.parameter("user_id");
    call.allow(&Target::user(user))?;
    let rules = own_rules(&call, user).await?;
    Ok(listing_of(
        &call,
        "access_rules",
        rules.iter().map(|rule| rule_document(&call, user, rule)).collect(),
    ))
}

pub(crate) async fn show_rule(call: Arc<Call>) -> Result<Answer, Refusal> {
    let rule = rule(&call).await?;
    Ok(Answer::ok(
        json!({ "access_rule": rule_document(&call, call.parameter("user_id"), &rule) }),
    ))
}

pub(crate) async fn remove_rule(call: Arc<Call>) -> Result<Answer, Refusal> {
    let rule = rule(&call).await?;
    call.refuse_delegated()?;
    let user = call.parameter("user_id");
    let uses = |row: &ApplicationCredential| row.access_rules.iter().flatten().any(|one| one.id == rule.id);
    if own(&call, user).await?.iter().any(|(_, row)| uses(row)) {
        return Err(Refusal::Forbidden(
            "The access rule is used by an application credential.".into(),
        ));
    }
    call.service
        .records()
        .remove(ACCESS_RULES, &format!("{user}/{}", rule.id))
        .await?;
    Ok(Answer::nothing())
}

async fn rule(call: &Call) -> Result<AccessRule, Refusal> {
    let (user, id) = (call.parameter("user_id"), call.parameter("access_rule_id"));
    call.allow(&Target::user(user))?;
    let found = call
        .service
        .records()
        .get::<AccessRule>(ACCESS_RULES, &format!("{user}/{id}"))
        .await?;
    found
        .map(|(_, rule)| rule)
        .ok_or_else(|| Refusal::no_such("Access Rule", id))
}

fn rule_document(call: &Call, user: &str, rule: &AccessRule) -> Value {
    let mut shown: Document = Document::new();
    for (name, value) in [
        ("id", &rule.id),
        ("service", &rule.service),
        ("method", &rule.method),
        ("path", &rule.path),
    ] {
        shown.insert(name.into(), json!(value));
    }
    shown.insert(
        "links".into(),
        json!({ "self": format!("{}/v3/users/{user}/access_rules/{}", call.base, rule.id) }),
    );
    Value::Object(shown)
}
