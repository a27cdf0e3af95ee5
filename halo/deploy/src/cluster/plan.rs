//! `halo cluster plan`: reads the hosts file and the plan's folder, shows the changes, writes them, and prints the remaining
//! steps.

use std::collections::BTreeMap;
use std::net::ToSocketAddrs;
use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use clap::Args;
use clock::{Rng, SystemClock, SystemRng, WallClock};
use halo_cli::terminal::{self, pasted};
use http_server::Tls;
use serde::Serialize;

use super::ca_change::{CaChange, CaStage};
use super::certificates::Certified;
use super::difference::Difference;
use super::files::{self, Inputs};
use super::folder;
use super::hosts::{Hosts, Https};
use super::planned::PlannedCluster;
use super::steps::{Step, steps};
use super::{tolerance, zone_names};

/// How many host names are looked up at once.
const LOOKUPS_MAX: usize = 16;

const EXAMPLES: &str = "Examples:
  halo cluster plan --example > hosts.toml
  halo cluster plan hosts.toml                  # write cluster/ and print the next steps
  halo cluster plan hosts.toml --dry-run        # preview the effect of an edit
  halo cluster plan hosts.toml --replaced b     # a new computer replaces the lost b
  halo cluster plan hosts.toml --new-ca         # the CA's key is lost or leaked";

/// Generate every node's configuration and certificates from one file. Run it again after editing the file, or to renew
/// certificates.
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub struct PlanArgs {
    /// File that lists the cluster's computers. --example prints a template.
    #[arg(value_name = "HOSTS.TOML", required_unless_present = "example")]
    hosts: Option<PathBuf>,
    /// Output folder. Defaults to `cluster`, next to the input file.
    #[arg(long, value_name = "FOLDER")]
    out: Option<PathBuf>,
    /// Show the changes without writing anything.
    #[arg(long)]
    dry_run: bool,
    /// Renew all certificates, not only those in the last third of their lifetime.
    #[arg(long)]
    renew: bool,
    /// Name of a computer that was replaced by a new one with empty disks, which joins as a new node. Can be repeated.
    #[arg(long, value_name = "MACHINE")]
    replaced: Vec<String>,
    /// Start a CA rotation: every node trusts both the old and the new CA. All clients need the new `ca.crt` before
    /// --retire-old-ca.
    #[arg(long, conflicts_with_all = ["replaced", "renew"])]
    new_ca: bool,
    /// Continue the rotation after --new-ca: reissue every certificate from the new CA and stop trusting the old one.
    #[arg(long, conflicts_with_all = ["replaced", "renew", "new_ca"])]
    retire_old_ca: bool,
    /// Complete the rotation by recording that no node uses the old CA. This is the last command that --retire-old-ca
    /// prints.
    #[arg(long, conflicts_with_all = ["replaced", "renew", "new_ca", "retire_old_ca"])]
    old_ca_retired: bool,
    /// Add a root key for server-side encryption: the first one of a cluster planned by release 0.2, or the next one.
    #[arg(long, conflicts_with_all = ["new_ca", "retire_old_ca", "old_ca_retired"])]
    new_root_key: bool,
    /// Print an example `hosts.toml`.
    #[arg(long)]
    example: bool,
    /// Print one JSON object.
    #[arg(long)]
    json: bool,
}

/// What is told, to people and to programs.
#[derive(Serialize)]
struct Report {
    cluster: String,
    id: String,
    folder: String,
    /// One sentence for each change; none when nothing changes.
    changes: Vec<String>,
    /// What may be lost.
    survives: String,
    /// When the first certificate ends, and from when on this command renews it.
    certificates_until_ms: u64,
    certificates_due_ms: u64,
    /// What is left to do by hand, in this order.
    steps: Vec<Step>,
}

