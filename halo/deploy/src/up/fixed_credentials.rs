//! The S3 key and the administrator's password, if the caller of `halo up` chooses them.
//!
//! They come from variables or files, because every user of a computer can read a program's arguments.

use std::ffi::OsString;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, anyhow, bail, ensure};
use clock::Rng;
use halo_cli::secret::Secret;
use halo_cli::terminal::pasted;

use crate::founding::{Credentials, draw_secret};

const ACCESS_KEY: &str = "HALO_UP_ACCESS_KEY";
const SECRET_KEY: &str = "HALO_UP_SECRET_KEY";
const ADMIN_PASSWORD: &str = "HALO_UP_ADMIN_PASSWORD";
const PASSWORD_CHARS: RangeInclusive<usize> = 8..=256;

/// Keeps a process from inheriting the secrets.
pub(super) fn hide_from(command: &mut Command) -> &mut Command {
    command.env_remove(SECRET_KEY).env_remove(ADMIN_PASSWORD)
}

/// The values that were given.
#[derive(Debug, Default)]
pub(crate) struct FixedCredentials {
    access_key: Option<Given>,
    secret_key: Option<Given>,
    admin_password: Option<Given>,
}

#[derive(Debug)]
struct Given {
    value: Secret,
    variable: String,
    file: Option<PathBuf>,
}

impl Given {
    /// Reads `NAME`, or the file that `NAME_FILE` names. An empty variable counts as unset, because Compose passes unset ones so.
    fn read(name: &str, lookup: &dyn Fn(&str) -> Option<OsString>) -> anyhow::Result<Option<Self>> {
        let of_file = format!("{name}_FILE");
        let [value, file] = [name, &of_file].map(|name| lookup(name).filter(|value| !value.is_empty()));
        let (value, variable, file) = match (value, file) {
            (None, None) => return Ok(None),
            (Some(_), Some(_)) => bail!("both {name} and {of_file} are set; unset one of them"),
            (Some(value), None) => {
                let text = value.into_string();
                let text = text.map_err(|_| anyhow!("{name} is not UTF-8; set it to plain text"))?;
                (text, name.to_owned(), None)
            }
            (None, Some(file)) => {
                let text = Secret::read(Path::new(&file));
                let text = text.with_context(|| format!("{of_file} must name a UTF-8 file that this user can read"))?;
                let text = text.reveal().trim_start_matches('\u{feff}').to_owned();
                (text, of_file, Some(std::path::absolute(file)?))
            }
        };
        let value = Secret::new(value);
        // `docker run --env-file` keeps quotes as part of the value.
        if let Some(extra) = value.doubt() {
            bail!("{variable} has {extra} around its value; give the value alone");
        }
        Ok(Some(Self { value, variable, file }))
    }
}

impl FixedCredentials {
    /// Reads and validates the variables.
    pub(crate) fn read(lookup: &dyn Fn(&str) -> Option<OsString>) -> anyhow::Result<Self> {
        let fixed = Self {
            access_key: Given::read(ACCESS_KEY, lookup)?,
            secret_key: Given::read(SECRET_KEY, lookup)?,
            admin_password: Given::read(ADMIN_PASSWORD, lookup)?,
        };
        match (&fixed.access_key, &fixed.secret_key) {
            (Some(access), Some(secret)) => identity::check_key(access.value.reveal(), secret.value.reveal())
                .map_err(|rule| anyhow!("{rule}; correct {} or {}", access.variable, secret.variable))?,
            (None, None) => {}
            _ => bail!("only one of {ACCESS_KEY} and {SECRET_KEY} is set; set both, or neither for a generated key"),
        }
        if let Some(Given { value, variable, .. }) = &fixed.admin_password {
            ensure!(
                PASSWORD_CHARS.contains(&value.reveal().chars().count()) && !value.reveal().contains(char::is_control),
                "a password is one line of {} to {} characters; correct {variable}",
                PASSWORD_CHARS.start(),
                PASSWORD_CHARS.end()
            );
        }
        Ok(fixed)
    }

