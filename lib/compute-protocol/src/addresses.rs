//! Address types that are validated when parsed, so that they can be written into a configuration without escaping.

use std::fmt;
use std::net::Ipv4Addr;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

/// An Ethernet address, written `fa:16:3e:00:00:01`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Mac(pub [u8; 6]);

/// An IPv4 network, written `10.0.0.0/24`. The bits behind the prefix are zero.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Cidr {
    network: Ipv4Addr,
    prefix: u8,
}

/// The text is no such address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AddressError {
    /// Not six pairs of hexadecimal digits with colons.
    Mac,
    /// Not `a.b.c.d/n`, or with bits behind the prefix.
    Cidr,
}

impl Cidr {
    /// The network that `address` lies in.
    #[must_use]
    pub fn around(address: Ipv4Addr, prefix: u8) -> Option<Self> {
        let network = Ipv4Addr::from_bits(address.to_bits() & mask(prefix)?);
        Some(Self { network, prefix })
    }

    /// Its first address.
    #[must_use]
    pub fn network(self) -> Ipv4Addr {
        self.network
    }

    /// How many bits name the network.
    #[must_use]
    pub fn prefix(self) -> u8 {
        self.prefix
    }

    /// The mask in dotted form.
    #[must_use]
    pub fn netmask(self) -> Ipv4Addr {
        Ipv4Addr::from_bits(mask(self.prefix).unwrap_or(u32::MAX))
    }

    /// The network of one address.
    #[must_use]
    pub fn single(address: Ipv4Addr) -> Self {
        Self {
            network: address,
            prefix: 32,
        }
    }

    /// Its last address.
    #[must_use]
    pub fn broadcast(self) -> Ipv4Addr {
        self.network | !self.netmask()
    }

    /// Whether the two have an address in common.
    #[must_use]
    pub fn overlaps(self, other: Self) -> bool {
        self.contains(other.network) || other.contains(self.network)
    }

    /// Whether `address` lies in it.
    #[must_use]
    pub fn contains(self, address: Ipv4Addr) -> bool {
        Self::around(address, self.prefix) == Some(self)
    }
}

/// The bits that name the network; none past 32.
fn mask(prefix: u8) -> Option<u32> {
    let behind = 32_u32.checked_sub(u32::from(prefix))?;
    Some(u32::MAX.checked_shl(behind).unwrap_or(0))
}

impl fmt::Display for Mac {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [a, b, c, d, e, g] = self.0;
        write!(f, "{a:02x}:{b:02x}:{c:02x}:{d:02x}:{e:02x}:{g:02x}")
    }
}

impl FromStr for Mac {
    type Err = AddressError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let mut pairs = text.split(':');
        let mut mac = [0; 6];
        for byte in &mut mac {
            let pair = pairs.next().filter(|pair| pair.len() == 2).ok_or(AddressError::Mac)?;
            if !pair.bytes().all(|digit| digit.is_ascii_hexdigit()) {
                return Err(AddressError::Mac);
            }
            *byte = u8::from_str_radix(pair, 16).map_err(|_| AddressError::Mac)?;
        }
        pairs.next().map_or(Ok(Self(mac)), |_| Err(AddressError::Mac))
    }
}

impl fmt::Display for Cidr {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.network, self.prefix)
    }
}

impl FromStr for Cidr {
    type Err = AddressError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (network, prefix) = text.split_once('/').ok_or(AddressError::Cidr)?;
        let network = network.parse().map_err(|_| AddressError::Cidr)?;
        let prefix = prefix.parse().map_err(|_| AddressError::Cidr)?;
        Self::around(network, prefix)
            .filter(|cidr| cidr.network == network)
            .ok_or(AddressError::Cidr)
    }
}

impl fmt::Display for AddressError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Mac => "expected a MAC address such as fa:16:3e:00:00:01",
            Self::Cidr => "expected an IPv4 network such as 10.0.0.0/24, with all host bits zero",
        })
    }
}

impl std::error::Error for AddressError {}

macro_rules! as_text {
    ($address:ty) => {
        impl Serialize for $address {
            fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
                to.collect_str(self)
            }
        }

        impl<'de> Deserialize<'de> for $address {
            fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
                String::deserialize(from)?.parse().map_err(de::Error::custom)
            }
        }
    };
}

as_text!(Mac);
as_text!(Cidr);
