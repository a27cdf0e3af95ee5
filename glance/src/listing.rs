//! Selects the images that a caller sees in a listing.
//!
//! ```text
//! indexes (shelves) --newest first, merged--> images --visibility, filters--> page
//! ```
//! A page's cost is the number of images scanned. Without filters, ids or a custom order, those are only the images on the page.
//! A custom order scans all images of the listing and keeps one page of them. So does an administrator's listing whose filters
//! match few images.

use std::ops::ControlFlow;

use futures::future;
use openstack::Refusal;
use store::PAGE_MAX;

use crate::filter::{Test, passes};
use crate::image::{Image, ImageId, MemberStatus, Visibility};
use crate::order::{Order, Rank, Top};
use crate::rows::{self, Assembly, Place, Shelf, Whose};
use crate::service::Images;

/// Images that one read asks for: a default page and the image behind it fit.
const READ_MAX: usize = 128;
/// The least images that are looked at in one round, so that a short page with tests takes few rounds.
const ROUND_MIN: usize = 32;
/// Images that one request looks at. When so many did not give a full page, the client goes on from there.
const LOOKED_AT_MAX: usize = 10_000;
/// Images that are read by their ids before it is judged whether to walk the records of all, which costs a fraction for each.
const SEARCHED_MAX: usize = 500;
/// Bytes of tags and properties on one page (MEM-1). An image may have 64 KiB of them, and seldom has one.
const PAGE_BYTES_MAX: usize = 1 << 20;

/// Whose images somebody sees.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Viewer {
    /// Everybody's.
    pub(crate) all: bool,
    /// Their own project's.
    pub(crate) own: Option<String>,
}

/// What a list is asked for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Wanted {
    pub(crate) sight: Viewer,
    pub(crate) name: Option<String>,
    pub(crate) owner: Option<String>,
    /// None: all, but for community images of others, which only who asks for them gets to see.
    pub(crate) visibilities: Option<Vec<Visibility>>,
    pub(crate) hidden: bool,
    /// Images that others share with the caller's project: those to which it says one of these.
    pub(crate) shared: Vec<MemberStatus>,
    /// Only these images.
    pub(crate) ids: Option<Vec<ImageId>>,
    pub(crate) tests: Vec<Test>,
    pub(crate) order: Order,
    pub(crate) limit: usize,
    /// Where the last image of the page before stands.
    pub(crate) after: Option<Rank>,
}

impl Wanted {
    /// Whether everybody's images of this visibility are in the list.
    fn is_open(&self, visibility: Visibility) -> bool {
        match visibility {
            Visibility::Public => true,
            Visibility::Community => self.visibilities.is_some(),
            Visibility::Private | Visibility::Shared => self.sight.all,
        }
    }

