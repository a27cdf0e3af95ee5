//! Backups in a bucket that is damaged or attacked.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::TryStreamExt;
use uuid::Uuid;

use crate::testing::MemoryBucket;
use crate::{Archive, Error, Layer, Manifest, part};

fn archive(bucket: &MemoryBucket, key: Option<&str>) -> Archive {
    Archive::new(
        Arc::new(bucket.clone()),
        "site/",
        key.map(|digit| digit.repeat(64).parse().unwrap()),
    )
}

async fn back_up(archive: &Archive, parent: &Manifest, blocks: &[(u64, u8)]) -> Manifest {
    let mut backup = parent.clone();
    (backup.id, backup.volume.size_gib) = (Uuid::from_u128(parent.id.as_u128() + 1), 1);
    let mut layer = Layer::default();
    for &(number, byte) in blocks {
        let part = archive
            .put_part(&backup, vec![number], vec![byte; 4096].into())
            .await
            .unwrap();
        layer = archive.put_index(&backup, &layer, &[part]).await.unwrap();
    }
    backup.layers.push(layer);
    archive.put_manifest(&backup).await.unwrap();
    backup
}

async fn restore(archive: &Archive, id: Uuid) -> Result<Vec<(u64, u8)>, Error> {
    let (backup, mut blocks) = (archive.manifest(Uuid::nil(), id).await?, BTreeMap::new());
    for layer in &backup.layers {
        for run in archive.read(&backup, layer).try_concat().await? {
            blocks.insert(run.offset / 4096, run.data.map_or(0, |data| data[4095]));
        }
    }
    Ok(blocks.into_iter().collect())
}

#[tokio::test]
async fn backups_are_deleted_in_any_order_without_harm_and_leave_nothing() {
    for order in [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]] {
        let bucket = MemoryBucket::default();
        let archive = archive(&bucket, Some("a"));
        let first = back_up(&archive, &Manifest::default(), &[(0, 1), (9, 1)]).await;
        let second = back_up(&archive, &first, &[(0, 0)]).await;
        let third = back_up(&archive, &second, &[(9, 3)]).await;
        let all = [
            (first, [(0, 1), (9, 1)]),
            (second, [(0, 0), (9, 1)]),
            (third, [(0, 0), (9, 3)]),
        ];
        for step in 0..3 {
            for &left in &order[step..] {
                assert_eq!(restore(&archive, all[left].0.id).await.unwrap(), all[left].1);
            }
            archive.delete(&all[order[step]].0).await.unwrap();
        }
        assert!(bucket.objects.lock().is_empty());
    }
}

#[tokio::test]
async fn int_1_a_changed_object_is_refused_unless_its_first_version_remains() {
    for key in [None, Some("a")] {
        let bucket = MemoryBucket::default();
        let archive = archive(&bucket, key);
        let backup = back_up(&archive, &Manifest::default(), &[(0, 1), (9, 2)]).await;
        let objects = bucket.objects.lock().clone();
        let has_plain_data = objects
            .values()
            .any(|versions| versions[&0].as_ref().unwrap().ends_with(&[2; 64]));
        assert_eq!(has_plain_data, key.is_none());
        for (name, versions) in &objects {
            let good = versions[&0].clone().unwrap();
            let flipped = [0, 7, 8, 16, 47, 48, good.len() - 1].map(|at| {
                let mut bad = good.to_vec();
                bad[at] ^= 2;
                Some(bad.into())
            });
            let foreign = objects
                .values()
                .filter(|other| *other != versions)
                .map(|other| other[&0].clone());
            for bad in flipped.into_iter().chain(foreign).chain([None, Some(good.slice(..20))]) {
                bucket.objects.lock().insert(name.clone(), [(1, bad.clone())].into());
                let error = restore(&archive, backup.id).await.unwrap_err();
                assert!(
                    bad.is_some()
                        || name.contains("backups/")
                        || archive.check_presence(Uuid::nil(), &backup.layers[0]).await == Err(error.clone())
                );
                assert_eq!(error == Error::NewerFormat(3), bad.is_some_and(|bad| bad[7] == 3));
                bucket.objects.lock().get_mut(name).unwrap().extend(versions.clone());
                assert_eq!(restore(&archive, backup.id).await.unwrap(), [(0, 1), (9, 2)]);
            }
        }
        for wrong in [Some("b"), key.xor(Some("a"))] {
            assert_eq!(
                restore(&self::archive(&bucket, wrong), backup.id).await,
                Err(Error::WrongKey)
            );
        }
    }
}

#[test]
fn a_part_that_is_cut_or_reaches_past_the_volume_is_refused() {
    let encoded = bytes::Bytes::from(part::encode(&[6, 7], &[1; 8192]));
    assert_eq!(encoded[..12], [0, 0, 0, 0, 0, 0, 0, 6, 0, 2, 1, 1]);
    assert_eq!(part::decode(encoded.clone(), 8 * 4096).unwrap().len(), 1);
    assert_eq!(part::decode(encoded.clone(), 7 * 4096), None);
    assert!((1..encoded.len()).all(|length| part::decode(encoded.slice(..length), u64::MAX).is_none()));
}
