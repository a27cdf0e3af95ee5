//! `[console]`: the web console of a process with the proxy role.

use std::net::SocketAddr;

use halo_console::ConsoleOptions;
use serde::{Deserialize, Serialize};
use url::Url;

use crate::{Config, FilePath, Role};

/// The web console. It uses the certificate in `proxy.tls`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ConsoleSection {
    /// Its addresses; an empty list turns it off.
    pub listen: Vec<SocketAddr>,
    /// Whether it may listen beyond loopback without TLS.
    #[serde(default)]
    pub allow_http: bool,
    /// The URL that browsers use, if that is a reverse proxy's.
    pub public_url: Option<String>,
    /// Where to find each service that this process lacks, without a version.
    #[serde(default)]
    pub identity_urls: Vec<String>,
    #[serde(default)]
    pub image_urls: Vec<String>,
    #[serde(default)]
    pub compute_urls: Vec<String>,
    #[serde(default)]
    pub network_urls: Vec<String>,
    #[serde(default)]
    pub volume_urls: Vec<String>,
    #[serde(default)]
    pub load_balancer_urls: Vec<String>,
    /// The CAs for those URLs, PEM. Unset: the system's.
    pub ca_file: Option<FilePath>,
    /// How long sessions last, and what the pages show.
    #[serde(flatten)]
    pub options: ConsoleOptions,
}

impl ConsoleSection {
    pub(crate) fn check(&self, has_tls: bool) -> Result<(), String> {
        let public = self.listen.iter().find(|address| !address.ip().is_loopback());
        if let Some(address) = public.filter(|_| !has_tls && !self.allow_http) {
            return Err(format!(
                "the console at {address} would take passwords unencrypted: set proxy.tls, or set \
                 console.allow_http = true if a reverse proxy adds TLS or the network is private"
            ));
        }
        for (key, urls) in [
            ("public_url", self.public_url.as_slice()),
            ("ec2_url", self.options.ec2_url.as_slice()),
            ("s3_url", self.options.s3_url.as_slice()),
            ("identity_urls", &self.identity_urls),
            ("image_urls", &self.image_urls),
            ("compute_urls", &self.compute_urls),
            ("network_urls", &self.network_urls),
            ("volume_urls", &self.volume_urls),
            ("load_balancer_urls", &self.load_balancer_urls),
        ] {
            if !urls.iter().all(|url| is_origin(url)) {
                return Err(format!(
                    "console.{key} needs the form https://HOST:PORT or http://HOST:PORT, without a path"
                ));
            }
        }
        self.options.check()
    }
}

fn is_origin(text: &str) -> bool {
    Url::parse(text).is_ok_and(|url| {
        matches!(url.scheme(), "http" | "https") && url.as_str() == url.origin().ascii_serialization() + "/"
    })
}

impl Config {
    /// The console's section, if this process serves the console.
    #[must_use]
    pub fn served_console(&self) -> Option<&ConsoleSection> {
        let section = self.console.as_ref()?;
        (self.has(Role::Proxy) && !section.listen.is_empty()).then_some(section)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn accepts(text: &str, has_tls: bool) -> bool {
        toml::from_str::<ConsoleSection>(text).unwrap().check(has_tls).is_ok()
    }

    #[test]
    fn beyond_loopback_the_console_needs_tls_or_a_setting() {
        assert!(accepts("listen = ['127.0.0.2:1', '[::1]:1']", false));
        for address in ["0.0.0.0:1", "[::]:1", "192.0.2.1:1"] {
            let listen = format!("listen = ['127.0.0.1:1', '{address}']");
            assert!(!accepts(&listen, false) && accepts(&listen, true));
            assert!(accepts(&format!("{listen}\nallow_http = true"), false));
        }
    }

    #[test]
    fn a_url_has_only_a_scheme_a_host_and_a_port() {
        let good = |url| accepts(&format!("listen = []\nimage_urls = ['{url}']"), false);
        assert!(good("https://A:443") && good("http://[::1]:9292/"));
        for url in ["a:9292", "ftp://a", "http://a/v2", "http://u:p@a", "http://a?x"] {
            assert!(!good(url), "{url}");
            assert!(!accepts(&format!("listen = []\nec2_url = '{url}'"), false), "{url}");
        }
    }
}
