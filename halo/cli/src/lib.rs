//! Code that the commands and the server of `halo` share: terminal output, secret files, and clients of S3 and the admin API.
//!
//! Knows: terminals, files and HTTP. Must not know: configuration, or any command.

#![allow(
    missing_docs,
    unreachable_pub,
    reason = "a part of the executable, not a library for others"
)]

pub mod admin_client;
pub mod admin_documents;
pub mod connection;
pub mod listener;
pub mod payload;
pub mod process_stat;
pub mod s3;
pub mod secret;
pub mod terminal;
pub mod versioned;

/// For commands that only wait for others.
///
/// # Errors
/// When the system refuses its resources.
pub fn small_runtime() -> std::io::Result<tokio::runtime::Runtime> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()
}

/// An error and its causes in one line; causes that repeat what was said are left out.
#[must_use]
pub fn sentence(error: &anyhow::Error) -> String {
    let mut text = String::new();
    for cause in error.chain() {
        let cause = cause.to_string();
        if text.is_empty() {
            text = cause;
        } else if !text.contains(&cause) {
            text = format!("{text}: {cause}");
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cause_that_repeats_its_effect_is_said_once() {
        let error = anyhow::anyhow!("port 9000 is taken")
            .context("cannot start: port 9000 is taken")
            .context("halo up");
        assert_eq!(sentence(&error), "halo up: cannot start: port 9000 is taken");
    }
}
