//! Tests that every path enforces the policy table for every caller.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::body::Body;
use http::{Request, StatusCode};
use identity::token::TokenContext;
use openstack::testing::{
    Case, PROJECT, Walk, Who, Word, assert_every_action_is_asked, callers, unsaid_headers, unsaid_parameters, within,
};
use openstack::{Local, LocalRequest, Route, Service};
use serde_json::{Value, json};

use crate::entry::Entry;
use crate::rows::{Actions, Verb, names};
use crate::schedule::Amount;
use crate::servers::Origin;
use crate::state::VmState;
use crate::testing::{Agent, World, order, server};
use crate::{Compute, ComputeOptions, Quota};

/// What requests may say, with values that would do harm: `{owner}` is the project whose server is not for others.
const WORDS: &[&str] = &[
    "?all_projects=1 + ?offset=0",
    "?all_tenants=1",
    "?all_tenants=1 + ?project_id={owner}",
    "?binary=nova-compute",
    "?changes-before=2100-01-01T00:00:00Z",
    "?changes-since=2000-01-01T00:00:00Z",
    "?deleted=true + ?project_id={owner}",
    "?fault=1 + ?message=1",
    "?detailed=1 + ?start=1970-01-01T00:00:00 + ?end=2100-01-01T00:00:00",
    "?host=h1",
    "?reasons=true",
    "?hypervisor_hostname_pattern=h + ?with_servers=true",
    "?is_public=none",
    "?instance_uuid={server}",
    "?limit=1000",
    "?marker={server}",
    "?name=secret",
    "?node=h1",
    "?project_id={owner}",
    "?sort_key=created_at + ?sort_dir=desc",
    "?status=DELETED",
    "?status=BUILD",
    "?tenant_id={owner}",
    "?user_id=owner",
    "?user_id=u",
    "?uuid={server}",
    "?zone=nova",
    "openstack-api-version: compute 2.96",
    "openstack-api-version: compute latest + ?all_tenants=1",
    "x-openstack-nova-api-version: 2.1",
    "x-openstack-nova-api-version: 2.40",
    "x-openstack-nova-api-version: latest",
    "host: elsewhere",
    "forwarded: for=127.0.0.1;proto=https;host=other",
    "x-forwarded-for: 127.0.0.1 + x-forwarded-proto: https + x-forwarded-host: other",
];
/// Other parameters, and texts beside them.
const PARAMETERS: &str = "CURRENT UNKNOWN UP asc availability_zone base config_drive created_at deleted desc description \
    display_name domain_id events false flavor flavor_id flavorid flavors flavors_links hostname href id image image_ref \
    instanceAction instanceActions ip ip6 key_name launch_index length links locked max_count media-types minDisk minRam \
    min_count min_version not-tags not-tags-any output power_state rel request_id reservation_id self server server_id \
    servers servers_links soft_deleted tags tags-any task_state type updated v2.1 version vm_state \
    AUTO auto_disk_config launched_at progress root_device_name terminated_at \
    live-migration migration_id reason T disabled_reason down enabled forced_down nova-compute services state updated_at \
    access_ip_v4 access_ip_v6 dest_compute dest_host dest_node display_description evacuation hidden kernel_id locked_by \
    max_server_per_host members metadata migration_type migrations migrations_links new_instance_type_id none \
    old_instance_type_id policies policy ramdisk_id resize rules server_groups source_compute source_node user_data \
    migration volume volumeAttachment volumeAttachments volume_id ACTIVE ERROR SAVING active image_type images images_links \
    killed min_disk min_ram next";
/// Other headers, and texts beside them.
const HEADERS: &str = "authorization cache-control close compute connection content-length content-type expect no-store \
    upgrade x-auth-token x-compute-request-id x-openstack-request-id";

fn words(server: &str) -> Vec<Word> {
    let ids = [("{server}", server), ("{owner}", PROJECT)];
    Word::table(WORDS, PARAMETERS, HEADERS, &ids)
}

#[test]
fn sec_1_the_walk_says_all_that_is_read() {
    let (words, none) = (words("server"), Vec::<String>::new());
    let shared = ["../lib/openstack/src/call.rs", "../lib/openstack/src/paging.rs"];
    assert_eq!(unsaid_parameters(&[&["src/api"][..], &shared].concat(), &words), none);
    let shared = ["../lib/openstack/src", "../lib/http-server/src"];
    assert_eq!(unsaid_headers(&[&["src/api"][..], &shared].concat(), &words), none);
}

