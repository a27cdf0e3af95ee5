//! The rules of each resource.

use serde_json::json;

use super::Client;

#[tokio::test(start_paused = true)]
async fn bad_subnets_are_refused() {
    let client = Client::fresh();
    let mut ids = client.topology().await;
    let table = r#"
        400 InvalidInput POST subnets {"network_id": "$net", "cidr": "10.0.0.128/25"}
        400 InvalidInput POST subnets {"network_id": "$net", "cidr": "169.254.169.0/24"}
        400 InvalidInput POST subnets {"network_id": "$net", "cidr": "0.0.0.0/0"}
        400 InvalidInput POST subnets {"network_id": "$net", "cidr": "10.1.0.0/31"}
        400 InvalidInput POST subnets {"network_id": "$net", "cidr": "10.1.0.0/33"}
        400 InvalidInput POST subnets {"network_id": "$net", "cidr": "fd00::/64"}
        400 InvalidInput POST subnets {"network_id": "$net", "cidr": "224.0.0.0/24"}
        400 InvalidInput POST subnets {"network_id": "$net", "cidr": "10.1.0.0/24", "ip_version": 6}
        400 InvalidInput POST subnets {"network_id": "$net", "cidr": "10.1.0.0/24", "gateway_ip": "10.2.0.1"}
        400 InvalidInput POST subnets {"network_id": "$net", "cidr": "10.1.0.0/24", "subnetpool_id": "x"}
        400 InvalidAllocationPool PUT subnets/$subnet {"allocation_pools": [{"start": "10.0.0.9", "end": "10.0.0.8"}]}
        400 OutOfBoundsAllocationPool PUT subnets/$subnet {"allocation_pools": [{"start": "10.0.0.9", "end": "10.0.0.255"}]}
        409 GatewayConflictWithAllocationPools PUT subnets/$subnet {"allocation_pools": [{"start": "10.0.0.1", "end": "10.0.0.8"}]}
        409 OverlappingAllocationPools PUT subnets/$subnet {"allocation_pools": [{"start": "10.0.0.8", "end": "10.0.0.9"}, {"start": "10.0.0.3", "end": "10.0.0.8"}]}
        409 GatewayIpInUse PUT subnets/$subnet {"gateway_ip": null}
        400 HTTPBadRequest PUT subnets/$subnet {"cidr": "10.1.0.0/24"}
        400 InvalidInput PUT subnets/$subnet {"dns_nameservers": ["1.1.1.1\nconf-file=x"]}
        400 InvalidInput POST subnets [{"network_id": "$net", "cidr": "10.1.0.0/24"}, {"network_id": "$net", "cidr": "10.1.0.0/25"}]"#;
    client.run(&mut ids, table).await;
}

#[tokio::test(start_paused = true)]
async fn bad_ports_are_refused() {
    let client = Client::fresh();
    let mut ids = client.topology().await;
    let table = r#"
        409 IpAddressAlreadyAllocated POST ports {"network_id": "$net", "fixed_ips": [{"ip_address": "10.0.0.2"}]}
        409 IpAddressAlreadyAllocated POST ports {"network_id": "$net", "fixed_ips": [{"ip_address": "10.0.0.9"}, {"ip_address": "10.0.0.9"}]}
        400 InvalidIpForNetwork POST ports {"network_id": "$net", "fixed_ips": [{"ip_address": "10.0.0.255"}]}
        404 SubnetNotFound POST ports {"network_id": "$net", "fixed_ips": [{"subnet_id": "$outside"}]}
        400 InvalidInput POST ports {"network_id": "$net", "mac_address": "01:00:5e:00:00:01"}
        201 - POST ports {"network_id": "$net", "mac_address": "02:00:00:00:00:01"}
        409 MacAddressInUse POST ports {"network_id": "$net", "mac_address": "02:00:00:00:00:01"}
        400 InvalidInput POST ports {"network_id": "$net", "device_owner": "network:dhcp"}
        400 InvalidInput POST ports {"network_id": "$net", "qos_policy_id": "x"}
        400 InvalidInput POST ports {"network_id": "$net", "binding:vnic_type": "direct"}
        400 InvalidInput POST ports {"network_id": "$net", "name": "a\u0000"}
        409 AddressPairAndPortSecurityRequired POST ports {"network_id": "$net", "port_security_enabled": false, "allowed_address_pairs": [{"ip_address": "10.0.0.9"}]}
        409 PortSecurityPortHasSecurityGroup PUT ports/$port {"port_security_enabled": false}
        409 PortInUse PUT ports/$port {"fixed_ips": []}
        409 ServicePortInUse PUT ports/$interface {"fixed_ips": []}
        200 - PUT ports/$port {"fixed_ips": [{"subnet_id": "$subnet"}, {"ip_address": "10.0.0.5"}]}
        400 InvalidInput PUT floatingips/$ip {"port_id": "$port"}
        200 - PUT ports/$port {"port_security_enabled": false, "security_groups": []}"#;
    client.run(&mut ids, table).await;
}

