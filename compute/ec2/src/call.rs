//! One request on its way through an action, and its authorization.
//!
//! A key of a Keystone user has that user's roles in the key's project, and no administrator's rights beyond it. Any other
//! caller acts as a member of the project, as far as its IAM policies allow.

use std::collections::BTreeSet;
use std::sync::Arc;

use access_policy::{Context, Controls, Key, Resource, Value, equal_ignoring_case};
use compute::ClientToken;
use iam::Principal;
use iam::query::Request;
use identity::policy::{Target, allowed};
use identity::token::{DomainRef, ProjectRef, ROLE_MEMBER, ROLE_READER, Scope, TokenContext};
use parking_lot::Mutex;
use uuid::Uuid;

use crate::actions::Action;
use crate::error::{Error, Result};
use crate::kind::{Kind, Names};
use crate::query::{Item, Params, VERSION};
use crate::service::Ec2;
use crate::tags::Tags;

const TOKEN_BYTES_MAX: usize = 64;
/// The resources that one line of the audit log names.
const AUDITED_MAX: usize = 100;

pub(crate) struct Call<'a> {
    pub(crate) ec2: &'a Ec2,
    pub(crate) request: &'a Request<'a>,
    pub(crate) action: &'static Action,
    pub(crate) params: Params,
    /// Who the services see.
    pub(crate) caller: Arc<TokenContext>,
    pub(crate) project: &'a str,
    /// The project's number.
    pub(crate) account: String,
    pub(crate) compute: compute::Client,
    principal: &'a Principal,
    pub(crate) is_dry_run: bool,
    notes: Mutex<Notes>,
}

#[derive(Default)]
pub(crate) struct Notes {
    is_authorized: bool,
    pub(crate) has_proceeded: bool,
    /// The ARNs that the request named, and the ids that it created.
    pub(crate) resources: Vec<String>,
    pub(crate) created: Vec<String>,
}

/// What a policy's conditions can ask about one resource.
#[derive(Clone, Copy, Default)]
pub(crate) struct Facts<'a> {
    pub(crate) resource_tags: Option<&'a Tags>,
    pub(crate) request_tags: Option<&'a Tags>,
    /// The keys of all tags that the request sets or removes.
    pub(crate) tag_keys: Option<&'a BTreeSet<String>>,
    /// The owner, if that can be another account.
    pub(crate) owner: Option<&'a str>,
    pub(crate) instance_type: Option<&'a str>,
    pub(crate) create_action: Option<&'a str>,
    /// Whether a new interface gets a public address.
    pub(crate) has_public_ip: Option<bool>,
}

/// Callers that are no Keystone user share the project's id as their user id, and so its key pairs.
fn caller(principal: &Principal, access_key: Option<&str>) -> TokenContext {
    let Some(token) = &principal.token else {
        let project = ProjectRef {
            id: principal.project.clone(),
            name: principal.display_name.clone(),
            domain: DomainRef {
                id: String::new(),
                name: String::new(),
            },
        };
        return TokenContext::vouched(&principal.project, Scope::Project(project), &[ROLE_MEMBER, ROLE_READER]);
    };
    let mut caller = TokenContext::clone(token);
    caller.admin_project = false;
    // An operator's key for a project has no user who could have logged in.
    if caller.methods.is_empty() && access_key.is_some() {
        caller.user.id.clone_from(&principal.project);
    }
    caller
}

impl<'a> Call<'a> {
    /// Checks the roles that the action needs.
    pub(crate) fn new(ec2: &'a Ec2, request: &'a Request<'a>, action: &'static Action) -> Result<Self> {
        let unsigned =
            || Error::new("AuthFailure", "The request must be signed with Signature Version 4.").with_status(401);
        let principal = request.principal.as_deref().ok_or_else(unsigned)?;
        let caller = Arc::new(caller(principal, request.access_key));
        let params = Params::new(&request.parameters)?;
        params.raw("Action");
        if params.text("Version").is_some_and(|version| version != VERSION) {
            return Err(Error::new(
                "NoSuchVersion",
                format!("Halo supports only version {VERSION} of the API."),
            ));
        }
        let call = Self {
            compute: compute::Client::new(
                ec2.services.compute.clone(),
                caller.clone(),
                request.request_id.to_owned(),
            ),
            is_dry_run: params.flag("DryRun")? == Some(true),
            project: &principal.project,
            account: principal.account.to_string(),
            notes: Mutex::default(),
            ec2,
            request,
            action,
            params,
            caller,
            principal,
        };
        call.require_role(action.right)?;
        Ok(call)
    }

