//! Finds the process of one broker. Master and slave have one data directory, whose control socket is the master's.
//! So each marks itself, in a folder that is named after its file.

use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use api::answer::ServerStatus;
use api::client::{ControlClient, ControlClientError};
use api::question;
use config::foreign::activemq::{self, XmlSurroundings};
use config::{ServerConfig, SharedStore};
use rustix::process::{Pid, test_kill_process};
use server::nodes::shared_store::{self, StoreHolder};
use terminal::say::complain_plainly;

use crate::running::{self, RunningMark};
use crate::service_user;

/// In ActiveMQ's data folder, which master and slave may share, too.
const MARKS: &str = "troika.running";
/// Each container has this folder to itself, also a read-only one.
const IMAGE_MARKS: &str = "/dev/shm/troika.running";
const ENDING_TIME: Duration = Duration::from_secs(1);

/// The broker of one file.
pub(super) struct BrokerInstance<'a> {
    pub file: Option<&'a Path>,
    /// `None` if the file has a mistake, which must not keep a server from being stopped.
    pub config: Option<&'a ServerConfig>,
}

/// Removes the file when the broker has stopped.
pub(super) struct PidFile(PathBuf);

impl Drop for PidFile {
    fn drop(&mut self) {
        // The next start replaces one that stays.
        let _ = fs::remove_file(&self.0);
    }
}

/// Lets the script in this container find a slave. Without a mark it finds only a master.
pub fn mark_in_image(config: &ServerConfig) -> Option<RunningMark> {
    let is_needed = config.image.is_some() && config.foreign.activemq_store.is_some();
    is_needed.then(|| RunningMark::set(Path::new(IMAGE_MARKS)).ok())?
}

/// `None` if no server runs.
pub(super) fn status(data_dir: &Path) -> Result<Option<ServerStatus>, String> {
    let status = ControlClient::connect(data_dir).and_then(|mut it| it.ask(&question::status()));
    match status {
        Ok(status) => Ok(Some(status.result)),
        Err(ControlClientError::NotRunning { .. }) => Ok(None),
        Err(error) => Err(error.to_string()),
    }
}

