//! The manual steps that follow a plan, in order, as shell commands for the operator.
//!
//! ```text
//! new cluster   check for an existing cluster -> copy folders -> start -> init
//! a change      join new nodes -> drain removed disks -> update and restart changed nodes, fill new disks
//!               -> drain and remove departing nodes -> update the other computers without a restart
//! a new CA      trust both everywhere -> (clients too) -> trust both -> new certificates everywhere -> trust only the new CA
//! ```
//! After an interruption the operator reruns the list from the top, so every command succeeds if its work is already done.
//!
//! Knows: the commands. Must not know: whether the operator runs them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use halo_cli::terminal::pasted;
use node::shard::VOTERS_MIN;
use serde::Serialize;

use super::authorities::BOTH;
use super::ca_change::CaChange;
use super::difference::{Difference, Leaving, MachineChange};
use super::files::{KEY_FILE, endpoints};
use super::hosts::Machine;
use super::planned::PlannedCluster;
use super::tolerance::can_spare;

/// Some commands and what they are for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Step {
    /// One line for people.
    pub purpose: String,
    /// Lines for a shell.
    pub commands: Vec<String>,
}

/// Ends when the rings of all storage policies have settled.
const FOLLOW: &str = "halo ring status --watch";
/// Whoever has these files has the cluster, also when the machine is no part of it any more.
const FORGET: &str = "rm -rf /etc/halo/secrets /etc/halo/tls /etc/halo/first-admin.json";
/// A node that has run notes its cluster's id here.
const MEMBER: &str = "/etc/halo/node.member";
/// Each change of the ring is followed to its end, so that partitions need no rest before the next one.
const AT_ONCE: &str = "--min-part-hours 0";

/// A process takes what its certificate files hold now, not within a minute, or says why it does not.
const RELOAD: &str = "halo admin certificate reload";

/// All steps. `folder` is the plan's, as the operator's shell finds it.
pub fn steps(difference: &Difference, folder: &Path) -> Vec<Step> {
    let steps = match (difference.before, difference.ca) {
        (None, _) => founding(difference, folder),
        (Some(_), CaChange::None | CaChange::Ended) => changing(difference, folder),
        (Some(_), CaChange::Begin) => vec![trust_both(difference, folder)],
        (Some(_), CaChange::End) => go_over(difference, folder),
    };
    steps.into_iter().filter(|step| !step.commands.is_empty()).collect()
}

fn step(purpose: &str, commands: impl IntoIterator<Item = String>) -> Step {
    Step {
        purpose: purpose.to_owned(),
        commands: commands.into_iter().collect(),
    }
}

fn founding(difference: &Difference, folder: &Path) -> Vec<Step> {
    let machines: Vec<&Machine> = difference.machines.iter().map(|change| change.machine).collect();
    let start = |machine: &&Machine| on(machine, "systemctl enable --now halo");
    let look = in_no_other_cluster(&difference.after.id);
    vec![
        step(
            "check that no computer is a node of another cluster",
            machines.iter().map(|machine| on(machine, &look)),
        ),
        step(
            "copy each computer's folder to it; the halo package must be installed there",
            machines.iter().map(|machine| copy(folder, machine)),
        ),
        step("start the nodes, in any order", machines.iter().map(start)),
        step(
            "create the administrator and the first S3 key, on any node",
            machines.first().map(|machine| on(machine, "halo cluster init")),
        ),
        metadata_copies(difference.metadata_copies(), machines.first().copied()),
    ]
}

fn metadata_copies(copies: Option<usize>, through: Option<&Machine>) -> Step {
    let command = |(copies, through)| on(through, &format!("halo admin metadata copies {copies}"));
    step("set the number of metadata copies", copies.zip(through).map(command))
}

/// Fails on a machine that has run as a node of a cluster with another id. A plan's folder that is lost, or whose disk is not
/// mounted, is planned as a new cluster; its copies would take the place of the secrets of the one that runs.
fn in_no_other_cluster(id: &str) -> String {
    let said = "This computer is a node of another cluster. Restore the plan folder of that cluster, or remove the node data \
         and";
    format!("test ! -e {MEMBER} || grep -q {id} {MEMBER} || {{ echo \"{said} {MEMBER}.\" >&2; false; }}")
}

/// Every machine trusts a new CA before the first one shows a certificate by it.
fn trust_both(difference: &Difference, folder: &Path) -> Step {
    let purpose = "make every computer trust both the new CA and the old one";
    by_machine(purpose, difference, |machine| copy(folder, machine))
}

