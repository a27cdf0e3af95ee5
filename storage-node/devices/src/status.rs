//! Whether a device is in service, and if not, why.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};

use blobs::{DeviceError, DeviceState};
use parking_lot::{Mutex, RwLock};

use super::record::Place;

/// Places that cannot be read, with no good read in between, before the device counts as out.
const BAD_PLACES_MAX: usize = 16;

/// What a closed device answers.
pub(super) const CLOSED: &str = "it was closed";

/// The state of a device. It only ever gets worse until the next open.
#[derive(Debug, Default)]
pub(super) struct Status(RwLock<Condition>);

#[derive(Debug, Default)]
struct Condition {
    state: DeviceState,
    why: Option<String>,
    /// Nothing has failed but the index, for want of space: giving bytes back is all that helps, and it harms nothing.
    lacks_room: bool,
}

impl Status {
    pub(super) fn get(&self) -> (DeviceState, Option<String>) {
        let standing = self.0.read();
        (standing.state, standing.why.clone())
    }

    /// DUR-4: after a failed write or sync nothing more is written.
    pub(super) fn read_only(&self, why: String) -> DeviceError {
        self.end_writes(why, false)
    }

    /// The index found no room for what the segments hold already: an open that finds some replays it.
    pub(super) fn lacks_room(&self, why: String) -> DeviceError {
        self.end_writes(why, true)
    }

    fn end_writes(&self, why: String, lacks_room: bool) -> DeviceError {
        let mut standing = self.0.write();
        if standing.state == DeviceState::Ok {
            tracing::error!(why, "device is read-only");
            *standing = Condition {
                state: DeviceState::ReadOnly,
                why: Some(why.clone()),
                lacks_room,
            };
        } else {
            standing.lacks_room &= lacks_room;
        }
        DeviceError::ReadOnly(why)
    }

    pub(super) fn out(&self, why: &str) {
        if self.ended(why) {
            tracing::error!(why, "device is offline");
        }
    }

    /// The device was closed: whoever did it says why, if there is anything to say.
    pub(super) fn closed(&self) {
        self.ended(CLOSED);
    }

    /// Notes that the device serves nothing more; true when that is news.
    fn ended(&self, why: &str) -> bool {
        let mut standing = self.0.write();
        let news = standing.state != DeviceState::Out;
        if news {
            *standing = Condition {
                state: DeviceState::Out,
                why: Some(why.to_owned()),
                lacks_room: false,
            };
        }
        news
    }

    pub(super) fn check_readable(&self) -> Result<(), DeviceError> {
        let standing = self.0.read();
        match standing.state {
            DeviceState::Out => Err(DeviceError::Out(standing.why.clone().unwrap_or_default())),
            DeviceState::Ok | DeviceState::ReadOnly => Ok(()),
        }
    }

    pub(super) fn check_writable(&self) -> Result<(), DeviceError> {
        let standing = self.0.read();
        let why = || standing.why.clone().unwrap_or_default();
        match standing.state {
            DeviceState::Ok => Ok(()),
            DeviceState::ReadOnly => Err(DeviceError::ReadOnly(why())),
            DeviceState::Out => Err(DeviceError::Out(why())),
        }
    }

    /// Whether want of space is all that keeps the device from taking writes.
    pub(super) fn only_lacks_room(&self) -> bool {
        self.0.read().lacks_room
    }
}

/// The places whose reads failed since the last good read. Places, not failures: one bad sector that is read again and
/// again on an idle disk says nothing about the rest of it.
#[derive(Debug, Default)]
pub(super) struct BadPlaces {
    any: AtomicBool,
    places: Mutex<BTreeSet<Place>>,
}

impl BadPlaces {
    /// Notes a failure; true when there are too many for a disk that works.
    pub(super) fn add(&self, place: Place) -> bool {
        let mut places = self.places.lock();
        self.any.store(true, Ordering::Relaxed);
        if places.len() < BAD_PLACES_MAX {
            places.insert(place);
        }
        places.len() >= BAD_PLACES_MAX
    }

    /// Whether no read has gone well since one failed.
    pub(super) fn any(&self) -> bool {
        self.any.load(Ordering::Relaxed)
    }

    /// The disk has read something.
    pub(super) fn clear(&self) {
        if self.any.load(Ordering::Relaxed) {
            let mut places = self.places.lock();
            places.clear();
            self.any.store(false, Ordering::Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_bad_place_read_again_and_again_is_no_broken_disk() {
        let bad = BadPlaces::default();
        let place = |offset| Place { segment: 1, offset };
        assert!((0..1000).all(|_| !bad.add(place(0))));
        assert!((1..15).all(|n| !bad.add(place(n * 128))));
        assert!(bad.add(place(15 * 128)), "the sixteenth place");
        assert!(bad.any());
        bad.clear();
        assert!(!bad.any());
        assert!(!bad.add(place(0)), "a good read ends the row");
    }

    #[test]
    fn a_failed_write_after_want_of_space_is_a_failed_write() {
        let status = Status::default();
        status.lacks_room("no room".into());
        assert!(status.only_lacks_room() && status.check_readable().is_ok() && status.check_writable().is_err());
        status.read_only("a sync failed".into());
        assert!(!status.only_lacks_room());
    }
}
