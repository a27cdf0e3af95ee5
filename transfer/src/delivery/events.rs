//! AWS's event documents, and the targets that get them.

use std::time::Duration;

use amqp::{Broker, Publisher};
use http::{Request, header};
use http_client::sigv4::{Slash, encode};
use proxy::rules::endpoints::{Endpoint, EndpointKind};
use proxy::s3::foreign::time_text;
use serde_json::json;
use store::queues::{BucketName, Entry, Event};
use tokio::sync::Semaphore;
use url::Position;

use crate::client::{Http, Pool, address, body_of};
use crate::{Error, Transfer};

/// Only the status of a webhook's response counts. Its body is read this far, to use the connection again.
const RESPONSE_BYTES_MAX: usize = 64 << 10;
const RESPONSE_TIME_MAX: Duration = Duration::from_secs(1);
/// Receivers are often small programs.
const CONNECTIONS_MAX: usize = 16;

pub(super) struct Target {
    protocol: Protocol,
    connections: Semaphore,
}

enum Protocol {
    Webhook(Http, Option<String>),
    Amqp(Broker, Box<Endpoint>, Pool<Publisher>),
}

impl Target {
    pub(super) fn new(transfer: &Transfer, name: &str, endpoint: &Endpoint) -> Result<Self, Error> {
        let secret = transfer.secret(name, endpoint)?;
        let protocol = if endpoint.kind == EndpointKind::Amqp {
            let (url, trust) = address(endpoint)?;
            let broker = Broker::new(&url, trust, secret.unwrap_or_default().into()).map_err(Error::Invalid)?;
            Protocol::Amqp(broker, Box::new(endpoint.clone()), Pool::new())
        } else {
            let with_scheme = |token: String| {
                if token.contains(' ') {
                    token
                } else {
                    format!("Bearer {token}")
                }
            };
            Protocol::Webhook(Http::new(endpoint)?, secret.map(with_scheme))
        };
        Ok(Self {
            protocol,
            connections: Semaphore::new(CONNECTIONS_MAX),
        })
    }

    pub(super) async fn send(&self, json: String) -> Result<(), Error> {
        let _permit = self.connections.acquire().await;
        match &self.protocol {
            Protocol::Webhook(http, authorization) => post(http, authorization.as_deref(), json).await,
            Protocol::Amqp(broker, endpoint, pool) => {
                let mut publisher = match pool.take() {
                    Some(idle) => idle,
                    None => broker.publisher(&endpoint.user).await.map_err(Error::later)?,
                };
                publisher
                    .publish(&endpoint.exchange, &endpoint.routing_key, json.as_bytes())
                    .await
                    .map_err(Error::later)?;
                pool.put(publisher);
                Ok(())
            }
        }
    }
}

async fn post(http: &Http, authorization: Option<&str>, json: String) -> Result<(), Error> {
    let mut request = Request::post(&http.url[Position::BeforePath..Position::AfterQuery])
        .header(header::CONTENT_TYPE, "application/json")
        .header(header::CONTENT_LENGTH, json.len())
        .header(header::USER_AGENT, "Halo");
    if let Some(authorization) = authorization {
        request = request.header(header::AUTHORIZATION, authorization.as_bytes());
    }
    let request = request.body(body_of(json)).map_err(Error::invalid)?;
    let response = http.send(request).await?;
    let status = response.status;
    let _ = tokio::time::timeout(RESPONSE_TIME_MAX, response.read(RESPONSE_BYTES_MAX)).await;
    status
        .is_success()
        .then_some(())
        .ok_or_else(|| Error::Later(format!("the webhook returned {status}")))
}

pub(super) fn document(bucket: &BucketName, entry: &Entry, event: &Event, region: &str) -> String {
    let (key, sequencer) = (String::from_utf8_lossy(&entry.key), format!("{:016X}", entry.number.0));
    let mut object = json!({ "key": encode(&key, Slash::Kept).replace("%20", "+"), "sequencer": sequencer });
    if let Some((size, etag)) = &event.object {
        object["size"] = json!(size);
        object["eTag"] = json!(proxy::etag_text(etag));
    }
    if let Some(id) = &event.version_id {
        object["versionId"] = json!(id);
    }
    let owner = json!({ "principalId": bucket.project });
    let record = json!({
        "eventVersion": "2.1",
        "eventSource": "aws:s3",
        "awsRegion": region,
        "eventTime": time_text(entry.at_ms),
        "eventName": event.kind.name(),
        // The shard does not know the caller. Parsers require these fields, and a well-formed address.
        "userIdentity": { "principalId": "" },
        "requestParameters": { "sourceIPAddress": "0.0.0.0" },
        "responseElements": { "x-amz-request-id": "", "x-amz-id-2": "" },
        "s3": {
            "s3SchemaVersion": "1.0",
            "configurationId": event.rule,
            "bucket": { "name": bucket.name, "ownerIdentity": owner, "arn": format!("arn:aws:s3:::{}", bucket.name) },
            "object": object,
        },
    });
    // Receivers that were written for MinIO read the first two.
    json!({ "EventName": format!("s3:{}", event.kind.name()), "Key": format!("{}/{key}", bucket.name), "Records": [record] }).to_string()
}

pub(super) fn test_document(now_ms: u64) -> String {
    json!({ "Service": "Halo", "Event": "s3:TestEvent", "Time": time_text(now_ms) }).to_string()
}
