//! Finds an operation by its name and parameters, and runs it.

use std::time::Instant;

use serde_json::Value;

use crate::activemq::ActivemqUser;
use crate::activemq::mbeans::operations::{MbeanOperation, OperationCall};
use crate::activemq::mbeans::{JmxFailure, MbeanServer, ObjectName, operations};
use crate::requested_change::RequestedChange;

pub(super) fn execute(
    server: &MbeanServer<'_>,
    name: &ObjectName,
    requested: &str,
    arguments: &[Value],
) -> Result<Value, JmxFailure> {
    let missing = || JmxFailure::no_mbean(name.to_string());
    let found = match name.is_pattern() {
        true => Vec::new(),
        false => server.find(name)?,
    };
    let mbean = found.first().ok_or_else(missing)?;
    let operation = resolve(operations::of(mbean), name, requested, arguments.len())?;
    let call = OperationCall {
        server,
        mbean,
        arguments,
    };
    let begun = Instant::now();
    let policy = &server.user.node.jolokia;
    let result = match policy.may_execute(operation.name, || mbean.object_name(server)) {
        true => (operation.run)(&call),
        false => Err(JmxFailure::forbidden(format!(
            "Operation {} forbidden for MBean {}",
            operation.name,
            name.canonical()
        ))),
    };
    if let Err(failure) = &result
        && operation.is_change()
    {
        let change = RequestedChange {
            action: operation.name,
            object: name.canonical(),
            vhost: None,
            begun,
        };
        let ActivemqUser {
            node, login, peer, ..
        } = server.user;
        change.refused(node, login, *peer, failure.text().to_owned());
    }
    result
}

/// An operation without types is the one with as many parameters as there are arguments. Jolokia
/// refuses it if there are others of this name.
fn resolve<'o>(
    all: &'o [MbeanOperation],
    mbean: &ObjectName,
    requested: &str,
    count: usize,
) -> Result<&'o MbeanOperation, JmxFailure> {
    let (name, types) = match requested
        .strip_suffix(')')
        .and_then(|text| text.split_once('('))
    {
        Some((name, types)) => (name, Some(types)),
        None => (requested, None),
    };
    let named: Vec<_> = all
        .iter()
        .filter(|operation| operation.name == name)
        .collect();
    let (mbean, written) = (mbean.canonical(), mbean);
    if named.is_empty() {
        return Err(JmxFailure::illegal_argument(format!(
            "No operation {name} found on MBean {mbean}"
        )));
    }
    let has_types = |operation: &&MbeanOperation, types: &str| {
        let types = types
            .split(',')
            .map(str::trim)
            .filter(|name| !name.is_empty());
        types.eq(operation.types())
    };
    let typed = |operation: &&MbeanOperation| types.is_none_or(|types| has_types(operation, types));
    let typed: Vec<_> = named.iter().copied().filter(typed).collect();
    let Some(first) = typed.first() else {
        let known: Vec<_> = named.iter().map(|one| one.signature()).collect();
        return Err(JmxFailure::illegal_argument(format!(
            "No operation {requested} on MBean {mbean} exists. Known signatures: {}",
            known.join(",")
        )));
    };
    let mut fitting = typed.iter().filter(|one| one.parameters.len() == count);
    fitting.next().copied().ok_or_else(|| {
        JmxFailure::illegal_argument(format!(
            "Invalid number of operation arguments. Operation {requested} on {written} requires {} \
             parameters, not {count} as given",
            first.parameters.len()
        ))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_operation_is_found_by_its_parameters() {
        let name = ObjectName::parse("d:a=1").unwrap();
        let found = |requested, count| {
            let found = resolve(&operations::QUEUE, &name, requested, count);
            found.map(MbeanOperation::signature)
        };
        for (requested, count, signature) in [
            ("purge", 0, "()"),
            ("purge()", 0, "()"),
            ("removeMatchingMessages", 2, "(java.lang.String,int)"),
            (
                "removeMatchingMessages(java.lang.String)",
                1,
                "(java.lang.String)",
            ),
            (
                "removeMatchingMessages(java.lang.String, int)",
                2,
                "(java.lang.String,int)",
            ),
        ] {
            assert_eq!(
                found(requested, count).as_deref(),
                Ok(signature),
                "{requested}"
            );
        }
        for (requested, count) in [("purge", 2), ("purge(int)", 1), ("explode", 0), ("", 0)] {
            assert!(found(requested, count).is_err(), "{requested}");
        }
    }
}
