//! `If-Range` (RFC 9110 §13.1.5): a resumed download continues only if the object has not changed.

/// Whether a range counts: without the header always, with it only while the object has the strong tag that it names, or
/// exactly the `Last-Modified`; `None`: that does not tell whether the bytes are the same. Else all of the object is
/// answered.
#[must_use]
pub fn holds(if_range: Option<&str>, etag: &str, last_modified: Option<&str>) -> bool {
    let Some(given) = if_range.map(str::trim) else {
        return true;
    };
    // Some services tell tags without quotes, and so their clients send them. `W/"…"` is weak and equals none.
    given.trim_matches('"') == etag.trim_matches('"') || last_modified == Some(given)
}

#[cfg(test)]
mod tests {
    use super::holds;

    const DATE: &str = "Tue, 13 May 2014 16:53:20 GMT";

    #[test]
    fn a_range_counts_only_within_the_same_object() {
        for (given, held) in [
            (None, true),
            (Some("\"abc\""), true),
            (Some("abc"), true),
            (Some(DATE), true),
            (Some("\"abd\""), false),
            (Some("W/\"abc\""), false),
            (Some("*"), false),
            (Some(""), false),
            // One second later is another object, and so is one second earlier.
            (Some("Tue, 13 May 2014 16:53:21 GMT"), false),
            (Some("Tue, 13 May 2014 16:53:19 GMT"), false),
        ] {
            for etag in ["abc", "\"abc\""] {
                assert_eq!(holds(given, etag, Some(DATE)), held, "{given:?}");
            }
        }
        assert!(!holds(Some(DATE), "abc", None) && holds(Some("abc"), "abc", None));
    }
}
