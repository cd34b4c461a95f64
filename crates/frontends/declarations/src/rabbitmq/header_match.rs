//! Converts the arguments of a binding to a headers exchange into a filter.

use std::sync::Arc;

use amqp::{AmqpValueRef, TableRef};
use broker::filter::{FilterLimits, HeaderMatch, HeaderRule, Literal, Predicate};
use formats::convert::from_amqp::decimal;

use super::equivalence::erlang;
use super::error::AmqpError;

const MATCH: &str = "x-match";

/// Reads `x-match` and the criteria. `all` and `any` ignore arguments that start with `x-`; the
/// `-with-x` forms ignore only `x-match` itself.
pub(super) fn predicate(table: TableRef<'_>) -> Result<Arc<Predicate>, AmqpError> {
    let (rule, with_x) = match table.find(MATCH) {
        None | Some(AmqpValueRef::LongString(b"all")) => (HeaderRule::All, false),
        Some(AmqpValueRef::LongString(b"any")) => (HeaderRule::Any, false),
        Some(AmqpValueRef::LongString(b"all-with-x")) => (HeaderRule::All, true),
        Some(AmqpValueRef::LongString(b"any-with-x")) => (HeaderRule::Any, true),
        Some(AmqpValueRef::LongString(other)) => {
            return Err(AmqpError::precondition(format!(
                "Invalid x-match field value <<\"{}\">>; expected all, any, all-with-x, or \
                 any-with-x",
                String::from_utf8_lossy(other)
            )));
        }
        Some(other) => {
            return Err(AmqpError::precondition(format!(
                "Invalid x-match field type {} (value {}); expected longstr",
                other.type_name(),
                erlang(other)
            )));
        }
    };
    let mut criteria = Vec::new();
    for (name, value) in table.entries() {
        if name == MATCH.as_bytes() || (!with_x && name.starts_with(b"x-")) {
            continue;
        }
        let name = String::from_utf8_lossy(name).into();
        let value = literal(value);
        criteria.push(HeaderMatch { name, value });
    }
    let predicate = Predicate::Headers { rule, criteria };
    predicate.check(FilterLimits::STORED)?;
    Ok(Arc::new(predicate))
}

/// The value that the header must have; `None` if it only has to exist.
///
/// Since RabbitMQ 4, a timestamp in a binding counts as seconds, and one in a message as
/// milliseconds. So the two never match; both match numbers.
fn literal(value: AmqpValueRef<'_>) -> Option<Literal> {
    Some(match value {
        AmqpValueRef::Void => return None,
        AmqpValueRef::Decimal { scale, value } => Literal::Double(decimal(scale, value)),
        AmqpValueRef::Timestamp(seconds) => Literal::Long(seconds as i64),
        AmqpValueRef::Table(table) => Literal::Structure(table.as_bytes().into()),
        AmqpValueRef::Array(array) => Literal::Structure(array.as_bytes().into()),
        AmqpValueRef::Bool(value) => Literal::Bool(value),
        AmqpValueRef::I8(value) => Literal::Int(value.into()),
        AmqpValueRef::U8(value) => Literal::Int(value.into()),
        AmqpValueRef::I16(value) => Literal::Int(value.into()),
        AmqpValueRef::U16(value) => Literal::Int(value.into()),
        AmqpValueRef::I32(value) => Literal::Int(value),
        AmqpValueRef::U32(value) => Literal::Long(value.into()),
        AmqpValueRef::I64(value) => Literal::Long(value),
        AmqpValueRef::F32(value) => Literal::Double(value.into()),
        AmqpValueRef::F64(value) => Literal::Double(value),
        AmqpValueRef::Bytes(octets) => Literal::Bytes(octets.into()),
        AmqpValueRef::LongString(octets) => match str::from_utf8(octets) {
            Ok(text) => Literal::Text(text.into()),
            Err(_) => Literal::Bytes(octets.into()),
        },
    })
}
