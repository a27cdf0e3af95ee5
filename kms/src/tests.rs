//! Local keys, over an in-memory cluster.

use clock::SystemRng;
use store::testing::{CLUSTER, Cluster, Shape};
use tempfile::TempDir;

use super::*;

const SSE_S3: &EncryptionMethod = &EncryptionMethod::Cluster;
const DATA_KEY: [u8; 32] = [7; 32];

pub(crate) struct Site {
    cluster: Cluster,
    cx: RequestContext,
    pub(crate) kms: Kms,
    pub(crate) folder: TempDir,
}

impl Site {
    pub(crate) fn new() -> Self {
        let (cluster, folder) = (Cluster::new(Shape::default()), TempDir::new().unwrap());
        let kms = Kms::new(
            CLUSTER,
            folder.path().join("keys"),
            None,
            Arc::new(cluster.clock.clone()),
            Arc::new(SystemRng),
        );
        Self {
            cx: cluster.request(),
            cluster,
            kms,
            folder,
        }
    }

    pub(crate) async fn with(file: &KeyFile) -> Self {
        let site = Self::new();
        assert_eq!(site.install(&file.reveal()).await, "");
        site
    }

    async fn install(&self, text: &str) -> String {
        std::fs::write(&self.kms.path, text).unwrap();
        self.problems().await
    }

    pub(crate) async fn problems(&self) -> String {
        self.kms.check(&self.cluster.store, "a").await.unwrap();
        self.records().problems().await.unwrap().concat()
    }

    fn records(&self) -> Records<'_> {
        self.kms.records(&self.cluster.store, &self.cx)
    }

    pub(crate) async fn write(&self, method: &EncryptionMethod) -> Result<Bytes, StoreError> {
        let key = SecretKey::from_bytes(&DATA_KEY).unwrap();
        self.kms.wrap_key(&self.cluster.store, &self.cx, method, &key).await
    }

    pub(crate) async fn reads(&self, method: &EncryptionMethod, wrapped: &[u8]) -> bool {
        let key = self
            .kms
            .unwrap_key(&self.cluster.store, &self.cx, method, wrapped)
            .await;
        key.inspect(|key| assert_eq!(*key.reveal(), DATA_KEY)).is_ok()
    }
}

pub(crate) fn file_of(cluster: ClusterId) -> KeyFile {
    let mut file = KeyFile::new(cluster);
    file.add(&SystemRng).unwrap();
    file
}

pub(crate) fn named(id: &str) -> EncryptionMethod {
    EncryptionMethod::Kms {
        key_id: Some(id.to_owned()),
        context: None,
    }
}

#[tokio::test(start_paused = true)]
async fn key_ids_are_names_aliases_or_arns() {
    let site = Site::with(&file_of(CLUSTER)).await;
    site.records().create("db").await.unwrap();
    for id in [
        "db",
        "alias/db",
        "alias/aws/s3",
        "arn:aws:kms:r:1:key/db",
        "arn:aws:kms:::alias/db",
    ] {
        assert!(site.reads(&named(id), &site.write(&named(id)).await.unwrap()).await);
    }
    for id in [
        "",
        "..",
        "a/b",
        "db?x",
        "halo/sse-s3",
        "arn:aws:s3:::db",
        &"a".repeat(129),
    ] {
        assert!(
            site.records().create(id).await.is_err() && site.write(&named(id)).await.is_err(),
            "{id}"
        );
    }
    assert!(matches!(
        site.write(&named("bd")).await,
        Err(StoreError::Key(KeyError::UnknownKey(_)))
    ));
    assert_eq!(site.records().keys().await.unwrap().len(), 2);
}

#[tokio::test]
async fn a_changed_wrapped_key_or_context_is_an_error() {
    let site = Site::with(&file_of(CLUSTER)).await;
    let [method, other] = ["a", "b"].map(|context| EncryptionMethod::Kms {
        key_id: None,
        context: Some(context.into()),
    });
    let wrapped = site.write(&method).await.unwrap();
    assert!(site.reads(&method, &wrapped).await && !site.reads(&other, &wrapped).await);
    for at in 0..wrapped.len() {
        let mut changed = wrapped.to_vec();
        changed[at] ^= 3;
        assert!(!site.reads(&method, &changed).await && !site.reads(&method, &wrapped[..at]).await);
    }
}

#[tokio::test(start_paused = true)]
async fn lost_records_lose_no_object_and_repeat_no_version() {
    let file = file_of(CLUSTER);
    let (site, restored) = (Site::with(&file).await, Site::with(&file).await);
    let first = site.write(SSE_S3).await.unwrap();
    assert_eq!(site.records().rotate(None).await.unwrap(), 1);
    let second = site.write(SSE_S3).await.unwrap();
    assert!(restored.reads(SSE_S3, &first).await && restored.reads(SSE_S3, &second).await);
    for later in [second, restored.write(SSE_S3).await.unwrap()] {
        assert_ne!(first[..HEADER_BYTES], later[..HEADER_BYTES]);
    }
}

#[tokio::test]
async fn a_wrong_key_file_is_reported_and_writes_nothing() {
    let (site, good) = (Site::new(), file_of(CLUSTER).reveal());
    assert_eq!(site.problems().await, "");
    assert!(matches!(
        site.write(SSE_S3).await,
        Err(StoreError::Key(KeyError::NotConfigured))
    ));
    site.install(&good).await;
    let wrapped = site.write(SSE_S3).await.unwrap();
    for (text, reason) in [
        (file_of(CLUSTER).reveal().as_str(), "lacks the root key"),
        (&file_of(ClusterId(9)).reveal(), "another cluster"),
        (&format!("{}00000000", &good[..good.len() - 9]), "damaged"),
        ("", "damaged"),
    ] {
        assert!(site.install(text).await.contains(reason));
        assert!(site.write(SSE_S3).await.unwrap_err().to_string().contains(reason));
        assert!(!site.reads(SSE_S3, &wrapped).await);
    }
    site.cluster.clock.advance_ms(180_000);
    assert!(
        site.records().problems().await.unwrap().is_empty(),
        "a stopped proxy is forgotten"
    );
    assert_eq!(site.install(&good).await, "");
    assert!(site.reads(SSE_S3, &wrapped).await);
}

#[tokio::test(start_paused = true)]
async fn a_new_root_needs_a_backup_and_every_proxy() {
    let mut file = file_of(CLUSTER);
    let site = Site::with(&file).await;
    let (records, old) = (site.records(), site.write(SSE_S3).await.unwrap());
    assert!(records.roots().await.unwrap().without_backup().is_some());
    let new = file.add(&SystemRng).unwrap();
    assert!(records.rotate_root().await.is_err() && records.note_backup(&[new]).await.is_err());
    records.note_backup(&file.ids()).await.unwrap();
    assert!(site.problems().await.contains(&new.to_string()) && records.rotate_root().await.is_err());
    site.install(&file.reveal()).await;
    assert_eq!(site.write(SSE_S3).await.unwrap()[1..9], old[1..9]);
    records.rotate_root().await.unwrap();
    assert_eq!(site.write(SSE_S3).await.unwrap()[1..9], new.0);
    assert!(site.reads(SSE_S3, &old).await);

    records.forget_roots(&file.ids()).await.unwrap();
    assert_eq!(site.install(&file_of(CLUSTER).reveal()).await, "");
    site.write(SSE_S3).await.unwrap();
}
