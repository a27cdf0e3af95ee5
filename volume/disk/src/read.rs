//! Reads blocks from the objects that the map refers to.

use std::collections::BTreeMap;

use futures::{StreamExt, TryStreamExt};
use ledger::{ATTEMPTS_MAX, Contended};
use parking_lot::Mutex;
use store::{BodyPlace, ObjectReader};

use crate::map::{Map, pages_with};
use crate::output::Output;
use crate::page::Slot;
use crate::{BLOCK, BLOCK_BYTES, DiskError, names};

const OBJECTS_IN_FLIGHT: usize = 16;
/// The store has a budget for the memory that pieces of this size hold while a client stalls.
const UNCOPIED_BYTES_MIN: usize = 256 << 10;
/// Reading over this many unwanted blocks is cheaper than a second request.
const GAP_BLOCKS_MAX: usize = 32;

/// A block's position in its object and in the output.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Wanted {
    index: usize,
    position: usize,
}

/// Fills the blocks of `output` at the positions `pending`, and returns those that the map leaves to a base.
pub(crate) async fn read(
    map: &Map,
    blocks: &[u64],
    mut pending: Vec<usize>,
    output: &Mutex<Output>,
) -> Result<Vec<usize>, DiskError> {
    let mut unwritten = Vec::new();
    let mut missing = BTreeMap::new();
    for _ in 0..ATTEMPTS_MAX {
        if pending.is_empty() {
            return Ok(unwritten);
        }
        let slots = map.slots(blocks).await?;
        let mut objects = BTreeMap::<u64, Vec<Wanted>>::new();
        for position in std::mem::take(&mut pending) {
            match slots[position] {
                Slot::Unwritten => unwritten.push(position),
                Slot::Zero => {}
                Slot::Data { object, index, .. } => {
                    // Repacking explains a missing object only if the map no longer refers to it.
                    if let Some(error) = missing.remove(&object) {
                        return Err(error);
                    }
                    let index = index.into();
                    objects.entry(object).or_default().push(Wanted { index, position });
                }
            }
        }
        let mut reads = futures::stream::iter(objects)
            .map(|(object, mut wanted)| async move {
                wanted.sort_unstable();
                (object, read_object(map, object, &wanted, output).await, wanted)
            })
            .buffer_unordered(OBJECTS_IN_FLIGHT);
        while let Some((object, result, wanted)) = reads.next().await {
            let Err(error @ DiskError::Damaged(_)) = result else {
                result?;
                continue;
            };
            missing.insert(object, error);
            for Wanted { position, .. } in wanted {
                output.lock().put(position * BLOCK, &[0; BLOCK]);
                pending.push(position);
            }
        }
        if !pending.is_empty() {
            map.cache.forget(pages_with(blocks));
        }
    }
    Err(Contended.into())
}

async fn read_object(map: &Map, object: u64, wanted: &[Wanted], output: &Mutex<Output>) -> Result<(), DiskError> {
    let (opened, key) = (&map.pool.disks.cache.objects, (map.cache.id, object));
    // An object never changes, so a cached one can only have been deleted. Then the shard has to say so.
    if let Some(reader) = opened.get(&key) {
        if read_runs(&reader, wanted, output).await.is_ok() {
            return Ok(());
        }
        opened.remove(&key);
    }
    let reader = map.pool.open_object(&names::object_key(map.id.family, object)).await?;
    // An inline object would keep a whole response in memory.
    if reader.head.object.body != BodyPlace::Inline {
        opened.insert(key, Box::new(reader.clone()));
    }
    read_runs(&reader, wanted, output).await
}

async fn read_runs(reader: &ObjectReader, wanted: &[Wanted], output: &Mutex<Output>) -> Result<(), DiskError> {
    let runs: Vec<_> = wanted.chunk_by(|a, b| b.index - a.index <= GAP_BLOCKS_MAX).collect();
    for run in runs {
        read_run(reader.clone(), run, output).await?;
    }
    Ok(())
}

/// Copies each piece as it arrives, so a read needs no buffer but its output.
async fn read_run(reader: ObjectReader, mut run: &[Wanted], output: &Mutex<Output>) -> Result<(), DiskError> {
    let mut at = run[0].index * BLOCK;
    let mut body = reader.read(at as u64..(run[run.len() - 1].index as u64 + 1) * BLOCK_BYTES);
    while let Some(piece) = body.try_next().await? {
        let end = at + piece.len();
        let mut output = output.lock();
        let is_all = || {
            run.len() * BLOCK == piece.len()
                && run
                    .iter()
                    .all(|block| block.index * BLOCK == at + block.position * BLOCK)
        };
        if piece.len() == output.length && piece.len() >= UNCOPIED_BYTES_MIN && is_all() {
            output.whole = Some(piece);
            return Ok(());
        }
        for block in run.iter().take_while(|block| block.index * BLOCK < end) {
            let start = block.index * BLOCK;
            let (from, to) = (start.max(at), (start + BLOCK).min(end));
            output.put(block.position * BLOCK + from - start, &piece[from - at..to - at]);
        }
        run = &run[run.partition_point(|block| (block.index + 1) * BLOCK <= end)..];
        at = end;
    }
    if run.is_empty() {
        Ok(())
    } else {
        Err(DiskError::Damaged(
            "an object is shorter than its block map says".into(),
        ))
    }
}
