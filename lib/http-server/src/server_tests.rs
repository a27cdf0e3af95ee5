use std::convert::Infallible;
use std::io;
use std::sync::Arc;

use futures::future::BoxFuture;
use http::StatusCode;
use http_body_util::Full;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use tokio::io::AsyncReadExt;
use tokio::sync::{Notify, oneshot};
use tokio_rustls::TlsConnector;

use super::*;

/// A service that refuses every request at its head.
#[derive(Clone)]
struct Refusing;

impl Service<Request<RequestBody>> for Refusing {
    type Response = Response<Full<Bytes>>;
    type Error = Infallible;
    type Future = std::future::Ready<Result<Self::Response, Infallible>>;

    fn call(&self, _: Request<RequestBody>) -> Self::Future {
        let mut response = Response::new(Full::from("no such place"));
        *response.status_mut() = StatusCode::NOT_FOUND;
        std::future::ready(Ok(response))
    }
}

async fn start(tls: Option<Tls>) -> (SocketAddr, oneshot::Sender<()>) {
    start_with(Refusing, tls, ServerOptions::default()).await
}

async fn start_with<S>(service: S, tls: Option<Tls>, options: ServerOptions) -> (SocketAddr, oneshot::Sender<()>)
where
    S: Service<Request<RequestBody>, Response = Response<Full<Bytes>>, Error = Infallible>
        + Clone
        + Send
        + Sync
        + 'static,
    S::Future: Send,
{
    let any = SocketAddr::from(([127, 0, 0, 1], 0));
    let server = Server::bind_with(any, tls, options).await.expect("port 0 is free");
    let address = server.local_addr();
    let (stop, stopped) = oneshot::channel::<()>();
    tokio::spawn(server.run(service, async { drop(stopped.await) }));
    (address, stop)
}

/// Says that it was asked, and answers when it is told to.
#[derive(Clone, Default)]
struct Waiting {
    asked: Arc<Notify>,
    go_on: Arc<Notify>,
}

impl Service<Request<RequestBody>> for Waiting {
    type Response = Response<Full<Bytes>>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Self::Response, Infallible>>;

    fn call(&self, _: Request<RequestBody>) -> Self::Future {
        let Self { asked, go_on } = self.clone();
        Box::pin(async move {
            asked.notify_one();
            go_on.notified().await;
            Ok(Response::new(Full::from("done")))
        })
    }
}

async fn ask(address: SocketAddr, head: &str) -> String {
    let mut stream = TcpStream::connect(address).await.expect("it listens");
    stream.write_all(head.as_bytes()).await.expect("sent");
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.expect("an answer");
    answer
}

const HOUR: Duration = Duration::from_secs(3600);
const HEAD: &str = "GET /x HTTP/1.1\r\nhost: h\r\nconnection: close\r\n\r\n";

#[tokio::test]
async fn silent_connections_keep_nobody_out() {
    let (chain, key) = Tls::generate(vec!["localhost".into()]).expect("made");
    let tls = Tls::from_pem(chain.as_bytes(), key.as_bytes()).expect("usable");
    for tls in [None, Some(tls)] {
        let options = ServerOptions {
            connections_max: 8,
            head_timeout: HOUR,
            handshake_timeout: HOUR,
            ..ServerOptions::default()
        };
        let encrypted = tls.is_some();
        let (address, _stop) = start_with(Refusing, tls, options).await;
        let mut silent = Vec::new();
        for _ in 0..20 {
            let mut stream = TcpStream::connect(address).await.expect("it listens");
            stream
                .write_all(if encrypted { b"" } else { b"GET / HT" })
                .await
                .expect("sent");
            silent.push(stream);
        }
        if !encrypted {
            let answer = ask(address, HEAD).await;
            assert!(answer.starts_with("HTTP/1.1 404"), "{answer}");
        }
        // It is ended whether by an end or by a reset.
        let mut rest = Vec::new();
        let ended = tokio::time::timeout(HOUR / 60, silent[0].read_to_end(&mut rest)).await;
        assert!(ended.is_ok(), "the oldest has made room");
    }
}

#[tokio::test]
async fn requests_in_progress_are_not_ended_for_one_connection_too_many() {
    let options = ServerOptions {
        connections_max: 1,
        ..ServerOptions::default()
    };
    let service = Waiting::default();
    let (address, _stop) = start_with(service.clone(), None, options).await;
    let answer = tokio::spawn(async move { ask(address, HEAD).await });
    service.asked.notified().await;
    assert!(ask(address, "").await.starts_with("HTTP/1.1 503"));
    service.go_on.notify_one();
    assert!(answer.await.expect("no panic").ends_with("done"));
}

