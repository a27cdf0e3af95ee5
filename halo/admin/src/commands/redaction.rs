//! Redacts secrets from a report: secrets in settings, secrets in the files that settings refer to, and text that has the
//! format of a secret.

use std::collections::BTreeSet;
use std::io::Read;
use std::path::Path;

use anyhow::Context;
use halo_config::encryption::KEY_FILE;
use regex::Regex;
use toml::Value;

const HIDDEN: &str = "[hidden]";
/// Hiding a shorter word everywhere would make the logs unreadable.
const SECRET_BYTES_MIN: usize = 6;
const FILE_BYTES_MAX: u64 = 1 << 20;
const SECRET_WORDS: [&str; 6] = ["secret", "password", "token", "key", "users", "header"];
/// A secret is between the two groups of each. The last two are a password in a URL, and a line that a TOML parser quotes.
const FORMS: [&str; 3] = [
    r#"(?i)(halo-host-1\.|signature=|temp_url_sig=|token=|-token: |bearer )[^\s"&,]+()"#,
    r#"((?://|["'])[^\s"'/:@]*:)[^\s"]+(@)"#,
    r"(\d+ \| [^=\n]*=).*()",
];

#[derive(Default)]
pub(super) struct Secrets(BTreeSet<String>);

impl Secrets {
    /// Learns the secrets of a configuration file, and returns it without them and without comments.
    pub(super) fn settings(&mut self, file: &Path) -> anyhow::Result<String> {
        let text =
            std::fs::read_to_string(file).with_context(|| format!("cannot read {}; use sudo", file.display()))?;
        let folder = file.parent().unwrap_or(file);
        // The error would quote a line.
        let Ok(table) = text.parse::<toml::Table>() else {
            for line in text.lines().filter_map(|line| line.parse().ok()) {
                self.learn(&mut Value::Table(line), "", folder);
            }
            return Ok("# The file is not valid TOML.\n".to_owned());
        };
        let mut settings = Value::Table(table);
        self.learn(&mut settings, "", folder);
        Ok(toml::to_string(&settings)?)
    }

    fn learn(&mut self, value: &mut Value, name: &str, folder: &Path) {
        let is_secret = SECRET_WORDS.iter().any(|word| name.contains(word));
        match value {
            Value::Table(table) => table
                .iter_mut()
                .for_each(|(name, value)| self.learn(value, name, folder)),
            Value::Array(items) => items.iter_mut().for_each(|value| self.learn(value, name, folder)),
            Value::String(path) if is_secret && name.ends_with("file") => {
                let file = folder.join(path);
                self.add_file(&file);
                // The root keys are there unless a setting names another file.
                if name == "at_rest_key_file" {
                    self.add_file(&file.with_file_name(KEY_FILE));
                }
            }
            Value::String(text) if is_secret => self.add(&std::mem::replace(text, HIDDEN.to_owned())),
            Value::String(url) => {
                if let Some((before, host)) = url.rsplit_once('@')
                    && before.contains(':')
                {
                    let credentials = before.split_once("://").map_or(before, |(_, rest)| rest);
                    self.add(
                        credentials
                            .split_once(':')
                            .map_or(credentials, |(_, password)| password),
                    );
                    *url = format!("{}{HIDDEN}@{host}", before.trim_end_matches(credentials));
                }
            }
            _ => {}
        }
    }

    fn add_file(&mut self, path: &Path) {
        let mut bytes = Vec::new();
        let read = std::fs::File::open(path).and_then(|file| file.take(FILE_BYTES_MAX).read_to_end(&mut bytes));
        if read.is_ok() {
            let text = String::from_utf8_lossy(&bytes);
            let lines = text.lines().filter(|line| !line.starts_with(['#', '-']));
            lines
                .flat_map(|line| line.split([' ', '\t', '"']))
                .for_each(|word| self.add(word));
        }
    }

    fn add(&mut self, secret: &str) {
        if secret.len() >= SECRET_BYTES_MIN {
            self.0.insert(secret.to_owned());
        }
    }

    pub(super) fn hide(&self, text: &str) -> anyhow::Result<String> {
        // In reverse order a secret comes before its prefixes.
        let known = self
            .0
            .iter()
            .rev()
            .fold(text.to_owned(), |text, secret| text.replace(secret, HIDDEN));
        FORMS.iter().try_fold(known, |text, form| {
            Ok(Regex::new(form)?
                .replace_all(&text, format!("${{1}}{HIDDEN}${{2}}"))
                .into_owned())
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_planted_secret_is_left() {
        let folder = tempfile::tempdir().unwrap();
        let settings = "# PLANTED-1\nlisten = \"a:1\"\n[[a]]\nbind_password = \"PLANTED-2\"\nurl = \"amqp://me:PLANTED-3@b/\"\n\
            [b]\nkey_file = \"key\"\n";
        std::fs::write(folder.path().join("key"), "# a comment\nuser PLANTED-4\n").unwrap();
        std::fs::write(folder.path().join("node.toml"), settings).unwrap();
        let mut secrets = Secrets::default();
        let shown = secrets.settings(&folder.path().join("node.toml")).unwrap();
        let log = secrets
            .hide("PLANTED-2, PLANTED-3, PLANTED-4 and ?X-Amz-Signature=PLANTED-5&a=b halo-host-1.PLANTED-6 end")
            .unwrap();
        assert!(
            !shown.contains("PLANTED") && shown.contains("a:1") && shown.contains("@b/"),
            "{shown}"
        );
        assert!(
            !log.contains("PLANTED") && log.contains("&a=b") && log.ends_with(" end"),
            "{log}"
        );
    }

    #[test]
    fn a_typing_error_in_the_settings_reveals_no_secret() {
        let folder = tempfile::tempdir().unwrap();
        let (file, mut secrets) = (folder.path().join("node.toml"), Secrets::default());
        std::fs::write(&file, "token = 'PLANTED-1'\nbind_password = PLANTED-2\n").unwrap();
        let broken = secrets.settings(&file).unwrap();
        std::fs::write(&file, "proxy = 'me:PLANTED-3@b:1'").unwrap();
        let log = "PLANTED-1\n2 | bind_password = PLANTED-2\nhttp://me:PLANTED-4@b/ X-Auth-Token: PLANTED-5 end";
        let all = broken + &secrets.settings(&file).unwrap() + &secrets.hide(log).unwrap();
        assert!(
            !all.contains("PLANTED") && all.contains("2 | bind_password =") && all.ends_with(" end"),
            "{all}"
        );
    }
}
