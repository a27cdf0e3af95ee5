//! The direction of imports within `proxy`: `swift` may use `s3`, and both may use `rules` and the crate's other modules.
//! Those use neither API, so `s3` cannot reach `swift` through them.

use super::TrackedFile;

pub(super) fn check(tree: &[TrackedFile]) -> Vec<String> {
    tree.iter().flat_map(complaints).collect()
}

fn complaints(file: &TrackedFile) -> Vec<String> {
    let TrackedFile { path, text } = file;
    let within = path.strip_prefix("proxy/src/").filter(|rest| rest.ends_with(".rs"));
    let forbidden: &[&str] = match within.and_then(|rest| rest.split('/').next()) {
        None | Some("swift") => return Vec::new(),
        Some("s3") => &["swift"],
        Some(_) => &["s3", "swift"],
    };
    let mut found = Vec::new();
    let mut in_use = false;
    for (number, line) in (1_usize..).zip(text.lines()) {
        let code = line.split("//").next().unwrap_or_default().trim();
        in_use |= code.starts_with("use ") || (code.starts_with("pub") && code.contains(" use "));
        let words = code.split(|letter: char| !letter.is_alphanumeric() && !matches!(letter, '_' | ':'));
        let names = words
            .filter(|word| in_use || word.contains("::"))
            .flat_map(|word| word.split("::"));
        for name in names.filter(|name| forbidden.contains(name)) {
            found.push(format!(
                "{path}:{number}: must not use {name}; move what is shared to proxy/src/rules"
            ));
        }
        in_use &= !code.ends_with(';');
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn imports_against_the_direction_are_noticed() {
        for (path, text, expected) in [
            ("s3/read.rs", "use crate::swift::large;", 1),
            ("s3/read.rs", "use crate::{\n    host,\n    swift as other,\n};", 1),
            ("s3/mod.rs", "let routes = super::swift::ROUTES;", 1),
            ("rules/quota.rs", "pub(crate) use crate::{s3, swift};", 2),
            ("host.rs", "use crate::swift::path;", 1),
            ("s3/read.rs", "use crate::rules::expiry; // Not swift::expiry.", 0),
            ("rules/settings.rs", "use s3s::Body;\nconst NAME: &str = \"swift\";", 0),
            ("swift/info.rs", "use crate::s3::list;", 0),
            ("lib.rs", "pub mod swift;", 0),
        ] {
            let file = TrackedFile {
                path: format!("proxy/src/{path}"),
                text: text.into(),
            };
            assert_eq!(complaints(&file).len(), expected, "{path}: {text}");
        }
    }
}
