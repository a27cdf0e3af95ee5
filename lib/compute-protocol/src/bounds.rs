//! The size limits of messages, and the deserializers that enforce them.

use std::collections::BTreeMap;
use std::fmt;
use std::marker::PhantomData;

use serde::de::{Deserialize, Deserializer, Error, MapAccess, SeqAccess, Visitor};

/// The largest body of a [`Poll`](crate::Poll) in bytes.
pub const POLL_BYTES_MAX: usize = 1024 * 1024;
/// The largest body of a [`State`](crate::State) in bytes. The writer stops adding machines at half of it and says
/// [`more`](crate::State::more): one machine takes at most 512 KiB.
pub const STATE_BYTES_MAX: usize = 16 * 1024 * 1024;
/// The largest body of a [`Report`](crate::Report) or [`Verdict`](crate::Verdict) in bytes.
pub const REPORT_BYTES_MAX: usize = 64 * 1024;
/// The largest body of an [`Answer`](crate::Answer) in bytes: [`CONSOLE_BYTES_MAX`] with every byte escaped.
pub const ANSWER_BYTES_MAX: usize = 1024 * 1024;

/// Machines in one message.
pub const MACHINES_MAX: usize = 1000;
/// Questions in one message, and question ids that a poll repeats.
pub const QUESTIONS_MAX: usize = 64;
/// Ports of one machine.
pub const PORTS_MAX: usize = 16;
/// Volumes of one VM that an agent of release 0.3 reads, including the boot volume.
pub const VOLUMES_MAX: usize = 16;
/// Volumes of one VM besides its boot volume, with [`DEVICES_FEATURE`](crate::DEVICES_FEATURE).
pub const DATA_VOLUMES_MAX: usize = 26;
/// Volumes, names or tags in one list. It leaves room for later releases.
pub const DEVICES_MAX: usize = 256;
/// Networks in one message.
pub const NETWORKS_MAX: usize = MACHINES_MAX * 2;
/// Name servers of one network.
pub const NAME_SERVERS_MAX: usize = 8;
/// Public keys of one machine.
pub const KEYS_MAX: usize = 8;
/// Metadata items of one machine.
pub const METADATA_MAX: usize = 128;
/// Features of one host.
pub const FEATURES_MAX: usize = 256;
/// Compute processes in one message.
pub const PROCESSES_MAX: usize = 256;
/// Steps in one report.
pub const STEPS_MAX: usize = 32;

/// A name in bytes: 255 characters of up to four.
pub const NAME_BYTES_MAX: usize = 1020;
/// The longest password that a guest can post, as in Nova.
pub const PASSWORD_BYTES_MAX: usize = 1020;
/// A feature in bytes.
pub const FEATURE_BYTES_MAX: usize = 128;
/// A reason in bytes.
pub const REASON_BYTES_MAX: usize = 1024;
/// A public key in bytes.
pub const KEY_BYTES_MAX: usize = 16 * 1024;
/// User data in bytes, in Base64.
pub const USER_DATA_BYTES_MAX: usize = 65_535;
/// A URL or ticket in bytes.
pub const URL_BYTES_MAX: usize = 2048;
/// The console's tail in bytes.
pub const CONSOLE_BYTES_MAX: usize = 100 * 1024;

/// The longest beginning of `text` with at most `bytes_max` bytes that does not cut a character.
#[must_use]
pub fn beginning(text: &str, bytes_max: usize) -> &str {
    &text[..text.floor_char_boundary(bytes_max)]
}

/// Reads a text of at most `MAX` bytes.
pub(crate) fn text<'de, const MAX: usize, D: Deserializer<'de>>(from: D) -> Result<String, D::Error> {
    let text = String::deserialize(from)?;
    if text.len() > MAX {
        return Err(D::Error::custom(format_args!("a string of more than {MAX} bytes")));
    }
    Ok(text)
}

/// Reads a text of at most `MAX` bytes, or null.
pub(crate) fn maybe_text<'de, const MAX: usize, D: Deserializer<'de>>(from: D) -> Result<Option<String>, D::Error> {
    let text = Option::<Text<MAX>>::deserialize(from)?;
    Ok(text.map(|text| text.0))
}

/// Reads a list of at most `MAX` items, and stops at the first one past it.
pub(crate) fn list<'de, const MAX: usize, T, D>(from: D) -> Result<Vec<T>, D::Error>
where
    T: Deserialize<'de>,
    D: Deserializer<'de>,
{
    from.deserialize_seq(List::<MAX, T>(PhantomData))
}

/// Reads the features of a host.
pub(crate) fn features<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<String>, D::Error> {
    let features = list::<FEATURES_MAX, Text<FEATURE_BYTES_MAX>, D>(from)?;
    Ok(features.into_iter().map(|feature| feature.0).collect())
}

/// Reads the URLs of compute processes.
pub(crate) fn processes<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<String>, D::Error> {
    let urls = list::<PROCESSES_MAX, Text<URL_BYTES_MAX>, D>(from)?;
    Ok(urls.into_iter().map(|url| url.0).collect())
}

/// Reads at most `MAX` pairs of texts of at most [`NAME_BYTES_MAX`] bytes.
pub(crate) fn map<'de, const MAX: usize, D: Deserializer<'de>>(from: D) -> Result<BTreeMap<String, String>, D::Error> {
    from.deserialize_map(Map::<MAX>)
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Text<const MAX: usize>(String);

impl<'de, const MAX: usize> Deserialize<'de> for Text<MAX> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        text::<MAX, D>(from).map(Self)
    }
}

struct List<const MAX: usize, T>(PhantomData<T>);

impl<'de, const MAX: usize, T: Deserialize<'de>> Visitor<'de> for List<MAX, T> {
    type Value = Vec<T>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a list of at most {MAX} items")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Self::Value, A::Error> {
        let mut list = Vec::new();
        while let Some(item) = items.next_element()? {
            if list.len() == MAX {
                return Err(A::Error::invalid_length(MAX + 1, &self));
            }
            list.push(item);
        }
        Ok(list)
    }
}

struct Map<const MAX: usize>;

impl<'de, const MAX: usize> Visitor<'de> for Map<MAX> {
    type Value = BTreeMap<String, String>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a map of at most {MAX} strings")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut pairs: A) -> Result<Self::Value, A::Error> {
        let mut map = BTreeMap::new();
        while let Some((name, value)) = pairs.next_entry::<Text<NAME_BYTES_MAX>, Text<NAME_BYTES_MAX>>()? {
            if map.len() == MAX {
                return Err(A::Error::invalid_length(MAX + 1, &self));
            }
            map.insert(name.0, value.0);
        }
        Ok(map)
    }
}
