//! Servers: list, show, create, update, delete.

use std::sync::Arc;

use identity::policy::Action;
use network::State;
use openstack::{Answer, Refusal, Target};
use serde_json::{Value, json};
use uuid::Uuid;

use super::differences::{Kind, Older, as_of};
use super::filters::Filters;
use super::{Call, is_operator, may, networks, next_page, older, order, show, version_of};
use crate::quota::Quota;
use crate::rows::{Image, Server, Stored, names};
use crate::schedule::HostView;
use crate::servers::{Origin, no_such};

/// The largest page.
const PAGE_MAX: usize = 1000;

/// The machine that a path names, if who asks may know of it.
pub(super) async fn visible(call: &Call) -> Result<Stored<Server>, Refusal> {
    find(call, false).await
}

pub(super) async fn find(call: &Call, with_deleted: bool) -> Result<Stored<Server>, Refusal> {
    let text = call.parameter("server_id");
    let id: Uuid = text.parse().map_err(|_| no_such(text))?;
    let server = match with_deleted {
        true => call.service.live_or_deleted(id).await?,
        false => call.service.server(id).await?,
    };
    let server = server.ok_or_else(|| no_such(id))?;
    if !may(call, Action::ComputeReadServer, &Target::project(&server.row.project)) {
        return Err(no_such(id));
    }
    call.allow(&Target::project(&server.row.project))?;
    Ok(server)
}

pub(super) fn origin(call: &Call, project: &str) -> Result<Origin, Refusal> {
    Ok(Origin {
        user: call.caller()?.user.id.clone(),
        project: project.to_owned(),
        request: call.request_id.clone(),
        began_ms: call.service.ledger.now_ms(),
        overrides_lock: may(call, Action::ComputeAdministerServer, &Target::default()),
    })
}

/// What an operator sees of a machine beside what its user sees.
fn behind(hosts: &[HostView], server: &Server) -> show::Behind {
    let host = hosts.iter().find(|host| server.is_on(&host.name));
    show::Behind {
        host_status: host.map_or("", HostView::status),
        user_data: None,
    }
}

/// A machine's user data, which often has secrets in it: none for who may not change the machine.
async fn user_data(call: &Call, server: &Server) -> Result<Option<Option<String>>, Refusal> {
    if !may(call, Action::ComputeWriteServer, &Target::project(&server.project)) {
        return Ok(None);
    }
    let data = call.service.ledger.record(&names::data(server.id)).await?;
    let text = data.map(|data| String::from_utf8_lossy(&data.value).into_owned());
    Ok(Some(text))
}

fn older_of(server: &Server, older: &Older) -> Older {
    Older {
        flavor: server.flavor.id.to_string(),
        ..older.clone()
    }
}

/// One server, as the caller may see it in the request's version.
pub(super) async fn document(call: &Call, server: &Server, kind: Kind) -> Result<Value, Refusal> {
    let behind = match is_operator(call) {
        false => None,
        true => Some(show::Behind {
            user_data: user_data(call, server).await?.filter(|_| kind != Kind::RebuiltServer),
            ..behind(&call.service.hosts().await?, server)
        }),
    };
    let mut shown = show::server(server, &call.service.network.current().await?, &call.base, behind);
    if let Some(fault) = shown.get_mut("fault")
        && let Some(damage) = call.service.volume_damage(server).await
    {
        fault["message"] = json!(damage);
    }
    shown.insert("server_groups".into(), json!(call.service.groups_of(server).await?));
    if kind == Kind::RebuiltServer {
        shown.insert("user_data".into(), json!(user_data(call, server).await?));
    }
    Ok(as_of(version_of(call), kind, shown, &older_of(server, &older(call))))
}

pub(super) async fn show(call: Arc<Call>) -> Result<Answer, Refusal> {
    let server = visible(&call).await?.row;
    Ok(Answer::ok(
        json!({ "server": document(&call, &server, Kind::Server).await? }),
    ))
}

pub(super) async fn list(call: Arc<Call>) -> Result<Answer, Refusal> {
    let brief = |server: &Server, _: &State| {
        let links = show::links(&call.base, "servers", server.id);
        json!({ "id": server.id, "name": server.name, "links": links })
    };
    page(&call, brief).await
}

