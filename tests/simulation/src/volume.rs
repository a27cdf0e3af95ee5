//! A client that overwrites the objects of a volume's bucket, whose dead objects are reclaimed within seconds.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use metadata::VOLUME_PROJECT;
use store::{Bucket, PutObject, StoreError};

use crate::history::{Asked, Given, Told};
use crate::store_client::{Client, End, PATIENCE, body};

/// The volume's project and its bucket.
pub(crate) const VOLUME: (&str, &str) = (VOLUME_PROJECT, "disks");
/// Its objects.
pub(crate) const BLOCKS: [&str; 4] = ["blocks/0", "blocks/1", "blocks/2", "blocks/3"];

impl Client {
    pub(crate) async fn volume_bucket(&self) -> Result<Bucket, StoreError> {
        self.store.service_bucket(&self.cx(), VOLUME.0, VOLUME.1).await
    }

    /// Works until its process dies or the world says stop.
    pub(crate) async fn use_volume(self, stop: Arc<AtomicBool>) {
        let bucket = loop {
            match self.volume_bucket().await {
                Ok(bucket) => break bucket,
                Err(_) => tokio::time::sleep(Duration::from_millis(300)).await,
            }
        };
        while !stop.load(Ordering::SeqCst) {
            let key = *self.rng.pick(&BLOCKS).expect("there are some");
            if self.rng.chance(700) {
                self.overwrite(&bucket, key).await;
            } else {
                self.read(&bucket, key).await;
            }
            tokio::time::sleep(self.rng.millis(5..800)).await;
        }
    }

    async fn overwrite(&self, bucket: &Bucket, key: &str) {
        let size = self.notebook.sizes.lock().draw(&self.rng);
        let ticket = self.begin(key, Asked::Write(Given::Always, Some(size)));
        let (cx, put) = (self.cx(), PutObject::plain());
        let asked = self.store.put_object(&cx, bucket, key.into(), put, body(size));
        let end = match tokio::time::timeout(PATIENCE, asked).await {
            Ok(Ok(_)) => End::Told(Told::Done),
            Ok(Err(error)) => self.failed_write(&error),
            Err(_) => End::Nothing,
        };
        self.end(&ticket, &end);
    }

    /// Reads every object; now nothing may fail.
    pub(crate) async fn read_the_volume(&self) {
        let bucket = match self.volume_bucket().await {
            Ok(bucket) => bucket,
            Err(error) => return self.broke(format!("the volume's bucket cannot be found: {error}")),
        };
        for key in BLOCKS {
            self.read_for_certain(&bucket, key).await;
        }
    }
}
