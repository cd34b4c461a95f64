//! The brokers that this user has ever started with `troika mqbroker`, so that a command finds a stopped one.
//!
//! ```text
//! brokers/PORT in the state folder: a line each for the data directory, the configuration file and the name servers
//! ```

use std::path::{Path, PathBuf, absolute};
use std::{fs, io};

use config::ServerConfig;
use config::foreign::rocketmq::state_folder;

#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct StartedBroker {
    pub data_dir: PathBuf,
    pub file: PathBuf,
    /// The file need not have them: RocketMQ's own leave them to `mqbroker -n`.
    pub name_servers: Vec<String>,
}

fn folder() -> PathBuf {
    state_folder().join("brokers")
}

/// Replaces the note about the last broker with this port.
pub fn note(config: &ServerConfig, file: &Path) -> io::Result<()> {
    let (data_dir, file) = (absolute(&config.data_dir.0)?, absolute(file)?);
    fs::create_dir_all(folder())?;
    let name_servers = config.rocketmq.name_servers.join(" ");
    let text = format!("{}\n{}\n{name_servers}", data_dir.display(), file.display());
    fs::write(folder().join(config.listeners.remoting.to_string()), text)
}

/// The only broker that was started with this file.
pub(crate) fn with_file(file: &Path) -> Option<StartedBroker> {
    let (file, mut brokers) = (fs::canonicalize(file).ok()?, all());
    brokers.retain(|it| fs::canonicalize(&it.file).is_ok_and(|it| it == file));
    brokers.pop().filter(|_| brokers.is_empty())
}

/// Those whose data directory exists.
pub(crate) fn all() -> Vec<StartedBroker> {
    let notes = folder().read_dir().into_iter().flatten().flatten();
    let brokers = notes.filter_map(|note| {
        let text = fs::read_to_string(note.path()).ok()?;
        let mut lines = text.lines();
        Some(StartedBroker {
            data_dir: lines.next()?.into(),
            file: lines.next()?.into(),
            name_servers: Vec::from_iter(lines.flat_map(str::split_whitespace).map(String::from)),
        })
    });
    let mut brokers = Vec::from_iter(brokers.filter(|it| it.data_dir.exists()));
    brokers.sort();
    brokers.dedup_by(|one, other| one.data_dir == other.data_dir);
    brokers
}
