//! Uploads as real clients send them: signed bodies, checksums, parts and packs of their own sizes.

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;

use anyhow::Context;

use super::samples::Sample;
use super::site::Site;
use crate::cargo::{has, output};
use crate::suites::clients;

/// The size of the file that each of them sends.
pub const FILE_MIB: u64 = 512;

/// A client.
#[derive(Clone, Copy)]
pub enum Uploader {
    /// `aws s3 cp`.
    Aws,
    /// `rclone copy`.
    Rclone,
    /// `restic backup`.
    Restic,
}

/// Those that are installed. Without `aws`, which makes and removes the bucket, there are none.
pub fn installed() -> Vec<Uploader> {
    if !(has(aws(), "--version") && has("rclone", "version") && has("restic", "version")) {
        eprintln!("aws, rclone or restic is not installed: their rows are left out (`./dev test` installs them)");
        return Vec::new();
    }
    vec![Uploader::Aws, Uploader::Rclone, Uploader::Restic]
}

/// Makes the file, of bytes that nobody can compress or store once.
pub fn make_file(path: &Path) -> anyhow::Result<()> {
    let mut random = File::open("/dev/urandom")?.take(FILE_MIB << 20);
    let mut file = File::create(path).context("the file to upload")?;
    std::io::copy(&mut random, &mut file)?;
    Ok(file.sync_all()?)
}

impl Uploader {
    /// What the table calls it.
    pub fn name(self) -> &'static str {
        match self {
            Self::Aws => "aws s3 cp",
            Self::Rclone => "rclone copy",
            Self::Restic => "restic backup",
        }
    }

    /// Uploads the file into a new bucket, and removes that.
    pub fn measure(self, site: &Site, file: &Path) -> anyhow::Result<Sample> {
        // A run that was interrupted has left its bucket at the other stores.
        let bucket = format!("halo-bench-uploads-{}", std::process::id());
        make_bucket(site, &bucket)?;
        let mut upload = self.ready(site, &bucket, file)?;
        let (before, begun) = (site.cpu_seconds()?, Instant::now());
        output(&mut upload)?;
        let (seconds, used) = (begun.elapsed().as_secs_f64(), site.cpu_seconds()? - before);
        output(aws_at(site).args(["s3", "rb", "--force", &format!("s3://{bucket}")]))?;
        Ok(Sample {
            mib_per_s: FILE_MIB as f64 / seconds,
            seconds_per_gib: Some(used * 1024.0 / FILE_MIB as f64),
            ..Sample::default()
        })
    }

    /// The upload, with all done that comes before it.
    fn ready(self, site: &Site, bucket: &str, file: &Path) -> anyhow::Result<Command> {
        let endpoint = &site.endpoint;
        let mut command;
        match self {
            Self::Aws => {
                command = aws_at(site);
                command
                    .args(["s3", "cp", "--quiet"])
                    .arg(file)
                    .arg(format!("s3://{bucket}/"));
            }
            Self::Rclone => {
                let remote = format!(":s3,provider=Other,env_auth,endpoint='{endpoint}':{bucket}");
                command = site.client("rclone");
                command.args(["copy", "--quiet"]).arg(file).arg(remote);
            }
            Self::Restic => {
                output(restic(site, bucket).arg("init"))?;
                command = restic(site, bucket);
                command.arg("backup").arg(file);
            }
        }
        Ok(command)
    }
}

fn aws() -> PathBuf {
    clients().map_or_else(|| PathBuf::from("aws"), |folder| folder.join("aws"))
}

fn aws_at(site: &Site) -> Command {
    let mut command = site.client(aws());
    command.args(["--endpoint-url", &site.endpoint]);
    command
}

fn make_bucket(site: &Site, bucket: &str) -> anyhow::Result<()> {
    let mut command = aws_at(site);
    command.args(["s3api", "create-bucket", "--bucket", bucket]);
    if let Some(policy) = site.policy {
        command.args([
            "--create-bucket-configuration",
            &format!("LocationConstraint=:{policy}"),
        ]);
    }
    output(&mut command).map(drop)
}

fn restic(site: &Site, bucket: &str) -> Command {
    let mut command = site.client("restic");
    let repository = format!("s3:{}/{bucket}", site.endpoint);
    command.args(["--quiet", "--no-cache", "--repo", &repository]);
    command.env("RESTIC_PASSWORD", "measured and removed");
    command
}
