//! Chooses the data directory of a container.
//!
//! A directory that has data comes first, then one on a volume. In a folder that is meant for another broker, the data
//! is in a subdirectory, so that this broker can be started again.
//!
//! Invariants:
//! - Data that the server does not use, and data that ends with the container, is reported.
//! - A server whose settings name a directory never takes the data of another from a usual place.

use std::path::{Path, PathBuf};

use super::ImageData;
use super::mounts::{MountKind, MountTable};
use crate::SharedStore;
use crate::other_data::OtherData;

/// The folders of the other images that a volume may contain without being mounted there.
const INNER_FOLDERS: [&str; 3] = [
    "/opt/apache-activemq/data",
    "/opt/activemq/data",
    "/var/lib/rabbitmq/mnesia",
];
/// The same for `store` in this one.
const ROCKETMQ_HOME: &str = "home/rocketmq";
/// The folder of messages in RocketMQ's store.
pub(super) const COMMIT_LOG: &str = "commitlog";
/// A volume with such a path is for a broker's data.
const ENDINGS: [&str; 7] = [
    "bitnami",
    "bitnami/rabbitmq",
    "data/activemq",
    "mnesia",
    "kahadb",
    "store",
    COMMIT_LOG,
];
/// So is one named `data` whose path has one of these.
const BROKER_NAMES: [&str; 4] = ["rabbitmq", "activemq", "artemis", "rocketmq"];
/// In the image's own volume.
const LINK: &str = "in-use";
const BROKER_COMMAND: &str = "mqbroker";
/// These keep no messages, and may share a volume or a container with a broker.
const SIDE_COMMANDS: [&str; 2] = ["mqnamesrv", "mqproxy"];

pub(super) struct DataPlaces<'a> {
    /// The image's own volume.
    pub own: &'a Path,
    /// `data_dir`, from any source.
    pub named: Option<PathBuf>,
    /// A variable or an option has set it.
    pub is_chosen: bool,
    /// The most specific folder that a setting of another broker names for its data.
    pub explicit: Option<PathBuf>,
    /// All that such settings name or imply.
    pub folders: Vec<PathBuf>,
    /// `rabbitmq.volume`.
    pub rabbitmq: Option<PathBuf>,
    /// RocketMQ's default.
    pub home_store: Option<PathBuf>,
    /// RocketMQ's script, if one is run.
    pub command: Option<&'static str>,
    pub mounts: MountTable,
}

fn has_data(dir: &Path) -> bool {
    dir.join("node").exists()
}

/// Whether this is the folder of a node of RabbitMQ.
fn is_of_node(folder: &Path) -> bool {
    let name = folder.file_name().unwrap_or_default();
    folder.parent().is_some_and(|it| it.ends_with("mnesia"))
        && name.as_encoded_bytes().contains(&b'@')
}

