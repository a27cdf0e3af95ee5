//! Tests of the files, ids and commands that result from a change to `hosts.toml`.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use clock::SeededRng;

use super::ca_change::CaChange;
use super::difference::Difference;
use super::files::{self, Files, Inputs};
use super::folder;
use super::hosts::Hosts;
use super::planned::PlannedCluster;
use super::steps::steps;

pub(super) const NOW_MS: u64 = 1_800_000_000_000;
pub(super) const YEAR_MS: u64 = 365 * 24 * 3600 * 1000;

/// A plan and all that it writes.
pub(super) struct PlannedFolder {
    pub(super) plan: PlannedCluster,
    pub(super) files: Files,
}

impl PlannedFolder {
    fn make(plan: PlannedCluster, kept: Files, now_ms: u64) -> anyhow::Result<Self> {
        Self::with_ca(plan, kept, now_ms, CaChange::None)
    }

    pub(super) fn with_ca(mut plan: PlannedCluster, kept: Files, now_ms: u64, ca: CaChange) -> anyhow::Result<Self> {
        let rng = SeededRng::new(7);
        let inputs = Inputs {
            new_root_key: false,
            folder: Path::new("/plans/cluster"),
            kept,
            own: BTreeMap::new(),
            renew: false,
            ca,
            now_ms,
            rng: &rng,
        };
        let files = files::make(&mut plan, &inputs)?;
        Ok(Self { plan, files })
    }

    pub(super) fn first() -> Self {
        let plan = PlannedCluster::first(
            "0f".repeat(16),
            hosts(&["a 10.0.0.1 /d1", "b 10.0.0.2 /d1", "c 10.0.0.3 /d1"]),
        );
        Self::make(plan, Files::new(), NOW_MS).expect("made")
    }

    pub(super) fn next(&self, machines: &[&str], now_ms: u64) -> Self {
        let plan = self.plan.next(hosts(machines), &BTreeSet::new()).expect("planned");
        Self::make(plan, self.files.clone(), now_ms).expect("made")
    }

    /// What is left to do after it took the place of `before`.
    fn commands(&self, before: &PlannedCluster) -> Vec<String> {
        let steps = steps(&Difference::new(Some(before), &self.plan), Path::new("cluster"));
        steps.into_iter().flat_map(|step| step.commands).collect()
    }
}

/// Machines as `NAME ADDRESS DISK ...`.
fn hosts(machines: &[&str]) -> Hosts {
    let table = |machine: &&str| {
        let words: Vec<&str> = machine.split(' ').collect();
        let (name, address, disks) = (words[0], words[1], &words[2..]);
        format!("[[machine]]\nname = {name:?}\naddress = {address:?}\ndisks = {disks:?}\n")
    };
    Hosts::read(machines.iter().map(table).collect::<String>().as_bytes()).expect("good")
}

/// Whether these stand in the lines, each behind the one before.
fn assert_order(lines: &[String], wanted: &[&str]) {
    let mut rest = lines.iter();
    for part in wanted {
        assert!(rest.any(|line| line.contains(part)), "{part} in {lines:#?}");
    }
}

/// The files of a new cluster with these keys, as text.
fn generated(keys: &str) -> impl Fn(&str) -> String {
    let text = format!("copies = 1\n{keys}\n[[machine]]\nname = \"a\"\naddress = \"10.0.0.1\"\ndisks = [\"/d\"]");
    let plan = PlannedCluster::first("0f".repeat(16), Hosts::read(text.as_bytes()).expect("good"));
    let files = PlannedFolder::make(plan, Files::new(), NOW_MS).expect("made").files;
    move |path| String::from_utf8(files[path].clone()).expect("text")
}

