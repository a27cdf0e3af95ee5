//! The filters of a server list.

use std::collections::BTreeMap;

use openstack::Refusal;
use openstack::fields::value::boolean_word;
use openstack::form::{moment_seconds, parse_moment};
use regex::Regex;

use super::check::truth;
use super::expression::prepare;
use super::show::moment_without_zone;
use super::version::{STRICT, Version};
use crate::rows::Server;
use crate::servers::{Choice, Period, Sort, Within};
use crate::state::STATUSES;

/// From here on a status that does not exist is refused; before, no machine has it.
const STATUS_CHECKED: Version = Version(38);
/// The first versions in which Nova has `changes-before` and `locked`, and so refuses bad values.
const PERIOD_CHECKED: Version = Version(66);
const LOCKED_CHECKED: Version = Version(73);

/// Parameters that say which part of the list is wanted, and not which machines.
const OF_THE_PAGE: [&str; 5] = ["limit", "marker", "all_tenants", "sort_key", "sort_dir"];

/// What the machine's value has to be.
enum Wanted {
    Text(String),
    /// The expression is found in it, or it is the text itself.
    Pattern(Regex, String),
}

type Value = fn(&Server) -> Option<String>;

enum How {
    Equal(Value),
    Matching(Value),
}

use How::{Equal, Matching};

/// Filters by one value of a machine.
const VALUES: &[(&str, How)] = &[
    ("name", Matching(|server| Some(server.name.clone()))),
    ("display_name", Matching(|server| Some(server.name.clone()))),
    ("hostname", Matching(|server| Some(server.hostname.clone()))),
    ("description", Matching(|server| server.description.clone())),
    (
        "key_name",
        Equal(|server| server.key.as_ref().map(|key| key.name.clone())),
    ),
    ("display_description", Matching(|server| server.description.clone())),
    ("access_ip_v4", Matching(|server| Some(server.access_ipv4?.to_string()))),
    ("access_ip_v6", Matching(|server| Some(server.access_ipv6?.to_string()))),
    ("kernel_id", Equal(|server| Some(server.image.kernel_id()?.to_string()))),
    (
        "ramdisk_id",
        Equal(|server| Some(server.image.ramdisk_id()?.to_string())),
    ),
    ("created_at", Matching(|server| Some(moment_seconds(server.created_ms)))),
    (
        "launched_at",
        Matching(|server| server.launched_ms.map(moment_without_zone)),
    ),
    (
        "terminated_at",
        Matching(|server| server.deleted_ms.map(moment_without_zone)),
    ),
    ("progress", Equal(|_| Some("0".into()))),
    ("root_device_name", Equal(|server| Some(server.root_device()))),
    ("locked_by", Equal(|server| server.locked_by().map(str::to_owned))),
    ("image", Equal(|server| Some(server.image.shown_id()?.to_string()))),
    ("image_ref", Equal(|server| Some(server.image.shown_id()?.to_string()))),
    ("flavor", Equal(|server| Some(server.flavor.id.to_string()))),
    ("uuid", Equal(|server| Some(server.id.to_string()))),
    ("user_id", Equal(|server| Some(server.user.clone()))),
    ("reservation_id", Equal(|server| Some(server.reservation.clone()))),
    ("launch_index", Equal(|server| Some(server.index.to_string()))),
    ("vm_state", Equal(|server| Some(server.shown_state().to_owned()))),
    (
        "task_state",
        Equal(|server| server.task.map(|task| task.name().to_owned())),
    ),
    ("power_state", Equal(|server| Some(server.power.number().to_string()))),
    (
        "availability_zone",
        Equal(|server| server.shown_zone().map(str::to_owned)),
    ),
];

/// The machines that are asked for.
#[derive(Default)]
pub(super) struct Filters {
    /// By parameter. The last one of a name counts, as in Nova.
    values: BTreeMap<&'static str, (Value, Wanted)>,
    statuses: Vec<String>,
    /// An expression for one of its addresses.
    address: Option<Regex>,
    address6: Option<Regex>,
    host: Option<String>,
    project: Option<String>,
    tags: Vec<(TagRule, Vec<String>)>,
    since_ms: Option<u64>,
    before_ms: Option<u64>,
    locked: Option<bool>,
    auto_disk_config: Option<bool>,
    /// Only deleted servers, only live ones, or both.
    deleted: Option<bool>,
    sort: Sort,
    /// Something was asked for that no machine here has.
    none: bool,
    /// For the filter by address.
    pub(super) network: network::State,
}