/// Runs `halo cluster plan`.
///
/// # Errors
/// With a sentence for people; nothing was changed then, or the next run does what is left.
pub fn run(args: &PlanArgs) -> anyhow::Result<()> {
    let Some(file) = args.hosts.as_ref().filter(|_| !args.example) else {
        terminal::line(include_str!("example.toml").trim_end());
        return Ok(());
    };
    let bytes = std::fs::read(file).with_context(|| format!("cannot read {}", file.display()))?;
    let hosts = Hosts::read(&bytes).with_context(|| file.display().to_string())?;
    for doubt in doubts(&hosts, |name| (name, 0).to_socket_addrs().is_ok()) {
        terminal::note(doubt);
    }
    let own = own_certificates(&hosts, file)?;
    let shown = args.folder(file);
    let folder = std::path::absolute(&shown)?;

    let found = folder::read(&folder)?;
    let warnings = zone_names::check(found.as_ref().map(|found| &found.plan.hosts), &hosts)?;
    warnings.iter().for_each(terminal::note);
    let mut plan = match &found {
        Some(found) => next(&found.plan, hosts, args)?,
        None => first(hosts, args, &shown)?,
    };
    let (before, kept, spoiled) = match found {
        Some(found) => (Some(found.plan), found.kept, found.spoiled),
        None => (None, BTreeMap::new(), Vec::new()),
    };
    let inputs = Inputs {
        folder: &folder,
        kept,
        own,
        renew: args.renew,
        new_root_key: args.new_root_key,
        ca: args.ca(),
        now_ms: SystemClock.now_ms(),
        rng: &SystemRng,
    };
    let files = files::make(&mut plan, &inputs)?;
    let mut report = report(before.as_ref(), &plan, args.ca(), &spoiled, &shown);
    if args.retire_old_ca {
        report.steps.push(Step {
            purpose: "remove the old CA from the plan, now that every computer uses certificates from the new one"
                .to_owned(),
            commands: vec![format!("{} --old-ca-retired", args.again(file))],
        });
    }
    if !args.json {
        show_changes(&report, before.is_none(), &shown);
    }
    if !args.dry_run {
        let steps = dated(&report.steps, args.ca(), inputs.now_ms);
        folder::write(&folder, before.as_ref(), &plan, &files, &steps)?;
    }
    if args.json {
        return Ok(terminal::json(&report)?);
    }
    if !args.dry_run && !report.steps.is_empty() {
        terminal::line(format!("\n{}", lines(&report.steps).trim_end()));
    }
    let notes = notes(args, file, &plan, before.is_none(), &report.steps);
    notes.iter().for_each(terminal::note);
    Ok(())
}

impl PlanArgs {
    /// The folder, as the operator's shell finds it.
    fn folder(&self, file: &Path) -> PathBuf {
        self.out.clone().unwrap_or_else(|| file.with_file_name("cluster"))
    }

    /// The same command without what is for one run.
    fn again(&self, file: &Path) -> String {
        let out = self.out.as_ref().map(|out| format!(" --out {}", pasted(out)));
        format!("halo cluster plan {}{}", pasted(file), out.unwrap_or_default())
    }

    fn ca(&self) -> CaChange {
        match (self.new_ca, self.retire_old_ca, self.old_ca_retired) {
            (true, ..) => CaChange::Begin,
            (_, true, _) => CaChange::End,
            (.., true) => CaChange::Ended,
            _ => CaChange::None,
        }
    }
}

/// The plan of a new cluster.
fn first(hosts: Hosts, args: &PlanArgs, shown: &Path) -> anyhow::Result<PlannedCluster> {
    let replaced = (!args.replaced.is_empty()).then_some("--replaced");
    if let Some(option) = replaced.or(args.ca().option()) {
        bail!("{option} needs an existing plan, and {} contains none", shown.display());
    }
    Ok(PlannedCluster::first(format!("{:032x}", SystemRng.u128()), hosts))
}

/// The plan after this run.
fn next(before: &PlannedCluster, hosts: Hosts, args: &PlanArgs) -> anyhow::Result<PlannedCluster> {
    let plan = before.next(hosts, &args.replaced.iter().cloned().collect())?;
    if let Some(option) = args.ca().option()
        && plan.hosts != before.hosts
    {
        bail!(
            "{option} cannot be combined with changes to hosts.toml: first plan without it and run the printed \
             commands. If the CA's key is lost, revert hosts.toml, run {option} and its commands, then redo your edits"
        );
    }
    Ok(plan)
}

