//! The tunnels between the two agents of a migration. The source opens each, and its first byte is the [`Channel`].
//!
//! ```text
//! message    LENGTH (u32, big-endian), JSON
//! ```

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use compute_protocol::migration::{PATH, PROTOCOL};
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt, copy_bidirectional_with_sizes};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use uuid::Uuid;

use super::gate;
use crate::compute_client::ComputeClient;
use crate::data_folder::{make_folder, there};

/// libvirt uses one path on both hosts, so it cannot follow the setting `runtime`.
const SOCKETS: &str = "/run/halo/migration";
const MESSAGE_BYTES_MAX: u32 = 128 << 20;
const BUFFER_BYTES: usize = 256 << 10;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(45);
const RETRY_AFTER: Duration = Duration::from_millis(500);
const HEARTBEAT_EVERY: Duration = Duration::from_secs(2);
const SILENCE_MAX: Duration = Duration::from_secs(20);

pub(super) type Tunnel = TokioIo<Upgraded>;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Channel {
    Heartbeat = 1,
    Control = 2,
    Libvirt = 3,
    Memory = 4,
    Disks = 5,
}

impl Channel {
    const ALL: [Self; 5] = [Self::Heartbeat, Self::Control, Self::Libvirt, Self::Memory, Self::Disks];

    fn tunnels_max(self) -> usize {
        if self == Self::Disks { 3 } else { 1 }
    }

    pub(super) fn uri(self, vm: Uuid) -> String {
        format!("unix://{}", self.socket(vm).display())
    }

    pub(super) fn socket(self, vm: Uuid) -> PathBuf {
        socket_folder(vm).join(format!("{self:?}"))
    }
}

/// Named like the folder of the VM's relays, so that the same AppArmor rule applies.
fn socket_folder(vm: Uuid) -> PathBuf {
    Path::new(SOCKETS).join(format!("libvirt-{vm}"))
}

/// Never one that QEMU's user has kept from an earlier migration. Blocks.
pub(super) fn new_socket_folder(vm: Uuid) -> std::io::Result<PathBuf> {
    there(fs::remove_dir_all(socket_folder(vm)))?;
    make_folder(&socket_folder(vm)).map(|()| socket_folder(vm))
}

pub(in crate::machine) fn remove_sockets(vm: Uuid) {
    // A socket without a listener is harmless.
    let _ = fs::remove_dir_all(socket_folder(vm));
}

/// One migration's tunnels through one compute process.
#[derive(Clone)]
pub(super) struct Link {
    client: ComputeClient,
    url: String,
    vm: Uuid,
}

impl Link {
    /// The id spreads migrations over the processes.
    fn all(client: &ComputeClient, vm: Uuid, migration: Uuid) -> Vec<Self> {
        let link = |process| Self {
            client: client.clone(),
            url: format!("{process}{PATH}/{vm}/{migration}"),
            vm,
        };
        let mut all: Vec<_> = client.processes.borrow().distinct().into_iter().map(link).collect();
        let first = usize::from(migration.as_u128() as u16) % all.len().max(1);
        all.rotate_left(first);
        all
    }

    /// Finds a process that both hosts reach, and opens the heartbeat's tunnel.
    pub(super) async fn connect(client: &ComputeClient, vm: Uuid, migration: Uuid) -> anyhow::Result<(Self, Tunnel)> {
        let trying = async {
            loop {
                for link in Self::all(client, vm, migration) {
                    if let Ok(tunnel) = link.open(Channel::Heartbeat).await {
                        return (link, tunnel);
                    }
                }
                sleep(RETRY_AFTER).await;
            }
        };
        timeout(CONNECT_TIMEOUT, trying)
            .await
            .ok()
            .context("the destination's agent does not respond")
    }

    pub(super) async fn open(&self, channel: Channel) -> anyhow::Result<Tunnel> {
        let mut tunnel = self.client.tunnel(self.url.clone(), PROTOCOL).await?;
        tunnel.write_u8(channel as u8).await?;
        tunnel.flush().await?;
        Ok(tunnel)
    }