#[tokio::test(start_paused = true)]
async fn bad_rules_are_refused() {
    let client = Client::fresh();
    let mut ids = client.topology().await;
    let table = r#"
        409 SecurityGroupRuleExists POST security-group-rules {"security_group_id": "$group", "direction": "ingress", "protocol": 6, "port_range_min": 22, "port_range_max": 22, "remote_ip_prefix": "0.0.0.0/0"}
        400 SecurityGroupInvalidPortRange POST security-group-rules {"security_group_id": "$group", "direction": "ingress", "protocol": "tcp", "port_range_min": 2, "port_range_max": 1}
        400 SecurityGroupInvalidPortRange POST security-group-rules {"security_group_id": "$group", "direction": "ingress", "protocol": "udp", "port_range_min": 2}
        400 SecurityGroupInvalidPortValue POST security-group-rules {"security_group_id": "$group", "direction": "ingress", "protocol": "tcp", "port_range_min": 1, "port_range_max": 65536}
        400 SecurityGroupProtocolRequiredWithPorts POST security-group-rules {"security_group_id": "$group", "direction": "ingress", "port_range_min": 1}
        400 SecurityGroupInvalidProtocolForPort POST security-group-rules {"security_group_id": "$group", "direction": "ingress", "protocol": "gre", "port_range_min": 1}
        400 SecurityGroupInvalidIcmpValue POST security-group-rules {"security_group_id": "$group", "direction": "ingress", "protocol": "icmp", "port_range_min": 256}
        400 SecurityGroupMissingIcmpType POST security-group-rules {"security_group_id": "$group", "direction": "ingress", "protocol": "icmp", "port_range_max": 0}
        400 SecurityGroupRuleInvalidProtocol POST security-group-rules {"security_group_id": "$group", "direction": "ingress", "protocol": "tcp; drop"}
        400 InvalidInput POST security-group-rules {"security_group_id": "$group", "direction": "ingress", "remote_ip_prefix": "::/0"}
        400 InvalidInput POST security-group-rules {"security_group_id": "$group", "direction": "ingress", "remote_ip_prefix": "10.0.0.0/8", "remote_group_id": "$group"}
        201 - POST security-group-rules {"security_group_id": "$group", "direction": "ingress", "ethertype": "IPv6", "protocol": "ipv6-icmp", "remote_ip_prefix": "::/0"}
        400 SecurityGroupEthertypeConflictWithProtocol POST security-group-rules {"security_group_id": "$group", "direction": "ingress", "protocol": "58"}
        409 SecurityGroupDefaultAlreadyExists PUT security-groups/$group {"name": "default"}
        400 InvalidInput PUT security-groups/$group {"stateful": false}"#;
    client.run(&mut ids, table).await;
}

