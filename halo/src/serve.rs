//! `halo server`: the only place where a server process is assembled from its components.
//!
//! ```text
//! config -> credentials, addresses -> [storage] the node's devices and shards
//!                                  -> client of all nodes (the local node without a socket)
//!                                  -> store -> identity -> [proxy] S3 edge
//!                                                       -> [identity] Keystone v3
//!                                                       -> [image] Glance v2, [compute] Nova v2.1, Neutron v2.0, Cinder v3
//!                                                       -> admin API
//!                                                       -> [console] over all of them
//! ```
//! Shutdown runs in reverse order: the process stops accepting requests, finishes those in progress, finishes background
//! writes, then closes the disks.
//!
//! Knows: how the components are wired together. Must not know: what a component does.

mod console;
mod disks;
mod ending;
mod gate;
#[cfg(test)]
mod join_tests;
mod joining;
mod learned_addresses;
mod metering;
mod parts;
mod services;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use audit::AuditLog;
use axum::Router;
use clap::Args;
use client::WrongDisks;
use clock::{Rng, SystemClock, SystemRng, WallClock};
use halo_admin::api::{self, AdminParts, Readiness};
use halo_admin::declarations::Outcome;
use halo_admin::monitoring::{CertificateEnds, Monitoring};
use halo_admin::operator::WireOperator;
use halo_admin::readiness::{EdgeReadiness, StorageReadiness};
use halo_admin::waiting::Waiting;
use halo_cli::admin_client::AdminClient;
use halo_cli::secret::read_secret;
use halo_cli::terminal;
use halo_config::certificates::Certificates;
use halo_config::load::{Loaded, load};
use halo_config::{Config, MemoryBudget, Role, check, files, logging};
use http_server::{HeaderCase, Server, ServerOptions, Tls};
use hyper_util::service::TowerToHyperService;
use ids::ClusterId;
use node::StorageNode;
use proxy::swift::SwiftEdge;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tasks::{attempt, supervise, watch};
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::JoinSet;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use transfer::Transfer;
use wire::Role as WireRole;

use self::console::Handlers;
use self::disks::Disks;
use self::ending::EndSignals;
use self::gate::ClientGate;
use joining::TokenSource;
use learned_addresses::LearnedAddresses;

/// Connections at once to an address for health and metrics: a few programs ask there, each seldom.
const WATCHERS_MAX: usize = 64;

/// Open files a process asks the system for, as far as it is allowed to.
const OPEN_FILES: u64 = 65_536;
/// tokio's blocking threads take jobs in turn. With its default of 10 s, a few jobs per second keep all those that one disk stall
/// started, and each has about 2 MiB of heap.
const IDLE_THREAD_MAX: Duration = Duration::from_millis(200);

const EXAMPLES: &str = "Examples:
  halo server --config /etc/halo/node.toml --check-config
  halo server --config /etc/halo/node.toml";

/// Run one process of a cluster.
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub struct ServerArgs {
    /// Configuration file; see docs/configuration.md.
    #[arg(long)]
    config: PathBuf,
    /// Validate the configuration and the files it names, then exit. An unknown key is an error; a missing file is a
    /// warning.
    #[arg(long)]
    check_config: bool,
    /// Token from `halo admin node add`, for the first start of a node that joins an existing cluster. Other users of
    /// this computer can see it in the process list, so prefer --join-file.
    #[arg(long, value_name = "TOKEN", env = "HALO_JOIN_TOKEN", hide_env_values = true)]
    join: Option<String>,
    /// File with the join token, deleted once the node has joined. Defaults to `join-token` next to the configuration,
    /// if that exists.
    #[arg(long, value_name = "FILE", conflicts_with = "join")]
    join_file: Option<PathBuf>,
}

