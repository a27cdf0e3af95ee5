//! A seeded simulation of disks against arrays of blocks. Guests write, trim, read, snapshot, clone, back up, change policies
//! and delete through two processes, which crash, take disks from each other and both run maintenance,
//! over a network that loses and delays messages.
//!
//! `VOLUME_SEEDS=100..200 cargo test -p volume-disk simulation` runs other seeds.

mod backups;
mod moves;
mod network;
mod scenarios;
mod world;

use std::cell::{Cell, RefCell};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::join_all;
use store::{Planes, PolicyId, Store};

use self::backups::Backup;
use self::network::{LATE_MS_MAX, Network};
use self::world::{POLICIES, World, bytes_of, tags_of};
use crate::page::PAGE_BLOCKS;
use crate::records::mark;
use crate::{BLOCK_BYTES, Disk, DiskError, DiskId, Disks, names};

/// Guests use few blocks, on both sides of a page boundary, so that operations collide.
const BLOCKS: usize = 24;
const FIRST_BLOCK: u64 = PAGE_BLOCKS - BLOCKS as u64 / 2;
const SIZE: u64 = 2 * PAGE_BLOCKS * BLOCK_BYTES;
const ROUNDS: usize = 3;
/// Of all guests together, in a round.
const STEPS: usize = 48;

/// For each block, the tags that it may have.
type Contents = Vec<Vec<u32>>;

struct Modelled {
    id: DiskId,
    snapshot: bool,
    on_base: bool,
    contents: Contents,
    handle: Option<Disk>,
    /// Replaced by a later opening.
    fenced: Option<Disk>,
    backup: Option<Backup>,
}

struct Simulation {
    world: World,
    /// Few guests and disks make maintenance race with writers; many make deep families.
    guests: usize,
    disks_max: usize,
    processes: RefCell<Vec<(Disks, Arc<Network>)>>,
    /// The disks that no guest is using.
    free: RefCell<Vec<Modelled>>,
    deleted: RefCell<Vec<DiskId>>,
    /// Families with recent changes.
    active: RefCell<Vec<u128>>,
    counter: Cell<u32>,
}

fn bytes(blocks: &Range<usize>) -> (u64, u64) {
    (
        (FIRST_BLOCK + blocks.start as u64) * BLOCK_BYTES,
        blocks.len() as u64 * BLOCK_BYTES,
    )
}

/// No fault of the simulation may look like damage.
fn tolerated<T>(result: Result<T, DiskError>) -> Option<T> {
    match result {
        Err(DiskError::Unavailable(_) | DiskError::Uncertain(_) | DiskError::Fenced) => None,
        result => Some(result.unwrap()),
    }
}

async fn read_checked(handle: &Disk, contents: &Contents) -> Option<Vec<u32>> {
    let (offset, length) = bytes(&(0..BLOCKS));
    let tags = tags_of(&tolerated(handle.read(offset, length).await)?);
    let allowed = tags.iter().zip(contents).all(|(tag, allowed)| allowed.contains(tag));
    assert!(allowed, "DUR-1: {handle:?} has {tags:?}, not {contents:?}");
    Some(tags)
}

fn start_process(world: &World) -> (Disks, Arc<Network>) {
    let network = Arc::new(Network {
        shards: world.cluster.metadata.clone(),
        random: world.random.clone(),
        crashed: false.into(),
    });
    let planes = Planes {
        metadata: network.clone(),
        data: world.cluster.data.clone(),
    };
    let Disks { clock, rng, store, .. } = world.disks.clone();
    let store = Store::new(planes, clock.clone(), rng.clone(), store.options().clone());
    (Disks::new(store, clock, rng), network)
}

impl Simulation {
    fn below(&self, bound: usize) -> usize {
        self.world.random.below(bound as u64) as usize
    }

    fn unique(&self) -> u32 {
        self.counter.replace(self.counter.get() + 1)
    }

    fn process(&self) -> Disks {
        self.processes.borrow()[self.below(2)].0.clone()
    }

    async fn retry<T>(&self, operation: impl AsyncFn(Disks) -> Result<T, DiskError>) -> T {
        for _ in 0..100 {
            if let Some(done) = tolerated(operation(self.process()).await) {
                return done;
            }
        }
        panic!("an operation never succeeds")
    }

    async fn open(&self, id: DiskId, snapshot: bool) -> Disk {
        self.retry(async |disks| {
            if snapshot {
                return disks.open_snapshot(id).await;
            }
            disks.open(id, disks.info(id).await?.epoch).await
        })
        .await
    }

    /// Reads the disk. From then on, each block must stay as it was read.
    async fn verify(&self, disk: &mut Modelled) -> Disk {
        for _ in 0..100 {
            if let Some(handle) = &disk.handle
                && let Some(tags) = read_checked(handle, &disk.contents).await
            {
                disk.contents = tags.into_iter().map(|tag| vec![tag]).collect();
                return handle.clone();
            }
            disk.fenced = disk.handle.replace(self.open(disk.id, disk.snapshot).await);
        }
        panic!("{} cannot be read", disk.id)
    }