#[derive(Clone, Copy)]
enum TagRule {
    All,
    Any,
    NotAll,
    NotAny,
}

impl Filters {
    /// Reads the parameters of a listing.
    pub(super) fn read(query: &[(String, String)], version: Version, operator: bool) -> Result<Self, Refusal> {
        let mut filters = Self::default();
        let mut expressions = BTreeMap::new();
        for (name, text) in query {
            if is_expression(name) {
                expressions.insert(name, text);
            } else if !filters.take(name, text, version, operator)? && version >= STRICT {
                return Err(Refusal::unexpected(name.escape_debug()));
            }
        }
        // Only those that count: a request may name very many.
        for (name, text) in expressions {
            filters.take(name, text, version, operator)?;
        }
        filters.sort = super::sorting::read(query, version, operator)?;
        if filters
            .since_ms
            .zip(filters.before_ms)
            .is_some_and(|(since, before)| since > before && version >= PERIOD_CHECKED)
        {
            return Err(Refusal::invalid("changes-since", "it is after changes-before"));
        }
        if filters.statuses == ["DELETED"] {
            filters.deleted = Some(true);
        } else if filters.since_ms.or(filters.before_ms).is_none() {
            filters.deleted.get_or_insert(false);
        }
        Ok(filters)
    }

    /// The same among the machines of one project, whichever was asked for.
    pub(super) fn of_project(self, project: &str) -> Self {
        Self {
            project: Some(project.to_owned()),
            ..self
        }
    }

    /// Whether the parameter is known.
    fn take(&mut self, name: &str, text: &str, version: Version, operator: bool) -> Result<bool, Refusal> {
        if let Some((known, how)) = VALUES.iter().find(|(known, _)| *known == name) {
            let wanted = match how {
                Equal(value) => (*value, Wanted::Text(text.to_owned())),
                Matching(value) => (*value, pattern(name, text)?),
            };
            self.values.insert(*known, wanted);
            return Ok(true);
        }
        match name {
            _ if OF_THE_PAGE.contains(&name) => {}
            "status" => self.status(text, version)?,
            "ip" => self.address = Some(expression(name, text)?),
            "ip6" => self.address6 = Some(expression(name, text)?),
            // No server is soft-deleted.
            "soft_deleted" => self.none |= boolean_word(text) == Some(true),
            "locked" if version < LOCKED_CHECKED => self.locked = boolean_word(text),
            "locked" => self.locked = Some(truth(name, &text.into())?),
            // `openstack server list --changes-since` also sends `deleted=False`, which Nova ignores for users.
            "deleted" => self.deleted = Some(boolean_word(text) == Some(true)).filter(|deleted| *deleted || operator),
            "auto_disk_config" => self.auto_disk_config = Some(text == "AUTO" || boolean_word(text) == Some(true)),
            "config_drive" => self.none |= boolean_word(text) == Some(false),
            "host" | "node" if operator => self.host = Some(text.to_owned()),
            "host" | "node" => {
                return Err(Refusal::Forbidden(
                    "Only administrators can see which host runs a server.".into(),
                ));
            }
            "project_id" | "tenant_id" => self.project = Some(text.to_owned()),
            "tags" => self.tags.push((TagRule::All, tags(text))),
            "tags-any" => self.tags.push((TagRule::Any, tags(text))),
            "not-tags" => self.tags.push((TagRule::NotAll, tags(text))),
            "not-tags-any" => self.tags.push((TagRule::NotAny, tags(text))),
            "changes-since" => self.since_ms = Some(moment(name, text)?),
            "changes-before" => self.before_ms = Some(moment(name, text)?),
            _ => return Ok(false),
        }
        Ok(true)
    }

