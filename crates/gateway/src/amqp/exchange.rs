//! Implements the exchange class.

use amqp::{Method, TableRef};
use broker::id::Durability;
use broker::topology::{
    Address, AddressSpec, BindingTargetName, Router, TopologyChange, TopologyScope, UnusedCondition,
};

use super::arguments::{self, ALTERNATE};
use super::connection::{AmqpConnection, AmqpScope, MethodRef};
use super::equivalence;
use super::error::{self, AmqpError};
use super::exchange_kind::{self, PARTITIONED_TYPE};
use super::federation::MAX_HOPS;
use super::pending::AmqpContinuation;
use crate::access::{Action, Resource};
use crate::predeclared::is_reserved_name;

/// The fields of an exchange.declare.
pub(super) struct ExchangeDeclaration {
    pub name: String,
    /// A known type.
    pub kind: &'static str,
    pub durable: bool,
    pub auto_delete: bool,
    pub internal: bool,
    pub arguments: Vec<u8>,
}

/// Removes line ends from a name, as RabbitMQ does.
pub(super) fn stripped(name: &str) -> String {
    name.replace(['\r', '\n'], "")
}

/// An exchange that AMQP clients may see: not a system topic.
pub(super) fn visible<'t>(names: TopologyScope<'t>, name: &str) -> Option<&'t Address> {
    let address = names.address(name)?;
    let hidden = address
        .spec
        .partitions
        .as_ref()
        .is_some_and(|partitions| partitions.system);
    (!hidden).then_some(address)
}

pub(super) fn durability(durable: bool) -> Durability {
    match durable {
        true => Durability::Durable,
        false => Durability::Volatile,
    }
}

impl ExchangeDeclaration {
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
        let current = exchange_kind::name_of(spec);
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

impl AmqpConnection {
    pub fn exchange_method(
        &mut self,
        at: MethodRef,
        method: &Method<'_>,
        scope: &mut AmqpScope<'_, '_>,
    ) -> Result<(), AmqpError> {
        match *method {
            Method::ExchangeDeclare {
                exchange,
                passive: true,
                nowait,
                ..
            } => {
                let name = stripped(exchange);
                if name.is_empty() {
                    return Err(AmqpError::default_exchange());
                }
                self.authorize_any(Resource::Address(&name), scope)?;
                visible(scope.cx.names, &name).ok_or_else(|| AmqpError::no_exchange(&name))?;
                self.send_unless(nowait, at.channel, &Method::ExchangeDeclareOk, scope);
                Ok(())
            }
            Method::ExchangeDeclare {
                exchange,
                kind,
                passive: false,
                durable,
                auto_delete,
                internal,
                nowait,
                arguments,
            } => {
                let declaration = ExchangeDeclaration {
                    kind: exchange_kind::known(kind)?,
                    name: stripped(exchange),
                    durable,
                    auto_delete,
                    internal,
                    arguments: arguments.as_bytes().to_vec(),
                };
                self.declare_exchange(at, declaration, nowait, scope)
            }
            Method::ExchangeDelete {
                exchange,
                if_unused,
                nowait,
            } => self.delete_exchange(at, stripped(exchange), if_unused, nowait, scope),
            Method::ExchangeBind {
                destination,
                source,
                routing_key,
                nowait,
                arguments,
            } => {
                let edge = self.binding_ends(destination, source, scope)?;
                let answer = Method::ExchangeBindOk;
                let what = AmqpContinuation::Bind { answer, nowait };
                self.bind(at, edge, routing_key, arguments, what, scope)
            }
            Method::ExchangeUnbind {
                destination,
                source,
                routing_key,
                nowait,
                arguments,
            } => {
                let edge = self.binding_ends(destination, source, scope)?;
                let answer = Method::ExchangeUnbindOk;
                let what = AmqpContinuation::Bind { answer, nowait };
                self.unbind(at, edge, routing_key, arguments, what, scope)
            }
            _ => unreachable!("the caller gives methods of this class only"),
        }
    }

