//! `halo doctor`: reports what this computer lacks, and the command that fixes each problem.
//!
//! On a computer with its own node or agent, it checks those. Elsewhere it checks what `halo up` would need. The test VM of
//! `--vm` is in `halo/admin/src/commands/doctor_vm.rs`.
//!
//! Knows: limits, disks, clocks, ports, firewalls and clients of one computer. Must not know: a cluster's state. It changes
//! nothing, except that it may load kernel modules. It removes the file with which it measures syncs, and its test network
//! links are deleted with their namespace.

pub mod before_start;
mod disk;
mod firewall;
mod machine;
mod machines;

pub use firewall::{fuzz as fuzz_firewall, output};

use std::path::{Path, PathBuf};

use clap::Args;
use halo_cli::terminal::{self, Colour};
use halo_config::load::load;
use serde::Serialize;

use crate::reach::{DATA_DEFAULT, Reach, agent_settings, check_readable, has_only_agent, local_node};

const EXAMPLES: &str = "Examples:
  halo doctor
  sudo halo doctor --vm --image debian
  halo doctor --data ./small --port-base 19000";

/// Check that this computer meets Halo's requirements. Exits with 1 if something will not work.
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub struct DoctorArgs {
    /// Folder that `halo up` would use. Defaults to ./halo-data; if that does not exist and this computer has a node in
    /// /etc/halo, that node is checked.
    #[arg(long, env = "HALO_DATA")]
    data: Option<PathBuf>,
    /// First port that `halo up` would use.
    #[arg(long, default_value_t = crate::up::plan::PORT_BASE_DEFAULT)]
    port_base: u16,
    /// Also boot a throwaway VM in the running cluster, check its DHCP, metadata, volume and floating IP, and remove it.
    #[arg(long)]
    pub vm: bool,
    /// Name or id of that VM's image, which must run user data.
    #[arg(long, default_value = "tiny", requires = "vm")]
    pub image: String,
    /// Host of that VM. Defaults to this computer if it is a host, and otherwise to any.
    #[arg(long, requires = "vm")]
    host: Option<String>,
    /// Print one JSON object.
    #[arg(long)]
    json: bool,
}

impl DoctorArgs {
    /// The cluster of the test VM.
    #[must_use]
    pub fn reach(&self) -> Reach {
        Reach::of_folder(self.data.clone())
    }

    /// The host of the test VM.
    #[must_use]
    pub fn host(&self) -> Option<String> {
        let own = || Some(agent_settings()?.get("host")?.as_str()?.to_owned());
        self.host
            .clone()
            .or_else(|| local_node(self.data.as_deref()).and_then(|_| own()))
    }
}

/// How a check ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Verdict {
    /// As it should be.
    Good,
    /// It works, with a drawback.
    Poor,
    /// It will not work.
    Bad,
}

/// One check.
#[derive(Clone, Debug, Serialize)]
pub struct Finding {
    /// What was looked at.
    pub subject: &'static str,
    /// How it is.
    pub verdict: Verdict,
    /// What was found.
    pub found: String,
    /// The command that helps.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub remedy: Option<String>,
    /// The remedy once more, if it is too long for a cell of the table.
    #[serde(skip)]
    commands: Vec<String>,
}

impl Finding {
    /// A check that passed.
    pub fn good(subject: &'static str, found: impl Into<String>) -> Self {
        Self {
            subject,
            verdict: Verdict::Good,
            found: found.into(),
            remedy: None,
            commands: Vec::new(),
        }
    }

    /// A check that found a drawback.
    pub fn poor(subject: &'static str, found: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self {
            subject,
            verdict: Verdict::Poor,
            found: found.into(),
            remedy: Some(remedy.into()),
            commands: Vec::new(),
        }
    }

    /// A check that failed.
    pub fn bad(subject: &'static str, found: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self {
            subject,
            verdict: Verdict::Bad,
            found: found.into(),
            remedy: Some(remedy.into()),
            commands: Vec::new(),
        }
    }

    /// Bad or poor, with a sentence that says itself what helps.
    fn told(subject: &'static str, verdict: Verdict, found: String) -> Self {
        Self {
            subject,
            verdict,
            found,
            remedy: None,
            commands: Vec::new(),
        }
    }
}

/// Runs `halo doctor`; false when something will not work. `of_vm` are the findings of `--vm`.
///
/// # Errors
/// When the result cannot be printed.
pub fn run(args: &DoctorArgs, of_vm: Vec<Finding>) -> anyhow::Result<bool> {
    let mut findings = match local_node(args.data.as_deref()) {
        // The checks of this computer would be taken for those of that host.
        _ if args.host.is_some() => Vec::new(),
        Some(file) => {
            check_readable(&file)?;
            let config = load(&file, std::env::vars())?.config;
            check_readable(&config.admin.token_file)?;
            let mut findings = before_start::findings(&config, &file);
            findings.push(machine::memory("stop other programs"));
            findings.extend(firewall::for_node(&config));
            if Path::new("/etc/halo-agent").exists() {
                findings.extend(machines::all());
            }
            findings
        }
        None if has_only_agent(args.data.as_deref()) => [machine::clock()].into_iter().chain(machines::all()).collect(),
        None => of_a_new_cluster(args)?,
    };
    findings.extend(of_vm);
    if args.json {
        terminal::json(&findings)?;
    } else {
        print(&findings);
    }
    Ok(findings.iter().all(|finding| finding.verdict != Verdict::Bad))
}

fn of_a_new_cluster(args: &DoctorArgs) -> anyhow::Result<Vec<Finding>> {
    let data = std::path::absolute(args.data.as_deref().unwrap_or(Path::new(DATA_DEFAULT)))?;
    let place = disk::existing_ancestor(&data);
    let mut findings = vec![disk::space(&place), disk::sync_speed(&place)];
    let raise = "echo \"$USER - nofile 65536\" | sudo tee /etc/security/limits.d/halo.conf, then log in again";
    findings.push(machine::open_files(raise));
    findings.push(machine::memory(
        "stop other programs, or start fewer nodes: halo up --nodes 1",
    ));
    findings.push(machine::clock());
    findings.push(machine::ports(args.port_base, data.join("cluster.json").exists()));
    findings.extend(machines::all());
    findings.extend(machine::clients());
    Ok(findings)
}

fn print(findings: &[Finding]) {
    let mut table = terminal::table(&["", "check", "result", "fix"]);
    for finding in findings {
        let remedy = match finding.commands.is_empty() {
            true => finding.remedy.as_deref().unwrap_or(""),
            false => "the commands below",
        };
        let mark = match finding.verdict {
            Verdict::Good => terminal::coloured("good", Colour::Green),
            Verdict::Poor => terminal::coloured("poor", Colour::Yellow),
            Verdict::Bad => terminal::coloured("bad", Colour::Red),
        };
        table.add_row([mark.as_str(), finding.subject, &finding.found, remedy]);
    }
    terminal::line(table.to_string());
    for finding in findings.iter().filter(|finding| !finding.commands.is_empty()) {
        terminal::line(format!("\n# {}\n{}", finding.subject, finding.commands.join("\n")));
    }
}
