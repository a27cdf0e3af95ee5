//! Reads and writes a plan's folder. It holds the CA's key and all secrets, so only its owner may read it.
//!
//! A new folder is written next to its destination and then renamed. In an existing folder each file is replaced that way, with
//! `plan.json` last. So after an interruption the next run starts from the previous plan and repeats the work.

use std::io::ErrorKind;
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow, bail};
use halo_cli::secret::{Secret, write_private};
use halo_cli::versioned;

use super::files::{Files, digest};
use super::planned::{PLAN_VERSION, PlannedCluster};

const PLAN: &str = "plan.json";
/// The steps after every change so far: somebody may not have taken them yet.
pub const STEPS: &str = "steps.txt";

/// A folder that was planned before.
pub struct Found {
    /// What was planned.
    pub plan: PlannedCluster,
    /// The files that are as they were planned.
    pub kept: Files,
    /// The others: missing, or changed by somebody.
    pub spoiled: Vec<String>,
}

/// Reads a folder; `None` when there is none yet.
///
/// # Errors
/// When it is no plan's folder, or one of a newer release.
pub fn read(folder: &Path) -> anyhow::Result<Option<Found>> {
    let path = folder.join(PLAN);
    let text = match std::fs::read(&path) {
        Ok(text) => text,
        Err(error) if error.kind() == ErrorKind::NotFound && is_free(folder)? => return Ok(None),
        Err(error) if error.kind() == ErrorKind::NotFound => bail!(
            "{} contains files but no {PLAN}: restore it from a backup of the folder, or give another --out for a new \
             cluster",
            folder.display()
        ),
        Err(error) => return Err(error).with_context(|| format!("cannot read {}", path.display())),
    };
    let plan = parse(&text).with_context(|| path.display().to_string())?;
    let (mut kept, mut spoiled) = (Files::new(), Vec::new());
    for (name, wanted) in &plan.files {
        match std::fs::read(folder.join(name)) {
            Ok(bytes) if digest(&bytes) == *wanted => drop(kept.insert(name.clone(), bytes)),
            Ok(_) => spoiled.push(name.clone()),
            Err(error) if error.kind() == ErrorKind::NotFound => spoiled.push(name.clone()),
            Err(error) => {
                let path = folder.join(name);
                return Err(error).with_context(|| format!("cannot read {}", path.display()));
            }
        }
    }
    Ok(Some(Found { plan, kept, spoiled }))
}

fn is_free(folder: &Path) -> anyhow::Result<bool> {
    match std::fs::read_dir(folder) {
        Ok(mut entries) => Ok(entries.next().is_none()),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(true),
        Err(error) => Err(error).with_context(|| format!("cannot read {}", folder.display())),
    }
}

fn parse(text: &[u8]) -> anyhow::Result<PlannedCluster> {
    versioned::read(text, PLAN_VERSION)
        .map_err(|why| anyhow!("{why}; if the plan is corrupted, restore it from a backup of the folder"))
}

/// Writes what differs, and removes what belonged to the plan before alone.
///
/// # Errors
/// When the disk refuses; the next run does what is left.
pub fn write(
    folder: &Path,
    before: Option<&PlannedCluster>,
    plan: &PlannedCluster,
    files: &Files,
    steps: &str,
) -> anyhow::Result<()> {
    let Some(before) = before else {
        return write_new(folder, plan, files, steps);
    };
    write_files(folder, files)?;
    for gone in before.files.keys().filter(|name| !files.contains_key(*name)) {
        remove(folder, gone)?;
    }
    if before != plan {
        write_plan(folder, plan, steps)?;
    }
    Ok(())
}

fn write_new(folder: &Path, plan: &PlannedCluster, files: &Files, steps: &str) -> anyhow::Result<()> {
    let name = folder.file_name().context("--out must name a folder")?;
    let mut hidden = std::ffi::OsString::from(".");
    hidden.push(name);
    hidden.push(".new");
    let draft = folder.with_file_name(hidden);
    match std::fs::remove_dir_all(&draft) {
        Err(error) if error.kind() != ErrorKind::NotFound => {
            return Err(error).with_context(|| format!("cannot remove {}, which was left behind", draft.display()));
        }
        _ => {}
    }
    write_files(&draft, files)?;
    write_plan(&draft, plan, steps)?;
    std::fs::rename(&draft, folder).with_context(|| format!("cannot create {}", folder.display()))?;
    let parent = folder.parent().unwrap_or(folder);
    let synced = std::fs::File::open(parent).and_then(|parent| parent.sync_all());
    synced.with_context(|| format!("cannot write {}", parent.display()))
}

fn write_files(folder: &Path, files: &Files) -> anyhow::Result<()> {
    for (name, bytes) in files {
        let path = folder.join(name);
        if std::fs::read(&path).is_ok_and(|there| there == *bytes) {
            // A copy of the folder may have come back with the modes of another system.
            if Secret::readable_by_others(&path) {
                let private = std::fs::Permissions::from_mode(0o600);
                std::fs::set_permissions(&path, private).with_context(|| path.display().to_string())?;
            }
            continue;
        }
        make_folder(path.parent().unwrap_or(folder))?;
        write_private(&path, bytes)?;
    }
    Ok(())
}

fn write_plan(folder: &Path, plan: &PlannedCluster, steps: &str) -> anyhow::Result<()> {
    if !steps.is_empty() {
        let path = folder.join(STEPS);
        let mut all = std::fs::read(&path).unwrap_or_default();
        all.extend_from_slice(steps.as_bytes());
        write_private(&path, &all)?;
    }
    let text = serde_json::to_vec_pretty(plan)?;
    Ok(write_private(&folder.join(PLAN), &text)?)
}

fn make_folder(path: &Path) -> anyhow::Result<()> {
    let made = std::fs::DirBuilder::new().recursive(true).mode(0o700).create(path);
    made.with_context(|| format!("cannot create {}", path.display()))
}

/// Removes a file, and the folders that are empty without it.
fn remove(folder: &Path, name: &str) -> anyhow::Result<()> {
    let path: PathBuf = folder.join(name);
    match std::fs::remove_file(&path) {
        Err(error) if error.kind() != ErrorKind::NotFound => {
            return Err(error).with_context(|| format!("cannot remove {}", path.display()));
        }
        _ => {}
    }
    for above in path.ancestors().skip(1).take_while(|above| *above != folder) {
        if std::fs::remove_dir(above).is_err() {
            break;
        }
    }
    Ok(())
}
