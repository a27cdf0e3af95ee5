//! GetAccountSummary: an account's usage and quotas.

use iam::entity::{Kind, limits};

use super::{groups, roles};
use crate::query::{Call, Error, Xml};

pub(super) async fn get(call: &Call<'_>) -> Result<Xml, Error> {
    call.authorize("*", &[])?;
    let table = call.entities()?;
    let entries = [
        ("Users", table.usage(Kind::User).await?.0),
        ("Groups", table.usage(Kind::Group).await?.0),
        ("Roles", table.usage(Kind::Role).await?.0),
        ("Policies", table.usage(Kind::Policy).await?.0),
        ("Providers", table.usage(Kind::OidcProvider).await?.0),
        ("UsersQuota", Kind::User.count_max()),
        ("GroupsQuota", Kind::Group.count_max()),
        ("RolesQuota", Kind::Role.count_max()),
        ("PoliciesQuota", Kind::Policy.count_max()),
        ("AccessKeysPerUserQuota", limits::KEYS_PER_USER),
        ("GroupsPerUserQuota", groups::GROUPS_PER_USER),
        ("AttachedPoliciesPerUserQuota", limits::ATTACHED_MAX),
        ("AttachedPoliciesPerGroupQuota", limits::ATTACHED_MAX),
        ("AttachedPoliciesPerRoleQuota", limits::ATTACHED_MAX),
        ("UserPolicySizeQuota", limits::inline_size_max(Kind::User)),
        ("GroupPolicySizeQuota", limits::inline_size_max(Kind::Group)),
        ("RolePolicySizeQuota", limits::inline_size_max(Kind::Role)),
        ("AssumeRolePolicySizeQuota", roles::TRUST_POLICY_SIZE),
        ("PolicySizeQuota", limits::POLICY_SIZE),
        ("VersionsPerPolicyQuota", limits::VERSIONS_MAX),
    ];
    let add = |map: Xml, (key, value)| map.child("entry", Xml::new().text("key", key).text("value", value));
    Ok(Xml::new().child("SummaryMap", entries.into_iter().fold(Xml::new(), add)))
}
