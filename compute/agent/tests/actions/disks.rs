//! Tests of how operations and images affect disks.

use compute_protocol::{Firmware, Hardware};

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn restored_records_cost_no_disk() {
    let (site, _agent) = started().await;
    let mut backups = Vec::new();
    for (kind, gib) in [(Rebuild, 1), (Resize, 2), (RevertResize, 1), (Resize, 3)] {
        site.operate(kind, |row| row.root_gib = gib).await.unwrap();
        backups.push(site.row());
    }
    site.write(ROOT, 7);
    for backup in backups {
        site.service.rows().reports.clear();
        site.service.want(backup);
        assert_eq!((site.result().await, site.root()), (Ok(Power::Running), (7, 3)));
    }
    assert_eq!(site.driver.starts(ID), 5);
}

#[tokio::test(flavor = "multi_thread")]
async fn impossible_operations_say_why_and_change_nothing() {
    let (site, _agent) = started().await;
    let mut gone = site.image_of(DiskFormat::Raw, 1);
    gone.url = format!("{}/v2/images/{ID}/file", site.service.url);
    for (kind, reason) in [
        (Rebuild, "does not exist"),
        (Rescue, "does not exist"),
        (OperationKind::Other, "too old"),
    ] {
        let result = site
            .operate(kind, |row| (row.image, row.rescue) = (gone.clone(), Some(gone.clone())))
            .await;
        assert!(result.unwrap_err().contains(reason));
        assert_eq!(
            (site.root(), site.power(), site.driver.starts(ID)),
            ((1, 1), Some(Power::Running), 1)
        );
    }
    site.operate(Resize, |row| row.root_gib = 2).await.unwrap();
    let result = site.operate(Resize, |row| row.root_gib = 1).await;
    assert_eq!(
        result.unwrap_err(),
        "the server needs a disk of 2 GiB, and the flavor has 1 GiB"
    );
    assert_eq!((site.root(), &*site.extra_files()), ((1, 2), ""));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rebuild_that_is_withdrawn_before_its_start_is_undone() {
    let (site, agent) = started().await;
    site.hold_at_start(Rebuild, |_| ()).await;
    kill(agent);
    site.service.edit(ID, |row| row.operation = None);
    site.service.rows().refuses_starts = None;
    let _agent = site.agent();
    site.service.until_told(ID, &Event::Running).await;
    assert_eq!((site.root(), &*site.extra_files()), ((1, 1), ""));
}

#[tokio::test(flavor = "multi_thread")]
async fn ephemeral_data_survives_a_resize_but_not_a_rebuild() {
    const DISK: &str = "ephemeral.raw";
    let site = Site::new().await;
    let _agent = site.agent();
    site.service.want(Machine {
        ephemeral_gib: 1,
        swap_mib: 1,
        ..site.machine(1)
    });
    site.service.until_told(ID, &Event::Running).await;
    assert_eq!(site.drives(), "disk.qcow2* config.iso ephemeral.raw swap.raw");
    assert_eq!(
        (&site.read(DISK, 1144), &site.read("swap.raw", 4086)),
        (b"ephemeral0", b"SWAPSPACE2")
    );
    site.write(DISK, 7);
    site.operate(Resize, |row| (row.ephemeral_gib, row.swap_mib) = (2, 0))
        .await
        .unwrap();
    site.operate(ConfirmResize, |_| ()).await.unwrap();
    assert_eq!((site.read(DISK, DATA_OFFSET), &*site.extra_files()), ([7], DISK));
    assert_eq!(fs::metadata(site.file(DISK)).unwrap().len(), 2 << 30);
    site.operate(Rebuild, |_| ()).await.unwrap();
    assert_ne!(site.read(DISK, DATA_OFFSET), [7]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rebuild_changes_how_the_vm_boots() {
    let (site, _agent) = started().await;
    let (kernel, iso) = (site.image_of(DiskFormat::Ami, 1), site.image_of(DiskFormat::Iso, 0));
    let direct = |row: &mut Machine| (row.image.kernel, row.hardware.firmware) = (Some(kernel.into()), Firmware::Uefi);
    site.operate(Rebuild, direct).await.unwrap();
    let plan = site.driver.plan(ID).unwrap();
    assert_eq!(
        (plan.kernel.unwrap().file, plan.hardware.firmware),
        (site.file("kernel"), Firmware::Uefi)
    );
    assert_eq!((site.read("kernel", 0), site.files("images").len()), ([1], 2));

    site.operate(Rescue, |row| row.rescue = Some(iso.clone()))
        .await
        .unwrap();
    assert_eq!(
        (&*site.drives(), site.driver.plan(ID).unwrap().kernel),
        ("disk.qcow2 config.iso CD*", None)
    );

    site.operate(Rebuild, |row| {
        (row.image, row.rescue, row.hardware) = (iso, None, Hardware::default())
    })
    .await
    .unwrap();
    let plan = site.driver.plan(ID).unwrap();
    assert_eq!(
        (&*site.drives(), &*site.extra_files()),
        ("disk.qcow2* config.iso CD*", "")
    );
    assert!(plan.hardware.is_default() && plan.drives[0].backing.is_none());
}
