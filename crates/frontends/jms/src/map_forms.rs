//! Map messages as JSON and XML, in the forms of ActiveMQ's header `transformation`:
//!
//! ```text
//! {"map":{"entry":[{"string":["name","Ann"]},{"string":"age","int":5}]}}
//! <map><entry><string>age</string><int>5</int></entry></map>
//! ```

use std::borrow::Cow;
use std::fmt::Write;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use declarations::activemq::error::OpenwireError;
use formats::convert::{PortableValue, character, json};
use openwire::JavaString;
use openwire::primitive::{OpenwireValue, PrimitiveLimits};
use serde_json::Value;

/// A longer text is not transformed: its tree would need many times as much memory.
pub const TEXT_BYTES_MAX: usize = 1 << 20;

/// Why a text beyond [`TEXT_BYTES_MAX`] is not transformed.
pub fn too_long() -> String {
    format!("The body has more than {TEXT_BYTES_MAX} bytes")
}

pub type StompMapEntry = (JavaString, OpenwireValue);

/// How maps and advisories are written.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum StompForm {
    Json,
    Xml,
}

impl StompForm {
    /// `None` for `jms-byte`, which transforms nothing.
    pub fn of_subscription(transformation: &str) -> Result<Option<StompForm>, OpenwireError> {
        match transformation {
            "jms-byte" => Ok(None),
            "jms-json" | "jms-map-json" | "jms-object-json" | "jms-advisory-json" => {
                Ok(Some(StompForm::Json))
            }
            "jms-xml" | "jms-map-xml" | "jms-object-xml" | "jms-advisory-xml" => {
                Ok(Some(StompForm::Xml))
            }
            other => Err(OpenwireError::jms(format!(
                "Invalid transformation header: {other}"
            ))),
        }
    }

    pub fn map_name(self) -> &'static str {
        match self {
            StompForm::Json => "jms-map-json",
            StompForm::Xml => "jms-map-xml",
        }
    }

    pub fn advisory_name(self) -> &'static str {
        match self {
            StompForm::Json => "jms-advisory-json",
            StompForm::Xml => "jms-advisory-xml",
        }
    }
}

/// A value in a header or an element.
pub fn text_of<'v>(value: &'v PortableValue<'_>) -> Cow<'v, str> {
    Cow::Owned(match value {
        PortableValue::Text(text) => return Cow::Borrowed(text),
        PortableValue::Null => "null".into(),
        PortableValue::Bool(value) => value.to_string(),
        PortableValue::Byte(value) => value.to_string(),
        PortableValue::Short(value) => value.to_string(),
        PortableValue::Int(value) => value.to_string(),
        PortableValue::Long(value) => value.to_string(),
        PortableValue::Float(value) => format!("{value:?}"),
        PortableValue::Double(value) => format!("{value:?}"),
        PortableValue::Char(unit) => character(*unit),
        PortableValue::Bytes(bytes) => STANDARD.encode(bytes),
        PortableValue::Map(entries) => json::of_map(entries),
        PortableValue::List(items) => json::of_list(items),
        PortableValue::Timestamp(at) => at.0.to_string(),
    })
}

