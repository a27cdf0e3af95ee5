//! Stops the processes of a cluster: first those that only serve clients, then the storage nodes. If the nodes also serve
//! clients, all of them finish their client requests before any of them closes its disks.

use std::net::TcpStream;
use std::time::{Duration, Instant};

use halo_config::load::load;
use halo_config::{Api, DRAIN_MAX};
use rustix::process::Signal;

use super::folder::Folder;
use super::plan::ClusterFile;
use super::processes::{Processes, ProcessesError, StartedProcess};

/// How long a process may take to end after SIGTERM, beside the requests in progress, before SIGKILL.
const ENDING_MAX: Duration = Duration::from_secs(10);
/// How long the kernel may take to end a killed process.
const KILL_MAX: Duration = Duration::from_secs(10);
const POLL: Duration = Duration::from_millis(20);

/// What became of the processes that ran.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Stopped {
    /// Ended by themselves after SIGTERM.
    pub cleanly: Vec<String>,
    /// Did not end in time and were killed.
    pub killed: Vec<String>,
    /// Not even SIGKILL ended them (a process stuck in the kernel).
    pub stuck: Vec<String>,
}

/// Stops everything that runs in the folder. The caller holds the folder's lock.
///
/// # Errors
/// When the record of processes cannot be read or written.
pub async fn stop_all(folder: &Folder, plan: &ClusterFile) -> Result<Stopped, ProcessesError> {
    let mut record = Processes::read(folder)?;
    let mut stopped = Stopped::default();
    let (front, nodes): (Vec<_>, Vec<_>) = plan.processes.iter().partition(|process| process.node.is_none());
    let [front, nodes] = [front, nodes].map(|group| {
        let running = group.iter();
        let running = running.filter_map(|process| record.running(&process.name).cloned());
        running.collect::<Vec<_>>()
    });
    let longest = |group: &[StartedProcess]| {
        let each = group.iter().map(|process| patience(folder, &process.name));
        each.max().unwrap_or_default()
    };
    let (of_front, of_nodes) = (longest(&front), longest(&nodes));
    stop_group(front, of_front, &mut stopped).await;
    end_requests(&record, plan, of_nodes).await;
    stop_group(nodes, of_nodes, &mut stopped).await;
    for name in stopped.cleanly.iter().chain(&stopped.killed) {
        record.forget(name);
    }
    record.write(folder)?;
    Ok(stopped)
}

/// How long a process may take after SIGTERM: a little more than it gives itself.
fn patience(folder: &Folder, name: &str) -> Duration {
    // A configuration that cannot be read any more holds up no stop.
    let config = load(&folder.process_config(name), std::env::vars()).ok();
    let requests = config.map_or(DRAIN_MAX, |loaded| loaded.config.longest_stop_wait());
    requests.saturating_add(ENDING_MAX)
}

/// Has the nodes that serve clients end these requests while their storage goes on; returns when all have, or the time is up.
async fn end_requests(record: &Processes, plan: &ClusterFile, patience: Duration) {
    let serving = plan.nodes().filter(|process| process.serves(Api::S3));
    let serving = serving.filter_map(|process| Some((record.running(&process.name)?, process.admin)));
    // A process that is starting, or of release 0.1, would be killed by the signal.
    let mut serving: Vec<_> = serving.filter(|(process, _)| process.catches(Signal::USR1)).collect();
    for (process, _) in &serving {
        let _ = process.signal(Signal::USR1);
    }
    let begun = Instant::now();
    while !serving.is_empty() && begun.elapsed() < patience {
        tokio::time::sleep(POLL).await;
        // The admin API ends after the last request.
        serving.retain(|(process, admin)| process.runs() && TcpStream::connect(admin).is_ok());
    }
}

async fn stop_group(group: Vec<StartedProcess>, patience: Duration, stopped: &mut Stopped) {
    for process in &group {
        let _ = process.signal(Signal::TERM);
    }
    let late = wait_ended(group.clone(), patience).await;
    for process in &late {
        let _ = process.signal(Signal::KILL);
    }
    let stuck = wait_ended(late.clone(), KILL_MAX).await;
    for process in group {
        let list = if stuck.contains(&process) {
            &mut stopped.stuck
        } else if late.contains(&process) {
            &mut stopped.killed
        } else {
            &mut stopped.cleanly
        };
        list.push(process.name);
    }
}

