//! Prints results. Whoever can write to a bucket chooses the names in it, and a terminal would obey their control characters.

use halo_cli::terminal;
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use serde_json::Value;

const TEXT_CHARS_MAX: usize = 2000;

#[derive(Clone, Copy)]
pub struct Output {
    pub json: bool,
}

impl Output {
    pub fn result(self, document: &Value, sentence: &str) {
        terminal::line(if self.json {
            ascii_json(document)
        } else {
            printable(sentence)
        });
    }

    pub fn table<const N: usize>(self, document: &Value, header: [&str; N], rows: impl Iterator<Item = [String; N]>) {
        if self.json {
            terminal::line(ascii_json(document));
            return;
        }
        let mut table = terminal::table(&header);
        for row in rows {
            table.add_row(Vec::from(row.map(|cell| printable(&cell))));
        }
        terminal::line(table.to_string());
    }
}

pub fn printable(text: &str) -> String {
    let (start, rest) = text.split_at(text.char_indices().nth(TEXT_CHARS_MAX).map_or(text.len(), |(at, _)| at));
    let escaped = start
        .escape_debug()
        .to_string()
        .replace("\\'", "'")
        .replace("\\\"", "\"");
    escaped + if rest.is_empty() { "" } else { "..." }
}

/// JSON itself escapes only the control characters below the space.
pub fn ascii_json(document: &Value) -> String {
    let mut ascii = String::new();
    for unit in format!("{document:#}").encode_utf16() {
        match u8::try_from(unit) {
            Ok(byte @ 0..=b'~') => ascii.push(char::from(byte)),
            _ => ascii.push_str(&format!("\\u{unit:04x}")),
        }
    }
    ascii
}

/// It disappears when it is dropped.
pub fn progress(total: u64, template: &str) -> ProgressBar {
    let style = ProgressStyle::with_template(template).unwrap_or_else(|_| ProgressStyle::default_bar());
    ProgressBar::new(total)
        .with_style(style)
        .with_finish(ProgressFinish::AndClear)
}
