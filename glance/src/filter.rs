//! Listing filters that the choice of index (shelf) does not already apply.

use std::cell::OnceCell;
use std::cmp::Ordering;

use openstack::Refusal;
use openstack::form::{Document, parse_moment};
use serde_json::Value;

use crate::document::{check_may_say, is_own, shown};
use crate::image::Image;

/// One condition of a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Test {
    /// A field or property has one of these texts.
    Is(String, Vec<String>),
    /// There are so many bytes at least.
    SizeMin(u64),
    /// There are so many bytes at most.
    SizeMax(u64),
    /// The image has this tag.
    Tagged(String),
    /// It was made at such a time.
    Created(Time),
    /// It changed last at such a time.
    Updated(Time),
}

/// Times that stand in one way to a given one, `gt:2026-01-01T00:00:00Z` say.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Time {
    /// Which of the three ways a time can stand to another one are meant.
    ways: &'static [Ordering],
    ms: u64,
}

impl Time {
    const WAYS: [(&str, &[Ordering]); 6] = [
        ("gt", &[Ordering::Greater]),
        ("gte", &[Ordering::Greater, Ordering::Equal]),
        ("lt", &[Ordering::Less]),
        ("lte", &[Ordering::Less, Ordering::Equal]),
        ("eq", &[Ordering::Equal]),
        ("neq", &[Ordering::Less, Ordering::Greater]),
    ];

    /// Reads a comparison; without an operator the times must be the same.
    pub(crate) fn parse(field: &str, text: &str) -> Result<Self, Refusal> {
        let asked = Self::WAYS.iter().find_map(|(name, ways)| {
            let time = text.strip_prefix(name)?.strip_prefix(':')?;
            Some((*ways, time))
        });
        let (ways, time) = asked.unwrap_or((&[Ordering::Equal], text));
        let why = "it must be a timestamp such as 2026-01-31T12:00:00Z, optionally prefixed with \
                   gt: gte: lt: lte: eq: or neq:";
        let ms = parse_moment(time).ok_or_else(|| Refusal::invalid(field, why))?;
        Ok(Self { ways, ms })
    }

    /// Whether a time is meant. Only its whole seconds count: no more of it is shown.
    fn holds(self, ms: u64) -> bool {
        self.ways.contains(&(ms / 1000 * 1000).cmp(&self.ms))
    }
}

/// Whether an image passes all tests.
pub(crate) fn passes(tests: &[Test], image: &Image) -> bool {
    let whole = OnceCell::new();
    tests.iter().all(|test| test.passes(image, &whole))
}

/// Whether a field, as clients see it, has one of these texts. What lists mostly ask for is read where it lies: the whole
/// document costs more than all else that a list does with an image, so it is made only for the other fields, and once.
fn is(image: &Image, field: &str, values: &[String], whole: &OnceCell<Document>) -> bool {
    let about = &image.about;
    let text = match field {
        "name" => about.name.as_deref(),
        "status" => Some(image.content.state.status()),
        "container_format" => about.container_format.as_deref(),
        "disk_format" => about.disk_format.as_deref(),
        _ if !is_own(field) && check_may_say(field).is_ok() => about.properties.get(field).map(String::as_str),
        _ => match whole.get_or_init(|| shown(image)).get(field) {
            None | Some(Value::Null) => None,
            Some(Value::String(text)) => Some(text.as_str()),
            Some(other) => {
                let other = other.to_string();
                return values.iter().any(|value| value.eq_ignore_ascii_case(&other));
            }
        },
    };
    text.is_some_and(|text| values.iter().any(|value| value == text))
}

impl Test {
    /// `whole` keeps the image as clients see it.
    fn passes(&self, image: &Image, whole: &OnceCell<Document>) -> bool {
        let size = image.content.state.stored().map(|data| data.size);
        match self {
            Self::Is(field, values) => is(image, field, values, whole),
            Self::SizeMin(least) => size.is_some_and(|size| size >= *least),
            Self::SizeMax(most) => size.is_some_and(|size| size <= *most),
            Self::Tagged(tag) => image.about.tags.contains(tag),
            Self::Created(time) => time.holds(image.about.created_ms),
            Self::Updated(time) => time.holds(image.changed_ms()),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::document::created;
    use crate::image::{Content, ImageId, Versions};
    use crate::state::State;

    #[test]
    fn every_field_is_found_as_it_is_shown_and_the_usual_ones_without_the_document() {
        let given = json!({ "name": "a", "disk_format": "raw", "container_format": "bare", "os_distro": "debian" });
        let image = Image {
            id: ImageId::from_bytes([1; 16]),
            about: created(&given, "p", 5).expect("it has the right form").1,
            content: Content {
                import_failed: true,
                ..Content::new(State::Queued, 5)
            },
            versions: Versions::default(),
        };
        for (field, value) in shown(&image) {
            let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
            let whole = OnceCell::new();
            assert_eq!(is(&image, &field, &[text], &whole), !value.is_null(), "{field}");
            assert!(!is(&image, &field, &["other".to_owned()], &whole), "{field}");
        }
        let whole = OnceCell::new();
        for field in [
            "name",
            "status",
            "container_format",
            "disk_format",
            "os_distro",
            "absent",
        ] {
            assert!(!is(&image, field, &[String::new()], &whole), "{field}");
        }
        assert!(whole.get().is_none());
    }

    #[test]
    fn times_are_compared_as_they_are_shown() {
        // Half a second after the moment that is asked for.
        let shown = parse_moment("2026-01-31T12:00:00.5Z").expect("a moment");
        for (asked, holds) in [
            ("2026-01-31T12:00:00Z", true),
            ("eq:2026-01-31T12:00:00Z", true),
            ("neq:2026-01-31T12:00:00Z", false),
            ("gt:2026-01-31T12:00:00Z", false),
            ("gte:2026-01-31T12:00:00Z", true),
            ("lte:2026-01-31T12:00:00", true),
            ("lt:2026-01-31T12:00:01Z", true),
            ("gt:2026-01-31T11:59:59Z", true),
            ("neq:2026-01-31T11:59:59Z", true),
        ] {
            let time = Time::parse("created_at", asked).expect(asked);
            assert_eq!(time.holds(shown), holds, "{asked}");
        }
        for wrong in ["", "gt:", "yesterday", "after:2026-01-31T12:00:00Z"] {
            assert!(Time::parse("created_at", wrong).is_err(), "{wrong}");
        }
    }
}