    async fn take_disk(&self) -> Modelled {
        let count = self.free.borrow().len();
        if count > 0 {
            // Preferring the newest makes long chains.
            return self.free.borrow_mut().remove(self.below(2 * count).min(count - 1));
        }
        let id = DiskId::new(self.unique().into());
        self.retry(async |disks| disks.create(id, SIZE, PolicyId::default()).await)
            .await;
        Modelled {
            id,
            snapshot: false,
            on_base: false,
            contents: vec![vec![0]; BLOCKS],
            handle: None,
            fenced: None,
            backup: None,
        }
    }

    async fn copy(&self, source: &Modelled) -> Modelled {
        let (kind, number) = (self.below(12), u128::from(self.unique()));
        let (on_base, snapshot) = (kind == 0 && !source.on_base, kind > 7);
        let id = if on_base {
            DiskId::new(number)
        } else {
            source.id.child(number)
        };
        self.retry(async |disks| match (on_base, snapshot) {
            (true, _) => disks.create_on_base(id, SIZE, PolicyId::default(), source.id).await,
            (_, true) => disks.snapshot(source.id, id).await,
            _ => disks.clone_disk(source.id, id, SIZE).await,
        })
        .await;
        Modelled {
            id,
            snapshot,
            on_base: on_base || source.on_base,
            contents: source.contents.clone(),
            handle: None,
            fenced: None,
            backup: None,
        }
    }

    /// A job creates a disk while another process deletes it, and neither looks again.
    async fn abandon_creation(&self, source: &Modelled) {
        let (kind, number, disks) = (self.below(4), u128::from(self.unique()), self.process());
        let id = [DiskId::new(number), source.id.child(number)][kind / 2];
        let create = async {
            self.world.random.wait(10).await;
            match kind {
                0 => disks.create(id, SIZE, POLICIES[0]).await,
                1 => disks.create_on_base(id, SIZE, POLICIES[0], source.id).await,
                2 => disks.snapshot(source.id, id).await,
                _ => disks.clone_disk(source.id, id, SIZE).await,
            }
        };
        let delete = async {
            self.world.random.wait(30).await;
            self.delete_id(id).await;
            self.active.borrow_mut().push(id.family);
        };
        let _ = futures::join!(create, delete);
    }

    async fn delete_id(&self, id: DiskId) {
        self.retry(async |disks| disks.delete(id).await).await;
        self.deleted.borrow_mut().push(id);
    }

    /// Returns whether it was answered.
    async fn write(&self, handle: &Disk, blocks: &Range<usize>, tags: &[u32]) -> bool {
        self.world.random.wait(10).await;
        let (offset, length) = bytes(blocks);
        let result = if tags.iter().all(|tag| *tag == 0) {
            handle.zero(offset, length).await
        } else {
            handle.write(offset, bytes_of(tags)).await
        };
        tolerated(result).is_some()
    }

    /// Writes that do not overlap. Often they leave a page alone, so that it stays inherited.
    fn choose_writes(&self) -> Vec<(Range<usize>, Vec<u32>)> {
        let (mut writes, mut at) = (Vec::new(), self.below(BLOCKS));
        while at < BLOCKS && self.below(4) > 0 {
            let blocks = at..BLOCKS.min(at + [1, 1, 2, 5, 16][self.below(5)]);
            let trim = self.below(6) == 0;
            let tags = blocks
                .clone()
                .map(|_| if trim || self.below(12) == 0 { 0 } else { self.unique() });
            at = blocks.end + self.below(4);
            writes.push((blocks, tags.collect()));
        }
        writes
    }

    /// Something that happens during writes. Returns the handle of a second writer.
    async fn interfere(&self, disk: &Modelled, handle: &Disk) -> Option<Disk> {
        self.world.random.wait(10).await;
        match self.below(20) {
            0 => {
                let (_, network) = self.processes.borrow_mut().remove(self.below(2));
                network.crashed.store(true, Ordering::Relaxed);
                self.processes.borrow_mut().push(start_process(&self.world));
            }
            1 | 2 => return Some(self.open(disk.id, disk.snapshot).await),
            3 | 4 if !disk.snapshot => {
                let answered = self.write(disk.fenced.as_ref()?, &(3..5), &[u32::MAX; 2]).await;
                assert!(!answered, "a fenced handle wrote");
            }
            choice @ 5.. if choice <= 6 + self.disks_max => {
                let copy = self.copy(disk).await;
                self.free.borrow_mut().push(copy);
            }
            16 | 17 => {
                let policy = POLICIES[self.below(2)];
                self.retry(async |disks| disks.prepare_policy_change(disk.id).await?.commit(policy).await)
                    .await;
            }
            18 => self.abandon_creation(disk).await,
            19 => {
                // Guests use too few blocks of a page to queue it themselves.
                let (disks, family) = (&self.world.disks, disk.id.family);
                let marker = |page| mark(names::marker(names::FRAGMENTED, family, page));
                let changes = vec![marker(0), marker(1), disks.queue_work(family)];
                let _ = disks.pool(family).await.unwrap().commit(changes, None).await.unwrap();
            }
            _ => drop(read_checked(handle, &disk.contents).await),
        }
        None
    }

