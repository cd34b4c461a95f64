//! Keeps our data apart from RocketMQ's.

use std::path::Path;

use crate::ConfigError;

/// In `storePathRootDir`, which may be the only volume that outlasts a container.
pub(super) const OWN_FOLDER: &str = "troika";

/// The key for the folder of messages.
pub(crate) const COMMIT_LOG_KEY: &str = "storePathCommitLog";

/// The data directory for a `storePathRootDir`.
pub(super) fn data_dir(root: &str) -> Result<String, String> {
    if root.contains(" #") || root.contains(char::is_control) {
        return Err("it must be a path, written with / and not with \\".into());
    }
    Ok(format!("{}/{OWN_FOLDER}", root.trim_end_matches('/')))
}

/// `storePathCommitLog` may name another folder for the messages, but the other two are always here.
pub(crate) fn has_rocketmq_data(folder: &Path) -> bool {
    let has_entries = |name: &str| {
        let mut entries = folder.join(name).read_dir().into_iter().flatten().flatten();
        entries.any(|it| !it.file_name().to_string_lossy().starts_with(OWN_FOLDER))
    };
    has_entries("commitlog")
        || has_entries("consumequeue")
        || folder.join("config/topics.json").exists()
}

/// Refuses to begin with an empty directory in RocketMQ's store: the operator would expect its messages. `place` is
/// that of `storePathRootDir`.
pub(super) fn check_store(data_dir: &Path, place: &str) -> Result<(), ConfigError> {
    match data_dir.parent().filter(|root| has_rocketmq_data(root)) {
        Some(root) if !data_dir.exists() => Err(ConfigError::Value(format!(
            "{place}: storePathRootDir is refused: {} has RocketMQ's data, which Troika neither reads nor changes. To \
             start without those messages and topics, name another directory, or create {}",
            root.display(),
            data_dir.display()
        ))),
        Some(_) | None => Ok(()),
    }
}

/// Refuses RocketMQ's store as a new data directory. Some files of both have the same names.
pub(crate) fn check_data_dir(data_dir: &Path) -> Result<(), ConfigError> {
    match has_rocketmq_data(data_dir) && !data_dir.join("node").exists() {
        true => Err(ConfigError::Value(format!(
            "data_dir: {} has RocketMQ's data, which Troika cannot read; name another directory",
            data_dir.display()
        ))),
        false => Ok(()),
    }
}
