//! Copies over a cluster in memory. QEMU's tools make and check the files.

use std::collections::BTreeMap;
use std::os::unix::fs::FileExt;
use std::time::Duration;

use clock::SeededRng;
use futures::TryStreamExt;
use identity::token::{DomainRef, ProjectRef, Scope, TokenContext};
use identity::{Identity, IdentityOptions};
use serde_json::json;
use store::PolicyId;
use store::testing::{Cluster, body};
use uuid::Uuid;
use volume_disk::{Disk, DiskId};

use super::bases::UNUSED_MS_MAX;
use super::qcow2::{Layout, Piece};
use super::source::Source;
use super::*;

const POLICY: PolicyId = PolicyId(0);
const MIB: u64 = 1 << 20;

struct Fixture {
    cluster: Cluster,
    copier: ImageCopier,
    folder: tempfile::TempDir,
}

impl Fixture {
    fn new() -> Self {
        let cluster = Cluster::with_chunks_of(1 << 20);
        let (store, clock, rng) = (
            cluster.store.clone(),
            Arc::new(cluster.clock.clone()),
            Arc::new(SeededRng::new(5)),
        );
        let identity = Identity::new(
            store.clone(),
            clock.clone(),
            rng.clone(),
            &[1; 32],
            IdentityOptions::default(),
        );
        let images = Images::new(
            store.clone(),
            identity.into(),
            clock.clone(),
            rng.clone(),
            Default::default(),
        );
        let disks = Disks::new(store.clone(), clock.clone(), rng.clone());
        let copier = ImageCopier::new(store, disks, images.into(), clock, rng);
        Self {
            cluster,
            copier,
            folder: tempfile::tempdir().unwrap(),
        }
    }

    #[expect(clippy::print_stdout, reason = "the test runner reads it")]
    fn with_qemu() -> Option<Self> {
        let found = convert::qemu_img().inspect_err(|error| println!("skipped: {error}"));
        found.ok().map(|_| Self::new())
    }

    fn shell(&self, script: &str) -> Vec<u8> {
        let mut shell = std::process::Command::new("sh");
        let output = shell.args(["-ec", script]).current_dir(&self.folder).output().unwrap();
        assert!(output.status.success(), "{script}: {output:?}");
        output.stdout
    }

    async fn image(&self, format: &str, data: &[u8]) -> Uuid {
        let (id, images) = (Uuid::from_u128(self.copier.ledger.rng.u128()), &self.copier.images);
        let fields = json!({"id": id, "name": "os", "disk_format": format, "container_format": "bare", "min_ram": 64});
        let properties = [("hw_firmware_type".into(), "uefi".into())].into();
        images.create_snapshot("shop", &fields, &properties).await.unwrap();
        images.write_data(id, data.len() as u64, body(data)).await.unwrap();
        id
    }

    async fn volume(&self, image: Uuid) -> Result<DiskId, CopyError> {
        let id = DiskId::new(self.copier.ledger.rng.u128());
        self.copier
            .create_disk("shop", image, id, 2 * GIB, POLICY)
            .await
            .map(|()| id)
    }

    async fn open(&self, id: DiskId) -> Disk {
        let disks = &self.copier.disks;
        disks.open(id, disks.info(id).await.unwrap().epoch).await.unwrap()
    }

    async fn assert_starts_with(&self, id: DiskId, data: &[u8]) {
        let mut padded = data.to_vec();
        padded.resize(data.len().next_multiple_of(4096) + 4096, 0);
        assert!(self.open(id).await.read(0, padded.len() as u64).await.unwrap() == padded);
    }

    async fn base(&self, image: Uuid) -> Option<DiskId> {
        self.copier.base(image, POLICY).await.unwrap().map(|base| base.disk)
    }

    async fn is_gone(&self, id: DiskId) -> bool {
        matches!(self.copier.disks.info(id).await, Err(DiskError::NotFound))
    }

    async fn upload(&self, disk: DiskId, format: &str) -> Result<Vec<u8>, CopyError> {
        let (image, copier) = (Uuid::from_u128(self.copier.ledger.rng.u128()), &self.copier);
        let request = json!({"image_name": "copy", "disk_format": format});
        copier
            .create_image(image, &member("shop"), &request, &BTreeMap::new())
            .await?;
        let uploaded = copier.upload("shop", disk, image).await;
        assert_eq!(copier.upload("shop", disk, image).await.is_ok(), uploaded.is_ok());
        assert_eq!(copier.images.for_volume(image, None).await?.is_some(), uploaded.is_ok());
        assert!(self.is_gone(disk.child(image.as_u128())).await);
        uploaded?;
        let data = copier.images.read_data(image, 0..u64::MAX).await?;
        Ok(data.try_collect::<Vec<_>>().await?.concat())
    }
}