    pub(crate) fn require_role(&self, right: openstack::Action) -> Result {
        let target = Target {
            user: Some(&self.caller.user.id),
            ..Target::project(self.project)
        };
        if self.caller.access_rules.is_none() && allowed(right, Some(&self.caller), &target) {
            return Ok(());
        }
        let action = self.action.name;
        Err(Error::unauthorized(format!(
            "You are not authorized to perform {action}. It needs the role reader to look, and member to change."
        )))
    }

    pub(crate) fn now_ms(&self) -> u64 {
        self.ec2.services.clock.now_ms()
    }

    pub(crate) fn new_id(&self) -> Uuid {
        uuid::Builder::from_random_bytes(self.ec2.services.rng.u128().to_le_bytes()).into_uuid()
    }

    /// The account number of any project.
    pub(crate) async fn account_of(&self, project: &str) -> Result<String> {
        if project == self.project {
            return Ok(self.account.clone());
        }
        let number = self.ec2.services.iam.account_of(project).await;
        Ok(number.map_err(openstack::Refusal::from)?.to_string())
    }

    pub(crate) fn arn(&self, names: &Names, id: &str) -> String {
        let account = if matches!(names.kind, "image" | "snapshot") {
            ""
        } else {
            &self.account
        };
        format!("arn:aws:ec2:{}:{account}:{}/{id}", self.ec2.services.region, names.kind)
    }

    /// Whether the caller's policies allow an action, if it has policies.
    pub(crate) fn may(&self, action: &str, arn: &str, facts: Facts<'_>) -> bool {
        let request = access_policy::Request {
            requester: self.principal.requester(),
            action: access_policy::Action::Other(action),
            resource: Resource::Arn(arn),
            context: &Conditions { call: self, facts },
        };
        let controls = Controls::owned_by(self.principal.identity.account());
        self.principal.token.is_some() || access_policy::authorize(&request, &controls).is_allowed()
    }

    fn require(&self, action: &str, arn: String, facts: Facts<'_>) -> Result {
        let is_allowed = self.may(action, &arn, facts);
        let mut notes = self.notes.lock();
        notes.is_authorized |= is_allowed;
        if notes.resources.len() < AUDITED_MAX && !notes.resources.contains(&arn) {
            notes.resources.push(arn.clone());
        }
        if is_allowed {
            return Ok(());
        }
        let user = self.principal.caller_arn();
        Err(Error::unauthorized(format!(
            "User: {user} is not authorized to perform: {action} on resource: {arn:.400}."
        )))
    }

    pub(crate) fn authorize_list(&self) -> Result {
        self.require(self.action.name, "*".into(), Facts::default())
    }

    pub(crate) fn authorize(&self, names: &Names, id: &str, facts: Facts<'_>) -> Result {
        self.require(self.action.name, self.arn(names, id), facts)
    }

    /// Authorizes the creation of a resource with tags. `id` is `*` unless the request chooses it.
    pub(crate) fn authorize_new(&self, names: &Names, id: &str, tags: &Tags, facts: Facts<'_>) -> Result {
        let facts = Facts {
            request_tags: Some(tags),
            tag_keys: Some(&tags.keys().cloned().collect()),
            ..facts
        };
        self.authorize(names, id, facts)?;
        let create_action = Some(self.action.short_name());
        match tags.is_empty() {
            true => Ok(()),
            false => self.require("ec2:CreateTags", self.arn(names, id), Facts { create_action, ..facts }),
        }
    }

    /// Authorizes the action on a resource first, so that only an authorized caller learns whether it exists.
    pub(crate) fn found<T>(&self, names: &Names, id: &str, found: Option<T>, tags: impl Fn(&T) -> Tags) -> Result<T> {
        let facts = Facts {
            resource_tags: Some(&found.as_ref().map(tags).unwrap_or_default()),
            ..Facts::default()
        };
        self.authorize(names, id, facts)?;
        found.ok_or_else(|| names.missing(id))
    }

