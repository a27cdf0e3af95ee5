//! The text of a key pair, read as sshd reads `authorized_keys`: it is accepted if sshd can use every line.
//!
//! ```text
//! # a comment
//! [OPTION,OPTION="VALUE"] TYPE BASE64 [COMMENT]
//! ```
//! Errors never quote the text: it may be a private key.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use compute_protocol::bounds::KEY_BYTES_MAX;
use compute_protocol::keys;

use crate::ssh_key::{self, PublicKey, fingerprint, type_named};

/// What separates the fields of a line.
const BLANKS: [char; 2] = [' ', '\t'];
/// Options that stand alone, those that may also begin with `no-`, and those with a value in quotes.
const FLAGS: [&str; 2] = ["restrict", "cert-authority"];
const SWITCHES: [&str; 7] = [
    "agent-forwarding",
    "port-forwarding",
    "pty",
    "touch-required",
    "user-rc",
    "verify-required",
    "x11-forwarding",
];
const VALUED: [&str; 8] = [
    "command",
    "environment",
    "expiry-time",
    "from",
    "permitlisten",
    "permitopen",
    "principals",
    "tunnel",
];

/// Other forms of keys: words of their first line, and what to do about them.
const OTHER_FORMS: [(&str, &str); 8] = [
    (
        "PuTTY-User-Key-File",
        "PuTTY's private key file; keep it secret, and give what `puttygen FILE -L` prints, or what PuTTYgen shows for \
         pasting into authorized_keys",
    ),
    (
        "BEGIN SSH2 PUBLIC KEY",
        "in the SSH2 format (RFC 4716), which PuTTY exports; convert it with `ssh-keygen -i -f FILE`",
    ),
    (
        "BEGIN SSH2 ENCRYPTED PRIVATE KEY",
        "a private key in the SSH2 format; keep it secret, and convert its public key with `ssh-keygen -i -f FILE.pub`",
    ),
    (
        "BEGIN PGP",
        "an OpenPGP key; give what `gpg --export-ssh-key ID` prints",
    ),
    (
        "PRIVATE KEY",
        "a private key; keep it secret, and give its .pub file, or what `ssh-keygen -y -f FILE` prints",
    ),
    (
        "BEGIN RSA PUBLIC KEY",
        "in the PEM format (PKCS #1); convert it with `ssh-keygen -i -m PEM -f FILE`",
    ),
    (
        "BEGIN PUBLIC KEY",
        "in the PEM format (PKCS #8); convert it with `ssh-keygen -i -m PKCS8 -f FILE`",
    ),
    (
        "BEGIN CERTIFICATE",
        "an X.509 certificate; convert its key with `openssl x509 -pubkey -noout -in FILE | ssh-keygen -i -m PKCS8 -f \
         /dev/stdin`",
    ),
];

/// Why a text is not accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum BadKey {
    #[error("it is longer than {KEY_BYTES_MAX} bytes")]
    TooLong,
    #[error("it holds no key; give the content of a .pub file, such as 'ssh-ed25519 AAAA… comment'")]
    Empty,
    #[error("it is {0}")]
    OtherForm(&'static str),
    #[error("line {0} {1}")]
    Line(usize, BadLine),
}

/// Why sshd cannot use a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum BadLine {
    #[error("has a byte-order mark (BOM), which hides the key from sshd; save the file as UTF-8 without BOM")]
    ByteOrderMark,
    #[error(
        "has a no-break space (U+00A0), which sshd does not treat as a space; use the .pub file, not a copy from a \
         web page or document"
    )]
    NoBreakSpace,
    #[error("has the character U+{:04X}, which sshd cannot read there; use the .pub file as ssh-keygen wrote it", u32::from(*.0))]
    Character(char),
    #[error("has a key that is damaged or cut off; a key must be on one line, as in its .pub file")]
    Damaged,
    #[error(
        "has a DSA key or an RSA key of under 1024 bits, which sshd refuses; make a new one with `ssh-keygen -t ed25519`"
    )]
    Weak,
    #[error(
        "has an SSH certificate; give the key's own .pub file, or the authority's key after the option cert-authority"
    )]
    Certificate,
    #[error("has text before its key that is not a list of sshd's options, such as restrict,from=\"10.0.0.0/8\"")]
    Options,
    #[error("is not of the form 'ssh-ed25519 AAAA… comment'; give the content of a .pub file")]
    Form,
}

