//! Fuzzes what the other host of a migration sends. `HALO_FUZZ_SECONDS` runs each target that long, with a new seed.

use std::time::{Duration, Instant};

use futures::executor::block_on;
use fuzz::{Campaign, Target};

use super::super::{Activity, Manifest, Needs, admit, link};
use super::tests::{COOKIE, OWN, SOURCE, call, finish, gate, prepare, prepare_reply};
use super::*;

const QUICK_RUNS: u64 = 2000;
const WORDS: &[&[u8]] = &[
    b"/other",
    b"../",
    b"&#47;",
    b"&apos;",
    b" file='/other'",
    b"<kernel>/other</kernel>",
    b"<source file='/other'/>",
    b"<video><model vram='16384'/></video>",
    b"\0\0\0\x01",
    b"18446744073709551615",
];

fn run(name: &'static str, run: fn(&[u8]) -> String, seeds: fn() -> Vec<Vec<u8>>) {
    for seed in seeds() {
        assert!(run(&seed).starts_with("passed"), "{}", seed.escape_ascii());
    }
    let seconds: u64 = std::env::var("HALO_FUZZ_SECONDS").map_or(0, |text| text.parse().unwrap());
    let seed = if seconds == 0 {
        1
    } else {
        Uuid::new_v4().as_u64_pair().0
    };
    let target = Target {
        name,
        run,
        seeds,
        words: WORDS,
    };
    let (mut campaign, end) = (
        Campaign::new(&target, seed),
        Instant::now() + Duration::from_secs(seconds),
    );
    campaign.seeds().unwrap();
    while campaign.runs() < QUICK_RUNS || Instant::now() < end {
        if let Err(finding) = campaign.mutated(100) {
            panic!("seed {seed}: {}: {}", finding.why, finding.input.escape_ascii());
        }
    }
}

fn outcome(result: anyhow::Result<usize>) -> String {
    match result {
        Ok(kind) => format!("passed {kind}"),
        Err(error) => error.to_string().chars().take(12).collect(),
    }
}

fn paths(element: &Element) -> Vec<String> {
    let values = element.attributes.values().chain([&element.text]);
    let own = values.filter(|value| value.contains('/')).cloned();
    own.chain(element.children.iter().flat_map(paths)).collect()
}

fn assert_own_paths(frame: &[u8]) {
    let mut from = Reader(frame);
    let [_, _, procedure, ..] = from.header().unwrap();
    if !matches!(procedure, PREPARE | FINISH) {
        let open = Writer::default().number(1).text("qemu:///system").number(0);
        assert!(from.0.len() <= 4 || from.0 == open.0);
        return;
    }
    let mut own = paths(&Element::parse(OWN).unwrap());
    own.extend([Channel::Memory, Channel::Disks].map(|channel| channel.uri(Uuid::nil())));
    let mut values = from.parameters().unwrap();
    values.push(("cookie", from.text().unwrap()));
    for (name, value) in values {
        let element = match name {
            "cookie" | "destination_xml" => Element::parse(value).unwrap(),
            _ => Element::new(name, value),
        };
        for path in paths(&element) {
            let (file, firmware) = (PathBuf::from(&path), PathBuf::from("/ovmf"));
            let is_firmware = file.starts_with(firmware) && file.components().count() <= 3 && !file.ends_with("..");
            assert!(is_firmware || own.contains(&path), "{path}");
        }
    }
}

fn pass(frames: &[&[u8]]) -> String {
    let mut gate = gate();
    outcome(frames.iter().try_fold(0, |bytes, frame| {
        let own = gate.rewrite(frame)?;
        assert_own_paths(&own);
        Ok(bytes + own.len())
    }))
}

fn migrate(xml: &str, cookie: &str) -> String {
    pass(&[&prepare(xml, cookie)[..], &finish("halo-vm", cookie, 0, 0)[..]])
}

#[test]
fn calls() {
    run(
        "first call",
        |input| pass(&[input]),
        || {
            vec![
                prepare(SOURCE, COOKIE),
                call(OPEN).0,
                call(SUPPORTS_FEATURE).number(1).0,
            ]
        },
    );
    run(
        "last call",
        |input| pass(&[&prepare(SOURCE, COOKIE)[..], input]),
        || vec![finish("halo-vm", COOKIE, 0, 0)],
    );
}

#[test]
fn documents() {
    run(
        "domain",
        |input| migrate(&String::from_utf8_lossy(input), COOKIE),
        || vec![SOURCE.into()],
    );
    run(
        "cookie",
        |input| migrate(SOURCE, &String::from_utf8_lossy(input)),
        || vec![COOKIE.into()],
    );
}

fn reply(input: &[u8]) -> anyhow::Result<usize> {
    let own = rewrite_reply(Uuid::nil(), input)?;
    let mut from = Reader(&own);
    if let [REMOTE, _, PREPARE, _, _, OK] = from.header().unwrap() {
        from.text().unwrap();
        assert_eq!(from.0, [0_u8; 4]);
    }
    Ok(input.len() / 16)
}

#[test]
fn replies() {
    run(
        "reply",
        |input| outcome(reply(input)),
        || {
            vec![
                prepare_reply(None),
                prepare_reply(Some(&Channel::Memory.uri(Uuid::nil()))),
            ]
        },
    );
}

fn message(json: &[u8]) -> anyhow::Result<usize> {
    let framed = [&(json.len() as u32).to_be_bytes()[..], json].concat();
    // Here the length is arbitrary too.
    let _ = block_on(link::read::<Activity>(&mut &json[..]));
    if block_on(link::read::<Activity>(&mut &framed[..])).is_ok() {
        return Ok(0);
    }
    if let Ok(needs) = block_on(link::read::<Needs>(&mut &framed[..])) {
        return admit::check_folders(&needs.folders).map(|()| 1);
    }
    let mut manifest: Manifest = block_on(link::read(&mut &framed[..]))?;
    let wish = crate::wishes::machine(1);
    admit::check_sizes(&wish, &manifest.layout, manifest.root_bytes)?;
    admit::rename_images(&mut manifest.layout, &[], wish.id, Uuid::nil())?;
    for name in manifest.layout.images() {
        assert!(name.starts_with(&wish.id.simple().to_string()) && !name.contains('/'));
    }
    Ok(2)
}

#[test]
fn messages() {
    run(
        "message",
        |input| outcome(message(input)),
        || {
            let seeds = [
                r#"{"version":1,"layout":{"base":"DIGEST.512.raw","swap_mib":0},"devices":1,"config_drive":"","root_bytes":512}"#,
                r#"{"images":["DIGEST.512.raw"],"folders":["/a","/b","/c"]}"#,
                r#"{"connections":{"00000000-0000-0000-0000-000000000001":[]},"console":"login:"}"#,
            ];
            seeds
                .map(|seed| seed.replace("DIGEST", &"a".repeat(64)).into_bytes())
                .into()
        },
    );
}