    fn declare_exchange(
        &mut self,
        at: MethodRef,
        declaration: ExchangeDeclaration,
        nowait: bool,
        scope: &mut AmqpScope<'_, '_>,
    ) -> Result<(), AmqpError> {
        let name = declaration.name.as_str();
        if name.is_empty() {
            return Err(AmqpError::default_exchange());
        }
        self.authorize(Action::Configure, Resource::Address(name), scope)?;
        if let Some(equivalent) = declaration.compare(scope.cx.names) {
            equivalent?;
            self.send_unless(nowait, at.channel, &Method::ExchangeDeclareOk, scope);
            return Ok(());
        }
        if is_reserved_name(name) {
            return Err(AmqpError::reserved_prefix("exchange", name));
        }
        if declaration.kind == PARTITIONED_TYPE {
            return Err(AmqpError::precondition(format!(
                "{} of type '{PARTITIONED_TYPE}' is created by a RocketMQ client only",
                error::exchange(name)
            )));
        }
        let table = TableRef::parse(&declaration.arguments).unwrap_or_default();
        // RabbitMQ checks these before the other arguments.
        if let Some(alternate) = arguments::alternate(name, table)? {
            self.authorize(Action::Read, Resource::Address(name), scope)?;
            self.authorize(Action::Write, Resource::Address(&alternate), scope)?;
        }
        let change = TopologyChange::DeclareAddress(declaration.spec()?);
        let what = AmqpContinuation::DeclareExchange {
            declaration,
            nowait,
        };
        let command = scope.cx.change(change);
        self.request(at, what, scope, command)
    }

    fn delete_exchange(
        &mut self,
        at: MethodRef,
        name: String,
        if_unused: bool,
        nowait: bool,
        scope: &mut AmqpScope<'_, '_>,
    ) -> Result<(), AmqpError> {
        if name.is_empty() {
            return Err(AmqpError::default_exchange());
        }
        if is_reserved_name(&name) {
            let thing = error::exchange(&name);
            return Err(AmqpError::refused(format!(
                "deletion of system {thing} not allowed"
            )));
        }
        self.authorize(Action::Configure, Resource::Address(&name), scope)?;
        match visible(scope.cx.names, &name) {
            None => {
                self.send_unless(nowait, at.channel, &Method::ExchangeDeleteOk, scope);
                return Ok(());
            }
            Some(address) if address.spec.router == Router::Partitioned => {
                let thing = error::exchange(&name);
                return Err(AmqpError::refused(format!(
                    "{thing} is a RocketMQ topic and deleted there only"
                )));
            }
            Some(_) => {}
        }
        let change = TopologyChange::DeleteAddress {
            name: name.into(),
            condition: UnusedCondition::from_flag(if_unused),
        };
        let what = AmqpContinuation::DeleteExchange { nowait };
        let command = scope.cx.change(change);
        self.request(at, what, scope, command)
    }

    /// Checks both ends of a binding between exchanges.
    fn binding_ends(
        &self,
        destination: &str,
        source: &str,
        scope: &AmqpScope<'_, '_>,
    ) -> Result<BindingEnds, AmqpError> {
        let (destination, source) = (stripped(destination), stripped(source));
        self.authorize(Action::Write, Resource::Address(&destination), scope)?;
        if destination.is_empty() || source.is_empty() {
            return Err(AmqpError::default_exchange());
        }
        self.authorize(Action::Read, Resource::Address(&source), scope)?;
        Ok(BindingEnds {
            source,
            target: BindingTargetName::Address(destination.into()),
        })
    }

    /// Creates a binding.
    pub fn bind(
        &mut self,
        at: MethodRef,
        edge: BindingEnds,
        key: &str,
        table: TableRef<'_>,
        what: AmqpContinuation,
        scope: &mut AmqpScope<'_, '_>,
    ) -> Result<(), AmqpError> {
        let change = edge.bind(key, table, scope.cx.names)?;
        let command = scope.cx.change(change);
        self.request(at, what, scope, command)
    }

    /// Removes a binding. A missing one is not an error.
    pub fn unbind(
        &mut self,
        at: MethodRef,
        edge: BindingEnds,
        key: &str,
        table: TableRef<'_>,
        what: AmqpContinuation,
        scope: &mut AmqpScope<'_, '_>,
    ) -> Result<(), AmqpError> {
        let command = scope.cx.change(edge.unbind(key, table));
        self.request(at, what, scope, command)
    }

    /// A passive declaration needs any one of the three permissions.
    pub fn authorize_any(
        &self,
        resource: Resource<'_>,
        scope: &AmqpScope<'_, '_>,
    ) -> Result<(), AmqpError> {
        Ok(self.client.rights().check_any(resource, scope.cx)?)
    }
}

pub(super) struct BindingEnds {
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
