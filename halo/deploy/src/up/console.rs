//! The web console of `halo up`: its address, and its section in the configuration of each process that serves S3.
//!
//! The address is saved in `node.toml` only, because earlier releases drop unknown keys when they rewrite `cluster.json`.
//! The console never keeps a cluster from starting: if its port is taken, it moves to a free one.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use clock::SystemRng;
use halo_cli::secret::write_private;
use halo_cli::terminal::{self, pasted};
use halo_config::load::load;
use halo_config::{Api, Role};
use toml_edit::{Array, DocumentMut, Item, value};

use super::address::reachable;
use super::cluster::Cluster;
use super::folder::Folder;
use super::plan::{ClusterFile, PlannedProcess, PortSource};
use super::ports::FreePorts;
use super::processes::Processes;
use super::settings_file;
use super::start::{POLL, RELEASE_MAX};
use crate::cluster::hosts::with_port;

/// The distance from the S3 port. It is no round number, so that a second cluster's `--port-base` is unlikely to need it.
pub const ABOVE_S3: u16 = 777;
const CONNECT_MAX: Duration = Duration::from_secs(2);

fn setting<'a>(config: &'a DocumentMut, key: &str) -> Option<&'a Item> {
    config.get("console")?.get(key)
}

fn allows_http(config: &DocumentMut) -> bool {
    setting(config, "allow_http").and_then(Item::as_bool) == Some(true)
}

fn saved_addresses(config: &DocumentMut) -> Option<Vec<SocketAddr>> {
    let list = setting(config, "listen")?.as_array()?;
    list.iter().map(|entry| entry.as_str()?.parse().ok()).collect()
}

/// The processes that serve S3, with their configurations. A process reports an unreadable file itself.
fn proxies<'a>(folder: &Folder, plan: &'a ClusterFile) -> Vec<(&'a PlannedProcess, DocumentMut)> {
    let proxies = plan.processes.iter().filter(|process| process.serves(Api::S3));
    proxies
        .filter_map(|process| {
            Some((
                process,
                settings_file::read(&folder.process_config(&process.name)).ok()?,
            ))
        })
        .collect()
}

/// Refuses a change of `--console-allow-http` that running processes would not follow.
pub(super) fn check_change(folder: &Folder, plan: &ClusterFile, allow_http: Option<bool>) -> anyhow::Result<()> {
    let record = Processes::read(folder)?;
    for (process, config) in proxies(folder, plan) {
        ensure!(
            allow_http != Some(!allows_http(&config)) || record.running(&process.name).is_none(),
            "--console-allow-http cannot change while the cluster runs; stop it first with: halo down --data {}",
            pasted(folder.path())
        );
    }
    Ok(())
}

/// Gives the kernel time to close the console's socket of a killed process, so that the console keeps its port.
pub(super) async fn wait_for_ports(cluster: &Cluster) -> anyhow::Result<()> {
    let record = Processes::read(&cluster.folder)?;
    let mut is_held = BTreeMap::<SocketAddr, bool>::new();
    for (process, config) in proxies(&cluster.folder, &cluster.plan) {
        for address in saved_addresses(&config).unwrap_or_default() {
            *is_held.entry(address).or_default() |= record.running(&process.name).is_some();
        }
    }
    let begun = Instant::now();
    while begun.elapsed() < RELEASE_MAX && is_held.iter().any(|(address, held)| !held && is_taken(*address)) {
        tokio::time::sleep(POLL).await;
    }
    Ok(())
}

fn is_taken(address: SocketAddr) -> bool {
    TcpListener::bind(address).is_err_and(|error| error.kind() == ErrorKind::AddrInUse)
}

