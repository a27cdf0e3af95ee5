//! Tests of joining a cluster whose certificates identify storage nodes as described in docs/configuration.md.

use std::net::SocketAddr;
use std::path::Path;

use halo_admin::join::JoinTokens;
use ids::NodeId;
use node::NodeConfig;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use tokio::net::TcpListener;
use wire::{Secret, Tls};

use super::joining::{Admission, join, put_away};
use super::*;

const SECRET: &str = "the secret of a test's own cluster";
const CLUSTER: &str = "000102030405060708090a0b0c0d0e0f";
const FOUNDER: NodeId = NodeId(1);
const NEWCOMER: NodeId = NodeId(9);

/// Writes the certificate of a node, which names it and nobody else, and its key.
fn certify(ca: &CertifiedIssuer<'static, KeyPair>, node: NodeId, folder: &Path) -> (String, String) {
    let params = CertificateParams::new(vec![format!("node-{node}.halo.internal")]).expect("a name");
    let key = KeyPair::generate().expect("a key");
    let certificate = params.signed_by(&key, ca).expect("signed").pem();
    let key = key.serialize_pem();
    std::fs::write(folder.join("certificate.pem"), &certificate).expect("written");
    std::fs::write(folder.join("key.pem"), &key).expect("written");
    (certificate, key)
}

/// An address that nobody else has, where every caller is turned away.
async fn nobody() -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("port 0 is free");
    let address = listener.local_addr().expect("bound");
    tokio::spawn(async move { while listener.accept().await.is_ok() {} });
    address
}

/// The configuration of the node that joins, beside its files.
async fn configuration(folder: &Path, founder: &StorageNode) -> Config {
    let address = founder.address();
    let [wire, blobs, admin] = [nobody().await, nobody().await, nobody().await];
    let text = format!(
        r#"
version = 1
roles = ["storage"]
[cluster]
id = "{CLUSTER}"
secret_file = "secret"
at_rest_key_file = "at-rest"
ring_file = "ring"
key_shards = 1
first_nodes = [{FOUNDER}]
nodes = [
  {{ id = {FOUNDER}, wire = "{}", blobs = "{}" }},
  {{ id = {NEWCOMER}, wire = "{wire}", blobs = "{blobs}" }},
]
tls = {{ ca_file = "ca.pem", certificate_file = "certificate.pem", key_file = "key.pem" }}
[storage]
node = {NEWCOMER}
metadata_dir = "metadata"
devices = [{{ id = 0, path = "device-0" }}]
listen_wire = "127.0.0.1:0"
listen_blobs = "127.0.0.1:0"
[admin]
listen = "{admin}"
token_file = "token"
"#,
        address.wire, address.blobs
    );
    std::fs::write(folder.join("node.toml"), text).expect("written");
    std::fs::write(folder.join("secret"), SECRET).expect("written");
    load(&folder.join("node.toml"), std::iter::empty())
        .expect("good")
        .config
}

fn new_ca(folder: &Path) -> CertifiedIssuer<'static, KeyPair> {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let ca = CertifiedIssuer::self_signed(params, KeyPair::generate().expect("a key")).expect("signed");
    std::fs::write(folder.join("ca.pem"), ca.pem()).expect("written");
    ca
}

/// The one node of a cluster.
async fn founder(folder: &Path, ca: &CertifiedIssuer<'static, KeyPair>, parts: &ClockAndRng) -> StorageNode {
    let secret = Secret::new(SECRET.as_bytes()).expect("long enough");
    let cluster = CLUSTER.parse().expect("an id");
    let mut founding = NodeConfig::new(cluster, FOUNDER, folder.join("founder"), secret);
    founding.founders = Some(BTreeSet::from([FOUNDER]));
    founding.shards.key_shards = 1;
    let (certificate, key) = certify(ca, FOUNDER, folder);
    let tls = Tls::from_pem(ca.pem().as_bytes(), certificate.as_bytes(), key.as_bytes());
    founding.tls = Some(Arc::new(tls.expect("good")));
    let started = StorageNode::start(founding, parts.clock.clone(), parts.rng.clone()).await;
    started.expect("started")
}

