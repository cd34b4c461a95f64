//! Recognises and reads RocketMQ's files.

use std::fs;
use std::path::{Path, PathBuf};

use notations::properties::{self, PropertyLine};
use notations::text::Charset;

use super::{RocketmqPart, ignored};
use crate::foreign::regular_file::read_regular;
use crate::{ConfigError, keys};

/// RocketMQ has about 550.
const KEYS_MAX: usize = 1024;
const BROKER_KEYS: [&str; 6] = [
    "brokerName",
    "brokerClusterName",
    "brokerRole",
    "brokerId",
    "brokerIP1",
    "storePathRootDir",
];
const NAME_SERVER_KEYS: [&str; 4] = [
    "orderMessageEnable",
    "kvConfigPath",
    "configStorePath",
    "enableControllerInNamesrv",
];

#[derive(Clone)]
pub(super) struct BrokerConfFile {
    pub path: PathBuf,
    /// Without blanks around keys and values.
    pub lines: Vec<PropertyLine>,
}

impl BrokerConfFile {
    pub fn read(path: &Path) -> Result<BrokerConfFile, ConfigError> {
        let bytes = read_regular(path).map_err(|source| ConfigError::Unreadable {
            path: path.into(),
            source,
        })?;
        BrokerConfFile::parse(path, &bytes)
    }

    pub fn parse(path: &Path, bytes: &[u8]) -> Result<BrokerConfFile, ConfigError> {
        let wrong = |message: String| ConfigError::Syntax {
            path: path.into(),
            message,
        };
        let text = decode(bytes).map_err(|error| wrong(error.to_string()))?;
        let mut lines = properties::lines(&text).map_err(wrong)?;
        if lines.len() > KEYS_MAX {
            return Err(wrong(format!("it has more than {KEYS_MAX} keys")));
        }
        for line in &mut lines {
            line.key = line.key.trim().to_owned();
            line.value = line.value.trim().to_owned();
        }
        let path = path.into();
        Ok(BrokerConfFile { path, lines })
    }

    /// The last one, unless it is empty.
    pub fn value(&self, key: &str) -> Option<&str> {
        let line = self.lines.iter().rfind(|line| line.key == key)?;
        Some(line.value.as_str()).filter(|value| !value.is_empty())
    }

    pub fn part(&self) -> RocketmqPart {
        let name = self.path.file_name().unwrap_or_default().to_string_lossy();
        let has = |key: &&str| self.value(key).is_some();
        let is_name_server = name.contains("namesrv") || NAME_SERVER_KEYS.iter().any(has);
        match is_name_server && !BROKER_KEYS.iter().any(has) {
            true => RocketmqPart::NameServer,
            false => RocketmqPart::Broker,
        }
    }
}

/// Each line loses its indentation, which in text from a web page has other blanks than Java's.
pub(crate) fn decode(bytes: &[u8]) -> std::io::Result<String> {
    let is_blank = |c: char| c == '\u{feff}' || (c.is_whitespace() && !matches!(c, '\n' | '\r'));
    let text = Charset::Chinese.decode(bytes)?;
    let lines = text.split_inclusive(['\n', '\r']);
    let mut text = String::from_iter(lines.map(|line| line.trim_start_matches(is_blank)));
    // Some of RocketMQ's own files begin with a comment of XML.
    if let Some(end) = text.find("-->").filter(|_| text.starts_with("<!--")) {
        let mut line_ends = text[..end].to_owned();
        line_ends.retain(|c| matches!(c, '\n' | '\r'));
        text.replace_range(..end + "-->".len(), &line_ends);
    }
    Ok(text)
}

/// Whether a configuration file is RocketMQ's. Ours and RabbitMQ's may have any name, so the text decides, too.
pub(crate) fn is_properties(path: &Path, text: &str) -> bool {
    let has_ending = |ending: &str| path.extension().is_some_and(|it| it == ending);
    let mut names = text.split(['\n', '\r']).filter_map(|line| {
        let mut words = line
            .trim_start()
            .split(|c: char| !c.is_ascii_alphanumeric());
        words.next().filter(|word| !word.is_empty())
    });
    let is_ours = || toml::from_str(text).is_ok_and(|table| keys::has_ours(&table));
    let is_other = has_ending("toml") || text.trim_start().starts_with('<');
    !is_other && (has_ending("properties") || names.any(ignored::is_known)) && !is_ours()
}

/// RocketMQ's files at a path: the file itself, or those of brokers in a folder, by name.
pub fn find(path: &Path) -> Vec<PathBuf> {
    let text = |path: &Path| read_regular(path).and_then(|bytes| decode(&bytes)).ok();
    let Ok(entries) = fs::read_dir(path) else {
        let is_found = text(path).is_some_and(|text| is_properties(path, &text));
        return Vec::from_iter(is_found.then(|| path.to_owned()));
    };
    let has_ending = |path: &PathBuf| {
        path.extension()
            .is_some_and(|it| it == "properties" || it == "conf")
    };
    let mut paths = Vec::from_iter(entries.flatten().map(|it| it.path()).filter(has_ending));
    paths.sort();
    let names_broker = |text: String| {
        text.split(['\n', '\r'])
            .any(|it| it.starts_with("brokerName"))
    };
    paths.retain(|path| text(path).is_some_and(names_broker));
    paths
}
