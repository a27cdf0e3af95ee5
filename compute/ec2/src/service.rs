//! Routes a request to its action, and wraps the result.

use std::sync::Arc;

use clock::{Rng, WallClock};
use compute::Compute;
use glance::Images;
use iam::Iam;
use iam::query::{QueryApi, Request, Response, ec2_error_document};
use openstack::Refusal;
use volume::Volumes;

use crate::actions::ACTIONS;
use crate::call::{Call, Notes};
use crate::error::Error;
use crate::query::xml;

/// What the API translates to.
pub struct Services {
    /// Servers, key pairs, flavors and networks.
    pub compute: Arc<Compute>,
    /// Volumes and snapshots.
    pub volumes: Arc<Volumes>,
    /// Images.
    pub images: Arc<Images>,
    /// The account numbers of other projects.
    pub iam: Arc<Iam>,
    /// The time.
    pub clock: Arc<dyn WallClock>,
    /// New ids.
    pub rng: Arc<dyn Rng>,
    /// The only region.
    pub region: String,
    /// The URL that clients use; from the request without.
    pub public_url: Option<String>,
}

/// The EC2 API. Several processes may have one each.
pub struct Ec2 {
    pub(crate) services: Services,
}

impl Ec2 {
    /// The API over a process's services.
    #[must_use]
    pub fn new(services: Services) -> Self {
        Self { services }
    }
}

#[async_trait::async_trait]
impl QueryApi for Ec2 {
    async fn handle(&self, request: Request<'_>) -> Response {
        let name = request
            .parameters
            .iter()
            .find(|(name, _)| name == "Action")
            .map(|(_, name)| name);
        let action = name.and_then(|name| ACTIONS.iter().find(|action| action.short_name() == name));
        let call = match (action, name) {
            (Some(action), _) => Call::new(self, &request, action),
            (None, Some(name)) => Err(Error::new(
                "InvalidAction",
                format!("Halo does not support the action {name:.64}. Its manual lists the actions in docs/ec2.md."),
            )),
            (None, None) => Err(Error::new("MissingAction", "The request has no Action parameter.")),
        };
        let (result, notes) = match call {
            Ok(call) => {
                let document = (call.action.run)(&call).await;
                let (name, notes) = (call.action.short_name(), call.into_notes());
                let result = document.and_then(|document| match notes.has_proceeded {
                    true => Ok(xml::response(name, request.request_id, &document)),
                    false => Err(Refusal::internal(format!("{name} skipped its checks")).into()),
                });
                (result, notes)
            }
            Err(error) => (Err(error), Notes::default()),
        };
        let (status, error, body) = match result {
            Ok(body) => (200, None, body),
            Err(error) => (
                error.status,
                Some(error.code),
                ec2_error_document(error.code, &error.message, request.request_id),
            ),
        };
        let mut resources = notes.resources.into_iter();
        let resource = resources.next();
        let details = [("also", resources.collect()), ("created", notes.created)].into_iter();
        Response {
            status,
            body,
            action: action.map_or("Unknown", |action| action.name),
            error,
            resource,
            details: details
                .filter(|(_, list)| !list.is_empty())
                .map(|(name, list)| (name, list.join(" ")))
                .collect(),
        }
    }
}
