//! A balancer's processes, which outlive the agent. A change starts a new one, which takes over the listening sockets; the old
//! ones finish their connections.
//!
//! ```text
//! /run/halo-balancers/ID/haproxy.cfg    the last configuration that was tried
//!                        loaded         that of the newest process
//!                        pid, earlier   the newest process, and the others, one on each line
//!                        admin          its socket
//!                        health         the members' health before the last change, in HAProxy's format
//!                        totals-1       JSON: the statistics of earlier processes, by listener
//!                        empty/         the processes' root
//! ```

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use compute_protocol::balancer::{Report, Statistics};
use rustix::process::{Pid, Signal, kill_process};
use socket2::{Domain, SockAddr, Socket, Type};
use uuid::Uuid;

use crate::namespace::{Namespace, word_after};
use crate::{Error, Result, files};

const FOLDERS: &str = "/run/halo-balancers";
/// Old processes that still have connections. The oldest ones beyond that are killed.
const EARLIER_MAX: usize = 32;
const EARLIER_KIB_MAX: u64 = 512 << 10;
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(3);
const RESPONSE_BYTES_MAX: usize = 4 << 20;

pub(crate) struct Haproxy {
    pub(super) folder: PathBuf,
    place: Namespace,
}

fn kill(process: &str) {
    if let Some(process) = process.parse().ok().and_then(Pid::from_raw) {
        kill_process(process, Signal::KILL).ok();
    }
}

fn resident_kib(process: &str) -> Option<u64> {
    word_after(&files::read(format!("/proc/{process}/status")).ok()?, "RssAnon:")?
        .parse()
        .ok()
}

impl Haproxy {
    pub(crate) fn of(id: Uuid) -> Self {
        Self {
            folder: Path::new(FOLDERS).join(id.to_string()),
            place: Namespace::Balancer(id),
        }
    }

    fn file(&self, name: &str) -> String {
        self.folder.join(name).display().to_string()
    }

    fn write(&self, name: &str, text: &str) -> Result {
        files::replace(&self.folder.join(name), text, 0o600)
    }

    /// Those in a file that still run.
    fn processes(&self, name: &str) -> Result<Vec<String>> {
        let runs = |id: &&str| {
            files::read(format!("/proc/{id}/cmdline")).is_ok_and(|words| words.contains(&self.file("haproxy.cfg")))
        };
        Ok(files::read(self.file(name))?
            .lines()
            .filter(runs)
            .map(String::from)
            .collect())
    }

    /// After an error, the previous process continues.
    pub(super) fn run(&self, configuration: &str) -> Result {
        let newest = self.processes("pid")?.pop();
        if newest.is_some() && files::read(self.file("loaded"))? == configuration {
            return Ok(());
        }
        files::make_folder(&self.folder.join("empty"))?;
        let mut earlier = self.processes("earlier")?;
        earlier.extend(newest.clone());
        earlier.dedup();
        while earlier.len() > EARLIER_MAX
            || (earlier.len() > 1 && earlier.iter().filter_map(|id| resident_kib(id)).sum::<u64>() > EARLIER_KIB_MAX)
        {
            kill(&earlier.remove(0));
        }
        self.write("earlier", &earlier.join("\n"))?;
        self.write("haproxy.cfg", configuration)?;
        self.write("loaded", "")?;
        let (health, before) = (self.request("show servers state"), self.report());
        self.write("health", health.as_deref().unwrap_or("1\n"))?;
        let [file, pid, admin] = ["haproxy.cfg", "pid", "admin"].map(|name| self.file(name));
        let mut arguments = vec!["-D", "-f", &file, "-p", &pid];
        match &newest {
            Some(newest) if health.is_ok() => arguments.extend(["-x", &admin, "-sf", newest]),
            Some(hung) => kill(hung),
            None => {}
        }
        self.place.run("haproxy", &arguments, "")?;
        // A host that runs out of memory should end this before a VM.
        for process in self.processes("pid")? {
            std::fs::write(format!("/proc/{process}/oom_score_adj"), "1000").ok();
        }
        if let Ok(Report { mut statistics, .. }) = before {
            statistics
                .values_mut()
                .for_each(|listener| listener.active_connections = 0);
            self.write("totals-1", &serde_json::json!(statistics).to_string())?;
        }
        self.write("loaded", configuration)
    }

