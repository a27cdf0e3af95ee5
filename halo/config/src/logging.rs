//! Logging of a server process: to standard error, as text or JSON.
//!
//! Log lines must not contain object keys, secrets or signatures. They identify a request by its id.

use serde::{Deserialize, Serialize};
use tracing::{Level, Metadata};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::{LevelFilter, ParseError, filter_fn};
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;

/// What operators set of logging.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct LogSettings {
    /// Text for people, JSON for collectors.
    pub format: LogFormat,
    /// What is logged, in the syntax of tracing's `EnvFilter`.
    pub filter: String,
}

impl Default for LogSettings {
    fn default() -> Self {
        Self {
            format: LogFormat::default(),
            // Raft's own library reports every vote and every message that was not delivered; what an operator needs of it,
            // the shards say themselves, once.
            filter: "info,openraft=off".to_owned(),
        }
    }
}

/// How log lines look.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LogFormat {
    /// One line of text an event.
    #[default]
    Text,
    /// One JSON object an event.
    Json,
}

/// Code that lies elsewhere than filters written for earlier releases say: a directive for the first name counts for the
/// second too.
const MOVED: &[(&str, &str)] = &[
    ("proxy", "http_server"),
    ("proxy::http", "http_server"),
    ("identity", "openstack"),
    ("identity", "keystone"),
    ("identity::http", "openstack"),
    ("identity::http", "keystone"),
    ("storage_node", "blobs"),
    ("storage_node", "client"),
    ("storage_node", "devices"),
    ("storage_node", "node"),
    ("storage_node", "wire"),
    ("storage_node::blob_http", "wire::blob_http"),
    ("storage_node::client", "client"),
    ("storage_node::device", "devices"),
    ("storage_node::node", "node"),
    ("storage_node::shard", "node::shard"),
    ("storage_node::wire", "wire"),
    ("halo::secret", "halo_cli::secret"),
    ("halo::serve", "halo_config"),
    ("halo::serve::certificates", "halo_config::certificates"),
    ("halo::serve::check", "halo_config::check"),
    ("halo::serve::container_sync", "halo_config::container_sync"),
    ("halo::serve::parts", "halo_config::files"),
    ("halo::waiting", "halo_admin::waiting"),
];

/// The library under the S3 edge says every refusal once or twice more, as an error. The access log has it already.
const QUIET: &str = "s3s=off";

/// Starts logging for the whole process.
///
/// # Errors
/// When the filter cannot be understood.
pub fn start(settings: &LogSettings) -> Result<(), ParseError> {
    let lines = tracing_subscriber::fmt()
        .with_env_filter(filter(&settings.filter)?)
        .with_writer(std::io::stderr)
        // Reporting a failed write on the same stream would panic, in whatever task logs.
        .log_internal_errors(false)
        .with_ansi(false);
    match settings.format {
        LogFormat::Text => lines.finish().with(filter_fn(may_be_told)).init(),
        LogFormat::Json => {
            let lines = lines.json().flatten_event(true);
            lines.finish().with(filter_fn(may_be_told)).init();
        }
    }
    Ok(())
}

/// Whatever the filter says: below `info`, s3s writes whole requests, with their headers and documents.
fn may_be_told(line: &Metadata<'_>) -> bool {
    let target = line.target();
    let is_s3s = target == "s3s" || target.starts_with("s3s::");
    !is_s3s || *line.level() <= Level::INFO
}

/// The filter, with directives for what has moved. They stand first: of two directives for one target the last one counts,
/// so that what names the new place has the last word.
fn filter(text: &str) -> Result<EnvFilter, ParseError> {
    let followed = MOVED
        .iter()
        .flat_map(|(from, to)| text.split(',').filter_map(move |directive| follow(directive, from, to)));
    let mut directives = vec![QUIET.to_owned()];
    directives.extend(shards_apart(text));
    directives.extend(followed);
    directives.push(text.to_owned());
    EnvFilter::try_new(directives.join(","))
}

/// A directive for `from`, or for a module in it that moved along, said of `to`.
fn follow(directive: &str, from: &str, to: &str) -> Option<String> {
    let rest = directive.trim().strip_prefix(from)?;
    let ends = rest.is_empty() || rest.starts_with(['=', '[']);
    let goes_on = from.contains("::") && rest.starts_with("::");
    (ends || goes_on).then(|| format!("{to}{rest}"))
}

