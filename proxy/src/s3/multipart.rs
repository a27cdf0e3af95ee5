//! Multipart uploads: create, upload a part, complete, abort.

use http::HeaderMap;
use s3s::{S3Request, S3Response, S3Result, dto};
use store::{
    Bucket, Checksum, ChecksumAlgorithm, ChecksumKind, CompletedPart, MultipartId, NewUpload, PutPart, UploadRow,
};

use super::checksums::{self, Promise, algorithm_dto, kind_dto, name, parse_kind, parse_value, show_checksum};
use super::errors::{error, error_with, from_store, invalid_argument, invalid_request, malformed};
use super::names::{etag, md5_etag, parse_etag};
use super::objects::{DEFAULT_CHECKSUM, attributes, declared, prepare};
use super::request::Caller;
use super::service::Edge;
use super::{acl, lifecycle, tagging, upload};
use crate::rules::writing::Writing;

/// Parts asked for in one round while sizes are summed.
const PARTS_PAGE: usize = 1000;

/// Reads an upload's id; anything else names no upload.
pub(crate) fn upload_id(text: &str) -> S3Result<MultipartId> {
    text.parse().map_err(|_| error("NoSuchUpload"))
}

/// Checks a part's number.
pub(crate) fn part_number(number: i32) -> S3Result<u16> {
    let number = u16::try_from(number)
        .ok()
        .filter(|number| (1..=store::PARTS_MAX).contains(number));
    number.ok_or_else(|| invalid_argument("Part number must be an integer between 1 and 10000, inclusive"))
}

/// CreateMultipartUpload.
pub(crate) async fn create(
    edge: &Edge,
    request: S3Request<dto::CreateMultipartUploadInput>,
) -> S3Result<S3Response<dto::CreateMultipartUploadOutput>> {
    let caller = Caller::of(&request)?;
    caller.conditions.none()?;
    let attributes = attributes(&request.headers, &caller)?;
    let input = request.input;
    let algorithm = input.checksum_algorithm.as_ref().map(dto::ChecksumAlgorithm::as_str);
    let kind = input.checksum_type.as_ref().map(dto::ChecksumType::as_str);
    let asked = checksums::upload_kind(algorithm, kind)?;
    let extensions = acl::for_new_object(edge, &caller, &request.headers).await?;
    let new = NewUpload {
        attributes,
        user: caller.stored.user()?,
        tags: tagging::from_header(caller.tagging.as_deref())?,
        extensions,
        // Complete may name the whole object's checksum without any word of it here.
        checksum: asked.or(Some((DEFAULT_CHECKSUM, ChecksumKind::FullObject))),
    };
    let bucket = caller.bucket()?;
    let created = edge
        .store
        .create_upload_with(
            &caller.cx,
            &bucket,
            input.key.clone().into_bytes(),
            new,
            caller.storage(),
        )
        .await;
    let (id, encryption) = created.map_err(from_store)?;
    let (abort_date, abort_rule_id) = lifecycle::abort(edge, &caller, &bucket, &input.key, caller.cx.request.made_ms())
        .await
        .unzip();
    let output = dto::CreateMultipartUploadOutput {
        abort_date,
        abort_rule_id,
        bucket: Some(input.bucket),
        checksum_algorithm: asked.map(|(algorithm, _)| algorithm_dto(algorithm)),
        checksum_type: asked.map(|(_, kind)| kind_dto(kind)),
        key: Some(input.key),
        upload_id: Some(id.to_string()),
        ..Default::default()
    };
    Ok(S3Response::with_headers(output, caller.encryption.headers(encryption)))
}

/// Refuses a part that asks for another mode of encryption than its upload has.
pub(crate) async fn check_part(
    edge: &Edge,
    caller: &Caller,
    bucket: &Bucket,
    key: &[u8],
    id: MultipartId,
) -> S3Result<()> {
    if caller.encryption.method.is_none() && caller.own_object.is_none() {
        return Ok(());
    }
    let row = edge
        .store
        .upload(&caller.cx, bucket, key, id)
        .await
        .map_err(from_store)?;
    caller.require_own_upload(&row)?;
    match caller.encryption.method {
        Some(_) => caller.encryption.check_mode(&row),
        None => Ok(()),
    }
}

