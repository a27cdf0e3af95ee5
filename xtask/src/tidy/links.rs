//! Link rules for pages and module headers: every link target and anchor must exist, and so must every source file and page
//! that they name in backticks. Every page under `docs/` that any other file names must also exist.

use std::collections::{BTreeMap, BTreeSet};

use super::TrackedFile;

/// How names end that are looked for. One of another kind may be a file of a user, or of another project.
const ENDINGS: [&str; 4] = [".rs", ".md", ".ts", ".tsx"];
/// The tests of these rules name pages that do not exist.
const RULES: &str = "xtask/src/tidy/";

pub(super) fn check(tree: &[TrackedFile]) -> Vec<String> {
    let there = Paths::of(tree);
    tree.iter().flat_map(|file| complaints(file, &there)).collect()
}

/// The paths of the tree.
pub(super) struct Paths<'a> {
    /// Of files and of folders, whole.
    whole: BTreeSet<&'a str>,
    /// Of files, from any of their names on: a module may be called by the end of its path.
    ends: BTreeSet<&'a str>,
    /// The anchors of each page.
    anchors: BTreeMap<&'a str, BTreeSet<String>>,
}

impl<'a> Paths<'a> {
    pub(super) fn of(tree: &'a [TrackedFile]) -> Self {
        let (mut whole, mut ends) = (BTreeSet::new(), BTreeSet::new());
        for TrackedFile { path, .. } in tree {
            whole.insert(path.as_str());
            ends.insert(path.as_str());
            for (at, _) in path.match_indices('/') {
                whole.insert(&path[..at]);
                ends.insert(&path[at + 1..]);
            }
        }
        let pages = tree.iter().filter(|file| is_page(file));
        let anchors = pages.map(|page| (page.path.as_str(), anchors(page))).collect();
        Self { whole, ends, anchors }
    }

    /// Whether a path from the top of the tree is there, and the anchor after its `#`.
    pub(super) fn has(&self, target: &str) -> bool {
        match target.split_once('#') {
            Some((page, anchor)) => self.anchors.get(page).is_some_and(|known| known.contains(anchor)),
            None => target.is_empty() || self.whole.contains(target),
        }
    }
}

/// Where a link of the page `from` leads, from the top of the tree and with its anchor; `None` if that is above the top.
pub(super) fn resolve(from: &str, link: &str) -> Option<String> {
    if link.starts_with('#') {
        return Some(format!("{from}{link}"));
    }
    let folder = from.rsplit_once('/').map_or("", |(folder, _)| folder);
    let mut names = Vec::new();
    for name in folder.split('/').chain(link.split('/')) {
        if name == ".." {
            names.pop()?;
        } else if !matches!(name, "" | ".") {
            names.push(name);
        }
    }
    Some(names.join("/"))
}

/// The anchors that mdBook and GitHub give to a page's headings, and those written as `<a id="...">`.
fn anchors(page: &TrackedFile) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    for (_, line) in prose(page) {
        let written = line.split("<a id=\"").skip(1).filter_map(|rest| rest.split('"').next());
        found.extend(written.map(str::to_owned));
        let heading = line.strip_prefix('#').map(|rest| rest.trim_start_matches('#'));
        let Some(title) = heading.and_then(|rest| rest.strip_prefix(' ')) else {
            continue;
        };
        let mut plain = title.trim().to_lowercase().replace(' ', "-");
        plain.retain(|c| c.is_alphanumeric() || "-_".contains(c));
        // A repeated heading gets a number.
        let (mut anchor, mut repeats) = (plain.clone(), 0);
        while found.contains(&anchor) {
            repeats += 1;
            anchor = format!("{plain}-{repeats}");
        }
        found.insert(anchor);
    }
    found
}

pub(super) fn is_page(file: &TrackedFile) -> bool {
    file.path.ends_with(".md")
}

fn complaints(file: &TrackedFile, there: &Paths<'_>) -> Vec<String> {
    let mut found = Vec::new();
    let is_dead = |link: &str| !resolve(&file.path, link).is_some_and(|target| there.has(&target));
    for (number, line) in prose(file).filter(|_| is_page(file) || file.path.ends_with(".rs")) {
        // Links of a comment are rustdoc's, which looks after them itself.
        let dead = links(line).filter(|link| is_page(file) && is_dead(link));
        let gone = names(line).filter(|name| !there.ends.contains(*name));
        let missing = dead.chain(gone);
        found.extend(missing.map(|name| format!("{}:{number}: {name} is not there", file.path)));
    }
    let cites = !is_page(file) && !file.path.starts_with(RULES);
    for (number, line) in (1..).zip(file.text.lines()).filter(|_| cites) {
        let gone = cited_pages(line).filter(|page| !there.has(page));
        found.extend(gone.map(|page| format!("{}:{number}: {page} is not there", file.path)));
    }
    found.sort();
    found.dedup();
    found
}

