//! Where the client APIs of `halo up` listen, and the host name that clients use for them.
//!
//! The admin API and the traffic between nodes always stay on loopback, so a cluster does not depend on its computer's address.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use anyhow::{bail, ensure};
use clap::Args;
use halo_cli::secret::write_private;
use halo_cli::terminal::{self, pasted};
use halo_config::Api;
use toml_edit::{DocumentMut, Item};

use super::create::{write_certificate, write_json};
use super::folder::Folder;
use super::plan::{ClusterFile, PlannedProcess};
use super::ports::check_free;
use super::processes::Processes;
use super::{openstack_clients, settings_file};
use crate::cluster::hosts_check::check_host;

/// The options of `halo up` that set the address.
#[derive(Args, Debug)]
pub(super) struct AddressArgs {
    /// IP address on which S3, Swift and the OpenStack APIs listen, such as 0.0.0.0 for all. Defaults to 127.0.0.1 for a
    /// new cluster, and is saved in the folder. The admin API stays on 127.0.0.1.
    #[arg(long, env = "HALO_UP_LISTEN", value_name = "IP", value_parser = parse_listen)]
    listen: Option<IpAddr>,
    /// Host name or IP address that clients connect to, for the printed settings, the service catalog and the certificate.
    /// Saved in the folder.
    #[arg(long, env = "HALO_UP_PUBLIC_HOST", value_name = "HOST", value_parser = parse_host)]
    public_host: Option<String>,
}

fn without_brackets(text: &str) -> &str {
    let inner = text.strip_prefix('[').and_then(|text| text.strip_suffix(']'));
    inner.unwrap_or(text)
}

fn parse_listen(text: &str) -> Result<IpAddr, &'static str> {
    let ip = without_brackets(text).parse().ok();
    ip.filter(|ip: &IpAddr| !ip.is_multicast())
        .ok_or("give an IP address without a port, such as 0.0.0.0; --port-base sets the ports")
}

fn parse_host(text: &str) -> Result<String, String> {
    let host = without_brackets(text);
    check_host("the public host", host).map(|()| host.to_ascii_lowercase())
}

impl AddressArgs {
    /// The plan with these options applied.
    pub(super) fn apply(&self, mut plan: ClusterFile) -> ClusterFile {
        if let Some(ip) = self.listen.filter(|ip| *ip != plan.listen_ip()) {
            // Other hosts can join only over TLS, at an address that the processes can announce.
            let for_agents = if plan.tls && !ip.is_unspecified() {
                ip
            } else {
                Ipv4Addr::LOCALHOST.into()
            };
            for process in &mut plan.processes {
                process.apis.0.values_mut().for_each(|address| address.set_ip(ip));
                if let Some(address) = &mut process.agents {
                    address.set_ip(for_agents);
                }
            }
        }
        plan.public_host = self.public_host.clone().or(plan.public_host);
        plan
    }

    /// Refuses a change of an existing cluster that cannot be made now.
    pub(super) fn check_change(&self, folder: &Folder, old: &ClusterFile) -> anyhow::Result<()> {
        let new = self.apply(old.clone());
        if new.processes == old.processes && new.client_host() == old.client_host() {
            return Ok(());
        }
        ensure!(
            Processes::read(folder)?.all_running().next().is_none(),
            "the address of a running cluster cannot change; stop it first with: halo down --data {}",
            pasted(folder.path())
        );
        let mut processes = new.processes.iter();
        Ok(processes.try_for_each(|process| check_free(process, true, &BTreeSet::new()))?)
    }

    /// Saves the options in an existing cluster's folder. [`update_files`] then carries them into the other files.
    pub(super) fn save(&self, folder: &Folder, old: ClusterFile) -> anyhow::Result<ClusterFile> {
        let mut new = self.apply(old.clone());
        if new == old {
            return Ok(old);
        }
        let has_moved = new.processes != old.processes || new.client_host() != old.client_host();
        if has_moved && !new.former_hosts.contains(&old.client_host()) {
            new.former_hosts.push(old.client_host());
        }
        write_json(&folder.cluster_file(), &new)?;
        Ok(new)
    }
}

/// The address at which this computer reaches a listener.
pub(super) fn reachable(listen: IpAddr) -> IpAddr {
    match listen {
        IpAddr::V4(Ipv4Addr::UNSPECIFIED) => Ipv4Addr::LOCALHOST.into(),
        IpAddr::V6(Ipv6Addr::UNSPECIFIED) => Ipv6Addr::LOCALHOST.into(),
        other => other,
    }
}

/// The warnings for a cluster that other computers can reach.
pub(super) fn warnings(plan: &ClusterFile) -> Vec<String> {
    let ip = plan.listen_ip();
    let unencrypted = (!ip.is_loopback() && !plan.tls).then(|| {
        format!(
            "warning: Halo listens on {ip} without TLS, so passwords, tokens and data cross the network unencrypted; \
             create the cluster with --tls, or put a reverse proxy with TLS in front of it"
        )
    });
    let unnamed = (ip.is_unspecified() && plan.public_host.is_none()).then(|| {
        let host = plan.client_host();
        format!("the service catalog names {host}; for OpenStack clients on other computers, set --public-host")
    });
    unencrypted.into_iter().chain(unnamed).collect()
}

