//! Refuses requests by their client's address, while the process admits only some clients. Requests in progress end too:
//! otherwise a slow one could outlast a recovery, and then act on the metadata's earlier state.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use http::header::{CONTENT_TYPE, FORWARDED, HeaderValue, RETRY_AFTER};
use http::request::Parts;
use http::{Response, StatusCode};
use http_body::{Body, Frame, SizeHint};
use http_body_util::Full;
use tokio::sync::watch;

use crate::forwarded::{Forwarded, client_address};
use crate::server::AnyError;

/// How long a request waits, or continues, while the state is [`GateState::Unknown`].
const UNKNOWN_MAX: Duration = Duration::from_secs(10);
const UNKNOWN: &str = "The cluster's metadata is not available. Please retry.";
/// What a client reads that is not admitted.
pub const NOT_ADMITTED: &str = "The cluster's metadata was restored, and its operator has not admitted clients yet.";

/// Which clients are served. Those on loopback always are.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum GateState {
    /// The process has just started, or the metadata is unavailable.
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
    /// Whether a request for this path passes while the state is unknown. It is then marked with [`InOutage`].
    pub passes_in_outage: fn(&str) -> bool,
    /// Makes the content type and body of the API's 503 from a sentence.
    pub refusal: fn(&str) -> (&'static str, String),
}

/// Marks a request whose client may not be admitted. Its handler must authorize nothing with the metadata.
#[derive(Clone, Copy, Debug)]
pub struct InOutage;

impl Gate {
    /// `None` for a request that passes whoever is admitted.
    pub(crate) fn guard(&self, request: &mut Parts) -> Option<Guard> {
        let path = request.uri.path();
        if self.open_paths.iter().any(|open| path.starts_with(open)) || is_local(request) {
            return None;
        }
        if *self.state.borrow() == GateState::Unknown && (self.passes_in_outage)(path) {
            request.extensions.insert(InOutage);
            return None;
        }
        Some(Guard {
            gate: self.clone(),
            client: client_address(&request.extensions),
        })
    }
}

type Refusal = Response<Full<Bytes>>;
/// Completes when a request in progress is no longer admitted.
pub(crate) type Closing = Pin<Box<dyn Future<Output = Refusal> + Send>>;

/// The gate for one request.
pub(crate) struct Guard {
    gate: Gate,
    client: Option<IpAddr>,
}

impl Guard {
    /// The response, if the request must not pass now.
    pub(crate) async fn refuse(&mut self) -> Option<Refusal> {
        let (state, client) = (&mut self.gate.state, self.client);
        if *state.borrow() == GateState::Unknown {
            let known = state.wait_for(|state| *state != GateState::Unknown);
            drop(tokio::time::timeout(UNKNOWN_MAX, known).await);
        }
        let sentence = match &*state.borrow_and_update() {
            GateState::Open => return None,
            GateState::Only(admitted) if client.is_some_and(|client| admitted.contains(&client)) => return None,
            GateState::Only(_) => NOT_ADMITTED,
            GateState::Unknown => UNKNOWN,
        };
        metrics::counter!("halo_unadmitted_requests_total").increment(1);
        let address = client.map(|client| format!(" Your address is {client}."));
        let (content_type, body) = (self.gate.refusal)(&format!("{sentence}{}", address.unwrap_or_default()));
        let mut response = Response::new(Full::from(body));
        *response.status_mut() = StatusCode::SERVICE_UNAVAILABLE;
        let headers = response.headers_mut();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
        headers.insert(RETRY_AFTER, HeaderValue::from_static("5"));
        Some(response)
    }

    /// For a request that [`Self::refuse`] has let pass.
    pub(crate) fn closing(mut self) -> Closing {
        Box::pin(async move {
            while self.gate.state.changed().await.is_ok() {
                if let Some(refusal) = self.refuse().await {
                    return refusal;
                }
            }
            std::future::pending().await
        })
    }
}

