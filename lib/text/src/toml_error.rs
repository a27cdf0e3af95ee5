//! Removes quoted values from TOML parse errors, because the file may have a password in a URL, or one pasted by mistake.

use std::fmt::Display;

const STRING: &str = "string \"";
const EXPECTED: &str = "\", expected";

/// The error's text with its line number and key, but without the values that it quotes.
pub fn toml_error(error: &impl Display) -> String {
    let text = error.to_string();
    text.lines().filter_map(without_value).collect::<Vec<_>>().join("\n")
}

fn without_value(line: &str) -> Option<String> {
    let quoted = line.split_once('|');
    if let Some((number, source)) = quoted.filter(|(start, _)| start.trim().bytes().all(|byte| byte.is_ascii_digit())) {
        // The blank before `=` tells a key from a secret in Base64.
        let (key, _) = source.split_once(" =")?;
        let is_key = key.trim().chars().all(|c| c.is_alphanumeric() || "_-.".contains(c));
        return is_key.then(|| format!("{number}|{key} = ..."));
    }
    Some(match (line.split_once(STRING), line.rsplit_once(EXPECTED)) {
        (Some((before, _)), Some((_, after))) => format!("{before}string, expected{after}"),
        _ => line.to_owned(),
    })
}
