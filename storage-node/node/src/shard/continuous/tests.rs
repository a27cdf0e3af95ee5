//! Tests of chains, plans and files, without a node. `work::continuous_tests` has those with one.

use clock::SystemRng;
use ids::ShardId;
use wire::Secret;

use super::plan::Listing;
use super::*;

/// Names as in `file`, with times in seconds.
fn files(shard: u64, names: &[&str]) -> ShardFiles {
    let file = |name: &&str| {
        let (seconds, rest) = name.split_once('-').unwrap();
        BackupFile::parse(&format!("c/shard-{shard}/w/{seconds}000-{rest}"), 10 << 20).unwrap()
    };
    ShardFiles(names.iter().map(file).collect())
}

fn listing(shards: &[&[&str]]) -> Listing {
    let mut listing = Listing::default();
    for (shard, names) in (0..).zip(shards) {
        let files = files(shard, names);
        let newest = files.0.iter().map(|file| file.time_ms).max();
        listing.written_ms.insert(ShardId(shard), newest.unwrap_or_default());
        listing.usable.insert(ShardId(shard), files);
    }
    listing
}

#[test]
fn a_chain_needs_every_part_and_takes_its_logs_from_any_node_of_its_timeline() {
    let range = |names: &[&str]| {
        files(1, names)
            .range(0)
            .map(|(from, until)| (from / 1000, until / 1000))
    };
    assert_eq!(range(&["10-0-5-7-0.rows", "20-0-9-5.log"]), None);
    assert_eq!(range(&["10-0-5-7-0.rows", "10-0-5-7-2.last"]), None);
    assert_eq!(range(&["10-0-5-8-0.rows", "10-0-5-7-1.last"]), None);
    let copy = "10-0-5-7-0.last";
    assert_eq!(range(&[copy]), Some((10, 10)));
    assert_eq!(
        range(&[copy, "20-0-9-3.log", "30-0-12-7.log", "40-0-12-12.log"]),
        Some((10, 40))
    );
    assert_eq!(
        range(&[copy, "20-0-9-5.log", "40-0-15-10.log"]),
        Some((10, 20)),
        "a gap"
    );
    assert_eq!(range(&[copy, "20-3-9-5.log"]), Some((10, 10)), "another timeline");
    assert_eq!(
        range(&[copy, "20-0-9-5.log", "30-0-11-8-0.last", "40-0-15-10.log"]),
        Some((30, 40))
    );
}

