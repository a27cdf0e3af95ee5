//! Server-side encryption in S3's headers and documents. The headers are taken out of the request here, so s3s never sees a key.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use http::{HeaderMap, HeaderValue};
use md5::{Digest, Md5};
use s3s::{S3Request, S3Response, S3Result, dto};
use store::{BucketEncryption, Encrypt, Encryption, EncryptionMethod as Method, SecretKey, UploadRow};

use super::errors::{error, from_store, invalid_argument, malformed, not_implemented};
use super::lock::take;
use super::objects::DEFAULT_CHECKSUM;
use super::request::Caller;
use super::service::Edge;
use super::xml_request::Element;
use super::xml_response::{Entries, push_escaped};

const MODE: &str = "x-amz-server-side-encryption";
const KEY_ID: &str = "x-amz-server-side-encryption-aws-kms-key-id";
const CONTEXT: &str = "x-amz-server-side-encryption-context";
const BUCKET_KEY: &str = "x-amz-server-side-encryption-bucket-key-enabled";
const CUSTOMER: [&str; 3] = [
    "x-amz-server-side-encryption-customer-algorithm",
    "x-amz-server-side-encryption-customer-key",
    "x-amz-server-side-encryption-customer-key-md5",
];
const SOURCE: [&str; 3] = [
    "x-amz-copy-source-server-side-encryption-customer-algorithm",
    "x-amz-copy-source-server-side-encryption-customer-key",
    "x-amz-copy-source-server-side-encryption-customer-key-md5",
];
const AES: &str = "AES256";
const KMS: &str = "aws:kms";
/// The longest key id, and the longest context in base64. Each object's row holds both.
const TEXT_BYTES_MAX: usize = 2048;

/// The encryption headers of a request.
#[derive(Default)]
pub(crate) struct Requested {
    /// SSE-S3 or SSE-KMS.
    pub(crate) method: Option<Method>,
    /// SSE-C.
    pub(crate) key: Option<SecretKey>,
    /// The SSE-C key of a copy's source.
    pub(crate) source_key: Option<SecretKey>,
    /// Reported after authorization, since a policy that denies these headers comes first.
    pub(crate) invalid: Option<s3s::S3Error>,
}

impl Requested {
    /// Takes them out of the headers.
    pub(crate) fn take(headers: &mut HeaderMap, writes_data: bool, accepts_keys: bool) -> Self {
        Self::parse(headers, writes_data, accepts_keys).unwrap_or_else(|invalid| {
            for name in [MODE, KEY_ID, CONTEXT, BUCKET_KEY]
                .into_iter()
                .chain(CUSTOMER)
                .chain(SOURCE)
            {
                headers.remove(name);
            }
            Self {
                invalid: Some(invalid),
                ..Self::default()
            }
        })
    }

    fn parse(headers: &mut HeaderMap, writes_data: bool, accepts_keys: bool) -> S3Result<Self> {
        if !headers.keys().any(|name| name.as_str().contains("-encryption")) {
            return Ok(Self::default());
        }
        let method = parse_method(
            take(headers, MODE)?.as_deref(),
            take(headers, KEY_ID)?,
            take(headers, CONTEXT)?,
        )?;
        let (key, source_key) = (take_key(headers, CUSTOMER)?, take_key(headers, SOURCE)?);
        if take(headers, BUCKET_KEY)?.is_some_and(|text| text.to_ascii_lowercase().parse::<bool>().is_err()) {
            return Err(invalid_argument(format!("{BUCKET_KEY} must be true or false.")));
        }
        if method.is_some() && key.is_some() {
            return Err(invalid_argument(
                "Server Side Encryption with Customer provided key is incompatible with the encryption method specified",
            ));
        }
        if method.is_some() && !writes_data {
            return Err(invalid_argument(format!(
                "{MODE} header is not supported for this operation."
            )));
        }
        if (key.is_some() || source_key.is_some()) && !accepts_keys {
            return Err(invalid_argument(
                "Requests specifying Server Side Encryption with Customer provided keys must be made over a secure connection.",
            ));
        }
        Ok(Self {
            method,
            key,
            source_key,
            invalid: None,
        })
    }

    pub(crate) fn encrypt(&self) -> Option<Encrypt> {
        self.method
            .clone()
            .map(Encrypt::Managed)
            .or(self.key.clone().map(Encrypt::Customer))
    }

    /// Some clients repeat the mode with each part. It must be the upload's.
    pub(crate) fn check_mode(&self, upload: &UploadRow) -> S3Result<()> {
        let its = upload.extensions.encryption().and_then(|its| mode_text(&its.method));
        if self.method.as_ref().is_some_and(|method| mode_text(method) != its) {
            return Err(invalid_argument(
                "An upload's encryption is set by CreateMultipartUpload.",
            ));
        }
        Ok(())
    }