/// Maps and lists inside a map are strings with their JSON.
fn type_of(value: &PortableValue<'_>) -> &'static str {
    match value {
        PortableValue::Null => "null",
        PortableValue::Bool(_) => "boolean",
        PortableValue::Byte(_) => "byte",
        PortableValue::Short(_) => "short",
        PortableValue::Int(_) => "int",
        PortableValue::Long(_) | PortableValue::Timestamp(_) => "long",
        PortableValue::Float(_) => "float",
        PortableValue::Double(_) => "double",
        PortableValue::Char(_) => "char",
        PortableValue::Bytes(_) => "byte-array",
        PortableValue::Text(_) | PortableValue::Map(_) | PortableValue::List(_) => "string",
    }
}

fn value_of(kind: &str, text: &str) -> Option<OpenwireValue> {
    Some(match kind {
        "string" => OpenwireValue::String(text.into()),
        "null" => OpenwireValue::Null,
        "boolean" => OpenwireValue::Bool(text.parse().ok()?),
        "byte" => OpenwireValue::Byte(text.parse().ok()?),
        "short" => OpenwireValue::Short(text.parse().ok()?),
        "int" => OpenwireValue::Int(text.parse().ok()?),
        "long" => OpenwireValue::Long(text.parse().ok()?),
        "float" => OpenwireValue::Float(text.parse().ok()?),
        "double" => OpenwireValue::Double(text.parse().ok()?),
        "char" => OpenwireValue::Char(u32::from(text.parse::<char>().ok()?).try_into().ok()?),
        "byte-array" => {
            let digits = String::from_iter(text.split_ascii_whitespace());
            OpenwireValue::Bytes(STANDARD.decode(digits).ok()?)
        }
        _ => return None,
    })
}

pub fn write(entries: &[(Cow<'_, str>, PortableValue<'_>)], form: StompForm) -> String {
    match form {
        StompForm::Json => {
            let entries = PortableValue::List(entries.iter().map(json_entry).collect());
            json::of_map(&[(
                "map".into(),
                PortableValue::Map(vec![("entry".into(), entries)]),
            )])
        }
        StompForm::Xml => {
            let mut xml = String::from("<map>\n");
            for (name, value) in entries {
                xml.push_str("  <entry>\n");
                xml_element("string", name, 2, &mut xml);
                match value {
                    PortableValue::Null => xml.push_str("    <null/>\n"),
                    value => xml_element(type_of(value), &text_of(value), 2, &mut xml),
                }
                xml.push_str("  </entry>\n");
            }
            xml + "</map>"
        }
    }
}

fn json_entry<'e>((name, value): &'e (Cow<'_, str>, PortableValue<'_>)) -> PortableValue<'e> {
    let name = PortableValue::Text(Cow::Borrowed(name));
    PortableValue::Map(match type_of(value) {
        "string" => {
            let both = vec![name, PortableValue::Text(text_of(value))];
            vec![("string".into(), PortableValue::List(both))]
        }
        kind => vec![("string".into(), name), (kind.into(), value.clone())],
    })
}

/// Appends an element with text on a line of its own.
pub fn xml_element(name: &str, text: &str, depth: usize, xml: &mut String) {
    let _ = write!(xml, "{:indent$}<{name}>", "", indent = 2 * depth);
    for character in text.chars() {
        match ENTITIES.iter().find(|(_, known)| *known == character) {
            Some((entity, _)) => xml.extend(["&", entity, ";"]),
            None if character < ' ' && !matches!(character, '\n' | '\t') => {
                let _ = write!(xml, "&#x{:x};", u32::from(character));
            }
            None => xml.push(character),
        }
    }
    xml.extend(["</", name, ">\n"]);
}

const ENTITIES: [(&str, char); 5] = [
    ("amp", '&'),
    ("lt", '<'),
    ("gt", '>'),
    ("quot", '"'),
    ("apos", '\''),
];

/// The error is the text of the header `transformation-error`.
pub fn read(text: &str, form: StompForm) -> Result<Vec<StompMapEntry>, String> {
    if text.len() > TEXT_BYTES_MAX {
        return Err(too_long());
    }
    let entries = match form {
        StompForm::Json => read_json(text),
        StompForm::Xml => read_xml(text),
    };
    let fits = |entries: &Vec<StompMapEntry>| {
        entries.len() <= PrimitiveLimits::default().entries_max
            && entries
                .iter()
                .all(|(name, _)| name.as_bytes().len() <= usize::from(u16::MAX))
    };
    entries
        .filter(fits)
        .ok_or_else(|| format!("The body is not in the form {}", form.map_name()))
}

/// A single element may stand for a list of one.
fn items(value: &Value) -> &[Value] {
    value
        .as_array()
        .map_or(std::slice::from_ref(value), Vec::as_slice)
}

fn json_text(value: &Value) -> Option<Cow<'_, str>> {
    match value {
        Value::String(text) => Some(Cow::Borrowed(text)),
        Value::Null | Value::Bool(_) | Value::Number(_) => Some(value.to_string().into()),
        Value::Array(_) | Value::Object(_) => None,
    }
}

fn read_json(text: &str) -> Option<Vec<StompMapEntry>> {
    let document: Value = serde_json::from_str(text).ok()?;
    let mut entries = Vec::new();
    for map in items(document.get("map")?).iter().filter(|map| *map != "") {
        for entry in map.as_object()?.get("entry").map_or(&[][..], items) {
            let mut others = entry
                .as_object()?
                .iter()
                .filter(|(kind, _)| *kind != "string");
            let (name, kind, value) =
                match (items(entry.get("string")?), others.next(), others.next()) {
                    ([name, value], None, _) => (name, "string", value),
                    ([name], Some((kind, value)), None) => {
                        (name, kind.as_str(), items(value).first()?)
                    }
                    _ => return None,
                };
            entries.push((
                (*json_text(name)?).into(),
                value_of(kind, &json_text(value)?)?,
            ));
        }
    }
    Some(entries)
}

/// The rest of a document. The form has no attributes, comments or declared entities.
struct StompXmlReader<'a>(&'a str);

