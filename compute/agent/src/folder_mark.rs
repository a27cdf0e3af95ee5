//! Detects whether the data folder is the one that this host has been using, or an empty mount point whose file system is
//! missing.
//!
//! ```text
//! DATA/mark      a random id, generated when the folder is first used
//! KEY.data       a copy, next to the host's key file
//! ```
//! In an empty mount point, the agent would find no files of a VM that is being deleted, report it as deleted, and leak its disk.

use std::ffi::OsString;
use std::fs;
use std::io;
use std::os::unix::fs::{MetadataExt, chown};
use std::path::{Path, PathBuf};

use clock::Rng;

use crate::data_folder::{DataFolder, replace, there};

/// Opens the data folder. One without a mark, new or left by an earlier agent, gets one.
///
/// # Errors
/// When this host has served another folder there, with what to do; then nothing is written. And when it cannot be opened.
pub fn open(data: &Path, key_file: &Path, rng: &dyn Rng) -> io::Result<DataFolder> {
    let (path, copy_path) = (data.join("mark"), beside(key_file));
    let (mark, copy) = (there(fs::read(&path))?, there(fs::read(&copy_path))?);
    if copy.is_some() && copy != mark {
        let text = format!(
            "this is not the folder that stores the host's VMs: mount its file system, or remove {} if it is lost",
            copy_path.display()
        );
        return Err(io::Error::new(io::ErrorKind::NotFound, text));
    }
    let folder = DataFolder::open(data)?;
    // A full disk, or settings that nobody may write to, must not keep machines waiting.
    if copy.is_none()
        && let Err(error) = keep(&path, mark, key_file, rng)
    {
        tracing::warn!(%error, copy = %copy_path.display(), "the agent will not be able to detect an unmounted data folder");
    }
    Ok(folder)
}

fn keep(path: &Path, mark: Option<Vec<u8>>, key_file: &Path, rng: &dyn Rng) -> io::Result<()> {
    let mark = match mark {
        Some(mark) => mark,
        None => {
            let drawn = format!("{:032x}\n", rng.u128()).into_bytes();
            replace(path, &drawn, 0o600)?;
            drawn
        }
    };
    let copy = beside(key_file);
    replace(&copy, &mark, 0o600)?;
    // Whoever may remove the key may remove it, too.
    let key = fs::metadata(key_file)?;
    chown(&copy, Some(key.uid()), Some(key.gid()))
}

fn beside(key_file: &Path) -> PathBuf {
    let mut name = OsString::from(key_file);
    name.push(".data");
    name.into()
}

#[cfg(test)]
mod tests {
    use clock::SystemRng;
    use uuid::Uuid;

    use super::*;

    #[test]
    fn a_folder_that_is_not_mounted_is_not_served() {
        let place = tempfile::tempdir().expect("a folder");
        let (data, key) = (place.path().join("data"), place.path().join("agent.key"));
        fs::write(&key, "key").expect("it is written");
        // An earlier agent made no mark.
        let earlier = DataFolder::open(&data).expect("it is made");
        earlier.machine(Uuid::from_u128(5)).make().expect("it is made");
        for _ in 0..2 {
            let folder = open(&data, &key, &SystemRng).expect("it is served");
            assert_eq!(folder.machine_ids().expect("it can be read").len(), 1);
        }

        fs::rename(&data, place.path().join("unmounted")).expect("it is there");
        fs::create_dir(&data).expect("it is made");
        let error = open(&data, &key, &SystemRng).expect_err("it is empty").to_string();
        let copy = place.path().join("agent.key.data");
        assert!(
            error.contains("mount") && error.contains(&copy.display().to_string()),
            "{error}"
        );
        assert_eq!(fs::read_dir(&data).expect("it is there").count(), 0);

        fs::remove_file(copy).expect("it is there");
        open(&data, &key, &SystemRng).expect("it is served anew");
        fs::remove_dir_all(&data).expect("it is there");
        fs::rename(place.path().join("unmounted"), &data).expect("it is there");
        open(&data, &key, &SystemRng).expect_err("another folder was served since");
    }
}
