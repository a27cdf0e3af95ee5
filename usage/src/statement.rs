//! A month's usage: by the hour, and added up and priced. Numbers are decimal text, because they can exceed 53 bits.
#![allow(missing_docs, reason = "docs/usage.md describes the fields")]

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use ts_rs::TS;

use crate::calendar::{Hour, Month};
use crate::prices::{PriceList, millionths};
use crate::rows::{self, Day, PROGRESS, Progress};
use crate::{Error, Usage, meters};

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize, TS)]
pub struct Statements {
    pub month: String,
    pub closed: bool,
    /// The end of the month's last metered hour.
    pub until: Option<String>,
    /// Why an open month is not metered.
    pub problem: Option<String>,
    pub currency: Option<String>,
    /// By project id. A project that has used nothing has none.
    pub statements: Vec<Statement>,
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize, TS)]
pub struct Statement {
    pub project: String,
    pub name: String,
    pub lines: Vec<StatementLine>,
    pub total: String,
}

/// A meter under one price.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize, TS)]
pub struct StatementLine {
    pub meter: String,
    /// The first day with usage at this price.
    pub from: String,
    pub count: String,
    pub quantity: String,
    pub unit: String,
    pub price: Option<String>,
    pub cost: String,
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize, TS)]
pub struct Hours {
    pub project: String,
    /// By time. Counts of 0 are left out.
    pub hours: Vec<HourLine>,
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize, TS)]
pub struct HourLine {
    pub hour: String,
    pub meter: String,
    pub count: String,
    pub unit: String,
}

#[derive(Default)]
struct Sums {
    name: String,
    /// For each meter: the first day, the price, and the count.
    meters: BTreeMap<String, Vec<(String, Option<String>, u128)>>,
}

impl Sums {
    fn add(&mut self, day: Day, lists: &[PriceList]) {
        let date = day.last.date().to_string();
        let list = lists.iter().rfind(|list| list.from <= date);
        if !day.name.is_empty() {
            self.name = day.name;
        }
        for (meter, hours) in day.counts {
            let (price, count) = (
                list.and_then(|list| list.price(&meter)),
                hours.into_iter().map(u128::from).sum(),
            );
            let lines = self.meters.entry(meter).or_default();
            match lines.last_mut() {
                Some((_, same, sum)) if same.as_ref() == price => *sum += count,
                _ => lines.push((date.clone(), price.cloned(), count)),
            }
        }
    }

    fn priced(mut self, project: String, month: Month) -> Statement {
        let (mut lines, mut total) = (Vec::new(), 0);
        for (meter, unit) in meters::all() {
            for (from, price, count) in self.meters.remove(&meter).unwrap_or_default() {
                // At most 2^74 counts at a price below 2^50.
                let cents = rounded(
                    count * price.as_deref().and_then(millionths).unwrap_or(0),
                    unit.counts(month) * 10_000,
                );
                total += cents;
                lines.push(StatementLine {
                    meter: meter.clone(),
                    from,
                    count: count.to_string(),
                    quantity: decimal(rounded(count * 1_000_000, unit.counts(month)), 6),
                    unit: unit.priced.into(),
                    price,
                    cost: decimal(cents, 2),
                });
            }
        }
        Statement {
            project,
            name: self.name,
            lines,
            total: decimal(total, 2),
        }
    }
}

fn rounded(dividend: u128, divisor: u128) -> u128 {
    (dividend + divisor / 2) / divisor
}

fn decimal(number: u128, places: usize) -> String {
    let mut digits = format!("{number:0width$}", width = places + 1);
    digits.insert(digits.len() - places, '.');
    digits
}

impl Usage {
    /// The statement of one project, or those of all.
    pub async fn statements(&self, month: Month, project: Option<&str>) -> Result<Statements, Error> {
        // Read first: the days and prices of a month that it calls closed are final.
        let progress = self.ledger.get::<Progress>(PROGRESS).await?.map(|stored| stored.row);
        let (lists, mut all) = (self.prices().await?.lists, BTreeMap::<String, Sums>::new());
        self.days(month, project, |day| {
            all.entry(day.project.clone()).or_default().add(day, &lists)
        })
        .await?;
        let (end, now_ms) = (Hour(month.0.0 + month.hours()), self.ledger.reached_ms().await?);
        let closed = progress.is_some_and(|progress| progress.next >= end);
        let problem = match progress {
            None => Some(
                "Metering starts shortly after the first request, or after an upgrade with `halo admin upgrade finish`.",
            ),
            Some(progress) if !closed && progress.awaits_operator(now_ms) => Some(
                "Metering waits after a gap of over a day. If the clocks are right, an administrator runs `halo admin clock accept`.",
            ),
            Some(progress) if !closed && Hour::at(now_ms).0 > progress.next.0 + 2 => Some(
                "Metering is behind. It waits for all shards, and closes no month until a restore is accepted. An administrator finds the cause in `halo admin status` or a proxy's log.",
            ),
            Some(_) => None,
        };
        let (metered, last_day) = (
            progress.filter(|progress| progress.next > month.0.max(progress.first)),
            format!("{month}-31"),
        );
        Ok(Statements {
            month: month.to_string(),
            closed,
            until: metered.map(|progress| progress.next.min(end).to_string()),
            problem: problem.map(str::to_owned),
            currency: lists
                .into_iter()
                .rfind(|list| list.from <= last_day)
                .map(|list| list.currency),
            statements: all
                .into_iter()
                .map(|(project, sums)| sums.priced(project, month))
                .collect(),
        })
    }

    /// A project's counts in each hour.
    pub async fn hours(&self, month: Month, project: &str) -> Result<Hours, Error> {
        let (mut hours, meters) = (Vec::new(), meters::all());
        let add = |day: Day| {
            for hour in (day.last.0 / 24 * 24..=day.last.0).map(Hour) {
                for (meter, unit) in &meters {
                    let count = day.counts.get(meter).map_or(0, |counts| counts[hour.of_day()]);
                    hours.extend((count > 0).then(|| HourLine {
                        hour: hour.to_string(),
                        meter: meter.clone(),
                        count: count.to_string(),
                        unit: unit.counted.into(),
                    }));
                }
            }
        };
        self.days(month, Some(project), add).await?;
        Ok(Hours {
            project: project.to_owned(),
            hours,
        })
    }

    async fn days(&self, month: Month, project: Option<&str>, mut visit: impl FnMut(Day)) -> Result<(), Error> {
        let prefix = rows::days(month, project);
        self.ledger
            .scan(prefix.as_bytes(), None, |_, record| {
                ledger::decode(&record.value).map(&mut visit)
            })
            .await?;
        // Read last: a month is marked as expired before its first row is removed.
        match self
            .ledger
            .get::<Progress>(PROGRESS)
            .await?
            .map(|progress| progress.row.first.month())
        {
            Some(first) if month < first => Err(Error::Invalid(format!(
                "there is no usage before {first}: it was not metered, or has expired"
            ))),
            _ => Ok(()),
        }
    }
}