    /// Complete and ListParts need the SSE-C key only if the upload names a checksum algorithm (AWS). Returns whether the response
    /// may have checksums, which could confirm a guess of the data.
    pub(crate) fn check_upload(&self, upload: &UploadRow) -> S3Result<bool> {
        self.check_mode(upload)?;
        let names_algorithm = upload
            .checksum
            .is_some_and(|(algorithm, _)| algorithm != DEFAULT_CHECKSUM);
        match store::check_customer_key(&upload.extensions, self.key.as_ref()) {
            Err(cause) if names_algorithm || self.key.is_some() => Err(from_store(cause)),
            checked => Ok(checked.is_ok()),
        }
    }

    /// The response headers for an object or upload with this encryption.
    pub(crate) fn headers(&self, encryption: Option<Encryption>) -> HeaderMap {
        let pairs = match encryption.map(|encryption| encryption.method) {
            None => Vec::new(),
            Some(Method::Cluster) => vec![(MODE, Some(AES.to_owned()))],
            Some(Method::Kms { key_id, .. }) => vec![
                (MODE, Some(KMS.to_owned())),
                (KEY_ID, key_id),
                (CONTEXT, self.context()),
            ],
            Some(Method::Customer) => vec![
                (CUSTOMER[0], Some(AES.to_owned())),
                (CUSTOMER[2], self.key.as_ref().map(md5_text)),
            ],
        };
        let header = |(name, text): (&str, Option<String>)| {
            Some((name.parse().ok()?, HeaderValue::try_from(text?.into_bytes()).ok()?))
        };
        pairs.into_iter().filter_map(header).collect()
    }

    fn context(&self) -> Option<String> {
        match &self.method {
            Some(Method::Kms { context, .. }) => context.clone(),
            _ => None,
        }
    }
}

/// The headers that ask for this encryption, as far as conditions see them.
pub(crate) fn request_headers(encryption: Option<Encryption>) -> Vec<(&'static str, String)> {
    match encryption.map(|encryption| encryption.method) {
        None => Vec::new(),
        Some(Method::Cluster) => vec![(MODE, AES.to_owned())],
        Some(Method::Customer) => vec![(CUSTOMER[0], AES.to_owned())],
        Some(Method::Kms { key_id, .. }) => key_id
            .map(|id| (KEY_ID, id))
            .into_iter()
            .chain([(MODE, KMS.to_owned())])
            .collect(),
    }
}

fn mode_text(method: &Method) -> Option<&'static str> {
    match method {
        Method::Cluster => Some(AES),
        Method::Kms { .. } => Some(KMS),
        Method::Customer => None,
    }
}

fn md5_text(key: &SecretKey) -> String {
    BASE64.encode(Md5::digest(key.reveal()))
}

pub(crate) fn parse_method(
    mode: Option<&str>,
    key_id: Option<String>,
    context: Option<String>,
) -> S3Result<Option<Method>> {
    let is_id = |id: &str| id.len() <= TEXT_BYTES_MAX && id.bytes().all(|byte| byte.is_ascii_graphic());
    let is_map = |json: Vec<u8>| serde_json::from_slice::<BTreeMap<String, String>>(&json).is_ok();
    let is_context = |text: &str| text.len() <= TEXT_BYTES_MAX && BASE64.decode(text).is_ok_and(is_map);
    match mode {
        Some(KMS) if !key_id.as_deref().is_none_or(is_id) => Err(invalid_argument(format!(
            "A KMS key id has at most {TEXT_BYTES_MAX} ASCII characters, and no spaces."
        ))),
        Some(KMS) if !context.as_deref().is_none_or(is_context) => Err(invalid_argument(format!(
            "{CONTEXT} must be a JSON object of strings, in at most {TEXT_BYTES_MAX} characters of base64."
        ))),
        Some(KMS) => Ok(Some(Method::Kms { key_id, context })),
        Some(dual @ "aws:kms:dsse") => Err(not_implemented(dual)),
        None | Some(AES) if key_id.is_some() || context.is_some() => Err(invalid_argument(
            "A KMS key id or context needs the encryption method aws:kms.",
        )),
        None | Some(AES) => Ok(mode.map(|_| Method::Cluster)),
        Some(_) => Err(invalid_argument("The encryption method specified is not supported")),
    }
}

