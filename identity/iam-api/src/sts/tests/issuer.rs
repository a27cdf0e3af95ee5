//! An OpenID Connect issuer on loopback.

use std::sync::Arc;

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;

use crate::{IssuerOptions, Sts};

pub(super) struct Issuer {
    pub(super) url: String,
    key: EcdsaKeyPair,
    pub(super) served: Arc<Mutex<Served>>,
}

#[derive(Default)]
pub(super) struct Served {
    pub(super) discovery: String,
    pub(super) keys: String,
    pub(super) requests: usize,
}

pub(super) fn ok(document: &Value) -> String {
    format!("HTTP/1.1 200 OK\r\n\r\n{document}")
}

fn new_key() -> EcdsaKeyPair {
    EcdsaKeyPair::generate(&ECDSA_P256_SHA256_FIXED_SIGNING).unwrap()
}

impl Issuer {
    pub(super) async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/realm", listener.local_addr().unwrap());
        let served = Arc::<Mutex<Served>>::default();
        served.lock().discovery = ok(&json!({"issuer": url, "jwks_uri": format!("{url}/keys")}));
        tokio::spawn(serve(listener, served.clone()));
        let mut issuer = Self {
            url,
            key: new_key(),
            served,
        };
        issuer.rotate();
        issuer
    }

    pub(super) fn rotate(&mut self) {
        self.key = new_key();
        let (x, y) = self.key.public_key().as_ref()[1..].split_at(32);
        let key = json!({"kty": "EC", "crv": "P-256", "kid": "1", "x": BASE64.encode(x), "y": BASE64.encode(y)});
        self.served.lock().keys = ok(&json!({"keys": [{"kty": "RSA", "alg": "RSA-OAEP", "use": "enc"}, key]}));
    }

    pub(super) fn sts(&self, jwks_url: Option<String>) -> Sts {
        Sts::new(&[IssuerOptions {
            url: self.url.clone(),
            jwks_url,
            ..IssuerOptions::default()
        }])
        .unwrap()
    }

    pub(super) fn token(&self, changes: Value) -> String {
        self.token_with(json!({"alg": "ES256", "kid": "1"}), changes)
    }

    pub(super) fn token_with(&self, header: Value, changes: Value) -> String {
        let mut claims = json!({"iss": self.url, "sub": "pod", "aud": "halo", "exp": 4_000_000_000_u64});
        claims
            .as_object_mut()
            .unwrap()
            .extend(changes.as_object().unwrap().clone());
        let signed = [header, claims].map(|part| BASE64.encode(part.to_string())).join(".");
        let signature = self.key.sign(&SystemRandom::new(), signed.as_bytes()).unwrap();
        format!("{signed}.{}\n", BASE64.encode(signature))
    }
}

async fn serve(listener: TcpListener, served: Arc<Mutex<Served>>) {
    while let Ok((socket, _)) = listener.accept().await {
        let (mut socket, mut head) = (BufReader::new(socket), String::new());
        while socket.read_line(&mut head).await.is_ok_and(|bytes| bytes > 2) {}
        served.lock().requests += 1;
        let response = match head.split(' ').nth(1) {
            Some("/realm/.well-known/openid-configuration") => served.lock().discovery.clone(),
            _ => served.lock().keys.clone(),
        };
        let _ = socket.write_all(response.as_bytes()).await;
    }
}
