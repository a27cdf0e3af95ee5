//! Tests of CA rotation, command by command, with real certificates.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use clap::Parser;
use rustls::RootCertStore;
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};

use super::ca_change::{CaChange, CaStage};
use super::change_tests::{NOW_MS, PlannedFolder, YEAR_MS};
use super::difference::Difference;
use super::files::Files;
use super::plan::{self, PlanArgs};
use super::planned::PlannedCluster;
use super::steps::steps;

const ADDRESSES: [&str; 3] = ["10.0.0.1", "10.0.0.2", "10.0.0.3"];

impl PlannedFolder {
    /// The next run.
    fn run(&self, ca: CaChange) -> Self {
        Self::with_ca(self.plan.clone(), self.files.clone(), NOW_MS, ca).expect("made")
    }

    /// What the next run says instead of doing it.
    fn refusal(&self, ca: CaChange) -> String {
        let refused = Self::with_ca(self.plan.clone(), self.files.clone(), NOW_MS, ca);
        refused.err().expect("refused").to_string()
    }

    /// What that has printed.
    fn printed(&self, before: &Self, ca: CaChange) -> Vec<String> {
        let difference = Difference {
            ca,
            ..Difference::new(Some(&before.plan), &self.plan)
        };
        let steps = steps(&difference, Path::new("cluster"));
        steps.into_iter().flat_map(|step| step.commands).collect()
    }
}

/// What each machine has in `/etc/halo`, by its address.
#[derive(Clone, Default, PartialEq)]
struct Machines(BTreeMap<String, Files>);

impl Machines {
    /// Those that were set up from a folder.
    fn of(folder: &PlannedFolder) -> Self {
        let mut machines = Self::default();
        for (name, address) in ["a", "b", "c"].iter().zip(ADDRESSES) {
            machines.run(
                &format!("scp -r cluster/machines/{name}/* root@{address}:/etc/halo/"),
                folder,
            );
        }
        machines
    }

    /// Does to their files what a printed command does.
    fn run(&mut self, command: &str, folder: &PlannedFolder) {
        let Some(copied) = command.strip_prefix("scp ") else {
            assert!(command.ends_with(" halo admin certificate reload"), "{command}");
            return;
        };
        let (from, to) = copied.rsplit_once(' ').expect("two places");
        let (address, to) = to.split_once(":/etc/halo/").expect("a machine's folder");
        let address = address.strip_prefix("root@").expect("as root").to_owned();
        let files = self.0.entry(address).or_default();
        for from in from.split(' ').filter(|word| *word != "-r") {
            let from = from.strip_prefix("cluster/").expect("from the folder");
            let Some(beginning) = from.strip_suffix('*') else {
                files.insert(to.to_owned(), folder.files[from].clone());
                continue;
            };
            let above = beginning.rfind('/').expect("in a folder") + 1;
            for (path, bytes) in folder.files.iter().filter(|(path, _)| path.starts_with(beginning)) {
                files.insert(format!("{to}{}", &path[above..]), bytes.clone());
            }
        }
    }

    /// Every machine believes every other, and so does a client that trusts `ca`.
    fn assert_believed(&self, ca: &[u8], when: &str) {
        for ((address, shown), node) in self.0.iter().zip(1..) {
            for (judge, judges) in &self.0 {
                let name = format!("node-{node}.halo.internal");
                let believed = trusts(&judges["tls/ca.crt"], &shown["tls/node.crt"], &name);
                assert!(believed, "{judge} refuses {address} after {when}");
            }
            let believed = trusts(ca, &shown["tls/clients.crt"], address);
            assert!(believed, "clients refuse {address} after {when}");
        }
    }
}

fn trusts(ca: &[u8], certificate: &[u8], name: &str) -> bool {
    let mut roots = RootCertStore::empty();
    for root in CertificateDer::pem_slice_iter(ca) {
        roots.add(root.expect("PEM")).expect("a CA");
    }
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let verifier = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider).build();
    let shown = CertificateDer::from_pem_slice(certificate).expect("PEM");
    let name = ServerName::try_from(name).expect("a name");
    let now = UnixTime::since_unix_epoch(Duration::from_millis(NOW_MS));
    let judged = verifier.expect("good").verify_server_cert(&shown, &[], &name, &[], now);
    judged.is_ok()
}