#[tokio::test(start_paused = true)]
async fn a_router_has_disjoint_subnets_and_a_floating_ip_needs_one() {
    let client = Client::fresh();
    let mut ids = client.topology().await;
    let table = r#"
        201 $second POST networks
        201 $overlap POST subnets {"network_id": "$second", "cidr": "10.0.0.0/16"}
        201 $asoutside POST subnets {"network_id": "$second", "cidr": "192.0.2.0/25"}
        400 BadRequest PUT routers/$router/add_router_interface {"subnet_id": "$overlap"}
        400 BadRequest PUT routers/$router/add_router_interface {"subnet_id": "$asoutside"}
        400 BadRequest PUT routers/$router/add_router_interface {"subnet_id": "$subnet"}
        404 RouterInterfaceNotFoundForSubnet PUT routers/$router/remove_router_interface {"subnet_id": "$overlap"}
        400 InvalidInput PUT routers/$router {"external_gateway_info": {"network_id": "$second"}}
        400 InvalidRoutes PUT routers/$router {"routes": [{"destination": "10.9.0.0/24", "nexthop": "10.8.0.5"}]}
        201 $alone POST ports {"network_id": "$second"}
        404 ExternalGatewayForFloatingIPNotFound PUT floatingips/$ip {"port_id": "$alone"}
        409 FloatingIPPortAlreadyAssociated POST floatingips {"floating_network_id": "$public", "port_id": "$port"}
        400 InvalidInput POST floatingips {"floating_network_id": "$net"}"#;
    client.run(&mut ids, table).await;
}

#[tokio::test(start_paused = true)]
async fn only_an_empty_update_disassociates_a_floating_ip() {
    let client = Client::fresh();
    let mut ids = client.topology().await;
    let table = r#"
        200 - PUT floatingips/$ip {"description": "kept"}
        409 RouterExternalGatewayInUseByFloatingIp PUT routers/$router {"external_gateway_info": {}}
        200 - PUT floatingips/$ip {}
        200 - PUT routers/$router {"external_gateway_info": {}}"#;
    client.run(&mut ids, table).await;
}

#[tokio::test(start_paused = true)]
async fn what_is_in_use_stays_and_the_rest_leaves_no_record() {
    let client = Client::fresh();
    let mut ids = client.topology().await;
    let table = r#"
        409 NetworkInUse DELETE networks/$net
        409 SubnetInUse DELETE subnets/$subnet
        409 RouterInUse DELETE routers/$router
        409 SecurityGroupInUse DELETE security-groups/$group
        409 ServicePortInUse DELETE ports/$interface
        409 RouterInterfaceInUseByFloatingIP PUT routers/$router/remove_router_interface {"subnet_id": "$subnet"}
        409 RouterExternalGatewayInUseByFloatingIp PUT routers/$router {"external_gateway_info": {}}
        409 ExternalNetworkInUse PUT networks/$public {"router:external": false}
        204 - DELETE ports/$port
        200 - PUT routers/$router/remove_router_interface {"port_id": "$interface"}
        409 NetworkInUse DELETE networks/$public
        204 - DELETE routers/$router
        409 SubnetInUse DELETE subnets/$outside
        204 - DELETE security-groups/$group
        204 - DELETE networks/$net
        204 - DELETE networks/$public
        404 FloatingIPNotFound GET floatingips/$ip
        404 SecurityGroupRuleNotFound GET security-group-rules/$rule"#;
    client.admin().run(&mut ids, table).await;
    let left = client.service.ledger.all(b"net/row/", 99).await.unwrap();
    assert_eq!(left.len(), 5, "the default group and its rules");
}

