//! The service's state, and the lookup, creation and deletion of stored images.

mod turns;

use std::ops::ControlFlow::{Break, Continue};
use std::sync::Arc;
use std::time::Duration;

use clock::{Rng, WallClock};
use http_server::{Admission, AdmissionOptions};
use identity::Identity;
use inspector::{DiskFormat, Inspector};
use ledger::{retry_from, retry_or};
use openstack::Refusal;
use serde::{Deserialize, Serialize};
use store::{
    Bucket, ObjectChange, PAGE_MAX, Record, RecordChange, RecordRefusal, RequestContext, RequestId, STREAM_BYTES_MAX,
    Store, StoreError,
};
use tokio::sync::OnceCell;
use tokio_util::task::TaskTracker;

pub(crate) use self::turns::Turn;
use self::turns::Turns;
use crate::fetch::FETCHES_MAX;
use crate::image::{About, Content, Image, ImageId, Versions};
use crate::quota::{Limits, over};
use crate::rows::{self, Unreadable};
use crate::source::{Destinations, Internet, Network, Web};
use crate::state::{Event, State, Way};
use crate::taps::HashAlgo;
use crate::task::Report;

/// The project that the images' bucket belongs to; no edge can name it.
const PROJECT: &str = ":images";
/// The bucket of all images.
const BUCKET: &str = "images";
/// How long the cluster may take to answer.
const DEADLINE: Duration = Duration::from_secs(10);

/// What operators set of the image service, under these names.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ImageSettings {
    /// Whether an image must be of the disk format that it is declared to be.
    pub check_disk_format: bool,
    /// Ports of web servers that images are imported from.
    pub import_ports: Vec<u16>,
    /// Networks beside the internet that they may be in: `10.1.0.0/16`, or one address.
    pub import_networks: Vec<String>,
    /// The HTTP proxy for imports from the internet: `http://[USER:PASSWORD@]HOST:PORT`.
    pub import_proxy: Option<String>,
    /// Whether that proxy is given host names, and is trusted to keep imports out of internal networks.
    pub import_proxy_resolves: bool,
    /// The digest that new images are known by, beside their MD5.
    pub os_hash_algo: HashAlgo,
    /// The storage policy that keeps the data of new images; the default one without it.
    pub storage_policy: Option<String>,
    /// How long a planned stop of the process waits for uploads, in seconds.
    pub stop_wait_s: u64,
}

impl Default for ImageSettings {
    fn default() -> Self {
        Self {
            check_disk_format: true,
            import_ports: vec![80, 443],
            import_networks: Vec::new(),
            import_proxy: None,
            import_proxy_resolves: false,
            os_hash_algo: HashAlgo::default(),
            storage_policy: None,
            stop_wait_s: 15,
        }
    }
}

/// Settings of the image service.
#[derive(Clone, Debug)]
pub struct ImagesOptions {
    /// What operators set.
    pub settings: ImageSettings,
    /// The most bytes of one image.
    pub image_bytes_max: u64,
    /// Where imports may connect.
    pub destinations: Destinations,
    /// How they do.
    pub network: Arc<dyn Network>,
    /// Imports under way. Whoever stops the process waits for them, as for uploads.
    pub running: TaskTracker,
}

impl ImagesOptions {
    /// With what operators set.
    ///
    /// # Errors
    /// With the setting that is wrong, and why.
    pub fn of(settings: ImageSettings) -> Result<Self, String> {
        Ok(Self {
            destinations: Destinations::new(&settings)?,
            settings,
            ..Self::default()
        })
    }
}

impl Default for ImagesOptions {
    fn default() -> Self {
        Self {
            settings: ImageSettings::default(),
            image_bytes_max: STREAM_BYTES_MAX,
            destinations: Destinations::default(),
            network: Arc::new(Internet),
            running: TaskTracker::new(),
        }
    }
}

/// The image service of one process.
pub struct Images {
    pub(crate) store: Store,
    pub(crate) identity: Arc<Identity>,
    pub(crate) clock: Arc<dyn WallClock>,
    pub(crate) rng: Arc<dyn Rng>,
    pub(crate) options: ImagesOptions,
    pub(crate) web: Web,
    /// Seats of the imports that this process fetches; each project finds one.
    pub(crate) fetches: Admission,
    /// Whose lists are put together now.
    pub(crate) lists: Turns,
    bucket: OnceCell<Bucket>,
}

impl Images {
    /// The service over `store`. Its endpoints come with [`openstack::router`]; [`Self::watch`] runs beside them.
    #[must_use]
    pub fn new(
        store: Store,
        identity: Arc<Identity>,
        clock: Arc<dyn WallClock>,
        rng: Arc<dyn Rng>,
        options: ImagesOptions,
    ) -> Self {
        Self {
            store,
            identity,
            clock,
            rng,
            web: Web::new(options.network.clone(), options.destinations.clone()),
            fetches: Admission::new(AdmissionOptions {
                requests_max: FETCHES_MAX,
                // What they hold is bounded by the store.
                bytes_max: u64::MAX,
            }),
            lists: Turns::new(),
            options,
            bucket: OnceCell::new(),
        }
    }

