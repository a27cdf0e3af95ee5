//! Joining a cluster, and finding its compute processes.

use compute_protocol::join::Token;
use datapath::Uplink;
use halo_agent::config::Config;
use halo_agent::join::{Options, join};

use super::*;

impl Site {
    fn invite(&self, secret: &str) -> (Token, Options) {
        self.service.rows().invitations.insert(secret.into(), None);
        let token = Token {
            cluster: "c1".into(),
            host: HOST.into(),
            compute: self.processes.clone(),
            ca: None,
            secret: secret.into(),
        };
        (
            token,
            Options {
                config: self.place.path().join("etc/agent.toml"),
                ..Options::default()
            },
        )
    }

    fn joined_with(&self, secret: &str) -> Config {
        let config = Config::load(&self.place.path().join("etc/agent.toml")).expect("it is valid");
        let hash = hex::encode(Sha256::digest(config.key().expect("a key")));
        assert_eq!(self.service.rows().invitations[secret], Some(hash));
        config
    }
}

fn run(token: &Token, options: &Options) -> Result<(), String> {
    tokio::task::block_in_place(|| join(token, options, &clock::SystemRng)).map_err(|error| format!("{error:#}"))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_join_can_be_repeated_and_only_a_valid_token_replaces_the_key() {
    let site = Site::new().await;
    let (mut token, mut options) = site.invite("first");
    token.ca = Some(rcgen::generate_simple_self_signed([]).unwrap().cert.pem());
    options.bridge.push(("physnet1".into(), "br-ex".into()));
    options.tunnel_address = Some([192, 0, 2, 7].into());
    site.service.rows().loses_response = true;
    assert!(run(&token, &options).unwrap_err().contains("repeat this command"));
    assert!(!options.config.exists());
    for _ in 0..2 {
        run(&token, &options).unwrap();
        assert_eq!(site.files("etc").len(), 3);
    }
    token.secret = "wrong".into();
    assert!(run(&token, &options).unwrap_err().contains("expired"));
    let first = site.joined_with("first");
    assert_eq!(first.authority().unwrap(), token.ca);
    assert_eq!(first.key_file.metadata().unwrap().permissions().mode() & 0o777, 0o600);

    let (old_key, (mut token, plain)) = (first.key().unwrap(), site.invite("second"));
    run(&token, &plain).unwrap();
    let second = site.joined_with("second");
    assert_ne!(second.key().unwrap(), old_key);
    assert_eq!(second.physical_networks["physnet1"], Uplink::Bridge("br-ex".into()));
    assert_eq!(second.tunnel_address, options.tunnel_address);
    token.cluster = "c2".into();
    assert!(run(&token, &plain).unwrap_err().contains("is for cluster"));
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_options_do_not_use_up_the_token() {
    let site = Site::new().await;
    let (token, good) = site.invite("secret");
    let mapping = |physical: &str, link: &str| vec![(physical.to_owned(), link.to_owned())];
    for (options, word) in [
        (
            Options {
                tunnel_address: Some([127, 0, 0, 1].into()),
                ..good.clone()
            },
            "tunnel_address",
        ),
        (
            Options {
                bridge: mapping("p", "a b"),
                ..good.clone()
            },
            "interface name",
        ),
        (
            Options {
                bridge: mapping("", "a"),
                ..good.clone()
            },
            "physical_networks",
        ),
        (
            Options {
                bridge: mapping("p", "a"),
                interface: mapping("p", "b"),
                ..good.clone()
            },
            "twice",
        ),
    ] {
        assert!(run(&token, &options).unwrap_err().contains(word), "{word}");
    }
    assert_eq!(site.service.rows().invitations["secret"], None);
    assert!(site.files("").is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_learned_process_serves_when_the_configured_one_is_gone() {
    let mut site = Site::new().await;
    let (url, configured) = site.service.serve().await;
    site.service.rows().processes = vec![url.clone(), site.service.url.clone()];
    site.processes = vec![url];
    let agent = site.agent();
    let id = site.running().await.id;
    configured.notify_one();
    site.service.edit(id, |row| row.wanted = Wanted::Deleted);
    site.service.until_told(id, &Event::Deleted).await;
    drop(agent);
    let _agent = site.agent();
    site.running().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_running_host_cannot_join_as_a_second_one() {
    let site = Site::new().await;
    let ((token, mut options), folder) = (site.invite("first"), site.place.path());
    options.config = folder.join("second.toml");
    std::fs::write(&options.config, format!("runtime = {folder:?}")).unwrap();
    let _agent = halo_agent::pid_lock::PidLock::take(&folder.join("agent.lock"), std::process::id()).unwrap();
    assert!(run(&token, &options).unwrap_err().contains("already a host"));
    assert_eq!(site.service.rows().invitations["first"], None);
}