/// The pages under `docs/` that a comment or a message names, with their anchors.
fn cited_pages(line: &str) -> impl Iterator<Item = &str> {
    let searched = if line.contains("docs/") { line } else { "" };
    let words = searched.split(|c: char| !c.is_ascii_alphanumeric() && !"/._-#".contains(c));
    let paths = words.map(|word| word.trim_end_matches('.'));
    paths.filter(|path| path.starts_with("docs/") && (path.ends_with(".md") || path.contains(".md#")))
}

/// The numbered lines of a page, or of the comment at the top of a module, without drawings and commands.
pub(super) fn prose(file: &TrackedFile) -> impl Iterator<Item = (usize, &str)> {
    let mark = if is_page(file) { "" } else { "//!" };
    let mut in_block = false;
    let lines = (1..).zip(file.text.lines());
    lines.filter_map(move |(number, line)| {
        let line = line.strip_prefix(mark)?;
        let is_fence = line.trim_start().starts_with("```");
        in_block ^= is_fence;
        (!is_fence && !in_block).then_some((number, line))
    })
}

/// The links of a line that stay inside of the tree.
pub(super) fn links(line: &str) -> impl Iterator<Item = &str> {
    let targets = line.split("](").skip(1).filter_map(|rest| rest.split(')').next());
    targets.filter(|target| !target.is_empty() && !target.contains(':'))
}

/// The source files and pages that are named in backticks.
fn names(line: &str) -> impl Iterator<Item = &str> {
    let quoted = line.split('`').skip(1).step_by(2);
    let words = quoted.filter(|text| !text.contains([' ', '*']) && !text.starts_with('.'));
    words.filter(|word| ENDINGS.iter().any(|ending| word.ends_with(*ending)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(path: &str, text: &str) -> usize {
        let tree = [("docs/a.md", "## Part"), ("store/src/quorum.rs", ""), (path, text)];
        let tree = tree.map(|(path, text)| TrackedFile {
            path: path.into(),
            text: text.into(),
        });
        check(&tree).len()
    }

    #[test]
    fn a_link_to_a_file_that_is_not_there_is_refused() {
        for good in [
            "[a](a.md), [its part](a.md#part), [here](#here)\n# Here",
            "[a](../docs/a.md), [a folder](../store/), [the top](..)",
            "[elsewhere](https://example.org/gone.md)",
            "```sh\n[gone](gone.md)\n```",
        ] {
            assert_eq!(of("docs/b.md", good), 0, "{good}");
        }
        assert_eq!(of("docs/b.md", "[gone](gone.md), [a](a.md), [above](../../a.md)"), 2);
        assert_eq!(of("docs/b.md", "[from the top](docs/a.md)"), 1);
        assert_eq!(of("README.md", "[from the top](docs/a.md)"), 0);
    }

    #[test]
    fn a_link_to_an_anchor_that_is_not_there_is_refused() {
        let page = "## `[proxy]`: role `a_b`\n# Twice\n# Twice\n<a id=\"old\"></a>\n```sh\n# comment\n```\n";
        for good in ["#proxy-role-a_b", "#twice", "#twice-1", "b.md#old"] {
            assert_eq!(of("docs/b.md", &format!("{page}[x]({good})")), 0, "{good}");
        }
        for bad in ["#part", "#twice-2", "#comment", "a.md#twice", "a.md#Part"] {
            assert_eq!(of("docs/b.md", &format!("{page}[x]({bad})")), 1, "{bad}");
        }
    }

    #[test]
    fn every_message_is_held_to_the_pages_that_it_names() {
        for path in ["store/src/lib.rs", "packaging/rules.yml", "tests/run.py"] {
            assert_eq!(of(path, "\"see docs/a.md#part.\", \"docs/index.html\""), 0, "{path}");
            assert_eq!(of(path, "\"see docs/a.md#gone\", \"docs/gone.md\""), 2, "{path}");
        }
    }

    #[test]
    fn a_file_that_is_named_and_not_there_is_refused() {
        for good in [
            "`store/src/quorum.rs`, `src/quorum.rs`, `quorum.rs`",
            "`.rs`, `*.rs`, `cat gone.md`, `gone.toml`, gone.rs",
        ] {
            assert_eq!(of("docs/b.md", good), 0, "{good}");
            assert_eq!(of("store/src/lib.rs", &format!("//! {good}")), 0, "{good}");
        }
        for bad in ["`store/quorum.rs`", "`rum.rs`", "`docs/gone.md`"] {
            assert_eq!(of("docs/b.md", bad), 1, "{bad}");
            assert_eq!(of("store/src/lib.rs", &format!("//! {bad}")), 1, "{bad}");
        }
    }

    #[test]
    fn every_comment_is_held_to_the_pages_that_it_names() {
        assert_eq!(of("store/src/lib.rs", "// See docs/a.md, or `gone.rs`."), 0);
        for bad in ["// See docs/gone.md.", "    /// (`docs/design/gone.md#part`)"] {
            assert_eq!(of("store/src/lib.rs", bad), 1, "{bad}");
        }
    }
}
