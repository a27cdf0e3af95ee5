//! Lets the slices of one download read a local device one after another.
//!
//! The kernel reads ahead, into large pages, only while a file is read in order. Slices that are read at once reach it in any
//! order, which costs more time and CPU (docs/benchmarks.md). Reads of different devices still overlap, and so do reads from
//! other nodes, where each would otherwise add a round trip.

use ids::DeviceId;
use tokio::sync::oneshot;

/// A slice's read of a local device. `ended` closes with it.
struct LocalRead {
    device: DeviceId,
    ended: oneshot::Receiver<()>,
}

/// The order of one download's slices.
#[derive(Default)]
pub(crate) struct ReadOrder {
    last: Option<oneshot::Receiver<LocalRead>>,
}

/// One slice's position in that order. The next slice does not wait for a turn that is dropped.
pub(crate) struct Turn {
    previous: Option<oneshot::Receiver<LocalRead>>,
    next: oneshot::Sender<LocalRead>,
}

impl ReadOrder {
    pub(crate) fn next_turn(&mut self) -> Turn {
        let (next, last) = oneshot::channel();
        Turn {
            previous: self.last.replace(last),
            next,
        }
    }
}

impl Turn {
    /// Waits until the previous slice no longer reads `device`. The next slice waits until the result is dropped.
    pub(crate) async fn wait(self, device: DeviceId) -> oneshot::Sender<()> {
        let (reading, ended) = oneshot::channel();
        let _ = self.next.send(LocalRead { device, ended });
        if let Some(previous) = self.previous
            && let Ok(read) = previous.await
            && read.device == device
        {
            let _ = read.ended.await;
        }
        reading
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[tokio::test]
    async fn a_slice_waits_only_for_a_read_of_its_own_device() {
        let mut order = ReadOrder::default();
        let (first, second) = (order.next_turn(), order.next_turn());
        let mut second = Box::pin(second.wait(DeviceId(1)));
        assert!(futures::poll!(&mut second).is_pending(), "the first has no device yet");
        let reading = first.wait(DeviceId(1)).await;
        assert!(futures::poll!(&mut second).is_pending());
        let other = order.next_turn().wait(DeviceId(2)).now_or_never();
        assert!(other.is_some());
        drop(order.next_turn());
        assert!(order.next_turn().wait(DeviceId(2)).now_or_never().is_some());
        drop(reading);
        assert!(second.now_or_never().is_some());
    }
}
