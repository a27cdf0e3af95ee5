//! The remotes and targets that the cluster may connect to.

use std::collections::BTreeSet;

use axum::Json;
use axum::extract::{Path, State};
use http::{StatusCode, Uri};
use proxy::rules::endpoints::{Endpoint, EndpointKind, Endpoints};
use serde::{Deserialize, Serialize};
use store::StoreError;
use ts_rs::TS;

use super::backup_locations::{self, remote_of};
use super::handlers::{Answer, Parts, context};
use super::model::DoneLine;
use super::refusal::{ApiError, Document};

const NAME_BYTES_MAX: usize = 63;

/// `GET /v1/endpoints`
#[derive(Serialize, Deserialize, TS)]
pub(crate) struct EndpointLines {
    pub(crate) endpoints: Vec<EndpointLine>,
}

#[derive(Serialize, Deserialize, TS)]
pub(crate) struct EndpointLine {
    pub(crate) name: String,
    pub(crate) kind: EndpointKind,
    /// Without the path, which is a secret for many webhooks.
    pub(crate) server: String,
    /// How a rule names it.
    pub(crate) arn: String,
    pub(crate) projects: BTreeSet<String>,
}

/// `POST /v1/endpoints/{name}`
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct NewEndpoint {
    /// Its projects may be given by name.
    #[serde(flatten)]
    pub(crate) endpoint: Endpoint,
    pub(crate) allow_unencrypted: bool,
    pub(crate) replace: bool,
}

/// `POST /v1/endpoints/{name}/buckets`
#[derive(Serialize, Deserialize)]
pub(crate) struct RemoteBuckets {
    pub(crate) buckets: Vec<String>,
}

fn line((name, endpoint): (String, Endpoint)) -> EndpointLine {
    let uri: Uri = endpoint.url.parse().unwrap_or_default();
    EndpointLine {
        server: format!(
            "{}://{}",
            uri.scheme_str().unwrap_or_default(),
            uri.authority().map_or("", |host| host.as_str())
        ),
        arn: match endpoint.kind.is_remote() {
            true => format!("arn:aws:s3:::{name}/BUCKET"),
            false => format!("arn:aws:sqs:::{name}"),
        },
        name,
        kind: endpoint.kind,
        projects: endpoint.projects,
    }
}

pub(super) async fn list(State(parts): Parts) -> Answer<EndpointLines> {
    let all = Endpoints::read(&parts.store, &context(&parts, "")).await?;
    Ok(Json(EndpointLines {
        endpoints: all.0.into_iter().map(line).collect(),
    }))
}

pub(super) async fn add(
    State(parts): Parts,
    Path(name): Path<String>,
    Document(wanted): Document<NewEndpoint>,
) -> Answer<EndpointLine> {
    if name.len() > NAME_BYTES_MAX
        || !name
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
    {
        return Err(ApiError::new(
            StatusCode::BAD_REQUEST,
            "a name has 1 to 63 letters, digits, '-' and '_'",
        ));
    }
    let mut endpoint = wanted.endpoint;
    transfer::check_endpoint(&endpoint, wanted.allow_unencrypted)?;
    endpoint.secret = endpoint.secret.map(|secret| parts.transfer().seal(&name, &secret));
    for project in std::mem::take(&mut endpoint.projects) {
        endpoint.projects.insert(parts.directory.project_meant(&project).await?);
    }
    let locations = match endpoint.kind.is_remote() {
        true => backup_locations::all(&parts).await?,
        false => Vec::new(),
    };
    Endpoints::change(&parts.store, &context(&parts, ""), |all| {
        let why = match all.insert(name.clone(), endpoint.clone()) {
            Some(old) if old.kind.is_remote() != endpoint.kind.is_remote() => {
                "a remote and a target cannot have the same name"
            }
            Some(_) if !wanted.replace => "the name exists: pass --replace to change it",
            _ => {
                let mut used = locations.iter().filter_map(remote_of);
                let checked = used.try_for_each(|remote| transfer::backup_remote(all, remote).map(drop));
                return checked.map_err(|error| StoreError::InvalidState(error.sentence()));
            }
        };
        Err(StoreError::InvalidState(why.to_owned()))
    })
    .await?;
    Ok(Json(line((name, endpoint))))
}

pub(super) async fn remove(State(parts): Parts, Path(name): Path<String>) -> Result<StatusCode, ApiError> {
    let cx = context(&parts, "");
    if !Endpoints::read(&parts.store, &cx).await?.0.contains_key(&name) {
        return Err(ApiError::new(
            StatusCode::NOT_FOUND,
            format!("there is no remote or target {name:?}"),
        ));
    }
    backup_locations::require_unused(&parts, |location| remote_of(location) == Some(name.as_str())).await?;
    let queues = super::deliveries::queues(&parts).await?.into_iter();
    let with_rules = queues.filter(|(_, queue)| {
        queue.destination.name() == name && !queue.state.is_bucket_deleted && !queue.state.is_cancelled
    });
    let imports = parts
        .transfer()
        .imports()
        .await?
        .into_iter()
        .filter(|import| import.remote == name);
    if let Some(bucket) = with_rules
        .map(|(_, queue)| queue.bucket.name)
        .chain(imports.map(|import| import.bucket))
        .next()
    {
        let why = format!(
            "the bucket {bucket:?} uses {name}: finish its import or remove its rules. To stop all deliveries, replace {name} without projects"
        );
        return Err(ApiError::new(StatusCode::CONFLICT, why));
    }
    Endpoints::change(&parts.store, &cx, |all| {
        all.remove(&name);
        Ok(())
    })
    .await?;
    Ok(StatusCode::NO_CONTENT)
}

pub(super) async fn test(State(parts): Parts, Path(name): Path<String>) -> Answer<DoneLine> {
    parts.transfer().test_target(&name).await?;
    Ok(Json(DoneLine {
        done: format!("{name} has taken a test event"),
    }))
}

pub(super) async fn buckets(State(parts): Parts, Path(name): Path<String>) -> Answer<RemoteBuckets> {
    Ok(Json(RemoteBuckets {
        buckets: parts.transfer().remote_buckets(&name).await?,
    }))
}
