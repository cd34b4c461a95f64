//! What the system reports about memory and disk.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use gateway::frontend::DiskUsage;

/// Measurements from the system; `None` where it reports nothing.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ResourceUsage {
    /// The resident memory of the whole process.
    pub resident_bytes: Option<u64>,
    pub disk: Option<DiskUsage>,
}

impl ResourceUsage {
    /// The disk is the one with this directory.
    pub fn measure(data_dir: &Path) -> ResourceUsage {
        ResourceUsage {
            resident_bytes: resident_bytes(),
            disk: disk(data_dir),
        }
    }

    pub fn disk_free_bytes(self) -> Option<u64> {
        self.disk.map(|disk| disk.free_bytes)
    }
}

fn disk(data_dir: &Path) -> Option<DiskUsage> {
    let stat = rustix::fs::statvfs(data_dir).ok()?;
    Some(DiskUsage {
        total_bytes: stat.f_blocks.saturating_mul(stat.f_frsize),
        free_bytes: stat.f_bavail.saturating_mul(stat.f_frsize),
    })
}

/// The memory of the machine, or the limit of its container or service.
pub fn usable_memory_bytes() -> Option<u64> {
    let machine = fs::read_to_string("/proc/meminfo").ok();
    let machine = machine.as_deref().and_then(total_of_meminfo);
    let groups = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    let container = cgroup_limit(Path::new("/sys/fs/cgroup"), &groups);
    machine.into_iter().chain(container).min()
}

/// The lowest limit of the process's control groups and those above them, in both versions of cgroups.
/// `groups` has lines such as `0::/system.slice/troika.service` and `4:memory:/docker/1f`.
fn cgroup_limit(root: &Path, groups: &str) -> Option<u64> {
    let versions = [
        ("", root.to_owned(), "memory.max"),
        // Above it, the kernel throttles the process.
        ("", root.to_owned(), "memory.high"),
        ("memory", root.join("memory"), "memory.limit_in_bytes"),
    ];
    let limit = |(controller, mounted, file): (&str, PathBuf, &str)| {
        let group = groups.lines().find_map(|line| {
            let (controllers, group) = line.split_once(':')?.1.split_once(':')?;
            controllers
                .split(',')
                .any(|name| name == controller)
                .then_some(group)
        });
        // A container sees its own group as the root, so not all of these exist.
        let groups = Path::new(group.unwrap_or_default().trim_start_matches('/')).ancestors();
        let texts =
            groups.filter_map(|group| fs::read_to_string(mounted.join(group).join(file)).ok());
        // A group without a limit has `max`, or a huge number.
        texts.filter_map(|text| text.trim().parse().ok()).min()
    };
    versions.into_iter().filter_map(limit).min()
}

/// Parses `MemTotal:       16303412 kB`.
fn total_of_meminfo(text: &str) -> Option<u64> {
    let line = text
        .lines()
        .find_map(|line| line.strip_prefix("MemTotal:"))?;
    let kilobytes: u64 = line.trim().strip_suffix("kB")?.trim().parse().ok()?;
    Some(kilobytes << 10)
}

/// The second number of `/proc/self/statm`, in pages.
fn resident_bytes() -> Option<u64> {
    let text = fs::read_to_string("/proc/self/statm").ok()?;
    let pages: u64 = text.split(' ').nth(1)?.parse().ok()?;
    pages.checked_mul(rustix::param::page_size() as u64)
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lowest_limit_of_all_enclosing_groups_counts() {
        let dir = tempfile::tempdir().unwrap();
        let limit = |file: &str, text: &str| {
            let path = dir.path().join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
            cgroup_limit(
                dir.path(),
                "4:cpu,memory:/docker/1f\n0::/a.slice/troika.service\n",
            )
        };
        assert_eq!(limit("memory.max", "max\n"), None);
        assert_eq!(limit("b.slice/memory.max", "1\n"), None);
        assert_eq!(
            limit("a.slice/troika.service/memory.max", "900\n"),
            Some(900)
        );
        assert_eq!(limit("a.slice/memory.max", "800\n"), Some(800));
        assert_eq!(limit("a.slice/memory.high", "750\n"), Some(750));
        assert_eq!(limit("memory/memory.limit_in_bytes", "700\n"), Some(700));
        assert_eq!(
            limit("memory/docker/1f/memory.limit_in_bytes", "600\n"),
            Some(600)
        );
    }

    #[test]
    fn total_memory_is_read() {
        let text = "MemFree:  1 kB\nMemTotal:       16303412 kB\n";
        assert_eq!(total_of_meminfo(text), Some(16_303_412 * 1024));
        assert_eq!(total_of_meminfo("MemTotal: many"), None);
        if cfg!(target_os = "linux") {
            assert!(usable_memory_bytes().is_some_and(|bytes| bytes > 1 << 20));
            assert!(resident_bytes().is_some_and(|bytes| bytes > 1 << 20));
        }
    }
}
