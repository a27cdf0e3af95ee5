//! The embedded pages. Most of their names never change, so browsers revalidate them by ETag on every load.

use std::io::Read;
use std::sync::{LazyLock, OnceLock};

use axum::response::{IntoResponse, Response};
use http::{HeaderMap, StatusCode, header};

use crate::error::{Error, Result};
use crate::headers::text_of;

const POLICY: &str =
    "default-src 'self'; base-uri 'none'; form-action 'self'; frame-ancestors 'none'; object-src 'none'";

static FILES: &[(&str, &[u8])] = include!(concat!(env!("OUT_DIR"), "/assets.rs"));
static ASSETS: LazyLock<Vec<Asset>> =
    LazyLock::new(|| FILES.iter().map(|(name, gzip)| Asset::new(name, gzip)).collect());

struct Asset {
    name: &'static str,
    gzip: &'static [u8],
    plain: OnceLock<Vec<u8>>,
    etag: String,
}

impl Asset {
    fn new(name: &'static str, gzip: &'static [u8]) -> Self {
        let etag = format!("W/\"{:.32}\"", blake3::hash(gzip).to_hex().as_str());
        Self {
            name,
            gzip,
            plain: OnceLock::new(),
            etag,
        }
    }

    fn plain(&self) -> &[u8] {
        self.plain.get_or_init(|| {
            let mut bytes = Vec::new();
            flate2::read::GzDecoder::new(self.gzip)
                .read_to_end(&mut bytes)
                .expect("the build script compressed it");
            bytes
        })
    }
}

pub(crate) fn serve(path: &str, headers: &HeaderMap) -> Result<Response> {
    let name = path
        .strip_prefix('/')
        .filter(|name| name.starts_with("assets/"))
        .unwrap_or("index.html");
    file(name, headers)
}

pub(crate) fn file(name: &str, headers: &HeaderMap) -> Result<Response> {
    let asset = ASSETS
        .iter()
        .find(|asset| asset.name == name)
        .ok_or_else(Error::no_route)?;
    let common = [
        (header::CONTENT_TYPE, media_type(name)),
        (header::CONTENT_SECURITY_POLICY, POLICY),
        (header::CACHE_CONTROL, "no-cache"),
        (header::VARY, "Accept-Encoding"),
        (header::ETAG, &asset.etag),
    ];
    Ok(
        if text_of(headers, header::IF_NONE_MATCH).is_some_and(|tags| tags.contains(&asset.etag)) {
            (StatusCode::NOT_MODIFIED, common).into_response()
        } else if text_of(headers, header::ACCEPT_ENCODING).is_some_and(accepts_gzip) {
            (common, [(header::CONTENT_ENCODING, "gzip")], asset.gzip).into_response()
        } else {
            (common, asset.plain()).into_response()
        },
    )
}

fn accepts_gzip(encodings: &str) -> bool {
    encodings.split(',').any(|entry| {
        let (name, weight) = entry.split_once(';').unwrap_or((entry, ""));
        name.trim() == "gzip" && weight.trim().trim_end_matches(['0', '.']) != "q="
    })
}

fn media_type(name: &str) -> &'static str {
    match name.rsplit('.').next() {
        Some("html") => "text/html; charset=utf-8",
        Some("js") => "text/javascript; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("txt" | "md") => "text/plain; charset=utf-8",
        Some("svg") => "image/svg+xml",
        Some("woff2") => "font/woff2",
        _ => "application/octet-stream",
    }
}
