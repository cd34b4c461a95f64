//! `<persistenceAdapter>`: the folder in which ActiveMQ has its messages and its lock.

use std::path::PathBuf;

use super::element::{CONTAINER, USUAL, XmlElement};
use super::translator::XmlTranslator;
use super::translator::XmlType::Flag;
use crate::foreign::KeyOutcome::{Changed, Omitted, Refused, Taken};
use crate::foreign::reasons::UNNOTICED;

/// What a store is taken as, unless Troika's own settings place the data.
pub(super) const SHARED: &str =
    "the place of data_dir: brokers with the same store are master and slave";
const FILE_STORES: [&str; 6] = [
    "kahaDB",
    "mKahaDB",
    "levelDB",
    "amqPersistenceAdapter",
    "amqPersistenceAdapterFactory",
    "kahaPersistenceAdapter",
];
const DATABASES: [&str; 4] = [
    "jdbcPersistenceAdapter",
    "journalPersistenceAdapter",
    "journalPersistenceAdapterFactory",
    "journaledJDBC",
];
/// The attributes for a store's folder, in ActiveMQ 5 and before.
const FOLDERS: [&str; 3] = ["directory", "dir", "dataDirectory"];
/// Attributes of `<broker>` with our keys.
#[rustfmt::skip]
const DELETES: [(&str, &str); 2] = [
    ("deleteAllMessagesOnStartup", "openwire.delete_queues_at_start"),
    ("deleteAllScheduledMessagesOnStartup", "openwire.delete_jobs_at_start"),
];
const FILE_LOCKER: &str = "shared-file-locker";
const UNSHARED: &str = "this broker has data of its own, and is neither master nor slave";
pub(super) const PAIR_REMEDY: &str = "remove it, and for master and slave give both brokers one <kahaDB \
    directory> on shared storage; or keep it, and write a troika.toml beside this file with cluster.advertise, \
    cluster.secret_file and two nodes in cluster.nodes";

/// The store that a file names.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct XmlStore {
    /// As in ActiveMQ, a relative path starts from the working directory.
    pub folder: PathBuf,
    /// It is below ActiveMQ's folder, and the file is not in one.
    pub is_guessed: bool,
    pub fails_if_locked: bool,
}

