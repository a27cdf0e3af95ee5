//! `analyze`: runs a scenario file and measures every rebalance. The format is that of Swift's analyzer:
//!
//! ```text
//! {"part_power": 12, "replicas": 3, "overload": 0.1, "random_seed": 7,
//!  "rounds": [[["add", "r1z1-10.0.0.1:6200/d0", 100], ...], [["set_weight", 0, 50], ["remove", 3]], ...]}
//! ```
//! In addition to Swift's `add`, `remove`, `set_weight` and `save`, it supports `set_overload` and `set_replicas`. After each
//! round's changes, the ring is rebalanced until nothing moves or the balance changes by less than 1 %. Ids are assigned as in
//! Swift: a removed device's id becomes free at the next rebalance, and the lowest free id is used first.

use std::path::Path;
use std::time::Instant;

use ids::DeviceId;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{CommandError, Console, add, file, print};
use crate::builder::Builder;
use crate::figures::MAX_BALANCE;

/// Rebalances of one round; a ring that is not settled then never will be.
const MAX_REBALANCES: usize = 64;
/// A change of balance, in percent, below which a round is over.
const SETTLED: f64 = 1.0;
/// No scenario file is larger, in bytes.
const MAX_SCENARIO_BYTES: u64 = 64 << 20;

/// What to do with the scenario.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct AnalyzeArgs {
    /// Only check that the scenario is well formed
    #[arg(short = 'c', long)]
    pub check: bool,
    /// Override the scenario's random seed
    #[arg(short = 's', long)]
    pub seed: Option<u64>,
}

#[derive(Deserialize)]
struct Scenario {
    part_power: Value,
    replicas: Value,
    overload: Value,
    random_seed: Value,
    rounds: Vec<Vec<Vec<Value>>>,
}

/// One rebalance.
#[derive(Debug, Serialize)]
pub(super) struct Step {
    pub(super) moved: u64,
    pub(super) balance: f64,
    pub(super) dispersion: f64,
    pub(super) removed: usize,
    pub(super) micros: u128,
}

pub(super) fn run(path: &Path, args: &AnalyzeArgs, json: bool, console: &mut Console<'_>) -> Result<(), CommandError> {
    let bytes = file::read_bytes(path, MAX_SCENARIO_BYTES)?;
    let wrong =
        |why: &dyn std::fmt::Display| CommandError::Usage(format!("{} is not a valid scenario: {why}", path.display()));
    let scenario = text::read(&bytes).map_err(|why| wrong(&why))?;
    let scenario: Scenario = serde_json::from_str(scenario).map_err(|why| wrong(&why))?;
    let part_power = whole(&scenario.part_power)?.try_into().unwrap_or(u8::MAX);
    let mut play = Play {
        builder: Builder::with_replicas(part_power, number(&scenario.replicas)?, 1)?,
        ids: Vec::new(),
        removed: Vec::new(),
        saves: !args.check,
    };
    play.builder.set_overload(number(&scenario.overload)?)?;
    let seed = match args.seed {
        Some(seed) => seed,
        None => whole(&scenario.random_seed)?,
    };
    let mut rounds = Vec::new();
    for (number, commands) in (1..).zip(&scenario.rounds) {
        for (at, command) in (1..).zip(commands) {
            let place = format!("round {number}, command {at}");
            play.command(command)
                .map_err(|error| CommandError::Usage(format!("{place}: {error}")))?;
        }
        rounds.push(if args.check { Vec::new() } else { play.settle(seed)? });
        play.forget_removed();
    }
    print::analyzed(console.out, json, args.check, &rounds)
}

struct Play {
    builder: Builder,
    /// The device that stands at each of Swift's ids.
    ids: Vec<Option<DeviceId>>,
    removed: Vec<usize>,
    saves: bool,
}

impl Play {
    fn command(&mut self, command: &[Value]) -> Result<(), CommandError> {
        match (
            command.first().and_then(Value::as_str),
            &command[command.len().min(1)..],
        ) {
            (Some("add"), [Value::String(device), weight]) => {
                let (device, _) = add::parse_device(device, number(weight)?)?;
                let id = self.builder.add(add::numbered(&self.builder, device, None))?;
                match self.ids.iter().position(Option::is_none) {
                    Some(free) => self.ids[free] = Some(id),
                    None => self.ids.push(Some(id)),
                }
                Ok(())
            }
            (Some("remove"), [id]) => {
                let (at, id) = self.device(id)?;
                self.builder.remove(id)?;
                self.removed.push(at);
                Ok(())
            }
            (Some("set_weight"), [id, weight]) => {
                let (_, id) = self.device(id)?;
                Ok(self.builder.set_weight(id, number(weight)?)?)
            }
            (Some("set_overload"), [overload]) => Ok(self.builder.set_overload(number(overload)?)?),
            (Some("set_replicas"), [replicas]) => Ok(self.builder.set_replicas(number(replicas)?)?),
            (Some("save"), [Value::String(path)]) if self.saves => {
                file::replace(Path::new(path), &self.builder.to_bytes())
            }
            (Some("save"), [Value::String(_)]) => Ok(()),
            _ => Err(CommandError::Usage(format!(
                "{} is not a scenario command",
                Value::from(command.to_vec())
            ))),
        }
    }

    fn device(&self, id: &Value) -> Result<(usize, DeviceId), CommandError> {
        let at = usize::try_from(whole(id)?).ok();
        let found = at.and_then(|at| Some((at, (*self.ids.get(at)?)?)));
        found.ok_or_else(|| CommandError::Usage(format!("there is no device {id}")))
    }

    fn forget_removed(&mut self) {
        for at in self.removed.drain(..) {
            self.ids[at] = None;
        }
    }

    fn settle(&mut self, seed: u64) -> Result<Vec<Step>, CommandError> {
        let mut steps: Vec<Step> = Vec::new();
        let mut removed = self.removed.len();
        for _ in 0..MAX_REBALANCES {
            let start = Instant::now();
            let moves = self.builder.rebalance(1, seed)?;
            let micros = start.elapsed().as_micros();
            self.builder.pretend_min_part_hours_passed();
            let moved = moves.placed + moves.refilled + moves.moved;
            let (balance, dispersion) = (self.builder.balance(), self.builder.dispersion().percent);
            let before = steps.last().map(|step| step.balance);
            steps.push(Step {
                moved,
                balance,
                dispersion,
                removed,
                micros,
            });
            let draining = before == Some(MAX_BALANCE) && balance >= MAX_BALANCE;
            let settled = before.is_some_and(|before| (before - balance).abs() < SETTLED) && !draining;
            if settled || (before.is_some() && moved == 0 && removed == 0) {
                break;
            }
            removed = 0;
        }
        Ok(steps)
    }
}

/// Scenarios are written for Swift's own tool, which takes a number as text and a whole one with a point, too.
fn whole(value: &Value) -> Result<u64, CommandError> {
    let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let text = text.trim().trim_end_matches(".0");
    text.parse()
        .map_err(|_| CommandError::Usage(format!("{value} is not a whole number of 0 or more")))
}

fn number(value: &Value) -> Result<f64, CommandError> {
    let number = value.as_f64().or_else(|| value.as_str()?.parse().ok());
    number.ok_or_else(|| CommandError::Usage(format!("{value} is not a number")))
}