    fn status(&mut self, text: &str, version: Version) -> Result<(), Refusal> {
        let known = STATUSES.iter().any(|status| status.eq_ignore_ascii_case(text));
        if !known && version >= STATUS_CHECKED {
            return Err(Refusal::BadRequest("Invalid status value".into()));
        }
        self.statuses.push(text.to_ascii_uppercase());
        Ok(())
    }
}

impl Choice for Filters {
    fn nothing(&self) -> bool {
        self.none
    }

    fn within(&self) -> Within<'_> {
        match (&self.project, &self.host) {
            (Some(project), _) => Within::Project(project),
            (None, Some(host)) => Within::Host(host),
            (None, None) => Within::Everybody,
        }
    }

    fn period(&self) -> Period {
        let since = self.since_ms.unwrap_or(0);
        Period {
            live_updated_since: (self.deleted != Some(true)).then_some(since),
            deleted_since: (self.deleted != Some(false)).then_some(since),
            created_until: self.before_ms,
        }
    }

    fn sort(&self) -> Sort {
        self.sort.clone()
    }

    fn takes(&self, server: &Server) -> bool {
        let value = |(value, wanted): &(Value, Wanted)| match (value(server), wanted) {
            (None, _) => false,
            (Some(value), Wanted::Text(text)) => value == *text,
            (Some(value), Wanted::Pattern(regex, text)) => value == *text || regex.is_match(&value),
        };
        let status = server.shown_status();
        let at = |regex: &Regex, is_ipv6| {
            let ports = self.network.ports_of(server.id);
            let mut addresses = ports
                .iter()
                .flat_map(|port| super::networks::port_addresses(port, &self.network));
            addresses.any(|(address, _)| address.is_ipv6() == is_ipv6 && regex.is_match(&address.to_string()))
        };
        self.values.values().all(value)
            && (self.statuses.is_empty() || self.statuses.iter().any(|wanted| wanted == status))
            && self.address.as_ref().is_none_or(|regex| at(regex, false))
            && self.address6.as_ref().is_none_or(|regex| at(regex, true))
            && self.host.as_ref().is_none_or(|host| server.is_on(host))
            && self.project.as_ref().is_none_or(|project| server.project == *project)
            && self.tags.iter().all(|(rule, tags)| rule.holds(tags, &server.tags))
            && self.locked.is_none_or(|locked| locked == server.lock.is_some())
            && self.auto_disk_config.is_none_or(|auto| auto == server.auto_disk_config)
            && self
                .deleted
                .is_none_or(|deleted| deleted == server.deleted_ms.is_some())
            && self.since_ms.is_none_or(|since| server.updated_ms >= since)
            && self.before_ms.is_none_or(|before| server.updated_ms <= before)
    }
}

impl TagRule {
    fn holds(self, wanted: &[String], tags: &[String]) -> bool {
        let has = |tag: &String| tags.contains(tag);
        match self {
            Self::All => wanted.iter().all(has),
            Self::Any => wanted.iter().any(has),
            Self::NotAll => !wanted.iter().all(has),
            Self::NotAny => !wanted.iter().any(has),
        }
    }
}

fn tags(text: &str) -> Vec<String> {
    text.split(',').map(str::to_owned).collect()
}

fn moment(name: &str, text: &str) -> Result<u64, Refusal> {
    parse_moment(text).ok_or_else(|| Refusal::invalid(name, "it is not a valid timestamp"))
}

/// Whether a parameter's text is a regular expression.
fn is_expression(name: &str) -> bool {
    let matches = |(known, how): &(&str, How)| *known == name && matches!(how, Matching(_));
    name == "ip" || VALUES.iter().any(matches)
}

fn expression(name: &str, text: &str) -> Result<Regex, Refusal> {
    prepare(name, text)?.ok_or_else(|| Refusal::invalid(name, "it is not a valid regular expression"))
}