#[tokio::test]
async fn an_answer_that_is_still_being_taken_is_not_ended_for_one_connection_too_many() {
    let options = ServerOptions {
        connections_max: 1,
        ..ServerOptions::default()
    };
    let long = "x".repeat(16 << 20).leak();
    let (address, _stop) = start_with(Says(long), None, options).await;
    let mut slow = TcpStream::connect(address).await.expect("it listens");
    slow.write_all(HEAD.as_bytes()).await.expect("sent");
    slow.read_u8().await.expect("it has begun");
    let other = ask(address, "").await;
    assert!(other.starts_with("HTTP/1.1 503"), "{other}");
    let mut rest = String::new();
    slow.read_to_string(&mut rest).await.expect("all of it");
    assert!(rest.ends_with(&*long));
}

/// Sends all of a large upload, as a client does that looks at the answer afterwards, and reads the answer to its end.
async fn upload(mut stream: impl AsyncRead + AsyncWrite + Unpin, bytes: usize) -> io::Result<String> {
    let head = format!("PUT /x HTTP/1.1\r\nhost: h\r\ncontent-length: {bytes}\r\n\r\n");
    stream.write_all(head.as_bytes()).await?;
    for _ in 0..bytes / 4096 {
        stream.write_all(&[7; 4096]).await?;
    }
    stream.flush().await?;
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer).await?;
    Ok(String::from_utf8_lossy(&answer).into_owned())
}

#[tokio::test]
async fn a_refusal_reaches_a_client_that_is_still_sending() {
    let (address, _stop) = start(None).await;
    for _ in 0..20 {
        let stream = TcpStream::connect(address).await.expect("it listens");
        let answer = upload(stream, 4 << 20).await.expect("no broken pipe");
        assert!(answer.starts_with("HTTP/1.1 404"), "{answer}");
        assert!(answer.ends_with("no such place"), "{answer}");
    }
}

/// Else the client sends its next request into a connection that ends.
#[tokio::test]
async fn a_refusal_before_the_last_byte_says_that_the_connection_ends() {
    let (address, _stop) = start(None).await;
    for (length, sent, is_last) in [(4 << 20, 4 << 20, true), (0, 0, false)] {
        let mut stream = TcpStream::connect(address).await.expect("it listens");
        let head = format!("PUT /x HTTP/1.1\r\nhost: h\r\ncontent-length: {length}\r\n\r\n");
        stream.write_all(head.as_bytes()).await.expect("sent");
        stream.write_all(&vec![7; sent]).await.expect("taken");
        let mut answer = Vec::new();
        while !answer.ends_with(b"no such place") {
            assert_ne!(stream.read_buf(&mut answer).await.expect("an answer"), 0, "its end");
        }
        let answer = String::from_utf8_lossy(&answer);
        assert_eq!(answer.contains("Connection: close"), is_last, "{answer}");
    }
}

#[tokio::test]
async fn a_refusal_reaches_it_through_tls_as_well() {
    let (chain, key) = Tls::generate(vec!["localhost".into()]).expect("made");
    // As some editors save it: with a mark before each.
    let saved = |pem: &str| format!("\u{feff}{pem}").into_bytes();
    let (address, _stop) = start(Some(Tls::from_pem(&saved(&chain), &saved(&key)).expect("usable"))).await;
    let mut roots = rustls::RootCertStore::empty();
    let certificate = CertificateDer::from_pem_slice(chain.as_bytes()).expect("PEM");
    roots.add(certificate).expect("a certificate");
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let config = rustls::ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let config = config
        .expect("versions")
        .with_root_certificates(roots)
        .with_no_client_auth();
    let connector = TlsConnector::from(Arc::new(config));
    for _ in 0..5 {
        let stream = TcpStream::connect(address).await.expect("it listens");
        let name = ServerName::try_from("localhost").expect("a name");
        let stream = connector.connect(name, stream).await.expect("a handshake");
        let answer = upload(stream, 4 << 20).await.expect("no broken pipe");
        assert!(answer.ends_with("no such place"), "{answer}");
    }
}

