//! Parses the headers of a browser form, for both edges: the multipart boundary and a field's names. Each edge reads the fields
//! itself, because an S3 form has one file after some short fields, while a Swift form has many files.

/// The longest boundary, in bytes; RFC 2046 has 70.
const BOUNDARY_BYTES_MAX: usize = 200;

/// The boundary that a content type names, when it is a form's.
pub(crate) fn boundary(content_type: &str) -> Option<String> {
    let (kind, parameters) = content_type.split_once(';')?;
    if !kind.trim().eq_ignore_ascii_case("multipart/form-data") {
        return None;
    }
    let value = parameter(parameters, "boundary")?;
    (!value.is_empty() && value.len() <= BOUNDARY_BYTES_MAX).then_some(value)
}

/// A parameter of a header's value: `; name=value` or `; name="value"`, with `\"` for a quote.
pub(crate) fn parameter(text: &str, wanted: &str) -> Option<String> {
    let mut rest = text.trim_start_matches([';', ' ', '\t']);
    while let Some((name, after)) = rest.split_once('=') {
        let (value, next) = match after.strip_prefix('"') {
            Some(quoted) => unquoted(quoted)?,
            None => {
                let end = after.find(';').unwrap_or(after.len());
                (after[..end].trim().to_owned(), &after[end..])
            }
        };
        if name.trim().eq_ignore_ascii_case(wanted) {
            return Some(value);
        }
        rest = next.trim_start_matches([';', ' ', '\t']);
    }
    None
}

fn unquoted(text: &str) -> Option<(String, &str)> {
    let mut value = String::new();
    let mut characters = text.char_indices();
    while let Some((at, c)) = characters.next() {
        match c {
            '"' => return Some((value, &text[at + 1..])),
            '\\' => match characters.next()? {
                (_, next @ ('"' | '\\')) => value.push(next),
                (_, next) => value.extend(['\\', next]),
            },
            _ => value.push(c),
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn boundaries_are_found_in_content_types() {
        for (content_type, found) in [
            ("multipart/form-data; boundary=x", Some("x")),
            ("multipart/form-data; boundary=\"a b\"", Some("a b")),
            ("Multipart/Form-Data; charset=utf-8; Boundary=\"a;b\"", Some("a;b")),
            ("multipart/form-data", None),
            ("multipart/form-data; boundary=", None),
            ("multipart/mixed; boundary=x", None),
        ] {
            assert_eq!(boundary(content_type).as_deref(), found, "{content_type}");
        }
        let long = "x".repeat(BOUNDARY_BYTES_MAX + 1);
        assert_eq!(boundary(&format!("multipart/form-data; boundary={long}")), None);
    }

    #[test]
    fn quotes_within_a_value_are_part_of_it() {
        let head = r#"; name=f; filename="a\"b;c\\d\e.txt""#;
        assert_eq!(parameter(head, "filename").as_deref(), Some(r#"a"b;c\d\e.txt"#));
        assert_eq!(parameter(head, "name").as_deref(), Some("f"));
        assert_eq!(parameter("name=\"unended", "name"), None);
    }
}