/// The node that joins, as `halo server` starts it: its settings, and what becomes of its token.
async fn joining(
    folder: &Path,
    config: &Config,
    words: &[&str],
    parts: &ClockAndRng,
) -> anyhow::Result<(NodeConfig, Admission)> {
    let file = folder.join("node.toml");
    let args = ServerArgs {
        config: file.clone(),
        check_config: false,
        join: words.first().map(|token| (*token).to_owned()),
        join_file: None,
    };
    let cluster = CLUSTER.parse().expect("an id");
    let learned = LearnedAddresses::beside(&file, cluster)?;
    let (section, book) = (config.storage.as_ref().expect("a node"), learned.book(&config.cluster));
    let tls = Certificates::read(config, parts.clock.clone())?.cluster();
    let mut settings = parts::node_config(config, section, cluster, tls, book)?;
    settings.note = Some(files::note_beside(&file)?);
    let others = learned.book(&config.cluster);
    others.forget(NEWCOMER);
    let admission = join(
        TokenSource::of(&args),
        &config.cluster,
        &settings,
        settings.has_run().await,
        others,
        parts,
    )
    .await?;
    settings.welcome |= admission.is_new;
    Ok((settings, admission))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_joins_with_its_own_certificate_and_a_file_that_is_gone_then() {
    let dir = tempfile::tempdir().expect("a temporary folder");
    let folder = dir.path();
    let parts = ClockAndRng {
        clock: Arc::new(SystemClock),
        rng: Arc::new(SystemRng),
    };
    let ca = new_ca(folder);
    let founder = founder(folder, &ca, &parts).await;
    let tokens = JoinTokens {
        metadata: founder.client().planes().metadata,
        clock: parts.clock.clone(),
        rng: parts.rng.clone(),
    };
    let token = tokens.issue(Duration::from_secs(600)).await.expect("a token");
    certify(&ca, NEWCOMER, folder);
    let config = configuration(folder, &founder).await;
    let file = folder.join("join-token");

    std::fs::write(&file, "0123\n").expect("written");
    let refused = joining(folder, &config, &[], &parts).await.expect_err("a wrong token");
    assert!(
        refused.to_string().contains("does not belong to this cluster"),
        "{refused}"
    );
    assert!(file.exists(), "a start that fails leaves it");

    // It has run, and the cluster does not know it: so it is after a restore of older metadata.
    let note = folder.join("node.member");
    let noted = format!(r#"{{"version":1,"cluster":"{CLUSTER}","node":{NEWCOMER}}}"#);
    std::fs::write(&note, noted).expect("written");
    let (settings, _) = joining(folder, &config, &[], &parts).await.expect("it starts");
    assert!(!settings.welcome, "a bad token admits nobody");
    std::fs::remove_file(&note).expect("removed");

    std::fs::write(&file, format!("\u{feff}{}\r\n", token.reveal())).expect("written");
    let (settings, admission) = joining(folder, &config, &[], &parts).await.expect("good");
    let wanted = Admission {
        is_new: true,
        file: Some(file.clone()),
    };
    assert_eq!(admission, wanted);
    let node = StorageNode::start(settings, parts.clock.clone(), parts.rng.clone()).await;
    let node = node.expect("started");
    put_away(file.clone(), NEWCOMER, node.client().clone(), parts.clone()).await;
    assert!(!file.exists() && tokens.has_member(NEWCOMER).await.expect("an answer"));
    node.stop().await;

    std::fs::write(&file, token.reveal()).expect("written");
    let (_, again) = joining(folder, &config, &[], &parts).await.expect("it is a member");
    assert!(!again.is_new && again.file.is_some());
    let refused = joining(folder, &config, &[token.reveal()], &parts).await;
    assert!(
        refused
            .expect_err("a member needs none")
            .to_string()
            .contains("is a member")
    );
    let elsewhere = folder.join("elsewhere");
    std::fs::create_dir(&elsewhere).expect("made");
    for name in [
        "node.toml",
        "secret",
        "ca.pem",
        "certificate.pem",
        "key.pem",
        "join-token",
    ] {
        std::fs::copy(folder.join(name), elsewhere.join(name)).expect("copied");
    }
    let copied = load(&elsewhere.join("node.toml"), std::iter::empty())
        .expect("good")
        .config;
    let refused = joining(&elsewhere, &copied, &[], &parts)
        .await
        .expect_err("its id is taken");
    assert!(refused.to_string().contains("is a member"), "{refused}");

    founder.stop().await;
    let (member, refused) = tokio::join!(
        joining(folder, &config, &[], &parts),
        joining(&elsewhere, &copied, &[], &parts),
    );
    assert!(!member.expect("a member starts without an answer").1.is_new);
    let said = refused.expect_err("nobody answers").to_string();
    assert!(
        said.starts_with("this node cannot join: node 1 at ") && !said.contains("node 9"),
        "{said}"
    );
}
