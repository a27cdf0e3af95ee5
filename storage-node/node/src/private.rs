//! Folders that only this process's account can read, because they hold user data and password hashes.

use std::fs::DirBuilder;
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

/// Makes a folder that is not there, and those above it as usual. One that exists stays as it is.
pub(crate) fn make_folder(path: &Path) -> io::Result<()> {
    if let Some(above) = path.parent() {
        std::fs::create_dir_all(above)?;
    }
    match DirBuilder::new().mode(0o700).create(path) {
        Err(_) if path.is_dir() => Ok(()),
        made => made,
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn other_accounts_read_nothing_and_folders_of_people_stay_as_they_are() {
        let dir = tempfile::tempdir().unwrap();
        let at = |name: &str| dir.path().join(name);
        let mode = |name: &str| at(name).metadata().unwrap().permissions().mode() & 0o777;
        make_folder(&at("above/made")).unwrap();
        std::fs::write(at("above/made/file"), "").unwrap();
        assert_eq!(mode("above/made"), 0o700);
        assert_ne!(mode("above"), 0o700, "others may have something there");
        let theirs = std::fs::Permissions::from_mode(0o750);
        std::fs::set_permissions(at("above"), theirs).unwrap();
        make_folder(&at("above")).unwrap();
        assert_eq!(mode("above"), 0o750);
        assert!(make_folder(&at("above/made/file")).is_err());
    }
}
