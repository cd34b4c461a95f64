//! Keeps a server's data and programs in memory. Tests of amqp091-go give two durable requests 200 ms. While the
//! compiler writes to the same disk, one sync takes half of that, and code that has left the page cache needs up to a
//! second to come back.

use std::fs::{self, DirBuilder};
use std::os::unix::fs::{DirBuilderExt, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;

use rustix::fs::StatVfsMountFlags;

use crate::process;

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
        let data = created.0.join("data");
        DirBuilder::new().mode(0o700).create(&data).ok()?;
        symlink(data, case_dir.join("data")).ok()?;
        Some(created)
    }

    /// The path of a copy. Where programs cannot run from memory, it is that of the original.
    pub fn program(memory: Option<&MemoryDir>, program: &Path) -> PathBuf {
        let copy = memory.and_then(|MemoryDir(dir)| {
            let flags = rustix::fs::statvfs(dir).ok()?.f_flag;
            let copy = dir.join(program.file_name()?);
            let can_run = !flags.contains(StatVfsMountFlags::NOEXEC);
            // A file that this process writes could stay open in a child of another thread, and then not run.
            let is_copied = || process::output(Command::new("cp").arg(program).arg(&copy)).is_ok();
            (can_run && is_copied()).then(|| copy.clone())
        });
        copy.unwrap_or_else(|| program.into())
    }
}

impl Drop for MemoryDir {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}
