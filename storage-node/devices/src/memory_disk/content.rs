//! One file of the in-memory disk, and the effect of a power cut or a failed sync on it.

use std::collections::BTreeSet;
use std::ops::Range;

use clock::Rng;

const PAGE: usize = 4096;
/// What lies within one sector when it begins at a multiple of its length.
const UNIT: usize = 128;

/// The bytes of a file: on the disk, in the cache, and on the way.
#[derive(Clone, Default)]
pub(super) struct Content {
    durable: Vec<u8>,
    /// What the file looked like after each change since the last sync; the last is what reads show.
    since: Vec<Vec<u8>>,
    /// What reads show when a failed sync lost something and nothing was changed since.
    clean: Option<Vec<u8>>,
    /// Pages that a failed sync lost: reads show them, no later sync writes them unless they are written again.
    lost: BTreeSet<usize>,
    /// Pages without a place on the disk: zeros, until something is written there.
    holes: BTreeSet<usize>,
}

impl Content {
    pub(super) fn synced(durable: Vec<u8>) -> Self {
        Self {
            durable,
            ..Self::default()
        }
    }

    /// All that may ever be read of the file.
    pub(super) fn images(&mut self) -> impl Iterator<Item = &mut Vec<u8>> {
        let cached = self.since.iter_mut().chain(&mut self.clean);
        std::iter::once(&mut self.durable).chain(cached)
    }

    /// Bytes that the file takes on the disk.
    pub(super) fn taken(&self) -> u64 {
        (self.now().len() - self.holes.len() * PAGE) as u64
    }

    /// Bytes of the disk that a write there takes.
    pub(super) fn needs(&self, bytes: Range<usize>) -> u64 {
        let filled = self.holes.range(bytes.start / PAGE..bytes.end.div_ceil(PAGE)).count() * PAGE;
        (bytes.end.saturating_sub(self.now().len()) + filled) as u64
    }

    /// Whole pages of zeros, which take no place any more.
    pub(super) fn punch(&mut self, bytes: Range<usize>) {
        assert!(bytes.start.is_multiple_of(PAGE), "a hole begins with a page");
        let end = bytes.end.min(self.now().len());
        let pages = bytes.start / PAGE..end / PAGE;
        self.write(bytes.start, &vec![0; end.saturating_sub(bytes.start)]);
        self.holes.extend(pages);
    }

    /// Gives the bytes their place, and makes the file that long.
    pub(super) fn reserve(&mut self, bytes: Range<usize>) {
        if bytes.end > self.now().len() {
            self.truncate(bytes.end);
        }
        let filled = bytes.start / PAGE..bytes.end.div_ceil(PAGE);
        self.holes.retain(|page| !filled.contains(page));
    }

    pub(super) fn now(&self) -> &Vec<u8> {
        self.since.last().or(self.clean.as_ref()).unwrap_or(&self.durable)
    }

    pub(super) fn write(&mut self, offset: usize, bytes: &[u8]) {
        let mut image = self.now().clone();
        let end = offset + bytes.len();
        let len = image.len().max(end);
        resize(&mut image, len);
        image[offset..end].copy_from_slice(bytes);
        self.since.push(image);
        let elsewhere = |page: &usize| page * PAGE >= end || (page + 1) * PAGE <= offset;
        self.lost.retain(elsewhere);
        self.holes.retain(elsewhere);
    }

    pub(super) fn truncate(&mut self, len: usize) {
        let mut image = self.now().clone();
        resize(&mut image, len);
        self.since.push(image);
        self.lost.retain(|page| page * PAGE < len);
        self.holes.retain(|page| (page + 1) * PAGE <= len);
    }

    pub(super) fn sync(&mut self) {
        let synced = self.without_lost(self.now().clone());
        self.clean = (!self.lost.is_empty()).then(|| self.now().clone());
        self.durable = synced;
        self.since.clear();
    }

