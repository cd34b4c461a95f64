//! Replays the corpus of `fuzz/` without a fuzzer, and gives each field of its examples every other type.

#[path = "../../../../fuzz/targets/definitions.rs"]
mod definitions;
#[path = "../../../../fuzz/targets/policy.rs"]
mod policy;

use serde_json::{Value, json};

#[test]
fn definitions_corpus() {
    support::corpus::replay("definitions", definitions::run);
}

#[test]
fn policy_corpus() {
    support::corpus::replay("policy", policy::run);
}

/// The copies of a value in which one part, or the whole, is replaced.
fn with_one_replaced(value: &Value, others: &[Value]) -> Vec<Value> {
    let parts: Vec<String> = match value {
        Value::Object(fields) => fields.keys().cloned().collect(),
        Value::Array(items) => (0..items.len()).map(|place| place.to_string()).collect(),
        _ => Vec::new(),
    };
    let mut copies = others.to_vec();
    for pointer in parts.iter().map(|part| format!("/{part}")) {
        for part in with_one_replaced(value.pointer(&pointer).unwrap(), others) {
            let mut copy = value.clone();
            *copy.pointer_mut(&pointer).unwrap() = part;
            copies.push(copy);
        }
    }
    copies
}

#[test]
fn no_field_of_a_wrong_type_causes_a_panic() {
    let others = json!([null, true, -1, 1e300, u64::MAX, "text", [[]], { "a": {} }]);
    let document = support::corpus::text("definitions", "every-category");
    let document: Value = serde_json::from_str(&document).unwrap();
    let whole = definitions::import(&document);
    assert_eq!((whole.policies().count(), whole.binding_count()), (2, 1));
    for changed in with_one_replaced(&document, others.as_array().unwrap()) {
        definitions::import(&changed);
    }
}
