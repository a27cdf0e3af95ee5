//! Addresses that a host may still answer for.

use ledger::Changes;
use openstack::testing::PROJECT;
use serde_json::json;
use store::RecordCondition;

use super::hosts::Host;
use super::{Client, Ids};
use crate::hosts::host_id;
use crate::reservations::RESERVATIONS_MAX;
use crate::{Nic, rows};

const REFUSED: &str = r#"
    409 IpAddressGenerationFailure POST floatingips {"floating_network_id": "$public"}
    409 IpAddressAlreadyAllocated POST ports {"network_id": "$public", "fixed_ips": [{"ip_address": "192.0.2.9"}]}"#;
const GRANTED: &str = r#"201 - POST floatingips {"floating_network_id": "$public"}"#;

/// A VM on a host, and an external network whose pool has one address.
async fn one_address() -> (Client, Ids, Host) {
    let client = Client::fresh();
    let mut ids = client.topology().await;
    let shrink = r#"
        204 - DELETE floatingips/$ip
        200 - PUT subnets/$outside {"allocation_pools": [{"start": "192.0.2.9", "end": "192.0.2.9"}]}"#;
    client.admin().run(&mut ids, shrink).await;
    let mut host = Host::new(&client, 1, PROJECT, Nic::Port(ids["$port"].parse().unwrap())).await;
    host.upgrade(&client).await;
    (client, ids, host)
}

#[tokio::test(start_paused = true)]
async fn another_project_gets_a_freed_address_only_after_its_host_has_dropped_it() {
    let disassociated = r#"
        201 $old POST floatingips {"floating_network_id": "$public", "port_id": "$port"}
        200 - PUT floatingips/$old {"port_id": null}
        204 - DELETE floatingips/$old
        201 $again POST floatingips {"floating_network_id": "$public"}
        204 - DELETE floatingips/$again"#;
    let virtual_ip = r#"
        201 $vip POST ports {"network_id": "$net", "fixed_ips": [{"ip_address": "10.0.0.9"}]}
        200 - PUT ports/$port {"allowed_address_pairs": [{"ip_address": "10.0.0.9"}]}
        201 $old POST floatingips {"floating_network_id": "$public", "port_id": "$vip"}
        204 - DELETE floatingips/$old"#;
    for table in [disassociated, virtual_ip] {
        let (client, mut ids, mut host) = one_address().await;
        client.run(&mut ids, table).await;
        host.request.error = Some("a report that confirms nothing".into());
        host.poll(&client).await;
        client.admin().run(&mut ids, REFUSED).await;
        host.request.handover = host.plan.handover;
        host.poll(&client).await;
        client.admin().run(&mut ids, GRANTED).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_hosted_ports_address_stays_reserved_in_a_new_subnet_until_its_host_is_forced_down() {
    let (client, mut ids, _) = one_address().await;
    let add =
        r#"200 - PUT routers/$router {"external_gateway_info": {"network_id": "$public", "external_fixed_ips": [{}]}}"#;
    client.run(&mut ids, add).await;
    let place = |draft: &mut crate::Draft| {
        let port = draft.hosted_ports().next().unwrap().0.base.id;
        draft.place(port, "h1");
        Ok(())
    };
    client.service.change(place).await.unwrap();
    let recreate = r#"
        200 - PUT routers/$router {"external_gateway_info": {}}
        204 - DELETE subnets/$outside
        201 - POST subnets {"network_id": "$public", "cidr": "192.0.2.0/24", "enable_dhcp": false, "allocation_pools": [{"start": "192.0.2.9", "end": "192.0.2.9"}]}"#;
    client.admin().run(&mut ids, recreate).await;
    client.admin().run(&mut ids, REFUSED).await;
    let mut changes = Changes::default();
    changes.put(
        crate::shared::host("h1"),
        RecordCondition::Any,
        &json!({ "forced_down": true }),
    );
    client.service.ledger.commit(changes).await.unwrap();
    client.admin().run(&mut ids, GRANTED).await;
}

#[tokio::test(start_paused = true)]
async fn a_host_with_too_many_reservations_gets_no_address_and_still_reserves_freed_ones() {
    let (client, mut ids, mut host) = one_address().await;
    let create = r#"POST floatingips {"floating_network_id": "$public", "port_id": "$port"}"#;
    client.run(&mut ids, &format!("201 $old {create}")).await;
    let fill = |draft: &mut crate::Draft| {
        let mut row = draft.get::<rows::Host>(host_id("h1")).unwrap().clone();
        row.reservations
            .extend((0..RESERVATIONS_MAX).map(|number| rows::Reservation {
                segment: uuid::Uuid::nil(),
                address: [10, 0, 0, 1].into(),
                project: format!("{number:032}"),
            }));
        draft.put(row);
        Ok(())
    };
    client.service.change(fill).await.unwrap();
    client.run(&mut ids, "204 - DELETE floatingips/$old").await;
    client.admin().run(&mut ids, REFUSED).await;
    client.run(&mut ids, &format!("409 PortBindingError {create}")).await;
    host.poll(&client).await;
    host.request.handover = host.plan.handover;
    host.poll(&client).await;
    client.run(&mut ids, &format!("201 - {create}")).await;
}
