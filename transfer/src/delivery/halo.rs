//! Sends a version to another Halo cluster, where it keeps its id, date and place; see [`proxy::s3::replica`].

use futures::{StreamExt, TryStreamExt, stream};
use http::Method;
use proxy::s3::foreign::encryption_headers;
use proxy::s3::replica::{HEADER, RESPONSE, Request};
use serde::de::DeserializeOwned;
use store::foreign_versions::Origin;
use store::{CompletedPart, VersionRow};

use super::replicas::{Outgoing, PARTS_AT_ONCE, Piece, RemoteKey};
use crate::Error;
use crate::client::{body_of, header};

/// Before more than this is sent, the remote is asked whether it has the version.
const ASK_FIRST_BYTES: u64 = 1 << 20;

pub(super) async fn send(
    remote: RemoteKey<'_>,
    row: &VersionRow,
    outgoing: Option<Outgoing>,
    was_stored: bool,
) -> Result<(), Error> {
    let version = row.as_replica();
    let Some(outgoing) = &outgoing else {
        return exchange(remote, Request::Marker { version }, None, None).await;
    };
    let (object, of) = (outgoing.object.clone(), Some(outgoing));
    if was_stored || object.size > ASK_FIRST_BYTES || row.extensions().origin() == Some(Origin::Replica) {
        match exchange(
            remote,
            Request::Update {
                version,
                details: object.details.clone(),
            },
            of,
            None,
        )
        .await
        {
            Err(Error::Refused(_, code, _)) if code == "NoSuchVersion" => {}
            updated => return updated,
        }
    }
    if outgoing.parts.is_empty() {
        let md5 = outgoing.md5(&outgoing.whole()).await?;
        return exchange(remote, Request::Object { object, md5 }, of, Some(outgoing.whole())).await;
    }
    let upload = exchange(remote, Request::Begin { object: object.clone() }, of, None).await?;
    let sent = (1..).zip(outgoing.parts.clone()).map(|(number, piece)| async move {
        let (size, md5) = (piece.0.end - piece.0.start, outgoing.md5(&piece).await?);
        crate::with_retries(|| {
            exchange::<CompletedPart>(
                remote,
                Request::Part {
                    upload,
                    number,
                    size,
                    md5,
                },
                of,
                Some(piece.clone()),
            )
        })
        .await
    });
    let parts = stream::iter(sent).buffered(PARTS_AT_ONCE).try_collect().await?;
    exchange(remote, Request::Complete { object, upload, parts }, of, None).await
}

async fn exchange<T: DeserializeOwned>(
    remote: RemoteKey<'_>,
    request: Request,
    of: Option<&Outgoing>,
    data: Option<Piece>,
) -> Result<T, Error> {
    let (description, json) = request.encode();
    let (mut length, mut body) = (json.len() as u64, body_of(json));
    if let Some((outgoing, Piece(range, _))) = of.zip(data) {
        length += range.end - range.start;
        body = Box::pin(body.chain(outgoing.reader.clone().read(range)));
    }
    // For a bucket policy that requires encryption.
    let encryption = encryption_headers(of.and_then(|outgoing| outgoing.object.encryption.clone()));
    let (headers, _) = remote
        .call(Method::PUT)
        .header(HEADER, description)
        .headers(encryption)
        .body(length, body)
        .read()
        .await?;
    serde_json::from_str(header(&headers, RESPONSE)).map_err(|_| Error::later("the remote did not confirm the replica"))
}