/// What is odd, and may be right all the same: another computer may know a name that this one does not.
fn doubts(hosts: &Hosts, resolves: impl Fn(&str) -> bool + Sync) -> Vec<String> {
    let machines = hosts.machines.iter().filter(|machine| machine.ip().is_none());
    let names = machines
        .map(|machine| machine.address.as_str())
        .chain(hosts.public_name.as_deref());
    let names: Vec<&str> = names.collect();
    let mut unknown = Vec::new();
    for some in names.chunks(LOOKUPS_MAX) {
        std::thread::scope(|scope| {
            let looks: Vec<_> = some.iter().map(|name| (name, scope.spawn(|| resolves(name)))).collect();
            let lost = looks.into_iter().filter_map(|(name, look)| {
                let resolves = look.join().unwrap_or(false);
                (!resolves).then_some(*name)
            });
            unknown.extend(lost);
        });
    }
    let doubt =
        |name| format!("{name} does not resolve on this computer; make sure that it does on all nodes and clients");
    unknown.into_iter().map(doubt).collect()
}

/// A certificate chain and its key, PEM.
type ChainAndKey = (Vec<u8>, Vec<u8>);

/// The operator's own certificates, each with the key that belongs to it.
fn own_certificates(hosts: &Hosts, file: &Path) -> anyhow::Result<BTreeMap<String, ChainAndKey>> {
    if hosts.https != Https::Own {
        return Ok(BTreeMap::new());
    }
    let base = file.parent().unwrap_or(Path::new(""));
    let read = |path: &PathBuf| {
        let path = base.join(path);
        std::fs::read(&path).with_context(|| format!("cannot read {}", path.display()))
    };
    let mut own = BTreeMap::new();
    for machine in &hosts.machines {
        let (chain, key) = hosts.own_certificate(machine)?;
        let pair = (read(chain)?, read(key)?);
        Tls::from_pem(&pair.0, &pair.1).with_context(|| format!("{} and {}", chain.display(), key.display()))?;
        own.insert(machine.name.clone(), pair);
    }
    Ok(own)
}

fn report(
    before: Option<&PlannedCluster>,
    plan: &PlannedCluster,
    ca: CaChange,
    spoiled: &[String],
    shown: &Path,
) -> Report {
    let difference = Difference {
        ca,
        ..Difference::new(before, plan)
    };
    let mut changes = difference.sentences();
    let anew = |path: &String| format!("{path}: regenerated because it was missing or changed by hand");
    let still = spoiled.iter().filter(|path| plan.files.contains_key(*path));
    changes.extend(still.map(anew));
    let members = plan.members.values();
    let certified = members.flat_map(|member| member.node_certificate.iter().chain(&member.client_certificate));
    let first = certified.min_by_key(|certified| certified.until_ms);
    Report {
        cluster: plan.hosts.name.clone(),
        id: plan.id.clone(),
        folder: shown.display().to_string(),
        changes,
        survives: tolerance::sentence(&plan.hosts),
        certificates_until_ms: first.map_or(0, |certified| certified.until_ms),
        certificates_due_ms: first.map_or(0, Certified::due_ms),
        steps: steps(&difference, shown),
    }
}

fn show_changes(report: &Report, is_new: bool, shown: &Path) {
    let Report { cluster, changes, .. } = report;
    if changes.is_empty() && report.steps.is_empty() {
        terminal::line(format!("{cluster}: nothing has changed"));
    } else {
        let what = if is_new { "a new cluster" } else { "planned changes" };
        terminal::line(format!("{cluster}: {what}, in {}", pasted(shown)));
    }
    for change in changes {
        terminal::line(format!("  {change}"));
    }
    let day = |ms| terminal::date(ms).split('T').next().unwrap_or_default().to_owned();
    terminal::line(format!("Once it runs, {}.", report.survives));
    terminal::line(format!(
        "Its certificates expire on {}; run this command on or after {} to renew them.",
        day(report.certificates_until_ms),
        day(report.certificates_due_ms)
    ));
}

