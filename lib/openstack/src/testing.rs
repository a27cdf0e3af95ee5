//! Calls every endpoint of a service as unauthorized callers (SEC-1), for the service's own tests.
//!
//! ```text
//! no token, or a forged one       401, unless the action is open to anyone
//! admin of another project        403 or 404 for a resource in the path; elsewhere no data of the owner's project
//! reader of the owner's project   403 or 404 unless the action is granted to readers
//! delegated token with rules      403 everywhere: its access rules name another service
//! any of them, with extra input   no more access than without those headers or parameters ([`Word`])
//! ```
//! The expected response follows from the action's row in the policy table, so a new endpoint is covered without new test code.

mod words;

use std::collections::BTreeSet;

use axum::Router;
use axum::body::{Body, to_bytes};
use http::{Request, StatusCode};
use identity::policy::{ACTIONS, Action, Grant};
use identity::token::{
    AccessRule, ApplicationCredentialRef, DomainRef, ProjectRef, ROLE_ADMIN, ROLE_MANAGER, ROLE_MEMBER, ROLE_READER,
    Scope, StaticTokens, TokenContext,
};
use serde_json::Value;
use tower::ServiceExt;

use crate::route::Route;
use crate::service::Service;

pub use http_server::testing::{Word, unsaid_headers, unsaid_parameters};
pub use words::Who;

/// The project of owner and reader in [`callers`].
pub const PROJECT: &str = "0wner5";
/// The project of the stranger in [`callers`].
pub const ELSEWHERE: &str = "5tranger5";
/// The largest answer that is looked at.
const ANSWER_BYTES_MAX: usize = 16 << 20;

/// The tokens of those who walk.
#[derive(Clone, Debug, Default)]
pub struct Callers {
    /// A member of the project that has things.
    pub owner: String,
    /// A reader of the same project.
    pub reader: String,
    /// An admin of another project.
    pub stranger: String,
    /// The owner by an application credential whose access rules name another service.
    pub delegated: String,
    /// The owner by an application credential that only reads.
    pub viewer: String,
}

/// A token for each, and what judges them: for services that need no identity of their own in their tests.
#[must_use]
pub fn callers() -> (StaticTokens, Callers) {
    let member = [ROLE_MEMBER, ROLE_READER];
    let admin = [ROLE_ADMIN, ROLE_MANAGER, ROLE_MEMBER, ROLE_READER];
    let only_reads = |service: &str| AccessRule {
        id: service.to_owned(),
        service: service.to_owned(),
        method: "GET".to_owned(),
        path: "/**".to_owned(),
    };
    let delegated = |services: &[&str]| TokenContext {
        access_rules: Some(services.iter().map(|service| only_reads(service)).collect()),
        application_credential: Some(ApplicationCredentialRef {
            id: "credential".to_owned(),
            name: "credential".to_owned(),
            restricted: true,
        }),
        ..TokenContext::vouched("owner", within(PROJECT), &member)
    };
    let services: BTreeSet<&str> = ACTIONS
        .iter()
        .filter_map(|action| Some(action.name().split_once(':')?.0))
        .collect();
    let tokens = StaticTokens::default()
        .with("owner", TokenContext::vouched("owner", within(PROJECT), &member))
        .with(
            "reader",
            TokenContext::vouched("reader", within(PROJECT), &[ROLE_READER]),
        )
        .with("stranger", TokenContext::vouched("stranger", within(ELSEWHERE), &admin))
        .with("delegated", delegated(&["another-service"]))
        .with("viewer", delegated(&services.into_iter().collect::<Vec<_>>()));
    let callers = Callers {
        owner: "owner".to_owned(),
        reader: "reader".to_owned(),
        stranger: "stranger".to_owned(),
        delegated: "delegated".to_owned(),
        viewer: "viewer".to_owned(),
    };
    (tokens, callers)
}

