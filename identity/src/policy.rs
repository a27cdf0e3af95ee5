//! The policy table: action x role and scope -> allowed. Every service authorizes with this table and no other.
//!
//! ```text
//! action --TABLE--> grants, any one of which is enough:
//!   Anyone          without a token            Authenticated    with any valid token
//!   Admin           admin role on the system or on the admin project (the whole cluster)
//!   System(role)    the role on the system     Service          the service role, on any scope
//!   Domain(role)    the role on the target's domain, token scoped to it
//!   Project(role)   the role on the target's project, token scoped to it
//!   Owner           the token's user is the target's user
//!   OwnerAs(role)   the same, with the role on the token's scope
//!   Reseller        acts in every account of the object store; ResellerReads: reads in every one
//! ```
//! Roles imply others (admin > manager > member > reader), so a grant names the lowest sufficient role. A caller without a grant
//! is refused. Every action has a row, because one macro generates both [`Action`] and the table.
//!
//! Two rules override the grants: delegated tokens cannot read or change credentials ([`Action::is_in_person`]), and no user can
//! access a service's internal project ([`is_service_project`]).

use crate::token::{
    ROLE_ADMIN, ROLE_MANAGER, ROLE_MEMBER, ROLE_OPERATOR, ROLE_READER, ROLE_RESELLER_READER, ROLE_SERVICE, Scope,
    TokenContext,
};

