//! Exports in the form of RFC 4180.

use crate::{Hours, Statements};

/// A document that is also a table.
pub trait Csv {
    /// With a header.
    fn csv(&self) -> String;
}

/// A spreadsheet runs a cell that looks like a formula, even in quotes. One that splits at semicolons finds cells inside ours.
fn cell(text: &str) -> String {
    let (mut plain, mut begins) = (String::new(), true);
    for letter in text.chars() {
        if begins && "=+-@＝＋－＠".contains(letter) {
            plain.push('\'');
        }
        plain.push(if letter.is_control() { ' ' } else { letter });
        begins = letter == ';' || begins && (letter.is_whitespace() || letter.is_control() || letter == '"');
    }
    match plain.contains([',', ';', '"']) {
        true => format!("\"{}\"", plain.replace('"', "\"\"")),
        false => plain,
    }
}

fn row<const N: usize>(cells: [&str; N]) -> String {
    cells.map(cell).join(",") + "\r\n"
}

impl Csv for Statements {
    fn csv(&self) -> String {
        let mut text = "month,closed,project,name,meter,from,count,quantity,unit,price,cost,currency\r\n".to_owned();
        let (closed, currency) = (self.closed.to_string(), self.currency.as_deref().unwrap_or_default());
        for of in &self.statements {
            for line in &of.lines {
                let price = line.price.as_deref().unwrap_or_default();
                text += &row([
                    &self.month,
                    &closed,
                    &of.project,
                    &of.name,
                    &line.meter,
                    &line.from,
                    &line.count,
                    &line.quantity,
                    &line.unit,
                    price,
                    &line.cost,
                    currency,
                ]);
            }
        }
        text
    }
}

impl Csv for Hours {
    fn csv(&self) -> String {
        let mut text = "project,hour,meter,count,unit\r\n".to_owned();
        text.extend(
            self.hours
                .iter()
                .map(|line| row([&self.project, &line.hour, &line.meter, &line.count, &line.unit])),
        );
        text
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_name_stays_text() {
        for (name, written) in [
            ("a-b@c", "a-b@c"),
            ("=1+1", "'=1+1"),
            ("\t @x", "  '@x"),
            ("a;-1", "\"a;'-1\""),
            ("a,\"b\"\r\n", "\"a,\"\"b\"\"  \""),
        ] {
            assert_eq!(super::cell(name), written);
        }
    }
}
