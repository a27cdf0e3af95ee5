//! Stands between the source's libvirtd and this host's, whose clients are as powerful as root (SEC-1).
//!
//! No frame of the source is passed on. For each call that a peer-to-peer migration needs, the gate writes one of its own, and any
//! other ends the migration. The source filters the replies.
//! libvirt's `remote_protocol.x` defines the calls, and never changes one.
//!
//! ```text
//! frame    LENGTH (with itself), PROGRAM, VERSION, PROCEDURE, TYPE, SERIAL, STATUS, arguments
//! ```

mod abi;
mod domain;
#[cfg(test)]
mod fuzzing;
#[cfg(test)]
mod tests;
mod xdr;
mod xml;

use std::path::PathBuf;

use anyhow::{Context, bail, ensure};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, copy, split};
use uuid::Uuid;
use virt::sys;

use self::xdr::{Reader, Writer};
use self::xml::Element;
use super::link::Channel;

/// The longest call has the domain's XML twice.
const FRAME_BYTES_MAX: u32 = 1 << 20;
const LENGTH_BYTES: u32 = 4;

const REMOTE: u32 = 0x2000_8086;
const KEEPALIVE: u32 = 0x6b65_6570;
const VERSION: u32 = 1;
const CALL: u32 = 0;
const REPLY: u32 = 1;
const MESSAGE: u32 = 2;
const OK: u32 = 0;
const ERROR: u32 = 1;

const PING: u32 = 1;
const PONG: u32 = 2;

// In `remote_protocol.x`, after REMOTE_PROC_: CONNECT_OPEN, CONNECT_CLOSE, CONNECT_SUPPORTS_FEATURE, AUTH_LIST, AUTH_POLKIT,
// DOMAIN_MIGRATE_PREPARE3_PARAMS, DOMAIN_MIGRATE_FINISH3_PARAMS, CONNECT_REGISTER_CLOSE_CALLBACK and
// CONNECT_UNREGISTER_CLOSE_CALLBACK.
const OPEN: u32 = 1;
const CLOSE: u32 = 2;
const SUPPORTS_FEATURE: u32 = 60;
const AUTH_LIST: u32 = 66;
const AUTH_POLKIT: u32 = 70;
const PREPARE: u32 = 303;
const FINISH: u32 = 306;
const REGISTER_CLOSE_CALLBACK: u32 = 360;
const UNREGISTER_CLOSE_CALLBACK: u32 = 361;

/// Admits one VM, once.
pub(super) struct Gate {
    vm: Uuid,
    own: Element,
    firmware: Vec<PathBuf>,
    state: State,
}

enum State {
    Waiting,
    /// With the arguments of the last call.
    Prepared {
        cookie: Element,
        flags: u32,
    },
    Finished,
}

impl Gate {
    /// `definition` is the XML that this host would start the VM with.
    pub(super) fn new(vm: Uuid, definition: &str, firmware: Vec<PathBuf>) -> anyhow::Result<Self> {
        Ok(Self {
            vm,
            own: Element::parse(definition)?,
            firmware,
            state: State::Waiting,
        })
    }

    /// Only a refusal is an error: libvirt reports a broken connection.
    pub(super) async fn serve(
        mut self,
        libvirtd: impl AsyncRead + AsyncWrite,
        source: impl AsyncRead + AsyncWrite,
    ) -> anyhow::Result<()> {
        relay(libvirtd, source, move |frame| self.rewrite(frame))
            .await
            .context("the destination refuses the source's request")
    }

    /// Both frames lack their length.
    fn rewrite(&mut self, frame: &[u8]) -> anyhow::Result<Vec<u8>> {
        let mut from = Reader(frame);
        let header = from.header()?;
        let to = header.into_iter().fold(Writer::default(), Writer::number);
        let procedure = match header {
            [KEEPALIVE, VERSION, PING | PONG, MESSAGE, _, OK] => return Ok(to.0),
            [REMOTE, VERSION, procedure, CALL, _, OK] => procedure,
            _ => bail!("a migration needs no frame with the header {header:?}"),
        };
        let written = match procedure {
            AUTH_LIST | AUTH_POLKIT | REGISTER_CLOSE_CALLBACK | UNREGISTER_CLOSE_CALLBACK | CLOSE => to,
            // The name is present, and there are no flags.
            OPEN => to.number(1).text("qemu:///system").number(0),
            SUPPORTS_FEATURE => to.number(from.number()?),
            PREPARE => self.prepare(from, to)?,
            FINISH => self.finish(from, to)?,
            _ => bail!("a migration does not need libvirt's procedure {procedure}"),
        };
        Ok(written.0)
    }

