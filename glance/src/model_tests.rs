//! Checks random sequences of image operations, including superseded attempts, against a simple model. After each step, every
//! record in the bucket must be accounted for.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use identity::{Identity, IdentityOptions};
use inspector::DiskFormat;
use openstack::Refusal;
use proptest::prelude::*;
use store::testing::{Cluster, body};
use store::{ListObjects, PutObject, RecordChange};

use crate::image::{About, Image, ImageId, Member, MemberStatus, Visibility};
use crate::quota::{Claim, Limits, Resource};
use crate::rows::{self, Assembly};
use crate::service::{Images, ImagesOptions};
use crate::state::{Event, State, Way};
use crate::task::{Reader, Report, TASK_MS, Task, TaskId, TaskStatus};
use crate::upload::{Start, Upload};

const OWNERS: [&str; 2] = ["p", "q"];

#[derive(Clone, Debug)]
enum Step {
    Create {
        image: u8,
        owner: usize,
        visibility: Visibility,
        hidden: bool,
        name: Option<u8>,
    },
    /// An attempt begins on what was read last of the image.
    Begin {
        image: u8,
        way: Way,
        promised: Option<u64>,
    },
    /// The oldest attempt that did not end yet brings so many bytes.
    End {
        size: usize,
    },
    /// The oldest attempt that did not end yet fails.
    GiveUp,
    /// Bytes that wait become the image's.
    Import {
        image: u8,
    },
    Remove {
        image: u8,
    },
    /// Somebody says something else about an image; it keeps its owner while bytes come in.
    Retell {
        image: u8,
        owner: usize,
        visibility: Visibility,
        name: Option<u8>,
        shared: bool,
    },
    /// The bytes may be read no more, or again.
    Turn {
        image: u8,
        off: bool,
    },
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let image = 0..5_u8;
    let create = (
        image.clone(),
        0..2_usize,
        0..4_usize,
        any::<bool>(),
        prop::option::of(0..2_u8),
    );
    let create = create.prop_map(|(image, owner, visibility, hidden, name)| Step::Create {
        image,
        owner,
        visibility: Visibility::ALL[visibility],
        hidden,
        name,
    });
    let retell = (
        image.clone(),
        0..2_usize,
        0..4_usize,
        prop::option::of(0..2_u8),
        any::<bool>(),
    );
    let retell = retell.prop_map(|(image, owner, visibility, name, shared)| Step::Retell {
        image,
        owner,
        visibility: Visibility::ALL[visibility],
        name,
        shared,
    });
    let turn = (image.clone(), any::<bool>()).prop_map(|(image, off)| Step::Turn { image, off });
    let step = prop_oneof![
        3 => retell,
        1 => turn,
        3 => create,
        4 => (image.clone(), any::<bool>(), prop::option::of(0..9000_u64)).prop_map(|(image, stage, promised)| Step::Begin {
            image,
            way: if stage { Way::Stage } else { Way::Upload },
            promised,
        }),
        2 => image.clone().prop_map(|image| Step::Import { image }),
        3 => (0..6000_usize).prop_map(|size| Step::End { size }),
        1 => Just(Step::GiveUp),
        1 => image.prop_map(|image| Step::Remove { image }),
    ];
    prop::collection::vec(step, 1..30)
}

/// What the model knows of an image.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Known {
    Queued,
    /// By the attempt with this number.
    Saving(usize, Way),
    Staged(u64),
    Active(u64),
}

struct World {
    cluster: Cluster,
    images: Images,
    model: BTreeMap<u8, Known>,
    /// Images that were removed: nobody gets their ids again.
    gone: BTreeSet<u8>,
    /// Attempts under way, each with its image as `begin` left it, and their numbers.
    uploads: Vec<(usize, u8, Upload)>,
    begun: usize,
    imported: usize,
}

pub(crate) fn service(cluster: &Cluster) -> Images {
    let (clock, rng) = (Arc::new(cluster.clock.clone()), Arc::new(clock::SeededRng::new(7)));
    let identity = Identity::new(
        cluster.store.clone(),
        clock.clone(),
        rng.clone(),
        &[1; 32],
        IdentityOptions::default(),
    );
    Images::new(
        cluster.store.clone(),
        Arc::new(identity),
        clock,
        rng,
        ImagesOptions::default(),
    )
}

pub(crate) fn id(image: u8) -> ImageId {
    ImageId::from_bytes([image; 16])
}