/// Runs `halo server` until SIGTERM or SIGINT.
///
/// # Errors
/// When the configuration is wrong or a part does not start.
pub fn run(args: &ServerArgs) -> anyhow::Result<()> {
    let Loaded {
        config,
        unknown,
        misplaced,
    } = load(&args.config, std::env::vars())?;
    if args.check_config && !unknown.is_empty() {
        bail!("the configuration has unknown keys: {}", unknown.join(", "));
    }
    logging::start(&config.log).context("log.filter")?;
    for path in misplaced {
        tracing::warn!(path = %path.display(), "this file is read from the working directory; move it next to the configuration file");
    }
    if args.check_config {
        check::configuration(&config)?;
        terminal::line("the configuration is valid");
        return Ok(());
    }
    for key in unknown {
        tracing::warn!(key, "ignoring an unknown key in the configuration");
    }
    raise_open_files();
    crate::allocator::separate_large_allocations();
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .thread_keep_alive(IDLE_THREAD_MAX)
        .enable_all()
        .build()?;
    runtime.spawn(crate::allocator::trim_regularly());
    // It outlives the runtime: requests that are cut at the end are recorded as they are dropped.
    let audit = audit::Writer::start(
        config.audit_file(&args.config),
        config.audit_options(),
        Arc::new(SystemClock),
    )?;
    let served = check::before_start(&config).and_then(|()| runtime.block_on(serve(config, args, audit.log())));
    // Threads that wait for a disk that never answers must not keep the process.
    runtime.shutdown_timeout(Duration::from_secs(2));
    if let Err(error) = &served {
        tracing::error!(error = format!("{error:#}"), "exiting after an error");
    }
    served
}

/// Segments, tables and connections are files; the usual soft limit of 1024 is there for programs that use select(2).
fn raise_open_files() {
    let limit = getrlimit(Resource::Nofile);
    let wanted = OPEN_FILES.min(limit.maximum.unwrap_or(OPEN_FILES));
    if limit.current.is_some_and(|current| current < wanted) {
        let raised = Rlimit {
            current: Some(wanted),
            maximum: limit.maximum,
        };
        if let Err(error) = setrlimit(Resource::Nofile, raised) {
            tracing::warn!(%error, "cannot raise the open file limit");
        }
    }
}

/// The clock and the RNG of the whole process.
#[derive(Clone)]
struct ClockAndRng {
    clock: Arc<dyn WallClock>,
    rng: Arc<dyn Rng>,
}

