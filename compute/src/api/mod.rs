//! The Compute API v2.1: translates requests into operations, and rows into responses.

mod actions;
mod aliases;
mod attributes;
mod block_devices;
pub(crate) mod check;
pub(crate) mod client;
mod diagnostics;
mod differences;
mod discover;
mod edit;
mod expression;
mod extensions;
mod filters;
mod flavors;
mod hosts;
mod instance_actions;
mod keypairs;
mod limits;
mod local_disks;
mod migrations;
mod networks;
mod order;
mod placement;
mod proxies;
mod quotas;
mod remote_consoles;
mod restores;
mod server_groups;
mod server_migrations;
mod server_parts;
mod servers;
mod show;
mod snapshot;
mod sorting;
mod usage;
mod version;
mod volume_attachments;

use std::sync::Arc;

use axum::response::Response;
use http::header::VARY;
use http::{HeaderMap, HeaderValue};
use identity::policy::{Action, Target, allowed};
use openstack::{Asked, Refusal, Route, Service};
use serde_json::{Value, json};

use crate::Compute;
use differences::Older;
pub(crate) use flavors::is_visible as is_flavor_visible;
use hosts::{aggregates, hypervisors, services, zones};
use version::{HEADER, OLD_HEADER, Version};

/// A request on its way.
type Call = openstack::Call<Compute>;

impl Service for Compute {
    const NAME: &'static str = "compute";
    /// User data and metadata of one server, with room around them.
    const DOCUMENT_BYTES_MAX: usize = 512 * 1024;

    #[inline(never)] // Otherwise each calling crate compiles all handlers again.
    fn routes() -> &'static [Route<Self>] {
        ROUTES
    }

    fn refuse(&self, refusal: &Refusal, _: &Asked) -> Response {
        openstack::nova_style::fault(refusal)
    }

    fn check(&self, asked: &Asked) -> Result<(), Refusal> {
        Version::of(&asked.headers).map(drop)
    }

    fn mark(&self, asked: &Asked, headers: &mut HeaderMap) {
        // Older clients look for the request's id under this name.
        if let Ok(id) = HeaderValue::try_from(&asked.request_id) {
            headers.insert("x-compute-request-id", id);
        }
        let Ok(version) = Version::of(&asked.headers) else {
            return;
        };
        for (name, value) in [
            (HEADER, format!("compute {version}")),
            (OLD_HEADER, version.to_string()),
        ] {
            if let Ok(value) = HeaderValue::try_from(value) {
                headers.insert(name, value);
            }
            headers.append(VARY, HeaderValue::from_static(name));
        }
    }
}