/// May be begun anew after a stop anywhere: whatever a machine has by then, all believe each other after each command.
fn go_over(difference: &Difference, folder: &Path) -> Vec<Step> {
    let both = pasted(&folder.join(BOTH));
    let certificates = |machine: &Machine| {
        let tls = pasted(&folder.join("machines").join(&machine.name).join("tls"));
        let has_clients = difference.after.hosts.https.ends_at_nodes();
        let of_clients = if has_clients {
            format!(" {tls}/clients.*")
        } else {
            String::new()
        };
        format!("scp {tls}/node.*{of_clients} {}", at(machine, "tls/"))
    };
    vec![
        by_machine("make sure that every computer trusts both CAs", difference, |machine| {
            format!("scp {both} {}", at(machine, "tls/ca.crt"))
        }),
        by_machine(
            "install certificates from the new CA on every computer",
            difference,
            certificates,
        ),
        by_machine("retire the old CA", difference, |machine| copy(folder, machine)),
    ]
}

/// The same on each machine. A machine that does not take what was copied ends the list.
fn by_machine(purpose: &str, difference: &Difference, copied: impl Fn(&Machine) -> String) -> Step {
    let machines = difference.machines.iter().map(|change| change.machine);
    let commands = machines.flat_map(|machine| [copied(machine), on(machine, RELOAD)]);
    step(purpose, commands)
}

fn changing(difference: &Difference, folder: &Path) -> Vec<Step> {
    // Whom the cluster is asked through: a machine that was there before, best one that is not started again.
    let known = || difference.machines.iter().filter(|change| !change.joins);
    let calm = known().find(|change| !change.restarts).or_else(|| known().next());
    let Some(through) = calm.map(|change| change.machine) else {
        return Vec::new();
    };
    // Fewer copies let nodes leave, and more need the nodes that join.
    let copies = |fewer| {
        difference
            .metadata_copies()
            .filter(|copies| (*copies == VOTERS_MIN) == fewer)
    };
    let mut steps = vec![metadata_copies(copies(true), Some(through))];
    for change in difference.machines.iter().filter(|change| change.joins) {
        steps.push(join(difference, change, through, folder));
    }
    for change in known() {
        let drains = change.old_disks.iter().flat_map(|disk| {
            let drain = format!("halo admin device drain {disk} {AT_ONCE}");
            [on(through, &drain), on(through, FOLLOW)]
        });
        let purpose = format!("drain the disks that are being removed from {}", change.machine.name);
        steps.push(step(&purpose, drains));
    }
    for change in known().filter(|change| change.restarts) {
        steps.push(restart(difference, change, folder));
    }
    if calm.is_some_and(|change| change.restarts) && !difference.leaving.is_empty() {
        steps.push(step(
            &format!("wait until {} is ready again", through.name),
            [serves(through)],
        ));
    }
    steps.extend(difference.leaving.iter().map(|leaving| leave(leaving, through)));
    if calm.is_some_and(|change| change.restarts) && copies(false).is_some() {
        steps.push(step(
            &format!("wait until {} is ready again", through.name),
            [serves(through)],
        ));
    }
    steps.push(metadata_copies(copies(false), Some(through)));
    let before = difference.before.iter().flat_map(|plan| &plan.hosts.machines);
    let gone =
        before.filter(|machine| !machine.is_storage() && difference.after.hosts.machine(&machine.name).is_none());
    steps.push(step(
        "stop halo on the computers that left the cluster",
        gone.flat_map(|machine| ["systemctl disable --now halo", FORGET].map(|command| if_there(on(machine, command)))),
    ));
    let informed = known().filter(|change| change.is_written && !change.restarts);
    steps.push(step(
        "update the other computers; certificates reload automatically, and other changes apply at the next restart",
        informed.map(|change| copy(folder, change.machine)),
    ));
    let chown = format!("chown halo /etc/halo/{KEY_FILE}");
    steps.push(step(
        "let the proxies read their new key file; then back it up and rotate, as docs/encryption.md describes",
        difference.with_new_keys().map(|machine| on(machine, &chown)),
    ));
    steps.push(catalog(difference, through, folder));
    steps
}

fn join(difference: &Difference, change: &MachineChange, through: &Machine, folder: &Path) -> Step {
    let machine = change.machine;
    let mut commands = vec![copy(folder, machine)];
    if change.member.node.is_some() {
        // The token goes from one machine to the other, and stands in no list of processes.
        let taken = on(machine, "umask 077 && cat > /etc/halo/join-token");
        commands.push(format!("{} | {taken}", on(through, "halo admin node add")));
    }
    let served = difference.before.and_then(|before| before.members.get(&machine.name));
    commands.push(match served {
        // It runs, and keeps data from now on.
        Some(served) if served.node.is_none() => on(machine, "systemctl restart halo"),
        _ => on(machine, "systemctl enable --now halo"),
    });
    if change.member.node.is_some() {
        let zone = difference.after.zone_of(machine);
        commands.extend(data(change.member.disks.values(), zone, through));
    }
    step(
        &format!("join {} to the cluster and add its disks to the ring", machine.name),
        commands,
    )
}

