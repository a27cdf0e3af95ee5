//! Converts each section of the configuration into the settings of the corresponding library. `halo_config::files` reads the
//! files that the configuration refers to.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use client::{ClientConfig, ClusterClient, RecordError};
use halo_config::directories::directories;
use halo_config::encryption::VaultSection;
use halo_config::files::{cluster_secret, devices, v1_users};
use halo_config::{
    ClusterSection, Config, MemoryBudget, ProxySection, Role, StorageSection, SwiftSection, container_sync, listening,
};
use http_server::AdmissionOptions;
use iam::Iam;
use iam_api::IamApi;
use identity::{Identity, IdentityOptions};
use ids::{ClusterId, NodeId, PolicyId};
use kms::Kms;
use node::NodeConfig;
use node::shard::VOTERS_MIN;
use proxy::rules::quota::{AccountQuotas, project_quotas};
use proxy::s3::{S3Edge, S3Options};
use proxy::swift::{SwiftEdge, SwiftOptions, V1Auth};
use ring::Ring;
use store::{Planes, Store, StoreOptions};
use wire::blob_http::Admission;
use wire::{AddressBook, Credentials, NodeAddress, Role as WireRole, TcpCaller, Tls as PeerTls};

use super::ClockAndRng;

/// How long one attempt to make the first ring known may take.
const RING_MAX: Duration = Duration::from_secs(5);
/// The pause between two attempts.
const RING_PAUSE: Duration = Duration::from_millis(200);

/// The settings of this machine's storage node.
///
/// # Errors
/// When a file cannot be read or an address has no meaning.
pub(super) fn node_config(
    config: &Config,
    section: &StorageSection,
    cluster: ClusterId,
    tls: Option<Arc<PeerTls>>,
    book: AddressBook,
) -> anyhow::Result<NodeConfig> {
    let shared = &config.cluster;
    let node = NodeId(section.node);
    let own = shared.nodes.iter().find(|other| other.id == section.node);
    let own = own.context("storage.node is not among cluster.nodes")?;
    let secret = cluster_secret(shared)?;
    let mut settings = NodeConfig::new(cluster, node, section.metadata_dir.to_path_buf(), secret);
    [settings.listen_wire, settings.listen_blobs] = listening::of_node(shared, section)?;
    settings.advertise = Some(NodeAddress {
        wire: own.wire.clone(),
        blobs: own.blobs.clone(),
    });
    settings.name = section.name.clone().or_else(|| {
        let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
        (!settings.listen_wire.ip().is_loopback()).then_some(host)
    });
    settings.backups = section.backups;
    settings.backup_dir = section.metadata_backup_dir.as_ref().map(|dir| dir.to_path_buf());
    let second = section.metadata_backup_destination.as_ref();
    let second = second.map(|second| second.destination(Arc::new(clock::SystemClock)));
    settings.backup_destination = second.transpose()?;
    if let Some(seconds) = section.volume_reclaim_delay_s {
        settings.work.volume_reclaim_delay = settings.work.volume_reclaim_delay.max(Duration::from_secs(seconds));
    }
    settings.book = book;
    settings.welcome = shared.open || first_nodes(shared).contains(&node);
    settings.tls = tls;
    settings.shards.key_shards = shared.key_shards;
    settings.devices = devices(config, section);
    settings.caches = section.caches;
    settings.admission = Admission::within(MemoryBudget::here(config).storage_bytes);
    settings.work.settings = match section.monthly_checks {
        Some(true) => section.work.with_monthly_checks(),
        _ => section.work,
    };
    settings.sync_delay = Duration::from_millis(section.faults.sync_delay_ms);
    Ok(settings)
}

/// The first nodes with the lowest ids; every node of a new cluster names the same.
pub(super) fn founders(section: &ClusterSection) -> BTreeSet<NodeId> {
    first_nodes(section).into_iter().take(VOTERS_MIN).collect()
}

/// The nodes that need no token.
fn first_nodes(section: &ClusterSection) -> BTreeSet<NodeId> {
    if let Some(nodes) = &section.first_nodes {
        return nodes.iter().copied().map(NodeId).collect();
    }
    let all: BTreeSet<NodeId> = section.nodes.iter().map(|node| NodeId(node.id)).collect();
    all.into_iter().take(VOTERS_MIN).collect()
}

/// Makes the configured ring known to a new cluster; a cluster that has one keeps its own. Tries until somebody has.
pub(super) async fn install_first_ring(client: ClusterClient, ring: Ring) {
    loop {
        match client.install_ring(PolicyId::default(), &ring, RING_MAX).await {
            Ok(()) | Err(RecordError::NotNewer { .. }) => return,
            Err(error) => tracing::debug!(%error, "the first ring is not known yet"),
        }
        tokio::time::sleep(RING_PAUSE).await;
    }
}

/// The client of a process without storage, or of a node that does not run yet.
pub(super) fn remote_client(
    section: &ClusterSection,
    cluster: ClusterId,
    role: WireRole,
    tls: Option<Arc<PeerTls>>,
    book: AddressBook,
    clock_and_rng: &ClockAndRng,
) -> anyhow::Result<ClusterClient> {
    let credentials = Credentials {
        cluster,
        role,
        secret: cluster_secret(section)?,
        tls,
    };
    let caller = TcpCaller::new(credentials.clone(), book.clone(), clock_and_rng.rng.clone());
    let config = ClientConfig {
        credentials,
        book,
        key_shards: section.key_shards,
        local: None,
    };
    Ok(ClusterClient::start(
        config,
        caller,
        clock_and_rng.clock.clone(),
        clock_and_rng.rng.clone(),
    ))
}

