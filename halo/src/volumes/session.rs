//! A user's session with the OpenStack APIs: login, catalog, names and polling.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use halo_cli::connection::server_of;
use http::{HeaderValue, Method, Request, Response, StatusCode};
use http_client::sigv4::{Slash, encode};
use indicatif::ProgressBar;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, timeout};
use url::{Position, Url};
use uuid::Uuid;

use super::output::printable;
use super::{items, text, variable};

pub const COMPUTE: &str = "compute";
pub const VOLUME: &str = "volumev3";

pub const SERVERS: Collection = Collection(COMPUTE, "/servers", "server");
pub const FLAVORS: Collection = Collection(COMPUTE, "/flavors", "flavor");
pub const NETWORKS: Collection = Collection("network", "/v2.0/networks", "network");
pub const VOLUMES: Collection = Collection(VOLUME, "/volumes", "volume");
pub const BACKUPS: Collection = Collection(VOLUME, "/backups/detail", "backup");
pub const SCHEDULES: Collection = Collection(VOLUME, "/backup-schedules", "backup_schedule");

const RESPONSE_BYTES_MAX: usize = 32 << 20;
const PAGES_MAX: usize = 1000;
const REQUEST_MAX: Duration = Duration::from_secs(120);
const POLL_PAUSE: Duration = Duration::from_secs(1);
/// Long enough for a node's computer to reboot.
const OUTAGE_MAX: Duration = Duration::from_secs(300);
const WAIT_MAX: Duration = Duration::from_secs(7 * 24 * 3600);

