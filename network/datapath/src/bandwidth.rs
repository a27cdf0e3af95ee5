//! Limits a tap's bandwidth. A queue exists only where a link sends, so what the guest sends passes an ifb device.

use compute_protocol::NicLimit;

use crate::Result;
use crate::namespace::Namespace;

/// A segment that the sender has left to the NIC to split, with its headers.
const PACKET_BYTES_MAX: u64 = 80 << 10;
const QUEUED_MS: u64 = 50;

fn ifb(tap: &str) -> String {
    tap.replacen("halo", "ifb-", 1)
}

fn queue(link: &str, limit: NicLimit) -> String {
    let (average, peak) = (u64::from(limit.average), u64::from(limit.peak));
    // A smaller bucket would lose tokens whenever the timer is late.
    let burst = (u64::from(limit.burst) << 10)
        .max(average * 10)
        .max(2 * PACKET_BYTES_MAX);
    let bytes = (average * QUEUED_MS).clamp(4 * PACKET_BYTES_MAX, 16 << 20);
    let peak = (peak > average).then(|| format!(" peakrate {peak}kbps mtu {PACKET_BYTES_MAX}"));
    format!(
        "qdisc replace dev {link} root tbf rate {average}kbps burst {burst} limit {bytes}{}\n",
        peak.unwrap_or_default()
    )
}

/// A tap's limits never change: a resize makes a new one.
pub(crate) fn limit(place: Namespace, tap: &str, [inbound, outbound]: [NicLimit; 2]) -> Result {
    let mut commands = String::from_iter((inbound.average > 0).then(|| queue(tap, inbound)));
    if outbound.average > 0 {
        let ifb = ifb(tap);
        if !place.links()?.contains(&ifb) {
            place.ip(&format!("link add {ifb} up type ifb\n"))?;
        }
        commands += &queue(&ifb, outbound);
        commands += &format!(
            "qdisc replace dev {tap} ingress\nfilter delete dev {tap} ingress\n\
             filter add dev {tap} ingress protocol all u32 match u32 0 0 action mirred egress redirect dev {ifb}\n"
        );
    }
    place.batch("tc", "-batch", &commands)
}

/// Whether a link is the ifb device of a tap that is gone.
pub(crate) fn is_unused(link: &str, present: &std::collections::BTreeSet<String>) -> bool {
    link.strip_prefix("ifb-")
        .is_some_and(|rest| !present.contains(&format!("halo{rest}")))
}