async fn serve(config: Config, args: &ServerArgs, audit: AuditLog) -> anyhow::Result<()> {
    let clock_and_rng = ClockAndRng {
        clock: Arc::new(SystemClock),
        rng: Arc::new(SystemRng),
    };
    // The first process of a container ignores signals without a handler, so one that came during the start would be lost.
    let early_signals = (std::process::id() == 1).then(EndSignals::listen);
    let certificates = Arc::new(Certificates::read(&config, clock_and_rng.clock.clone())?);
    let monitoring = Monitoring::start(&config, ends_of(&certificates))?;
    let cluster: ClusterId = config.cluster.id.parse().context("cluster.id")?;
    // Bound first: a second start of the same process fails here, before it touches a disk.
    let listener = api::bind(config.admin.listen).await?;
    let token = read_secret(&config.admin.token_file)?;
    let (renewed, mut hangup) = (certificates.clone(), signal(SignalKind::hangup())?);
    tokio::spawn(async move {
        while attempt("certificate reload".into(), renewed.clone().keep(&mut hangup))
            .await
            .is_none()
        {}
    });

    let tls = certificates.cluster();
    let mut learned = LearnedAddresses::beside(&args.config, cluster)?;
    // Ended before the node: whoever holds its client keeps its stores open.
    let mut beside = JoinSet::new();
    let storage = start_storage(
        &config,
        args,
        cluster,
        tls.clone(),
        &mut learned,
        &clock_and_rng,
        &mut beside,
    )
    .await?;
    let (storage, disks) = storage.unzip();
    let client = match &storage {
        Some(node) => node.client().clone(),
        None => {
            let book = learned.book(&config.cluster);
            parts::remote_client(&config.cluster, cluster, WireRole::Proxy, tls, book, &clock_and_rng)?
        }
    };
    let book = client.book().clone();
    beside.spawn(async move {
        while attempt("address file".into(), learned.keep(book.clone()))
            .await
            .is_none()
        {}
    });
    let gate = ClientGate::default();
    let followed = (gate.clone(), client.clone());
    beside.spawn(supervise_with("client admission", followed, |(gate, client)| {
        gate.follow(client)
    }));
    let planes = client.planes();
    let operator = Arc::new(WireOperator::new(client, storage.as_ref().map(StorageNode::node)));
    let waiting = Arc::new(Waiting::new(planes.clone(), operator.clone()));
    beside.spawn(supervise_with("majority check", waiting.clone(), Waiting::run));
    let kms = parts::kms(&config, cluster, &clock_and_rng)?;
    let store = parts::store_over(&config, cluster, planes.clone(), kms.clone(), &clock_and_rng);
    if let Some(kms) = kms {
        let with = (kms, store.clone(), parts::process_name(&config));
        beside.spawn(supervise_with("key check", with, |(kms, store, name)| {
            kms.watch(store, name)
        }));
    }
    let at_rest = files::at_rest_key(&config.cluster)?;
    let identity = Arc::new(parts::identity(&config, store.clone(), &at_rest, &clock_and_rng)?);
    let iam = Arc::new(iam::Iam::new(identity.directory()));
    let trusting = parts::trusting_process(&config);
    let foundation = services::Foundation {
        config: &config,
        store: &store,
        identity: &identity,
        iam: &iam,
        certificates: &certificates,
        clock_and_rng: &clock_and_rng,
        audit: &audit,
        gate: &gate,
        vm_hosts: trusting.vm_hosts.subscribe(),
    };
    audit.started();
    let mut handlers = Handlers::default();
    let edges = Edges::start(&foundation, &at_rest, &mut handlers).await?;
    let keystone = foundation.serve_identity(&mut handlers).await?;
    let images = foundation.serve_images(&mut handlers).await?;
    let volumes = foundation.volumes()?;
    let compute = foundation.compute(&volumes)?;
    let machines = foundation.serve_compute(&compute, &volumes, &mut handlers).await?;
    let internal = (compute.networking().clone(), halo_config::listening::internal(&config));
    beside.spawn(supervise_with("internal ports", internal, |(network, listeners)| {
        network.keep_closed(listeners.into_iter().map(|(_, address)| address).collect())
    }));
    let trusting = (compute.networking().clone(), trusting);
    beside.spawn(supervise_with("trusted proxies", trusting, |(network, process)| {
        network.keep_proxies_from_vms(process)
    }));
    let metering = foundation.meter(&handlers, &compute, &volumes);
    let readiness: Arc<dyn Readiness> = match &storage {
        Some(node) if !config.has(Role::Proxy) => Arc::new(StorageReadiness::new(node.shards().clone(), waiting)),
        _ => Arc::new(EdgeReadiness::new(planes.clone(), waiting)),
    };
    let ClockAndRng { clock, rng } = clock_and_rng.clone();
    let reloaded = certificates.clone();
    let proxy = config.proxy.as_ref().filter(|_| config.has(Role::Proxy));
    let declarations = match proxy.and(config.admin.declarations_file.as_ref()) {
        Some(file) => {
            let own = format!("http://{}", config.admin.listen).parse()?;
            let outcome = Outcome::pending();
            let with = (
                file.to_path_buf(),
                AdminClient::new(vec![own], token.clone()),
                outcome.clone(),
            );
            beside.spawn(supervise_with("declarations", with, halo_admin::declarations::watch));
            outcome
        }
        None => {
            if config.admin.declarations_file.is_some() {
                tracing::warn!("admin.declarations_file is not applied: set it in a process with the role proxy");
            }
            Outcome::default()
        }
    };
    let parts_of_api = Arc::new(AdminParts {
        cluster,
        process: parts::process_name(&config),
        token,
        planes,
        store: store.clone(),
        directory: identity.directory(),
        tokens: identity.clone(),
        identity: identity.clone(),
        iam: iam.clone(),
        compute: Some(api::hosts::HostParts::new(compute, &config)),
        volumes: Some(api::volumes::VolumeParts::new(volumes)),
        operator,
        readiness,
        monitoring,
        reload_certificates: Arc::new(move || reloaded.reload()),
        new_buckets: proxy.map(|proxy| proxy.s3.new_buckets),
        declarations,
        console_url: console::url(&config),
        audit: audit.clone(),
        clock,
        rng,
    });
    let console = foundation.serve_console(handlers, &parts_of_api).await?;
    // They hold the node's client, which would keep its stores open at the end.
    drop((store, identity, iam));
    beside.spawn(supervise_with(
        "traffic report",
        parts_of_api.clone(),
        halo_admin::traffic::report,
    ));
    beside.spawn(supervise_with(
        "task report",
        parts_of_api.clone(),
        halo_admin::failed_tasks::publish,
    ));
    let log = (parts_of_api.clone(), config.audit_file(&args.config));
    beside.spawn(supervise_with("audit search", log, halo_admin::audit_search::respond));
    let watched = Edges::watched(&config, &parts_of_api).await?;
    let admin_ending = CancellationToken::new();
    let admin = api::serve(listener, parts_of_api, admin_ending.clone().cancelled_owned());
    let admin = tokio::spawn(watch("admin listener".into(), admin));
    let memory = MemoryBudget::here(&config);
    tracing::info!(
        roles = ?config.roles,
        admin = %config.admin.listen,
        proxy.memory_bytes = memory.proxy_bytes,
        storage.memory_bytes = storage.is_some().then_some(memory.storage_bytes),
        "started"
    );

    let mut signals = early_signals.unwrap_or_else(EndSignals::listen)?;
    let refused = tokio::select! {
        () = signals.any() => None,
        wrong = refusal(storage.as_ref(), disks.as_ref()) => Some(wrong),
    };
    let longest = config.longest_stop_wait();
    tracing::info!(
        "shutting down: waiting up to {} s for requests in progress",
        longest.as_secs()
    );
    beside.shutdown().await;
    Edges::end_all([console, edges, keystone, images, machines, watched]).await;
    Edges::end_all([metering]).await;
    admin_ending.cancel();
    admin.await.context("the admin API")??;
    if let Some(node) = storage {
        signals.others_served(longest).await;
        node.stop().await;
    }
    tracing::info!("ended");
    refused.map_or(Ok(()), |wrong| Err(wrong.into()))
}

