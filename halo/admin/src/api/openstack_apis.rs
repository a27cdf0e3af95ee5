//! In-process requests to the OpenStack APIs. They are checked like an administrator's requests.

use std::sync::Arc;

use identity::token::{DomainRef, ProjectRef, ROLE_ADMIN, ROLE_MEMBER, ROLE_READER, Scope, TokenContext};
use openstack::{Local, LocalRequest, Refusal, Service};
use serde_json::Value;

use super::AdminParts;

pub(super) struct Apis<'a> {
    parts: &'a AdminParts,
    caller: Arc<TokenContext>,
}

impl<'a> Apis<'a> {
    /// What it creates belongs to `project`.
    pub(super) fn new(parts: &'a AdminParts, project: Option<&str>) -> Self {
        let domain = DomainRef {
            id: identity::DEFAULT_DOMAIN.to_owned(),
            name: identity::DEFAULT_DOMAIN.to_owned(),
        };
        let scope = project.map_or(Scope::System, |id| {
            let (id, name) = (id.to_owned(), id.to_owned());
            Scope::Project(ProjectRef { id, name, domain })
        });
        let caller = Arc::new(TokenContext {
            admin_project: project.is_some(),
            ..TokenContext::vouched("operator", scope, &[ROLE_ADMIN, ROLE_MEMBER, ROLE_READER])
        });
        Self { parts, caller }
    }

    /// The version in the route's path selects the service.
    pub(super) async fn send(&self, request: LocalRequest<'_>) -> Result<Value, Refusal> {
        let (Some(compute), Some(volumes)) = (&self.parts.compute, &self.parts.volumes) else {
            return Err(Refusal::Unavailable);
        };
        let request_id = format!("req-{}", uuid::Uuid::from_u128(self.parts.rng.u128()));
        match request.route.split('/').nth(1) {
            Some("v2") => {
                compute
                    .service
                    .images()
                    .send(self.caller.clone(), &request_id, request)
                    .await
            }
            Some("v2.0") => self.to(compute.service.networking(), request_id, request).await,
            Some("v3") => self.to(&volumes.service, request_id, request).await,
            _ => self.to(&compute.service, request_id, request).await,
        }
    }

    async fn to<S: Service>(
        &self,
        service: &Arc<S>,
        request_id: String,
        request: LocalRequest<'_>,
    ) -> Result<Value, Refusal> {
        let local = Local {
            service: service.clone(),
            caller: self.caller.clone(),
            request_id,
            headers: &[("openstack-api-version", "compute 2.96, volume 3.18")],
        };
        local.send(request).await
    }

    /// A request about one resource, or without an id about none.
    pub(super) async fn call(&self, route: &str, id: Option<&str>, body: Value) -> Result<Value, Refusal> {
        let parameters: Vec<_> = id.into_iter().map(str::to_owned).collect();
        let request = LocalRequest {
            route,
            parameters: &parameters,
            body,
            ..LocalRequest::default()
        };
        self.send(request).await
    }

    pub(super) async fn list(
        &self,
        path: &str,
        query: impl IntoIterator<Item = (&str, &str)>,
    ) -> Result<Value, Refusal> {
        let query = query
            .into_iter()
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .collect();
        let route = &format!("GET {path}");
        self.send(LocalRequest {
            route,
            query,
            ..LocalRequest::default()
        })
        .await
    }
}
