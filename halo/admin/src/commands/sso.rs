//! `halo admin sso`.

use std::path::{Path, PathBuf};

use anyhow::Context;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use clap::{Args, Subcommand};
use halo_cli::admin_client::AdminClient;
use halo_cli::secret::Secret;
use halo_cli::terminal;
use http_client::sigv4::{Slash, encode};
use identity::sso::{ClientOptions, Explanation, Grant, ProviderSettings};
use serde_json::json;

use super::Shown;
use super::responses::needs_upgrade;
use crate::api::model::DoneLine;
use crate::api::sso::{NewProvider, Providers};

#[derive(Subcommand, Debug)]
pub(super) enum SsoAction {
    /// Add an OpenID Connect provider, and a domain of the same name for its users.
    #[command(after_help = "Example:
  halo admin sso add corp https://login.example.org/realms/corp \\
    --client-id halo --secret-file halo.secret")]
    Add(AddArgs),
    /// Give a role to the users whose token has a claim. Users who match no such rule cannot log in.
    #[command(after_help = "Examples:
  halo admin sso grant corp groups=backup --project backup --role member
  halo admin sso grant corp realm_access.roles=operator --system --role reader")]
    Grant {
        #[command(flatten)]
        rule: RuleArgs,
        /// The role, such as reader, member or manager.
        #[arg(long)]
        role: String,
        /// The project: an id, or a name if it is unique.
        #[arg(long, required_unless_present_any = ["system", "quotas_of"])]
        project: Option<String>,
        /// Give the role on the whole cluster.
        #[arg(long, conflicts_with = "project")]
        system: bool,
        /// Sign-up: give the role on a new project for each user, which gets the quotas of this project.
        #[arg(long, value_name = "PROJECT", conflicts_with_all = ["project", "system"])]
        quotas_of: Option<String>,
    },
    /// Remove a rule. Its users lose all its roles at once.
    Revoke(RuleArgs),
    /// List the providers and their rules.
    List,
    /// Show a token's claims, and what a login with it would be granted. Exits with 1 if it would be refused.
    Explain {
        /// A file with an ID token or an access token.
        file: PathBuf,
    },
    /// Remove a provider and disable its domain. Its users' sessions and keys stop working, and do not return with a new provider.
    Remove {
        /// Its name.
        name: String,
    },
}

#[derive(Args, Debug)]
pub(super) struct AddArgs {
    /// Its name in the redirect URI and in clients' settings.
    name: String,
    /// Its URL, exactly as in the `iss` claim of its tokens.
    issuer: String,
    /// Halo's client id at the provider.
    #[arg(long)]
    client_id: String,
    /// A file with the client's secret. A public client has none.
    #[arg(long, value_name = "FILE")]
    secret_file: Option<PathBuf>,
    /// The CA of its certificate, as PEM. Defaults to the CAs of each node's system.
    #[arg(long, value_name = "FILE")]
    ca_file: Option<PathBuf>,
    /// What the login page calls it. Defaults to its name.
    #[arg(long)]
    label: Option<String>,
    /// A scope to request in addition to openid, profile and email; may be repeated.
    #[arg(long = "scope", value_name = "SCOPE")]
    scopes: Vec<String>,
    /// Another `aud` than the client id that programs' tokens may have; may be repeated.
    #[arg(long = "audience", value_name = "AUDIENCE")]
    audiences: Vec<String>,
    /// A user's sessions and keys stop working so many days after the last login.
    #[arg(long, value_name = "DAYS", default_value_t = 30)]
    access_days: u16,
    /// Replace all settings of the provider of this name, and repeat its discovery. Its rules and users stay.
    #[arg(long)]
    replace: bool,
}

#[derive(Args, Debug)]
pub(super) struct RuleArgs {
    /// The provider's name.
    provider: String,
    /// A claim, and the value that it must be or contain.
    #[arg(value_name = "CLAIM=VALUE")]
    rule: String,
}

impl RuleArgs {
    fn parts(&self) -> anyhow::Result<(&str, &str)> {
        self.rule
            .split_once('=')
            .context("write the rule as CLAIM=VALUE, such as groups=backup")
    }
}

fn path(name: &str, rest: &str) -> String {
    format!("/v1/sso/providers/{}{rest}", encode(name, Slash::Encoded))
}

fn read(file: &Path) -> anyhow::Result<String> {
    std::fs::read_to_string(file).with_context(|| format!("cannot read {}", file.display()))
}

