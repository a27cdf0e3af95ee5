//! Deserializes a configuration file, with its environment overrides, into a requested type.
//!
//! Sections embed the settings of components with `#[serde(flatten)]`, which makes serde lose the key that caused an error. So
//! after an error those settings are parsed again on their own, to find the key.

use glance::ImageSettings;
use halo_console::ConsoleOptions;
use identity::{IdentityOptions, LdapOptions};
use node::{CacheSettings, WorkSettings};
use proxy::s3::S3Options;
use proxy::swift::{SwiftOptions, SyncOptions};
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use toml::Table;
use toml::de::Error;

pub(super) struct Given<'a> {
    pub(super) text: &'a str,
    /// What holds instead when variables changed something. The text itself is better: errors name its lines.
    pub(super) changed: Option<&'a Table>,
}

#[derive(Deserialize)]
#[allow(dead_code)]
struct Sections<S, P, I, G> {
    storage: Option<S>,
    proxy: Option<P>,
    identity: Option<I>,
    image: Option<G>,
    console: Option<ConsoleOptions>,
}

#[derive(Deserialize)]
#[allow(dead_code)]
struct Swift<T> {
    swift: Option<T>,
}

#[derive(Deserialize)]
#[allow(dead_code)]
struct ContainerSync<T> {
    container_sync: Option<T>,
}

#[derive(Deserialize)]
#[allow(dead_code)]
struct Ldap<T> {
    ldap: Option<Vec<T>>,
}

impl Given<'_> {
    pub(super) fn read<T: DeserializeOwned>(&self) -> Result<T, Error> {
        match self.changed {
            Some(table) => table.clone().try_into(),
            None => toml::from_str(self.text),
        }
    }

    /// The same error, with its place when it is in the settings of a component.
    pub(super) fn placed(&self, error: Error) -> Error {
        type First = Sections<WorkSettings, S3Options, IdentityOptions, ImageSettings>;
        type Second = Sections<CacheSettings, Swift<SwiftOptions>, Ldap<LdapOptions>, IgnoredAny>;
        type Third = Sections<IgnoredAny, Swift<ContainerSync<SyncOptions>>, IgnoredAny, IgnoredAny>;
        let again = [
            self.read::<First>().err(),
            self.read::<Second>().err(),
            self.read::<Third>().err(),
        ];
        let mut again = again.into_iter().flatten();
        let found = again.find(|other| other.message() == error.message());
        found.unwrap_or(error)
    }
}
