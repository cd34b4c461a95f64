//! Reads attributes of one MBean, or of all that match a pattern.

use std::collections::{BTreeMap, HashSet};

use serde_json::{Map, Value};

use super::request::WantedAttributes;
use super::room::AnswerRoom;
use crate::activemq::mbeans::{JmxFailure, Mbean, MbeanServer, ObjectName};

/// An error names so many MBeans.
const NAMED_MAX: usize = 1000;

/// A request to read.
#[derive(Clone, PartialEq, Debug)]
pub(super) struct AttributeRead {
    pub mbean: ObjectName,
    pub attributes: WantedAttributes,
    /// Selects a part of the value.
    pub path: Vec<String>,
    /// One of several attributes, or a part of a value, has its error as a text instead.
    pub ignores_errors: bool,
}

impl AttributeRead {
    /// The value as JSON.
    pub fn value(
        &self,
        server: &MbeanServer<'_>,
        room: AnswerRoom<'_>,
    ) -> Result<String, JmxFailure> {
        let found = server.find(&self.mbean)?;
        if self.mbean.is_pattern() {
            return self.of_all(server, &found, room);
        }
        let missing = || JmxFailure::no_mbean(self.mbean.to_string());
        let mbean = found.first().ok_or_else(missing)?;
        let value = match &self.attributes {
            WantedAttributes::All => self.several(server, mbean, mbean.readable_attributes(server)),
            WantedAttributes::One(name) => mbean.read(name, server),
            WantedAttributes::Several(names) => {
                self.several(server, mbean, names.iter().map(|name| &**name))
            }
        };
        room.value(&self.or_ignored(select(value?, &self.path))?)
    }

    fn or_ignored(&self, value: Result<Value, JmxFailure>) -> Result<Value, JmxFailure> {
        match value {
            Err(failure) if self.ignores_errors => Ok(failure.replacement()),
            value => value,
        }
    }

    fn several<'a>(
        &self,
        server: &MbeanServer<'_>,
        mbean: &Mbean,
        names: impl IntoIterator<Item = &'a str>,
    ) -> Result<Value, JmxFailure> {
        let mut values = Map::new();
        for name in names {
            // A request can repeat a name that is expensive to read.
            if !values.contains_key(name) {
                values.insert(name.to_owned(), self.or_ignored(mbean.read(name, server))?);
            }
        }
        Ok(values.into())
    }

    /// The values by the names of the MBeans. Attributes that an MBean does not have are left out.
    fn of_all(
        &self,
        server: &MbeanServer<'_>,
        found: &[Mbean],
        room: AnswerRoom<'_>,
    ) -> Result<String, JmxFailure> {
        let wanted: HashSet<&str> = self.attributes.names().iter().map(|name| &**name).collect();
        let attributes = |mbean: &Mbean| {
            let mut names = mbean.readable_attributes(server);
            names.retain(|name| wanted.is_empty() || wanted.contains(name));
            names
        };
        let readable = found.iter().filter(|mbean| !attributes(mbean).is_empty());
        let named = readable.map(|mbean| (mbean.object_name(server).canonical(), mbean));
        let named: BTreeMap<_, _> = named.collect();
        if named.is_empty() {
            return Err(self.nothing_in(server, found));
        }
        let values = |mbean: &Mbean| self.several(server, mbean, attributes(mbean));
        if let [name, inner @ ..] = &*self.path {
            let part = match named.get(name) {
                Some(mbean) => select(values(mbean)?, inner),
                None => Err(JmxFailure::no_attribute(name)),
            };
            return room.value(&self.or_ignored(part)?);
        }
        server.load_reports_of(found)?;
        let members = named.into_iter();
        room.object(members.map(|(name, mbean)| Ok((name, values(mbean)?.to_string()))))
    }

    fn nothing_in(&self, server: &MbeanServer<'_>, found: &[Mbean]) -> JmxFailure {
        if found.is_empty() {
            let pattern = &self.mbean;
            let text = format!("No MBean with pattern {pattern} found for reading attributes");
            return JmxFailure::no_mbean(text);
        }
        let names = found.iter().take(NAMED_MAX);
        let names: Vec<_> = names
            .map(|one| one.object_name(server).to_string())
            .collect();
        JmxFailure::illegal_argument(format!(
            "No matching attributes [{}] found on MBeans [{}]",
            self.attributes.names().join(", "),
            names.join(", ")
        ))
    }
}

/// The part of a value at a path of keys and indices.
pub(super) fn select(mut value: Value, path: &[String]) -> Result<Value, JmxFailure> {
    for part in path {
        let inner = match &mut value {
            Value::Object(fields) => fields.get_mut(part),
            Value::Array(items) => match part.parse::<usize>() {
                Ok(index) => items.get_mut(index),
                Err(_) => None,
            },
            _ => None,
        };
        let inner = inner.map(Value::take);
        value = inner.ok_or_else(|| JmxFailure::no_attribute(part))?;
    }
    Ok(value)
}