/// What makes an action allowed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Grant {
    /// Nobody needs a token.
    Anyone,
    /// Every valid token.
    Authenticated,
    /// Administrators of the cluster.
    Admin,
    /// A role on the system.
    System(&'static str),
    /// A role on the target's domain.
    Domain(&'static str),
    /// A role on the target's project.
    Project(&'static str),
    /// The user whom the target belongs to.
    Owner,
    /// The user whom the target belongs to, by a token with a role.
    OwnerAs(&'static str),
    /// The service role.
    Service,
    /// Whoever acts in every account of the object store.
    Reseller,
    /// Whoever reads in every account of the object store.
    ResellerReads,
}

/// What an action is done to. What is not known stays `None` and grants nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Target<'a> {
    /// The project it belongs to.
    pub project: Option<&'a str>,
    /// The domain it lies in.
    pub domain: Option<&'a str>,
    /// The user it belongs to.
    pub user: Option<&'a str>,
}

impl<'a> Target<'a> {
    /// Something of a project.
    #[must_use]
    pub fn project(id: &'a str) -> Self {
        Self {
            project: Some(id),
            ..Self::default()
        }
    }

    /// Something of a domain.
    #[must_use]
    pub fn domain(id: &'a str) -> Self {
        Self {
            domain: Some(id),
            ..Self::default()
        }
    }

    /// Something of a user.
    #[must_use]
    pub fn user(id: &'a str) -> Self {
        Self {
            user: Some(id),
            ..Self::default()
        }
    }
}

/// The project in which the object store notes which objects end; older than the form of the others' names.
pub const EXPIRY_PROJECT: &str = ".expiry";

/// Whether a project is one in which a service keeps its own things, `:images` say. No user, key or role reaches it, an
/// administrator's neither: edges answer as if there were no such project.
#[must_use]
pub fn is_service_project(id: &str) -> bool {
    id.starts_with(':') || id == EXPIRY_PROJECT
}

macro_rules! actions {
    ($($(#[$doc:meta])* $action:ident = $name:literal: $($grant:expr),+;)+) => {
        /// Everything that can be asked of a service.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Action { $($(#[$doc])* $action,)+ }

        /// All actions.
        pub const ACTIONS: &[Action] = &[$(Action::$action),+];

        impl Action {
            /// Its name, `service:verb_noun`.
            #[must_use]
            pub fn name(self) -> &'static str {
                match self { $(Self::$action => $name,)+ }
            }

            /// Who may do it.
            #[must_use]
            pub fn grants(self) -> &'static [Grant] {
                match self { $(Self::$action => &[$($grant),+],)+ }
            }
        }
    };
}

use Grant::{Admin, Anyone, Authenticated, Domain, Owner, OwnerAs, Project, Reseller, ResellerReads, Service, System};

actions! {
    /// Versions of the API, and proving who one is.
    IdentityOpen = "identity:open": Anyone;
    /// One's own scopes, catalog and token.
    IdentitySelf = "identity:self": Authenticated;
    /// Judge or revoke somebody else's token.
    IdentityValidateToken = "identity:validate_token": Admin, Service, System(ROLE_READER);
    /// Revoke somebody else's token.
    IdentityRevokeToken = "identity:revoke_token": Admin;
    /// Turn an EC2 or S3 signature into a token.
    IdentityEc2Authenticate = "identity:ec2_authenticate": Admin, Service;

    /// See domains.
    IdentityReadDomain = "identity:get_domain": Admin, System(ROLE_READER), Domain(ROLE_READER), Project(ROLE_READER);
    /// List domains.
    IdentityListDomains = "identity:list_domains": Admin, System(ROLE_READER), Domain(ROLE_READER);
    /// Make, change, remove domains.
    IdentityWriteDomain = "identity:write_domain": Admin;
    /// See a project.
    IdentityReadProject = "identity:get_project": Admin, System(ROLE_READER), Domain(ROLE_READER), Project(ROLE_READER);
    /// List projects.
    IdentityListProjects = "identity:list_projects": Admin, System(ROLE_READER), Domain(ROLE_READER);
    /// Make, change, remove projects.
    IdentityWriteProject = "identity:write_project": Admin, Domain(ROLE_MANAGER);
    /// See a user.
    IdentityReadUser = "identity:get_user": Admin, System(ROLE_READER), Domain(ROLE_READER), Owner;
    /// List users.
    IdentityListUsers = "identity:list_users": Admin, System(ROLE_READER), Domain(ROLE_READER);
    /// Make, change, remove users.
    IdentityWriteUser = "identity:write_user": Admin, Domain(ROLE_MANAGER);
    /// Change one's password, knowing the old one.
    IdentityChangePassword = "identity:change_password": Anyone;
    /// What a user belongs to.
    IdentityReadMemberships = "identity:list_user_projects": Admin, System(ROLE_READER), Domain(ROLE_READER), Owner;
    /// See groups and who is in them.
    IdentityReadGroup = "identity:get_group": Admin, System(ROLE_READER), Domain(ROLE_READER);
    /// Make, change, remove groups and their members.
    IdentityWriteGroup = "identity:write_group": Admin, Domain(ROLE_MANAGER);
    /// See roles and what they imply.
    IdentityReadRole = "identity:get_role": Admin, System(ROLE_READER), Domain(ROLE_READER), Project(ROLE_MANAGER);
    /// Make, change, remove roles.
    IdentityWriteRole = "identity:write_role": Admin;
    /// See who has which role.
    IdentityReadAssignment = "identity:list_grants": Admin, System(ROLE_READER), Domain(ROLE_READER), Project(ROLE_ADMIN);
    /// Give and take roles. A domain's manager may not give the admin role (checked beside the table).
    IdentityWriteAssignment = "identity:write_grant": Admin, Domain(ROLE_MANAGER);
    /// Give and take roles on the system.
    IdentityWriteSystemAssignment = "identity:write_system_grant": Admin;
    /// See roles on the system.
    IdentityReadSystemAssignment = "identity:list_system_grants": Admin, System(ROLE_READER);
    /// See regions.
    IdentityReadRegion = "identity:get_region": Anyone;
    /// See services and endpoints.
    IdentityReadCatalog = "identity:get_service": Admin, System(ROLE_READER), Service;
    /// Change regions, services and endpoints.
    IdentityWriteCatalog = "identity:write_catalog": Admin;
    /// See credentials.
    IdentityReadCredential = "identity:get_credential": Admin, System(ROLE_READER), Owner;
    /// Make, change, remove credentials.
    IdentityWriteCredential = "identity:write_credential": Admin, Owner;
    /// See application credentials and access rules.
    IdentityReadApplicationCredential = "identity:get_application_credential": Admin, System(ROLE_READER), Owner;
    /// Make application credentials: only for oneself.
    IdentityCreateApplicationCredential = "identity:create_application_credential": Owner;
    /// Remove application credentials and access rules.
    IdentityDeleteApplicationCredential = "identity:delete_application_credential": Admin, Owner;
    /// See a trust: both sides may (the target names whichever of the two asks).
    IdentityReadTrust = "identity:get_trust": Admin, System(ROLE_READER), Owner;
    /// Make a trust: only the trustor.
    IdentityCreateTrust = "identity:create_trust": Owner;
    /// End a trust.
    IdentityDeleteTrust = "identity:delete_trust": Admin, Owner;
    /// See registered limits.
    IdentityReadRegisteredLimit = "identity:get_registered_limit": Authenticated;
    /// See a limit.
    IdentityReadLimit = "identity:get_limit": Admin, System(ROLE_READER), Service, Domain(ROLE_READER), Project(ROLE_READER);
    /// Change limits.
    IdentityWriteLimit = "identity:write_limit": Admin;

    /// What the object store tells everybody: capabilities, health, what pages may ask.
    ObjectStoreOpen = "object-store:open": Anyone;
    /// See an account, list its containers.
    ObjectStoreReadAccount = "object-store:read_account": Project(ROLE_READER), Project(ROLE_OPERATOR), Reseller, ResellerReads;
    /// Change an account's metadata.
    ObjectStoreWriteAccount = "object-store:write_account": Project(ROLE_MEMBER), Project(ROLE_OPERATOR), Reseller;
    /// Remove an account, set its quotas.
    ObjectStoreAdministerAccount = "object-store:administer_account": Reseller;
    /// See a container, list its objects.
    ObjectStoreReadContainer = "object-store:read_container": Project(ROLE_READER), Project(ROLE_OPERATOR), Reseller, ResellerReads;
    /// Make, change, remove containers and their access lists.
    ObjectStoreWriteContainer = "object-store:write_container": Project(ROLE_MEMBER), Project(ROLE_OPERATOR), Reseller;
    /// Read objects.
    ObjectStoreReadObject = "object-store:read_object": Project(ROLE_READER), Project(ROLE_OPERATOR), Reseller, ResellerReads;
    /// Write objects.
    ObjectStoreWriteObject = "object-store:write_object": Project(ROLE_MEMBER), Project(ROLE_OPERATOR), Reseller;

    /// Versions of the image API.
    ImageOpen = "image:open": Anyone;
    /// The forms of its documents.
    ImageReadSchema = "image:get_schema": Authenticated;
    /// Which stores there are, and which ways to import.
    ImageReadStore = "image:get_stores": Authenticated;
    /// What one's own project has, and may have.
    ImageReadUsage = "image:get_usage": Authenticated;
    /// What the stores are made of.
    ImageReadStoreDetail = "image:stores_info_detail": Admin;
    /// List images. One that everybody may see counts as the caller's own, here and below.
    ImageList = "image:get_images": Admin, System(ROLE_READER), Project(ROLE_READER);
    /// See an image.
    ImageRead = "image:get_image": Admin, System(ROLE_READER), Project(ROLE_READER);
    /// Make an image for a project.
    ImageCreate = "image:add_image": Admin, Project(ROLE_MEMBER);
    /// Let everybody see an image.
    ImagePublicize = "image:publicize_image": Admin;
    /// Change an image and its tags.
    ImageModify = "image:modify_image": Admin, Project(ROLE_MEMBER);
    /// Keep an image's bytes from being read.
    ImageDeactivate = "image:deactivate": Admin, Project(ROLE_MEMBER);
    /// Let them be read again.
    ImageReactivate = "image:reactivate": Admin, Project(ROLE_MEMBER);
    /// See which projects an image is shared with. A project that it is shared with sees itself.
    ImageReadMember = "image:get_members": Admin, System(ROLE_READER), Project(ROLE_READER);
    /// Share an image with a project.
    ImageAddMember = "image:add_member": Admin, Project(ROLE_MEMBER);
    /// Accept or reject an image for the project that it is shared with; the target is that project.
    ImageAnswerMember = "image:modify_member": Admin, Project(ROLE_MEMBER);
    /// Share an image with a project no more.
    ImageDeleteMember = "image:delete_member": Admin, Project(ROLE_MEMBER);
    /// Give an image its bytes.
    ImageUpload = "image:upload_image": Admin, Project(ROLE_MEMBER);
    /// Read an image's bytes.
    ImageDownload = "image:download_image": Admin, Project(ROLE_MEMBER);
    /// Read the bytes of a deactivated image.
    ImageDownloadDeactivated = "image:download_deactivated_image": Admin;
    /// Read the bytes of the image that a host's ticket names (checked beside the table).
    ImageDownloadByTicket = "image:download_by_ticket": Anyone;
    /// Upload the snapshot that a host's ticket names (checked beside the table).
    ImageUploadByTicket = "image:upload_by_ticket": Anyone;
    /// See what was imported, for every project.
    ImageReadTask = "image:tasks_api_access": Admin;
    /// Remove an image.
    ImageDelete = "image:delete_image": Admin, Project(ROLE_MEMBER);
    /// See metadata definitions. Public ones count as the caller's own.
    ImageReadMetadef = "image:get_metadefs": Admin, System(ROLE_READER), Project(ROLE_READER);
    /// Make, change and remove metadata definitions.
    ImageWriteMetadef = "image:modify_metadefs": Admin;

    /// List one's buckets.
    S3ListBuckets = "s3:list_buckets": Project(ROLE_READER), Project(ROLE_OPERATOR);
    /// See a bucket, its settings, its objects and uploads.
    S3ReadBucket = "s3:read_bucket": Project(ROLE_READER), Project(ROLE_OPERATOR);
    /// Make, change, remove buckets.
    S3WriteBucket = "s3:write_bucket": Project(ROLE_MEMBER), Project(ROLE_OPERATOR);
    /// Read objects and what stands beside them.
    S3ReadObject = "s3:read_object": Project(ROLE_READER), Project(ROLE_OPERATOR);
    /// Write and remove objects and what stands beside them.
    S3WriteObject = "s3:write_object": Project(ROLE_MEMBER), Project(ROLE_OPERATOR);
    /// Act as the root of the project's account: use IAM, and remove any bucket policy.
    IamManage = "iam:manage": Project(ROLE_MANAGER);

    /// Versions of the API.
    ComputeOpen = "compute:open": Anyone;
    /// See flavors and zones.
    ComputeDiscover = "compute:discover": Authenticated;
    /// See hosts, and on which one a server is; see every project's servers.
    ComputeReadHost = "compute:get_host": Admin, System(ROLE_READER);
    /// See servers, and what was done to them.
    ComputeReadServer = "compute:get_server": Admin, System(ROLE_READER), Project(ROLE_READER);
    /// Make, start, stop, reboot and delete servers, and read their consoles.
    ComputeWriteServer = "compute:write_server": Admin, Project(ROLE_MEMBER);
    /// See what a project may have, and has.
    ComputeReadLimits = "compute:get_limits": Admin, System(ROLE_READER), Project(ROLE_READER);
    /// Reset a server's state, evacuate it, choose its host, read its diagnostics, and change it while it is locked.
    ComputeAdministerServer = "compute:administer_server": Admin;
    /// Disable hosts or force them down; create, change and delete aggregates.
    ComputeWriteHost = "compute:write_host": Admin;
    /// See all private flavors and their access lists.
    ComputeReadAllFlavors = "compute:get_all_flavors": Admin, System(ROLE_READER);
    /// Create, change and delete flavors, their extra specs and access lists.
    ComputeWriteFlavor = "compute:write_flavor": Admin;
    /// See server groups.
    ComputeReadServerGroup = "compute:get_server_group": Admin, System(ROLE_READER), Project(ROLE_READER);
    /// Create and delete server groups.
    ComputeWriteServerGroup = "compute:write_server_group": Admin, Project(ROLE_MEMBER);
    /// Change and reset quotas.
    ComputeWriteQuota = "compute:write_quota": Admin;
    /// See key pairs.
    ComputeReadKeypair = "compute:get_keypair": Admin, System(ROLE_READER), Owner;
    /// Make and delete key pairs. They open the user's next machines, so a token that only reads has no say in them.
    ComputeWriteKeypair = "compute:write_keypair": Admin, OwnerAs(ROLE_MEMBER);

    /// Versions of the API.
    NetworkOpen = "network:open": Anyone;
    /// See the API's extensions.
    NetworkDiscover = "network:discover": Authenticated;
    /// See networks, subnets, ports, routers, floating IPs, security groups and quotas.
    NetworkRead = "network:get": Admin, System(ROLE_READER), Project(ROLE_READER);
    /// Create, change and delete these resources.
    NetworkWrite = "network:write": Admin, Project(ROLE_MEMBER);
    /// Manage external, shared and provider networks, and connect the resources of different projects.
    NetworkAdminister = "network:administer": Admin;

    /// Versions of the API.
    VolumeOpen = "volume:open": Anyone;
    /// See volume types, zones and the API's extensions.
    VolumeDiscover = "volume:discover": Authenticated;
    /// See volumes, snapshots, attachments and quotas.
    VolumeRead = "volume:get": Admin, System(ROLE_READER), Project(ROLE_READER);
    /// Create, change, attach, copy and delete volumes and snapshots.
    VolumeWrite = "volume:write": Admin, Project(ROLE_MEMBER);
    /// Manage volume types and quotas, force a deletion, and attach a volume without a VM.
    VolumeAdminister = "volume:administer": Admin;

    /// Whether a process lives and serves, and its metrics.
    ClusterOpen = "cluster:open": Anyone;
    /// See the cluster's state.
    ClusterRead = "cluster:read": Admin, System(ROLE_READER);
    /// See a project's usage and statements.
    ClusterReadUsage = "cluster:read_usage": Admin, System(ROLE_READER), Project(ROLE_READER);
    /// Operate the cluster.
    ClusterWrite = "cluster:write": Admin;
}

impl Action {
    /// Whether it shows, makes or takes away what opens more than any token does, and for longer: S3 keys, the seeds of
    /// one-time passwords. Only a token that its user got for themselves is good for that, whatever roles others have.
    #[must_use]
    pub fn is_in_person(self) -> bool {
        matches!(self, Self::IdentityReadCredential | Self::IdentityWriteCredential)
    }
}

/// Whether somebody may do something to a target. `None` is a caller without a token.
///
/// Access rules of application credentials are a second question, see [`TokenContext::allows`].
#[must_use]
pub fn allowed(action: Action, context: Option<&TokenContext>, target: &Target<'_>) -> bool {
    if action.is_in_person() && context.is_some_and(TokenContext::is_delegated) {
        return false;
    }
    // IAM's keys would outlast the application credential or the trust.
    let is_borrowed = |context: &TokenContext| context.application_credential.is_some() || context.trust.is_some();
    if action == Action::IamManage && context.is_some_and(is_borrowed) {
        return false;
    }
    if target.project.is_some_and(is_service_project) {
        return false;
    }
    action.grants().iter().any(|grant| granted(*grant, context, target))
}

fn granted(grant: Grant, context: Option<&TokenContext>, target: &Target<'_>) -> bool {
    let Some(context) = context else {
        return grant == Grant::Anyone;
    };
    let same = |mine: &str, wanted: Option<&str>| wanted == Some(mine);
    match grant {
        Anyone | Authenticated => true,
        Admin => context.is_admin(),
        Service => context.has_role(ROLE_SERVICE) && context.scope != Scope::Unscoped,
        Reseller => context.is_reseller(),
        ResellerReads => context.has_role(ROLE_RESELLER_READER) && context.scope != Scope::Unscoped,
        Owner => same(&context.user.id, target.user),
        OwnerAs(role) => same(&context.user.id, target.user) && context.has_role(role),
        System(role) => context.scope == Scope::System && context.has_role(role),
        Domain(role) => {
            let domain = context.domain();
            domain.is_some_and(|domain| same(&domain.id, target.domain)) && context.has_role(role)
        }
        Project(role) => {
            let project = context.project();
            project.is_some_and(|project| same(&project.id, target.project)) && context.has_role(role)
        }
    }
}

#[cfg(test)]
#[path = "policy_tests.rs"]
mod tests;
