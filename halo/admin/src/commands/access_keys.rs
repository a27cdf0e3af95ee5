//! `halo admin key`: create, list, narrow and revoke S3 keys.

use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use anyhow::Context;
use clap::{Args, Subcommand};
use clock::{SystemClock, WallClock};
use halo_cli::admin_client::AdminClient;
use halo_cli::terminal;
use http_client::sigv4::{Slash, encode};
use identity::{KeyScope, Services};
use openstack::form::parse_moment;

use super::{Shown, tables};
use crate::api::model::{DoneLine, IssuedKeyLine, Keys, NewKey};

/// More than any secret has, so that the server refuses a file that was cut here.
const SECRET_FILE_BYTES_MAX: u64 = 1024;

#[derive(Subcommand, Debug)]
pub(super) enum KeyAction {
    /// Create an access key. Its secret is shown only once. Without a scope, it can also start and delete the project's VMs.
    #[command(after_help = "Examples:\n  halo admin key create --name restic --bucket backup\n  \
                            halo admin key create --name reports --storage-only --read-only")]
    Create {
        /// Project of the key: an id, or a name if it is unique.
        #[arg(long, default_value = "default")]
        project: String,
        /// The key's name, such as its purpose.
        #[arg(long, visible_alias = "name", default_value = "")]
        description: String,
        /// When the key expires: after a duration (30m, 12h, 90d) or at a time (2031-01-31T12:00:00Z). Defaults to never.
        #[arg(long, value_name = "WHEN", value_parser = |text: &str| expiry_ms(text, SystemClock.now_ms()))]
        expires: Option<u64>,
        /// Create a key of the account's root, which may use IAM and remove any bucket policy of the project.
        #[arg(long, conflicts_with = "ScopeArgs")]
        root: bool,
        /// Use this access key id, such as one of another site, instead of a random one.
        #[arg(long, value_name = "ID", requires = "secret_key_file")]
        access_key: Option<String>,
        /// File with the secret of --access-key; - for standard input.
        #[arg(long, value_name = "FILE", requires = "access_key")]
        secret_key_file: Option<PathBuf>,
        #[command(flatten)]
        scope_args: ScopeArgs,
    },
    /// List all access keys with their scope and last use, without their secrets.
    List,
    /// Limit an existing key. It keeps its id and secret, and cannot be widened again.
    #[command(after_help = "Example:\n  halo admin key narrow HALO3F7KQ2M4XZ6BCD5A --bucket backup")]
    #[command(mut_group("ScopeArgs", |group| group.required(true)))]
    Narrow {
        /// Access key id.
        access_key: String,
        #[command(flatten)]
        scope_args: ScopeArgs,
    },
    /// Revoke an access key, and wait until every process rejects it. An IAM user's key is deactivated.
    Revoke {
        /// Access key id.
        access_key: String,
    },
}

#[derive(Args, Debug)]
pub(super) struct ScopeArgs {
    /// Allow only this bucket of the key's project, over S3 and Swift. It must exist. May be repeated.
    #[arg(long = "bucket", value_name = "NAME")]
    buckets: Vec<String>,
    /// Allow only S3 and Swift: not IAM, STS, EC2 or Keystone.
    #[arg(long)]
    storage_only: bool,
    /// Allow only requests that change nothing.
    #[arg(long)]
    read_only: bool,
}

impl ScopeArgs {
    /// `present` narrowed by these options.
    fn on(self, present: KeyScope) -> KeyScope {
        KeyScope {
            services: if self.storage_only {
                Services::Storage
            } else {
                present.services
            },
            buckets: (!self.buckets.is_empty())
                .then(|| self.buckets.into_iter().collect())
                .or(present.buckets),
            read_only: self.read_only || present.read_only,
        }
    }
}

