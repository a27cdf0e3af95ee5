use std::sync::Mutex;

use async_trait::async_trait;
use futures::TryStreamExt;
use rcgen::{CertifiedKey, generate_simple_self_signed};
use rustls::ServerConfig;
use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};
use tokio_rustls::TlsAcceptor;

use super::*;
use crate::ImageSettings;

/// A server with a certificate for `images.example`, at the other end of every connection.
#[derive(Debug)]
struct Secured {
    certificate: Arc<ServerConfig>,
    connected: Mutex<Vec<SocketAddr>>,
}

#[async_trait]
impl Network for Secured {
    async fn resolve(&self, _name: &str) -> io::Result<Vec<IpAddr>> {
        Ok(["10.0.0.1", "203.0.113.5"]
            .map(|address| address.parse().expect("an address"))
            .into())
    }

    async fn connect(&self, to: SocketAddr) -> io::Result<Box<dyn Socket>> {
        self.connected.lock().expect("whole").push(to);
        let (ours, theirs) = duplex(1 << 16);
        let acceptor = TlsAcceptor::from(self.certificate.clone());
        tokio::spawn(async move {
            let mut stream = acceptor.accept(theirs).await?;
            let mut head = [0; 1024];
            let length = stream.read(&mut head).await?;
            assert!(
                head[..length].starts_with(b"GET /disk?a=b HTTP/1.1\r\nhost: "),
                "{head:?}"
            );
            stream
                .write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 5\r\n\r\nhello")
                .await?;
            stream.shutdown().await
        });
        Ok(Box::new(ours))
    }
}

#[tokio::test]
async fn certificates_are_checked_for_the_name_in_the_url() {
    let CertifiedKey { cert, signing_key } = generate_simple_self_signed(["images.example".to_owned()]).expect("a key");
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let server = ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let key = rustls::pki_types::PrivateKeyDer::try_from(signing_key.serialize_der()).expect("a key");
    let server = server.expect("versions").with_no_client_auth();
    let server = server
        .with_single_cert(vec![cert.der().clone()], key)
        .expect("a certificate");
    let network = Arc::new(Secured {
        certificate: Arc::new(server),
        connected: Mutex::default(),
    });
    let web = Web {
        trust: Trust::from_pem(cert.pem().as_bytes()).ok(),
        ..Web::new(network.clone(), Destinations::default())
    };

    let open = |url: &str| web.open(url.parse().expect("a URL"));
    let source = open("https://images.example/disk?a=b#c").await.expect("it is there");
    let bytes: Vec<Bytes> = source.body.try_collect().await.expect("whole");
    assert_eq!((source.size, bytes.concat()), (Some(5), b"hello".to_vec()));
    let other = open("https://other.example/disk?a=b").await;
    assert!(matches!(other, Err(Unfetched::Unreachable(..))));
    // The private address of the name was passed over each time.
    let connected = network.connected.lock().expect("whole").clone();
    assert_eq!(connected, vec!["203.0.113.5:443".parse().expect("an address"); 2]);
}

/// Proxy and web server at the other end of every connection. It notes the connections and the heads of requests.
#[derive(Debug, Default)]
struct Recording(Arc<Mutex<Vec<String>>>);

#[async_trait]
impl Network for Recording {
    async fn resolve(&self, name: &str) -> io::Result<Vec<IpAddr>> {
        let addresses = match name {
            "proxy.example" => vec!["10.0.0.9"],
            "images.example" => vec!["203.0.113.5"],
            "mirror.example" => vec!["10.1.0.1"],
            "inside.example" => vec!["10.0.0.1"],
            "both.example" => vec!["203.0.113.5", "10.0.0.1"],
            "dead.example" => [vec!["2001:db8::1"; 8], vec!["203.0.113.66", "203.0.113.5"]].concat(),
            _ => return std::future::pending().await,
        };
        Ok(addresses
            .iter()
            .map(|address| address.parse().expect("an address"))
            .collect())
    }