#[test]
fn behind_the_manuals_reverse_proxy_every_url_is_the_proxys() {
    let page = include_str!("../../../../docs/reverse-proxy.md");
    let keys = page.split("```toml\n").nth(1).and_then(|rest| rest.split("```").next());
    let file = generated(keys.expect("the page begins with hosts.toml"));
    for (path, wanted) in [
        ("clients/awsrc", "AWS_ENDPOINT_URL=https://halo.example.org "),
        ("clients/awsrc", "AWS_ENDPOINT_URL_EC2=https://halo.example.org:8788\n"),
        ("clients/openrc", "https://halo.example.org:5000/v3"),
        ("clients/clouds.yaml", "https://halo.example.org:5000/v3"),
        ("machines/a/first-admin.json", "\"https://halo.example.org\""),
        ("machines/a/first-admin.json", "https://halo.example.org:8080/v1/"),
        ("machines/a/first-admin.json", "https://halo.example.org:8774/v2.1"),
        ("machines/a/first-admin.json", "https://halo.example.org:9696\""),
        ("machines/a/node.toml", "public_url = \"https://halo.example.org:9696\""),
        ("machines/a/node.toml", "public_url = \"https://halo.example.org:8788\""),
        ("machines/a/node.toml", "image_url = \"https://halo.example.org:9292\""),
        ("machines/a/node.toml", "public_url = \"https://halo.example.org:5000\""),
        ("machines/a/node.toml", "\"10.0.0.1:9000\""),
        ("machines/a/node.toml", "trusted_proxies"),
    ] {
        let text = file(path);
        assert!(text.contains(wanted), "{wanted} in {text}");
        for unwanted in ["http://", "clients.crt", "clients/ca.crt"] {
            assert!(!text.contains(unwanted), "{unwanted} in {text}");
        }
    }
    let plain = generated("https = \"off\"\npublic_name = \"halo.example.org\"");
    assert!(plain("clients/awsrc").contains("=http://halo.example.org:9000 "));
    assert!(!plain("machines/a/node.toml").contains("public_url"));
}

#[test]
fn agents_get_the_nodes_address_and_not_the_load_balancers() {
    let config = |keys| generated(keys)("machines/a/node.toml");
    assert!(config("public_name = 'lb'").contains("agent_url = \"https://10.0.0.1:8774\""));
    assert!(config("settings.compute.agent_url = 'https://a'").contains("agent_url = \"https://a\""));
}

#[test]
fn a_plan_of_0_2_gets_the_network_port_and_then_its_catalog_entry() {
    let mut old = PlannedFolder::first();
    old.plan.later_apis.remove("network_api");
    let new = old.next(&["a 10.0.0.1 /d1", "b 10.0.0.2 /d1", "c 10.0.0.3 /d1"], NOW_MS);
    assert!(String::from_utf8_lossy(&new.files["machines/b/node.toml"]).contains("10.0.0.2:9696"));
    let restart = "systemctl restart halo";
    assert_order(
        &new.commands(&old.plan),
        &[restart, restart, restart, "halo cluster init"],
    );
    let saved = serde_json::to_string(&new.plan.hosts).expect("JSON");
    assert!(!saved.contains("network"), "release 0.2 refuses unknown keys");
}

#[test]
fn a_plan_without_volumes_gets_their_port_and_then_their_catalog_entry() {
    let mut old = PlannedFolder::first();
    old.plan.later_apis.remove("volume_api");
    let new = old.next(&["a 10.0.0.1 /d1", "b 10.0.0.2 /d1", "c 10.0.0.3 /d1"], NOW_MS);
    assert!(String::from_utf8_lossy(&new.files["machines/b/node.toml"]).contains("10.0.0.2:8776"));
    assert_order(
        &new.commands(&old.plan),
        &["systemctl restart halo", "halo cluster init"],
    );
    let saved = serde_json::to_string(&new.plan.hosts).expect("JSON");
    assert!(!saved.contains("volume"), "release 0.2 refuses unknown keys");
    assert!(generated("ports.metrics = 8776")("machines/a/first-admin.json").contains(":8777/v3/"));
}