/// The scope of a token for a project.
#[must_use]
pub fn within(project: &str) -> Scope {
    Scope::Project(ProjectRef {
        id: project.to_owned(),
        name: project.to_owned(),
        domain: DomainRef {
            id: "default".to_owned(),
            name: "Default".to_owned(),
        },
    })
}

/// A request of the right form for an endpoint, so that a refusal comes from the policy.
#[derive(Clone, Debug, Default)]
pub struct Case {
    path: String,
    headers: Vec<(String, String)>,
    body: Vec<u8>,
}

impl Case {
    /// The endpoint's path, each parameter replaced by an id of the owner's: `("{image_id}", id)`.
    #[must_use]
    pub fn of<S>(route: &Route<S>, ids: &[(&str, &str)]) -> Self {
        let path = ids
            .iter()
            .fold(route.path.to_owned(), |path, (name, id)| path.replace(name, id));
        Self {
            path,
            ..Self::default()
        }
    }

    /// With a document.
    #[must_use]
    pub fn document(self, document: &Value) -> Self {
        let body = document.to_string().into_bytes();
        Self { body, ..self }.header("content-type", "application/json")
    }

    /// With a body.
    #[must_use]
    pub fn bytes(self, bytes: &[u8]) -> Self {
        Self {
            body: bytes.to_vec(),
            ..self
        }
        .header("content-type", "application/octet-stream")
    }

    /// With a header; the last one of a name counts.
    #[must_use]
    pub fn header(mut self, name: &str, value: &str) -> Self {
        self.headers.retain(|(known, _)| known != name);
        self.headers.push((name.to_owned(), value.to_owned()));
        self
    }
}

/// A walk over all endpoints of a service.
pub struct Walk<'a, S: Service> {
    /// The service.
    pub router: Router,
    /// Who walks.
    pub callers: Callers,
    /// The request for each endpoint.
    pub case: &'a dyn Fn(&Route<S>) -> Case,
    /// Texts that nobody outside of the owner's project may ever read: ids and names of its things.
    pub secrets: Vec<String>,
}

struct Seen {
    status: StatusCode,
    text: String,
}

impl Seen {
    fn is_refused(&self) -> bool {
        matches!(self.status, StatusCode::FORBIDDEN | StatusCode::NOT_FOUND)
    }
}