openstack::routes! {
    /// All endpoints of the compute service.
    pub const ROUTES: Compute;
    GET "/" ComputeOpen => discover::versions,
    GET "/v2" ComputeOpen => discover::old_version,
    GET "/v2/" ComputeOpen => discover::old_version,
    GET "/v2.1" ComputeOpen => discover::version,
    GET "/v2.1/" ComputeOpen => discover::version,

    GET "/v2.1/flavors" ComputeDiscover => flavors::list::briefly,
    GET "/v2.1/flavors/detail" ComputeDiscover => flavors::list::in_detail,
    POST "/v2.1/flavors" ComputeWriteFlavor => flavors::create,
    GET "/v2.1/flavors/{flavor_id}" ComputeDiscover => flavors::show,
    PUT "/v2.1/flavors/{flavor_id}" ComputeWriteFlavor => flavors::update,
    DELETE "/v2.1/flavors/{flavor_id}" ComputeWriteFlavor => flavors::delete,
    GET "/v2.1/flavors/{flavor_id}/os-flavor-access" ComputeReadAllFlavors => flavors::access::list,
    POST "/v2.1/flavors/{flavor_id}/action" ComputeWriteFlavor => flavors::access::change,
    GET "/v2.1/flavors/{flavor_id}/os-extra_specs" ComputeDiscover => flavors::specs::list,
    POST "/v2.1/flavors/{flavor_id}/os-extra_specs" ComputeWriteFlavor => flavors::specs::add,
    GET "/v2.1/flavors/{flavor_id}/os-extra_specs/{key}" ComputeDiscover => flavors::specs::show,
    PUT "/v2.1/flavors/{flavor_id}/os-extra_specs/{key}" ComputeWriteFlavor => flavors::specs::update,
    DELETE "/v2.1/flavors/{flavor_id}/os-extra_specs/{key}" ComputeWriteFlavor => flavors::specs::delete,

    GET "/v2.1/extensions" ComputeDiscover => extensions::list,
    GET "/v2.1/extensions/{alias}" ComputeDiscover => extensions::show,
    GET "/v2.1/os-availability-zone" ComputeDiscover => zones::list,
    GET "/v2.1/os-availability-zone/detail" ComputeReadHost => zones::list_in_detail,

    GET "/v2.1/limits" ComputeReadLimits => limits::show,
    GET "/v2.1/os-quota-sets/{project_id}" ComputeReadLimits => quotas::show,
    PUT "/v2.1/os-quota-sets/{project_id}" ComputeWriteQuota => quotas::update,
    DELETE "/v2.1/os-quota-sets/{project_id}" ComputeWriteQuota => quotas::reset,
    GET "/v2.1/os-quota-sets/{project_id}/defaults" ComputeReadLimits => quotas::defaults,
    GET "/v2.1/os-quota-sets/{project_id}/detail" ComputeReadLimits => quotas::details,
    GET "/v2.1/os-quota-class-sets/default" ComputeReadHost => quotas::show_class,
    PUT "/v2.1/os-quota-class-sets/default" ComputeWriteQuota => quotas::update_class,
    GET "/v2.1/os-simple-tenant-usage" ComputeReadHost => usage::list,
    GET "/v2.1/os-simple-tenant-usage/{project_id}" ComputeReadServer => usage::show,

    GET "/v2.1/os-hypervisors" ComputeReadHost => hypervisors::list,
    GET "/v2.1/os-hypervisors/detail" ComputeReadHost => hypervisors::list_in_detail,
    GET "/v2.1/os-hypervisors/statistics" ComputeReadHost => hypervisors::statistics,
    GET "/v2.1/os-hypervisors/{hypervisor_id}" ComputeReadHost => hypervisors::show,
    GET "/v2.1/os-hypervisors/{hypervisor_id}/search" ComputeReadHost => hypervisors::search,
    GET "/v2.1/os-hypervisors/{hypervisor_id}/servers" ComputeReadHost => hypervisors::servers,
    GET "/v2.1/os-hypervisors/{hypervisor_id}/uptime" ComputeReadHost => hypervisors::uptime,
    GET "/v2.1/os-services" ComputeReadHost => services::list,
    PUT "/v2.1/os-services/{service_id}" ComputeWriteHost => services::update,
    DELETE "/v2.1/os-services/{service_id}" ComputeWriteHost => services::delete,
    GET "/v2.1/os-hosts" ComputeReadHost => hypervisors::list_hosts,
    GET "/v2.1/os-hosts/{host_name}" ComputeReadHost => hypervisors::show_host,
    GET "/v2.1/os-aggregates" ComputeReadHost => aggregates::list,
    POST "/v2.1/os-aggregates" ComputeWriteHost => aggregates::create,
    GET "/v2.1/os-aggregates/{aggregate_id}" ComputeReadHost => aggregates::show,
    PUT "/v2.1/os-aggregates/{aggregate_id}" ComputeWriteHost => aggregates::update,
    DELETE "/v2.1/os-aggregates/{aggregate_id}" ComputeWriteHost => aggregates::delete,
    POST "/v2.1/os-aggregates/{aggregate_id}/action" ComputeWriteHost => aggregates::act,
    POST "/v2.1/os-aggregates/{aggregate_id}/images" ComputeWriteHost => aggregates::cache_images,
    GET "/v2.1/os-migrations" ComputeReadHost => migrations::list,

    GET "/v2.1/os-server-groups" ComputeReadServerGroup => server_groups::list,
    POST "/v2.1/os-server-groups" ComputeWriteServerGroup => server_groups::create,
    GET "/v2.1/os-server-groups/{group_id}" ComputeReadServerGroup => server_groups::show,
    DELETE "/v2.1/os-server-groups/{group_id}" ComputeWriteServerGroup => server_groups::delete,

    GET "/v2.1/os-keypairs" ComputeReadKeypair => keypairs::list,
    POST "/v2.1/os-keypairs" ComputeWriteKeypair => keypairs::create,
    GET "/v2.1/os-keypairs/{keypair_name}" ComputeReadKeypair => keypairs::show,
    DELETE "/v2.1/os-keypairs/{keypair_name}" ComputeWriteKeypair => keypairs::delete,

    GET "/v2.1/servers" ComputeReadServer => servers::list,
    GET "/v2.1/servers/detail" ComputeReadServer => servers::list_in_detail,
    POST "/v2.1/servers" ComputeWriteServer => servers::create,
    POST "/v2.1/os-server-restores" ComputeWriteServer => restores::create,
    GET "/v2.1/servers/{server_id}" ComputeReadServer => servers::show,
    PUT "/v2.1/servers/{server_id}" ComputeWriteServer => edit::update,
    DELETE "/v2.1/servers/{server_id}" ComputeWriteServer => servers::delete,
    POST "/v2.1/servers/{server_id}/action" ComputeWriteServer => actions::dispatch,
    POST "/v2.1/servers/{server_id}/remote-consoles" ComputeWriteServer => remote_consoles::create,
    GET "/v2.1/servers/{server_id}/os-instance-actions" ComputeReadServer => instance_actions::list,
    GET "/v2.1/servers/{server_id}/os-instance-actions/{request_id}" ComputeReadServer => instance_actions::show,
    GET "/v2.1/servers/{server_id}/metadata" ComputeReadServer => server_parts::metadata,
    PUT "/v2.1/servers/{server_id}/metadata" ComputeWriteServer => edit::metadata::set_all,
    POST "/v2.1/servers/{server_id}/metadata" ComputeWriteServer => edit::metadata::set_all,
    GET "/v2.1/servers/{server_id}/metadata/{key}" ComputeReadServer => server_parts::metadata_item,
    PUT "/v2.1/servers/{server_id}/metadata/{key}" ComputeWriteServer => edit::metadata::set,
    DELETE "/v2.1/servers/{server_id}/metadata/{key}" ComputeWriteServer => edit::metadata::remove,
    GET "/v2.1/servers/{server_id}/tags" ComputeReadServer => server_parts::tags,
    PUT "/v2.1/servers/{server_id}/tags" ComputeWriteServer => edit::tags::replace,
    DELETE "/v2.1/servers/{server_id}/tags" ComputeWriteServer => edit::tags::clear,
    GET "/v2.1/servers/{server_id}/tags/{tag}" ComputeReadServer => server_parts::tag,
    PUT "/v2.1/servers/{server_id}/tags/{tag}" ComputeWriteServer => edit::tags::add,
    DELETE "/v2.1/servers/{server_id}/tags/{tag}" ComputeWriteServer => edit::tags::remove,
    GET "/v2.1/servers/{server_id}/ips" ComputeReadServer => networks::addresses,
    GET "/v2.1/servers/{server_id}/ips/{network_label}" ComputeReadServer => networks::addresses_in_network,
    GET "/v2.1/servers/{server_id}/os-interface" ComputeReadServer => networks::interfaces,
    GET "/v2.1/servers/{server_id}/os-interface/{port_id}" ComputeReadServer => networks::interface,
    POST "/v2.1/servers/{server_id}/os-interface" ComputeWriteServer => networks::attach,
    DELETE "/v2.1/servers/{server_id}/os-interface/{port_id}" ComputeWriteServer => networks::detach,
    GET "/v2.1/servers/{server_id}/os-security-groups" ComputeReadServer => networks::security_groups,
    GET "/v2.1/servers/{server_id}/os-volume_attachments" ComputeReadServer => volume_attachments::list,
    POST "/v2.1/servers/{server_id}/os-volume_attachments" ComputeWriteServer => volume_attachments::create,
    GET "/v2.1/servers/{server_id}/os-volume_attachments/{volume_id}" ComputeReadServer => volume_attachments::show,
    PUT "/v2.1/servers/{server_id}/os-volume_attachments/{volume_id}" ComputeWriteServer => volume_attachments::update,
    DELETE "/v2.1/servers/{server_id}/os-volume_attachments/{volume_id}" ComputeWriteServer => volume_attachments::delete,
    GET "/v2.1/servers/{server_id}/migrations" ComputeReadServer => server_migrations::list,
    GET "/v2.1/servers/{server_id}/migrations/{migration_id}" ComputeAdministerServer => server_migrations::show,
    DELETE "/v2.1/servers/{server_id}/migrations/{migration_id}" ComputeAdministerServer => server_migrations::abort,
    POST "/v2.1/servers/{server_id}/migrations/{migration_id}/action" ComputeAdministerServer => server_migrations::force_complete,
    GET "/v2.1/servers/{server_id}/os-server-password" ComputeReadServer => edit::password::show,
    DELETE "/v2.1/servers/{server_id}/os-server-password" ComputeWriteServer => edit::password::clear,
    GET "/v2.1/servers/{server_id}/topology" ComputeReadServer => server_parts::topology,
    GET "/v2.1/servers/{server_id}/diagnostics" ComputeAdministerServer => diagnostics::show,
    GET "/v2.1/servers/{server_id}/metrics" ComputeReadServer => diagnostics::history,

    GET "/v2.1/images" ComputeReadServer => proxies::images::list,
    GET "/v2.1/images/detail" ComputeReadServer => proxies::images::list_in_detail,
    GET "/v2.1/images/{id}" ComputeReadServer => proxies::images::show,
    DELETE "/v2.1/images/{id}" ComputeWriteServer => proxies::images::delete,
    GET "/v2.1/images/{id}/metadata" ComputeReadServer => proxies::images::show_metadata,
    PUT "/v2.1/images/{id}/metadata" ComputeWriteServer => proxies::images::set_metadata,
    POST "/v2.1/images/{id}/metadata" ComputeWriteServer => proxies::images::set_metadata,
    GET "/v2.1/images/{id}/metadata/{key}" ComputeReadServer => proxies::images::show_item,
    PUT "/v2.1/images/{id}/metadata/{key}" ComputeWriteServer => proxies::images::set_item,
    DELETE "/v2.1/images/{id}/metadata/{key}" ComputeWriteServer => proxies::images::remove_item,
    GET "/v2.1/os-networks" ComputeReadServer => proxies::networks::list,
    GET "/v2.1/os-networks/{id}" ComputeReadServer => proxies::networks::show,
    GET "/v2.1/os-tenant-networks" ComputeReadServer => proxies::networks::list,
    GET "/v2.1/os-tenant-networks/{id}" ComputeReadServer => proxies::networks::show,
    GET "/v2.1/os-floating-ip-pools" ComputeReadServer => proxies::floating_ips::pools,
    GET "/v2.1/os-floating-ips" ComputeReadServer => proxies::floating_ips::list,
    POST "/v2.1/os-floating-ips" ComputeWriteServer => proxies::floating_ips::create,
    GET "/v2.1/os-floating-ips/{id}" ComputeReadServer => proxies::floating_ips::show,
    DELETE "/v2.1/os-floating-ips/{id}" ComputeWriteServer => proxies::floating_ips::delete,
    GET "/v2.1/os-security-groups" ComputeReadServer => proxies::security_groups::list,
    POST "/v2.1/os-security-groups" ComputeWriteServer => proxies::security_groups::create,
    GET "/v2.1/os-security-groups/{id}" ComputeReadServer => proxies::security_groups::show,
    DELETE "/v2.1/os-security-groups/{id}" ComputeWriteServer => proxies::security_groups::delete,
    PUT "/v2.1/os-security-groups/{id}" ComputeWriteServer => proxies::security_groups::update,
    POST "/v2.1/os-security-group-rules" ComputeWriteServer => proxies::security_groups::create_rule,
    DELETE "/v2.1/os-security-group-rules/{id}" ComputeWriteServer => proxies::security_groups::delete_rule,
    GET "/v2.1/os-volumes" ComputeReadServer => proxies::volumes::list,
    GET "/v2.1/os-volumes/detail" ComputeReadServer => proxies::volumes::list,
    POST "/v2.1/os-volumes" ComputeWriteServer => proxies::volumes::create,
    GET "/v2.1/os-volumes/{id}" ComputeReadServer => proxies::volumes::show,
    DELETE "/v2.1/os-volumes/{id}" ComputeWriteServer => proxies::volumes::delete,
    GET "/v2.1/os-snapshots" ComputeReadServer => proxies::volumes::list,
    GET "/v2.1/os-snapshots/detail" ComputeReadServer => proxies::volumes::list,
    POST "/v2.1/os-snapshots" ComputeWriteServer => proxies::volumes::create,
    GET "/v2.1/os-snapshots/{id}" ComputeReadServer => proxies::volumes::show,
    DELETE "/v2.1/os-snapshots/{id}" ComputeWriteServer => proxies::volumes::delete,
}

