//! Lists of any kind of resource: filters, sorting and paging.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use openstack::form::parse_moment;
use openstack::{Answer, Refusal};
use serde_json::{Value, json};
use uuid::Uuid;

use super::{Api, Call, caller, plural, select};
use crate::errors::{Result, invalid, not_found};
use crate::resources::{BASE_ATTRIBUTES, Caller, Operations};
use crate::rows::{Base, Key, Kind};
use crate::state::State;

const PAGE_MAX: usize = 1000;
const SORT_KEYS_MAX: usize = 8;
/// Parameters that are not filters.
const CONTROLS: [&str; 8] = [
    "sort",
    "fields",
    "limit",
    "marker",
    "page_reverse",
    "sort_key",
    "sort_dir",
    "verbose",
];
const BASE_FILTERS: [&str; 5] = ["tags", "tags-any", "not-tags", "not-tags-any", "changed_since"];

fn is_attribute<T: Operations>(name: &str) -> bool {
    T::ATTRIBUTES
        .split_whitespace()
        .chain(BASE_ATTRIBUTES.split_whitespace())
        .any(|known| known == name)
}

/// A resource must match one of the values of each name.
struct Filters<'a>(BTreeMap<&'a str, Vec<&'a str>>);

impl<'a> Filters<'a> {
    fn read<T: Operations>(call: &'a Call<impl Api>) -> Result<Self> {
        let sent = call.path.split_once('?').map_or("", |(_, query)| query);
        if sent.split('&').filter(|pair| !pair.is_empty()).count() > call.query.len() {
            return Err(invalid(
                "the query",
                format!("it can have at most {} parameters", call.query.len()),
            ));
        }
        let mut filters: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (name, value) in call.query.iter().filter(|(name, _)| !CONTROLS.contains(&name.as_str())) {
            if !is_attribute::<T>(name) && !BASE_FILTERS.contains(&name.as_str()) {
                return Err(Refusal::BadRequest(format!(
                    "'{}' is not an attribute for filtering.",
                    name.escape_debug()
                )));
            }
            let part = value.split_once('=').map(|(part, _)| part);
            if name == "fixed_ips" && !matches!(part, Some("ip_address" | "ip_address_substr" | "subnet_id")) {
                return Err(invalid(
                    name,
                    "it must start with ip_address=, ip_address_substr= or subnet_id=",
                ));
            }
            if name == "changed_since" && parse_moment(value).is_none() {
                return Err(invalid(name, "it must be a time such as 2030-01-31T12:00:00Z"));
            }
            filters.entry(name.as_str()).or_default().push(value.as_str());
        }
        Ok(Self(filters))
    }

    fn accept(&self, base: &Base, document: &Value) -> bool {
        self.0.iter().all(|(name, values)| {
            let mut tags = values
                .iter()
                .flat_map(|list| list.split(','))
                .map(|tag| base.tags.contains(tag));
            match *name {
                "tags" => tags.all(|has| has),
                "tags-any" => tags.any(|has| has),
                "not-tags" => !tags.all(|has| has),
                "not-tags-any" => !tags.any(|has| has),
                "changed_since" => values.iter().any(|since| parse_moment(since) <= Some(base.updated_ms)),
                "fixed_ips" => document[name]
                    .as_array()
                    .into_iter()
                    .flatten()
                    .any(|ip| matches_fixed_ip(ip, values)),
                "mac_address" => values
                    .iter()
                    .any(|mac| equals(&document[name], &mac.to_ascii_lowercase())),
                _ => values.iter().any(|wanted| equals(&document[name], wanted)),
            }
        })
    }

    /// Ids that include all matches, from the index that promises the fewest.
    fn candidates(&self, state: &State, caller: Caller<'_>, kind: Kind) -> BTreeSet<Uuid> {
        let ids = |name: &str| Some(self.0.get(name)?.iter().filter_map(|text| text.parse::<Uuid>().ok()));
        if let Some(ids) = ids("id") {
            return ids.collect();
        }
        let keys: Vec<Key> = if let Some(project) = caller.project.filter(|_| !caller.sees_all) {
            let own = [Key::Project(project.to_owned()), Key::Public];
            let networks = own
                .iter()
                .filter(|_| kind == Kind::Subnet)
                .flat_map(|key| state.ids(key.clone(), Kind::Network));
            networks.map(Key::Uses).chain(own.clone()).collect()
        } else if let Some(ids) = ["port_id", "security_group_id", "network_id"].into_iter().find_map(ids) {
            ids.map(Key::Uses).collect()
        } else if let Some(projects) = self.0.get("project_id").or(self.0.get("tenant_id")) {
            projects
                .iter()
                .map(|project| Key::Project((*project).to_owned()))
                .collect()
        } else {
            vec![Key::All]
        };
        keys.into_iter().flat_map(|key| state.ids(key, kind)).collect()
    }
}

