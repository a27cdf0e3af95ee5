//! Stores a plan. It changes and refers to only those entities that an import created.

use std::collections::{BTreeMap, BTreeSet};

use access_policy::minio::USER_TAG;
use iam::Iam;
use iam::entity::{ChangeError, Entities, Entity, Kind, Stored, limits};
use identity::IdentityError;

use super::Report;
use super::plan::{DISABLED, Plan, Wanted, deny_all, subject, substitute_name};
use crate::api::apply::{has_document, set_document};

/// Holds an imported entity's name in MinIO. IAM's API refuses to set tags with this prefix.
const SOURCE_TAG: &str = "aws:minio-name";

enum Failure {
    /// Of one entity; the import goes on.
    Refused(String),
    Interrupted(ChangeError),
}

impl From<ChangeError> for Failure {
    fn from(error: ChangeError) -> Self {
        match error {
            ChangeError::TooMany(_) | ChangeError::TooLarge => Self::Refused(error.to_string()),
            _ => Self::Interrupted(error),
        }
    }
}

impl From<IdentityError> for Failure {
    fn from(error: IdentityError) -> Self {
        Self::Interrupted(error.into())
    }
}

struct Writer<'a> {
    iam: &'a Iam,
    project: &'a str,
    table: Entities,
    dry_run: bool,
    /// The names in IAM of what earlier imports created, by [`subject`]; and their ids.
    earlier: BTreeMap<String, (Kind, String)>,
    earlier_ids: BTreeSet<String>,
    /// The names in IAM of all imported entities, as subjects in lower case.
    names: BTreeSet<String>,
    /// The ids of the entities that now agree with the export, by subject.
    done: BTreeMap<String, String>,
    report: Report,
}

pub(super) async fn all(iam: &Iam, project: &str, plan: Plan, dry_run: bool) -> Result<Report, ChangeError> {
    let mut writer = Writer {
        iam,
        project,
        table: iam.entities(project),
        dry_run,
        earlier: BTreeMap::new(),
        earlier_ids: BTreeSet::new(),
        names: BTreeSet::new(),
        done: BTreeMap::new(),
        report: plan.report,
    };
    let mut gone = writer.read_earlier().await?;
    for wanted in &plan.entities {
        gone.remove(&subject(wanted.kind, &wanted.name));
    }
    // These come first, so that they never get what a changed policy adds.
    for subject in &gone {
        writer.retire(subject).await?;
    }
    for wanted in &plan.entities {
        let subject = subject(wanted.kind, &wanted.name);
        match writer.write(&subject, wanted).await {
            Ok(()) => {}
            Err(Failure::Interrupted(error)) => return Err(error),
            Err(Failure::Refused(why)) => {
                writer.report.problems.push(format!("{subject}: not imported: {why}"));
                writer.retire(&subject).await?;
            }
        }
    }
    Ok(writer.report)
}

