//! The consoles that show a VM's screen or serial port in a browser.
//!
//! ```text
//! browser --WebSocket, one-time token--> any compute process <--tunnel-- agent --Unix socket--> QEMU
//! ```

mod relay;
mod sessions;
#[cfg(test)]
mod tests;
mod tokens;
mod websocket;

use compute_protocol::vnc::Device;
use compute_protocol::{QuestionKind, Reply};
use openstack::Refusal;
use uuid::Uuid;

pub(crate) use sessions::Sessions;
pub(crate) use tokens::record_name;
pub(crate) use websocket::router;

use crate::rows::Server;
use crate::service::Compute;
use crate::state::{TaskState, VmState};

impl Compute {
    /// A new console URL. Halo's page reads the fragment. `path` is for clients that open the WebSocket themselves.
    pub(crate) async fn console_url(&self, base: &str, server: &Server, device: Device) -> Result<String, Refusal> {
        let host = running_on(server)?;
        self.require_agent(server).await?;
        self.request_vnc(host, server.id, device, None).await?;
        let token = self.issue_token(server.id, device).await?;
        Ok(match device {
            Device::Screen => format!("{base}/vnc/?path=vnc%2Fsocket%3Ftoken%3D{token}#token={token}"),
            Device::Serial => format!("{}/vnc/socket?token={token}", base.replacen("http", "ws", 1)),
        })
    }

    /// Has the host open a session's tunnel. Without a session it only checks that it could.
    async fn request_vnc(
        &self,
        host: &str,
        server: Uuid,
        device: Device,
        session: Option<Uuid>,
    ) -> Result<(), Refusal> {
        let question = match device {
            Device::Screen => QuestionKind::Vnc { session },
            Device::Serial => QuestionKind::Serial { session },
        };
        match self.call(host, server, question).await? {
            Reply::Vnc => Ok(()),
            Reply::Refused { why } => Err(unavailable(&why)),
            _ => Err(unavailable("the host sent an unexpected response")),
        }
    }
}

/// The host of a server whose state allows a console.
fn running_on(server: &Server) -> Result<&str, Refusal> {
    let is_off = matches!(
        server.state,
        VmState::Building | VmState::Stopped | VmState::Suspended | VmState::Shelved
    );
    match &server.placement {
        Some(placement) if !is_off && server.task != Some(TaskState::Deleting) => Ok(&placement.host),
        _ => Err(unavailable("the VM is not running")),
    }
}

fn unavailable(why: &str) -> Refusal {
    Refusal::Conflict(format!("The console is not available: {why}."))
}
