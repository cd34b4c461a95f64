//! Keeps a server's data in memory. Tests of amqp091-go give two durable requests 200 ms, and one sync takes
//! half of that while the compiler writes to the same disk.

use std::fs::{self, DirBuilder};
use std::os::unix::fs::{DirBuilderExt, symlink};
use std::path::{Path, PathBuf};

const MEMORY: &str = "/dev/shm";
/// With less, as in a container, the server would raise its disk alarm.
const FREE_BYTES_MIN: u64 = 4 << 30;

/// Removed on drop.
pub struct MemoryDir(PathBuf);

impl MemoryDir {
    /// Makes `data` in the directory of a case a link to memory. `None` if there is too little, so that the
    /// server uses the disk.
    pub fn link(case_dir: &Path) -> Option<MemoryDir> {
        let space = rustix::fs::statvfs(MEMORY).ok()?;
        if space.f_bavail * space.f_frsize < FREE_BYTES_MIN {
            return None;
        }
        let case = case_dir.file_name()?.to_string_lossy();
        let path = Path::new(MEMORY).join(format!("troika-{}-{case}", std::process::id()));
        DirBuilder::new().mode(0o700).create(&path).ok()?;
        let created = MemoryDir(path);
        symlink(&created.0, case_dir.join("data")).ok()?;
        Some(created)
    }
}

impl Drop for MemoryDir {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}