impl Writer<'_> {
    async fn read_earlier(&mut self) -> Result<BTreeSet<String>, ChangeError> {
        // Listings come from this process's copy, which may lack the end of an interrupted import.
        self.iam.settle().await;
        for kind in [Kind::Policy, Kind::Group, Kind::User] {
            for entity in self.table.list(kind).await? {
                if let Some((_, source)) = entity.tags.iter().find(|(key, _)| key == SOURCE_TAG) {
                    self.names.insert(subject(kind, &entity.name).to_ascii_lowercase());
                    self.earlier.insert(subject(kind, source), (kind, entity.name));
                    self.earlier_ids.insert(entity.id);
                }
            }
        }
        Ok(self.earlier.keys().cloned().collect())
    }

    async fn find_earlier(&self, subject: &str) -> Result<Option<Stored>, ChangeError> {
        let Some((kind, name)) = self.earlier.get(subject) else {
            return Ok(None);
        };
        let found = self.table.find(*kind, name).await?;
        Ok(found.filter(|found| self.earlier_ids.contains(&found.id)))
    }

    /// Disables a user of an earlier import. Nothing is deleted, so the right export undoes a wrong one.
    async fn retire(&mut self, subject: &str) -> Result<(), ChangeError> {
        let Some(mut entity) = self.find_earlier(subject).await? else {
            return Ok(());
        };
        if entity.kind != Kind::User {
            self.report
                .notes
                .push(format!("{subject}: it stays as an earlier import left it"));
        } else if entity.inline.insert(DISABLED.to_owned(), deny_all()) != Some(deny_all()) {
            self.report.changes.push(format!("{subject}: disable"));
            if !self.dry_run {
                self.table.save(entity).await?;
            }
        }
        Ok(())
    }

    async fn write(&mut self, subject: &str, wanted: &Wanted) -> Result<(), Failure> {
        let stored = self.find_earlier(subject).await?;
        let before = match &stored {
            Some(stored) => Entity::clone(stored),
            None => self.new_entity(wanted).await?,
        };
        let entity = self.updated(before.clone(), wanted).map_err(Failure::Refused)?;
        let secret = self.missing_secret(&entity, wanted).await?;
        let id = entity.id.clone();
        if stored.is_none() || secret.is_some() || differ(&before, &entity) {
            let change = match stored {
                Some(_) => format!("{subject}: update"),
                None if entity.name == wanted.name => format!("{subject}: create"),
                None => format!("{subject}: create as {}", entity.name),
            };
            if !self.dry_run {
                self.store(stored, entity, &wanted.name, secret).await?;
            }
            self.report.changes.push(change);
        }
        if before.keys.iter().any(|key| key.id == wanted.name && key.inactive) {
            self.report
                .notes
                .push(format!("{subject}: its access key was deactivated, and stays so"));
        }
        self.done.insert(subject.to_owned(), id);
        Ok(())
    }

    async fn new_entity(&mut self, wanted: &Wanted) -> Result<Entity, Failure> {
        let (kind, mut name) = (wanted.kind, wanted.name.clone());
        if !limits::is_name(&name, kind) || !self.names.insert(subject(kind, &name).to_ascii_lowercase()) {
            name = substitute_name(&name);
        }
        if self.table.find(kind, &name).await?.is_some() {
            return Err(Failure::Refused(format!("the name {name} is in use in this project")));
        }
        let mut entity = self.iam.new_entity(kind, &name);
        entity.tags.push((SOURCE_TAG.to_owned(), wanted.name.clone()));
        Ok(entity)
    }

    /// Policies, groups and boundaries that were created in Halo stay.
    fn updated(&self, mut entity: Entity, wanted: &Wanted) -> Result<Entity, String> {
        let id_of = |kind, name: &str| {
            let subject = subject(kind, name);
            self.done
                .get(&subject)
                .cloned()
                .ok_or_else(|| format!("it needs the {subject}"))
        };
        for (kind, ids, names) in [
            (Kind::Policy, &mut entity.attached, &wanted.policies),
            (Kind::Group, &mut entity.groups, &wanted.groups),
        ] {
            ids.retain(|id| !self.earlier_ids.contains(id));
            for name in names {
                ids.push(id_of(kind, name)?);
            }
        }
        entity.boundary.take_if(|id| self.earlier_ids.contains(id));
        if let Some(name) = &wanted.boundary
            && entity.boundary.replace(id_of(Kind::Policy, name)?).is_some()
        {
            return Err("it has another permissions boundary: delete that".to_owned());
        }
        entity.inline.remove(DISABLED);
        entity.inline.extend(wanted.inline.clone());
        if let Some(owner) = &wanted.owner {
            entity.tags.retain(|(key, _)| !key.eq_ignore_ascii_case(USER_TAG));
            entity.tags.push((USER_TAG.to_owned(), owner.clone()));
        }
        if let Some(text) = &wanted.document
            && !has_document(&entity, text)
        {
            set_document(&mut entity, text, self.iam.records().now_ms());
        }
        Ok(entity)
    }

    async fn missing_secret<'a>(&self, user: &Entity, wanted: &'a Wanted) -> Result<Option<&'a str>, Failure> {
        let Some(secret) = wanted.secret.as_deref() else {
            return Ok(None);
        };
        if self.table.is_key_of_another(user, &wanted.name).await? {
            return Err(Failure::Refused("its access key is in use in this cluster".to_owned()));
        }
        if user.keys.iter().filter(|key| key.id != wanted.name).count() >= limits::KEYS_PER_USER {
            return Err(Failure::Refused(
                "it has no room for its access key: delete another".to_owned(),
            ));
        }
        Ok((!self.table.has_secret(user, &wanted.name, secret).await?).then_some(secret))
    }

    async fn store(
        &self,
        stored: Option<Stored>,
        entity: Entity,
        key: &str,
        secret: Option<&str>,
    ) -> Result<(), ChangeError> {
        let stored = match stored {
            Some(mut stored) => {
                *stored = entity;
                stored
            }
            None if secret.is_none() => return self.iam.create(self.project, entity).await,
            None => {
                self.iam.create(self.project, entity.clone()).await?;
                let found = self.table.find(entity.kind, &entity.name).await?;
                found
                    .filter(|found| found.id == entity.id)
                    .ok_or(ChangeError::Conflict)?
            }
        };
        match secret {
            Some(secret) => {
                self.table
                    .import_key(stored, key, secret, self.iam.records().now_ms())
                    .await
            }
            None => self.table.save(stored).await,
        }
    }
}

fn differ(left: &Entity, right: &Entity) -> bool {
    let [left, right] = [left, right].map(|entity| {
        let references = BTreeSet::from_iter(entity.attached.iter().chain(&entity.groups));
        (
            references,
            BTreeSet::from_iter(&entity.tags),
            &entity.boundary,
            &entity.inline,
            &entity.versions,
        )
    });
    left != right
}
