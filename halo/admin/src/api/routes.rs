//! The table of all endpoints: method, path, the action to authorize in the policy table, and handler. A test iterates over it.

use std::sync::Arc;

use axum::extract::DefaultBodyLimit;
use axum::middleware::from_fn_with_state;
use axum::routing::{MethodRouter, any, delete, get, post};
use axum::{Extension, Router};
use http::StatusCode;
use identity::policy::Action;

use super::authorize::{Guard, authorize};
use super::refusal::ApiError;
use super::{
    AdminParts, BODY_BYTES_MAX, RING_BYTES_MAX, access, apply, auditing, backup_locations, billing, certificates,
    classes, copies, deliveries, disks, doctor_vm, encryption, endpoints, handlers, health, hosts, identity_admin,
    import_users, imports, invitations, leftovers, lifecycle, maintenance, metadata_copies, nodes, overview, policies,
    public_network, quota, recovery, repairs, rings, shard_count, sso, stopping, upgrade, uploads, volumes,
};

/// One endpoint, for the test that walks them.
pub struct Route {
    /// The HTTP method, lower case.
    pub method: &'static str,
    /// The path, parameters in braces.
    pub path: &'static str,
    /// What the policy table is asked for.
    pub action: Action,
}

macro_rules! routes {
    ($($method:ident $path:literal $action:ident => $handler:path $(, body up to $bytes:expr)?;)+) => {
        /// All endpoints.
        pub const ROUTES: &[Route] = &[$(Route {
            method: stringify!($method),
            path: $path,
            action: Action::$action,
        }),+];

        fn routes(parts: &Arc<AdminParts>) -> Router<Arc<AdminParts>> {
            let router = Router::new();
            $(
                let handler = $method($handler)$(.layer(DefaultBodyLimit::max($bytes)))?;
                let router = router.route($path, guarded(handler, parts, Action::$action));
            )+
            router
        }
    };
}