#[test]
fn a_full_copy_is_due_after_a_gap_or_once_the_log_is_as_large() {
    let is_due = |names: &[&str], spacing_s: u64| files(1, names).needs_copy(0, spacing_s * 1000);
    let copy = ["10-0-5-7-0.rows", "10-0-5-7-1.rows", "10-0-5-7-2.last"];
    let with = |logs: &[&'static str]| [&copy, logs].concat();
    assert!(is_due(&["20-0-9-5.log"], 3600) && is_due(&with(&["20-0-9-6.log"]), 3600));
    assert!(!is_due(&with(&["20-0-6-5.log", "30-0-7-6.log"]), 0));
    let long = with(&["20-0-6-5.log", "30-0-7-6.log", "40-0-8-7.log"]);
    assert!(is_due(&long, 30) && !is_due(&long, 31));
}

#[test]
fn only_files_that_no_kept_time_needs_expire() {
    let names = [
        "10-0-5-1-0.last",
        "20-0-9-5.log",
        "20-0-9-2-0.last",
        "30-0-12-9.log",
        "30-0-12-3-0.last",
        "35-0-13-4-0.rows",
        "40-0-14-12.log",
        "50-0-14-12.log",
    ];
    let expired = |chains, from_s: Option<u64>, is_copying| {
        let from_ms = from_s.map(|seconds| seconds * 1000);
        let all = files(1, &names);
        let retention = Retention {
            chains,
            from_ms,
            is_copying,
        };
        let gone = all.clone().expire(0, retention);
        let at = |path: &String| all.0.iter().position(|file| file.path() == *path).unwrap();
        gone.iter().map(at).collect::<Vec<_>>()
    };
    assert_eq!(expired(2, Some(45), false), [0, 1, 5, 6]);
    assert_eq!(expired(2, Some(15), false), [5, 6]);
    assert_eq!(expired(1, None, false), [0, 1, 2, 3, 5, 6]);
    assert_eq!(expired(0, None, false), [0, 1, 2, 3, 4, 5, 6]);
    assert_eq!(expired(1, None, true), [6]);
}

#[test]
fn a_restore_stops_where_all_shards_reach_or_says_why_it_cannot() {
    let system: &[&str] = &["10-0-5-1-0_1.last", "200-0-9-5_1.log"];
    let plan = |keys: &[&[&str]], until| {
        let listing = listing(&[&[system], keys].concat());
        let plan = listing.plan(Some(1), until);
        plan.map(|plan| (plan.time_ms / 1000, plan.chains.len()))
    };
    let refusal = |keys: &[&[&str]], until| plan(keys, until).unwrap_err();
    let whole: &[&str] = &["20-0-5-1-0.last", "190-0-9-5.log"];
    assert_eq!(plan(&[whole], Until::Newest), Ok((190, 2)));
    assert_eq!(plan(&[whole], Until::Time(20_000)), Ok((20, 2)));
    assert!(
        refusal(&[whole], Until::Time(19_000))
            .contains("before the oldest time that all shards have, 1970-01-01T00:00:20Z")
    );
    assert!(refusal(&[whole], Until::Time(195_000)).contains("shard 1 ends at 1970-01-01T00:03:10Z"));
    assert!(refusal(&[&["190-0-9-5.log"]], Until::End).contains("shard 1 has no complete full copy"));

    let gap: &[&str] = &["20-0-5-1-0.last", "50-0-7-5.log", "190-0-12-9.log"];
    assert!(refusal(&[gap], Until::Newest).contains("gap after 1970-01-01T00:00:50Z"));
    assert_eq!(plan(&[gap], Until::End), Ok((50, 2)));
    let healed = [gap, &["100-0-10-2-0.last"]].concat();
    assert_eq!(plan(&[&healed], Until::Newest), Ok((190, 2)));
    assert!(refusal(&[&healed], Until::Time(70_000)).contains("gap at"));
}

#[test]
fn a_restore_takes_the_shards_that_the_system_shard_had_at_that_time() {
    let plan = |shards: &[&[&str]], until| {
        let listing = listing(shards);
        let plan = listing.plan(Some(1), until);
        plan.map(|plan| (plan.time_ms / 1000, plan.chains.len()))
    };
    let system: &[&str] = &["10-0-5-1-0_1.last", "200-0-9-5_2.log"];
    let first: &[&str] = &["20-0-5-1-0.last", "190-0-9-5.log"];
    let added: &[&str] = &["100-7-5-1-0.last", "195-7-9-5.log"];
    assert_eq!(plan(&[system, first, added], Until::Newest), Ok((190, 3)));
    assert_eq!(plan(&[system, first, added], Until::Time(150_000)), Ok((150, 3)));
    assert_eq!(plan(&[system, first, added], Until::Time(50_000)), Ok((50, 2)));
    let refusal = plan(&[system, first], Until::Newest).unwrap_err();
    assert!(refusal.contains("shard 2 has no complete full copy"));

    // The cluster was restored to before the addition, and has gone on.
    let system = [system, &["300-3-7-2-0_1.last", "900-3-9-7_1.log"]].concat();
    let first = [first, &["300-5-7-2-0.last", "900-5-9-7.log"]].concat();
    for until in [Until::Newest, Until::End, Until::Time(900_000)] {
        assert_eq!(plan(&[&system, &first, added], until), Ok((900, 2)));
    }
    assert_eq!(plan(&[&system, &first, added], Until::Time(150_000)), Ok((150, 3)));
}

#[test]
fn a_writer_deletes_the_timeline_that_it_has_left_but_not_one_that_goes_on() {
    let expired = |other: &str| {
        let retention = Retention {
            chains: 1,
            from_ms: None,
            is_copying: false,
        };
        files(1, &["10-0-5-1-0.last", other, "50-3-9-2-0.last"])
            .expire(3, retention)
            .len()
    };
    assert_eq!((expired("40-0-9-5.log"), expired("60-0-9-5.log")), (2, 0));
}

#[tokio::test]
async fn a_folder_destination_follows_no_link() {
    let (root, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let destination = FolderDestination::new([root.path().to_owned()]);
    destination.put("c/shard-1/own", b"own".to_vec()).await.unwrap();
    std::fs::write(other.path().join("file"), "other").unwrap();
    std::os::unix::fs::symlink(other.path(), root.path().join("c/shard-2")).unwrap();
    std::os::unix::fs::symlink(other.path().join("file"), root.path().join("c/shard-1/link")).unwrap();
    assert_eq!(destination.list("c").await.unwrap(), [("c/shard-1/own".to_owned(), 3)]);
    assert!(destination.list("c/shard-2").await.is_err());
    assert!(destination.get("c/shard-2/file").await.is_err() && destination.get("c/shard-1/link").await.is_err());
    assert!(destination.put("c/shard-2/file", Vec::new()).await.is_err());
    assert!(destination.delete("c/shard-2/file").await.is_err());
    assert_eq!(std::fs::read(other.path().join("file")).unwrap(), b"other");
}

#[test]
fn a_file_opens_only_unchanged_under_its_own_name_and_with_the_clusters_secret() {
    let cipher = |secret: &[u8]| Cipher::new(&Secret::new(secret).unwrap(), ids::ClusterId(1));
    let (own, other) = (
        cipher(b"the secret of one cluster"),
        cipher(b"the secret of another one"),
    );
    let file = |path| BackupFile::parse(path, 0).unwrap();
    let log = file("c/shard-1/node-1/5-0-9-7.log");
    let stored = own.encrypt(&log, b"names of objects".to_vec(), &SystemRng).unwrap();
    assert!(stored.starts_with(b"HALOCONT\x01\x00") && !stored.windows(5).any(|bytes| bytes == b"names"));
    let moved = file("c/shard-1/node-2/5-0-9-7.log");
    assert_eq!(own.decrypt(&moved, stored.clone()).unwrap(), b"names of objects");
    assert!(other.decrypt(&log, stored.clone()).is_err());
    for renamed in ["c/shard-2/node-1/5-0-9-7.log", "c/shard-1/node-1/6-0-9-7.log"] {
        assert!(own.decrypt(&file(renamed), stored.clone()).is_err());
    }
    for at in 0..stored.len() {
        let mut changed = stored.clone();
        changed[at] ^= 1;
        assert!(own.decrypt(&log, changed).is_err() && own.decrypt(&log, stored[..at].to_vec()).is_err());
    }
    for foreign in [
        "c/shard-1/w/0.part",
        "c/shard-1/w/05-0-9-7.log",
        "c/shard-1/w/5-0-7-9.log",
        "5-0-9-7.log",
        "c/shard-1/../5-0-9-7.log",
        "c/shard-1/w/w/5-0-9-7.log",
    ] {
        assert_eq!(BackupFile::parse(foreign, 0), None);
    }
}
