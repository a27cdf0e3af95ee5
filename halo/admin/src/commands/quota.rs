//! `halo admin quota`: limits of buckets and projects.

use clap::{Args, Subcommand};
use halo_cli::admin_client::AdminClient;
use halo_cli::terminal;
use http_client::sigv4::query_text;

use super::Shown;
use crate::api::quota::{Limit, NewQuota, QuotaLine};

#[derive(Subcommand, Debug)]
pub(super) enum QuotaAction {
    /// Show the quota of a bucket or project.
    #[command(after_help = "Example:\n  halo admin quota show --project default")]
    Show(Scope),
    /// Change the quota of a bucket or project. A limit that is not given stays.
    #[command(after_help = "Example:\n  halo admin quota set --bucket backups --bytes 500GiB --objects none")]
    Set {
        #[command(flatten)]
        scope: Scope,
        /// Limit for the size of all versions, such as 500GiB or 2TiB, or `none`.
        #[arg(long, value_name = "SIZE", value_parser = size, required_unless_present = "objects")]
        bytes: Option<Limit>,
        /// Limit for the number of objects, or `none`.
        #[arg(long, value_name = "N", value_parser = count)]
        objects: Option<Limit>,
    },
}

#[derive(Args, Debug)]
#[group(required = true, multiple = true)]
pub(super) struct Scope {
    /// Bucket name.
    #[arg(long, value_name = "NAME")]
    bucket: Option<String>,
    /// Project id, or its name if that is unique. With --bucket: the owner of a bucket whose name is not global.
    #[arg(long)]
    project: Option<String>,
}

impl Scope {
    fn path(&self) -> String {
        format!(
            "/v1/quota?{}",
            scope_query(self.bucket.as_deref(), self.project.as_deref())
        )
    }
}

/// The query string that names a bucket, a project, both or neither.
pub(super) fn scope_query(bucket: Option<&str>, project: Option<&str>) -> String {
    let given = [("bucket", bucket), ("project", project)].into_iter();
    let query: Vec<_> = given.filter_map(|(name, value)| Some((name, value?))).collect();
    query_text(&query)
}

pub(super) async fn run(client: &AdminClient, action: QuotaAction, shown: &Shown) -> anyhow::Result<()> {
    let quota: QuotaLine = match action {
        QuotaAction::Show(scope) => client.get(&scope.path()).await?,
        QuotaAction::Set { scope, bytes, objects } => client.post(&scope.path(), &NewQuota { bytes, objects }).await?,
    };
    shown.show(&quota, || {
        let bytes = quota.bytes.map_or("no limit".to_owned(), terminal::bytes);
        let objects = quota.objects.map_or("no limit".to_owned(), |limit| limit.to_string());
        terminal::line(format!("bytes    {bytes}\nobjects  {objects}"));
    })
}

fn count(text: &str) -> Result<Limit, &'static str> {
    match text {
        "none" => Ok(None),
        _ => text.parse().map(Some).map_err(|_| "write a whole number, or none"),
    }
}

pub(super) fn size(text: &str) -> Result<Limit, &'static str> {
    const EXPECTED: &str = "write a size such as 4096, 500GiB or 2TiB, or none";
    if text == "none" {
        return Ok(None);
    }
    let (number, unit) = text.split_at(text.bytes().take_while(u8::is_ascii_digit).count());
    let number: u64 = number.parse().map_err(|_| EXPECTED)?;
    let factor: u64 = match unit.to_ascii_lowercase().as_str() {
        "" | "b" => 1,
        "k" | "kib" => 1 << 10,
        "m" | "mib" => 1 << 20,
        "g" | "gib" => 1 << 30,
        "t" | "tib" => 1 << 40,
        "p" | "pib" => 1 << 50,
        _ => return Err(EXPECTED),
    };
    number.checked_mul(factor).map(Some).ok_or("the size is too large")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_are_numbers_or_none() {
        assert_eq!((size("2TiB"), size("none")), (Ok(Some(2 << 40)), Ok(None)));
        assert_eq!((count("0"), count("none")), (Ok(Some(0)), Ok(None)));
        for bad in ["", "-1", "1.5G", "GiB", "5GB", "99999PiB"] {
            assert!(size(bad).is_err() && count(bad).is_err(), "{bad}");
        }
    }
}
