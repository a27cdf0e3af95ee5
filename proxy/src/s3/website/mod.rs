//! Buckets as static websites. Every page is fetched with an anonymous GetObject, so a site shows nothing that the S3 API
//! would refuse.

mod configuration;
mod pages;
mod visit;

use http::Request;
use hyper::service::Service;
use s3s::S3Result;
use store::{Attributes, ObjectRow};

pub(crate) use self::configuration::{delete, get, put};
pub(crate) use self::visit::{Visitor, Websites};
use super::errors::error_with;
use super::{S3Edge, S3Options};

/// The header, and the stored attribute, that makes an object a redirect.
pub(crate) const REDIRECT: &str = "x-amz-website-redirect-location";
/// AWS's limits.
const REDIRECT_BYTES_MAX: usize = 2048;
const KEY_BYTES_MAX: usize = 1024;

/// The service of a port that has websites only.
#[derive(Clone)]
pub struct WebsitePort(pub S3Edge);

/// Marks the requests of such a port.
#[derive(Clone, Copy)]
struct OnWebsitePort;

impl<B> Service<Request<B>> for WebsitePort
where
    S3Edge: Service<Request<B>>,
{
    type Response = <S3Edge as Service<Request<B>>>::Response;
    type Error = <S3Edge as Service<Request<B>>>::Error;
    type Future = <S3Edge as Service<Request<B>>>::Future;

    fn call(&self, mut request: Request<B>) -> Self::Future {
        request.extensions_mut().insert(OnWebsitePort);
        self.0.call(request)
    }
}

impl S3Options {
    /// Validates `website_domains`.
    ///
    /// # Errors
    /// If one is not a host name, or would take the requests for one of `domains`.
    pub fn check_website_domains(&self) -> Result<(), String> {
        let is_label = |label: &str| !label.is_empty() && label.chars().all(|c| c.is_ascii_alphanumeric() || c == '-');
        let dotted = |name: &str| format!(".{name}").to_ascii_lowercase();
        for domain in &self.website_domains {
            if !domain.split('.').all(is_label) {
                return Err(format!(
                    "proxy.website_domains: write {domain:?} as a host name, without protocol, port or wildcard"
                ));
            }
            if let Some(api) = self.domains.iter().find(|api| dotted(api).ends_with(&dotted(domain))) {
                return Err(format!(
                    "proxy.website_domains: {domain} covers the S3 domain {api}; choose a separate domain"
                ));
            }
        }
        Ok(())
    }
}

fn is_redirect(attribute: &&(String, String)) -> bool {
    attribute.0 == REDIRECT
}

/// Validates the redirect of a new object.
pub(crate) fn check_redirect(attributes: &Attributes) -> S3Result<()> {
    let is_url = |target: &str| {
        ["/", "http://", "https://"]
            .iter()
            .any(|start| target.starts_with(start))
    };
    match attributes.iter().find(is_redirect) {
        Some((_, target)) if !is_url(target) || target.len() > REDIRECT_BYTES_MAX => Err(error_with(
            "InvalidRedirectLocation",
            "The website redirect location must start with /, http:// or https://, and be at most 2 KiB long.",
        )),
        _ => Ok(()),
    }
}

/// The source's metadata with the request's redirect instead of its own; `None` if neither has one.
pub(crate) fn copied_metadata(source: &ObjectRow, requested: &Attributes) -> Option<(Attributes, Attributes)> {
    requested.iter().chain(&source.attributes).find(is_redirect)?;
    // The copy adds a manifest's or symlink's attributes itself.
    let kept = source.attributes.iter();
    let kept = kept.filter(|attribute| !is_redirect(attribute) && !crate::rules::indirect::is_kept(&attribute.0));
    let attributes = kept.chain(requested.iter().find(is_redirect));
    Some((attributes.cloned().collect(), source.user.clone()))
}
