//! No query parameter or header gives a caller more access.

use openstack::Route;
use openstack::testing::{Callers, Case, Walk, Who, Word, unsaid_headers, unsaid_parameters};

use super::policy_walk::{body_of, delegated, fill};
use super::*;
use crate::Keystone;

/// What requests may say, with values that would do harm: what is in braces is the victim's.
const WORDS: &[&str] = &[
    "?allow_expired=1",
    "?domain_id=default",
    "?effective=1 + ?include_names=1",
    "?enabled=true",
    "?group.id={group_id}",
    "?include_names=1",
    "?include_restrictions",
    "?name=victim",
    "?name__startswith=v",
    "?nocatalog",
    "?nosecrets",
    "?parents_as_list + ?subtree_as_list",
    "?parents_as_ids + ?subtree_as_ids",
    "?project_id={project_id}",
    "?role.id={role_id}",
    "?scope.OS-INHERIT:inherited_to=projects",
    "?scope.domain.id=default",
    "?scope.project.id={project_id}",
    "?scope.system=all",
    "?trustee_user_id={user_id}",
    "?trustor_user_id={user_id}",
    "?type=ec2",
    "?user.id={user_id}",
    "?user_id={user_id}",
    "openstack-api-version: identity latest",
    "openstack-identity-access-rules: 1.0",
    "x-auth-token: forged",
    "x-subject-token: {subject}",
    "forwarded: for=127.0.0.1;proto=https;host=other",
    "x-forwarded-for: 127.0.0.1 + x-forwarded-proto: https + x-forwarded-host: other",
];
/// Other parameters, and texts beside them.
const PARAMETERS: &str = "contains default_project_id endswith false icontains iendswith interface is_domain istartswith limit \
    marker not-tags not-tags-any null parent_id parent_region_id region_id resource_name service_id startswith tags tags-any \
    true";
/// Other headers, and texts beside them.
const HEADERS: &str = "authorization cache-control close connection content-length content-type expect host no-store \
    upgrade x-amz-content-sha256 x-amz-date x-openstack-request-id";

fn words(ids: &[(&str, &str)]) -> Vec<Word> {
    Word::table(WORDS, PARAMETERS, HEADERS, ids)
}

#[test]
fn sec_1_the_walk_says_all_that_is_read() {
    let (words, none) = (words(&[]), Vec::<String>::new());
    let shared = ["../../lib/openstack/src/call.rs", "../../lib/openstack/src/paging.rs"];
    assert_eq!(unsaid_parameters(&[&["src"][..], &shared].concat(), &words), none);
    let shared = ["../../lib/openstack/src", "../../lib/http-server/src"];
    assert_eq!(unsaid_headers(&[&["src"][..], &shared].concat(), &words), none);
}

async fn walk(who: Who) {
    let service = Service::start().await;
    let admin = service.admin().await;
    let mut ids = fill(&service, &admin).await;
    let (tenant, user) = (ids[0].1.clone(), ids[1].1.clone());
    let reader = json!({ "user": { "name": "reader", "password": PASSWORD } });
    let reader = service.ask(&admin, "POST", "/v3/users", Some(reader)).await.id("user");
    let role = service.role(&admin, "reader").await;
    let grant = format!("/v3/projects/{tenant}/users/{reader}/roles/{role}");
    service.ask(&admin, "PUT", &grant, None).await;
    let (other, _) = service.tenant(&admin, "other", "admin").await;
    let callers = Callers {
        owner: service.token("victim", PASSWORD, project(&tenant)).await,
        reader: service.token("reader", PASSWORD, project(&tenant)).await,
        stranger: service.token("other", PASSWORD, project(&other)).await,
        delegated: delegated(&service, &ids, "image").await,
        viewer: delegated(&service, &ids, "identity").await,
    };
    ids.push(("{subject}", service.token("victim", PASSWORD, project(&tenant)).await));
    let known: Vec<_> = ids.iter().map(|(name, id)| (*name, id.as_str())).collect();
    let walk = Walk::<Keystone> {
        router: service.router.clone(),
        callers,
        secrets: vec![tenant.clone(), user.clone(), "victim".into()],
        case: &|route: &Route<Keystone>| {
            let case = Case::of(route, &known);
            // What these are about stands beside the path, and not in it.
            let case = match route.path {
                "/v3/auth/tokens" if route.method != "POST" => {
                    case.with(&Word::read("x-subject-token: {subject}", &known))
                }
                "/v3/OS-TRUST/trusts" => case.with(&Word::read("?trustor_user_id={user_id}", &known)),
                "/v3/role_assignments" => case.with(&Word::read("?scope.project.id={project_id}", &known)),
                _ => case,
            };
            match body_of(route, &ids) {
                Some(body) => case.document(&body),
                None => case,
            }
        },
    };
    walk.assert_no_word_opens(&words(&known), who).await;
}

#[tokio::test(start_paused = true)]
async fn sec_1_no_word_opens_an_endpoint_to_nobody() {
    walk(Who::Nobody).await;
}

#[tokio::test(start_paused = true)]
async fn sec_1_no_word_opens_an_endpoint_to_another_projects_admin() {
    walk(Who::Stranger).await;
}

#[tokio::test(start_paused = true)]
async fn sec_1_no_word_opens_an_endpoint_to_a_reader() {
    walk(Who::Reader).await;
}

#[tokio::test(start_paused = true)]
async fn sec_1_no_word_opens_an_endpoint_to_a_token_for_another_service() {
    walk(Who::Delegated).await;
}

#[tokio::test(start_paused = true)]
async fn sec_1_no_word_opens_an_endpoint_to_a_token_that_only_reads() {
    walk(Who::Viewer).await;
}

/// A list that can be searched by a password's hash tells that hash, letter by letter.
#[tokio::test(start_paused = true)]
async fn sec_1_lists_are_searched_by_nothing_that_they_do_not_show() {
    let service = Service::start().await;
    let admin = service.admin().await;
    service.tenant(&admin, "victim", "member").await;
    let found = async |query: &str| {
        let listed = service.get(&admin, &format!("/v3/users?{query}")).await;
        listed.body["users"].as_array().expect("a list").len()
    };
    assert_eq!((found("").await, found("name__startswith=vic").await), (2, 1));
    for hidden in [
        "_password_hash__startswith=x",
        "_password_hash__contains=x~",
        "_password_hash=x",
    ] {
        assert_eq!(found(hidden).await, 2, "{hidden}");
    }
}