impl<'a> StompXmlReader<'a> {
    /// The text of the next tag.
    fn tag(&mut self) -> Option<&'a str> {
        let (tag, rest) = self.0.trim_start().strip_prefix('<')?.split_once('>')?;
        self.0 = rest;
        Some(tag.trim_end())
    }

    /// The name and the text of the next element.
    fn element(&mut self) -> Option<(&'a str, String)> {
        let name = self.tag()?;
        if let Some(name) = name.strip_suffix('/') {
            return Some((name.trim_end(), String::new()));
        }
        let (escaped, rest) = self.0.split_at(self.0.find('<')?);
        self.0 = rest;
        let mut parts = escaped.split('&');
        let mut text = parts.next()?.to_owned();
        for part in parts {
            let (entity, rest) = part.split_once(';')?;
            text.push(
                match (entity.strip_prefix("#x"), entity.strip_prefix('#')) {
                    (Some(digits), _) => char::from_u32(u32::from_str_radix(digits, 16).ok()?)?,
                    (None, Some(digits)) => char::from_u32(digits.parse().ok()?)?,
                    (None, None) => ENTITIES.iter().find(|(known, _)| *known == entity)?.1,
                },
            );
            text.push_str(rest);
        }
        (self.tag()?.strip_prefix('/')? == name).then_some((name, text))
    }
}

fn read_xml(text: &str) -> Option<Vec<StompMapEntry>> {
    let (mut xml, mut entries) = (StompXmlReader(text), Vec::new());
    let mut root = xml.tag()?;
    if root.starts_with("?xml") {
        root = xml.tag()?;
    }
    let is_empty = root == "map/";
    loop {
        if is_empty {
            break;
        }
        match (root, xml.tag()?) {
            ("map", "entry") => {}
            ("map", "/map") => break,
            _ => return None,
        }
        let (("string", name), (kind, value), "/entry") =
            (xml.element()?, xml.element()?, xml.tag()?)
        else {
            return None;
        };
        entries.push((name.into(), value_of(kind, &value)?));
    }
    xml.0.trim().is_empty().then_some(entries)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_type_is_read_as_it_was_written() {
        let text = "<a & 'b'>\r\n\"🙂\"";
        let pairs = [
            (
                PortableValue::Text(text.into()),
                OpenwireValue::String(text.into()),
            ),
            (PortableValue::Null, OpenwireValue::Null),
            (PortableValue::Bool(true), OpenwireValue::Bool(true)),
            (PortableValue::Byte(-1), OpenwireValue::Byte(-1)),
            (PortableValue::Short(2), OpenwireValue::Short(2)),
            (PortableValue::Int(3), OpenwireValue::Int(3)),
            (PortableValue::Long(i64::MIN), OpenwireValue::Long(i64::MIN)),
            (PortableValue::Float(1.5), OpenwireValue::Float(1.5)),
            (PortableValue::Double(0.1), OpenwireValue::Double(0.1)),
            (PortableValue::Char(228), OpenwireValue::Char(228)),
            (
                PortableValue::Bytes(vec![0, 255].into()),
                OpenwireValue::Bytes(vec![0, 255]),
            ),
        ];
        for form in [StompForm::Json, StompForm::Xml] {
            for count in [0, 1, pairs.len()] {
                let pairs = pairs[..count].iter().cloned();
                let (given, expected): (Vec<_>, Vec<_>) = pairs
                    .map(|(given, read)| ((text.into(), given), (text.into(), read)))
                    .unzip();
                let written = write(&given, form);
                assert_eq!(read(&written, form), Ok(expected), "{written}");
                let cuts = written.char_indices().map(|(at, _)| &written[..at]);
                cuts.for_each(|cut| assert!(read(cut, form).is_err(), "{cut}"));
            }
        }
    }

    #[test]
    fn the_variants_of_other_writers_are_read() {
        let expected = Ok(vec![("n".into(), OpenwireValue::String("5".into()))]);
        for (text, form) in [
            (r#"{"map":{"entry":{"string":["n",5]}}}"#, StompForm::Json),
            (
                r#"{"map":[{"entry":[{"string":["n","5"]}]}]}"#,
                StompForm::Json,
            ),
            (
                "<?xml version=\"1.0\"?><map ><entry><string>n</string><string>&#53;</string></entry></map>\n",
                StompForm::Xml,
            ),
        ] {
            assert_eq!(read(text, form), expected, "{text}");
        }
        let entity = "<!DOCTYPE map [<!ENTITY a \"b\">]><map></map>";
        assert!(read(entity, StompForm::Xml).is_err());
    }
}