/// Clients also put plain names here that are no expressions, such as `vm (old`.
fn pattern(name: &str, text: &str) -> Result<Wanted, Refusal> {
    Ok(match prepare(name, text)? {
        Some(regex) => Wanted::Pattern(regex, text.to_owned()),
        None => Wanted::Text(text.to_owned()),
    })
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use super::*;
    use crate::testing::running;

    fn finds(query: &[(&str, &str)], version: u16) -> Result<bool, u16> {
        let query: Vec<_> = query
            .iter()
            .map(|(name, text)| ((*name).to_owned(), (*text).to_owned()))
            .collect();
        let filters = Filters::read(&query, Version(version), false).map_err(|refusal| refusal.status().as_u16())?;
        Ok(!filters.nothing() && filters.takes(&running("web (old)")))
    }

    #[test]
    fn names_are_expressions_or_just_names() {
        for (text, found) in [
            ("web", true),
            ("^web", true),
            ("old$", false),
            ("web (old)", true),
            ("web (old", false),
            ("WEB", false),
            ("", true),
        ] {
            assert_eq!(finds(&[("name", text)], 96), Ok(found), "{text}");
        }
    }

    #[test]
    fn an_evil_expression_costs_little() {
        let began = Instant::now();
        for text in [
            "(a*)*b".repeat(100),
            "(((a{100}){100}){100}){100}".into(),
            "x".repeat(5000),
            "(".repeat(1000),
        ] {
            let _judged = finds(&[("name", &text)], 96);
        }
        assert!(began.elapsed().as_secs() < 5, "{:?}", began.elapsed());
        assert_eq!(finds(&[("name", "((a{999}){999}){999}")], 96), Err(400));
    }

    /// Each letter of a long name is held against each part of an expression, on a thread that others wait for.
    #[test]
    fn a_request_brings_few_expressions_and_small_ones() {
        assert_eq!(finds(&[("name", "^(a?){2000}$")], 96), Err(400));
        assert_eq!(finds(&[("name", r"^\w+ \(\w+\)$")], 96), Ok(true));
        assert_eq!(finds(&[("name", "^x"), ("name", "^web")], 96), Ok(true));
        assert_eq!(finds(&[("name", "^web"), ("name", "^x")], 96), Ok(false));
        // Only the one that counts is prepared at all.
        let large = "((a{999}){999}){999}";
        assert_eq!(finds(&[("name", large), ("name", "^web")], 96), Ok(true));
        assert_eq!(finds(&[("ip", large), ("ip", "^10")], 96), Ok(false));
    }

    #[test]
    fn each_filter_finds_what_it_names() {
        for (name, text, found) in [
            ("status", "active", true),
            ("status", "ERROR", false),
            ("flavor", "1", true),
            ("flavor", "2", false),
            ("deleted", "False", true),
            ("deleted", "True", false),
            ("vm_state", "active", true),
            ("power_state", "1", true),
            ("tags", "a", false),
            ("not-tags", "a", true),
            ("changes-since", "2001-01-01T00:00:00Z", true),
            ("changes-before", "2001-01-01T00:00:00Z", false),
            ("ip", "10.0", false),
            ("created_at", "^20", true),
            ("created_at", "2001-01-01", false),
            ("launched_at", "2001-01-01", false),
            ("terminated_at", "", false),
            ("progress", "50", false),
            ("root_device_name", "/dev/vda", true),
            ("auto_disk_config", "MANUAL", true),
            ("auto_disk_config", "AUTO", false),
        ] {
            assert_eq!(finds(&[(name, text)], 96), Ok(found), "{name}={text}");
        }
        assert_eq!(finds(&[("host", "h")], 96), Err(403));
        assert_eq!(finds(&[("sort_key", "colour")], 96), Err(400));
    }

    #[test]
    fn what_nova_does_not_know_is_refused_where_nova_does_so() {
        assert_eq!(finds(&[("colour", "blue")], 74), Ok(true));
        assert_eq!(finds(&[("colour", "blue")], 75), Err(400));
        assert_eq!(finds(&[("locked", "maybe")], 72), Ok(true));
        let reversed = [
            ("changes-since", "2002-01-01T00:00:00Z"),
            ("changes-before", "2001-01-01T00:00:00Z"),
        ];
        assert_eq!((finds(&reversed, 65), finds(&reversed, 66)), (Ok(false), Err(400)));
        assert_eq!(finds(&[("status", "BLUE")], 37), Ok(false));
        assert_eq!(finds(&[("status", "BLUE")], 38), Err(400));
    }
}
