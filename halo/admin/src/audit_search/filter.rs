//! Which lines of the audit log a search wants.

use clap::Args;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The fields that say who asked, the most readable first.
pub(crate) const WHO: [&str; 6] = [
    "user_name",
    "user",
    "access_key",
    "application_credential",
    "trustee",
    "signature",
];

#[derive(Args, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Filter {
    /// Match resources that contain this text, such as BUCKET/KEY, s3://BUCKET/KEY, an id, or the name of a VM, image
    /// or user.
    #[arg(long, value_name = "TEXT")]
    resource: Option<String>,
    /// Match this user name, user id or access key.
    #[arg(long)]
    user: Option<String>,
    /// Match actions that contain this text, ignoring case: `delete` finds deletions in all APIs.
    #[arg(long, value_name = "TEXT")]
    action: Option<String>,
    /// Match entries from this time on, in UTC: 2027-01-05, "2027-01-05 09:30" or 2027-01-05T09:30:00.
    #[arg(long, value_name = "TIME", value_parser = time_prefix)]
    since: Option<String>,
    /// Match entries up to and including this day, minute or second.
    #[arg(long, value_name = "TIME", value_parser = time_prefix)]
    until: Option<String>,
    /// The last line of the previous page.
    #[arg(skip)]
    before: Option<Value>,
    /// Show only the newest N matches.
    #[arg(long, value_name = "N", default_value_t = 100)]
    pub(crate) last: usize,
}

/// Lines have times of one width, which compare with their beginnings as text.
pub(crate) fn time_prefix(text: &str) -> Result<String, &'static str> {
    let text = text.strip_suffix('Z').unwrap_or(text).replace(' ', "T");
    let shape = text.replace(|c: char| c.is_ascii_digit(), "0");
    if [10, 16, 19, 23].contains(&shape.len()) && "0000-00-00T00:00:00.000".starts_with(&shape) {
        Ok(text)
    } else {
        Err("write a time as 2027-01-05 or 2027-01-05T09:30, in UTC")
    }
}

/// Lines name an object `bucket/key`; users also write a time as their clients do.
pub(crate) fn has_resource(line: &Value, wanted: &str) -> bool {
    let (resource, details) = (text(line, "resource"), &line["details"]);
    let of_swift = || Some(wanted.strip_prefix("/v1/AUTH_")?.split_once('/')?.1);
    let from_bucket = wanted
        .strip_prefix("s3://")
        .or_else(of_swift)
        .or(wanted.strip_prefix('/'));
    from_bucket.is_some_and(|start| format!("{resource}/").starts_with(start))
        || [resource, text(details, "name"), text(details, "id")]
            .iter()
            .any(|name| name.contains(wanted))
}

impl Filter {
    /// For one that comes from a request.
    pub(crate) fn checked(mut self) -> Result<Self, &'static str> {
        for time in [&mut self.since, &mut self.until].into_iter().flatten() {
            *time = time_prefix(time)?;
        }
        Ok(self)
    }

    pub(crate) fn matches(&self, line: &Value) -> bool {
        let has_action = |wanted: &String| text(line, "action").to_lowercase().contains(&wanted.to_lowercase());
        self.resource.as_ref().is_none_or(|wanted| has_resource(line, wanted))
            && self
                .user
                .as_ref()
                .is_none_or(|wanted| WHO.iter().any(|name| line[name] == *wanted))
            && self.action.as_ref().is_none_or(has_action)
            && self.since.as_deref().is_none_or(|since| text(line, "time") >= since)
            && self
                .until
                .as_deref()
                .is_none_or(|until| text(line, "time").get(..until.len()) <= Some(until))
            && self
                .before
                .as_ref()
                .is_none_or(|last| text(line, "time") <= text(last, "time") && position(line) < position(last))
    }
}

pub(crate) fn text<'a>(line: &'a Value, name: &str) -> &'a str {
    line[name].as_str().unwrap_or_default()
}

/// Orders lines, of which thousands can have one time.
pub(crate) fn position(line: &Value) -> (String, String) {
    (text(line, "time").to_owned(), line.to_string())
}