#[test]
fn a_plan_of_0_3_gets_the_load_balancer_port_and_then_its_catalog_entry() {
    let mut old = PlannedFolder::first();
    old.plan.later_apis.remove("load_balancer_api");
    let new = old.next(&["a 10.0.0.1 /d1", "b 10.0.0.2 /d1", "c 10.0.0.3 /d1"], NOW_MS);
    assert!(String::from_utf8_lossy(&new.files["machines/b/node.toml"]).contains("10.0.0.2:9876"));
    assert_order(
        &new.commands(&old.plan),
        &["systemctl restart halo", "halo cluster init"],
    );
    let saved = serde_json::to_string(&new.plan.hosts).expect("JSON");
    assert!(!saved.contains("load_balancer"), "release 0.3 refuses unknown keys");
    assert!(generated("ports.console = 9876")("machines/a/first-admin.json").contains(":9877\""));
}

#[test]
fn a_plan_without_ec2_gets_its_port_by_a_restart_and_no_catalog_entry() {
    let mut old = PlannedFolder::first();
    old.plan.later_apis.remove("ec2_api");
    let new = old.next(&["a 10.0.0.1 /d1", "b 10.0.0.2 /d1", "c 10.0.0.3 /d1"], NOW_MS);
    assert!(String::from_utf8_lossy(&new.files["machines/b/node.toml"]).contains("10.0.0.2:8788"));
    let commands = new.commands(&old.plan);
    assert_order(&commands, &["systemctl restart halo"; 3]);
    assert!(!commands.concat().contains("halo cluster init"));
    let saved = serde_json::to_string(&new.plan.hosts).expect("JSON");
    assert!(!saved.contains("ec2"), "release 0.2 refuses unknown keys");
}

#[test]
fn the_default_ec2_port_gives_way_and_a_chosen_one_must_be_free() {
    for (keys, port) in [
        ("", 8788),
        ("ports.ec2 = 8773", 8773),
        ("ports = { metrics = 8788, volume = 8789 }", 8790),
    ] {
        let (file, url) = (generated(keys), format!("https://10.0.0.1:{port}"));
        assert!(file("clients/awsrc").contains(&format!("export AWS_ENDPOINT_URL_EC2={url}\n")));
        assert!(file("machines/a/first-admin.json").contains(&format!("\"ec2_url\": \"{url}\"")));
    }
    for (keys, wanted) in [
        ("ports.ec2 = 8774", "ports.compute and ports.ec2 are both 8774"),
        (
            "ports.ec2 = 443\nhttps = 'proxy'\npublic_name = 'lb'",
            "port 443 is for S3",
        ),
    ] {
        let text = format!("copies = 1\n{keys}\n[[machine]]\nname = 'a'\naddress = '10.0.0.1'\ndisks = ['/d']");
        let error = Hosts::read(text.as_bytes()).expect_err("refused").to_string();
        assert!(error.contains(wanted), "{error}");
    }
}

#[test]
fn a_plan_without_the_console_gets_it_by_a_restart() {
    let mut old = PlannedFolder::first();
    old.plan.console = false;
    let new = old.next(&["a 10.0.0.1 /d1", "b 10.0.0.2 /d1", "c 10.0.0.3 /d1"], NOW_MS);
    assert_order(&new.commands(&old.plan), &["systemctl restart halo"; 3]);
    let saved = serde_json::to_string(&new.plan.hosts).expect("JSON");
    assert!(!saved.contains("console"), "release 0.2 refuses unknown keys");
}

#[test]
fn only_new_clusters_get_monthly_checks() {
    let has_key = |folder: &PlannedFolder| {
        let next = folder.next(&["a 10.0.0.1 /d1", "b 10.0.0.2 /d1", "c 10.0.0.3 /d1"], NOW_MS);
        let text = super::machine_config::text(&next.plan, &next.plan.hosts.machines[0]);
        text.expect("valid").contains("monthly_checks = true")
    };
    let mut folder = PlannedFolder::first();
    assert!(has_key(&folder));
    folder.plan.monthly_checks = false;
    assert!(!has_key(&folder));
}

