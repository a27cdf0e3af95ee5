//! Moves that the service makes for the operator: drains, balancing, and restarts after a host's loss. Every compute process
//! runs the same rounds, and each step is a conditional entry, so there is no leader.
//!
//! ```text
//! maintenance/restart    Policy
//! maintenance/balance    Queue
//! ```
//! A host's drain and its loss are in its row.

mod balance;
mod documents;
mod drain;
mod fleet;
mod hosted;
mod loss;
mod restart;

use std::time::Duration;

use http::StatusCode;
use openstack::Refusal;

use crate::servers::Origin;
use crate::service::Compute;
pub use documents::*;
pub(crate) use restart::Policy;

const ROUND_EVERY: Duration = Duration::from_secs(1);
/// For one drain, and for balancing.
const MOVES_AT_ONCE: usize = 2;
/// Stands for the user in the action log and the audit log.
const ACTOR: &str = "halo";

impl Compute {
    /// Records in this log what the service does by itself.
    #[must_use]
    pub fn with_audit(self, audit: audit::AuditLog) -> Self {
        Self { audit, ..self }
    }

    pub(crate) async fn maintain_hosts(&self) {
        let (mut losses, mut pace) = (loss::Watch::new(), balance::Pace::default());
        // A long plan must not delay a restart.
        let restarting = async {
            loop {
                if !pause_after(self.watch_losses(&mut losses).await).await {
                    losses = loss::Watch::new();
                }
            }
        };
        let moving = async {
            loop {
                pause_after(
                    self.continue_drains()
                        .await
                        .and(self.continue_balancing(&mut pace).await),
                )
                .await;
            }
        };
        let hosting = async {
            loop {
                match self.place_hosted_ports().await {
                    Ok(true) => tokio::time::sleep(ROUND_EVERY / 20).await,
                    round => _ = pause_after(round.map(drop)).await,
                }
            }
        };
        tokio::join!(restarting, moving, hosting);
    }

    pub(crate) fn own_origin(&self, project: &str) -> Origin {
        Origin {
            user: ACTOR.into(),
            project: project.to_owned(),
            request: format!("req-{}", self.ledger.new_id()),
            began_ms: self.ledger.now_ms(),
            overrides_lock: true,
        }
    }

    fn record_decision(&self, action: &'static str, resource: String, host: &str) {
        tracing::info!(action, resource, host, "host maintenance");
        metrics::counter!("halo_compute_maintenance_total", "action" => action).increment(1);
        let trail = self.audit.trail("compute", None, None);
        trail.identify(|| audit::Actor {
            user: Some(ACTOR.into()),
            ..audit::Actor::default()
        });
        let mut change = trail.change(|| (action.to_owned(), resource));
        change.detail("host", host);
        change.end(StatusCode::OK, None);
    }
}

async fn pause_after(round: Result<(), Refusal>) -> bool {
    let is_ok = round
        .inspect_err(|error| tracing::debug!(%error, "host maintenance failed; retrying"))
        .is_ok();
    tokio::time::sleep(ROUND_EVERY).await;
    is_ok
}