/// UploadPart.
pub(crate) async fn upload_part(
    edge: &Edge,
    request: S3Request<dto::UploadPartInput>,
) -> S3Result<S3Response<dto::UploadPartOutput>> {
    let caller = Caller::of(&request)?;
    caller.conditions.none()?;
    let promise = Promise::of(&request.headers)?.with_payload(caller.payload);
    let input = request.input;
    let number = part_number(input.part_number)?;
    let id = upload_id(&input.upload_id)?;
    let bucket = caller.bucket()?;
    let key = input.key.into_bytes();
    check_part(edge, &caller, &bucket, &key, id).await?;
    let of_nothing = promise.is_of_nothing();
    let put = PutPart {
        length: declared(input.content_length),
        digests: promise.digests(),
        customer_key: caller.encryption.key.clone(),
        // What is kept is the upload's own algorithm, whatever this client promised.
        finish: promise.clone().finish(caller.trailers.clone(), None),
    };
    let body = upload::body(input.body, caller.ticket.clone());
    let done = edge.store.put_part(&caller.cx, &bucket, key, id, number, put, body);
    let done = done.await.map_err(|cause| checksums::refused(cause, of_nothing))?;
    let mut output = dto::UploadPartOutput {
        e_tag: Some(md5_etag(done.md5)),
        ..Default::default()
    };
    show_checksum!(output, &done.checksum, 0);
    show_checksum!(output, &promise.sent(caller.trailers.as_ref()), 0);
    Ok(S3Response::with_headers(
        output,
        caller.encryption.headers(done.encryption),
    ))
}

/// A part's checksum in another algorithm than the upload's.
type OtherChecksum = (u16, ChecksumAlgorithm, Vec<u8>);

/// Reads the parts that Complete names, and adds to `others` the checksums that the upload has not stored.
fn named_parts(
    parts: Option<Vec<dto::CompletedPart>>,
    row: &UploadRow,
    others: &mut Vec<OtherChecksum>,
) -> S3Result<Vec<CompletedPart>> {
    let parts = parts
        .filter(|parts| !parts.is_empty())
        .ok_or_else(|| malformed("CompleteMultipartUpload needs at least one Part"))?;
    if parts.len() > usize::from(store::PARTS_MAX) {
        return Err(malformed(format_args!(
            "Part can occur at most {} times",
            store::PARTS_MAX
        )));
    }
    let mut named: Vec<CompletedPart> = Vec::with_capacity(parts.len());
    for part in parts {
        let earlier_others = others.len();
        let part = named_part(part, row, others)?;
        // A part that was sent twice may be named twice; the later one counts.
        if named.last().is_some_and(|earlier| earlier.number == part.number) {
            named.pop();
            let replaced = others[..earlier_others].iter().rev();
            let replaced = replaced.take_while(|other| other.0 == part.number).count();
            others.drain(earlier_others - replaced..earlier_others);
        }
        named.push(part);
    }
    Ok(named)
}