/// Supervises a task that gets a clone of `state` at each start.
fn supervise_with<S: Clone, F: Future<Output = ()>>(
    name: &'static str,
    state: S,
    task: impl Fn(S) -> F,
) -> impl Future<Output = ()> {
    supervise(name, move || task(state.clone()))
}

/// What monitoring tells of the certificates in use, by the name of what each is for.
fn ends_of(certificates: &Arc<Certificates>) -> CertificateEnds {
    let certificates = Arc::clone(certificates);
    Arc::new(move || {
        let ends = certificates.ends().into_iter();
        ends.map(|end| (end.section.trim_end_matches(".tls"), end.ends_ms))
            .collect()
    })
}

/// Returns when the cluster says that this node's disks belong elsewhere, and else never.
async fn refusal(storage: Option<&StorageNode>, disks: Option<&Disks>) -> WrongDisks {
    match storage.zip(disks) {
        Some((node, disks)) => disks.refused(node.client()).await,
        None => std::future::pending().await,
    }
}

/// The storage node of a process with that role; the configured ring becomes the first one of a new cluster.
async fn start_storage(
    config: &Config,
    args: &ServerArgs,
    cluster: ClusterId,
    tls: Option<Arc<wire::Tls>>,
    learned: &mut LearnedAddresses,
    clock_and_rng: &ClockAndRng,
    beside: &mut JoinSet<()>,
) -> anyhow::Result<Option<(StorageNode, Disks)>> {
    let Some(section) = config.storage.as_ref().filter(|_| config.has(Role::Storage)) else {
        ensure!(
            args.join.is_none() && args.join_file.is_none(),
            "a join token requires the role \"storage\""
        );
        return Ok(None);
    };
    halo_admin::rehearsal::check_may_start(&section.metadata_dir)?;
    let ring = files::read_ring(&config.cluster)?;
    let mut settings = parts::node_config(config, section, cluster, tls, learned.book(&config.cluster))?;
    settings.note = Some(files::note_beside(&args.config)?);
    let others = learned.book(&config.cluster);
    others.forget(settings.node);
    let (source, has_run) = (TokenSource::of(args), settings.has_run().await);
    let admission = joining::join(source, &config.cluster, &settings, has_run, others, clock_and_rng).await?;
    settings.welcome |= admission.is_new;
    // A cluster that gives tokens is founded, and its ring may be another one by now.
    let configured = if admission.is_new {
        BTreeSet::new()
    } else {
        disks::check_first(&ring, &settings)?;
        parts::founders(&config.cluster)
    };
    let is_noted = settings.note.as_ref().is_some_and(|note| note.exists());
    let founders = learned.founders(has_run, is_noted, configured).await;
    settings.founders = founders.contains(&settings.node).then_some(founders);
    let disks = Disks::of(&settings);
    let node = StorageNode::start(settings, clock_and_rng.clock.clone(), clock_and_rng.rng.clone()).await?;
    if let Some(file) = admission.file {
        let client = node.client().clone();
        let (node, clock_and_rng) = (node.node(), clock_and_rng.clone());
        beside.spawn(supervise("join token removal", move || {
            joining::put_away(file.clone(), node, client.clone(), clock_and_rng.clone())
        }));
    }
    let client = node.client().clone();
    beside.spawn(supervise("first ring", move || {
        parts::install_first_ring(client.clone(), ring.clone())
    }));
    Ok(Some((node, disks)))
}

