//! `halo ring apply | status | pause | resume | throttle | abort`: clients of the admin API that manage the live rings of a
//! running cluster. All other `halo ring` commands work on builder files; see `ring_builder`.
//!
//! Knows: the API's paths and how to display its responses. Must not know: how a ring is changed.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use clap::{Args, CommandFactory, Parser, Subcommand};
use halo_cli::admin_client::AdminClient;
use halo_cli::terminal;
use halo_deploy::reach::Reach;
use http_client::sigv4::{Slash, encode};
use indicatif::{ProgressBar, ProgressStyle};
use ring::Ring;

use crate::api::model::DoneLine;
use crate::api::nodes::LiveRingFile;
use crate::api::policies::Policies;
use crate::api::ring_model::{NewRate, NewRing, RingApplied, RingStatus};

/// The pause between two looks at a change that is followed.
const LOOK: Duration = Duration::from_secs(1);
/// How long nobody may answer meanwhile.
const SILENCE_MAX: Duration = Duration::from_secs(30);
/// The words after `halo ring` that are meant for a running cluster.
const LIVE: [&str; 6] = ["apply", "status", "pause", "resume", "throttle", "abort"];

/// Change the ring of a running cluster and monitor the rebalance.
#[derive(Args, Debug)]
pub struct RingLiveArgs {
    #[command(flatten)]
    reach: Reach,
    /// Storage policy whose ring to use, from `halo admin policy list`. Defaults to the default policy.
    #[arg(long, global = true)]
    policy: Option<String>,
    /// Print one JSON object.
    #[arg(long, global = true)]
    json: bool,
    #[command(subcommand)]
    action: Action,
}

#[derive(Subcommand, Debug)]
enum Action {
    /// Validate a ring file and start rebalancing to it. New copies are written and verified before old ones are
    /// removed.
    Apply {
        /// Ring file, as written by `halo ring FILE write_ring`.
        file: PathBuf,
        /// Do not move partitions that moved within this many hours, except off failed devices.
        #[arg(long, default_value_t = 1)]
        min_part_hours: u32,
        /// Allow copies to be spread over fewer failure domains than now.
        #[arg(long)]
        accept_fewer_domains: bool,
        /// Validate the change and report how much would move, without applying it.
        #[arg(long)]
        dry_run: bool,
    },
    /// Show the progress of a ring change: partitions, bytes, rate, remaining time and each device.
    Status {
        /// Show a progress bar until the ring change is complete. Without --policy, wait for all policies. Exits with 1
        /// if a drain needs another step.
        #[arg(long)]
        watch: bool,
    },
    /// Pause the rebalance. It stays paused across restarts.
    Pause,
    /// Resume a paused rebalance.
    Resume,
    /// Limit the rate at which each device receives data during a rebalance.
    Throttle {
        /// Bytes per second, with K, M or G for powers of 1024; `off` for no limit, or `default` for each node's own
        /// setting.
        rate: String,
    },
    /// Abort the ring change and return to the previous ring. Data written in the meantime moves back.
    Abort,
}

const EXAMPLES: &str = "Examples:
  halo ring apply halo-data/object.ring --dry-run
  halo ring throttle 50M
  halo ring status --watch";

/// These commands as a command line of their own, because `halo ring` takes the name of a builder file in their place.
#[derive(Parser, Debug)]
#[command(name = "halo ring", bin_name = "halo ring", after_help = EXAMPLES)]
struct RingLive {
    #[command(flatten)]
    args: RingLiveArgs,
}

/// The arguments, when the command line is `halo ring` with one of these commands; wrong ones end the process.
#[must_use]
pub fn parse(line: &[OsString]) -> Option<RingLiveArgs> {
    is_live(line).then(|| RingLive::parse_from(&line[1..]).args)
}

/// The command line of these commands, for those who describe it.
#[must_use]
pub fn described() -> clap::Command {
    RingLive::command()
}

fn is_live(line: &[OsString]) -> bool {
    let word = line.get(2).and_then(|word| word.to_str());
    line.get(1).is_some_and(|word| word == "ring") && word.is_some_and(|word| LIVE.contains(&word))
}

/// Runs one of them.
///
/// # Errors
/// With a sentence for people.
pub fn run(args: RingLiveArgs) -> anyhow::Result<()> {
    halo_cli::small_runtime()?.block_on(execute(args))
}

