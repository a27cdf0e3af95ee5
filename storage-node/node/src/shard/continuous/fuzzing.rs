//! The fuzzer's entry to the files' contents. It decodes them, and loads nothing into a shard.

use clock::SeededRng;
use ids::ClusterId;
use metadata::codec::decode_batch;
use openraft::EntryPayload;
use wire::Secret;

use super::export::stamp_ms;
use super::file::{BackupFile, Cipher, LogContent};
use crate::shard::backup_file::{Frame, read_frame, write_frame};

/// For the fuzzer: the first byte says whether the rest is a log, the body of a frame, or an encrypted file.
pub fn fuzz(bytes: &[u8]) -> String {
    let outcome = match bytes {
        [0, rest @ ..] => log(rest),
        [1, rest @ ..] => frame(rest),
        [_, rest @ ..] => encrypted(rest),
        [] => None,
    };
    outcome.unwrap_or_else(|| "refused".to_owned())
}

fn log(bytes: &[u8]) -> Option<String> {
    let (log, mut batches) = (LogContent::decode(bytes).ok()?, 0_usize);
    for entry in &log.entries {
        let stamp = stamp_ms(entry);
        if let EntryPayload::Normal(packed) = &entry.payload
            && let Ok(batch) = decode_batch(&packed.0)
        {
            assert_eq!(
                stamp,
                Some(batch.stamp_ms),
                "a restore cuts by the time that is applied"
            );
            batches += 1;
        }
    }
    let written = postcard::to_vec(&log).expect("what is read can be written");
    let again = LogContent::decode(&written).expect("what is written is read");
    assert_eq!(postcard::to_vec(&again).ok(), Some(written));
    Some(format!(
        "log {} {} {}",
        log.entries.len().min(4),
        batches.min(4),
        log.digest.is_some()
    ))
}

/// Chance does not find a checksum, so the body is also given its head.
fn frame(bytes: &[u8]) -> Option<String> {
    let mut unframed = bytes;
    let given: Frame = read_frame(&mut unframed)
        .or_else(|_| postcard::from_bytes(bytes))
        .ok()?;
    let mut written = Vec::<u8>::new();
    write_frame(&mut written, &given).expect("it is in memory");
    assert!(
        read_frame(&mut &written[..written.len() - 1]).is_err(),
        "a cut frame is refused"
    );
    assert_eq!(read_frame(&mut written.as_slice()).ok()?, given);
    Some(match &given {
        Frame::Shard { applied, .. } => format!("shard {}", applied.next_index().min(2)),
        Frame::Rows { rows, .. } => format!("rows {}", rows.len().min(4)),
        other => format!("{:?}", std::mem::discriminant(other)),
    })
}

fn encrypted(bytes: &[u8]) -> Option<String> {
    let cipher = Cipher::new(&Secret::new(&[1; 64]).ok()?, ClusterId(1));
    let file = BackupFile::parse("c/shard-1/leader/1-1-2-1.log", 0)?;
    let mut sealed = cipher.encrypt(&file, bytes.to_vec(), &SeededRng::new(1)).ok()?;
    assert_eq!(
        cipher.decrypt(&file, sealed.clone()).expect("what is written is read"),
        bytes
    );
    let at = bytes.iter().copied().map(usize::from).sum::<usize>() % sealed.len();
    sealed[at] ^= 1;
    assert!(cipher.decrypt(&file, sealed).is_err(), "every byte is protected");
    Some(
        cipher
            .decrypt(&file, bytes.to_vec())
            .expect_err("it was made without the key")
            .to_string(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_index_without_a_next_one_is_refused() {
        for (lowest, is_valid) in [(0xfe_u8, true), (0xff, false)] {
            let id = [&[1, 1, lowest][..], &[0xff; 8], &[1]].concat();
            let around = |before: &[u8], after: &[u8]| [before, id.as_slice(), after].concat();
            assert_eq!(log(&around(&[0], &[0])).is_some(), is_valid);
            assert_eq!(log(&around(&[1], &[0, 1, 1, 1, 0])).is_some(), is_valid);
            assert_eq!(frame(&around(&[1, 1, 1], &[0; 35])).is_some(), is_valid);
        }
    }
}