fn named_part(part: dto::CompletedPart, row: &UploadRow, others: &mut Vec<OtherChecksum>) -> S3Result<CompletedPart> {
    let number = part_number(
        part.part_number
            .ok_or_else(|| malformed("each Part needs a PartNumber"))?,
    )?;
    let tag = part
        .e_tag
        .as_ref()
        .ok_or_else(|| malformed("each Part needs an ETag"))?;
    let tag = parse_etag(tag.value().trim_matches('"')).filter(|tag| tag.parts == 0);
    let given = [
        (ChecksumAlgorithm::Crc32, part.checksum_crc32),
        (ChecksumAlgorithm::Crc32c, part.checksum_crc32c),
        (ChecksumAlgorithm::Crc64Nvme, part.checksum_crc64nvme),
        (ChecksumAlgorithm::Sha1, part.checksum_sha1),
        (ChecksumAlgorithm::Sha256, part.checksum_sha256),
    ];
    let mut checksum = None;
    for (algorithm, text) in given
        .into_iter()
        .filter_map(|(algorithm, text)| Some((algorithm, text?)))
    {
        let value = parse_value(algorithm, &text)?;
        match row.checksum {
            Some((expected, _)) if expected == algorithm => checksum = Some(value),
            // The default, which an upload gets when it names no algorithm.
            None | Some((DEFAULT_CHECKSUM, _)) => others.push((number, algorithm, value)),
            Some(_) => return Err(error("InvalidPart")),
        }
    }
    if let (None, Some((algorithm, ChecksumKind::Composite))) = (&checksum, row.checksum)
        && matches!(row.state, store::UploadState::Open)
    {
        let algorithm = name(algorithm);
        return Err(invalid_request(format!(
            "The upload was created with the checksum algorithm {algorithm}, and the request has no Checksum{algorithm} for part {number}."
        )));
    }
    Ok(CompletedPart {
        number,
        md5: tag.ok_or_else(|| error("InvalidPart"))?.md5,
        checksum,
    })
}

/// The checksum that the client says the whole object has.
fn expected(headers: &HeaderMap, kind: Option<&str>, row: &UploadRow) -> S3Result<Option<Checksum>> {
    let kind = kind.map(parse_kind).transpose()?;
    if let (Some(kind), Some((_, created))) = (kind, row.checksum)
        && kind != created
    {
        return Err(invalid_request(format!(
            "The upload was created using the {} checksum mode. The complete request must use the same checksum mode.",
            checksums::kind_name(created),
        )));
    }
    let Some((given, text)) = checksums::of_object(headers)? else {
        return Ok(None);
    };
    match row.checksum {
        Some((algorithm, kind)) if algorithm == given => {
            if kind == ChecksumKind::FullObject && text.contains('-') {
                return Err(invalid_request("Value for the x-amz-checksum- header is invalid."));
            }
            let value = parse_value(algorithm, text)?;
            Ok(Some(Checksum { algorithm, kind, value }))
        }
        // Nothing was computed that it could be compared with (CON-3).
        _ => Err(invalid_request(format!(
            "The upload was not created with the checksum algorithm {}, so the object's checksum cannot be compared.",
            name(given),
        ))),
    }
}

/// `x-amz-mp-object-size`: the named parts must add up to it.
async fn check_size(
    edge: &Edge,
    caller: &Caller,
    bucket: &Bucket,
    key: &[u8],
    id: MultipartId,
    parts: &[CompletedPart],
    expected: i64,
) -> S3Result<()> {
    let (mut total, mut after) = (0_u64, 0);
    loop {
        let page = edge
            .store
            .list_parts(&caller.cx, bucket, key, id, after, PARTS_PAGE)
            .await;
        let (_, rows, more) = page.map_err(from_store)?;
        for row in &rows {
            if parts.binary_search_by_key(&row.number, |part| part.number).is_ok() {
                total = total.saturating_add(row.size());
            }
        }
        match rows.last() {
            Some(last) if more => after = last.number,
            _ => break,
        }
    }
    if u64::try_from(expected) == Ok(total) {
        return Ok(());
    }
    Err(invalid_request(format!(
        "The provided 'x-amz-mp-object-size' header value {expected} does not match what was computed: {total}"
    )))
}

