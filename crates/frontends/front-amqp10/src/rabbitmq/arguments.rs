//! Arguments of declarations and consumers, as the tables of AMQP 0-9-1 in which they are checked and stored.
//!
//! Unlike the headers of a message, an argument is refused if a table cannot hold its value.

use amqp::{AmqpValue, AmqpValueRef, ShortString, Table, TableRef};
use amqp10::{Amqp10Encoder, Map, Value};
use declarations::rabbitmq::error::AmqpError;

/// Returns an encoded table.
pub(super) fn to_table(map: Map<'_>) -> Result<Vec<u8>, AmqpError> {
    let bytes = table(map)?.to_bytes();
    TableRef::parse(&bytes)
        .map_err(|_| AmqpError::precondition("the arguments are nested too deeply"))?;
    Ok(bytes)
}

fn table(map: Map<'_>) -> Result<Table, AmqpError> {
    let mut table = Table::new();
    for (key, value) in map {
        let name = key.as_str().unwrap_or_default();
        let unsupported = || AmqpError::precondition(format!("unsupported argument '{name:.100}'"));
        let key = key.as_str().and_then(|key| ShortString::new(key).ok());
        table.push(
            key.ok_or_else(unsupported)?,
            field(value).ok_or_else(unsupported)?,
        );
    }
    Ok(table)
}

/// `None` for a type or a number that tables lack.
pub(super) fn field(value: Value<'_>) -> Option<AmqpValue> {
    Some(match value {
        Value::Null => AmqpValue::Void,
        Value::Bool(value) => AmqpValue::Bool(value),
        Value::Byte(value) => AmqpValue::I8(value),
        Value::Ubyte(value) => AmqpValue::U8(value),
        Value::Short(value) => AmqpValue::I16(value),
        Value::Ushort(value) => AmqpValue::U16(value),
        Value::Int(value) => AmqpValue::I32(value),
        Value::Uint(value) => AmqpValue::U32(value),
        Value::Long(value) => AmqpValue::I64(value),
        Value::Ulong(value) => AmqpValue::I64(value.try_into().ok()?),
        Value::Float(value) => AmqpValue::F32(value),
        Value::Double(value) => AmqpValue::F64(value),
        Value::Timestamp(ms) => AmqpValue::Timestamp(u64::try_from(ms).ok()? / 1000),
        Value::Binary(bytes) => AmqpValue::Bytes(bytes.to_vec()),
        Value::String(text) | Value::Symbol(text) => text.into(),
        Value::List(list) => AmqpValue::Array(list.iter().map(field).collect::<Option<_>>()?),
        Value::Array(array) => AmqpValue::Array(array.iter().map(field).collect::<Option<_>>()?),
        Value::Map(map) => AmqpValue::Table(table(map).ok()?),
        Value::Decimal32(_)
        | Value::Decimal64(_)
        | Value::Decimal128(_)
        | Value::Char(_)
        | Value::Uuid(_)
        | Value::Described(_) => return None,
    })
}

/// Adds the entries of a table to a map, with strings as keys.
pub(super) fn write_entries(table: TableRef<'_>, map: &mut Amqp10Encoder<'_>) {
    for (key, value) in table.entries() {
        write_field(
            value,
            map.value(Value::String(&String::from_utf8_lossy(key))),
        );
    }
}

fn write_field(field: AmqpValueRef<'_>, encoder: &mut Amqp10Encoder<'_>) {
    match field {
        AmqpValueRef::Void => encoder.value(Value::Null),
        AmqpValueRef::Bool(value) => encoder.value(Value::Bool(value)),
        AmqpValueRef::I8(value) => encoder.value(Value::Byte(value)),
        AmqpValueRef::U8(value) => encoder.value(Value::Ubyte(value)),
        AmqpValueRef::I16(value) => encoder.value(Value::Short(value)),
        AmqpValueRef::U16(value) => encoder.value(Value::Ushort(value)),
        AmqpValueRef::I32(value) => encoder.value(Value::Int(value)),
        AmqpValueRef::U32(value) => encoder.value(Value::Uint(value)),
        AmqpValueRef::I64(value) => encoder.value(Value::Long(value)),
        AmqpValueRef::F32(value) => encoder.value(Value::Float(value)),
        AmqpValueRef::F64(value) => encoder.value(Value::Double(value)),
        AmqpValueRef::Decimal { scale, value } => {
            encoder.value(Value::Double(f64::from(value) / 10f64.powi(scale.into())))
        }
        AmqpValueRef::Timestamp(seconds) => {
            encoder.value(Value::Timestamp(seconds.cast_signed().saturating_mul(1000)))
        }
        AmqpValueRef::LongString(bytes) => {
            encoder.value(str::from_utf8(bytes).map_or(Value::Binary(bytes), Value::String))
        }
        AmqpValueRef::Bytes(bytes) => encoder.value(Value::Binary(bytes)),
        AmqpValueRef::Array(array) => {
            encoder.list(|list| array.values().for_each(|item| write_field(item, list)))
        }
        AmqpValueRef::Table(table) => encoder.map(|map| write_entries(table, map)),
    };
}
