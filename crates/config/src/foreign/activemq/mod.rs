//! `activemq.xml`, with the files that it names.
//!
//! - `files`: reads them. `document`: parses one into an [`element`] tree. `properties`, `placeholders`: `${name}`.
//! - `beans`: what is beside `<broker>`. `translator`: reads typed values, and collects our settings.
//!   `copies`: the tables for a list of destinations.
//! - `broker`, `connectors`, `networks`, `usage`, `policies`, `interceptors`, `plugins`, `security`, `jaas`: what is
//!   in `<broker>`.
//!
//! Invariants:
//! - The code that reads an element or attribute marks it with its outcome. What stays unmarked is refused, so
//!   nothing is ignored silently. An unknown element stops the start, because it could be one of security.
//! - No class, entity or URL is loaded. Other files are read only if they are regular local files.
//! - No outcome or error has the value of a password.
//!
//! Caveats: namespaces are not checked, references to beans are not followed, and Spring's expressions are not
//! evaluated.

mod beans;
mod broker;
mod connectors;
mod copies;
mod document;
mod element;
mod files;
mod interceptors;
mod jaas;
mod networks;
mod placeholders;
mod plugins;
mod policies;
mod security;
#[cfg(test)]
mod tests;
mod translator;
mod usage;

use std::path::{Path, PathBuf};

use super::{KeyOutcome, TranslatedSettings, properties};
use crate::{ConfigError, text_file};
pub use files::XmlSurroundings;
use translator::XmlTranslator;

/// Our setting for a file that lets in clients without credentials.
const ANONYMOUS: &str = "access.activemq_anonymous";

/// Whether a configuration file is in XML. No other format begins like that.
pub(crate) fn is_xml(bytes: &[u8]) -> bool {
    text_file::to_utf8(bytes).is_ok_and(|text| text.trim_ascii_start().starts_with(b"<"))
}

/// The `activemq.xml` that a path means: a file in XML, its folder, or ActiveMQ's folder.
pub fn find(path: &Path) -> Option<PathBuf> {
    if path.is_dir() {
        let files = ["activemq.xml", "conf/activemq.xml"].map(|name| path.join(name));
        return files.into_iter().find(|file| file.is_file());
    }
    let is_meant = path.extension().is_some_and(|ending| ending == "xml")
        || (XmlSurroundings::REAL.read)(path).is_ok_and(|bytes| is_xml(&bytes));
    is_meant.then(|| path.to_owned())
}

/// What `${activemq.data}` means in a file.
pub fn data_folder(file: &Path) -> PathBuf {
    files::ActivemqFolders::of(file, XmlSurroundings::REAL).data
}

/// Fails only if the file itself is unreadable or malformed. Other mistakes are refused keys.
pub fn translate(
    path: &Path,
    surroundings: XmlSurroundings<'_>,
) -> Result<TranslatedSettings, ConfigError> {
    let bytes = (surroundings.read)(path).map_err(|source| ConfigError::Unreadable {
        path: path.into(),
        source,
    })?;
    let root = document::parse(path, &bytes).map_err(|message| ConfigError::Syntax {
        path: path.into(),
        message,
    })?;
    let mut translator = XmlTranslator::new(path, surroundings);
    let documents = translator.with_imports(root);
    translator.read_beans(&documents);
    let mut settings = translator.settings;
    for document in &documents {
        document.report(&mut settings.keys);
    }
    Ok(settings)
}

impl TranslatedSettings {
    /// A file without authentication lets everybody in, unless Troika's own settings say who may log in.
    pub(crate) fn yield_to_own_access(&mut self) {
        let taken = KeyOutcome::Taken(security::OPEN.into());
        if let Some(key) = self.keys.iter_mut().find(|key| key.outcome == taken) {
            let why = "Troika's own [[users]] or [access] decide who may log in";
            key.outcome = KeyOutcome::WithoutEffect(why.into());
            self.settings.retain(|(key, ..)| *key != ANONYMOUS);
        }
    }

    /// Troika's own `listeners.bind` is for all ports.
    pub(crate) fn yield_to_own_bind(&mut self) {
        self.settings.retain(|(key, ..)| *key != connectors::BIND);
        for key in &mut self.keys {
            if matches!(&key.outcome, KeyOutcome::Taken(ours) if ours.ends_with(connectors::BIND)) {
                let how = "Troika's own setting listeners.bind overrides its host";
                key.outcome = KeyOutcome::Changed(how.into());
            }
        }
    }
}
