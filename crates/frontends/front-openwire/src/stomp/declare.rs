//! The queues of subscriptions to exchanges. They are declared and bound by the code of the AMQP
//! front end, with the headers of the frame as arguments.

use amqp::Table;
use broker::topology::{BindingTargetName, QueueSpec, TopologyChange};
use declarations::activemq::destination::DestinationName;
use declarations::activemq::error::{OpenwireError, RefusedOperation};
use declarations::activemq::exchange_name::no_exchange;
use declarations::predeclared::is_reserved_name;
use declarations::rabbitmq::definition::{DefinedBinding, DefinedQueue};
use gateway::access::Action;
use gateway::frontend::Context;
use jms::stomp_subscription_queue;
use openwire::DestinationKind;
use stomp::StompFrame;

use super::headers::{flag, number};
use super::{StompChange, StompConnection};
use crate::wire::scope::OpenwireScope;
use crate::wire::waiting::{CommandProgress, CommandResult};

/// The headers that are arguments of a queue.
const NUMBER_ARGUMENTS: [&str; 7] = [
    "x-expires",
    "x-max-length",
    "x-max-length-bytes",
    "x-max-priority",
    "x-message-ttl",
    "x-stream-max-segment-size-bytes",
    "x-stream-filter-size-bytes",
];
const TEXT_ARGUMENTS: [&str; 5] = [
    "x-dead-letter-exchange",
    "x-dead-letter-routing-key",
    "x-max-age",
    "x-overflow",
    "x-queue-type",
];

/// A queue as a frame describes it.
pub(super) struct StompQueue<'a> {
    name: &'a str,
    durable: bool,
    auto_delete: bool,
    exclusive: bool,
}

/// `persistent` is the older name of the header.
pub(super) fn durable(frame: &StompFrame<'_>) -> Option<bool> {
    flag(frame, "durable").or_else(|| flag(frame, "persistent"))
}

impl<'a> StompQueue<'a> {
    /// The queue of a subscription to an exchange. Without a name that the client knows, it ends with
    /// the connection.
    pub fn bound(name: &'a str, frame: &StompFrame<'_>) -> StompQueue<'a> {
        let durable = durable(frame).unwrap_or(false);
        let is_known = durable || frame.header("x-queue-name").is_some();
        StompQueue {
            name,
            durable,
            auto_delete: flag(frame, "auto-delete").unwrap_or(true),
            exclusive: flag(frame, "exclusive").unwrap_or(false) || !is_known,
        }
    }

    fn spec(&self, arguments: &Table, cx: &Context<'_>) -> Result<QueueSpec, OpenwireError> {
        let defined = DefinedQueue {
            name: self.name,
            durable: self.durable && !self.exclusive,
            auto_delete: self.auto_delete,
            arguments: &arguments.to_bytes(),
        };
        match defined
            .to_change(cx.names, vhost(cx))
            .map_err(OpenwireError::jms)?
        {
            TopologyChange::DeclareQueue(spec) => Ok(spec),
            _ => unreachable!("a queue is declared"),
        }
    }
}

fn vhost<'c>(cx: &Context<'c>) -> &'c str {
    cx.topology.namespace_name(cx.names.namespace())
}

fn arguments(frame: &StompFrame<'_>) -> Result<Table, OpenwireError> {
    let mut table = Table::new();
    for name in NUMBER_ARGUMENTS {
        if let Some(value) = number::<i64>(frame, name)? {
            table = table.with(name, value);
        }
    }
    for name in TEXT_ARGUMENTS {
        if let Some(value) = frame.header(name) {
            table = table.with(name, value.trim());
        }
    }
    Ok(table)
}

