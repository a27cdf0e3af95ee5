//! Hours, days and months in UTC.

use std::fmt::{self, Display};
use std::ops::Range;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use time::format_description::well_known::Rfc3339;
use time::{Date, OffsetDateTime};

use crate::Error;

pub(crate) const HOUR_MS: u64 = 3_600_000;

/// Hours since the Unix epoch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Hour(pub(crate) u64);

impl Hour {
    pub(crate) fn at(time_ms: u64) -> Self {
        Self(time_ms / HOUR_MS)
    }

    /// The first hour of `YYYY-MM-DD`.
    pub(crate) fn of_date(date: &str) -> Option<Self> {
        let time = OffsetDateTime::parse(&format!("{date}T00:00:00Z"), &Rfc3339).ok()?;
        Some(Self(u64::try_from(time.unix_timestamp()).ok()? / 3600))
    }

    pub(crate) fn next(self) -> Self {
        Self(self.0 + 1)
    }

    pub(crate) fn span_ms(self) -> Range<u64> {
        self.0 * HOUR_MS..self.next().0 * HOUR_MS
    }

    pub(crate) fn of_day(self) -> usize {
        (self.0 % 24) as usize
    }

    pub(crate) fn date(self) -> Date {
        OffsetDateTime::from_unix_timestamp(self.0.cast_signed().saturating_mul(3600))
            .map_or(Date::MAX, OffsetDateTime::date)
    }

    pub(crate) fn month(self) -> Month {
        Month(Self((self.0 / 24 + 1 - u64::from(self.date().day())) * 24))
    }
}

impl Display for Hour {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(to, "{}T{:02}:00:00Z", self.date(), self.of_day())
    }
}

/// A calendar month, written `YYYY-MM`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Month(pub(crate) Hour);

impl Month {
    /// The month of a time.
    pub fn at(time_ms: u64) -> Self {
        Hour::at(time_ms).month()
    }

    pub(crate) fn hours(self) -> u64 {
        let date = self.0.date();
        u64::from(date.month().length(date.year())) * 24
    }
}

impl Display for Month {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(to, "{:.7}", self.0.to_string())
    }
}

impl FromStr for Month {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let first = Hour::of_date(&format!("{text}-01"));
        first
            .map(Self)
            .ok_or_else(|| Error::Invalid("write the month as 2027-01".into()))
    }
}
