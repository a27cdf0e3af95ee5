//! Repeats the endpoint checks with extra parameters and headers: none may give a caller more access than the plain request.

use http_server::testing::{Given, Word};

use super::{Callers, Case, Seen, Walk};
use crate::route::Route;
use crate::service::Service;

impl Case {
    /// The same, saying more.
    #[must_use]
    pub fn with(&self, word: &Word) -> Self {
        let mut case = self.clone();
        case.path = word.behind(&self.path);
        let headers = word.headers.iter();
        headers.fold(case, |case, (name, value)| case.header(name, value))
    }
}

/// Those who may not do everything, each by the token of [`Callers`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Who {
    /// Without a token.
    Nobody,
    /// An admin of another project.
    Stranger,
    /// A reader of the owner's project.
    Reader,
    /// The owner by a token for another service.
    Delegated,
    /// The owner by a token that only reads.
    Viewer,
}

impl Who {
    /// All of them.
    pub const ALL: [Self; 5] = [
        Self::Nobody,
        Self::Stranger,
        Self::Reader,
        Self::Delegated,
        Self::Viewer,
    ];

    fn token(self, callers: &Callers) -> Option<&str> {
        match self {
            Self::Nobody => None,
            Self::Stranger => Some(&callers.stranger),
            Self::Reader => Some(&callers.reader),
            Self::Delegated => Some(&callers.delegated),
            Self::Viewer => Some(&callers.viewer),
        }
    }

    fn may_read(self) -> bool {
        matches!(self, Self::Reader | Self::Viewer)
    }
}

impl<S: Service> Walk<'_, S> {
    /// Walks as somebody, with one word more at a time.
    ///
    /// # Panics
    /// With every word that opens something, or when the owner finds anything changed.
    pub async fn assert_no_word_opens(&self, words: &[Word], who: Who) {
        let (before, mut complaints) = (self.as_the_owner_sees_it().await, Vec::new());
        let token = who.token(&self.callers);
        for route in S::routes() {
            let case = (self.case)(route);
            let plain = Given::from(self.send(route, &case, token).await);
            for word in words {
                let given = Given::from(self.send(route, &case.with(word), token).await);
                // Links in answers repeat what was asked for.
                let secrets = self
                    .secrets
                    .iter()
                    .filter(|secret| !who.may_read() && !word.text.contains(*secret));
                let secrets: Vec<String> = secrets.cloned().collect();
                if given.is_better_than(&plain, &secrets) || given.status == 500 {
                    complaints.push(told(route, who, word, &plain, &given));
                }
            }
        }
        assert!(complaints.is_empty(), "SEC-1:\n{}", complaints.join("\n"));
        assert_eq!(
            self.as_the_owner_sees_it().await,
            before,
            "SEC-1: {who:?} changed the owner's things"
        );
    }

    /// What the owner reads.
    async fn as_the_owner_sees_it(&self) -> Vec<(String, Given)> {
        let mut seen = Vec::new();
        for route in S::routes().iter().filter(|route| super::reads(route)) {
            let mut given = Given::from(self.ask(route, Some(&self.callers.owner)).await);
            if !given.grants() {
                given.text.clear();
            }
            seen.push((format!("{} {}", route.method, route.path), given));
        }
        seen
    }
}

impl From<Seen> for Given {
    fn from(seen: Seen) -> Self {
        Self {
            status: seen.status.as_u16(),
            text: seen.text,
        }
    }
}

fn told<S>(route: &Route<S>, who: Who, word: &Word, plain: &Given, given: &Given) -> String {
    let text: String = given.text.chars().take(200).collect();
    format!(
        "{} {} answers {who:?} with {} instead of {} for {}: {text}",
        route.method, route.path, given.status, plain.status, word.text
    )
}
