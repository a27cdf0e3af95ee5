use http::Request;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;
use tokio::task::JoinHandle;

use super::*;

/// Responds to one request, and returns its head.
async fn server(response: &'static str) -> (Server, JoinHandle<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let authority = format!("user:secret@{}", listener.local_addr().unwrap());
    let serving = tokio::spawn(async move {
        let mut socket = BufReader::new(listener.accept().await.unwrap().0);
        let mut head = String::new();
        while socket.read_line(&mut head).await.unwrap() > 2 {}
        socket.write_all(response.as_bytes()).await.unwrap();
        head
    });
    (Server::new(&authority, None).unwrap(), serving)
}

const HELLO: &str = "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n3\r\nhel\r\n2\r\nlo\r\n0\r\n\r\n";

#[tokio::test]
async fn a_request_names_its_host_first_and_without_credentials() {
    let (server, serving) = server(HELLO).await;
    let request = Request::get("/").header("accept", "*/*").header("host", "other");
    let response = server.fetch(request.body(String::new()).unwrap(), 5).await.unwrap();
    assert_eq!(response.body(), "hello");
    assert!(server.authority().starts_with("127.0.0.1:"));
    let expected = format!("GET / HTTP/1.1\r\nhost: {}\r\naccept: */*\r\n\r\n", server.authority());
    assert_eq!(serving.await.unwrap(), expected);
}

#[tokio::test]
async fn a_body_above_the_limit_is_refused() {
    let fetched = server(HELLO).await.0.fetch(Request::default(), 4).await;
    assert!(matches!(fetched, Err(Error::TooLong(4))), "{fetched:?}");
}

#[tokio::test]
async fn a_truncated_body_is_an_error() {
    let (server, _) = server("HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\nhello").await;
    let fetched = server.fetch(Request::default(), 9).await;
    assert!(matches!(fetched, Err(Error::Broken(_))), "{fetched:?}");
}

#[test]
fn plain_http_is_private_only_on_loopback() {
    let is_private = |authority| Server::new(authority, None).unwrap().is_private();
    assert!(["localhost", "127.0.0.2:80", "[::1]:8200"].into_iter().all(is_private));
    let others = ["192.0.2.1", "localhost.example.org", "localhost@example.org"];
    assert!(!others.into_iter().any(is_private));
}

#[test]
fn a_malformed_port_is_not_replaced_by_the_default() {
    for authority in ["example.org:65536", "example.org:x", "a b", ""] {
        assert!(
            matches!(Server::new(authority, None), Err(Error::Address)),
            "{authority}"
        );
    }
}

#[test]
fn a_file_without_a_certificate_is_refused() {
    assert!(matches!(Trust::from_pem(b"text"), Err(TrustError::Empty)));
}

#[tokio::test]
async fn an_address_that_drops_packets_does_not_hold_up_the_next() {
    let silent = socket2::Socket::new(socket2::Domain::IPV4, socket2::Type::STREAM, None).unwrap();
    silent
        .bind(&std::net::SocketAddr::from(([127, 0, 0, 2], 0)).into())
        .unwrap();
    silent.listen(0).unwrap();
    let first = silent.local_addr().unwrap().as_socket().unwrap();
    let _fills_the_backlog = std::net::TcpStream::connect(first).unwrap();
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let second = listener.local_addr().unwrap();
    let connected = crate::server::connect_to_any(vec![first, second]).await;
    assert_eq!(connected.unwrap().peer_addr().unwrap(), second);
}