/// Writes a changed address into the configurations, the clients' files and the certificate, and keeps the user's other edits.
/// Every start repeats this until [`finish_change`], so an interrupted change completes.
pub(super) fn update_files(folder: &Folder, plan: &ClusterFile) -> anyhow::Result<()> {
    if plan.former_hosts.is_empty() || Processes::read(folder)?.all_running().next().is_some() {
        return Ok(());
    }
    for process in &plan.processes {
        update_config(folder, plan, process)?;
    }
    let url = openstack_clients::auth_url(plan).unwrap_or_default();
    for path in [folder.clouds_file(), folder.openrc_file()] {
        if let Ok(text) = std::fs::read_to_string(&path) {
            let former = plan
                .at_former_hosts()
                .filter_map(|plan| openstack_clients::auth_url(&plan));
            let text = former.fold(text, |text, former| text.replace(&former, &url));
            write_private(&path, text.as_bytes())?;
        }
    }
    if plan.tls {
        // The first pair may be one that the user put there.
        for path in [folder.certificate(), folder.certificate_key()] {
            let kept = path.with_extension("old");
            if !kept.exists() {
                std::fs::hard_link(&path, &kept)?;
            }
        }
        write_certificate(folder, plan)?;
        let file = pasted(&folder.certificate());
        terminal::note(format!(
            "generated a certificate for the new address; give clients the new {file}"
        ));
    }
    Ok(())
}

fn update_config(folder: &Folder, plan: &ClusterFile, process: &PlannedProcess) -> anyhow::Result<()> {
    let path = folder.process_config(&process.name);
    let mut config: DocumentMut = settings_file::read(&path)?;
    // Each goes to the front of its list, where the shared address must end up.
    for (api, address) in process
        .agents
        .map(|own| (Api::COMPUTE, own))
        .into_iter()
        .chain(process.served())
    {
        let key = format!("{}.listen", api.section);
        let list = key.split('.').try_fold(config.as_item_mut(), Item::get_mut);
        let Some(list) = list.and_then(Item::as_array_mut) else {
            bail!("{} has no list {key}; set it to [\"{address}\"]", path.display());
        };
        let port = |text: &str| Some(text.parse::<SocketAddr>().ok()?.port());
        list.retain(|entry| entry.as_str().and_then(port) != Some(address.port()));
        list.insert(0, address.to_string());
    }
    if let (Some(_), Some(url)) = (
        process.address(Api::COMPUTE),
        plan.local().endpoints(Api::IMAGE).first(),
    ) {
        config["compute"]["image_url"] = toml_edit::value(url);
    }
    Ok(write_private(&path, config.to_string().as_bytes())?)
}

/// Records that the files and the service catalog have the current address.
pub(super) fn finish_change(folder: &Folder, plan: &mut ClusterFile) -> anyhow::Result<()> {
    if !std::mem::take(&mut plan.former_hosts).is_empty() {
        write_json(&folder.cluster_file(), plan)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::up::plan::{FromBase, Layout, Shape, plan};

    fn planned(listen: &str, public_host: Option<&str>, tls: bool) -> ClusterFile {
        let layout = Layout {
            nodes: 3,
            devices_per_node: 1,
            shape: Shape::Peers,
            tls,
            region: "r".into(),
        };
        let args = AddressArgs {
            listen: Some(parse_listen(listen).unwrap()),
            public_host: public_host.map(|host| parse_host(host).unwrap()),
        };
        args.apply(plan("id".into(), &layout, &mut FromBase(9000)).unwrap())
    }

    #[test]
    fn sec_1_only_the_client_apis_leave_loopback() {
        let plan = planned("0.0.0.0", None, false);
        let addresses = plan.processes.iter().flat_map(PlannedProcess::addresses);
        let public = addresses.filter(|(_, address)| !address.ip().is_loopback());
        let ports: BTreeSet<_> = public.map(|(_, address)| address.port()).collect();
        assert_eq!(ports, Api::all().map(|api| api.port).collect());
    }

    #[test]
    fn other_hosts_reach_each_process_over_tls() {
        assert_eq!(
            planned("192.0.2.1", None, true).agent_endpoints()[2],
            "https://192.0.2.1:9402"
        );
    }

    #[test]
    fn clients_get_the_public_host_and_this_computer_does_not_need_it() {
        for (listen, host, public, local) in [
            ("0.0.0.0", None, "127.0.0.1", "127.0.0.1"),
            ("0.0.0.0", Some("S3.example"), "s3.example", "127.0.0.1"),
            ("[::]", Some("2001:db8::1"), "[2001:db8::1]", "[::1]"),
            ("192.0.2.1", None, "192.0.2.1", "192.0.2.1"),
        ] {
            let plan = planned(listen, host, false);
            assert_eq!(plan.endpoints(Api::S3), [format!("http://{public}:9000")]);
            assert_eq!(plan.local().endpoints(Api::S3), [format!("http://{local}:9000")]);
            assert_eq!(plan.agent_endpoints()[0], "http://127.0.0.1:9400");
        }
    }

    #[test]
    fn plain_http_beyond_loopback_gets_a_warning() {
        let warns = |listen, tls| {
            warnings(&planned(listen, Some("s3"), tls))
                .concat()
                .contains("without TLS")
        };
        assert!(warns("0.0.0.0", false) && warns("192.0.2.1", false));
        assert!(!warns("0.0.0.0", true) && !warns("127.0.0.2", false));
    }
}
