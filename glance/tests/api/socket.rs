//! Over a real connection: a client that sends its whole body before it reads anything, as Python clients do.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use http_server::Server;
use hyper_util::service::TowerToHyperService;
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use super::*;

const PATIENCE: Duration = Duration::from_secs(60);

/// The service at an address, for as long as the task runs.
async fn serve(service: &Service) -> (SocketAddr, JoinHandle<()>) {
    let any = "127.0.0.1:0".parse().expect("an address");
    let server = Server::bind(any, None).await.expect("any port is free");
    let address = server.local_addr();
    let router = TowerToHyperService::new(service.router.clone());
    (address, tokio::spawn(server.run(router, std::future::pending())))
}

/// Sends all of a qcow2 image that was declared raw, and reads the answer to its end.
async fn upload(to: SocketAddr, image: &str, token: &str, bytes: usize) -> io::Result<String> {
    let mut client = TcpStream::connect(to).await?;
    let head = format!(
        "PUT /v2/images/{image}/file HTTP/1.1\r\nhost: glance\r\nx-auth-token: {token}\r\naccept: */*\r\n\
         content-type: application/octet-stream\r\ncontent-length: {bytes}\r\nconnection: close\r\n\r\n"
    );
    let mut body = qcow2();
    body.resize(bytes, 0);
    client.write_all(head.as_bytes()).await?;
    client.write_all(&body).await?;
    let mut answer = String::new();
    client.read_to_string(&mut answer).await?;
    Ok(answer)
}

/// A way to an address for one connection, on which a piece of the request goes every half second.
async fn slow_link(to: SocketAddr, piece_bytes: usize) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("any port is free");
    let address = listener.local_addr().expect("it listens");
    tokio::spawn(async move {
        let (client, server) = (listener.accept().await?.0, TcpStream::connect(to).await?);
        let ((mut from, mut back), (mut answers, mut on)) = (client.into_split(), server.into_split());
        let requests = async {
            let mut piece = vec![0; piece_bytes];
            loop {
                let length = from.read(&mut piece).await?;
                if length == 0 {
                    return on.shutdown().await;
                }
                on.write_all(&piece[..length]).await?;
                sleep(Duration::from_millis(500)).await;
            }
        };
        let answers = async {
            copy(&mut answers, &mut back).await?;
            back.shutdown().await
        };
        // What breaks on one side breaks on the other.
        tokio::try_join!(requests, answers).map(drop)
    });
    address
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_that_only_sends_reads_why_it_was_refused() {
    let service = Service::start();
    let owner = service.callers.owner.clone();
    let made = service.make(&owner, "huge", json!({})).await;
    let (address, serving) = serve(&service).await;
    for (token, told) in [
        (owner.as_str(), "use --disk-format qcow2"),
        ("reader", "not authorized"),
    ] {
        let answer = timeout(PATIENCE, upload(address, &made, token, 64 << 20)).await;
        let answer = answer.expect("it answers in time").expect("the connection is whole");
        assert!(answer.contains(told), "{answer}");
    }
    serving.abort();
}

/// The refusal is there with the first piece, and the last one comes long after connections that end wait for anybody.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_refusal_reaches_a_client_behind_a_slow_link() {
    let service = Service::start();
    let owner = service.callers.owner.clone();
    let made = service.make(&owner, "slow", json!({})).await;
    let (address, serving) = serve(&service).await;
    let slow = slow_link(address, 64 << 10).await;
    let answer = timeout(PATIENCE, upload(slow, &made, &owner, 1 << 20)).await;
    let answer = answer.expect("it answers in time").expect("the connection is whole");
    assert!(answer.contains("use --disk-format qcow2"), "{answer}");
    assert_eq!(service.status(&made).await, "queued");
    serving.abort();
}
