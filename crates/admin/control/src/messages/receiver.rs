//! Consumes messages for an operator: those of a queue, or copies of those that arrive at an exchange or topic.
//!
//! It gets single messages and attaches no consumer, so its end deletes no auto-delete queue.
//!
//! Caveat: consumers that wait for messages get them first.

use api::answer::MessageRow;
use api::json::to_json;
use api::live::{MessageSource, ReceivedPart};
use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use broker::command_batch::{AckMode, Command, DeliveryOutcome, Positions};
use broker::counters::QueueReport;
use broker::event::{Delivery, Event};
use broker::id::{ConsumerId, Durability, Position, QueueId, Token};
use broker::limits_met::Limit;
use broker::record::Record;
use broker::topology::{
    Address, BindingTarget, BindingTargetName, Pattern, Queue, QueueOptions, QueueSpec, QueueType,
    Router, TopologyChange, TopologyScope,
};
use formats::amqp::rendering::{AddedHeaders, with_readable};
use server::logs::audit::AuditedAction;
use server::mailbox::ControlHandle;
use server::mailbox::session::ControlSession;

use super::browse::{MessageStore, open_reader};
use super::show;
use super::source::FoundSource;
use crate::error::ControlError;
use crate::page::EmitRow;
use crate::queries;
use crate::{lists, operations};

/// One answer has at most this many messages, and ends after this many bytes.
const MESSAGES_MAX: u64 = 256;
const BYTES_MAX: usize = 1 << 20;
/// The part of a body in one row.
const PART_BYTES: usize = 256 << 10;
/// Above these, the queue of a subscription drops its oldest messages.
const BACKLOG_MESSAGES_MAX: u64 = 100_000;
const BACKLOG_MIB_MAX: u64 = 64;

pub(super) struct MessageReceiver {
    handle: ControlHandle,
    session: ControlSession,
    holder: ConsumerId,
    queue: QueueId,
    vhost: String,
    /// `None` if the queue is its own.
    name: Option<String>,
    /// Taken and not acknowledged, in order.
    held: Vec<Position>,
    /// How many messages it gets at once. It grows while they are small.
    batch: u64,
}

impl MessageReceiver {
    /// Only operators and administrators get here, whose rights are not restricted.
    pub fn open(
        handle: &ControlHandle,
        source: &MessageSource,
    ) -> Result<MessageReceiver, ControlError> {
        let topology = handle.topology()?;
        let scope = lists::scope(&topology, &source.vhost)?;
        let found = FoundSource::find(handle, scope, source)?;
        let session = open_reader(handle)?;
        let (queue, name) = match found {
            FoundSource::Queue(queue) => {
                check_queue(queue)?;
                check_consumers(handle, queue)?;
                (queue.id, Some(queue.spec.name.to_string()))
            }
            FoundSource::Address(address, key) => {
                let key = binding_key(address, key)?;
                (subscribe(handle, &session, scope, address, &key)?, None)
            }
        };
        Ok(MessageReceiver {
            handle: handle.clone(),
            session,
            holder: handle.ask(|view| view.event_loop.new_consumer())?,
            queue,
            vhost: source.vhost.clone(),
            name,
            held: Vec::new(),
            batch: 1,
        })
    }

    pub fn is_subscription(&self) -> bool {
        self.name.is_none()
    }

    /// Restarts the idle time of the queue. Otherwise, `x-expires` would delete it, because it has no consumer.
    pub fn keep_queue(&self) {
        let (token, queue) = (Token(0), self.queue);
        // The next request tells what has failed.
        let _ = self.session.run(vec![Command::Status { token, queue }]);
    }

