//! A server's part in its backup and restore.

use std::sync::Arc;

use compute_protocol::Reply::{Held, Refused};
use compute_protocol::{ANSWER_PATH, Answer, HOLD_FEATURE};
use openstack::{Local, LocalRequest, Refusal};
use volume::{Consistency, Servers};

use super::*;
use crate::backups::Settings;
use crate::testing::member;

#[tokio::test(start_paused = true)]
async fn a_capture_counts_only_if_the_host_confirms_its_hold() {
    let (mut cloud, id, _) = Cloud::with_root_volume().await;
    let compute = cloud.world.compute.clone();
    for (server, why) in [(id, "too old"), (cloud.create().await, "not a volume")] {
        assert!(
            compute
                .describe(server)
                .await
                .unwrap()
                .unwrap()
                .obstacle
                .unwrap()
                .contains(why)
        );
    }
    cloud.hosts[0].features.push(HOLD_FEATURE.into());
    cloud.poll(0).await;
    let held = |frozen, since_ms| Held { frozen, since_ms };
    for (replies, captured, expected) in [
        ([held(true, 1), held(true, 1)], Ok(()), Some(Consistency::Frozen)),
        ([held(false, 1), held(false, 1)], Ok(()), Some(Consistency::Paused)),
        ([held(true, 1), held(true, 2)], Ok(()), None),
        ([held(true, 1), Refused { why: "late".into() }], Ok(()), None),
        ([held(true, 1), held(true, 1)], Err(Refusal::Unavailable), None),
    ] {
        let host = async {
            for reply in replies {
                let question = cloud.hosts[0].poll().await.questions[0].id;
                cloud.hosts[0]
                    .send::<()>(ANSWER_PATH, &Answer { question, reply })
                    .await
                    .unwrap();
            }
        };
        let (result, ()) = tokio::join!(compute.quiesced(id, Box::pin(std::future::ready(captured))), host);
        assert_eq!(result.ok(), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn a_server_at_rest_must_not_run_during_the_capture() {
    for (before, during, expected) in [
        ("stop .", None, Some(Consistency::Stopped)),
        ("pause .", None, Some(Consistency::Paused)),
        ("stop", None, None),
        ("stop .", Some("start"), None),
        ("pause .", Some("unpause"), None),
    ] {
        let (mut cloud, id, _) = Cloud::with_root_volume().await;
        cloud.run(id, before).await;
        let capture = async {
            if let Some(action) = during {
                cloud.act(USER, id, body(action)).await;
            }
            Ok::<(), Refusal>(())
        };
        let result = cloud.world.compute.quiesced(id, Box::pin(capture)).await;
        assert_eq!(result.ok(), expected, "{before}");
    }
}

async fn request(cloud: &Cloud, project: &str, stored: &Value) -> Result<Value, Refusal> {
    let nova = Local {
        service: cloud.world.compute.clone(),
        caller: Arc::new(member(project, "member")),
        request_id: String::new(),
        headers: &[],
    };
    let call = nova.call(LocalRequest {
        route: "POST /v2.1/os-server-restores",
        ..LocalRequest::default()
    })?;
    Settings::read(stored, 1)?.request(&call, Default::default()).await
}

#[tokio::test(start_paused = true)]
async fn settings_are_found_by_id_or_name_or_else_the_field_is_named() {
    let (cloud, id, _) = Cloud::with_root_volume().await;
    let stored = cloud.world.compute.describe(id).await.unwrap().unwrap().settings;
    let mut same = request(&cloud, "p", &stored).await.unwrap();
    assert_eq!(
        same["server"]["networks"][0]["uuid"],
        stored["nics"][0]["network"]["id"]
    );
    let other = request(&cloud, "q", &stored).await.unwrap();
    assert_eq!(other["server"]["networks"], "auto");
    assert_eq!(other["server"]["security_groups"], json!([{ "name": "default" }]));
    let unknown = json!({ "id": "x", "name": "x" });
    for (path, value, refusal) in [
        ("/flavor/id", json!("5"), None),
        ("/nics/0/network/id", json!("x"), None),
        ("/nics/0/network/name", json!("x"), None),
        ("/flavor", unknown.clone(), Some("'flavorRef'")),
        ("/nics/0/network", unknown.clone(), Some("'networks'")),
        ("/nics/0/groups/0", unknown, Some("'security_groups'")),
        ("/nics/0/groups", json!([]), Some("'security_groups'")),
        ("/zone", json!("nova:a"), Some("'availability_zone'")),
        ("/version", json!(2), Some("newer release")),
        ("/volumes", json!([]), Some("damaged")),
    ] {
        let mut changed = stored.clone();
        *changed.pointer_mut(path).unwrap() = value;
        changed["server"]["host"] = json!("a");
        let result = request(&cloud, "p", &changed).await;
        match refusal {
            None => assert_eq!(result.unwrap(), same, "{path}"),
            Some(words) => assert!(result.unwrap_err().to_string().contains(words), "{path}"),
        }
    }
    // With an image, a blank root volume is a valid request too.
    same["server"]["imageRef"] = json!(crate::testing::IMAGE);
    same["server"]["name"] = json!("copy");
    let copy = cloud.world.ask(USER, "POST", "/servers", Some(same)).await.server();
    let copy = cloud.world.compute.describe(copy.parse().unwrap()).await;
    assert_eq!(copy.unwrap().unwrap().settings, stored);
}
