//! Finds the brokers of earlier releases that name a store, but neither lock nor use it.
//!
//! Caveat: it finds only this user's processes of `troika activemq` on this machine.

use std::fmt;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use config::SharedStore;
use config::foreign::activemq::{self, XmlSurroundings};

pub(super) struct EarlierBroker {
    process: u32,
    pub data_dir: PathBuf,
}

impl fmt::Display for EarlierBroker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "process {}, an earlier release, names the same store, but serves other messages from {}; restart it \
             with this release",
            self.process,
            self.data_dir.display()
        )
    }
}

/// Those that do not use `data_dir`.
pub(super) fn running(store: &SharedStore, data_dir: &Path) -> Vec<EarlierBroker> {
    if store.former.is_none() {
        return Vec::new();
    }
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    let processes = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    let others = processes.filter(|process| *process != std::process::id());
    let mut found = Vec::from_iter(others.filter_map(|process| inspect(process, store)));
    found.retain(|broker| !SharedStore::is_same_folder(&broker.data_dir, data_dir));
    found
}

fn inspect(process: u32, store: &SharedStore) -> Option<EarlierBroker> {
    let folder = PathBuf::from(format!("/proc/{process}"));
    let words = |name| {
        let bytes = fs::read(folder.join(name)).unwrap_or_default();
        let text = String::from_utf8_lossy(&bytes).into_owned();
        Vec::from_iter(text.split_terminator('\0').map(String::from))
    };
    let is_own = folder.metadata().ok()?.uid() == rustix::process::geteuid().as_raw();
    let command = is_own.then(|| words("cmdline"))?;
    let named = match &command[..] {
        [_, script, task, rest @ ..] if script == "activemq" && task == "console" => rest.first(),
        _ => return None,
    };
    let environment = words("environ");
    let variable = |name: &str| {
        let mut values = environment
            .iter()
            .filter_map(|it| it.strip_prefix(name)?.strip_prefix('='));
        values.next().map(String::from)
    };
    let named = named.map(|it| {
        it.trim_start_matches("xbean:")
            .trim_start_matches("file:")
            .to_owned()
    });
    let named = named.or_else(|| variable("ACTIVEMQ_CONF").or_else(|| variable("ACTIVEMQ_BASE")));
    let here = folder.join("cwd").read_link().ok()?;
    let places = match named {
        Some(named) => [here.join(&named), here.join("conf").join(named)],
        None => [here.clone(), here.parent().unwrap_or(&here).into()],
    };
    let file = places
        .iter()
        .filter(|it| it.exists())
        .find_map(|it| activemq::find(it))?;
    let surroundings = XmlSurroundings {
        variable: &variable,
        ..XmlSurroundings::REAL
    };
    // A server with a `data_dir` or a cluster of its own is meant to be apart.
    let data_dir = activemq::usual_data_dir(&file, surroundings);
    let lock = data_dir.join("lock").canonicalize().ok()?;
    let mut files = folder.join("fd").read_dir().ok()?.flatten();
    let is_usual = variable("TROIKA__DATA_DIR").is_none()
        && !fs::read_to_string(file.with_file_name("troika.toml"))
            .is_ok_and(|own| own.contains("data_dir"))
        && !data_dir.join(store::member::FILE).exists()
        && files.any(|file| file.path().read_link().is_ok_and(|path| path == lock));
    let named = here.join(activemq::store_of(&file, surroundings)?);
    let is_same = named == store.folder || SharedStore::is_same_folder(&named, &store.folder);
    (is_usual && is_same).then_some(EarlierBroker { process, data_dir })
}