    /// Emits up to `count` messages that are ready now.
    pub fn take(&mut self, count: u64, emit: EmitRow<'_>) -> Result<(), ControlError> {
        self.acknowledge(0)?;
        // Taken before the report, so that the last messages of a deleted source are still received.
        let topology = self.handle.topology()?;
        let mut asked = count.min(self.report()?.status.ready).min(self.batch);
        if asked == 0 {
            let target = BindingTarget::Queue(self.queue);
            if self.is_subscription() && topology.bindings_to(target).is_empty() {
                let text = "the exchange or topic was deleted, or the binding to it";
                return Err(ControlError::Refused(text.to_owned()));
            }
            return Ok(());
        }
        if let Some(queue) = topology.queue_by_id(self.queue) {
            check_consumers(&self.handle, queue)?;
            // Each get waits for the rate, so a request takes about a second at most.
            let rate = queue.spec.effective_options().delivery_rate;
            asked = asked.min(rate.unwrap_or(u64::MAX));
        }
        let get = Command::Get {
            token: Token(0),
            queue: self.queue,
            holder: self.holder,
            ack_mode: AckMode::Manual,
            ack_timeout_ms: None,
        };
        self.session.submit(vec![get; asked as usize])?;
        // The messages behind the last emitted one are held, too. The acknowledgement returns them.
        let (mut emitted, mut bytes, mut is_complete) = (0u64, 0, false);
        for _ in 0..asked {
            let Some((delivery, record)) = self.next_answer()? else {
                continue;
            };
            self.held.push(delivery.position);
            match Record::decode(&record) {
                Ok(decoded) if !is_complete => {
                    self.emit_message(&delivery, &decoded, emit);
                    (emitted, bytes) = (emitted + 1, bytes + record.len());
                    is_complete = bytes >= BYTES_MAX;
                }
                Ok(_) | Err(_) => is_complete = true,
            }
        }
        let next: u64 = if is_complete { emitted } else { emitted * 2 };
        self.batch = next.clamp(1, MESSAGES_MAX);
        if emitted == 0 && is_complete {
            self.acknowledge(0)?;
            let text = "a message cannot be read; it stays in the queue";
            return Err(ControlError::Refused(text.to_owned()));
        }
        // Messages may have been dropped since the first report.
        self.report().map(drop)
    }

    /// Fails once a subscription has lost messages, so that its output has no gap.
    fn report(&self) -> Result<QueueReport, ControlError> {
        let report = queries::queue_report(&self.handle, self.queue)?;
        let report =
            report.ok_or_else(|| ControlError::Refused("the queue was deleted".to_owned()))?;
        let dropped = report.counters.dropped;
        if self.is_subscription() && dropped > 0 {
            self.handle
                .limit_met(Limit::fixed("backlog of a receiver of the command line"));
            return Err(ControlError::Refused(format!(
                "messages were dropped, {dropped} so far: a subscription keeps at most \
                 {BACKLOG_MESSAGES_MAX} unread messages and {BACKLOG_MIB_MAX} MiB"
            )));
        }
        Ok(report)
    }

    /// The answer to the next `Get`.
    fn next_answer(&self) -> Result<Option<(Delivery, Vec<u8>)>, ControlError> {
        loop {
            let mut answer = self.session.next_event()?;
            if let Event::Got { delivery, .. } = answer.event {
                return Ok(delivery.map(|it| (it, answer.records.pop().unwrap_or_default())));
            } else if let Event::Done { result, .. } = answer.event {
                result?;
                return Ok(None);
            }
        }
    }

    fn emit_message(&self, delivery: &Delivery, record: &Record<'_>, emit: EmitRow<'_>) {
        let place = MessageStore::Queue(self.queue).place(delivery.position);
        let row = MessageRow {
            payload: String::new(),
            redelivered: Some(delivery.redelivered),
            attempts: Some(delivery.counts.attempts),
            vhost: Some(Some(self.vhost.clone())),
            queue: self.name.clone(),
            ..show::row(Some(place), record, PART_BYTES)
        };
        emit(to_json(&ReceivedPart::Message(Box::new(row))));
        with_readable(record, AddedHeaders::default(), |_, body| {
            for part in body.chunks(PART_BYTES) {
                emit(to_json(&ReceivedPart::Body(BASE64.encode(part))));
            }
        });
    }

    /// Acknowledges the first `count` messages that it holds, returns the others, and waits until that is durable.
    pub fn acknowledge(&mut self, count: u64) -> Result<(), ControlError> {
        if self.held.is_empty() {
            return Ok(());
        }
        let mut accepted = std::mem::take(&mut self.held);
        let returned = accepted.split_off(count.min(accepted.len() as u64) as usize);
        let messages = accepted.len() as u64;
        let outcomes = [
            (accepted, DeliveryOutcome::Accept),
            (returned, DeliveryOutcome::ReleaseUntouched),
        ];
        let outcomes = outcomes
            .into_iter()
            .filter(|(positions, _)| !positions.is_empty());
        let commands = outcomes.map(|(positions, outcome)| Command::Settle {
            queue: self.queue,
            positions: Positions::Many(positions),
            outcome,
        });
        self.session.settle(commands.collect())?;
        if let Some(name) = self.name.clone().filter(|_| messages > 0) {
            let done = AuditedAction {
                action: "receive messages",
                vhost: Some(self.vhost.clone()),
                name,
                messages,
                is_part: true,
                ..AuditedAction::default()
            };
            operations::record_action(&self.handle, done);
        }
        Ok(())
    }
}