routes! {
    get "/healthz" ClusterOpen => health::healthz; // the process lives
    get "/readyz" ClusterOpen => health::readyz; // it serves
    get "/metrics" ClusterOpen => health::metrics; // Prometheus's

    get "/v1/status" ClusterRead => handlers::status; // nodes, devices, shards
    get "/v1/overview" ClusterRead => overview::overview; // status, rebalance and repair; cached
    get "/v1/traffic" ClusterRead => overview::traffic; // the last hour; cached
    get "/v1/projects" ClusterRead => handlers::projects;
    post "/v1/projects" ClusterWrite => handlers::create_project;
    get "/v1/leftovers" ClusterRead => leftovers::list; // of all deleted projects, or of `?project=ID`
    post "/v1/leftovers/{project}/purge" ClusterWrite => leftovers::purge;
    get "/v1/keys" ClusterRead => handlers::keys;
    post "/v1/keys" IdentityWriteCredential => handlers::create_key;
    post "/v1/keys/{access_key}/scope" IdentityWriteCredential => handlers::narrow_key;
    delete "/v1/keys/{access_key}" IdentityWriteCredential => handlers::revoke_key;
    post "/v1/apply" IdentityWriteCredential => apply::apply, body up to crate::declarations::BYTES_MAX;
    get "/v1/declarations" ClusterRead => apply::status; // of this process's file
    post "/v1/identity/bootstrap" IdentityWriteCredential => identity_admin::bootstrap;
    get "/v1/sso/providers" ClusterRead => sso::list;
    post "/v1/sso/providers/{name}" IdentityWriteCredential => sso::add;
    delete "/v1/sso/providers/{name}" ClusterWrite => sso::remove;
    post "/v1/sso/providers/{name}/grant" IdentityWriteCredential => sso::grant;
    post "/v1/sso/providers/{name}/revoke" ClusterWrite => sso::revoke;
    post "/v1/sso/explain" ClusterWrite => sso::explain;
    get "/v1/invitations" ClusterRead => invitations::list;
    post "/v1/invitations/{name}" IdentityWriteCredential => invitations::create;
    delete "/v1/invitations/{name}" ClusterWrite => invitations::revoke;
    get "/v1/usage/{month}" ClusterRead => billing::statements;
    get "/v1/usage/{month}/{project}" ClusterReadUsage => billing::statement;
    get "/v1/usage/{month}/{project}/hours" ClusterReadUsage => billing::hours;
    get "/v1/prices" ClusterRead => billing::prices;
    post "/v1/prices/{from}" ClusterWrite => billing::set_prices;
    delete "/v1/prices/{from}" ClusterWrite => billing::remove_prices;
    post "/v1/audit/search" ClusterWrite => auditing::search; // it names objects, so it is not for readers
    post "/v1/identity/rotate-keys" ClusterWrite => identity_admin::rotate_keys;
    post "/v1/certificates/reload" ClusterWrite => certificates::reload; // this process takes what its files hold
    get "/v1/buckets" ClusterRead => handlers::buckets;
    get "/v1/uploads" ClusterRead => uploads::list; // what unfinished uploads hold, by bucket
    get "/v1/access/public" ClusterRead => access::public::buckets; // one page
    post "/v1/access/public-objects" ClusterWrite => access::public::objects; // it names objects, so it is not for readers
    post "/v1/access/explain" ClusterWrite => access::explain::explain; // it shows private policies
    post "/v1/access/remove-policy" ClusterWrite => access::remove_policy;
    get "/v1/quota" ClusterRead => quota::show; // of `?bucket=NAME` or `?project=ID`
    post "/v1/quota" ClusterWrite => quota::set;
    post "/v1/lifecycle/dry-run" ClusterWrite => lifecycle::dry_run; // one page; it names objects, so it is not for readers
    get "/v1/endpoints" ClusterRead => endpoints::list; // remotes and targets
    post "/v1/endpoints/{name}" ClusterWrite => endpoints::add;
    delete "/v1/endpoints/{name}" ClusterWrite => endpoints::remove;
    post "/v1/endpoints/{name}/test" ClusterWrite => endpoints::test;
    post "/v1/endpoints/{name}/buckets" ClusterWrite => endpoints::buckets;
    get "/v1/imports" ClusterRead => imports::list;
    post "/v1/imports/plan" ClusterWrite => imports::plan; // one page
    post "/v1/imports/start" ClusterWrite => imports::start;
    post "/v1/imports/pause" ClusterWrite => imports::pause;
    post "/v1/imports/verify" ClusterWrite => imports::verify;
    post "/v1/imports/problems" ClusterWrite => imports::problems; // one page; it names objects, so it is not for readers
    post "/v1/imports/finish" ClusterWrite => imports::finish;
    post "/v1/imports/users" IdentityWriteCredential => import_users::import, body up to import_users::BYTES_MAX;
    get "/v1/deliveries" ClusterRead => deliveries::list; // the queues of replicas and events
    post "/v1/replication/senders" ClusterWrite => deliveries::senders;
    post "/v1/replication/resend" ClusterWrite => deliveries::resend;
    post "/v1/replication/failed" ClusterWrite => deliveries::failed; // one page
    get "/v1/classes" ClusterRead => classes::list; // with the usage of all buckets, or of `?bucket=NAME`
    post "/v1/classes/{class}" ClusterWrite => classes::set;
    delete "/v1/classes/{class}" ClusterWrite => classes::remove;
    get "/v1/encryption/keys" ClusterRead => encryption::list;
    post "/v1/encryption/keys" ClusterWrite => encryption::create;
    post "/v1/encryption/keys/rotate" ClusterWrite => encryption::rotate;
    post "/v1/encryption/roots/rotate" ClusterWrite => encryption::rotate_root;
    post "/v1/encryption/roots/backed-up" ClusterWrite => encryption::note_backup;
    post "/v1/encryption/roots/forget" ClusterWrite => encryption::forget;
    post "/v1/clock/accept" ClusterWrite => lifecycle::accept_clock;
    post "/v1/upgrade/finish" ClusterWrite => upgrade::finish;
    post "/v1/objects/where" ClusterRead => handlers::locate; // every copy of every chunk
    post "/v1/devices/{id}/rebuild-index" ClusterWrite => handlers::rebuild_index;
    post "/v1/devices/{id}/approve-orphans" ClusterWrite => handlers::approve_orphans;
    post "/v1/devices/{id}/failed" ClusterWrite => recovery::device_failed; // others stand in for it, or it is back
    post "/v1/devices/{id}/drain" ClusterWrite => disks::drain, body up to RING_BYTES_MAX;
    post "/v1/devices/{id}/replace" ClusterWrite => disks::replace;
    get "/v1/nodes" ClusterRead => nodes::list; // what every node has recorded of itself
    post "/v1/nodes/{id}/remove" ClusterWrite => nodes::remove; // a drained and stopped node never comes back
    get "/v1/nodes/{id}/may-stop" ClusterRead => stopping::may_stop; // whether the others take every write without it
    get "/v1/nodes/{id}/lost" ClusterRead => stopping::lost; // whether it is gone, and not merely restarting
    post "/v1/nodes/tokens" ClusterWrite => recovery::join_token; // a token to join with
    post "/v1/shards/recovery-plan" ClusterWrite => recovery::recovery_plan; // opens quarantined stores
    post "/v1/shards/recover" ClusterWrite => recovery::recover; // each shard continues from its newest replica
    post "/v1/metadata/backup" ClusterWrite => recovery::back_up;
    get "/v1/shards/count" ClusterRead => shard_count::show;
    post "/v1/shards/count" ClusterWrite => shard_count::set;
    get "/v1/metadata/copies" ClusterRead => metadata_copies::show;
    post "/v1/metadata/copies" ClusterWrite => metadata_copies::set;
    get "/v1/metadata/check" ClusterRead => recovery::check::state; // of restored metadata against the disks
    post "/v1/metadata/lost" ClusterWrite => recovery::check::lost; // one page of the objects whose data is gone
    post "/v1/metadata/admit" ClusterWrite => recovery::clients::admit; // after a restore or a recovery
    post "/v1/metadata/accept" ClusterWrite => recovery::accept_restored; // restored metadata is believed
    get "/v1/policies" ClusterRead => policies::list;
    post "/v1/policies" ClusterWrite => policies::create, body up to RING_BYTES_MAX;
    get "/v1/policies/{name}" ClusterRead => policies::show;
    // Of the default policy, or of the one that `?policy=NAME` names.
    get "/v1/ring" ClusterRead => rings::status;
    get "/v1/ring/file" ClusterRead => nodes::ring_file; // the live ring, in hex
    post "/v1/ring/apply" ClusterWrite => rings::apply, body up to RING_BYTES_MAX;
    post "/v1/ring/pause" ClusterWrite => rings::pause;
    post "/v1/ring/resume" ClusterWrite => rings::resume;
    post "/v1/ring/throttle" ClusterWrite => rings::throttle;
    post "/v1/ring/abort" ClusterWrite => rings::abort;
    // The hosts of machines; asked of a process with that role.
    get "/v1/compute/hosts" ClusterRead => hosts::list;
    post "/v1/compute/hosts" ClusterWrite => hosts::add;
    delete "/v1/compute/hosts/{name}" ClusterWrite => hosts::remove;
    get "/v1/compute/hosts/{name}/drain" ClusterRead => maintenance::drain_status;
    post "/v1/compute/hosts/{name}/drain" ClusterWrite => maintenance::drain;
    delete "/v1/compute/hosts/{name}/drain" ClusterWrite => maintenance::cancel_drain;
    get "/v1/compute/balance" ClusterRead => maintenance::balance_status;
    post "/v1/compute/balance" ClusterWrite => maintenance::balance;
    get "/v1/compute/ha" ClusterRead => maintenance::restart_status;
    post "/v1/compute/ha" ClusterWrite => maintenance::set_restart;
    get "/v1/compute/copies" ClusterRead => copies::list;
    delete "/v1/compute/copies/{host}/{server}" ClusterWrite => copies::remove;
    post "/v1/compute/confirm-restore" ClusterWrite => hosts::confirm_restore;
    post "/v1/compute/tokens" ClusterWrite => hosts::token;
    post "/v1/compute/public-network" ClusterWrite => public_network::ensure;
    post "/v1/compute/test-vms" ClusterWrite => doctor_vm::create;
    get "/v1/compute/test-vms/{id}" ClusterRead => doctor_vm::show;
    get "/v1/volumes" ClusterRead => volumes::list;
    get "/v1/volumes/damaged" ClusterRead => volumes::damaged; // volumes and snapshots
    get "/v1/backup-locations" ClusterRead => backup_locations::list;
    post "/v1/backup-locations/{name}" ClusterWrite => backup_locations::add;
    delete "/v1/backup-locations/{name}" ClusterWrite => backup_locations::remove;
    post "/v1/backup-locations/{name}/import" ClusterWrite => backup_locations::import; // one page
    get "/v1/repair" ClusterRead => repairs::status; // what lacks copies, from the log (HEAL-1)
    post "/v1/verify" ClusterWrite => repairs::verify; // one page of a count of everything
}