fn equals(value: &Value, wanted: &str) -> bool {
    match value {
        Value::String(text) => text == wanted,
        Value::Array(values) => values.iter().any(|value| equals(value, wanted)),
        Value::Bool(truth) => wanted.eq_ignore_ascii_case(&truth.to_string()) || wanted.parse() == Ok(u8::from(*truth)),
        Value::Number(number) => number.to_string() == wanted,
        Value::Null | Value::Object(_) => false,
    }
}

/// Each part that the filters name must match one of its values.
fn matches_fixed_ip(ip: &Value, filters: &[&str]) -> bool {
    let parts = || filters.iter().filter_map(|filter| filter.split_once('='));
    let matches = |(part, wanted): (&str, &str)| match part {
        "ip_address_substr" => ip["ip_address"]
            .as_str()
            .is_some_and(|address| address.contains(wanted)),
        _ => ip[part] == wanted,
    };
    parts().all(|(part, _)| parts().filter(|(other, _)| *other == part).any(matches))
}

/// Attributes, each with whether it is descending. The id breaks ties.
struct Order<'a>(Vec<(&'a str, bool)>);

/// A resource's values of these attributes, and its id.
type Rank = (Vec<(Option<u64>, Option<String>)>, Uuid);

impl<'a> Order<'a> {
    fn read<T: Operations>(call: &'a Call<impl Api>) -> Result<Self> {
        // Octavia's form is `sort=name:desc,id`.
        let pairs = call.filters("sort").flat_map(|list| list.split(','));
        let (mut keys, mut directions): (Vec<_>, Vec<_>) =
            pairs.map(|pair| pair.split_once(':').unwrap_or((pair, "asc"))).unzip();
        keys.extend(call.filters("sort_key"));
        directions.extend(call.filters("sort_dir"));
        if keys.len() > SORT_KEYS_MAX || !keys.iter().all(|key| is_attribute::<T>(key)) {
            return Err(invalid(
                "sort_key",
                format!("it must name up to {SORT_KEYS_MAX} attributes of the resource"),
            ));
        }
        if ![0, keys.len()].contains(&directions.len()) || !directions.iter().all(|way| ["asc", "desc"].contains(way)) {
            return Err(invalid("sort_dir", "it must be asc or desc, once for each sort_key"));
        }
        Ok(Self(
            keys.into_iter()
                .enumerate()
                .map(|(at, key)| (key, directions.get(at) == Some(&"desc")))
                .collect(),
        ))
    }

    fn rank(&self, id: Uuid, document: &Value) -> Rank {
        let value = |value: &Value| {
            (
                value.as_u64().or(value.as_bool().map(u64::from)),
                value.as_str().map(str::to_owned),
            )
        };
        (self.0.iter().map(|(key, _)| value(&document[key])).collect(), id)
    }

    fn compare(&self, one: &Rank, other: &Rank) -> Ordering {
        let values = self.0.iter().zip(one.0.iter().zip(&other.0));
        let mut orders = values.map(|((_, descending), (a, b))| if *descending { b.cmp(a) } else { a.cmp(b) });
        orders.find(|order| order.is_ne()).unwrap_or(one.1.cmp(&other.1))
    }
}

pub(crate) async fn list<T: Operations>(call: Arc<Call<impl Api>>) -> Result<Answer> {
    list_parts::<T>(call, None).await
}