    /// The shelves that hold all images of the list, each of them once.
    fn shelves(&self) -> Vec<Shelf<'_>> {
        let asked = self.visibilities.as_deref().unwrap_or(&Visibility::ALL);
        let shelves = asked.iter().flat_map(|visibility| {
            self.whose(*visibility).into_iter().map(|whose| Shelf {
                whose,
                visibility: *visibility,
                hidden: self.hidden,
            })
        });
        shelves.collect()
    }

    /// Whose images of this visibility are in the list.
    fn whose(&self, visibility: Visibility) -> Vec<Whose<'_>> {
        let owner = self.owner.as_deref();
        if self.is_open(visibility) {
            return vec![owner.map_or(Whose::Anybodys, Whose::Of)];
        }
        let Some(own) = self.sight.own.as_deref() else {
            return Vec::new();
        };
        let of_own = owner.is_none_or(|owner| owner == own).then_some(Whose::Of(own));
        let shared = self.shared.iter().filter(|_| visibility == Visibility::Shared);
        let shared = shared.map(|status| Whose::SharedWith(own, *status));
        of_own.into_iter().chain(shared).collect()
    }

    /// Whether an image is in the list.
    fn has(&self, image: &Image) -> bool {
        let about = &image.about;
        let asked = self.visibilities.as_deref().unwrap_or(&Visibility::ALL);
        let own = self.sight.own.as_ref();
        let shared = own.and_then(|own| about.member(own));
        let seen = self.is_open(about.visibility)
            || own == Some(&about.owner)
            || shared.is_some_and(|status| self.shared.contains(&status));
        seen && asked.contains(&about.visibility)
            && about.hidden == self.hidden
            && self.owner.as_ref().is_none_or(|owner| *owner == about.owner)
            && (self.name.is_none() || self.name == about.name)
            && passes(&self.tests, image)
    }

    /// Whether the shelves leave so little out that all images are read faster without them.
    fn is_of_everybody(&self) -> bool {
        self.sight.all && self.owner.is_none() && self.name.is_none()
    }

    /// An empty page of this list.
    fn page(&self) -> Top {
        Top::new(self.limit, PAGE_BYTES_MAX, self.after.clone())
    }

    /// An image as a page keeps it, if it is in the list: without its members, which may be many and are not shown (MEM-1).
    fn taken(&self, mut image: Image) -> Option<Image> {
        let has = self.has(&image);
        image.about.members.clear();
        has.then_some(image)
    }

    /// Puts an image on a page, if it is in the list.
    fn put(&self, page: &mut Top, image: Image) {
        if let Some(image) = self.taken(image) {
            page.add(self.order.rank(&image), image);
        }
    }
}

/// Whether a page goes out although it is not full. An empty one does not: clients take it for the end.
fn is_enough(found: usize, looked_at: usize) -> bool {
    found > 0 && looked_at >= LOOKED_AT_MAX
}

/// Whether images pass so seldom that [`LOOKED_AT_MAX`] of them would not fill a page. Then few pages hold all that pass, and
/// each may cost a look at everything.
fn is_rare(found: usize, looked_at: usize, limit: usize) -> bool {
    looked_at >= SEARCHED_MAX && found * LOOKED_AT_MAX < limit * looked_at
}

impl Images {
    /// A page of images, and whether there are more. Large images make it shorter than asked for, and never empty.
    pub(crate) async fn list(&self, wanted: &Wanted) -> Result<(Vec<Image>, bool), Refusal> {
        match &wanted.ids {
            _ if wanted.limit == 0 => Ok((Vec::new(), false)),
            Some(ids) => self.list_of(ids, wanted).await,
            None if wanted.order.is_kept() => self.list_newest(wanted).await,
            None if wanted.is_of_everybody() => self.list_all(wanted).await,
            None => self.list_sorted(wanted).await,
        }
    }

    /// A page in the order that images are kept in.
    async fn list_newest(&self, wanted: &Wanted) -> Result<(Vec<Image>, bool), Refusal> {
        let (mut page, mut bytes) = (Vec::new(), 0);
        let mut after = wanted.after.as_ref().map(|rank| rank.place);
        let least = if wanted.tests.is_empty() { 0 } else { ROUND_MIN };
        let (round, mut looked_at) = (least.max(wanted.limit + 1), 0);
        loop {
            let places = self.places(wanted, after, round).await?;
            let last = places.len() < round;
            after = places.last().copied();
            looked_at += places.len();
            let ids: Vec<ImageId> = places.iter().map(Place::id).collect();
            let take = |image| match wanted.taken(image) {
                Some(_) if page.len() == wanted.limit || bytes >= PAGE_BYTES_MAX => ControlFlow::Break(()),
                Some(image) => {
                    bytes += image.about.bytes();
                    page.push(image);
                    ControlFlow::Continue(())
                }
                None => ControlFlow::Continue(()),
            };
            if self.visit(&ids, take).await?.is_break() {
                return Ok((page, true));
            }
            if last || is_enough(page.len(), looked_at) {
                return Ok((page, !last));
            }
            if wanted.is_of_everybody() && is_rare(page.len(), looked_at, wanted.limit) {
                return self.list_all(wanted).await;
            }
        }
    }

