//! The fixed newstyle handshake.
//!
//! ```text
//! server  "NBDMAGIC" "IHAVEOPT" flags:u16
//! client  flags:u32
//! client  "IHAVEOPT" option:u32 length:u32 data              repeated until GO, EXPORT_NAME or ABORT
//! server  REPLY_MAGIC:u64 option:u32 kind:u32 length:u32 data    one or more for each option
//! ```

use bytes::{Buf, BufMut};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use crate::{BLOCK_BYTES, Error, PAYLOAD_BYTES_MAX, Terms};

const OPTIONS_MAX: usize = 64;
const OPTION_BYTES_MAX: u32 = 16 << 10;

const OPTION_MAGIC: u64 = u64::from_be_bytes(*b"IHAVEOPT");
const REPLY_MAGIC: u64 = 0x0003_e889_0455_65a9;
const FIXED_NEWSTYLE: u32 = 1;
const NO_ZEROES: u32 = 2;

const OPT_EXPORT_NAME: u32 = 1;
const OPT_ABORT: u32 = 2;
const OPT_LIST: u32 = 3;
const OPT_INFO: u32 = 6;
const OPT_GO: u32 = 7;
const OPT_STRUCTURED_REPLY: u32 = 8;
const OPT_LIST_META_CONTEXT: u32 = 9;
const OPT_SET_META_CONTEXT: u32 = 10;

const REP_ACK: u32 = 1;
const REP_SERVER: u32 = 2;
const REP_INFO: u32 = 3;
const REP_META_CONTEXT: u32 = 4;
const REP_ERR_UNSUP: u32 = 0x8000_0001;
const REP_ERR_INVALID: u32 = 0x8000_0003;

const INFO_EXPORT: u16 = 0;
const INFO_BLOCK_SIZE: u16 = 3;

const HAS_FLAGS: u16 = 1;
const READ_ONLY: u16 = 1 << 1;
const SEND_FLUSH: u16 = 1 << 2;
const SEND_FUA: u16 = 1 << 3;
const SEND_TRIM: u16 = 1 << 5;
const SEND_WRITE_ZEROES: u16 = 1 << 6;
const SEND_FAST_ZERO: u16 = 1 << 11;

const ALLOCATION: &[u8] = b"base:allocation";
pub(crate) const ALLOCATION_ID: u32 = 0;

/// Kind and data of the replies that precede an option's acknowledgement.
type Replies = Vec<(u32, Vec<u8>)>;

/// `None` if the client aborts.
pub(crate) async fn negotiate(
    input: &mut (impl AsyncRead + Unpin),
    output: &mut (impl AsyncWrite + Unpin),
    mut terms: Terms,
) -> Result<Option<Terms>, Error> {
    output.write_all(b"NBDMAGICIHAVEOPT").await?;
    output.write_u16((FIXED_NEWSTYLE | NO_ZEROES) as u16).await?;
    output.flush().await?;
    let flags = input.read_u32().await?;
    if flags & !(FIXED_NEWSTYLE | NO_ZEROES) != 0 {
        return Err(Error::Protocol("unknown handshake flags"));
    }
    for _ in 0..OPTIONS_MAX {
        let (option, data) = read_option(input).await?;
        if option == OPT_EXPORT_NAME {
            output.write_all(&size_and_flags(terms)).await?;
            if flags & NO_ZEROES == 0 {
                output.write_all(&[0; 124]).await?;
            }
            output.flush().await?;
            return Ok(Some(terms));
        }
        let (replies, last) = match answer(option, &data, &mut terms) {
            Ok(replies) => (replies, REP_ACK),
            Err(error) => (Vec::new(), error),
        };
        for (kind, data) in replies.into_iter().chain([(last, Vec::new())]) {
            output.write_u64(REPLY_MAGIC).await?;
            output.write_all(&words([option, kind, data.len() as u32])).await?;
            output.write_all(&data).await?;
        }
        output.flush().await?;
        match (option, last) {
            (OPT_GO, REP_ACK) => return Ok(Some(terms)),
            (OPT_ABORT, _) => return Ok(None),
            _ => {}
        }
    }
    Err(Error::Protocol("too many options"))
}

