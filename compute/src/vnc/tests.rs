//! Console URLs over real sockets, with the test as browser and agent.

use std::net::SocketAddr;

use compute_protocol::{ANSWER_PATH, Answer, Question, vnc};
use futures::future::join_all;
use futures::{SinkExt, StreamExt};
use hyper_util::service::TowerToHyperService;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::{ClientRequestBuilder, Message};

use super::*;
use crate::ComputeOptions;
use crate::testing::{Agent, World, audit, order};

async fn running() -> (World, Agent, Uuid) {
    let world = World::new(ComputeOptions::default());
    let mut agent = world.host("h", 1).await;
    agent.step().await;
    let created = world
        .ask("p-member", "POST", "/servers", Some(order("vm", (1, 1))))
        .await;
    agent.step().await;
    (world, agent, created.server().parse().unwrap())
}

async fn next_question(agent: &mut Agent) -> Question {
    loop {
        if let Some(question) = agent.poll().await.questions.pop() {
            return question;
        }
    }
}

async fn respond(agent: &mut Agent, reply: Reply) {
    let question = next_question(agent).await.id;
    agent
        .send::<()>(ANSWER_PATH, &Answer { question, reply })
        .await
        .unwrap();
}

async fn browser(address: SocketAddr, token: &str) -> WebSocketStream<TcpStream> {
    let request = ClientRequestBuilder::new("ws://h/vnc/socket".parse().unwrap());
    let request = request
        .with_sub_protocol("binary")
        .with_sub_protocol(format!("token.{token}"));
    let socket = TcpStream::connect(address).await.unwrap();
    tokio_tungstenite::client_async(request, socket).await.unwrap().0
}

async fn received(browser: &mut WebSocketStream<TcpStream>) -> String {
    loop {
        match browser.next().await.unwrap().unwrap() {
            Message::Ping(_) => {}
            message => return message.to_text().unwrap().to_owned(),
        }
    }
}

async fn tunnel(address: SocketAddr, host: &str, key: &str, session: Uuid) -> (String, TcpStream) {
    let mut socket = TcpStream::connect(address).await.unwrap();
    let (path, protocol) = (vnc::PATH, vnc::PROTOCOL);
    let request =
        format!("GET {path}/{session} HTTP/1.1\r\nupgrade: {protocol}\r\nauthorization: Bearer {host}:{key}\r\n\r\n");
    socket.write_all(request.as_bytes()).await.unwrap();
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        head.push(socket.read_u8().await.unwrap().into());
    }
    (head[9..12].to_owned(), socket)
}

#[tokio::test(start_paused = true)]
async fn sec_1_a_token_connects_one_browser_to_the_servers_own_host() {
    let (world, mut agent, id) = running().await;
    let other = world.host("other", 1).await;
    tokio::time::resume();
    let listener = http_server::Server::bind(([127, 0, 0, 1], 0).into(), None)
        .await
        .unwrap();
    let address = listener.local_addr();
    tokio::spawn(listener.run(TowerToHyperService::new(world.router.clone()), std::future::pending()));
    let token = world.compute.issue_token(id, super::Device::Screen).await.unwrap();
    let host = async {
        let QuestionKind::Vnc { session: Some(session) } = next_question(&mut agent).await.ask else {
            panic!("expected a session");
        };
        assert_eq!(tunnel(address, "h", &other.key, session).await.0, "401");
        assert_eq!(tunnel(address, "other", &other.key, session).await.0, "404");
        let (status, socket) = tunnel(address, "h", &agent.key, session).await;
        assert_eq!(status, "101");
        assert_eq!(tunnel(address, "h", &agent.key, session).await.0, "404");
        socket
    };
    let (mut first, mut host) = tokio::join!(browser(address, &token), host);
    assert!(
        received(&mut browser(address, &token).await)
            .await
            .contains("already used")
    );
    host.write_u8(b'R').await.unwrap();
    assert_eq!(received(&mut first).await, "R");
    first.send(vec![7].into()).await.unwrap();
    assert_eq!(host.read_u8().await.unwrap(), 7);
    drop(host);
    assert!(received(&mut first).await.contains("The host closed"));
}

