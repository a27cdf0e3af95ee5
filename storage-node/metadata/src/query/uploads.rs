//! A page of open multipart uploads, and the total size of their parts. Completed uploads are stored separately, so a week's
//! worth of them adds no cost to a page.

use ids::{BucketId, MultipartId};

use super::fold::{Fold, Room, Start};
use super::{Found, ListUploads, Page};
use crate::model::{Key, UploadRow};
use crate::rows::{Family, ReadRows, RowsError, Visit};
use crate::{PAGE_MAX, keys, read};

/// About how many rows are read for one answer of [`parts_bytes`].
pub(super) const ROWS_PER_SUM: usize = 1000;

pub(super) fn list(rows: &dyn ReadRows, list: &ListUploads) -> Result<Page<(Key, UploadRow)>, RowsError> {
    let mut page = Page {
        entries: Vec::new(),
        prefixes: Vec::new(),
        more: false,
    };
    let fold = Fold::new(&list.prefix, list.delimiter.as_ref());
    let all = keys::uploads_prefix(list.bucket, &list.prefix);
    let from = match fold.start(list.after.as_ref()) {
        Start::Prefix => Some(all.clone()),
        Start::Behind(key) => match list.after_upload {
            Some(id) => Some(keys::just_after(keys::upload(list.bucket, &key, id))),
            None => keys::after_prefix(&keys::uploads_of(list.bucket, &key)),
        },
        Start::BehindPrefix(shown) => keys::after_prefix(&keys::uploads_prefix(list.bucket, &shown)),
        Start::Nothing => None,
    };
    let (Some(from), limit) = (from, list.limit.min(PAGE_MAX)) else {
        return Ok(page);
    };
    if limit == 0 {
        return Ok(page);
    }
    let until = keys::after_prefix(&all);
    let mut room = Room::new(limit);
    read::walk(rows, Family::Uploads, &from, until.as_deref(), |row, value| {
        let (key, _) = keys::parts_of_upload(row).ok_or_else(|| read::misnamed(Family::Uploads, row))?;
        let prefix = fold.common_prefix(&key);
        if !room.take(prefix.map_or(row.len() + value.len(), <[u8]>::len)) {
            page.more = true;
            return Ok(Visit::Stop);
        }
        if let Some(prefix) = prefix {
            page.prefixes.push(prefix.to_vec());
            let behind = keys::after_prefix(&keys::uploads_prefix(list.bucket, prefix));
            return Ok(behind.map_or(Visit::Stop, Visit::Seek));
        }
        page.entries.push((key, read::decode(Family::Uploads, row, value)?));
        Ok(Visit::Next)
    })?;
    Ok(page)
}

/// Adds up the parts of the open uploads behind `after` until about `limit` rows were read.
pub(super) fn parts_bytes(
    rows: &dyn ReadRows,
    bucket: BucketId,
    after: Option<&(Key, MultipartId)>,
    limit: usize,
) -> Result<Found, RowsError> {
    let uploads = open_behind(rows, bucket, after, limit)?;
    let (mut bytes, mut read, mut last) = (0, 0, None);
    let mut more = uploads.len() >= limit;
    for (key, upload) in uploads {
        let (held, from_rows) = read::parts_bytes(rows, upload)?;
        bytes += held;
        read += from_rows;
        last = Some((key, upload));
        if read >= limit {
            more = true;
            break;
        }
    }
    let last = last.filter(|_| more);
    Ok(Found::PartsBytes { bytes, last })
}

fn open_behind(
    rows: &dyn ReadRows,
    bucket: BucketId,
    after: Option<&(Key, MultipartId)>,
    limit: usize,
) -> Result<Vec<(Key, MultipartId)>, RowsError> {
    let all = keys::uploads_prefix(bucket, b"");
    let from = after.map(|(key, upload)| keys::just_after(keys::upload(bucket, key, *upload)));
    let from = from.unwrap_or_else(|| all.clone());
    let until = keys::after_prefix(&all);
    let mut uploads = Vec::new();
    read::walk(rows, Family::Uploads, &from, until.as_deref(), |row, _| {
        if uploads.len() >= limit {
            return Ok(Visit::Stop);
        }
        uploads.push(keys::parts_of_upload(row).ok_or_else(|| read::misnamed(Family::Uploads, row))?);
        Ok(Visit::Next)
    })?;
    Ok(uploads)
}
