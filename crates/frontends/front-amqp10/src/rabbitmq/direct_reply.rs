//! Direct reply-to: a dynamic source gets a queue for replies, which ends with the link and needs no right.
//!
//! It is the same queue as in AMQP 0-9-1, so clients of all protocols can reply to it. Unlike in RabbitMQ, a reply
//! waits for the link's credit and is not dropped.

use std::sync::Arc;

use amqp10::{Attach, ExpiryPolicy, Source, Symbols};
use broker::topology::TopologyChange;
use declarations::rabbitmq::error::AmqpError;
use declarations::rabbitmq::reply_queue;

use super::{declare, source};
use crate::error::Amqp10Error;
use crate::node::AttachStep;
use crate::scope::Amqp10Scope;

/// A dynamic source with this capability asks for it.
pub(crate) const CAPABILITY: &str = "rabbitmq:volatile-queue";

pub(crate) fn attach(
    _attach: &Attach<'_>,
    _source: &Source<'_>,
    scope: &mut Amqp10Scope<'_, '_>,
) -> Result<AttachStep, Amqp10Error> {
    let spec = reply_queue::spec(scope.client.session, scope.cx.entropy);
    let name = Arc::clone(&spec.name);
    let command = scope.cx.change(TopologyChange::DeclareQueue(spec));
    Ok(AttachStep::after(
        scope.request(command)?,
        move |attach, answer, scope| {
            answer?;
            let names = scope.cx.names;
            let queue = names
                .queue(&name)
                .ok_or_else(|| AmqpError::no_queue(&name))?;
            let address = format!("/queues/{name}");
            let terminus = Source {
                address: Some(&address),
                dynamic: true,
                expiry_policy: ExpiryPolicy::LinkDetach,
                capabilities: Symbols::of(&[CAPABILITY]),
                ..Source::default()
            };
            source::link_from(queue, attach, &terminus, scope)
                .inspect_err(|_| declare::delete_if_unused(&name, scope))
        },
    ))
}
