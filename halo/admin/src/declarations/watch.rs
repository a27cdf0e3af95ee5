//! Applies `admin.declarations_file` when the process starts, and whenever that file or one of its secrets changes.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use futures::future::BoxFuture;
use halo_cli::admin_client::{AdminClient, AdminError};
use halo_cli::admin_documents::{DeclarationsState, DeclarationsStatus};
use halo_cli::sentence;
use http::StatusCode;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::{Apply, Declarations};

const POLL: Duration = Duration::from_secs(2);
/// A new cluster is not ready for clients before its declarations are applied.
const FIRST_RETRY: Duration = Duration::from_millis(100);
/// A refusal may end without a change of the file, such as when another project deletes its bucket.
const REFUSED_RETRY: Duration = Duration::from_secs(60);
/// After this time, an unavailable cluster is reported as a failure.
const PENDING_MAX: Duration = Duration::from_secs(60);

/// How the last attempt ended.
#[derive(Clone, Default)]
pub struct Outcome(Arc<Mutex<DeclarationsStatus>>);

impl Outcome {
    /// Of a process that has a file, and has not applied it yet.
    #[must_use]
    pub fn pending() -> Self {
        let outcome = Self::default();
        outcome.0.lock().state = DeclarationsState::Pending;
        outcome
    }

    pub(crate) fn get(&self) -> DeclarationsStatus {
        self.0.lock().clone()
    }

    fn set(&self, error: Option<String>) {
        metrics::gauge!("halo_declarations_failed").set(u8::from(error.is_some()));
        let state = match error {
            Some(_) => DeclarationsState::Failed,
            None => DeclarationsState::Applied,
        };
        let before = std::mem::replace(&mut *self.0.lock(), DeclarationsStatus { state, error });
        if let Some(error) = self.get().error.filter(|error| before.error.as_ref() != Some(error)) {
            tracing::error!("cannot apply the declarations: {error}");
        }
    }
}

/// Runs for ever. `client` is one of this process's own admin API, so that the audit log has the changes.
pub fn watch((path, client, outcome): (PathBuf, AdminClient, Outcome)) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let (mut last, mut responded) = (None, Instant::now());
        loop {
            let is_due = outcome.get().error.is_some() && responded.elapsed() > REFUSED_RETRY;
            match read(path.clone()).await {
                Err(error) => {
                    last = None;
                    outcome.set(Some(sentence(&error)));
                }
                Ok(found) if last.as_ref() == Some(&found) && !is_due => {}
                Ok(found) => match apply(&client, found.1.clone()).await {
                    Err(error) if is_transient(&error) => {
                        if outcome.get().state == DeclarationsState::Pending && responded.elapsed() > PENDING_MAX {
                            outcome.set(Some(error.to_string()));
                        }
                    }
                    ended => {
                        outcome.set(ended.err().map(|error| error.to_string()));
                        (last, responded) = (Some(found), Instant::now());
                    }
                },
            }
            let is_pending = outcome.get().state == DeclarationsState::Pending;
            tokio::time::sleep(if is_pending { FIRST_RETRY } else { POLL }).await;
        }
    })
}

fn is_transient(error: &AdminError) -> bool {
    match error {
        AdminError::Refused { status, .. } => *status == StatusCode::SERVICE_UNAVAILABLE,
        other => matches!(other, AdminError::NotReachable { .. }),
    }
}

async fn read(path: PathBuf) -> anyhow::Result<(Option<SystemTime>, Declarations)> {
    let read = move || {
        let modified = path.metadata().and_then(|file| file.modified()).ok();
        Ok((modified, super::read(&path, &|name| std::env::var(name).ok())?))
    };
    tokio::task::spawn_blocking(read).await?
}

async fn apply(client: &AdminClient, declarations: Declarations) -> Result<(), AdminError> {
    let request = Apply {
        declarations,
        dry_run: false,
    };
    let applied = request.send(client).await?;
    for change in applied.changes {
        tracing::info!("declarations: {change}");
    }
    for note in applied.notes {
        tracing::warn!("declarations: {note}");
    }
    Ok(())
}
