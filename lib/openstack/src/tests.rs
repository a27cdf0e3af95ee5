//! Tests the framework with a small example service that holds one resource.

use std::sync::{Arc, Mutex};

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::response::Response;
use bytes::Bytes;
use clock::SeededRng;
use futures::{StreamExt, stream};
use http::{HeaderMap, HeaderValue, Request, StatusCode};
use hyper_util::service::TowerToHyperService;
use serde_json::{Value, json};
use store::{BodyError, StoreError};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::sync::{Notify, Semaphore};
use tokio_util::task::TaskTracker;
use tower::ServiceExt;

use crate::testing::{Callers, Case, PROJECT, Walk, assert_every_action_is_asked, callers};
use crate::{Answer, Asked, Call, Kit, Known, Refusal, Route, Service, Target, document, router};

mod room;

struct Shelf {
    /// Whether handlers ask the policy.
    careful: bool,
    began: Notify,
    /// What lets slow handlers end.
    go: Semaphore,
    notes: Mutex<Vec<String>>,
}

impl Shelf {
    fn note(&self, text: &str) {
        self.notes.lock().expect("no test panicked").push(text.to_owned());
    }

    fn notes(&self) -> Vec<String> {
        self.notes.lock().expect("no test panicked").clone()
    }
}

impl Service for Shelf {
    const NAME: &'static str = "shelf";
    const DOCUMENT_BYTES_MAX: usize = 1000;
    const DOCUMENTS_BYTES_MAX: u64 = 2000;
    const REQUESTS_MAX: u64 = 3;

    fn routes() -> &'static [Route<Self>] {
        ROUTES
    }

    fn refuse(&self, refusal: &Refusal, asked: &Asked) -> Response {
        let told = json!({ "why": refusal.to_string(), "title": refusal.title(), "base": asked.base });
        document(refusal.status(), &told)
    }

    fn check(&self, asked: &Asked) -> Result<(), Refusal> {
        match asked.header("shelf-version") {
            None | Some("1") => Ok(()),
            Some(other) => Err(Refusal::NotAcceptable(format!("There is no version {other}."))),
        }
    }

    fn mark(&self, _: &Asked, headers: &mut HeaderMap) {
        headers.insert("shelf-version", HeaderValue::from_static("1"));
    }
}

crate::routes! {
    const ROUTES: Shelf;
    GET "/" ObjectStoreOpen => open,
    GET "/things" ObjectStoreReadObject => list,
    GET "/things/{id}" ObjectStoreReadObject => show,
    HEAD "/things/{id}" ObjectStoreReadObject => show,
    POST "/things/{id}" ObjectStoreWriteObject => change,
    DELETE "/things/{id}" ObjectStoreWriteObject => remove,
    GET "/things/{id}/file" ObjectStoreReadObject => download,
    PUT "/things/{id}/file" ObjectStoreWriteObject [Stream] => upload,
}

fn allow(call: &Call<Shelf>) -> Result<(), Refusal> {
    if call.service.careful {
        call.allow(&Target::project(PROJECT))?;
    }
    Ok(())
}

async fn open(call: Arc<Call<Shelf>>) -> Result<Answer, Refusal> {
    Ok(Answer::ok(json!({ "at": call.base })).with("cache-control", "max-age=9"))
}

async fn list(call: Arc<Call<Shelf>>) -> Result<Answer, Refusal> {
    let project = &call.project()?.id;
    call.allow(&Target::project(project))?;
    let page = call.page(2, 5)?;
    let own = project == PROJECT || !call.service.careful;
    let things = if own { vec!["thing-1"] } else { Vec::new() };
    let told = json!({ "things": things, "limit": page.limit, "marker": page.marker, "next": call.next("a&b") });
    Ok(Answer::ok(told))
}

async fn show(call: Arc<Call<Shelf>>) -> Result<Answer, Refusal> {
    allow(&call)?;
    if call.flag("slow") {
        wait(&call).await;
    }
    if call.parameter("id") == "away" {
        return Err(StoreError::Unavailable("shard 3 has no leader".into()).into());
    }
    Ok(Answer::ok(json!({ "id": call.parameter("id") })))
}

