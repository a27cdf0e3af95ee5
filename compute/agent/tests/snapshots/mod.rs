//! Tests of snapshots: their content, their failures, and what remains after a kill or a delete.

use compute_protocol::{Operation, OperationKind, Upload};
use halo_agent::driver::Mirror;

use super::image_formats::converted;
use super::*;

fn request(site: &Site, id: Uuid, number: u64, ticket: &str) {
    let upload = Upload {
        image: Uuid::nil(),
        url: format!("{}/hosts/images/0", site.service.url),
        ticket: ticket.into(),
    };
    let operation = Operation {
        id: Uuid::from_u128(number.into()),
        requested_ms: number,
        kind: OperationKind::Snapshot { upload },
    };
    site.service.edit(id, |row| row.operation = Some(operation));
}

async fn result(site: &Site, vm: Uuid, number: u128) -> Result<(), String> {
    let ended = |event| match event {
        Event::OperationDone { id, .. } if id.as_u128() == number => Some(Ok(())),
        Event::OperationFailed { id, reason, .. } if id.as_u128() == number => Some(Err(reason)),
        _ => None,
    };
    let result = site
        .service
        .until("a result", |rows| rows.events(vm).into_iter().find_map(ended))
        .await;
    let is_clean = async || !site.files(&format!("machines/{vm}")).concat().contains("snapshot");
    eventually("the snapshot's files are gone", is_clean).await;
    result
}

async fn begin_endless_mirror(site: &Site) -> Uuid {
    let wish = Machine {
        root_gib: 0,
        ..site.machine(1)
    };
    let id = wish.id;
    site.service.want(wish);
    site.service.until_told(id, &Event::Running).await;
    site.driver.set_next_mirror(Mirror::Copying);
    request(site, id, 1, "ticket");
    eventually("a mirror job", async || {
        site.driver.mirror(id, "vda") == Ok(Mirror::Copying)
    })
    .await;
    id
}

#[tokio::test(flavor = "multi_thread")]
async fn a_guest_that_powers_off_meanwhile_gets_a_standalone_image() {
    let site = Site::new().await;
    let _agent = site.agent();
    let id = begin_endless_mirror(&site).await;
    site.driver.end(id, OffCause::Shutdown);
    site.driver.end_mirror(id, "vda").expect("the driver responds");
    assert_eq!(result(&site, id, 1).await, Ok(()));
    let image = site.service.rows().uploads.remove(0);
    assert_eq!(image[8..16], [0; 8], "it has no backing file");
    assert!(converted(&image, "qcow2", "raw")[..70_000] == [0x90; 70_000]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_next_agent_cancels_the_job_and_starts_again() {
    let site = Site::new().await;
    let agent = site.agent();
    let id = begin_endless_mirror(&site).await;
    drop(agent);
    site.driver.set_next_mirror(Mirror::Ready);
    let _agent = site.agent();
    assert_eq!(result(&site, id, 1).await, Ok(()));
    assert_eq!(
        (site.driver.starts(id), site.driver.mirror(id, "vda")),
        (1, Ok(Mirror::Absent))
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_delete_does_not_wait_for_a_snapshot() {
    let site = Site::new().await;
    let _agent = site.agent();
    let id = begin_endless_mirror(&site).await;
    site.service.edit(id, |row| row.wanted = Wanted::Deleted);
    site.service.until_told(id, &Event::Deleted).await;
    assert!(site.files("machines").is_empty() && site.service.rows().uploads.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn an_upload_outlasts_its_ticket_and_an_outage() {
    let site = Site::new().await;
    let _agent = site.agent();
    let id = site.running().await.id;
    site.service.rows().ended_tickets.insert("expired".into());
    site.service.rows().upload_refusals = vec![503];
    request(&site, id, 1, "expired");
    site.service
        .until("an attempt", |rows| rows.uploads.first().cloned())
        .await;
    request(&site, id, 1, "new");
    assert_eq!(result(&site, id, 1).await, Ok(()));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failure_says_why_and_the_vm_keeps_running() {
    let site = Site::new().await;
    let _agent = site.agent();
    let id = site.running().await.id;
    site.service.rows().upload_refusals = vec![404, 413];
    for (number, mirror, words) in [
        (1, Mirror::Ready, "over the limit"),
        (2, Mirror::Ready, "was deleted"),
        (3, Mirror::Absent, "could not copy"),
    ] {
        site.driver.set_next_mirror(mirror);
        request(&site, id, number, "ticket");
        let reason = result(&site, id, number.into()).await.expect_err(words);
        assert!(reason.contains(words), "{reason}");
    }
    assert_eq!((site.service.rows().uploads.len(), site.driver.starts(id)), (2, 1));
}
