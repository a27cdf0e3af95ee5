//! `halo admin invite`.

use clap::Subcommand;
use halo_cli::admin_client::AdminClient;
use halo_cli::terminal;
use http_client::sigv4::{Slash, encode};

use super::Shown;
use super::responses::needs_upgrade;
use crate::api::invitations::{Invitations, IssuedInvitation, NewInvitation};
use crate::api::model::DoneLine;

#[derive(Subcommand, Debug)]
pub(super) enum InviteAction {
    /// Print a link at which one person chooses a password, and gets a user and a project. It replaces an earlier link for the name.
    #[command(after_help = "Example:\n  halo admin invite create research --quotas-of trial")]
    Create {
        /// The name of the user and of the project.
        name: String,
        /// The project whose quotas the new one gets: an id, or a name if it is unique.
        #[arg(long, value_name = "PROJECT")]
        quotas_of: String,
        /// The user's role in the project. A manager can also use IAM.
        #[arg(long, default_value = "member")]
        role: String,
        /// For how many days the link works; at most 90.
        #[arg(long, default_value_t = 7)]
        days: u16,
    },
    /// List the invitations that can still be used.
    List,
    /// Make a link stop working.
    Revoke {
        /// The invited name.
        name: String,
    },
}

pub(super) async fn run(client: &AdminClient, action: InviteAction, shown: &Shown) -> anyhow::Result<()> {
    let all: Invitations = needs_upgrade(client.get("/v1/invitations").await)?;
    let path = |name: &str| format!("/v1/invitations/{}", encode(name, Slash::Encoded));
    match action {
        InviteAction::Create {
            name,
            quotas_of,
            role,
            days,
        } => {
            let wanted = NewInvitation {
                quotas_of,
                role,
                valid_s: u64::from(days) * 86_400,
            };
            let issued: IssuedInvitation = client.post(&path(&name), &wanted).await?;
            shown.show(&issued, || {
                terminal::line(issued.url.as_ref().unwrap_or(&issued.path));
                if issued.url.is_none() {
                    terminal::note("Put the console's URL in front of this path.");
                }
                terminal::note(format!(
                    "The link works once, until {}, and is not shown again.",
                    terminal::date(issued.invitation.expires_ms)
                ));
            })
        }
        InviteAction::List => shown.show(&all, || {
            let mut table = terminal::table(&["name", "quotas of", "role", "expires"]);
            for one in &all.invitations {
                table.add_row([
                    &one.name,
                    &one.own.quotas_of,
                    &one.own.role,
                    &terminal::date(one.expires_ms),
                ]);
            }
            terminal::line(table.to_string());
        }),
        InviteAction::Revoke { name } => {
            client.delete(&path(&name)).await?;
            let done = DoneLine {
                done: format!("revoked the invitation of {name}"),
            };
            shown.show(&done, || terminal::line(&done.done))
        }
    }
}
