//! S3's access control lists and object ownership. These types are stored: add variants at the end.

use serde::{Deserialize, Serialize};

use crate::S3Action;

/// What a grant allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Permission {
    /// List a bucket, or read an object.
    Read,
    /// Write and delete a bucket's objects.
    Write,
    /// Read the ACL.
    ReadAcp,
    /// Replace the ACL.
    WriteAcp,
    /// All four.
    FullControl,
}

impl Permission {
    /// Its name in S3's XML.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Read => "READ",
            Self::Write => "WRITE",
            Self::ReadAcp => "READ_ACP",
            Self::WriteAcp => "WRITE_ACP",
            Self::FullControl => "FULL_CONTROL",
        }
    }

    /// The reverse of [`Self::as_str`].
    pub fn parse(text: &str) -> Option<Self> {
        let all = [
            Self::Read,
            Self::Write,
            Self::ReadAcp,
            Self::WriteAcp,
            Self::FullControl,
        ];
        all.into_iter().find(|permission| permission.as_str() == text)
    }
}

/// Who receives a grant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Grantee {
    /// A project, by its id.
    Account(String),
    /// Anybody, also anonymous callers.
    AllUsers,
    /// Every project.
    AuthenticatedUsers,
    /// AWS's log service, which sends Halo no requests.
    LogDelivery,
}

impl Grantee {
    /// A group's URI.
    pub fn uri(&self) -> Option<&'static str> {
        match self {
            Self::Account(_) => None,
            Self::AllUsers => Some("http://acs.amazonaws.com/groups/global/AllUsers"),
            Self::AuthenticatedUsers => Some("http://acs.amazonaws.com/groups/global/AuthenticatedUsers"),
            Self::LogDelivery => Some("http://acs.amazonaws.com/groups/s3/LogDelivery"),
        }
    }

    /// The reverse of [`Self::uri`].
    pub fn from_uri(uri: &str) -> Option<Self> {
        let groups = [Self::AllUsers, Self::AuthenticatedUsers, Self::LogDelivery];
        groups.into_iter().find(|group| group.uri() == Some(uri))
    }

    /// Whether the public access block applies to it.
    pub fn is_public(&self) -> bool {
        matches!(self, Self::AllUsers | Self::AuthenticatedUsers)
    }
}

/// One entry of an ACL.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Grant {
    /// Who.
    pub grantee: Grantee,
    /// What.
    pub permission: Permission,
}

/// The ACL of a bucket or object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Acl {
    /// The owner's project id.
    pub owner: String,
    /// In the order in which they were set.
    pub grants: Vec<Grant>,
}

impl Acl {
    /// Full control for the owner, and nothing else.
    pub fn private(owner: &str) -> Self {
        Self {
            owner: owner.to_owned(),
            grants: vec![Grant {
                grantee: Grantee::Account(owner.to_owned()),
                permission: Permission::FullControl,
            }],
        }
    }

    /// Whether it grants anything to a public group.
    pub fn is_public(&self) -> bool {
        self.grants.iter().any(|grant| grant.grantee.is_public())
    }

    /// Whether an account may write to this bucket by a grant of its own, and not as part of the public.
    pub fn lets_only_some_write(&self, account: &str) -> bool {
        let mut writers = self.holders(Permission::Write);
        !self.holders(Permission::Write).any(Grantee::is_public)
            && writers.any(|grantee| matches!(grantee, Grantee::Account(id) if id == account))
    }

    pub(crate) fn holders(&self, needed: Permission) -> impl Iterator<Item = &Grantee> {
        let suffices = move |grant: &&Grant| [needed, Permission::FullControl].contains(&grant.permission);
        self.grants.iter().filter(suffices).map(|grant| &grant.grantee)
    }
}

/// Who owns a bucket's objects.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Ownership {
    /// The bucket's owner. ACLs are disabled.
    #[default]
    BucketOwnerEnforced,
    /// The bucket's owner if the writer sends `bucket-owner-full-control`, otherwise the writer.
    BucketOwnerPreferred,
    /// The writer.
    ObjectWriter,
}

impl Ownership {
    /// Its name in S3.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::BucketOwnerEnforced => "BucketOwnerEnforced",
            Self::BucketOwnerPreferred => "BucketOwnerPreferred",
            Self::ObjectWriter => "ObjectWriter",
        }
    }

    /// The reverse of [`Self::as_str`].
    pub fn parse(text: &str) -> Option<Self> {
        let all = [
            Self::BucketOwnerEnforced,
            Self::BucketOwnerPreferred,
            Self::ObjectWriter,
        ];
        all.into_iter().find(|ownership| ownership.as_str() == text)
    }

    /// Whether ACLs have any effect.
    pub fn acls_enabled(self) -> bool {
        self != Self::BucketOwnerEnforced
    }
}

impl S3Action {
    pub(crate) fn object_permission(self) -> Option<Permission> {
        Some(match self {
            Self::GetObject | Self::GetObjectVersion => Permission::Read,
            Self::GetObjectAttributes | Self::GetObjectVersionAttributes => Permission::Read,
            Self::GetObjectAcl | Self::GetObjectVersionAcl => Permission::ReadAcp,
            Self::PutObjectAcl | Self::PutObjectVersionAcl => Permission::WriteAcp,
            _ => return None,
        })
    }

    pub(crate) fn bucket_permission(self) -> Option<Permission> {
        Some(match self {
            Self::ListBucket | Self::ListBucketVersions | Self::ListBucketMultipartUploads => Permission::Read,
            Self::PutObject | Self::DeleteObject => Permission::Write,
            Self::AbortMultipartUpload | Self::ListMultipartUploadParts => Permission::Write,
            Self::GetBucketAcl => Permission::ReadAcp,
            Self::PutBucketAcl => Permission::WriteAcp,
            _ => return None,
        })
    }
}
