//! Where `web-download` may connect: a pure function of the destination address and the settings.
//!
//! An IPv6 address that only embeds an IPv4 address counts as that address, since a gateway would send the packets there.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use ipnet::IpNet;

use super::proxy::Proxy;
use crate::service::ImageSettings;

/// What the settings open.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Destinations {
    ports: Vec<u16>,
    /// Networks that are open although the internet does not lead there.
    networks: Vec<IpNet>,
    /// The way to all other addresses, if they cannot be reached directly.
    proxy: Option<Proxy>,
}

impl Default for Destinations {
    fn default() -> Self {
        Self {
            ports: ImageSettings::default().import_ports,
            networks: Vec::new(),
            proxy: None,
        }
    }
}

/// Why nothing is connected to an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Closed {
    #[error("port {0} is not allowed for imports")]
    Port(u16),
    #[error("its address is {0}, which is not allowed for imports")]
    Address(&'static str),
}

impl Destinations {
    /// Opens what operators set.
    ///
    /// # Errors
    /// With the setting that is wrong, and why.
    pub fn new(settings: &ImageSettings) -> Result<Self, String> {
        let networks = settings.import_networks.iter().map(|text| {
            let network = text.parse().or_else(|_| text.parse::<IpAddr>().map(IpNet::from));
            network.map_err(|_| format!("import_networks: '{text}' is not a valid network"))
        });
        let proxy = settings.import_proxy.as_ref().map(|text| {
            // The text may hold a password, so the error does not repeat it.
            Proxy::parse(text, settings.import_proxy_resolves)
                .ok_or("import_proxy: it is not of the form http://HOST:PORT or http://USER:PASSWORD@HOST:PORT")
        });
        Ok(Self {
            ports: settings.import_ports.clone(),
            networks: networks.collect::<Result<_, _>>()?,
            proxy: proxy.transpose()?,
        })
    }

    pub(crate) fn proxy(&self) -> Option<&Proxy> {
        self.proxy.as_ref()
    }

    /// Whether the address is in one of the operator's own networks, which are reached without the proxy.
    pub(crate) fn is_listed(&self, address: IpAddr) -> bool {
        self.networks.iter().any(|network| network.contains(&carried(address)))
    }

    pub(crate) fn check_port(&self, port: u16) -> Result<(), Closed> {
        self.ports.contains(&port).then_some(()).ok_or(Closed::Port(port))
    }

    /// Whether this very address may be connected to.
    pub(crate) fn check(&self, to: SocketAddr) -> Result<(), Closed> {
        self.check_port(to.port())?;
        if self.is_listed(to.ip()) {
            return Ok(());
        }
        let closed = match carried(to.ip()) {
            IpAddr::V4(address) => kind_of_v4(address),
            IpAddr::V6(address) => kind_of_v6(address),
        };
        closed.map_or(Ok(()), |kind| Err(Closed::Address(kind)))
    }
}

/// The IPv4 address that an IPv6 one carries, else the address itself.
fn carried(address: IpAddr) -> IpAddr {
    let IpAddr::V6(v6) = address else {
        return address;
    };
    let pair = |high: u16, low: u16| {
        let ([a, b], [c, d]) = (high.to_be_bytes(), low.to_be_bytes());
        IpAddr::V4(Ipv4Addr::new(a, b, c, d))
    };
    match v6.segments() {
        // Loopback and unspecified are addresses of their own.
        [0, 0, 0, 0, 0, 0, 0, 0 | 1] => address,
        // Mapped (::ffff:0:0/96), compatible (::/96), translated (::ffff:0:0:0/96), NAT64 (64:ff9b::/96).
        [0, 0, 0, 0, 0, 0 | 0xffff, high, low]
        | [0, 0, 0, 0, 0xffff, 0, high, low]
        | [0x64, 0xff9b, 0, 0, 0, 0, high, low] => pair(high, low),
        // 6to4.
        [0x2002, high, low, ..] => pair(high, low),
        _ => address,
    }
}

/// What keeps an IPv4 address from being the internet's; none for one that is.
fn kind_of_v4(address: Ipv4Addr) -> Option<&'static str> {
    match address.octets() {
        [0, ..] => Some("unspecified"),
        [127, ..] => Some("loopback"),
        [169, 254, ..] => Some("link-local"),
        [10, ..] | [172, 16..=31, ..] | [192, 168, ..] => Some("private"),
        [100, 64..=127, ..] => Some("shared"),
        [224..=239, ..] => Some("multicast"),
        [192, 0, 0, _] | [198, 18 | 19, ..] | [240..=255, ..] => Some("reserved"),
        _ => None,
    }
}

