//! The program's allocator, how long it retains freed memory, and where it uses huge pages.
//!
//! Each chunk of an upload is a short-lived allocation of a few MiB. Memory that was returned to the kernel must be zeroed
//! again, and often comes back in small pages, from which direct writes were half as fast as from huge pages. Retaining it
//! makes 1 MiB PUTs a quarter faster, and speeds up larger PUTs in their first seconds. docs/design/planes.md has the figures.
//!
//! `.cargo/config.toml` compiles mimalloc without its large pages. With them, each thread keeps 4 MiB for each of eleven sizes
//! between 96 and 512 KiB, also while it is idle. Without them, all threads share the memory for such buffers.

use std::ffi::c_long;

use libmimalloc_sys::{mi_option_set_default, mi_option_t};
use nix::libc;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// `mi_option_purge_delay` of `mimalloc.h`, for which the crate has no name.
const PURGE_DELAY: mi_option_t = 15;
/// Ten times mimalloc's own.
const PURGE_DELAY_MS: c_long = 10_000;
/// `mi_option_arena_max_object_size`: a larger allocation returns to the kernel when it is freed.
const RETAINED_MAX: mi_option_t = 45;
/// Above a chunk's buffers, and below the 19 MiB that hashing a password takes.
const RETAINED_MAX_KIB: c_long = 18 << 10;
const HUGE_PAGE: usize = 2 << 20;
const SPARSE_HEAP: usize = 16 << 20;

/// Has freed memory kept for longer, unless `MIMALLOC_PURGE_DELAY` is set. To be called before a second thread runs.
#[expect(unsafe_code, reason = "mimalloc's options are set through C alone")]
pub fn keep_freed_memory() {
    for (option, value) in [(PURGE_DELAY, PURGE_DELAY_MS), (RETAINED_MAX, RETAINED_MAX_KIB)] {
        // SAFETY: the call stores one number in a table, and checks the index. No other thread reads the table yet.
        unsafe { mi_option_set_default(option, value) }
    }
}

/// Uses small pages for the start of the heap. Each thread reserves space there for each size class and touches little of it, so
/// huge pages would mostly be empty. To be called before anything else allocates.
#[expect(unsafe_code, reason = "madvise has no safe wrapper")]
pub fn start_with_small_pages() {
    let first = Box::new(0_u8);
    let start = (&raw const *first).map_addr(|address| address - address % HUGE_PAGE);
    // SAFETY: this advice changes neither contents nor mappings. If the kernel rejects it, only the saving is lost.
    unsafe { libc::madvise(start.cast_mut().cast(), SPARSE_HEAP, libc::MADV_NOHUGEPAGE) };
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    const EXPECTED: &str = "EXPECTED_PURGE_DELAY_MS";
    const DELAY: &str = "MIMALLOC_PURGE_DELAY";

    fn resident_pages() -> u64 {
        let sizes = std::fs::read_to_string("/proc/self/statm").unwrap();
        sizes.split(' ').nth(1).unwrap().parse().unwrap()
    }

    /// mimalloc reads its variables when a program is loaded, so the test runs in a process of its own.
    fn run_again(test: &str, delay: Option<&str>, expected: &str) {
        let mut again = Command::new(std::env::current_exe().unwrap());
        again.arg(format!("allocator::tests::{test}")).env_remove(DELAY);
        again.envs(delay.map(|delay| (DELAY, delay)));
        let said = again.env(EXPECTED, expected).output().unwrap().stdout;
        let said = String::from_utf8(said).unwrap();
        assert!(said.contains("1 passed"), "{said}");
    }

    /// The second run shows that the option's number is still right.
    #[test]
    #[expect(unsafe_code, reason = "mimalloc's options are read through C alone")]
    fn freed_memory_is_kept_for_ten_seconds_unless_the_environment_says_otherwise() {
        if let Ok(expected) = std::env::var(EXPECTED) {
            keep_freed_memory();
            let large = std::hint::black_box(vec![1_u8; 19 << 20]);
            let before = resident_pages();
            drop(large);
            assert!(resident_pages() < before, "a large allocation was retained");
            // SAFETY: the call reads one number, and nobody writes it meanwhile.
            let delay = unsafe { libmimalloc_sys::mi_option_get(PURGE_DELAY) };
            return assert_eq!(delay.to_string(), expected);
        }
        run_again("freed_memory", None, "10000");
        run_again("freed_memory", Some("1234"), "1234");
    }

    #[test]
    fn an_idle_thread_keeps_no_buffer_that_another_thread_freed() {
        if std::env::var(EXPECTED).is_err() {
            return run_again("an_idle_thread", Some("0"), "0");
        }
        // Too few of a size to fill a large page, which the thread would then give up.
        let sizes_kib = [128, 192, 256, 384, 512].repeat(6);
        let buffers: Vec<_> = sizes_kib.into_iter().map(|kib| vec![1_u8; kib << 10]).collect();
        let pages = buffers.iter().map(Vec::len).sum::<usize>() as u64 / 4096;
        let free = move || {
            let before = resident_pages();
            drop(std::hint::black_box(buffers));
            before.saturating_sub(resident_pages())
        };
        let returned = std::thread::spawn(free).join().unwrap();
        assert!(
            returned > pages / 2,
            "{returned} of {pages} pages were returned: is HOST_CFLAGS overridden?"
        );
    }
}