#[tokio::test(start_paused = true)]
async fn quotas_count_a_whole_request() {
    let client = Client::fresh();
    let mut ids = client.topology().await;
    let table = r#"
        409 OverQuota POST routers [{}, {}, {}, {}, {}, {}, {}, {}, {}, {}]
        201 - POST routers [{}, {}, {}, {}, {}, {}, {}, {}, {}]
        409 OverQuota POST routers
        200 - PUT routers/$router {"name": "full"}"#;
    client.run(&mut ids, table).await;
    let quota = client
        .get(&format!("quotas/{}/details", openstack::testing::PROJECT))
        .await;
    assert_eq!(
        quota["quota"]["router"],
        json!({ "limit": 10, "used": 10, "reserved": 0 })
    );
    let (directory, project) = (client.service.identity.directory(), openstack::testing::PROJECT);
    directory.create_project("own", Some(project.into())).await.unwrap();
    let service = json!({ "type": "network" });
    directory.records().insert("services", "n", &service).await.unwrap();
    ids.insert("$project".to_owned(), project.to_owned());
    let table = r#"
        400 - PUT quotas/$project {"router": 1, "force": "False"}
        200 - PUT quotas/$project {"router": 1, "force": "True"}"#;
    client.admin().run(&mut ids, table).await;
}

#[tokio::test(start_paused = true)]
async fn tags_are_added_and_removed() {
    let client = Client::fresh();
    let mut ids = client.topology().await;
    let table = r#"
        201 - PUT security-groups/$group/tags/a
        200 - POST security-groups/$group/tags {"tags": ["b"]}
        204 - GET security-groups/$group/tags/a
        200 - PUT security-groups/$group/tags {"tags": ["b", "c"]}
        404 TagNotFound DELETE security-groups/$group/tags/a
        204 - DELETE security-groups/$group/tags/b
        404 TagNotFound GET security-groups/$group/tags/b
        204 - DELETE security-groups/$group/tags
        404 TagNotFound GET security-groups/$group/tags/c
        404 PortNotFound GET ports/$group/tags"#;
    client.run(&mut ids, table).await;
}

#[tokio::test(start_paused = true)]
async fn a_name_keeps_every_character_and_an_update_can_depend_on_the_revision() {
    let client = Client::fresh();
    let name: String = (1..=255).map(char::from).collect();
    let id = client.make("network", json!({})).await;
    let (line, body) = (
        format!("PUT networks/{id} revision_number=1"),
        json!({ "network": { "name": name } }),
    );
    assert_eq!(client.ok(&line, body.clone()).await["network"]["name"], name);
    assert_eq!(client.send(&line, body).await.0, 412);
}

#[tokio::test(start_paused = true)]
async fn declarative_clients_read_back_what_they_sent() {
    let client = Client::fresh().admin();
    let mut ids = client.topology().await;
    let table = r#"
        201 $flat POST networks {"segments": [{"provider:network_type": "flat", "provider:physical_network": "b", "provider:segmentation_id": 0}]}
        400 InvalidInput POST networks {"segments": [{}, {}]}
        201 $bare POST security-group-rules {"security_group_id": "$group", "direction": "ingress", "remote_ip_prefix": "10.6.7.8"}
        201 $second POST routers
        201 $leg POST ports {"network_id": "$net", "port_security_enabled": true}
        200 - PUT routers/$second/add_router_interface {"port_id": "$leg"}"#;
    client.run(&mut ids, table).await;
    for (list, filter, name) in [
        ("networks", "provider:physical_network=b", "$flat"),
        ("security-group-rules", "remote_ip_prefix=10.6.7.8", "$bare"),
        (
            "ports",
            "port_security_enabled=true&device_owner=network:router_interface",
            "$leg",
        ),
    ] {
        let found = client.get(&format!("{list}?{filter}&fields=id")).await;
        assert_eq!(found[list.replace('-', "_")], json!([{ "id": ids[name] }]));
    }
}

#[tokio::test(start_paused = true)]
async fn con_3_missing_features_are_refused() {
    let client = Client::fresh();
    let table = "
        404 HTTPNotFound POST trunks
        404 HTTPNotFound POST rbac-policies
        404 HTTPNotFound POST qos/policies
        404 HTTPNotFound POST floatingips/$ip/port_forwardings
        501 HTTPNotImplemented POST subnetpools";
    client.run(&mut client.topology().await, table).await;
}
