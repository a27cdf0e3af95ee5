//! The kernel's statistics for one process.

use std::path::Path;

/// What `/proc/PID/stat` says of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProcessStat {
    /// It has ended; only its entry is left (a zombie).
    pub ended: bool,
    /// User and system time, in clock ticks.
    pub cpu_ticks: u64,
    /// Clock ticks since boot at its start.
    pub start_ticks: u64,
}

impl ProcessStat {
    /// Reads the entry; `None` when there is no such process.
    #[must_use]
    pub fn read(pid: i32) -> Option<Self> {
        let text = std::fs::read_to_string(Path::new("/proc").join(pid.to_string()).join("stat")).ok()?;
        Self::parse(&text)
    }

    /// The second field is the program's name in parentheses and may hold anything, parentheses and spaces included;
    /// the fields are counted from the last one.
    fn parse(text: &str) -> Option<Self> {
        let rest = &text[text.rfind(')')? + 1..];
        let fields: Vec<&str> = rest.split_whitespace().collect();
        let number = |field: usize| fields.get(field - 3)?.parse::<u64>().ok();
        Some(Self {
            ended: matches!(*fields.first()?, "Z" | "X" | "x"),
            cpu_ticks: number(14)?.checked_add(number(15)?)?,
            start_ticks: number(22)?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_strange_program_name_does_not_shift_the_fields() {
        let stat = "42 (a) b) R 1 42 42 0 -1 4194304 1 0 0 0 7 5 0 0 20 0 1 0 98765 1 2 3";
        let parsed = ProcessStat::parse(stat).expect("parsed");
        assert_eq!(
            parsed,
            ProcessStat {
                ended: false,
                cpu_ticks: 12,
                start_ticks: 98_765
            }
        );
        assert!(ProcessStat::parse(&stat.replace(") R", ") Z")).expect("parsed").ended);
    }
}
