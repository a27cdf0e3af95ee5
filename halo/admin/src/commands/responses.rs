//! Responses of the admin API that several commands treat alike.

use halo_cli::admin_client::AdminError;
use http::StatusCode;

/// The response of an endpoint that release 0.3 lacks.
pub(super) fn needs_upgrade<T>(response: Result<T, AdminError>) -> anyhow::Result<T> {
    if response.as_ref().is_err_and(is_unsupported) {
        anyhow::bail!("this process runs an earlier release: upgrade the cluster first");
    }
    Ok(response?)
}

/// The response of a poll, or none while the system shard changes its leader.
pub(super) fn unless_unavailable<T>(response: Result<T, AdminError>) -> Result<Option<T>, AdminError> {
    match response {
        Err(AdminError::Refused { status, .. }) if status == StatusCode::SERVICE_UNAVAILABLE => Ok(None),
        response => response.map(Some),
    }
}

/// Whether the process runs a release without the endpoint.
pub(super) fn is_unsupported(error: &AdminError) -> bool {
    matches!(error, AdminError::Refused { status, .. } if *status == StatusCode::NOT_FOUND)
}
