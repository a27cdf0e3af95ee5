//! Pagination of listings: the limit, the marker, and the link to the next page.

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use crate::call::Call;
use crate::refusal::Refusal;

/// The part of a listing that is asked for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Page {
    /// How many at most.
    pub limit: usize,
    /// The last one of the page before.
    pub marker: Option<String>,
}

impl<S> Call<S> {
    /// The page asked for: `usual` without a limit, never more than `most`.
    ///
    /// # Errors
    /// [`Refusal::BadRequest`] for a limit that is no number.
    pub fn page(&self, usual: usize, most: usize) -> Result<Page, Refusal> {
        let limit = match self.filter("limit") {
            None => usual,
            // More digits than a number has is a large number still.
            Some(text) if !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit()) => text.parse().unwrap_or(most),
            Some(_) => return Err(Refusal::invalid("limit", "it must be a non-negative integer")),
        };
        Ok(Page {
            limit: limit.min(most),
            marker: self.filter("marker").map(str::to_owned),
        })
    }

    /// Path and query of the same listing after `marker`.
    #[must_use]
    pub fn next(&self, marker: &str) -> String {
        let (path, query) = self.path.split_once('?').unwrap_or((&self.path, ""));
        let kept = query
            .split('&')
            .filter(|pair| !pair.is_empty() && pair.split('=').next() != Some("marker"));
        let marker = format!("marker={}", utf8_percent_encode(marker, NON_ALPHANUMERIC));
        let pairs: Vec<&str> = kept.chain([marker.as_str()]).collect();
        format!("{path}?{}", pairs.join("&"))
    }
}
