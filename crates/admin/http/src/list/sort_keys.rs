//! Sorts the rows of a list by small copies of some fields, which are charged to the request.

use std::cmp::Ordering;

use control::page::sorted_part;
use serde_json::{Value, json};

use crate::answer_writer::too_large;
use crate::memory::RequestMemory;
use crate::reply::ApiError;

/// A value, and the block of its text without the text.
const KEY_BYTES: usize = 64;
/// The steps in which keys are charged.
const STEP_BYTES: usize = 4 << 10;

/// The keys of the rows so far.
pub(super) struct ChargedKeys<'r> {
    memory: &'r RequestMemory,
    /// Dotted.
    fields: Vec<&'r str>,
    /// Each row has one for each field.
    keys: Vec<Value>,
    bytes: usize,
    admitted_bytes: usize,
}

impl<'r> ChargedKeys<'r> {
    pub fn new(memory: &'r RequestMemory, fields: &[&'r str]) -> ChargedKeys<'r> {
        ChargedKeys {
            memory,
            fields: fields.to_vec(),
            keys: Vec::new(),
            bytes: 0,
            admitted_bytes: 0,
        }
    }

    pub fn add(&mut self, row: &Value) -> Result<(), ApiError> {
        for field in &self.fields {
            let key = key_of(row, field);
            self.bytes += KEY_BYTES + key.as_str().map_or(0, str::len);
            self.keys.push(key);
        }
        if self.bytes > self.admitted_bytes {
            self.admitted_bytes = self.bytes + STEP_BYTES;
            if !self.memory.admits_answer(self.admitted_bytes) {
                return Err(too_large());
            }
        }
        Ok(())
    }

    /// Equal rows keep their order.
    pub fn sort(self, indexes: &mut [usize]) {
        let width = self.fields.len();
        indexes.sort_by(|one, other| {
            let mut order = Ordering::Equal;
            let mut field = 0;
            while order.is_eq() && field < width {
                order = compare(
                    &self.keys[one * width + field],
                    &self.keys[other * width + field],
                );
                field += 1;
            }
            order
        });
        self.memory.shrink_answer(0);
    }
}

/// The value by which a row is sorted. A missing one is 0, and a number stands for itself.
fn key_of(row: &Value, field: &str) -> Value {
    if row.is_number() {
        return row.clone();
    }
    match field
        .split('.')
        .try_fold(row, |value, part| value.get(part))
    {
        None => json!(0),
        Some(Value::String(text)) => sorted_part(text).into(),
        // Only their type is compared.
        Some(Value::Object(_)) => json!({}),
        Some(Value::Array(_)) => json!([]),
        Some(other) => other.clone(),
    }
}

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
        rows.sort_by(|one, other| compare(&key_of(one, "a.b"), &key_of(other, "a.b")));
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
