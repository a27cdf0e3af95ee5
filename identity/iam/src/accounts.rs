//! Account numbers.
//!
//! ```text
//! table "iam-accounts"   key = the 12 digits   value = { "project" }
//! ```
//! A project's number is the first of its candidates that no other project has claimed, so S3 requests write
//! nothing. It is claimed before any permission depends on it. Claims are never removed, so a number in a policy
//! never refers to another project later.

use access_policy::AccountNumber;
use identity::IdentityError;
use serde::{Deserialize, Serialize};

use crate::Iam;

const ACCOUNTS: &str = "iam-accounts";
/// Numbers have no leading zero, which spreadsheets and YAML would drop.
const LOWEST: u64 = 100_000_000_000;
const CANDIDATES: u8 = 8;

#[derive(Serialize, Deserialize)]
struct Claim {
    project: String,
}

/// Part of the stored format: an id of 12 digits, then hashes of the id.
fn candidates(project: &str) -> impl Iterator<Item = AccountNumber> {
    let hashed = (0..CANDIDATES).filter_map(move |attempt| {
        let hash = blake3::Hasher::new()
            .update(&[attempt])
            .update(project.as_bytes())
            .finalize();
        AccountNumber::new(LOWEST + u64::from_be_bytes(*hash.as_bytes().first_chunk()?) % (9 * LOWEST))
    });
    project.parse().ok().into_iter().chain(hashed)
}

impl Iam {
    /// The account number of a project.
    ///
    /// # Errors
    /// When the records cannot be read.
    pub async fn account_of(&self, project: &str) -> Result<AccountNumber, IdentityError> {
        let load = || async {
            for number in candidates(project) {
                if self.claimant(number).await?.is_none_or(|claimant| claimant == project) {
                    return Ok(Some(number));
                }
            }
            Ok(None)
        };
        self.caches
            .accounts
            .get(project, load)
            .await?
            .ok_or(IdentityError::Taken)
    }

    /// Whether a project exists and is enabled.
    ///
    /// # Errors
    /// When the records cannot be read.
    pub async fn is_active(&self, project: &str) -> Result<bool, IdentityError> {
        let load = || async { Ok(Some(self.directory.usable_project(project).await?.is_some())) };
        Ok(self.caches.active.get(project, load).await? == Some(true))
    }

    /// The project with an account number; it may have been deleted. This can read all projects, and claims the number.
    ///
    /// # Errors
    /// When the records cannot be read or written.
    pub async fn project_of(&self, account: AccountNumber) -> Result<Option<String>, IdentityError> {
        if let Some(project) = self.claimant(account).await? {
            return Ok(Some(project));
        }
        for project in self.directory.projects().await? {
            if candidates(&project.id).any(|number| number == account) && self.account_of(&project.id).await? == account
            {
                return self.claim(&project.id, account).await;
            }
        }
        Ok(None)
    }

    pub(crate) async fn claimant(&self, account: AccountNumber) -> Result<Option<String>, IdentityError> {
        let claim = self.records().recent::<Claim>(ACCOUNTS, &account.to_string()).await?;
        Ok(claim.map(|claim| claim.project))
    }

    /// Claims a free number. Returns the project that has it.
    pub(crate) async fn claim(&self, project: &str, account: AccountNumber) -> Result<Option<String>, IdentityError> {
        if self.claimant(account).await?.is_none() {
            let claim = Claim {
                project: project.to_owned(),
            };
            match self.records().insert(ACCOUNTS, &account.to_string(), &claim).await {
                Ok(()) | Err(IdentityError::Taken) => self.settle().await,
                Err(error) => return Err(error),
            }
        }
        self.claimant(account).await
    }
}

#[cfg(test)]
mod tests {
    use store::testing::Cluster;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn numbers_are_stable_and_a_claimed_one_is_never_shared() {
        let cluster = Cluster::default();
        let iam = Iam::for_tests(cluster.store.clone());
        let number = iam.account_of("default").await.unwrap();
        assert_eq!(number.to_string(), "134061998602");
        assert_eq!(iam.project_of(number).await.unwrap(), None);
        iam.directory.create_project("a", Some("default".into())).await.unwrap();
        assert_eq!(iam.project_of(number).await.unwrap().as_deref(), Some("default"));

        iam.directory
            .create_project("b", Some(number.to_string()))
            .await
            .unwrap();
        let other = iam.account_of(&number.to_string()).await.unwrap();
        assert_ne!(other, number);
        assert_eq!(iam.project_of(other).await.unwrap(), Some(number.to_string()));
        assert_eq!(
            iam.account_of("012345678901").await.unwrap().to_string(),
            "012345678901"
        );
    }
}
