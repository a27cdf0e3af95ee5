//! Feeds the stream to each format's reader, and combines their results.

use crate::foreign::Beginning;
use crate::headed::Headed;
use crate::length::{self, Length};
use crate::marked::Marked;
use crate::qcow2::Qcow2;
use crate::reader::{End, Reader, Stage, Watch};
use crate::tail::Tail;
use crate::vhdx::Vhdx;
use crate::vmdk::{self, Vmdk};
use crate::{DiskFormat, Refusal, vdi, vhd};

/// Within so many bytes it is said that a stream is not what it was declared to be.
const COMPARED_WITHIN: u64 = 1 << 20;

/// The formats that are told apart. Where two of them have something to say to the same byte, the first is heard.
fn readers() -> Vec<Box<dyn Reader>> {
    let mut readers: Vec<Box<dyn Reader>> = vec![
        Box::new(Qcow2::new()),
        Box::new(Vmdk::Mark),
        Box::new(vmdk::Text::default()),
        Box::new(Headed::new(&vhd::HEADER)),
        Box::new(Vhdx::Mark),
        Box::new(Headed::new(&vdi::HEADER)),
    ];
    readers.extend(Marked::ALL.map(|marked| Box::new(marked) as Box<dyn Reader>));
    readers
}

/// What an image is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Verdict {
    /// What it was declared to be.
    pub declared: DiskFormat,
    /// What it is: the same, unless it was declared as `aki`, `ari` or `ami`, is empty, or was judged leniently.
    pub found: DiskFormat,
    /// The size of the disk that a machine sees, in bytes.
    pub virtual_size: u64,
}

/// Judges one stream.
#[derive(Debug)]
pub struct Inspector {
    declared: DiskFormat,
    /// True when other formats than the declared one are refused.
    is_held: bool,
    /// Those that have not said that it is another format.
    watches: Vec<Watch>,
    length: u64,
    /// Finds how long the stream must be, if it is of the declared format.
    least: Option<Box<dyn Length>>,
    beginning: Beginning,
    tail: Tail,
    refused: Option<Refusal>,
}

impl Inspector {
    /// An inspector of a stored image that is declared to be of this format. It takes a raw disk that ends within a
    /// partition: release 0.2 stored those, and one whose missing end was unused boots.
    #[must_use]
    pub fn new(declared: DiskFormat) -> Self {
        Self {
            least: length::of(declared).filter(|_| declared != DiskFormat::Raw),
            ..Self::for_upload(declared)
        }
    }

    /// An inspector of a new image that is declared to be of this format.
    #[must_use]
    pub fn for_upload(declared: DiskFormat) -> Self {
        Self {
            declared,
            is_held: declared.binds(),
            watches: readers().into_iter().map(Watch::new).collect(),
            length: 0,
            least: length::of(declared),
            beginning: Beginning::default(),
            tail: Tail::default(),
            refused: None,
        }
    }

    /// The same, but it refuses only what is refused whatever was declared.
    #[must_use]
    pub fn lenient(declared: DiskFormat) -> Self {
        Self {
            is_held: false,
            least: None,
            ..Self::new(declared)
        }
    }

    /// Sees the next bytes.
    ///
    /// # Errors
    /// As soon as it is certain that the stream is refused, and from then on.
    pub fn take(&mut self, bytes: &[u8]) -> Result<(), Refusal> {
        self.unless_refused(|inspector| {
            inspector.beginning.see(bytes);
            inspector.tail.see(bytes);
            if let Some(least) = &mut inspector.least {
                least.see(bytes);
            }
            inspector.see(bytes)
        })
    }

    /// Judges the stream, which has ended.
    ///
    /// # Errors
    /// When it is refused.
    pub fn end(&mut self) -> Result<Verdict, Refusal> {
        self.unless_refused(|inspector| inspector.conclude())
    }

    fn unless_refused<T>(&mut self, judge: impl FnOnce(&mut Self) -> Result<T, Refusal>) -> Result<T, Refusal> {
        if let Some(refusal) = self.refused {
            return Err(refusal);
        }
        judge(self).inspect_err(|refusal| self.refused = Some(*refusal))
    }

    /// Goes from one byte that completes a piece to the next.
    fn see(&mut self, mut bytes: &[u8]) -> Result<(), Refusal> {
        while !bytes.is_empty() {
            let nearest = self.watches.iter().filter_map(Watch::misses).min();
            let step = nearest.map_or(bytes.len(), |misses| misses.min(bytes.len() as u64) as usize);
            let (now, later) = bytes.split_at(step);
            self.length += now.len() as u64;
            bytes = later;
            let mut news = false;
            for watch in &mut self.watches {
                news |= watch.see(now)?;
            }
            if news {
                self.watches.retain(|watch| watch.stage() != Stage::Other);
                self.weigh()?;
            }
        }
        Ok(())
    }

    fn weigh(&self) -> Result<(), Refusal> {
        let mut known = self.watches.iter().filter(|watch| watch.stage() != Stage::Open);
        match (known.next(), known.next()) {
            (Some(one), Some(other)) => Err(Refusal::TwoFormats(one.format(), other.format())),
            (Some(one), None) if self.is_time_to_compare(one) => self.compare(one.format()),
            (None, _) if self.watches.is_empty() => self.compare(DiskFormat::Raw),
            _ => Ok(()),
        }
    }

    /// Faults come first, because they are refused whatever was declared, but nobody waits for them for long.
    fn is_time_to_compare(&self, known: &Watch) -> bool {
        known
            .misses()
            .is_none_or(|misses| self.length.saturating_add(misses) > COMPARED_WITHIN)
    }

    /// Holds what was found against what was declared.
    fn compare(&self, found: DiskFormat) -> Result<(), Refusal> {
        let Self { declared, .. } = *self;
        if self.is_held
            && found == DiskFormat::Raw
            && let Some(foreign) = self.beginning.foreign()
            && !(declared == DiskFormat::Raw && foreign.passes_as_raw())
        {
            return Err(Refusal::Foreign(foreign));
        }
        match found {
            DiskFormat::Qed => Err(Refusal::NotTaken(found)),
            _ if !self.is_held => Ok(()),
            _ if !found.is_taken() => Err(Refusal::NotTaken(found)),
            _ if found != declared => Err(Refusal::Declared { declared, found }),
            _ => Ok(()),
        }
    }

    fn conclude(&self) -> Result<Verdict, Refusal> {
        let known = self.watches.iter().find(|watch| watch.stage() != Stage::Open);
        let end = End {
            length: self.length,
            tail: self.tail.bytes(),
        };
        let (found, virtual_size) = match known {
            Some(watch) => (watch.format(), watch.end(end)?),
            None => (DiskFormat::Raw, self.length),
        };
        if self.length > 0 {
            self.compare(found)?;
            let least = self.least.as_ref().map_or(0, |least| least.least(end));
            if self.length < least {
                return Err(Refusal::Incomplete {
                    format: found,
                    length: self.length,
                    least,
                });
            }
        }
        Ok(Verdict {
            declared: self.declared,
            found,
            virtual_size,
        })
    }

    /// Bytes of the stream that are kept.
    #[cfg(test)]
    fn kept(&self) -> usize {
        self.tail.kept() + self.watches.iter().map(Watch::kept).sum::<usize>()
    }
}

#[cfg(test)]
#[path = "inspector_tests.rs"]
mod tests;