/// Checks a text, and keeps it as it is. Its fingerprint is that of its first key, as in Nova.
pub(crate) fn read(text: &str) -> Result<PublicKey, BadKey> {
    if let Some(advice) = text.lines().find_map(other_form) {
        return Err(BadKey::OtherForm(advice));
    }
    if text.len() > KEY_BYTES_MAX {
        return Err(BadKey::TooLong);
    }
    let mut first = None;
    for (number, line) in keys::lines(text) {
        let key = key_in(line).map_err(|why| BadKey::Line(number, why))?;
        first.get_or_insert(key);
    }
    Ok(PublicKey {
        text: text.to_owned(),
        fingerprint: fingerprint(&first.ok_or(BadKey::Empty)?),
    })
}

fn other_form(line: &str) -> Option<&'static str> {
    let line = line.trim_start_matches('\u{feff}').trim_start();
    let is_armour = line.starts_with("----") || line.starts_with("PuTTY-");
    let found = OTHER_FORMS.iter().find(|(words, _)| is_armour && line.contains(words));
    found.map(|(_, advice)| *advice)
}

/// The bytes of the key in a line.
fn key_in(line: &str) -> Result<Vec<u8>, BadLine> {
    if let Some(control) = line.chars().find(|c| c.is_control() && *c != '\t') {
        return Err(BadLine::Character(control));
    }
    let key = after_options(line).unwrap_or(line);
    let mut fields = key.split(BLANKS).filter(|field| !field.is_empty());
    let (name, encoded) = (fields.next().unwrap_or_default(), fields.next().unwrap_or_default());
    match name.chars().chain(encoded.chars()).find(|c| !c.is_ascii()) {
        Some('\u{feff}') => return Err(BadLine::ByteOrderMark),
        Some('\u{a0}') => return Err(BadLine::NoBreakSpace),
        Some(other) => return Err(BadLine::Character(other)),
        None => {}
    }
    let Some(key_type) = type_named(name) else {
        return Err(match name {
            "ssh-dss" => BadLine::Weak,
            _ if name.ends_with("-cert-v01@openssh.com") => BadLine::Certificate,
            _ if line.split(BLANKS).any(|field| type_named(field).is_some()) => BadLine::Options,
            _ => BadLine::Form,
        });
    };
    let bytes = STANDARD.decode(encoded).map_err(|_| BadLine::Damaged)?;
    ssh_key::check(key_type, &bytes)?;
    Ok(bytes)
}

/// What follows the options that a line begins with; none if it begins with something else.
fn after_options(mut line: &str) -> Option<&str> {
    loop {
        let (name, mut rest) = line.split_at(line.find([',', '=', ' ', '\t'])?);
        let name = name.to_ascii_lowercase();
        if VALUED.contains(&name.as_str()) {
            let value = rest.strip_prefix("=\"")?;
            let mut quotes = value.match_indices('"').map(|(at, _)| at);
            rest = &value[quotes.find(|at| !value[..*at].ends_with('\\'))? + 1..];
        } else if !FLAGS.contains(&name.as_str()) && !SWITCHES.contains(&name.strip_prefix("no-").unwrap_or(&name)) {
            return None;
        }
        match rest.strip_prefix(',') {
            Some(key) if key.starts_with(BLANKS) => return Some(key),
            Some(next) => line = next,
            None => return rest.strip_prefix(BLANKS),
        }
    }
}

#[cfg(test)]
#[path = "authorized_keys_tests.rs"]
mod tests;
