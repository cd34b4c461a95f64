//! Declares, deletes, binds, unbinds and purges queues and exchanges, for an operator or for a user
//! of the HTTP API.
//!
//! The AMQP front end's code makes the command in both cases. An operator calls it directly: see
//! [`DefinedQueue`] and [`ChangeRequester`]. A user reaches it through a connection, which adds what
//! holds for every client: permissions, limits, events and RabbitMQ's texts.

use amqp::{Method, TableRef};
use api::missing::ObjectKind;
use broker::command_batch::DeleteCondition;
use broker::event::CommandAnswer;
use broker::topology::{BindingTargetName, TopologyChange, TopologyScope, UnusedCondition};
use declarations::rabbitmq::definition::{DefinedBinding, DefinedExchange, DefinedQueue};
use declarations::rabbitmq::requester::{ChangeRequester, QueueRefusal};
use server::mailbox::ControlHandle;

use crate::amqp_session::{AmqpFailure, AmqpSession, LocalUser};
use crate::changes::change_in;
use crate::error::ControlError;
use crate::execute::execute;

/// A change of a queue, an exchange or a binding.
pub enum ObjectChange<'a> {
    DeclareQueue(DefinedQueue<'a>),
    DeleteQueue {
        name: &'a str,
        condition: DeleteCondition,
    },
    PurgeQueue {
        name: &'a str,
    },
    DeclareExchange(DefinedExchange<'a>),
    DeleteExchange {
        name: &'a str,
        condition: UnusedCondition,
    },
    Bind(DefinedBinding<'a>),
    Unbind(DefinedBinding<'a>),
}

impl ObjectChange<'_> {
    /// Makes the change in the virtual host `vhost`, whose objects `scope` has.
    pub(crate) fn by_operator(
        &self,
        handle: &ControlHandle,
        scope: TopologyScope<'_>,
        vhost: &str,
    ) -> Result<CommandAnswer, ControlError> {
        let operator = ChangeRequester::Operator;
        let change = match *self {
            ObjectChange::DeleteQueue { name, condition } => {
                let command = operator.deletion(scope, name, condition);
                return execute(handle, command.map_err(|why| refused_queue(why, name))?);
            }
            ObjectChange::PurgeQueue { name } => {
                let command = operator.purge(scope, name);
                return execute(handle, command.map_err(|why| refused_queue(why, name))?);
            }
            ObjectChange::DeclareQueue(ref queue) => queue.to_change(scope, vhost),
            ObjectChange::DeclareExchange(ref exchange) => exchange.to_change(vhost),
            ObjectChange::DeleteExchange { name, condition } => {
                let name = name.into();
                Ok(TopologyChange::DeleteAddress { name, condition })
            }
            ObjectChange::Bind(ref binding) => binding.to_change(scope, vhost),
            // An operator is told why such a binding cannot exist.
            ObjectChange::Unbind(ref binding) => binding
                .to_change(scope, vhost)
                .map(|_| binding.to_removal()),
        };
        let change = change.map_err(ControlError::Refused)?;
        change_in(handle, scope.namespace(), change)
    }

    /// Makes the change as a client of the user. The caller refuses names and keys that are longer
    /// than [`NAME_BYTES_MAX`](crate::amqp_session::NAME_BYTES_MAX).
    pub fn by_user(&self, user: &LocalUser<'_>) -> Result<(), AmqpFailure> {
        let mut session = AmqpSession::open(user)?;
        session.call(&self.method(), is_answer)?;
        session.keep();
        Ok(())
    }

    fn method(&self) -> Method<'_> {
        match *self {
            ObjectChange::DeclareQueue(ref queue) => Method::QueueDeclare {
                queue: queue.name,
                passive: false,
                durable: queue.durable,
                exclusive: false,
                auto_delete: queue.auto_delete,
                nowait: false,
                arguments: table(queue.arguments),
            },
            ObjectChange::DeleteQueue { name, condition } => Method::QueueDelete {
                queue: name,
                if_unused: condition.if_unused,
                if_empty: condition.if_empty,
                nowait: false,
            },
            ObjectChange::PurgeQueue { name } => Method::QueuePurge {
                queue: name,
                nowait: false,
            },
            ObjectChange::DeclareExchange(ref exchange) => Method::ExchangeDeclare {
                exchange: exchange.name,
                kind: exchange.kind,
                passive: false,
                durable: exchange.durable,
                auto_delete: exchange.auto_delete,
                internal: exchange.internal,
                nowait: false,
                arguments: table(exchange.arguments),
            },
            ObjectChange::DeleteExchange { name, condition } => Method::ExchangeDelete {
                exchange: name,
                if_unused: condition == UnusedCondition::Required,
                nowait: false,
            },
            ObjectChange::Bind(ref binding) => bind_method(binding),
            ObjectChange::Unbind(ref binding) => unbind_method(binding),
        }
    }
}

/// In the words of operators.
pub(crate) fn refused_queue(refusal: QueueRefusal, name: &str) -> ControlError {
    match refusal {
        QueueRefusal::Missing => ControlError::missing(ObjectKind::Queue, "queue", name),
        QueueRefusal::Stream => ControlError::Refused(format!(
            "\"{name}\" is a stream: its messages stay until they are too old or too many"
        )),
        QueueRefusal::Locked | QueueRefusal::Conditional(_) => {
            unreachable!("{refusal:?} refuses clients only")
        }
    }
}

fn table(encoded: &[u8]) -> TableRef<'_> {
    TableRef::parse(encoded).unwrap_or_default()
}

fn bind_method<'b>(binding: &'b DefinedBinding<'_>) -> Method<'b> {
    let (source, routing_key) = (binding.source, binding.key);
    let arguments = table(binding.arguments);
    match &binding.target {
        BindingTargetName::Queue(queue) => Method::QueueBind {
            queue,
            exchange: source,
            routing_key,
            nowait: false,
            arguments,
        },
        BindingTargetName::Address(destination) => Method::ExchangeBind {
            destination,
            source,
            routing_key,
            nowait: false,
            arguments,
        },
    }
}

fn unbind_method<'b>(binding: &'b DefinedBinding<'_>) -> Method<'b> {
    let (source, routing_key) = (binding.source, binding.key);
    let arguments = table(binding.arguments);
    match &binding.target {
        BindingTargetName::Queue(queue) => Method::QueueUnbind {
            queue,
            exchange: source,
            routing_key,
            arguments,
        },
        BindingTargetName::Address(destination) => Method::ExchangeUnbind {
            destination,
            source,
            routing_key,
            nowait: false,
            arguments,
        },
    }
}

/// The session has sent one method, so each of these answers it.
fn is_answer(method: &Method<'_>) -> bool {
    matches!(
        method,
        Method::QueueDeclareOk { .. }
            | Method::QueueDeleteOk { .. }
            | Method::QueuePurgeOk { .. }
            | Method::QueueBindOk
            | Method::QueueUnbindOk
            | Method::ExchangeDeclareOk
            | Method::ExchangeDeleteOk
            | Method::ExchangeBindOk
            | Method::ExchangeUnbindOk
    )
}
