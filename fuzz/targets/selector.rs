//! Filters of all dialects: a filter that parses must be within the limits for stored filters,
//! survive the log, and be evaluable.

use broker::filter::{FilterLimits, Predicate};
use broker::properties::{Properties, Value};
use broker::work::WorkAccount;
use formats::selector::{self, Unparsable};

/// A message with values of every type. The first letter of a property's name selects the type.
struct FilterMessage;

impl Properties for FilterMessage {
    fn property(&self, name: &str) -> Option<Value<'_>> {
        Some(match name.trim_start_matches("@a.").as_bytes().first()? {
            b'a' => Value::Null,
            b'b' => Value::Bool(true),
            b'c' => Value::Int(-1),
            b'd' => Value::Int(i64::from(i32::MIN)),
            b'e' => Value::Long(i64::MIN),
            b'f' => Value::Float(0.5),
            b'g' => Value::Double(f64::NAN),
            b'h' => Value::Text("it's 100% _text_"),
            b'i' => Value::Bytes(b"bytes"),
            b'j' => Value::Other,
            _ => return None,
        })
    }
}

pub fn run(data: &[u8]) {
    let Ok(text) = std::str::from_utf8(data) else {
        return;
    };
    let work = &WorkAccount::default();
    match selector::parse(text, work).transpose() {
        Some(parsed) => check(text, parsed),
        None => assert!(text.trim().is_empty()),
    }
    check(text, selector::parse_sql92(text, work));
    check(text, selector::parse_amqp_sql(text, work));
}

fn check(text: &str, parsed: Result<Predicate, Unparsable>) {
    let predicate = match parsed {
        Ok(predicate) => predicate,
        Err(unparsable) => return assert!(unparsable.at <= text.len()),
    };
    let mut bytes = Vec::new();
    predicate.encode(&mut bytes);
    let again =
        Predicate::decode(&bytes, FilterLimits::STORED).expect("what is accepted survives the log");
    assert_eq!(format!("{again:?}"), format!("{predicate:?}"));
    assert_eq!(
        predicate.matches(&FilterMessage),
        again.matches(&FilterMessage)
    );
    assert!(predicate.check(FilterLimits::STORED).is_ok());
}
