//! Formats responses of the admin API as tables.

use halo_cli::terminal::{self, Colour, coloured};
use node::backups::{BackupState, ContinuousState};
use node::health::first_clause;

use crate::api::model::{
    Buckets, DELETED_COUNTED_MAX, FullStatus, Keys, MemberLine, Place, Projects, ShardHealth, ShardLine, Status,
    Uploads,
};

/// Problems shown below the first line; `--json` has them all.
const PROBLEMS_MAX: usize = 10;
/// Characters of a problem in one cell of a table.
const CELL_CHARS_MAX: usize = 100;

pub(super) fn status(full: &FullStatus) {
    let status = &full.status;
    terminal::line(format!("cluster {}: {}", status.cluster, verdict(status)));
    for problem in status.problems.iter().skip(1).take(PROBLEMS_MAX) {
        terminal::line(format!("also: {}", problem.sentence));
    }
    for warning in full.warnings.iter().take(PROBLEMS_MAX) {
        terminal::line(format!("warning: {}", warning.sentence));
    }
    for advice in &full.advice {
        terminal::line(format!("advice: {}", advice.sentence));
    }
    if let Some(survives) = &full.survives {
        terminal::line(format!("it now survives {}", survives.sentence));
    }
    for (policy, bytes) in full
        .free_space
        .iter()
        .filter_map(|space| Some((&space.policy, space.bytes?)))
    {
        terminal::line(format!(
            "policy {policy} can store about {} more",
            terminal::bytes(bytes)
        ));
    }
    status
        .metadata_backup
        .iter()
        .map(|state| backups(status, state))
        .for_each(terminal::line);
    if let Some(checks) = status.last_passes {
        let ago = |ended_ms: Option<u64>| match ended_ms {
            Some(ms) => format!("{} ago", age(status.taken_ms.saturating_sub(ms) / 1000)),
            None => "not yet".to_owned(),
        };
        terminal::line(format!(
            "last full pass: search for missing copies {}, scrub {}",
            ago(checks.search_ended_ms),
            ago(checks.scrub_ended_ms)
        ));
    }
    if let Some(lifecycle) = status.lifecycle.filter(|lifecycle| lifecycle.buckets > 0) {
        let due = match lifecycle.due {
            0 => "none due".to_owned(),
            due => format!("{due} due, waiting up to {}", age(lifecycle.waiting_s)),
        };
        terminal::line(format!("lifecycle: buckets with rules: {}, {due}", lifecycle.buckets));
    }
    if let Some(moves @ 1..) = full.lifecycle_moves {
        terminal::line(format!(
            "lifecycle: {moves} versions wait to move to another storage class"
        ));
    }
    if let Some(line) = full.closed_containers.as_ref().and_then(super::access::closed_line) {
        terminal::line(line);
    }
    let mut nodes = terminal::table(&["node", "state", "leads", "syncs", "problem"]);
    for node in &status.nodes {
        let state = if node.up {
            coloured("up", Colour::Green)
        } else {
            coloured("unreachable", Colour::Red)
        };
        let problem = cell(node.problem.as_deref());
        nodes.add_row([
            label(status, node.node),
            state,
            node.leads.to_string(),
            node.syncs.to_string(),
            problem,
        ]);
    }
    terminal::line(nodes.to_string());
    devices(full);
    let mut shards = terminal::table(&[
        "shard",
        "health",
        "leader",
        "members",
        "under-replicated",
        "lost",
        "streams",
        "problem",
    ]);
    for shard in &status.shards {
        shards.add_row([
            if shard.shard == 0 {
                "0 (system)".to_owned()
            } else {
                shard.shard.to_string()
            },
            health(shard),
            shard.leader.map_or("none".to_owned(), |node| node.to_string()),
            shard.members.iter().map(member).collect::<Vec<_>>().join("  "),
            number(shard.short_chunks),
            number(shard.lost_chunks),
            number(shard.streams),
            cell(shard.problem.as_deref()),
        ]);
    }
    terminal::line(shards.to_string());
}

fn verdict(status: &Status) -> String {
    // Shards count only the chunks of which they were told that a copy is missing.
    let hides_copies = |kind: &str| matches!(kind, "node_away" | "disk_not_mounted" | "device_out" | "device_missing");
    let short = match status.short_chunks {
        Some(count) if status.problems.iter().any(|problem| hides_copies(&problem.kind)) => {
            format!("{count} chunks under-replicated besides those on unavailable disks")
        }
        Some(count) => format!("{count} chunks under-replicated"),
        None => "the number of under-replicated chunks is unknown because a shard is unavailable".to_owned(),
    };
    let lost = match status.lost_chunks {
        Some(0) | None => String::new(),
        Some(count) => format!(", {count} chunks without any known copy"),
    };
    let deleted = deleted(status).unwrap_or_default();
    let counted = format!("{short}{lost} (counted just now, over all shards){deleted}");
    if status.healthy {
        return format!("{}; {counted}", coloured("healthy", Colour::Green));
    }
    // A process of an earlier release names no problems.
    let worst = status.problems.first();
    let word = match worst.map(|problem| problem.kind.as_str()) {
        // Nothing is worse, and nobody has to do anything: a cluster that has just started says so.
        Some("not_compared") => "being checked",
        _ => "degraded",
    };
    let worst = worst.map(|problem| format!(": {}", problem.sentence));
    format!(
        "{}{}; {counted}",
        coloured(word, Colour::Yellow),
        worst.unwrap_or_default()
    )
}

