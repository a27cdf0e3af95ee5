//! What the volume service needs to back up a server: its description, and an instant at which its guest cannot write.

mod settings;

use std::time::Duration;

use compute_protocol::{HOLD_FEATURE, HOLD_SECONDS_MAX, QuestionKind, Reply};
use futures::future::BoxFuture;
use openstack::Refusal;
use tokio::time::timeout;
use uuid::Uuid;
use volume::{Consistency, ServerDescription};

pub(crate) use self::settings::Settings;
use crate::Compute;
use crate::desired_state::require_host;
use crate::rows::{DesiredState, Server, names};
use crate::servers::{no_such, old_agent};
use crate::state::PowerState;

const SETTINGS_BYTES_MAX: usize = 128 << 10;
/// Includes the guest's freeze.
const HELD_WITHIN: Duration = Duration::from_secs(30);
/// The rest of the hold is for the messages.
const CAPTURED_WITHIN: Duration = Duration::from_secs(HOLD_SECONDS_MAX - 5);

type Capture<'a> = BoxFuture<'a, Result<(), Refusal>>;

fn cannot(server: Uuid, why: &str) -> Refusal {
    Refusal::Conflict(format!("Instance {server} cannot be backed up: {why}."))
}

/// Set if its guest cannot write until its row changes.
fn at_rest(server: &Server) -> Option<Consistency> {
    match (server.wish, server.power) {
        _ if server.is_offloaded() => Some(Consistency::Stopped),
        (DesiredState::Stop, PowerState::Shutdown | PowerState::Crashed) => Some(Consistency::Stopped),
        (DesiredState::Pause, PowerState::Paused) | (DesiredState::Suspend, PowerState::Suspended) => {
            Some(Consistency::Paused)
        }
        _ => None,
    }
}

async fn in_time(server: Uuid, capture: Capture<'_>) -> Result<(), Refusal> {
    let captured = timeout(CAPTURED_WITHIN, capture).await;
    captured.map_err(|_| cannot(server, "the snapshots of its volumes took too long; try again"))?
}

impl Compute {
    async fn backup_obstacle(&self, server: &Server) -> Result<Option<Refusal>, Refusal> {
        let why = if !server.volumes.iter().any(|mapping| mapping.boot) {
            "its root disk is not a volume; use `openstack server image create`, and back up each volume by itself"
        } else if server.task.is_some() || server.operation.is_some() {
            "an action or a migration is in progress; try again when it has ended"
        } else if server.has_volume_change() {
            "one of its volumes is unavailable, or is being attached or detached; try again later"
        } else if at_rest(server).is_some() {
            return Ok(None);
        } else if let (Some(placement), DesiredState::Run, PowerState::Running) =
            (&server.placement, server.wish, server.power)
        {
            let is_supported = self.supports(&placement.host, HOLD_FEATURE).await?;
            return Ok((!is_supported).then(|| old_agent(server.id)));
        } else {
            "it is neither running nor stopped; stop or hard-reboot it first"
        };
        Ok(Some(cannot(server.id, why)))
    }

    async fn describe_for_backup(&self, id: Uuid) -> Result<Option<ServerDescription>, Refusal> {
        let server = self.server(id).await?.map(|stored| stored.row);
        let Some(mut server) = server.filter(|server| server.wish != DesiredState::Delete) else {
            return Ok(None);
        };
        server.volumes.sort_by_key(|mapping| !mapping.boot);
        let user_data = self.ledger.record(&names::data(id)).await?;
        let user_data = user_data.map(|data| String::from_utf8_lossy(&data.value).into_owned());
        let settings = Settings::of(&server, user_data, &self.network.current().await?);
        let settings = serde_json::to_value(settings).map_err(Refusal::internal)?;
        let obstacle = match settings.to_string().len() > SETTINGS_BYTES_MAX {
            true => Some(cannot(id, "its settings exceed 128 KiB; remove some of its metadata")),
            false => self.backup_obstacle(&server).await?,
        };
        Ok(Some(ServerDescription {
            volumes: server.volumes.iter().map(|mapping| mapping.volume).collect(),
            project: server.project,
            name: server.name,
            settings,
            obstacle: obstacle.map(|refusal| refusal.to_string()),
        }))
    }

    async fn while_quiesced(&self, id: Uuid, capture: Capture<'_>) -> Result<Consistency, Refusal> {
        let before = self.server(id).await?.ok_or_else(|| no_such(id))?;
        if let Some(refusal) = self.backup_obstacle(&before.row).await? {
            return Err(refusal);
        }
        let resting = at_rest(&before.row);
        let consistency = match resting {
            Some(consistency) => in_time(id, capture).await.map(|()| consistency)?,
            None => self.while_held(require_host(&before.row)?, id, capture).await?,
        };
        let after = self.server(id).await?.ok_or_else(|| no_such(id))?;
        // A host knows nothing of an evacuation that started the VM elsewhere.
        match after.version == before.version || (resting.is_none() && after.row.placement == before.row.placement) {
            true => Ok(consistency),
            false => Err(cannot(id, "it changed while its volumes were captured; try again")),
        }
    }

    async fn while_held(&self, host: &str, id: Uuid, capture: Capture<'_>) -> Result<Consistency, Refusal> {
        let hold = self.ledger.new_id();
        let held = self
            .call_within(HELD_WITHIN, host, id, QuestionKind::Hold { hold })
            .await;
        let captured = match &held {
            Ok(Reply::Held { .. }) => in_time(id, capture).await,
            Ok(Reply::Refused { why }) => return Err(cannot(id, why)),
            _ => Err(Refusal::Unavailable),
        };
        // Also without a reply, which may have been lost.
        let released = self.call(host, id, QuestionKind::Release { hold }).await;
        let held = held?;
        captured?;
        match released? {
            Reply::Refused { why } => Err(cannot(id, &why)),
            reply if reply != held => Err(cannot(id, "it ran while its volumes were captured; try again")),
            Reply::Held { frozen: true, .. } => Ok(Consistency::Frozen),
            _ => Ok(Consistency::Paused),
        }
    }
}

impl volume::Servers for Compute {
    fn describe(&self, server: Uuid) -> BoxFuture<'_, Result<Option<ServerDescription>, Refusal>> {
        Box::pin(self.describe_for_backup(server))
    }

    fn quiesced<'a>(
        &'a self,
        server: Uuid,
        capture: BoxFuture<'a, Result<(), Refusal>>,
    ) -> BoxFuture<'a, Result<Consistency, Refusal>> {
        Box::pin(self.while_quiesced(server, capture))
    }
}
