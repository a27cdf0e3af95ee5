//! Fuzzes the objects of a volume's backup. Anyone can compute an unencrypted object's digest, so the parsers behind it are
//! exposed too. An input's first byte selects what the rest replaces.

use std::sync::Arc;

use futures::TryStreamExt;
use volume_backup::testing::MemoryBucket;
use volume_backup::{Archive, BLOCK_BYTES, Error};

use crate::Target;

const ID: &str = "00000000-0000-0000-0000-000000000000";
/// Two blocks of zeros.
const PART: &[u8] = b"\0\0\0\0\0\0\0\x01\0\x02\0";

pub(crate) const TARGET: Target = Target {
    name: "volume-backup",
    run,
    seeds,
    words: &[
        PART,
        b"null",
        b"18446744073709551615",
        b"\0\x0f\xff\xff\xff\xff\xff\xff",
    ],
};

fn digest(content: &[u8]) -> blake3::Hash {
    blake3::keyed_hash(&blake3::derive_key("halo volume backup 1 digest", &[0; 16]), content)
}

fn seal(content: &[u8]) -> Vec<u8> {
    let check = blake3::derive_key("halo volume backup 1 check", &[]);
    [
        &b"HALOVOL\x01"[..],
        &check[..8],
        &digest(content).as_bytes()[..],
        content,
    ]
    .concat()
}

/// A part, its index, the manifest, and the manifest in its envelope.
fn contents(input: &[u8]) -> [Vec<u8>; 4] {
    let choose = |number: u8, intact: &[u8]| match input.split_first() {
        Some((first, rest)) if first % 4 == number => rest.to_vec(),
        _ => intact.to_vec(),
    };
    let part = choose(0, PART);
    let index = choose(
        1,
        format!(r#"{{"previous":null,"parts":["{}"]}}"#, digest(&part)).as_bytes(),
    );
    let volume = format!(r#"{{"id":"{ID}","size_gib":1,"bootable":true,"metadata":{{}},"image_metadata":{{}}}}"#);
    let layer = format!(r#"{{"id":"{ID}","index":"{}","parts":1,"bytes":59}}"#, digest(&index));
    let manifest = format!(r#"{{"id":"{ID}","project":"p","data_ms":1,"volume":{volume},"layers":[{layer}]}}"#);
    let manifest = choose(2, manifest.as_bytes());
    let sealed = choose(3, &seal(&manifest));
    [part, index, manifest, sealed]
}

fn seeds() -> Vec<Vec<u8>> {
    let mut seeds = vec![
        [
            &[0_u8][..],
            PART,
            &b"\0\0\0\0\0\x03\xff\xff\0\x01\x01"[..],
            &[7_u8; 4096][..],
        ]
        .concat(),
    ];
    seeds.extend(
        (0_u8..)
            .zip(contents(&[]))
            .map(|(number, content)| [vec![number], content].concat()),
    );
    assert!(
        seeds.iter().all(|seed| run(seed).ends_with("runs")),
        "the format has changed"
    );
    seeds
}

fn run(input: &[u8]) -> String {
    let ([part, index, _, manifest], bucket) = (contents(input), MemoryBucket::default());
    let data = [part, index].map(|content| (format!("data/{ID}/{ID}/{}", digest(&content)), seal(&content)));
    for (key, object) in data.into_iter().chain([(format!("backups/{ID}/{ID}"), manifest)]) {
        bucket
            .objects
            .lock()
            .entry(key)
            .or_default()
            .insert(0, Some(object.into()));
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build();
    let outcome = match runtime
        .expect("a runtime")
        .block_on(read(Archive::new(Arc::new(bucket), "", None)))
    {
        Ok(runs) => format!("{} runs", runs.min(8)),
        // The bucket never fails, so a blocking job has panicked.
        Err(Error::Unavailable(why)) => panic!("{why}"),
        Err(error) => format!("{error:?}")
            .chars()
            .take_while(char::is_ascii_alphabetic)
            .collect(),
    };
    format!("{:?}: {outcome}", input.first().map(|first| first % 4))
}

async fn read(archive: Archive) -> Result<usize, Error> {
    let (backup, mut count) = (archive.manifest(Default::default(), Default::default()).await?, 0);
    for layer in &backup.layers {
        archive.check_presence(backup.volume.id, layer).await?;
    }
    for layer in &backup.layers {
        for run in archive.read(&backup, layer).try_concat().await? {
            assert!(run.length > 0 && run.offset + run.length <= backup.size_bytes());
            assert!(run.offset.is_multiple_of(BLOCK_BYTES) && run.length.is_multiple_of(BLOCK_BYTES));
            assert!(run.data.as_ref().is_none_or(|data| data.len() as u64 == run.length));
            count += 1;
        }
    }
    Ok(count)
}
