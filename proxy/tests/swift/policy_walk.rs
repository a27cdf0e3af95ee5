//! SEC-1: tries every endpoint with callers who may not use it: an anonymous client, a user of another project, a read-only user.

use identity::policy::Grant;
use identity::token::ROLE_READER;
use proxy::swift::{DECIDING, Level, ROUTES, Route};

use crate::bucket_policy::{deny, remove_policy};
use crate::kit::{Call, Edge, Reply, call, get, post, put, tar};

/// Parameters that make another request of the same method and path.
const PARAMETERS: [&str; 10] = [
    "bulk-delete",
    "extract-archive=tar",
    "multipart-manifest=get",
    "multipart-manifest=put",
    "multipart-manifest=delete",
    "versions",
    "symlink=get",
    "part-number=1",
    "version-id=null",
    "bulk-delete&extract-archive=tar",
];

fn path_of(route: &Route) -> &'static str {
    match route.level {
        Level::Account => "",
        Level::Container => "/c",
        Level::Object => "/c/o",
    }
}

fn case(route: &Route) -> Call {
    let call = call(route.method, path_of(route));
    match route.method {
        "PUT" | "POST" => call.body("changed"),
        "COPY" => call.header("destination", "c/copy"),
        _ => call,
    }
}

fn is_open(route: &Route) -> bool {
    route.action.grants().contains(&Grant::Anyone)
}

/// A copy is asked for reading, and for writing where it goes.
fn is_for_readers(route: &Route) -> bool {
    route.action.grants().contains(&Grant::Project(ROLE_READER)) && route.method != "COPY"
}

async fn filled() -> Edge {
    let edge = Edge::with_container().await;
    put("/c/o").body("kept").send(&edge).await.is(201);
    edge
}

async fn is_untouched(edge: &Edge) {
    assert_eq!(get("/c").send(edge).await.is(200).lines(), ["o"]);
    assert_eq!(get("/c/o").send(edge).await.is(200).text(), "kept");
}

#[tokio::test]
async fn sec_1_every_endpoint_wants_a_token() {
    let edge = filled().await;
    for route in ROUTES.iter().filter(|route| !is_open(route)) {
        case(route).anonymous().send(&edge).await.is(401);
        case(route).by("forged").send(&edge).await.is(401);
    }
    is_untouched(&edge).await;
}

#[tokio::test]
async fn sec_1_another_projects_member_reaches_nothing() {
    let edge = filled().await;
    for route in ROUTES.iter().filter(|route| !is_open(route)) {
        case(route).by("other").send(&edge).await.is(403);
        case(route).by("nobody").send(&edge).await.is(403);
    }
    is_untouched(&edge).await;
}

#[tokio::test]
async fn sec_1_readers_read_and_change_nothing() {
    let edge = filled().await;
    for route in ROUTES.iter().filter(|route| !is_open(route)) {
        let reply = case(route).by("reader").send(&edge).await;
        if is_for_readers(route) {
            assert!((200..300).contains(&reply.status), "{route:?}: {}", reply.status);
        } else {
            reply.is(403);
        }
    }
    is_untouched(&edge).await;
}

/// What a request about many things did, if it is one: its answer is always 200.
fn done(route: &Route, parameter: &str, reply: &Reply) -> Option<u64> {
    let counted = match route.method {
        "POST" | "DELETE" if parameter.contains("bulk-delete") => "Number Deleted",
        "PUT" if parameter.contains("extract-archive") => "Number Files Created",
        _ => return None,
    };
    assert_eq!(reply.status, 200, "{route:?} {parameter}: {}", reply.text());
    reply.json()[counted].as_u64()
}