/// Waits until none runs or the time is up; returns those that still run.
async fn wait_ended(mut group: Vec<StartedProcess>, longest: Duration) -> Vec<StartedProcess> {
    let begun = Instant::now();
    loop {
        group.retain(StartedProcess::runs);
        if group.is_empty() || begun.elapsed() > longest {
            return group;
        }
        tokio::time::sleep(POLL).await;
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader};

    use clock::SystemRng;

    use super::*;
    use crate::up::create::create_for_test;
    use crate::up::plan::{FromBase, Layout, Shape, plan};
    use crate::up::ports::FreePorts;

    #[tokio::test]
    async fn running_processes_are_stopped_and_forgotten() {
        let dir = tempfile::tempdir().expect("a temporary folder");
        let folder = Folder::at(dir.path()).expect("absolute");
        std::fs::create_dir(dir.path().join("run")).expect("created");
        let layout = Layout {
            nodes: 1,
            devices_per_node: 1,
            shape: Shape::Separate,
            tls: false,
            region: "r".into(),
        };
        let plan = plan("id".into(), &layout, &mut FromBase(9000)).expect("ports");
        let mut child = std::process::Command::new("sleep")
            .arg("600")
            .spawn()
            .expect("sleep exists");
        let mut record = Processes::default();
        record.note(StartedProcess::of("proxy", i32::try_from(child.id()).expect("id")).expect("runs"));
        record.write(&folder).expect("written");

        let stopped = stop_all(&folder, &plan).await.expect("stopped");
        assert_eq!(
            stopped,
            Stopped {
                cleanly: vec!["proxy".into()],
                ..Stopped::default()
            }
        );
        child.wait().expect("collected");
        assert!(Processes::read(&folder).expect("read").running("proxy").is_none());
    }

    #[tokio::test]
    async fn nodes_end_their_clients_requests_before_their_disks() {
        const REQUESTS: &str = "trap 'echo requests' USR1; ";
        for (shape, requests, expected) in [
            (Shape::Peers, REQUESTS, &["requests", "disks"][..]),
            (Shape::AllRoles, REQUESTS, &["requests", "disks"]),
            // Of release 0.1.
            (Shape::AllRoles, "", &["disks"]),
            (Shape::Separate, REQUESTS, &["disks"]),
        ] {
            assert_eq!(said_at_the_end(shape, requests).await, expected, "{shape:?}");
        }
    }

    /// What a node says while it is stopped.
    async fn said_at_the_end(shape: Shape, requests: &str) -> Vec<String> {
        let dir = tempfile::tempdir().expect("a temporary folder");
        let folder = Folder::at(dir.path()).expect("absolute");
        std::fs::create_dir(dir.path().join("run")).expect("created");
        let layout = Layout {
            nodes: 1,
            devices_per_node: 1,
            shape,
            tls: false,
            region: "r".into(),
        };
        let plan = plan("id".into(), &layout, &mut FreePorts::new(&SystemRng)).expect("ports");
        let mut child = std::process::Command::new("sh")
            .arg("-c")
            .arg(format!(
                "{requests}trap 'echo disks; exit' TERM; echo runs; while :; do sleep 0.01; done"
            ))
            .stdout(std::process::Stdio::piped())
            .spawn()
            .expect("a shell");
        let mut said = BufReader::new(child.stdout.take().expect("piped")).lines();
        assert_eq!(said.next().expect("a line").expect("text"), "runs");
        let mut record = Processes::default();
        record.note(StartedProcess::of("node-1", i32::try_from(child.id()).expect("id")).expect("runs"));
        record.write(&folder).expect("written");

        let stopped = stop_all(&folder, &plan).await.expect("stopped");
        assert_eq!(stopped.cleanly, ["node-1"]);
        let rest = said.map(|line| line.expect("text")).collect();
        child.wait().expect("collected");
        rest
    }

    #[test]
    fn the_packaged_unit_waits_no_less_than_halo_down() {
        let unit = include_str!("../../../../packaging/halo.service");
        let patience = unit.lines().find_map(|line| line.strip_prefix("TimeoutStopSec="));
        let patience: u64 = patience.expect("it is set").parse().expect("seconds");
        assert!(Duration::from_secs(patience) >= DRAIN_MAX + ENDING_MAX);
    }

    #[test]
    fn requests_get_the_time_that_their_setting_says() {
        let dir = tempfile::tempdir().expect("a temporary folder");
        let folder = Folder::at(&dir.path().join("data")).expect("absolute");
        let layout = Layout {
            nodes: 1,
            devices_per_node: 1,
            shape: Shape::AllRoles,
            tls: false,
            region: "r".into(),
        };
        let plan = plan("0f".repeat(16), &layout, &mut FromBase(9000)).expect("ports");
        create_for_test(&folder, &plan);
        let process = plan.processes.iter().find(|process| process.serves(Api::IMAGE));
        let process = &process.expect("images are served").name;
        assert_eq!(patience(&folder, process), DRAIN_MAX + ENDING_MAX);
        let file = folder.process_config(process);
        let text = std::fs::read_to_string(&file).expect("written");
        let longer = text.replace("stop_wait_s = 15", "stop_wait_s = 600");
        assert_ne!(text, longer);
        std::fs::write(&file, longer).expect("written");
        assert_eq!(patience(&folder, process), Duration::from_secs(600) + ENDING_MAX);
        std::fs::write(&file, format!("{text}[http]\nstop_wait_s = 90\n")).expect("written");
        assert_eq!(patience(&folder, process), Duration::from_secs(90) + ENDING_MAX);
        std::fs::write(&file, "[").expect("written");
        assert_eq!(patience(&folder, process), DRAIN_MAX + ENDING_MAX);
    }
}
