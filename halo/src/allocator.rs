//! The program's allocator. It keeps three ranges of sizes apart, so that resident memory follows what is in use.
//!
//! | Size | Heap | Why |
//! |---|---|---|
//! | up to 10 KiB | mimalloc | needs no lock |
//! | up to 512 KiB | glibc, like RocksDB | for each such size up to 80 KiB, mimalloc keeps 0.5 MiB per thread, also while it is idle |
//! | larger | mimalloc, in an arena of their own | one small object among them would keep a whole huge page resident |
//!
//! Each chunk of an upload is a short-lived allocation of a few MiB. Memory that was returned to the kernel must be zeroed
//! again, and often comes back in small pages, from which direct writes were half as fast as from huge pages. Retaining it
//! makes 1 MiB PUTs a quarter faster, and speeds up larger PUTs in their first seconds. docs/design/planes.md has the figures.

#![expect(
    unsafe_code,
    reason = "`GlobalAlloc` is an unsafe trait, and both allocators are C libraries"
)]

use std::alloc::{GlobalAlloc, Layout, System};
use std::ffi::{c_int, c_long};
use std::num::NonZero;
use std::ptr::NonNull;
use std::sync::OnceLock;
use std::time::Duration;

use mimalloc::sys::{
    mi_option_allow_thp, mi_option_arena_max_object_size, mi_option_arena_purge_mult, mi_option_purge_delay,
    mi_option_set_default,
};
use mimalloc::{Arena, Heap, MiMalloc, ReserveOptions};
use nix::libc;

#[global_allocator]
static ALLOCATOR: BySize = BySize;
/// Empty in commands, and in a server that could not reserve the arena.
static LARGE_HEAP: OnceLock<Heap> = OnceLock::new();

/// The largest size of mimalloc's small pages.
const SMALL_MAX: usize = 10 << 10;
/// A larger buffer is worth a range of mimalloc's huge pages.
const MEDIUM_MAX: usize = 512 << 10;
/// A larger allocation returns to the kernel when it is freed. Above a chunk's buffers, and below the 19 MiB of a password's hash.
const RETAINED_MAX: usize = 18 << 20;
/// Address space only. Above the largest default budgets for data in flight.
const LARGE_ARENA_BYTES: usize = 8 << 30;
const PURGE_DELAY_MS: c_long = 10_000;
/// By default mimalloc returns only whole huge pages, so one live page of 64 KiB would keep 2 MiB resident.
const PURGE_PARTS_OF_HUGE_PAGES: c_long = 1;
/// glibc retains this much at the end of each arena, and maps larger allocations one by one.
const GLIBC_RETAINED_BYTES: c_int = 8 << 20;
const TRIM_PERIOD: Duration = Duration::from_secs(60);
const HUGE_PAGE: usize = 2 << 20;
const SPARSE_HEAP: usize = 16 << 20;

#[derive(Clone, Copy)]
enum Size {
    Small,
    Medium,
    Large,
}

impl Size {
    fn of(bytes: usize) -> Self {
        match bytes {
            ..=SMALL_MAX => Self::Small,
            _ if bytes <= MEDIUM_MAX => Self::Medium,
            _ => Self::Large,
        }
    }
}

struct BySize;

// SAFETY: a block is freed with the size that it was allocated or last resized with, so it returns to the allocator that made
// it. `MiMalloc` frees the blocks of any mimalloc heap, but resizes only its own.
unsafe impl GlobalAlloc for BySize {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller's guarantees are passed on.
        unsafe {
            match Size::of(layout.size()) {
                Size::Small => MiMalloc.alloc(layout),
                Size::Medium => System.alloc(layout),
                Size::Large => {
                    in_large_heap(layout, Heap::alloc).map_or_else(|| MiMalloc.alloc(layout), NonNull::as_ptr)
                }
            }
        }
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller's guarantees are passed on.
        unsafe {
            match Size::of(layout.size()) {
                Size::Small => MiMalloc.alloc_zeroed(layout),
                Size::Medium => System.alloc_zeroed(layout),
                Size::Large => in_large_heap(layout, Heap::alloc_zeroed)
                    .map_or_else(|| MiMalloc.alloc_zeroed(layout), NonNull::as_ptr),
            }
        }
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // SAFETY: the caller's guarantees are passed on.
        unsafe {
            match Size::of(layout.size()) {
                Size::Small | Size::Large => MiMalloc.dealloc(block, layout),
                Size::Medium => System.dealloc(block, layout),
            }
        }
    }

    unsafe fn realloc(&self, block: *mut u8, layout: Layout, bytes: usize) -> *mut u8 {
        // SAFETY: the caller guarantees that `bytes` makes a valid layout. The copy fits both blocks, which do not overlap.
        unsafe {
            match (Size::of(layout.size()), Size::of(bytes)) {
                (Size::Small, Size::Small) => MiMalloc.realloc(block, layout, bytes),
                (Size::Medium, Size::Medium) => System.realloc(block, layout, bytes),
                // Mostly in place. It fails if the block must move and the arena is full.
                (Size::Large, Size::Large)
                    if bytes <= layout.size()
                        && let Some(shrunk) = NonNull::new(shrink_large(block, layout, bytes)) =>
                {
                    shrunk.as_ptr()
                }
                _ => {
                    let moved = self.alloc(Layout::from_size_align_unchecked(bytes, layout.align()));
                    if !moved.is_null() {
                        moved.copy_from_nonoverlapping(block, bytes.min(layout.size()));
                        self.dealloc(block, layout);
                    }
                    moved
                }
            }
        }
    }
}

