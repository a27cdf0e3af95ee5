//! Tests of `halo up` and `halo down` as scripts use them, with real processes and ports, and with one process killed.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

use serde_json::Value;

/// How long a killed process may take to disappear.
const DEATH_MAX: Duration = Duration::from_secs(10);
/// How long `halo up` may take until it has started a process.
const FIRST_PROCESS_MAX: Duration = Duration::from_secs(60);

fn halo(words: &[&str], data: &Path) -> Output {
    Command::new(env!("CARGO_BIN_EXE_halo"))
        .args(words)
        .arg("--data")
        .arg(data)
        .output()
        .expect("halo runs")
}

fn json(output: &Output) -> Value {
    assert!(
        output.status.success(),
        "failed:\n{}",
        String::from_utf8_lossy(&output.stderr)
    );
    serde_json::from_slice(&output.stdout).expect("one JSON object and nothing else")
}

/// Stops the cluster also when a test fails.
struct Running<'a>(&'a Path);

impl Drop for Running<'_> {
    fn drop(&mut self) {
        let _ = halo(&["down"], self.0);
    }
}

fn up(data: &Path, more: &[&str]) -> Value {
    let mut words = vec!["up", "--detach", "--json", "--port-base", "0"];
    words.extend(more);
    let output = halo(&words, data);
    if !output.status.success() {
        for log in ["node-1", "node-2", "node-3", "proxy"] {
            let text = std::fs::read_to_string(data.join(log).join("halo.log")).unwrap_or_default();
            eprintln!("--- {log}\n{text}");
        }
    }
    json(&output)
}

fn pids(summary: &Value) -> Vec<(String, i64)> {
    let processes = summary["processes"].as_array().expect("a list");
    let line = |process: &Value| {
        let node = process["node"].as_u64().map_or("-".to_owned(), |node| node.to_string());
        (
            format!("{} {node}", process["role"].as_str().expect("a role")),
            process["pid"].as_i64().expect("a pid"),
        )
    };
    processes.iter().map(line).collect()
}

fn runs(pid: i64) -> bool {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    stat.rsplit_once(')')
        .is_some_and(|(_, rest)| !rest.trim_start().starts_with(['Z', 'X']))
}

fn kill(pid: i64) {
    assert!(
        Command::new("kill")
            .args(["-9", &pid.to_string()])
            .status()
            .expect("kill runs")
            .success()
    );
    let begun = Instant::now();
    // Its sockets close with its last thread.
    let threads = || std::fs::read_dir(format!("/proc/{pid}/task")).map_or(0, Iterator::count);
    while runs(pid) || threads() > 1 {
        assert!(begun.elapsed() < DEATH_MAX, "process {pid} does not die");
        std::thread::yield_now();
    }
}

#[test]
fn a_killed_process_alone_is_started_again_and_down_stops_all() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let data = folder.path().join("cluster");
    let first = up(&data, &["--nodes", "3", "--proxy"]);
    let _stop = Running(&data);
    let before = pids(&first);
    let names: Vec<&str> = before.iter().map(|(name, _)| name.as_str()).collect();
    assert_eq!(
        names,
        ["storage 1", "storage 2", "storage 3", "proxy -", "image+compute -"]
    );
    assert!(
        first["s3"]["endpoint"]
            .as_str()
            .expect("an endpoint")
            .starts_with("http://127.0.0.1:")
    );

    assert!(!data.join("agent").exists(), "machines are only run when asked for");

    let status = json(&halo(&["admin", "status", "--json"], &data));
    assert_eq!(status["short_chunks"], 0);
    assert_eq!(status["nodes"].as_array().expect("a list").len(), 3);

    kill(before[1].1);
    let second = up(&data, &[]);
    let after = pids(&second);
    assert_eq!(after[0], before[0], "a process that runs is left alone");
    assert_eq!(after[2..], before[2..], "a process that runs is left alone");
    assert_ne!(after[1], before[1], "the killed one is started again");
    for part in ["s3", "admin"] {
        assert_eq!(first[part], second[part], "the same ports and credentials");
    }

    let down = halo(&["down"], &data);
    assert!(down.status.success(), "{}", String::from_utf8_lossy(&down.stderr));
    assert!(after.iter().all(|(_, pid)| !runs(*pid)));

    let third = up(&data, &[]);
    assert_eq!(first["s3"], third["s3"], "a second start finds ports and credentials");
}

/// Sends SIGHUP to `halo up` once it has started a process.
fn interrupted_start(data: &Path, options: &[&str]) -> Output {
    let starting = Command::new(env!("CARGO_BIN_EXE_halo"))
        // With such syncs it does not serve before the signal comes.
        .args(["up", "--port-base", "0", "--sync-delay-ms", "1000", "--data"])
        .arg(data)
        .args(options)
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
        .expect("halo runs");
    let begun = Instant::now();
    while !data.join("run/processes.json").exists() {
        assert!(begun.elapsed() < FIRST_PROCESS_MAX, "nothing was started");
        std::thread::yield_now();
    }
    let pid = starting.id().to_string();
    let sent = Command::new("kill").args(["-HUP", &pid]).status().expect("kill runs");
    assert!(sent.success());
    starting.wait_with_output().expect("it ends")
}

