//! Refuses requests by their client's address, while the process admits only some clients.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use bytes::Bytes;
use http::header::{CONTENT_TYPE, FORWARDED, HeaderValue, RETRY_AFTER};
use http::request::Parts;
use http::{Response, StatusCode};
use http_body_util::Full;
use tokio::sync::watch;

use crate::forwarded::{Forwarded, client_address};

/// How long a request waits while the state is [`GateState::Unknown`].
const UNKNOWN_MAX: Duration = Duration::from_secs(10);
const UNKNOWN: &str = "The cluster's metadata is not available. Please retry.";
/// What a client reads that is not admitted.
pub const NOT_ADMITTED: &str = "The cluster's metadata was restored, and its operator has not admitted clients yet.";

/// Which clients are served. Those on loopback always are.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum GateState {
    /// The process has just started.
    #[default]
    Unknown,
    /// All.
    Open,
    /// Those with these addresses.
    Only(BTreeSet<IpAddr>),
}

/// The gate of one listener.
#[derive(Clone, Debug)]
pub struct Gate {
    /// Shared by the listeners of a process.
    pub state: watch::Receiver<GateState>,
    /// Requests whose paths begin with one of these always pass.
    pub open_paths: &'static [&'static str],
    /// Makes the content type and body of the API's 503 from a sentence.
    pub refusal: fn(&str) -> (&'static str, String),
}

impl Gate {
    /// The response to a request that must not pass.
    pub(crate) async fn refuse(&self, request: &Parts) -> Option<Response<Full<Bytes>>> {
        let is_exempt = || self.open_paths.iter().any(|open| request.uri.path().starts_with(open));
        if *self.state.borrow() == GateState::Open || is_exempt() || is_local(request) {
            return None;
        }
        let mut state = self.state.clone();
        let known = state.wait_for(|state| *state != GateState::Unknown);
        drop(tokio::time::timeout(UNKNOWN_MAX, known).await);
        let client = client_address(&request.extensions);
        let sentence = match &*self.state.borrow() {
            GateState::Open => return None,
            GateState::Only(admitted) if client.is_some_and(|client| admitted.contains(&client)) => return None,
            GateState::Only(_) => NOT_ADMITTED,
            GateState::Unknown => UNKNOWN,
        };
        metrics::counter!("halo_unadmitted_requests_total").increment(1);
        let address = client.map(|client| format!(" Your address is {client}."));
        let (content_type, body) = (self.refusal)(&format!("{sentence}{}", address.unwrap_or_default()));
        let mut response = Response::new(Full::from(body));
        *response.status_mut() = StatusCode::SERVICE_UNAVAILABLE;
        let headers = response.headers_mut();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
        headers.insert(RETRY_AFTER, HeaderValue::from_static("5"));
        Some(response)
    }
}

/// A reverse proxy on this computer that is not trusted makes all its clients look local.
fn is_local(request: &Parts) -> bool {
    let is_forwarded = request.headers.contains_key("x-forwarded-for") || request.headers.contains_key(FORWARDED);
    let is_believed = request
        .extensions
        .get::<Forwarded>()
        .is_some_and(|told| told.client.is_some());
    (is_believed || !is_forwarded) && client_address(&request.extensions).is_some_and(|client| client.is_loopback())
}

#[cfg(test)]
mod tests {
    use http::Request;

    use super::*;
    use crate::ConnectionInfo;

    fn gate(state: GateState) -> (watch::Sender<GateState>, Gate) {
        let (sender, state) = watch::channel(state);
        let gate = Gate {
            state,
            open_paths: &["/agent/"],
            refusal: |sentence| ("text/plain", sentence.to_owned()),
        };
        (sender, gate)
    }

    fn request(peer: &str, path: &str) -> Parts {
        let peer = (peer.parse::<IpAddr>().unwrap(), 1).into();
        let request = Request::get(path).extension(ConnectionInfo { peer, tls: false });
        request.body(()).unwrap().into_parts().0
    }

    fn forwarded(mut request: Parts, client: &str, is_trusted: bool) -> Parts {
        request.headers.insert("x-forwarded-for", client.parse().unwrap());
        if is_trusted {
            request.extensions.insert(Forwarded {
                client: client.parse().ok(),
                ..Forwarded::default()
            });
        }
        request
    }

    #[tokio::test]
    async fn sec_1_a_closed_gate_passes_only_admitted_and_local_clients_and_open_paths() {
        let (_sender, gate) = gate(GateState::Only(["192.0.2.7".parse().unwrap()].into()));
        let local = || request("127.0.0.1", "/");
        for (request, passes) in [
            (request("192.0.2.7", "/"), true),
            (request("::ffff:192.0.2.7", "/"), true),
            (request("192.0.2.8", "/"), false),
            (request("192.0.2.8", "/agent/poll"), true),
            (request("192.0.2.8", "/bucket/agent/poll"), false),
            (forwarded(request("192.0.2.8", "/"), "192.0.2.7", false), false),
            (local(), true),
            (forwarded(local(), "192.0.2.7", true), true),
            (forwarded(local(), "192.0.2.8", true), false),
            (forwarded(local(), "192.0.2.8", false), false),
            (forwarded(local(), "unknown", true), false),
        ] {
            assert_eq!(gate.refuse(&request).await.is_none(), passes, "{request:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn sec_1_a_request_at_the_start_waits_for_the_state() {
        let request = request("192.0.2.8", "/");
        for (later, passes) in [
            (GateState::Open, true),
            (GateState::Only([].into()), false),
            (GateState::Unknown, false),
        ] {
            let (sender, gate) = gate(GateState::Unknown);
            let (refusal, _) = tokio::join!(biased; gate.refuse(&request), async { sender.send(later) });
            assert_eq!(refusal.is_none(), passes);
        }
    }
}
