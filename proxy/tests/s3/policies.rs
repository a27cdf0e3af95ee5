//! Buckets under storage policies, named by `x-amz-storage-class` or in the location constraint.

use store::PolicyKind;

use crate::kit::{Call, Edge};
use crate::sign::Signature;

#[tokio::test]
async fn a_bucket_is_born_under_the_policy_its_storage_class_names() {
    let edge = with_a_policy_named_pair().await;
    let under = |path: &'static str, class: &'static str| Call::put(path).header("x-amz-storage-class", class);
    under("/cold", "Pair").send(&edge).await.ok();
    under("/plain", "STANDARD").send(&edge).await.ok();
    let body = "x".repeat(20_000);
    Call::put("/cold/k").body(&body).send(&edge).await.ok();
    assert_eq!(edge.copies().await, 2);
    Call::put("/plain/k").body(&body).send(&edge).await.ok();
    assert_eq!(edge.copies().await, 5);
    // STANDARD on an object is the bucket's policy; a policy's name is no class for an object.
    under("/cold/k2", "STANDARD").body(&body).send(&edge).await.ok();
    assert_eq!(edge.copies().await, 7);
    under("/cold/k3", "pair")
        .send(&edge)
        .await
        .is("400 InvalidStorageClass");

    // The same again is as always; under another policy the bucket is there already.
    Call::put("/cold").send(&edge).await.ok();
    under("/cold", "pair").send(&edge).await.ok();
    under("/cold", "STANDARD")
        .send(&edge)
        .await
        .is("409 BucketAlreadyOwnedByYou");
    under("/other", "SHINY").send(&edge).await.is("400 InvalidStorageClass");
    under("/other", "GLACIER")
        .send(&edge)
        .await
        .is("400 InvalidStorageClass");
    assert_eq!(Call::head("/other").send(&edge).await.status, 404);
}

async fn with_a_policy_named_pair() -> Edge {
    let edge = Edge::start().await;
    let pair = PolicyKind::Replicated { copies: 2 };
    edge.cluster.data.add_policy("pair", pair);
    edge
}

fn at(path: &str, location: &str) -> Call {
    Call::put(path).body(format!(
        "<CreateBucketConfiguration><LocationConstraint>{location}</LocationConstraint></CreateBucketConfiguration>"
    ))
}

#[tokio::test]
async fn a_bucket_is_born_under_the_policy_behind_the_colon_of_its_location() {
    let edge = with_a_policy_named_pair().await;
    let mut copies = 0;
    for (bucket, location, more) in [
        ("/one", "eu-west-1:pair", 2),
        ("/two", ":Pair", 2),
        ("/three", ":standard", 3),
        ("/four", ":Policy-0", 3),
    ] {
        at(bucket, location).send(&edge).await.ok();
        let put = Call::put(&format!("{bucket}/k")).body("x".repeat(20_000));
        put.send(&edge).await.ok();
        copies += more;
        assert_eq!(edge.copies().await, copies, "{location}");
    }
    let twice = at("/one", ":pair").header("x-amz-storage-class", "pair");
    twice.send(&edge).await.ok();
    let other = at("/one", ":STANDARD").send(&edge).await;
    let told = other.is("409 BucketAlreadyOwnedByYou").element("Message");
    assert!(told.ends_with("policy pair"), "{told}");
}

#[tokio::test]
async fn a_location_that_may_mean_another_policy_makes_no_bucket() {
    let edge = with_a_policy_named_pair().await;
    let wrong = [":shiny", "us-east-1:", ":pair:pair", "no region:pair", "pair"].map(|location| at("/other", location));
    let torn = at("/other", ":pair").header("x-amz-storage-class", "STANDARD");
    for call in wrong.into_iter().chain([torn]) {
        call.send(&edge).await.is("400 InvalidLocationConstraint");
    }
    assert_eq!(Call::head("/other").send(&edge).await.status, 404);
}

#[tokio::test]
async fn sec_1_who_holds_a_signed_url_chooses_no_policy() {
    let edge = with_a_policy_named_pair().await;
    let by_url = |location| at("/given", location).signed(Signature::Presigned { expires: 60, at: None });
    by_url(":pair").send(&edge).await.is("403 AccessDenied");
    assert_eq!(Call::head("/given").send(&edge).await.status, 404);
    by_url("eu-west-1").send(&edge).await.ok();
}
