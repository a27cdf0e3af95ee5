//! The `[audit]` section, and the default location of the audit log.

use std::path::{Path, PathBuf};

use audit::AuditOptions;
use serde::{Deserialize, Serialize};

use crate::{Config, FilePath};

/// The audit log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditSection {
    /// The current file; older ones lie beside it. Unset: see [`Config::audit_file`].
    pub file: Option<FilePath>,
    /// What is recorded, and how much is kept.
    #[serde(flatten)]
    pub options: AuditOptions,
}

impl Config {
    /// What is recorded in the audit log, and how much is kept.
    #[must_use]
    pub fn audit_options(&self) -> AuditOptions {
        self.audit.as_ref().map(|audit| audit.options).unwrap_or_default()
    }

    /// The audit log of the process whose configuration is the file `config`.
    #[must_use]
    pub fn audit_file(&self, config: &Path) -> PathBuf {
        let given = self.audit.as_ref().and_then(|audit| audit.file.as_deref());
        given.map_or_else(|| usual_file(config), Path::to_path_buf)
    }
}

/// Beside the configuration, except that logs do not belong in `/etc`.
fn usual_file(config: &Path) -> PathBuf {
    let config = std::path::absolute(config).unwrap_or_else(|_| config.to_owned());
    if config.starts_with("/etc") {
        PathBuf::from("/var/log/halo/audit.log")
    } else {
        config.with_file_name("audit.log")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_log_lies_beside_the_configuration_but_never_in_etc() {
        let of = |config: &str| usual_file(Path::new(config));
        assert_eq!(of("/srv/node-1/node.toml"), Path::new("/srv/node-1/audit.log"));
        assert_eq!(of("/etc/halo/node.toml"), Path::new("/var/log/halo/audit.log"));
    }
}
