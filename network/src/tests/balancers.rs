//! The Load Balancer API.

use compute_protocol::balancer::Report;
use futures::future::join_all;
use openstack::testing::{Case, PROJECT, Walk, Who, Word, callers};
use serde_json::{Value, json};

use super::hosts::Host;
use super::{Client, Ids};
use crate::Nic;

async fn world() -> (Client, Ids, Host, Value) {
    let client = Client::fresh();
    let ids = client.topology().await;
    let monitor = json!({ "type": "HTTP", "delay": 1, "timeout": 1, "max_retries": 1 });
    let members = [80, 81].map(|port| json!({ "address": "10.0.0.5", "protocol_port": port }));
    let pool =
        json!({ "protocol": "HTTP", "lb_algorithm": "ROUND_ROBIN", "members": members, "healthmonitor": monitor });
    let listener =
        json!({ "protocol": "HTTP", "protocol_port": 80, "allowed_cidrs": ["192.0.2.0/24"], "default_pool": pool });
    let tree = json!({ "loadbalancer": { "vip_subnet_id": ids["$subnet"], "listeners": [listener] } });
    let mut host = Host::new(&client, 1, PROJECT, Nic::Auto).await;
    assert_eq!(client.send("POST lbaas/loadbalancers", tree.clone()).await.0, 409);
    host.upgrade(&client).await;
    (client, ids, host, tree)
}

/// A row is `STATUS METHOD PATH [BODY]`, and must change nothing.
async fn refused(client: &Client, ids: &Ids, table: &str) {
    let before = client.service.current().await.unwrap().id;
    for row in table.trim().lines() {
        let row = ids
            .iter()
            .fold(row.trim().to_owned(), |row, (name, id)| row.replace(name, id));
        let words = Vec::from_iter(row.splitn(4, ' '));
        let kind = words[2].split('/').step_by(2).last().unwrap().trim_end_matches('s');
        let body: Value = serde_json::from_str(words.get(3).unwrap_or(&"{}")).unwrap();
        let (status, body) = client
            .send(
                &format!("{} lbaas/{}", words[1], words[2]),
                json!({ if body.is_array() { "members" } else { kind }: body }),
            )
            .await;
        assert!(
            status.to_string() == words[0] && body["faultstring"].is_string(),
            "{row}: {status} {body}"
        );
    }
    assert_eq!(client.service.current().await.unwrap().id, before);
}

const BAD_INPUT: &str = r#"
    400 POST pools/$pool/members {"address": "127.0.0.1", "protocol_port": 1}
    400 POST pools/$pool/members {"address": "169.254.169.254", "protocol_port": 80}
    400 POST pools/$pool/members {"address": "::ffff:127.0.0.1", "protocol_port": 80}
    400 POST pools/$pool/members {"address": "$vip", "protocol_port": 80}
    400 POST pools/$pool/members {"address": "10.0.0.5", "protocol_port": 0}
    400 POST pools/$pool/members {"address": "10.0.0.5", "protocol_port": 1, "subnet_id": "$outside"}
    404 POST pools/$pool/members {"address": "10.0.0.5", "protocol_port": 1, "subnet_id": "$foreign"}
    409 POST pools/$pool/members {"address": "10.0.0.5", "protocol_port": 80}
    409 PUT pools/$pool/members [{"address": "10.0.0.5", "protocol_port": 1}, {"address": "10.0.0.5", "protocol_port": 1}]
    400 PUT pools/$pool/members/$member {"monitor_address": "127.0.0.1"}
    404 GET pools/$lb/members/$member
    409 POST listeners {"loadbalancer_id": "$lb", "protocol": "TCP", "protocol_port": 80}
    400 POST listeners {"loadbalancer_id": "$lb", "protocol": "UDP", "protocol_port": 1}
    400 POST listeners {"loadbalancer_id": "$lb", "protocol": "TERMINATED_HTTPS", "protocol_port": 1}
    400 POST listeners {"loadbalancer_id": "$lb", "protocol": "HTTP", "protocol_port": 1, "l7policies": [{}]}
    400 PUT healthmonitors/$monitor {"url_path": "/\nuid 0"}
    400 PUT healthmonitors/$monitor {"expected_codes": "200 x"}
    400 PUT healthmonitors/$monitor {"http_version": 1.1, "domain_name": "%[env(X)]"}
    409 POST loadbalancers {"vip_port_id": "$own"}
    400 DELETE loadbalancers/$lb"#;

const AS_STRANGER: &str = r#"
    404 GET loadbalancers/$lb/stats
    404 GET loadbalancers/$lb/status
    404 GET pools/$pool/members
    404 PUT pools/$pool/members []
    404 DELETE loadbalancers/$lb?cascade=true
    404 POST listeners {"loadbalancer_id": "$lb", "protocol": "TCP", "protocol_port": 1}
    404 POST healthmonitors {"pool_id": "$pool"}
    400 POST loadbalancers {"vip_subnet_id": "$subnet"}
    400 POST loadbalancers {"vip_port_id": "$port"}
    403 POST loadbalancers {"vip_subnet_id": "$outside"}"#;

