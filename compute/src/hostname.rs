//! Derives a VM's hostname.

/// The longest label of a DNS name.
const LABEL_BYTES_MAX: usize = 63;

/// A DNS label out of any name: letters and digits in lower case, spaces, dots and underscores as hyphens, the rest left
/// out. None when nothing remains.
pub(crate) fn label(name: &str) -> Option<String> {
    let kept = name.chars().filter_map(|c| match c {
        'a'..='z' | '0'..='9' | '-' => Some(c),
        'A'..='Z' => Some(c.to_ascii_lowercase()),
        ' ' | '_' | '.' => Some('-'),
        _ => None,
    });
    let label: String = kept.skip_while(|c| *c == '-').take(LABEL_BYTES_MAX).collect();
    let label = label.trim_end_matches('-');
    (!label.is_empty()).then(|| label.to_owned())
}

/// The label of one machine among several of one name: it ends in the machine's number, whatever has to go before.
pub(crate) fn numbered(label: &str, number: usize) -> String {
    let ending = format!("-{number}");
    let room = LABEL_BYTES_MAX - ending.len();
    let begin = label.get(..room).unwrap_or(label).trim_end_matches('-');
    format!("{begin}{ending}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_name_becomes_a_label_or_nothing() {
        for (name, expected) in [
            ("vm", Some("vm")),
            ("My VM_1.example", Some("my-vm-1-example")),
            ("--x--", Some("x")),
            ("ä", None),
            ("<&\"'\0>", None),
            ("..", None),
        ] {
            assert_eq!(label(name).as_deref(), expected, "{name}");
        }
        let long = label(&format!("{}-b", "a".repeat(62))).expect("a label");
        assert_eq!(long, "a".repeat(62));
    }

    #[test]
    fn numbers_are_never_cut_off() {
        assert_eq!(numbered("vm", 2), "vm-2");
        let long = "a".repeat(63);
        assert_eq!(numbered(&long, 17).len(), 63);
        assert!(numbered(&long, 17).ends_with("a-17"));
    }
}