async fn change(call: Arc<Call<Shelf>>) -> Result<Answer, Refusal> {
    allow(&call)?;
    if call.body["slow"] == true {
        wait(&call).await;
    }
    Ok(Answer::accepted(call.body.clone()))
}

async fn wait(call: &Call<Shelf>) {
    call.service.began.notify_one();
    let _go = call.service.go.acquire().await.expect("never closed");
    call.service.note(call.method.as_str());
}

async fn remove(call: Arc<Call<Shelf>>) -> Result<Answer, Refusal> {
    allow(&call)?;
    panic!("nobody thought of this");
}

async fn download(call: Arc<Call<Shelf>>) -> Result<Answer, Refusal> {
    allow(&call)?;
    let pieces = stream::iter([Ok::<_, StoreError>(Bytes::from("hel")), Ok(Bytes::from("lo"))]);
    Ok(Answer::stream(StatusCode::OK, Some(5), pieces).with("content-type", "application/octet-stream"))
}

async fn upload(call: Arc<Call<Shelf>>) -> Result<Answer, Refusal> {
    allow(&call)?;
    let (mut body, mut length) = (call.take_stream(), 0);
    call.service.began.notify_one();
    while let Some(piece) = body.next().await {
        let piece = piece.inspect_err(|error: &BodyError| call.service.note(error.code));
        length += piece.map_err(StoreError::Body)?.len();
    }
    call.service.note("whole");
    Ok(Answer::created(json!({ "length": length })))
}

struct World {
    shelf: Arc<Shelf>,
    kit: Kit,
    router: Router,
    callers: Callers,
}

fn world(careful: bool) -> World {
    let (tokens, callers) = callers();
    let kit = Kit {
        tokens: Arc::new(tokens),
        rng: Arc::new(SeededRng::new(1)),
        public_url: None,
        https: false,
        running: TaskTracker::new(),
    };
    let shelf = Arc::new(Shelf {
        careful,
        began: Notify::new(),
        go: Semaphore::new(0),
        notes: Mutex::default(),
    });
    let router = router(shelf.clone(), kit.clone());
    World {
        shelf,
        kit,
        router,
        callers,
    }
}

impl World {
    fn request(method: &str, path: &str, body: impl Into<Body>) -> Request<Body> {
        let request = Request::builder().method(method).uri(path).header("host", "shelf:80");
        request
            .header("x-auth-token", "owner")
            .body(body.into())
            .expect("a request")
    }

    async fn send(&self, request: Request<Body>) -> (StatusCode, HeaderMap, String) {
        let (head, body) = self
            .router
            .clone()
            .oneshot(request)
            .await
            .expect("infallible")
            .into_parts();
        let body = to_bytes(body, 1 << 20).await.expect("the whole answer");
        (head.status, head.headers, String::from_utf8_lossy(&body).into_owned())
    }

    /// Sends a request and hangs up when its handler is at work.
    async fn abandon(&self, request: Request<Body>) {
        tokio::select! {
            answer = self.send(request) => panic!("answered: {answer:?}"),
            () = self.shelf.began.notified() => {}
        }
    }

    async fn ended(&self) {
        self.kit.running.close();
        self.kit.running.wait().await;
    }
}

#[tokio::test]
async fn sec_1_a_walk_finds_every_open_door() {
    let case = |route: &Route<Shelf>| match route.method {
        "POST" => Case::of(route, &[("{id}", "thing-1")]).document(&json!({})),
        "PUT" => Case::of(route, &[("{id}", "thing-1")]).bytes(b"hello"),
        _ => Case::of(route, &[("{id}", "thing-1")]),
    };
    let walk = |world: World| Walk::<Shelf> {
        router: world.router,
        callers: world.callers,
        case: &case,
        secrets: vec!["thing-1".to_owned()],
    };
    walk(world(true)).assert_guarded().await;
    let open = walk(world(false));
    let found = |complaints: Vec<String>| complaints.len();
    assert_eq!(found(open.as_nobody().await), 0, "the kit itself refuses these");
    assert_eq!(found(open.as_delegated().await), 0, "the kit itself refuses these");
    assert_eq!(found(open.as_stranger().await), 7, "every endpoint but the open one");
    assert_eq!(
        found(open.as_reader().await),
        3,
        "every endpoint that changes something"
    );
}

