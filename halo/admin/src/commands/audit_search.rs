//! `halo admin audit`: searches the audit logs on this computer. It reads files, so it also works while the cluster is down.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead, BufReader, ErrorKind};
use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use audit::Level;
use halo_cli::terminal;
use halo_config::load::load;
use halo_deploy::reach::Reach;
use serde_json::{Value, json};

use super::Shown;
use crate::audit_search::filter::{Filter, WHO, text};

/// The newest matching lines, by time and then in the order read.
#[derive(Default)]
struct Found {
    lines: BTreeMap<(String, usize), Value>,
    matched: usize,
    /// The files that were read, each with the time of its first line.
    files: Vec<(PathBuf, Option<String>)>,
}

impl Found {
    fn search(&mut self, path: &Path, args: &Filter) -> std::io::Result<()> {
        let file = match File::open(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
            opened => opened?,
        };
        let mut since = None;
        for (number, line) in (1_u64..).zip(BufReader::new(file).split(b'\n')) {
            let Ok(line) = serde_json::from_slice::<Value>(&line?) else {
                terminal::note(format!(
                    "Line {number} of {} is incomplete and was skipped.",
                    path.display()
                ));
                continue;
            };
            since.get_or_insert_with(|| text(&line, "time").to_owned());
            if args.matches(&line) {
                self.matched += 1;
                self.lines.insert((text(&line, "time").to_owned(), self.matched), line);
            }
            if self.lines.len() > args.last {
                self.lines.pop_first();
            }
        }
        self.files.push((path.to_owned(), since));
        Ok(())
    }
}

pub(super) fn run(reach: &Reach, args: &Filter, shown: &Shown) -> anyhow::Result<()> {
    let mut logs = BTreeMap::new();
    for path in reach.configurations()? {
        let config = load(&path, std::env::vars())?.config;
        *logs.entry(config.audit_file(&path)).or_default() |= config.audit_options().level == Level::Off;
    }
    let (found, gaps) = search_all(&logs, args)?;
    let (matched, lines): (_, Vec<Value>) = (found.matched, found.lines.into_values().collect());
    let files = found.files.iter();
    let files: Vec<Value> = files
        .map(|(path, since)| json!({ "path": path.to_string_lossy(), "since": since }))
        .collect();
    shown.show(
        &json!({ "matched": matched, "lines": lines, "files": files, "gaps": gaps }),
        || {
            let mut table = terminal::table(&["time", "action", "resource", "result", "who", "client", "details"]);
            for line in &lines {
                let who = WHO.into_iter().find(|name| line[name].is_string()).unwrap_or("user");
                let cells =
                    ["time", "action", "resource", "result", who, "client"].map(|name| printable(text(line, name)));
                table.add_row(cells.into_iter().chain([printable(&summary(line))]));
            }
            terminal::line(table.to_string());
            terminal::line(format!("{} of {matched} matching lines, in these files:", lines.len()));
            for (path, since) in &found.files {
                let since = since
                    .as_ref()
                    .map_or("empty".to_owned(), |time| format!("since {}", printable(time)));
                terminal::line(format!("  {}, {since}", path.display()));
            }
            for gap in &gaps {
                terminal::line(gap);
            }
            terminal::line("This is only this computer's log. Requests that other computers served are in theirs; the console searches all.");
        },
    )?;
    Ok(())
}

/// Searches logs, each given with whether it is turned off. Also returns a sentence for each log that cannot be complete.
fn search_all(logs: &BTreeMap<PathBuf, bool>, args: &Filter) -> anyhow::Result<(Found, Vec<String>)> {
    let (mut found, mut gaps) = (Found::default(), Vec::new());
    for (log, is_off) in logs {
        let before = found.files.len();
        for path in audit::oldest_first(log) {
            let searched = found.search(&path, args);
            searched.with_context(|| format!("cannot read {}", path.display()))?;
        }
        let log = log.display();
        if *is_off {
            gaps.push(format!("Nothing is recorded in {log}, because audit.level is \"off\"."));
        } else if found.files.len() == before {
            gaps.push(format!(
                "{log} does not exist: check that its process has run and can write there."
            ));
        }
    }
    if found.files.is_empty() {
        bail!("there is no audit log on this computer. {}", gaps.join(" "));
    }
    Ok((found, gaps))
}

/// What a deletion did to an object's versions, or else the resource's name.
fn summary(line: &Value) -> String {
    let details = &line["details"];
    let is_deletion = matches!(
        text(line, "action"),
        "DeleteObject" | "DeleteObjects" | "SwiftDeleteObject"
    );
    match details["version"].as_str() {
        _ if !is_deletion || line["result"] != "success" => text(details, "name").to_owned(),
        _ if details["delete_marker"] == true && details["by_version"] != true => "created a delete marker".to_owned(),
        Some(version) if details["delete_marker"] == true => format!("removed delete marker {version}"),
        Some(version) => format!("removed version {version}"),
        None => String::new(),
    }
}

/// Clients choose names, and a terminal would obey their control characters.
pub(super) fn printable(text: &str) -> String {
    let mut shown = String::new();
    for c in text.chars() {
        let reorders =
            matches!(c, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
        if c.is_control() || reorders {
            shown.extend(c.escape_default());
        } else {
            shown.push(c);
        }
    }
    shown
}

#[cfg(test)]
#[path = "audit_search_tests.rs"]
mod tests;
