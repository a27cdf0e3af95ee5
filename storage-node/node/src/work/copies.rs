//! The known state of one chunk's copies, and the next repair step for them. Pure functions.
//!
//! A chunk is fully repaired when this same repair has read and verified, or written, every primary's copy (INT-1), because a
//! copy that an index lists may have been corrupted since. So a primary that is found with a corrupt copy gets a new one, and a
//! copy on another device is removed only when it is no longer needed (HEAL-1).
//!
//! A device that responds but cannot read its copy gets a new one too. That does not prove a loss: if a controller hangs in every
//! node, all copies are unreadable, yet all still exist.

use ids::DeviceId;

/// What is known of a device's copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Held {
    /// The device says that it has one, and nobody has read it.
    Yes,
    /// It has none.
    No,
    /// It did not say.
    Unknown,
    /// Read and proven, or written, in this repair.
    Good,
    /// Read in this repair: it does not verify.
    Damaged,
    /// The device answers and cannot read it.
    Unreadable,
    /// It has no good one, and did not take one just now.
    Refused,
}

/// One device's part in one chunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Seen {
    pub(super) device: DeviceId,
    /// It should hold the chunk.
    pub(super) primary: bool,
    /// The shard's queue names it as a holder: a hint where to ask, what to doubt, and how urgent the chunk is.
    pub(super) listed: bool,
    pub(super) held: Held,
}

/// What is known of a chunk while it is repaired.
#[derive(Clone, Debug, Default)]
pub(super) struct Copies {
    pub(super) seen: Vec<Seen>,
    /// A good copy's bytes are at hand.
    pub(super) at_hand: bool,
    /// Everybody who may have a copy was asked.
    pub(super) searched: bool,
}

/// What to do next about a chunk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// Read this device's copy and keep its bytes.
    Fetch(DeviceId),
    /// Write the bytes at hand to these primaries.
    Write(Vec<DeviceId>),
    /// Have this primary prove its copy.
    Prove(DeviceId),
    /// Ask all other devices for a copy.
    Search,
    /// Nothing more can be done before one of these answers, or reads.
    Wait(Vec<DeviceId>),
    /// All primaries have good copies; these others have some that nobody needs.
    Whole { surplus: Vec<DeviceId> },
    /// Everybody answered, and nobody has a good copy.
    Lost,
}

impl Copies {
    /// Takes note of what was found out about a device's copy.
    pub(super) fn note(&mut self, device: DeviceId, held: Held) {
        for seen in self.seen.iter_mut().filter(|seen| seen.device == device) {
            seen.held = held;
        }
    }

    /// The devices whose copies are good as far as is known, as the shard's queue shall name them.
    pub(super) fn holders(&self) -> Vec<DeviceId> {
        self.those(|seen| match seen.held {
            Held::Yes | Held::Good => true,
            Held::Unknown => seen.listed,
            Held::No | Held::Damaged | Held::Unreadable | Held::Refused => false,
        })
    }

    /// Decides. Each step settles a device, or asks new ones once, so repair comes to an end.
    pub(super) fn next(&self) -> Step {
        let lacking =
            self.those(|seen| seen.primary && matches!(seen.held, Held::No | Held::Damaged | Held::Unreadable));
        if !lacking.is_empty() {
            return match self.source() {
                _ if self.at_hand => Step::Write(lacking),
                Some(source) => Step::Fetch(source),
                None if !self.searched => Step::Search,
                None => self.in_vain(),
            };
        }
        let awaited = self.those(|seen| seen.primary && matches!(seen.held, Held::Unknown | Held::Refused));
        // What waits for a device is looked at again and again: until that one answers, only doubtful copies are read.
        let doubtful = |seen: &Seen| awaited.is_empty() || !seen.listed;
        let unproven = |seen: &&Seen| seen.primary && seen.held == Held::Yes && doubtful(seen);
        if let Some(seen) = self.seen.iter().find(unproven) {
            return Step::Prove(seen.device);
        }
        // Without a primary the ring is not what it should be, and nothing is anybody's surplus.
        if !awaited.is_empty() || !self.seen.iter().any(|seen| seen.primary) {
            return Step::Wait(awaited);
        }
        Step::Whole {
            surplus: self.those(|seen| !seen.primary && !matches!(seen.held, Held::No | Held::Unknown)),
        }
    }