pub(super) async fn run(client: &AdminClient, action: SsoAction, shown: &Shown) -> anyhow::Result<bool> {
    let all: Providers = needs_upgrade(client.get("/v1/sso/providers").await)?;
    let done: DoneLine = match action {
        SsoAction::List => return shown.show(&all, || list(&all)).map(|()| true),
        SsoAction::Explain { file } => {
            let token = read(&file)?;
            let found = client.post("/v1/sso/explain", &json!({ "token": token })).await;
            let found: Explanation = found.inspect_err(|_| show_unverified(&token, &all))?;
            return shown.show(&found, || explain(&found)).map(|()| found.refusal.is_none());
        }
        SsoAction::Add(args) => client.post(&path(&args.name, ""), &new_provider(args)?).await?,
        SsoAction::Grant {
            rule,
            role,
            project,
            system,
            quotas_of,
        } => {
            let (claim, value) = rule.parts()?;
            let wanted = json!({ "claim": claim, "value": value, "role": role, "project": project, "system": system, "quotas_of": quotas_of });
            client.post(&path(&rule.provider, "/grant"), &wanted).await?
        }
        SsoAction::Revoke(rule) => {
            let (claim, value) = rule.parts()?;
            client
                .post(
                    &path(&rule.provider, "/revoke"),
                    &json!({ "claim": claim, "value": value }),
                )
                .await?
        }
        SsoAction::Remove { name } => {
            client.delete(&path(&name, "")).await?;
            DoneLine {
                done: format!("removed {name}; `openstack domain delete {name}` also deletes its users and their keys"),
            }
        }
    };
    shown.show(&done, || terminal::line(&done.done)).map(|()| true)
}

fn new_provider(args: AddArgs) -> anyhow::Result<NewProvider> {
    let client = ClientOptions {
        issuer: args.issuer,
        client_id: args.client_id,
        ca: args.ca_file.as_deref().map(read).transpose()?,
        scopes: args.scopes,
        audiences: args.audiences,
    };
    let secret = args.secret_file.map(|file| Secret::read(&file)).transpose()?;
    Ok(NewProvider {
        settings: ProviderSettings {
            client,
            label: args.label.unwrap_or(args.name),
            access_s: u64::from(args.access_days) * 86_400,
        },
        secret: secret.map(|secret| secret.reveal().to_owned()),
        replace: args.replace,
    })
}

fn describe(grant: &Grant) -> String {
    format!("{} on {}", grant.role, grant.on).escape_debug().to_string()
}

fn list(all: &Providers) {
    if all.providers.is_empty() {
        terminal::line("no providers: add one with `halo admin sso add`");
    }
    for provider in &all.providers {
        terminal::line(format!("{}: {}", provider.name, provider.settings.client.issuer));
        let mut table = terminal::table(&["claim", "value", "roles"]);
        for line in &provider.rules {
            table.add_row([
                &line.rule.claim,
                &line.rule.value,
                &Vec::from_iter(line.grants.iter().map(describe)).join(", "),
            ]);
        }
        terminal::line(table.to_string());
    }
}

/// What an operator compares when a token is not accepted.
fn show_unverified(token: &str, all: &Providers) {
    let payload = token
        .split('.')
        .nth(1)
        .and_then(|payload| URL_SAFE_NO_PAD.decode(payload).ok());
    if let Some(claims) = payload.and_then(|json| serde_json::from_slice::<serde_json::Value>(&json).ok()) {
        terminal::note(format!("The token's unverified claims are {claims:#}"));
    }
    for provider in &all.providers {
        let client = &provider.settings.client;
        let audiences = Vec::from_iter([&client.client_id].into_iter().chain(&client.audiences));
        terminal::note(format!(
            "{} needs the iss {:?} and an aud among {audiences:?}",
            provider.name, client.issuer
        ));
    }
}

fn explain(found: &Explanation) {
    terminal::line(format!(
        "user {} of {}, with the claims {:#}",
        found.user, found.provider, found.claims
    ));
    for rule in &found.rules {
        terminal::line(format!("matches {}={}", rule.claim, rule.value));
    }
    for grant in &found.grants {
        terminal::line(format!("gets {}", describe(grant)));
    }
    terminal::line(match &found.refusal {
        Some(_) if found.rules.is_empty() => "refused: no rule matches; add one with `halo admin sso grant`".to_owned(),
        Some(why) => format!("refused: {why}"),
        None => format!("sessions and keys would work until {}", terminal::date(found.until_ms)),
    });
}