/// The same for IPv6, whose internet is 2000::/3.
fn kind_of_v6(address: Ipv6Addr) -> Option<&'static str> {
    match address.segments() {
        [0, 0, 0, 0, 0, 0, 0, 0] => Some("unspecified"),
        [0, 0, 0, 0, 0, 0, 0, 1] => Some("loopback"),
        [0xfe80..=0xfebf, ..] => Some("link-local"),
        [0xfc00..=0xfdff, ..] | [0xfec0..=0xfeff, ..] => Some("private"),
        [0xff00..=0xffff, ..] => Some("multicast"),
        // Tunnels, overlays and measurements.
        [0x2001, 0..=0x1ff, ..] => Some("reserved"),
        [0x2000..=0x3fff, ..] => None,
        _ => Some("reserved"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(open: &Destinations, to: &str) -> Result<(), Closed> {
        open.check(to.parse().expect("an address"))
    }

    #[test]
    fn only_the_internet_is_open() {
        let open = Destinations::default();
        for (address, kind) in [
            ("127.0.0.1", "loopback"),
            ("127.255.0.9", "loopback"),
            ("0.0.0.0", "unspecified"),
            ("10.0.0.1", "private"),
            ("172.16.0.1", "private"),
            ("172.31.255.255", "private"),
            ("192.168.1.1", "private"),
            ("100.64.0.1", "shared"),
            ("100.127.255.255", "shared"),
            ("169.254.0.1", "link-local"),
            ("224.0.0.1", "multicast"),
            ("239.1.2.3", "multicast"),
            ("255.255.255.255", "reserved"),
            ("198.18.0.1", "reserved"),
            ("[::1]", "loopback"),
            ("[::]", "unspecified"),
            ("[fe80::1]", "link-local"),
            ("[fd00::1]", "private"),
            ("[ff02::1]", "multicast"),
            ("[2001::1]", "reserved"),
            ("[64:ff9b:1::1]", "reserved"),
            // The same in other clothes.
            ("[::ffff:127.0.0.1]", "loopback"),
            ("[::127.0.0.1]", "loopback"),
            ("[::ffff:0:10.0.0.1]", "private"),
            ("[64:ff9b::10.0.0.1]", "private"),
            ("[64:ff9b::169.254.0.1]", "link-local"),
            ("[2002:a00:1::1]", "private"),
        ] {
            let refused = check(&open, &format!("{address}:80"));
            assert_eq!(refused, Err(Closed::Address(kind)), "{address}");
        }
        for address in [
            "203.0.113.5",
            "172.15.0.1",
            "172.32.0.1",
            "100.63.0.1",
            "[2001:db8::1]",
            "[64:ff9b::203.0.113.5]",
            "[::ffff:203.0.113.5]",
        ] {
            assert_eq!(check(&open, &format!("{address}:443")), Ok(()), "{address}");
        }
        assert_eq!(check(&open, "203.0.113.5:22"), Err(Closed::Port(22)));
    }

    #[test]
    fn settings_open_ports_and_networks() {
        let with = |networks: &[&str]| ImageSettings {
            import_ports: vec![8080],
            import_networks: networks.iter().map(|text| (*text).to_owned()).collect(),
            ..ImageSettings::default()
        };
        let open = Destinations::new(&with(&["10.1.0.0/16", "fd00::/8", "192.168.0.7"])).expect("networks");
        for (to, may) in [
            ("10.1.2.3:8080", true),
            ("[::ffff:10.1.2.3]:8080", true),
            ("[64:ff9b::10.1.2.3]:8080", true),
            ("10.2.0.1:8080", false),
            ("192.168.0.7:8080", true),
            ("192.168.0.8:8080", false),
            ("[fd12::1]:8080", true),
            ("203.0.113.5:8080", true),
            ("10.1.2.3:80", false),
        ] {
            assert_eq!(check(&open, to).is_ok(), may, "{to}");
        }
        let wrong = Destinations::new(&with(&["10.1.0.0/33"]));
        assert_eq!(
            wrong,
            Err("import_networks: '10.1.0.0/33' is not a valid network".to_owned())
        );
    }
}
