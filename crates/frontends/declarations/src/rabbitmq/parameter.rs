//! Parameters that operators set. Their values are JSON.

use std::collections::BTreeMap;

use amqp::table::TABLE_DEPTH_MAX;
use amqp::{AmqpValue, ShortString, Table};
use broker::topology::Topology;
use remoting::json::{JsonLimits, JsonValue, from_slice};

pub const CLUSTER_NAME: &str = "cluster_name";

/// The reserved parameter with the name of a single node, or of the node that has founded the cluster.
pub const FIRST_NODE: &str = "\0rabbitmq/first-node";

/// The name that an operator gave the cluster, or else that of its first node.
pub fn cluster_name(topology: &Topology) -> String {
    let first_node = || from_slice(topology.parameter(FIRST_NODE)?.as_bytes()).ok();
    let name = given_cluster_name(topology).or_else(first_node);
    name.unwrap_or_else(|| "rabbit@localhost".into())
}

/// The name that an operator gave the cluster.
pub fn given_cluster_name(topology: &Topology) -> Option<String> {
    let json = topology.parameter(CLUSTER_NAME)?;
    from_slice(json.as_bytes()).ok()
}

/// The members of a parameter's object that are texts.
pub fn text_members(json: &str) -> BTreeMap<String, String> {
    let members: BTreeMap<String, serde_json::Value> =
        serde_json::from_str(json).unwrap_or_default();
    let texts = members.into_iter();
    let texts = texts.filter_map(|(name, value)| Some((name, value.as_str()?.to_owned())));
    texts.collect()
}

/// The value of a parameter as a field. One that does not fit into a field is text.
pub fn field(json: &str) -> AmqpValue {
    let limits = JsonLimits {
        // The value is a field of a table.
        depth_max: TABLE_DEPTH_MAX - 2,
        ..JsonLimits::default()
    };
    let value = JsonValue::parse(json.as_bytes(), limits).ok();
    let field = value.as_ref().and_then(convert);
    field.unwrap_or_else(|| json.into())
}

/// `None` if a key is too long.
fn convert(value: &JsonValue<'_>) -> Option<AmqpValue> {
    Some(match value {
        JsonValue::Null => AmqpValue::Void,
        JsonValue::Bool(value) => AmqpValue::Bool(*value),
        JsonValue::Bare(number) => match number.parse() {
            Ok(number) => AmqpValue::I64(number),
            Err(_) => AmqpValue::F64(number.parse().ok()?),
        },
        JsonValue::Text(text) => (&**text).into(),
        JsonValue::List(items) => {
            AmqpValue::Array(items.iter().map(convert).collect::<Option<_>>()?)
        }
        JsonValue::Map(members) => {
            let mut table = Table::new();
            for (key, value) in members {
                table.push(ShortString::new(key.as_text()?).ok()?, convert(value)?);
            }
            AmqpValue::Table(table)
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_keep_their_types() {
        let inner = Table::new().with("a", 1_i64).with("b", AmqpValue::F64(0.5));
        for (json, value) in [
            ("7", AmqpValue::I64(7)),
            ("\"text\"", "text".into()),
            ("null", AmqpValue::Void),
            (r#"{"a":1,"b":0.5}"#, AmqpValue::Table(inner)),
            ("[true]", AmqpValue::Array(vec![AmqpValue::Bool(true)])),
        ] {
            assert_eq!(field(json), value, "{json}");
        }
        let long = format!("{{\"{}\":1}}", "k".repeat(256));
        assert_eq!(field(&long), long.as_str().into());
        let deep = format!("{}{}", "[".repeat(100), "]".repeat(100));
        assert_eq!(field(&deep), deep.as_str().into());
    }
}
