//! AWS's policy language, and the one function that authorizes S3, Swift, IAM and STS requests.
//!
//! Knows: policies, ACLs, the public access block, and the order in which AWS evaluates them. Must not know: HTTP, storage or the
//! clock. Callers pass everything in.
//!
//! ```text
//! text -> Policy::parse -> Policy::bind -+-> Identity -> Request -+-> authorize -> Decision
//!                                        +-> Controls ------------+
//! ```
//! Policies are stored as text and parsed again by every process, so a later release must accept all that this parser accepts.

mod acl;
mod arn;
mod authorize;
mod decision;
mod language;
pub mod minio;
mod public;
mod request;
mod scope;

pub use acl::{Acl, Grant, Grantee, Ownership, Permission};
pub use arn::{Account, AccountNumber, Arn, InvalidAccountNumber};
pub use authorize::{Controls, SwiftGrant, authorize, may_except};
pub use decision::{Basis, Deciding, Decision, Refusal};
pub use language::{
    Bindings, Effect, MAX_POLICY_BYTES, NamedPrincipal, Policy, PolicyError, PolicyKind, Statement, is_served,
};
pub use public::{Exposure, PublicAccessBlock};
pub use request::{
    Action, Context, Identity, IdentityKind, Key, Request, Requester, Resource, S3_ARN_HEAD, S3Action, Value,
    equal_ignoring_case,
};
pub use scope::{KeyScope, Services};
