//! Builds the manual with mdBook. Its links are checked by `cargo xtask tidy`.

use std::process::Command;

use anyhow::{Context, ensure};

use crate::cargo::{root, target};
use crate::suites::clients;

/// Writes the book into the target folder.
///
/// # Errors
/// When mdBook is missing, fails or warns. It only warns of text that it drops, such as a `<NAME>` outside backticks.
pub fn build() -> anyhow::Result<()> {
    let installed = clients().map(|bin| bin.join("mdbook")).filter(|path| path.exists());
    let book = target().join("book");
    let mut command = Command::new(installed.unwrap_or_else(|| "mdbook".into()));
    command.arg("build").arg("--dest-dir").arg(&book).arg(root());
    let done = command.env("MDBOOK_LOG", "warn").output();
    let done = done.context("mdbook is missing; ./dev test installs it")?;
    let said = String::from_utf8_lossy(&done.stderr);
    ensure!(done.status.success() && said.trim().is_empty(), "mdbook: {said}");
    eprintln!("== book: {}", book.join("index.html").display());
    Ok(())
}
