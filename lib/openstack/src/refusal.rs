//! Why a request failed. Each service reports it in its own error format.

use std::error::Error;

use http::StatusCode;
use identity::policy::Action;
use identity::token::TokenError;
use identity::{IdentityError, LoginError};
use ledger::{Contended, LedgerError};
use store::{Class, StoreError};

/// The answer instead of the one asked for.
#[derive(Debug, thiserror::Error)]
pub enum Refusal {
    /// 400: the request has not the form it must have.
    #[error("{0}")]
    BadRequest(String),
    /// 401: who asks is not known. Why is not told.
    #[error("The request you have made requires authentication.")]
    Unauthorized,
    /// 401 with a reason that only who knows the secret gets to hear.
    #[error("{0}")]
    Unusable(&'static str),
    /// 403: who asks may not do this.
    #[error("{0}")]
    Forbidden(String),
    /// 404: there is no such thing, or none that the caller may know of.
    #[error("{0}")]
    NotFound(String),
    /// 405.
    #[error("The method is not allowed for the requested URL.")]
    MethodNotAllowed,
    /// 406: the service does not speak the version asked for.
    #[error("{0}")]
    NotAcceptable(String),
    /// 409: there is one already, it is in use, or its state does not allow it.
    #[error("{0}")]
    Conflict(String),
    /// 410: it was there, and went while the request was worked on.
    #[error("{0}")]
    Gone(String),
    /// 412: a condition of the request does not hold.
    #[error("{0}")]
    PreconditionFailed(String),
    /// 413: the request, or what is stored with it, is more than there may be.
    #[error("{0}")]
    TooLarge(String),
    /// 415: the body is of a kind that is not taken here.
    #[error("{0}")]
    UnsupportedMediaType(String),
    /// 416: the range lies outside of the `length` bytes there are.
    #[error("The range is outside the data, which has {length} bytes.")]
    RangeNotSatisfiable {
        /// How many there are.
        length: u64,
    },
    /// 501: the API has it, this service does not.
    #[error("{0}")]
    NotImplemented(String),
    /// 503: a queue is full; try again.
    #[error("The service is currently unable to handle the request. Please try again.")]
    Unavailable,
    /// 503: the cluster does not answer; the cause stands in the access log, and is not told.
    #[error("{}", Self::Unavailable)]
    Unreachable(#[source] Box<dyn Error + Send + Sync>),
    /// 500: a human must look; the cause is logged, not told.
    #[error("An unexpected error prevented the server from fulfilling your request.")]
    Internal(#[source] Box<dyn Error + Send + Sync>),
    /// Another refusal with the name of its type, by which Neutron's clients tell errors apart.
    #[error("{1}")]
    Typed(String, Box<Self>),
}

impl Refusal {
    /// How the message of [`Self::not_allowed`] begins.
    pub const NOT_ALLOWED: &str = "You are not authorized to perform the requested action";

    /// 404: `what` is the kind, `id` what was asked for.
    #[must_use]
    pub fn no_such(what: &str, id: &str) -> Self {
        Self::NotFound(format!("Could not find {what}: {id}."))
    }

    /// 400 for a field.
    #[must_use]
    pub fn invalid(field: &str, why: &str) -> Self {
        Self::BadRequest(format!("Invalid input for field '{field}': {why}"))
    }

    /// 400 for a missing field.
    #[must_use]
    pub fn required(field: &str) -> Self {
        Self::BadRequest(format!("'{field}' is a required property"))
    }

    /// 400 for an unknown field or parameter.
    #[must_use]
    pub fn unexpected(field: impl std::fmt::Display) -> Self {
        Self::BadRequest(format!(
            "Additional properties are not allowed ('{field}' was unexpected)"
        ))
    }

    /// 403 for an action of the policy table.
    #[must_use]
    pub fn not_allowed(action: Action) -> Self {
        Self::Forbidden(format!("{}: {}.", Self::NOT_ALLOWED, action.name()))
    }

    /// 500 for whatever a human must look at.
    #[must_use]
    pub fn internal(cause: impl Into<Box<dyn Error + Send + Sync>>) -> Self {
        Self::Internal(cause.into())
    }

    /// Its status.
    #[must_use]
    pub fn status(&self) -> StatusCode {
        match self {
            Self::BadRequest(_) => StatusCode::BAD_REQUEST,
            Self::Unauthorized | Self::Unusable(_) => StatusCode::UNAUTHORIZED,
            Self::Forbidden(_) => StatusCode::FORBIDDEN,
            Self::NotFound(_) => StatusCode::NOT_FOUND,
            Self::MethodNotAllowed => StatusCode::METHOD_NOT_ALLOWED,
            Self::NotAcceptable(_) => StatusCode::NOT_ACCEPTABLE,
            Self::Conflict(_) => StatusCode::CONFLICT,
            Self::Gone(_) => StatusCode::GONE,
            Self::PreconditionFailed(_) => StatusCode::PRECONDITION_FAILED,
            Self::TooLarge(_) => StatusCode::PAYLOAD_TOO_LARGE,
            Self::UnsupportedMediaType(_) => StatusCode::UNSUPPORTED_MEDIA_TYPE,
            Self::RangeNotSatisfiable { .. } => StatusCode::RANGE_NOT_SATISFIABLE,
            Self::NotImplemented(_) => StatusCode::NOT_IMPLEMENTED,
            Self::Unavailable | Self::Unreachable(_) => StatusCode::SERVICE_UNAVAILABLE,
            Self::Internal(_) => StatusCode::INTERNAL_SERVER_ERROR,
            Self::Typed(_, refusal) => refusal.status(),
        }
    }

    /// Its status in words, as OpenStack's services write them.
    #[must_use]
    pub fn title(&self) -> &'static str {
        match self {
            Self::TooLarge(_) => "Request Entity Too Large",
            other => other.status().canonical_reason().unwrap_or_default(),
        }
    }
}

impl From<IdentityError> for Refusal {
    fn from(error: IdentityError) -> Self {
        match error {
            IdentityError::Busy => Self::Unavailable,
            IdentityError::Directory(_) => Self::Unreachable(error.into()),
            IdentityError::Store(cause) => cause.into(),
            IdentityError::Invalid(why) => Self::BadRequest(why.to_owned()),
            IdentityError::Taken => {
                Self::Conflict("Conflict occurred: the resource was changed by another request.".to_owned())
            }
            IdentityError::NoSuchProject => Self::NotFound("Could not find project.".to_owned()),
            IdentityError::NoSuchBucket(_) => Self::invalid("scope", &error.to_string()),
            IdentityError::NoSuchKey => Self::NotFound("Could not find credential.".to_owned()),
            IdentityError::NotFound(what, id) => Self::no_such(what, &id),
            other => Self::internal(other),
        }
    }
}

impl From<TokenError> for Refusal {
    fn from(error: TokenError) -> Self {
        match error {
            TokenError::Invalid => Self::Unauthorized,
            TokenError::Unavailable(cause) => cause.into(),
        }
    }
}

impl From<LoginError> for Refusal {
    fn from(error: LoginError) -> Self {
        match error {
            LoginError::Malformed(why) => Self::BadRequest(why),
            LoginError::Unproven => Self::Unauthorized,
            LoginError::Unusable(why) => Self::Unusable(why),
            LoginError::Forbidden(why) => Self::Forbidden(why),
            LoginError::Contended => Self::Unavailable,
            LoginError::Identity(cause) => cause.into(),
        }
    }
}

impl From<LedgerError> for Refusal {
    fn from(error: LedgerError) -> Self {
        match error {
            LedgerError::Store(error) => error.into(),
            LedgerError::Unreadable(_) => Self::internal(error),
        }
    }
}

impl From<Contended> for Refusal {
    fn from(_: Contended) -> Self {
        Self::Unavailable
    }
}

/// What a service did not explain itself: whether a repeat helps, and whose fault it is.
impl From<StoreError> for Refusal {
    fn from(error: StoreError) -> Self {
        match error {
            StoreError::Body(body) => Self::BadRequest(body.message),
            StoreError::EntityTooLarge => {
                Self::TooLarge("The request body exceeds the maximum object size.".to_owned())
            }
            StoreError::QuotaExceeded => Self::TooLarge("The request exceeds the quota.".to_owned()),
            StoreError::IncompleteBody => {
                Self::BadRequest("The request body does not match its declared length.".to_owned())
            }
            error => match error.class() {
                Class::Later => Self::Unreachable(error.into()),
                Class::Conflict => {
                    Self::Conflict("Conflict occurred: the resource was changed by another request.".to_owned())
                }
                Class::Absent | Class::Refused | Class::Lost | Class::Bug => Self::internal(error),
            },
        }
    }
}
