//! A versioned bucket in memory.

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use parking_lot::Mutex;

use crate::{Address, Bucket, Connector, Error, Listed, Page};

const PAGE: usize = 3;

/// An object's versions by number. `None` is a delete marker.
pub type Versions = BTreeMap<usize, Option<Bytes>>;

/// Every address leads to it. It does not enforce locks.
#[derive(Clone, Default)]
pub struct MemoryBucket {
    /// By key.
    pub objects: Arc<Mutex<BTreeMap<String, Versions>>>,
    /// How many more writes succeed, and the error of those after them.
    pub fault: Arc<Mutex<Option<(usize, Error)>>>,
}

#[async_trait]
impl Connector for MemoryBucket {
    async fn connect(&self, _: &Address) -> Result<Arc<dyn Bucket>, Error> {
        Ok(Arc::new(self.clone()))
    }
}

#[async_trait]
impl Bucket for MemoryBucket {
    async fn put(&self, key: &str, body: Bytes, _: Option<u64>) -> Result<(), Error> {
        if let Some((left, error)) = &mut *self.fault.lock() {
            *left = left.checked_sub(1).ok_or_else(|| error.clone())?;
        }
        let mut objects = self.objects.lock();
        let versions = objects.entry(key.to_owned()).or_default();
        versions.insert(versions.keys().last().map_or(0, |last| last + 1), Some(body));
        Ok(())
    }

    async fn get(&self, key: &str, version: Option<&str>, _: usize) -> Result<Option<Bytes>, Error> {
        let versions = self.objects.lock().get(key).cloned().unwrap_or_default();
        let found = versions
            .into_iter()
            .rfind(|(number, _)| version.is_none_or(|text| text == number.to_string()));
        Ok(found.and_then(|(_, body)| body))
    }

    async fn list(&self, prefix: &str, next: Option<&str>) -> Result<Page, Error> {
        let mut all = Vec::new();
        for (key, versions) in self.objects.lock().iter().filter(|(key, _)| key.starts_with(prefix)) {
            all.extend(versions.iter().rev().map(|(number, body)| Listed {
                key: key.clone(),
                version: Some(number.to_string()),
                is_marker: body.is_none(),
            }));
        }
        let start = next.and_then(|text| text.parse().ok()).unwrap_or(0);
        Ok(Page {
            next: (all.len() > start + PAGE).then(|| (start + PAGE).to_string()),
            versions: all.into_iter().skip(start).take(PAGE).collect(),
        })
    }

    async fn delete(&self, listed: &Listed) -> Result<(), Error> {
        self.objects.lock().retain(|key, versions| {
            versions.retain(|number, _| *key != listed.key || Some(number.to_string()) != listed.version);
            !versions.is_empty()
        });
        Ok(())
    }
}