/// What people are told below the commands.
pub(super) fn notes(args: &PlanArgs, file: &Path, plan: &PlannedCluster, is_new: bool, steps: &[Step]) -> Vec<String> {
    if args.dry_run {
        return vec!["Nothing was written.".to_owned()];
    }
    let shown = args.folder(file);
    let (folder, all) = (pasted(&shown), pasted(&shown.join(folder::STEPS)));
    let of_steps = if steps.is_empty() {
        format!(
            "Commands from earlier runs are in {all}. If a computer that the last run replaced has failed again, plan \
             once without --replaced, then replace it again."
        )
    } else if is_new {
        format!(
            "\n{folder} contains the CA's key and all cluster secrets: back it up, and protect both copies like \
             passwords."
        )
    } else if args.ca().precedes_earlier() {
        format!(
            "\nRun these commands before any that are pending from earlier runs; {all} lists them all. Skip the lines \
             above for computers that have yet to join through the pending commands."
        )
    } else {
        format!(
            "\nFirst run any commands that are pending from earlier runs; {all} lists them all. If the cluster was \
             never started, remove {folder} and plan it again instead."
        )
    };
    let is_ca_changed = args.ca() != CaChange::None;
    let of_copies = is_ca_changed.then(|| {
        format!("\nBack up {folder} again: older backups contain the old CA's key and would restore the old CA.")
    });
    let again = args.again(file);
    let left = match plan.ca_stage() {
        CaStage::Both => Some(both_trusted(&plan.hosts, &shown, &again)),
        CaStage::Leaving if !is_ca_changed => Some(format!(
            "\nComputers may still use the old CA. To print the commands that retire it again, run: {again} \
             --retire-old-ca"
        )),
        CaStage::Leaving | CaStage::Settled => None,
    };
    let advice = tolerance::erasure_coding_advice(&plan.hosts).filter(|_| is_new);
    [
        Some(of_steps),
        of_copies,
        left,
        tolerance::metadata_advice(&plan.hosts)
            .filter(|_| !steps.is_empty())
            .map(|advice| format!("\n{advice}")),
        advice.map(|advice| format!("\n{advice}")),
    ]
    .into_iter()
    .flatten()
    .collect()
}

/// What is left to do between the two halves of the way to a new CA, and no printed command does.
fn both_trusted(hosts: &Hosts, shown: &Path, again: &str) -> String {
    let clients = match hosts.https {
        Https::Cluster => format!(
            " and given {} to every client and, as its ca_file, to every VM host",
            pasted(&shown.join("clients/ca.crt"))
        ),
        Https::Own | Https::Off | Https::Proxy => String::new(),
    };
    format!(
        "\nThe computers trust both the new CA and the old one. Once you have run all pending commands{clients}, \
         retire the old CA: {again} --retire-old-ca"
    )
}

/// One list for a shell, which ends with the first command that fails: the next one may take a disk away whose copies are on no
/// other yet.
fn lines(steps: &[Step]) -> String {
    let step = |Step { purpose, commands }: &Step| format!("# {purpose}\n{}", commands.join(" &&\n"));
    let steps: Vec<String> = steps.iter().map(step).collect();
    steps.join(" &&\n") + "\n"
}

/// The steps as they are kept.
fn dated(steps: &[Step], ca: CaChange, now_ms: u64) -> String {
    if steps.is_empty() {
        return String::new();
    }
    let order = if ca.precedes_earlier() {
        "# Run the commands below before any pending commands above.\n"
    } else {
        ""
    };
    format!("## {}\n{order}{}\n", terminal::date(now_ms), lines(steps))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_that_does_not_resolve_is_named() {
        let text = include_str!("example.toml")
            .replace("10.0.0.1", "a.example.org")
            .replace("10.0.0.2", "b.example.org")
            .replace("# public_name", "public_name");
        let hosts = Hosts::read(text.as_bytes()).expect("good");
        let said = doubts(&hosts, |name| name == "a.example.org");
        let named: Vec<_> = said.iter().filter_map(|doubt| doubt.split(' ').next()).collect();
        assert_eq!(named, ["b.example.org", "s3.example.org"], "{said:?}");
    }
}
