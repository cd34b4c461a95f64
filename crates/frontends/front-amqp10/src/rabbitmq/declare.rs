//! The queues that addresses of the format v1 create.

use std::sync::Arc;

use amqp::TableRef;
use amqp10::{Attach, TerminusDurability};
use broker::command_batch::{Command, DeleteCondition};
use broker::id::Token;
use broker::topology::{BindingTargetName, TopologyChange};
use declarations::predeclared::{GENERATED_PREFIX, is_reserved_name};
use declarations::rabbitmq::error::AmqpError;
use declarations::rabbitmq::exchange::{BindingEnds, visible};
use declarations::rabbitmq::queue::QueueDeclaration;
use declarations::rabbitmq::queue_type;
use declarations::rabbitmq::requester::ChangeRequester;
use gateway::guard::Rehearsal;
use gateway::refused_change::{ChangeKind, binding_name};

use super::address::RabbitmqAddress;
use crate::error::Amqp10Error;
use crate::node::AttachStep;
use crate::scope::Amqp10Scope;

/// Continues an attach with the name of a queue.
pub(super) type WithQueue =
    fn(&Attach<'_>, &str, &mut Amqp10Scope<'_, '_>) -> Result<AttachStep, Amqp10Error>;

/// Creates a queue that does not exist. It is durable if the terminus is.
pub(super) fn shared_queue(
    name: &str,
    durability: TerminusDurability,
    then: WithQueue,
    scope: &mut Amqp10Scope<'_, '_>,
) -> Result<AttachStep, Amqp10Error> {
    if is_reserved_name(name) {
        let error = AmqpError::reserved_prefix("queue", name).into();
        scope.audit_refusal(ChangeKind::DeclareQueue, name, &error);
        return Err(error);
    }
    let (name, durable): (Arc<str>, _) = (name.into(), durability != TerminusDurability::None);
    let declaration = QueueDeclaration {
        name: Arc::clone(&name),
        durable,
        exclusive: false,
        auto_delete: false,
        arguments: Arc::default(),
        default_type: queue_type::default_of(scope.cx.names, durable),
    };
    Ok(AttachStep::after(
        declare(&declaration, scope)?,
        move |attach, answer, scope| {
            // Another client may have created it first, with other options.
            if scope.cx.names.queue(&name).is_none() {
                answer?;
            }
            then(attach, &name, scope)
        },
    ))
}

/// For [`shared_queue`], if the address names a queue that must be created.
pub(super) fn rehearse_shared_queue(address: &RabbitmqAddress<'_>, rehearsal: &Rehearsal<'_, '_>) {
    if let RabbitmqAddress::DeclaredQueue(name) = address
        && rehearsal.cx.names.queue(name).is_none()
    {
        rehearsal.needs_declared_queue(name, TableRef::EMPTY);
    }
}

/// Creates a queue that ends with its link, and binds it.
pub(super) fn bound_queue(
    exchange: &str,
    key: &str,
    then: WithQueue,
    scope: &mut Amqp10Scope<'_, '_>,
) -> Result<AttachStep, Amqp10Error> {
    if exchange.is_empty() {
        return Err(AmqpError::default_exchange().into());
    }
    let name: Arc<str> = (scope
        .client
        .rights
        .generated_name(GENERATED_PREFIX, scope.cx))
    .into();
    let ends = BindingEnds {
        source: exchange.into(),
        target: BindingTargetName::Queue(Arc::clone(&name)),
    };
    // A refusal should leave no queue behind. To unbind needs the same rights as to bind.
    let trial = BindingEnds {
        source: ends.source.clone(),
        target: ends.target.clone(),
    };
    let trial = Command::change(
        Token(0),
        scope.client.namespace,
        trial.unbind(key, TableRef::default()),
    );
    if let Err(error) = scope
        .client
        .rights
        .permit(trial, scope.cx)
        .map_err(Amqp10Error::from)
    {
        scope.audit_refusal(
            ChangeKind::Bind,
            &binding_name(exchange, &name, key),
            &error,
        );
        return Err(error);
    }
    visible(scope.cx.names, exchange).ok_or_else(|| AmqpError::no_exchange(exchange))?;

    let declaration = QueueDeclaration {
        name: Arc::clone(&name),
        durable: false,
        exclusive: true,
        auto_delete: true,
        arguments: Arc::default(),
        default_type: queue_type::default_of(scope.cx.names, false),
    };
    let key = key.to_owned();
    Ok(AttachStep::after(
        declare(&declaration, scope)?,
        move |_, answer, scope| {
            answer?;
            let token = bind(ends, &key, scope).inspect_err(|_| delete_if_unused(&name, scope))?;
            Ok(AttachStep::after(token, move |attach, answer, scope| {
                let step = answer
                    .map_err(Amqp10Error::from)
                    .and_then(|_| then(attach, &name, scope));
                step.inspect_err(|_| delete_if_unused(&name, scope))
            }))
        },
    ))
}

fn bind(
    ends: BindingEnds,
    key: &str,
    scope: &mut Amqp10Scope<'_, '_>,
) -> Result<Token, Amqp10Error> {
    let command = scope
        .cx
        .change(ends.bind(key, TableRef::default(), scope.cx.names)?);
    scope.request(command)
}

fn declare(
    declaration: &QueueDeclaration,
    scope: &mut Amqp10Scope<'_, '_>,
) -> Result<Token, Amqp10Error> {
    let mut spec = declaration.client_spec(scope.client.session, scope.cx.names)?;
    spec.declared_by = Some(scope.client.user_id());
    let command = scope.cx.change(TopologyChange::DeclareQueue(spec));
    scope.request(command).inspect_err(|error| {
        scope.audit_refusal(ChangeKind::DeclareQueue, &declaration.name, error)
    })
}

/// The broker deletes the queue of a link with its consumer. If the link was refused, the queue has never had one.
pub(super) fn delete_if_unused(name: &str, scope: &mut Amqp10Scope<'_, '_>) {
    let report = scope
        .cx
        .names
        .queue(name)
        .and_then(|queue| (scope.cx.queue_report)(queue.id));
    let requester = ChangeRequester::Client(scope.client.session);
    if report.is_none_or(|report| report.status.consumers == 0)
        && let Ok(command) = requester.deletion(scope.cx.names, name, DeleteCondition::default())
    {
        // If the user has lost the right, the queue ends with the connection.
        scope.request(command).ok();
    }
}
