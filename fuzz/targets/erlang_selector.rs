//! The selector of RabbitMQ's JMS client in a binding: one that is accepted must be of limited size,
//! survive the log, and be evaluable.

use amqp::{AmqpValue, Table};
use broker::filter::{FilterLimits, OperandCopies, Predicate};
use broker::id::{Durability, NamespaceId};
use broker::topology::{
    AddressSpec, BindingTargetName, Router, Topology, TopologyChange, TopologyLimits,
};
use declarations::rabbitmq::definition::DefinedBinding;

pub fn run(data: &[u8]) {
    let exchange = AddressSpec::new("x", Router::Selector, Durability::Durable);
    let topology = Topology::new(&[exchange], |_| None, TopologyLimits::default());
    let binding = DefinedBinding {
        source: "x",
        target: BindingTargetName::Address("x".into()),
        key: "",
        arguments: &Table::new()
            .with("rjms_erlang_selector", AmqpValue::LongString(data.into()))
            .to_bytes(),
    };
    let Ok(change) = binding.to_change(topology.scope(NamespaceId::DEFAULT), "/") else {
        return;
    };
    let TopologyChange::Bind {
        filter: Some(predicate),
        ..
    } = change
    else {
        panic!("a binding with a filter is expected: {change:?}");
    };
    let mut bytes = Vec::new();
    predicate.encode(&mut bytes);
    assert!(bytes.len() <= 16 * data.len() + 2 * OperandCopies::BYTES_MAX);
    let again = Predicate::decode(&bytes, FilterLimits::STORED).expect("it survives the log");
    assert_eq!(predicate.matches(&()), again.matches(&()));
}