#[test]
fn everybody_is_believed_after_each_command_also_when_the_list_is_begun_anew() {
    let old = PlannedFolder::first();
    let mut machines = Machines::of(&old);
    let begun = old.run(CaChange::Begin);
    for command in begun.printed(&old, CaChange::Begin) {
        machines.run(&command, &begun);
        machines.assert_believed(&old.files["clients/ca.crt"], &command);
    }
    machines.assert_believed(&begun.files["clients/ca.crt"], "the first half");

    let ended = begun.run(CaChange::End);
    let commands = ended.printed(&begun, CaChange::End);
    for command_before_stop in &commands {
        let mut again = machines.clone();
        for command in &commands {
            again.run(command, &ended);
            again.assert_believed(&ended.files["clients/ca.crt"], command);
        }
        assert!(again == Machines::of(&ended));
        // Somebody looks, or begins at the top.
        let looked = ended.run(CaChange::None);
        machines.assert_believed(&looked.files["clients/ca.crt"], "a look");
        assert!(ended.refusal(CaChange::Begin).contains("--retire-old-ca again"));
        machines.run(command_before_stop, &ended);
    }
    let last = ended.run(CaChange::Ended);
    machines.assert_believed(&last.files["clients/ca.crt"], "the second half");
    assert_eq!(last.files["clients/ca.crt"], ended.files["ca/ca-2.crt"]);
    let (trusted, former) = (
        &ended.files["machines/a/tls/ca.crt"],
        &old.files["machines/b/tls/node.crt"],
    );
    assert!(!trusts(trusted, former, "node-2.halo.internal"), "the old CA has gone");
    assert!(!ended.files.contains_key("ca/ca.key"));
}

/// Of the first half nobody has run all commands, and none of those by which d joins.
#[test]
fn earlier_commands_that_were_left_out_are_run_when_the_plan_says() {
    let old = PlannedFolder::first();
    let begun = old.run(CaChange::Begin);
    let machines = ["a 10.0.0.1 /d1", "b 10.0.0.2 /d1", "c 10.0.0.3 /d1", "d 10.0.0.4 /d1"];
    let joined = begun.next(&machines, NOW_MS);
    let ended = joined.run(CaChange::End);

    let first_half = begun.printed(&old, CaChange::Begin);
    let mut earlier = [first_half.clone(), joined.printed(&begun, CaChange::None)].concat();
    earlier.retain(|command| command.starts_with("scp "));
    let mut last = ended.printed(&joined, CaChange::End);
    last.retain(|command| !command.contains("10.0.0.4"));
    let in_order = if CaChange::End.precedes_earlier() {
        [last, earlier]
    } else {
        [earlier, last]
    };
    for done in 0..first_half.len() {
        let mut machines = Machines::of(&old);
        for command in &first_half[..done] {
            machines.run(command, &begun);
        }
        for command in in_order.iter().flatten() {
            machines.run(command, &ended);
            machines.assert_believed(&ended.files["clients/ca.crt"], command);
        }
        assert_eq!(machines.0.len(), 4);
    }
}

#[test]
fn a_run_that_is_repeated_changes_nothing_and_prints_the_same() {
    let old = PlannedFolder::first();
    let mut before = old.run(CaChange::None);
    let change = [CaChange::Begin, CaChange::End, CaChange::Ended];
    for ca in change.into_iter().chain(change) {
        let once = before.run(ca);
        let twice = once.run(ca);
        assert!(once.plan == twice.plan && once.files == twice.files, "{ca:?}");
        assert_eq!(once.printed(&before, ca), twice.printed(&once, ca));
        let next = twice.run(CaChange::None);
        assert_eq!(next.printed(&twice, CaChange::None), Vec::<String>::new());
        before = twice;
    }
    assert_eq!(before.plan.ca_number, 3);
    Machines::of(&before).assert_believed(&before.files["clients/ca.crt"], "two changes");
}

#[test]
fn a_lost_key_is_replaced_and_certificates_wait_for_the_new_one() {
    let mut old = PlannedFolder::first();
    old.files.remove("ca/ca.key");
    let said = old.refusal(CaChange::None);
    assert!(
        said.contains("ca/ca.key is missing") && said.contains("--new-ca"),
        "{said}"
    );

    let begun = old.run(CaChange::Begin);
    let node = "machines/a/tls/node.crt";
    assert_eq!(begun.files[node], old.files[node]);
    // Due, and still believed by clients that do not know the new CA yet.
    let late = PlannedFolder::with_ca(
        begun.plan.clone(),
        begun.files.clone(),
        NOW_MS + YEAR_MS * 3 / 2,
        CaChange::None,
    );
    assert_eq!(late.expect("made").files[node], old.files[node]);

    // Cut short before plan.json was written: the old certificate has gone already, and some files are new.
    let mut half = begun.files.clone();
    half.retain(|path, _| path != "ca/ca.crt" && !path.ends_with("node.crt"));
    let ended = PlannedFolder::with_ca(begun.plan, half, NOW_MS, CaChange::End).expect("made");
    Machines::of(&ended).assert_believed(&ended.files["clients/ca.crt"], "the change");
}

/// Machines may still use the CA before, so a third one has to wait; nothing that ends that needs the key.
#[test]
fn the_new_key_is_lost_before_the_old_ca_has_gone() {
    let old = PlannedFolder::first();
    let mut ended = old.run(CaChange::Begin).run(CaChange::End);
    ended.files.remove("ca/ca-2.key");
    assert!(ended.refusal(CaChange::None).contains("ca/ca-2.key is missing"));
    let again = ended.run(CaChange::End);
    assert_eq!(again.files, ended.files);
    let third = again.run(CaChange::Ended).run(CaChange::Begin);
    Machines::of(&ended).assert_believed(&third.files["ca/both.crt"], "the next change");
}