pub(crate) fn about(owner: &str, name: Option<&str>, created_ms: u64) -> About {
    About {
        name: name.map(str::to_owned),
        container_format: Some("bare".to_owned()),
        disk_format: Some("raw".to_owned()),
        ..About::new(owner, created_ms)
    }
}

impl World {
    fn new() -> Self {
        let cluster = Cluster::default();
        Self {
            images: service(&cluster),
            cluster,
            model: BTreeMap::new(),
            gone: BTreeSet::new(),
            uploads: Vec::new(),
            begun: 0,
            imported: 0,
        }
    }

    async fn take(&mut self, step: Step) {
        self.cluster.clock.advance_ms(1);
        match step {
            Step::Create {
                image,
                owner,
                visibility,
                hidden,
                name,
            } => {
                let name = name.map(|name| name.to_string());
                let about = About {
                    visibility,
                    hidden,
                    ..about(OWNERS[owner], name.as_deref(), self.images.clock.now_ms())
                };
                let made = self.images.create(id(image), about).await;
                let free = !self.model.contains_key(&image) && !self.gone.contains(&image);
                assert_eq!(made.is_ok(), free);
                if free {
                    self.model.insert(image, Known::Queued);
                }
            }
            Step::Begin { image, way, promised } => {
                let Some(found) = self.images.find(id(image)).await.expect("it answers") else {
                    assert!(!self.model.contains_key(&image));
                    return;
                };
                let begun = self
                    .images
                    .begin(found, Start::new(way, promised), &Limits::default())
                    .await;
                assert_eq!(begun.is_ok(), self.model[&image] == Known::Queued);
                if let Ok(upload) = begun {
                    self.begun += 1;
                    self.uploads.push((self.begun, image, upload));
                    self.model.insert(image, Known::Saving(self.begun, way));
                }
            }
            Step::End { size } => self.end(size).await,
            Step::GiveUp => {
                let Some((number, image, upload)) = self.oldest() else {
                    return;
                };
                let why = self.images.give_up(&upload, Refusal::Unavailable).await;
                assert!(matches!(why, Err(Refusal::Unavailable)));
                if self.saves(image, number).is_some() {
                    self.model.insert(image, Known::Queued);
                }
            }
            Step::Import { image } => {
                let Some(found) = self.images.find(id(image)).await.expect("it answers") else {
                    return;
                };
                let imported = self.images.import_staged(found, &task(image), |_| Ok(())).await;
                let Known::Staged(size) = self.model[&image] else {
                    assert!(matches!(imported, Err(Refusal::Conflict(_))), "{imported:?}");
                    return;
                };
                imported.expect("its bytes wait");
                self.imported += 1;
                self.model.insert(image, Known::Active(size));
            }
            Step::Remove { image } => {
                let removed = self.images.remove(id(image), |_| Ok(())).await;
                let known = self.model.remove(&image).is_some();
                assert_eq!(removed.is_ok(), known);
                self.gone.extend(known.then_some(image));
            }
            Step::Retell {
                image,
                owner,
                visibility,
                name,
                shared,
            } => {
                let Some(found) = self.images.find(id(image)).await.expect("it answers") else {
                    return;
                };
                let member = Member {
                    status: MemberStatus::Pending,
                    created_ms: 5,
                    changed_ms: 5,
                };
                let change = |image: &Image| {
                    let state = &image.content.state;
                    let keeps = state.data().is_none() && *state != State::Queued;
                    Ok(About {
                        name: name.map(|name| name.to_string()),
                        owner: if keeps {
                            image.about.owner.clone()
                        } else {
                            OWNERS[owner].to_owned()
                        },
                        visibility,
                        members: shared.then(|| ("guest".to_owned(), member)).into_iter().collect(),
                        ..image.about.clone()
                    })
                };
                self.images.retell(found, change).await.expect("nobody else is there");
            }
            Step::Turn { image, off } => {
                let Some(found) = self.images.find(id(image)).await.expect("it answers") else {
                    return;
                };
                let event = if off { Event::Deactivate } else { Event::Reactivate };
                let turned = self.images.turn(found, &event, |_| Ok(())).await;
                assert_eq!(turned.is_ok(), matches!(self.model[&image], Known::Active(_)));
            }
        }
    }

    /// What the attempt with this number brings the image's bytes for, if it does.
    fn saves(&self, image: u8, number: usize) -> Option<Way> {
        match self.model.get(&image) {
            Some(Known::Saving(current, way)) if *current == number => Some(*way),
            _ => None,
        }
    }

