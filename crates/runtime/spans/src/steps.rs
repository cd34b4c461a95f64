//! Makes spans of the steps of a message. All are children of the message's context.
//!
//! Names and attributes follow the messaging conventions 1.44: a span is called `OPERATION DESTINATION`. Attributes
//! that they lack begin with `troika.`. No span has a body, a property of the application, or a user.

use broker::record::DeathReason;
use broker::timeline::{
    NoRoute, PlaceStore, RecordedMessage, RepublishCause, StepKind, StepOutcome, StepPlace,
    TimelineStep,
};

use crate::request::{RequestWriter, SpanHead, SpanKind, SpanWriter};

/// The beginnings of names that are made for one client. The conventions keep these out of the names of spans, like
/// those of temporary queues.
const GENERATED: [&str; 4] = [
    "amq.gen",
    "amq.rabbitmq.reply-to",
    "mqtt-subscription-",
    "stomp-subscription-",
];

/// The spans that [`write()`] makes of a step.
pub(crate) fn count(kind: &StepKind) -> usize {
    match kind {
        StepKind::Delivered { .. } => 2,
        _ => usize::from(operation(kind).is_some()),
    }
}

/// The name of the operation, its type in the conventions, and the kind of the span.
type SpanOperation = (&'static str, &'static str, SpanKind);

const fn internal(name: &'static str) -> SpanOperation {
    (name, "", SpanKind::Internal)
}

fn operation(kind: &StepKind) -> Option<SpanOperation> {
    Some(match kind {
        StepKind::Stored { .. } | StepKind::Unroutable(_) | StepKind::Refused { .. } => {
            ("store", "receive", SpanKind::Server)
        }
        StepKind::Delivered { .. } => ("deliver", "send", SpanKind::Client),
        StepKind::Settled { .. } | StepKind::Consumed { .. } => {
            ("settle", "settle", SpanKind::Server)
        }
        StepKind::Republished { cause, .. } => internal(match cause {
            RepublishCause::DeadLettered => "dead-letter",
            RepublishCause::Moved => "move",
            RepublishCause::Retried => "retry",
            RepublishCause::Committed => "commit",
            RepublishCause::Replayed => "replay",
            RepublishCause::Copied => "copy",
        }),
        StepKind::Delayed { .. } => internal("delay"),
        StepKind::RolledBack => internal("rollback"),
        StepKind::Removed { .. } => internal("remove"),
        StepKind::Dropped { .. } => internal("drop"),
        StepKind::Published { .. }
        | StepKind::Routed { .. }
        | StepKind::Due
        | StepKind::AwaitsRoom { .. }
        | StepKind::Prepared
        | StepKind::DeadLetterWaits { .. } => return None,
    })
}

pub(crate) fn write(message: &RecordedMessage, step: &TimelineStep, out: &mut RequestWriter) {
    let (Some(trace), Some(operation)) = (&message.identity.trace, operation(&step.kind)) else {
        return;
    };
    let place = match step.kind.places() {
        [place] => Some(place),
        _ => None,
    };
    let destination = match (place, &*message.address) {
        (Some(place), _) => &*place.name,
        (None, "") => &message.key,
        (None, address) => address,
    };
    let is_generated = place.is_some_and(|it| it.is_temporary)
        || GENERATED.iter().any(|it| destination.starts_with(it));
    let mut add = |(name, kind_name, kind): SpanOperation, start| {
        let head = SpanHead {
            trace,
            operation: name,
            destination: Some(destination).filter(|it| !is_generated && !it.is_empty()),
            kind,
            start,
            end: step.at,
        };
        out.add(&head, &|span| {
            span.text("messaging.system", "troika");
            span.text("messaging.operation.name", name);
            span.text("messaging.operation.type", kind_name);
            span.text("messaging.destination.name", destination);
            let id = message.identity.id.as_deref();
            span.text("messaging.message.id", id.unwrap_or_default());
            span.text("troika.vhost", &message.namespace_name);
            place.iter().for_each(|place| describe_place(place, span));
            if kind != SpanKind::Internal {
                describe_client(step, span);
            }
            if name != WAIT.0 {
                describe_step(message, &step.kind, span);
            }
        });
    };
    if let StepKind::Delivered { .. } = step.kind {
        add(WAIT, step.since);
        add(operation, step.at);
    } else {
        add(operation, step.since);
    }
}