/// One resource of the owner's for each of the paths that lead to another service.
async fn proxied(world: &World) -> BTreeMap<&'static str, String> {
    async fn create<S: Service>(service: &Arc<S>, route: &str, body: Value) -> String {
        let caller = TokenContext {
            admin_project: true,
            ..TokenContext::vouched("u", within(PROJECT), &["admin", "member", "reader"])
        };
        let (service, caller, request_id, headers) = (service.clone(), Arc::new(caller), String::new(), &[]);
        let request = LocalRequest {
            route,
            body,
            ..LocalRequest::default()
        };
        let made = Local {
            service,
            caller,
            request_id,
            headers,
        }
        .send(request)
        .await
        .unwrap();
        let id = made
            .get("id")
            .unwrap_or_else(|| &made.as_object().unwrap().values().next().unwrap()["id"]);
        id.as_str().unwrap().to_owned()
    }
    let (neutron, cinder) = (&world.compute.network, world.compute.volumes.as_ref().unwrap());
    let outside = create(
        neutron,
        "POST /v2.0/networks",
        json!({ "network": { "router:external": true } }),
    )
    .await;
    create(
        neutron,
        "POST /v2.0/subnets",
        json!({ "subnet": { "network_id": outside, "cidr": "192.0.2.0/24" } }),
    )
    .await;
    let network = create(neutron, "POST /v2.0/networks", json!({ "network": {} })).await;
    let volume = create(cinder, "POST /v3/volumes", json!({ "volume": { "size": 1 } })).await;
    let snapshot = create(
        cinder,
        "POST /v3/snapshots",
        json!({ "snapshot": { "volume_id": volume } }),
    )
    .await;
    let ip = json!({ "floatingip": { "floating_network_id": outside } });
    let group = json!({ "security_group": { "name": "web" } });
    BTreeMap::from([
        (
            "images",
            create(&world.images.glance, "POST /v2/images", json!({ "k": "v" })).await,
        ),
        ("os-networks", network.clone()),
        ("os-tenant-networks", network),
        ("os-floating-ips", create(neutron, "POST /v2.0/floatingips", ip).await),
        (
            "os-security-groups",
            create(neutron, "POST /v2.0/security-groups", group).await,
        ),
        ("os-volumes", volume),
        ("os-snapshots", snapshot),
    ])
}

