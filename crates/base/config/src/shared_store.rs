//! Places the data directory in the store of an `activemq.xml`, so that brokers with one store are master and slave.
//!
//! This module changes no file. `server/src/nodes/shared_store` takes the locks and moves data.
//!
//! Invariant: a server whose file names a store uses it, or says that it does not.

use std::fs::{File, TryLockError};
use std::os::unix::fs::MetadataExt;
use std::path::{Component, Path, PathBuf};

use rustix::fs::{Access, access};
use toml::{Table, Value};

use crate::foreign::KeyOutcome::{self, Changed, WithoutEffect};
use crate::foreign::activemq::{self, XmlStore, XmlSurroundings};
use crate::other_data::OtherBroker;
use crate::{ConfigOverride, DataDir, ForeignSettings, ImageData};

/// In the store, and in ActiveMQ's data folder.
pub(crate) const OWN_FOLDER: &str = "troika";

/// The store of ActiveMQ that has the data directory. A server waits as a slave while another one uses it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SharedStore {
    pub folder: PathBuf,
    /// Where earlier releases have kept the data. It becomes a link to the data directory, which commands follow.
    /// `None` in the image, whose volumes decide.
    pub former: Option<PathBuf>,
    /// Where they have kept it if the installation was started in the other way: by `serve`, or by the script.
    pub alternatives: Vec<PathBuf>,
    /// The start fails instead of waiting.
    pub fails_if_locked: bool,
}

/// How a server has got its `activemq.xml`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum XmlLaunch {
    /// From `troika activemq`.
    Script,
    /// From `--config`.
    Config,
    /// From the key `activemq.file`, as in a trial beside ActiveMQ.
    Key,
}

impl XmlLaunch {
    /// `config_key` is the key that the file of `--config` stands for. Only the script sets ours as a flag.
    pub fn of(flags: &[ConfigOverride], config_key: Option<&str>) -> XmlLaunch {
        const KEY: &str = "activemq.file";
        match (flags.iter().any(|flag| flag.key == KEY), config_key) {
            (true, _) => XmlLaunch::Script,
            (false, Some(KEY)) => XmlLaunch::Config,
            (false, _) => XmlLaunch::Key,
        }
    }
}

impl SharedStore {
    /// The ending of the former directory while it is moved to another file system.
    pub const MOVING: &str = ".moving";
    /// The same for a link to the data in a store that the file named before. A number follows.
    pub const UNUSED: &str = ".unused-";

    /// ActiveMQ's lock.
    pub fn lock_file(&self) -> PathBuf {
        self.folder.join("lock")
    }

    /// The line of ActiveMQ's slave, which scripts look for.
    pub fn slave_line(&self) -> String {
        format!(
            "Database {} is locked by another server. This broker is now in slave mode waiting a lock to be acquired",
            self.lock_file().display()
        )
    }

    /// Whether a server has ever used this data directory.
    pub fn has_data(dir: &Path) -> bool {
        ["node", "node.upgrading"]
            .iter()
            .any(|it| dir.join(it).exists())
    }

    /// Whether two paths lead to one folder that exists.
    pub fn is_same_folder(one: &Path, other: &Path) -> bool {
        let identity = |path: &Path| path.metadata().ok().map(|it| (it.dev(), it.ino()));
        identity(one).is_some_and(|one| Some(one) == identity(other))
    }

    /// Whether a link leads into a store, or nowhere. Any other is the operator's.
    pub fn is_own_link(path: &Path) -> bool {
        let is_in_store =
            |dir: PathBuf| dir.ends_with(OWN_FOLDER) && dir.with_file_name("lock").exists();
        path.is_symlink() && path.canonicalize().map_or(true, is_in_store)
    }

    /// The former directory, and then its alternatives.
    pub fn earlier_dirs(&self) -> impl Iterator<Item = &Path> {
        let dirs = self.former.iter().chain(&self.alternatives);
        dirs.map(PathBuf::as_path)
    }

    /// The first of these that has data which is not in `data_dir`.
    pub fn unmoved(&self, data_dir: &Path) -> Option<&Path> {
        self.all_unmoved(data_dir).first().copied()
    }

    fn all_unmoved(&self, data_dir: &Path) -> Vec<&Path> {
        let dirs = self.earlier_dirs().filter(|former| {
            SharedStore::has_data(former)
                && !SharedStore::is_own_link(former)
                && !SharedStore::is_same_folder(former, data_dir)
        });
        dirs.collect()
    }

