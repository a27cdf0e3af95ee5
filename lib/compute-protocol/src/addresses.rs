//! Address types that are validated when parsed, so that they can be written into a configuration without escaping.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

/// An Ethernet address, written `fa:16:3e:00:00:01`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Mac(pub [u8; 6]);

/// A network, written `10.0.0.0/24`. The bits behind the prefix are zero.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Prefix<A> {
    network: A,
    prefix: u8,
}

/// An IPv4 network.
pub type Cidr = Prefix<Ipv4Addr>;
/// An IPv6 network.
pub type Cidr6 = Prefix<Ipv6Addr>;
/// A network of either family.
pub type IpCidr = Prefix<IpAddr>;

/// An IP address of one family, or of either.
pub trait Address: Copy + Ord + fmt::Display + FromStr + Into<IpAddr> {
    /// None for the other family.
    fn of(address: IpAddr) -> Option<Self>;

    /// It as a number.
    fn number(self) -> u128 {
        match self.into() {
            IpAddr::V4(address) => address.to_bits().into(),
            IpAddr::V6(address) => address.to_bits(),
        }
    }

    /// The address of the same family with a number's low bits.
    #[must_use]
    fn with_number(self, number: u128) -> Self {
        let address = if self.width() == 32 {
            Ipv4Addr::from_bits(number as u32).into()
        } else {
            Ipv6Addr::from_bits(number).into()
        };
        Self::of(address).unwrap_or(self)
    }

    /// How many bits it has.
    fn width(self) -> u8 {
        if self.into().is_ipv4() { 32 } else { 128 }
    }
}

impl Address for IpAddr {
    fn of(address: IpAddr) -> Option<Self> {
        Some(address)
    }
}

impl Address for Ipv4Addr {
    fn of(address: IpAddr) -> Option<Self> {
        if let IpAddr::V4(address) = address {
            Some(address)
        } else {
            None
        }
    }
}

impl Address for Ipv6Addr {
    fn of(address: IpAddr) -> Option<Self> {
        if let IpAddr::V6(address) = address {
            Some(address)
        } else {
            None
        }
    }
}

impl Mac {
    /// The address that SLAAC derives in a /64 (EUI-64).
    #[must_use]
    pub fn address_in(self, network: Ipv6Addr) -> Ipv6Addr {
        let [a, b, c, d, e, f] = self.0;
        network | Ipv6Addr::from_bits(u64::from_be_bytes([a ^ 2, b, c, 0xff, 0xfe, d, e, f]).into())
    }

    /// The same in fe80::/64.
    #[must_use]
    pub fn link_local(self) -> Ipv6Addr {
        self.address_in(Ipv6Addr::from_bits(0xfe80 << 112))
    }
}

/// The text is no such address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AddressError {
    /// Not six pairs of hexadecimal digits with colons.
    Mac,
    /// Not `a.b.c.d/n`, or with bits behind the prefix.
    Cidr,
}

impl<A: Address> Prefix<A> {
    /// The network that `address` lies in.
    #[must_use]
    pub fn around(address: A, prefix: u8) -> Option<Self> {
        let network = address.with_number(address.number() & mask(address.width().checked_sub(prefix)?));
        Some(Self { network, prefix })
    }

    /// All addresses of the family of `address`.
    #[must_use]
    pub fn all(address: A) -> Self {
        Self {
            network: address.with_number(0),
            prefix: 0,
        }
    }

    /// None if `B` is the other family.
    #[must_use]
    pub fn convert<B: Address>(self) -> Option<Prefix<B>> {
        Prefix::around(B::of(self.network.into())?, self.prefix)
    }

    /// The same for either family.
    #[must_use]
    pub fn widen(self) -> IpCidr {
        Prefix {
            network: self.network.into(),
            prefix: self.prefix,
        }
    }

    /// Its first address.
    #[must_use]
    pub fn network(self) -> A {
        self.network
    }

    /// How many bits name the network.
    #[must_use]
    pub fn prefix(self) -> u8 {
        self.prefix
    }

    /// The mask as an address.
    #[must_use]
    pub fn netmask(self) -> A {
        self.network.with_number(mask(self.network.width() - self.prefix))
    }

    /// The network of one address.
    #[must_use]
    pub fn single(address: A) -> Self {
        Self {
            network: address,
            prefix: address.width(),
        }
    }

    /// Its last address.
    #[must_use]
    pub fn broadcast(self) -> A {
        self.network
            .with_number(self.network.number() | !self.netmask().number())
    }

    /// Whether the two have an address in common.
    #[must_use]
    pub fn overlaps(self, other: Self) -> bool {
        self.contains(other.network) || other.contains(self.network)
    }

    /// Whether `address` lies in it.
    #[must_use]
    pub fn contains(self, address: A) -> bool {
        Self::around(address, self.prefix) == Some(self)
    }
}

fn mask(host_bits: u8) -> u128 {
    u128::MAX.checked_shl(host_bits.into()).unwrap_or(0)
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

impl<A: Address> fmt::Display for Prefix<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.network, self.prefix)
    }
}

impl<A: Address> FromStr for Prefix<A> {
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
            Self::Cidr => "expected a network such as 10.0.0.0/24, with all host bits zero",
        })
    }
}

impl std::error::Error for AddressError {}

macro_rules! as_text {
    ($address:ty $(, $family:ident)?) => {
        impl<$($family: Address)?> Serialize for $address {
            fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
                to.collect_str(self)
            }
        }

        impl<'de, $($family: Address)?> Deserialize<'de> for $address {
            fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
                String::deserialize(from)?.parse().map_err(de::Error::custom)
            }
        }
    };
}

as_text!(Mac);
as_text!(Prefix<A>, A);
