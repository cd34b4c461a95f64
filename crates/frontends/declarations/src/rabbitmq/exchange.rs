//! Declarations of exchanges and bindings.

use amqp::TableRef;
use broker::id::Durability;
use broker::topology::{
    Address, AddressSpec, BindingTargetName, Router, TopologyChange, TopologyScope, UnusedCondition,
};

use super::arguments::{self, ALTERNATE};
use super::equivalence;
use super::error::{self, AmqpError};
use super::exchange_kind::{self, PARTITIONED_TYPE};
use super::federation::MAX_HOPS;
use crate::predeclared::is_reserved_name;

/// The fields of an exchange.declare.
pub struct ExchangeDeclaration {
    pub name: String,
    /// A known type.
    pub kind: &'static str,
    pub durable: bool,
    pub auto_delete: bool,
    pub internal: bool,
    pub arguments: Vec<u8>,
}

/// Removes line ends from a name, as RabbitMQ does.
pub fn stripped(name: &str) -> String {
    name.replace(['\r', '\n'], "")
}

/// An exchange that AMQP clients may see: not a system topic.
pub fn visible<'t>(names: TopologyScope<'t>, name: &str) -> Option<&'t Address> {
    let address = names.address(name)?;
    let hidden = address
        .spec
        .partitions
        .as_ref()
        .is_some_and(|partitions| partitions.system);
    (!hidden).then_some(address)
}

pub fn durability(durable: bool) -> Durability {
    match durable {
        true => Durability::Durable,
        false => Durability::Volatile,
    }
}

/// Refuses the names of the exchanges that no client may delete, whatever its rights.
pub fn check_deletable(name: &str) -> Result<(), AmqpError> {
    if name.is_empty() {
        return Err(AmqpError::default_exchange());
    }
    if is_reserved_name(name) {
        let thing = error::exchange(name);
        return Err(AmqpError::refused(format!(
            "deletion of system {thing} not allowed"
        )));
    }
    Ok(())
}

/// The change with which a client deletes an exchange; `None` if there is none to delete.
pub fn deletion(
    names: TopologyScope<'_>,
    name: &str,
    condition: UnusedCondition,
) -> Result<Option<TopologyChange>, AmqpError> {
    let Some(address) = visible(names, name) else {
        return Ok(None);
    };
    if address.spec.router == Router::Partitioned {
        let thing = error::exchange(name);
        return Err(AmqpError::refused(format!(
            "{thing} is a RocketMQ topic and deleted there only"
        )));
    }
    Ok(Some(TopologyChange::DeleteAddress {
        name: name.into(),
        condition,
    }))
}

impl ExchangeDeclaration {
    /// Refuses an exchange that a client may not create.
    pub fn check_new(&self) -> Result<(), AmqpError> {
        let name = &*self.name;
        if is_reserved_name(name) {
            return Err(AmqpError::reserved_prefix("exchange", name));
        }
        if self.kind == PARTITIONED_TYPE {
            return Err(AmqpError::precondition(format!(
                "{} of type '{PARTITIONED_TYPE}' is created by a RocketMQ client only",
                error::exchange(name)
            )));
        }
        Ok(())
    }

    pub fn spec(&self) -> Result<AddressSpec, AmqpError> {
        let table = TableRef::parse(&self.arguments).unwrap_or_default();
        let alternate = arguments::alternate(&self.name, table)?;
        let router = exchange_kind::router_of(self.kind, table)?;
        let mut spec = AddressSpec {
            auto_delete: self.auto_delete,
            internal: self.internal,
            alternate,
            arguments: self.arguments.as_slice().into(),
            ..AddressSpec::new(&*self.name, router, durability(self.durable))
        };
        exchange_kind::read_arguments(self.kind, &mut spec, table)?;
        Ok(spec)
    }

    /// Compares the declaration with the existing exchange; `None` if there is none.
    pub fn compare(&self, names: TopologyScope<'_>) -> Option<Result<(), AmqpError>> {
        names
            .address(&self.name)
            .map(|known| self.compare_with(known))
    }

    fn compare_with(&self, known: &Address) -> Result<(), AmqpError> {
        let (thing, spec) = (error::exchange(&self.name), &known.spec);
        let current = exchange_kind::exchange_type(spec);
        if self.kind != current {
            let quoted = exchange_kind::quoted;
            let (received, current) = (quoted(self.kind), quoted(current));
            return Err(AmqpError::inequivalent("type", &thing, &received, &current));
        }
        let quoted = |word: &str| format!("'{word}'");
        // The flags of a RocketMQ topic cannot be chosen by AMQP clients.
        if self.kind == PARTITIONED_TYPE {
            return Ok(());
        }
        for (field, received, current) in [
            ("durable", self.durable, spec.is_declared_durable()),
            ("auto_delete", self.auto_delete, spec.auto_delete),
            ("internal", self.internal, spec.internal),
        ] {
            if received != current {
                let (received, current) =
                    (quoted(&received.to_string()), quoted(&current.to_string()));
                return Err(AmqpError::inequivalent(field, &thing, &received, &current));
            }
        }
        let table = |bytes| TableRef::parse(bytes).unwrap_or_default();
        let (received, current) = (table(&self.arguments), table(&spec.arguments));
        if spec.router == Router::HopLimited {
            equivalence::compare_one(MAX_HOPS, &thing, received, current)?;
        }
        equivalence::compare_one(ALTERNATE, &thing, received, current)
    }
}

pub struct BindingEnds {
    pub source: String,
    pub target: BindingTargetName,
}

impl BindingEnds {
    /// The change that creates a binding between existing objects.
    pub fn bind(
        self,
        key: &str,
        table: TableRef<'_>,
        names: TopologyScope<'_>,
    ) -> Result<TopologyChange, AmqpError> {
        let Some(source) = visible(names, &self.source) else {
            return Err(AmqpError::no_exchange(&self.source));
        };
        match &self.target {
            BindingTargetName::Queue(name) => {
                names.queue(name).ok_or_else(|| AmqpError::no_queue(name))?;
            }
            BindingTargetName::Address(name) => {
                visible(names, name).ok_or_else(|| AmqpError::no_exchange(name))?;
            }
        }
        let filter = exchange_kind::check_binding(source, &self.target, key, table, names)?;
        Ok(TopologyChange::Bind {
            source: self.source.into(),
            target: self.target,
            key: key.into(),
            filter,
            arguments: arguments::sorted(table),
        })
    }

    /// The change that removes a binding.
    pub fn unbind(self, key: &str, table: TableRef<'_>) -> TopologyChange {
        TopologyChange::Unbind {
            source: self.source.into(),
            target: self.target,
            key: key.into(),
            arguments: arguments::sorted(table),
        }
    }
}