fn member(project: &str) -> TokenContext {
    let domain = DomainRef {
        id: String::new(),
        name: String::new(),
    };
    let (id, name) = (project.into(), project.into());
    TokenContext::vouched(
        "user",
        Scope::Project(ProjectRef { id, name, domain }),
        &["member", "reader"],
    )
}

fn random(length: u64) -> Vec<u8> {
    let mut data = vec![0; length as usize];
    SeededRng::new(length).fill(&mut data);
    data
}

#[tokio::test]
async fn every_format_gives_the_same_disk() {
    let Some(test) = Fixture::with_qemu() else { return };
    let data = [random(70_000), vec![0; 200_000], vec![7; 37_712]].concat();
    std::fs::write(test.folder.path().join("raw"), &data).unwrap();
    for (format, options) in [
        ("qcow2", "qcow2 -c"),
        ("qcow2", "qcow2 -S 512 -o cluster_size=512"),
        ("vmdk", "vmdk -o subformat=streamOptimized"),
        ("vhd", "vpc"),
        ("vhdx", "vhdx -o block_size=1M"),
        ("vdi", "vdi"),
    ] {
        let file = test.shell(&format!("qemu-img convert -f raw -O {options} raw out; cat out"));
        let volume = test.volume(test.image(format, &file).await).await.expect(options);
        test.assert_starts_with(volume, &data).await;
    }
}

#[tokio::test]
async fn a_corrupt_image_fails_and_leaves_no_base() {
    let Some(test) = Fixture::with_qemu() else { return };
    let mut file = test.shell("seq 99999 > raw; qemu-img convert -c -f raw -O qcow2 raw out; cat out");
    file[5 << 16..].fill(0xff);
    let image = test.image("qcow2", &file).await;
    let failed = test.volume(image).await;
    assert!(
        matches!(&failed, Err(CopyError::Failed(why)) if why.contains("while reading")),
        "{failed:?}"
    );
    assert_eq!(test.base(image).await, None);
}