#[test]
fn nothing_new_changes_nothing() {
    let first = PlannedFolder::first();
    let again = first.next(
        &["a 10.0.0.1 /d1", "b 10.0.0.2 /d1", "c 10.0.0.3 /d1"],
        NOW_MS + YEAR_MS,
    );
    assert!(again.plan == first.plan && again.files == first.files);
    assert_eq!(again.commands(&first.plan), Vec::<String>::new());
    assert!(Difference::new(Some(&first.plan), &again.plan).sentences().is_empty());
}

/// So it is when the folder of a cluster that runs is not at its place.
#[test]
fn the_commands_of_a_new_cluster_end_before_they_copy_to_a_node_of_another_one() {
    let plan = PlannedFolder::first().plan;
    let steps = steps(&Difference::new(None, &plan), Path::new("cluster"));
    let commands: Vec<String> = steps.into_iter().flat_map(|step| step.commands).collect();
    let etc = tempfile::tempdir().expect("a temporary folder");
    let note = etc.path().join("node.member");
    let passes = |line: &str| {
        let there = line.split('\'').nth(1).expect("a command for a machine");
        let mut shell = std::process::Command::new("sh");
        shell.arg("-c").arg(there.replace("/etc/halo", "."));
        let ended = shell.current_dir(etc.path()).output().expect("sh runs");
        ended.status.success()
    };
    for (line, machine) in commands.iter().zip(&plan.hosts.machines) {
        assert!(line.starts_with(&format!("ssh root@{} ", machine.address)), "{line}");
        assert!(passes(line), "it has never run");
        for (cluster, is_own) in [(plan.id.clone(), true), ("1e".repeat(16), false)] {
            std::fs::write(&note, format!(r#"{{"version":1,"cluster":"{cluster}","node":1}}"#)).expect("written");
            assert_eq!(passes(line), is_own, "{cluster}");
        }
        std::fs::remove_file(&note).expect("removed");
    }
}

#[test]
fn a_machine_joins_before_another_leaves() {
    let first = PlannedFolder::first();
    let next = first.next(&["a 10.0.0.1 /d1", "b 10.0.0.2 /d1", "d 10.0.0.4 /d1"], NOW_MS);
    let order = [
        "scp -r cluster/machines/d/* root@10.0.0.4:/etc/halo/",
        "halo admin node add | ssh root@10.0.0.4",
        "ssh root@10.0.0.4 systemctl enable --now halo",
        "halo admin device add 3 --zone 4",
        "halo admin node drain 3",
        "ssh root@10.0.0.3 systemctl disable --now halo",
        "halo admin node remove 3 --wait",
        "scp -r cluster/machines/a/* root@10.0.0.1:/etc/halo/",
    ];
    let commands = next.commands(&first.plan);
    assert_order(&commands, &order);
    assert!(
        !commands.iter().any(|line| line.contains("restart")),
        "lists of nodes are learned"
    );
    assert!(!next.files.keys().any(|path| path.starts_with("machines/c/")));
}

#[test]
fn all_disks_of_a_machine_get_data_by_one_change_of_the_ring() {
    let first = PlannedFolder::first();
    let next = first.next(
        &[
            "a 10.0.0.1 /d1 /d2 /d3",
            "b 10.0.0.2 /d1",
            "c 10.0.0.3 /d1",
            "d 10.0.0.4 /d1 /d2",
        ],
        NOW_MS,
    );
    let commands = next.commands(&first.plan);
    let data: Vec<&String> = commands.iter().filter(|line| line.contains("device add")).collect();
    assert_eq!(
        data,
        [
            "ssh root@10.0.0.2 halo admin device add 5 6 --zone 4 --min-part-hours 0",
            "ssh root@10.0.0.2 halo admin device add 3 4 --zone 1 --min-part-hours 0"
        ]
    );
}

#[test]
fn a_machine_that_moves_is_started_again_when_another_allows_it() {
    let first = PlannedFolder::first();
    let next = first.next(&["a 10.0.0.1 /d1", "b 10.0.0.22 /d2", "c 10.0.0.3 /d1"], NOW_MS);
    let order = [
        "halo admin device drain 1",
        "scp -r cluster/machines/b/* root@10.0.0.22:/etc/halo/",
        "until ssh root@10.0.0.1 halo admin node may-stop 2; do",
        "ssh root@10.0.0.22 systemctl restart halo",
        "halo admin device add 3 --zone 2",
    ];
    assert_order(&next.commands(&first.plan), &order);
}

#[test]
fn a_cluster_that_cannot_spare_a_node_is_not_asked_whether_it_can() {
    for (nodes, copies, asks) in [
        (1, 1, false),
        (2, 1, false),
        (2, 2, false),
        (3, 1, true),
        (4, 3, true),
        (5, 3, true),
    ] {
        let plan = |disks: &str| {
            let table = |number| {
                let disks = if number == 1 { disks } else { "'/d1'" };
                format!("[[machine]]\nname = 'm{number}'\naddress = '10.0.0.{number}'\ndisks = [{disks}]\n")
            };
            let text = format!("copies = {copies}\n{}", (1..=nodes).map(table).collect::<String>());
            Hosts::read(text.as_bytes()).expect("good")
        };
        let first = PlannedCluster::first("0f".repeat(16), plan("'/d1'"));
        let next = first.next(plan("'/d1', '/d2'"), &BTreeSet::new()).expect("planned");
        let steps = steps(&Difference::new(Some(&first), &next), Path::new("cluster"));
        let commands: Vec<String> = steps.into_iter().flat_map(|step| step.commands).collect();
        assert_eq!(
            commands.iter().any(|line| line.contains("may-stop")),
            asks,
            "{commands:#?}"
        );
        if !asks {
            let order = [
                "systemctl restart",
                "until ssh root@10.0.0.1 halo admin status",
                "device add",
            ];
            assert_order(&commands, &order);
        }
    }
}

#[test]
fn certificates_are_renewed_in_the_last_third_of_their_life() {
    let first = PlannedFolder::first();
    let next = first.next(
        &["a 10.0.0.1 /d1", "b 10.0.0.2 /d1", "c 10.0.0.3 /d1"],
        NOW_MS + YEAR_MS * 3 / 2,
    );
    let differ = |path: &str| first.files[path] != next.files[path];
    assert!(differ("machines/a/tls/node.crt") && differ("machines/c/tls/clients.key"));
    assert!(!differ("ca/ca.crt") && !differ("machines/a/node.toml"));
    let copied = next.commands(&first.plan);
    assert!(
        copied.len() == 3 && copied.iter().all(|line| line.starts_with("scp")),
        "{copied:?}"
    );
}

#[test]
fn a_new_root_key_follows_the_earlier_ones_and_a_lost_one_is_not_replaced() {
    let before = PlannedFolder::first();
    let inputs = Inputs {
        new_root_key: true,
        folder: Path::new("cluster"),
        kept: before.files.clone(),
        own: BTreeMap::new(),
        renew: false,
        ca: CaChange::None,
        now_ms: NOW_MS,
        rng: &SeededRng::new(8),
    };
    let mut plan = before.plan.clone();
    let files = files::make(&mut plan, &inputs).expect("made");
    let mut after = PlannedFolder::make(plan, files, NOW_MS).expect("made again");
    let [old, new] = [&before, &after].map(|folder| &folder.files["machines/b/secrets/encryption-keys"]);
    assert!(new.starts_with(old) && new != old);
    assert_order(&after.commands(&before.plan), &["machines/b/*", "10.0.0.2 chown halo"]);
    after.files.remove("secrets/encryption-keys-2");
    assert!(PlannedFolder::make(after.plan, after.files, NOW_MS).is_err());
}

#[test]
fn what_was_drawn_once_is_never_drawn_again() {
    let PlannedFolder { plan, mut files } = PlannedFolder::first();
    files.remove("secrets/at-rest");
    let refused = PlannedFolder::make(plan, files, NOW_MS)
        .err()
        .expect("refused")
        .to_string();
    assert!(
        refused.starts_with("/plans/cluster/secrets/at-rest is missing"),
        "{refused}"
    );
}

#[test]
fn a_folder_is_private_and_a_run_that_was_cut_short_is_done_again() {
    let place = tempfile::tempdir().expect("a temporary folder");
    let folder: PathBuf = place.path().join("cluster");
    assert!(folder::read(&folder).expect("readable").is_none());
    let first = PlannedFolder::first();
    folder::write(&folder, None, &first.plan, &first.files, "the steps").expect("written");
    let mode = |path: &str| {
        std::fs::metadata(folder.join(path))
            .expect("there")
            .permissions()
            .mode()
            & 0o777
    };
    assert_eq!(
        (mode(""), mode("machines/a/tls"), mode("ca/ca.key"), mode("plan.json")),
        (0o700, 0o700, 0o600, 0o600)
    );

    let machines = ["a 10.0.0.1 /d1", "b 10.0.0.2 /d1", "c 10.0.0.3 /d1", "d 10.0.0.4 /d1"];
    let whole = first.next(&machines, NOW_MS);
    for (path, bytes) in &whole.files {
        let path = folder.join(path);
        std::fs::create_dir_all(path.parent().expect("in the folder")).expect("made");
        std::fs::write(path, bytes).expect("written");
    }
    let found = folder::read(&folder).expect("readable").expect("planned");
    assert_eq!(found.plan, first.plan, "it is written last");
    let plan = found.plan.next(hosts(&machines), &BTreeSet::new()).expect("planned");
    let again = PlannedFolder::make(plan, found.kept, NOW_MS).expect("made");
    assert_eq!(again.plan.members.len(), 4);
    assert_eq!(again.commands(&first.plan), whole.commands(&first.plan));
    folder::write(&folder, Some(&first.plan), &again.plan, &again.files, "").expect("written");
    let found = folder::read(&folder).expect("readable").expect("planned");
    assert!(found.spoiled.is_empty() && found.kept == again.files && found.plan == again.plan);
}

/// The line was pasted again after its first command had failed.
#[test]
fn a_machine_is_replaced_once_by_the_same_line() {
    let hosts = PlannedFolder::first().plan.hosts.clone();
    let gone = BTreeSet::from(["b".to_owned()]);
    let first = PlannedFolder::first().plan.next(hosts.clone(), &gone).expect("planned");
    assert_eq!(first.members["b"].node, Some(4));
    let again = first.next(hosts.clone(), &gone).expect("planned");
    assert!(again == first);
    let later = first.next(hosts.clone(), &BTreeSet::new()).expect("planned");
    assert_eq!(later.next(hosts, &gone).expect("planned").members["b"].node, Some(5));
}

#[test]
fn the_metadata_gets_five_copies_after_nodes_join_and_three_before_they_leave() {
    let three = PlannedFolder::first();
    let mut five = hosts(&[
        "a 10.0.0.1 /d1",
        "b 10.0.0.2 /d1",
        "c 10.0.0.3 /d1",
        "d 10.0.0.4 /d1",
        "e 10.0.0.5 /d1",
    ]);
    five.metadata_copies = 5;
    let new = PlannedCluster::first("0f".repeat(16), five.clone());
    let founding = steps(&Difference::new(None, &new), Path::new("cluster"));
    let founding = Vec::from_iter(founding.into_iter().flat_map(|step| step.commands));
    assert_order(&founding, &["cluster init", "metadata copies 5"]);

    let grown = three.plan.next(five, &BTreeSet::new()).expect("planned");
    let grown = PlannedFolder::make(grown, three.files.clone(), NOW_MS).expect("made");
    assert_order(&grown.commands(&three.plan), &["device add 4", "metadata copies 5"]);
    let shrunk = grown.next(&["a 10.0.0.1 /d1", "b 10.0.0.2 /d1", "c 10.0.0.3 /d1"], NOW_MS);
    assert_order(&shrunk.commands(&grown.plan), &["metadata copies 3", "node drain 4"]);
    assert!(!serde_json::to_string(&shrunk.plan).unwrap().contains("metadata_copies"));
}
