//! Tests that the patches with which `bugs/run` reintroduces old bugs still apply.

use std::path::Path;
use std::process::Command;

#[test]
fn every_patch_applies() {
    let here = std::env::var("CARGO_MANIFEST_DIR").unwrap();
    let files = Path::new(&here).join("bugs").read_dir().unwrap();
    let mut patches: Vec<_> = files.map(|file| file.unwrap().path()).collect();
    patches.retain(|file| file.extension().is_some_and(|ending| ending == "patch"));
    assert!(!patches.is_empty());
    for patch in patches {
        let mut git = Command::new("git");
        git.current_dir(Path::new(&here).join("../.."));
        let checked = git.args(["apply", "--check"]).arg(&patch).output().unwrap();
        assert!(
            checked.status.success(),
            "write {} again for today's code: {}",
            patch.display(),
            String::from_utf8_lossy(&checked.stderr)
        );
    }
}