#[tokio::test(start_paused = true)]
async fn a_balancer_follows_its_hosts_reports_and_refuses_bad_input() {
    let (client, mut ids, mut host, tree) = world().await;
    let foreign = r#"201 $n2 POST networks
        201 $foreign POST subnets {"network_id": "$n2", "cidr": "10.0.0.0/24"}"#;
    client.stranger().run(&mut ids, foreign).await;
    let rows = client.service.current().await.unwrap().rows().count();
    let made = client.ok("POST lbaas/loadbalancers", tree).await;
    let paths = "id vip_address vip_port_id pools/0/id pools/0/members/0/id pools/0/healthmonitor_id".split(' ');
    for (name, path) in "$lb $vip $own $pool $member $monitor".split(' ').zip(paths) {
        ids.insert(
            name.into(),
            made.pointer(&format!("/loadbalancer/{path}"))
                .unwrap()
                .as_str()
                .unwrap()
                .into(),
        );
    }
    let [id, port, member] = ["$lb", "$own", "$member"].map(|name| ids[name].parse().unwrap());
    client
        .service
        .change(|draft| {
            draft.place(port, "h1");
            Ok(())
        })
        .await
        .unwrap();
    host.poll(&client).await;
    let group = host.plan.groups.iter().find(|group| group.id == id).unwrap();
    assert_eq!(
        json!(group.rules[1..]),
        json!([{ "direction": "ingress", "protocol": 6, "min": 80, "max": 80, "remote": { "prefix": "192.0.2.0/24" } }])
    );
    let current = host.plan.balancers[0].generation;
    for generation in [current - 1, current] {
        refused(&client, &ids, "409 DELETE pools/$pool\n409 PUT loadbalancers/$lb").await;
        host.request.balancers.insert(
            id,
            Report {
                generation,
                down: [member].into(),
                ..Report::default()
            },
        );
        host.poll(&client).await;
    }
    let status = &client.get(&format!("lbaas/loadbalancers/{id}/status")).await["statuses"]["loadbalancer"];
    assert_eq!(
        [
            &status["operating_status"],
            &status["listeners"][0]["pools"][0]["members"][0]["operating_status"]
        ],
        ["DEGRADED", "ERROR"]
    );
    refused(&client, &ids, BAD_INPUT).await;
    refused(&client.stranger(), &ids, AS_STRANGER).await;
    client.run(&mut ids, "409 ServicePortInUse DELETE ports/$own\n409 ServicePortInUse PUT ports/$own {\"port_security_enabled\": false}").await;
    let kept = json!({ "address": "10.0.0.5", "protocol_port": made["loadbalancer"]["pools"][0]["members"][0]["protocol_port"] });
    client
        .ok(
            &format!("PUT lbaas/pools/{}/members", ids["$pool"]),
            json!({ "members": [kept] }),
        )
        .await;
    host.poll(&client).await;
    assert!(host.plan.balancers[0].listeners[0].members.keys().eq([&member]));
    client
        .ok(&format!("DELETE lbaas/loadbalancers/{id}?cascade=true"), json!({}))
        .await;
    assert_eq!(client.service.current().await.unwrap().rows().count(), rows);
}

#[tokio::test(start_paused = true)]
async fn twenty_creates_fill_a_quota_of_three() {
    let (client, _, _, tree) = world().await;
    let directory = client.service.identity.directory();
    directory.create_project("own", Some(PROJECT.into())).await.unwrap();
    directory
        .records()
        .insert("services", "o", &json!({ "type": "load-balancer" }))
        .await
        .unwrap();
    let (path, quota) = (
        format!("PUT lbaas/quotas/{PROJECT}"),
        json!({ "quota": { "load_balancer": 3 } }),
    );
    assert_eq!(client.send(&path, quota.clone()).await.0, 403);
    client.admin().ok(&path, quota).await;
    let responses = join_all((0..20).map(|_| client.send("POST lbaas/loadbalancers", tree.clone()))).await;
    assert_eq!(
        [201, 403].map(|wanted| responses.iter().filter(|(status, _)| *status == wanted).count()),
        [3, 17]
    );
}

#[tokio::test(start_paused = true)]
async fn sec_1_every_endpoint_is_guarded() {
    let (client, _, _, tree) = world().await;
    let made = client.ok("POST lbaas/loadbalancers", tree).await;
    let kinds = [
        ("member", "pools/0/members/0/id"),
        ("pool", "pools/0/id"),
        ("listener", "listeners/0/id"),
        ("healthmonitor", "pools/0/healthmonitor_id"),
        ("loadbalancer", "id"),
    ];
    let kinds = kinds.map(|(kind, path)| {
        (
            kind,
            made.pointer(&format!("/loadbalancer/{path}"))
                .unwrap()
                .as_str()
                .unwrap(),
        )
    });
    let walk = Walk {
        router: client.octavia.clone(),
        callers: callers().1,
        secrets: kinds.iter().map(|(_, id)| id.to_string()).collect(),
        case: &|route: &openstack::Route<crate::Balancing>| {
            let (kind, id) = kinds
                .into_iter()
                .find(|(kind, _)| route.path.contains(kind))
                .unwrap_or_default();
            Case::of(
                route,
                &[("{id}", id), ("{pool_id}", kinds[1].1), ("{project_id}", PROJECT)],
            )
            .document(&json!({ kind: { "project_id": PROJECT } }))
        },
    };
    walk.assert_guarded().await;
    let words = Word::table(
        &["?project_id={owner}", "?cascade=true", "?additive_only=true"],
        "",
        "",
        &[("{owner}", PROJECT)],
    );
    for who in Who::ALL {
        walk.assert_no_word_opens(&words, who).await;
    }
}
