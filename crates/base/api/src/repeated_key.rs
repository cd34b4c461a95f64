//! Finds a key that an object of a JSON text has twice. The parser limits the depth.

use std::collections::HashSet;
use std::fmt;

use serde::de::{DeserializeSeed, Deserializer, Error, MapAccess, SeqAccess, Visitor};

/// The first such key, before any error in the text.
pub(crate) fn find(text: &[u8]) -> Option<String> {
    let mut found = None;
    // The search ends with an error when it has found one.
    let _ =
        RepeatedKeySearch(&mut found).deserialize(&mut serde_json::Deserializer::from_slice(text));
    found
}

struct RepeatedKeySearch<'a>(&'a mut Option<String>);

impl<'de> DeserializeSeed<'de> for RepeatedKeySearch<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, text: D) -> Result<(), D::Error> {
        text.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for RepeatedKeySearch<'_> {
    type Value = ();

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("JSON")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<(), A::Error> {
        let mut keys = HashSet::new();
        while let Some(key) = fields.next_key::<String>()? {
            *self.0 = keys.replace(key);
            if self.0.is_some() {
                return Err(Error::custom("a repeated key"));
            }
            fields.next_value_seed(RepeatedKeySearch(self.0))?;
        }
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<(), A::Error> {
        while items
            .next_element_seed(RepeatedKeySearch(self.0))?
            .is_some()
        {}
        Ok(())
    }

    fn visit_unit<E>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_bool<E>(self, _: bool) -> Result<(), E> {
        Ok(())
    }

    fn visit_i64<E>(self, _: i64) -> Result<(), E> {
        Ok(())
    }

    fn visit_u64<E>(self, _: u64) -> Result<(), E> {
        Ok(())
    }

    fn visit_f64<E>(self, _: f64) -> Result<(), E> {
        Ok(())
    }

    fn visit_str<E>(self, _: &str) -> Result<(), E> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_key_of_the_same_object_is_repeated() {
        for (text, key) in [
            (r#"{"a": {"a": 1}, "b": [{"a": 1}, {"a": 2}]}"#, None),
            (
                r#"{"a": [null, true, -1, 1, 0.5, "a"], "\u0061": 2}"#,
                Some("a"),
            ),
            (r#"[{"a": {"b": 1, "b": 1}, "c": 1}]"#, Some("b")),
            (&"[".repeat(100_000), None),
        ] {
            assert_eq!(find(text.as_bytes()).as_deref(), key);
        }
    }
}
