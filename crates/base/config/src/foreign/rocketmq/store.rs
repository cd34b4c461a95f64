//! Keeps our data apart from RocketMQ's, and that of two brokers with one store.
//!
//! The folder `troika` belongs to the first master that starts in a store, whose name and port are then noted beside
//! it. A slave, and any other broker, has a folder with its port in the name. A broker keeps its folder when its role
//! changes.

use std::fs;
use std::path::Path;

use super::file::BrokerConfFile;
use crate::other_data::OtherBroker;
use crate::{BrokerConfig, ConfigError, ListenersConfig, ReplicationRole, ServerConfig};

/// A link beside [`OWN_FOLDER`], to `NAME:PORT`. Only one broker can create it, and it is never half written.
const OWNER: &str = "troika-owner";

/// In `storePathRootDir`, which may be the only volume that outlasts a container.
pub(super) const OWN_FOLDER: &str = "troika";

/// The key for the folder of messages.
pub(crate) const COMMIT_LOG_KEY: &str = "storePathCommitLog";

/// The data directory for a `storePathRootDir`.
pub(super) fn data_dir(
    root: &str,
    file: &BrokerConfFile,
    role: Option<ReplicationRole>,
) -> Result<String, String> {
    if root.contains(" #") || root.contains(char::is_control) {
        return Err("it must be a path, written with / and not with \\".into());
    }
    let root = root.trim_end_matches('/');
    let usual = format!("{root}/{OWN_FOLDER}");
    let (name, port) = name_and_port(file);
    let own = format!("{usual}-{port}");
    let owner = fs::read_link(format!("{root}/{OWNER}")).ok();
    let owner = owner.as_ref().and_then(|it| it.to_str()?.rsplit_once(':'));
    let is_owner = match (owner, role) {
        (owner, Some(ReplicationRole::Slave)) => owner == Some((&name, &port)),
        // One of them may have been changed.
        (Some((owner, its_port)), Some(_)) => owner == name || its_port == port,
        (None, _) | (_, None) => true,
    };
    match is_owner && !Path::new(&own).exists() {
        true => Ok(usual),
        false => Ok(own),
    }
}

fn name_and_port(file: &BrokerConfFile) -> (String, String) {
    let value = |key, usual: String| file.value(key).map_or(usual, str::to_owned);
    let port = ListenersConfig::default().remoting.to_string();
    (
        value("brokerName", BrokerConfig::default().name),
        value("listenPort", port),
    )
}

/// Notes a master as the owner of its folder in RocketMQ's store. Returns whether another broker has been faster: the
/// configuration must be read again then.
pub fn claim_store(config: &ServerConfig) -> bool {
    let data_dir = &config.data_dir.0;
    let is_ours = config.replication.role.is_some() && data_dir.ends_with(OWN_FOLDER);
    let file = config.foreign.rocketmq_file.as_ref().filter(|_| is_ours);
    let file = file.and_then(|path| BrokerConfFile::read(path).ok());
    let file = file.filter(|file| file.value("storePathRootDir").is_some());
    let Some((file, root)) = file.zip(data_dir.parent()) else {
        return false;
    };
    let (name, port) = name_and_port(&file);
    let link = || std::os::unix::fs::symlink(format!("{name}:{port}"), root.join(OWNER));
    // The start reports a store that cannot be written.
    let claimed = fs::create_dir_all(root).and_then(|()| link());
    claimed.is_err_and(|error| error.kind() == std::io::ErrorKind::AlreadyExists)
}

/// Refuses RocketMQ's store as a new data directory. Some files of both have the same names.
pub(crate) fn check_data_dir(data_dir: &Path) -> Result<(), ConfigError> {
    match OtherBroker::Rocketmq.data_in(data_dir).is_some() && !data_dir.join("node").exists() {
        true => Err(ConfigError::Value(format!(
            "data_dir: {} has RocketMQ's data, which Troika cannot read; name another directory",
            data_dir.display()
        ))),
        false => Ok(()),
    }
}
