//! Reads the keys of a definition by type, and finds those that nobody has read.

use std::collections::BTreeSet;

use amqp::error::SHORT_STRING_MAX;
use serde_json::{Map, Value};

use crate::local::methods::table_of_json;

pub(crate) struct Keys<'a> {
    /// `None` for the empty list, which is how RabbitMQ exports an empty object.
    members: Option<&'a Map<String, Value>>,
    read: BTreeSet<&'a str>,
}

impl<'a> Keys<'a> {
    /// `what` names the value in an error.
    pub fn of(what: &str, value: &'a Value) -> Result<Keys<'a>, String> {
        let members = match value {
            Value::Object(members) => Some(members),
            Value::Array(items) if items.is_empty() => None,
            _ => return Err(format!("{what} should be an object")),
        };
        let read = BTreeSet::new();
        Ok(Keys { members, read })
    }

    pub fn value(&mut self, key: &str) -> Option<&'a Value> {
        let (key, value) = self.members?.get_key_value(key)?;
        self.read.insert(key);
        Some(value)
    }

    /// The key itself if it is present, or else its older form without `src-` or `dest-`.
    pub fn or_older(&mut self, key: &'static str) -> &'static str {
        let older = key.split_once('-').map_or(key, |(_, rest)| rest);
        match (self.value(key), self.value(older)) {
            (None, Some(_)) => older,
            _ => key,
        }
    }

    /// `expected` completes "should be".
    pub fn typed<T>(
        &mut self,
        key: &str,
        expected: &str,
        convert: impl FnOnce(&'a Value) -> Option<T>,
    ) -> Result<Option<T>, String> {
        let wrong = || format!("{key} should be {expected}");
        let converted = self.value(key).map(convert);
        converted.map(|it| it.ok_or_else(wrong)).transpose()
    }

    /// A short string.
    pub fn name(&mut self, key: &str) -> Result<Option<String>, String> {
        self.typed(key, "a string of at most 255 bytes", |value| {
            let name = value.as_str().filter(|it| it.len() <= SHORT_STRING_MAX);
            name.map(str::to_owned)
        })
    }

    pub fn flag(&mut self, key: &str) -> Result<bool, String> {
        Ok(self.typed(key, "true or false", Value::as_bool)? == Some(true))
    }

    pub fn number(&mut self, key: &str, low: u64, high: u64) -> Result<Option<u64>, String> {
        self.typed(key, &format!("a number from {low} to {high}"), |value| {
            value.as_u64().filter(|it| (low..=high).contains(it))
        })
    }

    pub fn choice<T: Copy>(&mut self, key: &str, known: &[(&str, T)]) -> Result<Option<T>, String> {
        let names = Vec::from_iter(known.iter().map(|(name, _)| *name)).join(", ");
        self.typed(key, &format!("one of {names}"), |value| {
            let found = known.iter().find(|(name, _)| value.as_str() == Some(name));
            found.map(|(_, choice)| *choice)
        })
    }

    /// An encoded AMQP table; empty if the key is absent.
    pub fn table(&mut self, key: &str) -> Result<Vec<u8>, String> {
        let table = self.typed(key, "an object of arguments", |value| match value {
            Value::Array(items) if items.is_empty() => Some(Vec::new()),
            _ => table_of_json(&value.to_string()),
        });
        table.map(Option::unwrap_or_default)
    }

    /// Refuses the keys that were not read.
    pub fn finish(self) -> Result<(), String> {
        let keys = self.members.into_iter().flat_map(Map::keys);
        let unknown = Vec::from_iter(keys.filter(|key| !self.read.contains(key.as_str())));
        match unknown.is_empty() {
            true => Ok(()),
            false => Err(format!("Unrecognised terms {unknown:?}")),
        }
    }
}
