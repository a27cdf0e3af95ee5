//! Maps an address to one client (an IPv4 address or an IPv6 /64), for everything that is counted by address.

use std::net::{IpAddr, Ipv6Addr};

/// The part of an IPv6 address that belongs to one customer, who has all others that begin with it as well.
const IPV6_CUSTOMER: u128 = !0 << 64;

/// One address for all that a customer has, however it is written.
#[must_use]
pub fn customer(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() & IPV6_CUSTOMER).into(),
        address @ IpAddr::V4(_) => address,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_counts_however_it_is_written_and_a_customer_has_one() {
        let of = |text: &str| customer(text.parse().expect("an address"));
        assert_eq!(of("192.0.2.1"), of("::ffff:192.0.2.1"));
        assert_ne!(of("192.0.2.1"), of("192.0.2.2"));
        assert_eq!(of("2001:db8::1"), of("2001:db8::2"));
        assert_ne!(of("2001:db8:0:1::1"), of("2001:db8:0:2::1"));
    }
}
