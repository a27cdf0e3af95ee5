//! The trait through which an edge validates tokens, so that tests can supply their own.

use std::collections::HashMap;
use std::sync::Arc;

use super::context::TokenContext;
use crate::error::IdentityError;

/// Why a token opens nothing.
#[derive(Debug, thiserror::Error)]
pub enum TokenError {
    /// It is malformed, of another cluster, expired or revoked, or its user or scope is gone or disabled: 401. Which of
    /// these is not told to clients.
    #[error("the token is not valid")]
    Invalid,
    /// The records cannot be read now: 503, the request may be tried again.
    #[error("tokens cannot be validated right now")]
    Unavailable(#[source] IdentityError),
}

/// Judges tokens.
#[async_trait::async_trait]
pub trait TokenSource: Send + Sync + 'static {
    /// What the token says now.
    ///
    /// # Errors
    /// [`TokenError`].
    async fn validate_token(&self, token: &str) -> Result<Arc<TokenContext>, TokenError>;

    /// The id of a project's domain; `None` when no such project is known.
    ///
    /// # Errors
    /// [`TokenError::Unavailable`].
    async fn domain_of(&self, project: &str) -> Result<Option<String>, TokenError>;
}

/// A fixed set of tokens, for tests and examples.
#[derive(Debug, Default)]
pub struct StaticTokens(HashMap<String, Arc<TokenContext>>);

impl StaticTokens {
    /// Adds a token.
    #[must_use]
    pub fn with(mut self, token: &str, context: TokenContext) -> Self {
        self.0.insert(token.to_owned(), Arc::new(context));
        self
    }
}

#[async_trait::async_trait]
impl TokenSource for StaticTokens {
    async fn validate_token(&self, token: &str) -> Result<Arc<TokenContext>, TokenError> {
        self.0.get(token).cloned().ok_or(TokenError::Invalid)
    }

    async fn domain_of(&self, project: &str) -> Result<Option<String>, TokenError> {
        let mut known = self.0.values().filter_map(|context| context.project());
        Ok(known
            .find(|known| known.id == project)
            .map(|known| known.domain.id.clone()))
    }
}
