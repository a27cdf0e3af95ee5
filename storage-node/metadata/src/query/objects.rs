//! A page of current objects (ListObjects v1 and v2).

use crate::PAGE_MAX;
use crate::keys;
use crate::model::Key;
use crate::model::ObjectRow;
use crate::read;
use crate::rows::{Family, ReadRows, RowsError, Visit};

use super::fold::{Fold, Room, Start};
use super::{ListObjects, Page};

pub(super) fn list(rows: &dyn ReadRows, list: &ListObjects) -> Result<Page<(Key, ObjectRow)>, RowsError> {
    let mut page = Page {
        entries: Vec::new(),
        prefixes: Vec::new(),
        more: false,
    };
    let fold = Fold::new(&list.prefix, list.delimiter.as_ref());
    let name = |key: &[u8]| keys::current(list.bucket, key);
    let start = match fold.start(list.after.as_ref()) {
        // The first page of ListObjectsV2 may begin inside a common prefix, which is still to be shown.
        Start::BehindPrefix(_) if list.start_after => list.after.clone().map_or(Start::Prefix, Start::Behind),
        start => start,
    };
    let from = match start {
        Start::Prefix => Some(name(&list.prefix)),
        Start::Behind(key) => Some(keys::just_after(name(&key))),
        Start::BehindPrefix(shown) => keys::after_prefix(&name(&shown)),
        Start::Nothing => None,
    };
    let (Some(from), limit) = (from, list.limit.min(PAGE_MAX)) else {
        return Ok(page);
    };
    if limit == 0 {
        return Ok(page);
    }
    let until = keys::after_prefix(&name(&list.prefix));
    let mut room = Room::new(limit);
    read::walk(rows, Family::Current, &from, until.as_deref(), |row, value| {
        let key = keys::key_of_current(row).ok_or_else(|| read::misnamed(Family::Current, row))?;
        let prefix = fold.common_prefix(key);
        if !room.take(prefix.map_or(row.len() + value.len(), <[u8]>::len)) {
            page.more = true;
            return Ok(Visit::Stop);
        }
        if let Some(prefix) = prefix {
            page.prefixes.push(prefix.to_vec());
            return Ok(keys::after_prefix(&name(prefix)).map_or(Visit::Stop, Visit::Seek));
        }
        page.entries
            .push((key.to_vec(), read::decode(Family::Current, row, value)?));
        Ok(Visit::Next)
    })?;
    Ok(page)
}
