//! The operator's prices. They are decimal text, and all arithmetic is in integers.

use std::collections::BTreeMap;

use ledger::{Changes, retry, won};
use serde::{Deserialize, Serialize};
use ts_rs::TS;

use crate::calendar::{Hour, Month};
use crate::rows::{PRICES, PROGRESS};
use crate::{Error, Usage, meters};

const LISTS_MAX: usize = 300;
const PLACES: usize = 6;
const DIGITS_MAX: usize = 9;

/// The prices from a date until the next list's.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, TS)]
pub struct PriceList {
    /// `YYYY-MM-DD`, in UTC.
    pub from: String,
    /// Three capital letters.
    pub currency: String,
    /// By meter.
    pub prices: BTreeMap<String, String>,
}

impl PriceList {
    /// Users choose the storage class, so one without a price costs as much as STANDARD.
    pub fn price(&self, meter: &str) -> Option<&String> {
        let standard = || {
            self.prices
                .get("storage.STANDARD")
                .filter(|_| meter.starts_with("storage."))
        };
        self.prices.get(meter).or_else(standard)
    }
}

/// `GET /v1/prices`
#[derive(Debug, Serialize, Deserialize, TS)]
pub struct Prices {
    /// By date.
    pub lists: Vec<PriceList>,
    /// All meters.
    pub meters: Vec<PricedMeter>,
}

/// What a meter's price is for.
#[derive(Debug, Serialize, Deserialize, TS)]
pub struct PricedMeter {
    pub meter: String,
    pub unit: String,
}

pub(crate) fn millionths(price: &str) -> Option<u128> {
    let (whole, fraction) = price.split_once('.').unwrap_or((price, "0"));
    let is_number =
        |digits: &str, most| (1..=most).contains(&digits.len()) && digits.bytes().all(|byte| byte.is_ascii_digit());
    (is_number(whole, DIGITS_MAX) && is_number(fraction, PLACES))
        .then(|| format!("{whole}{fraction:0<PLACES$}"))?
        .parse()
        .ok()
}

fn check(list: &PriceList) -> Result<(), String> {
    if list.currency.len() != 3 || !list.currency.bytes().all(|byte| byte.is_ascii_uppercase()) {
        return Err("write the currency as three capital letters, such as EUR".into());
    }
    let known = Vec::from_iter(meters::all().into_iter().map(|(meter, _)| meter));
    for (meter, price) in &list.prices {
        if !known.contains(meter) {
            return Err(format!(
                "there is no meter {meter:?}: choose among {}",
                known.join(", ")
            ));
        }
        if millionths(price).is_none() {
            return Err(format!(
                "write the price of {meter} like 0.02: not negative, with at most {DIGITS_MAX} digits before the point and {PLACES} after it"
            ));
        }
    }
    Ok(())
}

fn replace(lists: &mut Vec<PriceList>, from: &str, new: Option<&PriceList>, open: Month) -> Result<(), String> {
    if Hour::of_date(from).ok_or("write the date as 2027-01-31")? < open.0 {
        return Err(format!(
            "the months before {open} are closed: choose {open}-01 or a later date"
        ));
    }
    match new {
        Some(list) => check(list)?,
        None if lists.iter().all(|list| list.from != from) => {
            return Err(format!("no prices begin on {from}: see `halo admin prices list`"));
        }
        None => {}
    }
    lists.retain(|list| list.from != from);
    lists.extend(new.cloned());
    lists.sort_by(|a, b| a.from.cmp(&b.from));
    if lists
        .windows(2)
        .any(|pair| pair[0].currency != pair[1].currency && !pair[1].from.ends_with("-01"))
    {
        return Err("the currency can change only on the first day of a month".into());
    }
    if lists.len() > LISTS_MAX {
        return Err(format!("a cluster has at most {LISTS_MAX} price lists: remove one"));
    }
    Ok(())
}

impl Usage {
    /// All prices.
    pub async fn prices(&self) -> Result<Prices, Error> {
        let meters = meters::all().into_iter().map(|(meter, unit)| PricedMeter {
            meter,
            unit: unit.priced.into(),
        });
        Ok(Prices {
            meters: meters.collect(),
            lists: self.ledger.get(PRICES).await?.unwrap_or_default().row,
        })
    }

    /// Adds a list, or replaces that of the same date.
    pub async fn set_prices(&self, list: &PriceList) -> Result<(), Error> {
        self.change_prices(&list.from, Some(list)).await
    }

    /// Removes the list of a date.
    pub async fn remove_prices(&self, from: &str) -> Result<(), Error> {
        self.change_prices(from, None).await
    }

    async fn change_prices(&self, from: &str, new: Option<&PriceList>) -> Result<(), Error> {
        retry(|| async {
            let progress = self.progress().await?;
            let mut lists = self.ledger.get::<Vec<PriceList>>(PRICES).await?.unwrap_or_default();
            let kept_from = format!("{}-01", progress.row.first.month());
            let expired = lists
                .row
                .partition_point(|list| list.from <= kept_from)
                .saturating_sub(2);
            lists.row.drain(..expired);
            replace(&mut lists.row, from, new, progress.row.next.month()).map_err(Error::Invalid)?;
            let mut changes = Changes::default();
            changes.check(PROGRESS.into(), progress.unchanged());
            changes.put(PRICES.into(), lists.unchanged(), &lists.row);
            Ok(won(self.ledger.commit(changes).await)?.then_some(()))
        })
        .await
    }
}
