//! Rules for the manual as a book: every page is a chapter, its links work in the built book, and the links that released
//! programs print still resolve.

use std::collections::BTreeSet;

use super::TrackedFile;
use super::links::{Paths, is_page, links, prose, resolve};

const SUMMARY: &str = "docs/SUMMARY.md";
/// What the messages and alert rules of released versions name under `docs/`. A release adds to this list; nothing leaves it.
const PRINTED: &str = include_str!("printed-links.txt");

pub(super) fn check(tree: &[TrackedFile]) -> Vec<String> {
    let mut found = chapters(tree);
    found.extend(printed(tree, PRINTED));
    found
}

fn chapters(tree: &[TrackedFile]) -> Vec<String> {
    let named = |path: &str| tree.iter().find(|file| file.path == path);
    let in_summary = named(SUMMARY).into_iter().flat_map(targets);
    let listed: BTreeSet<String> = in_summary.map(|(_, path)| path).collect();
    let settings = named("book.toml").map_or("", |file| file.text.as_str());
    let mut found = Vec::new();
    for page in tree.iter().filter(|file| is_page(file) && file.path != SUMMARY) {
        let Some(name) = page.path.strip_prefix("docs/") else {
            continue;
        };
        // A page that only points to its new name is no chapter.
        let redirect = format!("\"/{}.html\" = ", name.trim_end_matches(".md"));
        if !listed.contains(&page.path) && !settings.contains(&redirect) {
            found.push(format!("{}: list it in {SUMMARY}", page.path));
        }
        for (number, path) in targets(page) {
            let is_picture = path.starts_with("docs/") && (path.ends_with(".png") || path.ends_with(".svg"));
            if path != page.path && !is_picture && !listed.contains(&path) {
                let advice = "link a chapter, or name the file in backticks";
                found.push(format!("{}:{number}: {path} is not in the book; {advice}", page.path));
            }
        }
    }
    found
}

/// The files that a page links, from the top of the tree, each with the number of its line.
fn targets(page: &TrackedFile) -> Vec<(usize, String)> {
    let mut found = Vec::new();
    for (number, line) in prose(page) {
        for target in links(line).filter_map(|link| resolve(&page.path, link)) {
            found.push((number, target.split('#').next().unwrap_or_default().to_owned()));
        }
    }
    found
}

fn printed(tree: &[TrackedFile], list: &str) -> Vec<String> {
    let there = Paths::of(tree);
    let gone = list.lines().filter(|link| !there.has(&format!("docs/{link}")));
    gone.map(|link| format!("docs/{link}: a released program prints this link; keep the page and its anchor"))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tree_with(path: &str, text: &str) -> Vec<TrackedFile> {
        let tree = [
            ("book.toml", "\"/old.html\" = \"a.html\""),
            (SUMMARY, "- [A](a.md)\n- [B](design/b.md)"),
            ("docs/a.md", "## Part"),
            ("docs/old.md", "Now [A](a.md)."),
            (path, text),
        ];
        let files = tree.map(|(path, text)| TrackedFile {
            path: path.into(),
            text: text.into(),
        });
        files.into()
    }

    #[test]
    fn a_page_that_is_no_chapter_is_refused() {
        assert!(chapters(&tree_with("docs/design/b.md", "")).is_empty());
        assert!(chapters(&tree_with("README.md", "[licence](LICENSE)")).is_empty());
        assert_eq!(chapters(&tree_with("docs/c.md", "")).len(), 1);
    }

    #[test]
    fn a_link_that_the_built_book_lacks_is_refused() {
        let of = |link: &str| chapters(&tree_with("docs/design/b.md", &format!("[x]({link})"))).len();
        for good in ["../a.md#part", "#here", "../images/a.png", "https://example.org/"] {
            assert_eq!(of(good), 0, "{good}");
        }
        for bad in ["../../README.md", "../../a.png", "../old.md", "../images/"] {
            assert_eq!(of(bad), 1, "{bad}");
        }
    }

    #[test]
    fn a_printed_link_must_stay() {
        let tree = tree_with("README.md", "");
        assert!(printed(&tree, "a.md\na.md#part\nold.md\n").is_empty());
        assert_eq!(printed(&tree, "gone.md\na.md#gone\n").len(), 2);
    }
}
