//! Regular expressions that clients send. They are compiled and matched on shared threads, so the cost of both is limited.

use std::convert::Infallible;

use openstack::Refusal;
use regex::{Regex, RegexBuilder};
use regex_syntax::ast::parse::Parser;
use regex_syntax::ast::{self, Ast, Flag};

/// The longest expression, in bytes.
const BYTES_MAX: usize = 1024;
/// What an expression may become when it is prepared, in bytes. Matching takes the product of this and the text's length:
/// some milliseconds for the longest name. Two classes such as `\w`, of all languages' letters, fit in.
const SIZE_MAX: usize = 128 << 10;

/// Prepares the expression that a parameter has; none for what is no expression.
pub(super) fn prepare(parameter: &str, text: &str) -> Result<Option<Regex>, Refusal> {
    let refused = |why| Err(Refusal::invalid(parameter, why));
    if text.len() > BYTES_MAX {
        return refused("the expression is too long");
    }
    let Ok(parsed) = Parser::new().parse(text) else {
        return Ok(None);
    };
    if Folding::of(&parsed).is_dear() {
        return refused(r"(?i) cannot be combined with classes such as [a-z] and \pL");
    }
    let mut builder = RegexBuilder::new(text);
    match builder.size_limit(SIZE_MAX).dfa_size_limit(SIZE_MAX).build() {
        Ok(regex) => Ok(Some(regex)),
        Err(regex::Error::Syntax(_)) => Ok(None),
        Err(_) => refused("the expression is too large"),
    }
}

/// What it takes to ignore case. Each letter of a class is looked at, up to a million of them and before any size is
/// known. `\w` and its like have all cases in them already.
#[derive(Default)]
struct Folding {
    ignores_case: bool,
    has_class: bool,
}

impl Folding {
    fn of(parsed: &Ast) -> Self {
        match ast::visit(parsed, Self::default()) {
            Ok(found) => found,
            Err(never) => match never {},
        }
    }

    fn is_dear(&self) -> bool {
        self.ignores_case && self.has_class
    }
}

impl ast::Visitor for Folding {
    type Output = Self;
    type Err = Infallible;

    fn finish(self) -> Result<Self, Infallible> {
        Ok(self)
    }

    fn visit_pre(&mut self, part: &Ast) -> Result<(), Infallible> {
        let flags = match part {
            Ast::Flags(set) => Some(&set.flags),
            Ast::Group(group) => group.flags(),
            _ => None,
        };
        self.ignores_case |= flags.is_some_and(|flags| flags.flag_state(Flag::CaseInsensitive) == Some(true));
        self.has_class |= matches!(part, Ast::ClassUnicode(_) | Ast::ClassBracketed(_));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn case_is_ignored_where_that_costs_little() {
        for cheap in [
            "(?i)^web",
            r"(?i:web) \(\w+\)",
            r"^web \(?i",
            r"[(?i)]\PN",
            r"(?s-i)\PN",
        ] {
            assert!(matches!(prepare("name", cheap), Ok(Some(_))), "{cheap}");
        }
        for dear in [r"(?i)\PN", r"(?i:a|\PN)", "(?i)[^x]", r"(?si)[\w--b]", "(?i)[[a][b]]"] {
            assert!(prepare("name", dear).is_err(), "{dear}");
        }
    }
}
