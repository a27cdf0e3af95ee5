//! EC2's errors, and those that stand for a service's refusal.

use openstack::Refusal;

pub(crate) type Result<T = ()> = std::result::Result<T, Error>;

/// The codes of refusals that an action has not [renamed](Error::rename).
pub(crate) const LIMIT: &str = "ResourceLimitExceeded";
pub(crate) const STATE: &str = "IncorrectState";
pub(crate) const MISSING: &str = "InvalidID";
pub(crate) const INVALID: &str = "InvalidParameterValue";

/// EC2's codes for the services' named refusals.
const NAMED: [(&str, &str); 12] = [
    ("NoValidHost", "InsufficientInstanceCapacity"),
    ("OverQuota", LIMIT),
    ("IpAddressGenerationFailure", "InsufficientFreeAddressesInSubnet"),
    ("ExternalGatewayForFloatingIPNotFound", "Gateway.NotAttached"),
    ("FloatingIPNotFound", "InvalidAllocationID.NotFound"),
    ("PortNotFound", "InvalidNetworkInterfaceID.NotFound"),
    ("PortInUse", "InvalidNetworkInterface.InUse"),
    ("SecurityGroupNotFound", "InvalidGroup.NotFound"),
    ("SecurityGroupInUse", "DependencyViolation"),
    ("SecurityGroupCannotRemoveDefault", "CannotDelete"),
    ("SecurityGroupDefaultAlreadyExists", "InvalidGroup.Reserved"),
    ("SecurityGroupRuleNotFound", "InvalidSecurityGroupRuleId.NotFound"),
];

#[derive(Debug, thiserror::Error)]
#[error("{code}: {message}")]
pub(crate) struct Error {
    pub(crate) status: u16,
    pub(crate) code: &'static str,
    pub(crate) message: String,
}

impl Error {
    /// A 400, as nearly all of EC2's errors are.
    pub(crate) fn new(code: &'static str, message: impl Into<String>) -> Self {
        Self {
            status: 400,
            code,
            message: message.into(),
        }
    }

    pub(crate) fn invalid(message: impl Into<String>) -> Self {
        Self::new(INVALID, message)
    }

    pub(crate) fn combination(message: impl Into<String>) -> Self {
        Self::new("InvalidParameterCombination", message)
    }

    pub(crate) fn unsupported(message: impl Into<String>) -> Self {
        Self::new("UnsupportedOperation", message)
    }

    pub(crate) fn unauthorized(message: impl Into<String>) -> Self {
        Self::new("UnauthorizedOperation", message).with_status(403)
    }

    pub(crate) fn with_status(self, status: u16) -> Self {
        Self { status, ..self }
    }

    /// For `map_err`: replaces general codes with an action's own.
    pub(crate) fn rename<E: Into<Self>>(codes: &[(&str, &'static str)]) -> impl Fn(E) -> Self {
        |error| {
            let error = error.into();
            let renamed = codes.iter().find(|(general, _)| *general == error.code);
            Self {
                code: renamed.map_or(error.code, |(_, own)| own),
                ..error
            }
        }
    }
}

/// Carries an error out of a closure that a service runs.
impl From<Error> for Refusal {
    fn from(error: Error) -> Self {
        Self::internal(error)
    }
}

impl From<Refusal> for Error {
    fn from(refusal: Refusal) -> Self {
        let message = refusal.to_string();
        let code = match refusal {
            Refusal::Typed(name, _) if name == "SecurityGroupRuleExists" => {
                return Self::new(
                    "InvalidPermission.Duplicate",
                    "The security group already has this rule.",
                );
            }
            Refusal::Typed(name, inner) => match NAMED.iter().find(|(known, _)| *known == name) {
                Some((_, code)) => code,
                None => return Self::from(*inner),
            },
            Refusal::Internal(cause) => {
                return cause.downcast::<Self>().map_or_else(
                    |cause| {
                        tracing::error!(%cause, "a request to the EC2 API failed");
                        Self::new("InternalError", message).with_status(500)
                    },
                    |own| *own,
                );
            }
            Refusal::Unavailable | Refusal::Unreachable(_) => {
                return Self::new("Unavailable", message).with_status(503);
            }
            Refusal::Forbidden(_) if message.starts_with(Refusal::NOT_ALLOWED) => {
                return Self::unauthorized(message);
            }
            // The caller was authorized before, so what is forbidden now is a quota.
            Refusal::Forbidden(_) | Refusal::TooLarge(_) => LIMIT,
            Refusal::NotFound(_) | Refusal::Gone(_) => MISSING,
            Refusal::Conflict(_) => STATE,
            Refusal::NotImplemented(_) => "UnsupportedOperation",
            _ => INVALID,
        };
        Self::new(code, message)
    }
}
