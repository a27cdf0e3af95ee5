//! Reads one log from its end, so that recent matches cost little however long it is.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::{Duration, Instant};

use serde_json::Value;

use super::filter::{Filter, position, text};
use super::{LINES_MAX, Part};

const BLOCK_BYTES: u64 = 256 << 10;
const RESULT_BYTES_MAX: usize = 64 << 10;
const SEARCH_MAX: Duration = Duration::from_secs(10);

pub(super) fn newest(log: &Path, filter: &Filter) -> Part {
    let (mut part, mut bytes, until) = (Part::default(), 0, Instant::now() + SEARCH_MAX);
    let mut kept = BTreeMap::<(String, String), Value>::new();
    let mut dropped = None;
    for path in Vec::from_iter(audit::oldest_first(log)).iter().rev() {
        let read = backwards(path, |written| {
            let Ok(line) = serde_json::from_slice::<Value>(written) else {
                return true;
            };
            if Instant::now() > until {
                part.gap = Some(format!(
                    "searched only back to {}; run `halo admin audit` on its computer",
                    text(&line, "time")
                ));
            } else if filter.matches(&line) && dropped < Some(position(&line)) {
                bytes += position(&line).1.len();
                kept.insert(position(&line), line.clone());
            }
            while kept.len() > LINES_MAX || bytes > RESULT_BYTES_MAX && kept.len() > 1 {
                dropped = kept.pop_first().map(|(position, _)| position);
                bytes -= dropped.as_ref().map_or(0, |(_, json)| json.len());
            }
            part.more = dropped
                .as_ref()
                .is_some_and(|(time, _)| text(&line, "time") < time.as_str());
            !part.more && part.gap.is_none()
        });
        if let Some(error) = read.err().filter(|error| error.kind() != ErrorKind::NotFound) {
            part.gap = Some(format!("cannot read {}: {error}", path.display()));
        }
        if part.more || part.gap.is_some() {
            break;
        }
    }
    Part {
        lines: kept.into_values().rev().collect(),
        more: dropped.is_some(),
        ..part
    }
}

/// Visits lines until `visit` returns false.
fn backwards(path: &Path, mut visit: impl FnMut(&[u8]) -> bool) -> io::Result<()> {
    let file = File::open(path)?;
    let (mut end, mut rest) = (file.metadata()?.len(), Vec::<u8>::new());
    while end > 0 {
        let mut block = vec![0; end.min(BLOCK_BYTES) as usize];
        end -= block.len() as u64;
        file.read_exact_at(&mut block, end)?;
        block.extend(rest.drain(..).take(BLOCK_BYTES as usize));
        let mut lines = block.split(|byte| *byte == b'\n');
        if end > 0 {
            rest.extend(lines.next().unwrap_or_default());
        }
        if !lines.rev().all(&mut visit) {
            break;
        }
    }
    Ok(())
}

/// For the fuzzer: a line with a filter, and a log. The search must agree with reading the log from its start.
pub fn fuzz(bytes: &[u8]) -> String {
    use std::os::fd::AsRawFd;

    use rustix::fs::{MemfdFlags, memfd_create};

    let (first, log) = bytes.split_at(bytes.iter().position(|byte| *byte == b'\n').unwrap_or(bytes.len()));
    let Ok(Ok(filter)) = serde_json::from_slice::<Filter>(first).map(Filter::checked) else {
        return "refused".to_owned();
    };
    let file = File::from(memfd_create("log", MemfdFlags::CLOEXEC).expect("Linux has files in memory"));
    file.write_all_at(log, 0).expect("it is in memory");
    let part = newest(Path::new(&format!("/proc/self/fd/{}", file.as_raw_fd())), &filter);
    let lines = log
        .split(|byte| *byte == b'\n')
        .filter_map(|line| serde_json::from_slice::<Value>(line).ok());
    let matching: BTreeMap<_, _> = lines
        .filter(|line| filter.matches(line))
        .map(|line| (position(&line), line))
        .collect();
    assert_eq!(part.gap, None);
    assert!(part.lines.len() <= LINES_MAX);
    assert!(
        part.more || matching.values().rev().eq(&part.lines),
        "every match is found, newest first"
    );
    format!("{} {}", part.lines.len(), part.more)
}

#[cfg(test)]
mod tests {
    #[test]
    fn pages_have_each_line_of_one_millisecond_once() {
        let (file, mut found) = (tempfile::NamedTempFile::new().unwrap(), Vec::new());
        std::fs::write(
            &file,
            Vec::from_iter((0..250).map(|n| format!(r#"{{"time":"1","n":{n}}}"#))).join("\n"),
        )
        .unwrap();
        for more in [true, true, false] {
            let filter = serde_json::from_value(serde_json::json!({ "last": 100, "before": found.last() })).unwrap();
            let part = super::newest(file.path(), &filter);
            assert_eq!(part.more, more);
            found.extend(part.lines);
        }
        found.sort_by_key(|line| line["n"].as_u64());
        assert!(found.iter().map(|line| &line["n"]).eq(0..250));
    }

    #[test]
    fn lines_that_cross_blocks_stay_whole() {
        let (file, mut lines) = (
            tempfile::NamedTempFile::new().unwrap(),
            Vec::from_iter((0..100_000).map(|n| n.to_string())),
        );
        std::fs::write(&file, lines.join("\n")).unwrap();
        super::backwards(file.path(), |line| lines.pop().unwrap().as_bytes() == line).unwrap();
        assert!(lines.is_empty());
    }
}