    /// Carries a socket's connections to the destination.
    pub(super) async fn forward(&self, listener: UnixListener, channel: Channel) -> anyhow::Result<Infallible> {
        let mut copies = JoinSet::new();
        for _ in 0..channel.tunnels_max() {
            let (socket, _) = listener.accept().await?;
            let (vm, tunnel) = (self.vm, self.open(channel).await?);
            copies.spawn(async move {
                if channel == Channel::Libvirt {
                    return gate::filter_replies(vm, socket, tunnel).await;
                }
                copy(socket, tunnel).await;
                Ok(())
            });
        }
        drop(listener);
        while let Some(copied) = copies.join_next().await {
            copied??;
        }
        std::future::pending().await
    }
}

/// The destination's side: it waits at every compute process.
pub(super) struct Listener {
    tunnels: mpsc::Receiver<Tunnel>,
    counts: BTreeMap<Channel, usize>,
    _offers: JoinSet<()>,
}

impl Listener {
    pub(super) fn new(client: &ComputeClient, vm: Uuid, migration: Uuid) -> Self {
        let ((sender, tunnels), mut offers) = (mpsc::channel(1), JoinSet::new());
        for Link { client, url, .. } in Link::all(client, vm, migration) {
            let sender = sender.clone();
            offers.spawn(async move {
                loop {
                    match client.tunnel(url.clone(), PROTOCOL).await {
                        Ok(tunnel) => drop(sender.send(tunnel).await),
                        Err(_) => sleep(RETRY_AFTER).await,
                    }
                }
            });
        }
        Self {
            tunnels,
            counts: BTreeMap::new(),
            _offers: offers,
        }
    }

    pub(super) async fn accept(&mut self) -> anyhow::Result<(Channel, Tunnel)> {
        let mut tunnel = self.tunnels.recv().await.context("there is no compute process")?;
        let byte = timeout(SILENCE_MAX, tunnel.read_u8()).await??;
        let channel = Channel::ALL
            .into_iter()
            .find(|channel| *channel as u8 == byte)
            .context("the source's agent is too new")?;
        let count = self.counts.entry(channel).or_default();
        *count += 1;
        ensure!(*count <= channel.tunnels_max(), "the source opened too many tunnels");
        Ok((channel, tunnel))
    }

    pub(super) async fn expect(&mut self, wanted: Channel) -> anyhow::Result<Tunnel> {
        let (channel, tunnel) = timeout(CONNECT_TIMEOUT, self.accept())
            .await
            .ok()
            .context("the source's agent does not respond")??;
        ensure!(channel == wanted, "the source opened its tunnels in the wrong order");
        Ok(tunnel)
    }
}

pub(super) async fn copy(mut socket: UnixStream, mut tunnel: Tunnel) {
    // libvirt reports a broken connection.
    let _ = copy_bidirectional_with_sizes(&mut socket, &mut tunnel, BUFFER_BYTES, BUFFER_BYTES).await;
}

/// Runs work unless the other agent goes silent. After that agent has closed the tunnel, the work can still read what it sent.
pub(super) async fn while_alive<T>(
    mut heartbeat: Tunnel,
    work: impl Future<Output = anyhow::Result<T>>,
) -> anyhow::Result<T> {
    let beating = async {
        loop {
            let exchange = async {
                heartbeat.write_u8(0).await?;
                heartbeat.flush().await?;
                heartbeat.read_u8().await
            };
            let is_alive = matches!(timeout(SILENCE_MAX, exchange).await, Ok(Ok(_)));
            sleep(HEARTBEAT_EVERY).await;
            if !is_alive {
                return;
            }
        }
    };
    tokio::select! {
        done = work => done,
        () = beating => bail!("the connection to the other host was lost"),
    }
}

pub(super) async fn write(tunnel: &mut Tunnel, message: &impl Serialize) -> anyhow::Result<()> {
    let json = serde_json::to_vec(message)?;
    tunnel
        .write_all(&[&u32::try_from(json.len())?.to_be_bytes(), &json[..]].concat())
        .await?;
    Ok(tunnel.flush().await?)
}

pub(super) async fn read<T: DeserializeOwned>(tunnel: &mut (impl AsyncRead + Unpin)) -> anyhow::Result<T> {
    let length = tunnel
        .read_u32()
        .await
        .ok()
        .context("the other host closed the connection")?;
    ensure!(
        length <= MESSAGE_BYTES_MAX,
        "the other host sent a message that is too long"
    );
    let mut json = Vec::new();
    tunnel.take(length.into()).read_to_end(&mut json).await?;
    Ok(serde_json::from_slice(&json)?)
}