impl BrokerInstance<'_> {
    /// `None` in the image.
    fn marks(&self) -> Option<PathBuf> {
        let file = self
            .file
            .filter(|_| self.config.is_none_or(|it| it.image.is_none()))?;
        // It tells brokers with one file apart.
        let named = std::env::var_os("ACTIVEMQ_PIDFILE").filter(|it| !it.is_empty());
        let name = std::path::absolute(named.map_or(file.into(), PathBuf::from)).ok()?;
        // The start may create the folder of that file.
        let mut folders = name.ancestors().skip(1);
        let (folder, real) = folders.find_map(|it| Some((it, it.canonicalize().ok()?)))?;
        let real = real.join(name.strip_prefix(folder).ok()?);
        let marks = activemq::data_folder(file, XmlSurroundings::REAL).join(MARKS);
        Some(marks.join(real.strip_prefix("/").ok()?))
    }

    /// Marks this process, if it may be one of two.
    pub fn mark(&self) -> io::Result<Option<RunningMark>> {
        let is_shared = |it: &ServerConfig| it.standby || it.foreign.activemq_store.is_some();
        let marks = self.marks().filter(|_| self.config.is_some_and(is_shared));
        marks.map(|folder| RunningMark::set(&folder)).transpose()
    }

    /// Writes the file from which service managers learn the process. The image has one only if a variable names it.
    pub fn write_pid_file(&self, config: &ServerConfig) -> Option<PidFile> {
        let usual = |file| activemq::data_folder(file, XmlSurroundings::REAL).join("activemq.pid");
        let named = super::installation::variable("ACTIVEMQ_PIDFILE");
        let path = named.or(self.file.filter(|_| config.image.is_none()).map(usual))?;
        // It may be that of a master in the same folder, also of ActiveMQ's.
        let own = std::process::id();
        let other = fs::read_to_string(&path)
            .ok()
            .and_then(|it| it.trim().parse().ok());
        let other = other
            .filter(|it: &i32| *it > 0 && it.unsigned_abs() != own)
            .and_then(Pid::from_raw);
        if other.is_some_and(|it| test_kill_process(it) != Err(rustix::io::Errno::SRCH)) {
            return None;
        }
        let open = || {
            fs::create_dir_all(path.parent().unwrap_or(&path))?;
            fs::File::create(&path)
        };
        let written = service_user::open_in(&config.data_dir.0, &path, open)
            .and_then(|mut it| writeln!(it, "{own}"));
        let failed = |error| complain_plainly(&format!("cannot write {}: {error}", path.display()));
        written.map_err(failed).ok()?;
        Some(PidFile(path))
    }

    /// `None` if it does not run.
    pub fn process(&self) -> Result<Option<u32>, String> {
        let marked = match self.marks() {
            Some(folder) => marked(&folder)?,
            None => marked(Path::new(IMAGE_MARKS)).unwrap_or_default(),
        };
        if marked.is_some() {
            return Ok(marked);
        }
        // A server that is just ending, or handing its directory over, resets the connection.
        self.unmarked().or_else(|_| {
            thread::sleep(ENDING_TIME);
            self.unmarked()
        })
    }

    /// The only broker of another file in the same folder: a start may name a file, and a stop none.
    pub fn only_neighbour(&self) -> Option<u32> {
        let marks = self
            .marks()
            .filter(|_| std::env::var_os("ACTIVEMQ_PIDFILE").is_none())?;
        let folders = marks.parent()?.read_dir().ok()?.flatten();
        let processes = Vec::from_iter(folders.filter_map(|it| marked(&it.path()).ok()?));
        processes.first().copied().filter(|_| processes.len() == 1)
    }

    /// The directory in which a server without a mark answers: one that is alone, or of an earlier release.
    pub fn own_dir(&self) -> PathBuf {
        let Some(config) = self.config else {
            let usual = |file| activemq::usual_data_dir(file, XmlSurroundings::REAL);
            return self.file.map(usual).unwrap_or_default();
        };
        let store = config.foreign.activemq_store.as_ref();
        let former = store.and_then(|store| store.former.clone());
        former.unwrap_or_else(|| config.data_dir.0.clone())
    }

    fn unmarked(&self) -> Result<Option<u32>, String> {
        let dir = self.own_dir();
        let store = self
            .config
            .and_then(|it| it.foreign.activemq_store.as_ref());
        let is_shared = match self.config {
            Some(config) if config.image.is_some() => return Ok(status(&dir)?.map(|it| it.process)),
            Some(config) => {
                config.standby
                    || store.is_some() && SharedStore::is_same_folder(&dir, &config.data_dir.0)
            }
            None => dir.is_symlink(),
        };
        // After a change of the file, the link still leads to the store that it named before.
        let is_shared = is_shared || store.is_some() && SharedStore::is_own_link(&dir);
        if !is_shared {
            return Ok(status(&dir)?.map(|status| status.process));
        }
        // The server there may be the other broker, which need not answer. It is, if it has the store's lock: a
        // master of this release has a mark.
        let serving = status(&dir).unwrap_or_default();
        let master = store.and_then(shared_store::holder);
        Ok(serving.map(|status| status.process).filter(|process| {
            master != Some(StoreHolder::Troika(Some(*process)))
                && self
                    .file
                    .is_some_and(|file| is_started_with(*process, file))
        }))
    }
}

fn marked(folder: &Path) -> Result<Option<u32>, String> {
    let found = running::processes(folder);
    let found = found.map_err(|error| format!("cannot read {}: {error}", folder.display()))?;
    Ok(found
        .first()
        .map(|process| process.as_raw_pid().unsigned_abs()))
}

/// `start` names the file, and `console` runs in ActiveMQ's folder.
fn is_started_with(process: u32, file: &Path) -> bool {
    let system = platform::current();
    let command = system.command_line(process).unwrap_or_default();
    let is_console = command.last().is_some_and(|word| word == "console");
    let here = system.working_directory(process).ok();
    command.iter().any(|word| word == file.as_os_str())
        || is_console && here.as_deref() == file.ancestors().nth(2)
}