/// The listeners that serve S3 and Swift; none without that role.
struct Edges {
    certificate: Option<Tls>,
    options: ServerOptions,
    /// None for the metrics port.
    gate: Option<ClientGate>,
    ending: CancellationToken,
    servers: JoinSet<()>,
    /// What OpenStack's services change, for clients that may be gone.
    running: TaskTracker,
}

impl Edges {
    fn none() -> Self {
        Self {
            certificate: None,
            options: ServerOptions::default(),
            gate: None,
            ending: CancellationToken::new(),
            servers: JoinSet::new(),
            running: TaskTracker::new(),
        }
    }

    /// With the settings of a role's client ports, and no listener yet.
    fn of(foundation: &services::Foundation<'_>, role: Role) -> Self {
        let config = foundation.config;
        let options = ServerOptions {
            drain: config.stop_wait(role),
            shared: config.shares_ports(),
            proxies: config
                .http
                .as_ref()
                .map(|http| http.proxies.clone())
                .unwrap_or_default(),
            vm_hosts: foundation.vm_hosts.clone(),
            audit: foundation.audit.clone(),
            ..ServerOptions::default()
        };
        Self {
            certificate: foundation.certificates.of(role),
            options,
            gate: Some(foundation.gate.clone()),
            ..Self::none()
        }
    }

