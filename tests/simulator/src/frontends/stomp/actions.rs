//! The frames that a STOMP client sends.

use std::collections::VecDeque;

use stomp::{StompCommand, StompVersion, StompWriter};

use super::super::super::judge::{SenderId, priority_of};
use super::super::client::SimContext;
use super::super::message::{self, MessageKey, NEWS, ScenarioQueue, ScenarioTarget};
use super::{SimStompClient, SimStompRequest, SimStompSubscription};

impl SimStompClient {
    /// Begins a frame, with a receipt if there is a request.
    pub(super) fn frame<'o>(
        &mut self,
        command: StompCommand,
        request: Option<SimStompRequest>,
        out: &'o mut Vec<u8>,
    ) -> StompWriter<'o> {
        let mut frame = StompWriter::new(command, self.decoder.version, out);
        if let Some(request) = request {
            self.last_number += 1;
            self.pending.insert(self.last_number, request);
            frame.header("receipt", self.last_number);
        }
        frame
    }

    pub(super) fn pick(
        &self,
        context: &mut SimContext<'_>,
        wanted: impl Fn(&SimStompSubscription) -> bool,
    ) -> Option<u64> {
        let usable = self
            .subscriptions
            .iter()
            .filter(|(_, one)| one.is_open && !one.is_closing && wanted(one));
        context.pick(&Vec::from_iter(usable.map(|(id, _)| *id)))
    }

    pub(super) fn send(
        &mut self,
        transaction: Option<(usize, SenderId)>,
        context: &mut SimContext<'_>,
    ) {
        let target = match context.rng.below(6) {
            0 if transaction.is_none() => ScenarioTarget::News,
            1 if transaction.is_none() => {
                ScenarioTarget::Both(ScenarioQueue::Orders, ScenarioQueue::Invoices)
            }
            2 => ScenarioTarget::Queue(ScenarioQueue::Jobs),
            3 => ScenarioTarget::Queue(ScenarioQueue::Parcels),
            _ => ScenarioTarget::Queue(ScenarioQueue::Orders),
        };
        let number = context.queues.number();
        let sender = transaction
            .map(|(_, sender)| sender)
            .or(self.sender)
            .expect("it is connected");
        for queue in target.queues() {
            context.queues.sent((queue, number), sender, true);
            if let Some((group, _)) = transaction {
                context.queues.add_to_group(group, (queue, number));
            }
        }
        let destination = match target {
            ScenarioTarget::News => format!("/topic/{NEWS}"),
            ScenarioTarget::Queue(queue) if number.is_multiple_of(3) => {
                format!("/amq/queue/{}", queue.name())
            }
            _ => Vec::from_iter(
                target
                    .queues()
                    .iter()
                    .map(|queue| format!("/queue/{}", queue.name())),
            )
            .join(","),
        };
        let request = transaction
            .is_none()
            .then_some(SimStompRequest::Send(number, target));
        let mut frame = self.frame(StompCommand::Send, request, context.out);
        frame.header("destination", destination);
        frame.header("persistent", true);
        frame.header("priority", priority_of(number));
        frame.optional("transaction", transaction.map(|(group, _)| group));
        match number % 2 {
            0 => frame.body(message::body(number).as_bytes()),
            _ => frame.sized_body(message::body(number).as_bytes()),
        }
    }

    pub(super) fn subscribe(
        &mut self,
        queue: ScenarioQueue,
        prefetch: usize,
        context: &mut SimContext<'_>,
    ) {
        let id = self.last_number + 1;
        let subscription = SimStompSubscription {
            queue,
            receiver: context.queues.receiver(),
            prefetch,
            is_open: false,
            is_closing: false,
            is_cumulative: context.once_in(2),
            is_transacted: context.once_in(3),
            unsettled: VecDeque::new(),
        };
        context.queues.consumed(queue);
        let mut frame = self.frame(
            StompCommand::Subscribe,
            Some(SimStompRequest::Subscribe(id)),
            context.out,
        );
        frame.header("id", id);
        frame.header("destination", format_args!("/queue/{}", queue.name()));
        frame.header(
            "ack",
            if subscription.is_cumulative {
                "client"
            } else {
                "client-individual"
            },
        );
        frame.header("activemq.prefetchSize", prefetch);
        frame.body(b"");
        self.subscriptions.insert(id, subscription);
    }

    pub(super) fn release(&mut self, id: u64, context: &mut SimContext<'_>) {
        let subscription = self.subscriptions.get_mut(&id).expect("it is known");
        subscription.is_closing = true;
        for delivery in subscription.unsettled.drain(..) {
            context.queues.released(delivery.key);
        }
        context
            .queues
            .detach_requested(subscription.receiver, &[subscription.queue]);
    }

    pub(super) fn write_ack(
        &mut self,
        id: u64,
        message: &str,
        keys: Option<Vec<MessageKey>>,
        context: &mut SimContext<'_>,
    ) {
        let version = self.decoder.version;
        let transaction = self.transaction.filter(|_| keys.is_none());
        let mut frame = self.frame(
            StompCommand::Ack,
            keys.map(SimStompRequest::Settle),
            context.out,
        );
        frame.header(
            if version == StompVersion::V1_2 {
                "id"
            } else {
                "message-id"
            },
            message,
        );
        frame.header("subscription", id);
        frame.optional("transaction", transaction.map(|(group, _)| group));
        frame.body(b"");
    }

    /// Acknowledges the message at this index, outside a transaction.
    pub(super) fn settle(&mut self, id: u64, at: usize, context: &mut SimContext<'_>) {
        let subscription = self.subscriptions.get_mut(&id).expect("it is open");
        let message = subscription.unsettled[at].id.clone();
        let first = if subscription.is_cumulative { 0 } else { at };
        let keys = Vec::from_iter(subscription.unsettled.drain(first..=at).map(|one| one.key));
        for key in &keys {
            context
                .queues
                .settle_requested(*key, self.holder.expect("it is connected"));
        }
        self.write_ack(id, &message, Some(keys), context);
    }

    pub(super) fn transact(&mut self, context: &mut SimContext<'_>) {
        if self
            .pending
            .values()
            .any(|request| matches!(request, SimStompRequest::Commit(_)))
        {
            return;
        }
        let Some((group, _)) = self.transaction else {
            let group = context.queues.open_group();
            self.transaction = Some((group, context.queues.sender()));
            return self.write_step(StompCommand::Begin, group, None, context);
        };
        match context.rng.below(10) {
            0..3 => self.send(self.transaction, context),
            3..7 => {
                let has_free =
                    |one: &SimStompSubscription| one.unsettled.iter().any(|one| !one.is_enlisted);
                let Some(id) = self.pick(context, |one| one.is_transacted && has_free(one)) else {
                    return;
                };
                let mut unsettled = self
                    .subscriptions
                    .get_mut(&id)
                    .expect("it is open")
                    .unsettled
                    .iter_mut();
                let delivery = unsettled.find(|one| !one.is_enlisted).expect("it has one");
                delivery.is_enlisted = true;
                let message = delivery.id.clone();
                self.write_ack(id, &message, None, context);
            }
            7 => {
                context.counters.count("STOMP abort");
                self.discard_transaction(context);
                self.write_step(StompCommand::Abort, group, None, context);
            }
            _ => {
                let all = self.subscriptions.values().flat_map(|one| &one.unsettled);
                let keys = all
                    .filter(|one| one.is_enlisted)
                    .map(|one| one.key)
                    .collect();
                context
                    .queues
                    .request_group(group, keys, self.holder.expect("it is connected"));
                self.transaction = None;
                self.write_step(
                    StompCommand::Commit,
                    group,
                    Some(SimStompRequest::Commit(group)),
                    context,
                );
            }
        }
    }

    pub(super) fn write_step(
        &mut self,
        command: StompCommand,
        group: usize,
        request: Option<SimStompRequest>,
        context: &mut SimContext<'_>,
    ) {
        let mut frame = self.frame(command, request, context.out);
        frame.header("transaction", group);
        frame.body(b"");
    }

    pub(super) fn discard_transaction(&mut self, context: &mut SimContext<'_>) {
        if let Some((group, _)) = self.transaction.take() {
            assert!(
                context.queues.group_discarded(group).is_ok(),
                "nobody has asked for it"
            );
            let all = self
                .subscriptions
                .values_mut()
                .flat_map(|one| &mut one.unsettled);
            all.for_each(|one| one.is_enlisted = false);
        }
    }
}