/// The service's response, or the refusal if the gate closes first. That drops the call, and leaves `closing` empty.
pub(crate) async fn unless_closed<T>(
    closing: &mut Option<Closing>,
    call: impl Future<Output = T>,
) -> Result<T, Refusal> {
    let Some(closed) = closing else {
        return Ok(call.await);
    };
    let ended = tokio::select! {
        biased;
        refusal = closed => Err(refusal),
        response = call => Ok(response),
    };
    ended.inspect_err(|_| *closing = None)
}

/// A response body that fails when the gate closes.
pub(crate) struct Guarded<B> {
    pub(crate) body: B,
    pub(crate) closing: Option<Closing>,
}

impl<B: Body<Error: Into<AnyError>> + Unpin> Body for Guarded<B> {
    type Data = B::Data;
    type Error = AnyError;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<B::Data>, AnyError>>> {
        if self
            .closing
            .take_if(|closed| closed.as_mut().poll(cx).is_ready())
            .is_some()
        {
            return Poll::Ready(Some(Err("the client is no longer admitted".into())));
        }
        Pin::new(&mut self.body).poll_frame(cx).map_err(Into::into)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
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
            passes_in_outage: |path| path == "/page",
            refusal: |sentence| ("text/plain", sentence.to_owned()),
        };
        (sender, gate)
    }

    async fn lets_pass(gate: &Gate, request: &Parts) -> bool {
        match gate.guard(&mut request.clone()) {
            Some(mut guard) => guard.refuse().await.is_none(),
            None => true,
        }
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
            (request("192.0.2.8", "/page"), false),
            (request("192.0.2.8", "/agent/poll"), true),
            (request("192.0.2.8", "/bucket/agent/poll"), false),
            (forwarded(request("192.0.2.8", "/"), "192.0.2.7", false), false),
            (local(), true),
            (forwarded(local(), "192.0.2.7", true), true),
            (forwarded(local(), "192.0.2.8", true), false),
            (forwarded(local(), "192.0.2.8", false), false),
            (forwarded(local(), "unknown", true), false),
        ] {
            assert_eq!(lets_pass(&gate, &request).await, passes, "{request:?}");
        }
    }

    #[test]
    fn sec_1_a_request_that_passes_only_because_of_an_outage_is_marked() {
        for (state, peer, path, is_marked) in [
            (GateState::Unknown, "192.0.2.8", "/page", true),
            (GateState::Unknown, "192.0.2.8", "/", false),
            (GateState::Unknown, "127.0.0.1", "/page", false),
            (GateState::Open, "192.0.2.8", "/page", false),
        ] {
            let mut request = request(peer, path);
            let is_guarded = gate(state).1.guard(&mut request).is_some();
            assert_eq!(request.extensions.get::<InOutage>().is_some(), is_marked, "{request:?}");
            assert!(!(is_marked && is_guarded), "{request:?}");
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
            let (passed, _) = tokio::join!(biased; lets_pass(&gate, &request), async { sender.send(later) });
            assert_eq!(passed, passes);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn sec_1_a_request_in_progress_ends_in_a_long_outage_or_when_its_client_is_refused() {
        let only = |address: &str| GateState::Only([address.parse().unwrap()].into());
        let (short, long) = (UNKNOWN_MAX / 2, UNKNOWN_MAX * 2);
        for (path, state, lasts, ends) in [
            ("/", GateState::Unknown, short, false),
            ("/", GateState::Unknown, long, true),
            ("/page", GateState::Unknown, long, true),
            ("/", only("192.0.2.7"), short, true),
            ("/", only("192.0.2.8"), long, false),
        ] {
            let (sender, gate) = gate(GateState::Open);
            let mut closing = gate.guard(&mut request("192.0.2.8", path)).map(Guard::closing);
            let call = async {
                sender.send_replace(state.clone());
                tokio::time::sleep(lasts).await;
                sender.send_replace(GateState::Open);
                tokio::time::sleep(long).await;
            };
            let ended = unless_closed(&mut closing, call).await.is_err();
            assert_eq!(ended, ends, "{path}, {state:?} for {lasts:?}");
        }
    }
}
