//! `halo volume schedule`.

use std::collections::BTreeMap;

use anyhow::{bail, ensure};
use clap::{Args, Subcommand};
use http::Method;
use serde_json::{Value, json};

use super::output::Output;
use super::session::{SCHEDULES, SERVERS, Session, VOLUME, VOLUMES};
use super::text;

const DAY_MINUTES: u64 = 24 * 60;
const UNITS: [(char, u64); 4] = [('w', 7 * DAY_MINUTES), ('d', DAY_MINUTES), ('h', 60), ('m', 1)];

#[derive(Args, Debug)]
#[group(required = true, multiple = false)]
pub struct Subject {
    /// A server's name or id.
    #[arg(long)]
    server: Option<String>,
    /// A volume's name or id.
    #[arg(long)]
    volume: Option<String>,
}

#[derive(Subcommand, Debug)]
pub enum Action {
    /// Create or replace the schedule of a server or volume. A new schedule makes its first backup at once.
    #[command(after_help = "Examples:
  halo volume schedule set --server db --every 1d --at 02:30 --keep 7
  halo volume schedule set --volume uploads --every 6h --keep 8 --container west")]
    Set {
        #[command(flatten)]
        subject: Subject,
        /// The time between backups, such as 30m, 6h, 1d or 1w.
        #[arg(long, value_name = "INTERVAL", value_parser = interval_minutes)]
        every: u64,
        /// How many of the schedule's backups to keep. Older ones are deleted.
        #[arg(long, value_name = "COUNT")]
        keep: u64,
        /// A time of day at which a backup starts, in UTC. By default the cluster spreads backups over the interval.
        #[arg(long, value_name = "HH:MM", value_parser = minute_of_day)]
        at: Option<u64>,
        /// The backup location, if not the default one.
        #[arg(long, value_name = "LOCATION")]
        container: Option<String>,
    },
    /// List the project's schedules.
    List,
    /// Remove a schedule. Its backups stay.
    #[command(after_help = "Example:\n  halo volume schedule remove --server db")]
    Remove(Subject),
}

pub fn interval_minutes(text: &str) -> Result<u64, &'static str> {
    UNITS
        .into_iter()
        .find_map(|(unit, minutes)| text.strip_suffix(unit)?.parse::<u64>().ok()?.checked_mul(minutes))
        .filter(|minutes| (1..=366 * DAY_MINUTES).contains(minutes))
        .ok_or("give a whole number with m, h, d or w, from 1m to 366d")
}

pub fn minute_of_day(text: &str) -> Result<u64, &'static str> {
    match text
        .split_once(':')
        .map(|(hour, minute)| (hour.parse::<u64>(), minute.parse::<u64>()))
    {
        Some((Ok(hour @ 0..24), Ok(minute @ 0..60))) => Ok(hour * 60 + minute),
        _ => Err("give a time from 00:00 to 23:59"),
    }
}

pub fn offset_minutes(every: u64, at: u64) -> anyhow::Result<u64> {
    ensure!(
        every.is_multiple_of(DAY_MINUTES) || DAY_MINUTES.is_multiple_of(every),
        "--at needs an interval of whole days, or one that divides a day, such as 6h"
    );
    Ok(at % every)
}

impl Subject {
    /// Its kind and id.
    async fn find(&self, session: &mut Session) -> anyhow::Result<(&'static str, String)> {
        match (&self.server, &self.volume) {
            (Some(server), None) => Ok(("server", session.id_of(SERVERS, server).await?)),
            (None, Some(volume)) => Ok(("volume", session.id_of(VOLUMES, volume).await?)),
            _ => bail!("give either --server or --volume"),
        }
    }
}

pub async fn run(action: Action, output: Output) -> anyhow::Result<()> {
    let mut session = Session::from_environment().await?;
    match action {
        Action::Set {
            subject,
            every,
            keep,
            at,
            container,
        } => {
            let offset = at.map(|at| offset_minutes(every, at)).transpose()?;
            let (kind, id) = subject.find(&mut session).await?;
            let mut fields =
                json!({ "interval_minutes": every, "offset_minutes": offset, "keep": keep, "container": container });
            fields[format!("{kind}_id")] = json!(id);
            let response = session
                .post(VOLUME, "/backup-schedules", "backup_schedule", fields)
                .await?;
            let schedule = &response["backup_schedule"];
            let next = minute(&schedule["next_backup_at"]);
            output.result(
                schedule,
                &format!("The next backup of {kind} {id} is due at {next} UTC."),
            );
        }
        Action::List => list(&mut session, output).await?,
        Action::Remove(subject) => {
            let (kind, id) = subject.find(&mut session).await?;
            session
                .call(Method::DELETE, VOLUME, &format!("/backup-schedules/{id}"), None)
                .await?;
            output.result(
                &json!({ "id": id }),
                &format!("Removed the schedule of {kind} {id}. Its backups stay."),
            );
        }
    }
    Ok(())
}

fn minute(timestamp: &Value) -> String {
    text(timestamp)
        .get(.."YYYY-MM-DDTHH:MM".len())
        .unwrap_or("never")
        .replace('T', " ")
}

async fn list(session: &mut Session, output: Output) -> anyhow::Result<()> {
    let (schedules, mut names) = (session.list(SCHEDULES, None).await?, BTreeMap::<String, String>::new());
    for (kind, collection) in [("server", SERVERS), ("volume", VOLUMES)] {
        if !output.json
            && schedules
                .iter()
                .any(|schedule| text(&schedule["resource_type"]) == kind)
        {
            for item in session.list(collection, None).await? {
                names.insert(text(&item["id"]).to_owned(), text(&item["name"]).to_owned());
            }
        }
    }
    let rows = schedules.iter().map(|schedule| {
        let (id, every) = (
            text(&schedule["id"]),
            schedule["interval_minutes"].as_u64().unwrap_or_default(),
        );
        let name = names.get(id).filter(|name| !name.is_empty()).map_or(id, String::as_str);
        let (unit, minutes) = UNITS
            .into_iter()
            .find(|unit| every.is_multiple_of(unit.1))
            .unwrap_or(('m', 1));
        let reason = schedule["fail_reason"]
            .as_str()
            .map(|why| format!(": {why}"))
            .unwrap_or_default();
        [
            format!("{} {name}", text(&schedule["resource_type"])),
            format!("{}{unit}", every / minutes),
            schedule["keep"].to_string(),
            schedule["container"].as_str().unwrap_or("(default)").to_owned(),
            minute(&schedule["last_backup_at"]),
            minute(&schedule["next_backup_at"]),
            format!("{}{reason}", text(&schedule["status"])),
        ]
    });
    let header = [
        "Resource",
        "Every",
        "Keep",
        "Location",
        "Last (UTC)",
        "Next (UTC)",
        "Status",
    ];
    output.table(&json!({ "backup_schedules": schedules }), header, rows);
    Ok(())
}