/// The case of a route with a parameter, and with a body that would do harm if it were taken.
fn changed(route: &Route, parameter: &str) -> Call {
    let call = call(route.method, &format!("{}?{parameter}", path_of(route)));
    let call = call.header("accept", "application/json");
    match route.method {
        "PUT" if parameter.contains("extract-archive") => call.body(tar("c/planted", "x")),
        "PUT" if parameter == "multipart-manifest=put" => call.body(r#"[{"path":"/c/o"}]"#),
        "PUT" | "POST" | "DELETE" => call.body("c/o\n"),
        "COPY" => call.header("destination", "c/copy"),
        _ => call,
    }
}

#[test]
fn sec_1_the_walk_knows_every_parameter_that_decides_what_a_request_is() {
    let known = |name: &str| {
        PARAMETERS
            .iter()
            .any(|parameter| parameter.split(['=', '&']).any(|word| word == name))
    };
    assert_eq!(DECIDING.into_iter().find(|name| !known(name)), None);
}

#[tokio::test]
async fn sec_1_no_parameter_opens_what_is_closed_without_it() {
    let edge = filled().await;
    for (route, parameter) in ROUTES
        .iter()
        .filter(|route| !is_open(route))
        .flat_map(|route| PARAMETERS.map(|parameter| (route, parameter)))
    {
        changed(route, parameter).anonymous().send(&edge).await.is(401);
        for who in ["other", "nobody", "reader"] {
            let reply = changed(route, parameter).by(who).send(&edge).await;
            match done(route, parameter, &reply) {
                Some(done) => assert_eq!(done, 0, "{who}: {route:?} {parameter}"),
                None if who == "reader" && is_for_readers(route) => {
                    assert!(reply.status < 300, "{route:?} {parameter}: {}", reply.status);
                }
                None => assert_eq!(reply.status, 403, "{who}: {route:?} {parameter}"),
            }
        }
    }
    is_untouched(&edge).await;
}

#[tokio::test]
async fn sec_1_no_request_skips_the_bucket_policy() {
    let edge = filled().await;
    deny(&edge, serde_json::json!({})).await;
    for route in ROUTES
        .iter()
        .filter(|route| !is_open(route) && route.level != Level::Account)
    {
        for parameter in PARAMETERS.into_iter().chain([""]) {
            let reply = changed(route, parameter).send(&edge).await;
            let is_malformed = route.operation == "SwiftPostObject" && parameter == "version-id=null";
            match done(route, parameter, &reply) {
                Some(done) => assert_eq!(done, 0, "{route:?} {parameter}"),
                None => drop(reply.is(if is_malformed { 400 } else { 403 })),
            }
        }
    }
    remove_policy(&edge).await;
    is_untouched(&edge).await;
}

/// Who is let in to read by a container's list reads that container, whatever the request says besides.
#[tokio::test]
async fn sec_1_no_parameter_widens_a_list() {
    let edge = filled().await;
    post("/c").header("x-container-read", "q:bob").send(&edge).await.is(204);
    for (route, parameter) in ROUTES
        .iter()
        .filter(|route| !is_open(route))
        .flat_map(|route| PARAMETERS.map(|parameter| (route, parameter)))
    {
        let reply = changed(route, parameter).by("other").send(&edge).await;
        // Old versions are the owner's.
        let reads = is_for_readers(route) && route.level != Level::Account;
        let reads = reads && !(route.level == Level::Container && parameter == "versions");
        let reads = reads && !(route.level == Level::Object && parameter == "version-id=null");
        match done(route, parameter, &reply) {
            Some(done) => assert_eq!(done, 0, "{route:?} {parameter}"),
            None if reads => assert!(reply.status < 300, "{route:?} {parameter}: {}", reply.status),
            None => assert_eq!(reply.status, 403, "{route:?} {parameter}"),
        }
    }
    is_untouched(&edge).await;
}

/// Requests about many things are judged thing by thing.
#[tokio::test]
async fn sec_1_bulk_requests_change_nothing_for_strangers_and_readers() {
    let edge = filled().await;
    let bulk = || {
        call("POST", "?bulk-delete")
            .body("c/o\n")
            .header("accept", "application/json")
    };
    bulk().anonymous().send(&edge).await.is(401);
    for who in ["other", "reader", "nobody"] {
        let told = bulk().by(who).send(&edge).await.is(200).json();
        assert_eq!(told["Number Deleted"], 0, "{who}: {told}");
        assert_eq!(told["Errors"][0][1], "403 Forbidden", "{who}: {told}");
    }
    is_untouched(&edge).await;
}

/// What no route names is nobody's.
#[tokio::test]
async fn unknown_methods_are_refused() {
    let edge = filled().await;
    for path in ["", "/c", "/c/o"] {
        call("PATCH", path).anonymous().send(&edge).await.is(401);
        let refused = call("PATCH", path).send(&edge).await.is(405);
        assert!(refused.header("allow").contains("GET"));
    }
}
