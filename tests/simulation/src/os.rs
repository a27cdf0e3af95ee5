//! Replaces the operating system's random numbers and clocks for the whole process.
//!
//! `HashMap`'s hasher, the branch that `tokio::select!` polls first, and random numbers inside libraries all come from the C
//! library's `getrandom`. This executable defines that symbol itself, so the linker binds every caller to it, in the standard
//! library and in every crate. A new `HashMap` or `select!` therefore needs no special care. tokio accepts a seed, but only
//! with `--cfg tokio_unstable` for the whole build, which would compile RocksDB a second time.
//!
//! Each process simulates one seed, because tokio counts its runtimes per process. So the result depends on the seed alone.
//!
//! `clock_gettime` is replaced in the same way and returns a fixed time. tokio's paused clocks start from it, and fall back to
//! it outside a runtime. Otherwise load on the real computer would shift the simulated computers' timers against each other.

#![allow(unsafe_code, reason = "the C functions take raw pointers")]

use std::ffi::{c_int, c_long};
use std::sync::atomic::{AtomicU64, Ordering};

static STATE: AtomicU64 = AtomicU64::new(0);

/// Starts the stream anew. To be called first on the thread that simulates.
pub(crate) fn seed_randomness(seed: u64) {
    STATE.store(seed, Ordering::SeqCst);
}

/// Replaces the C library's function of this name.
///
/// # Safety
/// As `getrandom(2)`: `buffer` points to `length` writable bytes.
#[unsafe(no_mangle)]
pub(crate) unsafe extern "C" fn getrandom(buffer: *mut u8, length: usize, _flags: u32) -> isize {
    for at in 0..length {
        let byte = (crate::rng::mix(STATE.fetch_add(1, Ordering::SeqCst)) & 0xff) as u8;
        // SAFETY: the caller gives `length` writable bytes, and `at` is below that.
        unsafe { buffer.add(at).write(byte) };
    }
    length.cast_signed()
}

/// Replaces the C library's function of this name. Every clock always shows the same time.
///
/// # Safety
/// As `clock_gettime(2)`: `time` points to a writable `timespec`, which is seconds and nanoseconds.
#[unsafe(no_mangle)]
pub(crate) unsafe extern "C" fn clock_gettime(_clock: c_int, time: *mut [c_long; 2]) -> c_int {
    // SAFETY: the caller gives room for both fields.
    unsafe { time.write([1, 0]) };
    0
}
