//! Options and builder files for ring changes made from the command line.
//!
//! The builder file is the one in the cluster's folder, or `--builder FILE`. It is rewritten after a change, so that
//! `halo ring FILE` continues from the new state. The server receives only its contents, never its name.

use std::path::{Path, PathBuf};

use anyhow::Context;
use async_trait::async_trait;
use clap::Args;
use halo_cli::admin_client::AdminClient;
use halo_cli::secret::write_private;
use halo_deploy::up::cluster::Cluster;
use http_client::sigv4::{Slash, encode};
use ring::Builder;

use crate::api::nodes::{LiveRingFile, Nodes};
use crate::api::policies::{Policies, PolicyLine};
use crate::api::ring_model::{NewRing, RingApplied};
use crate::ring_change::RingSource;
use crate::ring_change::model::ChangeOptions;

/// How rings are made and applied.
#[derive(Args, Debug, Default)]
pub(super) struct How {
    /// Change only this storage policy's ring. By default, `add` changes the default policy's ring, and other commands
    /// change every ring that contains the device.
    #[arg(long, value_name = "NAME")]
    policy: Option<String>,
    /// Builder file. Defaults to the one in the cluster's folder.
    #[arg(long, value_name = "FILE")]
    builder: Option<PathBuf>,
    /// Do not move partitions that moved within this many hours. Defaults to the builder's setting.
    #[arg(long)]
    min_part_hours: Option<u32>,
    /// Allow copies to be spread over fewer failure domains than now.
    #[arg(long)]
    accept_fewer_domains: bool,
    /// Validate the change and report how much would move, without applying it.
    #[arg(long)]
    dry_run: bool,
}

impl How {
    pub(super) fn dry_run(&self) -> bool {
        self.dry_run
    }

    pub(super) fn source<'a>(&'a self, client: &'a AdminClient, data: Option<&'a Path>) -> RemoteRings<'a> {
        RemoteRings {
            client,
            data,
            builder: self.builder.as_deref(),
            options: ChangeOptions {
                policy: self.policy.clone(),
                min_part_hours: self.min_part_hours,
                accept_fewer_domains: self.accept_fewer_domains,
                dry_run: self.dry_run,
                single_ring: self.builder.is_some(),
                ..ChangeOptions::default()
            },
        }
    }
}

/// Rings through the admin API, with builders in local files.
pub(super) struct RemoteRings<'a> {
    pub(super) client: &'a AdminClient,
    data: Option<&'a Path>,
    builder: Option<&'a Path>,
    pub(super) options: ChangeOptions,
}

impl RemoteRings<'_> {
    pub(super) fn builder_file(&self, policy: u16) -> anyhow::Result<Option<PathBuf>> {
        Ok(match (self.builder, self.data) {
            (Some(file), _) => Some(file.to_owned()),
            (None, Some(data)) => Some(Cluster::find(data)?.folder.builder_of_policy(policy)),
            (None, None) => None,
        })
    }
}

#[async_trait]
impl RingSource for RemoteRings<'_> {
    fn options(&self) -> &ChangeOptions {
        &self.options
    }

    async fn policies(&self) -> anyhow::Result<Vec<PolicyLine>> {
        policies(self.client).await
    }

    async fn nodes(&self) -> anyhow::Result<Nodes> {
        Ok(self.client.get("/v1/nodes").await?)
    }

    async fn live(&self, policy: &PolicyLine) -> anyhow::Result<LiveRingFile> {
        Ok(self.client.get(&policy_path("/v1/ring/file", policy)).await?)
    }

    async fn apply(&self, policy: &PolicyLine, ring: NewRing) -> anyhow::Result<RingApplied> {
        Ok(self.client.post(&policy_path("/v1/ring/apply", policy), &ring).await?)
    }

    fn builder(&self, policy: u16) -> anyhow::Result<Option<Builder>> {
        let Some(file) = self.builder_file(policy)?.filter(|file| file.exists()) else {
            return Ok(None);
        };
        let bytes = std::fs::read(&file).with_context(|| format!("cannot read {}", file.display()))?;
        Ok(Some(
            Builder::from_bytes(&bytes).with_context(|| file.display().to_string())?,
        ))
    }

    fn keep(&self, policy: u16, builder: &Builder) -> anyhow::Result<()> {
        if let Some(file) = self.builder_file(policy)? {
            write_private(&file, &builder.to_bytes())?;
            write_private(&file.with_extension("ring"), &builder.ring()?.to_bytes())?;
        }
        Ok(())
    }

    fn ring_file(&self, policy: &PolicyLine) -> Option<PathBuf> {
        Some(self.builder_file(policy.id).ok()??.with_extension("ring"))
    }
}

pub(super) async fn policies(client: &AdminClient) -> anyhow::Result<Vec<PolicyLine>> {
    Ok(client.get::<Policies>("/v1/policies").await?.placed())
}

pub(super) fn policy_path(path: &str, policy: &PolicyLine) -> String {
    format!("{path}?policy={}", encode(&policy.name, Slash::Encoded))
}
