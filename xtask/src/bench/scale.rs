//! Compares a device that holds few blobs with one that holds millions. The cost of a small object must not grow with their
//! number.

use std::path::Path;
use std::process::Command;

use anyhow::Context;

use super::Load;
use super::cluster::{Cluster, Shape};
use crate::cargo::{Profile, build_programs, cargo, output, step, target};

/// The program that fills a device.
const PROGRAM: &str = "fill_device";
/// The most that a request for a small object may cost with millions of blobs, in what it costs with few.
pub const RATIO_MAX: f64 = 1.3;
const FEW: u64 = 10_000;
const MANY: u64 = 5_000_000;
/// As many as 16 TB have.
const SEGMENTS: u64 = 62_000;
/// Requests of one kind in one round, and how many rounds the median is of.
const REQUESTS: u64 = 10_000;
const ROUNDS: usize = 5;
/// Larger than what lies in the metadata.
const SIZE: &str = "8KiB";

/// The servers' CPU time for one kind of request, in microseconds.
struct Cost {
    request: &'static str,
    few: f64,
    many: f64,
}

/// Compares two clusters in `work`; a Markdown table, and whether an object costs too much with millions of blobs.
///
/// # Errors
/// When a program cannot be built or fails.
pub fn measure(work: &Path) -> anyhow::Result<(String, bool)> {
    let halo = build_programs(Profile::Release)?;
    // All of the workspace, as for its executables: a package built alone has other features.
    let build = ["build", "--release", "--workspace", "--example", PROGRAM];
    step("build", &mut cargo(&build))?;
    let program = target().join("release/examples").join(PROGRAM);
    let few = filled(&halo, &program, &work.join("few"), FEW, 0)?;
    let many = filled(&halo, &program, &work.join("many"), MANY, SEGMENTS)?;
    let requests = ["get", "put", "delete"].into_iter();
    let costs = requests.map(|request| compare([&few, &many], request));
    let costs = costs.collect::<anyhow::Result<Vec<_>>>()?;
    few.stop()?;
    many.stop()?;
    Ok(render(&costs))
}

/// Asks both in turns, so that what the machine does meanwhile meets both.
fn compare(clusters: [&Cluster; 2], operation: &'static str) -> anyhow::Result<Cost> {
    let load = Load::new(operation, SIZE, 16).counted(REQUESTS);
    let mut rounds = [Vec::new(), Vec::new()];
    for _ in 0..ROUNDS {
        for (cluster, rounds) in clusters.into_iter().zip(&mut rounds) {
            let row = cluster.measure_once("small objects", &load, 0)?;
            rounds.push(row.us_per_request.context("the servers' CPU time is not known")?);
        }
    }
    let [few, many] = rounds.map(median);
    Ok(Cost {
        request: operation,
        few,
        many,
    })
}

/// A cluster of one process and one device that holds so many blobs.
fn filled(halo: &Path, program: &Path, data: &Path, blobs: u64, segments: u64) -> anyhow::Result<Cluster> {
    let one = ["--nodes", "1"];
    Cluster::start(halo, data, Shape::AllRoles, &one)?.stop()?;
    let node = data.join("node-1");
    let config: toml::Table = std::fs::read_to_string(node.join("node.toml"))?.parse()?;
    let cluster = config["cluster"]["id"].as_str().context("the cluster has no id")?;
    let device = &config["storage"]["devices"][0];
    let folder = node.join(device["path"].as_str().context("the device has no folder")?);
    eprintln!("== {blobs} blobs on a device");
    let mut fill = Command::new(program);
    fill.arg(folder).arg(cluster).arg(device["id"].to_string());
    output(fill.arg(blobs.to_string()).arg(segments.to_string()))?;
    Cluster::start(halo, data, Shape::AllRoles, &one)
}

fn median(mut rounds: Vec<f64>) -> f64 {
    rounds.sort_by(f64::total_cmp);
    rounds[rounds.len() / 2]
}

/// The table, and whether a ratio in it is too large.
fn render(costs: &[Cost]) -> (String, bool) {
    let mut text = format!(
        "| objects of {SIZE}, microseconds of the servers' CPU | {FEW} blobs | {MANY} blobs, {SEGMENTS} more segments | ratio, at most {RATIO_MAX} |\n\
         |---|--:|--:|--:|\n"
    );
    let mut missed = false;
    for cost in costs {
        let ratio = cost.many / cost.few;
        let too_much = ratio > RATIO_MAX;
        missed |= too_much;
        let verdict = if too_much { ", missed" } else { "" };
        let (request, few, many) = (cost.request.to_uppercase(), cost.few, cost.many);
        text.push_str(&format!("| {request} | {few:.0} | {many:.0} | {ratio:.2}{verdict} |\n"));
    }
    (text, missed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ratio_that_is_too_large_is_named_and_fails() {
        let cost = |many: f64| Cost {
            request: "get",
            few: 200.0,
            many,
        };
        let (text, missed) = render(&[cost(300.0), cost(260.0)]);
        assert!(missed);
        let rows = "| GET | 200 | 300 | 1.50, missed |\n| GET | 200 | 260 | 1.30 |\n";
        assert!(text.ends_with(rows), "{text}");
        assert!(!render(&[cost(260.0)]).1);
    }
}