    /// A new request to the cluster.
    pub(crate) fn request(&self) -> RequestContext {
        self.request_for(PROJECT)
    }

    /// The same for a project: one whose objects are read, or whose part of the store's memory an image's bytes take.
    pub(crate) fn request_for(&self, project: &str) -> RequestContext {
        let request = RequestId::new(self.clock.now_ms(), self.rng.u128());
        RequestContext::new(request, project.to_owned(), DEADLINE)
    }

    /// Where all images lie; made by whoever needs it first.
    pub(crate) async fn bucket(&self) -> Result<&Bucket, StoreError> {
        let found = || async { self.store.service_bucket(&self.request(), PROJECT, BUCKET).await };
        self.bucket.get_or_try_init(found).await
    }

    /// The same for new data: what is put there is kept as operators say it today.
    pub(crate) async fn bucket_for_data(&self) -> Result<Bucket, StoreError> {
        let bucket = self.bucket().await?;
        let Some(name) = &self.options.settings.storage_policy else {
            return Ok(bucket.clone());
        };
        let policy = self.store.policies().id_of(name).ok_or_else(|| {
            let why = format!("the storage policy {name} set in [image] does not exist: see `halo admin policy list`");
            StoreError::Unavailable(why)
        })?;
        Ok(bucket.storing_under(policy))
    }

    /// The inspector of data that is declared to be of this format.
    pub(crate) fn inspector(&self, declared: DiskFormat) -> Inspector {
        if self.options.settings.check_disk_format {
            Inspector::for_upload(declared)
        } else {
            Inspector::lenient(declared)
        }
    }

    /// An image, as it is now.
    pub(crate) async fn find(&self, id: ImageId) -> Result<Option<Image>, Refusal> {
        self.find_some(&[id])
            .await?
            .pop()
            .unwrap_or(Ok(None))
            .map_err(Refusal::internal)
    }

    /// Images by their ids, in one read. When they are large, only those of the first ids: one at the least.
    pub(crate) async fn find_some(&self, ids: &[ImageId]) -> Result<Vec<Result<Option<Image>, Unreadable>>, Refusal> {
        let (cx, bucket) = (self.request(), self.bucket().await?);
        let names = ids.iter().flat_map(|id| rows::of_image(*id)).collect();
        let records = self.store.named_records(&cx, bucket, names).await?;
        let images = ids.iter().zip(records.as_chunks().0);
        Ok(images.map(|(id, records)| rows::image_in(*id, records)).collect())
    }

    /// Makes an image without bytes.
    pub(crate) async fn create(&self, id: ImageId, about: About) -> Result<Image, Refusal> {
        let content = Content::new(State::Queued, about.created_ms);
        let limits = self.limits(&about.owner).await?;
        match self.change(rows::created(id, &about, &content, &limits), None).await {
            Ok(version) => Ok(Image {
                id,
                about,
                content,
                versions: Versions {
                    about: version,
                    content: version,
                },
            }),
            Err(error) => Err(over(&error).unwrap_or_else(|| match error {
                StoreError::RecordRefused { .. } => {
                    Refusal::Conflict(format!("The id {id} is taken by an existing or deleted image."))
                }
                error => error.into(),
            })),
        }
    }

    /// Removes an image, with its bytes, if `check` lets it go. What is under way for it is refused at its end.
    pub(crate) async fn remove(
        &self,
        id: ImageId,
        check: impl Fn(&Image) -> Result<(), Refusal>,
    ) -> Result<(), Refusal> {
        retry_or(
            || busy(id),
            || async {
                let image = self.find(id).await?.ok_or_else(|| no_such(&id.to_string()))?;
                check(&image)?;
                let object = image
                    .content
                    .state
                    .stored()
                    .map(|_| ObjectChange::Delete { key: key_of(id) });
                let mut changes = rows::removed(&image);
                if image.content.state.holder().is_some() {
                    changes.extend(self.released(id).await?);
                }
                // The lease goes with the image, so nobody would end the task of an import whose process is gone.
                if image.content.state.way() == Some(Way::Import)
                    && let Some((task_id, task)) = self.processing_task(id).await?
                {
                    let why = format!("Image {id} was deleted during its upload; the data was discarded.");
                    changes.push(Report::new(task_id, task).failed(&why, self.clock.now_ms()));
                }
                match self.change(changes, object).await {
                    Ok(_) => Ok(Some(())),
                    Err(StoreError::RecordRefused {
                        why: RecordRefusal::Version(_),
                        ..
                    }) => Ok(None),
                    Err(error) => Err(error.into()),
                }
            },
        )
        .await
    }