    /// The best copy to read: one that is known to be good, else a primary's, which must be read anyway.
    fn source(&self) -> Option<DeviceId> {
        let usable = self
            .seen
            .iter()
            .filter(|seen| matches!(seen.held, Held::Yes | Held::Good));
        let best = usable.min_by_key(|seen| (seen.held != Held::Good, !seen.primary));
        best.map(|seen| seen.device)
    }

    fn in_vain(&self) -> Step {
        let doubtful = self.those(|seen| matches!(seen.held, Held::Unknown | Held::Unreadable | Held::Refused));
        if doubtful.is_empty() {
            Step::Lost
        } else {
            Step::Wait(doubtful)
        }
    }

    fn those(&self, wanted: impl Fn(&Seen) -> bool) -> Vec<DeviceId> {
        let those = self.seen.iter().filter(|seen| wanted(seen));
        those.map(|seen| seen.device).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::Held::{Damaged, Good, No, Refused, Unknown, Unreadable, Yes};
    use super::*;

    const A: DeviceId = DeviceId(1);
    const B: DeviceId = DeviceId(2);
    const C: DeviceId = DeviceId(3);
    /// The handoff; the others are primaries.
    const H: DeviceId = DeviceId(9);

    fn copies(a: Held, b: Held, c: Held, h: Held) -> Copies {
        let seen = [(A, a), (B, b), (C, c), (H, h)].map(|(device, held)| Seen {
            device,
            primary: device != H,
            listed: device != C,
            held,
        });
        Copies {
            seen: seen.to_vec(),
            ..Copies::default()
        }
    }

    /// Repairs with devices whose copies turn out to be as `found` says; answers the steps up to the end.
    fn repair(mut copies: Copies, found: impl Fn(DeviceId) -> Held) -> Vec<Step> {
        let mut steps = Vec::new();
        loop {
            let step = copies.next();
            match &step {
                Step::Fetch(device) => {
                    copies.note(*device, found(*device));
                    copies.at_hand = found(*device) == Good;
                }
                Step::Prove(device) => copies.note(*device, found(*device)),
                Step::Write(targets) => {
                    targets.iter().for_each(|target| copies.note(*target, Good));
                    copies.at_hand = false;
                }
                Step::Search => copies.searched = true,
                _ => {
                    steps.push(step);
                    return steps;
                }
            }
            steps.push(step);
            assert!(steps.len() < 20, "repair does not end: {steps:?}");
        }
    }

    fn whole(surplus: &[DeviceId]) -> Step {
        Step::Whole {
            surplus: surplus.to_vec(),
        }
    }

    #[test]
    fn heal_1_a_handoff_goes_only_after_every_primary_was_read() {
        // C was down while the chunk was written to A, B and the handoff.
        let back = || copies(Yes, Yes, No, Yes);
        let sound = repair(back(), |_| Good);
        assert_eq!(
            sound,
            [Step::Fetch(A), Step::Write(vec![C]), Step::Prove(B), whole(&[H])]
        );

        // One of them has rotted meanwhile, whichever is read first.
        let rotten = |bad: DeviceId| move |device| if device == bad { Damaged } else { Good };
        let first = repair(back(), rotten(A));
        assert_eq!(
            first,
            [Step::Fetch(A), Step::Fetch(B), Step::Write(vec![A, C]), whole(&[H])]
        );
        let second = repair(back(), rotten(B));
        let anew = [Step::Fetch(A), Step::Write(vec![B])];
        assert_eq!(second[..3], [Step::Fetch(A), Step::Write(vec![C]), Step::Prove(B)]);
        assert_eq!(second[3..5], anew);
        assert_eq!(second[5..], [whole(&[H])]);
    }

    #[test]
    fn heal_1_with_both_primaries_rotten_all_three_are_written_anew_from_the_handoff() {
        for rot in [Damaged, Unreadable] {
            let steps = repair(copies(Yes, Yes, No, Yes), |device| if device == H { Good } else { rot });
            let read = [Step::Fetch(A), Step::Fetch(B), Step::Fetch(H)];
            assert_eq!(steps[..3], read);
            assert_eq!(steps[3..], [Step::Write(vec![A, B, C]), whole(&[H])]);
        }
    }

    #[test]
    fn int_1_a_copy_that_cannot_be_read_is_written_anew_and_never_makes_a_chunk_lost() {
        let one = repair(
            copies(Yes, Yes, Yes, No),
            |device| if device == B { Unreadable } else { Good },
        );
        let anew = [
            Step::Prove(A),
            Step::Prove(B),
            Step::Fetch(A),
            Step::Write(vec![B]),
            Step::Prove(C),
        ];
        assert_eq!(one[..5], anew);
        assert_eq!(one[5..], [whole(&[])]);

        // The controllers of all nodes hang.
        let all = repair(copies(Yes, Yes, Yes, No), |_| Unreadable);
        assert_eq!(all.last(), Some(&Step::Wait(vec![A, B, C])));
        let but_one = repair(copies(Yes, Yes, Yes, No), |device| {
            if device == B { Unreadable } else { Damaged }
        });
        assert_eq!(but_one.last(), Some(&Step::Wait(vec![B])));
        let rotten = repair(copies(Yes, Yes, Yes, No), |_| Damaged);
        assert_eq!(rotten[rotten.len() - 2..], [Step::Search, Step::Lost]);
    }

    #[test]
    fn heal_1_a_silent_primary_keeps_the_handoff_while_the_others_are_mended() {
        let mut away = copies(Yes, Yes, Unknown, Yes);
        assert_eq!(
            repair(away.clone(), |_| Good),
            [Step::Wait(vec![C])],
            "nothing is read in vain"
        );
        // The shard was told that this one is no good.
        away.seen[0].listed = false;
        let steps = repair(away, |device| if device == A { Damaged } else { Good });
        let repaired = [Step::Prove(A), Step::Fetch(B), Step::Write(vec![A])];
        assert_eq!(steps[..3], repaired);
        assert_eq!(steps[3..], [Step::Wait(vec![C])]);
        let nobody = repair(copies(Damaged, No, Unknown, No), |_| Good);
        assert_eq!(nobody, [Step::Search, Step::Wait(vec![C])]);
    }

    #[test]
    fn heal_1_a_primary_that_takes_nothing_keeps_no_other_from_its_new_copy() {
        let mut full = copies(Yes, Yes, No, Yes);
        full.seen[1].listed = false;
        assert_eq!(full.next(), Step::Fetch(A));
        full.note(A, Good);
        full.at_hand = true;
        assert_eq!(full.next(), Step::Write(vec![C]));
        full.note(C, Refused);
        full.at_hand = false;
        assert_eq!(full.next(), Step::Prove(B));
        full.note(B, Damaged);
        assert_eq!(full.next(), Step::Fetch(A));
        full.at_hand = true;
        assert_eq!(full.next(), Step::Write(vec![B]));
        full.note(B, Good);
        assert_eq!((full.next(), full.holders()), (Step::Wait(vec![C]), vec![A, B, H]));
    }

    #[test]
    fn without_a_primary_nothing_is_surplus() {
        let mut copies = copies(Yes, Yes, Yes, Yes);
        copies.seen.retain(|seen| !seen.primary);
        assert_eq!(copies.next(), Step::Wait(Vec::new()));
    }
}
