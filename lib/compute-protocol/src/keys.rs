//! Passes the keys of a key pair to a guest, each under its own name: `NAME`, `NAME-2` and so on. cloud-init treats an entry as
//! one key: it drops an entry that begins with a comment, and restricts only an entry's first key for root.
//!
//! A message holds at most [`KEYS_MAX`] entries, so the service [`pack`]s further keys into the last one, and the agent
//! [`unpack`]s them. An agent of release 0.2 forwards the entries unchanged.

use crate::Key;
use crate::bounds::KEYS_MAX;

/// Between the keys of one entry. cloud-init keeps a line break only after a key's comment.
const SEPARATOR: &str = " #\n";

/// The lines that are neither blank nor comments, trimmed, with their numbers.
pub fn lines(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let lines = (1..).zip(text.lines().map(str::trim));
    // A carriage return within a comment may hide a key.
    lines.filter(|(_, line)| !line.is_empty() && (!line.starts_with('#') || line.contains('\r')))
}

/// The entries of a message for a key pair.
#[must_use]
pub fn pack(name: &str, text: &str) -> Vec<Key> {
    let keys: Vec<&str> = lines(text).map(|(_, line)| line).collect();
    let (single, rest) = keys.split_at(keys.len().min(KEYS_MAX - 1));
    let last = (!rest.is_empty()).then(|| rest.join(SEPARATOR));
    named(name, single.iter().copied().chain(last.as_deref()))
}

/// One entry for each key. A compute process of release 0.2 sends the pair's whole text as one entry.
#[must_use]
pub fn unpack(entries: &[Key]) -> Vec<Key> {
    let texts = entries.iter().flat_map(|entry| entry.public.split(SEPARATOR));
    let name = entries.first().map_or("", |first| &first.name);
    named(name, texts.flat_map(lines).map(|(_, line)| line))
}

fn named<'a>(name: &str, keys: impl Iterator<Item = &'a str>) -> Vec<Key> {
    let key = |(number, public): (usize, &str)| Key {
        name: if number == 1 {
            name.to_owned()
        } else {
            format!("{name}-{number}")
        },
        public: public.to_owned(),
    };
    (1..).zip(keys).map(key).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_key_arrives_unchanged_under_its_own_name() {
        for count in [0, 1, KEYS_MAX, KEYS_MAX + 1, 30] {
            let keys: Vec<_> = (0..count)
                .map(|at| format!("ssh-ed25519 A{at}{}", ["", " a@b", " #"][at % 3]))
                .collect();
            let entries = pack("me", &format!("# us\r\n{}\n", keys.join("\r\n\n")));
            assert_eq!(entries.len(), count.min(KEYS_MAX));
            let arrived = unpack(&entries);
            assert_eq!(arrived.iter().map(|key| key.public.clone()).collect::<Vec<_>>(), keys);
            assert!(
                count < 2 || arrived[count - 1].name == format!("me-{count}"),
                "{arrived:?}"
            );
        }
    }
}