    /// A process that does not respond gets one more request from the next [`Self::run`], which replaces it.
    pub(super) fn report(&self) -> Result<Report> {
        let table = self
            .request("show stat")
            .map_err(Error::io("read HAProxy's statistics"));
        let table = table.or_else(|error| self.write("loaded", "").and(Err(error)))?;
        let totals: BTreeMap<Uuid, Statistics> =
            serde_json::from_str(&files::read(self.file("totals-1"))?).unwrap_or_default();
        Ok(parse_report(&table, &totals))
    }

    /// Asks the newest process. The previous one shares the socket until it handles its signal, and is in the totals already.
    fn request(&self, command: &str) -> io::Result<String> {
        let (newest, begun) = (self.processes("pid").unwrap_or_default().pop(), Instant::now());
        while begun.elapsed() < RESPONSE_TIMEOUT {
            let both = self.exchange(&format!("show info;{command}"))?;
            let (info, response) = both.split_once("\n\n").ok_or(io::ErrorKind::InvalidData)?;
            if newest.is_none() || word_after(info, "Pid:") == newest.as_deref() {
                return Ok(response.to_owned());
            }
        }
        Err(io::ErrorKind::TimedOut.into())
    }

    fn exchange(&self, command: &str) -> io::Result<String> {
        let (socket, begun) = (Socket::new(Domain::UNIX, Type::STREAM, None)?, Instant::now());
        socket.set_write_timeout(Some(RESPONSE_TIMEOUT))?;
        socket.set_read_timeout(Some(RESPONSE_TIMEOUT))?;
        socket.connect(&SockAddr::unix(self.file("admin"))?)?;
        let (mut socket, mut response, mut part) = (UnixStream::from(socket), Vec::new(), [0; 16384]);
        socket.write_all(format!("{command}\n").as_bytes())?;
        while begun.elapsed() < RESPONSE_TIMEOUT && response.len() < RESPONSE_BYTES_MAX {
            match socket.read(&mut part)? {
                0 => return Ok(String::from_utf8_lossy(&response).into_owned()),
                length => response.extend(&part[..length]),
            }
        }
        Err(io::ErrorKind::TimedOut.into())
    }

    pub(crate) fn remove(&self) -> Result {
        [self.processes("pid")?, self.processes("earlier")?]
            .concat()
            .iter()
            .for_each(|process| kill(process));
        files::remove(&self.folder)
    }
}

/// Reads the response to `show stat`.
fn parse_report(table: &str, totals: &BTreeMap<Uuid, Statistics>) -> Report {
    let mut report = Report::default();
    for line in table.lines() {
        // The columns used are pxname, svname, scur, stot, bin, bout, ereq and status.
        let columns: Vec<_> = line.split(',').take(18).collect();
        let Some(listener) = columns[0].parse().ok().filter(|_| columns.len() == 18) else {
            continue;
        };
        if columns[1] == "FRONTEND" {
            let [
                active_connections,
                total_connections,
                bytes_in,
                bytes_out,
                request_errors,
            ] = [4, 7, 8, 9, 12].map(|at| columns[at].parse().unwrap_or(0));
            let own = Statistics {
                active_connections,
                total_connections,
                bytes_in,
                bytes_out,
                request_errors,
            };
            report
                .statistics
                .insert(listener, own.plus(totals.get(&listener).copied().unwrap_or_default()));
        } else if columns[17].starts_with("DOWN") {
            report.down.extend(
                columns[1]
                    .split_once('.')
                    .and_then(|(member, _)| member.parse::<Uuid>().ok()),
            );
        }
    }
    report
}

/// For the fuzzer: the statistics of two processes in a row.
pub(crate) fn fuzz(table: &str) -> [usize; 2] {
    let first = parse_report(table, &BTreeMap::new());
    for (listener, sum) in parse_report(table, &first.statistics).statistics {
        assert!(
            sum.bytes_in >= first.statistics[&listener].bytes_in,
            "totals never fall"
        );
    }
    [first.statistics.len(), first.down.len()]
}