    /// Looks up and authorizes a resource of any kind.
    pub(crate) async fn resource(&self, kind: &dyn Kind, id: Uuid) -> Result<Item> {
        let item = kind.find(self, &[id]).await?.pop();
        let (names, document) = (kind.names(), item.as_ref().map(|item| &item.document));
        let facts = Facts {
            resource_tags: item.as_ref().map(|item| &item.tags),
            owner: document.and_then(|shown| shown["imageOwnerId"].as_str().or(shown["ownerId"].as_str())),
            ..Facts::default()
        };
        self.authorize(names, &names.id(id), facts)?;
        item.ok_or_else(|| names.missing(&names.id(id)))
    }

    /// Ends the checks of a request. Nothing may change before it.
    pub(crate) fn proceed(&self) -> Result {
        self.params.finish()?;
        let mut notes = self.notes.lock();
        if !notes.is_authorized {
            return Err(openstack::Refusal::internal("an EC2 action authorized no resource").into());
        }
        if self.is_dry_run {
            let message = "Request would have succeeded, but DryRun flag is set.";
            return Err(Error::new("DryRunOperation", message).with_status(412));
        }
        notes.has_proceeded = true;
        Ok(())
    }

    /// Names a new resource in the audit log, and returns its id.
    pub(crate) fn created(&self, names: &Names, id: Uuid) -> String {
        let (id, mut notes) = (names.id(id), self.notes.lock());
        if notes.created.len() < AUDITED_MAX {
            notes.created.push(id.clone());
        }
        id
    }

    pub(crate) fn into_notes(self) -> Notes {
        self.notes.into_inner()
    }

    /// The request's `ClientToken`, with a digest of its other parameters.
    pub(crate) fn client_token(&self) -> Result<Option<ClientToken>> {
        let Some(text) = self.params.text("ClientToken") else {
            return Ok(None);
        };
        if text.len() > TOKEN_BYTES_MAX || !text.is_ascii() {
            return Err(Error::invalid(format!(
                "ClientToken may have {TOKEN_BYTES_MAX} ASCII characters."
            )));
        }
        let parameters = self.request.parameters.iter();
        let parameters: BTreeSet<_> = parameters
            .filter(|(name, _)| name != "DryRun" && name != "Version")
            .collect();
        let digest = crate::kind::derived_id(&serde_json::json!(parameters).to_string())
            .simple()
            .to_string();
        Ok(Some(ClientToken { text, digest }))
    }
}

/// Refuses a token whose first request had the parameters of `digest`, if this one has others.
pub(crate) fn check_repeat(token: &ClientToken, digest: Option<&str>) -> Result {
    if digest == Some(&token.digest) {
        return Ok(());
    }
    let message = "An earlier request had this ClientToken and other parameters. Use a new token.";
    Err(Error::new("IdempotentParameterMismatch", message))
}

struct Conditions<'a> {
    call: &'a Call<'a>,
    facts: Facts<'a>,
}

impl Context for Conditions<'_> {
    fn get(&self, key: Key<'_>) -> Option<Value<'_>> {
        match key {
            Key::RequestTag(name) => tag(self.facts.request_tags?, name),
            Key::ResourceTag(name) => tag(self.facts.resource_tags?, name),
            Key::TagKeys => Some(Value::List(self.facts.tag_keys?.iter().map(Into::into).collect())),
            Key::ResourceAccount => self.facts.owner.map(Value::from),
            Key::InstanceType => self.facts.instance_type.map(Value::from),
            Key::CreateAction => self.facts.create_action.map(Value::from),
            Key::AssociatePublicIpAddress => self.facts.has_public_ip.map(Value::Bool),
            _ => self.call.request.context.get(key),
        }
    }
}

/// Conditions ignore the case of a tag's key, and OpenStack does not, so several tags can match.
fn tag<'a>(tags: &'a Tags, name: &str) -> Option<Value<'a>> {
    let matching = tags.iter().filter(|(key, _)| equal_ignoring_case(key, name));
    let mut values: Vec<_> = matching.map(|(_, value)| value.into()).collect();
    match values.len() {
        0 | 1 => values.pop().map(Value::Text),
        _ => Some(Value::List(values)),
    }
}