async fn execute(args: RingLiveArgs) -> anyhow::Result<()> {
    let client = args.reach.client()?;
    let nothing = serde_json::json!({});
    let which = args
        .policy
        .as_ref()
        .map(|name| format!("?policy={}", encode(name, Slash::Encoded)));
    let path = |step: &str| format!("/v1/ring{step}{}", which.as_deref().unwrap_or_default());
    let done: DoneLine = match args.action {
        Action::Status { watch } => {
            let status: RingStatus = if watch {
                if which.is_none() {
                    follow_others(&client).await?;
                }
                follow(&client, &path("")).await?
            } else {
                client.get(&path("")).await?
            };
            if args.json {
                terminal::json(&status)?;
            } else {
                show(&status);
            }
            if watch {
                check_drained(&client, args.policy.as_deref()).await?;
            }
            return Ok(());
        }
        Action::Apply {
            file,
            min_part_hours,
            accept_fewer_domains,
            dry_run,
        } => {
            let bytes = std::fs::read(&file).with_context(|| format!("cannot read {}", file.display()))?;
            let wanted = NewRing {
                ring: hex::encode(&bytes),
                min_part_hours,
                accept_fewer_domains,
                dry_run,
            };
            let live: LiveRingFile = client.get(&path("/file")).await?;
            // The cluster says what is wrong with a file that is no ring.
            let (applied, done) = if Ring::from_bytes(&bytes).ok() == Some(live.parse()?) {
                applied_already(live.version)
            } else {
                let applied: RingApplied = client.post(&path("/apply"), &wanted).await?;
                let done = move_told(&applied);
                (applied, done)
            };
            if args.json {
                terminal::json(&applied)?;
                return Ok(());
            }
            DoneLine { done }
        }
        Action::Pause => client.post(&path("/pause"), &nothing).await?,
        Action::Resume => client.post(&path("/resume"), &nothing).await?,
        Action::Abort => client.post(&path("/abort"), &nothing).await?,
        Action::Throttle { rate } => {
            let bytes_per_second = parse_rate(&rate)?;
            client.post(&path("/throttle"), &NewRate { bytes_per_second }).await?
        }
    };
    if args.json {
        terminal::json(&done)?;
    } else {
        terminal::line(&done.done);
    }
    Ok(())
}

fn applied_already(version: u64) -> (RingApplied, String) {
    let applied = RingApplied {
        begun: false,
        version,
        replicas_moved: 0,
        bytes_moved_estimate: 0,
    };
    let done = format!("ring version {version} is applied already; see `halo ring status`");
    (applied, done)
}

fn move_told(applied: &RingApplied) -> String {
    format!(
        "the move to ring version {} is {}: {} partition replicas, about {}; see `halo ring status`",
        applied.version,
        if applied.begun { "begun" } else { "possible" },
        applied.replicas_moved,
        terminal::bytes(applied.bytes_moved_estimate)
    )
}

/// Asks again and again until one ring is live. A process that is being started or stopped may not answer for a while.
/// Who names no policy waits for all: the next change of disks concerns each.
async fn follow_others(client: &AdminClient) -> anyhow::Result<()> {
    let all: Policies = client.get("/v1/policies").await?;
    for policy in all.policies.iter().filter(|policy| policy.moving && !policy.default) {
        follow(
            client,
            &format!("/v1/ring?policy={}", encode(&policy.name, Slash::Encoded)),
        )
        .await?;
    }
    Ok(())
}

/// Scripts wipe or remove a node after `--watch`, so it fails while a drain has a step left.
async fn check_drained(client: &AdminClient, only: Option<&str>) -> anyhow::Result<()> {
    let all: Policies = client.get("/v1/policies").await?;
    for policy in all.placed() {
        if only.is_some_and(|name| !policy.name.eq_ignore_ascii_case(name)) {
            continue;
        }
        let path = format!("/v1/ring?policy={}", encode(&policy.name, Slash::Encoded));
        let status: RingStatus = client.get(&path).await?;
        ensure!(
            status.replicas_to_drain == 0,
            "policy {}: {}",
            policy.name,
            unfinished_drain(&status)
        );
    }
    Ok(())
}

fn unfinished_drain(status: &RingStatus) -> String {
    format!(
        "the drain is not finished: {} partition replicas are still assigned to drained disks, so do not wipe them; once the \
         ring is settled, `halo admin status` shows the command for the next step",
        status.replicas_to_drain
    )
}

async fn follow(client: &AdminClient, path: &str) -> anyhow::Result<RingStatus> {
    let style = ProgressStyle::with_template("{prefix} {bar:40} {pos}/{len} partitions, {msg}");
    let bar = ProgressBar::new(0).with_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()));
    let mut heard = Instant::now();
    loop {
        match client.get::<RingStatus>(path).await {
            Ok(status) if status.phase == "settled" => {
                bar.finish_and_clear();
                return Ok(status);
            }
            Ok(status) => {
                heard = Instant::now();
                let sweeps = status.phase == "sweeping";
                bar.set_length(status.partitions_total);
                bar.set_position(if sweeps {
                    status.partitions_swept
                } else {
                    status.partitions_copied
                });
                bar.set_prefix(if status.paused {
                    "paused".to_owned()
                } else {
                    status.phase.clone()
                });
                let blocked = status.devices.iter().find_map(|device| device.waiting.clone());
                bar.set_message(blocked.unwrap_or_else(|| told(&status)));
            }
            Err(error) if heard.elapsed() > SILENCE_MAX => return Err(error.into()),
            Err(_) => bar.set_message("no response"),
        }
        tokio::time::sleep(LOOK).await;
    }
}