    fn oldest(&mut self) -> Option<(usize, u8, Upload)> {
        (!self.uploads.is_empty()).then(|| self.uploads.remove(0))
    }

    async fn end(&mut self, size: usize) {
        let Some((number, image, upload)) = self.oldest() else {
            return;
        };
        let stored = self
            .images
            .store_bytes(&upload, DiskFormat::Raw, None, body(&vec![7; size]))
            .await;
        let way = self.saves(image, number);
        match stored {
            Ok(()) => {
                let known = match way.expect("an attempt that was overtaken was committed") {
                    Way::Upload => Known::Active(size as u64),
                    Way::Stage => Known::Staged(size as u64),
                    Way::Import => unreachable!("no step begins one"),
                };
                self.model.insert(image, known);
            }
            Err(refusal) => assert!(way.is_none() && matches!(refusal, Refusal::Gone(_)), "{refusal:?}"),
        }
    }

    /// Compares all that lies in the bucket with what follows from the images, and the images with the model.
    async fn check(&self) {
        let (cx, store) = (self.images.request(), &self.images.store);
        let bucket = self.images.bucket().await.expect("it answers");
        let (records, more) = store
            .bucket_records(&cx, bucket, b"", None, 1000)
            .await
            .expect("it answers");
        assert!(!more);
        let (mut assembly, mut wanted, mut known) = (Assembly::default(), BTreeMap::new(), BTreeMap::new());
        let (mut keys, mut objects) = (BTreeSet::new(), BTreeSet::new());
        for (name, record) in records.iter().filter(|(name, _)| name.starts_with(rows::IMAGES)) {
            let Some(image) = assembly.add(name, record).expect("readable") else {
                continue;
            };
            let mut has = |resource, count| {
                *wanted.entry(rows::counter(resource, &image.about.owner)).or_insert(0) += count;
            };
            has(Resource::Images, 1);
            has(Resource::Bytes, image.content.state.bytes());
            if let Some(attempt) = image.content.state.holder() {
                let name = rows::claim(image.id, attempt);
                let claim = &records
                    .iter()
                    .find(|(known, _)| *known == name)
                    .expect("it has a claim")
                    .1;
                let claim: Claim = rows::read(&name, claim).expect("readable");
                has(Resource::Bytes, claim.bytes);
                has(Resource::Staged, claim.staged);
                has(Resource::UnderWay, 1);
                if let State::Active(data) = &image.content.state {
                    assert_eq!((claim.bytes, claim.staged), (0, data.size));
                }
                keys.insert(name);
            }
            let made = rows::created(image.id, &image.about, &image.content, &Limits::default());
            keys.extend(names_of(made));
            let state = match &image.content.state {
                State::Queued => Known::Queued,
                State::Saving { way, .. } => Known::Saving(0, *way),
                State::Active(data) if data.staged => Known::Staged(data.size),
                State::Active(data) => Known::Active(data.size),
            };
            keys.extend(image.content.state.attempt().map(|_| rows::lease(image.id)));
            objects.extend(image.content.state.stored().map(|_| image.id.to_string().into_bytes()));
            known.insert(image.id.as_bytes()[0], state);
        }
        wanted.retain(|_, count| *count > 0);
        keys.extend(wanted.keys().cloned());
        keys.extend(self.gone.iter().map(|image| rows::gone(id(*image))));
        let is_task = |name: &[u8]| name.starts_with(rows::TASKS) || name.starts_with(rows::ALL_TASKS_OF);
        let (tasks, records): (Vec<_>, Vec<_>) = records.into_iter().partition(|(name, _)| is_task(name));
        assert_eq!(
            tasks.len(),
            self.imported * 2,
            "each import is noted, also by its image"
        );
        let mut found: BTreeSet<Vec<u8>> = records.iter().map(|(name, _)| name.clone()).collect();
        // Uploads whose commit was refused leave them for the collector.
        found.retain(|name| !name.starts_with(store::NOTES_OF_BEGUN));
        assert_eq!(found, keys, "a record is missing or left over");
        for (name, record) in &records {
            assert!(
                wanted.get(name).is_none_or(|count| *count == record.count()),
                "a counter is wrong"
            );
        }
        let page = store
            .list_objects(
                &cx,
                bucket,
                ListObjects {
                    limit: 100,
                    ..ListObjects::default()
                },
            )
            .await;
        let stored: BTreeSet<_> = page
            .expect("it answers")
            .entries
            .into_iter()
            .map(|(key, _)| key)
            .collect();
        assert_eq!(stored, objects, "bytes are missing or left over");
        let model = self.model.iter().map(|(image, state)| match state {
            Known::Saving(_, way) => (*image, Known::Saving(0, *way)),
            other => (*image, *other),
        });
        assert_eq!(known, model.collect::<BTreeMap<u8, Known>>());
    }
}

