//! One statement of a policy.

use super::actions::Actions;
use super::condition::Condition;
use super::json::{self, Elements};
use super::pattern::ArnPattern;
use super::principal::Principals;
use super::{Json, Naming, Parsed, Parser, PolicyKind};
use crate::request::Evaluation;
use crate::{Account, Action, Request, Requester, Resource, S3Action};

/// What a statement does to the requests that it matches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Allows them, unless another statement denies them.
    Allow,
    /// Denies them.
    Deny,
}

/// A parsed statement.
#[derive(Clone, Debug)]
pub struct Statement {
    index: usize,
    sid: Option<Box<str>>,
    effect: Effect,
    /// `None` in identity policies.
    pub(super) principals: Option<Principals>,
    actions: Actions,
    resources: Box<[ArnPattern]>,
    is_not_resource: bool,
    conditions: Box<[Condition]>,
    source: Box<str>,
}

impl Statement {
    pub(super) fn parse(index: usize, source: &Json, parser: &mut Parser) -> Parsed<Self> {
        let mut known = vec!["Sid", "Effect", "Action", "NotAction", "Condition"];
        match parser.kind {
            PolicyKind::Identity => known.extend(["Resource", "NotResource"]),
            PolicyKind::Bucket => known.extend(["Resource", "NotResource", "Principal", "NotPrincipal"]),
            PolicyKind::Trust => known.push("Principal"),
        }
        let elements = Elements::of(source, "a statement", &known)?;
        let effect = match elements.text("Effect")? {
            Some("Allow") => Effect::Allow,
            Some("Deny") => Effect::Deny,
            _ => return Err("Effect must be Allow or Deny".into()),
        };
        let (resources, is_not_resource) = match parser.kind {
            PolicyKind::Trust => (&Json::from("*"), false),
            _ => elements.negatable("Resource")?,
        };
        let resources = json::texts(resources, "Resource")?.into_iter();
        let sid = elements.text("Sid")?.filter(|sid| !sid.is_empty()).map(Box::from);
        let principals = match parser.kind {
            PolicyKind::Identity => None,
            kind => Some(Principals::parse(&elements, effect, kind)?),
        };
        let actions = Actions::parse(&elements, parser)?;
        parser.is_foreign = actions.are_foreign;
        Ok(Self {
            index,
            sid,
            effect,
            principals,
            actions,
            resources: resources
                .map(|text| ArnPattern::resource(text, parser))
                .collect::<Parsed<_>>()?,
            is_not_resource,
            conditions: match elements.get("Condition") {
                Some(block) => Condition::parse_block(block, parser)?,
                None => Box::default(),
            },
            source: source.to_string().as_str().into(),
        })
    }

    /// Its position in the policy, from 0.
    pub fn index(&self) -> usize {
        self.index
    }

    /// Its Sid, unless that is missing or empty.
    pub fn sid(&self) -> Option<&str> {
        self.sid.as_deref()
    }

    /// Allow or Deny.
    pub fn effect(&self) -> Effect {
        self.effect
    }

    /// Whether its Action or NotAction matches.
    pub fn covers(&self, action: Action<'_>) -> bool {
        self.actions.contains(action)
    }

    /// The statement as its author wrote it.
    pub fn to_json(&self) -> Json {
        serde_json::from_str(&self.source).unwrap_or_default()
    }

    /// How it names the requester, if all its elements match.
    pub(super) fn applies(&self, request: &Evaluation<'_>) -> Option<Naming> {
        if !self.covers(request.action) {
            return None;
        }
        let naming = match &self.principals {
            Some(principals) => principals.naming(request.requester, self.effect)?,
            None => Naming::Direct,
        };
        let is_listed = self
            .resources
            .iter()
            .any(|arn| arn.matches(|| request.resource(), request));
        let applies =
            is_listed != self.is_not_resource && self.conditions.iter().all(|condition| condition.holds(request));
        applies.then_some(naming)
    }

    /// See [`may_except`](crate::may_except).
    pub(crate) fn may_except(&self, request: &Evaluation<'_>, bucket: &str) -> bool {
        let is_named = |principals: &Principals| principals.naming(request.requester, self.effect).is_some();
        self.covers(request.action)
            && self.principals.as_ref().is_none_or(is_named)
            && (self.is_not_resource || self.resources.iter().any(|arn| arn.can_match_in(bucket)))
            && self
                .conditions
                .iter()
                .all(|condition| condition.is_about_object() || condition.holds(request))
            && (self.effect == Effect::Deny
                || self.is_not_resource
                || self.conditions.iter().any(Condition::is_about_object))
    }

    /// See [`Policy::may_hide`](super::Policy::may_hide).
    pub(super) fn may_hide(&self, bucket: &str, key: &str, readable: Option<&str>) -> bool {
        let is_for_all = self.principals.as_ref().is_some_and(Principals::is_everybody)
            && self.conditions.iter().all(Condition::is_about_transport);
        let has_variables = self.source.contains("${");
        if self.effect == Effect::Allow || !self.covers(S3Action::GetObject.into()) || (is_for_all && !has_variables) {
            return false;
        }
        let names = |key| {
            let request = Request {
                requester: Requester::Anonymous,
                action: S3Action::GetObject.into(),
                resource: Resource::Object { bucket, key },
                context: &(),
            };
            let request = Evaluation::new(&request, Account { id: "", number: None });
            self.resources
                .iter()
                .any(|arn| arn.matches(|| request.resource(), &request))
                != self.is_not_resource
        };
        let is_ruled_out = readable.is_some_and(names) && !self.conditions.iter().any(Condition::is_about_object);
        has_variables || (names(key) && !is_ruled_out)
    }

    pub(super) fn is_public(&self) -> bool {
        self.effect == Effect::Allow
            && self.principals.as_ref().is_some_and(Principals::has_wildcard)
            && !self.conditions.iter().any(Condition::excludes_the_public)
    }

    /// Whether it is a Deny of object actions on a bucket's ARN, or the reverse. AWS also refuses such an Allow, but that
    /// is harmless, and Ceph accepts it.
    pub(super) fn denies_nothing(&self) -> bool {
        let fits = |&action: &S3Action| self.covers(action.into()) && self.resources.iter().any(|arn| arn.fits(action));
        self.effect == Effect::Deny && !self.is_not_resource && !S3Action::ALL.iter().any(fits)
    }

    pub(super) fn is_about(&self, bucket: &str) -> bool {
        self.resources.iter().all(|arn| arn.can_match_in(bucket))
    }
}