    /// Some pages reach the disk; all of them count as clean.
    pub(super) fn fail_sync(&mut self, rng: &dyn Rng) {
        let now = self.now().clone();
        let durable = self.after_cut(rng);
        let differs = |page: &usize| durable.chunks(PAGE).nth(*page) != now.chunks(PAGE).nth(*page);
        let lost = (0..now.len().div_ceil(PAGE)).filter(differs).collect();
        *self = Self {
            durable,
            since: Vec::new(),
            clean: Some(now),
            lost,
            holes: std::mem::take(&mut self.holes),
        };
    }

    /// The file as the next process finds it.
    pub(super) fn left_by_power_cut(&self, rng: &dyn Rng) -> Self {
        let durable = self.after_cut(rng);
        let is_hole = |page: &usize| {
            let bytes = durable.get(page * PAGE..(page + 1) * PAGE);
            bytes.is_some_and(|bytes| bytes.iter().all(|byte| *byte == 0))
        };
        let holes = self.holes.iter().copied().filter(is_hole).collect();
        Self {
            durable,
            holes,
            ..Self::default()
        }
    }

    /// An image of the file in which lost pages are as the disk has them.
    fn without_lost(&self, mut image: Vec<u8>) -> Vec<u8> {
        for page in &self.lost {
            let end = ((page + 1) * PAGE).min(image.len());
            for (at, byte) in image.iter_mut().enumerate().take(end).skip(page * PAGE) {
                *byte = self.durable.get(at).copied().unwrap_or(0);
            }
        }
        image
    }

    /// What the disk may hold after a power cut.
    fn after_cut(&self, rng: &dyn Rng) -> Vec<u8> {
        let last = self.since.len();
        if last == 0 {
            return self.durable.clone();
        }
        let image = match rng.u64() % 4 {
            0 => self.durable.clone(),
            1 => self.now().clone(),
            2 => {
                let n = draw(rng, last);
                torn(self.image(n), self.image(n + 1), rng)
            }
            _ => self.pages_at_random(rng),
        };
        self.without_lost(image)
    }

    /// The state after `n` changes.
    fn image(&self, n: usize) -> &[u8] {
        if n == 0 { &self.durable } else { &self.since[n - 1] }
    }

    fn pages_at_random(&self, rng: &dyn Rng) -> Vec<u8> {
        let len = self.image(draw(rng, self.since.len() + 1)).len();
        let mut result = vec![0; len];
        for (n, page) in result.chunks_mut(PAGE).enumerate() {
            let old = draw(rng, self.since.len() + 1);
            let new = (old + draw(rng, 2)).min(self.since.len());
            let tear = whole(self.image(old), n * PAGE + draw(rng, page.len() + 1));
            for (at, byte) in page.iter_mut().enumerate() {
                let at = n * PAGE + at;
                let image = self.image(if at < tear { new } else { old });
                *byte = image.get(at).copied().unwrap_or(0);
            }
        }
        result
    }
}

/// `Vec::resize` writes byte by byte in an unoptimised build.
fn resize(image: &mut Vec<u8>, len: usize) {
    image.extend_from_slice(&vec![0; len.saturating_sub(image.len())]);
    image.truncate(len);
}

/// `new` up to a random byte among those that differ, `old` behind it.
fn torn(old: &[u8], new: &[u8], rng: &dyn Rng) -> Vec<u8> {
    let same = old.iter().zip(new).take_while(|(a, b)| a == b).count();
    let cut = whole(old, same + draw(rng, new.len().max(same) - same + 1));
    let mut result = new[..cut.min(new.len())].to_vec();
    if let Some(rest) = old.get(cut..) {
        result.extend_from_slice(rest);
    }
    result
}

/// Moves a tear out of bytes that held something before. A disk writes each sector whole, so of what is written over, the
/// old or the new is there; where there was nothing yet, anything may be.
fn whole(old: &[u8], tear: usize) -> usize {
    let start = tear / UNIT * UNIT;
    let before = old.get(start..old.len().min(start + UNIT)).unwrap_or_default();
    if before.iter().any(|byte| *byte != 0) {
        start
    } else {
        tear
    }
}

fn draw(rng: &dyn Rng, below: usize) -> usize {
    (rng.u64() % below.max(1) as u64) as usize
}