    /// What stands beside the former directory, with its name and this ending.
    pub fn beside_former(&self, ending: &str) -> Vec<PathBuf> {
        let Some((former, folder)) = self.former.as_ref().and_then(|it| Some((it, it.parent()?)))
        else {
            return Vec::new();
        };
        let start = format!("{}{ending}", former.display());
        let paths = folder.read_dir().into_iter().flatten().flatten();
        let mut paths = Vec::from_iter(paths.map(|entry| entry.path()));
        paths.retain(|path| path.to_string_lossy().starts_with(&start));
        paths.sort();
        paths
    }

    /// One line for each directory of this installation with data that the broker does not use.
    pub fn unused_data(&self, data_dir: &Path) -> Vec<String> {
        let mut links = self.beside_former(SharedStore::UNUSED);
        links.retain(|link| !is_in_use(link));
        let mut dirs = Vec::from_iter(self.all_unmoved(data_dir).into_iter().map(PathBuf::from));
        dirs.extend(
            self.beside_former(SharedStore::MOVING)
                .into_iter()
                .chain(links),
        );
        dirs.retain(|dir| {
            SharedStore::has_data(dir) && !SharedStore::is_same_folder(dir, data_dir)
        });
        let used = data_dir.display();
        let notice = |dir: &PathBuf| match SharedStore::has_data(data_dir) {
            true => format!(
                "{0} has data of Troika, too, which is not used: the broker uses {used}. For its messages, start \
                 this broker with TROIKA__DATA_DIR={0}, let consumers or `troika migrate` take them, and remove it",
                dir.display()
            ),
            false => format!(
                "{} has data of Troika, which is not used: the broker's store, {used}, does not have it yet",
                dir.display()
            ),
        };
        dirs.iter().map(notice).collect()
    }

    /// What the operator must know before the start.
    fn warnings(&self, data_dir: &Path) -> Vec<String> {
        let used = data_dir.display();
        let mut lines = Vec::new();
        if let Some(other) = OtherBroker::Activemq.data_in(&self.folder) {
            lines.push(format!(
                "{other}. Troika's data is in {used}: keep that if you remove the rest"
            ));
        }
        if let Ok(target) = data_dir.read_link() {
            let target = target.display();
            lines.push(format!(
                "{used} is a link to {target}: master and slave must both have the same storage there"
            ));
        }
        let former = self.former.as_ref().filter(|it| !it.exists());
        if let Some(target) = former.and_then(|it| it.read_link().ok()) {
            lines.push(format!(
                "the data of the last start, {}, is missing; if its storage is not mounted, stop this broker",
                target.display()
            ));
        }
        lines
    }
}

/// Whether a server runs on this data directory.
pub fn is_in_use(data_dir: &Path) -> bool {
    let lock = File::open(data_dir.join("lock"));
    lock.is_ok_and(|lock| matches!(lock.try_lock_shared(), Err(TryLockError::WouldBlock)))
}

fn can_create(dir: &Path) -> bool {
    let existing = dir.ancestors().find(|path| path.exists());
    existing.is_some_and(|path| access(path, Access::WRITE_OK).is_ok())
}

fn absolute(path: &Path) -> PathBuf {
    std::path::absolute(path).unwrap_or_else(|_| path.into())
}

/// A relative folder stays that of the last start, unless the working directory has one with data.
fn resolve(written: &Path, former: &Path) -> PathBuf {
    let folder = absolute(written);
    if written.is_absolute() || SharedStore::has_data(&folder.join(OWN_FOLDER)) {
        return folder;
    }
    let names = written.components().rev();
    let names = names.take_while(|part| matches!(part, Component::Normal(_)));
    let ending = PathBuf::from_iter(Vec::from_iter(names).into_iter().rev());
    let last = former
        .canonicalize()
        .ok()
        .filter(|dir| SharedStore::is_own_link(former) && dir.ends_with(ending.join(OWN_FOLDER)));
    last.and_then(|dir| Some(dir.parent()?.to_owned()))
        .unwrap_or(folder)
}

/// The other data directories in the installation of this file. That of a cluster's member is not the store's.
fn alternatives(file: &Path, former: &Path, launch: XmlLaunch) -> Vec<PathBuf> {
    let file = absolute(file);
    let mut dirs = Vec::new();
    if launch == XmlLaunch::Config {
        dirs.push(activemq::usual_data_dir(&file, XmlSurroundings::REAL));
    }
    if let Some(folder) = file.parent().filter(|_| launch != XmlLaunch::Key) {
        let home = folder.parent().filter(|_| folder.ends_with("conf"));
        let folders = home.into_iter().chain([folder]);
        dirs.extend(folders.map(|it| it.join(DataDir::default().0)));
    }
    dirs.retain(|dir| {
        dir != former && !SharedStore::is_same_folder(dir, former) && !dir.join("member").exists()
    });
    dirs
}

