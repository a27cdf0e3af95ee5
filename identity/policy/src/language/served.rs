//! The actions outside S3 that Halo authorizes. A statement that covers none of them may have any condition key.
//!
//! Stored policies must stay valid. So before an action is added to these lists, Halo must know AWS's condition keys for it.

use std::sync::LazyLock;

const EC2: &str = "AllocateAddress AssociateAddress AttachVolume AuthorizeSecurityGroupEgress AuthorizeSecurityGroupIngress \
    CreateDefaultVpc CreateKeyPair CreateSecurityGroup CreateSnapshot CreateTags CreateVolume DeleteKeyPair \
    DeleteSecurityGroup DeleteSnapshot DeleteTags DeleteVolume DescribeAccountAttributes DescribeAddresses \
    DescribeAddressesAttribute DescribeAvailabilityZones DescribeImages DescribeInstanceAttribute \
    DescribeInstanceStatus DescribeInstanceTypes DescribeInstances DescribeKeyPairs DescribeNetworkInterfaces \
    DescribeRegions DescribeSecurityGroupRules DescribeSecurityGroups DescribeSnapshots DescribeSubnets \
    DescribeTags DescribeVolumeStatus DescribeVolumes DescribeVolumesModifications DescribeVpcAttribute \
    DescribeVpcs DetachVolume DisassociateAddress GetConsoleOutput ImportKeyPair ModifyInstanceAttribute \
    ModifyNetworkInterfaceAttribute ModifySecurityGroupRules ModifyVolume RebootInstances ReleaseAddress \
    RevokeSecurityGroupEgress RevokeSecurityGroupIngress RunInstances StartInstances StopInstances \
    TerminateInstances UpdateSecurityGroupRuleDescriptionsEgress UpdateSecurityGroupRuleDescriptionsIngress";
const IAM: &str = "AddClientIDToOpenIDConnectProvider AddUserToGroup AttachGroupPolicy AttachRolePolicy AttachUserPolicy \
    CreateAccessKey CreateGroup CreateInstanceProfile CreateOpenIDConnectProvider CreatePolicy CreatePolicyVersion \
    CreateRole CreateUser DeleteAccessKey DeleteGroup DeleteGroupPolicy DeleteInstanceProfile DeleteLoginProfile \
    DeleteOpenIDConnectProvider DeletePolicy DeletePolicyVersion DeleteRole DeleteRolePermissionsBoundary \
    DeleteRolePolicy DeleteUser DeleteUserPermissionsBoundary DeleteUserPolicy DetachGroupPolicy DetachRolePolicy \
    DetachUserPolicy GetAccountSummary GetGroup GetGroupPolicy GetInstanceProfile GetLoginProfile \
    GetOpenIDConnectProvider GetPolicy GetPolicyVersion GetRole GetRolePolicy GetUser GetUserPolicy ListAccessKeys \
    ListAccountAliases ListAttachedGroupPolicies ListAttachedRolePolicies ListAttachedUserPolicies \
    ListEntitiesForPolicy ListGroupPolicies ListGroups ListGroupsForUser ListInstanceProfiles \
    ListInstanceProfilesForRole ListMFADevices ListOpenIDConnectProviderTags ListOpenIDConnectProviders \
    ListPolicies ListPolicyTags ListPolicyVersions ListRolePolicies ListRoleTags ListRoles ListSSHPublicKeys \
    ListServiceSpecificCredentials ListSigningCertificates ListUserPolicies ListUserTags ListUsers \
    ListVirtualMFADevices PutGroupPolicy PutRolePermissionsBoundary PutRolePolicy PutUserPermissionsBoundary \
    PutUserPolicy RemoveClientIDFromOpenIDConnectProvider RemoveUserFromGroup SetDefaultPolicyVersion \
    TagOpenIDConnectProvider TagPolicy TagRole TagUser UntagOpenIDConnectProvider UntagPolicy UntagRole UntagUser \
    UpdateAccessKey UpdateAssumeRolePolicy UpdateGroup UpdateOpenIDConnectProviderThumbprint UpdateRole \
    UpdateRoleDescription UpdateUser pub";
const STS: &str = "AssumeRole AssumeRoleWithWebIdentity GetCallerIdentity GetSessionToken SetSourceIdentity TagSession";

/// In lower case, with their services.
pub(super) static SERVED: LazyLock<Vec<String>> = LazyLock::new(|| {
    let names = |(service, list): (&'static str, &'static str)| {
        list.split(' ')
            .map(move |name| format!("{service}:{name}").to_ascii_lowercase())
    };
    [("ec2", EC2), ("iam", IAM), ("sts", STS)]
        .into_iter()
        .flat_map(names)
        .collect()
});

/// Whether the parser knows that requests can have this action, such as `iam:GetRole`.
#[must_use]
pub fn is_served(action: &str) -> bool {
    SERVED.contains(&action.to_ascii_lowercase())
}