async fn read_option(input: &mut (impl AsyncRead + Unpin)) -> Result<(u32, Vec<u8>), Error> {
    if input.read_u64().await? != OPTION_MAGIC {
        return Err(Error::Protocol("wrong magic number in an option"));
    }
    let (option, length) = (input.read_u32().await?, input.read_u32().await?);
    if length > OPTION_BYTES_MAX {
        return Err(Error::Protocol("an option is too long"));
    }
    let mut data = vec![0; length as usize];
    input.read_exact(&mut data).await?;
    Ok((option, data))
}

fn answer(option: u32, data: &[u8], terms: &mut Terms) -> Result<Replies, u32> {
    match option {
        OPT_ABORT => Ok(Vec::new()),
        OPT_LIST | OPT_STRUCTURED_REPLY if !data.is_empty() => Err(REP_ERR_INVALID),
        OPT_LIST => Ok(vec![(REP_SERVER, words([0]))]),
        OPT_STRUCTURED_REPLY => {
            terms.structured_replies = true;
            Ok(Vec::new())
        }
        OPT_INFO | OPT_GO => information(data, *terms).ok_or(REP_ERR_INVALID),
        OPT_LIST_META_CONTEXT => {
            let queries = queries(data).ok_or(REP_ERR_INVALID)?;
            let matches = |query: &&[u8]| [ALLOCATION, b"base:"].contains(query);
            Ok(contexts(queries.is_empty() || queries.iter().any(matches)))
        }
        OPT_SET_META_CONTEXT => {
            let queries = queries(data).filter(|_| terms.structured_replies);
            terms.block_status = queries.as_ref().is_some_and(|queries| queries.contains(&ALLOCATION));
            queries.map(|_| contexts(terms.block_status)).ok_or(REP_ERR_INVALID)
        }
        _ => Err(REP_ERR_UNSUP),
    }
}

/// Answers `export:string count:u16 kind:u16...`. The block sizes are sent even if they are not asked for.
fn information(mut data: &[u8], terms: Terms) -> Option<Replies> {
    take_string(&mut data)?;
    let count = usize::from(data.try_get_u16().ok()?);
    let info = |kind: u16, data: Vec<u8>| (REP_INFO, [&kind.to_be_bytes()[..], &data].concat());
    let sizes = words([BLOCK_BYTES, BLOCK_BYTES, PAYLOAD_BYTES_MAX]);
    (data.len() == count * 2).then(|| vec![info(INFO_EXPORT, size_and_flags(terms)), info(INFO_BLOCK_SIZE, sizes)])
}

/// Parses `export:string count:u32 query:string...`.
fn queries(mut data: &[u8]) -> Option<Vec<&[u8]>> {
    take_string(&mut data)?;
    let count = data.try_get_u32().ok()?;
    let queries: Option<_> = (0..count).map(|_| take_string(&mut data)).collect();
    queries.filter(|_| data.is_empty())
}

fn contexts(allocation: bool) -> Replies {
    let context = [&ALLOCATION_ID.to_be_bytes(), ALLOCATION].concat();
    Vec::from_iter(allocation.then_some((REP_META_CONTEXT, context)))
}

fn take_string<'a>(data: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = data.try_get_u32().ok()?;
    data.split_off(..length as usize)
}

fn size_and_flags(terms: Terms) -> Vec<u8> {
    let changes = match terms.read_only {
        true => READ_ONLY,
        false => SEND_FUA | SEND_TRIM | SEND_WRITE_ZEROES | SEND_FAST_ZERO,
    };
    let mut data = terms.size.to_be_bytes().to_vec();
    data.put_u16(HAS_FLAGS | SEND_FLUSH | changes);
    data
}

fn words(words: impl IntoIterator<Item = u32>) -> Vec<u8> {
    words.into_iter().flat_map(u32::to_be_bytes).collect()
}
