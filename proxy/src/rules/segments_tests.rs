use store::testing::{Cluster, Shape};

use super::*;

fn object(name: &str, range: Range<u64>) -> Segment {
    Segment::Object(Reference {
        container: "c".into(),
        object: name.into(),
        etag: None,
        size: None,
        range,
        manifest: false,
    })
}

fn gathered(cluster: &Cluster, segments: &[Segment]) -> Segments {
    let mut gathering = Gathering::new(cluster.store.document_memory("p"));
    for segment in segments {
        gathering.push(segment).expect("there is memory");
    }
    gathering.finish()
}

#[tokio::test]
async fn a_range_takes_what_it_needs_of_every_segment() {
    let cluster = Cluster::new(Shape::default());
    let segments = [
        object("a", 10..20),
        object("empty", 0..0),
        Segment::Data("12345".into()),
        object("b", 0..10),
    ];
    let list = gathered(&cluster, &segments);
    assert_eq!((list.count, list.size), (4, 25));
    let pieces = |range| list.pieces(range).collect::<Vec<_>>();
    let [first, _, data, last] = segments;
    assert_eq!(pieces(0..25), [first, data, last]);
    assert_eq!(pieces(3..12), [object("a", 13..20), Segment::Data("12".into())]);
    assert_eq!(pieces(14..16), [Segment::Data("5".into()), object("b", 0..1)]);
    assert!(pieces(25..30).is_empty());
    let parts = [0, 1, 2, 3, 4, 5].map(|number| list.part(number));
    assert_eq!(
        parts,
        [None, Some(0..10), Some(10..10), Some(10..15), Some(15..25), None]
    );
}

#[tokio::test]
async fn a_list_tells_all_that_its_manifest_does() {
    let cluster = Cluster::new(Shape::default());
    let etags = [
        "d41d8cd98f00b204e9800998ecf8427e",
        "D41D8CD98F00B204E9800998ECF8427E",
        "d41d8cd98f00b204e9800998ecf8427e-3",
        "",
    ];
    let names = ["täg/1", "täg/2", "tög/2", "t"];
    let segments = etags.into_iter().zip(names).map(|(etag, name)| {
        Segment::Object(Reference {
            container: "cöntainer".into(),
            object: name.into(),
            etag: Some(etag.into()),
            size: Some(9),
            range: 2..5,
            manifest: name.len() > 1,
        })
    });
    let segments: Vec<_> = segments.collect();
    let list = gathered(&cluster, &segments);
    assert_eq!(list.pieces(0..12).collect::<Vec<_>>(), segments);
    assert_eq!(list.tags().collect::<Vec<_>>(), etags);
}

#[tokio::test]
async fn mem_1_a_list_takes_forty_bytes_a_segment_and_gives_them_back() {
    let cluster = Cluster::new(Shape::default());
    let segment = |number| {
        Segment::Object(Reference {
            container: "backups_segments".into(),
            object: format!("disk.img/1700000000.000000/10737418240/1073741824/{number:08}"),
            etag: Some(format!("{number:032x}")),
            size: Some(1 << 30),
            range: 0..1 << 30,
            manifest: false,
        })
    };
    let list = gathered(&cluster, &(0..1000).map(segment).collect::<Vec<_>>());
    assert!(list.lines.len() <= 40_000, "{}", list.lines.len());
    let others = cluster.store.document_memory("q");
    let pool = cluster.store.options().document_pool_bytes;
    assert_eq!(others.grow(pool), Err(StoreError::SlowDown));
    let last = list.pieces(0..list.size);
    drop(list);
    assert_eq!(others.grow(pool), Err(StoreError::SlowDown), "somebody reads on");
    drop(last);
    assert_eq!(others.grow(pool), Ok(()));
}
