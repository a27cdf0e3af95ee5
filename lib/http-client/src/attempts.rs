//! Tries the addresses of a server so that an unresponsive one does not use up the time for the others (based on RFC 8305).

use std::net::IpAddr;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::time::sleep;

/// Addresses of one name that are tried.
const ADDRESSES_MAX: usize = 8;
/// How long an attempt runs before the next one starts beside it.
const HEAD_START: Duration = Duration::from_secs(2);

/// The addresses to try. IPv4 and IPv6 take turns, because often all of one family are unreachable.
#[must_use]
pub fn in_turn(addresses: Vec<IpAddr>) -> Vec<IpAddr> {
    let mut counts = [0_usize; 2];
    let rank = |address: IpAddr| {
        let count = &mut counts[usize::from(address.is_ipv6())];
        *count += 1;
        (*count, address)
    };
    let mut ranked: Vec<_> = addresses.into_iter().map(rank).collect();
    ranked.sort_by_key(|(rank, _)| *rank);
    ranked
        .into_iter()
        .take(ADDRESSES_MAX)
        .map(|(_, address)| address)
        .collect()
}

/// The result of the first attempt that succeeds, else the last error; none without an attempt.
pub async fn first_success<T, E>(attempts: Vec<impl Future<Output = Result<T, E>>>) -> Option<Result<T, E>> {
    let (mut waiting, mut running, mut failed) = (attempts.into_iter(), FuturesUnordered::new(), None);
    loop {
        running.extend(waiting.next());
        tokio::select! {
            ended = running.next() => match ended {
                Some(Ok(result)) => return Some(Ok(result)),
                Some(Err(error)) => failed = Some(Err(error)),
                None => return failed,
            },
            () = sleep(HEAD_START), if waiting.len() > 0 => {}
        }
    }
}
