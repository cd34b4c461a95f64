//! Finds the servers that the scripts of another broker have started.
//!
//! Each one locks a file in a folder, and the kernel tells who holds a lock. A process id in a file could belong to
//! another program after a crash, or to another container.

use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use config::ServerConfig;
use rustix::fs::{FlockOperation, fcntl_lock};
use rustix::process::{Flock, FlockType, Pid, fcntl_getlk};

const LOCKED: &str = "lock";

/// Marks this process as running, until it is dropped.
pub struct RunningMark {
    path: PathBuf,
    file: File,
}

impl RunningMark {
    pub fn set(folder: &Path) -> io::Result<RunningMark> {
        DirBuilder::new()
            .mode(0o700)
            .recursive(true)
            .create(folder)?;
        // Removes the files of killed processes.
        processes(folder)?;
        let name = getrandom::u64().map_err(|error| io::Error::other(error.to_string()))?;
        let new = folder.join(format!("{name:016x}"));
        let file = File::create_new(&new)?;
        fcntl_lock(&file, FlockOperation::NonBlockingLockExclusive)?;
        // Only a locked file gets the name by which others would remove it.
        let path = new.with_extension(LOCKED);
        fs::rename(new, &path)?;
        Ok(RunningMark { path, file })
    }

    /// Lets Troika's commands find this broker: see [`cli::local_config::running_brokers`].
    pub fn describe(&self, config: &ServerConfig) {
        let data_dir = std::path::absolute(&config.data_dir.0).unwrap_or_default();
        let text = format!("{} {}", config.listeners.remoting, data_dir.display());
        // Then the commands need --data-dir.
        let _ = (&self.file).write_all(text.as_bytes());
    }
}

impl Drop for RunningMark {
    fn drop(&mut self) {
        // The next start removes it otherwise.
        let _ = fs::remove_file(&self.path);
    }
}

/// Those of other containers are left out. A marked process must not call this: closing its file ends its lock.
pub fn processes(folder: &Path) -> io::Result<Vec<Pid>> {
    let entries = match fs::read_dir(folder) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?,
    };
    let paths = entries.flatten().map(|entry| entry.path());
    let mut found = Vec::new();
    for path in paths.filter(|path| path.extension().is_some_and(|it| it == LOCKED)) {
        let file = match File::open(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => continue,
            file => file?,
        };
        match fcntl_getlk(&file, &Flock::from(FlockType::WriteLock))? {
            Some(lock) => found.extend(lock.pid.and_then(|pid| one_process(pid.as_raw_pid()))),
            None => drop(fs::remove_file(&path)),
        }
    }
    Ok(found)
}

/// Another machine's lock can have a negative id, which names a group of processes here.
fn one_process(id: i32) -> Option<Pid> {
    (id > 0).then(|| Pid::from_raw(id))?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_positive_id_names_a_process() {
        let found = [i32::MIN, -7, -1, 0, 7].map(|id| one_process(id).map(Pid::as_raw_pid));
        assert_eq!(found, [None, None, None, None, Some(7)]);
    }
}
