//! Compares the speed of images with that of objects, and of many images with few. `tests/images/speed.py` sends all requests.

use std::path::Path;
use std::process::Command;

use anyhow::Context;

use crate::cargo::{output, root};
use crate::suites::clients;

/// A Markdown table, or nothing where the clients' libraries are not installed.
///
/// # Errors
/// When a request fails; never because one is slow.
pub fn measure(halo: &Path, work: &Path) -> anyhow::Result<String> {
    let Some(clients) = clients() else {
        eprintln!("the Python clients are not installed: the cost of images is left out (`./dev test` installs them)");
        return Ok(String::new());
    };
    eprintln!("== images");
    let mut command = Command::new(clients.join("python3"));
    command.arg(root().join("tests/images/speed.py"));
    command.arg("--halo").arg(halo).arg("--work").arg(work);
    output(&mut command).context("tests/images/speed.py")
}