pub(crate) fn task(image: u8) -> Task {
    Task {
        image: id(image).to_string(),
        owner: "p".to_owned(),
        user: "u".to_owned(),
        request: "r".to_owned(),
        method: "m".to_owned(),
        uri: None,
        reader: None,
        tries: 1,
        status: TaskStatus::Success,
        message: String::new(),
        created_ms: 5,
        changed_ms: 5,
    }
}

/// The names of all records that a new image has, but for its project's counter.
fn names_of(changes: Vec<RecordChange>) -> impl Iterator<Item = Vec<u8>> {
    let puts = changes
        .into_iter()
        .filter(|change| matches!(change, RecordChange::Put { .. }));
    puts.map(|change| change.name().to_vec())
}

#[tokio::test(start_paused = true)]
async fn an_upload_does_not_begin_on_a_format_that_changed() {
    let cluster = Cluster::default();
    let images = service(&cluster);
    let read = images.create(id(1), about("p", None, 5)).await.expect("made");
    let change = |image: &Image| {
        let disk_format = Some("qcow2".to_owned());
        Ok(About {
            disk_format,
            ..image.about.clone()
        })
    };
    images.retell(read.clone(), change).await.expect("it is queued");
    let begun = images
        .begin(read, Start::new(Way::Upload, None), &Limits::default())
        .await;
    assert!(matches!(begun, Err(Refusal::Conflict(_))), "{begun:?}");
    let now = images.find(id(1)).await.expect("it answers").expect("it is there");
    images
        .begin(now, Start::new(Way::Upload, None), &Limits::default())
        .await
        .expect("it is queued still");
}

/// The process that fetches an image ends, again and again. Others go on with it, three times in all.
#[tokio::test(start_paused = true)]
async fn an_import_whose_process_is_gone_begins_anew() {
    for tries in [1, 3] {
        let cluster = Cluster::default();
        let (images, other) = (service(&cluster), Arc::new(service(&cluster)));
        let cx = images.request_for("p");
        let (bucket, _) = cluster.store.create_bucket(&cx, "b", false).await.expect("made");
        let put = PutObject::plain();
        let stored = cluster
            .store
            .put_object(&cx, &bucket, b"k".to_vec(), put, body(b"hello"))
            .await;
        stored.expect("stored");
        let image = images.create(id(1), about("p", None, 5)).await.expect("made");
        let task = Task {
            uri: Some("s3://b/k".to_owned()),
            reader: Some(Reader {
                project: "p".to_owned(),
                owner: "p".to_owned(),
            }),
            status: TaskStatus::Processing,
            tries,
            ..task(1)
        };
        let start = Start {
            report: Some(Arc::new(Report::new(TaskId::draw(5, &*images.rng), task))),
            ..Start::new(Way::Import, Some(5))
        };
        // The process ends here.
        images
            .begin(image, start, &Limits::default())
            .await
            .expect("it was queued");
        let wait = async {
            loop {
                let image = images.find(id(1)).await.expect("it answers").expect("it is there");
                if image.content.state.way().is_none() {
                    return image;
                }
                tokio::time::sleep(std::time::Duration::from_secs(1)).await;
            }
        };
        let image = tokio::select! {
            () = other.watch() => unreachable!("it watches on"),
            image = wait => image,
        };
        let (_, task) = images.tasks_of(id(1), 1).await.expect("it answers").remove(0);
        let wanted = if tries < 3 {
            ("active", TaskStatus::Success)
        } else {
            ("queued", TaskStatus::Failure)
        };
        assert_eq!((image.content.state.status(), task.status), wanted, "{}", task.message);
        assert_eq!(image.content.import_failed, tries == 3);
    }
}

