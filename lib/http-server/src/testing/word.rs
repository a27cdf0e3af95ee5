//! The headers and query parameters that a test adds to a request, and the notation that lists them.

/// Parameters and headers that a request says at once.
///
/// ```text
/// ?symlink=get                                              a parameter
/// x-copy-from: d/o                                          a header
/// x-copy-from: d/o + x-copy-from-account: {account}         several; names in braces are filled in
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Word {
    /// As it was listed, filled in.
    pub text: String,
    /// Names and values of parameters; without a value where none was listed.
    pub parameters: Vec<(String, Option<String>)>,
    /// Names and values of headers.
    pub headers: Vec<(String, String)>,
}

impl Word {
    /// Reads a word; `ids` are what stands for names in braces: `("{account}", "AUTH_p")`.
    ///
    /// # Panics
    /// For a part that is neither a parameter nor a header.
    #[must_use]
    pub fn read(text: &str, ids: &[(&str, &str)]) -> Self {
        let text = ids
            .iter()
            .fold(text.to_owned(), |text, (name, id)| text.replace(name, id));
        let (mut parameters, mut headers) = (Vec::new(), Vec::new());
        for part in text.split(" + ") {
            if let Some(parameter) = part.strip_prefix('?') {
                let (name, value) = parameter
                    .split_once('=')
                    .map_or((parameter, None), |(name, value)| (name, Some(value.to_owned())));
                parameters.push((name.to_owned(), value));
            } else {
                let (name, value) = part.split_once(": ").expect("a header");
                headers.push((name.to_owned(), value.to_owned()));
            }
        }
        Self {
            text,
            parameters,
            headers,
        }
    }

    /// Words as they are listed, then one for each of these parameters and headers, whose value does not matter.
    #[must_use]
    pub fn table(listed: &[&str], parameters: &str, headers: &str, ids: &[(&str, &str)]) -> Vec<Self> {
        let listed = listed.iter().map(|word| Self::read(word, ids));
        listed
            .chain(Self::parameters(parameters))
            .chain(Self::headers(headers))
            .collect()
    }

    /// One word for each of these parameters, whose value does not matter.
    #[must_use]
    pub fn parameters(names: &str) -> Vec<Self> {
        let words = names
            .split_whitespace()
            .map(|name| Self::read(&format!("?{name}=1"), &[]));
        words.collect()
    }

    /// One word for each of these headers, whose value does not matter.
    #[must_use]
    pub fn headers(names: &str) -> Vec<Self> {
        let words = names
            .split_whitespace()
            .map(|name| Self::read(&format!("{name}: 1"), &[]));
        words.collect()
    }

    /// A path with the parameters behind it.
    #[must_use]
    pub fn behind(&self, path: &str) -> String {
        let mut path = path.to_owned();
        for (name, value) in &self.parameters {
            path.push(if path.contains('?') { '&' } else { '?' });
            path.push_str(name);
            if let Some(value) = value {
                path.push('=');
                path.push_str(value);
            }
        }
        path
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_word_is_one_part_or_several() {
        let word = Word::read("?a=b=c + ?d + x-e: {id}: f", &[("{id}", "1")]);
        let parameters = [("a".to_owned(), Some("b=c".to_owned())), ("d".to_owned(), None)];
        assert_eq!(word.parameters, parameters);
        assert_eq!(word.headers, [("x-e".to_owned(), "1: f".to_owned())]);
        assert_eq!(
            (word.behind("/p"), word.behind("/p?q")),
            ("/p?a=b=c&d".into(), "/p?q&a=b=c&d".into())
        );
        assert_eq!(Word::parameters("a b")[1], Word::read("?b=1", &[]));
        assert_eq!(Word::headers("x-a x-b")[1], Word::read("x-b: 1", &[]));
    }
}
