//! Sorts and paginates a list of definitions.

use std::cmp::Ordering;

use openstack::{Page, Refusal};

use super::kinds::Kind;

/// One definition in a list: its name, and when it was made.
pub(crate) type Entry<'a> = (&'a str, u64);

/// How a list is sorted: newest first unless asked otherwise.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Order {
    by_name: bool,
    descends: bool,
}

impl Order {
    /// The order that `sort_key` and `sort_dir` ask for.
    pub(crate) fn asked(kind: &Kind, key: Option<&str>, direction: Option<&str>) -> Result<Self, Refusal> {
        let by_name = match key {
            None | Some("created_at") => false,
            Some(key) if key == kind.key => true,
            Some(_) => {
                let why = format!("it is not one of created_at, {}", kind.key);
                return Err(Refusal::invalid("sort_key", &why));
            }
        };
        let descends = match direction {
            None | Some("desc") => true,
            Some("asc") => false,
            Some(_) => return Err(Refusal::invalid("sort_dir", "it is not asc or desc")),
        };
        Ok(Self { by_name, descends })
    }

    fn compare(self, one: &Entry<'_>, other: &Entry<'_>) -> Ordering {
        let by_name = one.0.cmp(other.0);
        let order = if self.by_name { by_name } else { one.1.cmp(&other.1) };
        let order = if self.descends { order.reverse() } else { order };
        order.then(by_name)
    }

    /// The names on a page, and whether there are more behind it.
    pub(crate) fn page<'a>(
        self,
        kind: &Kind,
        mut entries: Vec<Entry<'a>>,
        page: &Page,
    ) -> Result<(Vec<&'a str>, bool), Refusal> {
        entries.sort_unstable_by(|one, other| self.compare(one, other));
        let begin = match &page.marker {
            None => 0,
            Some(marker) => {
                let last = entries.iter().position(|(name, _)| name == marker);
                last.ok_or_else(|| kind.missing(marker))? + 1
            }
        };
        let names = entries[begin..].iter().map(|(name, _)| *name);
        let more = page.limit > 0 && names.len() > page.limit;
        Ok((names.take(page.limit).collect(), more))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metadefs::kinds::{NAMESPACE, TAG};

    #[test]
    fn pages_follow_each_other_in_every_order() {
        let entries = [("a", 2), ("b", 1), ("c", 2), ("d", 3)];
        for (key, direction, wanted) in [
            (None, None, ["d", "a", "c", "b"]),
            (Some("created_at"), Some("asc"), ["b", "a", "c", "d"]),
            (Some("name"), Some("asc"), ["a", "b", "c", "d"]),
            (Some("name"), None, ["d", "c", "b", "a"]),
        ] {
            let order = Order::asked(&TAG, key, direction).expect("an order");
            for limit in 1..=5 {
                let (mut seen, mut marker) = (Vec::new(), None);
                loop {
                    let page = Page { limit, marker };
                    let (names, more) = order.page(&TAG, entries.to_vec(), &page).expect("a page");
                    assert!(!names.is_empty());
                    marker = names.last().map(|name| (*name).to_owned());
                    seen.extend(names);
                    if !more {
                        break;
                    }
                }
                assert_eq!(seen, wanted, "{key:?} {direction:?} {limit}");
            }
        }
        let nothing = Page { limit: 0, marker: None };
        let order = Order::asked(&TAG, None, None).expect("an order");
        assert_eq!(
            order.page(&TAG, entries.to_vec(), &nothing).expect("a page"),
            (vec![], false)
        );
    }

    #[test]
    fn what_cannot_be_sorted_by_is_refused() {
        assert!(Order::asked(&TAG, Some("namespace"), None).is_err());
        assert!(Order::asked(&NAMESPACE, Some("namespace"), None).is_ok());
        assert!(Order::asked(&TAG, None, Some("up")).is_err());
        let order = Order::asked(&TAG, None, None).expect("an order");
        let page = Page {
            limit: 1,
            marker: Some("gone".into()),
        };
        let refused = order.page(&TAG, vec![("a", 1)], &page).expect_err("refused");
        assert_eq!(refused.status().as_u16(), 404);
    }
}
