use futures::FutureExt;
use inspector::DiskFormat;
use store::testing::{Cluster, body};
use tokio::time::{sleep, timeout};

use super::*;
use crate::model_tests::{about, id, service, task};
use crate::quota::Limits;
use crate::state::{State, Way};
use crate::task::{Report, Task, TaskId, TaskStatus, noted};
use crate::upload::Start;

/// The first of them ended every look at the uploads under way, for as long as it lasted.
#[tokio::test(start_paused = true)]
async fn an_image_that_cannot_be_given_up_holds_up_no_other() {
    let cluster = Cluster::default();
    let images = Arc::new(service(&cluster));
    for (number, way) in [(1, Way::Upload), (2, Way::Import), (3, Way::Upload)] {
        let image = images.create(id(number), about("p", None, 5)).await.expect("made");
        let fetched = Task {
            uri: Some("s3://b/k".to_owned()),
            status: TaskStatus::Processing,
            ..task(number)
        };
        let id = TaskId::draw(images.clock.now_ms(), &*images.rng);
        let report = Report::new(id, fetched);
        let start = Start {
            report: (way == Way::Import).then(|| Arc::new(report)),
            ..Start::new(way, Some(5))
        };
        let begun = images.begin(image, start, &Limits::default()).await;
        begun.expect("it was queued");
    }
    // Their process ends here. The first image cannot be read any more, and the second one's project may import nothing.
    let spoiled = rows::of_image(id(1)).map(rows::mark).to_vec();
    images.change(spoiled, None).await.expect("it answers");
    images.identity.limit("image", "image_count_uploading", None, 0).await;

    let queued = async {
        for number in [2, 3] {
            let state = async || {
                images
                    .find(id(number))
                    .await
                    .expect("it answers")
                    .map(|image| image.content.state)
            };
            while state().await != Some(State::Queued) {
                sleep(Duration::from_secs(1)).await;
            }
        }
    };
    tokio::select! {
        () = images.watch() => unreachable!("it watches on"),
        queued = timeout(Duration::from_secs(60), queued) => queued.expect("within a minute"),
    }
    let (_, task) = images.tasks_of(id(2), 1).await.expect("it answers").remove(0);
    assert_eq!(task.status, TaskStatus::Failure);
    assert!(task.message.contains("image_count_uploading is 0"), "{}", task.message);
}

/// They were ended one after the other, each with a sync of its own.
#[tokio::test(start_paused = true)]
async fn hundreds_of_uploads_of_a_process_that_is_gone_end_within_a_minute() {
    let cluster = Cluster::default();
    let images = Arc::new(service(&cluster));
    for number in 1..=250 {
        let image = images.create(id(number), about("p", None, 5)).await.expect("made");
        let start = Start::new(Way::Upload, Some(5));
        let begun = images.begin(image, start, &Limits::default()).await;
        begun.expect("it was queued");
    }
    cluster.metadata.set_delay(Duration::from_millis(100));
    let ended = async {
        while !images.leases().await.expect("it answers").is_empty() {
            sleep(Duration::from_secs(1)).await;
        }
    };
    tokio::select! {
        () = images.watch() => unreachable!("it watches on"),
        ended = timeout(Duration::from_secs(60), ended) => ended.expect("within a minute"),
    }
}

#[tokio::test(start_paused = true)]
async fn only_an_upload_that_was_cut_off_leaves_a_note_and_that_for_a_month() {
    let cluster = Cluster::with_chunks_of(64 << 10);
    let images = service(&cluster);
    let notes = async || {
        let found = images.records(store::NOTES_OF_BEGUN, None, 10).await;
        found.expect("it answers").0.len()
    };
    let data = vec![7; 2 << 20];
    let image = images.create(id(1), about("p", None, 5)).await.expect("made");
    let whole = images.upload(image, Way::Upload, DiskFormat::Raw, None, body(&data));
    whole.await.expect("stored");
    assert_eq!(notes().await, 0);

    // Its process ends when all of these bytes were taken.
    let (tell, taken) = tokio::sync::oneshot::channel();
    let silence = async move {
        tell.send(()).expect("it is waited for");
        std::future::pending().await
    };
    let endless = body(&data).chain(silence.into_stream()).boxed();
    let image = images.create(id(2), about("p", None, 5)).await.expect("made");
    tokio::select! {
        ended = images.upload(image, Way::Upload, DiskFormat::Raw, None, endless) => panic!("{ended:?}"),
        taken = taken => taken.expect("it is told"),
    }
    for (days, left) in [(29, 1), (2, 0)] {
        cluster.clock.advance_ms(days * 86_400_000);
        images.forget_old_notes().await.expect("it answers");
        assert_eq!(notes().await, left);
    }
}

/// An import that began at the time 5, and whose process is gone.
async fn dead_import(images: &Images) -> TaskId {
    let image = images.create(id(1), about("p", None, 5)).await.expect("made");
    let fetched = Task {
        uri: Some("https://example.org/disk?secret".to_owned()),
        status: TaskStatus::Processing,
        ..task(1)
    };
    let id = TaskId::draw(5, &*images.rng);
    let start = Start {
        report: Some(Arc::new(Report::new(id, fetched))),
        ..Start::new(Way::Import, Some(5))
    };
    let begun = images.begin(image, start, &Limits::default()).await;
    begun.expect("it was queued");
    id
}

#[tokio::test(start_paused = true)]
async fn the_task_under_way_is_found_behind_those_of_a_clock_that_was_ahead() {
    let cluster = Cluster::default();
    let images = service(&cluster);
    let under_way = dead_import(&images).await;
    let ended = (100..200).flat_map(|ms| noted(TaskId::draw(ms, &*images.rng), id(1), &task(1)));
    images.change(ended.collect(), None).await.expect("it answers");
    let found = images.processing_task(id(1)).await.expect("it answers");
    assert_eq!(found.map(|(id, _)| id), Some(under_way));
}

#[tokio::test(start_paused = true)]
async fn the_task_of_a_dead_import_ends_with_its_image() {
    let cluster = Cluster::default();
    let images = service(&cluster);
    let under_way = dead_import(&images).await;
    images.remove(id(1), |_| Ok(())).await.expect("removed");
    let task = images.task(under_way).await.expect("it answers").expect("it is kept");
    assert_eq!(task.status, TaskStatus::Failure);
    assert_eq!(task.uri.as_deref(), Some("https://example.org/disk"));
}