/// The whole API.
pub fn router(parts: Arc<AdminParts>) -> Router {
    routes(&parts)
        .fallback_service(guarded(any(nothing_here), &parts, Action::ClusterRead).with_state(parts.clone()))
        .layer(DefaultBodyLimit::max(BODY_BYTES_MAX))
        .layer(Extension(overview::Caches::new()))
        .layer(Extension(Arc::<access::closed::Scanner>::default()))
        .with_state(parts)
}

/// Health and metrics alone, for a listener that other machines reach.
pub fn health_router(parts: Arc<AdminParts>) -> Router {
    Router::new()
        .route("/healthz", get(health::healthz))
        .route("/readyz", get(health::readyz))
        .route("/metrics", get(health::metrics))
        .with_state(parts)
}

/// The overview for the console, which authorizes its users for it. It must not be served on a port.
pub fn overview_router(parts: Arc<AdminParts>) -> Router {
    Router::new()
        .route("/v1/overview", get(overview::overview))
        .layer(Extension(overview::Caches::new()))
        .with_state(parts)
}

fn guarded(
    handler: MethodRouter<Arc<AdminParts>>,
    parts: &Arc<AdminParts>,
    action: Action,
) -> MethodRouter<Arc<AdminParts>> {
    let parts = parts.clone();
    handler.layer(from_fn_with_state(Guard { parts, action }, authorize))
}

async fn nothing_here() -> ApiError {
    ApiError::new(StatusCode::NOT_FOUND, "no such path")
}