const WAIT: SpanOperation = internal("wait");

fn describe_place(place: &StepPlace, span: &mut SpanWriter) {
    if place.is_temporary {
        span.mark("messaging.destination.temporary");
    }
    if let PlaceStore::Partition(partition) = place.store {
        let number = partition.number.to_string();
        span.text("messaging.destination.partition.id", &number);
        (place.position.iter()).for_each(|position| span.number("troika.offset", position.0));
    }
}

fn describe_client(step: &TimelineStep, span: &mut SpanWriter) {
    let Some(client) = step.client.as_ref().and_then(|it| it.description()) else {
        return;
    };
    span.text(
        "network.protocol.name",
        &client.protocol.to_ascii_lowercase(),
    );
    span.text("messaging.client.id", &client.name);
    if let Some((remote, _)) = client.peer {
        span.text("client.address", &remote.ip().to_canonical().to_string());
        span.number("client.port", remote.port().into());
    }
}

fn describe_step(message: &RecordedMessage, kind: &StepKind, span: &mut SpanWriter) {
    match kind {
        StepKind::Stored { total, .. } => {
            describe_message(message, span);
            span.number("troika.queues", (*total).into());
        }
        StepKind::Unroutable(cause) => {
            describe_message(message, span);
            span.text("troika.reason", no_route_name(*cause));
            span.fail("unroutable");
        }
        StepKind::Refused { reason, .. } => {
            describe_message(message, span);
            span.text("troika.reason", reason);
            span.fail("refused");
        }
        StepKind::Delivered {
            redelivered: true, ..
        } => span.mark("troika.redelivered"),
        StepKind::Settled { outcome, .. } => span.text("troika.outcome", outcome_name(*outcome)),
        StepKind::Consumed { group, outcome, .. } => {
            span.text("messaging.consumer.group.name", group);
            span.text("troika.outcome", outcome.name());
        }
        StepKind::Republished {
            cause,
            address,
            key,
            ..
        } => {
            span.text("troika.exchange", address);
            span.text("troika.routing_key", key);
            if *cause == RepublishCause::DeadLettered {
                span.fail("dead_lettered");
            }
        }
        StepKind::Delayed { until } => span.number("troika.due_ms", until.0),
        StepKind::Removed { reason, .. } => span.text("troika.reason", death_name(*reason)),
        StepKind::Dropped { reason, .. } => {
            span.text("troika.reason", reason.name());
            span.fail("dropped");
        }
        StepKind::Delivered { .. }
        | StepKind::RolledBack
        | StepKind::Published { .. }
        | StepKind::Routed { .. }
        | StepKind::Due
        | StepKind::AwaitsRoom { .. }
        | StepKind::Prepared
        | StepKind::DeadLetterWaits { .. } => {}
    }
}

/// As it was published.
fn describe_message(message: &RecordedMessage, span: &mut SpanWriter) {
    let conversation = message.identity.correlation_id.as_deref();
    span.text(
        "messaging.message.conversation_id",
        conversation.unwrap_or_default(),
    );
    span.number("messaging.message.body.size", message.body_bytes.into());
    span.text("troika.exchange", &message.address);
    span.text("troika.routing_key", &message.key);
}

fn no_route_name(cause: NoRoute) -> &'static str {
    match cause {
        NoRoute::NoAddress => "no_exchange",
        NoRoute::NoQueue => "no_queue",
        NoRoute::NoBindings => "no_bindings",
        NoRoute::NoMatch => "no_match",
    }
}

fn outcome_name(outcome: StepOutcome) -> &'static str {
    match outcome {
        StepOutcome::Acknowledged => "acknowledged",
        StepOutcome::Rejected => "rejected",
        StepOutcome::Returned => "returned",
        StepOutcome::TimedOut => "timed_out",
        StepOutcome::ConnectionLost => "connection_lost",
        StepOutcome::Expired => "expired",
        StepOutcome::Deleted => "deleted",
        StepOutcome::Moved => "moved",
    }
}

fn death_name(reason: DeathReason) -> &'static str {
    match reason {
        DeathReason::Rejected => "rejected",
        DeathReason::Expired => "expired",
        DeathReason::Overflow => "length_limit",
        DeathReason::AttemptsExhausted => "delivery_limit",
    }
}
