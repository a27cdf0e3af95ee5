//! Limits the number of connections (MEM-1), and chooses which one to close at the limit.
//!
//! A connection is unauthenticated until it has served an authenticated request ([`is_introduction`]). Any client can open such
//! connections, so they get only part of the slots, and one address gets only part of that share. Authenticated connections are
//! not counted by address, because all clients behind a load balancer share one.
//!
//! When no slot is free, the server closes the connection that has been idle longest: one that has sent nothing, is in its
//! handshake, or is between two requests. The new connection is refused only if none is idle.

use std::collections::HashMap;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};

use bytes::Buf;
use http::{Response, StatusCode};
use http_body::{Body, Frame, SizeHint};
use tokio_util::sync::CancellationToken;

use crate::customer::customer;

/// All places of a server.
#[derive(Clone, Debug)]
pub(crate) struct Places {
    most: usize,
    state: Arc<Mutex<State>>,
}

#[derive(Debug, Default)]
struct State {
    /// Counts what happens, so that it says what came first.
    now: u64,
    guests: HashMap<u64, Guest>,
}

#[derive(Debug)]
struct Guest {
    /// Its customer's.
    address: IpAddr,
    stranger: bool,
    /// Since when; `None` while a request is in progress.
    idle: Option<u64>,
    /// In progress: the next one may begin while the answer before it is still being written.
    requests: usize,
    leave: CancellationToken,
}

/// A connection's place; free when dropped.
#[derive(Debug)]
pub(crate) struct Place {
    places: Places,
    number: u64,
    leave: CancellationToken,
}

/// A request in progress; ends when dropped.
#[derive(Debug)]
pub(crate) struct Busy(Arc<Place>);

/// Among the extensions of an answer: whoever asked for it has shown who they are, by a signature, a token or a password.
#[derive(Clone, Copy, Debug)]
pub struct Known;

/// Whether an answer ends that its connection is a stranger's. What anybody gets does not, nor does a refusal for want of
/// rights.
fn is_introduction<B>(answer: &Response<B>) -> bool {
    let refused = matches!(answer.status(), StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN);
    answer.extensions().get::<Known>().is_some() && !refused
}

/// An answer's body: its request is in progress until it is out.
pub(crate) struct Answering<B> {
    body: Pin<Box<B>>,
    busy: Arc<Busy>,
}

/// A piece of an answer. hyper drops the body when it has the last piece, long before a slow client has taken that.
pub(crate) struct Leaving<D> {
    data: D,
    _busy: Arc<Busy>,
}

impl State {
    fn tick(&mut self) -> u64 {
        self.now += 1;
        self.now
    }

    /// Has the one of a crowd leave that has been idle longest, unless there are fewer than `most`. `None`: nobody is idle.
    fn make_room(&mut self, most: usize, crowd: impl Fn(&Guest) -> bool) -> Option<()> {
        let crowd = self.guests.iter().filter(|(_, guest)| crowd(guest));
        if crowd.clone().count() < most.max(1) {
            return Some(());
        }
        let idle = crowd.filter_map(|(number, guest)| Some((guest.idle?, *number)));
        let (_, number) = idle.min()?;
        self.guests.remove(&number)?.leave.cancel();
        Some(())
    }
}

impl Places {
    pub(crate) fn new(most: usize) -> Self {
        let state = Arc::default();
        Self { most, state }
    }

