//! Creates a cluster's initial records: the default domain, roles, an administrator, projects and the catalog.
//!
//! Bootstrap is idempotent, so it can run at every start. It creates missing records and keeps existing ones, except that
//! endpoints at one of the cluster's former addresses get the current one. If a project with the requested id or name exists, it
//! becomes the administrator's project.
//!
//! Independent records are written concurrently, so that they share disk syncs: one by one they take minutes on slow disks.

use futures::future::{BoxFuture, join, join_all, try_join, try_join_all};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use store::ProjectId;

use crate::directory::Owner;
use crate::error::IdentityError;
use crate::login::{LoginError, Setter};
use crate::model::{Document, Mark};
use crate::names;
use crate::rights::{Actor, Assignment, Place};
use crate::row::{
    ACCESS_KEYS, ASSIGNMENTS, DEFAULT_DOMAIN, DOMAINS, ENDPOINTS, IMPLIED_ROLES, PROJECTS, REGIONS, ROLES, SEEDS,
    SERVICES, USERS,
};
use crate::service::Identity;
use crate::token::{ROLE_ADMIN, ROLE_MANAGER, ROLE_MEMBER, ROLE_READER, ROLE_RESELLER, ROLE_SERVICE};

/// Roles, and what each implies.
const ROLES_AT_FIRST: &[(&str, &[&str])] = &[
    (ROLE_READER, &[]),
    (ROLE_MEMBER, &[ROLE_READER]),
    (ROLE_MANAGER, &[ROLE_MEMBER]),
    (ROLE_ADMIN, &[ROLE_MANAGER]),
    (ROLE_SERVICE, &[]),
    (ROLE_RESELLER, &[]),
];

const SERVICE_PROJECT: &str = "service";
const INTERFACES: [&str; 3] = ["public", "internal", "admin"];

/// What to begin with.
#[derive(Clone, Serialize, Deserialize)]
pub struct Seed {
    /// The administrator's name.
    pub admin: String,
    /// The administrator's password; only used when there is no such user.
    pub password: String,
    /// The project of the administrator and of the first S3 key: its id or its name. Where there is none it gets both.
    pub project: String,
    /// An S3 key that shall be the administrator's.
    #[serde(default)]
    pub access_key: Option<String>,
    /// Its secret.
    #[serde(default)]
    pub secret_key: Option<String>,
    /// The region of the endpoints.
    pub region: String,
    /// What the catalog says.
    #[serde(default)]
    pub catalog: Vec<CatalogEntry>,
    /// The catalogs at the cluster's former addresses. Endpoints that still have one of those URLs get the current one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub former_catalogs: Vec<Vec<CatalogEntry>>,
    /// A secret that keeps readers of the metadata from guessing a chosen password and key by the seed's stored hash.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub salt: Option<String>,
}

/// A service of the catalog, and where it is.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CatalogEntry {
    /// `identity`, `object-store`, …
    #[serde(rename = "type")]
    pub kind: String,
    /// Its name, `keystone` say.
    pub name: String,
    /// Its URL; `$(project_id)s` stands for the token's project.
    pub url: String,
}