#[tokio::test(start_paused = true)]
async fn volumes_share_one_base() {
    let (test, data) = (Fixture::new(), random(PIECE_BYTES + 777));
    let image = test.image("raw", &data).await;
    let (first, second) = tokio::try_join!(test.volume(image), test.volume(image)).unwrap();
    test.open(first).await.write(0, random(4096).into()).await.unwrap();
    test.copier
        .create_disk("shop", image, first, 2 * GIB, POLICY)
        .await
        .unwrap();
    assert!(test.open(first).await.read(0, 4096).await.unwrap() == random(4096));
    test.cluster.clock.advance_ms(UNUSED_MS_MAX + 1);
    test.copier.sweep().await.unwrap();
    assert!(test.base(image).await.is_some());
    test.assert_starts_with(second, &data).await;
    assert_eq!(test.copier.disks.info(second).await.unwrap().family_bytes, 0);

    let base = test.base(image).await.unwrap();
    test.copier.disks.delete(base).await.unwrap();
    for volume in [second, test.volume(image).await.unwrap()] {
        test.assert_starts_with(volume, &data).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_stalled_conversion_is_replaced_and_an_unused_base_expires() {
    let (test, data) = (Fixture::new(), random(9000));
    let (image, copier) = (test.image("raw", &data).await, &test.copier);
    let source = Source::new(
        image,
        &copier.images.for_volume(image, None).await.unwrap().unwrap().facts,
    )
    .unwrap();
    let unused = copier.begin_base(image, POLICY).await.unwrap().unwrap();
    copier.fill_base(unused, source).await.unwrap();
    for gone in [false, true] {
        copier.sweep().await.unwrap();
        assert_eq!(test.is_gone(unused.disk).await, gone);
        test.cluster.clock.advance_ms(UNUSED_MS_MAX + 1);
    }

    let stalled = copier.begin_base(image, POLICY).await.unwrap().unwrap();
    copier.disks.create(stalled.disk, GIB, POLICY).await.unwrap();
    // The wall clock has no say.
    test.cluster.clock.advance_ms(UNUSED_MS_MAX);
    let waited = tokio::time::timeout(Duration::from_secs(29), test.volume(image)).await;
    assert!(waited.is_err() && !test.is_gone(stalled.disk).await);
    test.assert_starts_with(test.volume(image).await.unwrap(), &data).await;
    assert!(test.is_gone(stalled.disk).await);
    assert!(matches!(
        copier.fill_base(stalled, source).await,
        Err(CopyError::Retry(_))
    ));
    assert_ne!(test.base(image).await, Some(stalled.disk));
}

#[tokio::test]
async fn only_a_visible_disk_that_fits_is_a_source() {
    let Some(test) = Fixture::with_qemu() else { return };
    let large = test.shell("qemu-img create -q -f qcow2 out 1025M; cat out");
    let image = test.image("qcow2", &large).await;
    for (image, project, gib, why) in [
        (image, "other", 2, "unable to access"),
        (image, "shop", 1, "at least 2 GiB"),
        (test.image("ami", &large).await, "shop", 2, "not a raw disk"),
        (test.image("aki", &random(600)).await, "shop", 2, "kernel"),
        (test.image("raw", &[]).await, "shop", 2, "no data"),
    ] {
        let refusal = test
            .copier
            .check_source(image, &member(project), gib)
            .await
            .unwrap_err();
        assert!(
            refusal.status() == 400 && refusal.to_string().contains(why),
            "{refusal}"
        );
    }
    assert!(test.copier.check_source(image, &member("shop"), 2).await.is_ok());
}

#[tokio::test]
async fn an_uploaded_image_inherits_properties_but_no_rights() {
    let (test, caller, id) = (Fixture::new(), member("shop"), Uuid::from_u128(1));
    let (image, copier) = (test.image("raw", &random(600)).await, &test.copier);
    let mut metadata = copier.check_source(image, &caller, 1).await.unwrap();
    metadata.extend([("owner".into(), "other".into()), ("visibility".into(), "public".into())]);
    for (field, value, status) in [
        ("visibility", "public", Some(403)),
        ("disk_format", "vmdk", Some(400)),
        ("container_format", "ova", Some(400)),
        ("image_name", " ", Some(400)),
        ("protected", "maybe", Some(400)),
        ("protected", "False", None),
    ] {
        let request = json!({"image_name": "copy", field: value});
        let refusal = copier.create_image(id, &caller, &request, &metadata).await.err();
        assert_eq!(refusal.map(|refusal| refusal.status().as_u16()), status, "{request}");
    }
    let facts = copier
        .images
        .for_volume(id, Some(&caller))
        .await
        .unwrap()
        .unwrap()
        .facts;
    assert_eq!(
        (facts.min_memory_mib, json!(facts.properties)),
        (64, json!({"hw_firmware_type": "uefi"}))
    );
    assert_eq!(
        copier.images.for_volume(id, Some(&member("other"))).await.unwrap(),
        None
    );
}

#[tokio::test]
async fn an_upload_has_the_data_of_the_volume_and_its_base() {
    let Some(test) = Fixture::with_qemu() else { return };
    let volume = test.volume(test.image("raw", &[1; 8192]).await).await.unwrap();
    test.open(volume)
        .await
        .write(GIB - 4096, vec![2; 8192].into())
        .await
        .unwrap();
    let file = test.upload(volume, "qcow2").await.unwrap();
    assert!(file.len() < MIB as usize);
    std::fs::write(test.folder.path().join("out"), &file).unwrap();
    test.shell("truncate -s 2G raw; qemu-io -f raw -c 'write -P 1 0 8k' -c 'write -P 2 1048572k 8k' raw");
    test.shell("qemu-img check out; qemu-img compare -f raw -F qcow2 raw out");

    let (small, data) = (DiskId::new(1), random(PIECE_BYTES + 4096));
    test.copier
        .disks
        .create(small, data.len() as u64, POLICY)
        .await
        .unwrap();
    test.open(small).await.write(0, data.clone().into()).await.unwrap();
    assert!(test.upload(small, "raw").await.unwrap() == data);
    // A guest must not be able to pass a qcow2 file off as a raw image.
    test.open(small).await.write(0, file.into()).await.unwrap();
    assert!(matches!(test.upload(small, "raw").await, Err(CopyError::Failed(_))));
}

#[tokio::test]
async fn qemu_accepts_the_layouts_of_large_disks() {
    let Some(test) = Fixture::with_qemu() else { return };
    // The last two are on either side of the size that needs a second refcount block.
    for (size, data) in [
        (GIB, 0),
        (64 << 40, 6 * MIB),
        (3 * GIB, 32_760 << 16),
        (3 * GIB, 32_761 << 16),
    ] {
        let mut layout = Layout::new(size);
        layout.add_data(size - data..size);
        let (length, pieces) = layout.into_file();
        let (file, mut end) = (std::fs::File::create(test.folder.path().join("out")).unwrap(), 0);
        for piece in pieces {
            end += match piece {
                Piece::Metadata(bytes) => file.write_at(&bytes, end).unwrap() as u64,
                Piece::Disk(range) => range.end - range.start,
            };
        }
        assert_eq!(end, length);
        let marker = u8::from(data > 0);
        file.write_at(&[marker], end - 1).unwrap();
        test.shell(&format!(
            "qemu-img check out; qemu-io -r -c 'read -P {marker} {} 1' out",
            size - 1
        ));
    }
}
