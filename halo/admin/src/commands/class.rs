//! `halo admin class`: S3's storage classes.

use clap::Subcommand;
use halo_cli::admin_client::AdminClient;
use halo_cli::terminal;
use http_client::sigv4::{Slash, encode};

use super::{Shown, quota};
use crate::api::classes::{ClassList, NewClass, removed};

#[derive(Subcommand, Debug)]
pub(super) enum ClassAction {
    /// List the storage classes with their policies and usage.
    #[command(after_help = "Example:\n  halo admin class list --bucket backups")]
    List {
        /// Count only this bucket.
        #[arg(long, value_name = "NAME")]
        bucket: Option<String>,
        /// Project that owns the bucket, if the bucket's name is not global.
        #[arg(long, requires = "bucket")]
        project: Option<String>,
    },
    /// Map a class to a storage policy. Existing objects stay where they are.
    #[command(after_help = "Example:\n  halo admin class set STANDARD_IA --policy ec-4-2")]
    Set {
        /// One of AWS's class names, other than STANDARD.
        class: String,
        /// The policy that stores its new objects.
        #[arg(long, value_name = "NAME")]
        policy: String,
        /// Lifecycle rules without a size filter do not move smaller objects into the class. Defaults to 128KiB.
        #[arg(long, value_name = "SIZE", value_parser = |text: &str| quota::size(text).map(Option::unwrap_or_default))]
        min_size: Option<u64>,
    },
    /// Refuse new objects of a class. Existing ones stay readable.
    #[command(after_help = "Example:\n  halo admin class remove STANDARD_IA")]
    Remove {
        /// Class name.
        class: String,
    },
}

pub(super) async fn run(client: &AdminClient, action: ClassAction, shown: &Shown) -> anyhow::Result<()> {
    let path = |class: &str| format!("/v1/classes/{}", encode(class, Slash::Encoded));
    let done = match action {
        ClassAction::List { bucket, project } => {
            let query = quota::scope_query(bucket.as_deref(), project.as_deref());
            let list: ClassList = client.get(&format!("/v1/classes?{query}")).await?;
            return shown.show(&list, || show(&list));
        }
        ClassAction::Set {
            class,
            policy,
            min_size,
        } => client.post(&path(&class), &NewClass { policy, min_size }).await?,
        ClassAction::Remove { class } => client.delete(&path(&class)).await.map(|()| removed(&class))?,
    };
    shown.show(&done, || terminal::line(&done.done))
}

fn show(list: &ClassList) {
    let mut table = terminal::table(&[
        "class",
        "policy",
        "min size",
        "objects",
        "size",
        "noncurrent",
        "noncurrent size",
    ]);
    for line in &list.classes {
        table.add_row([
            line.class.clone(),
            format!(
                "{}{}",
                line.policy,
                if line.mapped { "" } else { " (no longer mapped)" }
            ),
            line.min_size.map(terminal::bytes).unwrap_or_default(),
            line.objects.to_string(),
            terminal::bytes(line.bytes),
            line.noncurrent.to_string(),
            terminal::bytes(line.noncurrent_bytes),
        ]);
    }
    terminal::line(table.to_string());
}