    async fn start(
        foundation: &services::Foundation<'_>,
        at_rest: &[u8; 32],
        handlers: &mut Handlers,
    ) -> anyhow::Result<Self> {
        let services::Foundation {
            config,
            store,
            identity,
            iam,
            clock_and_rng,
            gate,
            ..
        } = *foundation;
        let Some(section) = config.proxy.as_ref().filter(|_| config.has(Role::Proxy)) else {
            return Ok(Self::none());
        };
        let mut edges = Self::of(foundation, Role::Proxy);
        let budget = MemoryBudget::here(config);
        let edge = parts::edge(config, section, budget, store.clone(), iam, clock_and_rng)?;
        for address in &section.listen {
            let server = edges.bind(*address, HeaderCase::Aws, &[]).await?;
            edges.listen(
                *address,
                server.run(edge.clone(), edges.ending.clone().cancelled_owned()),
            );
        }
        for address in &section.website_listen {
            let server = edges.bind(*address, HeaderCase::Aws, &[]).await?;
            let (websites, ending) = (proxy::s3::WebsitePort(edge.clone()), edges.ending.clone());
            edges.listen(*address, server.run(websites, ending.cancelled_owned()));
        }
        let expirer = proxy::rules::Expirer {
            store: store.clone(),
            clock: clock_and_rng.clock.clone(),
            rng: clock_and_rng.rng.clone(),
            unfinished_upload_days: section.s3.unfinished_upload_days,
        };
        edges.keep_on_while_open(gate, "lifecycle", expirer, proxy::rules::Expirer::run);
        let ClockAndRng { clock, rng } = clock_and_rng.clone();
        let transfer = Transfer::new(store.clone(), identity.directory(), clock, rng).in_region(&section.s3.region);
        edges.keep_on_while_open(gate, "imports", transfer.clone(), Transfer::run_imports);
        edges.keep_on_while_open(gate, "replicas and events", transfer, Transfer::deliver);
        // The console sets quotas through Swift, even if that has no port.
        let mut settings = section.swift.clone().unwrap_or_default();
        settings.options.new_buckets = section.s3.new_buckets;
        let swift = parts::swift_edge(&settings, budget, store.clone(), identity, iam, at_rest, clock_and_rng)?;
        for address in &settings.listen {
            let server = edges.bind(*address, HeaderCase::Swift, &[]).await?;
            edges.listen(
                *address,
                server.run(swift.clone(), edges.ending.clone().cancelled_owned()),
            );
        }
        if section.swift.is_some() {
            edges.keep_on("quota migration", swift.clone(), SwiftEdge::migrate_quotas);
            edges.keep_on_while_open(gate, "container sync", swift.clone(), SwiftEdge::sync);
        }
        handlers.storage = Some((edge, swift));
        Ok(edges)
    }

    fn listen(&mut self, address: SocketAddr, server: impl Future<Output = ()> + Send + 'static) {
        self.servers.spawn(watch(format!("listener on {address}"), server));
    }

    /// Supervises a background task until the edges end.
    fn keep_on<S, F>(&mut self, name: &'static str, state: S, task: impl Fn(S) -> F + Send + 'static)
    where
        S: Clone + Send + 'static,
        F: Future<Output = ()> + Send + 'static,
    {
        self.until_end(supervise_with(name, state, task));
    }

