//! Finds the names of headers and parameters in a service's source code.
//!
//! ```text
//! headers      string literals that begin with x-, appear in a statement about headers, or are standard header names
//! parameters   string literals that are looked up by name, and all literals in a function that iterates over the query, in
//!              the constants that it uses and in the functions that it calls
//! ```
//! The scan finds more names than the service reads, but needs no annotations, so a forgotten one cannot hide a name. A test that
//! sends an extra name does no harm.

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::Path;
use std::sync::LazyLock;

use regex::Regex;

/// Headers of requests that have no `x-`.
const STANDARD: [&str; 42] = [
    "accept",
    "accept-charset",
    "accept-encoding",
    "accept-language",
    "access-control-request-headers",
    "access-control-request-method",
    "authorization",
    "cache-control",
    "connection",
    "content-disposition",
    "content-encoding",
    "content-language",
    "content-length",
    "content-md5",
    "content-range",
    "content-type",
    "cookie",
    "date",
    "destination",
    "etag",
    "expect",
    "expires",
    "forwarded",
    "from",
    "host",
    "if-match",
    "if-modified-since",
    "if-none-match",
    "if-range",
    "if-unmodified-since",
    "last-modified",
    "max-forwards",
    "origin",
    "pragma",
    "proxy-authorization",
    "range",
    "referer",
    "te",
    "trailer",
    "transfer-encoding",
    "upgrade",
    "user-agent",
];

/// What stands before the name of a parameter that is asked for.
const ASKS_BY_NAME: [&str; 4] = [".filter(", ".filters(", ".flag(", ".flag_present("];

/// A pattern that is prepared when it is needed first.
type Pattern = LazyLock<Regex>;

macro_rules! pattern {
    ($text:expr) => {
        LazyLock::new(|| Regex::new($text).expect("a good pattern"))
    };
}

/// Comments, texts and letters, so that quotes in one of them are not taken for the beginning of another.
static TOKENS: Pattern = pattern!(r##" *//[^\n]*|r#"((?s:.*?))"#|"((?s:[^"\\]|\\.)*)"|'(?:\\'|\\[^']*|[^\\'])'"##);
static HEADER: Pattern = pattern!("^[a-z][a-z0-9]*(?:-[a-z0-9]+)*-?$");
static PARAMETER: Pattern = pattern!(r"^[A-Za-z][\w.:-]*$");
static CONSTANT: Pattern = pattern!(r"\b[A-Z][A-Z0-9_]+\b");
static GOES_THROUGH: Pattern =
    pattern!(r"\.query\b|\bquery: &|\bquery\.iter|\.(?:filters?|flag|flag_present)\([a-z_]+\)");
static ITEM: Pattern =
    pattern!(r"(?m)^( *)(?:pub(?:\([a-z]+\))? )?(?:async )?(fn|const|static) ([A-Za-z_][A-Za-z0-9_]*)");

/// The headers that the sources in some folders, or single files of them, may read.
pub(super) fn header_names(places: &[&str]) -> BTreeSet<String> {
    sources(places).iter().flat_map(Source::headers).collect()
}

/// The parameters of queries that the sources in some folders, or single files of them, may read.
pub(super) fn parameter_names(places: &[&str]) -> BTreeSet<String> {
    sources(places).iter().flat_map(Source::parameters).collect()
}

/// The names that a table lacks. One that ends with a hyphen stands for all that begin so, of which the table has one.
pub(super) fn unlisted<'a>(found: &BTreeSet<String>, table: impl IntoIterator<Item = &'a str>) -> Vec<String> {
    let table: BTreeSet<String> = table.into_iter().map(str::to_ascii_lowercase).collect();
    let listed = |name: &String| {
        let name = name.to_ascii_lowercase();
        table.contains(&name) || (name.ends_with('-') && table.iter().any(|known| known.starts_with(&name)))
    };
    found.iter().filter(|name| !listed(name)).cloned().collect()
}

fn sources(places: &[&str]) -> Vec<Source> {
    let mut files = Vec::new();
    for place in places {
        let before = files.len();
        collect(Path::new(place), &mut files);
        assert!(files.len() > before, "there are no sources in {place}");
    }
    files.iter().map(|text| Source::read(text)).collect()
}

fn collect(place: &Path, files: &mut Vec<String>) {
    if place.is_dir() {
        let entries = std::fs::read_dir(place).expect("a folder of sources");
        for entry in entries {
            collect(&entry.expect("an entry").path(), files);
        }
        return;
    }
    let name = place.file_stem().and_then(|name| name.to_str()).unwrap_or_default();
    let of_tests =
        name.ends_with("tests") || name == "testing" || place.iter().any(|part| part == "tests" || part == "testing");
    if !of_tests && place.extension().is_some_and(|kind| kind == "rs") {
        files.push(std::fs::read_to_string(place).expect("a source is text"));
    }
}

/// One file without its tests.
struct Source {
    /// The code, a quotation mark for each text.
    code: String,
    /// The texts, each with its place in the code.
    texts: Vec<(usize, String)>,
}

/// A function or a constant.
struct Item<'a> {
    name: &'a str,
    is_constant: bool,
    place: Range<usize>,
}

impl Source {
    fn read(text: &str) -> Self {
        let end = text
            .find("\n#[cfg(test)]\nmod ")
            .or(text.find("\n#[cfg(test)]\n#[path"));
        let text = &text[..end.unwrap_or(text.len())];
        let (mut code, mut texts, mut at) = (String::new(), Vec::new(), 0);
        for token in TOKENS.captures_iter(text) {
            let whole = token.get(0).expect("the whole match");
            code.push_str(&text[at..whole.start()]);
            if let Some(found) = token.get(1).or(token.get(2)) {
                texts.push((code.len(), found.as_str().to_owned()));
                code.push('"');
            }
            at = whole.end();
        }
        code.push_str(&text[at..]);
        Self { code, texts }
    }