impl XmlTranslator<'_> {
    pub(super) fn read_stores(&mut self, broker: &XmlElement, broker_name: &str) {
        let mut stores = broker.inside("persistenceAdapter");
        stores.extend(broker.inside("persistenceFactory"));
        let mut fails_if_locked = false;
        for store in &stores {
            fails_if_locked |= self.read_store_parts(store);
        }
        let is_in_memory = self.has_flag(broker, "persistent", false)
            || stores
                .iter()
                .any(|it| it.name == "memoryPersistenceAdapter");
        self.read_deletions(broker, is_in_memory);
        if is_in_memory {
            // ActiveMQ takes no lock then.
            let stores = stores.iter().filter(|it| {
                FILE_STORES.contains(&&*it.name) || it.name == "memoryPersistenceAdapter"
            });
            stores.for_each(|store| store.ignore(&format!("without persistence, {UNSHARED}")));
            return;
        }
        // A store in an <mKahaDB> counts only if that has no folder.
        let parts = stores.iter().flat_map(|store| store.descendants());
        let parts = parts.filter(|part| FILE_STORES.contains(&&*part.name));
        let mut named = parts.filter_map(|part| {
            let name = FOLDERS.into_iter().find(|it| part.attribute(it).is_some());
            Some((part, name?))
        });
        let store = match named.next() {
            Some((store, name)) => self.store_folder(store, name, &[]),
            None => self.store_folder(broker, "dataDirectory", &[broker_name, "KahaDB"]),
        };
        for (part, name) in named {
            let how = "all messages are in the first directory, which alone makes master and slave";
            part.mark_attributes(name, &Changed(format!("{UNNOTICED}{how}")));
        }
        if store.is_none() {
            let why = format!(
                "{UNNOTICED}its folder is unknown, so {UNSHARED}; name it in the attribute directory"
            );
            let stores = stores.iter().filter(|it| FILE_STORES.contains(&&*it.name));
            stores.for_each(|store| store.mark(Changed(why.clone())));
        }
        self.settings.activemq_store = store.map(|store| XmlStore {
            fails_if_locked,
            ..store
        });
    }

    /// Troika stores every persistent message. For a broker without a store, the next start deletes them.
    fn read_deletions(&mut self, broker: &XmlElement, is_in_memory: bool) {
        self.value_or_omit(
            broker,
            "persistent",
            Flag,
            if is_in_memory { DELETES[0].1 } else { USUAL },
        );
        for (name, key) in DELETES {
            if self.value_or_omit(broker, name, Flag, key) == Some(true.into()) || is_in_memory {
                self.set(key, true, broker);
            }
        }
    }

    /// Reads all but the folder. Returns whether a start fails while another broker has the lock.
    fn read_store_parts(&self, part: &XmlElement) -> bool {
        let why = match &*part.name {
            "replicatedLevelDB" => "Troika uses no ZooKeeper",
            name if DATABASES.contains(&name) => {
                "Troika keeps no messages in a database, and takes no lock there"
            }
            _ => {
                let fails = self.read_store_part(part);
                return part
                    .children
                    .iter()
                    .fold(fails, |fails, it| self.read_store_parts(it) | fails);
            }
        };
        part.refuse(&format!("{why}; {PAIR_REMEDY}"));
        false
    }

    fn read_store_part(&self, part: &XmlElement) -> bool {
        let fails = |name| self.flag(part, name, "whether a second broker waits") == Some(true);
        match &*part.name {
            name if FILE_STORES.contains(&name) => {
                part.take_store("Troika's own log; it does not read ActiveMQ's messages");
                if self.flag(part, "useLock", USUAL) == Some(false) {
                    let how = "Troika always locks its data, so a second broker waits as a slave";
                    part.mark_attributes("useLock", &Changed(how.into()));
                }
                // Both are read, so that each has its outcome.
                return fails("failIfDatabaseIsLocked") | fails("failIfLocked");
            }
            "locker" if part.children.is_empty() => {
                part.refuse("write <shared-file-locker/> in it, or remove it");
            }
            "locker" => part.take(CONTAINER),
            FILE_LOCKER => {
                part.take(USUAL);
                let why =
                    "the lock is always in the store's directory; remove this, and share that one";
                part.mark_attributes("directory", &Refused(why.into()));
                return fails("failIfLocked");
            }
            "directory" => {
                part.omit("only the attribute of this name makes master and slave; write that")
            }
            _ => {}
        }
        false
    }

    /// Does not mark the attribute.
    pub(super) fn has_flag(&self, element: &XmlElement, name: &str, value: bool) -> bool {
        let text = self.placeholders.resolve(element.written(name));
        text.is_ok_and(|text| Flag.parse(&text) == Ok(Some(value.into())))
    }

    /// The folder `below` the one in an attribute. Earlier releases have started whatever its value was.
    fn store_folder(&self, element: &XmlElement, name: &str, below: &[&str]) -> Option<XmlStore> {
        let attribute = element.attribute(name)?;
        // Earlier releases have kept the data elsewhere if the folder has an expression.
        let resolved = self
            .placeholders
            .resolve_without_expressions(&attribute.value);
        let folder = resolved.and_then(|text| {
            let text = text.trim();
            match text.strip_prefix("file:") {
                _ if text.is_empty() => Err("it is empty".into()),
                Some(path) if path.starts_with("//") => self.folders.locate(text),
                path => Ok(PathBuf::from(path.unwrap_or(text))),
            }
        });
        let folder = folder.map_err(|why| attribute.mark(Omitted(format!("{why}, so {UNSHARED}"))));
        let mut folder = folder.ok()?;
        attribute.mark(Taken(SHARED.into()));
        folder.extend(below);
        Some(XmlStore {
            is_guessed: self.folders.is_guessed
                && attribute.value.contains("${activemq.")
                && folder.starts_with(&self.folders.base),
            folder,
            fails_if_locked: false,
        })
    }
}
