//! `halo admin policy`: storage policies.

use std::path::PathBuf;

use anyhow::Context;
use clap::Subcommand;
use halo_cli::admin_client::AdminClient;
use halo_cli::terminal;
use http_client::sigv4::{Slash, encode};

use super::Shown;
use crate::api::policies::{NewPolicy, Policies, PolicyLine};

/// What to do with policies.
#[derive(Subcommand, Debug)]
pub(super) enum PolicyAction {
    /// Create a storage policy with its own ring. The policy is immutable; change its ring with
    /// `halo ring apply --policy NAME`.
    Create {
        /// Name by which clients select the policy: letters, digits, dashes, underscores and dots.
        name: String,
        /// Number of full copies of each chunk. Defaults to 3.
        #[arg(long, conflicts_with_all = ["data_fragments", "parity"])]
        copies: Option<usize>,
        /// Use erasure coding instead of replication, with this many data fragments per chunk.
        #[arg(long, requires = "parity")]
        data_fragments: Option<usize>,
        /// Parity fragments per chunk, which is the number of devices that can be lost.
        #[arg(long, requires = "data_fragments")]
        parity: Option<usize>,
        /// Initial ring, as written by `halo ring FILE write_ring`. Defaults to the devices and weights of the default
        /// policy.
        #[arg(long)]
        ring: Option<PathBuf>,
        /// Accept a ring with so few failure domains that a single failure can lose data.
        #[arg(long)]
        accept_fewer_domains: bool,
        /// Store objects of up to 4 KiB on the disks too, and not in the metadata. They are slower, and the metadata stays small.
        #[arg(long)]
        no_inline: bool,
    },
    /// List all policies with their rings.
    List,
    /// Show one policy.
    Show {
        /// Policy name.
        name: String,
    },
}

pub(super) async fn run(client: &AdminClient, action: PolicyAction, shown: &Shown) -> anyhow::Result<()> {
    match action {
        PolicyAction::Create {
            name,
            copies,
            data_fragments: data,
            parity,
            ring,
            accept_fewer_domains,
            no_inline,
        } => {
            let ring = match ring {
                Some(file) => {
                    let bytes = std::fs::read(&file).with_context(|| format!("cannot read {}", file.display()))?;
                    Some(hex::encode(bytes))
                }
                None => None,
            };
            let wanted = NewPolicy {
                name,
                copies: copies.or(data.is_none().then_some(3)),
                data,
                parity,
                ring,
                accept_fewer_domains,
                no_inline,
            };
            let made: PolicyLine = client.post("/v1/policies", &wanted).await?;
            anyhow::ensure!(
                made.no_inline == no_inline,
                "this process runs an earlier release, and has created the policy without --no-inline: upgrade the cluster, then create another"
            );
            shown.show(&made, || {
                terminal::line(format!(
                    "policy {} ({}) keeps {} on {} device{}{}",
                    made.name,
                    made.id,
                    made.keeps,
                    made.devices.unwrap_or_default(),
                    if made.devices == Some(1) { "" } else { "s" },
                    if made.no_inline { ", also of small objects" } else { "" }
                ));
                if let Some(note) = &made.note {
                    terminal::line(format!("note: {note}"));
                }
                if let Some(warning) = &made.warning {
                    terminal::line(format!("warning: {warning}"));
                }
            })
        }
        PolicyAction::List => {
            let all: Policies = client.get("/v1/policies").await?;
            shown.show(&all, || table(&all.policies))
        }
        PolicyAction::Show { name } => {
            let path = format!("/v1/policies/{}", encode(&name, Slash::Encoded));
            let one: PolicyLine = client.get(&path).await?;
            shown.show(&one, || table(std::slice::from_ref(&one)))
        }
    }
}

fn table(policies: &[PolicyLine]) {
    let number = |value: Option<u64>| value.map_or("-".to_owned(), |value| value.to_string());
    let mut table = terminal::table(&["policy", "number", "keeps", "ring", "partitions", "devices", ""]);
    for policy in policies {
        let mut notes = Vec::new();
        if policy.default {
            notes.push("default");
        }
        if policy.no_inline {
            notes.push("small objects on disks");
        }
        if policy.moving {
            notes.push("moving");
        }
        if policy.note.is_some() {
            notes.push("no writes while a node is down");
        }
        table.add_row([
            policy.name.clone(),
            policy.id.to_string(),
            policy.keeps.clone(),
            number(policy.ring_version),
            number(policy.partitions.map(u64::from)),
            number(policy.devices.map(|devices| devices as u64)),
            notes.join(", "),
        ]);
    }
    terminal::line(table.to_string());
}
