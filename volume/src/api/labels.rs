//! Names, descriptions and metadata, of volumes and snapshots alike.

use http::{Method, StatusCode};
use openstack::fields::ReadField;
use openstack::{Answer, Refusal};
use serde_json::json;

use super::fields::{self, check_metadata_size};
use super::{Call, Reply, named, since};
use crate::table::{Row, not_found};
use crate::{Metadata, Snapshot, Volume};

pub(super) const LABELS: [&str; 5] = ["name", "display_name", "description", "display_description", "metadata"];

pub(super) trait Labeled: Row {
    fn name_and_description(&mut self) -> [&mut Option<String>; 2];
    fn metadata(&mut self) -> &mut Metadata;
    fn shown_metadata(&self) -> Metadata;
}

impl Labeled for Volume {
    fn name_and_description(&mut self) -> [&mut Option<String>; 2] {
        [&mut self.name, &mut self.description]
    }

    fn metadata(&mut self) -> &mut Metadata {
        &mut self.metadata
    }

    fn shown_metadata(&self) -> Metadata {
        fields::shown_metadata(&self.metadata, self.damaged)
    }
}

impl Labeled for Snapshot {
    fn name_and_description(&mut self) -> [&mut Option<String>; 2] {
        [&mut self.name, &mut self.description]
    }

    fn metadata(&mut self) -> &mut Metadata {
        &mut self.metadata
    }

    fn shown_metadata(&self) -> Metadata {
        fields::shown_metadata(&self.metadata, self.damaged)
    }
}

/// Applies the PUT of a volume or snapshot.
pub(super) async fn update<T: Labeled>(call: &Call) -> Result<T, Refusal> {
    let id = named::<T>(call).await?.id();
    let given = fields::object(&call.body, T::KIND, &LABELS)?;
    if since(call, 53) && !LABELS.iter().any(|name| given.contains_key(*name)) {
        return Err(Refusal::invalid(T::KIND, "give a name, a description or metadata"));
    }
    let edit = |row: &mut T| {
        for (name, field) in ["name", "description"].into_iter().zip(row.name_and_description()) {
            let value = fields::label(given, name)?;
            if value.is_some() || given.contains_key(name) {
                *field = value;
            }
        }
        if let Some(metadata) = given.read_nonnull("metadata", fields::metadata)? {
            *row.metadata() = metadata;
        }
        Ok(())
    };
    call.service.edit(id, edit).await
}

fn etag(metadata: &Metadata) -> String {
    blake3::hash(&ledger::encode(metadata)).to_hex()[..32].to_owned()
}

async fn change<T: Labeled>(call: &Call, change: impl Fn(&mut Metadata) -> Result<(), Refusal>) -> Result<T, Refusal> {
    let edit = |row: &mut T| {
        let current = etag(row.metadata());
        let matches = |tag: &str| tag == "*" || tag.trim().trim_matches('"') == current;
        if call
            .header("if-match")
            .is_some_and(|tags| !tags.split(',').any(matches))
        {
            return Err(Refusal::PreconditionFailed(
                "The metadata has changed since it was read.".into(),
            ));
        }
        change(row.metadata())?;
        check_metadata_size(row.metadata())
    };
    call.service.edit(named::<T>(call).await?.id(), edit).await
}

pub(super) async fn show_all<T: Labeled>(call: &Call) -> Reply {
    let mut row = named::<T>(call).await?;
    let tag = format!("\"{}\"", etag(row.metadata()));
    Ok(Answer::ok(json!({ "metadata": row.shown_metadata() })).with("etag", tag))
}

/// POST adds to the metadata, and PUT replaces it.
pub(super) async fn set_all<T: Labeled>(call: &Call) -> Reply {
    let set = |metadata: &mut Metadata| {
        if call.method == Method::PUT {
            metadata.clear();
        }
        metadata.extend(fields::metadata("metadata", &call.body["metadata"])?);
        Ok(())
    };
    let row = change::<T>(call, set).await?;
    Ok(Answer::ok(json!({ "metadata": row.shown_metadata() })))
}

pub(super) async fn show<T: Labeled>(call: &Call) -> Reply {
    let key = call.parameter("key");
    let value = named::<T>(call).await?.shown_metadata().remove(key);
    let value = value.ok_or_else(|| not_found("Metadata item", key))?;
    Ok(Answer::ok(json!({ "meta": { key: value } })))
}

pub(super) async fn set<T: Labeled>(call: &Call) -> Reply {
    let set = |metadata: &mut Metadata| {
        let item = fields::metadata("meta", &call.body["meta"])?;
        if !item.keys().eq([call.parameter("key")]) {
            return Err(Refusal::invalid("meta", "it must have exactly the key in the URL"));
        }
        metadata.extend(item);
        Ok(())
    };
    change::<T>(call, set).await?;
    Ok(Answer::ok(json!({ "meta": call.body["meta"] })))
}

pub(super) async fn remove<T: Labeled>(call: &Call) -> Reply {
    let key = call.parameter("key");
    let remove = |metadata: &mut Metadata| {
        metadata
            .remove(key)
            .map(drop)
            .ok_or_else(|| not_found("Metadata item", key))
    };
    change::<T>(call, remove).await?;
    Ok(Answer::empty(StatusCode::OK))
}
