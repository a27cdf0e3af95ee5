//! An invitation lets whoever has its secret set the first password of one user. The operator chooses the name, because
//! Swift's ACLs can grant access by name.
//!
//! ```text
//! table "invitations"   key = name   value = { "name", "quotas_of", "role", "expires_ms", "user", "project", "digest" }, in row format 2
//! ```

use serde::{Deserialize, Serialize};
use serde_json::json;
use subtle::ConstantTimeEq;

use super::{NewProject, OwnProject};
use crate::model::{Document, Mark};
use crate::row::{PROJECTS, USERS};
use crate::{DEFAULT_DOMAIN, Identity, IdentityError, LoginError, Setter, names};

const TABLE: &str = "invitations";
const INVITATIONS_MAX: usize = 1000;
const NAME_BYTES_MAX: usize = 64;
const VALID_S_MAX: u64 = 90 * 86_400;
const UNUSABLE: LoginError =
    LoginError::Unusable("This invitation was already used, has expired or was revoked. Log in, or ask for a new one.");
const NAME_TAKEN: IdentityError =
    IdentityError::Invalid("A user or project has this name. An administrator must invite you under another.");

/// An invitation, without its secret.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Invitation {
    /// Of the user and of the project.
    pub name: String,
    /// What the user gets.
    #[serde(flatten)]
    pub own: OwnProject,
    /// When its link stops working.
    pub expires_ms: u64,
}

#[derive(Serialize, Deserialize)]
struct Row {
    #[serde(flatten)]
    invitation: Invitation,
    user: String,
    project: String,
    /// BLAKE3 of the secret.
    digest: String,
}

fn digest(secret: &str) -> String {
    blake3::hash(secret.as_bytes()).to_string()
}

fn is_name(name: &str) -> bool {
    name.len() <= NAME_BYTES_MAX
        && name.starts_with(|first: char| first.is_ascii_alphanumeric())
        && name
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || b"@.-_".contains(&byte))
}

impl Identity {
    /// Returns a new invitation and its secret. An earlier one for the name stops working.
    ///
    /// # Errors
    /// When the name is taken or a limit is reached.
    pub async fn invite(
        &self,
        name: &str,
        own: OwnProject,
        valid_s: u64,
    ) -> Result<(Invitation, String), IdentityError> {
        let (records, invalid) = (&self.records, |why| Err(IdentityError::Invalid(why)));
        if !is_name(name) {
            return invalid(
                "a name has 1 to 64 letters, digits, '@', '.', '-' and '_', and begins with a letter or digit",
            );
        }
        if !(1..=VALID_S_MAX).contains(&valid_s) {
            return invalid("an invitation needs a period of validity, of at most 90 days");
        }
        if self.has_directory(DEFAULT_DOMAIN).await? {
            return invalid("the users of the default domain come from LDAP: add the user there");
        }
        self.directory().sso().sign_up.check(&own).await?;
        // An interrupted sign-up continues with its ids.
        let (version, earlier) = records.get::<Row>(TABLE, name).await?.unzip();
        let (user, project) =
            earlier.map_or_else(|| (records.new_id(), records.new_id()), |row| (row.user, row.project));
        for table in [USERS, PROJECTS] {
            if let Some(id) = names::find(records, table, DEFAULT_DOMAIN, name)
                .await?
                .filter(|id| *id != project)
                && records.get::<Mark>(table, &id).await?.is_some()
            {
                return invalid(
                    "a user or project has this name: choose another, or delete a project that an unfinished sign-up has left",
                );
            }
        }
        if version.is_none() && self.invitations().await?.len() >= INVITATIONS_MAX {
            return invalid("a cluster has at most 1,000 open invitations: revoke one");
        }
        let (secret, now_ms) = (records.new_id(), records.common_ms().await?);
        let invitation = Invitation {
            name: name.to_owned(),
            own,
            expires_ms: now_ms + valid_s * 1000,
        };
        let row = Row {
            invitation,
            user,
            project,
            digest: digest(&secret),
        };
        records.note(TABLE, name, version, Some(&row)).await?;
        records.settle().await;
        records.sweep(TABLE, |old: Invitation| old.expires_ms <= now_ms).await?;
        Ok((row.invitation, secret))
    }