impl Identity {
    /// Makes what is missing of `seed`.
    ///
    /// # Errors
    /// When the cluster does not answer; may be repeated.
    pub fn bootstrap<'a>(&'a self, seed: &'a Seed) -> BoxFuture<'a, Result<(), IdentityError>> {
        Box::pin(async move {
            self.update_endpoints(seed).await?;
            // The same seed again is nothing to do: a cluster is started more often than it is made.
            let sown = mark_of(&with_catalog(seed, &seed.catalog));
            if self.records.get::<Mark>(SEEDS, &sown).await?.is_some() {
                return self.move_stray_rights(seed).await;
            }
            let (seeded, project) = try_join(self.seeded_services(seed), self.project_id(&seed.project)).await?;
            let admin = async {
                match seeded {
                    None => self.seed_admin(seed, &project).await.map(Some),
                    Some(_) => Ok(None),
                }
            };
            let others: Vec<BoxFuture<'_, _>> = vec![
                Box::pin(self.seed_domain()),
                Box::pin(self.seed_projects(&seed.project, &project)),
                Box::pin(all(ROLES_AT_FIRST
                    .iter()
                    .map(|(name, _)| self.seed_role(name))
                    .collect())),
                Box::pin(self.seed_catalog(seed, seeded.unwrap_or(0))),
            ];
            let (admin, others) = join(admin, all(others)).await;
            let admin = others.and(admin)?;

            let mut rights: Vec<BoxFuture<'_, _>> = vec![Box::pin(self.seed_implications())];
            if let Some(admin) = &admin {
                let domain = Place::Domain(DEFAULT_DOMAIN.to_owned());
                for place in [Place::System, Place::Project(project.clone()), domain] {
                    rights.push(Box::pin(self.seed_assignment(admin, place, ROLE_ADMIN)));
                }
                rights.push(Box::pin(self.seed_key(seed, &project, admin)));
            }
            all(rights).await?;
            self.move_stray_rights(seed).await?;
            let marks = [mark_of(&with_catalog(seed, &[])), sown];
            all(marks
                .iter()
                .map(|mark| self.records.put(SEEDS, mark, &Mark {}))
                .collect())
            .await
        })
    }

    /// How many of the catalog's first services an earlier run added; none if no run had this administrator and key. What was
    /// removed since must not come back with a longer catalog. Release 0.1 noted the whole seed only.
    async fn seeded_services(&self, seed: &Seed) -> Result<Option<usize>, IdentityError> {
        let catalogs = seed.former_catalogs.iter().chain([&seed.catalog]);
        let starts = catalogs.flat_map(|catalog| (0..=catalog.len()).map(|services| &catalog[..services]));
        let mut reads = Vec::new();
        for start in starts {
            reads.push(async move {
                let mark = mark_of(&with_catalog(seed, start));
                let found = self.records.get::<Mark>(SEEDS, &mark).await?;
                Ok::<_, IdentityError>(found.map(|_| start.len()))
            });
        }
        Ok(try_join_all(reads).await?.into_iter().max().flatten())
    }

    async fn update_endpoints(&self, seed: &Seed) -> Result<(), IdentityError> {
        for former in seed.former_catalogs.concat() {
            let Some(current) = seed.catalog.iter().find(|entry| entry.kind == former.kind) else {
                continue;
            };
            for interface in INTERFACES {
                let id = endpoint_id(current, interface);
                if let Some((version, mut row)) = self.records.get::<Document>(ENDPOINTS, &id).await?
                    && row.get("url") == Some(&json!(former.url))
                {
                    row.insert("url".into(), json!(current.url));
                    self.records.replace(ENDPOINTS, &id, version, &row).await?;
                }
            }
        }
        Ok(())
    }

    async fn seed_domain(&self) -> Result<(), IdentityError> {
        let domain = json!({ "name": "Default", "description": "", "enabled": true, "tags": [], "options": {} });
        names::take(&self.records, DOMAINS, "", "Default", DEFAULT_DOMAIN).await?;
        present(self.records.insert(DOMAINS, DEFAULT_DOMAIN, &domain).await)
    }

    /// The id that the administrator's project has, or will have.
    async fn project_id(&self, wanted: &str) -> Result<ProjectId, IdentityError> {
        let named = names::find(&self.records, PROJECTS, DEFAULT_DOMAIN, wanted);
        let (row, named) = try_join(self.project_row(wanted), named).await?;
        Ok(named.filter(|_| row.is_none()).unwrap_or_else(|| wanted.to_owned()))
    }

    async fn seed_projects(&self, wanted: &str, id: &str) -> Result<(), IdentityError> {
        if wanted.eq_ignore_ascii_case(SERVICE_PROJECT) {
            self.seed_project(wanted, id).await?;
            return self.seed_service_project().await;
        }
        let (own, service) = join(self.seed_project(wanted, id), self.seed_service_project()).await;
        own.and(service)
    }

    async fn seed_project(&self, wanted: &str, id: &str) -> Result<(), IdentityError> {
        if let Some(row) = self.project_row(wanted).await? {
            // A project of a release before users has no name of its own yet.
            if let Some(name) = row.get("name").and_then(Value::as_str) {
                present(names::take(&self.records, PROJECTS, DEFAULT_DOMAIN, name, wanted).await)?;
            }
            return Ok(());
        }
        // An interrupted run may have taken the name without writing the project.
        match self.directory().create_project(wanted, Some(id.to_owned())).await {
            Err(IdentityError::Taken) if self.project_row(id).await?.is_some() => Ok(()),
            made => made.map(drop),
        }
    }

    async fn project_row(&self, id: &str) -> Result<Option<Document>, IdentityError> {
        let found = self.records.get::<Document>(PROJECTS, id).await?;
        Ok(found.map(|(_, row)| row))
    }

    async fn seed_service_project(&self) -> Result<(), IdentityError> {
        let services = match names::find(&self.records, PROJECTS, DEFAULT_DOMAIN, SERVICE_PROJECT).await? {
            Some(_) => Ok(()),
            None => self.directory().create_project(SERVICE_PROJECT, None).await.map(drop),
        };
        present(services)
    }

    /// Release 0.1 took the name of the project for its id. Where the project had another one, the administrator's rights
    /// went to an id that no project has; now they follow the name.
    async fn move_stray_rights(&self, seed: &Seed) -> Result<(), IdentityError> {
        let named = names::find(&self.records, PROJECTS, DEFAULT_DOMAIN, &seed.project).await?;
        let Some(project) = named.filter(|id| *id != seed.project) else {
            return Ok(());
        };
        if self.project_row(&seed.project).await?.is_some() || self.project_row(&project).await?.is_none() {
            return Ok(());
        }
        let admin = names::find(&self.records, USERS, DEFAULT_DOMAIN, &seed.admin).await?;
        let role = names::find(&self.records, ROLES, "", ROLE_ADMIN).await?;
        let Some((admin, role)) = admin.zip(role) else {
            return Ok(());
        };
        let within = |project: &str| Assignment {
            actor: Actor::User(admin.clone()),
            place: Place::Project(project.to_owned()),
            role: role.clone(),
            inherited: false,
        };
        // A project that is deleted takes its assignments along, so nothing else leaves one like this.
        let stray = within(&seed.project).key();
        if self.records.get::<Mark>(ASSIGNMENTS, &stray).await?.is_none() {
            return Ok(());
        }
        let right = within(&project).key();
        self.records.put(ASSIGNMENTS, &right, &Mark {}).await?;
        if let Some((version, mut row)) = self.records.get::<Document>(USERS, &admin).await?
            && row.get("default_project_id") == Some(&json!(seed.project))
        {
            row.insert("default_project_id".into(), json!(project));
            self.records.replace(USERS, &admin, version, &row).await?;
        }
        // Last: it says that there is something left to do.
        self.records.remove(ASSIGNMENTS, &stray).await
    }

    async fn seed_implications(&self) -> Result<(), IdentityError> {
        let mut implications = Vec::new();
        for (name, implied) in ROLES_AT_FIRST {
            implications.extend(implied.iter().map(|other| self.seed_implication(name, other)));
        }
        all(implications).await
    }

    async fn seed_implication(&self, role: &str, implied: &str) -> Result<(), IdentityError> {
        let (id, other) = try_join(self.seed_role(role), self.seed_role(implied)).await?;
        self.records
            .put(IMPLIED_ROLES, &format!("{id}/{other}"), &Mark {})
            .await
    }

    async fn seed_role(&self, name: &str) -> Result<String, IdentityError> {
        if let Some(id) = names::find(&self.records, ROLES, "", name).await?
            && self.records.get::<Document>(ROLES, &id).await?.is_some()
        {
            return Ok(id);
        }
        // An id that follows from the name: two who begin at once make one role.
        let id = id_of("role", name);
        let row = json!({ "name": name, "domain_id": null, "description": null, "options": {} });
        names::take(&self.records, ROLES, "", name, &id).await?;
        present(self.records.insert(ROLES, &id, &row).await)?;
        Ok(id)
    }

    async fn seed_admin(&self, seed: &Seed, project: &str) -> Result<String, IdentityError> {
        if let Some(id) = names::find(&self.records, USERS, DEFAULT_DOMAIN, &seed.admin).await?
            && self.records.get::<Document>(USERS, &id).await?.is_some()
        {
            return Ok(id);
        }
        let id = id_of("user", &seed.admin);
        let mut row = Document::new();
        for (name, value) in [
            ("name", json!(seed.admin)),
            ("domain_id", json!(DEFAULT_DOMAIN)),
            ("default_project_id", json!(project)),
            ("enabled", json!(true)),
            ("options", json!({})),
        ] {
            row.insert(name.into(), value);
        }
        let set = self.set_password(&mut row, &seed.password, Setter::User).await;
        set.map_err(|refused| match refused {
            LoginError::Identity(cause) => cause,
            _ => IdentityError::Invalid("the password does not match the requirements"),
        })?;
        names::take(&self.records, USERS, DEFAULT_DOMAIN, &seed.admin, &id).await?;
        present(self.records.insert(USERS, &id, &row).await)?;
        Ok(id)
    }

    async fn seed_assignment(&self, user: &str, place: Place, role: &str) -> Result<(), IdentityError> {
        let assignment = Assignment {
            actor: Actor::User(user.to_owned()),
            place,
            role: self.seed_role(role).await?,
            inherited: false,
        };
        self.records.put(ASSIGNMENTS, &assignment.key(), &Mark {}).await
    }

    /// The first S3 key becomes the administrator's: one key for both, as `openstack ec2 credentials list` shows it.
    async fn seed_key(&self, seed: &Seed, project: &str, admin: &str) -> Result<(), IdentityError> {
        let (Some(access), Some(secret)) = (&seed.access_key, &seed.secret_key) else {
            return Ok(());
        };
        let owner = Owner {
            user: Some(admin.to_owned()),
            ..Owner::default()
        };
        let made = self
            .directory()
            .import_key_of(project, "made with the cluster", owner, access, secret)
            .await;
        if !matches!(made, Err(IdentityError::Taken)) {
            return made;
        }
        match self.records.get::<Document>(ACCESS_KEYS, access).await? {
            Some((version, mut row)) if row.get("user").is_none_or(Value::is_null) => {
                row.insert("user".into(), json!(admin));
                present(self.records.replace(ACCESS_KEYS, access, version, &row).await)
            }
            _ => Ok(()),
        }
    }

    async fn seed_catalog(&self, seed: &Seed, seeded: usize) -> Result<(), IdentityError> {
        let region = json!({ "description": "", "parent_region_id": null });
        let mut rows = vec![self.seed_row(REGIONS, seed.region.clone(), region)];
        for entry in seed.catalog.iter().skip(seeded) {
            let id = id_of("service", &entry.kind);
            let row = json!({ "type": entry.kind, "name": entry.name, "enabled": true, "description": "" });
            rows.push(self.seed_row(SERVICES, id.clone(), row));
            for interface in INTERFACES {
                let endpoint = endpoint_id(entry, interface);
                let row = json!({
                    "interface": interface, "url": entry.url, "service_id": id, "region_id": seed.region,
                    "region": seed.region, "enabled": true,
                });
                rows.push(self.seed_row(ENDPOINTS, endpoint, row));
            }
        }
        all(rows).await
    }

    async fn seed_row(&self, table: &str, key: String, row: Value) -> Result<(), IdentityError> {
        present(self.records.insert(table, &key, &row).await)
    }
}