impl StompConnection {
    /// Returns `Retry` until the queue exists. One that exists must have the frame's arguments, if
    /// that has any.
    fn declare_for(
        &mut self,
        frame: &StompFrame<'_>,
        queue: &StompQueue<'_>,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> CommandResult {
        if self.requested.is_some() {
            return check_change(scope);
        }
        let (arguments, name) = (arguments(frame)?, queue.name);
        let known = scope.cx.names.queue(name);
        if known.is_some() && arguments.0.is_empty() {
            return Ok(CommandProgress::Done);
        }
        let mut spec = queue.spec(&arguments, scope.cx)?;
        if let Some(known) = known.filter(|known| !known.spec.implicit) {
            if (known.spec.queue_type, &known.spec.options) == (spec.queue_type, &spec.options) {
                return Ok(CommandProgress::Done);
            }
            let message = format!("The queue '{name}' exists with other arguments");
            return Err(OpenwireError::jms(message));
        }
        if is_reserved_name(name) {
            return Err(OpenwireError::jms(format!(
                "The queue name '{name}' is reserved"
            )));
        }
        let place = DestinationName::new(DestinationKind::Queue, name);
        if scope.must_wait(|_, rehearsal| {
            rehearsal.needs_change(&TopologyChange::DeclareQueue(spec.clone()));
            let target = spec.options.dead_letter.as_ref();
            target.map(|it| rehearsal.needs_key(Action::Write, &it.address, ""))
        }) {
            return Ok(CommandProgress::Retry);
        }
        scope
            .client
            .jms_rights()
            .authorize(Action::Configure, &place, "create", scope.cx)?;
        if let Some(dead_letters) = &spec.options.dead_letter {
            let exchange = DestinationName::of_exchange(&dead_letters.address, "");
            scope
                .client
                .jms_rights()
                .authorize(Action::Read, &place, "read from", scope.cx)?;
            scope
                .client
                .jms_rights()
                .authorize(Action::Write, &exchange, "write to", scope.cx)?;
        }
        spec.owner = queue.exclusive.then_some(scope.session);
        self.requested = Some(StompChange::Declaration);
        scope.change_topology(TopologyChange::DeclareQueue(spec))
    }

    /// Returns `Retry` until the queue exists and is bound.
    pub(super) fn bind_for(
        &mut self,
        frame: &StompFrame<'_>,
        queue: &StompQueue<'_>,
        (exchange, key): (&str, &str),
        scope: &mut OpenwireScope<'_, '_>,
    ) -> CommandResult {
        if self.requested == Some(StompChange::Binding) {
            return check_change(scope);
        }
        // Checked first, so that a refused subscription leaves no queue.
        let source = DestinationName::of_exchange(exchange, key);
        let target = DestinationName::new(DestinationKind::Queue, queue.name);
        let needs = [
            (Action::Read, &source, "read from"),
            (Action::Write, &target, "write to"),
            (Action::Read, &target, "read from"),
        ];
        if scope.must_wait(|_, rehearsal| {
            (needs.iter()).all(|(action, place, _)| rehearsal.needs_jms(*action, &place.object()))
        }) {
            return Ok(CommandProgress::Retry);
        }
        for (action, place, what) in needs {
            scope
                .client
                .jms_rights()
                .authorize(action, place, what, scope.cx)?;
        }
        if scope.cx.names.address(exchange).is_none() {
            return Err(no_exchange(exchange));
        }
        if self.declare_for(frame, queue, scope)? == CommandProgress::Retry {
            return Ok(CommandProgress::Retry);
        }
        let known = scope.cx.names.queue(queue.name);
        if known.is_some_and(|known| known.spec.owner.is_some_and(|owner| owner != scope.session)) {
            let message = format!("The queue '{}' belongs to another connection", queue.name);
            return Err(OpenwireError::jms(message));
        }
        let binding = DefinedBinding {
            source: exchange,
            target: BindingTargetName::Queue(queue.name.into()),
            key,
            arguments: &[],
        };
        let change = binding.to_change(scope.cx.names, vhost(scope.cx));
        scope.change_topology(change.map_err(OpenwireError::jms)?)?;
        self.requested = Some(StompChange::Binding);
        Ok(CommandProgress::Retry)
    }

    /// The name of the queue for a subscription to an exchange. `number` is that of the subscription.
    pub(super) fn bound_queue_name(&self, frame: &StompFrame<'_>, number: i64) -> String {
        let header = |name| frame.header(name).unwrap_or_default();
        match (frame.header("x-queue-name"), durable(frame)) {
            (Some(name), _) => name.to_owned(),
            (None, Some(true)) => stomp_subscription_queue(header("destination"), header("id")),
            (None, _) => stomp_subscription_queue(&self.id.to_str(), &number.to_string()),
        }
    }
}

/// The result of the change for which the frame has waited.
pub(super) fn check_change(scope: &mut OpenwireScope<'_, '_>) -> CommandResult {
    match scope.wire.waiting.take_refusal() {
        Some(refusal) => Err(OpenwireError::of(&refusal, RefusedOperation::Other)),
        None => Ok(CommandProgress::Done),
    }
}
