//! A store being measured, Halo or another: its endpoint, its access key, and the resources that its processes have used.

use std::ffi::OsStr;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use anyhow::Context;

/// `/proc/PID/stat` counts hundredths of a second.
const TICKS_PER_SECOND: f64 = 100.0;
/// A store that uses less of one core has nothing left to do. Ours uses half of it then, and 0.15 to 0.3 after its start.
const CALM_SHARE: f64 = 0.1;
/// For how long it has to.
const CALM_FOR: Duration = Duration::from_secs(1);
/// One that never gets so calm is measured after this many looks.
const LOOKS_MAX: u32 = 30;

/// An S3 endpoint on this machine.
#[derive(Clone, Default)]
pub struct Site {
    /// Its URL.
    pub endpoint: String,
    /// The key's name.
    pub access_key: String,
    /// The key's secret.
    pub secret_key: String,
    /// All processes of the store.
    pub pids: Vec<String>,
    /// The storage policy that new buckets name.
    pub policy: Option<&'static str>,
    /// The authority that its certificate is from.
    pub ca_file: Option<PathBuf>,
}

impl Site {
    /// A client that finds this store in its environment, and no account of the caller's.
    pub fn client(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = Command::new(program);
        for (name, _) in std::env::vars_os() {
            if name.to_string_lossy().starts_with("AWS_") {
                command.env_remove(name);
            }
        }
        command.envs([
            ("AWS_ENDPOINT_URL", self.endpoint.as_str()),
            ("AWS_ACCESS_KEY_ID", &self.access_key),
            ("AWS_SECRET_ACCESS_KEY", &self.secret_key),
            ("AWS_DEFAULT_REGION", "us-east-1"),
            ("AWS_EC2_METADATA_DISABLED", "true"),
        ]);
        command.envs(self.ca_file.iter().map(|file| ("AWS_CA_BUNDLE", file)));
        command
    }

    /// CPU seconds of all its processes so far.
    pub fn cpu_seconds(&self) -> anyhow::Result<f64> {
        let of = |pid: &String| ticks(&std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?);
        let all: Option<u64> = self.pids.iter().map(of).sum();
        let all = all.with_context(|| format!("a process of {} has ended", self.endpoint))?;
        Ok(all as f64 / TICKS_PER_SECOND)
    }
}

/// Waits until all have ended their own work: a new cluster of ours compares its partitions first.
pub fn wait_for_calm(sites: &[&Site]) -> anyhow::Result<()> {
    let used = || {
        sites
            .iter()
            .map(|site| site.cpu_seconds())
            .collect::<anyhow::Result<Vec<_>>>()
    };
    for _ in 0..LOOKS_MAX {
        let before = used()?;
        std::thread::sleep(CALM_FOR);
        if are_calm(&before, &used()?) {
            return Ok(());
        }
    }
    eprintln!("a store is still busy without clients: that work is in the next figure");
    Ok(())
}

/// By the CPU seconds of each store, [`CALM_FOR`] apart.
fn are_calm(before: &[f64], after: &[f64]) -> bool {
    let mut used = after.iter().zip(before).map(|(after, before)| after - before);
    used.all(|seconds| seconds < CALM_SHARE * CALM_FOR.as_secs_f64())
}

/// User and system time: the twelfth and thirteenth field behind the program's name, which may hold anything.
fn ticks(stat: &str) -> Option<u64> {
    let mut fields = stat.rsplit_once(')')?.1.split_whitespace().skip(11);
    let mut next = || fields.next()?.parse::<u64>().ok();
    Some(next()? + next()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_store_has_to_be_calm_by_itself() {
        assert!(are_calm(&[10.0, 20.0, 30.0], &[10.06, 20.06, 30.06]));
        assert!(!are_calm(&[10.0, 20.0, 30.0], &[10.0, 20.0, 30.15]));
    }

    #[test]
    fn user_and_system_time_are_found_behind_any_name() {
        assert_eq!(
            ticks("7 (a) b) S 1 7 7 0 -1 4194560 100 0 0 0 30 12 5 5 20 0"),
            Some(42)
        );
        assert_eq!(ticks("7 (a) S 1"), None);
    }
}