/// Bytes, rate and time left, in words.
fn told(status: &RingStatus) -> String {
    let eta = match status.eta_s {
        _ if status.phase == "settled" => "none".to_owned(),
        Some(seconds) => format!("about {seconds} s"),
        None => "not known yet".to_owned(),
    };
    format!(
        "{} of about {}, {}/s; time left: {eta}",
        terminal::bytes(status.bytes_copied),
        terminal::bytes(status.bytes_total_estimate),
        terminal::bytes(status.bytes_per_second),
    )
}

/// A rate as an operator writes it; `None` is the nodes' own default, 0 no limit.
fn parse_rate(text: &str) -> anyhow::Result<Option<u64>> {
    match text {
        "default" => return Ok(None),
        "off" => return Ok(Some(0)),
        _ => {}
    }
    let (digits, unit) = match text.trim_end_matches(['i', 'B', 'b']).to_ascii_uppercase() {
        text if text.ends_with('K') => (text, 1 << 10),
        text if text.ends_with('M') => (text, 1 << 20),
        text if text.ends_with('G') => (text, 1_u64 << 30),
        text => (text, 1),
    };
    let number: Option<u64> = digits.trim_end_matches(['K', 'M', 'G']).parse().ok();
    let rate = number
        .and_then(|number| number.checked_mul(unit))
        .filter(|rate| *rate > 0);
    rate.map(Some)
        .with_context(|| format!("`{text}` is not a valid rate: use bytes per second such as 50M, `off` or `default`"))
}

fn show(status: &RingStatus) {
    let paused = if status.paused {
        ", paused until `halo ring resume`"
    } else {
        ""
    };
    terminal::line(format!("ring version {} is {}{paused}", status.version, status.phase));
    if !status.failed_devices.is_empty() {
        let failed: Vec<String> = status.failed_devices.iter().map(ToString::to_string).collect();
        terminal::line(format!(
            "device {} has failed; other devices take its partitions where they can",
            failed.join(", ")
        ));
    }
    if !status.noticed_devices.is_empty() {
        let noticed: Vec<String> = status.noticed_devices.iter().map(ToString::to_string).collect();
        terminal::line(format!(
            "device {} was marked as failed automatically, and rejoins when it works again",
            noticed.join(", ")
        ));
    }
    if let Some(previous) = status.previous_version {
        terminal::line(format!(
            "moving from version {previous}, since {}",
            terminal::date(status.since_ms)
        ));
    }
    if status.replicas_to_drain > 0 {
        terminal::line(unfinished_drain(status));
    }
    if status.partitions_total == 0 {
        return;
    }
    terminal::line(format!(
        "{} of {} partitions copied, {} swept; {}",
        status.partitions_copied,
        status.partitions_total,
        status.partitions_swept,
        told(status),
    ));
    let mut table = terminal::table(&["device", "partitions", "copied", "swept", "received", "waits for"]);
    for device in &status.devices {
        table.add_row([
            device.device.to_string(),
            device.total.to_string(),
            device.copied.to_string(),
            device.swept.to_string(),
            terminal::bytes(device.bytes),
            device.waiting.clone().unwrap_or_default(),
        ]);
    }
    terminal::line(table.to_string());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates_are_written_as_people_do() {
        assert_eq!(parse_rate("50M").unwrap(), Some(50 << 20));
        assert_eq!(parse_rate("1GiB").unwrap(), Some(1 << 30));
        assert_eq!(parse_rate("100").unwrap(), Some(100));
        assert_eq!(parse_rate("off").unwrap(), Some(0));
        assert_eq!(parse_rate("default").unwrap(), None);
        for bad in ["", "fast", "0", "M", "-1", "1.5M"] {
            assert!(parse_rate(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn a_builder_file_may_have_any_name_but_those_of_the_commands() {
        let words = |line: &str| line.split(' ').map(OsString::from).collect::<Vec<_>>();
        assert!(matches!(
            parse(&words("halo ring apply a.ring --dry-run")).map(|args| args.action),
            Some(Action::Apply { dry_run: true, .. })
        ));
        for other in ["halo ring a.builder rebalance", "halo up", "halo"] {
            assert!(parse(&words(other)).is_none(), "{other}");
        }
    }

    #[test]
    fn help_names_the_command_as_it_is_typed() {
        let help = RingLive::try_parse_from(words_of("ring throttle"))
            .unwrap_err()
            .to_string();
        assert!(help.contains("Usage: halo ring throttle"), "{help}");
    }

    fn words_of(line: &str) -> Vec<OsString> {
        line.split(' ').map(OsString::from).collect()
    }
}
