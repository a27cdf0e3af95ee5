//! Tests of a relay between a Unix socket and mock volume servers that echo.

use bytes::Bytes;
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};
use tokio::net::TcpListener;
use tokio::time::timeout;

use super::*;

/// Accepts one ticket.
async fn server(ticket: &'static str) -> String {
    let respond = move |request: Request<Incoming>| async move {
        let response = Response::builder().header("x-volume-size", 4096);
        if request.headers()["x-volume-ticket"] != ticket {
            return response
                .status(403)
                .body(Full::<Bytes>::from("the attachment has ended"));
        }
        if !request.headers().contains_key("upgrade") {
            return response.status(204).body(Full::default());
        }
        tokio::spawn(async {
            let (mut input, mut output) = tokio::io::split(TokioIo::new(hyper::upgrade::on(request).await.unwrap()));
            tokio::io::copy(&mut input, &mut output).await
        });
        response.status(101).body(Full::default())
    };
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async move {
        while let Ok((socket, _)) = listener.accept().await {
            let connection = http1::Builder::new().serve_connection(TokioIo::new(socket), service_fn(respond));
            tokio::spawn(connection.with_upgrades());
        }
    });
    url
}

async fn echoes(client: &mut UnixStream) -> bool {
    client.write_u8(7).await.is_ok() && client.read_u8().await.is_ok_and(|byte| byte == 7)
}

#[tokio::test]
async fn it_fails_over_follows_its_settings_and_says_why_it_cannot_connect() {
    let folder = tempfile::tempdir().unwrap();
    let socket = folder.path().join("socket");
    let settings = Settings {
        volume: uuid::Uuid::nil(),
        ticket: "good".into(),
        servers: vec![server("other").await, server("good").await],
        ca_pem: None,
        size: 4096,
        socket: socket.clone(),
        owner: None,
    };
    drop(listen(&settings.socket, settings.owner).unwrap());
    let listener = listen(&settings.socket, settings.owner).expect("the socket of a killed relay is replaced");
    assert_eq!(fs::metadata(&socket).unwrap().permissions().mode() & 0o777, 0o600);
    let relay = Relay::new(settings);
    let connect = async || UnixStream::connect(&socket).await.unwrap();
    let status = async |wanted: fn(&Status) -> bool| relay.status.subscribe().wait_for(wanted).await.unwrap().clone();
    let test = async {
        assert!(!status(|status| status.reachable).await.connected);
        let mut first = connect().await;
        assert!(echoes(&mut first).await);
        assert_eq!(status(|status| status.connected).await.size, 4096);
        let mut second = connect().await;
        assert!(echoes(&mut second).await && !echoes(&mut first).await);

        relay.settings.send_modify(|settings| settings.servers.reverse());
        assert!(echoes(&mut second).await);
        relay.settings.send_modify(|settings| settings.size *= 2);
        second.read_u8().await.unwrap_err();

        relay.settings.send_modify(|settings| settings.ticket = "ended".into());
        let refused = status(|status| status.problem.is_some()).await;
        assert_eq!(
            (refused.reachable, refused.problem.as_deref()),
            (false, Some("the attachment has ended"))
        );
        assert!(!echoes(&mut connect().await).await);
    };
    tokio::select! {
        error = relay.accept(listener) => panic!("{error}"),
        () = test => {}
    }
}

#[tokio::test(start_paused = true)]
async fn a_silent_server_is_left_unless_it_is_healthy_and_owes_nothing() {
    for (request, healthy, seconds) in [
        ("read", false, Some(8)),
        ("", false, Some(25)),
        ("read", true, Some(90)),
        ("", true, None),
    ] {
        let ((mut qemu, client), (server, _silent)) = (duplex(64), duplex(64));
        qemu.write_all(request.as_bytes()).await.unwrap();
        let begun = tokio::time::Instant::now();
        let relayed = tunnel::relay(client, server, async || healthy || std::future::pending().await);
        let end = timeout(Duration::from_secs(600), relayed).await.ok();
        assert_eq!(end, seconds.map(|_| End::ServerUnresponsive));
        assert_eq!(begun.elapsed().as_secs(), seconds.unwrap_or(600));
    }
}
