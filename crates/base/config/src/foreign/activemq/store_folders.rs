//! The folders in which an `activemq.xml` keeps its messages. A container has its volume there.

use std::path::{Path, PathBuf};

use super::document;
use super::files::XmlSurroundings;
use super::translator::XmlTranslator;

/// An element and its attribute, the most specific first.
const ATTRIBUTES: [(&str, &str); 6] = [
    ("kahaDB", "directory"),
    ("mKahaDB", "directory"),
    ("levelDB", "directory"),
    ("kahaPersistenceAdapter", "directory"),
    ("amqPersistenceAdapter", "directory"),
    ("broker", "dataDirectory"),
];

/// The stores of the shipped files, in `${activemq.data}`.
const USUAL: [&str; 3] = ["", "kahadb", "leveldb"];

/// The store if it is not a usual one, and all folders. The translation reports a file that cannot be read.
pub(crate) fn store_folders(file: &Path) -> (Option<PathBuf>, Vec<PathBuf>) {
    let surroundings = XmlSurroundings::REAL;
    let bytes = (surroundings.read)(file).unwrap_or_default();
    let Ok(root) = document::parse(file, &bytes) else {
        return (None, Vec::new());
    };
    let mut translator = XmlTranslator::new(file, surroundings);
    let (documents, _) = translator.with_imports(root);
    let elements = Vec::from_iter(documents.iter().flat_map(|it| it.descendants()));
    let folders = &translator.folders;
    let named = ATTRIBUTES.iter().filter_map(|(name, attribute)| {
        let element = elements.iter().find(|element| element.name == *name)?;
        let written = &element.attribute(attribute)?.value;
        Some(
            folders
                .base
                .join(translator.placeholders.resolve(written).ok()?),
        )
    });
    let mut named = Vec::from_iter(named);
    let is_usual = |store: &PathBuf| USUAL.iter().any(|it| *store == folders.data.join(it));
    let own = named.first().filter(|store| !is_usual(store)).cloned();
    named.insert(
        if own.is_none() { 0 } else { named.len() },
        folders.data.clone(),
    );
    (own, named)
}
