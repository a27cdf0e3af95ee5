//! The CPU features that this build needs to open a disk or a metadata store.

/// The CPU lacks an instruction that RocksDB was compiled with.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "this CPU lacks SSE4.2, which this build of halo needs: in a VM choose the CPU type x86-64-v2 or host, \
     on older hardware build halo with ROCKSDB_COMPILE=1"
)]
pub struct UnsupportedCpu;

/// Refuses a CPU on which RocksDB's first checksum would end the process with "Illegal instruction".
///
/// # Errors
/// When the shared archive (`build.rs`) is linked and the CPU lacks SSE4.2.
pub fn check_cpu() -> Result<(), UnsupportedCpu> {
    #[cfg(all(shared_rocksdb, target_arch = "x86_64"))]
    if !std::arch::is_x86_feature_detected!("sse4.2") {
        return Err(UnsupportedCpu);
    }
    Ok(())
}