fn take_key(headers: &mut HeaderMap, names: [&'static str; 3]) -> S3Result<Option<SecretKey>> {
    let [algorithm, key, md5] = names.map(|name| take(headers, name));
    let (key, md5) = match (algorithm?, key?, md5?) {
        (None, None, None) => return Ok(None),
        (Some(algorithm), ..) if algorithm != AES => return Err(error("InvalidEncryptionAlgorithmError")),
        (Some(_), Some(key), Some(md5)) => (key, md5),
        _ => {
            return Err(invalid_argument(format!(
                "A customer-provided key needs all of {}.",
                names.join(", ")
            )));
        }
    };
    let key = BASE64.decode(key).ok().and_then(|bytes| SecretKey::from_bytes(&bytes));
    let key = key.ok_or_else(|| {
        invalid_argument("The secret key was invalid for the specified algorithm: it must be 32 bytes in base64.")
    })?;
    if md5_text(&key) != md5 {
        return Err(invalid_argument(
            "The calculated MD5 hash of the key did not match the hash that was provided.",
        ));
    }
    Ok(Some(key))
}

pub(crate) fn read_rule(rule: &Element) -> S3Result<BucketEncryption> {
    let text = |parent: &Element, name| parent.child(name).map(|child| child.text.clone());
    let blocked = rule
        .child("BlockedEncryptionTypes")
        .into_iter()
        .flat_map(|list| &list.children);
    let blocks_customer_keys = match blocked.map(|kind| kind.text.as_str()).collect::<Vec<_>>()[..] {
        [] => None,
        ["NONE"] => Some(false),
        ["SSE-C"] => Some(true),
        _ => {
            return Err(malformed(
                "BlockedEncryptionTypes must have one EncryptionType, NONE or SSE-C",
            ));
        }
    };
    let method = match rule.child("ApplyServerSideEncryptionByDefault") {
        Some(default) => {
            let mode = text(default, "SSEAlgorithm").filter(|mode| mode == AES || mode.starts_with(KMS));
            parse_method(
                Some(&mode.ok_or_else(|| malformed("SSEAlgorithm must be AES256 or aws:kms"))?),
                text(default, "KMSMasterKeyID"),
                None,
            )?
        }
        // SSE-S3 is AWS's default.
        None => (!rule.children.is_empty()).then_some(Method::Cluster),
    };
    Ok(BucketEncryption {
        method: method.ok_or_else(|| malformed("Rule must not be empty"))?,
        bucket_key: text(rule, "BucketKeyEnabled").is_some_and(|text| text == "true"),
        blocks_customer_keys,
    })
}

fn write_rule(setting: &BucketEncryption) -> String {
    let element = |name: &str, content: &str| format!("<{name}>{content}</{name}>");
    let mut default = element("SSEAlgorithm", mode_text(&setting.method).unwrap_or(AES));
    if let Method::Kms { key_id: Some(id), .. } = &setting.method {
        let mut escaped = String::new();
        push_escaped(&mut escaped, id);
        default += &element("KMSMasterKeyID", &escaped);
    }
    let mut rule = element("ApplyServerSideEncryptionByDefault", &default);
    rule += &element("BucketKeyEnabled", &setting.bucket_key.to_string());
    if let Some(blocks) = setting.blocks_customer_keys {
        rule += &element(
            "BlockedEncryptionTypes",
            &element("EncryptionType", if blocks { "SSE-C" } else { "NONE" }),
        );
    }
    element("Rule", &rule)
}

/// PutBucketEncryption.
pub(crate) async fn put(
    edge: &Edge,
    request: S3Request<dto::PutBucketEncryptionInput>,
) -> S3Result<S3Response<dto::PutBucketEncryptionOutput>> {
    let caller = Caller::of(&request)?;
    let bucket = caller.bucket()?;
    let rule = caller.bucket_configuration.as_ref().and_then(|root| root.child("Rule"));
    let setting = read_rule(rule.ok_or_else(|| malformed("Rule is required"))?)?;
    let set = edge.store.set_bucket_encryption(&caller.cx, &bucket, Some(setting));
    set.await.map_err(from_store)?;
    Ok(S3Response::new(Default::default()))
}

/// GetBucketEncryption.
pub(crate) async fn get(
    edge: &Edge,
    request: S3Request<dto::GetBucketEncryptionInput>,
) -> S3Result<S3Response<dto::GetBucketEncryptionOutput>> {
    let caller = Caller::of(&request)?;
    let bucket = caller.bucket()?;
    let setting = edge.store.bucket_encryption(&caller.cx, &bucket).await;
    let setting = setting
        .map_err(from_store)?
        .ok_or_else(|| error("ServerSideEncryptionConfigurationNotFoundError"))?;
    let mut response = S3Response::new(dto::GetBucketEncryptionOutput {
        server_side_encryption_configuration: Some(dto::ServerSideEncryptionConfiguration { rules: Vec::new() }),
    });
    response.extensions.insert(Entries(write_rule(&setting)));
    Ok(response)
}

/// DeleteBucketEncryption.
pub(crate) async fn delete(
    edge: &Edge,
    request: S3Request<dto::DeleteBucketEncryptionInput>,
) -> S3Result<S3Response<dto::DeleteBucketEncryptionOutput>> {
    let caller = Caller::of(&request)?;
    let bucket = caller.bucket()?;
    let set = edge.store.set_bucket_encryption(&caller.cx, &bucket, None);
    set.await.map_err(from_store)?;
    Ok(S3Response::new(Default::default()))
}
