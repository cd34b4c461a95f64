//! Describes the MBeans with their attributes and operations.

use std::collections::{BTreeMap, HashMap};

use serde_json::{Map, Value, json};

use super::read::select;
use super::room::AnswerRoom;
use crate::activemq::mbeans::attribute::JavaType;
use crate::activemq::mbeans::operations::MbeanOperation;
use crate::activemq::mbeans::{DOMAIN, JmxFailure, Mbean, MbeanServer, ObjectName, operations};

/// The part at this path of the descriptions by domain and name, as JSON. Nothing else is made. `depth`
/// is at least 1.
pub(super) fn at(
    server: &MbeanServer<'_>,
    path: &[String],
    depth: usize,
    room: AnswerRoom<'_>,
) -> Result<String, JmxFailure> {
    match path {
        [] => {
            let domain = of_domain(server, depth - 1, room);
            room.object([domain.map(|text| (DOMAIN.to_owned(), text))].into_iter())
        }
        [domain] if domain == DOMAIN => of_domain(server, depth, room),
        [_] => room.value(&json!({})),
        [domain, properties, inner @ ..] => {
            let found = match ObjectName::parse(&format!("{domain}:{properties}")) {
                Ok(name) if !name.is_pattern() => server.find(&name)?,
                Ok(_) | Err(_) => Vec::new(),
            };
            let part = found
                .first()
                .and_then(|mbean| select(described(mbean), inner).ok());
            room.value(&cut(part.unwrap_or_else(|| json!({})), depth))
        }
    }
}

fn of_domain(
    server: &MbeanServer<'_>,
    depth: usize,
    room: AnswerRoom<'_>,
) -> Result<String, JmxFailure> {
    let Some(depth) = depth.checked_sub(1) else {
        return room.value(&cut(json!({}), 0));
    };
    let mut all = server.all()?;
    all.extend(server.connectors_and_connections()?);
    let named = all
        .iter()
        .map(|mbean| (mbean.object_name(server).canonical_property_list(), mbean));
    // The MBeans of a class have the same description.
    let mut classes = HashMap::new();
    let members = named
        .collect::<BTreeMap<_, _>>()
        .into_iter()
        .map(|(name, mbean)| {
            let known = classes.entry(mbean.class());
            let text = known.or_insert_with(|| cut(described(mbean), depth).to_string());
            Ok((name, text.clone()))
        });
    room.object(members)
}

fn described(mbean: &Mbean) -> Value {
    let attributes = mbean.attributes().into_iter().map(|attribute| {
        let java_type = attribute.java_type.name();
        let row = json!({ "rw": false, "type": java_type, "desc": attribute.description });
        (attribute.name.to_owned(), row)
    });
    let mut operations: Map<String, Value> = Map::new();
    for operation in operations::of(mbean) {
        let row = operation_row(operation);
        match operations.get_mut(operation.name) {
            None => drop(operations.insert(operation.name.to_owned(), row)),
            // An overloaded operation has a list.
            Some(Value::Array(rows)) => rows.push(row),
            Some(first) => *first = json!([first.take(), row]),
        }
    }
    json!({
        "class": mbean.class(),
        "desc": mbean.description(),
        "attr": attributes.collect::<Map<_, _>>(),
        "op": operations,
    })
}

fn operation_row(operation: &MbeanOperation) -> Value {
    let parameter = |(name, java_type): &(&str, JavaType)| {
        let java_type = java_type.name();
        json!({ "name": name, "type": java_type, "desc": name })
    };
    let parameters: Vec<_> = operation.parameters.iter().map(parameter).collect();
    json!({
        "args": parameters,
        "ret": operation.returns.name(),
        "desc": operation.description,
    })
}

/// Replaces objects below a depth by 1.
fn cut(value: Value, depth: usize) -> Value {
    match (value, depth) {
        (Value::Object(_), 0) => "1".into(),
        (Value::Object(fields), depth) => fields
            .into_iter()
            .map(|(name, inner)| (name, cut(inner, depth - 1)))
            .collect::<Map<_, _>>()
            .into(),
        (other, _) => other,
    }
}
