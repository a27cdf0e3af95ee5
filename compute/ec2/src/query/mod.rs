//! EC2's query protocol: form parameters in, XML out, and the filters and pages of every Describe action.

mod filter;
mod page;
mod params;
pub(crate) mod xml;

pub(crate) use filter::{FilterNames, Filters};
pub(crate) use page::{Batch, Item, Page, Source};
pub(crate) use params::Params;

/// The only version of the API since 2016.
pub(crate) const VERSION: &str = "2016-11-15";

/// A time as EC2 writes it.
pub(crate) fn timestamp(ms: u64) -> String {
    let seconds = openstack::form::moment_seconds(ms);
    format!("{}.{:03}Z", seconds.trim_end_matches('Z'), ms % 1000)
}
