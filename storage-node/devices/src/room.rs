//! The file system space available to a device. It is cached, because usage is checked for each chunk that a client reads or
//! writes.

use std::io;

use parking_lot::Mutex;

/// How long an answer of the file system is believed, in milliseconds.
const BELIEVED_MS: u64 = 1000;

/// The last answer.
#[derive(Debug, Default)]
pub(super) struct Room(Mutex<Option<Answer>>);

#[derive(Clone, Copy, Debug)]
struct Answer {
    at_ms: u64,
    /// What the device's files took, and what was free. Writing moves bytes from one to the other, so the sum stays true.
    bytes: u64,
}

impl Room {
    /// Bytes that the device's files may take: the `used` ones, and those that `free` finds.
    pub(super) fn bytes(&self, now_ms: u64, used: u64, free: impl FnOnce() -> io::Result<u64>) -> u64 {
        let mut last = self.0.lock();
        if let Some(answer) = last.as_mut() {
            if answer.at_ms.abs_diff(now_ms) < BELIEVED_MS {
                return answer.bytes.max(used);
            }
            // Others go on with the old answer while a slow disk makes up its mind.
            answer.at_ms = now_ms;
        }
        drop(last);
        // A file system that does not answer counts as full: nothing is lost by refusing.
        let bytes = used.saturating_add(free().unwrap_or(0));
        *self.0.lock() = Some(Answer { at_ms: now_ms, bytes });
        bytes
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[test]
    fn the_file_system_is_asked_once_a_second_and_own_writes_change_nothing() {
        let (room, asked) = (Room::default(), Cell::new(0));
        let ask = |now_ms, used, free| {
            room.bytes(now_ms, used, || {
                asked.set(asked.get() + 1);
                Ok(free)
            })
        };
        assert_eq!(ask(5_000, 100, 900), 1000);
        assert_eq!(ask(5_999, 300, 1), 1000);
        assert_eq!(ask(5_999, 1200, 1), 1200, "never less than what is used");
        assert_eq!(asked.get(), 1);
        assert_eq!(ask(6_000, 300, 200), 500, "another program wrote");
        assert_eq!(ask(2_000, 300, 700), 1000, "the clock was set back");
        assert_eq!(room.bytes(9_000, 300, || Err(io::ErrorKind::Other.into())), 300);
    }
}