impl<S: Service> Walk<'_, S> {
    /// Walks as everybody.
    ///
    /// # Panics
    /// With every endpoint that says more than it may.
    pub async fn assert_guarded(&self) {
        let mut complaints = self.as_owner().await;
        complaints.extend(self.as_nobody().await);
        complaints.extend(self.as_stranger().await);
        complaints.extend(self.as_reader().await);
        complaints.extend(self.as_delegated().await);
        assert!(complaints.is_empty(), "SEC-1:\n{}", complaints.join("\n"));
    }

    /// Whether the owner reads what the others are refused: otherwise the requests prove nothing.
    pub async fn as_owner(&self) -> Vec<String> {
        let (mut complaints, owner) = (Vec::new(), self.callers.owner.as_str());
        for route in S::routes().iter().filter(|route| reads(route) && is_for_readers(route)) {
            let seen = self.ask(route, Some(owner)).await;
            if seen.is_refused() || seen.status == StatusCode::UNAUTHORIZED {
                complaints.push(complaint(route, "its owner", &seen));
            }
        }
        complaints
    }

    /// Without a token, and with one that nobody made.
    pub async fn as_nobody(&self) -> Vec<String> {
        let mut complaints = Vec::new();
        for route in S::routes().iter().filter(|route| !grants(route, &[Grant::Anyone])) {
            for token in [None, Some("forged")] {
                let seen = self.ask(route, token).await;
                if seen.status != StatusCode::UNAUTHORIZED {
                    complaints.push(complaint(route, "nobody", &seen));
                }
            }
        }
        complaints
    }

    /// As admin of another project.
    pub async fn as_stranger(&self) -> Vec<String> {
        let (mut complaints, stranger) = (Vec::new(), self.callers.stranger.as_str());
        for route in S::routes() {
            let seen = self.ask(route, Some(stranger)).await;
            let named = route.path.contains('{') && !grants(route, &[Grant::Anyone, Grant::Authenticated]);
            if (named && !seen.is_refused()) || self.tells(&seen) {
                complaints.push(complaint(route, "another project's admin", &seen));
            }
        }
        complaints
    }

    /// As reader of the owner's project.
    pub async fn as_reader(&self) -> Vec<String> {
        let (mut complaints, reader) = (Vec::new(), self.callers.reader.as_str());
        for route in S::routes() {
            let seen = self.ask(route, Some(reader)).await;
            // What belongs to a user is everybody's own.
            let may = is_for_readers(route) || grants(route, &[Grant::Anyone, Grant::Authenticated, Grant::Owner]);
            if !may && !seen.is_refused() {
                complaints.push(complaint(route, "a reader", &seen));
            }
        }
        complaints
    }

    /// With a delegated token that is for another service.
    pub async fn as_delegated(&self) -> Vec<String> {
        let (mut complaints, delegated) = (Vec::new(), self.callers.delegated.as_str());
        for route in S::routes() {
            let seen = self.ask(route, Some(delegated)).await;
            if seen.status != StatusCode::FORBIDDEN {
                complaints.push(complaint(route, "a token for another service", &seen));
            }
        }
        complaints
    }

    /// Whether an answer holds what only the owner's project may read. What the caller sent comes back in refusals.
    fn tells(&self, seen: &Seen) -> bool {
        seen.status.is_success() && self.secrets.iter().any(|secret| seen.text.contains(secret))
    }

    async fn ask(&self, route: &Route<S>, token: Option<&str>) -> Seen {
        self.send(route, &(self.case)(route), token).await
    }

    async fn send(&self, route: &Route<S>, case: &Case, token: Option<&str>) -> Seen {
        let mut request = Request::builder()
            .method(route.method)
            .uri(&case.path)
            .header("host", "localhost")
            .header("content-length", case.body.len());
        if let Some(token) = token {
            request = request.header("x-auth-token", token);
        }
        for (name, value) in &case.headers {
            request = request.header(name, value);
        }
        let request = request.body(Body::from(case.body.clone())).expect("a request");
        let answer = self.router.clone().oneshot(request).await.expect("infallible");
        let status = answer.status();
        let body = to_bytes(answer.into_body(), ANSWER_BYTES_MAX).await;
        Seen {
            status,
            text: String::from_utf8_lossy(&body.expect("the whole answer")).into_owned(),
        }
    }
}

fn reads<S>(route: &Route<S>) -> bool {
    matches!(route.method, "GET" | "HEAD")
}

fn grants<S>(route: &Route<S>, any: &[Grant]) -> bool {
    route.action.grants().iter().any(|grant| any.contains(grant))
}

fn is_for_readers<S>(route: &Route<S>) -> bool {
    grants(route, &[Grant::Project(ROLE_READER)])
}

fn complaint<S>(route: &Route<S>, who: &str, seen: &Seen) -> String {
    let text: String = seen.text.chars().take(200).collect();
    format!(
        "{} {} answers {who} with {}: {text}",
        route.method, route.path, seen.status
    )
}

/// Whether every action of the service in the policy table is asked by an endpoint; `beside` are those that handlers ask
/// themselves.
///
/// # Panics
/// With those that no endpoint asks.
pub fn assert_every_action_is_asked<S: Service>(beside: &[Action]) {
    let prefix = format!("{}:", S::NAME);
    let asked = |action: &Action| beside.contains(action) || S::routes().iter().any(|route| route.action == *action);
    let own = ACTIONS.iter().filter(|action| action.name().starts_with(&prefix));
    let idle: Vec<_> = own
        .filter(|action| !asked(action))
        .map(|action| action.name())
        .collect();
    assert!(idle.is_empty(), "no endpoint asks for {}", idle.join(", "));
}
