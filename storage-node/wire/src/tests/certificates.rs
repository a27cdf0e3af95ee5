//! Tests of the messages that operators get when a certificate prevents a connection.

use super::*;

/// Credentials with a certificate for the same role, changed.
fn certified(ca: &Ca, role: Role, change: impl FnOnce(&mut rcgen::CertificateParams)) -> Credentials {
    let mut params = rcgen::CertificateParams::new(vec![role.certificate_name()]).unwrap();
    change(&mut params);
    let key = rcgen::KeyPair::generate().unwrap();
    let certificate = params.signed_by(&key, &ca.0).unwrap().pem();
    let tls = Tls::from_pem(
        ca.0.pem().as_bytes(),
        certificate.as_bytes(),
        key.serialize_pem().as_bytes(),
    );
    Credentials {
        tls: Some(Arc::new(tls.unwrap())),
        ..credentials(SECRET, role)
    }
}

fn ended(params: &mut rcgen::CertificateParams) {
    params.not_after = rcgen::date_time_ymd(2001, 1, 1);
}

fn future(params: &mut rcgen::CertificateParams) {
    params.not_before = rcgen::date_time_ymd(4000, 1, 1);
}

/// What a proxy with `me` is told of a node with `node`, and where.
async fn told(me: Credentials, node: Credentials) -> String {
    let server = server(node, Arc::default()).await;
    let error = echo(&caller(me, server.address()), CallKind::Propose, "x").await;
    let (said, begins) = (
        error.unwrap_err().at(&[]),
        format!("node {NODE} at {}: ", server.address()),
    );
    said.strip_prefix(&begins)
        .unwrap_or_else(|| panic!("{said}"))
        .to_owned()
}

#[tokio::test]
async fn a_certificate_that_keeps_processes_apart_is_named_with_what_to_do() {
    let (ours, theirs) = (Ca::new(), Ca::new());
    let (node, proxy) = (Role::Storage(NODE), Role::Proxy);
    let good = |role| certified(&ours, role, |_| {});
    for (me, service, words) in [
        (
            good(proxy),
            certified(&ours, node, ended),
            "its certificate has expired",
        ),
        (
            good(proxy),
            certified(&ours, node, future),
            "its certificate is not valid yet",
        ),
        (
            good(proxy),
            certified(&theirs, node, |_| {}),
            "not signed by this process's CA",
        ),
        (
            good(proxy),
            ours.credentials(node, Role::Storage(NodeId(5)), &ours),
            "does not name node-3.halo.internal",
        ),
        (
            certified(&ours, proxy, ended),
            good(node),
            "this process's certificate has expired",
        ),
        (
            theirs.credentials(proxy, proxy, &ours),
            good(node),
            "this process's certificate is not signed by its CA",
        ),
        (
            ours.credentials(proxy, node, &ours),
            good(node),
            "`proxy.halo.internal`",
        ),
    ] {
        let said = told(me, service).await;
        assert!(said.contains(words), "{said}");
    }
}

#[tokio::test]
async fn whoever_does_not_answer_is_named_with_all_addresses() {
    let closed = || async {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        listener.local_addr().unwrap().to_string()
    };
    let (configured, recorded) = (closed().await, closed().await);
    let caller = caller(credentials(SECRET, Role::Proxy), &configured);
    let address = NodeAddress {
        wire: recorded.clone(),
        blobs: String::new(),
    };
    caller.book().record(NODE, address);
    let said = echo(&caller, CallKind::Propose, "x").await.unwrap_err().at(&[]);
    assert!(
        said.starts_with(&format!("node 3 at {configured} is unreachable: ")),
        "{said}"
    );
    assert!(said.contains(&format!("; {recorded} is unreachable: ")), "{said}");
}