/// `3`, or `3 (c)`.
fn label(status: &Status, node: u64) -> String {
    let line = status.nodes.iter().find(|line| line.node == node);
    let name = line.and_then(|line| line.name.as_ref());
    name.map_or_else(|| node.to_string(), |name| format!("{node} ({name})"))
}

fn backups(status: &Status, state: &BackupState) -> String {
    let mut text = match state.newest.as_ref().zip(state.age_s) {
        Some((backup, age_s)) => format!(
            "metadata backup: {} old, on node {}: {}",
            age(age_s),
            label(status, backup.node),
            backup.path
        ),
        None => "metadata backup: none yet".to_owned(),
    };
    if state.newest.as_ref().is_some_and(|backup| backup.on_metadata_disk) {
        text += "; it shares a disk with the metadata, so check `metadata_backup_dir`";
    }
    if state.held_bytes > 0 {
        text += &format!(
            "; it keeps {} of deleted data until the next",
            terminal::bytes(state.held_bytes)
        );
    }
    let continuous = [
        ("", &state.continuous),
        (" at the second destination", &state.destination),
    ];
    let line = |(place, one): &(&str, &Option<_>)| {
        Some(format!("\ncontinuous backup{place}: {}", reach(one.as_ref()?, status)))
    };
    let continuous: String = continuous.iter().filter_map(line).collect();
    match (state.scheduled_on.is_empty(), continuous.strip_prefix('\n')) {
        (true, None) => text += "; none is scheduled, see docs/disaster-recovery.md",
        (true, Some(lines)) if state.newest.is_none() => return lines.to_owned(),
        _ => {}
    }
    let failed = |(node, why): (&u64, &String)| format!("\nlast attempt on node {}: {why}", label(status, *node));
    text + &state.errors.iter().take(PROBLEMS_MAX).map(failed).collect::<String>() + &continuous
}

fn reach(state: &ContinuousState, status: &Status) -> String {
    let ago = |ms: u64| age(status.taken_ms.saturating_sub(ms) / 1000);
    let times = match state.from_ms.zip(state.until_ms) {
        Some((from_ms, until_ms)) => format!(
            "any time from {} to {} ago",
            terminal::date(from_ms.saturating_add(999)),
            ago(until_ms)
        ),
        None => "the first full copies are not complete".to_owned(),
    };
    let error = state.error.as_ref().map(|why| format!("; {why}")).unwrap_or_default();
    format!("{times}, {}{error}", terminal::bytes(state.bytes))
}

pub(super) fn age(seconds: u64) -> String {
    match seconds {
        ..120 => format!("{seconds} s"),
        120..7200 => format!("{} min", seconds / 60),
        7200..172_800 => format!("{} h", seconds / 3600),
        _ => format!("{} days", seconds / 86_400),
    }
}

/// A problem as a table shows it; `--json` has it whole.
fn cell(problem: Option<&str>) -> String {
    let problem = first_clause(problem.unwrap_or_default());
    match problem.char_indices().nth(CELL_CHARS_MAX) {
        Some((end, _)) => format!("{}…", &problem[..end]),
        None => problem.to_owned(),
    }
}

/// What deletes have not yet given back.
fn deleted(status: &Status) -> Option<String> {
    let count = status.deleted_streams.filter(|count| *count > 0)?;
    let estimated = |shard: &ShardLine| shard.deleted_streams > Some(DELETED_COUNTED_MAX as u64);
    let bytes = match status.deleted_bytes {
        Some(bytes) if status.shards.iter().any(estimated) => format!("about {}", terminal::bytes(bytes)),
        Some(bytes) => terminal::bytes(bytes),
        // A process of an earlier release does not add them up.
        None => "the bytes".to_owned(),
    };
    Some(format!(
        "; {bytes} of {count} deleted bodies wait for `reclaim_delay_s` or the next metadata backup"
    ))
}

fn devices(full: &FullStatus) {
    let status = &full.status;
    let header = [
        "device", "node", "state", "used", "live", "capacity", "blobs", "segments", "damaged", "compared", "problem",
    ];
    let mut devices = terminal::table(&header);
    for device in &status.devices {
        let is_failed = full.placement.iter().any(|at| at.device == device.device && at.failed);
        let state = match device.state.as_str() {
            "ok" if is_failed => coloured("failed", Colour::Red),
            "ok" => coloured("ok", Colour::Green),
            other => coloured(other, Colour::Red),
        };
        devices.add_row([
            device.device.to_string(),
            label(status, device.node),
            state,
            terminal::bytes(device.used_bytes),
            terminal::bytes(device.live_bytes),
            terminal::bytes(device.capacity_bytes),
            device.blobs.to_string(),
            device.segments.to_string(),
            device.corrupt_records.to_string(),
            device.compared_ms.map_or("?".to_owned(), terminal::date),
            cell(device.problem.as_deref()),
        ]);
    }
    terminal::line(devices.to_string());
}

