//! `backups`, `verify` and `export`, which need no cluster.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, anyhow, bail, ensure};
use clap::Args;
use clock::threads::blocking;
use futures::{StreamExt, TryStreamExt, stream};
use halo_cli::secret::Secret;
use halo_cli::terminal;
use proxy::rules::endpoints::Endpoint;
use serde_json::{Value, json};
use tokio::signal::unix::{SignalKind, signal};
use uuid::Uuid;
use volume_backup::{Archive, Error, Key, Manifest};

use super::folder::Folder;
use super::image::{Format, Image};
use super::output::{Output, printable, progress};
use super::{text, variable};

const MANIFESTS_IN_FLIGHT: usize = 16;

#[derive(Args, Debug)]
pub struct Source {
    /// `s3://BUCKET[/FOLDER]`, or a local folder with a copy of it.
    source: String,
    /// The address of the S3 store.
    #[arg(long, value_name = "URL", env = "AWS_ENDPOINT_URL")]
    endpoint: Option<String>,
    /// The store's region.
    #[arg(long, env = "AWS_DEFAULT_REGION", default_value = "us-east-1")]
    region: String,
    /// The CA of the store's certificate, as PEM. Defaults to the system's CAs.
    #[arg(long, value_name = "FILE", env = "AWS_CA_BUNDLE")]
    ca: Option<PathBuf>,
    /// A file with the key of an encrypted backup location.
    #[arg(long, value_name = "FILE")]
    key_file: Option<PathBuf>,
}

#[derive(Args, Debug)]
pub struct Selection {
    #[command(flatten)]
    source: Source,
    /// The backup's id, from `halo volume backups`.
    backup: String,
}

#[derive(Args, Debug)]
pub struct Export {
    #[command(flatten)]
    selection: Selection,
    /// The image to create. It must not exist.
    file: PathBuf,
    /// The image's format. Both are sparse.
    #[arg(long, value_enum, default_value = "raw")]
    format: Format,
}

fn read_key(path: &Path) -> anyhow::Result<Key> {
    Secret::read(path)?
        .reveal()
        .parse::<Key>()
        .map_err(|why| anyhow!("{} has no key: {why}", path.display()))
}

impl Source {
    fn open(&self) -> anyhow::Result<Archive> {
        let key = self.key_file.as_deref().map(read_key).transpose()?;
        let Some(path) = self.source.strip_prefix("s3://") else {
            let folder = PathBuf::from(&self.source);
            folder.join("backups").read_dir().with_context(|| {
                format!(
                    "{} is neither s3://BUCKET[/FOLDER] nor a folder that contains backups/",
                    self.source
                )
            })?;
            return Ok(Archive::new(Arc::new(Folder(folder)), "", key));
        };
        let (bucket, folder) = path.split_once('/').unwrap_or((path, ""));
        ensure!(!bucket.is_empty(), "name the bucket: s3://BUCKET[/FOLDER]");
        let bucket = transfer::remote_bucket(&self.remote()?, bucket, Arc::new(clock::SystemClock))?;
        Ok(Archive::new(bucket, folder, key))
    }

    fn remote(&self) -> anyhow::Result<Endpoint> {
        ensure!(
            variable("AWS_SESSION_TOKEN").is_none(),
            "temporary credentials are not supported: unset AWS_SESSION_TOKEN, and use a permanent access key"
        );
        let url = self
            .endpoint
            .clone()
            .context("give the store's address with --endpoint")?;
        // AWS_CA_BUNDLE may be set for another store.
        let ca = self.ca.as_deref().filter(|_| !url.starts_with("http:"));
        let ca =
            ca.map(|path| std::fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display())));
        let endpoint = Endpoint {
            url,
            ca: ca.transpose()?,
            user: variable("AWS_ACCESS_KEY_ID").context("set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")?,
            secret: Some(variable("AWS_SECRET_ACCESS_KEY").context("set AWS_SECRET_ACCESS_KEY")?),
            region: Some(self.region.clone()),
            ..Endpoint::default()
        };
        transfer::check_endpoint(&endpoint, true)?;
        Ok(endpoint)
    }
}

impl Selection {
    async fn open(&self) -> anyhow::Result<(Archive, Manifest)> {
        let parse = |id: &str| {
            id.parse::<Uuid>()
                .ok()
                .context("give the backup's id, from `halo volume backups`")
        };
        let (volume, id) = match self.backup.split_once('/') {
            Some((volume, id)) => (Some(parse(volume)?), parse(id)?),
            None => (None, parse(&self.backup)?),
        };
        let archive = self.source.open()?;
        let found = Vec::from_iter(archive.list(volume).await?.into_iter().filter(|found| found.1 == id));
        let backup = match found[..] {
            [] => bail!("{} has no backup {id}: see `halo volume backups`", self.source.source),
            [(volume, _)] => archive.manifest(volume, id).await?,
            _ => bail!("several volumes have a backup with this id, so one may be forged: give VOLUME_ID/{id}"),
        };
        Ok((archive, backup))
    }
}

/// Leaves out the server's settings, whose user data may have secrets.
fn describe(backup: &Manifest) -> Value {
    let server = backup.server.as_ref();
    json!({
        "id": backup.id,
        "name": backup.name,
        "project_id": backup.project,
        "data_timestamp": terminal::date(backup.data_ms),
        "locked_until": backup.locked_until_ms.map(terminal::date),
        "is_incremental": backup.layers.len() > 1,
        "bytes": backup.layers.last().map(|own| own.bytes),
        "volume_id": backup.volume.id,
        "volume_name": backup.volume.name,
        "size_gib": backup.volume.size_gib,
        "server_id": server.map(|server| server.id),
        "server_name": server.map(|server| &server.name),
        "server_backup": server.and_then(|server| server.backups.first()),
        "consistency": server.and_then(|server| server.consistency),
    })
}

