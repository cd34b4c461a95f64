//! Reports refused changes of queues, exchanges and bindings.

use amqp::Method;
use declarations::rabbitmq::error::AmqpError;
use gateway::refused_change::{ChangeKind, RefusedChange, binding_name};

use crate::connection::{AmqpConnection, AmqpScope};

impl AmqpConnection {
    /// Does nothing unless the method is a change.
    pub fn report_refused(
        &self,
        method: &Method<'_>,
        error: &AmqpError,
        scope: &mut AmqpScope<'_, '_>,
    ) {
        if let Some((kind, name)) = change(method) {
            let reason = error.text(&self.vhost);
            let refused = RefusedChange { kind, name, reason };
            scope.cx.connections.change_refused(self.session, refused);
        }
    }
}

/// A passive declaration only asks.
fn change(method: &Method<'_>) -> Option<(ChangeKind, String)> {
    Some(match *method {
        Method::QueueDeclare {
            queue,
            passive: false,
            ..
        } => (ChangeKind::DeclareQueue, queue.into()),
        Method::QueueDelete { queue, .. } => (ChangeKind::DeleteQueue, queue.into()),
        Method::QueuePurge { queue, .. } => (ChangeKind::PurgeQueue, queue.into()),
        Method::ExchangeDeclare {
            exchange,
            passive: false,
            ..
        } => (ChangeKind::DeclareExchange, exchange.into()),
        Method::ExchangeDelete { exchange, .. } => (ChangeKind::DeleteAddress, exchange.into()),
        Method::QueueBind {
            exchange: source,
            queue: destination,
            routing_key,
            ..
        }
        | Method::ExchangeBind {
            source,
            destination,
            routing_key,
            ..
        } => (
            ChangeKind::Bind,
            binding_name(source, destination, routing_key),
        ),
        Method::QueueUnbind {
            exchange: source,
            queue: destination,
            routing_key,
            ..
        }
        | Method::ExchangeUnbind {
            source,
            destination,
            routing_key,
            ..
        } => (
            ChangeKind::Unbind,
            binding_name(source, destination, routing_key),
        ),
        _ => return None,
    })
}
