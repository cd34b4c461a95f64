//! The brokers that this user has ever started with `troika mqbroker`, so that a command finds a stopped one.
//!
//! ```text
//! brokers/PORT in the state folder: a line with the data directory, then the configuration file
//! ```

use std::path::{Path, PathBuf, absolute};
use std::{fs, io};

use config::ServerConfig;
use config::foreign::rocketmq::state_folder;

#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct StartedBroker {
    pub data_dir: PathBuf,
    pub file: PathBuf,
}

fn folder() -> PathBuf {
    state_folder().join("brokers")
}

/// Replaces the note about the last broker with this port.
pub fn note(config: &ServerConfig, file: &Path) -> io::Result<()> {
    let (data_dir, file) = (absolute(&config.data_dir.0)?, absolute(file)?);
    fs::create_dir_all(folder())?;
    let text = format!("{}\n{}", data_dir.display(), file.display());
    fs::write(folder().join(config.listeners.remoting.to_string()), text)
}

/// Those whose data directory exists.
pub(crate) fn all() -> Vec<StartedBroker> {
    let notes = folder().read_dir().into_iter().flatten().flatten();
    let brokers = notes.filter_map(|note| {
        let text = fs::read_to_string(note.path()).ok()?;
        let (data_dir, file) = text.split_once('\n')?;
        let (data_dir, file) = (data_dir.into(), file.into());
        Some(StartedBroker { data_dir, file })
    });
    let mut brokers = Vec::from_iter(brokers.filter(|it| it.data_dir.exists()));
    brokers.sort();
    brokers.dedup_by(|one, other| one.data_dir == other.data_dir);
    brokers
}