/// CompleteMultipartUpload.
pub(crate) async fn complete(
    edge: &Edge,
    request: S3Request<dto::CompleteMultipartUploadInput>,
) -> S3Result<S3Response<dto::CompleteMultipartUploadOutput>> {
    let caller = Caller::of(&request)?;
    let headers = request.headers;
    let input = request.input;
    let id = upload_id(&input.upload_id)?;
    let condition = caller.write_condition()?;
    let bucket = caller.bucket()?;
    let key = input.key.clone().into_bytes();
    let row = edge
        .store
        .upload(&caller.cx, &bucket, &key, id)
        .await
        .map_err(from_store)?;
    caller.require_own_upload(&row)?;
    // Some clients repeat the headers that they began the upload with.
    if !caller.extensions.is_empty() && caller.extensions.lock() != row.extensions.lock() {
        return Err(invalid_request(
            "An upload's object lock is set by CreateMultipartUpload.",
        ));
    }
    let shows_checksum = caller.encryption.check_upload(&row)?;
    let mut others = Vec::new();
    let parts = named_parts(
        input.multipart_upload.and_then(|upload| upload.parts),
        &row,
        &mut others,
    )?;
    if !parts.is_sorted_by(|a, b| a.number < b.number) {
        return Err(error("InvalidPartOrder"));
    }
    let expected = expected(
        &headers,
        input.checksum_type.as_ref().map(dto::ChecksumType::as_str),
        &row,
    )?;
    if let Some(size) = input.mpu_object_size
        && matches!(row.state, store::UploadState::Open)
    {
        check_size(edge, &caller, &bucket, &key, id, &parts, size).await?;
    }
    // Who asks again whether it was completed replaces nothing.
    if matches!(row.state, store::UploadState::Open) {
        let customer_key = caller.encryption.key.as_ref();
        let verified = edge
            .store
            .verify_parts(&caller.cx, &bucket, &row, &others, customer_key);
        verified.await.map_err(from_store)?;
        let writing = Writing {
            bucket: &bucket,
            object: &input.key,
            attributes: &row.attributes,
            condition: &condition,
            bytes: declared(input.mpu_object_size).unwrap_or(0),
        };
        prepare(edge, &caller, writing).await?;
    }
    let completed = edge
        .store
        .complete_upload(&caller.cx, &bucket, key, id, parts, condition, expected);
    let mut object = completed.await.map_err(from_store)?.object;
    object.checksum.take_if(|_| !shows_checksum);
    let rules = edge.store.recent_lifecycle(&caller.cx, &bucket).await;
    let mut output = dto::CompleteMultipartUploadOutput {
        expiration: rules.and_then(|rules| lifecycle::expiration(Some(&rules), &input.key, (&object).into())),
        checksum_type: object.checksum.as_ref().map(|checksum| kind_dto(checksum.kind)),
        e_tag: Some(etag(&object.etag)),
        location: Some(caller.address.url(&input.bucket, &input.key)),
        bucket: Some(input.bucket),
        key: Some(input.key.clone()),
        version_id: (!object.null).then(|| object.version_id()),
        ..Default::default()
    };
    show_checksum!(output, &object.checksum, object.etag.parts);
    Ok(S3Response::with_headers(
        output,
        caller.encryption.headers(object.extensions.encryption()),
    ))
}

/// AbortMultipartUpload.
pub(crate) async fn abort(
    edge: &Edge,
    request: S3Request<dto::AbortMultipartUploadInput>,
) -> S3Result<S3Response<dto::AbortMultipartUploadOutput>> {
    let caller = Caller::of(&request)?;
    let input = request.input;
    if input.if_match_initiated_time.is_some() {
        return Err(error_with(
            "NotImplemented",
            "x-amz-if-match-initiated-time is not implemented",
        ));
    }
    let id = upload_id(&input.upload_id)?;
    let bucket = caller.bucket()?;
    if caller.own_object.is_some() {
        let row = edge.store.upload(&caller.cx, &bucket, input.key.as_bytes(), id).await;
        caller.require_own_upload(&row.map_err(from_store)?)?;
    }
    edge.store
        .abort_upload(&caller.cx, &bucket, input.key.into_bytes(), id)
        .await
        .map_err(from_store)?;
    Ok(S3Response::with_status(
        dto::AbortMultipartUploadOutput::default(),
        http::StatusCode::NO_CONTENT,
    ))
}
