//! The limits of stored metadata items. Quotas count as such items, so the limits apply to every change of settings.

/// The longest name of a metadata item, without its prefix, in bytes.
pub(crate) const META_NAME_MAX: usize = 128;
/// The longest value of a metadata item, in bytes.
pub(crate) const META_VALUE_MAX: usize = 256;
/// The most metadata items of one thing.
pub(crate) const META_COUNT_MAX: usize = 90;
/// The most bytes of names and values together.
pub(crate) const META_OVERALL_MAX: usize = 4096;

/// What metadata belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Subject {
    Account,
    Container,
    Object,
}

impl Subject {
    /// The start of its metadata headers.
    pub(crate) fn meta_prefix(self) -> &'static str {
        match self {
            Self::Account => "x-account-meta-",
            Self::Container => "x-container-meta-",
            Self::Object => "x-object-meta-",
        }
    }
}

/// Whether metadata is within its limits.
pub(crate) fn check(items: &[(String, String)], subject: Subject) -> Result<(), String> {
    let prefix = subject.meta_prefix();
    for (name, value) in items {
        if name.len() > META_NAME_MAX {
            return Err(format!("Metadata name too long: {prefix}{name}"));
        }
        if value.len() > META_VALUE_MAX {
            return Err(format!("Metadata value longer than {META_VALUE_MAX}: {prefix}{name}"));
        }
    }
    if items.len() > META_COUNT_MAX {
        return Err(format!("Too many metadata items; max {META_COUNT_MAX}"));
    }
    let bytes: usize = items.iter().map(|(name, value)| name.len() + value.len()).sum();
    if bytes > META_OVERALL_MAX {
        return Err(format!("Total metadata too large; max {META_OVERALL_MAX}"));
    }
    Ok(())
}