pub async fn list(source: &Source, output: Output) -> anyhow::Result<()> {
    let archive = &source.open()?;
    let ids = archive.list(None).await?;
    let bar = progress(ids.len() as u64, "{bar:40} {pos}/{len} backups");
    let mut manifests = stream::iter(ids)
        .map(|(volume, id)| async move { (id, archive.manifest(volume, id).await) })
        .buffered(MANIFESTS_IN_FLIGHT);
    let (mut backups, mut failed) = (Vec::new(), Vec::new());
    while let Some((id, manifest)) = manifests.next().await {
        match manifest {
            Ok(backup) => backups.push(describe(&backup)),
            Err(error @ Error::Unavailable(_)) => return Err(error.into()),
            Err(error) => failed.push((id, error.to_string())),
        }
        bar.inc(1);
    }
    drop(bar);
    backups.sort_by_cached_key(|backup| text(&backup["data_timestamp"]).to_owned());
    let rows = backups.iter().map(|backup| {
        let cell = |field: &str| text(&backup[field]).to_owned();
        [
            cell("id"),
            cell("name"),
            cell("data_timestamp"),
            cell("server_name"),
            cell(if cell("volume_name").is_empty() {
                "volume_id"
            } else {
                "volume_name"
            }),
            format!("{} GiB", backup["size_gib"]),
            terminal::bytes(backup["bytes"].as_u64().unwrap_or_default()),
        ]
    });
    let header = ["Backup", "Name", "Time", "Server", "Volume", "Size", "Stored"];
    output.table(&json!({ "backups": backups, "failed": failed }), header, rows);
    if backups.is_empty() && failed.is_empty() {
        terminal::note("No backups were found there. Check the bucket and the folder.");
    }
    for (id, why) in &failed {
        terminal::note(format!("{id}: {}", printable(why)));
    }
    ensure!(failed.is_empty(), "{} of the backups cannot be read", failed.len());
    Ok(())
}

/// Verifies all layers, and writes them to `image` if there is one.
async fn read(archive: &Archive, backup: &Manifest, mut image: Option<Image>) -> anyhow::Result<()> {
    let total = backup.layers.iter().map(|layer| layer.bytes).sum();
    let bar = progress(total, "{bar:40} {bytes}/{total_bytes}, {bytes_per_sec}, {eta} left");
    for layer in &backup.layers {
        let miscounted = || {
            anyhow!(
                "the backup is damaged: layer {} should have {} parts",
                layer.id,
                layer.parts
            )
        };
        let (mut parts, mut left) = (archive.read(backup, layer), layer.parts);
        while let Some(runs) = parts.try_next().await? {
            left = left.checked_sub(1).ok_or_else(miscounted)?;
            bar.inc(runs.iter().filter(|run| run.data.is_some()).map(|run| run.length).sum());
            if let Some(mut open) = image.take() {
                let write = move || runs.iter().try_for_each(|run| open.write(run)).map(|()| open);
                image = Some(blocking(write).await??);
            }
        }
        if left > 0 {
            return Err(miscounted());
        }
    }
    if let Some(image) = image {
        blocking(move || image.finish()).await??;
    }
    Ok(())
}

pub async fn verify(selection: &Selection, output: Output) -> anyhow::Result<()> {
    let (archive, backup) = selection.open().await?;
    read(&archive, &backup, None).await?;
    output.result(
        &describe(&backup),
        &format!("Backup {} of volume {} is intact.", backup.id, backup.volume.id),
    );
    note_other_volumes(&backup);
    Ok(())
}

/// A server's backup has the id of its first volume's, so the user may think that all volumes were read.
fn note_other_volumes(backup: &Manifest) {
    for other in backup
        .server
        .iter()
        .flat_map(|server| &server.backups)
        .filter(|id| **id != backup.id)
    {
        terminal::note(format!(
            "Another volume of this server is in backup {other}, which was not read."
        ));
    }
}

pub async fn export(args: &Export, output: Output) -> anyhow::Result<()> {
    let name = args.file.display();
    ensure!(
        args.file.symlink_metadata().is_err(),
        "{name} already exists: remove it, or choose another name"
    );
    let (archive, backup) = args.selection.open().await?;
    let (mut interrupt, mut terminate) = (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
    let result = tokio::select! {
        result = create(&archive, &backup, &args.file, args.format) => result,
        _ = interrupt.recv() => Err(anyhow!("the export was interrupted")),
        _ = terminate.recv() => Err(anyhow!("the export was terminated")),
    };
    result.with_context(|| format!("cannot create {name}"))?;
    output.result(&describe(&backup), &format!("Exported backup {} to {name}.", backup.id));
    note_other_volumes(&backup);
    Ok(())
}

/// Leaves no file if it fails or is dropped.
pub async fn create(archive: &Archive, backup: &Manifest, path: &Path, format: Format) -> anyhow::Result<()> {
    let path = std::path::absolute(path)?;
    let folder = path.parent().context("it is not a file name")?;
    let directory = File::open(folder)?;
    let (file, temporary) = tempfile::Builder::new()
        .prefix("halo-export-")
        .suffix(".partial")
        .tempfile_in(folder)?
        .into_parts();
    read(archive, backup, Some(Image::new(file, format, backup.size_bytes())?)).await?;
    temporary.persist_noclobber(&path).map_err(|failed| failed.error)?;
    if let Err(error) = directory.sync_all() {
        std::fs::remove_file(&path)?;
        return Err(error.into());
    }
    Ok(())
}