pub(crate) async fn list_parts<T: Operations>(call: Arc<Call<impl Api>>, of: Option<Uuid>) -> Result<Answer> {
    let caller = caller(&call)?;
    let (filters, order, page) = (
        Filters::read::<T>(&call)?,
        Order::read::<T>(&call)?,
        call.page(PAGE_MAX, PAGE_MAX)?,
    );
    let (limit, is_reverse) = (
        if page.limit == 0 { PAGE_MAX } else { page.limit },
        call.flag("page_reverse"),
    );
    if matches!(T::KIND, Kind::Group | Kind::Rule) {
        // The list also works when nothing can be stored.
        add_default_group(&call, caller).await.ok();
    }
    let state = call.service.networking().current().await?;
    let visible = |id: Uuid| state.row(id).filter(|row| caller.sees(&state, row)).and_then(T::of);
    let marker = page.marker.map(|text| match text.parse().map(|id| (id, visible(id))) {
        Ok((id, Some(item))) => Ok(order.rank(id, &item.show(&state, caller))),
        // Clients delete what they list, including the marker.
        Ok((id, None)) if order.0.is_empty() => Ok((Vec::new(), id)),
        _ => Err(not_found(T::KIND, text)),
    });
    let marker = marker.transpose()?;
    let compare = |one: &Rank, other: &Rank| {
        if is_reverse {
            order.compare(other, one)
        } else {
            order.compare(one, other)
        }
    };
    let follows = |rank: &Rank| marker.as_ref().is_none_or(|marker| compare(rank, marker).is_gt());
    // In the order of ids, only the page itself is examined.
    let is_by_id = order.0.is_empty() && !is_reverse;
    let mut found = Vec::new();
    let parts = of.map(|of| state.ids(Key::Uses(of), T::KIND).collect());
    for id in parts.unwrap_or_else(|| filters.candidates(&state, caller, T::KIND)) {
        let Some(item) = (!is_by_id || follows(&(Vec::new(), id)))
            .then_some(id)
            .and_then(visible)
        else {
            continue;
        };
        let document = item.show(&state, caller);
        found.extend(
            Some(order.rank(id, &document)).filter(|rank| follows(rank) && filters.accept(item.base(), &document)),
        );
        if is_by_id && found.len() > limit {
            break;
        }
        if found.len() > 2 * PAGE_MAX {
            found.select_nth_unstable_by(limit, compare);
            found.truncate(limit + 1);
        }
        tokio::task::coop::consume_budget().await;
    }
    found.sort_by(compare);
    let mut ids: Vec<Uuid> = found.iter().take(limit).map(|(_, id)| *id).collect();
    let mut has_more = [marker.is_some(), found.len() > limit];
    if is_reverse {
        ids.reverse();
        has_more.reverse();
    }
    let items = ids
        .iter()
        .filter_map(|id| Some(select(&call, visible(*id)?.show(&state, caller))));
    let mut document = json!({ plural(T::KIND): items.collect::<Value>() });
    let links = links(&call, &ids, has_more);
    if !links.is_empty() {
        document[format!("{}_links", plural(T::KIND))] = links.into();
    }
    Ok(Answer::ok(document))
}

fn links(call: &Call<impl Api>, page: &[Uuid], [has_previous, has_next]: [bool; 2]) -> Vec<Value> {
    let link = |relation: &str, marker: &Uuid, suffix: &str| {
        let next = call.next(&marker.to_string());
        let (path, query) = next.split_once('?').unwrap_or_default();
        let query: Vec<_> = query
            .split('&')
            .filter(|pair| !pair.starts_with("page_reverse"))
            .collect();
        json!({ "rel": relation, "href": format!("{}{path}?{}{suffix}", call.base, query.join("&")) })
    };
    let next = page.last().filter(|_| has_next).map(|id| link("next", id, ""));
    let previous = page
        .first()
        .filter(|_| has_previous)
        .map(|id| link("previous", id, "&page_reverse=True"));
    next.into_iter().chain(previous).collect()
}

/// Clients expect every project to have its default group, also one that an administrator has just created.
async fn add_default_group(call: &Call<impl Api>, caller: Caller<'_>) -> Result {
    let mut project = caller.project;
    if let Some(other) = call
        .filter("project_id")
        .or(call.filter("tenant_id"))
        .filter(|_| caller.is_admin)
    {
        let exists = call
            .service
            .networking()
            .identity
            .directory()
            .project_meant(other)
            .await
            .is_ok_and(|id| id == other);
        project = exists.then_some(other);
    }
    if let Some(project) = project {
        call.service
            .networking()
            .settle(|draft| _ = draft.default_group(project))
            .await?;
    }
    Ok(())
}
