//! IAM's actions, with the parameters that each accepts.

mod absent;
mod attachments;
mod entities;
mod fields;
mod groups;
mod inline;
mod keys;
mod policies;
mod roles;
mod summary;
pub(crate) mod tags;
mod target;
mod versions;

use futures::future::BoxFuture;
use iam::entity::Kind::{Group, Policy, Role, User};

use crate::query::{Call, Error, Xml};

pub(crate) struct Operation {
    pub(crate) action: &'static str,
    pub(crate) parameters: &'static [&'static str],
    pub(crate) run: for<'a> fn(&'a Call<'a>) -> BoxFuture<'a, Result<Xml, Error>>,
}

macro_rules! operations {
    ($($action:ident($($parameter:ident),*) => $module:ident::$function:ident($($argument:expr),*);)+) => {
        pub(crate) static OPERATIONS: &[Operation] = &[$(Operation {
            action: concat!("iam:", stringify!($action)),
            parameters: &[$(stringify!($parameter)),*],
            run: |call| Box::pin($module::$function(call, $($argument),*)),
        }),+];
    };
}

operations! {
    CreateUser(UserName, Path, Tags, PermissionsBoundary) => entities::create(User);
    GetUser(UserName) => entities::get_user();
    UpdateUser(UserName, NewUserName, NewPath) => entities::rename(User);
    CreateGroup(GroupName, Path) => entities::create(Group);
    GetGroup(GroupName, Marker, MaxItems) => groups::get();
    UpdateGroup(GroupName, NewGroupName, NewPath) => entities::rename(Group);
    AddUserToGroup(GroupName, UserName) => groups::add_user();
    RemoveUserFromGroup(GroupName, UserName) => groups::remove_user();
    ListGroupsForUser(UserName, Marker, MaxItems) => groups::of_user();
    CreateRole(
        RoleName, Path, Tags, PermissionsBoundary, AssumeRolePolicyDocument, Description, MaxSessionDuration
    ) => roles::create();
    GetRole(RoleName) => entities::get(Role);
    UpdateRole(RoleName, Description, MaxSessionDuration) => roles::update();
    UpdateRoleDescription(RoleName, Description) => roles::update_description();
    UpdateAssumeRolePolicy(RoleName, PolicyDocument) => roles::update_trust();

    ListUsers(PathPrefix, Marker, MaxItems) => entities::list(User);
    DeleteUser(UserName) => entities::delete(User);
    PutUserPolicy(UserName, PolicyName, PolicyDocument) => inline::put(User);
    GetUserPolicy(UserName, PolicyName) => inline::get(User);
    DeleteUserPolicy(UserName, PolicyName) => inline::delete(User);
    ListUserPolicies(UserName, Marker, MaxItems) => inline::list(User);
    AttachUserPolicy(UserName, PolicyArn) => attachments::attach(User);
    DetachUserPolicy(UserName, PolicyArn) => attachments::detach(User);
    ListAttachedUserPolicies(UserName, PathPrefix, Marker, MaxItems) => attachments::list(User);
    PutUserPermissionsBoundary(UserName, PermissionsBoundary) => attachments::put_boundary(User);
    DeleteUserPermissionsBoundary(UserName) => attachments::delete_boundary(User);

    ListGroups(PathPrefix, Marker, MaxItems) => entities::list(Group);
    DeleteGroup(GroupName) => entities::delete(Group);
    PutGroupPolicy(GroupName, PolicyName, PolicyDocument) => inline::put(Group);
    GetGroupPolicy(GroupName, PolicyName) => inline::get(Group);
    DeleteGroupPolicy(GroupName, PolicyName) => inline::delete(Group);
    ListGroupPolicies(GroupName, Marker, MaxItems) => inline::list(Group);
    AttachGroupPolicy(GroupName, PolicyArn) => attachments::attach(Group);
    DetachGroupPolicy(GroupName, PolicyArn) => attachments::detach(Group);
    ListAttachedGroupPolicies(GroupName, PathPrefix, Marker, MaxItems) => attachments::list(Group);

    ListRoles(PathPrefix, Marker, MaxItems) => entities::list(Role);
    DeleteRole(RoleName) => entities::delete(Role);
    PutRolePolicy(RoleName, PolicyName, PolicyDocument) => inline::put(Role);
    GetRolePolicy(RoleName, PolicyName) => inline::get(Role);
    DeleteRolePolicy(RoleName, PolicyName) => inline::delete(Role);
    ListRolePolicies(RoleName, Marker, MaxItems) => inline::list(Role);
    AttachRolePolicy(RoleName, PolicyArn) => attachments::attach(Role);
    DetachRolePolicy(RoleName, PolicyArn) => attachments::detach(Role);
    ListAttachedRolePolicies(RoleName, PathPrefix, Marker, MaxItems) => attachments::list(Role);
    PutRolePermissionsBoundary(RoleName, PermissionsBoundary) => attachments::put_boundary(Role);
    DeleteRolePermissionsBoundary(RoleName) => attachments::delete_boundary(Role);

    CreatePolicy(PolicyName, Path, Tags, PolicyDocument, Description) => policies::create();
    GetPolicy(PolicyArn) => policies::get();
    DeletePolicy(PolicyArn) => policies::delete();
    ListPolicies(Scope, OnlyAttached, PathPrefix, PolicyUsageFilter, Marker, MaxItems) => policies::list();
    ListEntitiesForPolicy(
        PolicyArn, EntityFilter, PathPrefix, PolicyUsageFilter, Marker, MaxItems
    ) => policies::list_holders();
    CreatePolicyVersion(PolicyArn, PolicyDocument, SetAsDefault) => versions::create();
    GetPolicyVersion(PolicyArn, VersionId) => versions::get();
    DeletePolicyVersion(PolicyArn, VersionId) => versions::delete();
    SetDefaultPolicyVersion(PolicyArn, VersionId) => versions::set_default();
    ListPolicyVersions(PolicyArn, Marker, MaxItems) => versions::list();

    TagUser(UserName, Tags) => tags::add(User);
    UntagUser(UserName, TagKeys) => tags::remove(User);
    ListUserTags(UserName, Marker, MaxItems) => tags::list(User);
    TagRole(RoleName, Tags) => tags::add(Role);
    UntagRole(RoleName, TagKeys) => tags::remove(Role);
    ListRoleTags(RoleName, Marker, MaxItems) => tags::list(Role);
    TagPolicy(PolicyArn, Tags) => tags::add(Policy);
    UntagPolicy(PolicyArn, TagKeys) => tags::remove(Policy);
    ListPolicyTags(PolicyArn, Marker, MaxItems) => tags::list(Policy);

    CreateAccessKey(UserName) => keys::create();
    UpdateAccessKey(UserName, AccessKeyId, Status) => keys::update();
    DeleteAccessKey(UserName, AccessKeyId) => keys::delete();
    ListAccessKeys(UserName, Marker, MaxItems) => keys::list();
    GetAccountSummary() => summary::get();

    ListSSHPublicKeys(UserName, Marker, MaxItems) => absent::list(User, "SSHPublicKeys");
    ListMFADevices(UserName, Marker, MaxItems) => absent::list(User, "MFADevices");
    ListSigningCertificates(UserName, Marker, MaxItems) => absent::list(User, "Certificates");
    ListServiceSpecificCredentials(
        UserName, ServiceName, Marker, MaxItems
    ) => absent::list(User, "ServiceSpecificCredentials");
    ListInstanceProfilesForRole(RoleName, Marker, MaxItems) => absent::list(Role, "InstanceProfiles");
    ListInstanceProfiles(PathPrefix, Marker, MaxItems) => absent::list_in_account("InstanceProfiles");
    GetInstanceProfile(InstanceProfileName) => absent::instance_profile();
    DeleteInstanceProfile(InstanceProfileName) => absent::instance_profile();
    CreateInstanceProfile(InstanceProfileName, Path, Tags) => absent::create_instance_profile();
    ListVirtualMFADevices(AssignmentStatus, Marker, MaxItems) => absent::list_in_account("VirtualMFADevices");
    ListAccountAliases(Marker, MaxItems) => absent::list_in_account("AccountAliases");
    GetLoginProfile(UserName) => absent::login_profile();
    DeleteLoginProfile(UserName) => absent::login_profile();
}
