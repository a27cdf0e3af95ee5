//! `[compute.rabbitmq]` of a node, and `[rabbitmq]` of an agent.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use http_client::Trust;
use rustls::pki_types::ServerName;
use serde::{Deserialize, Serialize};
use url::Url;
use zeroize::Zeroizing;

use crate::Broker;

const FILE_BYTES_MAX: u64 = 1024 * 1024;
const PASSWORD_BYTES_MAX: usize = 1024;

/// How to reach the broker. `P` is the configuration's type for paths.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Settings<P> {
    /// `amqps://HOST[:PORT][/VHOST]`; `amqp` is for loopback only.
    pub url: String,
    /// The password of this process's broker user.
    pub password_file: P,
    /// The CA of the broker's certificate, as PEM.
    pub ca_file: Option<P>,
}

impl<P: AsRef<Path>> Settings<P> {
    /// Checks the settings and reads their files. Blocks.
    ///
    /// # Errors
    /// With the key to change. The URL is not repeated, since it may contain a password.
    pub fn load(&self) -> Result<Broker, String> {
        let form = "url must have the form amqps://HOST[:PORT][/VHOST]";
        let url = Url::parse(&self.url)
            .ok()
            .filter(|url| url.query().or(url.fragment()).is_none())
            .ok_or(form)?;
        if !url.username().is_empty() || url.password().is_some() {
            return Err(
                "url must not contain credentials: the user's name is fixed, and password_file has the password".into(),
            );
        }
        let host = url.host_str().ok_or(form)?.trim_matches(['[', ']']);
        ServerName::try_from(host).map_err(|_| form)?;
        let tls = match (url.scheme(), &self.ca_file) {
            ("amqps", Some(path)) => Some(trust(path.as_ref())?),
            ("amqps", None) => return Err("amqps needs ca_file, the CA of the broker's certificate".into()),
            ("amqp", None) if http_client::is_loopback(host) => None,
            _ => return Err("url must use amqps; amqp is for loopback only, without ca_file".into()),
        };
        let broker = Broker::new(&url, tls, Zeroizing::default())?;
        let password = password(self.password_file.as_ref())?;
        Ok(Broker { password, ..broker })
    }
}

impl Broker {
    /// The broker at a URL whose scheme the caller has checked.
    ///
    /// # Errors
    /// When the virtual host is malformed.
    pub fn new(url: &Url, tls: Option<Trust>, password: Zeroizing<String>) -> Result<Self, String> {
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
        let virtual_host = match url.path().trim_start_matches('/') {
            "" | "%2f" | "%2F" => "/",
            name if name.len() <= 255 && name.bytes().all(is_plain) => name,
            _ => return Err("the virtual host in url must be at most 255 letters, digits, '-', '_' and '.'".into()),
        };
        Ok(Self {
            host: url.host_str().unwrap_or_default().trim_matches(['[', ']']).to_owned(),
            port: url.port().unwrap_or(if tls.is_some() { 5671 } else { 5672 }),
            virtual_host: virtual_host.to_owned(),
            tls,
            password,
        })
    }
}

fn read(path: &Path) -> Result<Zeroizing<Vec<u8>>, String> {
    let mut bytes = Zeroizing::new(Vec::new());
    let read = File::open(path).and_then(|file| file.take(FILE_BYTES_MAX).read_to_end(&mut bytes));
    read.map_err(|error| format!("cannot read {}: {error}", path.display()))?;
    Ok(bytes)
}

fn password(path: &Path) -> Result<Zeroizing<String>, String> {
    let bytes = read(path)?;
    let password = text::read(&bytes).unwrap_or_default().trim();
    if !(1..=PASSWORD_BYTES_MAX).contains(&password.len()) || password.contains(char::is_control) {
        return Err(format!(
            "{} must hold one line of 1 to {PASSWORD_BYTES_MAX} bytes in UTF-8",
            path.display()
        ));
    }
    Ok(Zeroizing::new(password.to_owned()))
}

fn trust(path: &Path) -> Result<Trust, String> {
    Trust::from_pem(&read(path)?).map_err(|_| format!("{} contains no certificate in PEM format", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn load(url: &str, password: &str) -> Result<Broker, String> {
        let password_file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&password_file, password).unwrap();
        Settings {
            url: url.into(),
            password_file,
            ca_file: None,
        }
        .load()
    }

    #[test]
    fn port_and_virtual_host_have_defaults() {
        for (url, expected) in [("amqp://localhost", (5672, "/")), ("amqp://[::1]:7/halo", (7, "halo"))] {
            let broker = load(url, "secret\r\n").unwrap();
            assert_eq!((broker.port, &*broker.virtual_host), expected);
            assert_eq!(*broker.password, "secret");
        }
    }

    #[test]
    fn mistakes_are_named_without_the_password() {
        for (url, password, problem) in [
            ("amqp://192.0.2.1", "secret", "must use amqps"),
            ("amqps://localhost", "secret", "needs ca_file"),
            ("amqp://me:secret@localhost", "secret", "credentials"),
            ("amqp://localhost?password=secret", "secret", "the form"),
            ("amqps://mq..example", "secret", "the form"),
            ("amqp://localhost/a/b", "secret", "virtual host"),
            ("amqp://localhost", "me\nsecret", "one line"),
        ] {
            let error = load(url, password).err().unwrap();
            assert!(error.contains(problem) && !error.contains("secret"), "{error}");
        }
    }
}