    /// The next images on the list's shelves: fewer than `count` are the last ones.
    async fn places(&self, wanted: &Wanted, after: Option<Place>, count: usize) -> Result<Vec<Place>, Refusal> {
        let shelves = wanted.shelves();
        let pages = shelves.iter().map(|shelf| async move {
            let rows = shelf.rows(wanted.name.as_deref());
            let after = after.map(|place| place.row(&rows));
            let (records, _) = self.records(&rows, after.as_deref(), count).await?;
            Ok::<_, Refusal>(
                records
                    .iter()
                    .filter_map(|(name, _)| Place::in_row(name))
                    .collect::<Vec<_>>(),
            )
        });
        let mut places = future::try_join_all(pages).await?.concat();
        places.sort_unstable();
        places.truncate(count);
        Ok(places)
    }

    /// A page in any order, out of everything on the list's shelves.
    async fn list_sorted(&self, wanted: &Wanted) -> Result<(Vec<Image>, bool), Refusal> {
        let (mut page, mut after) = (wanted.page(), None);
        loop {
            let places = self.places(wanted, after, PAGE_MAX).await?;
            let last = places.len() < PAGE_MAX;
            // So many may be most images, and walking the records of all costs a fraction for each.
            if wanted.sight.all && !last {
                return self.list_all(wanted).await;
            }
            after = places.last().copied();
            let ids: Vec<ImageId> = places.iter().map(Place::id).collect();
            self.put_all(&ids, wanted, &mut page).await?;
            if last {
                return Ok(page.page());
            }
        }
    }

    /// The same out of all images, which are read in the order of their records.
    async fn list_all(&self, wanted: &Wanted) -> Result<(Vec<Image>, bool), Refusal> {
        let (mut page, mut assembly, mut after) = (wanted.page(), Assembly::default(), None::<Vec<u8>>);
        loop {
            let (records, more) = self.records(rows::IMAGES, after.as_deref(), PAGE_MAX).await?;
            for (name, record) in &records {
                if let Some(image) = assembly.add(name, record).map_err(Refusal::internal)? {
                    wanted.put(&mut page, image);
                }
            }
            after = records.into_iter().next_back().map(|(name, _)| name);
            if !more || after.is_none() {
                return Ok(page.page());
            }
        }
    }

    /// The same out of images that are named.
    async fn list_of(&self, ids: &[ImageId], wanted: &Wanted) -> Result<(Vec<Image>, bool), Refusal> {
        let mut page = wanted.page();
        self.put_all(ids, wanted, &mut page).await?;
        Ok(page.page())
    }

    /// Puts those of some images on a page that are in the list.
    async fn put_all(&self, ids: &[ImageId], wanted: &Wanted, page: &mut Top) -> Result<(), Refusal> {
        let put = |image| {
            wanted.put(page, image);
            ControlFlow::Continue(())
        };
        self.visit(ids, put).await.map(drop)
    }

    /// Hands images to `take` in the order of `ids`, until it has enough; those that are gone are passed over.
    async fn visit(
        &self,
        mut ids: &[ImageId],
        mut take: impl FnMut(Image) -> ControlFlow<()>,
    ) -> Result<ControlFlow<()>, Refusal> {
        while !ids.is_empty() {
            let images = self.find_some(&ids[..ids.len().min(READ_MAX)]).await?;
            ids = &ids[images.len()..];
            for image in images {
                if image
                    .map_err(Refusal::internal)?
                    .is_some_and(|image| take(image).is_break())
                {
                    return Ok(ControlFlow::Break(()));
                }
            }
        }
        Ok(ControlFlow::Continue(()))
    }
}

#[cfg(test)]
#[path = "listing_tests.rs"]
mod tests;
