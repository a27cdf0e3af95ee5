//! A service's endpoint table: method, path, policy action and handler.

use std::pin::Pin;
use std::sync::Arc;

use identity::policy::Action;

use crate::answer::Answer;
use crate::call::Call;
use crate::refusal::Refusal;

/// A handler at work.
pub type Answering = Pin<Box<dyn Future<Output = Result<Answer, Refusal>> + Send>>;

/// What a request's body is to its handler.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Takes {
    /// JSON, read whole before the handler begins.
    Document,
    /// Bytes that the handler takes as they come ([`Call::take_stream`]).
    Stream,
}

/// One endpoint.
pub struct Route<S: 'static> {
    /// The HTTP method.
    pub method: &'static str,
    /// The path, parameters in braces.
    pub path: &'static str,
    /// What the policy table is asked for.
    pub action: Action,
    /// What its body is.
    pub takes: Takes,
    /// What answers.
    pub handler: fn(Arc<Call<S>>) -> Answering,
}

/// Makes the table of a service's endpoints. `[Stream]` behind an action: the handler takes the body as it comes.
///
/// ```text
/// openstack::routes! {
///     /// All endpoints of the image service.
///     pub const ROUTES: Glance;
///     GET "/v2/images/{image_id}" ImageRead => images::show,
///     PUT "/v2/images/{image_id}/file" ImageUpload [Stream] => data::upload,
/// }
/// ```
#[macro_export]
macro_rules! routes {
    (
        $(#[$doc:meta])* $visible:vis const $table:ident: $service:ty;
        $($method:ident $path:literal $action:ident $([$takes:ident])? => $handler:path,)+
    ) => {
        $(#[$doc])*
        $visible const $table: &[$crate::Route<$service>] = &[$($crate::Route {
            method: stringify!($method),
            path: $path,
            action: $crate::Action::$action,
            takes: $crate::routes!(@takes $($takes)?),
            handler: |call| Box::pin($handler(call)),
        }),+];
    };
    (@takes) => { $crate::Takes::Document };
    (@takes $takes:ident) => { $crate::Takes::$takes };
}
