//! `halo-agent lease`: renews the host's lease. Like the relays, it outlives the agent.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use bytes::Bytes;
use clock::{Rng, SystemRng};
use compute_protocol::bounds::REPORT_BYTES_MAX;
use compute_protocol::lease::{PATH, Request, Response, SECONDS_MAX, SECONDS_MIN};
use datapath::Timers;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use http_body_util::Full;
use http_client::{Connection, read_body};
use hyper::Uri;
use tokio::time::timeout;

use super::{ALIVE, LOCK, SETTINGS, Settings};
use crate::compute_client::Transport;
use crate::data_folder::load;
use crate::pid_lock::PidLock;

/// How long a new network can be without the lease.
const CHECK_EVERY: Duration = Duration::from_millis(200);
const RENEW_EVERY_MAX: Duration = Duration::from_secs(5);
const RETRY_AFTER: Duration = Duration::from_secs(1);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

/// By process. They stay open, because a process under load refuses new connections before it knows whose they are.
type Connections = Arc<Mutex<BTreeMap<String, Connection<Full<Bytes>>>>>;

/// Runs until its settings are removed.
///
/// # Errors
/// When they cannot be read.
pub fn run(runtime: &Path) -> io::Result<()> {
    let Some(_lock) = PidLock::take(&runtime.join(LOCK), std::process::id())? else {
        return Ok(());
    };
    let requests = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()?;
    let (mut seconds, mut due, mut known, mut was_granted) = (SECONDS_MIN, Instant::now(), Vec::new(), true);
    let connections = Connections::default();
    let mut number = SystemRng.u64() as u32;
    // If that fails, the agent restarts this process, which renews at once.
    let show_alive = || drop(std::fs::write(runtime.join(ALIVE), []));
    while let Some(settings) = load::<Settings>(&runtime.join(SETTINGS))? {
        show_alive();
        let networks = Timers::all(&settings.networks).unwrap_or_else(|_| Vec::clone(&known));
        if networks == known && Instant::now() < due {
            std::thread::sleep(CHECK_EVERY);
            continue;
        }
        (known, number) = (networks, number.wrapping_add(1));
        let started: Vec<_> = known
            .iter()
            .inspect(|_| show_alive())
            .filter(|timers| timers.start(number, seconds).is_ok())
            .collect();
        // A host that cannot use a lease must not look healthy.
        let is_usable = known.is_empty() || !started.is_empty();
        let response = is_usable
            .then(|| requests.block_on(request(&settings, &connections, Request { seconds })))
            .flatten();
        let granted = response.is_some_and(|response| response.granted);
        let held = started
            .into_iter()
            .inspect(|_| show_alive())
            .filter(|timers| granted && timers.hold(number).is_ok())
            .count();
        match (std::mem::replace(&mut was_granted, granted), granted) {
            (true, false) => tracing::warn!(
                seconds,
                is_usable,
                "cannot renew the lease; protected VMs lose their network when it expires"
            ),
            (false, true) => tracing::info!("the lease is renewed again"),
            _ => {}
        }
        let pause = (Duration::from_secs(seconds.into()) / 5).min(RENEW_EVERY_MAX);
        due = Instant::now()
            + if granted && held == known.len() {
                pause
            } else {
                RETRY_AFTER
            };
        seconds = response.map_or(seconds, |response| response.seconds.clamp(SECONDS_MIN, SECONDS_MAX));
    }
    Ok(())
}

/// Goes to every process, so that each one hears the host, and returns the first response.
async fn request(settings: &Settings, connections: &Connections, request: Request) -> Option<Response> {
    let transport = Transport::new(settings.ca_pem.as_deref()).ok()?;
    connections.lock().ok()?.retain(|_, connection| !connection.is_closed());
    let send = |process: &String| {
        let (transport, url, key, connections) = (
            transport.clone(),
            format!("{process}{PATH}"),
            settings.authorization.clone(),
            connections.clone(),
        );
        tokio::spawn(timeout(RESPONSE_TIMEOUT, async move {
            let (uri, open) = (url.parse::<Uri>().ok()?, connections.lock().ok()?.remove(&url));
            let mut connection = match open {
                Some(open) => open,
                None => transport.server(&uri).ok()?.connect().await.ok()?,
            };
            let request = hyper::Request::post(uri.path())
                .header("authorization", key)
                .body(serde_json::to_vec(&request).ok()?.into());
            let body = read_body(connection.send(request.ok()?).await.ok()?.into_body(), REPORT_BYTES_MAX)
                .await
                .ok()?;
            connections.lock().ok()?.insert(url, connection);
            serde_json::from_slice::<Response>(&body).ok()
        }))
    };
    let mut responses: FuturesUnordered<_> = settings.processes.iter().map(send).collect();
    loop {
        if let Ok(Ok(Some(response))) = responses.next().await? {
            return Some(response);
        }
    }
}
