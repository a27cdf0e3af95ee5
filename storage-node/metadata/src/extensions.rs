//! Fields that rows and commands gained after release 0.2. postcard structs cannot grow, so one `Option` of each has a third form.
//!
//! ```text
//! 00                                  None, no extensions     as in releases 0.1 and 0.2
//! 01 | value                          Some, no extensions
//! 02 | option | count | extensions    since apply version 3
//!
//! extension = number | length | bytes          1: postcard(ObjectLock)
//! ```
//! A reader keeps the numbers that it does not know, so a new field needs only a number. A field that no reader may ignore needs
//! a fourth form, which earlier releases cannot decode.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::lock::ObjectLock;

const LOCK: u16 = 1;

/// The later fields of an object, an upload or a part.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Extensions(BTreeMap<u16, Bytes>);

impl Extensions {
    /// True if release 0.2 can read the row or command that has them.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The version's lock. One that cannot be decoded counts as a legal hold, so it protects the version.
    #[must_use]
    pub fn lock(&self) -> ObjectLock {
        let held = ObjectLock {
            retention: None,
            legal_hold: Some(true),
        };
        let decode = |bytes: &Bytes| postcard::from_bytes(bytes).unwrap_or(held);
        self.0.get(&LOCK).map(decode).unwrap_or_default()
    }

    /// The same with another lock.
    #[must_use]
    pub fn with_lock(mut self, lock: ObjectLock) -> Self {
        if lock == ObjectLock::default() {
            self.0.remove(&LOCK);
        } else {
            let bytes = postcard::to_extend(&lock, Vec::new()).expect("a lock always encodes");
            self.0.insert(LOCK, bytes.into());
        }
        self
    }
}

#[derive(Serialize, Deserialize)]
#[serde(rename = "Option")]
pub(crate) enum ExtendedOption<T, E> {
    None,
    Some(T),
    Extended(Option<T>, E),
}

impl<'a, T> ExtendedOption<&'a T, &'a Extensions> {
    pub(crate) fn join(value: Option<&'a T>, extensions: &'a Extensions) -> Self {
        match extensions.is_empty() {
            true => value.map_or(Self::None, Self::Some),
            false => Self::Extended(value, extensions),
        }
    }
}

impl<T> ExtendedOption<T, Extensions> {
    pub(crate) fn split(self) -> (Option<T>, Extensions) {
        match self {
            Self::None => (None, Extensions::default()),
            Self::Some(value) => (Some(value), Extensions::default()),
            Self::Extended(value, extensions) => (value, extensions),
        }
    }
}

/// Implements serde for a struct with the field `extensions`. Its other fields are listed in their released order, with the
/// `Option` that carries the extensions in brackets.
macro_rules! serde_with_extensions {
    ($name:ident: $($before:ident)* [$option:ident] $($after:ident)*) => {
        const _: () = {
            use $crate::extensions::ExtendedOption;

            #[allow(non_camel_case_types, reason = "each field's type is a parameter with the field's name")]
            mod written {
                #[derive(serde::Serialize, serde::Deserialize)]
                pub(crate) struct $name<$($before,)* $option, $($after,)*> {
                    $(pub(crate) $before: $before,)*
                    pub(crate) $option: $option,
                    $(pub(crate) $after: $after,)*
                }
            }

            impl serde::Serialize for $name {
                fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                    let Self { $($before,)* $option, $($after,)* extensions } = self;
                    let $option = ExtendedOption::join($option.as_ref(), extensions);
                    written::$name { $($before,)* $option, $($after,)* }.serialize(serializer)
                }
            }

            impl<'de> serde::Deserialize<'de> for $name {
                fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                    let written::$name { $($before,)* $option, $($after,)* } = written::$name::deserialize(deserializer)?;
                    let ($option, extensions) = ExtendedOption::split($option);
                    Ok(Self { $($before,)* $option, $($after,)* extensions })
                }
            }
        };
    };
}
pub(crate) use serde_with_extensions;