fn health(shard: &ShardLine) -> String {
    match shard.health {
        ShardHealth::Ok => coloured("ok", Colour::Green),
        ShardHealth::Degraded => coloured("degraded", Colour::Yellow),
        ShardHealth::Down => coloured("down", Colour::Red),
    }
}

fn member(member: &MemberLine) -> String {
    let behind = match member.behind {
        Some(0) | None => String::new(),
        Some(entries) => format!(" -{entries}"),
    };
    format!("{}:{}{behind}", member.node, member.role)
}

fn number(count: Option<u64>) -> String {
    count.map_or("?".to_owned(), |count| count.to_string())
}

pub(super) fn keys(keys: &Keys) -> String {
    let mut table = terminal::table(&[
        "access key",
        "project",
        "created",
        "expires",
        "kind",
        "name",
        "scope",
        "last used",
    ]);
    for key in &keys.keys {
        let uses = key.last_used_ms.iter();
        let uses = Vec::from_iter(uses.map(|(service, at_ms)| format!("{service} {}", terminal::date(*at_ms))));
        table.add_row([
            &key.access_key,
            &key.project,
            &terminal::date(key.created_ms),
            &key.expires_ms.map_or_else(|| "never".to_owned(), terminal::date),
            &String::from(match (key.root, key.inactive) {
                (true, true) => "root, inactive",
                (true, false) => "root",
                (false, _) if key.user.is_some() => "user's roles",
                (false, _) => "plain",
            }),
            &super::repair::printable(key.description.as_bytes()),
            &super::repair::printable(key.scope.clone().unwrap_or_default().to_string().as_bytes()),
            &if uses.is_empty() {
                "-".to_owned()
            } else {
                uses.join(", ")
            },
        ]);
    }
    table.to_string()
}

pub(super) fn projects(projects: &Projects) {
    let mut table = terminal::table(&["project", "name", "created", "account"]);
    for project in &projects.projects {
        let account = project.account.as_deref().unwrap_or("?");
        table.add_row([&project.id, &project.name, &terminal::date(project.created_ms), account]);
    }
    terminal::line(table.to_string());
}

pub(super) fn buckets(buckets: &Buckets) {
    let mut table = terminal::table(&[
        "bucket", "project", "shard", "objects", "bytes", "uploads", "created", "state", "policy",
    ]);
    for bucket in &buckets.buckets {
        table.add_row([
            bucket.name.clone(),
            bucket.project.clone(),
            bucket.shard.to_string(),
            number(bucket.objects),
            bucket.bytes.map_or("?".to_owned(), terminal::bytes),
            number(bucket.uploads),
            terminal::date(bucket.created_ms),
            bucket.state.clone(),
            bucket.policy.clone().unwrap_or_else(|| "?".to_owned()),
        ]);
    }
    terminal::line(table.to_string());
}

pub(super) fn uploads(uploads: &Uploads) {
    let mut table = terminal::table(&["bucket", "project", "unfinished uploads", "parts", "bytes", "oldest"]);
    for line in &uploads.buckets {
        table.add_row([
            line.bucket.clone(),
            line.project.clone(),
            line.uploads.to_string(),
            line.parts.to_string(),
            terminal::bytes(line.bytes),
            terminal::date(line.oldest_ms),
        ]);
    }
    terminal::line(table.to_string());
}

pub(super) fn place(place: &Place) {
    let Place {
        bucket,
        key,
        version,
        size,
        etag,
        shard,
        ..
    } = place;
    terminal::line(format!(
        "{bucket}/{key}, version {version}: {size} bytes, etag {etag}, shard {shard}"
    ));
    if place.inline {
        terminal::line("The data is stored inline in the metadata, with one copy on each member of the shard.");
        return;
    }
    let mut table = terminal::table(&["part", "chunk", "partition", "copies (device:state, * = handoff)"]);
    for stream in &place.streams {
        for chunk in &stream.chunks {
            let copies = chunk.copies.iter().map(|copy| {
                let mark = if copy.primary { "" } else { "*" };
                let fragment = copy
                    .fragment
                    .map_or(String::new(), |number| format!("fragment {number} on "));
                let colour = if copy.state == "ok" { Colour::Green } else { Colour::Red };
                format!("{fragment}{}{mark}:{}", copy.device, coloured(&copy.state, colour))
            });
            table.add_row([
                stream.part.map_or(String::new(), |part| part.to_string()),
                chunk.chunk.to_string(),
                chunk.partition.to_string(),
                copies.collect::<Vec<_>>().join("  "),
            ]);
        }
    }
    terminal::line(table.to_string());
    if place.truncated {
        terminal::note("There are more chunks than are shown.");
    }
}