/// Runs all steps to their end, and returns the first error.
async fn all<T>(steps: Vec<impl Future<Output = Result<T, IdentityError>>>) -> Result<(), IdentityError> {
    join_all(steps).await.into_iter().try_for_each(|step| step.map(drop))
}

fn endpoint_id(entry: &CatalogEntry, interface: &str) -> String {
    id_of("endpoint", &format!("{}/{interface}", entry.kind))
}

/// The same seed with this catalog alone.
fn with_catalog(seed: &Seed, catalog: &[CatalogEntry]) -> Seed {
    Seed {
        catalog: catalog.to_vec(),
        former_catalogs: Vec::new(),
        ..seed.clone()
    }
}

/// The key under which it is noted that a seed was sown. The hash is a quick one: who reads the metadata can try passwords on
/// it. The ones that are drawn for a new cluster are too long for that, and chosen ones come with a salt.
fn mark_of(seed: &Seed) -> String {
    let text = serde_json::to_vec(seed).expect("a seed of texts has a JSON form");
    let hash = blake3::keyed_hash(blake3::hash(SEEDS.as_bytes()).as_bytes(), &text);
    hash.to_hex().to_string()
}

/// What is there already is fine.
fn present(made: Result<(), IdentityError>) -> Result<(), IdentityError> {
    match made {
        Err(IdentityError::Taken) => Ok(()),
        other => other,
    }
}

fn id_of(kind: &str, name: &str) -> String {
    let hash = blake3::hash(format!("{kind}/{name}").as_bytes());
    hash.to_hex()[..32].to_owned()
}

#[cfg(test)]
#[path = "bootstrap_tests.rs"]
mod tests;
