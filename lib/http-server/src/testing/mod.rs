//! Helpers for authorization tests (SEC-1). They check whether extra headers or parameters give a request more access, and find
//! the names that a service reads, so that a test's list of them stays complete.

mod names;
mod word;

use names::{header_names, parameter_names};
pub use word::Word;

/// The headers that the sources in some folders may read and no word says.
///
/// # Panics
/// When there is no such folder.
#[must_use]
pub fn unsaid_headers(places: &[&str], words: &[Word]) -> Vec<String> {
    let said = words.iter().flat_map(|word| &word.headers);
    names::unlisted(&header_names(places), said.map(|(name, _)| name.as_str()))
}

/// The parameters that the sources in some folders may read and no word says.
///
/// # Panics
/// When there is no such folder.
#[must_use]
pub fn unsaid_parameters(places: &[&str], words: &[Word]) -> Vec<String> {
    let said = words.iter().flat_map(|word| &word.parameters);
    names::unlisted(&parameter_names(places), said.map(|(name, _)| name.as_str()))
}

/// What somebody was answered.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Given {
    /// The status.
    pub status: u16,
    /// Headers and body.
    pub text: String,
}

impl Given {
    /// Whether this answer gives more than another one: it grants what that one refuses, or tells one of `secrets` that it
    /// does not.
    #[must_use]
    pub fn is_better_than(&self, other: &Self, secrets: &[String]) -> bool {
        let news = |secret: &String| self.tells(secret) && !other.tells(secret);
        (self.grants() && !other.grants()) || secrets.iter().any(news)
    }

    /// Whether something was done or shown. What depends on a thing's age, tag or length tells that it is there.
    #[must_use]
    pub fn grants(&self) -> bool {
        matches!(self.status, 200..=399 | 412 | 416)
    }

    /// Refusals repeat what the caller said.
    fn tells(&self, secret: &str) -> bool {
        self.grants() && self.text.contains(secret)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn given(status: u16, text: &str) -> Given {
        Given {
            status,
            text: text.to_owned(),
        }
    }

    #[test]
    fn an_answer_is_better_when_it_grants_or_tells_more() {
        let secrets = ["key".to_owned()];
        let better = |with: Given, without: Given| with.is_better_than(&without, &secrets);
        for granted in [200, 204, 206, 303, 304, 412, 416] {
            assert!(better(given(granted, ""), given(403, "")), "{granted}");
            assert!(!better(given(granted, ""), given(200, "")), "{granted}");
        }
        for refused in [400, 401, 403, 404, 405, 409, 503] {
            assert!(!better(given(refused, "key"), given(403, "")), "{refused}");
        }
        assert!(better(given(200, "the key"), given(200, "")));
        assert!(!better(given(200, "the key"), given(200, "key")));
    }
}
