//! Tickets, which let one host open one volume during one attachment, until the volume is restored.
//!
//! ```text
//! ticket = SCOPE:SIGNED     SIGNED: a version 1 ticket of `identity::ticket` for the host and "VOLUME/SCOPE"
//! SCOPE  = ATTACHMENT               for timeline 0, as in release 0.3
//!        | ATTACHMENT/TIMELINE      see `Volumes::timeline`; in decimal
//! ```
//! A ticket has no expiry time, because a relay must be able to reconnect while its agent is down.

use identity::ticket::ImageTickets;
use uuid::Uuid;

use crate::records::Destination;
use crate::{Volume, Volumes};

/// A ticket with a valid signature. Its attachment may have ended.
#[derive(Clone)]
pub(super) struct Ticket {
    pub(super) volume: Uuid,
    attachment: Uuid,
    pub(super) host: String,
    pub(super) timeline: u64,
}

impl Ticket {
    pub(super) fn destination<'a>(&self, volume: &'a Volume) -> Option<&'a Destination> {
        let current = volume
            .attachment
            .as_ref()
            .filter(|current| current.id == self.attachment)?;
        current.destination.as_ref().filter(|to| to.host == self.host)
    }

    pub(super) fn opens(&self, volume: &Volume) -> bool {
        let current = volume.attachment.as_ref().filter(|_| volume.has_disk());
        current.is_some_and(|current| current.id == self.attachment && current.host.as_ref() == Some(&self.host))
    }
}

impl Volumes {
    /// The secret with which `host` opens the volume while it has this attachment and [timeline](Self::timeline). A client that
    /// has cached data of another timeline must not get it.
    #[must_use]
    pub fn ticket(&self, volume: Uuid, attachment: Uuid, host: &str, timeline: u64) -> String {
        let scope = match timeline {
            0 => attachment.to_string(),
            _ => format!("{attachment}/{timeline}"),
        };
        let tickets = self.identity.image_tickets().for_volumes();
        let signed = tickets.make(host, &format!("{volume}/{scope}"), u64::MAX);
        format!("{scope}:{signed}")
    }

    pub(super) fn verify_ticket(&self, volume: Uuid, text: &str) -> Option<Ticket> {
        let tickets = self.identity.image_tickets().for_volumes();
        verify(&tickets, volume, text, self.ledger.now_ms())
    }
}

fn verify(tickets: &ImageTickets, volume: Uuid, text: &str, now_ms: u64) -> Option<Ticket> {
    let (scope, signed) = text.split_once(':')?;
    let (attachment, timeline) = scope.split_once('/').unwrap_or((scope, "0"));
    Some(Ticket {
        volume,
        attachment: attachment.parse().ok()?,
        host: tickets.check(signed, &format!("{volume}/{scope}"), now_ms)?,
        timeline: timeline.parse().ok()?,
    })
}

/// For the fuzzer: a scope and a host, which are signed here, and a forged scope or ticket, one a line.
pub fn fuzz(bytes: &[u8]) -> String {
    let given = String::from_utf8_lossy(bytes);
    let mut lines = given.lines();
    let [scope, host, forged] = [(); 3].map(|()| lines.next().unwrap_or_default());
    let (tickets, volume) = (ImageTickets::new(&[1; 32]).for_volumes(), Uuid::from_u128(1));
    let signed = tickets.make(host, &format!("{volume}/{scope}"), u64::MAX);
    let real = format!("{scope}:{signed}");
    for other in [
        forged.to_owned(),
        format!("{forged}:{signed}"),
        format!("{real}{forged}"),
    ] {
        assert!(
            other == real || verify(&tickets, volume, &other, 0).is_none(),
            "a changed ticket opens nothing"
        );
    }
    assert!(
        verify(&tickets, Uuid::nil(), &real, 0).is_none(),
        "it opens no other volume"
    );
    let Some(ticket) = verify(&tickets, volume, &real, 0) else {
        return "refused".to_owned();
    };
    assert_eq!(ticket.host, host);
    format!("{} {}", ticket.timeline.leading_zeros(), forged.contains(':'))
}
