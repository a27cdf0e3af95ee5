//! `halo admin usage` and `halo admin prices`.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, ensure};
use clap::{Args, Subcommand};
use clock::{SystemClock, WallClock};
use halo_cli::admin_client::AdminClient;
use halo_cli::terminal;
use http_client::sigv4::{Slash, encode};
use serde::Serialize;
use usage::{Csv, Hours, Month, Prices, Statements};

use super::Shown;
use super::audit_search::printable;
use super::responses::needs_upgrade;
use crate::api::billing::NewPrices;
use crate::api::model::Projects;

/// The statements of thousands of projects take a while.
const RESPONSE_MAX: Duration = Duration::from_secs(600);

#[derive(Args, Debug)]
#[command(after_help = "Examples:
  halo admin usage --month 2027-01 --csv > january.csv
  halo admin usage --project default --hourly")]
pub(super) struct UsageArgs {
    /// The month, in UTC. Defaults to the current one.
    #[arg(long, value_name = "YYYY-MM")]
    month: Option<Month>,
    /// Only this project: an id, or a name if it is unique. A deleted project needs its id.
    #[arg(long)]
    project: Option<String>,
    /// Show each hour's counts instead of the statement.
    #[arg(long, requires = "project")]
    hourly: bool,
    /// Print CSV.
    #[arg(long, conflicts_with = "json")]
    csv: bool,
}

#[derive(Subcommand, Debug)]
pub(super) enum PricesAction {
    /// List all meters, their units and their prices.
    List,
    /// Set all prices from a date on. A storage class that is not named costs as much as STANDARD; other meters are free.
    #[command(
        after_help = "Example:\n  halo admin prices set --from 2027-02-01 --currency EUR storage.STANDARD=0.01 sent=0.005"
    )]
    Set {
        /// Their first day, in UTC. Its month must not be closed.
        #[arg(long, value_name = "YYYY-MM-DD")]
        from: String,
        /// Three capital letters.
        #[arg(long)]
        currency: String,
        /// A meter, and the price of its unit.
        #[arg(value_name = "METER=PRICE")]
        prices: Vec<String>,
    },
    /// Remove the prices that begin on a date, so that the earlier ones continue.
    Remove {
        /// Their first day.
        #[arg(long, value_name = "YYYY-MM-DD")]
        from: String,
    },
}

impl UsageArgs {
    fn print<T: Csv + Serialize>(&self, shown: &Shown, document: &T, table: fn(&T)) -> anyhow::Result<()> {
        shown.show(document, || match self.csv {
            true => terminal::line(document.csv().trim_end_matches('\n')),
            false => table(document),
        })
    }
}

pub(super) async fn usage(client: &AdminClient, args: &UsageArgs, shown: &Shown) -> anyhow::Result<()> {
    let mut path = format!(
        "/v1/usage/{}",
        args.month.unwrap_or_else(|| Month::at(SystemClock.now_ms()))
    );
    let mut is_known = true;
    if let Some(given) = &args.project {
        let id = project_id(client, given).await?;
        is_known = id.is_some();
        path = format!("{path}/{}", encode(id.as_ref().unwrap_or(given), Slash::Encoded));
    }
    let all: Statements = needs_upgrade(client.get_within(&path, RESPONSE_MAX).await)?;
    ensure!(
        is_known || !all.statements.is_empty(),
        "no such project: see `halo admin project list`, or `halo admin usage` for deleted ones"
    );
    all.problem.iter().for_each(terminal::note);
    match args.hourly {
        true => args.print(shown, &client.get(&format!("{path}/hours")).await?, hours),
        false => args.print(shown, &all, statements),
    }
}

async fn project_id(client: &AdminClient, given: &str) -> anyhow::Result<Option<String>> {
    let Projects { mut projects } = client.get("/v1/projects").await?;
    if projects.iter().any(|project| project.id == given) {
        return Ok(Some(given.to_owned()));
    }
    projects.retain(|project| project.name == given);
    ensure!(projects.len() < 2, "several projects have that name; give an id");
    Ok(projects.pop().map(|project| project.id))
}

fn statements(all: &Statements) {
    let state = match &all.until {
        _ if all.closed => "closed".to_owned(),
        Some(until) => format!("open, metered until {until}"),
        None => "open and has no usage yet: each hour is added about four minutes after it ends".to_owned(),
    };
    terminal::line(format!("{} is {state}", all.month));
    for of in &all.statements {
        let total = all
            .currency
            .as_ref()
            .map(|currency| format!(": {} {currency}", of.total));
        terminal::line(format!(
            "\n{} ({}){}",
            printable(&of.name),
            printable(&of.project),
            total.unwrap_or_default()
        ));
        let mut table = terminal::table(&["meter", "from", "quantity", "unit", "price", "cost"]);
        for line in &of.lines {
            let price = line.price.clone().unwrap_or_default();
            table.add_row([&line.meter, &line.from, &line.quantity, &line.unit, &price, &line.cost]);
        }
        terminal::line(table.to_string());
    }
}

fn hours(all: &Hours) {
    let mut table = terminal::table(&["hour", "meter", "count", "unit"]);
    table.add_rows(
        all.hours
            .iter()
            .map(|line| [&line.hour, &line.meter, &line.count, &line.unit]),
    );
    terminal::line(table.to_string());
}

pub(super) async fn prices(client: &AdminClient, action: PricesAction, shown: &Shown) -> anyhow::Result<()> {
    let mut all: Prices = needs_upgrade(client.get("/v1/prices").await)?;
    let path = |from: &str| format!("/v1/prices/{}", encode(from, Slash::Encoded));
    match action {
        PricesAction::List => {}
        PricesAction::Set {
            from,
            currency,
            prices: given,
        } => {
            let mut prices = BTreeMap::new();
            for text in &given {
                let (meter, price) = text
                    .split_once('=')
                    .context("write each price as METER=PRICE, such as sent=0.005")?;
                ensure!(
                    prices.insert(meter.to_owned(), price.to_owned()).is_none(),
                    "{meter} has two prices"
                );
            }
            all = client.post(&path(&from), &NewPrices { currency, prices }).await?;
        }
        PricesAction::Remove { from } => {
            client.delete(&path(&from)).await?;
            all.lists.retain(|list| list.from != from);
        }
    }
    shown.show(&all, || {
        let dates = Vec::from_iter(
            all.lists
                .iter()
                .map(|list| format!("{} from {}", list.currency, list.from)),
        );
        let mut table = terminal::table(&Vec::from_iter(
            ["meter", "per"].into_iter().chain(dates.iter().map(String::as_str)),
        ));
        for one in &all.meters {
            let prices = all
                .lists
                .iter()
                .map(|list| list.price(&one.meter).map_or("free", String::as_str));
            table.add_row([one.meter.as_str(), &one.unit].into_iter().chain(prices));
        }
        terminal::line(table.to_string());
    })
}
