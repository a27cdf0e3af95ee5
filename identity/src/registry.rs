//! Identity's records, exposed for the services that manage them: `keystone` and `iam`. All other services use
//! [`token`](crate::token), [`policy`](crate::policy) and [`KeySource`](crate::KeySource), and never see a record.
//!
//! ```text
//! Records   rows of JSON in tables of the system shard, with reads and conditional writes
//! tables    what is stored where       names    names that are unique within a domain or a user
//! rights    effective roles, computed from assignments, groups, inheritance and implied roles
//! ```
//! Fields whose names begin with `_` are internal to identity. A caller that revokes a right awaits [`Records::settle`].

pub use crate::directory::Owner;
pub use crate::ldap::directory_id;
pub use crate::model::{AccessKeyRow, ApplicationCredential, Document, End, Mark, TokenPayload, Trust};
pub use crate::records::{COMPUTED_MAX, Records};
pub use crate::secrets::CredentialRow;

/// The records of S3 keys.
pub mod access_keys {
    pub use crate::access_keys::{get, peek, remove, select};
}

/// Names that are unique within something: taken before the row is written, given back after it is removed.
pub mod names {
    pub use crate::names::{find, give_back, take};
}

/// Within what limits are the only ones of their resource.
pub mod limits {
    pub use crate::limits::{own_within, registered_within};
}

/// Who has which role where.
pub mod rights {
    pub use crate::rights::{
        Actor, Assignment, CREDENTIALS_DEPTH_MAX, Located, PROJECT_DEPTH_MAX, Place, TRUSTS_DEPTH_MAX, assigned_to,
        counts_for, groups_of, held_by, makers_up, named, roles_in, trusts_up, usable_domain, usable_project,
        with_implied,
    };
}

/// Tables of the system shard.
pub mod tables {
    pub use crate::row::{
        ACCESS_RULES, APPLICATION_CREDENTIALS, ASSIGNMENTS, CREDENTIALS, DOMAINS, ENDPOINTS, GROUPS, IAM_ACCESS_KEYS,
        IAM_ENTITIES, IMPLIED_ROLES, LIMITS, MEMBERS, PROJECTS, REGIONS, REGISTERED_LIMITS, ROLES, SERVICES, TRUSTS,
        USERS,
    };
}
