//! Compares this crate's speed with `sha2`, alternating on the same bytes: `cargo run --release -p sha512 --example beside_sha2`.

use std::hint::black_box;
use std::time::Instant;

use sha2::Digest;

const MIB: u32 = 16;
const TURNS: usize = 21;

#[allow(clippy::print_stdout, reason = "this is what the example is for")]
fn main() {
    let bytes: Vec<u8> = (0..MIB << 20).map(|at| (at % 251) as u8).collect();
    let (mut own, mut library) = (Vec::new(), Vec::new());
    for _ in 0..TURNS {
        library.push(rate(|| sha2::Sha512::digest(&bytes).into()));
        own.push(rate(|| {
            let mut sha = sha512::Sha512::default();
            sha.update(&bytes);
            sha.finish()
        }));
    }
    let (own, library) = (median(own), median(library));
    println!("{own:.0} MiB/s, {:.2} times sha2's {library:.0}", own / library);
}

/// In MiB/s.
fn rate(digest: impl FnOnce() -> [u8; 64]) -> f64 {
    let begun = Instant::now();
    black_box(digest());
    f64::from(MIB) / begun.elapsed().as_secs_f64()
}

fn median(mut rates: Vec<f64>) -> f64 {
    rates.sort_by(f64::total_cmp);
    rates[rates.len() / 2]
}
