//! `[definitions]`: objects that exist from the start, in a file of RabbitMQ.

use std::collections::HashSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

use serde::Deserialize;
use settings::section;

use crate::{ServerConfig, text_file};

section! {
    pub struct DefinitionsConfig {
        /// At each start, the server imports this export of Troika or RabbitMQ, or a directory of exports.
        file: Option<PathBuf>;
        /// The server imports the file only if it has changed, so that later changes to the objects are kept.
        skip_if_unchanged: bool;
    }
}

/// The part of a file that names its users.
#[derive(Deserialize)]
struct UserNames {
    #[serde(default)]
    users: Vec<UserName>,
}

#[derive(Deserialize)]
struct UserName {
    #[serde(default)]
    name: String,
}

impl DefinitionsConfig {
    /// The files of a folder of exports, in the order of their names.
    pub fn files_in(folder: &Path) -> io::Result<Vec<PathBuf>> {
        let entries = fs::read_dir(folder)?.flatten();
        // Kubernetes keeps hidden files beside those of a mounted map.
        let entries = entries.filter(|it| !it.file_name().as_encoded_bytes().starts_with(b"."));
        let mut files = Vec::from_iter(entries.map(|it| it.path()).filter(|it| it.is_file()));
        files.sort();
        Ok(files)
    }
}

impl ServerConfig {
    /// Reads the names of the users in the definitions, if a setting of RabbitMQ loads these. A file that cannot be
    /// read has none: its import reports that.
    pub fn users_of_rabbitmq_definitions(&self) -> HashSet<String> {
        let Some(path) = &self.definitions.file else {
            return HashSet::new();
        };
        // A `definitions.json` that no key names is its own place. RabbitMQ keeps its default user beside it.
        let mut places = self.foreign.places.iter();
        if !places.any(|(key, place)| *key == "definitions.file" && Path::new(place) != path) {
            return HashSet::new();
        }
        let files = DefinitionsConfig::files_in(path).unwrap_or_else(|_| vec![path.clone()]);
        let read = |file: PathBuf| {
            let text = text_file::read(&file).ok()?;
            let direct = serde_json::from_str::<UserNames>(&text).ok();
            // Unlike a struct, a map takes the last value of a repeated key, as the import does.
            direct.or_else(|| serde_json::from_value(serde_json::from_str(&text).ok()?).ok())
        };
        let users = files.into_iter().filter_map(read).flat_map(|it| it.users);
        users.map(|user| user.name).collect()
    }
}
