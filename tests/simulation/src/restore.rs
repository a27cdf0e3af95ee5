//! A simulated operator who restores a backup, reads the objects in it, and accepts it.

use std::error::Error;
use std::fs::File;
use std::io::BufReader;
use std::path::Path;
use std::time::Duration;

use ids::NodeId;
use metadata::rows::Visit;
use node::shard::{MemoryStore, ReadSpaces, RocksStore, RowStore, ShardOptions, Space, WriteSet};
use node::work::restore_check;
use store::StoreError;

use crate::cluster::{CLUSTER, DEADLINE, Held, KEY_SHARDS};
use crate::history::State;
use crate::keeper::IMAGES;
use crate::rng::SimRng;
use crate::store_client::{BUCKET, Client, KEYS};
use crate::volume::BLOCKS;

/// Sorts after every key of a metadata store.
const END: [u8; 64] = [0xff; 64];
/// The file beside a metadata store that says how much of it is synced.
pub(crate) const SYNCED_NOTE: &str = "synced";
const RETRY_PAUSE: Duration = Duration::from_millis(500);

type Failure = Box<dyn Error + Send + Sync>;

/// What a restore leaves on a metadata disk.
pub(crate) struct RestoredStore {
    pub(crate) rows: MemoryStore,
    pub(crate) note: Vec<u8>,
}

/// Runs the production restore, which writes a RocksDB, and copies the result into memory.
pub(crate) fn restore(
    file: &Path,
    node: NodeId,
    nodes: &[NodeId],
    now_ms: u64,
    rng: &SimRng,
) -> Result<RestoredStore, Failure> {
    let mut options = ShardOptions::new(CLUSTER, node, std::env::current_dir()?.join("restored"));
    options.key_shards = KEY_SHARDS;
    // A restore blocks, so it needs a thread that is not simulated. How much randomness its threads draw may vary.
    let restored = std::thread::scope(|scope| {
        let restoring = scope.spawn(|| {
            node::shard::restore(&options, nodes, &mut BufReader::new(File::open(file)?), now_ms, rng)?;
            copy(&options)
        });
        restoring.join()
    });
    crate::os::seed_randomness(rng.next());
    restored.map_err(|_| "the restore panicked")?
}

fn copy(options: &ShardOptions) -> Result<RestoredStore, Failure> {
    let rocks = RocksStore::open(&options.dir.join("db"), options.memory)?;
    let mut set = WriteSet::new();
    // The note refers to RocksDB's sequence number, and each row of a write raises that of the copy.
    (0..rocks.sequence()).for_each(|_| set.remove(Space::State, END.to_vec()));
    for space in Space::ALL {
        rocks.scan(space, &[], &END, &mut |key, value| {
            set.put(space, key.to_vec(), bytes::Bytes::copy_from_slice(value));
            Visit::Next
        })?;
    }
    let rows = MemoryStore::new();
    rows.write(&set)?;
    rows.sync()?;
    let note = std::fs::read(options.dir.join(SYNCED_NOTE))?;
    Ok(RestoredStore { rows, note })
}

impl Held {
    /// What `halo admin metadata accept` does, however often that takes.
    pub(crate) async fn accept_restore(self) {
        while restore_check::accept(&self.client, DEADLINE).await.is_err() {
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }
}

impl Client {
    /// Reads all bytes of every key, and returns what each key holds. Nothing enters the history.
    pub(crate) async fn read_restored(self) -> Result<Vec<(&'static str, State)>, String> {
        let unknown = |error: StoreError| format!("a bucket cannot be found: {error}");
        let buckets = [
            (self.store.bucket(&self.cx(), BUCKET).await, &KEYS[..self.notebook.keys]),
            (self.keeper_bucket().await, &IMAGES[..]),
            (self.volume_bucket().await, &BLOCKS[..]),
        ];
        let mut states = Vec::new();
        for (bucket, keys) in buckets {
            let bucket = bucket.map_err(unknown)?;
            for key in keys {
                let read = self.get(&bucket, key).await;
                states.push((*key, read.map_err(|error| format!("{key:?} cannot be read: {error}"))?));
            }
        }
        Ok(states)
    }
}