#[test]
#[should_panic(expected = "object-store:read_account")]
fn an_action_without_an_endpoint_is_named() {
    struct Empty;
    impl Service for Empty {
        const NAME: &'static str = "object-store";
        fn routes() -> &'static [Route<Self>] {
            &[]
        }
        fn refuse(&self, refusal: &Refusal, _: &Asked) -> Response {
            document(refusal.status(), &Value::Null)
        }
    }
    assert_every_action_is_asked::<Empty>(&[]);
}

#[tokio::test]
async fn mem_1_documents_that_are_still_coming_leave_room_for_no_more_than_fits() {
    let world = world(true);
    let (shelf, document) = (world.shelf.clone(), Bytes::from(vec![b' '; 999]));
    // Without a length, it is taken to be as long as a document may be.
    let endless = stream::poll_fn(move |_| {
        shelf.began.notify_one();
        std::task::Poll::<Option<Result<Bytes, std::io::Error>>>::Pending
    });
    let mut first = std::pin::pin!(world.send(World::request("POST", "/things/1", Body::from_stream(endless))));
    tokio::select! {
        answer = &mut first => panic!("answered: {answer:?}"),
        () = world.shelf.began.notified() => {}
    }
    for (method, body, status) in [
        ("POST", document, StatusCode::SERVICE_UNAVAILABLE),
        ("POST", Bytes::from("{}"), StatusCode::ACCEPTED),
        ("GET", Bytes::new(), StatusCode::OK),
    ] {
        let answer = world.send(World::request(method, "/things/1", body)).await;
        assert_eq!(answer.0, status, "{method} {answer:?}");
    }
}