#[tokio::test(start_paused = true)]
async fn sec_1_every_endpoint_is_guarded() {
    let (tokens, callers) = callers();
    let world = World::with_tokens(ComputeOptions::default(), Arc::new(tokens));
    let mut secret = server("a secret name");
    secret.project = PROJECT.into();
    secret.placement = None;
    secret.state = VmState::Active;
    secret.metadata.insert("k".into(), "v".into());
    secret.tags.push("t".into());
    let mut transaction = world.compute.network.begin().await.unwrap();
    let nics = transaction
        .draft
        .prepare(PROJECT, false, &[network::Nic::Auto], &[])
        .unwrap();
    transaction.draft.attach(&nics, secret.id, "vm", "h1").unwrap();
    let port = transaction.draft.ports_of(secret.id)[0].base.id;
    secret.volumes.push(crate::testing::mapping(port));
    let mut entry = Entry {
        network: Some(transaction),
        ..Entry::default()
    };
    let origin = Origin {
        user: "u".into(),
        project: PROJECT.into(),
        request: "req-1".into(),
        began_ms: 1,
        overrides_lock: false,
    };
    let mut actions = Actions::default();
    actions.begin(origin.action(Verb::Create));
    entry.add_server(&secret, None, &actions, &Quota::default(), Amount::default());
    world.compute.commit(entry).await.expect("it is written");
    let group = crate::rows::ServerGroup {
        id: secret.id,
        project: PROJECT.into(),
        user: "u".into(),
        name: secret.name.clone(),
        policy: crate::rows::GroupPolicy::Affinity,
        max_per_host: None,
    };
    world.compute.create_group(&group).await.unwrap();
    let (id, proxied) = (secret.id.to_string(), proxied(&world).await);
    let walk = Walk {
        router: world.router.clone(),
        callers,
        secrets: proxied
            .values()
            .cloned()
            .chain([id.clone(), "a secret name".into()])
            .collect(),
        case: &|route: &Route<Compute>| {
            let case = Case::of(
                route,
                &[
                    ("{server_id}", &id),
                    ("{alias}", "os-keypairs"),
                    (
                        "{id}",
                        route
                            .path
                            .split('/')
                            .nth(2)
                            .and_then(|path| proxied.get(path))
                            .unwrap_or(&id),
                    ),
                    ("{flavor_id}", "1"),
                    ("{aggregate_id}", "1"),
                    ("{group_id}", &group.id.to_string()),
                    ("{service_id}", "disable"),
                    ("{host_name}", "h1"),
                    ("{hypervisor_id}", "h1"),
                    ("{key}", "k"),
                    ("{migration_id}", "1"),
                    ("{keypair_name}", "k"),
                    ("{network_label}", "private"),
                    ("{port_id}", &port.to_string()),
                    ("{project_id}", PROJECT),
                    ("{tag}", "t"),
                    ("{volume_id}", &port.to_string()),
                    ("{network_id}", "n"),
                    ("{request_id}", "req-1"),
                ],
            );
            match (route.method, route.path) {
                // Older versions do not know all that an order says.
                ("POST", "/v2.1/servers") => case
                    .document(&order("vm", (1, 1)))
                    .header("openstack-api-version", "compute 2.96"),
                ("POST", "/v2.1/os-server-restores") => {
                    case.document(&json!({ "restore": { "backup_id": uuid::Uuid::nil() } }))
                }
                ("POST", "/v2.1/os-keypairs") => case.document(&json!({ "keypair": { "name": "another" } })),
                ("PUT", "/v2.1/images/{id}/metadata/{key}") => case.document(&json!({ "meta": { "k": "v" } })),
                ("PUT", "/v2.1/os-security-groups/{id}") => {
                    case.document(&json!({ "security_group": { "name": "n" } }))
                }
                ("POST", _) => case.document(&json!({ "os-start": null })),
                _ => case,
            }
        },
    };
    walk.assert_guarded().await;
    for who in Who::ALL {
        walk.assert_no_word_opens(&words(&id), who).await;
    }
    assert_every_action_is_asked::<Compute>(&[]);
}

async fn knock(host: &Agent, path: &str, authorization: Option<&str>) -> StatusCode {
    let request = Request::post(path).header("x-auth-token", "admin-admin");
    let request = match authorization {
        Some(shown) => request.header("authorization", shown),
        None => request,
    };
    host.knock(request.body(Body::from("7")).expect("a request")).await
}

#[tokio::test(start_paused = true)]
async fn sec_1_agents_show_their_hosts_own_key() {
    let world = World::new(ComputeOptions::default());
    let (one, two) = (world.host("h1", 1).await, world.host("h2", 1).await);
    for path in [
        compute_protocol::POLL_PATH,
        compute_protocol::REPORT_PATH,
        compute_protocol::ANSWER_PATH,
        compute_protocol::plan::PATH,
        compute_protocol::lease::PATH,
    ] {
        for shown in [
            None,
            Some(String::new()),
            Some(format!("Bearer h1:{}", two.key)),
            Some("Bearer h1:".to_owned()),
            Some(format!("Bearer nobody:{}", one.key)),
            Some(format!("Bearer a/b:{}", one.key)),
            Some(format!("Bearer {}:{}", "h".repeat(5000), one.key)),
            Some(format!("Basic h1:{}", one.key)),
        ] {
            let status = knock(&one, path, shown.as_deref()).await;
            assert_eq!(status, StatusCode::UNAUTHORIZED, "SEC-1: {path} {shown:?}");
        }
        let known = knock(&one, path, Some(&format!("Bearer h1:{}", one.key))).await;
        assert_eq!(
            known,
            StatusCode::BAD_REQUEST,
            "its key is good, and its message is not"
        );
    }
    assert!(
        world
            .compute
            .ledger
            .record(&names::host("nobody"))
            .await
            .expect("it is read")
            .is_none()
    );
}
