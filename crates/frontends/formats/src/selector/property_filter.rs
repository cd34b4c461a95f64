//! The two property filters of AMQP 1.0: maps of which all entries must match (Filter Expressions 1.0, section 4).
//!
//! Values are compared as in RabbitMQ: a timestamp is a number, and a UUID is its 16 bytes. A symbol must be passed as
//! bytes, because only a string can begin with `&p:` (prefix), `&s:` (suffix) or `&&` (an ampersand).

use broker::filter::{Comparison, HeaderMatch, HeaderRule, Literal, Operand, Predicate};
use broker::properties::Value;

use super::amqp_sql::{compared, like, push_literally};
use super::{Unparsable, within_limits};

/// The names by which the view of a message shows its sections.
pub(super) const PROPERTIES: &str = "@p.";
pub(super) const APPLICATION_PROPERTIES: &str = "@a.";
pub(super) const PRIORITY: &str = "@h.priority";

#[derive(Clone, Copy)]
pub(super) enum PropertyFieldType {
    Id,
    Text,
    Bytes,
    Number,
}

/// The fields of the section `properties`.
pub(super) const FIELDS: [(&str, PropertyFieldType); 13] = [
    ("message-id", PropertyFieldType::Id),
    ("user-id", PropertyFieldType::Bytes),
    ("to", PropertyFieldType::Text),
    ("subject", PropertyFieldType::Text),
    ("reply-to", PropertyFieldType::Text),
    ("correlation-id", PropertyFieldType::Id),
    ("content-type", PropertyFieldType::Bytes),
    ("content-encoding", PropertyFieldType::Bytes),
    ("absolute-expiry-time", PropertyFieldType::Number),
    ("creation-time", PropertyFieldType::Number),
    ("group-id", PropertyFieldType::Text),
    ("group-sequence", PropertyFieldType::Number),
    ("reply-to-group-id", PropertyFieldType::Text),
];

impl PropertyFieldType {
    fn admits(self, value: Value<'_>) -> bool {
        let is_number = matches!(value, Value::Int(_) | Value::Long(_) | Value::Double(_));
        match self {
            PropertyFieldType::Id => is_number || value.as_bytes().is_some(),
            PropertyFieldType::Text => matches!(value, Value::Text(_)),
            PropertyFieldType::Bytes => matches!(value, Value::Bytes(_)),
            PropertyFieldType::Number => is_number,
        }
    }
}

/// An `amqp:properties-filter`. Its keys are the names of fields, such as `message-id`.
pub fn properties_filter(entries: &[(&str, Value<'_>)]) -> Result<Predicate, Unparsable> {
    for (name, value) in entries {
        match FIELDS.iter().find(|(field, _)| field == name) {
            Some((_, field_type)) if field_type.admits(*value) => {}
            Some(_) => return Err(invalid("the value has not the type of its field")),
            None => return Err(invalid("unknown field")),
        }
    }
    all_of(PROPERTIES, entries)
}

/// An `amqp:application-properties-filter`. With a null value, the property only has to exist.
pub fn application_properties_filter(
    entries: &[(&str, Value<'_>)],
) -> Result<Predicate, Unparsable> {
    all_of(APPLICATION_PROPERTIES, entries)
}

fn invalid(reason: &'static str) -> Unparsable {
    Unparsable { at: 0, reason }
}

fn all_of(section: &str, entries: &[(&str, Value<'_>)]) -> Result<Predicate, Unparsable> {
    if entries.is_empty() {
        return Err(invalid("the filter is empty"));
    }
    let sizes = entries
        .iter()
        .map(|(name, value)| 1 + name.len() + value.as_bytes().map_or(0, <[u8]>::len));
    within_limits(sizes.sum(), || {
        let parts = entries
            .iter()
            .map(|(name, value)| entry([section, name].concat().into(), *value));
        parts.collect::<Result<_, _>>().map(Predicate::And)
    })
}

fn entry(name: Box<str>, value: Value<'_>) -> Result<Predicate, Unparsable> {
    let literal = match value {
        Value::Null => {
            let (rule, criteria) = (HeaderRule::All, vec![HeaderMatch { name, value: None }]);
            return Ok(Predicate::Headers { rule, criteria });
        }
        Value::Text(text) => match text.strip_prefix('&') {
            None => Literal::Text(text.into()),
            Some(rest) if rest.starts_with('&') => Literal::Text(rest.into()),
            Some(rest) => return affix(name, rest),
        },
        Value::Bool(truth) => Literal::Bool(truth),
        Value::Int(number) | Value::Long(number) => Literal::Long(number),
        Value::Float(number) | Value::Double(number) => Literal::Double(number),
        Value::Bytes(bytes) => Literal::Bytes(bytes.into()),
        Value::Structure(_) | Value::Other => return Err(invalid("a simple value is expected")),
    };
    Ok(compared(
        Operand::Property(name),
        Comparison::Equal,
        Operand::Literal(literal),
    ))
}

/// `text` follows the ampersand.
fn affix(name: Box<str>, text: &str) -> Result<Predicate, Unparsable> {
    let (before, part, behind) = match text.split_at_checked(2) {
        Some(("p:", prefix)) => ("", prefix, "%"),
        Some(("s:", suffix)) => ("%", suffix, ""),
        Some(_) | None => return Err(invalid("&p:, &s: or && is expected")),
    };
    let mut pattern = String::from(before);
    part.chars()
        .for_each(|letter| push_literally(&mut pattern, letter));
    Ok(like(Operand::Property(name), pattern + behind))
}