#[tokio::test]
async fn a_change_goes_on_when_its_client_is_gone_and_a_look_does_not() {
    let world = world(true);
    world.abandon(World::request("GET", "/things/1?slow", "")).await;
    for _ in 0..2 {
        let slow = World::request("POST", "/things/1", r#"{"slow":true}"#);
        world.abandon(slow).await;
    }
    let (status, headers, _) = world.send(World::request("GET", "/", "")).await;
    assert_eq!(status, StatusCode::SERVICE_UNAVAILABLE, "it keeps its room (MEM-1)");
    assert_eq!(headers["retry-after"], "1");
    world.shelf.go.add_permits(2);
    world.ended().await;
    assert_eq!(world.shelf.notes(), ["POST", "POST"]);
}

#[tokio::test]
async fn an_upload_sees_that_its_client_is_gone() {
    let world = world(true);
    let server = http_server::Server::bind(([127, 0, 0, 1], 0).into(), None)
        .await
        .expect("a port");
    let address = server.local_addr();
    let serving = tokio::spawn(server.run(TowerToHyperService::new(world.router.clone()), std::future::pending()));
    for framing in [
        "content-length: 9\r\n\r\nhello",
        "transfer-encoding: chunked\r\n\r\n5\r\nhello\r\n",
    ] {
        let mut client = TcpStream::connect(address).await.expect("it listens");
        let head = format!("PUT /things/1/file HTTP/1.1\r\nhost: h\r\nx-auth-token: owner\r\n{framing}");
        client.write_all(head.as_bytes()).await.expect("sent");
        world.shelf.began.notified().await;
        drop(client);
        while !world.kit.running.is_empty() {
            tokio::task::yield_now().await;
        }
    }
    serving.abort();
    assert_eq!(world.shelf.notes(), ["cut-off", "cut-off"]);
}

#[tokio::test(start_paused = true)]
async fn a_body_that_stalls_is_refused_with_a_reason() {
    let world = world(true);
    let body = stream::iter([Ok::<_, StoreError>(Bytes::from("hello"))]).chain(stream::pending());
    let request = World::request("PUT", "/things/1/file", Body::from_stream(body));
    let (status, _, told) = world.send(request).await;
    assert_eq!(
        (status, told.contains("stopped sending")),
        (StatusCode::BAD_REQUEST, true),
        "{told}"
    );
    let endless = stream::repeat_with(|| Ok::<_, StoreError>(Bytes::from("[")));
    let request = World::request("POST", "/things/1", Body::from_stream(endless));
    assert_eq!(world.send(request).await.0, StatusCode::PAYLOAD_TOO_LARGE);
    let silent = Body::from_stream(stream::pending::<Result<Bytes, StoreError>>());
    let (status, _, told) = world.send(World::request("POST", "/things/1", silent)).await;
    assert_eq!(
        (status, told.contains("in time")),
        (StatusCode::BAD_REQUEST, true),
        "{told}"
    );
}

/// Connections of strangers have fewer places.
#[tokio::test]
async fn an_answer_tells_the_server_whether_it_is_for_a_stranger() {
    let world = world(true);
    for (token, known) in [("owner", true), ("forged", false)] {
        let request = Request::get("/").header("x-auth-token", token).body(Body::empty());
        let answer = world.router.clone().oneshot(request.expect("a request")).await;
        let answer = answer.expect("infallible");
        let found = (answer.status(), answer.extensions().get::<Known>().is_some());
        assert_eq!(found, (StatusCode::OK, known), "{token}");
    }
}

#[tokio::test]
async fn answers_carry_what_the_kit_the_service_and_the_handler_say() {
    let world = world(true);
    let (status, headers, told) = world.send(World::request("GET", "/things/1/file", "")).await;
    assert_eq!((status, told.as_str()), (StatusCode::OK, "hello"));
    assert_eq!(headers["content-length"], "5");
    assert_eq!(headers["content-type"], "application/octet-stream");
    assert_eq!(headers["shelf-version"], "1");
    assert_eq!(headers["cache-control"], "no-store");
    assert!(
        headers["x-openstack-request-id"]
            .to_str()
            .expect("text")
            .starts_with("req-")
    );
    let (_, headers, _) = world.send(World::request("GET", "/", "")).await;
    assert_eq!(headers["cache-control"], "max-age=9", "the handler has the last word");
    let (status, headers, told) = world.send(World::request("HEAD", "/things/1", "")).await;
    assert_eq!((status, told.as_str()), (StatusCode::OK, ""));
    assert_eq!(headers["content-length"], r#"{"id":"1"}"#.len().to_string());
}

#[tokio::test]
async fn refusals_have_the_services_form_wherever_they_come_from() {
    let world = world(true);
    let mut version = World::request("GET", "/", "");
    version
        .headers_mut()
        .insert("shelf-version", HeaderValue::from_static("2"));
    for (request, status, why) in [
        (
            World::request("GET", "/nowhere", ""),
            404,
            "Could not find resource: /nowhere.",
        ),
        (World::request("PUT", "/things", ""), 405, "not allowed"),
        (World::request("POST", "/things/1", "{"), 400, "not valid JSON"),
        (World::request("GET", "/things/%ff", ""), 400, "not valid UTF-8"),
        (World::request("DELETE", "/things/1", ""), 500, "An unexpected error"),
        (version, 406, "There is no version 2."),
    ] {
        let (answered, headers, told) = world.send(request).await;
        let told: Value = serde_json::from_str(&told).expect("a document");
        assert_eq!(answered.as_u16(), status, "{told}");
        assert!(told["why"].as_str().expect("a sentence").contains(why), "{told}");
        assert_eq!(told["base"], "http://shelf:80");
        assert!(headers.contains_key("x-openstack-request-id") && headers.contains_key("shelf-version"));
    }
}

#[tokio::test]
async fn pages_are_bounded_and_lead_to_the_next() {
    let world = world(true);
    let list = async |query: &str| {
        let (status, _, told) = world.send(World::request("GET", &format!("/things{query}"), "")).await;
        let told: Value = serde_json::from_str(&told).expect("a document");
        (status.as_u16(), told["limit"].clone(), told["next"].clone())
    };
    assert_eq!(list("").await, (200, json!(2), json!("/things?marker=a%26b")));
    let next = "/things?limit=99999999999999999999&name=x&marker=a%26b";
    let asked = "?limit=99999999999999999999&marker=old&name=x";
    assert_eq!(list(asked).await, (200, json!(5), json!(next)));
    for wrong in ["?limit=-1", "?limit=", "?limit=x"] {
        assert_eq!(list(wrong).await.0, 400, "{wrong}");
    }
}