    /// The credentials of a new cluster. Those that were not given are generated.
    pub(crate) fn or_generated(&self, rng: &dyn Rng) -> Credentials {
        let generated = Credentials::draw(rng);
        let or = |given: &Option<Given>, other| given.as_ref().map_or(other, |given| given.value.reveal().to_owned());
        let all_given = self.secret_key.is_some() && self.admin_password.is_some();
        Credentials {
            access_key: or(&self.access_key, generated.access_key),
            secret_key: or(&self.secret_key, generated.secret_key),
            admin_password: or(&self.admin_password, generated.admin_password),
            salt: all_given.then(|| draw_secret(rng).reveal().to_owned()),
            project: generated.project,
        }
    }

    /// Refuses values that differ from those in `file`, with which the cluster was created.
    pub(crate) fn check_same(&self, stored: &Credentials, file: &Path) -> anyhow::Result<()> {
        let pairs = [
            (&self.access_key, &stored.access_key),
            (&self.secret_key, &stored.secret_key),
            (&self.admin_password, &stored.admin_password),
        ];
        for (given, stored) in pairs {
            if let Some(Given { value, variable, .. }) = given {
                ensure!(
                    value.equals(stored.as_bytes()),
                    "{variable} differs from the value that this cluster was created with; unset it, set it to the value in {}, \
                     or use an empty folder",
                    file.display()
                );
            }
        }
        Ok(())
    }

    /// Replaces a given secret key in the printed settings by an expression that reads it, to keep it out of CI logs.
    pub(super) fn hide_in(&self, settings: String) -> String {
        let Some(given) = &self.secret_key else { return settings };
        let expression = match &given.file {
            Some(file) => format!("\"$(LC_ALL=C tr -cd '!-~' < {})\"", pasted(file)),
            None => format!("\"${{{SECRET_KEY}:?}}\""),
        };
        let line = |value| format!("AWS_SECRET_ACCESS_KEY={value}\n");
        settings.replace(&line(pasted(Path::new(given.value.reveal()))), &line(expression))
    }
}

#[cfg(test)]
mod tests {
    use clock::SeededRng;

    use super::*;

    fn read(variables: &[(&str, &str)]) -> anyhow::Result<FixedCredentials> {
        FixedCredentials::read(&|name| {
            variables
                .iter()
                .find(|(key, _)| *key == name)
                .map(|(_, value)| value.into())
        })
    }

    #[test]
    fn bad_values_are_refused_and_not_repeated() {
        let cases: [(&[(&str, &str)], &str); 7] = [
            (&[(ACCESS_KEY, "key"), (SECRET_KEY, "hush567")], "8 to 256"),
            (&[(ACCESS_KEY, "ke"), (SECRET_KEY, "hush5678")], "3 to 128"),
            (&[(ACCESS_KEY, ""), (SECRET_KEY, "hush5678")], "set both"),
            (&[(ADMIN_PASSWORD, "hush567")], "8 to 256"),
            (&[(ADMIN_PASSWORD, "hush\n5678")], "one line"),
            (&[(ADMIN_PASSWORD, "\"hush5678\"")], "quotes"),
            (
                &[(ADMIN_PASSWORD, "hush5678"), ("HALO_UP_ADMIN_PASSWORD_FILE", "f")],
                "unset one",
            ),
        ];
        for (variables, wanted) in cases {
            let message = format!("{:#}", read(variables).unwrap_err());
            assert!(message.contains(wanted) && !message.contains("hush"), "{message}");
        }
    }

    #[test]
    fn a_file_saved_on_windows_gives_the_same_key_to_the_cluster_and_the_shell() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "\u{feff}it's-$ecret\r\n").unwrap();
        let fixed = read(&[
            (ACCESS_KEY, "key"),
            ("HALO_UP_SECRET_KEY_FILE", file.path().to_str().unwrap()),
        ])
        .unwrap();
        let credentials = fixed.or_generated(&SeededRng::new(1));
        assert_eq!(credentials.secret_key, "it's-$ecret");
        let settings = fixed.hide_in(crate::founding::aws_lines("http://s3", None, "r", &credentials, None));
        assert!(!settings.contains("ecret"), "{settings}");
        let script = format!("{settings}printf %s $AWS_SECRET_ACCESS_KEY");
        let shell = Command::new("sh").args(["-c", &script]).output();
        assert_eq!(shell.unwrap().stdout, b"it's-$ecret");
    }
}