impl DataPlaces<'_> {
    pub fn choose(&self) -> (PathBuf, ImageData) {
        let folders = self.folders();
        let dirs = self.dirs(&folders);
        // Earlier releases have used the image's volume first.
        let first = [Some(self.own_dir()), self.stated_dir(), self.released_dir()];
        let with_data = first.into_iter().flatten().chain(dirs.iter().cloned());
        let mut with_data = Vec::from_iter(with_data.filter(|dir| has_data(dir)));
        let data_dir = match self.named.as_ref().filter(|_| self.is_chosen) {
            Some(named) if named != self.own => named.clone(),
            Some(own) => with_data.first().unwrap_or(own).clone(),
            None => (with_data.first().cloned()).unwrap_or_else(|| self.new_dir(&dirs)),
        };
        let usual = folders.iter().map(|folder| self.dir_in(folder));
        with_data.extend(usual.filter(|dir| has_data(dir)));
        // One volume can be mounted at several paths.
        let mut known = vec![data_dir.clone()];
        with_data.retain(|dir| {
            let is_new = !known
                .iter()
                .any(|other| SharedStore::is_same_folder(other, dir));
            known.push(dir.clone());
            is_new
        });
        let shown = data_dir.display();
        let ours = with_data.iter().map(|dir| {
            format!(
                "{} has data of Troika, too, which is not used: the server uses {shown}; TROIKA__DATA_DIR chooses",
                dir.display()
            )
        });
        let mut unused = Vec::from_iter(ours);
        let (mut loss, mut other_data) = (None, Vec::new());
        if self.side().is_none() {
            let named = self.named.as_deref().and_then(Path::parent);
            let folders = named.into_iter().chain(folders.iter().map(|it| &**it));
            other_data = OtherData::in_volumes(folders);
            unused.extend(other_data.iter().map(ToString::to_string));
            loss = self.loss(&data_dir, &dirs);
        }
        let data = ImageData {
            link: self.link(self.side()),
            is_plain: data_dir == self.own && self.command.is_none(),
            in_use: self.in_use().filter(|_| !self.is_chosen),
            is_for_rabbitmq: false,
            loss,
            unused,
            other_data,
        };
        (data_dir, data)
    }

    fn side(&self) -> Option<&'static str> {
        self.command.filter(|command| *command != BROKER_COMMAND)
    }

    fn link(&self, side: Option<&str>) -> PathBuf {
        let name = side.map_or(LINK.into(), |side| format!("{LINK}-{side}"));
        self.own.join(name)
    }

    fn in_use(&self) -> Option<PathBuf> {
        let mut sides = [None].into_iter().chain(SIDE_COMMANDS.map(Some));
        sides.find_map(|side| self.link(side).read_link().ok())
    }

    fn dir_in(&self, folder: &Path) -> PathBuf {
        match self.side() {
            Some(side) => folder.join(format!("troika-{side}")),
            None => folder.join("troika"),
        }
    }

    /// The directory that the settings ask for.
    fn stated_dir(&self) -> Option<PathBuf> {
        let named = self.named.clone().filter(|named| named != self.own);
        named.or_else(|| Some(self.dir_in(self.explicit.as_ref()?)))
    }

    /// Where earlier releases have kept the data in a volume for RabbitMQ, whatever the settings name.
    fn released_dir(&self) -> Option<PathBuf> {
        let volume = self.rabbitmq.as_deref()?;
        let databases = volume.join("mnesia");
        let point = self.mounts.folders().into_iter().find(|point| {
            *point == volume
                || *point == databases
                || point.starts_with(&databases) && is_of_node(point)
        });
        Some(self.dir_in(point?))
    }

    /// The directory in a folder that other servers may share. It is named after the one that the settings ask for,
    /// and replaces it if that is on no volume.
    fn substitute_in(&self, folder: &Path) -> PathBuf {
        let Some(stated) = self.stated_dir().filter(|_| self.side().is_none()) else {
            return self.dir_in(folder);
        };
        let stated = stated.to_string_lossy();
        let stated = stated.strip_suffix("/troika").unwrap_or(&stated);
        folder.join(format!("troika{}", stated.replace('/', "-")))
    }

    /// A name server of an earlier release has used the volume itself. A broker marks it with its link.
    fn own_dir(&self) -> PathBuf {
        let is_free = || has_data(self.own) && !self.link(None).is_symlink();
        match self.side() {
            Some(_) if !is_free() => self.dir_in(self.own),
            Some(_) | None => self.own.into(),
        }
    }

    /// The folders for another broker's data, the most specific first.
    fn folders(&self) -> Vec<PathBuf> {
        let is_for_broker = |point: &&Path| {
            let text = point.to_string_lossy();
            is_of_node(point)
                || ENDINGS.iter().any(|ending| point.ends_with(ending))
                || point.ends_with("data") && BROKER_NAMES.iter().any(|it| text.contains(it))
        };
        let mounted = self.mounts.folders();
        let mut folders = self.folders.clone();
        folders.extend(self.home_store.clone());
        folders.extend(
            mounted
                .iter()
                .copied()
                .filter(is_for_broker)
                .map(Into::into),
        );
        let homes = mounted
            .iter()
            .filter(|point| point.ends_with(ROCKETMQ_HOME));
        folders.extend(homes.map(|home| home.join("store")));
        // Master and slave may share only this one, and each have a volume for the rest.
        folders.sort_by_key(|it| !(it.ends_with("kahadb") && mounted.contains(&&**it)));
        folders.extend(INNER_FOLDERS.map(PathBuf::from));
        folders.extend(self.vague_folders().into_iter().map(PathBuf::from));
        folders
    }

    /// These may also be meant for other files, so the image's own volume comes before them.
    fn vague_folders(&self) -> Vec<&Path> {
        let mut mounted = self.mounts.folders();
        mounted.retain(|point| {
            let text = point.to_string_lossy();
            point.ends_with("data") && !BROKER_NAMES.iter().any(|it| text.contains(it))
        });
        mounted
    }

    /// All directories that could be used, except the image's own.
    fn dirs(&self, folders: &[PathBuf]) -> Vec<PathBuf> {
        let inside = folders.iter().map(|folder| self.substitute_in(folder));
        let stated = self.named.iter().cloned().chain(self.stated_dir());
        stated.chain(inside).collect()
    }

    fn new_dir(&self, dirs: &[PathBuf]) -> PathBuf {
        let own = self.own_dir();
        let specific = dirs.len() - self.vague_folders().len();
        let (specific, vague) = dirs.split_at(specific);
        let mut ranked = specific.iter().chain([&own]).chain(vague);
        if let Some(lasting) = ranked.find(|dir| self.mounts.kind_of(dir) == MountKind::Lasting) {
            return self.inner_dir(lasting).unwrap_or_else(|| lasting.clone());
        }
        let mounted = self.mounts.folders();
        let is_mounted = |dir: &&PathBuf| {
            dir.parent()
                .is_some_and(|folder| folder != "/" && mounted.contains(&folder))
                && self.mounts.kind_of(dir) != MountKind::ReadOnly
        };
        let store = self.home_store.as_deref().filter(|store| store.is_dir());
        let configured = self
            .named
            .clone()
            .or(store.map(|it| self.substitute_in(it)));
        // An anonymous volume outlasts at least an update of the container.
        let configured = configured.filter(|_| !mounted.contains(&self.own));
        let found = specific.iter().find(is_mounted).cloned();
        found.or(configured).unwrap_or_else(|| self.own_dir())
    }

    /// The directory on the innermost volume for RabbitMQ's data, if `dir` is beside that volume. RabbitMQ's cluster
    /// operator mounts its claim inside an `emptyDir`, and the mount table does not always tell the two apart.
    fn inner_dir(&self, dir: &Path) -> Option<PathBuf> {
        let outer = dir
            .parent()
            .filter(|outer| self.substitute_in(outer) == dir)?;
        if self.is_chosen || dir == self.own {
            return None;
        }
        let inner = self.mounts.folders().into_iter().filter(|point| {
            *point != outer
                && point.starts_with(outer)
                && (point.ends_with("mnesia") || is_of_node(point))
                && self.mounts.kind_of(point) == MountKind::Lasting
        });
        Some(self.substitute_in(inner.max_by_key(|point| point.components().count())?))
    }

    fn loss(&self, data_dir: &Path, dirs: &[PathBuf]) -> Option<String> {
        let place = match self.mounts.kind_of(data_dir) {
            MountKind::ReadOnly => return None,
            MountKind::Lasting => {
                return Some(format!(
                    "the data directory {} is outside the volume for RabbitMQ's data, and may end with the pod or \
                     container; stop the server, and move its files to {}",
                    data_dir.display(),
                    self.inner_dir(data_dir)?.display()
                ));
            }
            MountKind::Anonymous => "on no volume but an anonymous one",
            MountKind::Temporary => "on no volume",
        };
        let is_lasting = |dir: &&PathBuf| self.mounts.kind_of(dir) == MountKind::Lasting;
        let remedy = match dirs.iter().find(is_lasting).filter(|_| !self.is_chosen) {
            Some(dir) => format!("stop the server, and move its files to {}", dir.display()),
            None => format!("mount a volume at {}", data_dir.display()),
        };
        Some(format!(
            "the data directory {} is {place}: removing the container, as `docker compose down` does, loses all \
             messages; {remedy}",
            data_dir.display()
        ))
    }
}
