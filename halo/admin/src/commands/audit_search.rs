//! `halo admin audit`: searches the audit logs on this computer. It reads files, so it also works while the cluster is down.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead, BufReader, ErrorKind};
use std::path::Path;

use anyhow::Context;
use clap::Args;
use halo_cli::terminal;
use halo_config::load::load;
use halo_deploy::reach::Reach;
use serde_json::{Value, json};

use super::Shown;

/// The fields that say who asked, the most readable first.
const WHO: [&str; 6] = [
    "user_name",
    "user",
    "access_key",
    "application_credential",
    "trustee",
    "signature",
];

#[derive(Args, Debug)]
pub(super) struct AuditArgs {
    /// Only resources that contain this text, such as BUCKET/KEY or an id.
    #[arg(long, value_name = "TEXT")]
    resource: Option<String>,
    /// Only this user name, user id or access key.
    #[arg(long)]
    user: Option<String>,
    /// Only actions that contain this text, in any case: `delete` finds the deletions of all APIs.
    #[arg(long, value_name = "TEXT")]
    action: Option<String>,
    /// Only from this time on, in UTC: 2027-01-05, 2027-01-05T09:30 or 2027-01-05T09:30:00.
    #[arg(long, value_name = "TIME", value_parser = time_prefix)]
    since: Option<String>,
    /// How many of the newest matching lines to show.
    #[arg(long, value_name = "N", default_value_t = 100)]
    last: usize,
}

/// Lines have times of one width, which compare with their beginnings as text.
fn time_prefix(text: &str) -> Result<String, &'static str> {
    let text = text.strip_suffix('Z').unwrap_or(text);
    let shape = text.replace(|c: char| c.is_ascii_digit(), "0");
    if [10, 16, 19, 23].contains(&shape.len()) && "0000-00-00T00:00:00.000".starts_with(&shape) {
        Ok(text.to_owned())
    } else {
        Err("write it as 2027-01-05 or 2027-01-05T09:30, in UTC")
    }
}

impl AuditArgs {
    fn matches(&self, line: &Value) -> bool {
        let has_action = |wanted: &String| text(line, "action").to_lowercase().contains(&wanted.to_lowercase());
        self.resource
            .as_ref()
            .is_none_or(|wanted| text(line, "resource").contains(wanted))
            && self
                .user
                .as_ref()
                .is_none_or(|wanted| WHO.iter().any(|name| line[name] == *wanted))
            && self.action.as_ref().is_none_or(has_action)
            && self.since.as_deref().is_none_or(|since| text(line, "time") >= since)
    }
}

/// The newest matching lines, by time and then in the order read.
#[derive(Default)]
struct Found {
    lines: BTreeMap<(String, usize), Value>,
    matched: usize,
}

impl Found {
    fn search(&mut self, path: &Path, args: &AuditArgs) -> std::io::Result<()> {
        let file = match File::open(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
            opened => opened?,
        };
        for (number, line) in (1_u64..).zip(BufReader::new(file).split(b'\n')) {
            let Ok(line) = serde_json::from_slice::<Value>(&line?) else {
                terminal::note(format!(
                    "Line {number} of {} is incomplete and is left out.",
                    path.display()
                ));
                continue;
            };
            if args.matches(&line) {
                self.matched += 1;
                self.lines.insert((text(&line, "time").to_owned(), self.matched), line);
            }
            if self.lines.len() > args.last {
                self.lines.pop_first();
            }
        }
        Ok(())
    }
}

pub(super) fn run(reach: &Reach, args: &AuditArgs, shown: &Shown) -> anyhow::Result<()> {
    let mut logs = Vec::new();
    for path in reach.configurations()? {
        logs.push(load(&path, std::env::vars())?.config.audit_file(&path));
    }
    logs.sort();
    logs.dedup();
    let mut found = Found::default();
    for path in logs.iter().flat_map(|log| audit::oldest_first(log)) {
        let searched = found.search(&path, args);
        searched.with_context(|| format!("cannot read {}", path.display()))?;
    }
    let (matched, lines): (_, Vec<Value>) = (found.matched, found.lines.into_values().collect());
    shown.show(&json!({ "matched": matched, "lines": lines }), || {
        let mut table = terminal::table(&["time", "action", "resource", "result", "who", "client"]);
        for line in &lines {
            let who = WHO.into_iter().find(|name| line[name].is_string()).unwrap_or("user");
            table.add_row(
                ["time", "action", "resource", "result", who, "client"].map(|name| printable(text(line, name))),
            );
        }
        terminal::line(table.to_string());
        terminal::line(format!("{} of {matched} matching lines", lines.len()));
    })?;
    Ok(())
}

fn text<'a>(line: &'a Value, name: &str) -> &'a str {
    line[name].as_str().unwrap_or_default()
}

/// Clients choose names, and a terminal would obey their control characters.
fn printable(text: &str) -> String {
    text.escape_debug().to_string()
}