/// Answers every request with a word.
#[derive(Clone)]
struct Says(&'static str);

impl Service<Request<RequestBody>> for Says {
    type Response = Response<Full<Bytes>>;
    type Error = Infallible;
    type Future = std::future::Ready<Result<Self::Response, Infallible>>;

    fn call(&self, _: Request<RequestBody>) -> Self::Future {
        std::future::ready(Ok(Response::new(Full::from(self.0))))
    }
}

/// So many answers in a row by one of two servers are no chance.
const IN_A_ROW: usize = 50;
/// How often they are asked at most.
const ASKED_MAX: usize = 500;

#[tokio::test]
async fn servers_that_share_an_address_stand_in_for_each_other() {
    let shared = || ServerOptions {
        shared: true,
        ..ServerOptions::default()
    };
    let (address, stop) = start_with(Says("one"), None, shared()).await;
    let other = Server::bind_with(address, None, shared()).await.expect("shared");
    tokio::spawn(other.run(Says("other"), std::future::pending()));
    let alone = Server::bind(address, None).await;
    assert!(alone.is_err(), "who does not share it gets no part of it");

    for _ in 0..IN_A_ROW {
        assert!(ask(address, HEAD).await.ends_with("one"), "the first gets all");
    }

    stop.send(()).expect("it runs");
    // It takes no connection any more as soon as it alone is not reached.
    let mut last = 0;
    for _ in 0..ASKED_MAX {
        let Ok(mut stream) = TcpStream::connect(address).await else {
            continue;
        };
        let mut answer = String::new();
        let asked = stream.write_all(HEAD.as_bytes()).await;
        let read = stream.read_to_string(&mut answer).await;
        let by_other = asked.is_ok() && read.is_ok() && answer.ends_with("other");
        last = if by_other { last + 1 } else { 0 };
        if last == IN_A_ROW {
            return;
        }
    }
    panic!("the other one does not answer alone");
}

#[tokio::test]
async fn a_server_that_hangs_loses_a_shared_address() {
    let hanging = shared_port::listen(SocketAddr::from(([127, 0, 0, 1], 0))).expect("port 0 is free");
    let address = hanging.local_addr().expect("it is bound");
    let shared = ServerOptions {
        shared: true,
        ..ServerOptions::default()
    };
    let other = Server::bind_with(address, None, shared).await.expect("shared");
    tokio::spawn(other.run(Says("other"), std::future::pending()));
    for _ in 0..60 {
        if let Ok(answer) = tokio::time::timeout(Duration::from_secs(1), ask(address, HEAD)).await {
            return assert!(answer.ends_with("other"), "{answer}");
        }
    }
    panic!("connections still go to the one that hangs");
}

#[tokio::test]
async fn every_service_says_that_it_is_there() {
    let (address, _stop) = start(None).await;
    let healthy = ask(address, "GET /healthcheck HTTP/1.0\r\n\r\n").await;
    assert!(
        healthy.starts_with("HTTP/1.0 200") && healthy.ends_with("\r\n\r\nOK"),
        "{healthy}"
    );
    let bucket = ask(
        address,
        "GET /healthcheck HTTP/1.1\r\nauthorization: x\r\nconnection: close\r\n\r\n",
    )
    .await;
    assert!(bucket.starts_with("HTTP/1.1 404"), "{bucket}");
}

/// The raw response of a service that sets these headers and tells the client's address.
async fn raw_response(options: ServerOptions, names: &'static [&'static str]) -> String {
    let service = service_fn(move |request: Request<RequestBody>| {
        let client = crate::client_address(request.extensions()).expect("a connection");
        let mut response = Response::new(Full::<Bytes>::from(client.to_string()));
        for name in names {
            response.headers_mut().append(*name, http::HeaderValue::from(1));
        }
        std::future::ready(Ok::<_, Infallible>(response))
    });
    let (address, _stop) = start_with(service, None, options).await;
    let mut stream = TcpStream::connect(address).await.expect("it listens");
    let head = "GET / HTTP/1.1\r\nHOST: h\r\nETAG: 1\r\nX-Forwarded-For: 192.0.2.7\r\nConnection: close\r\n\r\n";
    stream.write_all(head.as_bytes()).await.expect("sent");
    let mut response = String::new();
    stream.read_to_string(&mut response).await.expect("a response");
    response
}

#[tokio::test]
async fn header_names_are_spelled_as_the_original_api_spells_them() {
    const NAMES: &[&str] = &[
        "etag",
        "content-md5",
        "www-authenticate",
        "x-amz-meta-a",
        "x-openstack-request-id",
    ];
    for (header_case, wanted) in [
        (
            HeaderCase::Aws,
            "ETag Content-MD5 WWW-Authenticate x-amz-meta-a x-openstack-request-id",
        ),
        (
            HeaderCase::Swift,
            "Etag Content-Md5 Www-Authenticate X-Amz-Meta-A X-Openstack-Request-Id",
        ),
        (
            HeaderCase::OpenStack,
            "ETag Content-MD5 WWW-Authenticate X-Amz-Meta-A x-openstack-request-id",
        ),
    ] {
        let options = ServerOptions {
            header_case,
            ..ServerOptions::default()
        };
        let response = raw_response(options, NAMES).await;
        let found: Vec<&str> = response
            .lines()
            .filter_map(|line| Some(line.split_once(": ")?.0))
            .collect();
        assert_eq!(found.join(" "), format!("{wanted} Connection Content-Length Date"));
    }
}

