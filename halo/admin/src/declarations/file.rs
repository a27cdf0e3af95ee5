//! Reads a file of declarations, and the secret keys that it refers to.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use anyhow::{Context, anyhow, bail, ensure};
use halo_cli::secret::Secret;

use super::{BYTES_MAX, Declarations, User, VERSION};

/// `variable` looks up the environment. Blocks.
///
/// # Errors
/// With a sentence that names the file and quotes no secret.
pub fn read(path: &Path, variable: &dyn Fn(&str) -> Option<String>) -> anyhow::Result<Declarations> {
    let mut bytes = Vec::new();
    let read = File::open(path).and_then(|file| file.take(BYTES_MAX as u64 + 1).read_to_end(&mut bytes));
    read.with_context(|| format!("cannot read {}", path.display()))?;
    let mut declarations = parse(&bytes).with_context(|| format!("{} is invalid", path.display()))?;
    let folder = path.parent().unwrap_or(Path::new(""));
    for user in &mut declarations.users {
        resolve(user, folder, variable).with_context(|| format!("user {:?}", user.name))?;
    }
    Ok(declarations)
}

fn parse(bytes: &[u8]) -> anyhow::Result<Declarations> {
    ensure!(bytes.len() <= BYTES_MAX, "it is larger than 1 MiB: split it");
    let text = text::read(bytes)?;
    let declarations: Declarations = match text.trim_start().starts_with('{') {
        true => serde_json::from_str(text).map_err(|error| anyhow!(text::toml_error(&error)))?,
        false => toml::from_str(text).map_err(|error| anyhow!(text::toml_error(&error)))?,
    };
    let version = declarations.version;
    ensure!(
        version == VERSION,
        "version is {version}, and this release reads {VERSION}"
    );
    Ok(declarations)
}

fn resolve(user: &mut User, folder: &Path, variable: &dyn Fn(&str) -> Option<String>) -> anyhow::Result<()> {
    let secret = match (
        &user.secret_key,
        user.secret_key_file.take(),
        user.secret_key_env.take(),
    ) {
        (Some(_), None, None) => return Ok(()),
        (None, Some(file), None) => {
            let secret = Secret::read(&folder.join(file))?;
            secret.reveal().trim_start_matches('\u{feff}').to_owned()
        }
        (None, None, Some(name)) => variable(&name).context("the variable that secret_key_env names is not set")?,
        _ => bail!("set exactly one of secret_key, secret_key_file and secret_key_env"),
    };
    user.secret_key = Some(secret.into());
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn secret_of(text: &str) -> Result<String, String> {
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("secret"), "\u{feff}from-a-file\r\n").unwrap();
        std::fs::write(folder.path().join("file"), text).unwrap();
        let variable = |name: &str| (name == "SET").then(|| "from-a-variable".to_owned());
        let declarations = read(&folder.path().join("file"), &variable).map_err(|error| format!("{error:#}"))?;
        Ok(declarations.users[0].secret_key.as_ref().unwrap().to_string())
    }

    #[test]
    fn a_secret_comes_from_exactly_one_place() {
        let user = |keys: &str| secret_of(&format!("\u{feff}version = 1\r\n[[users]]\r\nname = 'u'\r\n{keys}"));
        assert_eq!(user("secret_key_file = 'secret'").unwrap(), "\"from-a-file\"");
        assert_eq!(user("secret_key_env = 'SET'").unwrap(), "\"from-a-variable\"");
        for (keys, error) in [
            ("", "exactly one"),
            ("secret_key = 'a'\nsecret_key_env = 'SET'", "exactly one"),
            ("secret_key_env = 'hunter2'", "is not set"),
            ("secret_key_file = 'missing'", "cannot read the secret file"),
            ("secretKey = 'hunter2'", "unknown field `secretKey`"),
            ("secret_key = hunter2", "line 4"),
        ] {
            let said = user(keys).unwrap_err();
            assert!(said.contains(error) && !said.contains("hunter2"), "{said}");
        }
    }

    #[test]
    fn json_is_read_too_and_later_versions_are_refused() {
        let file = |version| format!(r#" {{"version": {version}, "users": [{{"name": "u", "secret_key": "s"}}]}}"#);
        assert_eq!(secret_of(&file(1)).unwrap(), "\"s\"");
        assert!(secret_of(&file(2)).unwrap_err().contains("version is 2"));
        assert!(secret_of(&" ".repeat(BYTES_MAX + 1)).unwrap_err().contains("1 MiB"));
    }
}
