//! The external network `public` of `halo up --compute`: an address range that this computer does not use, with the agent as
//! its gateway.
//!
//! The subnet's record is authoritative for the range. Every start updates `agent.toml` from it, which completes an interrupted
//! start.

use std::net::Ipv4Addr;

use anyhow::{Context, bail, ensure};
use compute_protocol::Cidr;
use halo_cli::admin_client::{AdminClient, AdminError};
use halo_cli::admin_documents::{NewPublicNetwork, PublicSubnet};
use halo_cli::terminal::pasted;
use http::StatusCode;
use serde::Deserialize;
use toml_edit::{DocumentMut, InlineTable, value};

use super::cluster::Cluster;
use super::host::{find, patiently, program_folders};

const PHYSICAL_NETWORK: &str = "local";
/// The first two bytes of the ranges to try. The last is for computers whose VPN takes all private addresses.
const BLOCKS: [[u8; 2]; 4] = [[172, 24], [10, 224], [192, 168], [198, 18]];
/// Shorter prefixes stand for the default route, as the `0.0.0.0/1` of a VPN does.
const PREFIX_MIN: u8 = 8;
const MANUAL: &str = "docs/troubleshooting.md#the-range-of-public";

/// A route, as `ip -json` prints it.
#[derive(Deserialize)]
struct Route {
    dst: String,
    #[serde(default)]
    dev: String,
}

impl Route {
    fn overlaps(&self, range: Cidr) -> bool {
        let destination = self.dst.parse().or_else(|_| format!("{}/32", self.dst).parse::<Cidr>());
        destination.is_ok_and(|destination| destination.prefix() >= PREFIX_MIN && destination.overlaps(range))
    }
}

/// Creates the network unless it exists, and maps it in the agent's settings. VMs run even if this fails.
pub(super) async fn ensure(cluster: &Cluster, client: &AdminClient, agent: &mut DocumentMut) -> anyhow::Result<()> {
    let mapping = agent.get("physical_networks").and_then(|all| all.get(PHYSICAL_NETWORK));
    if mapping.is_some_and(|mapping| mapping.get("gateway").is_none()) {
        // The user has connected it to a real network.
        return Ok(());
    }
    let own = datapath::gateway_bridge(&cluster.plan.id, PHYSICAL_NETWORK);
    let mut routes = routes().await.context("cannot read this computer's routes")?;
    routes.retain(|route| route.dev != own);
    let wanted = NewPublicNetwork {
        project: cluster.credentials()?.project,
        physical_network: PHYSICAL_NETWORK.to_owned(),
        cidr: free_range(&routes).map(|range| range.to_string()),
    };
    let subnet: PublicSubnet = match patiently(|| client.post("/v1/compute/public-network", &wanted)).await {
        Err(AdminError::Refused { status, message })
            if status == StatusCode::NOT_IMPLEMENTED || message == "no such path" =>
        {
            bail!(
                "the upgrade from release 0.2 is not finished. Once all processes have been restarted, this finishes it and ends \
                 the way back: halo admin upgrade finish --data {0} && halo up --detach --data {0}",
                pasted(cluster.folder.path())
            )
        }
        response => response.context("cannot create the network public")?,
    };
    let (Some(range), Some(gateway)) = (subnet.cidr, subnet.gateway_ip) else {
        ensure!(
            wanted.cidr.is_some(),
            "this computer's routes leave no range for the network public; see {MANUAL}"
        );
        return Ok(());
    };
    let range: Cidr = range.parse()?;
    if let Some(Route { dst, dev }) = routes.iter().find(|route| route.overlaps(range)) {
        // The bridge would take these addresses away from this computer.
        let mappings = agent.as_table_mut().get_mut("physical_networks");
        mappings.and_then(|all| all.as_table_like_mut()?.remove(PHYSICAL_NETWORK));
        bail!("the network public ({range}) overlaps this computer's route to {dst} on {dev}; see {MANUAL}");
    }
    map(agent, &format!("{gateway}/{}", range.prefix()))
}

fn map(agent: &mut DocumentMut, gateway: &str) -> anyhow::Result<()> {
    let mappings = agent.entry("physical_networks").or_insert_with(toml_edit::table);
    let mappings = mappings
        .as_table_like_mut()
        .context("physical_networks in agent.toml must be a table")?;
    let current = mappings
        .get(PHYSICAL_NETWORK)
        .and_then(|mapping| mapping.get("gateway")?.as_str());
    if current != Some(gateway) {
        mappings.insert(PHYSICAL_NETWORK, value(InlineTable::from_iter([("gateway", gateway)])));
    }
    Ok(())
}

async fn routes() -> anyhow::Result<Vec<Route>> {
    let mut ip = tokio::process::Command::new(find("ip", &program_folders()).context("ip is missing")?);
    let output = ip
        .args(["-4", "-json", "route", "show", "table", "all"])
        .output()
        .await?;
    ensure!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr).trim()
    );
    Ok(serde_json::from_slice(&output.stdout)?)
}

fn free_range(routes: &[Route]) -> Option<Cidr> {
    let starts = BLOCKS
        .into_iter()
        .flat_map(|[a, b]| (4..=255).map(move |c| Ipv4Addr::new(a, b, c, 0)));
    let mut ranges = starts.filter_map(|start| Cidr::around(start, 24));
    ranges.find(|range| !routes.iter().any(|route| route.overlaps(*range)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_range_avoids_every_route_but_the_default() {
        for (destinations, wanted) in [
            ("default 0.0.0.0/1 128.0.0.0/1", Some("172.24.4.0/24")),
            ("172.24.4.77 172.24.5.128/25", Some("172.24.6.0/24")),
            ("172.16.0.0/12 10.0.0.0/8", Some("192.168.4.0/24")),
            ("172.16.0.0/12 10.0.0.0/8 192.168.0.0/16 198.18.0.0/15", None),
        ] {
            let route = |dst: &str| Route {
                dst: dst.into(),
                dev: String::new(),
            };
            let routes: Vec<_> = destinations.split(' ').map(route).collect();
            assert_eq!(free_range(&routes).map(|range| range.to_string()).as_deref(), wanted);
        }
    }

    #[test]
    fn the_users_mappings_and_comments_stay() {
        let text = "[physical_networks]\nlan = { bridge = 'br0' }\nlocal = { gateway = '172.24.4.1/24' } # mine\n";
        let mut agent: DocumentMut = text.parse().unwrap();
        map(&mut agent, "172.24.4.1/24").unwrap();
        assert_eq!(agent.to_string(), text);
        map(&mut agent, "172.24.5.1/24").unwrap();
        assert!(
            agent
                .to_string()
                .ends_with("'br0' }\nlocal = { gateway = \"172.24.5.1/24\" }\n")
        );
    }
}