/// What counts for shards beside a directive for the module of nodes: they lie in its crate, but were never meant by it.
fn shards_apart(text: &str) -> Option<String> {
    let directives = || text.split(',').map(str::trim).filter(|directive| !directive.is_empty());
    directives()
        .filter_map(|directive| directive.strip_prefix("storage_node::node"))
        .find(|rest| rest.is_empty() || rest.starts_with('='))?;
    let mut of_storage = directives().filter_map(|directive| directive.strip_prefix("storage_node="));
    let mut of_all = directives().filter(|directive| directive.parse::<LevelFilter>().is_ok());
    let level = of_storage.next_back().or_else(|| of_all.next_back()).unwrap_or("error");
    Some(format!("node::shard={level}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether a filter shows warnings and all details of the server under all edges, and of the Identity API.
    fn shows(text: &str) -> [(bool, bool); 2] {
        let lines = tracing_subscriber::fmt().with_env_filter(filter(text).expect("a filter"));
        tracing::subscriber::with_default(lines.with_writer(std::io::sink).finish(), || {
            let server = (
                tracing::enabled!(target: "http_server::server", Level::WARN),
                tracing::enabled!(target: "http_server::server", Level::DEBUG),
            );
            let api = (
                tracing::enabled!(target: "keystone::users", Level::WARN),
                tracing::enabled!(target: "openstack::router", Level::DEBUG),
            );
            [server, api]
        })
    }

    #[test]
    fn the_library_under_s3_is_silent_and_never_tells_signatures() {
        let shows = |text: &str, level: Level| {
            let lines = tracing_subscriber::fmt().with_env_filter(filter(text).expect("a filter"));
            let lines = lines.with_writer(std::io::sink).finish().with(filter_fn(may_be_told));
            tracing::subscriber::with_default(lines, || match level {
                Level::ERROR => tracing::enabled!(target: "s3s::ops", Level::ERROR),
                _ => tracing::enabled!(target: "s3s::ops::signature", Level::DEBUG),
            })
        };
        for text in ["info,openraft=off", "info", "trace"] {
            assert!(!shows(text, Level::ERROR), "{text}");
        }
        assert!(shows("info,s3s=info", Level::ERROR), "who asks for it has it");
        for text in ["trace", "s3s=trace", "s3s::ops=debug", "info,s3s::ops::signature=trace"] {
            assert!(!shows(text, Level::DEBUG), "{text}");
        }
    }

    #[test]
    fn a_filter_for_storage_nodes_shows_all_their_crates() {
        let shows = |text: &str| {
            let lines = tracing_subscriber::fmt().with_env_filter(filter(text).expect("a filter"));
            tracing::subscriber::with_default(lines.with_writer(std::io::sink).finish(), || {
                [
                    tracing::enabled!(target: "client::rings", Level::DEBUG),
                    tracing::enabled!(target: "devices::recovery", Level::DEBUG),
                    tracing::enabled!(target: "node::shard::group", Level::DEBUG),
                    tracing::enabled!(target: "node::work::repair", Level::DEBUG),
                    tracing::enabled!(target: "wire::server", Level::DEBUG),
                ]
            })
        };
        assert_eq!(shows("info"), [false; 5]);
        assert_eq!(shows("info,storage_node=debug"), [true; 5]);
        assert_eq!(
            shows("info,storage_node::shard=debug"),
            [false, false, true, false, false]
        );
        assert_eq!(
            shows("storage_node::device::recovery=debug,storage_node::wire=debug"),
            [false, true, false, false, true]
        );
        assert_eq!(shows("debug,storage_node::node=error"), [true, true, true, false, true]);
        assert_eq!(
            shows("storage_node=debug,storage_node::node=off"),
            [true, true, true, false, true]
        );
        assert_eq!(
            shows("storage_node::node=debug,storage_node::shard=info"),
            [false, false, false, true, false]
        );
        assert_eq!(shows("storage_node=debug,wire=info"), [true, true, true, true, false]);
    }

    #[test]
    fn filters_of_release_0_2_still_show_the_modules_that_left_the_halo_crate() {
        let shows = |text: &str| {
            let lines = tracing_subscriber::fmt().with_env_filter(filter(text).expect("a filter"));
            tracing::subscriber::with_default(lines.with_writer(std::io::sink).finish(), || {
                [
                    tracing::enabled!(target: "halo_config::certificates", Level::WARN),
                    tracing::enabled!(target: "halo_config::check", Level::WARN),
                    tracing::enabled!(target: "halo_admin::waiting", Level::WARN),
                ]
            })
        };
        assert_eq!(shows("error,halo=info"), [true; 3]);
        assert_eq!(shows("error,halo::serve=info"), [true, true, false]);
        assert_eq!(
            shows("info,halo::serve::certificates=off,halo::waiting=off"),
            [false, true, false]
        );
    }

    #[test]
    fn filters_of_earlier_releases_still_show_what_moved() {
        let (nothing, warnings, all) = ((false, false), (true, false), (true, true));
        for (text, wanted) in [
            ("info", [warnings, warnings]),
            ("info,proxy=debug", [all, warnings]),
            ("identity", [nothing, all]),
            ("info,proxy=off,identity=off", [nothing, nothing]),
            ("error,proxy::http=warn", [warnings, nothing]),
            ("proxy=debug,proxy::http=warn", [warnings, nothing]),
            ("proxy::http=warn,proxy=debug", [warnings, nothing]),
            ("warn,proxy::http::server=debug", [all, warnings]),
            ("warn,proxy::s3=debug,identity::ldap=debug", [warnings, warnings]),
            ("warn,identity::http=debug", [warnings, all]),
            ("proxy=debug,http_server=warn", [warnings, nothing]),
            ("http_server=warn,proxy=debug", [warnings, nothing]),
            ("identity=debug,openstack=warn,keystone=warn", [nothing, warnings]),
        ] {
            assert_eq!(shows(text), wanted, "{text}");
        }
    }

    #[test]
    fn a_log_on_a_full_disk_stops_nothing() {
        const IN_CHILD: &str = "LOG_TO_FULL_DISK";
        if std::env::var_os(IN_CHILD).is_some() {
            start(&LogSettings::default()).unwrap();
            return tracing::error!("this line is lost");
        }
        let child = std::process::Command::new(std::env::current_exe().unwrap())
            .args(["a_log_on_a_full_disk_stops_nothing", "--nocapture"])
            .env(IN_CHILD, "1")
            .stderr(std::fs::File::create("/dev/full").unwrap())
            .output()
            .unwrap();
        assert!(
            String::from_utf8_lossy(&child.stdout).contains("ok. 1 passed"),
            "{child:?}"
        );
    }
}
