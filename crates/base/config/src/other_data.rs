//! Recognises the data of RabbitMQ, ActiveMQ and RocketMQ, which Troika cannot read.
//!
//! A server that takes the place of such a broker would start without its messages and users, and look healthy. So
//! its first start needs an order: the key `start_empty`, or a data directory that the operator has created inside the
//! other broker's folder.
//!
//! Caveat: only the folders that the other broker would use with the same settings are searched. A server with a
//! `data_dir` of its own runs beside that broker, as for a migration, unless it is the image or `rabbitmq-server`.

use std::fmt;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use crate::shared_store::OWN_FOLDER;
use crate::{ConfigError, ServerConfig, SharedStore};

/// Where the stores are, from a folder that a volume may be mounted at.
const BELOW_VOLUME: [&str; 7] = [
    "",
    "mnesia",
    "rabbitmq/mnesia",
    "kahadb",
    "activemq/kahadb",
    "localhost/KahaDB",
    "store",
];
/// ActiveMQ's stores have a file or folder whose name begins like one of these.
const ACTIVEMQ_FILES: [&str; 7] = [
    "db.data",
    "db-",
    "txStore",
    "queue#",
    "dirty.index",
    "journal",
    "kr-store",
];

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum OtherBroker {
    Rabbitmq,
    Activemq,
    Rocketmq,
}

/// A folder with the data of another broker.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct OtherData {
    broker: OtherBroker,
    folder: PathBuf,
}

/// The names in a folder, without those of Troika's directories.
fn other_names(folder: &Path) -> impl Iterator<Item = String> {
    let entries = folder.read_dir().into_iter().flatten().flatten();
    let names = entries.map(|entry| entry.file_name().to_string_lossy().into_owned());
    names.filter(|name| !name.starts_with(OWN_FOLDER))
}

/// The folder of a node of RabbitMQ is named like the node, unless `RABBITMQ_MNESIA_DIR` names it.
fn is_of_node(folder: &Path) -> bool {
    let name = folder.file_name().unwrap_or_default().to_string_lossy();
    name.contains('@') && other_names(folder).next().is_some() || folder.join("msg_stores").exists()
}

impl OtherBroker {
    fn name(self) -> &'static str {
        match self {
            OtherBroker::Rabbitmq => "RabbitMQ",
            OtherBroker::Activemq => "ActiveMQ",
            OtherBroker::Rocketmq => "RocketMQ",
        }
    }

    /// `None` unless this folder has data of this broker.
    pub fn data_in(self, folder: &Path) -> Option<OtherData> {
        let has_entries = |name: &str| other_names(&folder.join(name)).next().is_some();
        let has_data = match self {
            OtherBroker::Rabbitmq => {
                // RabbitMQ's packages let only their own user list this folder.
                let is_closed = folder
                    .read_dir()
                    .is_err_and(|error| error.kind() == ErrorKind::PermissionDenied);
                is_closed && folder.ends_with("mnesia") && folder.exists()
                    || is_of_node(folder)
                    || other_names(folder).any(|name| is_of_node(&folder.join(name)))
            }
            OtherBroker::Activemq => {
                other_names(folder).any(|name| ACTIVEMQ_FILES.iter().any(|it| name.starts_with(it)))
            }
            // `storePathCommitLog` may name another folder for the messages, but the other two are always here.
            OtherBroker::Rocketmq => {
                has_entries("commitlog")
                    || has_entries("consumequeue")
                    || folder.join("config/topics.json").exists()
            }
        };
        has_data.then(|| OtherData {
            broker: self,
            folder: folder.components().as_path().into(),
        })
    }
}

impl OtherData {
    /// The first folder of each broker in these volumes of a container.
    pub fn in_volumes<'a>(volumes: impl Iterator<Item = &'a Path>) -> Vec<OtherData> {
        let inside = |volume: &'a Path| BELOW_VOLUME.map(|below| volume.join(below));
        let places = Vec::from_iter(volumes.flat_map(inside));
        let first = |broker: OtherBroker| {
            // Other programs have files like ActiveMQ's, too.
            let may_have = |place: &&PathBuf| {
                broker != OtherBroker::Activemq || place.join("db.data").exists()
            };
            let mut places = places.iter().filter(may_have);
            places.find_map(|place| broker.data_in(place))
        };
        let brokers = [
            OtherBroker::Rabbitmq,
            OtherBroker::Activemq,
            OtherBroker::Rocketmq,
        ];
        brokers.into_iter().filter_map(first).collect()
    }
}

impl fmt::Display for OtherData {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (folder, broker) = (self.folder.display(), self.broker.name());
        write!(
            f,
            "{folder} has {broker}'s data, which Troika neither reads nor changes; {broker} can run on a copy of it, \
             from which `troika migrate` takes the messages"
        )
    }
}

impl ServerConfig {
    /// Refuses to start empty beside the data of another broker. Must be called before the data directory is created.
    pub fn check_other_data(&self) -> Result<(), ConfigError> {
        let (data_dir, store) = (&self.data_dir.0, self.foreign.activemq_store.as_ref());
        let has_data = SharedStore::has_data(data_dir)
            || store.is_some_and(|store| store.unmoved(data_dir).is_some());
        // Packages and container engines create directories elsewhere.
        let is_prepared = |other: &OtherData| {
            data_dir.starts_with(&other.folder) && *data_dir != other.folder && data_dir.exists()
        };
        let mut others = self.foreign.other_data.iter();
        match others.find(|other| !is_prepared(other)) {
            Some(other) if !has_data && !self.start_empty => Err(ConfigError::Value(format!(
                "{other}. To start without those messages and users, set TROIKA__START_EMPTY=true for the first start"
            ))),
            Some(_) | None => Ok(()),
        }
    }
}