#[tokio::test(start_paused = true)]
async fn sec_1_a_token_works_once_within_ten_minutes() {
    let (world, mut agent, id) = running().await;
    let issue = async || world.compute.issue_token(id, super::Device::Screen).await.unwrap();
    let works = async |token: &str| world.compute.redeem_token(token).await.is_ok();
    let oldest = issue().await;
    let tokens = join_all((0..tokens::TOKENS_MAX).map(|_| issue())).await;
    let stored = world
        .compute
        .ledger
        .get::<Value>(&record_name(id))
        .await
        .unwrap()
        .unwrap()
        .row;
    let hash = format!("{id}.{}", stored["tokens"][0]["sha256"].as_str().unwrap());
    for token in ["", ".", &format!("{id}."), &hash, &oldest] {
        assert!(!works(token).await, "{token}");
    }
    let race = join_all((0..8).map(|_| works(&tokens[0]))).await;
    assert_eq!(race.iter().filter(|won| **won).count(), 1);
    world.cluster.clock.advance_ms(590_000);
    assert!(works(&tokens[1]).await);
    world.cluster.clock.advance_ms(10_000);
    assert!(!works(&tokens[2]).await);

    let path = format!("/servers/{id}");
    tokio::join!(world.ask("p-member", "DELETE", &path, None), agent.step());
    agent.step().await;
    assert!(audit(&world).await.is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_url_needs_the_right_version_type_and_role_and_a_vm_with_a_screen() {
    let (world, mut agent, id) = running().await;
    let post = async |version, token, (path, body): &(&str, Value)| {
        let path = format!("/servers/{id}/{path}");
        world.ask_at(version, token, "POST", &path, Some(body.clone())).await
    };
    let remote = |protocol| {
        (
            "remote-consoles",
            json!({ "remote_console": { "protocol": protocol, "type": "novnc" } }),
        )
    };
    let (new, old) = (
        remote("vnc"),
        ("action", json!({ "os-getVNCConsole": { "type": "novnc" } })),
    );
    for (version, token, request, status) in [
        (5, "p-member", &new, 404),
        (6, "p-member", &old, 404),
        (6, "p-member", &remote("spice"), 400),
        (6, "p-reader", &new, 403),
        (5, "p-reader", &old, 403),
        (6, "q-member", &new, 404),
    ] {
        assert_eq!(
            post(version, token, request).await.status,
            status,
            "{token} {request:?}"
        );
    }
    for (version, request, field) in [(6, &new, "remote_console"), (5, &old, "console")] {
        let (reply, ()) = tokio::join!(post(version, "p-member", request), respond(&mut agent, Reply::Vnc));
        let token = reply.body[field]["url"]
            .as_str()
            .unwrap()
            .strip_prefix("http://h:8774/vnc/?path=vnc%2Fsocket%3Ftoken%3D")
            .and_then(|rest| rest.split_once("#token="))
            .and_then(|(query, fragment)| (query == fragment).then_some(query));
        assert_eq!(world.compute.redeem_token(token.unwrap()).await.unwrap(), id);
    }
    let conflict = async || post(6, "p-member", &new).await.body["conflictingRequest"].to_string();
    let (message, ()) = tokio::join!(
        conflict(),
        respond(
            &mut agent,
            Reply::Refused {
                why: "no screen".into()
            }
        )
    );
    assert!(message.contains("no screen"));
    post(6, "p-member", &("action", json!({ "os-stop": null }))).await;
    agent.step().await;
    assert!(conflict().await.contains("not running"));
    assert!(world.compute.ledger.record(&record_name(id)).await.unwrap().is_none());
}
