//! Paths in a configuration. Relative paths are resolved against the folder of the configuration file.

use std::cell::RefCell;
use std::ops::Deref;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Deserializer, Serialize, Serializer};

thread_local! {
    /// The folder of the file that this thread reads, since serde hands a value nothing but its text.
    static FOLDER: RefCell<PathBuf> = RefCell::default();
}

/// Such a path; absolute as soon as it was read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FilePath(PathBuf);

/// Reads what a file in `folder` says.
pub(super) fn seen_from<T>(folder: &Path, read: impl FnOnce() -> T) -> T {
    FOLDER.set(folder.to_owned());
    let done = read();
    FOLDER.take();
    done
}

impl<'de> Deserialize<'de> for FilePath {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let path = PathBuf::deserialize(deserializer)?;
        Ok(Self(FOLDER.with_borrow(|folder| folder.join(path))))
    }
}

impl Serialize for FilePath {
    /// The file's folder may have a name that is no text, which must not keep its keys from being compared.
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&self.0.display())
    }
}

impl Deref for FilePath {
    type Target = Path;

    fn deref(&self) -> &Path {
        &self.0
    }
}

impl AsRef<Path> for FilePath {
    fn as_ref(&self) -> &Path {
        &self.0
    }
}

impl From<PathBuf> for FilePath {
    fn from(path: PathBuf) -> Self {
        Self(path)
    }
}