    async fn connect(&self, to: SocketAddr) -> io::Result<Box<dyn Socket>> {
        self.0.lock().expect("whole").push(to.to_string());
        if to.is_ipv6() {
            return std::future::pending().await;
        }
        let (ours, mut theirs) = duplex(1 << 16);
        let (noted, is_silent) = (self.0.clone(), to.to_string() == "203.0.113.66:80");
        tokio::spawn(async move {
            let mut head = [0; 1024];
            while let length @ 1.. = theirs.read(&mut head).await? {
                let head = String::from_utf8_lossy(&head[..length]).into_owned();
                let (line, _) = head.split_once(" HTTP/1.1").expect("a request");
                let user = if head.contains("proxy-authorization: Basic bWU6cEBzcw==") {
                    " as me"
                } else {
                    ""
                };
                noted.lock().expect("whole").push(format!("{line}{user}"));
                let response = match line.strip_prefix("CONNECT ") {
                    _ if is_silent => continue,
                    Some(to) if to.ends_with(":443") => "403 Forbidden\r\ncontent-length: 0",
                    Some(_) => "200 Connection established",
                    None if line.ends_with("/inward") => {
                        "302 Found\r\nlocation: http://inside.example/\r\ncontent-length: 0"
                    }
                    None => "200 OK\r\ncontent-length: 0",
                };
                theirs
                    .write_all(format!("HTTP/1.1 {response}\r\n\r\n").as_bytes())
                    .await?;
            }
            io::Result::Ok(())
        });
        Ok(Box::new(ours))
    }
}

/// What the network saw of a download, and why it failed.
async fn download(settings: &ImageSettings, url: &str) -> String {
    let network = Arc::new(Recording::default());
    let web = Web::new(network.clone(), Destinations::new(settings).expect("good settings"));
    let opened = timeout(Duration::from_secs(10), web.open(url.parse().expect("a URL"))).await;
    let mut seen = network.0.lock().expect("whole").clone();
    seen.extend(opened.expect("it ends in time").err().map(|why| why.to_string()));
    seen.join("; ")
}

fn behind_proxy(import_proxy_resolves: bool) -> ImageSettings {
    ImageSettings {
        import_networks: vec!["10.1.0.0/16".into()],
        import_proxy: Some("http://me:p%40ss@proxy.example:3128".into()),
        import_proxy_resolves,
        ..ImageSettings::default()
    }
}

#[tokio::test(start_paused = true)]
async fn silent_addresses_do_not_keep_the_others_from_being_tried() {
    let seen = download(&ImageSettings::default(), "http://dead.example/a").await;
    assert!(
        seen.ends_with("203.0.113.66:80; GET /a; [2001:db8::1]:80; 203.0.113.5:80; GET /a"),
        "{seen}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_proxy_is_asked_for_the_address_that_was_checked() {
    for url in ["http://images.example/a?b", "http://both.example/a?b"] {
        let seen = download(&behind_proxy(false), url).await;
        assert_eq!(seen, "10.0.0.9:3128; CONNECT 203.0.113.5:80 as me; GET /a?b");
    }
    let refused = download(&behind_proxy(false), "https://images.example/a").await;
    assert!(
        refused.ends_with("the proxy responded to CONNECT 203.0.113.5:443 with 403 Forbidden"),
        "{refused}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_proxy_that_resolves_is_given_names() {
    for (url, wanted) in [
        (
            "http://far.example/a?b#c",
            "10.0.0.9:3128; GET http://far.example/a?b as me",
        ),
        ("https://far.example/a", "10.0.0.9:3128; CONNECT far.example:443 as me;"),
        ("http://both.example/a", "both.example: its address is private"),
    ] {
        let seen = download(&behind_proxy(true), url).await;
        assert!(seen.starts_with(wanted), "{url}: {seen}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_proxy_opens_no_destination_and_is_not_used_for_listed_networks() {
    for settings in [behind_proxy(false), behind_proxy(true)] {
        for (url, wanted) in [
            ("http://mirror.example/a", "10.1.0.1:80; GET /a"),
            (
                "http://inside.example/a",
                "inside.example: its address is private, which is not allowed for imports",
            ),
            (
                "http://10.0.0.9/a",
                "10.0.0.9: its address is private, which is not allowed for imports",
            ),
            (
                "http://far.example:22/a",
                "far.example: port 22 is not allowed for imports",
            ),
        ] {
            assert_eq!(download(&settings, url).await, wanted);
        }
        let redirected = download(&settings, "http://images.example/inward").await;
        assert!(
            redirected.ends_with("is private, which is not allowed for imports"),
            "{redirected}"
        );
    }
}

#[test]
fn a_wrong_proxy_is_named_without_its_password() {
    for text in [
        "proxy:3128",
        "socks5://me:secret@proxy",
        "http://me:secret@proxy/path",
        "",
    ] {
        let settings = ImageSettings {
            import_proxy: Some(text.into()),
            ..ImageSettings::default()
        };
        let why = Destinations::new(&settings).expect_err(text);
        assert!(why.starts_with("import_proxy: ") && !why.contains("secret"), "{why}");
    }
}
