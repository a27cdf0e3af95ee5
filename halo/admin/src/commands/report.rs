//! `halo admin report`: one archive for a bug report, without secrets. It also works while the cluster is down.

use std::fs::{File, OpenOptions};
use std::io::{Cursor, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use anyhow::Context;
use clap::Args;
use futures::future::join_all;
use halo_cli::terminal;
use halo_deploy::doctor::output;
use halo_deploy::reach::{AGENT_FILE, Reach, has_only_agent};
use rustix::fs::{Mode, OFlags};
use serde_json::json;
use zip::ZipWriter;
use zip::write::SimpleFileOptions;

use super::Shown;
use super::redaction::Secrets;

const LOG_BYTES_MAX: u64 = 2 << 20;
const JOURNAL_LINES: &str = "--lines=5000";
/// Each file of the archive that comes from the admin API, and its path there.
const DOCUMENTS: [(&str, &str); 5] = [
    ("status", "status"),
    ("nodes", "nodes"),
    ("policies", "policies"),
    ("repair", "repair"),
    ("hosts", "compute/hosts"),
];
const VERSIONS: [&[&str]; 6] = [
    &["uname", "-srvm"],
    &["grep", "PRETTY_NAME", "/etc/os-release"],
    &["halo-agent", "--version"],
    &["libvirtd", "--version"],
    &["qemu-system-x86_64", "--version"],
    &["nft", "--version"],
];

#[derive(Args, Debug)]
pub(super) struct ReportArgs {
    /// The archive to create.
    #[arg(long, default_value = "halo-report.zip")]
    out: PathBuf,
}

pub(super) async fn run(reach: &Reach, args: &ReportArgs, shown: &Shown) -> anyhow::Result<()> {
    let versions: String = VERSIONS.iter().map(|words| output(words[0], &words[1..])).collect();
    let mut files = vec![(
        "versions.txt".to_owned(),
        format!("halo {}\n{versions}", env!("CARGO_PKG_VERSION")),
    )];
    let is_host = has_only_agent(reach.data());
    let mut configurations = if is_host { Vec::new() } else { reach.configurations()? };
    let (mut secrets, folder_of_up) = (Secrets::default(), reach.folder().filter(|_| !is_host));
    match folder_of_up {
        Some(folder) => configurations.push(folder.join("agent/agent.toml")),
        None => {
            configurations.push(AGENT_FILE.into());
            let units = [
                "--no-pager",
                "-o",
                "short-iso",
                "-u",
                "halo",
                "-u",
                "halo-agent",
                JOURNAL_LINES,
            ];
            files.push(("journal.log".to_owned(), output("journalctl", &units)));
        }
    }
    for file in configurations.iter().filter(|file| file.exists()) {
        let folder = file.parent().unwrap_or(file);
        let name = folder.file_name().unwrap_or_default().to_string_lossy();
        files.push((format!("{name}/settings.toml"), secrets.settings(file)?));
        for log in ["halo.log", "halo-agent.log"].iter().filter(|_| folder_of_up.is_some()) {
            files.extend(tail(&folder.join(log)).map(|text| (format!("{name}/{log}"), text)));
        }
    }
    files.push(("doctor.json".to_owned(), doctor(reach.data())));
    if !is_host {
        let documents = DOCUMENTS.map(async |(name, path)| {
            let document = async { anyhow::Ok(reach.client()?.get(&format!("/v1/{path}")).await?) }.await;
            let document = document.unwrap_or_else(|error| json!({ "error": format!("{error:#}") }));
            (format!("{name}.json"), format!("{document:#}\n"))
        });
        files.extend(join_all(documents).await);
    }
    let named = || format!("cannot create {}; choose another file with --out", args.out.display());
    write(&args.out, &files, &secrets).with_context(named)?;
    let names: Vec<_> = files.iter().map(|(name, _)| name).collect();
    shown.show(&json!({ "archive": args.out, "files": names }), || {
        let warning = "It has no secrets, but it has addresses, and the logs name projects and buckets.";
        terminal::line(format!("wrote {}. {warning}", args.out.display()));
    })
}

fn write(out: &Path, files: &[(String, String)], secrets: &Secrets) -> anyhow::Result<()> {
    let mut archive = ZipWriter::new(Cursor::new(Vec::new()));
    for (name, text) in files {
        archive.start_file(name.as_str(), SimpleFileOptions::default())?;
        archive.write_all(secrets.hide(text)?.as_bytes())?;
    }
    let bytes = archive.finish()?.into_inner();
    let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(out)?;
    let written = file.write_all(&bytes).and_then(|()| file.sync_all());
    Ok(written.inspect_err(|_| drop(std::fs::remove_file(out)))?)
}

fn doctor(data: Option<&Path>) -> String {
    let program = std::env::current_exe().unwrap_or_default();
    let data = data.map(|data| format!("--data={}", data.display()));
    let words: Vec<_> = ["doctor", "--json"].into_iter().chain(data.as_deref()).collect();
    output(&program.to_string_lossy(), &words)
}

/// The last whole lines of a log. A line that was cut could begin inside a secret.
fn tail(path: &Path) -> Option<String> {
    // Whoever owns the folder could link to a file that only root may read.
    let opened = rustix::fs::open(
        path,
        OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK,
        Mode::empty(),
    );
    let (mut file, mut bytes) = (File::from(opened.ok()?), Vec::new());
    let start = file.metadata().ok()?.len().saturating_sub(LOG_BYTES_MAX);
    file.seek(SeekFrom::Start(start)).ok()?;
    file.take(LOG_BYTES_MAX).read_to_end(&mut bytes).ok()?;
    let text = String::from_utf8_lossy(&bytes);
    Some(if start == 0 { &*text } else { text.split_once('\n')?.1 }.to_owned())
}
