use http::{HeaderName, HeaderValue};

use super::*;

fn read(forwarding_headers: ForwardingHeaders, lines: &[(&'static str, &[u8])]) -> Forwarded {
    let network = |text: &str| Network::try_from(text.to_owned()).expect("a network");
    let options = TrustedProxies {
        trusted_proxies: vec![network("10.0.0.0/24"), network("fd00::1")],
        forwarding_headers,
    };
    let line = |(name, value): &(&'static str, &[u8])| {
        (
            HeaderName::from_static(name),
            HeaderValue::from_bytes(value).expect("a value"),
        )
    };
    options.read(&lines.iter().map(line).collect(), Some(&[[10, 0, 0, 77].into()].into()))
}

#[tokio::test(start_paused = true)]
async fn sec_1_no_hop_before_a_trusted_address_is_believed_until_the_vm_hosts_are_known() {
    let proxies = TrustedProxies {
        trusted_proxies: vec![Network::try_from("10.0.0.0/24".to_owned()).unwrap()],
        ..TrustedProxies::default()
    };
    let host = IpAddr::from([10, 0, 0, 77]);
    for (list, learned, wanted, times_out) in [
        ("127.0.0.1, 10.0.0.77", Some([host].into()), "10.0.0.77", false),
        ("192.0.2.7, 10.0.0.9", Some([host].into()), "192.0.2.7", false),
        ("192.0.2.7, 10.0.0.9", Some([[0; 4].into()].into()), "10.0.0.9", false),
        ("127.0.0.1, 10.0.0.77", None, "10.0.0.77", true),
        ("198.51.100.1, 192.0.2.7", None, "192.0.2.7", false),
    ] {
        let headers = HeaderMap::from_iter([(
            HeaderName::from_static("x-forwarded-for"),
            HeaderValue::from_static(list),
        )]);
        let ((sender, vm_hosts), begun) = (watch::channel(None), tokio::time::Instant::now());
        let (forwarded, _) =
            tokio::join!(biased; proxies.read_when_known(&headers, &vm_hosts), async { sender.send(learned) });
        assert_eq!(client(&forwarded), wanted, "{list}");
        assert_eq!(begun.elapsed() >= UNKNOWN_MAX, times_out, "{list}");
    }
}

fn client(forwarded: &Forwarded) -> String {
    forwarded.client.map(|address| address.to_string()).unwrap_or_default()
}

#[test]
fn sec_1_the_client_is_the_last_address_that_is_no_proxy() {
    let cases: [(&[&[u8]], &str); 12] = [
        (&[b"192.0.2.7"], "192.0.2.7"),
        (&[b"198.51.100.1, 192.0.2.7"], "192.0.2.7"),
        (&[b"198.51.100.1", b"192.0.2.7, fd00::1", b"10.0.0.9"], "192.0.2.7"),
        (&[b"10.0.0.8, 192.0.2.7"], "192.0.2.7"),
        (&[b"\xff\", 192.0.2.7:4711"], "192.0.2.7"),
        (&[b"[2001:db8::7]:80"], "2001:db8::7"),
        (&[b"192.0.2.7, ::ffff:10.0.0.9"], "192.0.2.7"),
        (&[b"10.0.0.8, 10.0.0.9"], "10.0.0.8"),
        (&[b"198.51.100.1, unknown, 10.0.0.9"], "10.0.0.9"),
        // A VM host.
        (&[b"192.0.2.7, 10.0.0.77, 10.0.0.9"], "10.0.0.77"),
        (&[b"198.51.100.1,"], ""),
        (&[], ""),
    ];
    for (values, wanted) in cases {
        let mut lines: Vec<_> = values.iter().map(|value| ("x-forwarded-for", *value)).collect();
        lines.push(("forwarded", b"for=198.51.100.2"));
        assert_eq!(
            client(&read(ForwardingHeaders::XForwarded, &lines)),
            wanted,
            "{values:?}"
        );
    }
}

#[test]
fn sec_1_forwarded_is_read_the_same_way_and_only_if_chosen() {
    for (value, wanted) in [
        ("for=198.51.100.1, For=192.0.2.7;by=10.0.0.9, for=10.0.0.9", "192.0.2.7"),
        ("for=\"[2001:db8::7]\"", "2001:db8::7"),
        ("for=198.51.100.1;x=\", for=192.0.2.7", "192.0.2.7"),
        ("for=192.0.2.7;host=\"a,for=198.51.100.1;x=\"", "192.0.2.7"),
        ("for=192.0.2.7;host=\"a;for=198.51.100.1;x=\\\"\"", ""),
        ("for=198.51.100.1, for=_hidden", ""),
    ] {
        let lines = [("forwarded", value.as_bytes()), ("x-forwarded-for", b"198.51.100.2")];
        assert_eq!(client(&read(ForwardingHeaders::Forwarded, &lines)), wanted, "{value}");
    }
}

#[test]
fn scheme_and_host_are_taken_if_they_can_stand_in_a_url() {
    let url = |kind, lines: &[(&'static str, &[u8])]| {
        let forwarded = read(kind, lines);
        (forwarded.scheme, forwarded.host)
    };
    let wanted = (Some("https"), Some("halo.test:5000".to_owned()));
    let named =
        |scheme: &'static [u8], host: &'static [u8]| [("x-forwarded-proto", scheme), ("x-forwarded-host", host)];
    assert_eq!(
        url(
            ForwardingHeaders::XForwarded,
            &named(b"HTTPS, http", b"halo.test:5000, b")
        ),
        wanted
    );
    assert_eq!(url(ForwardingHeaders::XForwarded, &named(b"ftp", b"a/b")), (None, None));
    let chain = b"host=forged, for=192.0.2.7;proto=https;host=\"halo.test:5000\", for=10.0.0.9;proto=http;host=inner";
    assert_eq!(url(ForwardingHeaders::Forwarded, &[("forwarded", chain)]), wanted);
}

#[test]
fn a_network_that_is_none_or_everybody_is_refused() {
    for text in [
        "",
        "proxy.example.org",
        "10.0.0.0/33",
        "10.0.0.1:80",
        "0.0.0.0/0",
        "::/0",
    ] {
        assert!(Network::try_from(text.to_owned()).is_err(), "{text}");
    }
}
