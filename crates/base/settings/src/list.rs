//! Deserializers and serializers for keys with one or more values.

use std::fmt::Display;
use std::str::FromStr;

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serializer};

#[derive(Deserialize)]
#[serde(untagged)]
enum OneOrMore {
    One(String),
    More(Vec<String>),
}

/// Reads a list, or a comma-separated text from an environment variable or a flag.
pub fn one_or_more<'de, D, T>(deserializer: D) -> Result<Vec<T>, D::Error>
where
    D: Deserializer<'de>,
    T: FromStr<Err: Display>,
{
    let parts = match OneOrMore::deserialize(deserializer)? {
        OneOrMore::One(text) => text
            .split(',')
            .map(str::trim)
            .filter(|part| !part.is_empty())
            .map(String::from)
            .collect(),
        OneOrMore::More(parts) => parts,
    };
    parts
        .iter()
        .map(|part| part.parse().map_err(D::Error::custom))
        .collect()
}

/// Like [`one_or_more`], for a key that may be absent.
pub fn optional<'de, D, T>(deserializer: D) -> Result<Option<Vec<T>>, D::Error>
where
    D: Deserializer<'de>,
    T: FromStr<Err: Display>,
{
    one_or_more(deserializer).map(Some)
}

/// Writes a list as [`one_or_more`] reads it.
pub fn texts<T: Display, S: Serializer>(values: &[T], to: S) -> Result<S::Ok, S::Error> {
    to.collect_seq(values.iter().map(ToString::to_string))
}

pub fn optional_texts<T: Display, S: Serializer>(
    values: &Option<Vec<T>>,
    to: S,
) -> Result<S::Ok, S::Error> {
    match values {
        Some(values) => texts(values, to),
        None => to.serialize_none(),
    }
}