#[test]
fn an_interrupted_start_in_the_foreground_stops_its_processes() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let data = folder.path().join("cluster");
    let _stop = Running(&data);
    let ended = interrupted_start(&data, &[]);
    assert!(ended.status.success(), "{ended:?}");
    let down = halo(&["down"], &data);
    let said = String::from_utf8_lossy(&down.stderr);
    assert!(said.contains("nothing was running"), "{said}");
}

#[test]
fn a_start_that_is_ended_frees_the_folder_and_says_how_to_go_on() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let data = folder.path().join("cluster");
    let _stop = Running(&data);
    let ended = interrupted_start(&data, &["--detach"]);
    let said = String::from_utf8_lossy(&ended.stderr);
    assert_eq!(ended.status.code(), Some(1), "{said}");
    let data_said = data.display();
    assert!(said.contains(&format!("halo up --data {data_said} --detach")), "{said}");

    let down = halo(&["down"], &data);
    let said = String::from_utf8_lossy(&down.stderr);
    assert!(down.status.success() && said.contains("node-1"), "{said}");
    assert!(!said.contains("waiting for another"), "{said}");
}

#[test]
fn a_stored_object_outlives_a_stop_and_its_copies_can_be_found() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let data = folder.path().join("cluster");
    let all_roles = ["--nodes", "3", "--all-roles"];
    up(&data, &all_roles);
    let _stop = Running(&data);
    let put = [
        "bench",
        "put",
        "--size",
        "100KiB",
        "--count",
        "20",
        "-c",
        "4",
        "--warm-up",
        "0s",
        "--keep",
        "--json",
    ];
    assert_eq!(json(&halo(&put, &data))["requests"], 20);
    let buckets = json(&halo(&["admin", "bucket", "list", "--json"], &data));
    let buckets = buckets["buckets"].as_array().expect("a list");
    let made_here = |bucket: &&Value| {
        bucket["name"]
            .as_str()
            .is_some_and(|name| name.starts_with("halo-bench-"))
    };
    let bucket = buckets.iter().find(made_here).expect("the bench keeps its bucket");
    assert_eq!(bucket["objects"], 20);
    assert!(halo(&["down"], &data).status.success());

    up(&data, &[]);
    let name = bucket["name"].as_str().expect("a name");
    let run = name.strip_prefix("halo-bench-").expect("made by the bench");
    let key = format!("{run}/written/0000/00000000");
    let place = json(&halo(
        &["admin", "object", "where", name, &key, "--verify", "--json"],
        &data,
    ));
    assert_eq!(place["size"], 100 * 1024);
    let copies = place["streams"][0]["chunks"][0]["copies"].as_array().expect("a list");
    let good = copies.iter().filter(|copy| copy["state"] == "ok").count();
    assert!(good >= 2, "DUR-1: {good} good copies: {place}");
}

#[test]
fn peers_stand_in_for_each_other_at_one_address_and_grow() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let data = folder.path().join("cluster");
    let first = up(&data, &["--nodes", "3"]);
    let _stop = Running(&data);
    let before = pids(&first);
    let names: Vec<&str> = before.iter().map(|(name, _)| name.as_str()).collect();
    let all = |node: u64| format!("storage+proxy+image+compute {node}");
    assert_eq!(names, [all(1), all(2), all(3)]);
    for service in ["s3", "swift", "keystone"] {
        assert_eq!(
            first[service]["endpoints"].as_array().expect("a list").len(),
            1,
            "{service}"
        );
    }
    let put = [
        "bench",
        "put",
        "--size",
        "4KiB",
        "--count",
        "30",
        "-c",
        "6",
        "--warm-up",
        "0s",
        "--json",
    ];
    for (_, pid) in &before {
        kill(*pid);
        assert_eq!(
            json(&halo(&put, &data))["requests"],
            30,
            "the others answer at the same address"
        );
        let again = up(&data, &[]);
        assert_eq!(first["s3"], again["s3"]);
    }
    for service in ["keystone", "image", "compute", "network", "volume", "load_balancer"] {
        let endpoint = first[service]
            .get("endpoint")
            .unwrap_or(&first[service]["endpoints"][0]);
        assert!(
            ask(endpoint.as_str().expect("a URL")).contains("\"versions\""),
            "{service}"
        );
    }

    let grown = up(&data, &["--nodes", "4"]);
    assert_eq!(pids(&grown)[3].0, all(4));
    assert_eq!(first["s3"], grown["s3"]);
    let refused = halo(&["up", "--detach", "--proxy"], &data);
    let sentence = String::from_utf8_lossy(&refused.stderr).into_owned();
    assert!(
        !refused.status.success() && sentence.contains("--proxy cannot change it"),
        "{sentence}"
    );
}