/// The keys of a proxy; other processes need none.
pub(super) fn kms(
    config: &Config,
    cluster: ClusterId,
    clock_and_rng: &ClockAndRng,
) -> anyhow::Result<Option<Arc<Kms>>> {
    if !config.has(Role::Proxy) {
        return Ok(None);
    }
    if let Err(error) = config.check_key_file() {
        tracing::warn!("{error}");
    }
    let vault = config.vault().map(VaultSection::client).transpose()?;
    let ClockAndRng { clock, rng } = clock_and_rng.clone();
    Ok(Some(Arc::new(Kms::new(cluster, config.key_file(), vault, clock, rng))))
}

/// Tells this process from the cluster's others.
pub(super) fn process_name(config: &Config) -> String {
    let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
    match &config.storage {
        Some(storage) => format!("node {}", storage.node),
        None => format!("{host} (admin port {})", config.admin.listen.port()),
    }
}

/// What VM hosts must know about this process's `trusted_proxies`.
pub(super) fn trusting_process(config: &Config) -> network::TrustingProcess {
    let listeners = halo_config::listening::for_clients(config);
    let proxies = config.http.iter().flat_map(|http| &http.proxies.trusted_proxies);
    network::TrustingProcess {
        name: process_name(config),
        listeners: listeners.into_iter().map(|(_, address)| address).collect(),
        proxies: proxies.map(|network| network.parts()).collect(),
        vm_hosts: tokio::sync::watch::Sender::default(),
    }
}

/// The store, its memory divided among writing, laggards, reading and documents (MEM-1).
pub(super) fn store_over(
    config: &Config,
    cluster: ClusterId,
    planes: Planes,
    kms: Option<Arc<Kms>>,
    clock_and_rng: &ClockAndRng,
) -> Store {
    let ninth = usize::try_from(MemoryBudget::here(config).proxy_bytes / 9).unwrap_or(usize::MAX / 9);
    let swift = config.proxy.as_ref().and_then(|proxy| proxy.swift.as_ref());
    let policy = swift.map_or_else(
        || SwiftOptions::default().policy,
        |section| section.options.policy.clone(),
    );
    let day_s = config.proxy.as_ref().and_then(|proxy| proxy.s3.lifecycle_day_s);
    let options = StoreOptions {
        lifecycle_day_ms: day_s.map_or(store::DAY_MS, |seconds| u64::from(seconds.get()) * 1000),
        project_quotas: Some(project_quotas(&policy)),
        keys: kms.map(|kms| kms as _),
        write_pool_bytes: 4 * ninth,
        laggard_pool_bytes: ninth,
        read_pool_bytes: 3 * ninth,
        document_pool_bytes: ninth,
        ..StoreOptions::new(cluster)
    };
    Store::new(planes, clock_and_rng.clock.clone(), clock_and_rng.rng.clone(), options)
}

pub(super) fn edge(
    config: &Config,
    section: &ProxySection,
    budget: MemoryBudget,
    store: Store,
    iam: &Arc<Iam>,
    clock_and_rng: &ClockAndRng,
) -> anyhow::Result<S3Edge> {
    let options = S3Options {
        admission: AdmissionOptions {
            bytes_max: budget.proxy_bytes,
            ..AdmissionOptions::default()
        },
        customer_keys_without_tls: config
            .encryption
            .as_ref()
            .is_some_and(|section| section.customer_keys_without_tls),
        ..section.s3.clone()
    };
    let ClockAndRng { clock, rng } = clock_and_rng.clone();
    let api = IamApi::new(iam.clone(), section.sts()?);
    Ok(S3Edge::new(store, iam.clone(), clock, rng, options).with_query_api(Arc::new(api)))
}

/// The Swift edge. Old tokens are signed with a key made of the cluster's own, so that every process can judge them.
///
/// # Errors
/// When the file of users cannot be read.
pub(super) fn swift_edge(
    section: &SwiftSection,
    budget: MemoryBudget,
    store: Store,
    identity: &Arc<Identity>,
    iam: &Arc<Iam>,
    at_rest: &[u8; 32],
    clock_and_rng: &ClockAndRng,
) -> anyhow::Result<SwiftEdge> {
    let users = section.v1_users_file.as_ref().map(|path| v1_users(path)).transpose()?;
    let v1 = if users.is_some() || section.v1_access_keys {
        let users = users.as_ref().map_or("", |users| users.as_str());
        let keys = section
            .v1_access_keys
            .then(|| identity.directory() as Arc<dyn identity::KeySource>);
        Some(V1Auth::new(users, keys, at_rest)?)
    } else {
        None
    };
    let options = SwiftOptions {
        v1,
        sync: container_sync::options(&section.container_sync)?,
        admission: AdmissionOptions {
            bytes_max: budget.proxy_bytes,
            ..AdmissionOptions::default()
        },
        ..section.options.clone()
    };
    Ok(SwiftEdge::new(
        store,
        identity.clone(),
        iam.clone(),
        clock_and_rng.clock.clone(),
        clock_and_rng.rng.clone(),
        options,
    ))
}

/// Identity of this process: every one judges tokens and keys, only those with the role serve it.
///
/// # Errors
/// When a directory of the configuration cannot be used.
pub(super) fn identity(
    config: &Config,
    store: Store,
    at_rest: &[u8; 32],
    clock_and_rng: &ClockAndRng,
) -> anyhow::Result<Identity> {
    let section = config.identity.as_ref();
    let options = IdentityOptions {
        ldap: directories(section)?,
        ..section.map_or_else(IdentityOptions::default, |section| section.options.clone())
    };
    let (clock, rng) = (clock_and_rng.clock.clone(), clock_and_rng.rng.clone());
    let identity = Identity::new(store.clone(), clock, rng, at_rest, options);
    identity.directory().set_storage_quotas(AccountQuotas(store));
    Ok(identity)
}
