//! The reasons to refuse a qcow2.

use std::fmt;

use crate::refusal::ANEW;

/// Why nobody could use a qcow2 as it is, whatever it was declared to be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Qcow2Fault {
    /// It is of another version than 2 and 3.
    Version(u32),
    /// What it does not hold itself is read from another file: its backing file.
    BackingFile,
    /// Its content lies in another file.
    DataFile,
    /// It needs features that no program here knows: the bits of the mask.
    Features(u64),
    /// It is encrypted, and no machine is given a key.
    Encrypted,
    /// Whoever wrote it last noticed that its tables contradict each other.
    Corrupt,
    /// Its header makes no sense, for this reason.
    Damaged(&'static str),
}

/// Refuses when something does not hold.
pub(super) fn must(holds: bool, fault: Qcow2Fault) -> Result<(), Qcow2Fault> {
    if holds { Ok(()) } else { Err(fault) }
}

impl fmt::Display for Qcow2Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Version(1) => write!(
                f,
                "this is qcow, the predecessor of qcow2, which is not supported: {ANEW}"
            ),
            Self::Version(version) => write!(f, "this is qcow2 version {version}, which is not supported: {ANEW}"),
            Self::BackingFile => write!(f, "this qcow2 is an overlay that depends on a backing file: {ANEW}"),
            Self::DataFile => write!(f, "this qcow2 stores its content in an external data file: {ANEW}"),
            Self::Features(bits) => {
                let bits: Vec<String> = (0..u64::BITS)
                    .filter(|bit| bits >> bit & 1 == 1)
                    .map(|bit| bit.to_string())
                    .collect();
                let bits = bits.join(", ");
                write!(f, "this qcow2 needs unsupported features (bits {bits}): {ANEW}")
            }
            Self::Encrypted => {
                f.write_str("this qcow2 is encrypted, and VMs cannot be given the key: upload it decrypted")
            }
            Self::Corrupt => f.write_str(
                "this qcow2 is marked as corrupt: repair it with `qemu-img check -r all FILE`, then upload it",
            ),
            Self::Damaged(why) => write!(f, "this qcow2 is damaged ({why}): get the file again, or {ANEW}"),
        }
    }
}
