//! Links on which the client receives.

pub(crate) mod accepted;
pub(crate) mod backlog;
mod credit;
mod deliver;
mod outcomes;
pub(crate) mod unsettled;

use std::rc::Rc;
use std::sync::Arc;

use amqp10::{Attach, Modified, Outcome, Rejected, SenderSettleMode};
use broker::command_batch::{AckMode, ConsumerOptions, Credit, Exclusivity};
use broker::counters::DeliveryCounters;
use broker::id::{ConsumerId, QueueId, Token};
use broker::topology::QueueType;
use gateway::client_memory::ENTRY_BYTES;
use gateway::guard::SessionCommand;
use gateway::report::{ConsumerReport, LinkFilterReport, OutgoingLinkReport};

use crate::error::Amqp10Error;
use crate::node::{LinkSource, SourceNode};
use crate::scope::Amqp10Scope;
use crate::session::attach::AttachedLink;
use credit::ReceiverCredit;

pub(crate) struct OutgoingLink {
    pub identity: AttachedLink,
    pub node: Rc<dyn SourceNode>,
    pub credit: ReceiverCredit,
    /// `None` for a node inside the connection.
    pub consumer: Option<LinkConsumer>,
    /// An encoded map for the properties of the link's flows, or empty.
    pub flow_properties: Vec<u8>,
    /// The link accepts each delivery when its last frame is written. If the broker did that, a message would be lost
    /// that is too large for the client, or that waits for the session's window when the link ends.
    sends_settled: bool,
    /// The client's limit.
    message_size_max: Option<u64>,
    /// For deliveries that end without an outcome.
    pub default_outcome: Outcome<'static>,
    /// The link ends, and the application has seen none of its unsettled deliveries.
    pub is_rest_unseen: bool,
    /// What earlier `modified` outcomes have added to the next delivery.
    next_annotations: Option<Arc<[u8]>>,
    pub counters: DeliveryCounters,
    filters: Vec<LinkFilterReport>,
    selector: Option<Box<str>>,
}

pub(crate) struct LinkConsumer {
    pub id: ConsumerId,
    pub queue: QueueId,
    /// It outlasts the queue.
    pub queue_name: Arc<str>,
    queue_type: QueueType,
    ack_mode: AckMode,
    is_exclusive: bool,
}

impl OutgoingLink {
    pub fn new(identity: AttachedLink, attach: &Attach<'_>, source: LinkSource) -> OutgoingLink {
        let named = attach.source.and_then(|source| source.default_outcome);
        let default_outcome =
            named.map_or_else(|| source.node.default_outcome(), |it| without_details(&it));
        OutgoingLink {
            identity,
            node: source.node,
            credit: ReceiverCredit::default(),
            consumer: None,
            flow_properties: Vec::new(),
            sends_settled: attach.snd_settle_mode == SenderSettleMode::Settled,
            message_size_max: Some(attach.max_message_size).filter(|bytes| *bytes > 0),
            default_outcome,
            is_rest_unseen: false,
            next_annotations: None,
            counters: DeliveryCounters::default(),
            filters: source.filters,
            selector: source.selector,
        }
    }

    /// Returns the token of the broker's answer.
    pub fn attach_consumer(
        &mut self,
        queue: QueueId,
        mut options: ConsumerOptions,
        scope: &mut Amqp10Scope<'_, '_>,
    ) -> Result<Token, Amqp10Error> {
        let permit = scope.client.rights.permit_consumer(queue, scope.cx)?;
        let found = scope.cx.topology.queue_by_id(queue);
        let spec = &found.ok_or_else(Amqp10Error::queue_deleted)?.spec;
        options.credit = Credit::Set(0);
        let (id, token) = (scope.cx.new_consumer(), scope.client.answers.new_token());
        self.consumer = Some(LinkConsumer {
            id,
            queue,
            queue_name: Arc::clone(&spec.name),
            queue_type: spec.queue_type,
            ack_mode: options.ack_mode,
            is_exclusive: options.exclusivity == Exclusivity::Exclusive,
        });
        if self.sends_settled && options.ack_mode == AckMode::Manual {
            options.ack_mode = AckMode::OnSend;
        }
        scope.command(permit.attach(token, id, options));
        Ok(token)
    }

    /// Gives the broker the link's credit, or none if the session is stalled. Returns whether a drain has ended.
    pub fn pass_credit_on(&mut self, is_stalled: bool, scope: &mut Amqp10Scope<'_, '_>) -> bool {
        let usable = self.credit.take_usable();
        let Some(LinkConsumer { id: consumer, .. }) = self.consumer else {
            let is_done = self.node.queues().is_none_or(|queues| {
                !is_stalled && queues.pass_credit_on(usable, self.credit.is_draining(), scope)
            });
            return is_done && self.credit.end_drain();
        };
        let credit = Credit::Set(if is_stalled { 0 } else { usable });
        scope.command(SessionCommand::Credit { consumer, credit });
        if self.credit.is_draining() && !is_stalled {
            let token = scope.client.answers.new_token();
            self.credit.await_drain(token);
            scope.command(SessionCommand::Drain { token, consumer });
        }
        false
    }

    pub fn report(&self, handle: u32) -> OutgoingLinkReport {
        OutgoingLinkReport {
            handle,
            name: self.identity.name.clone(),
            source: self.identity.address.clone().unwrap_or_default(),
            queue: self.consumer.as_ref().map(|consumer| consumer.queue),
            sends_settled: self.sends_settled,
            message_size_max: self.message_size_max,
            delivery_count: self.credit.delivery_count(),
            credit: self.credit.left(),
            filters: self.filters.clone(),
        }
    }

    pub fn consumer_report(&self) -> ConsumerReport {
        ConsumerReport {
            name: self.identity.name.to_string(),
            channel: None,
            queues: Vec::from_iter(self.consumer.as_ref().map(|consumer| consumer.queue)),
            acknowledges: !self.sends_settled,
            exclusive: self
                .consumer
                .as_ref()
                .is_some_and(|consumer| consumer.is_exclusive),
            prefetch: self.credit.left(),
            unsettled: self.credit.unsettled(),
            arguments: Box::default(),
            selector: self.selector.clone(),
            is_network: false,
            membership: None,
            counters: self.counters,
        }
    }

    /// An estimate for the account of memory.
    pub fn state_bytes(&self) -> usize {
        let filter = |it: &LinkFilterReport| {
            it.name.len() + it.descriptor.len() + it.value.len() + 2 * ENTRY_BYTES
        };
        let selector = self.selector.as_deref().map_or(0, str::len);
        self.identity.state_bytes() + 2 * selector + self.filters.iter().map(filter).sum::<usize>()
    }
}

/// The outcome without its error and annotations. `declared` is no outcome of a message, and releases it.
pub(crate) fn without_details(outcome: &Outcome<'_>) -> Outcome<'static> {
    match outcome {
        Outcome::Accepted => Outcome::Accepted,
        Outcome::Rejected(_) => Outcome::Rejected(Rejected::default()),
        Outcome::Released | Outcome::Declared(_) => Outcome::Released,
        Outcome::Modified(modified) => Outcome::Modified(Modified {
            delivery_failed: modified.delivery_failed,
            undeliverable_here: modified.undeliverable_here,
            ..Modified::default()
        }),
    }
}