pub(super) async fn list_in_detail(call: Arc<Call>) -> Result<Answer, Refusal> {
    let (version, older) = (version_of(&call), older(&call));
    let hosts = match older.operator {
        true => call.service.hosts().await?,
        false => Vec::new(),
    };
    let whole = |server: &Server, network: &State| {
        let behind = older.operator.then(|| behind(&hosts, server));
        let shown = show::listed_server(server, network, &call.base, behind);
        as_of(version, Kind::ListedServer, shown, &older_of(server, &older))
    };
    page(&call, whole).await
}

async fn page(call: &Call, show: impl Fn(&Server, &State) -> Value) -> Result<Answer, Refusal> {
    let operator = is_operator(call);
    let own = match call.flag("all_tenants") {
        true if !operator => {
            return Err(Refusal::Forbidden(
                "Only administrators can list every project's servers.".into(),
            ));
        }
        true => None,
        false => {
            let project = &call.project()?.id;
            call.allow(&Target::project(project))?;
            Some(project)
        }
    };
    let filters = Filters::read(&call.query, version_of(call), operator)?;
    let mut filters = match own {
        Some(project) => filters.of_project(project),
        None => filters,
    };
    filters.network = call.service.network.current().await?;
    let page = call.page(PAGE_MAX, PAGE_MAX)?;
    let found = call.service.list(&filters, page.marker.as_deref(), page.limit).await?;
    // Read again, so that it has the ports of every server in the page.
    let network = call.service.network.current().await?;
    let show = |server| show(server, &network);
    let mut answer = json!({ "servers": found.servers.iter().map(show).collect::<Vec<_>>() });
    if let Some(last) = found.next {
        answer["servers_links"] = next_page(call, &last.to_string());
    }
    Ok(Answer::ok(answer))
}

/// Authorizes and checks a request for new servers. Nothing is stored. `backups` replace the sources of its volumes.
pub(super) async fn prepare(
    call: &Call,
    backups: &[volume::Backup],
) -> Result<(order::Read, Image, Origin, Quota), Refusal> {
    let project = call.project()?.id.clone();
    call.allow(&Target::project(&project))?;
    let origin = origin(call, &project)?;
    let quota = call.service.quota(&project).await?;
    let flavor = call
        .service
        .flavor_for(call, &order::flavor_reference(&call.body)?)
        .await?;
    let mut read = order::read(&call.body, version_of(call), &quota, flavor)?;
    super::placement::read(call, &mut read.order).await?;
    if read.order.admin_password.is_some() || read.order.access_ipv4.is_some() || read.order.access_ipv6.is_some() {
        call.service.require_upgraded().await?;
    }
    read.order.by_admin = networks::is_admin(call);
    let disks = std::mem::take(&mut read.disks).restoring(backups);
    let image = disks.resolve(call, &project, &mut read.order).await?;
    Ok((read, image, origin, quota))
}

pub(super) async fn create(call: Arc<Call>) -> Result<Answer, Refusal> {
    let (read, image, origin, quota) = prepare(&call, &[]).await?;
    let servers = call.service.create(&read.order, &image, &origin, &quota).await?;
    let Some(first) = servers.first() else {
        return Err(Refusal::Unavailable);
    };
    if read.reservation {
        return Ok(Answer::accepted(json!({ "reservation_id": first.reservation })));
    }
    let default = read.order.groups.is_empty().then_some("default");
    let groups = read.order.groups.iter().map(String::as_str).chain(default);
    let answer = json!({ "server": {
        "id": first.id,
        "links": show::links(&call.base, "servers", first.id),
        "security_groups": groups.map(|name| json!({ "name": name })).collect::<Value>(),
        "OS-DCF:diskConfig": first.disk_config(),
    } });
    let location = format!("{}/v2.1/servers/{}", call.base, first.id);
    Ok(Answer::accepted(answer).with("location", location))
}

pub(super) async fn delete(call: Arc<Call>) -> Result<Answer, Refusal> {
    let server = visible(&call).await?.row;
    call.deleting(&server.name);
    call.service.delete(server.id, &origin(&call, &server.project)?).await?;
    Ok(Answer::nothing())
}
