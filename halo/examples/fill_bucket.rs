//! Fills a test bucket with objects of 16 bytes by sending commands straight to its shard, for `tests/reliability/scale.py`. That
//! takes a fraction of the CPU that S3 requests take. The cluster must run without TLS, as under `halo up`.
//!
//! ```text
//! fill_bucket NODE.TOML BUCKET_ID COUNT
//! ```

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail};
use client::{ClientConfig, ClusterClient, MetadataPlane};
use clock::{Rng, SystemClock, SystemRng, WallClock};
use ids::{BucketId, RequestId, ShardId};
use md5::Digest;
use metadata::command::{Command, Condition, NewBody, NewObject};
use metadata::model::{BucketInfo, ETag};
use metadata::query::{Found, Query};
use wire::{Credentials, Role, TcpCaller};

const IN_FLIGHT: usize = 500;
const DEADLINE: Duration = Duration::from_secs(60);

fn connect(config: &Path) -> anyhow::Result<ClusterClient> {
    let section = halo_config::load::load(config, std::iter::empty())?.config.cluster;
    let credentials = Credentials {
        cluster: section.id.parse()?,
        role: Role::Proxy,
        secret: halo_config::files::cluster_secret(&section)?,
        tls: None,
    };
    let book = section.address_book();
    let caller = TcpCaller::new(credentials.clone(), book.clone(), Arc::new(SystemRng));
    let config = ClientConfig {
        credentials,
        book,
        key_shards: section.key_shards,
        local: None,
    };
    Ok(ClusterClient::start(
        config,
        caller,
        Arc::new(SystemClock),
        Arc::new(SystemRng),
    ))
}

async fn put(client: &ClusterClient, bucket: &BucketInfo, key: String) -> anyhow::Result<()> {
    let random = SystemRng.u128();
    let body = random.to_le_bytes().to_vec();
    let md5 = md5::Md5::digest(&body).into();
    let object = NewObject {
        body: NewBody::Inline(body.into()),
        etag: ETag { md5, parts: 0 },
        checksum: None,
        owner: bucket.project.clone(),
        attributes: vec![("content-type".into(), "application/octet-stream".into())],
        user: Vec::new(),
        tags: Vec::new(),
        extensions: Default::default(),
    };
    let command = Command::PutObject {
        bucket: bucket.id,
        key: key.into_bytes(),
        condition: Condition::Always,
        object,
    };
    let request = RequestId::new(SystemClock.now_ms(), random);
    client.propose(bucket.shard, request, command, DEADLINE).await??;
    Ok(())
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    let [_, config, id, count] = &std::env::args().collect::<Vec<_>>()[..] else {
        bail!("usage: fill_bucket NODE.TOML BUCKET_ID COUNT");
    };
    let (client, count) = (&connect(Path::new(config))?, count.parse::<u64>()?);
    let query = Query::BucketById {
        id: BucketId(id.parse()?),
    };
    let Found::Bucket(bucket) = &client.query(ShardId::SYSTEM, query, DEADLINE).await?? else {
        bail!("the system shard did not return a bucket");
    };
    let bucket = bucket.as_ref().context("no bucket has that id")?;
    let writer = |number| async move {
        let prefix = SystemRng.u64();
        for index in (0..count).skip(number).step_by(IN_FLIGHT) {
            put(client, bucket, format!("{prefix:016x}/{index:010}")).await?;
        }
        anyhow::Ok(())
    };
    futures::future::try_join_all((0..IN_FLIGHT).map(writer))
        .await
        .map(drop)
}
