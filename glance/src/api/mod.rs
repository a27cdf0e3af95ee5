//! The OpenStack Image API v2: the paths, documents, status codes and messages that its clients expect.
//!
//! One table, [`ROUTES`], lists every endpoint with the policy action that its handler authorizes.

mod changes;
mod data;
mod discovery;
mod images;
mod import;
mod list;
mod members;
mod metadefs;
mod refused;
mod schemas;
mod stores;
mod tasks;
mod usage;

use std::sync::Arc;

use axum::response::Response;
use http::header::CONTENT_RANGE;
use http::{HeaderName, HeaderValue, Method};
use http_server::content_range;
use identity::policy::Target;
use openstack::{Asked, Refusal, Route, Service};

use self::metadefs::inside;
use crate::image::{Image, ImageId};
use crate::patch::Form;
use crate::service::{Images, no_such};

type Call = openstack::Call<Images>;

/// The forms in which changes are taken.
const ACCEPT_PATCH: HeaderName = HeaderName::from_static("accept-patch");

impl Service for Images {
    const NAME: &'static str = "image";
    const DOCUMENT_BYTES_MAX: usize = 64 * 1024;

    #[inline(never)] // Otherwise each calling crate compiles all handlers again.
    fn routes() -> &'static [Route<Self>] {
        ROUTES
    }

    fn refuse(&self, refusal: &Refusal, asked: &Asked) -> Response {
        let mut response = refused::response(refusal, &asked.headers);
        let told = match refusal {
            Refusal::UnsupportedMediaType(_) if asked.method == Method::PATCH => {
                Some((ACCEPT_PATCH, Form::media_types()))
            }
            Refusal::RangeNotSatisfiable { length } => Some((CONTENT_RANGE, content_range(None, *length))),
            _ => None,
        };
        let told = told.and_then(|(name, value)| Some((name, HeaderValue::try_from(value).ok()?)));
        response.headers_mut().extend(told);
        response
    }
}

openstack::routes! {
    /// All endpoints of the image service.
    pub const ROUTES: Images;

    GET "/" ImageOpen => discovery::choices,
    GET "/versions" ImageOpen => discovery::versions,
    GET "/v2/schemas/image" ImageReadSchema => schemas::image,
    GET "/v2/schemas/images" ImageReadSchema => schemas::images,
    GET "/v2/schemas/member" ImageReadSchema => schemas::member,
    GET "/v2/schemas/members" ImageReadSchema => schemas::members,
    GET "/v2/schemas/metadefs/{form}" ImageReadSchema => metadefs::schema,
    GET "/v2/schemas/task" ImageReadSchema => schemas::task,
    GET "/v2/schemas/tasks" ImageReadSchema => schemas::tasks,
    GET "/v2/info/import" ImageReadStore => stores::imports,
    GET "/v2/info/stores" ImageReadStore => stores::list,
    GET "/v2/info/usage" ImageReadUsage => usage::show,
    GET "/v2/info/stores/detail" ImageReadStoreDetail => stores::details,
    DELETE "/v2/stores/{store_id}/{image_id}" ImageDelete => stores::remove,

    GET "/v2/images" ImageList => list::list,
    POST "/v2/images" ImageCreate => images::create,
    GET "/v2/images/{image_id}" ImageRead => images::show,
    DELETE "/v2/images/{image_id}" ImageDelete => images::remove,
    GET "/v2/images/{image_id}/file" ImageDownload => data::download,
    PUT "/v2/images/{image_id}/file" ImageUpload [Stream] => data::upload,
    GET "/hosts/images/{image_id}" ImageDownloadByTicket => data::download_by_ticket,
    PUT "/hosts/images/{image_id}" ImageUploadByTicket [Stream] => data::upload_by_ticket,

    PATCH "/v2/images/{image_id}" ImageModify => changes::patch,
    PUT "/v2/images/{image_id}/tags/{tag}" ImageModify => changes::tag,
    DELETE "/v2/images/{image_id}/tags/{tag}" ImageModify => changes::untag,
    POST "/v2/images/{image_id}/actions/deactivate" ImageDeactivate => changes::deactivate,
    POST "/v2/images/{image_id}/actions/reactivate" ImageReactivate => changes::reactivate,

    GET "/v2/images/{image_id}/members" ImageReadMember => members::list,
    POST "/v2/images/{image_id}/members" ImageAddMember => members::add,
    GET "/v2/images/{image_id}/members/{member_id}" ImageReadMember => members::show,
    PUT "/v2/images/{image_id}/members/{member_id}" ImageAnswerMember => members::answer,
    DELETE "/v2/images/{image_id}/members/{member_id}" ImageDeleteMember => members::remove,

    GET "/v2/metadefs/resource_types" ImageReadMetadef => metadefs::resource_types,
    GET "/v2/metadefs/namespaces" ImageReadMetadef => metadefs::list,
    POST "/v2/metadefs/namespaces" ImageWriteMetadef => metadefs::create,
    GET "/v2/metadefs/namespaces/{namespace}" ImageReadMetadef => metadefs::show,
    PUT "/v2/metadefs/namespaces/{namespace}" ImageWriteMetadef => metadefs::update,
    DELETE "/v2/metadefs/namespaces/{namespace}" ImageWriteMetadef => metadefs::remove,
    GET "/v2/metadefs/namespaces/{namespace}/{kind}" ImageReadMetadef => inside::list,
    POST "/v2/metadefs/namespaces/{namespace}/{kind}" ImageWriteMetadef => inside::add,
    DELETE "/v2/metadefs/namespaces/{namespace}/{kind}" ImageWriteMetadef => inside::clear,
    GET "/v2/metadefs/namespaces/{namespace}/{kind}/{name}" ImageReadMetadef => inside::show,
    POST "/v2/metadefs/namespaces/{namespace}/{kind}/{name}" ImageWriteMetadef => inside::add_named,
    PUT "/v2/metadefs/namespaces/{namespace}/{kind}/{name}" ImageWriteMetadef => inside::update,
    DELETE "/v2/metadefs/namespaces/{namespace}/{kind}/{name}" ImageWriteMetadef => inside::remove,

    PUT "/v2/images/{image_id}/stage" ImageModify [Stream] => data::stage,
    POST "/v2/images/{image_id}/import" ImageModify => import::import,
    GET "/v2/images/{image_id}/tasks" ImageRead => tasks::of_image,
    GET "/v2/tasks" ImageReadTask => tasks::list,
    POST "/v2/tasks" ImageReadTask => tasks::create,
    GET "/v2/tasks/{task_id}" ImageReadTask => tasks::show,
}

/// The Image API over HTTP. The kit's router is generic: named here, it is compiled here and not by whoever serves it.
pub fn router(images: Arc<Images>, kit: openstack::Kit) -> axum::Router {
    openstack::router(images, kit)
}

/// The image that a request is about, if its caller may see it.
async fn seen(call: &Call) -> Result<Image, Refusal> {
    let text = call.parameter("image_id");
    let found = match ImageId::parse(text) {
        Some(id) => call.service.find(id).await?,
        None => None,
    };
    let found = found.filter(|image| image.about.is_seen_by(call.caller.as_deref()));
    found.ok_or_else(|| no_such(text))
}

/// The same, if its caller may do what they ask for to its owner's images.
async fn changeable(call: &Call) -> Result<Image, Refusal> {
    let image = seen(call).await?;
    call.allow(&Target::project(&image.about.owner))?;
    Ok(image)
}