/// `None` if there is no such heap, or no room in it.
fn in_large_heap(layout: Layout, allocate: fn(&Heap, Layout) -> *mut u8) -> Option<NonNull<u8>> {
    let heap = LARGE_HEAP.get().filter(|_| layout.size() < RETAINED_MAX)?;
    NonNull::new(allocate(heap, layout))
}

/// # Safety
/// As for [`GlobalAlloc::realloc`], with a block of any mimalloc heap.
unsafe fn shrink_large(block: *mut u8, layout: Layout, bytes: usize) -> *mut u8 {
    // SAFETY: the caller's guarantees are passed on, to the heap that has the block.
    unsafe {
        match LARGE_HEAP.get().filter(|heap| heap.contains(block)) {
            Some(heap) => heap.realloc(block, layout, bytes),
            None => MiMalloc.realloc(block, layout, bytes),
        }
    }
}

/// Has freed memory kept for longer, unless `MIMALLOC_PURGE_DELAY` is set. To be called before a second thread runs.
pub fn keep_freed_memory() {
    let retained_kib = c_long::try_from(RETAINED_MAX >> 10).unwrap_or(c_long::MAX);
    for (option, value) in [
        (mi_option_purge_delay, PURGE_DELAY_MS),
        (mi_option_arena_purge_mult, 1),
        (mi_option_allow_thp, PURGE_PARTS_OF_HUGE_PAGES),
        (mi_option_arena_max_object_size, retained_kib),
    ] {
        // SAFETY: the call stores one number in a table, and checks the index. No other thread reads the table yet.
        unsafe { mi_option_set_default(option, value) }
    }
}

/// Uses small pages for the start of the heap. Each thread reserves space there for each size class and touches little of it, so
/// huge pages would mostly be empty. To be called before anything else allocates.
pub fn start_with_small_pages() {
    let first = Box::new(0_u8);
    let start = (&raw const *first).map_addr(|address| address - address % HUGE_PAGE);
    // SAFETY: this advice changes neither contents nor mappings. If the kernel rejects it, only the saving is lost.
    unsafe { libc::madvise(start.cast_mut().cast(), SPARSE_HEAP, libc::MADV_NOHUGEPAGE) };
}

/// By default glibc makes eight arenas per core, each of which retains memory, and maps allocations from 128 KiB one by one.
pub fn configure_glibc() {
    let cores = std::thread::available_parallelism().map_or(1, NonZero::get);
    for (option, value) in [
        (libc::M_ARENA_MAX, c_int::try_from(cores).unwrap_or(c_int::MAX)),
        (libc::M_TRIM_THRESHOLD, GLIBC_RETAINED_BYTES),
        (libc::M_MMAP_THRESHOLD, GLIBC_RETAINED_BYTES),
    ] {
        // SAFETY: the call stores one number, which it checks.
        unsafe { libc::mallopt(option, value) };
    }
}

/// Reserves the arena of the large allocations. Without it, they share the heap of the small ones.
pub fn separate_large_allocations() {
    if counts_reserved_memory() {
        return;
    }
    let options = ReserveOptions {
        exclusive: true,
        commit: true,
        allow_large_pages: true,
    };
    if let Some(heap) = Arena::reserve_from_os(LARGE_ARENA_BYTES, options).and_then(Heap::try_new_in_arena) {
        drop(LARGE_HEAP.set(heap));
    }
}

/// In this mode, the kernel would count all of an arena as used.
fn counts_reserved_memory() -> bool {
    std::fs::read("/proc/sys/vm/overcommit_memory").is_ok_and(|mode| mode.starts_with(b"2"))
}

/// Never ends. By itself, glibc returns only the free memory at the end of an arena.
pub async fn trim_regularly() {
    loop {
        tokio::time::sleep(TRIM_PERIOD).await;
        let _ = clock::threads::blocking(trim).await;
    }
}

