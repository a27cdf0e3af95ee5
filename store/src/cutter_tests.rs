//! Tests the cutter with bodies that arrive in pieces of every size, and that match or miss their declared length.

use proptest::prelude::*;

use super::*;
use crate::request::BodyError;

fn body(pieces: Vec<Result<Vec<u8>, BodyError>>) -> Input {
    Input::Client(Box::pin(futures::stream::iter(
        pieces.into_iter().map(|piece| piece.map(Bytes::from)),
    )))
}

fn good(pieces: &[Vec<u8>]) -> Input {
    body(pieces.iter().cloned().map(Ok).collect())
}

async fn cut(input: Input, declared: Option<u64>, chunk_bytes: usize) -> Result<Vec<Vec<u8>>, StoreError> {
    let mut cutter = Cutter::new(input, declared, 1 << 20)?;
    let mut chunks = Vec::new();
    while !cutter.ended() {
        let chunk = cutter.chunk(chunk_bytes).await?;
        if !chunk.is_empty() {
            chunks.push(chunk.to_bytes().to_vec());
        }
    }
    Ok(chunks)
}

#[tokio::test]
async fn a_short_or_long_body_is_refused() {
    for declared in [0, 4, 6, 100] {
        let pieces = [b"abc".to_vec(), b"de".to_vec()];
        assert_eq!(
            cut(good(&pieces), Some(declared), 2).await,
            Err(StoreError::IncompleteBody)
        );
    }
}

#[tokio::test]
async fn an_error_behind_the_last_byte_refuses_the_body() {
    // A wrong trailer comes after all declared bytes.
    let error = BodyError {
        code: "BadDigest",
        message: String::new(),
    };
    let input = body(vec![Ok(b"abcd".to_vec()), Err(error.clone())]);
    assert_eq!(cut(input, Some(4), 4).await, Err(StoreError::Body(error)));
}

#[tokio::test]
async fn a_body_above_the_limit_is_refused() {
    assert!(matches!(
        Cutter::new(good(&[]), Some(11), 10),
        Err(StoreError::EntityTooLarge)
    ));
    let mut cutter = Cutter::new(good(&[vec![0; 11]]), None, 10).ok().unwrap();
    assert_eq!(
        cutter.chunk(4).await.map(|chunk| chunk.len()),
        Err(StoreError::EntityTooLarge)
    );
}

/// Where a device wants a payload of `len` bytes within a block of memory.
fn wanted_place(len: usize) -> usize {
    4 * blobs::frames_of(len as u32)
}

fn place(bytes: &Bytes) -> usize {
    bytes.as_ptr().addr() % blobs::ALIGNMENT_BYTES
}

#[tokio::test]
async fn a_long_chunk_lies_in_one_piece_where_a_device_wants_it() {
    let (whole, last) = (1 << 20, 600_000);
    let pieces: Vec<_> = vec![7; whole + last].chunks(9_999).map(<[u8]>::to_vec).collect();
    for declared in [Some((whole + last) as u64), None] {
        let mut cutter = Cutter::new(good(&pieces), declared, u64::MAX).ok().unwrap();
        for len in [whole, last] {
            let chunk = cutter.chunk(whole).await.unwrap();
            let found: Vec<_> = chunk.iter().map(|piece| (piece.len(), place(piece))).collect();
            assert_eq!(found, [(len, wanted_place(len))], "{declared:?}");
        }
    }
}

#[tokio::test]
async fn parts_of_a_chunk_lie_behind_each_other() {
    let pieces = vec![vec![7; 100_000]; 11];
    let mut cutter = Cutter::new(good(&pieces), None, u64::MAX).ok().unwrap();
    let mut chunk = cutter.begin(1 << 20);
    let first = cutter.read(&mut chunk, 650_000).await.unwrap();
    let second = cutter.read(&mut chunk, 650_000).await.unwrap();
    assert_eq!([first.len(), second.len()], [700_000, (1 << 20) - 700_000]);
    assert_eq!(first.as_ptr_range().end, second.as_ptr());
    assert!(chunk.finish().iter().eq([&first, &second]));
    assert_eq!(cutter.chunk(1 << 20).await.unwrap().len(), 1_100_000 - (1 << 20));
}

#[tokio::test]
async fn mem_1_a_short_body_of_unknown_length_keeps_no_memory_of_a_whole_chunk() {
    let mut cutter = Cutter::new(good(&[vec![7; 10]]), None, u64::MAX).ok().unwrap();
    let bytes = cutter.chunk(4 << 20).await.unwrap().to_bytes();
    assert_eq!(Vec::from(bytes).capacity(), 10);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(128))]

    #[test]
    fn chunks_are_the_body(
        pieces in prop::collection::vec(prop::collection::vec(any::<u8>(), 0..40_000), 0..8),
        chunk_bytes in 1_usize..60_000,
        declare in any::<bool>(),
    ) {
        let whole = pieces.concat();
        let declared = declare.then_some(whole.len() as u64);
        let chunks = futures::executor::block_on(cut(good(&pieces), declared, chunk_bytes)).unwrap();
        prop_assert_eq!(chunks.concat(), whole);
        let full = chunks.len().saturating_sub(1);
        prop_assert!(chunks[..full].iter().all(|chunk| chunk.len() == chunk_bytes));
    }
}