    /// The same, paused while clients are refused.
    fn keep_on_while_open<S, F>(&mut self, gate: &ClientGate, name: &'static str, state: S, task: fn(S) -> F)
    where
        S: Clone + Send + Sync + 'static,
        F: Future<Output = ()> + Send + 'static,
    {
        self.keep_on(name, (gate.clone(), state), move |(gate, state)| {
            gate.while_open(move || task(state.clone()))
        });
    }

    /// Has work done until the edges end. It is left wherever it waits: a cluster that does not answer keeps no process.
    fn until_end(&mut self, work: impl Future<Output = ()> + Send + 'static) {
        let ending = self.ending.clone();
        self.servers.spawn(async move {
            ending.run_until_cancelled_owned(work).await;
        });
    }

    /// The listeners for whoever watches this process from another machine; none without that section.
    async fn watched(config: &Config, parts: &Arc<AdminParts>) -> anyhow::Result<Self> {
        let mut edges = Self::none();
        if let Some(section) = &config.metrics {
            edges.options.connections_max = WATCHERS_MAX;
            edges.options.drain = config.stop_wait(Role::Proxy);
            let router = api::health_router(parts.clone());
            edges.serve(&section.listen, router).await?;
        }
        Ok(edges)
    }

    /// Serves an OpenStack API.
    async fn serve(&mut self, listen: &[SocketAddr], router: Router) -> anyhow::Result<()> {
        self.serve_with_open_paths(listen, router, &[]).await
    }

    async fn serve_with_open_paths(
        &mut self,
        listen: &[SocketAddr],
        router: Router,
        open_paths: &'static [&'static str],
    ) -> anyhow::Result<()> {
        let service = TowerToHyperService::new(router);
        for address in listen {
            let server = self.bind(*address, HeaderCase::OpenStack, open_paths).await?;
            let ending = self.ending.clone().cancelled_owned();
            self.listen(*address, server.run(service.clone(), ending));
        }
        Ok(())
    }

    async fn bind(
        &self,
        address: SocketAddr,
        header_case: HeaderCase,
        open_paths: &'static [&'static str],
    ) -> anyhow::Result<Server> {
        let options = ServerOptions {
            header_case,
            gate: self.gate.as_ref().map(|gate| gate.of_listener(header_case, open_paths)),
            ..self.options.clone()
        };
        Ok(Server::bind_with(address, self.certificate.clone(), options).await?)
    }

    /// Takes no new requests and waits, as long as it may, for those in progress.
    async fn end_all<const N: usize>(mut all: [Self; N]) {
        let began = Instant::now();
        for edges in &all {
            edges.ending.cancel();
        }
        // All listeners first: a request to the console can start work in any service.
        for edges in &mut all {
            while edges.servers.join_next().await.is_some() {}
        }
        for edges in all {
            edges.finish_writes(began).await;
        }
    }

    async fn finish_writes(self, began: Instant) {
        self.running.close();
        let left = self.options.drain.saturating_sub(began.elapsed());
        if tokio::time::timeout(left, self.running.wait()).await.is_err() {
            tracing::warn!(
                left = self.running.len(),
                "shutdown aborted writes that were still in progress"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn work_that_waits_for_an_answer_does_not_keep_the_process() {
        let mut edges = Edges::none();
        edges.keep_on("waiting", (), |()| std::future::pending());
        let ended = tokio::time::timeout(halo_config::DRAIN_MAX, Edges::end_all([edges])).await;
        assert!(ended.is_ok(), "it was waited for");
    }

    #[tokio::test(start_paused = true)]
    async fn a_service_loop_that_panics_is_restarted_and_does_not_delay_the_shutdown() {
        let mut edges = Edges::none();
        edges.keep_on("broken service", (), |()| async { panic!("at every start") });
        tokio::time::sleep(Duration::from_secs(10)).await;
        let report = tasks::reports().into_iter().find(|one| one.task == "broken service");
        assert_eq!(report.expect("it is reported").panics, 4);
        let began = Instant::now();
        Edges::end_all([edges]).await;
        assert_eq!(began.elapsed(), Duration::ZERO);
    }

    #[tokio::test(start_paused = true)]
    async fn requests_in_progress_have_the_time_that_a_setting_gives_them() {
        for (seconds, is_whole) in [(40, true), (20, false)] {
            let mut edges = Edges::none();
            edges.options.drain = Duration::from_secs(seconds);
            let upload = edges.running.spawn(tokio::time::sleep(Duration::from_secs(30)));
            Edges::end_all([edges]).await;
            assert_eq!(upload.is_finished(), is_whole, "{seconds} s");
        }
    }
}
