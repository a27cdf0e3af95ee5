//! `halo admin project leftovers` and `purge`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use halo_cli::admin_client::{AdminClient, AdminError};
use halo_cli::terminal;
use indicatif::ProgressBar;
use serde::Serialize;
use tokio::time::{Instant, sleep};

use super::Shown;
use super::repair::{printable, progress_bar};
use super::responses::is_unsupported;
use crate::api::leftovers::{Leftover, LeftoverKind, Leftovers, Purge, Purged};

/// A list reads the resources of all projects.
const REQUEST_MAX: Duration = Duration::from_secs(600);
/// How long a purge waits for a server or volume to go.
const DELETION_MAX: Duration = Duration::from_secs(120);
/// A server's volumes are detached shortly after it has gone.
const DETACH_MAX: Duration = Duration::from_secs(10);
const ROUND_PAUSE: Duration = Duration::from_secs(1);

/// What a purge has left, and why.
#[derive(Serialize)]
struct Kept {
    #[serde(flatten)]
    leftover: Leftover,
    reason: String,
}

#[derive(Serialize)]
struct Outcome {
    deleted: usize,
    kept: Vec<Kept>,
}

async fn fetch(client: &AdminClient, project: Option<&str>) -> anyhow::Result<Vec<Leftover>> {
    let filter = project.map(|id| format!("?project={id}")).unwrap_or_default();
    match client.get_within(&format!("/v1/leftovers{filter}"), REQUEST_MAX).await {
        Err(error) if is_unsupported(&error) => anyhow::bail!("the process runs an earlier release: upgrade it first"),
        response => Ok(response.map(|Leftovers { leftovers }| leftovers)?),
    }
}

fn row(one: &Leftover) -> Vec<String> {
    let size = one.bytes.map_or_else(|| "-".to_owned(), terminal::bytes);
    let [project, id, name] = [&one.project, &one.id, &one.name].map(|text| printable(text.as_bytes()));
    vec![project, one.kind.noun().to_owned(), id, name, size]
}

fn render(leftovers: &[Leftover]) -> String {
    let mut table = terminal::table(&["project", "kind", "id", "name", "size"]);
    table.add_rows(leftovers.iter().map(row));
    table.to_string()
}

pub(super) async fn list(client: &AdminClient, shown: &Shown) -> anyhow::Result<()> {
    let all = Leftovers {
        leftovers: fetch(client, None).await?,
    };
    shown.show(&all, || match all.leftovers.is_empty() {
        true => terminal::line("deleted projects have left nothing"),
        false => terminal::line(format!(
            "{}\nto delete a project's leftovers: halo admin project purge PROJECT\n\
             to use them again: halo admin project create NAME --id PROJECT",
            render(&all.leftovers)
        )),
    })
}

/// Returns whether nothing is left.
pub(super) async fn purge(client: &AdminClient, project: &str, yes: bool, shown: &Shown) -> anyhow::Result<bool> {
    anyhow::ensure!(
        openstack::form::is_id(project),
        "that is not a project's id; see: halo admin project leftovers"
    );
    let leftovers = fetch(client, Some(project)).await?;
    anyhow::ensure!(
        !leftovers.is_empty(),
        "no deleted project with the id {project} has left anything; see: halo admin project leftovers"
    );
    if !yes {
        let all = Leftovers { leftovers };
        shown.show(&all, || terminal::line(render(&all.leftovers)))?;
        anyhow::bail!("nothing was deleted; to delete it for good, except what is locked or shared, add --yes");
    }
    let outcome = purge_in_rounds(client, project, leftovers).await?;
    shown.show(&outcome, || {
        terminal::line(format!("deleted {} resources of project {project}", outcome.deleted));
        for Kept { leftover, reason } in &outcome.kept {
            let [id, reason] = [&leftover.id, reason].map(|text| printable(text.as_bytes()));
            terminal::line(format!("kept {} {id}: {reason}", leftover.kind.noun()));
        }
    })?;
    Ok(outcome.kept.is_empty())
}

/// Returns how many resources are left.
pub(super) async fn purge_quietly(client: &AdminClient, project: &str) -> anyhow::Result<usize> {
    let leftovers = fetch(client, Some(project)).await?;
    Ok(purge_in_rounds(client, project, leftovers).await?.kept.len())
}

/// Servers and volumes go in the background, and what they use is refused until then.
async fn purge_in_rounds(client: &AdminClient, project: &str, mut left: Vec<Leftover>) -> anyhow::Result<Outcome> {
    let key = |one: &Leftover| (one.kind, one.id.clone());
    let (all, mut changed) = (left.len(), Instant::now());
    let (mut finished, mut reasons) = (BTreeSet::new(), BTreeMap::new());
    let bar = progress_bar(all as u64, "resources");
    loop {
        for one in &left {
            if finished.contains(&key(one)) {
                continue;
            }
            let reason = remove(client, one, &bar).await?;
            if reason.is_none() || one.kind == LeftoverKind::Bucket {
                finished.insert(key(one));
                changed = Instant::now();
                bar.inc(1);
            }
            reasons.insert(key(one), reason);
        }
        let before = std::mem::replace(&mut left, fetch(client, Some(project)).await?);
        if left.len() < before.len() {
            changed = Instant::now();
        }
        let reason = |one: &Leftover| reasons.get(&key(one)).cloned().flatten();
        let had_servers = finished.iter().any(|(kind, _)| *kind == LeftoverKind::Server);
        let patience = match left.iter().any(|one| reason(one).is_none()) {
            true => DELETION_MAX,
            false if had_servers && left.iter().any(|one| one.kind == LeftoverKind::Volume) => DETACH_MAX,
            false if left.len() < before.len() && !left.is_empty() => ROUND_PAUSE,
            false => Duration::ZERO,
        };
        if changed.elapsed() >= patience {
            bar.finish_and_clear();
            let kept = left.into_iter().map(|leftover| Kept {
                reason: reason(&leftover)
                    .unwrap_or_else(|| "its deletion has not finished; run this again later".into()),
                leftover,
            });
            let kept: Vec<_> = kept.collect();
            let deleted = all.saturating_sub(kept.len());
            return Ok(Outcome { deleted, kept });
        }
        sleep(ROUND_PAUSE).await;
    }
}

/// Returns why the resource stays.
async fn remove(client: &AdminClient, one: &Leftover, bar: &ProgressBar) -> Result<Option<String>, AdminError> {
    let path = format!("/v1/leftovers/{}/purge", one.project);
    let mut request = Purge {
        kind: one.kind,
        id: one.id.clone(),
        after: None,
    };
    let (mut total, mut removed, mut locked) = (0, 0, 0);
    loop {
        let step: Purged = match client.post_within(&path, &request, REQUEST_MAX).await {
            Err(AdminError::Refused { message, .. }) => return Ok(Some(message)),
            step => step?,
        };
        (total, removed, locked) = (total + step.removed, removed + step.removed, locked + step.locked);
        bar.set_message(format!("resources, {total} objects of this one"));
        request.after = step.next;
        match request.after {
            _ if step.deleted => return Ok(None),
            Some(_) => {}
            // A key's newest version waits for the next pass if its others were on two pages.
            None if removed > 0 => (removed, locked) = (0, 0),
            None if locked > 0 => return Ok(Some(format!("{locked} object versions are locked"))),
            None => return Ok(Some("something is writing to it; run this again".into())),
        }
    }
}
