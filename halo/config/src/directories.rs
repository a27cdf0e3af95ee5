//! Builds the LDAP backends of identity domains from the configuration.

use anyhow::Context;
use halo_cli::secret::read_secret;
use identity::{LdapBackends, LdapOptions};
use zeroize::Zeroizing;

use crate::{IdentitySection, LdapSection};

/// The directories; none are asked yet.
///
/// # Errors
/// When a file cannot be read or a setting cannot work.
pub fn directories(section: Option<&IdentitySection>) -> anyhow::Result<LdapBackends> {
    let sections = section.map_or(&[][..], |section| &section.ldap);
    let options = sections.iter().map(options).collect::<anyhow::Result<Vec<_>>>()?;
    Ok(LdapBackends::new(&options)?)
}

/// Whether a directory can be used as it is set up, for `--check-config`.
pub fn checked(section: &LdapSection) -> anyhow::Result<()> {
    LdapBackends::new(&[options(section)?])?;
    Ok(())
}

fn options(section: &LdapSection) -> anyhow::Result<LdapOptions> {
    let ca_pem = section.ca_file.as_ref().map(|path| {
        let read = std::fs::read(path);
        read.with_context(|| format!("cannot read {}", path.display()))
    });
    let password = section.bind_password_file.as_ref().map(|path| read_secret(path));
    Ok(LdapOptions {
        domain: section.domain.clone(),
        url: section.url.clone(),
        user_base: section.user_base.clone(),
        ca_pem: ca_pem.transpose()?,
        bind_password: password
            .transpose()?
            .map(|secret| Zeroizing::new(secret.reveal().to_owned())),
        ..section.options.clone()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_needs_three_lines() {
        let section: LdapSection = toml::from_str(
            "domain = \"corp\"\nurl = \"ldaps://directory.example\"\nuser_base = \"ou=people,dc=example\"\n",
        )
        .expect("complete");
        let options = options(&section).expect("nothing to read");
        assert_eq!(
            (options.user_name_attribute.as_str(), options.connections_max),
            ("uid", 4)
        );
        assert!(LdapBackends::new(&[options]).is_ok());
        let open = LdapSection {
            url: "ldap://directory.example".into(),
            ..section
        };
        let open = super::options(&open).expect("nothing to read");
        assert!(
            LdapBackends::new(&[open]).is_err(),
            "passwords would travel in the open"
        );
    }
}