fn trim() {
    // SAFETY: the call takes the locks of the arenas, and releases only pages that no allocation uses.
    unsafe { libc::malloc_trim(0) };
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

    #[test]
    fn freed_memory_is_kept_for_ten_seconds_unless_the_environment_says_otherwise() {
        if let Ok(expected) = std::env::var(EXPECTED) {
            keep_freed_memory();
            let large = std::hint::black_box(vec![1_u8; 19 << 20]);
            let before = resident_pages();
            drop(large);
            assert!(resident_pages() < before, "a large allocation was retained");
            let [delay, factor] = [mi_option_purge_delay, mi_option_arena_purge_mult].map(mimalloc::option_get);
            return assert_eq!((delay * factor).to_string(), expected);
        }
        run_again("freed_memory", None, "10000");
        run_again("freed_memory", Some("1234"), "1234");
    }

    #[test]
    fn free_pages_between_live_ones_return_to_the_kernel() {
        if std::env::var(EXPECTED).is_err() {
            return run_again("free_pages_between", Some("1"), "1");
        }
        keep_freed_memory();
        let blocks: Vec<_> = (0..8192).map(|_| vec![1_u8; 8 << 10]).collect();
        let before = resident_pages();
        let live: Vec<_> = blocks.into_iter().step_by(128).collect();
        mimalloc::collect(true);
        let returned_mib = before.saturating_sub(resident_pages()) / 256;
        assert!(
            returned_mib > 32,
            "{returned_mib} of 64 MiB, beside {} blocks",
            live.len()
        );
    }

    #[test]
    fn an_idle_thread_keeps_no_buffer_that_another_thread_freed() {
        if std::env::var(EXPECTED).is_err() {
            return run_again("an_idle_thread", Some("0"), "0");
        }
        configure_glibc();
        for sizes_kib in [[12, 16, 24, 32, 48, 64, 80], [96, 128, 192, 256, 320, 384, 512]] {
            // Too few of a size to fill a page of mimalloc, which the thread would then give up.
            let buffers: Vec<_> = sizes_kib
                .repeat(5)
                .into_iter()
                .map(|kib| vec![1_u8; kib << 10])
                .collect();
            let pages = buffers.iter().map(Vec::len).sum::<usize>() as u64 / 4096;
            // Keeps the buffers away from the end of glibc's arena.
            let _after = std::hint::black_box(vec![1_u8; MEDIUM_MAX]);
            let free = move || {
                trim();
                let before = resident_pages();
                drop(std::hint::black_box(buffers));
                trim();
                before.saturating_sub(resident_pages())
            };
            let returned = std::thread::spawn(free).join().unwrap();
            assert!(returned > pages / 2, "{sizes_kib:?}: {returned} of {pages} pages");
        }
    }

    #[test]
    fn large_allocations_of_any_thread_come_from_their_own_heap() {
        separate_large_allocations();
        if counts_reserved_memory() {
            return assert!(LARGE_HEAP.get().is_none());
        }
        let is_apart = |block: &Vec<u8>| LARGE_HEAP.get().unwrap().contains(block.as_ptr());
        let mut grown = vec![1; MEDIUM_MAX + 1];
        grown.resize(4 << 20, 1);
        let zeroed = std::thread::spawn(|| vec![0; MEDIUM_MAX + 1]).join().unwrap();
        assert!(is_apart(&grown) && is_apart(&zeroed));
        assert!(!is_apart(&vec![1; SMALL_MAX]) && !is_apart(&vec![1; RETAINED_MAX]));
    }

    #[test]
    fn a_block_keeps_its_bytes_and_alignment_between_any_two_sizes() {
        separate_large_allocations();
        let sizes = [SMALL_MAX, MEDIUM_MAX, 2 << 20].map(|edge| [edge, edge + 1]).concat();
        let pattern: Vec<u8> = (0..=250).cycle().take(3 << 20).collect();
        for (from, to) in sizes.iter().flat_map(|from| sizes.iter().map(move |to| (*from, *to))) {
            for align in [1, 4096] {
                let layout = |size| Layout::from_size_align(size, align).unwrap();
                // SAFETY: each block is used within its size, and freed with its layout.
                unsafe {
                    let block = BySize.alloc_zeroed(layout(from));
                    assert!(std::slice::from_raw_parts(block, from) == vec![0; from], "{from}");
                    block.copy_from(pattern.as_ptr(), from);
                    let block = BySize.realloc(block, layout(from), to);
                    let kept = from.min(to);
                    assert!(
                        *std::slice::from_raw_parts(block, kept) == pattern[..kept],
                        "{from} to {to}"
                    );
                    assert_eq!(block.addr() % align, 0);
                    BySize.dealloc(block, layout(to));
                }
            }
        }
    }
}