/// The version that a request speaks; it was checked before its handler ran.
fn version_of(call: &Call) -> Version {
    Version::of(&call.headers).unwrap_or(Version::MIN)
}

/// Whether somebody may do something else than what the route names.
fn may(call: &Call, action: Action, target: &Target<'_>) -> bool {
    allowed(action, call.caller.as_deref(), target)
}

/// Whether who asks may see hosts, and what is on them.
fn is_operator(call: &Call) -> bool {
    may(call, Action::ComputeReadHost, &Target::default())
}

/// What older forms of an answer need.
fn older(call: &Call) -> Older {
    Older {
        base: call.base.clone(),
        flavor: String::new(),
        operator: is_operator(call),
    }
}

/// The link to what follows `marker`.
fn next_page(call: &Call, marker: &str) -> Value {
    json!([{ "rel": "next", "href": format!("{}{}", call.base, call.next(marker)) }])
}

/// Refuses parameters that Nova does not know, from the version on in which it does so.
fn known_parameters(call: &Call, since: Version, known: &[&str]) -> Result<(), Refusal> {
    let odd = call.query.iter().find(|(name, _)| !known.contains(&name.as_str()));
    match odd {
        Some((name, _)) if version_of(call) >= since => Err(Refusal::unexpected(name.escape_debug())),
        _ => Ok(()),
    }
}

/// The service's paths and those of the agents, for one listener.
pub fn router(compute: Arc<Compute>, kit: openstack::Kit) -> axum::Router {
    aliases::with_aliases(openstack::router(compute.clone(), kit))
        .merge(crate::vnc::router(compute.clone()))
        .merge(crate::hosts::router(compute))
}

/// The Network API, over the same records.
pub fn network_router(compute: &Arc<Compute>, kit: openstack::Kit) -> axum::Router {
    openstack::router(compute.network.clone(), kit)
}

#[cfg(test)]
mod tests;