/// `halo up` gives images and machines a process of their own, which nobody needs who writes the configuration himself.
#[test]
fn one_process_serves_every_protocol() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let data = folder.path().join("cluster");
    let separate = up(&data, &["--nodes", "1", "--all-roles"]);
    let _stop = Running(&data);
    assert!(halo(&["down"], &data).status.success());
    move_services_to_the_node(&data);

    let together = up(&data, &[]);
    let roles: Vec<String> = pids(&together).into_iter().map(|(role, _)| role).collect();
    assert_eq!(roles, ["storage+proxy+image+compute 1"]);
    for service in ["image", "compute", "network", "volume", "load_balancer"] {
        let endpoint = together[service]["endpoint"].as_str().expect("it is served");
        assert_eq!(separate[service]["endpoint"], endpoint);
        let answer = ask(endpoint);
        assert!(answer.contains("\"versions\""), "{service}: {answer}");
    }
    assert_eq!(separate["ec2"], together["ec2"]);
    assert!(ask(together["ec2"]["endpoint"].as_str().expect("it is served")).starts_with("HTTP/1.1 "));
    assert!(ask(together["keystone"]["endpoints"][0].as_str().expect("it is served")).contains("\"versions\""));
    let put = [
        "bench",
        "put",
        "--size",
        "0",
        "--count",
        "1",
        "--warm-up",
        "0s",
        "--json",
    ];
    assert_eq!(json(&halo(&put, &data))["requests"], 1);
}

/// Gives the only node the roles and addresses of the process beside it, which is forgotten.
fn move_services_to_the_node(data: &Path) {
    let read = |file: &Path| std::fs::read_to_string(file).expect("it was written");
    let settings = |name: &str| data.join(name).join("node.toml");
    let parsed = |name: &str| read(&settings(name)).parse::<toml::Table>().expect("it is TOML");
    let (mut node, mut services) = (parsed("node-1"), parsed("services"));
    for section in ["image", "compute"] {
        let moved = services.remove(section).expect("it is served there");
        node.insert(section.to_owned(), moved);
        node["roles"].as_array_mut().expect("a list").push(section.into());
    }
    std::fs::write(settings("node-1"), node.to_string()).expect("written");

    let plan = data.join("cluster.json");
    let mut cluster: Value = serde_json::from_str(&read(&plan)).expect("it is JSON");
    let services = cluster["services"][0].take();
    cluster["services"] = Value::Array(Vec::new());
    for service in ["image", "compute", "network", "volume", "ec2", "load_balancer"] {
        cluster["processes"][0][service] = services[service].clone();
    }
    std::fs::write(plan, cluster.to_string()).expect("written");
}

/// What a service answers at its root.
fn ask(endpoint: &str) -> String {
    let address = endpoint.strip_prefix("http://").expect("plain HTTP");
    let mut stream = TcpStream::connect(address).expect("it listens");
    let request = format!("GET / HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).expect("it reads");
    let mut answer = String::new();
    stream.read_to_string(&mut answer).expect("it answers in text");
    answer
}

#[test]
fn mistakes_are_answered_with_a_sentence() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let nothing = halo(&["down"], folder.path());
    assert!(!nothing.status.success());
    assert!(String::from_utf8_lossy(&nothing.stderr).contains("holds no cluster"));

    let taken = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
    let port = taken.local_addr().expect("bound").port();
    if port < u16::MAX - 400 {
        let data = folder.path().join("taken");
        let refused = halo(&["up", "--detach", "--port-base", &port.to_string()], &data);
        assert!(!refused.status.success());
        let sentence = String::from_utf8_lossy(&refused.stderr).into_owned();
        assert!(
            sentence.contains("is taken by another program") && sentence.contains("--port-base"),
            "{sentence}"
        );
        assert!(!data.join("cluster.json").exists(), "nothing was created");
    }
}

#[test]
fn a_node_uses_small_pages_for_the_start_of_its_heap() {
    let folder = tempfile::tempdir().unwrap();
    let _running = Running(folder.path());
    let (_, pid) = pids(&up(folder.path(), &["--nodes", "1"]))[0];
    let (mut size_kib, mut resident_kib, mut found) = (0, 0, false);
    for line in std::fs::read_to_string(format!("/proc/{pid}/smaps")).unwrap().lines() {
        match line.split_whitespace().collect::<Vec<_>>()[..] {
            ["Size:", kib, _] => size_kib = kib.parse().unwrap(),
            ["Rss:", kib, _] => resident_kib = kib.parse().unwrap(),
            // Stacks have this flag too, but are smaller.
            ["VmFlags:", ref flags @ ..] => {
                found |= flags.contains(&"nh") && size_kib == 16 << 10 && resident_kib > 512;
            }
            _ => {}
        }
    }
    assert_eq!(found, Path::new("/sys/kernel/mm/transparent_hugepage").exists());
}
