//! Compares names as directories do: without regard to case, to surplus blanks, and to the way of escaping.
//!
//! Caveat: Unicode is not normalized, and an attribute has only the name that is written.

use broker::bytes::{ByteReader, ByteWriter, Undecodable};
use config::logins::ldap::unescaped;

/// A DN in a form in which equal names are equal. Its own part comes first.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct ComparableDn(Vec<Vec<(String, String)>>);

/// With single blanks between its words.
pub(super) fn spaced(text: &str) -> String {
    Vec::from_iter(text.split_whitespace()).join(" ")
}

/// In lower case, with single blanks between its words.
pub(super) fn folded(text: &str) -> String {
    spaced(text).to_lowercase()
}

/// The attributes and values of each part of a DN (RFC 4514).
pub(super) fn components(dn: &str) -> impl Iterator<Item = Vec<(&str, String)>> {
    split(dn, ',').map(|part| {
        let pairs = split(part, '+').map(|pair| {
            let (name, value) = pair.split_once('=').unwrap_or(("", pair));
            let value = String::from_utf8_lossy(&unescaped(value)).into_owned();
            (name.trim(), value)
        });
        pairs.collect()
    })
}

/// The value of the first part, which is the name of a group.
pub(super) fn own_value(dn: &str) -> Option<String> {
    Some(components(dn).next()?.swap_remove(0).1)
}

/// The last parts of a DN that name its domain, such as `dc=example,dc=com`, or else its last part.
pub(super) fn domain_of(dn: &str) -> String {
    let parts = Vec::from_iter(split(dn, ','));
    let is_domain = |part: &&&str| folded(part).starts_with("dc=");
    let count = parts.iter().rev().take_while(is_domain).count().max(1);
    parts[parts.len() - count..].join(",")
}

fn split(text: &str, separator: char) -> impl Iterator<Item = &str> {
    let mut is_escaped = false;
    text.split(move |letter| {
        let separates = !is_escaped && letter == separator;
        is_escaped = !is_escaped && letter == '\\';
        separates
    })
}

impl ComparableDn {
    pub fn of(dn: &str) -> ComparableDn {
        let parts = components(dn).filter(|_| !dn.is_empty()).map(|part| {
            let pairs = part
                .iter()
                .map(|(name, value)| (folded(name), folded(value)));
            let mut pairs = Vec::from_iter(pairs);
            pairs.sort();
            pairs
        });
        ComparableDn(parts.collect())
    }

    pub fn encode(&self, out: &mut Vec<u8>) {
        out.put_number(self.0.len() as u64);
        for part in &self.0 {
            out.put_number(part.len() as u64);
            for (attribute, value) in part {
                out.put_str(attribute);
                out.put_str(value);
            }
        }
    }

    pub fn decode(reader: &mut ByteReader<'_>) -> Result<ComparableDn, Undecodable> {
        let parts = (0..reader.count()?).map(|_| {
            let pairs = 0..reader.count()?;
            let pairs = pairs.map(|_| Ok((reader.str()?.into(), reader.str()?.into())));
            pairs.collect()
        });
        parts.collect::<Result<_, _>>().map(ComparableDn)
    }

    /// How many levels it is below `base`; `None` if it is elsewhere.
    pub fn depth_below(&self, base: &ComparableDn) -> Option<usize> {
        self.0.strip_suffix(&base.0[..]).map(<[_]>::len)
    }
}
