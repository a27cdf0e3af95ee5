//! Authenticates an S3 request, and removes the framing of its body.

use std::sync::Arc;

use futures::StreamExt;
use http::header::CONTENT_LENGTH;
use http::request::Parts;
use http_body_util::{BodyDataStream, StreamBody};
use http_server::Stalling;
use iam::{Iam, Principal};
use s3s::{Body, S3Result};

use super::auth::{self, Authenticated, Signature};
use super::chunked::{Chunked, Framing};
use super::edge::{Incoming, bucket_in_host};
use super::errors::{error, invalid_request};
use super::guard::{self, Mechanism};
use super::interpret::{self, Verified};
use super::query::Query;
use super::request::Ticket;
use super::sigv4::ChunkSigner;
use crate::host::Domains;

const PAYLOAD_HASH: &str = "x-amz-content-sha256";

/// A request that has passed the guard.
pub(crate) struct Unverified {
    pub(crate) mechanism: Mechanism,
    pub(crate) user: Option<Authenticated>,
    pub(crate) parts: Parts,
    pub(crate) query: Query,
    pub(crate) body: Stalling<Incoming>,
}

#[derive(Default)]
struct Sender {
    principal: Option<Arc<Principal>>,
    signature: Option<Signature>,
    framing: Option<Framing>,
    chunk_signer: Option<ChunkSigner>,
}

impl Unverified {
    pub(crate) async fn verify(
        mut self,
        iam: &Iam,
        domains: &Domains,
        now_ms: u64,
        ticket: &Arc<Ticket>,
    ) -> S3Result<Verified> {
        let sender = match self.user.take() {
            Some(user) => self.logged_in(&user, iam, ticket).await?,
            None => self.sender(iam, domains, now_ms, ticket).await?,
        };
        let Self {
            mechanism,
            mut parts,
            query,
            body,
            ..
        } = self;
        if let Mechanism::Header { signed, .. } | Mechanism::Presigned(signed) = &mechanism
            && signed.headers.iter().any(|name| name == "content-length")
        {
            // If a proxy removed the header, the signature has shown that it was 0.
            parts.headers.entry(CONTENT_LENGTH).or_insert(0.into());
        }
        let (body, trailers, has_length) = if let Some(framing) = sender.framing {
            parts.headers.insert(CONTENT_LENGTH, framing.decoded.into());
            let stream = Chunked::new(BodyDataStream::new(body), framing, sender.chunk_signer, ticket.clone());
            let trailers = stream.trailers();
            let frames = stream.map(|piece| piece.map(http_body::Frame::data));
            (Body::http_body_unsync(StreamBody::new(frames)), Some(trailers), true)
        } else {
            let has_length = http_body::Body::size_hint(&body).exact().is_some();
            (Body::http_body_unsync(body), None, has_length)
        };
        Ok(Verified {
            principal: sender.principal,
            signature: sender.signature,
            // An anonymous caller borrows nobody's permissions.
            is_signer: matches!(mechanism, Mechanism::Header { .. } | Mechanism::Anonymous),
            parts,
            query,
            body,
            has_length,
            trailers,
        })
    }

    async fn logged_in(&mut self, user: &Authenticated, iam: &Iam, ticket: &Ticket) -> S3Result<Sender> {
        let principal = user.principal(iam).await?;
        ticket.audit.identify(None, &principal);
        if self.mechanism != Mechanism::Anonymous || optional_framing(&self.parts)?.is_some() {
            return Err(invalid_request(
                "A request of a logged-in user takes neither a signature nor an aws-chunked body.",
            ));
        }
        Ok(Sender {
            principal: Some(principal),
            ..Sender::default()
        })
    }

    async fn sender(&mut self, iam: &Iam, domains: &Domains, now_ms: u64, ticket: &Ticket) -> S3Result<Sender> {
        let (parts, query) = (&mut self.parts, &self.query);
        let token = auth::session_token(&parts.headers, query)?;
        let payload = parts.headers.get(PAYLOAD_HASH).and_then(|value| value.to_str().ok());
        let mut sender = Sender::default();
        let (access_key, key, signature) = match &self.mechanism {
            Mechanism::Anonymous => return anonymous(parts),
            Mechanism::Header { signed, date, chunked } => {
                let key = auth::find_key(iam, &signed.access_key, token).await?;
                let signer = auth::verify_v4(parts, query, signed, date, payload.as_slice(), &key.secret)?;
                (sender.framing, sender.chunk_signer) = (*chunked, Some(signer));
                (&signed.access_key, key, Signature::v4(Signature::HEADER, date, now_ms))
            }
            Mechanism::Presigned(signed) => {
                let key = auth::find_key(iam, &signed.access_key, token).await?;
                // Some SDKs sign the hash that they send, if they send one.
                let hash = payload.or_else(|| query.get("X-Amz-Content-Sha256"));
                let payloads: Vec<&str> = std::iter::once("UNSIGNED-PAYLOAD").chain(hash).collect();
                let date = query.get("X-Amz-Date").unwrap_or_default();
                auth::verify_v4(parts, query, signed, date, &payloads, &key.secret)?;
                (&signed.access_key, key, Signature::v4(Signature::QUERY, date, now_ms))
            }
            Mechanism::V2(signed) => {
                let key = auth::find_key(iam, &signed.access_key, token).await?;
                interpret::hoist(query, &mut parts.headers)?;
                let bucket = bucket_in_host(domains, &parts.headers);
                if !signed.verifies(parts, query, bucket.as_deref(), &key.secret) {
                    return Err(error("SignatureDoesNotMatch"));
                }
                let auth_type = signed.expires.as_ref().map_or(Signature::HEADER, |_| Signature::QUERY);
                (&signed.access_key, key, Signature::v2(auth_type))
            }
        };
        ticket.audit.identify(Some(access_key), &key.principal);
        if parts.headers.contains_key(super::replica::HEADER) {
            let _ = ticket.replica_key.set(access_key.to_string());
        }
        iam.note_use(access_key, &key.principal, identity::Service::S3);
        Ok(Sender {
            principal: Some(key.principal.clone()),
            signature: Some(signature),
            ..sender
        })
    }
}

fn anonymous(parts: &Parts) -> S3Result<Sender> {
    let framing = optional_framing(parts)?;
    if framing.is_some_and(|framing| framing.signed) {
        return Err(error("AccessDenied"));
    }
    Ok(Sender {
        framing,
        ..Sender::default()
    })
}

/// The framing of a request without a signature. botocore sets the payload hash only when it signs, also for a framed body.
fn optional_framing(parts: &Parts) -> S3Result<Option<Framing>> {
    if parts.headers.contains_key(PAYLOAD_HASH) {
        guard::framing(&parts.method, &parts.headers)
    } else if parts.headers.contains_key("x-amz-trailer") {
        guard::framing_of("STREAMING-UNSIGNED-PAYLOAD-TRAILER", &parts.method, &parts.headers)
    } else {
        Ok(None)
    }
}
