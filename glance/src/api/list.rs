//! Image listings: query parameters and pagination.

use std::collections::BTreeSet;
use std::sync::Arc;

use identity::policy::Target;
use openstack::{Answer, Refusal};
use serde_json::{Value, json};

use super::Call;
use crate::document::shown;
use crate::filter::{Test, Time};
use crate::image::{ImageId, MemberStatus, Visibility};
use crate::listing::{Viewer, Wanted};
use crate::order::Order;
use crate::service::Turn;

/// Images on a page, unless asked for another number.
pub(super) const PAGE: usize = 100;
/// The most images on a page.
pub(super) const PAGE_MAX: usize = 1000;

pub(super) async fn list(call: Arc<Call>) -> Result<Answer, Refusal> {
    let sight = sight(&call)?;
    let page = call.page(PAGE, PAGE_MAX)?;
    let mut wanted = Wanted {
        sight,
        name: None,
        owner: None,
        visibilities: None,
        hidden: false,
        shared: vec![MemberStatus::Accepted],
        ids: None,
        tests: Vec::new(),
        order: Order::asked(&call.query)?,
        limit: page.limit,
        after: None,
    };
    for (name, value) in &call.query {
        ask(&mut wanted, name, value)?;
    }
    let _turn = turn(&call).await?;
    if let Some(marker) = &page.marker {
        let image = match ImageId::parse(marker) {
            Some(id) => call.service.find(id).await?,
            None => None,
        };
        let image = image.filter(|image| image.about.is_seen_by(call.caller.as_deref()));
        let image =
            image.ok_or_else(|| Refusal::BadRequest(format!("The marker image {marker} could not be found.")))?;
        wanted.after = Some(wanted.order.rank(&image));
    }
    let (images, more) = call.service.list(&wanted).await?;
    let shown: Vec<Value> = images.iter().map(|image| Value::Object(shown(image))).collect();
    let mut body = json!({ "images": shown, "first": first(&call.path), "schema": "/v2/schemas/images" });
    if let Some(last) = images.last().filter(|_| more) {
        body["next"] = json!(call.next(&last.id.to_string()));
    }
    Ok(Answer::ok(body))
}

/// Waits until a list may be put together for the caller's project, or for a user without one.
pub(super) async fn turn(call: &Call) -> Result<Turn, Refusal> {
    let caller = call.caller()?;
    let whose = caller.project().map_or(&caller.user.id, |project| &project.id);
    call.service.lists.take(whose).await
}

/// Where the same list begins.
pub(super) fn first(path: &str) -> String {
    let (path, query) = path.split_once('?').unwrap_or((path, ""));
    let kept: Vec<&str> = query
        .split('&')
        .filter(|pair| !pair.is_empty() && !pair.starts_with("marker="))
        .collect();
    if kept.is_empty() {
        path.to_owned()
    } else {
        format!("{path}?{}", kept.join("&"))
    }
}

/// Whose images the caller sees: everybody's who may list without a project, else their own project's.
fn sight(call: &Call) -> Result<Viewer, Refusal> {
    let all = call.may(&Target::default());
    let own = call.caller()?.project().map(|project| project.id.clone());
    if !all {
        call.allow(&Target::project(&call.project()?.id))?;
    }
    Ok(Viewer { all, own })
}

/// Takes one parameter of a query.
fn ask(wanted: &mut Wanted, name: &str, value: &str) -> Result<(), Refusal> {
    let number = || {
        value
            .parse()
            .map_err(|_| Refusal::invalid(name, "it is not a number of bytes"))
    };
    match name {
        // Read before.
        "limit" | "marker" | "sort" | "sort_key" | "sort_dir" => {}
        "name" => match one_of(value) {
            Some(names) => wanted.tests.push(Test::Is(name.to_owned(), names)),
            None => wanted.name = Some(value.to_owned()),
        },
        "owner" => wanted.owner = Some(value.to_owned()),
        "visibility" if value == "all" => wanted.visibilities = Some(Visibility::ALL.to_vec()),
        "visibility" => {
            let visibility = Visibility::named(value);
            let visibility = visibility
                .ok_or_else(|| Refusal::invalid(name, "it is not one of private, shared, community, public, all"))?;
            wanted.visibilities = Some(vec![visibility]);
        }
        "os_hidden" => wanted.hidden = flag(name, value)?,
        "protected" => {
            let value = flag(name, value)?.to_string();
            wanted.tests.push(Test::Is(name.to_owned(), vec![value]));
        }
        "id" => {
            let ids = one_of(value).unwrap_or_else(|| vec![value.to_owned()]);
            let ids: BTreeSet<ImageId> = ids.iter().filter_map(|id| ImageId::parse(id)).collect();
            wanted.ids = Some(ids.into_iter().collect());
        }
        "member_status" if value == "all" => wanted.shared = MemberStatus::ALL.to_vec(),
        "member_status" => {
            let status = MemberStatus::named(value);
            let status =
                status.ok_or_else(|| Refusal::invalid(name, "it is not one of accepted, pending, rejected, all"))?;
            wanted.shared = vec![status];
        }
        "tag" => wanted.tests.push(Test::Tagged(value.to_owned())),
        "size_min" => wanted.tests.push(Test::SizeMin(number()?)),
        "size_max" => wanted.tests.push(Test::SizeMax(number()?)),
        "created_at" => wanted.tests.push(Test::Created(Time::parse(name, value)?)),
        "updated_at" => wanted.tests.push(Test::Updated(Time::parse(name, value)?)),
        "changes-since" => {
            return Err(Refusal::BadRequest(
                "This version of the API has no 'changes-since'.".into(),
            ));
        }
        "status" | "container_format" | "disk_format" => {
            let values = one_of(value).unwrap_or_else(|| vec![value.to_owned()]);
            wanted.tests.push(Test::Is(name.to_owned(), values));
        }
        // Whatever else images say of themselves.
        _ => wanted.tests.push(Test::Is(name.to_owned(), vec![value.to_owned()])),
    }
    Ok(())
}

fn flag(name: &str, value: &str) -> Result<bool, Refusal> {
    match value.to_ascii_lowercase().as_str() {
        "true" => Ok(true),
        "false" => Ok(false),
        _ => Err(Refusal::invalid(name, "it is not true or false")),
    }
}

/// The values of `in:a,b`; one with a comma stands in double quotes. None for a value that is only itself.
fn one_of(value: &str) -> Option<Vec<String>> {
    let (mut values, mut quoted) = (vec![String::new()], false);
    for letter in value.strip_prefix("in:")?.chars() {
        match letter {
            '"' => quoted = !quoted,
            ',' if !quoted => values.push(String::new()),
            letter => values.last_mut()?.push(letter),
        }
    }
    Some(values)
}