/// A service's type, the path of a listing, and the name of one item.
#[derive(Clone, Copy)]
pub struct Collection(&'static str, &'static str, &'static str);

#[derive(Debug, thiserror::Error)]
#[error("{1} (HTTP {0})")]
pub struct Rejected(pub StatusCode, pub String);

fn status_of(error: &anyhow::Error) -> Option<u16> {
    error.downcast_ref::<Rejected>().map(|rejected| rejected.0.as_u16())
}

pub struct Session {
    login_url: String,
    credentials: Value,
    ca: Option<PathBuf>,
    interface: String,
    region: Option<String>,
    token: Option<HeaderValue>,
    catalog: Value,
}

/// The body of Keystone's login request.
pub fn credentials(variable: &impl Fn(&str) -> Option<String>) -> anyhow::Result<Value> {
    let given = |field: &str, name: &str| variable(name).map(|value| json!({ field: value }));
    let reference = |kind: &str, name: &str| -> anyhow::Result<Value> {
        let domain = given("id", &format!("OS_{kind}_DOMAIN_ID"))
            .or_else(|| given("name", &format!("OS_{kind}_DOMAIN_NAME")))
            .unwrap_or_else(|| json!({ "id": "default" }));
        given("id", &format!("OS_{kind}_ID"))
            .or_else(|| variable(name).map(|name| json!({ "name": name, "domain": domain })))
            .with_context(|| format!("set {name} or OS_{kind}_ID"))
    };
    let secret = variable("OS_APPLICATION_CREDENTIAL_SECRET");
    let has_password = match variable("OS_AUTH_TYPE").as_deref() {
        None => secret.is_none(),
        Some("password" | "v3password") => true,
        Some("v3applicationcredential") => false,
        Some(other) => bail!("OS_AUTH_TYPE {other} is not supported: use password or v3applicationcredential"),
    };
    if has_password {
        let (mut user, project) = (
            reference("USER", "OS_USERNAME")?,
            reference("PROJECT", "OS_PROJECT_NAME")?,
        );
        user["password"] = variable("OS_PASSWORD").context("set OS_PASSWORD")?.into();
        let identity = json!({ "methods": ["password"], "password": { "user": user } });
        return Ok(json!({ "auth": { "identity": identity, "scope": { "project": project } } }));
    }
    let mut credential = match (
        variable("OS_APPLICATION_CREDENTIAL_ID"),
        variable("OS_APPLICATION_CREDENTIAL_NAME"),
    ) {
        (Some(id), _) => json!({ "id": id }),
        (None, Some(name)) => json!({ "name": name, "user": reference("USER", "OS_USERNAME")? }),
        (None, None) => bail!("set OS_APPLICATION_CREDENTIAL_ID"),
    };
    credential["secret"] = secret.context("set OS_APPLICATION_CREDENTIAL_SECRET")?.into();
    let identity = json!({ "methods": ["application_credential"], "application_credential": credential });
    Ok(json!({ "auth": { "identity": identity } }))
}

impl Session {
    pub async fn from_environment() -> anyhow::Result<Self> {
        Self::open(&variable).await
    }

    pub async fn open(variable: &impl Fn(&str) -> Option<String>) -> anyhow::Result<Self> {
        let url = variable("OS_AUTH_URL")
            .context("OS_AUTH_URL is not set: source an openrc file; clouds.yaml is not read")?;
        let mut session = Self {
            login_url: format!("{}/v3/auth/tokens", url.trim_end_matches('/').trim_end_matches("/v3")),
            credentials: credentials(variable)?,
            ca: variable("OS_CACERT").map(PathBuf::from),
            interface: variable("OS_INTERFACE")
                .as_deref()
                .unwrap_or("public")
                .trim_end_matches("URL")
                .to_owned(),
            region: variable("OS_REGION_NAME"),
            token: None,
            catalog: Value::Null,
        };
        session.log_in().await?;
        Ok(session)
    }

    async fn log_in(&mut self) -> anyhow::Result<()> {
        self.token = None;
        let response = self.send(Method::POST, &self.login_url, Some(&self.credentials)).await;
        let response = response.context("cannot log in with the OS_* variables")?;
        let token = response.headers().get("x-subject-token");
        self.token = Some(token.context("the login returned no token: check OS_AUTH_URL")?.clone());
        self.catalog = response.body()["token"]["catalog"].clone();
        Ok(())
    }

    async fn send(&self, method: Method, url: &str, body: Option<&Value>) -> anyhow::Result<Response<Value>> {
        let url = Url::parse(url).context("the API's address is not a URL")?;
        let server = server_of(&url, self.ca.as_deref())?;
        let mut request = Request::builder()
            .method(method)
            .uri(&url[Position::BeforePath..Position::AfterQuery])
            .header("content-type", "application/json")
            .header("openstack-api-version", "volume 3.59");
        if let Some(token) = &self.token {
            request = request.header("x-auth-token", token.clone());
        }
        let request = request.body(body.map(Value::to_string).unwrap_or_default())?;
        let response = timeout(REQUEST_MAX, server.fetch(request, RESPONSE_BYTES_MAX)).await;
        let (head, body) = response
            .with_context(|| format!("{} does not respond", server.authority()))??
            .into_parts();
        let document: Value = serde_json::from_slice(&body).unwrap_or_default();
        if !head.status.is_success() {
            // Each service has its own key around the message.
            let message = document
                .as_object()
                .and_then(|all| all.values().find_map(|fault| fault["message"].as_str()));
            return Err(Rejected(head.status, message.unwrap_or("the request failed").to_owned()).into());
        }
        ensure!(
            body.is_empty() || document.is_object(),
            "{} did not return JSON",
            server.authority()
        );
        Ok(Response::from_parts(head, document))
    }

    fn url(&self, service: &str, path: &str) -> anyhow::Result<String> {
        let endpoint = items(&self.catalog)
            .iter()
            .filter(|entry| text(&entry["type"]) == service)
            .flat_map(|entry| items(&entry["endpoints"]))
            .filter(|endpoint| text(&endpoint["interface"]) == self.interface)
            .find(|endpoint| {
                self.region
                    .as_deref()
                    .is_none_or(|region| text(&endpoint["region_id"]) == region)
            })
            .with_context(|| format!("the catalog has no {service} endpoint: check OS_REGION_NAME and OS_INTERFACE"))?;
        Ok(format!("{}{path}", text(&endpoint["url"]).trim_end_matches('/')))
    }

    /// Logs in again if the token has expired. Nothing else is repeated, because it may have taken effect.
    pub async fn call(
        &mut self,
        method: Method,
        service: &str,
        path: &str,
        body: Option<&Value>,
    ) -> anyhow::Result<Value> {
        let url = self.url(service, path)?;
        let mut response = self.send(method.clone(), &url, body).await;
        if response.as_ref().is_err_and(|error| status_of(error) == Some(401)) {
            self.log_in().await?;
            response = self.send(method, &url, body).await;
        }
        Ok(response?.into_body())
    }

    /// Posts `{KEY: FIELDS}` without the fields that are null or empty lists.
    pub async fn post(&mut self, service: &str, path: &str, key: &str, mut fields: Value) -> anyhow::Result<Value> {
        if let Some(fields) = fields.as_object_mut() {
            fields.retain(|_, value| !(value.is_null() || value.as_array().is_some_and(Vec::is_empty)));
        }
        match self
            .call(Method::POST, service, path, Some(&json!({ key: fields })))
            .await
        {
            Err(error) if is_outage(&error) => {
                Err(error.context("the request may have taken effect, so check before repeating it"))
            }
            result => result,
        }
    }

    pub async fn list(&mut self, collection: Collection, name: Option<&str>) -> anyhow::Result<Vec<Value>> {
        let Collection(service, path, kind) = collection;
        let parameter = |key: &str, value: &str| format!("&{key}={}", encode(value, Slash::Encoded));
        let filter = name.map(|name| parameter("name", name)).unwrap_or_default();
        let (mut all, mut marker) = (Vec::new(), String::new());
        for _ in 0..PAGES_MAX {
            let page = self
                .call(
                    Method::GET,
                    service,
                    &format!("{path}?limit=1000{filter}{marker}"),
                    None,
                )
                .await?;
            let has_next = items(&page[format!("{kind}s_links")])
                .iter()
                .any(|link| text(&link["rel"]) == "next");
            let found = items(&page[format!("{kind}s")]);
            all.extend_from_slice(found);
            match found.last() {
                Some(last) if has_next => marker = parameter("marker", text(&last["id"])),
                _ => return Ok(all),
            }
        }
        bail!("the list of {kind}s has more than {PAGES_MAX} pages")
    }

    pub async fn id_of(&mut self, collection: Collection, name_or_id: &str) -> anyhow::Result<String> {
        if name_or_id
            .parse::<Uuid>()
            .is_ok_and(|id| id.to_string().eq_ignore_ascii_case(name_or_id))
        {
            return Ok(name_or_id.to_owned());
        }
        // Nova takes a server's name as a regular expression, and a flavor's id can be any text.
        let filter = (collection.0 != COMPUTE).then_some(name_or_id);
        choose(&self.list(collection, filter).await?, collection.2, name_or_id)
    }
}

pub fn choose(all: &[Value], kind: &str, wanted: &str) -> anyhow::Result<String> {
    let mut named = BTreeMap::new();
    for item in all {
        let id = text(&item["id"]);
        if id == wanted {
            return Ok(id.to_owned());
        }
        if item["name"].as_str() == Some(wanted) {
            // The backups of a server's volumes count as one.
            named
                .entry(item["metadata"]["halo:server_backup"].as_str().unwrap_or(id))
                .or_insert(id);
        }
    }
    match Vec::from_iter(named.into_values()).as_slice() {
        [] => bail!("this project has no {kind} with the name or id {wanted}"),
        [id] => Ok((*id).to_owned()),
        ids => bail!(
            "several {kind}s are named {wanted}: give one of the ids {}",
            ids.join(", ")
        ),
    }
}

fn is_outage(error: &anyhow::Error) -> bool {
    matches!(status_of(error), None | Some(408 | 429 | 500 | 502..=504))
}

/// Polls a resource until its status is not one of `pending`, and returns it.
pub async fn wait(
    bar: &ProgressBar,
    pending: &[&str],
    mut get: impl AsyncFnMut() -> anyhow::Result<Value>,
) -> anyhow::Result<Value> {
    let (started, mut answered) = (Instant::now(), Instant::now());
    while started.elapsed() < WAIT_MAX {
        match get().await {
            Ok(resource) if !pending.contains(&text(&resource["status"])) => return Ok(resource),
            Ok(resource) => {
                answered = Instant::now();
                bar.set_message(text(&resource["status"]).to_owned());
            }
            Err(error) if is_outage(&error) && answered.elapsed() < OUTAGE_MAX => {
                bar.set_message(printable(&format!("retrying: {error}")));
            }
            Err(error) => return Err(error),
        }
        sleep(POLL_PAUSE).await;
    }
    bail!("it has not finished within a week")
}
