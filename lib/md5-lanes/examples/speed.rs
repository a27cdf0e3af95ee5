//! Measures the CPU time of MD5 for concurrent bodies, compared with `md-5` on the same bytes:
//! `cargo run --release -p md5-lanes --example speed`.

use std::time::Instant;

use bytes::Bytes;
use md5::{Digest, Md5};
use md5_lanes::{BodyMd5, Md5Threads};

const CHUNK_BYTES: usize = 4 << 20;
const CHUNKS: usize = 512;
/// `/proc` counts a process's time in hundredths of a second.
const TICKS_PER_SECOND: f64 = 100.0;

#[tokio::main]
async fn main() {
    let chunk: Bytes = (0..CHUNK_BYTES).map(|at| (at % 251) as u8).collect();
    let (begun, before) = (Instant::now(), processor_seconds());
    let mut alone = Md5::new();
    (0..CHUNKS).for_each(|_| alone.update(&chunk));
    assert_ne!(alone.finalize()[..], [0; 16]);
    let reference = processor_seconds() - before;
    show("md-5", reference, reference, begun);
    for bodies in [1, 2, 4, 8, 32] {
        let (begun, before) = (Instant::now(), processor_seconds());
        let threads = Md5Threads::default();
        let bodies_read: Vec<_> = (0..bodies)
            .map(|_| tokio::spawn(read(BodyMd5::new(&threads), chunk.clone(), CHUNKS / bodies)))
            .collect();
        for body in bodies_read {
            body.await.expect("it does not panic");
        }
        show(
            &format!("{bodies} bodies"),
            processor_seconds() - before,
            reference,
            begun,
        );
    }
}

async fn read(mut body: BodyMd5, chunk: Bytes, chunks: usize) {
    for _ in 0..chunks {
        let pieces = chunk.chunks(128 * 1024).map(|piece| chunk.slice_ref(piece));
        body.take(pieces.collect(), ()).await.expect("its thread runs");
    }
    body.finish().await.expect("its thread runs");
}

#[allow(clippy::print_stdout, reason = "this is what the example is for")]
fn show(what: &str, seconds: f64, reference: f64, begun: Instant) {
    let gib = (CHUNKS * CHUNK_BYTES) as f64 / f64::from(1 << 30);
    println!(
        "{what:>10}: {:.2} CPU s/GiB, {:.2} times md-5; {:.0} MiB/s by the clock",
        seconds / gib,
        reference / seconds,
        gib * 1024.0 / begun.elapsed().as_secs_f64()
    );
}

/// What this process has taken of all processors so far.
fn processor_seconds() -> f64 {
    let stat = std::fs::read_to_string("/proc/self/stat").expect("Linux has it");
    let fields = stat.rsplit(')').next().unwrap_or_default().split_whitespace();
    let ticks = fields.skip(11).take(2).filter_map(|field| field.parse::<f64>().ok());
    ticks.sum::<f64>() / TICKS_PER_SECOND
}