/// The outcome of a store that the server does not use.
fn unshared(why: &str) -> KeyOutcome {
    Changed(format!(
        "{why}, so another broker with this store is no slave of this one, and has other messages"
    ))
}

/// The store, or why the server does not use it.
fn choose(named: &XmlStore, former: &Path, launch: XmlLaunch) -> Result<PathBuf, KeyOutcome> {
    let folder = resolve(&named.folder, former);
    if folder.join(OWN_FOLDER).symlink_metadata().is_ok() {
        return Ok(folder);
    }
    let why = match launch {
        XmlLaunch::Config | XmlLaunch::Key if named.is_guessed => {
            "the file is in no folder of ActiveMQ"
        }
        XmlLaunch::Key if OtherBroker::Activemq.data_in(&folder).is_some() => {
            "the store is left to ActiveMQ, whose data it has"
        }
        _ if SharedStore::has_data(former) && !former.is_symlink() && !can_create(&folder) => {
            "this user may not write there"
        }
        XmlLaunch::Script | XmlLaunch::Config | XmlLaunch::Key => return Ok(folder),
    };
    Err(unshared(&format!(
        "{why}, and the data is in {}",
        former.display()
    )))
}

impl ForeignSettings {
    /// Sets `data_dir` for an `activemq.xml` outside the image, unless another source has. Returns warnings.
    pub(crate) fn place_in_store(&mut self, table: &mut Table, launch: XmlLaunch) -> Vec<String> {
        let Some(file) = self.activemq_file.clone() else {
            return Vec::new();
        };
        let former = match launch {
            XmlLaunch::Script => activemq::usual_data_dir(&file, XmlSurroundings::REAL),
            XmlLaunch::Config | XmlLaunch::Key => absolute(&DataDir::default().0),
        };
        let chosen = self.named_store.as_ref().map(|named| {
            let is_standby = table.get("standby") == Some(&Value::Boolean(true));
            match (
                table.contains_key("cluster"),
                table.contains_key("data_dir"),
            ) {
                (true, _) => Err(WithoutEffect(
                    "each node of a cluster has its own data".into(),
                )),
                (false, true) if is_standby => {
                    Err(WithoutEffect("data_dir and standby replace it".into()))
                }
                (false, true) => Err(unshared("Troika's own setting data_dir overrides it")),
                (false, false) => choose(named, &former, launch).map(|folder| (named, folder)),
            }
        });
        let mut warnings = Vec::new();
        let data_dir = match chosen {
            Some(Ok((named, folder))) => {
                if named.folder.is_relative() {
                    let how = format!("the path is relative, and means {}", folder.display());
                    activemq::change_store(&mut self.keys, &Changed(how));
                }
                let data_dir = folder.join(OWN_FOLDER);
                let store = SharedStore {
                    folder,
                    alternatives: alternatives(&file, &former, launch),
                    former: Some(former),
                    fails_if_locked: named.fails_if_locked,
                };
                warnings = store.warnings(&data_dir);
                let other = OtherBroker::Activemq.data_in(&store.folder);
                self.other_data.extend(other);
                self.activemq_store = Some(store);
                Some(data_dir)
            }
            unused => {
                if let Some(Err(outcome)) = unused {
                    activemq::change_store(&mut self.keys, &outcome);
                }
                (launch == XmlLaunch::Script).then_some(former)
            }
        };
        if let Some(dir) = data_dir.filter(|_| !table.contains_key("data_dir")) {
            table.insert("data_dir".into(), Value::from(&*dir.to_string_lossy()));
            self.places.push(("data_dir", file.display().to_string()));
        }
        warnings
    }

    /// In the image, the volumes have decided `data_dir`. Containers that share one of ActiveMQ are master and slave,
    /// also without a file.
    pub(crate) fn share_volume(&mut self, table: &Table, image: &ImageData) {
        let data_dir = table.get("data_dir").and_then(Value::as_str).map(Path::new);
        let Some(volume) = data_dir.and_then(Path::parent) else {
            return;
        };
        if table.contains_key("cluster") {
            return;
        }
        let name = volume.to_string_lossy();
        let folder = match &self.named_store {
            Some(named) => absolute(&named.folder),
            None if volume.ends_with("kahadb") => volume.into(),
            None if name.contains("activemq") => volume.join("kahadb"),
            None => return,
        };
        if image.is_plain || !folder.starts_with(volume) {
            let why = format!("the data is not there, but below {name}");
            activemq::change_store(&mut self.keys, &unshared(&why));
        }
        self.activemq_store = Some(SharedStore {
            folder,
            former: None,
            alternatives: Vec::new(),
            fails_if_locked: self
                .named_store
                .as_ref()
                .is_some_and(|it| it.fails_if_locked),
        });
    }
}

#[cfg(test)]
mod tests;
