//! Queues, exchanges and bindings as a request or a definitions file names them. The code that reads
//! a client's declarations makes an operator's changes, too, and refuses them with the same texts.

use amqp::TableRef;
use broker::topology::{BindingTargetName, TopologyChange, TopologyScope};

use super::error::AmqpError;
use super::exchange::{BindingEnds, ExchangeDeclaration};
use super::exchange_kind;
use super::queue::QueueDeclaration;
use super::queue_type;

pub struct DefinedQueue<'a> {
    pub name: &'a str,
    pub durable: bool,
    pub auto_delete: bool,
    /// An encoded table.
    pub arguments: &'a [u8],
}

pub struct DefinedExchange<'a> {
    pub name: &'a str,
    /// The name of the type.
    pub kind: &'a str,
    pub durable: bool,
    pub auto_delete: bool,
    pub internal: bool,
    /// An encoded table.
    pub arguments: &'a [u8],
}

pub struct DefinedBinding<'a> {
    pub source: &'a str,
    pub target: BindingTargetName,
    pub key: &'a str,
    /// An encoded table.
    pub arguments: &'a [u8],
}

impl DefinedQueue<'_> {
    /// The change that creates the queue in this virtual host, or why there is none.
    pub fn to_change(
        &self,
        names: TopologyScope<'_>,
        vhost: &str,
    ) -> Result<TopologyChange, String> {
        let spec = self.declaration(names).spec();
        let spec = spec.map_err(|error| error.text(vhost))?;
        Ok(TopologyChange::DeclareQueue(spec))
    }

    fn declaration(&self, names: TopologyScope<'_>) -> QueueDeclaration {
        QueueDeclaration {
            name: self.name.into(),
            durable: self.durable,
            exclusive: false,
            auto_delete: self.auto_delete,
            arguments: self.arguments.into(),
            default_type: queue_type::default_of(names, self.durable && !self.auto_delete),
        }
    }
}

impl DefinedExchange<'_> {
    /// The change that creates the exchange in this virtual host, or why there is none.
    pub fn to_change(&self, vhost: &str) -> Result<TopologyChange, String> {
        let spec = self.declaration().and_then(|declared| declared.spec());
        let spec = spec.map_err(|error| error.text(vhost))?;
        Ok(TopologyChange::DeclareAddress(spec))
    }

    fn declaration(&self) -> Result<ExchangeDeclaration, AmqpError> {
        Ok(ExchangeDeclaration {
            name: self.name.into(),
            kind: exchange_kind::known(self.kind)?,
            durable: self.durable,
            auto_delete: self.auto_delete,
            internal: self.internal,
            arguments: self.arguments.to_vec(),
        })
    }
}

impl DefinedBinding<'_> {
    /// The change that creates the binding, or why there is none. Both ends must exist.
    pub fn to_change(
        &self,
        names: TopologyScope<'_>,
        vhost: &str,
    ) -> Result<TopologyChange, String> {
        let table = TableRef::parse(self.arguments).unwrap_or_default();
        let change = self.ends().bind(self.key, table, names);
        change.map_err(|error| error.text(vhost))
    }

    /// The change that removes the binding.
    pub fn to_removal(&self) -> TopologyChange {
        let table = TableRef::parse(self.arguments).unwrap_or_default();
        self.ends().unbind(self.key, table)
    }

    fn ends(&self) -> BindingEnds {
        BindingEnds {
            source: self.source.into(),
            target: self.target.clone(),
        }
    }
}
