//! `[plain_acl]`: the accounts of RocketMQ's ACL 1.0, from `plain_acl.yml` and the files in `conf/acl`.
//!
//! - `yaml`: a file as a tree with line numbers. `entries`: the accounts and the white list in such a tree.
//! - `place`: where RocketMQ's installations and images have these files.
//!
//! Invariants:
//! - All files are taken, or none. An error names its file and line.
//! - No error and no warning quotes a SecretKey.
//!
//! Caveat: the words of permissions stay as they are written. The server makes rules of them.

mod entries;
mod place;
#[cfg(test)]
mod tests;
mod yaml;

use std::collections::HashMap;
use std::io::{self, ErrorKind};
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use serde_json::{Value, json};
use settings::rocketmq::WhiteAddress;
use settings::{list, section};

use crate::foreign::regular_file::read_regular;
use crate::{ConfigError, SecretKey};

pub use place::conf_folder_with;
pub(crate) use place::usual_files;

/// The files and folders that are looked at, each second. This also ends a cycle of links.
const PATHS_MAX: usize = 1024;
/// Has the keys of `mqadmin`, and lies in `conf/acl` in some releases.
pub const TOOLS_FILE: &str = "tools.yml";

section! {
    pub struct PlainAclConfig {
        /// These files, and the `.yml` and `.yaml` files in these folders, have
        /// [RocketMQ's accounts and white lists](../operate/acl.md#plain_aclyml). A change applies within seconds.
        #[serde(with = "list")]
        files: Vec<String>;
        /// The files only create the users that are missing, as for ACL 2.0. Their white lists do not apply.
        import_only: bool;
    }
    computed {
        /// What the files said when they were last read.
        content: Arc<PlainAcl>;
    }
}

/// The content of all files.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct PlainAcl {
    pub white_list: Vec<WhiteAddress>,
    /// No two have the same name.
    pub accounts: Vec<FileAccount>,
    /// What the operator should change, although RocketMQ accepts it.
    pub warnings: Vec<String>,
    pub versions: FileVersions,
    /// The file and line of each account, by its name.
    places: HashMap<String, String>,
}

/// One entry of `accounts`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FileAccount {
    /// The file and the line at which it begins.
    pub place: String,
    pub name: String,
    pub secret_key: SecretKey,
    pub white_address: WhiteAddress,
    pub is_admin: bool,
    pub default_topic: Option<String>,
    pub default_group: Option<String>,
    /// Each is `NAME=PERMISSION`.
    pub topics: Vec<String>,
    pub groups: Vec<String>,
}

/// The files that exist, each with its size and the time of its last change.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct FileVersions(Vec<(PathBuf, u64, Option<SystemTime>)>);

impl PlainAclConfig {
    /// The same settings with what the files say now.
    pub fn read(&self) -> Result<PlainAclConfig, ConfigError> {
        let versions = self.versions()?;
        let mut content = PlainAcl::default();
        for (path, ..) in &versions.0 {
            let bytes = read_regular(path).map_err(|source| unreadable(path, source))?;
            content.add(path, &bytes)?;
        }
        if versions.0.is_empty() && !self.files.is_empty() {
            let files = self.files.join(" or ");
            let warning = format!("there are no RocketMQ accounts: no file is at {files}");
            content.warnings.push(warning);
        }
        content.versions = versions;
        Ok(PlainAclConfig {
            content: Arc::new(content),
            ..self.clone()
        })
    }

    /// Finds the files, in the order in which they count. Reads none.
    pub fn versions(&self) -> Result<FileVersions, ConfigError> {
        let (mut versions, mut visited) = (FileVersions::default(), 0);
        let mut open = Vec::from_iter(self.files.iter().rev().map(PathBuf::from));
        while let Some(path) = open.pop() {
            visited += 1;
            if visited > PATHS_MAX {
                let text = format!("there are more than {PATHS_MAX} files and folders of accounts");
                return Err(unreadable(&path, io::Error::other(text)));
            }
            match path.metadata() {
                Ok(found) if found.is_dir() => {
                    let inside = children(&path).map_err(|error| unreadable(&path, error))?;
                    open.extend(inside.into_iter().rev());
                }
                Ok(_) if versions.0.iter().any(|(known, ..)| *known == path) => {}
                Ok(found) => versions.0.push((path, found.len(), found.modified().ok())),
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                Err(error) => return Err(unreadable(&path, error)),
            }
        }
        Ok(versions)
    }

