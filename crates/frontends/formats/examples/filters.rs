//! Compares the results of our filters with those of Apache's own classes. The foreign programs
//! `filters.Selectors` and `filters.Sql92` write theirs to a file (argument `out=`): `cargo run
//! --release -p formats --example filters < FILE`.

use std::collections::HashMap;
use std::io::{self, BufRead};
use std::process::ExitCode;

use broker::filter::Predicate;
use broker::properties::{Properties, Value};
use broker::work::WorkAccount;
use formats::selector;

/// Maximum number of differences to print.
const SHOWN_MAX: u64 = 40;

enum PropertyValue {
    Null,
    Bool(bool),
    Int(i64),
    Long(i64),
    Float(f32),
    Double(f64),
    Text(String),
}

#[derive(Default)]
struct FilterMessage(HashMap<String, PropertyValue>);

impl Properties for FilterMessage {
    fn property(&self, name: &str) -> Option<Value<'_>> {
        Some(match self.0.get(name)? {
            PropertyValue::Null => Value::Null,
            PropertyValue::Bool(value) => Value::Bool(*value),
            PropertyValue::Int(value) => Value::Int(*value),
            PropertyValue::Long(value) => Value::Long(*value),
            PropertyValue::Float(value) => Value::Float(f64::from(*value)),
            PropertyValue::Double(value) => Value::Double(*value),
            PropertyValue::Text(value) => Value::Text(value),
        })
    }
}

fn main() -> ExitCode {
    let mut parse: fn(&str) -> Option<Option<Predicate>> = |_| None;
    let mut messages: Vec<(FilterMessage, String)> = Vec::new();
    let (mut verdicts, mut disagreements) = (0_u64, 0_u64);
    for line in io::stdin().lock().lines() {
        let line = line.expect("readable input");
        let fields: Vec<&str> = line.split('\t').collect();
        match fields[..] {
            ["dialect", "jms"] => {
                parse = |text| selector::parse(text, &WorkAccount::default()).ok()
            }
            ["dialect", _] => {
                parse = |text| {
                    selector::parse_sql92(text, &WorkAccount::default())
                        .ok()
                        .map(Some)
                }
            }
            ["messages"] => messages.clear(),
            ["message", ..] => messages.push((message(&fields[1..]), fields[1..].join(" "))),
            ["filter", theirs, text] => {
                let text = unescaped(text);
                let ours = match parse(&text) {
                    None => "invalid".to_owned(),
                    Some(None) => "1".repeat(messages.len()),
                    Some(Some(predicate)) => messages
                        .iter()
                        .map(|(message, _)| if predicate.matches(message) { '1' } else { '0' })
                        .collect(),
                };
                verdicts += ours.len() as u64;
                let Some(at) = difference(theirs, &ours) else {
                    continue;
                };
                disagreements += 1;
                if disagreements <= SHOWN_MAX {
                    let shown = messages.get(at).map_or("", |(_, shown)| shown);
                    println!("{text}\n    theirs {theirs}\n    ours   {ours}\n    {shown}");
                }
            }
            _ => panic!("no case: {line}"),
        }
    }
    println!("{verdicts} verdicts, {disagreements} filters in dispute");
    ExitCode::from(u8::from(disagreements > 0 || verdicts == 0))
}

/// The first message for which both have a result and the results differ.
fn difference(theirs: &str, ours: &str) -> Option<usize> {
    if theirs == "invalid" || ours == "invalid" {
        return (theirs != ours).then_some(0);
    }
    let mut pairs = theirs.chars().zip(ours.chars());
    pairs.position(|(theirs, ours)| theirs != '?' && theirs != ours)
}

fn message(fields: &[&str]) -> FilterMessage {
    let properties = fields.chunks_exact(3).map(|property| {
        let (name, text) = (property[0].to_owned(), unescaped(property[2]));
        let number = || text.parse().expect("a whole number");
        let value = match property[1] {
            "Null" => PropertyValue::Null,
            "Boolean" => PropertyValue::Bool(text == "true"),
            "Byte" | "Short" | "Integer" => PropertyValue::Int(number()),
            "Long" => PropertyValue::Long(number()),
            "Float" => PropertyValue::Float(text.parse().expect("a float")),
            "Double" => PropertyValue::Double(text.parse().expect("a double")),
            _ => PropertyValue::Text(text),
        };
        (name, value)
    });
    FilterMessage(properties.collect())
}

/// `\uXXXX` is one UTF-16 unit.
fn unescaped(text: &str) -> String {
    let mut units = Vec::new();
    let mut parts = text.split("\\u");
    units.extend(parts.next().unwrap_or_default().encode_utf16());
    for part in parts {
        let (unit, rest) = part.split_at(4);
        units.push(u16::from_str_radix(unit, 16).expect("four digits"));
        units.extend(rest.encode_utf16());
    }
    String::from_utf16_lossy(&units)
}
