//! A data directory of release e13c1b2e keeps the dialect of STOMP that it had there.
//!
//! In that release, only `troika rabbitmq-server` and the keys of RabbitMQ's STOMP plugins chose RabbitMQ's dialect.
//! Since b3e03e10, all of RabbitMQ's files and variables do. A directory that b3e03e10 has run keeps that rule.
//!
//! Backups and the copies of new members get the mark, too.
//!
//! Caveat: nothing tells whether a copy that an earlier release has made or sent comes from e13c1b2e.

use std::fs::File;
use std::io;
use std::path::Path;

use crate::{ConfiguredDialect, ServerConfig};

pub(crate) const KEY: &str = "listeners.stomp_dialect";
/// An empty file in the data directory.
pub const MARK: &str = "from-e13c1b2e";

/// Every later release writes `log/synced` when it opens the log, and this one also when it installs a copy. A backup
/// lacks that file, too, but also those that only a running server writes.
fn was_last_run_by_it(data_dir: &Path) -> bool {
    let has = |name: &str| data_dir.join(name).exists();
    has("node") && !has("log/synced") && (has("changes.log") || has("member"))
}

pub fn comes_from_it(data_dir: &Path) -> bool {
    // In this order, a standby cannot miss both while the active server starts.
    was_last_run_by_it(data_dir) || data_dir.join(MARK).exists()
}

/// Removes the mark when it is dropped, unless the log has been opened. So a refused start changes nothing.
#[must_use]
pub struct ProvisionalMark<'a>(&'a Path);

impl Drop for ProvisionalMark<'_> {
    fn drop(&mut self) {
        if was_last_run_by_it(self.0) {
            // A mark that stays says the same as the other files.
            let _ = std::fs::remove_file(self.0.join(MARK));
        }
    }
}

/// Must be called before the log is opened, which ends the evidence.
pub fn write_mark(data_dir: &Path) -> io::Result<ProvisionalMark<'_>> {
    if was_last_run_by_it(data_dir) {
        File::create(data_dir.join(MARK))?.sync_all()?;
        File::open(data_dir)?.sync_all()?;
    }
    Ok(ProvisionalMark(data_dir))
}

impl ServerConfig {
    fn has_later_dialect(&self) -> bool {
        self.listeners.stomp_dialect == ConfiguredDialect::Rabbitmq
            && comes_from_it(&self.data_dir.0)
    }

    /// For a running server whose data directory has got a copy, which may have the mark.
    pub fn follow_dialect_of_copy(&mut self) {
        let is_earlier = |new: ServerConfig| !new.has_later_dialect();
        if self.has_later_dialect() && self.read_again().is_ok_and(is_earlier) {
            self.keep_earlier_dialect();
        }
    }

    /// For settings that name no dialect by the rules of e13c1b2e.
    pub(crate) fn keep_earlier_dialect(&mut self) {
        if self.has_later_dialect() {
            self.listeners.stomp_dialect = ConfiguredDialect::Activemq;
            self.foreign.places.retain(|(key, _)| *key != KEY);
            self.warnings.push(format!(
                "STOMP keeps ActiveMQ's dialect, because the data directory comes from release e13c1b2e; {KEY} \
                 chooses the dialect"
            ));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::ConfiguredDialect::{Activemq, Rabbitmq};

    fn directory(files: &str) -> tempfile::TempDir {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("log")).unwrap();
        for name in files.split_whitespace() {
            fs::write(dir.path().join(name), "").unwrap();
        }
        dir
    }

    fn dialect(dir: &Path, text: &str) -> ConfiguredDialect {
        let variables = [
            ("RABBITMQ_DEFAULT_USER", "app"),
            ("TROIKA__DATA_DIR", dir.to_str().unwrap()),
        ];
        let variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let config = ServerConfig::parse(Path::new("troika.toml"), text, variables, []);
        config.unwrap().listeners.stomp_dialect
    }

    #[test]
    fn only_a_directory_of_that_release_keeps_its_dialect() {
        for (files, expected) in [
            ("", Rabbitmq),
            ("node", Rabbitmq),
            ("node changes.log log/synced", Rabbitmq),
            ("node changes.log", Activemq),
            ("node member", Activemq),
        ] {
            let dir = directory(files);
            assert_eq!(dialect(dir.path(), ""), expected, "{files}");
            drop(write_mark(dir.path()).unwrap());
            assert!(!dir.path().join(MARK).exists());
            let mark = write_mark(dir.path()).unwrap();
            fs::write(dir.path().join("log/synced"), "").unwrap();
            drop(mark);
            assert_eq!(dialect(dir.path(), ""), expected, "{files}");
        }
    }

    #[test]
    fn what_chose_rabbitmqs_dialect_there_still_does() {
        let dir = directory("node changes.log");
        assert_eq!(
            dialect(dir.path(), "listeners.stomp_dialect = 'rabbitmq'"),
            Rabbitmq
        );
        let conf = dir.path().join("rabbitmq.conf");
        for (line, expected) in [
            ("heartbeat = 30", Activemq),
            ("stomp.listeners.tcp.1 = 61613", Rabbitmq),
        ] {
            fs::write(&conf, line).unwrap();
            let text = format!("rabbitmq.file = '{}'", conf.display());
            assert_eq!(dialect(dir.path(), &text), expected, "{line}");
        }
    }
}
