//! The binary format of SSH keys. Keys are validated before they reach a VM, and generated for clients that cannot generate their
//! own.
//!
//! ```text
//! a public key is one line    KIND BASE64 [COMMENT]
//! its bytes                   string KIND, then what the kind holds; a string is its length in 4 bytes, then itself
//! a private key (OpenSSH)     "openssh-key-v1\0" | cipher, kdf, kdf's options | 1 | public key | private part
//! its private part            check | check | KIND | public half | both halves | comment | 1 2 3 … up to 8 bytes
//! ```

use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clock::Rng;
use md5::{Digest, Md5};
use zeroize::Zeroizing;

use crate::authorized_keys::BadLine;

/// The kinds that OpenSSH accepts in `authorized_keys` today.
const KINDS: [&str; 7] = [
    "ssh-rsa",
    "ssh-ed25519",
    "ecdsa-sha2-nistp256",
    "ecdsa-sha2-nistp384",
    "ecdsa-sha2-nistp521",
    "sk-ssh-ed25519@openssh.com",
    "sk-ecdsa-sha2-nistp256@openssh.com",
];
const ED25519: &str = "ssh-ed25519";
/// The sizes of RSA keys that OpenSSH accepts.
const RSA_BITS_MIN: usize = 1024;
const RSA_BITS_MAX: usize = 16_384;
/// Characters of a line of a private key's file.
const LINE: usize = 70;

/// A key that was checked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PublicKey {
    /// Its text, as it was given.
    pub(crate) text: String,
    /// MD5 of its bytes, as Nova shows it.
    pub(crate) fingerprint: String,
}

/// A key that was made here. The private half is handed to the client and kept nowhere.
pub(crate) struct NewKey {
    pub(crate) public: PublicKey,
    pub(crate) private: Zeroizing<String>,
}

/// The type of key that a line calls by this name.
pub(crate) fn type_named(name: &str) -> Option<&'static str> {
    match name {
        "rsa-sha2-256" | "rsa-sha2-512" => Some("ssh-rsa"),
        _ => KINDS.into_iter().find(|kind| *kind == name),
    }
}

/// Checks that the bytes have the fields of a key of this type, each of its length.
pub(crate) fn check(key_type: &str, bytes: &[u8]) -> Result<(), BadLine> {
    let strings = strings(bytes).unwrap_or_default();
    let Some((_, mut fields)) = strings.split_first().filter(|(name, _)| **name == key_type.as_bytes()) else {
        return Err(BadLine::Damaged);
    };
    // A key on a security token ends with the name of its application.
    if key_type.starts_with("sk-") {
        fields = fields.split_last().map_or(&[], |(_, fields)| fields);
    }
    let is_whole = match fields {
        [_, modulus] if key_type == "ssh-rsa" => {
            let zeros = modulus.iter().take_while(|byte| **byte == 0).count();
            let first = modulus.get(zeros).map_or(0, |byte| byte.leading_zeros() as usize);
            let bits = (modulus.len() - zeros) * 8 - first;
            if bits < RSA_BITS_MIN {
                return Err(BadLine::Weak);
            }
            // The number is signed.
            bits <= RSA_BITS_MAX && (zeros > 0 || first > 0)
        }
        [point] => key_type.contains("ed25519") && point.len() == 32,
        [curve, [4, point @ ..]] => [("nistp256", 64), ("nistp384", 96), ("nistp521", 132)]
            .into_iter()
            .any(|(name, bytes)| key_type.contains(name) && *curve == name.as_bytes() && point.len() == bytes),
        _ => false,
    };
    is_whole.then_some(()).ok_or(BadLine::Damaged)
}

