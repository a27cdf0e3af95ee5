//! Keeps a process's writes and its maintenance from changing the same pages at once. This only avoids refused commits;
//! correctness does not need it.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Notify;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Holder {
    Write,
    Edit,
}

/// The pages of one family that are being changed.
#[derive(Default)]
pub(crate) struct Holds {
    counts: Mutex<Counts>,
    /// By holder.
    released: [Notify; 2],
}

type Counts = BTreeMap<(Holder, u64), usize>;

pub(crate) struct Hold {
    holds: Arc<Holds>,
    holder: Holder,
    pages: Vec<u64>,
}

impl Holds {
    /// Waits while maintenance edits one of the pages.
    pub(crate) async fn write(self: &Arc<Self>, pages: &[u64]) -> Hold {
        self.when_free_of(Holder::Edit, pages, |counts| self.take(counts, Holder::Write, pages))
            .await
    }

    /// Holds back new writes to the pages, and waits for the others.
    pub(crate) async fn edit(self: &Arc<Self>, pages: &[u64]) -> Hold {
        let hold = self.take(&mut self.counts.lock(), Holder::Edit, pages);
        self.when_free_of(Holder::Write, pages, |_| hold).await
    }

    async fn when_free_of(&self, other: Holder, pages: &[u64], then: impl FnOnce(&mut Counts) -> Hold) -> Hold {
        loop {
            let released = self.released[other as usize].notified();
            {
                let mut counts = self.counts.lock();
                if !pages.iter().any(|page| counts.contains_key(&(other, *page))) {
                    return then(&mut counts);
                }
            }
            released.await;
        }
    }

    fn take(self: &Arc<Self>, counts: &mut Counts, holder: Holder, pages: &[u64]) -> Hold {
        for page in pages {
            *counts.entry((holder, *page)).or_default() += 1;
        }
        let (holds, pages) = (self.clone(), pages.to_vec());
        Hold { holds, holder, pages }
    }
}

impl Drop for Hold {
    fn drop(&mut self) {
        let mut counts = self.holds.counts.lock();
        for page in &self.pages {
            if let Some(count @ 2..) = counts.remove(&(self.holder, *page)) {
                counts.insert((self.holder, *page), count - 1);
            }
        }
        drop(counts);
        self.holds.released[self.holder as usize].notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[tokio::test]
    async fn an_edit_waits_for_earlier_writes_and_holds_back_only_its_pages() {
        let holds = Arc::new(Holds::default());
        let earlier = [holds.write(&[1]).await, holds.write(&[0, 1]).await];
        let (mut edit, mut later) = (holds.edit(&[1, 2]).boxed(), holds.write(&[2, 3]).boxed());
        for write in earlier {
            assert!(edit.as_mut().now_or_never().is_none() && later.as_mut().now_or_never().is_none());
            drop(write);
        }
        assert!(holds.write(&[3]).now_or_never().is_some());
        assert!(edit.now_or_never().is_some() && later.now_or_never().is_some());
    }
}
