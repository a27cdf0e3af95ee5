//! A local copy of a backup location, with a file for each object.

use std::io::{self, ErrorKind, Read};
use std::path::{Path, PathBuf};

use async_trait::async_trait;
use bytes::Bytes;
use volume_backup::{Bucket, Error, Listed, Page};

/// The most slashes in a key. It also ends a loop of symbolic links.
const DEPTH_MAX: usize = 2;

pub struct Folder(pub PathBuf);

/// `None` if the path does not exist.
async fn read<T: Send + 'static>(
    path: PathBuf,
    job: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
) -> Result<Option<T>, Error> {
    let job = move || match job(&path) {
        Ok(found) => Ok(Some(found)),
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => Ok(None),
        Err(error) => Err(Error::Refused(format!("cannot read {}: {error}", path.display()))),
    };
    clock::threads::blocking(job)
        .await
        .map_err(|error| Error::Refused(error.to_string()))?
}

fn names_in(folder: &Path) -> io::Result<Vec<String>> {
    folder
        .read_dir()?
        .map(|entry| entry.map(|entry| entry.file_name().to_string_lossy().into_owned()))
        .collect()
}

#[async_trait]
impl Bucket for Folder {
    async fn get(&self, key: &str, _: Option<&str>, bytes_max: usize) -> Result<Option<Bytes>, Error> {
        let content = read(self.0.join(key), move |path| {
            // Opening a named pipe would block.
            if !path.metadata()?.is_file() {
                return Err(io::Error::other("it is not a regular file"));
            }
            let mut content = Vec::new();
            std::fs::File::open(path)?
                .take(bytes_max as u64 + 1)
                .read_to_end(&mut content)?;
            Ok(Bytes::from(content))
        });
        match content.await? {
            Some(content) if content.len() > bytes_max => Err(Error::Damaged(key.to_owned())),
            content => Ok(content),
        }
    }

    async fn list(&self, prefix: &str, _: Option<&str>) -> Result<Page, Error> {
        let (mut folders, mut page) = (
            vec![prefix.trim_end_matches(|c: char| c != '/').to_owned()],
            Page::default(),
        );
        while let Some(folder) = folders.pop() {
            let names = read(self.0.join(&folder), names_in).await?.unwrap_or_default();
            for key in names
                .iter()
                .map(|name| format!("{folder}{name}"))
                .filter(|key| key.starts_with(prefix))
            {
                if key.matches('/').count() < DEPTH_MAX {
                    folders.push(key + "/");
                } else {
                    page.versions.push(Listed {
                        key,
                        version: None,
                        is_marker: false,
                    });
                }
            }
        }
        page.versions.sort_by(|a, b| a.key.cmp(&b.key));
        Ok(page)
    }

    async fn put(&self, _: &str, _: Bytes, _: Option<u64>) -> Result<(), Error> {
        Err(Error::Refused("a folder is read-only".into()))
    }

    async fn delete(&self, _: &Listed) -> Result<(), Error> {
        Err(Error::Refused("a folder is read-only".into()))
    }
}
