use clock::{Rng, SeededRng};

use super::*;

const HOUR: u64 = 3600;
const NOW: u64 = 1_700_000_000;
const NO_STEP: Duration = Duration::ZERO;

fn at(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

fn clocks(voters: usize, seconds: &[u64]) -> Clocks {
    Clocks::new(voters, seconds.iter().copied().map(at).collect())
}

/// Shard time ten seconds after it stood at [`NOW`].
fn after_ten(voters: usize, shown: &[u64]) -> u64 {
    next(at(NOW), at(10), &clocks(voters, shown), NO_STEP).as_secs() - NOW
}

#[test]
fn one_wrong_clock_of_three_changes_nothing() {
    let right = NOW + 10;
    for wrong in [0, NOW - 300, NOW + 300, NOW + 100 * 24 * HOUR] {
        assert_eq!(after_ten(3, &[right, wrong, right]), 10, "{wrong}");
        assert_eq!(after_ten(3, &[wrong, right]), 10, "{wrong}, and one voter is away");
    }
}

#[test]
fn where_most_clocks_agree_the_shard_follows() {
    let sleep = 8 * HOUR;
    assert_eq!(after_ten(3, &[NOW + sleep, NOW + sleep, NOW + sleep]), sleep);
    assert_eq!(after_ten(3, &[NOW + sleep, NOW + sleep]), sleep);
    assert_eq!(
        after_ten(3, &[NOW + 10, NOW + 300, NOW + HOUR]),
        300,
        "all differ: the median"
    );
    assert_eq!(after_ten(2, &[NOW + 300, NOW + HOUR]), 300, "both say at least so much");
}

#[test]
fn without_a_majority_the_steady_clock_goes_on_alone() {
    assert_eq!(after_ten(3, &[]), 10);
    assert_eq!(after_ten(3, &[NOW + HOUR]), 10, "a new leader that has met nobody");
    assert_eq!(after_ten(5, &[NOW, NOW]), 10);
}

#[test]
fn time_that_lies_ahead_goes_half_as_fast_until_the_clocks_are_there() {
    assert_eq!(after_ten(3, &[NOW - HOUR, NOW - HOUR, NOW - HOUR]), 5);
    assert_eq!(after_ten(1, &[NOW - HOUR]), 5);
    assert_eq!(after_ten(3, &[NOW + 8, NOW + 8, NOW + 8]), 8);
}

#[test]
fn a_clock_that_most_contradict_is_off() {
    let all_differ = clocks(3, &[NOW, NOW + 300, NOW + HOUR]);
    assert!(all_differ.contradict(at(NOW)) && all_differ.contradict(at(NOW + HOUR)));
    assert!(!all_differ.contradict(at(NOW + 302)));
    let two_of_three = clocks(3, &[NOW, NOW + 300]);
    assert!(!two_of_three.contradict(at(NOW)) && !two_of_three.contradict(at(NOW + 300)));
    assert!(!clocks(3, &[NOW]).contradict(at(0)), "nobody is known");
}

/// The only voter of a shard whose rows stood at [`NOW`] when it started.
struct Alone {
    standing: KnownTime,
    begun: Instant,
}

impl Alone {
    fn start() -> Self {
        let begun = Instant::now();
        let standing = KnownTime::found(at(NOW), begun);
        Self { standing, begun }
    }

    /// Shard time, `seconds` after the start, when the clock shows `shown`.
    fn stamp(&mut self, seconds: u64, shown: u64) -> u64 {
        let now = self.begun + at(seconds);
        let time = self.standing.go_on(&clocks(1, &[NOW + shown]), at(NOW + shown), now);
        self.standing.stamped = true;
        time.as_secs() - NOW
    }
}

#[test]
fn an_only_voter_follows_its_clock_at_once_after_an_outage_of_days() {
    let days = 5 * 24 * HOUR;
    assert_eq!(Alone::start().stamp(1, days), days);
}

#[test]
fn an_only_voter_believes_a_step_of_its_clock_when_it_lasts() {
    let mut mended = Alone::start();
    assert_eq!(mended.stamp(1, 1), 1);
    assert_eq!(mended.stamp(10, 10 + HOUR), 10);
    assert_eq!(mended.stamp(60, 60 + HOUR), 60);
    assert_eq!(mended.stamp(65, 65), 65);
    assert_eq!(mended.stamp(70, 70 + HOUR), 70, "another step");
    assert_eq!(mended.stamp(130, 130 + HOUR), 130 + HOUR, "a minute later");
    assert_eq!(mended.stamp(140, 140), 135 + HOUR, "it never goes back");
}

#[test]
fn a_new_leader_begins_where_the_one_before_stood() {
    let begun = Instant::now();
    let mut follower = KnownTime::found(at(NOW), begun);
    follower.learn(at(NOW + HOUR), false, begun + at(1));
    follower.learn(at(NOW + HOUR), false, begun + at(2));
    let unmet = clocks(3, &[NOW + 9 * HOUR]);
    let first = follower.go_on(&unmet, at(NOW + 9 * HOUR), begun + at(5));
    assert_eq!(first, at(NOW + HOUR + 4));
    // What its log held beyond its rows counts too.
    follower.learn(at(NOW + 2 * HOUR), true, begun + at(6));
    assert_eq!(follower.go_on(&unmet, at(0), begun + at(6)), at(NOW + 2 * HOUR));
    follower.learn(at(NOW + HOUR), true, begun + at(7));
    assert_eq!(follower.go_on(&unmet, at(0), begun + at(7)), at(NOW + 2 * HOUR + 1));
}

#[test]
fn the_first_entry_of_a_shard_has_a_date_at_any_rate() {
    let begun = Instant::now();
    let mut standing = KnownTime::found(Duration::ZERO, begun);
    assert_eq!(standing.go_on(&clocks(3, &[NOW]), at(NOW), begun), at(NOW));
}

/// Three clocks that are set now and then, each its own way, for a while; then two of them stay right.
#[test]
fn shard_time_never_goes_back_and_comes_to_the_clocks_of_most() {
    for seed in 0..300 {
        let rng = SeededRng::new(seed);
        let below = |bound: u64| rng.u64() % bound;
        let begun = Instant::now();
        let mut standing = KnownTime::found(at(NOW), begun);
        let (mut offsets, mut last) = ([HOUR; 3], at(NOW));
        // Two hours around the true time, which is an hour ahead of the smallest clock.
        let mut elapsed = 0;
        let mut go_on = |offsets: &[u64; 3], step: u64, known: usize| {
            elapsed += step;
            let shown: Vec<u64> = offsets.iter().map(|offset| NOW + elapsed + offset).collect();
            let now = begun + at(elapsed);
            let time = standing.go_on(&clocks(3, &shown[..known]), at(shown[0]), now);
            assert!(time >= last, "seed {seed}: it went back");
            last = time;
            (time, at(NOW + elapsed + HOUR))
        };
        for _ in 0..100 {
            if below(10) == 0 {
                offsets[usize::try_from(below(3)).unwrap()] = below(2 * HOUR);
            }
            go_on(&offsets, below(30), 1 + usize::try_from(below(3)).unwrap());
        }
        offsets = [HOUR, HOUR, below(100 * HOUR)];
        let (time, right) = go_on(&offsets, 1, 3);
        assert!(time + CLOCK_SKEW_MAX >= right, "seed {seed}: it stays behind");
        let ahead = time.saturating_sub(right).as_secs();
        let (time, right) = go_on(&offsets, 2 * ahead + 2, 3);
        assert!(time <= right + CLOCK_SKEW_MAX, "seed {seed}: it stays ahead");
    }
}