#[tokio::test]
async fn sec_1_only_a_trusted_proxy_names_the_client() {
    for (trusted, client) in [
        (None, "127.0.0.1"),
        (Some("10.0.0.0/8"), "127.0.0.1"),
        (Some("127.0.0.1"), "192.0.2.7"),
    ] {
        let mut options = ServerOptions::default();
        let network = trusted.map(|text| text.to_owned().try_into().expect("a network"));
        options.proxies.trusted_proxies = network.into_iter().collect();
        assert_eq!(
            raw_response(options, &[]).await.lines().last(),
            Some(client),
            "{trusted:?}"
        );
    }
}

#[tokio::test]
async fn a_connection_switches_protocols_only_when_the_service_accepts() {
    let service = service_fn(|request: Request<RequestBody>| async move {
        let Some(upgrade) = crate::Upgrade::requested(&request.into_parts().0, "echo") else {
            return Ok(Response::new(Full::from("plain")));
        };
        let response = upgrade.response();
        tokio::spawn(async move {
            let mut socket = upgrade.socket().await.expect("it switches");
            let byte = socket.read_u8().await.expect("a byte");
            socket.write_u8(byte).await.expect("sent");
        });
        Ok(response)
    });
    let (address, _stop) = start_with(service, None, ServerOptions::default()).await;
    let head = |protocol| format!("GET / HTTP/1.1\r\nhost: h\r\nconnection: upgrade\r\nupgrade: {protocol}\r\n\r\n");
    let echoed = ask(address, &(head("Echo") + "!")).await;
    assert!(echoed.starts_with("HTTP/1.1 101") && echoed.ends_with("\r\n\r\n!"));
    let declined = ask(address, &(head("h2c") + HEAD)).await;
    assert_eq!(declined.matches("plain").count(), 2, "{declined}");
}

fn gated() -> (watch::Sender<crate::GateState>, ServerOptions) {
    let (sender, state) = watch::channel(crate::GateState::Open);
    let gate = Gate {
        state,
        open_paths: &[],
        passes_in_outage: |_| false,
        refusal: |sentence| ("text/plain", sentence.to_owned()),
    };
    let options = ServerOptions {
        gate: Some(gate),
        ..ServerOptions::default()
    };
    (sender, options)
}

/// With this header, a client on loopback does not count as local.
fn from_afar(method: &str) -> String {
    format!("{method} /x HTTP/1.1\r\nhost: h\r\nx-forwarded-for: 192.0.2.8\r\nconnection: close\r\n\r\n")
}

#[tokio::test]
async fn sec_1_a_request_in_progress_gets_the_refusal_when_the_gate_closes() {
    let ((gate, options), service) = (gated(), Waiting::default());
    let (address, _stop) = start_with(service.clone(), None, options).await;
    let close = async {
        service.asked.notified().await;
        gate.send_replace(crate::GateState::Only([].into()));
        service.go_on.notify_one();
    };
    let request = from_afar("PUT");
    let (response, ()) = tokio::join!(ask(address, &request), close);
    assert!(
        response.starts_with("HTTP/1.1 503") && response.contains(crate::NOT_ADMITTED),
        "{response}"
    );
}

#[tokio::test]
async fn sec_1_a_closing_gate_ends_a_response_that_has_begun() {
    for (method, closes) in [("POST", true), ("GET", true), ("GET", false)] {
        let ((gate, options), go_on) = (gated(), Arc::new(Notify::new()));
        let told = Arc::clone(&go_on);
        let service = service_fn(move |_| {
            let told = Arc::clone(&told);
            let last = futures::stream::once(async move {
                told.notified().await;
                Ok::<_, Infallible>(http_body::Frame::data(Bytes::from("done")))
            });
            std::future::ready(Ok::<_, Infallible>(Response::new(http_body_util::StreamBody::new(
                last,
            ))))
        });
        let server = Server::bind_with(([127, 0, 0, 1], 0).into(), None, options)
            .await
            .unwrap();
        let mut stream = TcpStream::connect(server.local_addr()).await.unwrap();
        tokio::spawn(server.run(service, std::future::pending()));
        stream.write_all(from_afar(method).as_bytes()).await.unwrap();
        assert_eq!(stream.read_u8().await.unwrap(), b'H');
        if closes {
            gate.send_replace(crate::GateState::Only([].into()));
        }
        go_on.notify_one();
        let mut rest = String::new();
        stream.read_to_string(&mut rest).await.unwrap();
        assert_eq!(rest.contains("done"), !closes, "{method}: {rest}");
    }
}
