//! What the system reports about memory and disk.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use gateway::frontend::DiskUsage;

/// Measurements from the system; `None` where it reports nothing.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ResourceUsage {
    /// The resident memory of the whole process.
    pub resident_bytes: Option<u64>,
    /// The part of it that is no mapped file, such as the program.
    pub heap_bytes: Option<u64>,
    pub disk: Option<DiskUsage>,
}

impl ResourceUsage {
    /// The disk is the one with this directory.
    pub fn measure(data_dir: &Path) -> ResourceUsage {
        let size = platform::current().process_size();
        ResourceUsage {
            resident_bytes: size.map(|size| size.resident_bytes),
            heap_bytes: size.map(|size| size.heap_bytes),
            disk: disk(data_dir),
        }
    }

    pub fn disk_free_bytes(self) -> Option<u64> {
        self.disk.map(|disk| disk.free_bytes)
    }
}

fn disk(data_dir: &Path) -> Option<DiskUsage> {
    let space = platform::current().disk_space(data_dir)?;
    Some(DiskUsage {
        total_bytes: space.total_bytes,
        free_bytes: space.free_bytes,
    })
}

/// The memory of the machine, or the limit of its container or service.
pub fn usable_memory_bytes() -> Option<u64> {
    platform::current().usable_memory_bytes()
}

/// The heap belongs to the process, so this does, too.
static WANTS_TRIM: AtomicBool = AtomicBool::new(false);

/// The process exceeds its limit, perhaps only by memory that the allocator has kept.
pub(crate) fn request_trim() {
    WANTS_TRIM.store(true, Ordering::Relaxed);
}

/// Whether the allocator should return its free memory to the system, even if the process has not grown.
pub fn take_trim_request() -> bool {
    WANTS_TRIM.swap(false, Ordering::Relaxed)
}
