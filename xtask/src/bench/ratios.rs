//! The ratios between the rows of one run.

use super::reference::Reference;
use super::table::Row;

/// The name of a target in the table of rates.
pub const SEPARATE: &str = "three nodes, a proxy";
/// See [`SEPARATE`].
pub const ALL_ROLES: &str = "three nodes, all roles";
/// See [`SEPARATE`].
pub const DELAYED: &str = "every sync 5 ms longer";
/// See [`SEPARATE`].
pub const NGINX: &str = "nginx";

/// A Markdown table of the ratios.
pub fn render(rows: &[Row], reference: &Reference) -> String {
    let find = |target: &str, load: &str| {
        rows.iter()
            .find(|row| row.target == target && row.load.starts_with(load))
    };
    let rate = |target, load| find(target, load).map(|row| row.requests_per_s);
    let bytes = |target, load| find(target, load).map(|row| row.mib_per_s);
    let cpu = |target, load| find(target, load).and_then(|row| row.us_per_request);
    let over = |above: Option<f64>, below: Option<f64>| Some(above? / below.filter(|value| *value > 0.0)?);
    let ratios = [
        (
            "PUT 4 KiB, 64 connections: syncs per PUT, busiest node",
            find(SEPARATE, "PUT 4KiB").and_then(Row::syncs_per_request_max),
        ),
        ("the same with every sync 5 ms longer: PUT/s", rate(DELAYED, "PUT 4KiB")),
        (
            "GET 4 KiB, 64 connections: server CPU per request / nginx's",
            over(cpu(SEPARATE, "GET 4KiB"), cpu(NGINX, "GET 4KiB")),
        ),
        (
            "GET 64 MiB through a separate proxy / nginx",
            over(bytes(SEPARATE, "GET 64MiB"), bytes(NGINX, "GET 64MiB")),
        ),
        (
            "GET 64 MiB from an all-roles process / nginx",
            over(bytes(ALL_ROLES, "GET 64MiB"), bytes(NGINX, "GET 64MiB")),
        ),
        (
            "PUT 64 MiB, three copies, synced / one core's MD5",
            over(bytes(SEPARATE, "PUT 64MiB"), reference.md5_mib_per_s),
        ),
    ];
    let lines = ratios.map(|(what, value)| match value {
        Some(value) => format!("| {what} | {value:.2} |\n"),
        None => format!("| {what} | not measured |\n"),
    });
    format!("| objects | measured |\n|---|--:|\n{}", lines.concat())
}
