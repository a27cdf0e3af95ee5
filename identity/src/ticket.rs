//! Tickets let one host read or upload one image for a limited time, without a user's token.
//!
//! ```text
//! ticket = 1.EXPIRES.HOST.SIGNATURE      EXPIRES: milliseconds since the Unix epoch; HOST: its name in hexadecimal
//! SIGNATURE = hex of HMAC-SHA256(key, "1.EXPIRES.HOST.IMAGE")
//! key = BLAKE3 key derivation (context "halo image ticket v1") of the cluster's at-rest key
//! key for uploads = BLAKE3 key derivation (context "halo image upload ticket v1") of that key
//! key for volumes = the same with "halo volume ticket v1"; the volume service puts an attachment in place of IMAGE
//! ```
//! Any process with the cluster's key can issue and verify tickets, so nothing is stored. The image is signed but not included in
//! the ticket, so a ticket is valid only in a request for that image. A removed host gets no new tickets, and loses access
//! through its existing ones within [`TICKET_MS`].

use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;
use zeroize::Zeroizing;

/// How long a ticket is good for, milliseconds.
pub const TICKET_MS: u64 = 3_600_000;
/// The request header that carries one.
pub const TICKET_HEADER: &str = "x-image-ticket";

const CONTEXT: &str = "halo image ticket v1";
const UPLOAD_CONTEXT: &str = "halo image upload ticket v1";
const VOLUME_CONTEXT: &str = "halo volume ticket v1";
const VERSION: &str = "1";

/// Makes and checks tickets.
pub struct ImageTickets(Zeroizing<[u8; 32]>);

impl ImageTickets {
    /// Tickets of the cluster with this at-rest key.
    #[must_use]
    pub fn new(at_rest_key: &[u8; 32]) -> Self {
        Self(Zeroizing::new(blake3::derive_key(CONTEXT, at_rest_key)))
    }

    /// Tickets that allow an upload in place of a read. Neither kind is valid as the other.
    #[must_use]
    pub fn for_uploads(&self) -> Self {
        Self(Zeroizing::new(blake3::derive_key(UPLOAD_CONTEXT, &*self.0)))
    }

    /// Tickets for volumes, which are valid for no image.
    #[must_use]
    pub fn for_volumes(&self) -> Self {
        Self(Zeroizing::new(blake3::derive_key(VOLUME_CONTEXT, &*self.0)))
    }

    /// A ticket for `host` to read `image` from now on.
    #[must_use]
    pub fn make(&self, host: &str, image: &str, now_ms: u64) -> String {
        let expires_ms = now_ms.saturating_add(TICKET_MS);
        let open = format!("{VERSION}.{expires_ms}.{}", hex::encode(host));
        let signature = hex::encode(self.signed(&open, image).finalize().into_bytes());
        format!("{open}.{signature}")
    }

    /// The host that a ticket lets read `image` now, if it is one of ours.
    #[must_use]
    pub fn check(&self, ticket: &str, image: &str, now_ms: u64) -> Option<String> {
        let (open, signature) = ticket.rsplit_once('.')?;
        let signature = hex::decode(signature).ok()?;
        // In constant time, and before anything in the text is believed.
        self.signed(open, image).verify_slice(&signature).ok()?;
        let (expires_ms, host) = open.strip_prefix(VERSION)?.strip_prefix('.')?.split_once('.')?;
        let expires_ms: u64 = expires_ms.parse().ok()?;
        // A separator is no hexadecimal digit: no part of an image's id is ever taken for one of the host's name.
        let host = String::from_utf8(hex::decode(host).ok()?).ok()?;
        (now_ms < expires_ms).then_some(host)
    }

    fn signed(&self, open: &str, image: &str) -> Hmac<Sha256> {
        let mut mac = Hmac::<Sha256>::new_from_slice(&*self.0).expect("HMAC takes keys of any length");
        mac.update(open.as_bytes());
        mac.update(b".");
        mac.update(image.as_bytes());
        mac
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: u64 = 1_700_000_000_000;
    const HOST: &str = "node1.example.org";

    #[test]
    fn a_ticket_is_for_one_image_and_one_hour() {
        let tickets = ImageTickets::new(&[1; 32]);
        let ticket = tickets.make(HOST, "image-a", NOW);
        assert_eq!(tickets.check(&ticket, "image-a", NOW).as_deref(), Some(HOST));
        assert_eq!(
            tickets.check(&ticket, "image-a", NOW + TICKET_MS - 1).as_deref(),
            Some(HOST)
        );
        assert_eq!(tickets.check(&ticket, "image-a", NOW + TICKET_MS), None);
        assert_eq!(tickets.check(&ticket, "image-b", NOW), None);
        assert_eq!(ImageTickets::new(&[2; 32]).check(&ticket, "image-a", NOW), None);
    }

    #[test]
    fn sec_1_a_changed_ticket_opens_nothing() {
        let tickets = ImageTickets::new(&[1; 32]);
        let ticket = tickets.make(HOST, "image-a", NOW);
        for at in 0..ticket.len() {
            let mut changed = ticket.clone().into_bytes();
            changed[at] ^= 1;
            let changed = String::from_utf8(changed).expect("ASCII stays ASCII");
            assert_eq!(tickets.check(&changed, "image-a", NOW), None, "{changed}");
        }
        for text in ["", ".", "1", "1...", &ticket[..ticket.len() - 2], &ticket[1..]] {
            assert_eq!(tickets.check(text, "image-a", NOW), None, "{text}");
        }
    }

    #[test]
    fn no_part_of_an_image_passes_for_one_of_the_host() {
        let tickets = ImageTickets::new(&[1; 32]);
        let ticket = tickets.make("a", "b.c", NOW);
        let (open, signature) = ticket.rsplit_once('.').expect("it has a signature");
        assert_eq!(tickets.check(&format!("{open}.b.{signature}"), "c", NOW), None);
    }
}