/// A release that knows no claims ends an attempt without it.
#[tokio::test(start_paused = true)]
async fn a_claim_without_its_attempt_is_given_back() {
    let cluster = Cluster::default();
    let images = service(&cluster);
    let used = async || {
        let used = Resource::ALL.map(|resource| images.used("p", resource));
        futures::future::try_join_all(used).await.expect("it answers")
    };
    let mut uploads = Vec::new();
    for number in [1, 2] {
        let image = images.create(id(number), about("p", None, 5)).await.expect("made");
        let begun = images
            .begin(image, Start::new(Way::Stage, Some(7)), &Limits::default())
            .await;
        uploads.push(begun.expect("it was queued"));
    }
    let queued = uploads[0].image.given_up(6).expect("it is under way");
    images
        .change(rows::moved(&uploads[0].image, &queued), None)
        .await
        .expect("it is its attempt's");
    assert_eq!(used().await, [14, 14, 2, 2]);
    for _ in 0..2 {
        images.release_stale_claims().await.expect("it answers");
        assert_eq!(used().await, [7, 7, 2, 1]);
    }
}

#[tokio::test(start_paused = true)]
async fn tasks_are_forgotten_after_two_days() {
    let cluster = Cluster::default();
    let images = service(&cluster);
    let staged = async |number: u8| {
        let image = images.create(id(number), about("p", None, 5)).await.expect("made");
        let stored = images.upload(image, Way::Stage, DiskFormat::Raw, None, body(b"x"));
        stored.await.expect("stored");
        let image = images.find(id(number)).await.expect("it answers").expect("it is there");
        images
            .import_staged(image, &task(number), |_| Ok(()))
            .await
            .expect("it waits");
    };
    staged(1).await;
    cluster.clock.advance_ms(TASK_MS);
    staged(2).await;
    cluster.clock.advance_ms(1);
    images.forget_old_tasks().await.expect("it answers");
    let (left, more) = images.tasks(None, 10).await.expect("it answers");
    let left: Vec<String> = left.into_iter().map(|(_, task)| task.image).collect();
    assert_eq!((left, more), (vec![id(2).to_string()], false));
    assert!(images.tasks_of(id(1), 10).await.expect("it answers").is_empty());
    assert_eq!(images.tasks_of(id(2), 10).await.expect("it answers").len(), 1);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, ..ProptestConfig::default() })]

    #[test]
    fn no_order_of_events_leaves_anything_half_done(steps in steps()) {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        let runtime = runtime.enable_time().start_paused(true).build();
        runtime.expect("a runtime").block_on(async {
            let mut world = World::new();
            for step in steps {
                world.take(step).await;
                world.check().await;
            }
        });
    }
}

#[tokio::test(start_paused = true)]
async fn an_upload_whose_process_is_gone_is_over_within_a_minute() {
    let cluster = Cluster::default();
    let (images, other) = (service(&cluster), Arc::new(service(&cluster)));
    let image = images.create(id(1), about("p", None, 5)).await.expect("made");
    // The process ends here: nobody renews the lease.
    let upload = images
        .begin(image, Start::new(Way::Upload, None), &Limits::default())
        .await
        .expect("it was queued");
    let began = tokio::time::Instant::now();
    let find = async {
        while other
            .find(id(1))
            .await
            .expect("it answers")
            .expect("it is there")
            .content
            .state
            != State::Queued
        {
            tokio::time::sleep(std::time::Duration::from_secs(1)).await;
        }
    };
    tokio::select! {
        () = other.watch() => unreachable!("it watches on"),
        () = find => {}
    }
    assert!(began.elapsed().as_secs() < 60, "{:?}", began.elapsed());
    let late = images.store_bytes(&upload, DiskFormat::Raw, None, body(b"late")).await;
    assert!(matches!(late, Err(Refusal::Gone(_))), "{late:?}");
}

#[tokio::test(start_paused = true)]
async fn an_upload_may_take_hours() {
    let cluster = Cluster::default();
    let images = Arc::new(service(&cluster));
    let image = images.create(id(1), about("p", None, 5)).await.expect("made");
    let watching = tokio::spawn({
        let images = images.clone();
        async move { images.watch().await }
    });
    let pieces = futures::stream::unfold(0, |sent| async move {
        tokio::time::sleep(std::time::Duration::from_secs(20)).await;
        (sent < 1000).then(|| (Ok::<_, store::BodyError>(Bytes::from_static(b"slow")), sent + 1))
    });
    images
        .upload(image, Way::Upload, DiskFormat::Raw, None, Box::pin(pieces))
        .await
        .expect("nobody ended it");
    let image = images.find(id(1)).await.expect("it answers").expect("it is there");
    assert_eq!(image.content.state.bytes(), 4000);
    watching.abort();
}
