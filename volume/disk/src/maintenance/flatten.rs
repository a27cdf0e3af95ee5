//! Shortens the chains of clones of clones, because a read may seek once for each ancestor. The pages that a clone inherits are
//! copied into its layer 0, and then its chain is cut. No data is copied.

use super::family::{Family, LayerPages, rewrite};
use super::pass::{Edit, Pass, Progress};
use super::versions::Versions;
use crate::batch::write_page;
use crate::cache::PageVersion;
use crate::records::{Layer, encode, put};
use crate::{DiskError, DiskId, names};

/// A clone with this many ancestors is flattened.
const ANCESTORS: usize = 4;
/// Chains cut in one commit.
const CUTS_MAX: usize = 256;

#[derive(PartialEq, Eq)]
struct DeepClone {
    disk: u128,
    ancestors: [Layer; ANCESTORS],
}

impl DeepClone {
    /// The oldest one in a chain. Flattening it also helps all its descendants.
    fn of(chain: &[Layer]) -> Option<Self> {
        let (newer, &ancestors) = chain.split_last_chunk()?;
        let disk = newer.last()?.disk;
        Some(Self { disk, ancestors })
    }

    fn is_in(&self, chain: &[Layer]) -> bool {
        Self::of(chain).as_ref() == Some(self)
    }

    fn copy_inherited(&self, family: &Family, pages: Vec<Versions>) -> Edit {
        let mut edit = Edit::default();
        let target = Layer {
            disk: self.disk,
            number: 0,
        };
        for versions in pages {
            edit.pages += 1;
            let Some(layer) = versions.resolve(&self.ancestors) else {
                continue;
            };
            if family
                .chains()
                .any(|chain| self.is_in(chain) && versions.resolve(chain) == Some(layer))
            {
                let inherited = &versions.layers[&layer];
                let encoded = inherited.row.encode();
                let source = Some(PageVersion {
                    layer,
                    version: inherited.version,
                    encoded: encoded.clone(),
                });
                edit.changes
                    .extend(write_page(family.id, versions.page, target, &source, encoded));
            }
        }
        edit
    }
}

impl Pass {
    pub(super) async fn flatten(&mut self) -> Result<Progress, DiskError> {
        let Some(clone) = self.family.chains().find_map(DeepClone::of) else {
            return Ok(Progress::Done);
        };
        let family = self.family.id;
        for ancestor in clone.ancestors {
            let mut list = LayerPages::new(family, ancestor.disk, 0..=ancestor.number);
            while let Some(pages) = list.next(&self.pool).await? {
                self.edit_pages(&pages, |family, pages| clone.copy_inherited(family, pages))
                    .await?;
            }
        }
        self.reload().await?;
        let mut changes = vec![rewrite(family, &self.family.record)];
        for (&id, disk) in &self.family.disks {
            if clone.is_in(&disk.row.chain) && changes.len() <= CUTS_MAX {
                let mut cut = disk.row.clone();
                cut.chain.truncate(cut.chain.len() - ANCESTORS);
                changes.push(put(names::disk(DiskId { family, id }), disk.unchanged(), encode(&cut)));
            }
        }
        // After a conflict, the next pass finds the pages copied and cuts again.
        let _ = self.try_commit(changes, None).await?;
        Ok(Progress::More)
    }
}