    /// Says something else about an image: `change` makes it of what the image is, as often as others change it meanwhile.
    pub(crate) async fn retell(
        &self,
        image: Image,
        change: impl Fn(&Image) -> Result<About, Refusal>,
    ) -> Result<Image, Refusal> {
        let (id, change) = (image.id, &change);
        let attempt = |image: Image| async move {
            let about = change(&image)?;
            if about == image.about {
                return Ok(Break(image));
            }
            let changed_ms = self.clock.now_ms();
            let about = About { changed_ms, ..about };
            let limits = if about.owner == image.about.owner {
                Limits::default()
            } else {
                self.limits(&about.owner).await?
            };
            match self.change(rows::retold(&image, &about, &limits), None).await {
                Ok(version) => {
                    let both = rows::is_relied_on(&image.about, &about);
                    let versions = Versions {
                        about: version,
                        content: if both { version } else { image.versions.content },
                    };
                    Ok(Break(Image {
                        about,
                        versions,
                        ..image
                    }))
                }
                Err(error) => self.found_again(id, error).await.map(Continue),
            }
        };
        retry_from(image, || busy(id), attempt).await
    }

    /// Lets something happen to an image's bytes that leaves them as they are, if `check` allows it.
    pub(crate) async fn turn(
        &self,
        image: Image,
        event: &Event,
        check: impl Fn(&Image) -> Result<(), Refusal>,
    ) -> Result<(), Refusal> {
        let (id, check) = (image.id, &check);
        let attempt = |image: Image| async move {
            check(&image)?;
            let status = image.content.state.status();
            let state = image.content.state.after(event.clone()).map_err(|_| {
                Refusal::Forbidden(format!(
                    "Image {id} is {status}; only an image with data can be deactivated or reactivated."
                ))
            })?;
            if state == image.content.state {
                return Ok(Break(()));
            }
            let since_ms = self.clock.now_ms();
            match self
                .change(rows::moved(&image, &Content::new(state, since_ms)), None)
                .await
            {
                Ok(_) => Ok(Break(())),
                Err(error) => self.found_again(id, error).await.map(Continue),
            }
        };
        retry_from(image, || busy(id), attempt).await
    }

    /// The image as others left it, when that is why a change was refused.
    pub(crate) async fn found_again(&self, id: ImageId, error: StoreError) -> Result<Image, Refusal> {
        match error {
            StoreError::RecordRefused {
                why: RecordRefusal::Version(_),
                ..
            } => self.find(id).await?.ok_or_else(|| no_such(&id.to_string())),
            error => Err(over(&error).unwrap_or_else(|| error.into())),
        }
    }

    /// One record.
    pub(crate) async fn record(&self, name: &[u8]) -> Result<Option<Record>, StoreError> {
        let (cx, bucket) = (self.request(), self.bucket().await?);
        self.store.bucket_record(&cx, bucket, name).await
    }

    /// The record of each name.
    pub(crate) async fn named_records(&self, names: &[Vec<u8>]) -> Result<Vec<Option<Record>>, StoreError> {
        let (cx, bucket) = (self.request(), self.bucket().await?);
        self.store.all_named_records(&cx, bucket, names).await
    }

    /// A page of records behind `after`, and whether there are more.
    pub(crate) async fn records(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<(Vec<(Vec<u8>, Record)>, bool), StoreError> {
        let (cx, bucket) = (self.request(), self.bucket().await?);
        self.store.bucket_records(&cx, bucket, prefix, after, limit).await
    }

    /// What `read` makes of each record with this prefix.
    pub(crate) async fn all_records<T>(
        &self,
        prefix: &[u8],
        read: impl Fn(&[u8], &Record) -> Result<T, Refusal>,
    ) -> Result<Vec<T>, Refusal> {
        let (mut found, mut after) = (Vec::new(), None::<Vec<u8>>);
        loop {
            let (records, more) = self.records(prefix, after.as_deref(), PAGE_MAX).await?;
            for (name, record) in &records {
                found.push(read(name, record)?);
            }
            after = records.into_iter().next_back().map(|(name, _)| name);
            if !more || after.is_none() {
                return Ok(found);
            }
        }
    }

    /// Changes records in one entry, all or nothing; answers the version that those written have.
    pub(crate) async fn change(
        &self,
        changes: Vec<RecordChange>,
        object: Option<ObjectChange>,
    ) -> Result<u64, StoreError> {
        let (cx, bucket) = (self.request(), self.bucket().await?);
        Ok(self.store.change_records(&cx, bucket, changes, object).await?.version)
    }
}

/// The object that holds an image's bytes.
pub(crate) fn key_of(id: ImageId) -> store::Key {
    id.to_string().into_bytes()
}

pub(crate) fn busy(id: ImageId) -> Refusal {
    Refusal::Conflict(format!("The image {id} is being changed concurrently; try again."))
}

/// There is no such image, or none that the caller may know of.
pub(crate) fn no_such(id: &str) -> Refusal {
    Refusal::NotFound(format!("No image found with ID {id}"))
}
