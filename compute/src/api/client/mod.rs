//! The interface that the EC2 API uses: Nova's handlers with the caller's permissions, plus the few values that Nova has no field
//! for.

mod instance;
mod key_pairs;
mod launch;

use std::sync::Arc;

use identity::token::TokenContext;
use network::Networking;
use openstack::{Local, LocalRequest, Refusal, Target};
use serde_json::{Value, json};
use uuid::Uuid;

pub use self::instance::{Disk, Instance, Phase};
pub use self::key_pairs::KeyPair;
pub use self::launch::{Launch, Prepared, VolumeLabels};
use super::servers::{origin, visible};
use super::{Call, actions, check};
use crate::Compute;
use crate::rows::{Ec2Settings, Server, names};
use crate::servers::{Choice, Period, Within};

/// How long a deleted server is still shown.
const TERMINATED_SHOWN_MS: u64 = 3_600_000;

/// The compute service as one caller sees it in their project. Every method fails as the Compute API would.
pub struct Client {
    local: Local<Compute>,
}

/// A project's servers, with those deleted since a time.
struct Recent<'a> {
    project: &'a str,
    deleted_since: u64,
}

impl Choice for Recent<'_> {
    fn nothing(&self) -> bool {
        false
    }

    fn within(&self) -> Within<'_> {
        Within::Project(self.project)
    }

    fn takes(&self, server: &Server) -> bool {
        server.project == self.project && server.deleted_ms.is_none_or(|ms| ms >= self.deleted_since)
    }

    fn period(&self) -> Period {
        Period {
            live_updated_since: Some(0),
            deleted_since: Some(self.deleted_since),
            created_until: None,
        }
    }
}

impl Compute {
    /// The network service over the same records.
    #[must_use]
    pub fn networking(&self) -> &Arc<Networking> {
        &self.network
    }

    /// The image service.
    #[must_use]
    pub fn images(&self) -> &dyn crate::image::ImageCatalog {
        self.images.as_ref()
    }
}

impl Client {
    /// A client for one request.
    #[must_use]
    pub fn new(service: Arc<Compute>, caller: Arc<TokenContext>, request_id: String) -> Self {
        let local = Local {
            service,
            caller,
            request_id,
            headers: &[("openstack-api-version", "compute 2.96")],
        };
        Self { local }
    }

    /// Sends a request of the Compute API.
    pub async fn send(&self, route: &str, parameters: &[Uuid], body: Value) -> Result<Value, Refusal> {
        let parameters: Vec<_> = parameters.iter().map(Uuid::to_string).collect();
        self.local.send(request(route, &parameters, body)).await
    }

    /// Whether a server can have this name.
    #[must_use]
    pub fn is_name(text: &str) -> bool {
        check::name("name", &text.into()).is_ok()
    }

    /// A call that is authorized for the caller's project.
    fn call(&self, route: &str, body: Value) -> Result<Call, Refusal> {
        let call = self.local.call(request(route, &[], body))?;
        call.allow(&Target::project(&call.project()?.id))?;
        Ok(call)
    }

    /// A call that is authorized to change a server.
    async fn change(&self, id: Uuid) -> Result<(Call, Server), Refusal> {
        let parameters = [id.to_string()];
        let call = self
            .local
            .call(request("PUT /v2.1/servers/{server_id}", &parameters, Value::Null))?;
        let server = visible(&call).await?.row;
        Ok((call, server))
    }

    fn instance(&self, server: Server) -> Instance {
        let host = server.placement.as_ref().map(|placement| &placement.host);
        let is_host_up = host.is_some_and(|host| self.local.service.contacts.lives(host));
        Instance::of(server, is_host_up)
    }

    fn recent<'a>(&self, call: &'a Call) -> Result<Recent<'a>, Refusal> {
        Ok(Recent {
            project: &call.project()?.id,
            deleted_since: call.service.ledger.now_ms().saturating_sub(TERMINATED_SHOWN_MS),
        })
    }

    /// Those of these servers that the project has, or had within the last hour, in the same order.
    pub async fn find(&self, ids: &[Uuid]) -> Result<Vec<Instance>, Refusal> {
        let call = self.call("GET /v2.1/servers", Value::Null)?;
        let (recent, servers) = (self.recent(&call)?, call.service.all_live_or_deleted(ids).await?);
        Ok(servers
            .into_iter()
            .filter(|server| recent.takes(server))
            .map(|server| self.instance(server))
            .collect())
    }

    /// A page of the same servers, newest first, and the marker of the next page.
    pub async fn list(&self, marker: Option<&str>, limit: usize) -> Result<(Vec<Instance>, Option<Uuid>), Refusal> {
        let call = self.call("GET /v2.1/servers", Value::Null)?;
        let found = call.service.list(&self.recent(&call)?, marker, limit).await?;
        Ok((
            found.servers.into_iter().map(|server| self.instance(server)).collect(),
            found.next,
        ))
    }

    /// A server's user data in Base64. It often has secrets, so it takes the right to change the server.
    pub async fn user_data(&self, id: Uuid) -> Result<Option<String>, Refusal> {
        let (call, _) = self.change(id).await?;
        let data = call.service.ledger.record(&names::data(id)).await?;
        Ok(data.map(|data| String::from_utf8_lossy(&data.value).split_ascii_whitespace().collect()))
    }

    /// Changes a server's name and settings together. As in Nova, a lock does not cover the name and tags.
    pub async fn edit(
        &self,
        id: Uuid,
        edit: impl Fn(&mut String, &mut Ec2Settings) -> Result<(), Refusal> + Sync,
    ) -> Result<(), Refusal> {
        let (call, server) = self.change(id).await?;
        call.service.require_upgraded().await?;
        let strict = origin(&call, &server.project)?;
        let lenient = crate::servers::Origin {
            overrides_lock: true,
            ..strict.clone()
        };
        let change = |before: &Server| {
            let mut after = before.clone();
            edit(&mut after.name, &mut after.ec2)?;
            check::name("name", &json!(after.name))?;
            if after.ec2.is_protected != before.ec2.is_protected {
                strict.check_lock(before)?;
            }
            Ok(after)
        };
        call.service.update_server(id, &lenient, None, change).await.map(drop)
    }

    /// Begins a resize of a stopped server that needs no confirmation.
    pub async fn resize(&self, id: Uuid, flavor: &str) -> Result<(), Refusal> {
        let (call, server) = self.change(id).await?;
        let confirm = |server: &mut Server| server.resize.iter_mut().for_each(|resize| resize.is_final = true);
        actions::resize::begin(&call, &server, flavor, confirm).await
    }
}

fn request<'a>(route: &'a str, parameters: &'a [String], body: Value) -> LocalRequest<'a> {
    LocalRequest {
        route,
        parameters,
        body,
        ..LocalRequest::default()
    }
}
