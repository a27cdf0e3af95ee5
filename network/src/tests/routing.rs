//! IPv6, gateway addresses, extra routes and virtual IPs.

use compute_protocol::plan::{Applied, Remote};
use openstack::testing::PROJECT;
use serde_json::json;

use super::Client;
use super::hosts::Host;
use crate::Nic;

#[tokio::test(start_paused = true)]
async fn new_routing_is_validated_and_needs_a_new_agent() {
    let client = Client::fresh();
    let mut ids = client.topology().await;
    let mut host = Host::new(&client, 1, PROJECT, Nic::Port(ids["$port"].parse().unwrap())).await;
    let new = r#"
        200 - PUT routers/$router {"routes": [{"destination": "10.9.0.0/24", "nexthop": "10.0.0.5"}]}
        200 - PUT routers/$router {"external_gateway_info": {"network_id": "$public", "external_fixed_ips": [{"subnet_id": "$outside"}]}}
        201 $six POST subnets {"network_id": "$net", "cidr": "2001:db8:1::/64", "ip_version": 6, "ipv6_address_mode": "slaac"}"#;
    let refused = "409 PortBindingError";
    client
        .run(&mut ids, &new.replace("200 -", refused).replace("201 $six", refused))
        .await;
    host.upgrade(&client).await;
    client.run(&mut ids, new).await;
    let outside = r#"201 $far POST subnets {"network_id": "$public", "cidr": "2001:db8:9::/64", "ip_version": 6, "enable_dhcp": false}"#;
    client.admin().run(&mut ids, outside).await;
    let unapproved = r#"403 PolicyNotAuthorized PUT routers/$router/add_router_interface {"subnet_id": "$six"}"#;
    client.run(&mut ids, unapproved).await;
    let approval = r#"200 - PUT subnets/$far/tags {"tags": ["route=2001:db8:1::/48", "route=3fff::/80"]}"#;
    client.admin().run(&mut ids, approval).await;
    let table = r#"
        400 InvalidRoutes PUT routers/$router {"routes": [{"destination": "10.9.0.0/24", "nexthop": "10.0.1.5"}]}
        400 InvalidRoutes PUT routers/$router {"routes": [{"destination": "10.9.0.0/24", "nexthop": "10.0.0.1"}]}
        400 InvalidRoutes PUT routers/$router {"routes": [{"destination": "::/0", "nexthop": "10.0.0.5"}]}
        400 InvalidRoutes PUT routers/$router {"routes": [{"destination": "169.254.64.0/24", "nexthop": "10.0.0.5"}]}
        400 InvalidInput POST subnets {"network_id": "$net", "cidr": "2001:db8:1::/80", "ip_version": 6}
        400 InvalidInput POST subnets {"network_id": "$net", "cidr": "2001:db8:2::/80", "ip_version": 6, "ipv6_ra_mode": "slaac"}
        400 InvalidInput POST subnets {"network_id": "$net", "cidr": "fe80::/64", "ip_version": 6}
        400 InvalidInput POST ports {"network_id": "$net", "fixed_ips": [{"ip_address": "2001:db8:1::9"}]}
        400 InvalidInput POST floatingips {"floating_network_id": "$public", "subnet_id": "$far"}
        200 - PUT ports/$port {"fixed_ips": [{"ip_address": "10.0.0.5"}]}
        400 InvalidInput PUT networks/$net {"mtu": 1279}
        403 PolicyNotAuthorized POST routers {"external_gateway_info": {"network_id": "$public", "external_fixed_ips": [{"ip_address": "2001:db8:9::7"}]}}
        200 - PUT routers/$router/add_router_interface {"subnet_id": "$six"}
        200 - PUT routers/$router/add_extraroutes {"router": {"routes": [{"destination": "::/0", "nexthop": "2001:db8:1::9"}]}}
        409 RouterInterfaceInUseByRoute PUT routers/$router/remove_router_interface {"subnet_id": "$six"}
        200 - PUT routers/$router/remove_extraroutes {"router": {"routes": [{"destination": "::/0", "nexthop": "2001:db8:1::9"}]}}
        201 - POST security-group-rules {"security_group_id": "$group", "direction": "ingress", "ethertype": "IPv6", "protocol": "icmp", "remote_ip_prefix": "2001:db8::1/32"}"#;
    client.run(&mut ids, table).await;
    let taken = r#"
        201 $n2 POST networks
        201 $s2 POST subnets {"network_id": "$n2", "cidr": "2001:db8:1::/80", "ip_version": 6}
        201 $r2 POST routers {"external_gateway_info": {"network_id": "$public"}}
        201 $s3 POST subnets {"network_id": "$n2", "cidr": "3fff::/64", "ip_version": 6}
        403 PolicyNotAuthorized PUT routers/$r2/add_router_interface {"subnet_id": "$s3"}
        409 PrefixInUse PUT routers/$r2/add_router_interface {"subnet_id": "$s2"}"#;
    client.stranger().run(&mut ids, taken).await;
    host.poll(&client).await;
    let (port, router) = (&host.plan.ports[0], &host.plan.routers[0]);
    assert_eq!(port.ipv6, [port.mac.address_in("2001:db8:1::".parse().unwrap())]);
    let gateway = router.gateway.as_ref().unwrap().port.unwrap();
    assert!(gateway.address.is_some() && gateway.ipv6.is_some() && router.routes.len() == 1);
    let ping = host.plan.ipv6_groups[0]
        .rules
        .iter()
        .find(|rule| rule.protocol == Some(58));
    assert_eq!(ping.unwrap().remote, Remote::Prefix("2001:db8::/32".parse().unwrap()));
}

#[tokio::test(start_paused = true)]
async fn only_the_host_of_a_port_with_a_pair_gets_and_reports_a_virtual_ip() {
    let client = Client::fresh();
    let mut ids = client.topology().await;
    for (number, pair, status) in [(1, "10.0.0.6", "DOWN"), (2, "10.0.0.4/31", "ACTIVE")] {
        let port = client
            .make(
                "port",
                json!({ "network_id": ids["$net"], "allowed_address_pairs": [{ "ip_address": pair }] }),
            )
            .await;
        let mut host = Host::new(&client, number, PROJECT, Nic::Port(port.parse().unwrap())).await;
        assert!(!host.plan.has_virtual_ips());
        host.request.applied = vec![Applied {
            id: ids["$ip"].parse().unwrap(),
            generation: 1,
        }];
        host.upgrade(&client).await;
        assert_eq!(host.plan.has_virtual_ips(), number == 2);
        assert_eq!(client.get("floatingips").await["floatingips"][0]["status"], status);
    }
    client.run(&mut ids, "204 - DELETE ports/$port").await;
    assert_eq!(client.get("floatingips").await["floatingips"][0]["status"], "DOWN");
}
