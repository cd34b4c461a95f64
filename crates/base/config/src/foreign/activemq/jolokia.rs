//! `jolokia-access.xml`. All that is unknown in it stops the start.

use std::net::Ipv4Addr;
use std::path::PathBuf;

use toml::{Table, Value};

use super::element::XmlElement;
use super::translator::XmlTranslator;
use crate::foreign::KeyOutcome::{self, Changed, Refused, Taken};
use crate::foreign::reasons::NOT_BESIDE;
use crate::networks::Network;

const FILE: &str = "jolokia-access.xml";

/// The elements that each element may contain.
const CONTENTS: [(&str, &[&str]); 8] = [
    ("commands", &["command"]),
    ("http", &["method"]),
    (
        "cors",
        &["allow-origin", "strict-checking", "ignore-scheme"],
    ),
    ("remote", &["host"]),
    ("allow", &["mbean"]),
    ("mbeans", &["mbean"]),
    ("deny", &["mbean"]),
    ("mbean", &["name", "attribute", "operation"]),
];

/// The first element inside this one that Jolokia does not have there.
fn unknown_part(element: &XmlElement) -> Option<&XmlElement> {
    let (_, known) = CONTENTS.iter().find(|(name, _)| *name == element.name)?;
    let mut parts = element.children.iter();
    let unknown = parts.clone().find(|it| !known.contains(&&*it.name));
    unknown.or_else(|| parts.find_map(unknown_part))
}

fn texts<'e>(section: &'e XmlElement, name: &'e str) -> impl Iterator<Item = &'e str> {
    section.named(name).map(|it| it.text.trim())
}

impl XmlTranslator<'_> {
    pub(super) fn read_jolokia_access(&mut self) {
        let named = self
            .placeholders
            .system_property("jolokia.conf")
            .map(String::from);
        let named = named.or_else(|| (self.surroundings.variable)("JOLOKIA_CONF"));
        let usual = self.folders.conf.join(FILE);
        let path = named.map_or(Ok(usual.clone()), |it| self.folders.locate(&it));
        // ActiveMQ's script always names the usual file.
        let read = |path: PathBuf| match self.read_optional(&path)? {
            None if path != usual => Err(format!("{} {NOT_BESIDE}", path.display())),
            root => Ok(root),
        };
        match path.and_then(read) {
            Ok(None) => {}
            Ok(Some(root)) => {
                for section in &root.children {
                    let outcome = self.read_jolokia_section(section);
                    self.settings
                        .note(&section.place, &format!("<{}>", section.name), outcome);
                }
            }
            Err(why) => {
                self.settings
                    .note(&self.folders.conf.display().to_string(), FILE, Refused(why))
            }
        }
    }

    fn read_jolokia_section(&mut self, section: &XmlElement) -> KeyOutcome {
        if let Some(part) = unknown_part(section) {
            return Refused(format!("Troika does not know <{}> in it", part.name));
        }
        let words =
            |name| Vec::from_iter(texts(section, name).map(|it| Value::from(it.to_lowercase())));
        let (key, values) = match &*section.name {
            "commands" => ("jolokia.commands", words("command")),
            "http" => ("jolokia.methods", words("method")),
            "cors" if section.named("allow-origin").next().is_none() => {
                return Taken("what Troika always does: a request must name its origin".into());
            }
            "cors" => (
                "jolokia.origins",
                texts(section, "allow-origin").map(Value::from).collect(),
            ),
            // `<mbeans>` is the form of old versions.
            "allow" | "mbeans" => ("jolokia.allow", rules(section)),
            "deny" => ("jolokia.deny", rules(section)),
            "remote" => {
                let found = Vec::from_iter(texts(section, "host").map(networks));
                let listed = found.iter().flatten().map(|it| it.to_string());
                self.append("jolokia.networks", listed, section);
                return match found.iter().any(Vec::is_empty) {
                    true => {
                        Changed("jolokia.networks has no host names; write their addresses".into())
                    }
                    false => Taken("jolokia.networks".into()),
                };
            }
            _ => return Refused("Troika does not know this element here".into()),
        };
        self.append(key, values, section);
        Taken(key.into())
    }
}

/// The `mode` of an attribute does not matter: none can be written.
fn rules(section: &XmlElement) -> Vec<Value> {
    let rule = |mbean: &XmlElement| {
        let list = |name| Value::from(Vec::from_iter(texts(mbean, name)));
        Value::from(Table::from_iter([
            (
                "name".to_owned(),
                texts(mbean, "name").next().unwrap_or_default().into(),
            ),
            ("attributes".to_owned(), list("attribute")),
            ("operations".to_owned(), list("operation")),
        ]))
    };
    section.named("mbean").map(rule).collect()
}

/// None for the name of another machine.
fn networks(host: &str) -> Vec<Network> {
    if host == "localhost" {
        return Network::loopback();
    }
    let masked = host.split_once('/').and_then(|(address, mask)| {
        let bits = mask.parse::<Ipv4Addr>().ok()?.to_bits();
        (bits.leading_ones() == bits.count_ones())
            .then(|| format!("{address}/{}", bits.count_ones()))
    });
    Vec::from_iter(masked.as_deref().unwrap_or(host).parse().ok())
}