fn refusal(name: &str, reason: &str) -> ControlError {
    ControlError::Refused(format!(
        "\"{name}\" {reason}; `troika tail` shows its new messages"
    ))
}

fn check_queue(queue: &Queue) -> Result<(), ControlError> {
    let spec = &queue.spec;
    if spec.queue_type == QueueType::Stream {
        Err(refusal(
            &spec.name,
            "is a stream, whose messages are not consumed",
        ))
    } else if spec.owner.is_some() {
        Err(refusal(&spec.name, "is exclusive to a connection"))
    } else {
        Ok(())
    }
}

/// Refuses a queue whose messages are all meant for one of its consumers.
fn check_consumers(handle: &ControlHandle, queue: &Queue) -> Result<(), ControlError> {
    let spec = &queue.spec;
    let connections = lists::consumers_of(handle, queue.id)?;
    let mut consumers = connections.iter().flat_map(|(_, consumers)| consumers);
    if spec.effective_options().single_active_consumer && !connections.is_empty() {
        Err(refusal(&spec.name, "has a single active consumer"))
    } else if consumers.any(|consumer| consumer.exclusive) {
        Err(refusal(&spec.name, "has an exclusive consumer"))
    } else {
        Ok(())
    }
}

/// Refuses an address at which one more binding would harm others.
fn binding_key(address: &Address, key: Option<String>) -> Result<String, ControlError> {
    let spec = &address.spec;
    if spec.effective_alternate().is_some() {
        return Err(refusal(
            &spec.name,
            "has an alternate exchange, which would lose messages to a subscription",
        ));
    } else if spec.auto_delete {
        return Err(refusal(
            &spec.name,
            "is auto-delete, and the end of a subscription could delete it",
        ));
    }
    match (spec.router, key) {
        (
            Router::ConsistentHash | Router::ModulusHash | Router::Random | Router::LocalRandom,
            _,
        ) => Err(refusal(
            &spec.name,
            "gives each message to one queue, which would lose it to a subscription",
        )),
        (Router::Pattern | Router::Partitioned, key) => {
            Ok(key.unwrap_or_else(|| Pattern::MANY.to_owned()))
        }
        (Router::Direct, key) => key.ok_or_else(|| {
            ControlError::Invalid(format!("the direct exchange \"{}\" needs a key", spec.name))
        }),
        (Router::Headers | Router::Selector | Router::HopLimited, _) => Err(refusal(
            &spec.name,
            "routes by the arguments of its bindings",
        )),
        (Router::Fanout | Router::RecentHistory | Router::Deduplicating, None) => Ok(String::new()),
        (Router::Fanout | Router::RecentHistory | Router::Deduplicating, Some(_)) => Err(
            ControlError::Invalid(format!("the exchange \"{}\" ignores keys", spec.name)),
        ),
    }
}

/// Declares a queue that ends with the session, and binds it.
fn subscribe(
    handle: &ControlHandle,
    session: &ControlSession,
    scope: TopologyScope<'_>,
    address: &Address,
    key: &str,
) -> Result<QueueId, ControlError> {
    let name = format!("amq.receive.{:x}", session.id().0);
    let spec = QueueSpec {
        owner: Some(session.id()),
        // Exempts it from policies, which could make it refuse publishers or dead-letter its copies.
        made_by_broker: true,
        options: QueueOptions {
            messages_max: Some(BACKLOG_MESSAGES_MAX),
            body_bytes_max: Some(BACKLOG_MIB_MAX << 20),
            ..QueueOptions::default()
        },
        ..QueueSpec::new(&*name, Durability::Volatile)
    };
    let binding = TopologyChange::Bind {
        source: address.spec.name.clone(),
        target: BindingTargetName::Queue(spec.name.clone()),
        key: key.into(),
        filter: None,
        arguments: Default::default(),
    };
    for change in [TopologyChange::DeclareQueue(spec), binding] {
        let command = Command::change(Token(0), scope.namespace(), change);
        if let Some(Event::Done { result, .. }) = session.run(vec![command])?.pop() {
            result?;
        }
    }
    let topology = handle.topology()?;
    Ok(crate::changes::find(topology.scope(scope.namespace()), &name)?.id)
}
