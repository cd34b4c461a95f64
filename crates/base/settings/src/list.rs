//! Keys with one or more values, for `#[serde(with = "list")]`.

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

impl OneOrMore {
    fn parse<T: FromStr<Err: Display>, E: Error>(self) -> Result<Vec<T>, E> {
        let parse = |part: &str| part.parse().map_err(E::custom);
        match self {
            OneOrMore::One(text) => {
                let parts = text.split(',').map(str::trim);
                parts.filter(|part| !part.is_empty()).map(parse).collect()
            }
            OneOrMore::More(parts) => parts.iter().map(String::as_str).map(parse).collect(),
        }
    }
}

/// Reads a list, or a comma-separated text from an environment variable or a flag.
pub fn deserialize<'de, D, T>(deserializer: D) -> Result<Vec<T>, D::Error>
where
    D: Deserializer<'de>,
    T: FromStr<Err: Display>,
{
    OneOrMore::deserialize(deserializer)?.parse()
}

/// Writes a list as [`deserialize`] reads it.
pub fn serialize<T: Display, S: Serializer>(values: &[T], to: S) -> Result<S::Ok, S::Error> {
    to.collect_seq(values.iter().map(ToString::to_string))
}

/// A list that may be absent. A cluster stores that as `null`.
pub mod optional {
    use super::{Deserialize, Deserializer, Display, FromStr, OneOrMore, Serializer};

    pub fn deserialize<'de, D, T>(from: D) -> Result<Option<Vec<T>>, D::Error>
    where
        D: Deserializer<'de>,
        T: FromStr<Err: Display>,
    {
        Option::deserialize(from)?.map(OneOrMore::parse).transpose()
    }

    pub fn serialize<T: Display, S: Serializer>(
        values: &Option<Vec<T>>,
        to: S,
    ) -> Result<S::Ok, S::Error> {
        match values {
            Some(values) => super::serialize(values, to),
            None => to.serialize_none(),
        }
    }
}