/// Makes a key pair; none if the random bytes are no valid key, which does not happen.
pub(crate) fn make(comment: &str, rng: &dyn Rng) -> Option<NewKey> {
    let mut seed = Zeroizing::new([0; 32]);
    rng.fill(seed.as_mut());
    let pair = Ed25519KeyPair::from_seed_unchecked(seed.as_ref()).ok()?;
    let half = pair.public_key().as_ref();
    let public = joined(&[ED25519.as_bytes(), half]);
    let mut check = [0; 4];
    rng.fill(&mut check);
    let both = Zeroizing::new([seed.as_ref(), half].concat());
    let mut private = Zeroizing::new([check, check].concat());
    private.extend(joined(&[ED25519.as_bytes(), half, &both, comment.as_bytes()]));
    let padding = private.len().next_multiple_of(8) - private.len();
    private.extend((1..).take(padding));
    let mut file = Zeroizing::new(b"openssh-key-v1\0".to_vec());
    file.extend(joined(&[b"none", b"none", b""]));
    file.extend(1_u32.to_be_bytes());
    file.extend(joined(&[&public, &private]));
    Some(NewKey {
        public: PublicKey {
            text: format!("{ED25519} {} {comment}", STANDARD.encode(&public)),
            fingerprint: fingerprint(&public),
        },
        private: armoured(&file),
    })
}

fn armoured(file: &[u8]) -> Zeroizing<String> {
    let encoded = Zeroizing::new(STANDARD.encode(file));
    let mut text = Zeroizing::new(String::from("-----BEGIN OPENSSH PRIVATE KEY-----\n"));
    for line in encoded.as_bytes().chunks(LINE) {
        text.extend(line.iter().map(|byte| char::from(*byte)));
        text.push('\n');
    }
    text.push_str("-----END OPENSSH PRIVATE KEY-----\n");
    text
}

pub(crate) fn fingerprint(bytes: &[u8]) -> String {
    let pairs = Md5::digest(bytes)
        .iter()
        .map(|byte| format!("{byte:02x}"))
        .collect::<Vec<_>>();
    pairs.join(":")
}

/// The strings that bytes are made of, to the last byte.
fn strings(mut bytes: &[u8]) -> Option<Vec<&[u8]>> {
    let mut strings = Vec::new();
    while !bytes.is_empty() {
        let (length, rest) = bytes.split_first_chunk::<4>()?;
        let (string, rest) = rest.split_at_checked(usize::try_from(u32::from_be_bytes(*length)).ok()?)?;
        strings.push(string);
        bytes = rest;
    }
    Some(strings)
}

fn joined(strings: &[&[u8]]) -> Vec<u8> {
    let with_length = |string: &&[u8]| {
        let length = u32::try_from(string.len()).unwrap_or(u32::MAX);
        [&length.to_be_bytes()[..], string].concat()
    };
    strings.iter().flat_map(with_length).collect()
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use clock::SystemRng;

    use super::*;

    #[test]
    fn a_new_key_is_read_back() {
        let key = make("made by halo", &SystemRng).expect("a key");
        assert_eq!(crate::authorized_keys::read(&key.public.text), Ok(key.public));
        assert!(key.private.ends_with("-----END OPENSSH PRIVATE KEY-----\n"));
    }

    /// OpenSSH derives the same public key from the private one.
    #[test]
    fn openssh_reads_a_new_key() {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join("key");
        let key = make("made by halo", &SystemRng).expect("a key");
        std::fs::write(&path, key.private.as_bytes()).expect("it is written");
        let mode = std::os::unix::fs::PermissionsExt::from_mode(0o600);
        std::fs::set_permissions(&path, mode).expect("it is its owner's");
        let Ok(said) = Command::new("ssh-keygen").arg("-y").arg("-f").arg(&path).output() else {
            return; // This machine has no OpenSSH.
        };
        let line = String::from_utf8(said.stdout).expect("text");
        // Some releases leave the comment out.
        let same = !line.is_empty() && key.public.text.starts_with(line.trim());
        assert!(same, "{line}{}", String::from_utf8_lossy(&said.stderr));
    }
}
