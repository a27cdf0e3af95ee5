//! The parameters of a request. Each is taken once, and what is left over is refused.
//!
//! A structure is sent as `Name.Field`, and a list as `Name.1`, `Name.2` and so on.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::ops::RangeInclusive;
use std::str::FromStr;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::error::{Error, Result};

/// No request has more parameters.
const INDEX_MAX: usize = 2048;

/// The parameters under a prefix.
pub(crate) struct Params {
    left: Arc<Mutex<BTreeMap<String, String>>>,
    prefix: String,
}

impl Params {
    pub(crate) fn new(pairs: &[(String, String)]) -> Result<Self> {
        let is_xml = |c: char| matches!(c, '\t' | '\n' | '\r' | ' '..='\u{fffd}' | '\u{10000}'..);
        let mut left = BTreeMap::new();
        for (name, value) in pairs {
            if !value.chars().all(is_xml) {
                return Err(Error::invalid(format!("{name:.100} has a control character.")));
            }
            if left.insert(name.clone(), value.clone()).is_some() {
                return Err(Error::invalid(format!("{name:.100} is given twice.")));
            }
        }
        Ok(Self {
            left: Arc::new(Mutex::new(left)),
            prefix: String::new(),
        })
    }

    /// The full name of a parameter. The empty name is that of a list's entry itself.
    fn name(&self, name: &str) -> String {
        let dot = if self.prefix.is_empty() || name.is_empty() {
            ""
        } else {
            "."
        };
        format!("{}{dot}{name}", self.prefix)
    }

    /// The fields of a structure.
    pub(crate) fn within(&self, name: &str) -> Self {
        Self {
            left: self.left.clone(),
            prefix: self.name(name),
        }
    }

    /// A value that may be empty.
    pub(crate) fn raw(&self, name: &str) -> Option<String> {
        self.left.lock().remove(&self.name(name))
    }

    /// Lets a parameter be taken under another name, unless that one is given too.
    pub(crate) fn rename(&self, name: &str, new: &str) {
        let (mut left, new) = (self.left.lock(), self.name(new));
        if !left.contains_key(&new)
            && let Some(value) = left.remove(&self.name(name))
        {
            left.insert(new, value);
        }
    }

    /// Clients send the empty string for what they leave out.
    pub(crate) fn text(&self, name: &str) -> Option<String> {
        self.raw(name).filter(|text| !text.is_empty())
    }

    pub(crate) fn missing(&self, name: &str) -> Error {
        Error::new(
            "MissingParameter",
            format!("The parameter {} is required.", self.name(name)),
        )
    }

    pub(crate) fn required(&self, name: &str) -> Result<String> {
        self.text(name).ok_or_else(|| self.missing(name))
    }

    /// `what` completes "it must be".
    pub(crate) fn parsed<T: FromStr>(&self, name: &str, what: &str) -> Result<Option<T>> {
        let parsed = self.text(name).map(|text| text.parse()).transpose();
        parsed.map_err(|_| Error::invalid(format!("{} must be {what}.", self.name(name))))
    }

    pub(crate) fn number<T: FromStr + PartialOrd + Display>(
        &self,
        name: &str,
        range: RangeInclusive<T>,
    ) -> Result<Option<T>> {
        let what = format!("a number from {} to {}", range.start(), range.end());
        match self.parsed(name, &what)? {
            Some(number) if !range.contains(&number) => {
                Err(Error::invalid(format!("{} must be {what}.", self.name(name))))
            }
            number => Ok(number),
        }
    }

    pub(crate) fn flag(&self, name: &str) -> Result<Option<bool>> {
        let parsed = self
            .text(name)
            .map(|text| text.to_ascii_lowercase().parse())
            .transpose();
        parsed.map_err(|_| Error::invalid(format!("{} must be true or false.", self.name(name))))
    }

    /// Accepts options only with the value that they always have here. Returns whether one was given.
    pub(crate) fn only(&self, options: &[(&str, &str)]) -> Result<bool> {
        let mut is_given = false;
        for (name, only) in options {
            match self.text(name) {
                Some(value) if !value.eq_ignore_ascii_case(only) => {
                    let message = format!(
                        "Halo supports {} only with the value {only}. Leave it out.",
                        self.name(name)
                    );
                    return Err(Error::unsupported(message));
                }
                value => is_given |= value.is_some(),
            }
        }
        Ok(is_given)
    }

    /// The entries of a list, in order. Their numbers may have gaps.
    pub(crate) fn items(&self, name: &str) -> Result<Vec<Self>> {
        let list = self.within(name);
        let start = format!("{}.", list.prefix);
        let mut numbers = BTreeSet::new();
        let left = self.left.lock();
        for rest in left
            .range(start.clone()..)
            .map_while(|(name, _)| name.strip_prefix(&start))
        {
            let number = rest.split('.').next().and_then(|digits| digits.parse::<usize>().ok());
            numbers.insert(number.filter(|number| *number <= INDEX_MAX).ok_or_else(|| {
                Error::invalid(format!(
                    "The entries of {} must be numbered from 1 to {INDEX_MAX}.",
                    list.prefix
                ))
            })?);
        }
        Ok(numbers
            .into_iter()
            .map(|number| list.within(&number.to_string()))
            .collect())
    }

    /// A list of texts.
    pub(crate) fn list(&self, name: &str) -> Result<Vec<String>> {
        Ok(self.items(name)?.iter().filter_map(|item| item.raw("")).collect())
    }

    /// For a request that repeats one whose parameters were all checked.
    pub(crate) fn discard(&self) {
        self.left.lock().clear();
    }

    /// Refuses the parameters that nothing has taken, unless they are empty.
    pub(crate) fn finish(&self) -> Result {
        match self.left.lock().iter().find(|(_, value)| !value.is_empty()) {
            Some((name, _)) => Err(Error::new(
                "UnknownParameter",
                format!("Halo does not support the parameter {name:.100} in this request. Leave it out."),
            )),
            None => Ok(()),
        }
    }
}
