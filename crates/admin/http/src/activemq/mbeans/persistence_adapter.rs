//! The MBean of the store. It lists the prepared transactions, so that a migration can tell that none stays behind.
//!
//! An open transaction has stored nothing, and ends with its connection.

use broker::event::BranchReport;
use serde_json::Value;

use super::attribute::JavaType::Text;
use super::attribute::{Attribute, attribute, machine_attribute};
use super::budget::NAME_STEPS;
use super::{JmxFailure, MbeanServer, ObjectName};

const NAME: &str = "Troika";

pub(in crate::activemq) struct StoreMbean;

pub(super) fn object_name(server: &MbeanServer<'_>) -> ObjectName {
    ObjectName::of_activemq(&[
        ("type", "Broker"),
        ("brokerName", &server.broker.broker_name),
        ("service", "PersistenceAdapter"),
        ("instanceName", NAME),
    ])
}

pub(super) static ATTRIBUTES: [Attribute<StoreMbean>; 2] = [
    attribute(
        "Name",
        Text,
        "The name of the store",
        |_, _| Ok(NAME.into()),
    ),
    machine_attribute(
        "Transactions",
        Text,
        "The prepared XA transactions, with their sent and acknowledged messages",
        transactions,
    ),
];

/// In KahaDB's form. A branch has one count for all its destinations, so they are `*`.
fn transactions(_: &StoreMbean, server: &MbeanServer<'_>) -> Result<Value, JmxFailure> {
    let handle = &server.user.node.control.handle;
    let branches = control::transactions::prepared_in(handle, server.namespace)?;
    server.budget.spend(branches.len() * NAME_STEPS)?;
    let entry = |it: &BranchReport| {
        format!(
            "null;{};\n*+{},-{};",
            declarations::activemq::branch::parts(&it.name).0,
            it.sends,
            it.acknowledgements
        )
    };
    let entries = Vec::from_iter(branches.iter().map(entry));
    Ok(format!("[{}]", entries.join(", ")).into())
}
