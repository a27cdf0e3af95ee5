//! Moves of load balancers and gateways, shown with a gateway.

use compute_protocol::plan;

use super::super::networks::{make, public};
use super::*;
use crate::maintenance::DrainRequest;

impl Cloud {
    /// Applies a host's plan, and returns whether it has the gateway.
    async fn has_gateway(&self, host: usize) -> bool {
        let mut request = plan::Request {
            features: vec![plan::ROUTING_FEATURE.into()],
            physical_networks: vec!["lan".into()],
            ..Default::default()
        };
        let poll = async |request: &plan::Request| {
            self.hosts[host]
                .send::<plan::Response>(plan::PATH, request)
                .await
                .unwrap()
                .plan
                .unwrap()
        };
        request.handover = poll(&request).await.handover;
        poll(&request).await.needs_lease()
    }

    async fn with_gateway() -> Self {
        let (mut cloud, _) = Self::with_server().await;
        cloud.grow(&[("b", 4)]).await;
        let gateway = json!({ "network_id": public(&cloud.world).await, "external_fixed_ips": [{}] });
        make(
            &cloud.world,
            USER,
            "router",
            json!({ "external_gateway_info": gateway }),
        )
        .await;
        cloud.has_gateway(1).await;
        cloud.pass(4, &[0, 1]).await;
        assert!(cloud.has_gateway(1).await && !cloud.has_gateway(0).await);
        cloud
    }
}

#[tokio::test(start_paused = true)]
async fn a_gateway_leaves_a_lost_host_after_the_lease_and_the_host_must_release_it() {
    for is_forced_down in [false, true] {
        let mut cloud = Cloud::with_gateway().await;
        cloud.force_down("b", is_forced_down).await;
        cloud.pass(60, &[0]).await;
        assert!(!cloud.has_gateway(0).await);
        cloud.pass(30, &[0]).await;
        assert!(cloud.has_gateway(0).await);
        cloud.force_down("b", false).await;
        assert!(!cloud.gets_lease(1).await);
        assert!(!cloud.has_gateway(1).await && cloud.gets_lease(1).await);
    }
}

#[tokio::test(start_paused = true)]
async fn a_drain_moves_a_gateway_only_after_its_release() {
    let mut cloud = Cloud::with_gateway().await;
    let compute = cloud.world.compute.clone();
    assert_eq!(
        compute.remove_host("b").await,
        Err(crate::HostError::HasPorts("b".into()))
    );
    compute.drain("b", DrainRequest::default()).await.unwrap();
    for has_moved in [false, true] {
        cloud.pass(20, &[0, 1]).await;
        assert_eq!(cloud.has_gateway(0).await, has_moved);
        assert_ne!(compute.drain_status("b").await.unwrap().draining, has_moved);
        assert!(!cloud.has_gateway(1).await);
    }
}

#[tokio::test(start_paused = true)]
async fn after_a_restore_a_host_gets_no_lease_until_it_has_applied_its_plan() {
    let (mut cloud, (project, bucket)) = (Cloud::with_gateway().await, network::shared::BUCKET);
    cloud.world.cluster.mark_restored(project, bucket).await;
    cloud
        .world
        .compute
        .confirm_restore(crate::Confirmed::All)
        .await
        .unwrap();
    cloud.pass(4, &[0, 1]).await;
    assert!(!cloud.gets_lease(0).await);
    assert!(!cloud.has_gateway(0).await && cloud.gets_lease(0).await);
}

#[tokio::test(start_paused = true)]
async fn a_failover_without_another_host_returns_to_a_disabled_one() {
    let mut cloud = Cloud::with_gateway().await;
    let compute = cloud.world.compute.clone();
    for name in ["a", "b"] {
        compute.update_host(name, |host| host.disabled = true).await.unwrap();
    }
    let port = compute
        .network
        .current()
        .await
        .unwrap()
        .hosted_ports()
        .next()
        .unwrap()
        .0
        .base
        .id;
    compute
        .network
        .change(|draft| {
            draft.release(port);
            Ok(())
        })
        .await
        .unwrap();
    assert!(!cloud.has_gateway(1).await);
    cloud.pass(4, &[0, 1]).await;
    assert!(cloud.has_gateway(1).await);
}
