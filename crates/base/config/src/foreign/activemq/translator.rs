//! Reads the values of attributes, and collects our settings for them.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use toml::{Table, Value};

use super::element::XmlElement;
use super::files::{ActivemqFolders, XmlSurroundings};
use super::placeholders::Placeholders;
use crate::foreign::java_tls::JavaTlsOffer;
use crate::foreign::{KeyOutcome, TranslatedKey, TranslatedSettings};
pub(super) use crate::spelling::snake_case;
use crate::text_file::Charset;

/// Of all files that the first one names. A file counts each time that it is read, and with at least `READ_BYTES_MIN`.
const READ_BYTES_MAX: usize = 8 << 20;
const READ_BYTES_MIN: usize = 4 << 10;

/// The type of an attribute.
#[derive(Clone, Copy)]
pub(super) enum XmlType {
    Text,
    Flag,
    /// A negative number means "none" to ActiveMQ, and leaves our key unset.
    Count,
    /// Fits 32 bits without a sign.
    Size,
    Signed,
    Fraction,
    /// Like `64 mb`.
    Bytes,
}

impl XmlType {
    pub fn parse(self, text: &str) -> Result<Option<Value>, &'static str> {
        let word = text.trim().to_ascii_lowercase();
        let whole = || word.parse::<i64>().map_err(|_| "it must be a whole number");
        Ok(Some(match self {
            XmlType::Text => text.into(),
            XmlType::Flag => match &*word {
                "true" | "on" | "yes" | "1" => true.into(),
                "false" | "off" | "no" | "0" => false.into(),
                _ => return Err("it must be true or false"),
            },
            XmlType::Count if whole()? < 0 => return Ok(None),
            XmlType::Count | XmlType::Signed => whole()?.into(),
            XmlType::Size => {
                let size = word
                    .parse::<u32>()
                    .map_err(|_| "it must be a number that is not negative");
                i64::from(size?).into()
            }
            XmlType::Fraction => {
                let number = word.parse::<f64>().ok().filter(|it| it.is_finite());
                number.ok_or("it must be a number")?.into()
            }
            XmlType::Bytes => bytes(&word).ok_or("it must be a size like 64 mb")?.into(),
        }))
    }
}

fn bytes(text: &str) -> Option<i64> {
    let unit = text.trim_start_matches(|c: char| c.is_ascii_digit());
    let number: i64 = text[..text.len() - unit.len()].parse().ok()?;
    number.checked_mul(match unit.trim_start() {
        "" | "b" => 1,
        "k" | "kb" => 1 << 10,
        "m" | "mb" => 1 << 20,
        "g" | "gb" => 1 << 30,
        _ => return None,
    })
}

/// The parts of a list with commas.
pub(super) fn parts(list: &str) -> impl Iterator<Item = &str> {
    let parts = list.split(',').map(str::trim);
    parts.filter(|part| !part.is_empty())
}

/// The destinations of a list, each with its kind: `queue` or `topic`. A prefix such as `topic://` overrides `usual`.
pub(super) fn qualified_parts<'k>(
    usual: &'k str,
    list: &str,
) -> impl Iterator<Item = (&'k str, String)> {
    parts(list).map(move |part| match part.split_once("://") {
        Some(("queue", name)) => ("queue", name.to_owned()),
        Some(("topic", name)) => ("topic", name.to_owned()),
        Some(_) | None => (usual, part.to_owned()),
    })
}

pub(super) struct XmlTranslator<'a> {
    pub settings: TranslatedSettings,
    pub placeholders: Placeholders<'a>,
    pub folders: ActivemqFolders,
    pub surroundings: XmlSurroundings<'a>,
    pub copied_bytes: Cell<usize>,
    /// The file has a plugin for authentication or authorization.
    pub has_security_plugin: bool,
    /// The files have a bean with which ActiveMQ 5.17 and later do not start.
    pub is_before_5_17: bool,
    /// The outcome of a configurer whose `credentials.properties` is missing, if a placeholder may need that file.
    pub without_credentials: Option<TranslatedKey>,
    /// What Java's properties leave of TLS. `None` until a port needs it.
    pub java_offer: Option<JavaTlsOffer>,
    read_bytes: Cell<usize>,
}

