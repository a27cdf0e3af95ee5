//! The log of a guest's serial console: returns its tail on request, and limits its size on disk.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom};
use std::path::Path;

use compute_protocol::bounds::CONSOLE_BYTES_MAX;

use crate::data_folder::{MachineFolder, replace, there};

/// Past this a log is put aside, and what was aside is dropped: a guest fills twice as much, and what it writes between
/// two looks.
const LOG_BYTES_MAX: u64 = 1024 * 1024;

/// The last `lines` lines, or as many as an answer holds. Bytes that are no UTF-8 are replaced. Blocks.
///
/// # Errors
/// When the log cannot be read. A machine that wrote nothing has an empty one.
pub fn tail(machine: &MachineFolder, lines: Option<u32>) -> io::Result<String> {
    let now = end_of(&machine.console(), CONSOLE_BYTES_MAX)?;
    let before = end_of(&machine.console_before(), CONSOLE_BYTES_MAX - now.len())?;
    let text = String::from_utf8_lossy(&[before, now].concat()).into_owned();
    Ok(last_lines(&text, lines).to_owned())
}

/// Puts a log aside that has grown past its bound. Blocks.
///
/// The writer keeps its file open and appends, so the file is emptied, not replaced. What it writes between the copy and
/// that is lost.
///
/// # Errors
/// When the disk refuses.
pub fn trim(log: &Path, before: &Path) -> io::Result<()> {
    let size = there(fs::metadata(log))?.map_or(0, |about| about.len());
    if size > LOG_BYTES_MAX {
        let kept = end_of(log, usize::try_from(LOG_BYTES_MAX).unwrap_or(usize::MAX))?;
        replace(before, &kept, 0o600)?;
        OpenOptions::new().write(true).open(log)?.set_len(0)?;
    }
    Ok(())
}

pub(crate) fn end_of(path: &Path, bytes_max: usize) -> io::Result<Vec<u8>> {
    let Some(mut file) = there(File::open(path))? else {
        return Ok(Vec::new());
    };
    let size = file.metadata()?.len();
    file.seek(SeekFrom::Start(size.saturating_sub(bytes_max as u64)))?;
    let mut bytes = Vec::new();
    file.take(bytes_max as u64).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// The end of `text`, from the beginning of a line where the answer has room for one.
fn last_lines(text: &str, lines: Option<u32>) -> &str {
    // Replaced bytes take three, so the text may have outgrown an answer again.
    let over = text.len().saturating_sub(CONSOLE_BYTES_MAX);
    let text = &text[text.ceil_char_boundary(over)..];
    let Some(lines) = lines else { return text };
    let whole = text.strip_suffix('\n').unwrap_or(text);
    let before = (lines as usize)
        .checked_sub(1)
        .map(|skipped| whole.rmatch_indices('\n').nth(skipped));
    match before {
        None => "",
        Some(None) => text,
        Some(Some((at, _))) => &text[at + 1..],
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use uuid::Uuid;

    use super::*;
    use crate::data_folder::DataFolder;

    #[test]
    fn the_last_lines_are_whole() {
        assert_eq!(last_lines("a\nb\nc\n", Some(2)), "b\nc\n");
        assert_eq!(last_lines("a\nb\nc", Some(1)), "c");
        assert_eq!(last_lines("a\nb\n", Some(9)), "a\nb\n");
        assert_eq!(last_lines("a\nb\n", Some(0)), "");
        assert_eq!(last_lines("", Some(3)), "");
        let long = "é\n".repeat(CONSOLE_BYTES_MAX);
        assert!(last_lines(&long, None).len() <= CONSOLE_BYTES_MAX);
    }

    #[test]
    fn a_guest_that_never_stops_writing_fills_no_disk() {
        let place = tempfile::tempdir().expect("a folder");
        let machine = DataFolder::open(place.path()).expect("it is made").machine(Uuid::nil());
        machine.make().expect("it is made");
        assert_eq!(tail(&machine, None).expect("there is none yet"), "");
        let mut guest = OpenOptions::new()
            .append(true)
            .create(true)
            .open(machine.console())
            .expect("it is made");
        let line = [b"x".repeat(1023), b"\n".to_vec()].concat();
        for number in 0..5000 {
            guest.write_all(&line).expect("it is written");
            if number % 500 == 0 {
                trim(&machine.console(), &machine.console_before()).expect("it can be trimmed");
            }
        }
        guest.write_all(b"\xffthe end\n").expect("it is written");
        let size = |path| fs::metadata(path).expect("it is there").len();
        assert!(size(machine.console()) + size(machine.console_before()) < 3 * LOG_BYTES_MAX);
        let text = tail(&machine, None).expect("it can be read");
        assert!(text.ends_with("\u{fffd}the end\n") && text.len() > CONSOLE_BYTES_MAX - 2048);
        assert_eq!(tail(&machine, Some(1)).expect("it can be read"), "\u{fffd}the end\n");
    }
}