    /// Whether the users and the white list follow each change of the files.
    pub fn is_followed(&self) -> bool {
        !self.files.is_empty() && !self.import_only
    }

    /// The global white list of the files, if it applies.
    pub fn white_list(&self) -> &[WhiteAddress] {
        if self.is_followed() {
            &self.content.white_list
        } else {
            &[]
        }
    }

    /// The SecretKeys of the administrators in the order of the files, if the users follow these.
    pub fn admin_secrets(&self) -> impl Iterator<Item = &SecretKey> {
        let accounts = self.content.accounts.iter();
        let admins = accounts.filter(|it| it.is_admin && self.is_followed());
        admins.map(|it| &it.secret_key)
    }

    pub fn is_white(&self, address: IpAddr) -> bool {
        self.white_list().iter().any(|it| it.contains(address))
    }

    /// What the members of a cluster compare. Paths, comments and the order of accounts do not count. `None` if the
    /// files say nothing.
    pub(crate) fn shared_values(&self) -> Option<Value> {
        let mut accounts = Vec::from_iter(&self.content.accounts);
        accounts.sort_by_key(|account| &account.name);
        let accounts = Vec::from_iter(accounts.into_iter().map(|it| {
            let (white, defaults) = (
                it.white_address.to_string(),
                [&it.default_topic, &it.default_group],
            );
            json!([
                it.name,
                it.secret_key,
                white,
                it.is_admin,
                defaults,
                it.topics,
                it.groups
            ])
        }));
        let white_list = Vec::from_iter(self.white_list().iter().map(ToString::to_string));
        (!accounts.is_empty() || !white_list.is_empty())
            .then(|| json!({ "plain_acl": [self.import_only, white_list, accounts] }))
    }
}

impl PlainAcl {
    /// Adds what one more file says. After an error, the content is incomplete.
    pub fn add(&mut self, path: &Path, bytes: &[u8]) -> Result<(), ConfigError> {
        let added = yaml::parse(bytes).and_then(|root| entries::add(self, path, &root));
        added.map_err(|mistake| mistake.in_file(path))
    }
}

impl FileVersions {
    /// Whether no file was found.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// A file that has no bytes now, and had some in `earlier`.
    pub fn emptied(&self, earlier: &FileVersions) -> Option<&Path> {
        let had_bytes = |path: &PathBuf| earlier.0.iter().any(|it| it.0 == *path && it.1 > 0);
        let found = self.0.iter().find(|it| it.1 == 0 && had_bytes(&it.0));
        found.map(|(path, ..)| path.as_path())
    }
}

/// The AccessKey and the SecretKey in a `tools.yml`. `None` if the file is missing, or lacks one of them.
pub fn tool_keys(path: &Path) -> Result<Option<(String, SecretKey)>, ConfigError> {
    match read_regular(path) {
        Ok(bytes) => yaml::parse(&bytes)
            .and_then(|root| entries::tool_keys(&root))
            .map_err(|mistake| mistake.in_file(path)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(unreadable(path, error)),
    }
}

fn unreadable(path: &Path, source: io::Error) -> ConfigError {
    let path = path.into();
    ConfigError::Unreadable { path, source }
}

/// The folders and the files of accounts in a folder, by name. Kubernetes keeps copies under names that begin with
/// two dots.
fn children(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let mut paths = Vec::new();
    for entry in folder.read_dir()? {
        let entry = entry?;
        let (name, path) = (entry.file_name(), entry.path());
        let name = name.to_string_lossy();
        let is_yaml = name.ends_with(".yml") || name.ends_with(".yaml");
        if !name.starts_with("..") && name != TOOLS_FILE && (is_yaml || path.is_dir()) {
            paths.push(path);
        }
    }
    paths.sort();
    Ok(paths)
}