    /// Those that can still be used.
    ///
    /// # Errors
    /// When the cluster does not respond.
    pub async fn invitations(&self) -> Result<Vec<Invitation>, IdentityError> {
        let all = self.records.list::<Invitation>(TABLE, "").await?.into_iter();
        Ok(all
            .map(|(_, one)| one)
            .filter(|one| one.expires_ms > self.records.now_ms())
            .collect())
    }

    /// Makes an invitation's link useless.
    ///
    /// # Errors
    /// When there is none.
    pub async fn revoke_invitation(&self, name: &str) -> Result<(), IdentityError> {
        if !is_name(name) || self.records.get::<Mark>(TABLE, name).await?.is_none() {
            return Err(IdentityError::NotFound(
                "invitation",
                format!("{name:.NAME_BYTES_MAX$}"),
            ));
        }
        self.records.remove(TABLE, name).await
    }

    /// Call it before a user is deleted: an interrupted sign-up leaves an invitation that only the user's existence disables.
    ///
    /// # Errors
    /// When the cluster does not respond.
    pub async fn remove_invitation_of(&self, user: &str) -> Result<(), IdentityError> {
        self.records.sweep(TABLE, |row: Row| row.user == user).await
    }

    /// A wrong secret costs no request to the metadata.
    async fn open_invitation(&self, name: &str, secret: &str) -> Result<Row, LoginError> {
        let (records, given) = (&self.records, digest(secret));
        let opens = |row: &Row| {
            bool::from(row.digest.as_bytes().ct_eq(given.as_bytes())) && records.now_ms() < row.invitation.expires_ms
        };
        if !is_name(name) || records.recent(TABLE, name).await?.filter(opens).is_none() {
            return Err(UNUSABLE);
        }
        let row = records
            .get(TABLE, name)
            .await?
            .map(|(_, row)| row)
            .filter(opens)
            .ok_or(UNUSABLE)?;
        match records.get::<Mark>(USERS, &row.user).await? {
            Some(_) => {
                records.remove(TABLE, name).await?;
                Err(UNUSABLE)
            }
            None => Ok(row),
        }
    }

    /// Whether an invitation can be accepted.
    ///
    /// # Errors
    /// [`LoginError::Unusable`].
    pub async fn check_invitation(&self, name: &str, secret: &str) -> Result<(), LoginError> {
        self.open_invitation(name, secret).await.map(drop)
    }

    /// Creates the project, and then the user. Of concurrent calls, one succeeds.
    ///
    /// # Errors
    /// When the invitation or the password is not accepted; may be repeated after any other error.
    pub async fn accept_invitation(&self, name: &str, secret: &str, password: &str) -> Result<(), LoginError> {
        let (
            records,
            Row {
                invitation,
                user,
                project,
                ..
            },
        ) = (&self.records, self.open_invitation(name, secret).await?);
        let fields = [
            ("name", json!(name)),
            ("domain_id", json!(DEFAULT_DOMAIN)),
            ("default_project_id", json!(project)),
            ("enabled", json!(true)),
            ("options", json!({})),
        ];
        let mut row = Document::from_iter(fields.map(|(field, value)| (field.to_owned(), value)));
        self.set_password(&mut row, password, Setter::User).await?;
        let created = async {
            names::take(records, USERS, DEFAULT_DOMAIN, name, &user).await?;
            let new = NewProject {
                id: &project,
                name,
                domain: DEFAULT_DOMAIN,
                user: &user,
            };
            self.directory().sso().sign_up.create(&invitation.own, new).await?;
            // A name that was reserved long ago can have been taken over.
            names::take(records, USERS, DEFAULT_DOMAIN, name, &user).await
        };
        match created.await {
            Err(IdentityError::Taken) => return Err(NAME_TAKEN.into()),
            created => created?,
        }
        self.open_invitation(name, secret).await?;
        match records.insert(USERS, &user, &row).await {
            Err(IdentityError::Taken) => return Err(UNUSABLE),
            inserted => inserted?,
        }
        metrics::counter!("halo_sign_ups_total", "method" => "invitation").increment(1);
        records.remove(TABLE, name).await?;
        records.settle().await;
        Ok(())
    }
}