/// Completes `[console]` for the processes that are about to start, and keeps the user's edits.
pub(super) fn configure(cluster: &Cluster, allow_http: Option<bool>) -> anyhow::Result<()> {
    let Cluster { folder, plan } = cluster;
    let record = Processes::read(folder)?;
    let runs = |(process, _): &(&PlannedProcess, DocumentMut)| record.running(&process.name).is_some();
    let has_moved = !plan.former_hosts.is_empty() && record.all_running().next().is_none();
    let planned = plan.processes.iter().flat_map(PlannedProcess::addresses);
    let mut reserved: BTreeSet<u16> = planned.map(|(_, address)| address.port()).collect();
    let mut proxies = proxies(folder, plan);
    // Processes that share the S3 address share the console's too.
    for group in proxies.chunk_by_mut(|one, other| one.0.address(Api::S3) == other.0.address(Api::S3)) {
        let Some(s3) = group[0].0.address(Api::S3).filter(|_| !group.iter().all(runs)) else {
            continue;
        };
        let first = &group[0].1;
        let saved = group.iter().find_map(|(_, config)| saved_addresses(config));
        let is_held = saved.is_some() && group.iter().any(runs);
        let is_protected = |config: &DocumentMut| {
            allow_http.unwrap_or(allows_http(config))
                || config.get("proxy").and_then(|proxy| proxy.get("tls")).is_some()
        };
        let ip = listen_ip(s3.ip(), group.iter().all(|(_, config)| is_protected(config)));
        let usual = SocketAddr::new(ip, s3.port().saturating_add(ABOVE_S3));
        let mut listen = saved.clone().unwrap_or_else(|| vec![usual]);
        if let Some(address) = listen.first_mut().filter(|_| !is_held) {
            if has_moved || allow_http == Some(!allows_http(first)) {
                address.set_ip(ip);
            }
            let port = free_port(*address, &reserved).context("no free port was found")?;
            if saved.is_some() && port != address.port() {
                terminal::note(format!(
                    "port {} is taken, so the console moves to port {port}",
                    address.port()
                ));
            }
            address.set_port(port);
            reserved.insert(port);
        }
        for (process, config) in group {
            let before = config.to_string();
            let follows = setting(config, "listen").is_none() || saved_addresses(config) == saved;
            let is_new = follows && saved_addresses(config).as_ref() != Some(&listen);
            let section = config.entry("console").or_insert(toml_edit::table());
            ensure!(
                section.is_table_like(),
                "console must be a section in {}/node.toml",
                process.name
            );
            if is_new {
                section["listen"] = value(listen.iter().map(ToString::to_string).collect::<Array>());
            }
            if let Some(allowed) = allow_http {
                section["allow_http"] = value(allowed);
            }
            if !process.serves(Api::IMAGE) {
                add_services(section, &plan.local(), has_moved);
            }
            set_ec2_url(section, plan);
            if config.to_string() != before {
                write_private(&folder.process_config(&process.name), config.to_string().as_bytes())?;
            }
        }
    }
    Ok(())
}

fn listen_ip(s3: IpAddr, may_be_public: bool) -> IpAddr {
    if may_be_public || s3.is_loopback() {
        s3
    } else {
        Ipv4Addr::LOCALHOST.into()
    }
}

/// The wanted port, or another if that is taken. `reserved` has the ports of stopped processes, which only look free.
fn free_port(wanted: SocketAddr, reserved: &BTreeSet<u16>) -> Option<u16> {
    let mut source = FreePorts::new(&SystemRng);
    let others = (0..=reserved.len()).filter_map(|_| source.port(wanted.port(), 0));
    let first = (!is_taken(wanted)).then_some(wanted.port());
    first.into_iter().chain(others).find(|port| !reserved.contains(port))
}

/// Points the console to the process that serves images and VMs.
fn add_services(section: &mut Item, plan: &ClusterFile, has_moved: bool) {
    for api in Api::all().filter(|api| api.in_console && api.role != Role::Identity) {
        let (key, urls) = (&format!("{}_urls", api.key), plan.endpoints(api));
        if !urls.is_empty() && (has_moved || section.get(key).is_none()) {
            section[key] = value(Array::from_iter(urls));
        }
    }
    if plan.tls && section.get("ca_file").is_none() {
        section["ca_file"] = value("../tls/certificate.pem");
    }
}

/// The URL follows a change of address, unless the user has set another.
fn set_ec2_url(section: &mut Item, plan: &ClusterFile) {
    let former: Vec<String> = plan
        .at_former_hosts()
        .flat_map(|plan| plan.endpoints(Api::EC2))
        .collect();
    let saved = section.get("ec2_url").and_then(Item::as_str);
    if saved.is_none_or(|saved| former.iter().any(|url| url == saved))
        && let Some(url) = plan.endpoints(Api::EC2).first()
    {
        section["ec2_url"] = value(url);
    }
}

/// Where a running cluster serves the console.
#[derive(Default)]
pub(super) struct Served {
    pub(super) urls: Vec<String>,
    /// Whether other computers reach S3 but, for lack of TLS, not the console.
    pub(super) is_kept_on_loopback: bool,
}

impl Served {
    pub(super) fn find(cluster: &Cluster) -> Self {
        let Cluster { folder, plan } = cluster;
        let mut served = Self::default();
        for process in &plan.processes {
            let Ok(loaded) = load(&folder.process_config(&process.name), std::env::vars()) else {
                continue;
            };
            let Some(section) = loaded.config.served_console() else {
                continue;
            };
            let (ip, port) = (section.listen[0].ip(), section.listen[0].port());
            // A process of an earlier release ignores the section.
            if TcpStream::connect_timeout(&(reachable(ip), port).into(), CONNECT_MAX).is_err() {
                continue;
            }
            let has_tls = loaded.config.certificate(Role::Proxy).is_some();
            let is_local = ip.is_loopback() && !plan.listen_ip().is_loopback();
            served.is_kept_on_loopback |= is_local && !has_tls && !section.allow_http && section.public_url.is_none();
            let host = if is_local { ip.to_string() } else { plan.host_for(ip) };
            let scheme = if has_tls { "https" } else { "http" };
            let own = format!("{scheme}://{}", with_port(&host, port));
            served.urls.push(section.public_url.clone().unwrap_or(own));
        }
        served.urls.dedup();
        served
    }
}

