//! Tickets, which let one host open one volume during one attachment.
//!
//! ```text
//! ticket = ATTACHMENT:SIGNED     SIGNED: a version 1 ticket of `identity::ticket` for the host and "VOLUME/ATTACHMENT"
//! ```
//! A ticket has no expiry time, because a relay must be able to reconnect while its agent is down.

use uuid::Uuid;

use crate::{Volume, Volumes};

/// A ticket with a valid signature. Its attachment may have ended.
#[derive(Clone)]
pub(super) struct Ticket {
    pub(super) volume: Uuid,
    attachment: Uuid,
    pub(super) host: String,
}

impl Ticket {
    pub(super) fn opens(&self, volume: &Volume) -> bool {
        let current = volume.attachment.as_ref().filter(|_| volume.has_disk());
        current.is_some_and(|current| current.id == self.attachment && current.host.as_ref() == Some(&self.host))
    }
}

impl Volumes {
    /// The secret with which `host` opens the volume while it has this attachment.
    #[must_use]
    pub fn ticket(&self, volume: Uuid, attachment: Uuid, host: &str) -> String {
        let tickets = self.identity.image_tickets().for_volumes();
        let signed = tickets.make(host, &format!("{volume}/{attachment}"), u64::MAX);
        format!("{attachment}:{signed}")
    }

    pub(super) fn verify_ticket(&self, volume: Uuid, text: &str) -> Option<Ticket> {
        let (attachment, signed) = text.split_once(':')?;
        let attachment = attachment.parse().ok()?;
        let tickets = self.identity.image_tickets().for_volumes();
        let host = tickets.check(signed, &format!("{volume}/{attachment}"), self.ledger.now_ms())?;
        Some(Ticket {
            volume,
            attachment,
            host,
        })
    }
}
