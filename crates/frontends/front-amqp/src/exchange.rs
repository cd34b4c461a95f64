//! Implements the exchange class.

use amqp::{Method, TableRef};
use broker::topology::{BindingTargetName, TopologyChange, UnusedCondition};
use declarations::rabbitmq::arguments::{self};
use declarations::rabbitmq::error::AmqpError;
use declarations::rabbitmq::exchange::{
    BindingEnds, ExchangeDeclaration, check_deletable, deletion, stripped, visible,
};
use declarations::rabbitmq::exchange_kind;
use declarations::resource::Resource;
use gateway::access::Action;

use crate::connection::{AmqpConnection, AmqpScope, MethodRef};
use crate::declaring::CheckedDeclaration;
use crate::pending::AmqpContinuation;

impl AmqpConnection {
    pub fn exchange_method(
        &mut self,
        at: MethodRef,
        method: &Method<'_>,
        scope: &mut AmqpScope<'_, '_>,
    ) -> Result<(), AmqpError> {
        match *method {
            Method::ExchangeDeclare { .. } | Method::ExchangeBind { .. } => {
                let checked = self.check_exchange_method(method, scope)?;
                self.declare(at, checked, scope)
            }
            Method::ExchangeDelete {
                exchange,
                if_unused,
                nowait,
            } => self.delete_exchange(at, stripped(exchange), if_unused, nowait, scope),
            Method::ExchangeUnbind {
                destination,
                source,
                routing_key,
                nowait,
                arguments,
            } => {
                let edge = self.binding_ends(destination, source, scope)?;
                let answer = Method::ExchangeUnbindOk;
                let what = AmqpContinuation::Answer { answer, nowait };
                self.unbind(at, edge, routing_key, arguments, what, scope)
            }
            _ => unreachable!("the caller gives methods of this class only"),
        }
    }

    /// Checks exchange.declare or exchange.bind.
    pub fn check_exchange_method(
        &self,
        method: &Method<'_>,
        scope: &AmqpScope<'_, '_>,
    ) -> Result<CheckedDeclaration, AmqpError> {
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
                Ok(CheckedDeclaration::ExistingExchange { nowait })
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
                self.check_exchange(declaration, nowait, scope)
            }
            Method::ExchangeBind {
                destination,
                source,
                routing_key,
                nowait,
                arguments,
            } => {
                let edge = self.binding_ends(destination, source, scope)?;
                let answer = Method::ExchangeBindOk;
                let what = AmqpContinuation::Answer { answer, nowait };
                let change = edge.bind(routing_key, arguments, scope.cx.names)?;
                Ok(CheckedDeclaration::Change(change, what))
            }
            _ => unreachable!("the caller gives these methods only"),
        }
    }

    fn check_exchange(
        &self,
        declaration: ExchangeDeclaration,
        nowait: bool,
        scope: &AmqpScope<'_, '_>,
    ) -> Result<CheckedDeclaration, AmqpError> {
        let name = declaration.name.as_str();
        if name.is_empty() {
            return Err(AmqpError::default_exchange());
        }
        self.authorize(Action::Configure, Resource::Address(name), scope)?;
        if let Some(equivalent) = declaration.compare(scope.cx.names) {
            equivalent?;
            return Ok(CheckedDeclaration::ExistingExchange { nowait });
        }
        declaration.check_new()?;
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
        Ok(CheckedDeclaration::Change(change, what))
    }

    fn delete_exchange(
        &mut self,
        at: MethodRef,
        name: String,
        if_unused: bool,
        nowait: bool,
        scope: &mut AmqpScope<'_, '_>,
    ) -> Result<(), AmqpError> {
        check_deletable(&name)?;
        self.authorize(Action::Configure, Resource::Address(&name), scope)?;
        let Some(change) = deletion(scope.cx.names, &name, UnusedCondition::from_flag(if_unused))?
        else {
            self.send_unless(nowait, at.channel, &Method::ExchangeDeleteOk, scope);
            return Ok(());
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