    /// A place for a new connection; `None`: come back later.
    pub(crate) fn take(&self, address: IpAddr) -> Option<Place> {
        let address = customer(address);
        let mut state = self.state();
        state.make_room(self.most / 2, |guest| guest.stranger && guest.address == address)?;
        state.make_room(self.most - self.most / 4, |guest| guest.stranger)?;
        state.make_room(self.most, |_| true)?;
        let (number, leave) = (state.tick(), CancellationToken::new());
        let guest = Guest {
            address,
            stranger: true,
            idle: Some(number),
            requests: 0,
            leave: leave.clone(),
        };
        state.guests.insert(number, guest);
        let places = self.clone();
        Some(Place { places, number, leave })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Place {
    /// Notes that a request is in progress.
    pub(crate) fn busy(self: &Arc<Self>) -> Busy {
        if let Some(guest) = self.places.state().guests.get_mut(&self.number) {
            guest.idle = None;
            guest.requests += 1;
        }
        Busy(Arc::clone(self))
    }

    /// Ends when the place is wanted for somebody else.
    pub(crate) async fn wanted(&self) {
        self.leave.cancelled().await;
    }
}

impl Busy {
    /// Notes what the request is answered, at its head: the rest may take long.
    pub(crate) fn answered<B>(&self, answer: &Response<B>) {
        if is_introduction(answer)
            && let Some(guest) = self.0.places.state().guests.get_mut(&self.0.number)
        {
            guest.stranger = false;
        }
    }
}

impl Drop for Busy {
    fn drop(&mut self) {
        let mut state = self.0.places.state();
        let now = state.tick();
        if let Some(guest) = state.guests.get_mut(&self.0.number) {
            guest.requests -= 1;
            guest.idle = (guest.requests == 0).then_some(now);
        }
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        self.places.state().guests.remove(&self.number);
    }
}

impl<B> Answering<B> {
    pub(crate) fn new(body: B, busy: Busy) -> Self {
        let (body, busy) = (Box::pin(body), Arc::new(busy));
        Self { body, busy }
    }
}

impl<B: Body> Body for Answering<B> {
    type Data = Leaving<B::Data>;
    type Error = B::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Self::Data>, B::Error>>> {
        let poll = self.body.as_mut().poll_frame(cx);
        let leaving = |data| Leaving {
            data,
            _busy: Arc::clone(&self.busy),
        };
        poll.map_ok(|frame| frame.map_data(leaving))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

impl<D: Buf> Buf for Leaving<D> {
    fn remaining(&self) -> usize {
        self.data.remaining()
    }

    fn chunk(&self) -> &[u8] {
        self.data.chunk()
    }

    fn advance(&mut self, bytes: usize) {
        self.data.advance(bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HERE: IpAddr = IpAddr::V4(std::net::Ipv4Addr::LOCALHOST);
    const THERE: IpAddr = IpAddr::V6(std::net::Ipv6Addr::LOCALHOST);

    fn take(places: &Places, address: IpAddr) -> Option<Arc<Place>> {
        places.take(address).map(Arc::new)
    }

    fn left(places: &[Arc<Place>]) -> Vec<usize> {
        let gone = places
            .iter()
            .enumerate()
            .filter(|(_, place)| place.leave.is_cancelled());
        gone.map(|(at, _)| at).collect()
    }

    #[test]
    fn silent_connections_make_room_for_new_ones_the_oldest_first() {
        let places = Places::new(8);
        let silent: Vec<_> = (0..6).filter_map(|_| take(&places, HERE)).collect();
        assert_eq!(left(&silent), [0, 1], "one address has four places at most");
        let others: Vec<_> = (0..3).filter_map(|_| take(&places, THERE)).collect();
        assert_eq!(
            (left(&silent), left(&others)),
            (vec![0, 1, 2], vec![]),
            "new ones have six"
        );
    }

    /// Whoever has an IPv6 address has 2^64 of them.
    #[test]
    fn a_customer_has_no_more_places_by_more_addresses() {
        let places = Places::new(8);
        let address = |number| IpAddr::V6(std::net::Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, number));
        let silent: Vec<_> = (0..6).filter_map(|number| take(&places, address(number))).collect();
        assert_eq!(left(&silent), [0, 1]);
    }

    fn answer(status: u16, known: bool) -> Response<()> {
        let mut answer = Response::new(());
        *answer.status_mut() = StatusCode::from_u16(status).expect("a status");
        if known {
            answer.extensions_mut().insert(Known);
        }
        answer
    }

    #[test]
    fn only_who_is_known_and_served_is_no_stranger() {
        for (status, known, introduces) in [
            (200, true, true),
            (404, true, true),
            (503, true, true),
            (401, true, false),
            (403, true, false),
            (200, false, false),
            (403, false, false),
            (404, false, false),
        ] {
            assert_eq!(is_introduction(&answer(status, known)), introduces, "{status} {known}");
        }
    }

    /// Connections of `HERE` that are answered, then ask for more.
    fn ask_twice(places: &Places, first: &Response<()>) -> Vec<Busy> {
        let ask = |_| {
            let place = take(places, HERE)?;
            place.busy().answered(first);
            Some(place.busy())
        };
        (0..8).filter_map(ask).collect()
    }

    #[test]
    fn whoever_was_served_is_not_counted_by_address() {
        let places = Places::new(8);
        let known = ask_twice(&places, &answer(200, true));
        assert_eq!((known.len(), take(&places, HERE).is_some()), (8, false));
        drop(known);
        let known = take(&places, HERE).inspect(|place| place.busy().answered(&answer(200, true)));
        let silent: Vec<_> = (0..8).filter_map(|_| take(&places, HERE)).collect();
        assert_eq!((left(&silent).len(), left(known.as_slice())), (4, vec![]));
    }

    /// One address had every connection of a port after one refusal on each.
    #[test]
    fn a_refusal_leaves_the_limit_by_address() {
        let places = Places::new(8);
        let refused = ask_twice(&places, &answer(403, false));
        assert_eq!(refused.len(), 4);
        assert!(take(&places, THERE).is_some());
    }

    #[test]
    fn requests_in_progress_are_never_ended_and_leave_places_free() {
        let places = Places::new(8);
        let slow: Vec<_> = (0..8).filter_map(|_| Some(take(&places, HERE)?.busy())).collect();
        assert_eq!(slow.len(), 4);
        let others: Vec<_> = (0..8).filter_map(|_| Some(take(&places, THERE)?.busy())).collect();
        assert_eq!(others.len(), 2);
        drop(others);
        assert!(take(&places, THERE).is_some());
        drop(slow);
        assert_eq!(places.state().guests.len(), 0);
    }
}
