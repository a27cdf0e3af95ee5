//! Makes a protected VM's traffic depend on the host's lease, and reports when it does.

use std::sync::Arc;

use compute_protocol::{Event, Machine};

use super::Worker;
use crate::blocking;

pub(super) const CONFIRM_AGAIN_AFTER: std::time::Duration = std::time::Duration::from_secs(2);

impl Worker {
    /// A failure blocks no step: a network without its rules takes no VM, and no confirmation is sent.
    pub(super) async fn set_leased(&mut self, is_leased: bool) -> bool {
        self.leased = Some(is_leased);
        let (host, id) = (Arc::clone(&self.host), self.id);
        let set = blocking(move || host.set_leased(id, is_leased)).await;
        set.inspect_err(|error| tracing::warn!(machine = %id, %error, "cannot update the lease"))
            .unwrap_or(false)
    }

    /// Returns whether nothing is left to confirm.
    pub(super) async fn confirm_lease(&mut self, wish: &Machine) -> bool {
        let event = wish.lease.map(|policy| Event::Leased {
            policy,
            revision: wish.revision,
        });
        if let Some(event) = event.filter(|event| self.confirmed_lease.as_ref() != Some(event)) {
            if !self.set_leased(true).await
                || !self
                    .report(wish, event.clone())
                    .await
                    .is_ok_and(|verdict| verdict.accepted)
            {
                return false;
            }
            self.confirmed_lease = Some(event);
        }
        true
    }

    /// A lost host gets its lease back once it has reported the deletion, and must no longer have the floating IPs by then.
    pub(super) async fn release_lease(&mut self, wish: &Machine) -> bool {
        let (host, id) = (Arc::clone(&self.host), self.id);
        if wish.left && !host.networks.view().has_released(id) && blocking(move || host.needs_lease(id)).await {
            return false;
        }
        self.set_leased(false).await;
        true
    }
}
