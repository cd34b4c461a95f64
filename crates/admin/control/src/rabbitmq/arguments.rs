//! Field tables as JSON, as RabbitMQ converts them.

use amqp::table::TABLE_DEPTH_MAX;
use amqp::{AmqpValue, AmqpValueRef, ShortString, Table, TableRef};
use api::rabbitmq::{FreeFields, TypedFields};
use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde_json::{Map, Value, json};

/// An encoded table as an object from which [`to_table`] makes it again: in definitions.
pub(crate) fn to_json(table: &[u8]) -> FreeFields {
    object(TableRef::parse(table).unwrap_or_default())
}

/// The same as RabbitMQ's HTTP API shows it.
pub(crate) fn to_shown_json(table: &[u8]) -> FreeFields {
    let mut fields = to_json(table);
    fields.values_mut().for_each(show_void);
    fields
}

/// RabbitMQ shows a field without a value as the text `undefined`.
pub fn show_void(value: &mut Value) {
    match value {
        Value::Null => *value = "undefined".into(),
        Value::Array(values) => values.iter_mut().for_each(show_void),
        Value::Object(fields) => fields.values_mut().for_each(show_void),
        Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

/// An encoded table as an array of names, types and values: in the output of `rabbitmqctl`.
pub(super) fn to_typed_json(table: &[u8]) -> TypedFields {
    typed_entries(TableRef::parse(table).unwrap_or_default())
}

fn object(table: TableRef<'_>) -> FreeFields {
    let entry = |(name, value)| (text(name), plain(value));
    table.entries().map(entry).collect()
}

fn typed_entries(table: TableRef<'_>) -> TypedFields {
    let entry = |(name, value): (&[u8], AmqpValueRef<'_>)| {
        let shown = match value {
            AmqpValueRef::Table(table) => typed_entries(table).into(),
            other => plain(other),
        };
        json!([text(name), value.type_name(), shown])
    };
    table.entries().map(entry).collect()
}

fn plain(value: AmqpValueRef<'_>) -> Value {
    match value {
        AmqpValueRef::Bool(value) => value.into(),
        AmqpValueRef::I8(_)
        | AmqpValueRef::U8(_)
        | AmqpValueRef::I16(_)
        | AmqpValueRef::U16(_)
        | AmqpValueRef::I32(_)
        | AmqpValueRef::U32(_)
        | AmqpValueRef::I64(_) => value.as_int().into(),
        AmqpValueRef::F32(value) => value.into(),
        AmqpValueRef::F64(value) => value.into(),
        AmqpValueRef::Decimal { scale, value } => {
            (f64::from(value) / 10f64.powi(scale.into())).into()
        }
        AmqpValueRef::LongString(octets) => text(octets).into(),
        AmqpValueRef::Bytes(octets) => BASE64.encode(octets).into(),
        AmqpValueRef::Timestamp(seconds) => seconds.into(),
        AmqpValueRef::Table(table) => object(table).into(),
        AmqpValueRef::Array(array) => array.values().map(plain).collect(),
        AmqpValueRef::Void => Value::Null,
    }
}

fn text(octets: &[u8]) -> String {
    String::from_utf8_lossy(octets).into_owned()
}

/// The table that RabbitMQ makes of an object. The error names the wrong field.
pub fn to_table(fields: &Map<String, Value>) -> Result<Table, String> {
    let table = nested_table(fields)?;
    match table.depth() <= TABLE_DEPTH_MAX {
        true => Ok(table),
        false => Err(format!(
            "arguments are nested deeper than {TABLE_DEPTH_MAX} levels"
        )),
    }
}

fn nested_table(fields: &Map<String, Value>) -> Result<Table, String> {
    let entry = |(name, value): (&String, &Value)| {
        let name = ShortString::new(name)
            .map_err(|_| format!("the name of argument \"{name}\" is too long"))?;
        Ok((name, to_value(value)?))
    };
    fields
        .iter()
        .map(entry)
        .collect::<Result<_, String>>()
        .map(Table)
}

fn to_value(value: &Value) -> Result<AmqpValue, String> {
    Ok(match value {
        Value::Null => AmqpValue::Void,
        Value::Bool(value) => AmqpValue::Bool(*value),
        Value::Number(number) => match (number.as_i64(), number.as_f64()) {
            (Some(value), _) => AmqpValue::I64(value),
            (None, Some(value)) => AmqpValue::F64(value),
            (None, None) => return Err(format!("the number {number} is too large")),
        },
        Value::String(text) => text.as_str().into(),
        Value::Array(values) => {
            AmqpValue::Array(values.iter().map(to_value).collect::<Result<_, _>>()?)
        }
        Value::Object(fields) => AmqpValue::Table(nested_table(fields)?),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arguments_survive_both_conversions() {
        let arguments = json!({
            "alternate-exchange": "lost",
            "flag": true,
            "list": [1, "a", null],
            "nested": {"ratio": 0.5},
            "x-max-length": 5,
        });
        let table = to_table(arguments.as_object().unwrap()).unwrap().to_bytes();
        assert_eq!(json!(to_json(&table)), arguments);
        let typed = json!([
            ["alternate-exchange", "longstr", "lost"],
            ["flag", "bool", true],
            ["list", "array", [1, "a", null]],
            ["nested", "table", [["ratio", "double", 0.5]]],
            ["x-max-length", "long", 5],
        ]);
        assert_eq!(json!(to_typed_json(&table)), typed);
        let long = json!({ "x".repeat(256): 1 });
        assert!(to_table(long.as_object().unwrap()).is_err());
        let nested = |levels: usize| (1..levels).fold(json!({}), |inner, _| json!({ "a": inner }));
        for (levels, is_accepted) in [(TABLE_DEPTH_MAX, true), (TABLE_DEPTH_MAX + 1, false)] {
            let table = to_table(nested(levels).as_object().unwrap());
            assert_eq!(table.is_ok(), is_accepted, "{levels}");
            if let Ok(table) = table {
                assert!(TableRef::parse(&table.to_bytes()).is_ok());
            }
        }
    }
}