#[test]
fn a_plan_of_before_has_no_old_ca_that_leaves() {
    let old = PlannedFolder::first();
    let begun = old.run(CaChange::Begin);
    let settled = begun.run(CaChange::End).run(CaChange::Ended);
    for (folder, stage) in [
        (old, CaStage::Settled),
        (begun, CaStage::Both),
        (settled, CaStage::Settled),
    ] {
        let mut value = serde_json::to_value(&folder.plan).expect("JSON");
        let field = value.as_object_mut().and_then(|plan| plan.remove("old_ca_leaves"));
        assert!(field.is_some());
        let read: PlannedCluster = serde_json::from_value(value).expect("a plan");
        assert!(read == folder.plan && read.ca_stage() == stage);
    }
}

#[derive(Parser)]
struct Typed {
    #[command(flatten)]
    plan: PlanArgs,
}

/// An operator's folder, with a file of so many machines.
struct Desk(tempfile::TempDir);

impl Desk {
    fn new() -> Self {
        let desk = Self(tempfile::tempdir().expect("a temporary folder"));
        desk.write(3);
        desk
    }

    fn write(&self, machines: usize) {
        let tables = ["a", "b", "c", "d"]
            .iter()
            .zip(1..)
            .take(machines)
            .map(|(name, number)| {
                format!("[[machine]]\nname = \"{name}\"\naddress = \"10.0.0.{number}\"\ndisks = [\"/d1\"]\n")
            });
        std::fs::write(self.0.path().join("hosts.toml"), tables.collect::<String>()).expect("written");
    }

    fn typed(&self, options: &str) -> PlanArgs {
        let file = self.0.path().join("hosts.toml");
        let words = ["plan", file.to_str().expect("text")];
        Typed::parse_from(words.into_iter().chain(options.split_whitespace())).plan
    }

    /// Runs `halo cluster plan hosts.toml OPTIONS`.
    fn plan(&self, options: &str) {
        plan::run(&self.typed(options)).expect(options);
    }

    fn refused(&self, options: &str) -> String {
        plan::run(&self.typed(options)).expect_err(options).to_string()
    }
}

#[test]
fn what_would_cut_machines_off_is_refused() {
    let desk = Desk::new();
    assert!(desk.refused("--old-ca-retired").contains("needs an existing plan"));
    desk.plan("");
    for _ in 0..2 {
        assert!(desk.refused("--retire-old-ca").contains("there is no new CA yet"));
        desk.plan("--new-ca");
        assert!(desk.refused("--old-ca-retired").contains("still signs"));
        desk.plan("--retire-old-ca");
        desk.plan("");
        assert!(desk.refused("--new-ca").contains("--retire-old-ca again"));
        desk.plan("--old-ca-retired");
        desk.plan("--old-ca-retired");
    }
    let steps = std::fs::read_to_string(desk.0.path().join("cluster/steps.txt")).expect("there");
    let order =
        "\n# Run the commands below before any pending commands above.\n# make sure that every computer trusts both";
    assert_eq!(steps.matches(order).count(), 2, "{steps}");
    assert!(steps.trim_end().ends_with("hosts.toml --old-ca-retired"), "{steps}");
}

#[test]
fn a_key_is_found_lost_while_a_machine_joins() {
    let desk = Desk::new();
    desk.plan("");
    std::fs::remove_file(desk.0.path().join("cluster/ca/ca.key")).expect("removed");
    desk.write(4);
    for options in ["", "--new-ca"] {
        let said = desk.refused(options);
        assert!(
            said.contains("revert hosts.toml") && said.contains("--new-ca"),
            "{said}"
        );
    }
    desk.write(3);
    desk.plan("--new-ca");
    desk.write(4);
    desk.plan("");
}

#[test]
fn people_are_told_what_no_command_does() {
    let desk = Desk::new();
    let notes = |folder: &PlannedFolder, before: &PlannedFolder, ca, options| {
        let difference = Difference {
            ca,
            ..Difference::new(Some(&before.plan), &folder.plan)
        };
        let steps = steps(&difference, Path::new("cluster"));
        let notes = plan::notes(
            &desk.typed(options),
            Path::new("hosts.toml"),
            &folder.plan,
            false,
            &steps,
        );
        notes.join("\n")
    };
    let old = PlannedFolder::first();
    let begun = old.run(CaChange::Begin);
    let said = notes(&begun, &old, CaChange::Begin, "--new-ca");
    assert!(
        said.contains("First run any commands that are pending") && said.contains("Back up cluster again"),
        "{said}"
    );
    assert!(said.ends_with("halo cluster plan hosts.toml --retire-old-ca"), "{said}");
    let said = notes(&begun, &old, CaChange::Begin, "--new-ca --dry-run");
    assert_eq!(said, "Nothing was written.");

    let ended = begun.run(CaChange::End);
    let said = notes(&ended, &begun, CaChange::End, "--retire-old-ca");
    assert!(
        said.contains("Run these commands before") && said.contains("Back up cluster again"),
        "{said}"
    );
    let said = notes(&ended, &ended, CaChange::None, "");
    assert!(said.contains("Computers may still use the old CA"), "{said}");
}
