//! Advances the MD5 of several streams by one step.

use std::collections::VecDeque;

use bytes::{Buf, Bytes};

use crate::chain::Chain;
use crate::kernel::{Block, Kernel, LANES, State};

/// The most blocks of a stream that one step takes: others join and leave after so many, 64 KiB.
const BLOCKS_AT_ONCE: usize = 1024;

/// Bytes that the chain of their stream has yet to take.
pub(crate) struct Unread {
    chain: Chain,
    pieces: VecDeque<Bytes>,
}

impl Unread {
    pub(crate) fn new(chain: Chain, pieces: impl IntoIterator<Item = Bytes>) -> Self {
        let pieces = pieces.into_iter().collect();
        let mut unread = Self { chain, pieces };
        unread.read_to_whole_blocks();
        unread
    }

    pub(crate) fn is_read(&self) -> bool {
        self.pieces.is_empty()
    }

    /// The chain, when it has taken all bytes.
    pub(crate) fn into_chain(self) -> Chain {
        self.chain
    }

    /// The whole blocks that come next; there are some until all is read.
    fn blocks(&self) -> &[Block] {
        self.pieces.front().map_or(&[], |piece| piece.as_chunks().0)
    }

    /// Notes the chain's state after the next `count` blocks.
    fn went_on(&mut self, state: State, count: usize) {
        self.chain.state = state;
        self.chain.count(count);
        if let Some(piece) = self.pieces.front_mut() {
            piece.advance(count * size_of::<Block>());
        }
        self.read_to_whole_blocks();
    }

    /// Reads the block that lies in more than one piece, and what is left at the end.
    fn read_to_whole_blocks(&mut self) {
        while let Some(piece) = self.pieces.front_mut() {
            let begun = self.chain.begun();
            if begun == 0 && piece.len() >= size_of::<Block>() {
                return;
            }
            let few = piece.len().min(size_of::<Block>() - begun);
            self.chain.update(&piece.split_to(few));
            if piece.is_empty() {
                self.pieces.pop_front();
            }
        }
    }
}

/// Takes the next blocks of each of at most [`LANES`] streams: as many as the one has that has the fewest in one piece.
pub(crate) fn step<'a>(kernel: Option<Kernel>, unread: impl Iterator<Item = &'a mut Unread>) {
    let mut lanes: Vec<&mut Unread> = unread.collect();
    let mut blocks: [&[Block]; LANES] = [&[]; LANES];
    let mut states = [State::default(); LANES];
    for (lane, unread) in lanes.iter().enumerate() {
        (blocks[lane], states[lane]) = (unread.blocks(), unread.chain.state);
    }
    let (taken, free) = blocks.split_at_mut(lanes.len());
    let fewest = taken.iter().map(|blocks| blocks.len()).min().unwrap_or(0);
    let count = fewest.min(BLOCKS_AT_ONCE);
    taken.iter_mut().for_each(|blocks| *blocks = &blocks[..count]);
    match kernel {
        Some(kernel) if taken.len() > 1 => {
            // What comes out of a free lane is for nobody.
            free.fill(taken[0]);
            kernel.compress(&mut states, &blocks);
        }
        _ => {
            for (state, blocks) in states.iter_mut().zip(taken) {
                md5::block_api::compress(state, blocks);
            }
        }
    }
    for (unread, state) in lanes.iter_mut().zip(states) {
        unread.went_on(state, count);
    }
}

#[cfg(test)]
mod tests {
    use md5::{Digest, Md5};
    use proptest::prelude::*;

    use super::*;

    /// A stream: after how many steps of the others it joins, and its pieces.
    type Stream = (usize, Vec<Bytes>);

    /// Lengths about a block's and a step's borders, and any others.
    fn lengths() -> impl Strategy<Value = usize> {
        let whole = prop_oneof![0..4_usize, Just(BLOCKS_AT_ONCE)].prop_map(|blocks| blocks * size_of::<Block>());
        let beside = (whole, 0..3_usize).prop_map(|(whole, more)| (whole + more).saturating_sub(1));
        prop_oneof![beside, 0..1000_usize]
    }

    fn streams() -> impl Strategy<Value = Vec<Stream>> {
        let piece = (lengths(), any::<u8>()).prop_map(|(len, first)| {
            let bytes = (0..len).map(|at| first.wrapping_add((at % 251) as u8));
            bytes.collect::<Bytes>()
        });
        let stream = (0..12_usize, prop::collection::vec(piece, 0..5));
        prop::collection::vec(stream, 1..20)
    }

    /// The digests of streams that join when it is their turn and a lane is free, and leave when they are read.
    fn digests(kernel: Option<Kernel>, streams: &[Stream]) -> Vec<[u8; 16]> {
        let mut digests = vec![[0; 16]; streams.len()];
        let mut waiting: Vec<usize> = (0..streams.len()).collect();
        let mut lanes: Vec<(usize, Unread)> = Vec::new();
        let mut steps = 0;
        while !(waiting.is_empty() && lanes.is_empty()) {
            waiting.retain(|&number| {
                let (joins, pieces) = &streams[number];
                let waits = *joins > steps || lanes.len() == LANES;
                if !waits {
                    lanes.push((number, Unread::new(Chain::new(), pieces.iter().cloned())));
                }
                waits
            });
            step(kernel, lanes.iter_mut().map(|(_, unread)| unread));
            for (number, unread) in lanes.extract_if(.., |(_, unread)| unread.is_read()) {
                digests[number] = unread.into_chain().finish();
            }
            steps += 1;
        }
        digests
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]

        #[test]
        fn streams_that_join_and_leave_have_their_digests(streams in streams()) {
            let expected: Vec<[u8; 16]> = streams.iter().map(|(_, pieces)| Md5::digest(pieces.concat()).into()).collect();
            for kernel in Kernel::available().map(Some).chain([None]) {
                prop_assert_eq!(&digests(kernel, &streams), &expected);
            }
        }
    }
}