#[cfg(test)]
mod tests {
    use halo_config::ConsoleSection;

    use super::*;
    use crate::up::create::{create_for_test, write_config};
    use crate::up::plan::{Layout, Shape, plan};

    fn created(shape: Shape, tls: bool, ip: Ipv4Addr) -> (tempfile::TempDir, Cluster) {
        let dir = tempfile::tempdir().unwrap();
        let folder = Folder::at(dir.path()).unwrap();
        let layout = Layout {
            nodes: 3,
            devices_per_node: 1,
            shape,
            tls,
            region: "r".into(),
        };
        let mut plan = plan("0f".repeat(16), &layout, &mut FreePorts::new(&SystemRng)).unwrap();
        for s3 in plan
            .processes
            .iter_mut()
            .filter_map(|process| process.apis.0.get_mut("s3"))
        {
            s3.set_ip(ip.into());
        }
        create_for_test(&folder, &plan);
        (dir, Cluster { folder, plan })
    }

    fn configured(cluster: &Cluster, allow_http: Option<bool>) -> Vec<ConsoleSection> {
        configure(cluster, allow_http).unwrap();
        let section = |process: &PlannedProcess| {
            let loaded = load(&cluster.folder.process_config(&process.name), std::iter::empty()).unwrap();
            assert_eq!(loaded.unknown, Vec::<String>::new());
            loaded.config.console
        };
        cluster.plan.processes.iter().filter_map(section).collect()
    }

    #[test]
    fn every_shape_has_a_console_for_each_s3_address() {
        for shape in [Shape::Peers, Shape::AllRoles, Shape::Separate] {
            let (_dir, cluster) = created(shape, true, Ipv4Addr::LOCALHOST);
            let sections = configured(&cluster, None);
            let addresses: BTreeSet<_> = sections.iter().map(|section| section.listen[0]).collect();
            assert_eq!(addresses.len(), cluster.plan.endpoints(Api::S3).len());
            if shape != Shape::Peers {
                assert_eq!(sections[0].network_urls, cluster.plan.endpoints(Api::NETWORK));
                assert_eq!(sections[0].volume_urls, cluster.plan.endpoints(Api::VOLUME));
                assert!(sections[0].ca_file.as_ref().unwrap().exists());
            }
        }
    }

    #[test]
    fn the_ec2_url_follows_the_public_host_unless_the_user_set_it() {
        let (_dir, mut cluster) = created(Shape::Peers, false, Ipv4Addr::LOCALHOST);
        let (first, own) = (cluster.plan.endpoints(Api::EC2).remove(0), "https://lb:8788");
        assert_eq!(configured(&cluster, None)[0].options.ec2_url.as_ref(), Some(&first));
        let path = cluster.folder.process_config("node-1");
        std::fs::write(&path, std::fs::read_to_string(&path).unwrap().replace(&first, own)).unwrap();

        cluster.plan.former_hosts.push(cluster.plan.client_host());
        cluster.plan.public_host = Some("nas".into());
        let sections = configured(&cluster, None);
        assert_eq!(sections[0].options.ec2_url.as_deref(), Some(own));
        assert_eq!(sections[1].options.ec2_url, Some(first.replace("127.0.0.1", "nas")));
    }

    #[test]
    fn the_console_leaves_loopback_only_with_tls_or_the_saved_flag() {
        let is_public = |cluster: &Cluster, flag| !configured(cluster, flag)[2].listen[0].ip().is_loopback();
        let ip = Ipv4Addr::new(192, 0, 2, 1);
        assert!(is_public(&created(Shape::Peers, true, ip).1, None));
        let (_dir, plain) = created(Shape::Peers, false, ip);
        let starts = [None, Some(true), None, Some(false)].map(|flag| is_public(&plain, flag));
        assert_eq!(starts, [false, true, true, false]);
    }

    #[test]
    fn all_peers_leave_a_taken_console_port_together() {
        let (_dir, cluster) = created(Shape::Peers, false, Ipv4Addr::LOCALHOST);
        let taken = configured(&cluster, None)[0].listen[0];
        let _other_program = TcpListener::bind(taken).unwrap();
        // A node that release 0.2 added has no section.
        write_config(&cluster.folder, &cluster.plan, &cluster.plan.processes[2]).unwrap();
        let sections = configured(&cluster, None);
        assert_ne!(sections[0].listen, [taken]);
        assert!((1..3).all(|peer| sections[peer].listen == sections[0].listen));
    }

    #[test]
    fn a_console_that_was_turned_off_stays_off() {
        let (_dir, cluster) = created(Shape::Separate, false, Ipv4Addr::LOCALHOST);
        let path = cluster.folder.process_config("proxy");
        std::fs::write(
            &path,
            std::fs::read_to_string(&path).unwrap() + "[console]\nlisten = []",
        )
        .unwrap();
        assert_eq!(configured(&cluster, Some(true))[0].listen, []);
    }
}
