//! Collects the result of a read, and writes zeros only where no data has arrived.

use bytes::Bytes;

#[derive(Default)]
pub(crate) struct Output {
    pub(crate) length: usize,
    /// Set if one piece of an object is the result.
    pub(crate) whole: Option<Bytes>,
    start: Vec<u8>,
}

impl Output {
    pub(crate) fn new(length: usize) -> Self {
        Self {
            length,
            ..Self::default()
        }
    }

    pub(crate) fn put(&mut self, at: usize, data: &[u8]) {
        self.start.reserve_exact(self.length - self.start.len());
        self.start.resize(at.max(self.start.len()), 0);
        let (inside, beyond) = data.split_at(data.len().min(self.start.len() - at));
        self.start[at..][..inside.len()].copy_from_slice(inside);
        self.start.extend_from_slice(beyond);
    }

    pub(crate) fn finish(mut self) -> Bytes {
        self.whole.take().unwrap_or_else(|| {
            self.put(self.length, &[]);
            self.start.into()
        })
    }
}
