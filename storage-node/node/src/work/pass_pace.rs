//! Computes how long scrub and the scan for missing copies may pause if a pass must end within `check_pass_s`. Pure functions.

use std::time::Duration;

/// The part of the time that is planned for work. The rest between two passes takes no more than what is left.
const WORK_SHARE: f64 = 0.9;
/// A pass makes up for at most this delay, in seconds: after a long stall it must not take the disks from the clients.
const CATCH_UP_MAX_S: f64 = 60.0;
/// The shortest rest between two passes that the setting can cause.
const REST_MIN: Duration = Duration::from_secs(1);

/// One pass, from where this process has begun or resumed it.
pub(super) struct Schedule {
    pass_s: u64,
    /// The time that the work done so far may take.
    allowed_s: f64,
}

impl Schedule {
    pub(super) fn new(pass_s: u64) -> Self {
        Self { pass_s, allowed_s: 0.0 }
    }

    /// The longest pause after a step that did `done` of `total` units and ended `elapsed` after the schedule began.
    pub(super) fn pause_max(&mut self, done: u64, total: u64, elapsed: Duration) -> Duration {
        if self.pass_s == 0 {
            return Duration::MAX;
        }
        let share = done as f64 / total.max(done).max(1) as f64;
        let elapsed_s = elapsed.as_secs_f64();
        self.allowed_s = (self.allowed_s + self.pass_s as f64 * WORK_SHARE * share).max(elapsed_s - CATCH_UP_MAX_S);
        Duration::try_from_secs_f64((self.allowed_s - elapsed_s).max(0.0)).unwrap_or(Duration::MAX)
    }
}

/// The rest between two passes.
pub(super) fn rest(pass_s: u64, usual: Duration) -> Duration {
    match pass_s {
        0 => usual,
        _ => usual.min(Duration::from_secs(pass_s).mul_f64(1.0 - WORK_SHARE).max(REST_MIN)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::WorkSettings;

    /// The seconds that 1,000 steps take, each of `work_s(step)` and a usual pause of 10 s.
    fn pass(pass_s: u64, work_s: impl Fn(u64) -> u64) -> u64 {
        let (mut schedule, mut elapsed) = (Schedule::new(pass_s), Duration::ZERO);
        for step in 0..1000 {
            elapsed += Duration::from_secs(work_s(step));
            elapsed += schedule.pause_max(5, 5000, elapsed).min(Duration::from_secs(10));
        }
        elapsed.as_secs_f64().round() as u64
    }

    #[test]
    fn a_pass_speeds_up_as_far_as_needed_and_never_slows_down() {
        assert_eq!(pass(0, |_| 1), 11_000);
        assert_eq!(pass(u64::MAX, |_| 1), 11_000);
        assert_eq!(pass(5000, |_| 1), 4500);
        assert_eq!(pass(5000, |step| if step % 10 == 0 { 20 } else { 0 }), 4500);
        assert_eq!(pass(500, |_| 1), 1000, "the disk is no faster");
    }

    #[test]
    fn monthly_checks_keep_an_explicit_rate_or_time() {
        let pass_s = |settings: WorkSettings| settings.with_monthly_checks().check_pass_s;
        let usual = WorkSettings::default();
        assert_eq!(pass_s(usual), 2_592_000);
        assert_eq!(
            pass_s(WorkSettings {
                scrub_bytes_per_s: 1000,
                ..usual
            }),
            0
        );
        assert_eq!(
            pass_s(WorkSettings {
                check_pass_s: 7,
                ..usual
            }),
            7
        );
    }

    #[test]
    fn a_long_stall_is_not_made_up_for() {
        let took = pass(5000, |step| if step == 0 { 3000 } else { 0 });
        assert!((7400..7500).contains(&took), "{took}");
    }

    #[test]
    fn the_rest_fits_into_the_time_of_a_pass() {
        let usual = Duration::from_secs(600);
        let rests = [0, 1, 100, u64::MAX].map(|pass_s| rest(pass_s, usual).as_secs_f64().round() as u64);
        assert_eq!(rests, [600, 1, 10, 600]);
    }
}