impl<'a> XmlTranslator<'a> {
    pub fn new(file: &Path, surroundings: XmlSurroundings<'a>) -> XmlTranslator<'a> {
        let folders = ActivemqFolders::of(file, surroundings);
        XmlTranslator {
            settings: TranslatedSettings::default(),
            placeholders: Placeholders::new(&folders, surroundings),
            folders,
            surroundings,
            copied_bytes: Cell::new(0),
            has_security_plugin: false,
            is_before_5_17: false,
            without_credentials: None,
            java_offer: None,
            read_bytes: Cell::new(0),
        }
    }

    /// Marks the attribute as taken for our key `ours`. `None` if it is missing, or refused for its value.
    pub fn value(
        &self,
        element: &XmlElement,
        name: &str,
        kind: XmlType,
        ours: &str,
    ) -> Option<Value> {
        let attribute = element.attribute(name)?;
        let text = self.placeholders.resolve(&attribute.value);
        match text.and_then(|text| Ok(kind.parse(&text)?)) {
            Ok(value) => {
                attribute.mark(KeyOutcome::Taken(ours.into()));
                value
            }
            Err(why) => {
                attribute.mark(KeyOutcome::Refused(why));
                None
            }
        }
    }

    /// Like [`XmlTranslator::value`], but leaves out a wrong value: earlier releases start whatever it is.
    pub fn value_or_omit(
        &self,
        element: &XmlElement,
        name: &str,
        kind: XmlType,
        ours: &str,
    ) -> Option<Value> {
        let attribute = element.attribute(name)?;
        let text = self.placeholders.resolve(&attribute.value);
        let value = text.and_then(|text| Ok(kind.parse(&text)?));
        attribute.mark(match &value {
            Ok(_) => KeyOutcome::Taken(ours.into()),
            Err(why) => KeyOutcome::Omitted(why.clone()),
        });
        value.ok()?
    }

    pub fn text(&self, element: &XmlElement, name: &str, ours: &str) -> Option<String> {
        let value = self.value(element, name, XmlType::Text, ours)?;
        value.as_str().map(String::from)
    }

    /// Refuses an element that lacks the attribute.
    pub fn required(&self, element: &XmlElement, name: &str, ours: &str) -> Option<String> {
        if element.attribute(name).is_none() {
            element.refuse(&format!("it needs the attribute {name}"));
        }
        self.text(element, name, ours)
    }

    pub fn flag(&self, element: &XmlElement, name: &str, ours: &str) -> Option<bool> {
        self.value(element, name, XmlType::Flag, ours)?.as_bool()
    }

    /// Takes an element as a table whose keys are the names of these attributes in snake case.
    pub fn table(&self, element: &XmlElement, known: &[(&str, XmlType)], ours: &str) -> Table {
        element.take(ours);
        let entry = |(name, kind): &(&str, XmlType)| {
            Some((snake_case(name), self.value(element, name, *kind, ours)?))
        };
        known.iter().filter_map(entry).collect()
    }

    /// The attributes `queue` and `topic`, which may be lists, as pairs of our key and one pattern.
    pub fn patterns(&self, element: &XmlElement, ours: &str) -> Vec<(&'static str, String)> {
        let mut patterns = Vec::new();
        for kind in ["queue", "topic"] {
            let Some(list) = self.text(element, kind, ours) else {
                continue;
            };
            if parts(&list).next().is_none() {
                element.mark_attributes(kind, &KeyOutcome::Refused("it is empty".into()));
            }
            patterns.extend(qualified_parts(kind, &list));
        }
        if element.attribute("queue").is_some() && element.attribute("topic").is_some() {
            element.refuse("it must have either queue or topic");
        }
        patterns
    }

    /// For an element without [`XmlTranslator::patterns`]. If it has such an attribute, that is refused already.
    pub fn refuse_without_patterns(&self, element: &XmlElement) {
        if element
            .attribute("queue")
            .or(element.attribute("topic"))
            .is_some()
        {
            element.take_whole("an entry whose destinations are unknown");
        } else {
            element.refuse("it needs queue or topic");
        }
    }

    pub fn set(&mut self, key: &'static str, value: impl Into<Value>, element: &XmlElement) {
        self.settings.set(key, value.into(), &element.place);
    }

    /// Sets a key to the value of an attribute, if there is one.
    pub fn copy(&mut self, element: &XmlElement, name: &str, kind: XmlType, key: &'static str) {
        if let Some(value) = self.value(element, name, kind, key) {
            self.set(key, value, element);
        }
    }

    /// Adds to a list, which is set even if `values` is empty.
    pub fn append<T: Into<Value>>(
        &mut self,
        key: &'static str,
        values: impl IntoIterator<Item = T>,
        element: &XmlElement,
    ) {
        let values = values.into_iter().map(Into::into);
        self.settings.append(key, values, &element.place);
    }

    /// Adds to a table.
    pub fn insert(
        &mut self,
        key: &'static str,
        name: &str,
        value: impl Into<Value>,
        element: &XmlElement,
    ) {
        let known = self.settings.get(key).and_then(Value::as_table);
        let mut table = known.cloned().unwrap_or_default();
        table.insert(name.into(), value.into());
        self.set(key, table, element);
    }

    pub fn read_counted(&self, path: &Path) -> io::Result<Vec<u8>> {
        if self.read_bytes.get() > READ_BYTES_MAX {
            let why =
                format!("the files that it names have more than {READ_BYTES_MAX} bytes together");
            return Err(io::Error::other(why));
        }
        let read = (self.surroundings.read)(path);
        let bytes = read.as_ref().map_or(0, Vec::len).max(READ_BYTES_MIN);
        self.read_bytes.update(|sum| sum + bytes);
        read
    }

    /// Whether the folder has a file that came with ActiveMQ 6.4.
    pub fn is_since_6_4(&self) -> bool {
        self.exists(&self.folders.conf.join("clientids.properties"))
    }

    /// Also if it cannot be read.
    pub fn exists(&self, path: &Path) -> bool {
        let read = self.read_counted(path);
        !read.is_err_and(|error| error.kind() == io::ErrorKind::NotFound)
    }

    pub fn read_file(&self, path: &Path) -> Result<Vec<u8>, String> {
        let read = self.read_counted(path);
        read.map_err(|error| format!("cannot read {}: {error}", path.display()))
    }

    pub fn read_properties(&self, path: &Path) -> Result<BTreeMap<String, String>, String> {
        let bytes = self.read_file(path)?;
        let text = Charset::Western.decode(&bytes).map_err(|it| it.to_string());
        let parsed = text.and_then(|text| notations::properties::parse(&text));
        parsed.map_err(|why| format!("{}: {why}", path.display()))
    }
}