    fn prepare(&mut self, mut from: Reader, to: Writer) -> anyhow::Result<Writer> {
        ensure!(matches!(self.state, State::Waiting), "the migration has already begun");
        let found = from
            .parameters()?
            .into_iter()
            .find(|(name, _)| *name == "destination_xml");
        let (_, xml) = found.context("the domain is missing")?;
        let domain = domain::rebuild(&self.own, &Element::parse(xml)?, &self.firmware)?;
        let source_cookie = Element::parse(from.text()?)?;

        let (xml, memory_uri, disks_uri) = (
            domain.to_string(),
            Channel::Memory.uri(self.vm),
            Channel::Disks.uri(self.vm),
        );
        let mut parameters = vec![("destination_xml", xml.as_str()), ("migrate_uri", memory_uri.as_str())];
        let mut flags = sys::VIR_MIGRATE_LIVE
            | sys::VIR_MIGRATE_PEER2PEER
            | sys::VIR_MIGRATE_PAUSED
            | sys::VIR_MIGRATE_PERSIST_DEST;
        let mut cookie = Element::new("qemu-migration", "");
        cookie.children.extend([
            self.own.required("name")?.clone(),
            self.own.required("uuid")?.clone(),
            Element::new("hostname", "source"),
            abi::checked(source_cookie.required("hostuuid")?)?,
        ]);
        let disks = domain::local_disks(&domain);
        if !disks.is_empty() {
            flags |= sys::VIR_MIGRATE_NON_SHARED_INC | sys::VIR_MIGRATE_NON_SHARED_SYNCHRONOUS_WRITES;
            parameters.push(("disks_uri", &disks_uri));
            parameters.extend(disks.into_iter().map(|disk| ("migrate_disks", disk)));
            // Without a list of disks and their sizes, libvirt creates none.
            cookie.children.push(Element::new("nbd", ""));
        }
        // The CPU in the cookie has the features that the guest really got.
        let first = abi::merged(cookie.clone(), &source_cookie, &["cpu", "capabilities"])?;
        let to = to.parameters(&parameters).text(&format!("{first}\0")).number(flags);
        // It becomes the persistent definition.
        cookie.children.push(domain);
        self.state = State::Prepared { cookie, flags };
        Ok(to)
    }

    fn finish(&mut self, mut from: Reader, to: Writer) -> anyhow::Result<Writer> {
        let State::Prepared { cookie, flags } = std::mem::replace(&mut self.state, State::Finished) else {
            bail!("there is no migration to finish");
        };
        let (_parameters, _cookie, _flags) = (from.parameters()?, from.text()?, from.number()?);
        let is_cancelled = from.number()? != 0;
        Ok(to
            .parameters(&[("destination_name", &self.own.required("name")?.text)])
            .text(&format!("{cookie}\0"))
            .number(flags)
            .number(is_cancelled.into()))
    }
}

/// The source's counterpart of [`Gate::serve`].
pub(super) async fn filter_replies(
    vm: Uuid,
    libvirtd: impl AsyncRead + AsyncWrite,
    destination: impl AsyncRead + AsyncWrite,
) -> anyhow::Result<()> {
    relay(libvirtd, destination, move |frame| rewrite_reply(vm, frame))
        .await
        .context("the source refuses the destination's reply")
}

/// libvirt itself refuses a reply whose procedure is not that of its call.
fn rewrite_reply(vm: Uuid, frame: &[u8]) -> anyhow::Result<Vec<u8>> {
    let mut from = Reader(frame);
    let header = from.header()?;
    let to = header.into_iter().fold(Writer::default(), Writer::number);
    let (procedure, status) = match header {
        [KEEPALIVE, VERSION, PING | PONG, MESSAGE, _, OK] => return Ok(to.0),
        [REMOTE, VERSION, procedure, REPLY, _, status @ (OK | ERROR)] => (procedure, status),
        _ => bail!("a migration needs no frame with the header {header:?}"),
    };
    match procedure {
        PREPARE if status == OK => {
            let cookie = from.text()?;
            // libvirtd would connect to `uri_out` as root. Without one it keeps the source's own.
            let is_own = from.number()? == 0 || from.text()? == Channel::Memory.uri(vm);
            ensure!(is_own, "it names another address for the VM's memory");
            Ok(to.text(cookie).number(0).0)
        }
        OPEN
        | CLOSE
        | SUPPORTS_FEATURE
        | AUTH_LIST
        | AUTH_POLKIT
        | PREPARE
        | FINISH
        | REGISTER_CLOSE_CALLBACK
        | UNREGISTER_CLOSE_CALLBACK => Ok(frame.to_vec()),
        _ => bail!("a migration does not need libvirt's procedure {procedure}"),
    }
}

/// Rewrites the other host's frames, and passes on those of this host's libvirtd unchanged.
async fn relay(
    libvirtd: impl AsyncRead + AsyncWrite,
    peer: impl AsyncRead + AsyncWrite,
    mut rewrite: impl FnMut(&[u8]) -> anyhow::Result<Vec<u8>>,
) -> anyhow::Result<()> {
    let ((mut from_libvirtd, mut to_libvirtd), (mut from_peer, mut to_peer)) = (split(libvirtd), split(peer));
    let filtering = async {
        while let Ok(length) = from_peer.read_u32().await {
            ensure!(
                (LENGTH_BYTES..=FRAME_BYTES_MAX).contains(&length),
                "a frame has {length} bytes"
            );
            let mut frame = vec![0; (length - LENGTH_BYTES) as usize];
            if from_peer.read_exact(&mut frame).await.is_err() {
                break;
            }
            let own = rewrite(&frame)?;
            let own = [&(own.len() as u32 + LENGTH_BYTES).to_be_bytes(), &own[..]].concat();
            if to_libvirtd.write_all(&own).await.is_err() {
                break;
            }
        }
        Ok(())
    };
    tokio::select! {
        done = filtering => done,
        _ = copy(&mut from_libvirtd, &mut to_peer) => Ok(()),
    }
}