    async fn step(&self) {
        let mut disk = self.take_disk().await;
        let handle = self.verify(&mut disk).await;
        self.active.borrow_mut().push(disk.id.family);
        if self.below(if disk.backup.is_some() { 2 } else { 8 }) == 0 {
            Box::pin(self.back_up(&mut disk)).await;
        }
        let writes = if disk.snapshot {
            Vec::new()
        } else {
            self.choose_writes()
        };
        for (block, tag) in writes.iter().flat_map(|(blocks, tags)| blocks.clone().zip(tags)) {
            disk.contents[block].push(*tag);
        }
        let writing = join_all(writes.iter().map(|(blocks, tags)| self.write(&handle, blocks, tags)));
        let (answers, second) = futures::join!(writing, self.interfere(&disk, &handle));
        for ((blocks, tags), _) in writes.into_iter().zip(answers).filter(|(_, answered)| *answered) {
            disk.contents.splice(blocks, tags.into_iter().map(|tag| vec![tag]));
        }
        if let Some(second) = second {
            disk.fenced = disk.handle.replace(second);
        }
        let count = self.free.borrow().len();
        self.free.borrow_mut().insert(self.below(count + 1), disk);
        if count >= self.disks_max || self.below(30) == 0 {
            let disk = self.free.borrow_mut().remove(self.below(count + 1));
            self.delete(disk).await;
        }
    }

    /// A reader that races with the deletion gets the data or an error, never zeros.
    async fn delete(&self, disk: Modelled) {
        let handle = self.open(disk.id, disk.snapshot).await;
        self.active.borrow_mut().push(disk.id.family);
        futures::join!(self.delete_id(disk.id), read_checked(&handle, &disk.contents));
        if let Some(backup) = disk.backup {
            self.delete_id(backup.snapshot).await;
        }
    }

    /// Ignores leases, like a process with a wrong clock.
    async fn maintain(&self, pause_ms: u64) {
        loop {
            self.world.random.wait(pause_ms).await;
            let Some(family) = self.active.borrow_mut().pop() else {
                continue;
            };
            match self.process().pass(family, self.below(2) == 0).await {
                Err(DiskError::NotFound) => {}
                result => drop(tolerated(result)),
            }
            self.world.reclaim().await;
        }
    }

    async fn round(&self) {
        let guest = async |_| {
            for _ in 0..STEPS / self.guests {
                self.step().await;
            }
        };
        tokio::select! {
            biased;
            _ = join_all((0..self.guests).map(guest)) => {}
            _ = join_all([self.maintain(20), self.maintain(2000)]) => {}
        }
        self.world.check_counters(false).await;
        tokio::time::sleep(Duration::from_millis(3 * LATE_MS_MAX)).await;
        for id in self.deleted.take() {
            assert_eq!(
                self.world.disks.info(id).await,
                Err(DiskError::NotFound),
                "{id} came back"
            );
        }
        self.world.settle().await;
    }
}

async fn run(seed: u64) {
    let world = World::new(seed);
    let simulation = Simulation {
        processes: vec![start_process(&world), start_process(&world)].into(),
        world,
        guests: [1, 1, 2, 3][seed as usize % 4],
        disks_max: [1, 2, 5][seed as usize % 3],
        free: RefCell::default(),
        deleted: RefCell::default(),
        active: RefCell::default(),
        counter: 1.into(),
    };
    for _ in 0..ROUNDS {
        simulation.round().await;
    }
    for mut disk in simulation.free.take() {
        disk.handle = None;
        simulation.verify(&mut disk).await;
        for id in disk.backup.map(|backup| backup.snapshot).into_iter().chain([disk.id]) {
            simulation.world.disks.delete(id).await.unwrap();
        }
        simulation.world.settle().await;
    }
    simulation.world.check_empty().await;
}

#[test]
fn dur_1_every_answered_write_survives_and_all_space_comes_back() {
    let seeds = std::env::var("VOLUME_SEEDS").unwrap_or_else(|_| "0..16".into());
    let (first, end) = seeds.split_once("..").expect("VOLUME_SEEDS is FIRST..END");
    for seed in first.parse::<u64>().unwrap()..end.parse().unwrap() {
        eprintln!("seed {seed}");
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .build();
        runtime.unwrap().block_on(run(seed));
    }
}