pub(super) async fn run(client: &AdminClient, action: KeyAction, shown: &Shown) -> anyhow::Result<()> {
    match action {
        KeyAction::Create {
            project,
            description,
            expires,
            root,
            access_key,
            secret_key_file,
            scope_args,
        } => {
            let wanted = NewKey {
                project,
                description,
                access_key,
                secret_key: secret_key_file.as_deref().map(read_secret).transpose()?,
                expires_ms: expires,
                root,
                scope: scope_args.on(KeyScope::default()).normalized(),
            };
            let made = create(client, &wanted).await?;
            shown.show(&made, || {
                terminal::line(format!("access key  {}", made.access_key));
                if secret_key_file.is_none() {
                    terminal::line(format!("secret key  {}", made.secret_key));
                }
                if let Some(expires_ms) = made.expires_ms {
                    terminal::line(format!("expires     {}", terminal::date(expires_ms)));
                }
                if let Some(account) = made.account.as_ref().filter(|_| made.root) {
                    terminal::line(format!("account     {account}"));
                }
                if let Some(scope) = &made.scope {
                    terminal::line(format!("scope       {scope}"));
                }
                if secret_key_file.is_none() {
                    terminal::note("The secret is not shown again.");
                }
            })
        }
        KeyAction::List => {
            let keys: Keys = client.get("/v1/keys").await?;
            shown.show(&keys, || terminal::line(tables::keys(&keys)))
        }
        KeyAction::Narrow { access_key, scope_args } => {
            let Keys { keys } = client.get("/v1/keys").await?;
            let present = keys.into_iter().find(|key| key.access_key == access_key);
            let present = present.context("there is no such access key; see: halo admin key list")?;
            let scope = scope_args.on(present.scope.unwrap_or_default());
            let path = format!("/v1/keys/{}/scope", encode(&access_key, Slash::Encoded));
            let done: DoneLine = client.post(&path, &scope).await?;
            shown.show(&done, || terminal::line(&done.done))
        }
        KeyAction::Revoke { access_key } => {
            revoke(client, &access_key).await?;
            let done = DoneLine {
                done: format!("{access_key} is revoked"),
            };
            shown.show(&done, || terminal::line(&done.done))
        }
    }
}

fn read_secret(path: &Path) -> anyhow::Result<String> {
    let text = if path == Path::new("-") {
        io::read_to_string(io::stdin().take(SECRET_FILE_BYTES_MAX))
    } else {
        File::open(path).and_then(|file| io::read_to_string(file.take(SECRET_FILE_BYTES_MAX)))
    };
    // The path is left out: somebody may have passed the secret in its place.
    Ok(text
        .context("cannot read the file of --secret-key-file")?
        .trim()
        .to_owned())
}

/// A server of an earlier release ignores the expiry, `root` or the scope, so the response must confirm them.
async fn create(client: &AdminClient, wanted: &NewKey) -> anyhow::Result<IssuedKeyLine> {
    let made: IssuedKeyLine = client.post("/v1/keys", wanted).await?;
    if made.expires_ms != wanted.expires_ms || made.root != wanted.root || made.scope != wanted.scope {
        let revoked = revoke(client, &made.access_key).await;
        revoked.with_context(|| format!("the server created {} as an ordinary key; revoke it", made.access_key))?;
        anyhow::bail!("the server's release does not support this kind of key; upgrade it first");
    }
    Ok(made)
}

async fn revoke(client: &AdminClient, access_key: &str) -> anyhow::Result<()> {
    let path = format!("/v1/keys/{}", encode(access_key, Slash::Encoded));
    client.delete(&path).await?;
    Ok(())
}

fn expiry_ms(text: &str, now_ms: u64) -> Result<u64, &'static str> {
    let units = [('s', 1000), ('m', 60_000), ('h', 3_600_000), ('d', 86_400_000)];
    let after = units.into_iter().find_map(|(unit, ms)| {
        let count: u64 = text.strip_suffix(unit)?.parse().ok()?;
        count.checked_mul(ms)?.checked_add(now_ms)
    });
    after
        .or_else(|| parse_moment(text))
        .ok_or("give a duration such as 90d, or a time such as 2031-01-31T12:00:00Z")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_escapes_names() {
        let key = serde_json::json!({ "access_key": "k", "project": "p", "created_ms": 0, "description": "a\nb" });
        let keys = serde_json::from_value(serde_json::json!({ "keys": [key] })).unwrap();
        assert!(tables::keys(&keys).contains(r"a\nb"));
    }

    #[test]
    fn an_expiry_is_a_duration_or_a_time() {
        for (text, ms) in [
            ("2s", 2007),
            ("2m", 120_007),
            ("1h", 3_600_007),
            ("2d", 172_800_007),
            ("2023-11-14T22:13:20Z", 1_700_000_000_000),
        ] {
            assert_eq!(expiry_ms(text, 7), Ok(ms));
        }
        for wrong in ["", "90", "d", "-1d", "1.5h", "999999999999999d", "never"] {
            assert!(expiry_ms(wrong, 7).is_err(), "{wrong}");
        }
    }
}
