//! Sorts the rows of a list by small copies of some fields, which are charged to the request.

use std::cmp::Ordering;

use control::page::sorted_part;
use serde_json::{Value, json};

use crate::answer_writer::too_large;
use crate::memory::RequestMemory;
use crate::reply::ApiError;

/// A value, and the block of its text without the text.
const KEY_BYTES: usize = 64;

/// The keys of the rows so far.
pub(super) struct ChargedKeys<'r> {
    memory: &'r RequestMemory,
    keys: Vec<SortKeys>,
    bytes: usize,
}

impl<'r> ChargedKeys<'r> {
    pub fn new(memory: &'r RequestMemory) -> ChargedKeys<'r> {
        let (keys, bytes) = (Vec::new(), 0);
        ChargedKeys {
            memory,
            keys,
            bytes,
        }
    }

    pub fn add(&mut self, row: &Value, fields: &[&str]) -> Result<(), ApiError> {
        let keys = SortKeys::of(row, fields);
        let bytes = |key: &Value| KEY_BYTES + key.as_str().map_or(0, str::len);
        self.bytes += keys.0.iter().map(bytes).sum::<usize>();
        self.keys.push(keys);
        (self.memory.admits_answer(self.bytes).then_some(())).ok_or_else(too_large)
    }

    /// Equal rows keep their order.
    pub fn sort(self, indexes: &mut [usize]) {
        indexes.sort_by_key(|at| &self.keys[*at]);
        self.memory.shrink_answer(0);
    }
}

/// The values by which a row is sorted. A missing one is 0.
struct SortKeys(Vec<Value>);

impl SortKeys {
    fn of(row: &Value, fields: &[&str]) -> SortKeys {
        let value = |field: &&str| {
            let mut parts = field.split('.');
            let found = parts.try_fold(row, |value, part| value.get(part));
            match found {
                None => json!(0),
                Some(Value::String(text)) => sorted_part(text).into(),
                // Only their type is compared.
                Some(Value::Object(_)) => json!({}),
                Some(Value::Array(_)) => json!([]),
                Some(other) => other.clone(),
            }
        };
        SortKeys(fields.iter().map(value).collect())
    }
}

impl Ord for SortKeys {
    fn cmp(&self, other: &SortKeys) -> Ordering {
        let pairs = self.0.iter().zip(&other.0);
        let mut orders = pairs.map(|(one, other)| compare(one, other));
        orders
            .find(|order| order.is_ne())
            .unwrap_or(Ordering::Equal)
    }
}

impl PartialOrd for SortKeys {
    fn partial_cmp(&self, other: &SortKeys) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for SortKeys {
    fn eq(&self, other: &SortKeys) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for SortKeys {}

/// The order of Erlang's terms: numbers, atoms, maps, lists, texts.
fn compare(one: &Value, other: &Value) -> Ordering {
    let rank = |value: &Value| match value {
        Value::Number(_) => 0,
        Value::Bool(false) => 1,
        Value::Null => 2,
        Value::Bool(true) => 3,
        Value::Object(_) => 4,
        Value::Array(_) => 5,
        Value::String(_) => 6,
    };
    match (one, other) {
        (Value::Number(one), Value::Number(other)) => {
            let number = |value: &serde_json::Number| value.as_f64().unwrap_or(0.0);
            number(one).total_cmp(&number(other))
        }
        (Value::String(one), Value::String(other)) => one.cmp(other),
        (one, other) => rank(one).cmp(&rank(other)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_are_sorted_like_terms() {
        let mut rows = [
            json!({"a": {"b": "x"}}),
            json!({"a": {"b": 2.5}}),
            json!({"a": 1}),
            json!({"a": {"b": true}}),
            json!({"a": {"b": null}}),
            json!({"a": {"b": -1}}),
        ];
        rows.sort_by_cached_key(|row| SortKeys::of(row, &["a.b"]));
        let sorted: Vec<_> = rows.iter().map(|row| row["a"]["b"].clone()).collect();
        let expected = [
            json!(-1),
            json!(null),
            json!(2.5),
            json!(null),
            json!(true),
            json!("x"),
        ];
        assert_eq!(sorted, expected, "a missing field is 0, and null an atom");
    }
}