    fn headers(&self) -> BTreeSet<String> {
        let items: Vec<_> = self.items().collect();
        let texts = self.texts.iter().filter(|(at, text)| {
            let own = text.starts_with("x-") || STANDARD.contains(&text.as_str());
            let constant = items.iter().find(|item| item.is_constant && item.place.contains(at));
            HEADER.is_match(text)
                && (own || self.speaks_of_headers(*at) || constant.is_some_and(|item| self.names_a_header(item.name)))
        });
        let constants = CONSTANT.find_iter(&self.code);
        let constants = constants.map(|name| name.as_str().to_ascii_lowercase().replace('_', "-"));
        let constants = constants.filter(|name| STANDARD.contains(&name.as_str()));
        texts.map(|(_, text)| text.clone()).chain(constants).collect()
    }

    /// Whether a constant is used where headers are spoken of.
    fn names_a_header(&self, constant: &str) -> bool {
        places(&self.code, constant).any(|at| self.speaks_of_headers(at))
    }

    /// Whether the statement that a place is in speaks of headers before it.
    fn speaks_of_headers(&self, at: usize) -> bool {
        let before = &self.code[..at];
        let statement = &before[before.rfind([';', '{', '}']).map_or(0, |end| end + 1)..];
        statement.to_ascii_lowercase().contains("header")
    }

    fn parameters(&self) -> BTreeSet<String> {
        let through = self.through_the_query();
        let texts = self.texts.iter().filter(|(at, text)| {
            let before = self.code[..*at].trim_end();
            let named = ASKS_BY_NAME.iter().any(|asking| before.ends_with(asking));
            named || (PARAMETER.is_match(text) && through.iter().any(|item| item.place.contains(at)))
        });
        texts.map(|(_, text)| text.clone()).collect()
    }

    /// The functions that go through the query, and all that they name, and so on.
    fn through_the_query(&self) -> Vec<Item<'_>> {
        let (mut found, mut others): (Vec<_>, Vec<_>) = self
            .items()
            .partition(|item| GOES_THROUGH.is_match(&self.code[item.place.clone()]));
        let mut looked_at = 0;
        while looked_at < found.len() {
            let code = &self.code[found[looked_at].place.clone()];
            let (named, rest) = others
                .into_iter()
                .partition(|item: &Item<'_>| places(code, item.name).next().is_some());
            found.extend::<Vec<_>>(named);
            others = rest;
            looked_at += 1;
        }
        found
    }

    fn items(&self) -> impl Iterator<Item = Item<'_>> {
        ITEM.captures_iter(&self.code).map(move |item| {
            let (_, [indent, kind, name]) = item.extract();
            let start = item.get(0).expect("the whole match").start();
            let is_constant = kind != "fn";
            let end = if is_constant {
                ";\n".to_owned()
            } else {
                format!("\n{indent}}}")
            };
            let length = self.code[start..].find(&end).unwrap_or(self.code.len() - start);
            Item {
                name,
                is_constant,
                place: start..start + length,
            }
        })
    }
}

/// Where a name stands in code, as a whole word.
fn places<'a>(code: &'a str, name: &'a str) -> impl Iterator<Item = usize> + 'a {
    let word = |c: char| c.is_alphanumeric() || c == '_';
    let found = code.match_indices(name).map(|(at, _)| at);
    found.filter(move |at| !code[..*at].ends_with(word) && !code[at + name.len()..].starts_with(word))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(list: impl IntoIterator<Item = String>) -> Vec<String> {
        list.into_iter().collect()
    }

    #[test]
    fn headers_are_found_as_texts_and_as_constants() {
        let code = r##"
            use http::header::{CONTENT_TYPE, RANGE};
            const VERSION: &str = "api-version"; // "x-in-a-comment"
            const OTHER: &str = "other-version";
            fn f(headers: &HeaderMap) {
                let version = call.header(VERSION);
                say(OTHER);
                let tag = ('"', text("if-match"), r#"x-raw"#);
                let own = headers.get("own-name");
                let other = ["no-name", "GET"];
                log("x-said: \"x-quoted\"");
            }
            #[cfg(test)]
            mod tests { const X: &str = "x-of-a-test"; }
        "##;
        let code = code.replace("\n            ", "\n");
        let expected = ["api-version", "content-type", "if-match", "own-name", "range", "x-raw"];
        assert_eq!(of(Source::read(&code).headers()), expected);
    }

    #[test]
    fn parameters_are_found_by_name_and_where_the_query_is_gone_through() {
        let code = r#"
const KNOWN: [&str; 2] = ["in-a-list", "b"];

fn by_name(call: &Call) {
    let (a, other) = (call.filter("by-name"), "elsewhere");
}

fn through(call: &Call) {
    for (name, value) in &call.query {
        take(name, value);
    }
}

fn take(name: &str, value: &str) {
    match name {
        "in-a-match" => {}
        _ => KNOWN.contains(name),
    }
}
"#;
        let expected = ["b", "by-name", "in-a-list", "in-a-match"];
        assert_eq!(of(Source::read(code).parameters()), expected);
    }

    #[test]
    fn a_table_lacks_what_it_does_not_name() {
        let found = ["x-a", "x-b-", "x-c-"].map(str::to_owned).into();
        assert_eq!(unlisted(&found, ["X-A", "x-b-1", "x-d"]), ["x-c-"]);
    }
}