/// One change of the ring for all of them.
fn data<'a>(disks: impl IntoIterator<Item = &'a u32>, zone: u32, through: &Machine) -> Vec<String> {
    let disks: BTreeSet<&u32> = disks.into_iter().collect();
    if disks.is_empty() {
        return Vec::new();
    }
    let numbers: Vec<String> = disks.into_iter().map(u32::to_string).collect();
    let add = format!("halo admin device add {} --zone {zone} {AT_ONCE}", numbers.join(" "));
    vec![on(through, &add), on(through, FOLLOW)]
}

fn restart(difference: &Difference, change: &MachineChange, folder: &Path) -> Step {
    let machine = change.machine;
    let others = difference.machines.iter().filter(|other| !other.joins);
    // A cluster of one or two nodes stops with each of them: nobody would ever agree.
    let other = others
        .map(|other| other.machine)
        .find(|other| other.name != machine.name)
        .filter(|_| can_spare(&difference.after.hosts, machine));
    let mut commands = vec![copy(folder, machine)];
    if let (Some(node), Some(other)) = (change.member.node, other) {
        let ask = on(other, &format!("halo admin node may-stop {node}"));
        commands.push(format!("until {ask}; do sleep 5; done"));
    }
    commands.push(on(machine, "systemctl restart halo"));
    if !change.new_disks.is_empty() {
        commands.extend(other.is_none().then(|| serves(machine)));
        let zone = difference.after.zone_of(machine);
        commands.extend(data(&change.new_disks, zone, other.unwrap_or(machine)));
    }
    step(&format!("restart {} to apply the changes", machine.name), commands)
}

/// `systemctl restart` returns before the process answers.
fn serves(machine: &Machine) -> String {
    format!(
        "until {} > /dev/null; do sleep 2; done",
        on(machine, "halo admin status")
    )
}

fn leave(leaving: &Leaving, through: &Machine) -> Step {
    let Leaving { node, machine, may_run } = leaving;
    let mut commands = vec![
        on(through, &format!("halo admin node drain {node} {AT_ONCE}")),
        on(through, FOLLOW),
    ];
    if *may_run {
        // It may be gone already.
        commands.push(if_there(on(machine, "systemctl disable --now halo")));
    }
    commands.push(on(through, &format!("halo admin node remove {node} --wait")));
    if *may_run {
        commands.push(if_there(on(machine, FORGET)));
    }
    let purpose = format!("drain and remove node {node} ({})", machine.name);
    step(&purpose, commands)
}

/// What the identity service tells clients stays as it was until somebody changes it.
fn catalog(difference: &Difference, through: &Machine, folder: &Path) -> Step {
    let urls = |plan: &PlannedCluster| {
        endpoints(plan)
            .catalog()
            .into_iter()
            .map(|entry| (entry.kind, entry.url))
    };
    let before: BTreeMap<_, _> = difference.before.into_iter().flat_map(urls).collect();
    let changed = urls(difference.after).filter(|(service, url)| before.get(service).is_some_and(|known| known != url));
    let set = changed.map(|(service, url)| {
        format!(
            "openstack endpoint list --service {service} -f value -c ID | xargs -n 1 openstack endpoint set --url '{url}'"
        )
    });
    let mut lines: Vec<String> = set.collect();
    if !lines.is_empty() {
        lines.insert(0, format!(". {}", pasted(&folder.join("clients/openrc"))));
    }
    if urls(difference.after).any(|(service, _)| !before.contains_key(&service)) {
        lines.push(format!("{} > /dev/null", on(through, "halo cluster init --json")));
    }
    step("update the endpoints in the identity service's catalog", lines)
}

/// A command that may fail.
fn if_there(command: String) -> String {
    format!("{{ {command} || true; }}")
}

/// A command on a machine.
fn on(machine: &Machine, command: &str) -> String {
    let quoted = if command.contains(['&', '|', '>', ';']) {
        format!("'{command}'")
    } else {
        command.to_owned()
    };
    format!("ssh root@{} {quoted}", machine.address)
}

fn copy(folder: &Path, machine: &Machine) -> String {
    // Not `/.`, which scp refuses before OpenSSH 9.
    let from = format!("{}/*", pasted(&folder.join("machines").join(&machine.name)));
    format!("scp -r {from} {}", at(machine, ""))
}

/// A path in a machine's `/etc/halo`, for scp.
fn at(machine: &Machine, path: &str) -> String {
    let host = &machine.address;
    if host.contains(':') {
        return format!("'root@[{host}]:/etc/halo/{path}'");
    }
    format!("root@{host}:/etc/halo/{path}")
}
