//! Tests of what the EC2 API needs from the service beyond Nova's requests.

use futures::future::join_all;

use super::*;
use crate::testing::{IMAGE, audit, member};
use crate::{Client, ClientToken, Ec2Settings, Launch, Phase};

fn client(cloud: &Cloud) -> Client {
    Client::new(cloud.world.compute.clone(), member("p", "member").into(), "id".into())
}

fn token() -> ClientToken {
    ClientToken {
        text: "t".into(),
        digest: String::new(),
    }
}

async fn launch(
    client: &Client,
    least: u64,
    most: u64,
    volumes: Value,
) -> Result<Vec<crate::Instance>, openstack::Refusal> {
    let launch = Launch {
        server: json!({
            "imageRef": IMAGE, "flavorRef": "1", "networks": "auto", "min_count": least, "max_count": most,
            "block_device_mapping_v2": volumes,
        }),
        settings: Ec2Settings {
            token: Some(token()),
            ..Ec2Settings::default()
        },
        subnet: None,
        first_port: Default::default(),
        volumes: Default::default(),
        other_volumes: Default::default(),
    };
    client.launch(client.prepare(launch).await?).await
}

#[tokio::test(start_paused = true)]
async fn of_concurrent_launches_with_one_token_one_succeeds_and_none_after_its_deletion() {
    let (mut cloud, _) = Cloud::with_server().await;
    let client = client(&cloud);
    let blank = json!([{ "source_type": "blank", "destination_type": "volume", "volume_size": 1, "delete_on_termination": true }]);
    let results = join_all((0..5).map(|_| launch(&client, 1, 1, blank.clone()))).await;
    let created: Vec<_> = results
        .into_iter()
        .flatten()
        .flatten()
        .map(|instance| instance.id)
        .collect();
    assert_eq!(created, [token().id("server", "p", 0)]);
    let volumes = cloud.world.compute.volumes().unwrap().inventory().await.unwrap();
    assert_eq!(
        volumes.iter().map(|volume| volume.server).collect::<Vec<_>>(),
        [Some(created[0])]
    );

    client
        .send("DELETE /v2.1/servers/{server_id}", &created, Value::Null)
        .await
        .unwrap();
    cloud.settle().await;
    assert!(launch(&client, 1, 1, json!([])).await.is_err());
    assert_eq!(client.launched(&token(), 1).await.unwrap()[0].phase, Phase::Terminated);
    cloud.world.compute.sweep_volumes().await.unwrap();
    audit(&cloud.world).await;
}

#[tokio::test(start_paused = true)]
async fn a_launch_creates_only_the_servers_that_have_a_host() {
    let world = World::new(Default::default());
    world.host("a", 2).await.poll().await;
    let client = Client::new(world.compute.clone(), member("p", "member").into(), "id".into());
    assert!(launch(&client, 3, 5, json!([])).await.is_err());
    assert!(client.list(None, 10).await.unwrap().0.is_empty());
    let created = launch(&client, 1, 5, json!([])).await.unwrap();
    assert_eq!(
        created.iter().map(|instance| instance.phase).collect::<Vec<_>>(),
        [Phase::Pending; 2]
    );
    audit(&world).await;
}

#[tokio::test(start_paused = true)]
async fn its_resize_is_confirmed_without_a_further_request() {
    let (mut cloud, id) = Cloud::with_server().await;
    cloud.run(id, "stop .").await;
    client(&cloud).resize(id, "2").await.unwrap();
    cloud.settle().await;
    cloud.settle().await;
    let shown = cloud.show(id).await;
    assert_eq!(
        (&shown["status"], &shown["flavor"]["ram"]),
        (&json!("SHUTOFF"), &json!(2048))
    );
    assert_eq!(cloud.migrations("").await[0], "confirmed");
    audit(&cloud.world).await;
}

fn six_volumes() -> Value {
    vec![json!({ "source_type": "blank", "destination_type": "volume", "volume_size": 1 }); 6].into()
}

#[tokio::test(start_paused = true)]
async fn a_repeat_is_not_refused_for_the_quota_that_a_killed_launch_took() {
    let (mut cloud, _) = Cloud::with_server().await;
    let (client, token, volumes) = (client(&cloud), token(), cloud.world.compute.volumes().unwrap());
    // Holding the network's turn stops the launch between its reservations and its commit.
    let killed = async {
        while volumes.inventory().await.unwrap().is_empty() {
            tokio::task::yield_now().await;
        }
        let _turn = cloud.world.compute.network.begin().await.unwrap();
        while volumes.inventory().await.unwrap().len() < 6 {
            tokio::task::yield_now().await;
        }
    };
    tokio::select! {
        biased;
        () = killed => {}
        _ = client.in_turn(&token, launch(&client, 1, 1, six_volumes())) => panic!("it was not killed in time"),
    }
    cloud.world.cluster.clock.advance_ms(7000);
    let created = client
        .in_turn(&token, launch(&client, 1, 1, six_volumes()))
        .await
        .unwrap()
        .unwrap();
    assert_eq!(
        (created[0].disks.len(), volumes.inventory().await.unwrap().len()),
        (6, 6)
    );
    cloud.settle().await;
    cloud.world.compute.sweep_volumes().await.unwrap();
    audit(&cloud.world).await;
}

#[tokio::test(start_paused = true)]
async fn of_concurrent_launches_that_together_exceed_the_quota_one_succeeds() {
    let (cloud, _) = Cloud::with_server().await;
    let (client, token) = (client(&cloud), token());
    let results = join_all((0..5).map(|_| client.in_turn(&token, launch(&client, 1, 1, six_volumes())))).await;
    assert_eq!(results.into_iter().flatten().flatten().count(), 1);
}
