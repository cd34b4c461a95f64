//! A STOMP client in ActiveMQ's dialect. Each connection chooses a version.

mod actions;

use std::collections::{BTreeMap, VecDeque};

use gateway::frontend::Protocol;
use stomp::{StompCommand, StompDecoder, StompFrame, StompVersion};

use super::super::failure::{SimResult, ensure};
use super::super::judge::{HolderId, JudgedDelivery, ReceiverId, SenderId};
use super::client::{SimClient, SimContext, unexpected};
use super::message::{MessageKey, QUEUES, ScenarioQueue, ScenarioTarget, check_body};

const CLIENT: &str = "a STOMP client";
const SUBSCRIPTIONS_MAX: usize = 3;
const REQUESTS_MAX: usize = 8;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
enum SimStompPhase {
    #[default]
    Disconnected,
    Connecting,
    Open,
    Closing,
    Closed,
}

struct SimStompDelivery {
    key: MessageKey,
    /// The value by which an ACK names it.
    id: String,
    /// Acknowledged in the open transaction.
    is_enlisted: bool,
}

struct SimStompSubscription {
    queue: ScenarioQueue,
    receiver: ReceiverId,
    prefetch: usize,
    is_open: bool,
    is_closing: bool,
    is_cumulative: bool,
    /// Acknowledges only in transactions.
    is_transacted: bool,
    unsettled: VecDeque<SimStompDelivery>,
}

/// A frame with a receipt.
#[derive(Clone, Debug)]
enum SimStompRequest {
    Send(u64, ScenarioTarget),
    Settle(Vec<MessageKey>),
    Subscribe(u64),
    Unsubscribe(u64),
    /// The atomic group of the transaction.
    Commit(usize),
    Disconnect,
}

#[derive(Default)]
pub(super) struct SimStompClient {
    phase: SimStompPhase,
    decoder: StompDecoder,
    input: Vec<u8>,
    holder: Option<HolderId>,
    sender: Option<SenderId>,
    /// Of receipts and subscriptions.
    last_number: u64,
    pending: BTreeMap<u64, SimStompRequest>,
    subscriptions: BTreeMap<u64, SimStompSubscription>,
    /// The atomic group and the sender of the open transaction.
    transaction: Option<(usize, SenderId)>,
}

impl SimStompClient {
    fn on_frame(&mut self, frame: &StompFrame<'_>, context: &mut SimContext<'_>) -> SimResult {
        let number = frame
            .header("receipt-id")
            .and_then(|text| text.parse().ok());
        let request = number.and_then(|number| self.pending.remove(&number));
        let error = frame.header("message").unwrap_or_default();
        match (frame.command, request) {
            _ if self.phase == SimStompPhase::Closed => {}
            (StompCommand::Connected, None) => self.phase = SimStompPhase::Open,
            (StompCommand::Message, None) => self.on_message(frame, context)?,
            (StompCommand::Receipt, Some(request)) => self.on_receipt(request, context)?,
            (StompCommand::Error, None) if error == "The server stops" => {
                self.phase = SimStompPhase::Closed
            }
            (StompCommand::Error, Some(SimStompRequest::Send(number, _)))
                if error.contains("is full") =>
            {
                context.counters.count("STOMP refusal");
                context.queues.refused(number)?;
            }
            (StompCommand::Error, Some(SimStompRequest::Commit(group)))
                if error.contains("is full") =>
            {
                context.queues.group_discarded(group)?;
                let all = self
                    .subscriptions
                    .values_mut()
                    .flat_map(|one| &mut one.unsettled);
                for delivery in all.filter(|one| one.is_enlisted) {
                    delivery.is_enlisted = false;
                    context.queues.copy(delivery.key).holder = self.holder;
                }
            }
            (_, request) => return Err(unexpected(CLIENT, (frame, request))),
        }
        Ok(())
    }

    fn on_receipt(&mut self, request: SimStompRequest, context: &mut SimContext<'_>) -> SimResult {
        context.counters.count("STOMP receipt");
        match request {
            SimStompRequest::Send(number, target) => {
                context.queues.confirmed(number, &target.queues())?
            }
            SimStompRequest::Settle(keys) => context.queues.settled_durably(&keys)?,
            SimStompRequest::Subscribe(id) => {
                self.subscriptions
                    .get_mut(&id)
                    .expect("it is known")
                    .is_open = true
            }
            SimStompRequest::Unsubscribe(id) => {
                let closed = self.subscriptions.remove(&id).expect("it is known");
                context.queues.detached(closed.receiver, &[closed.queue]);
            }
            SimStompRequest::Commit(group) => {
                context.counters.count("STOMP commit");
                context.queues.group_applied(group)?;
                for subscription in self.subscriptions.values_mut() {
                    subscription.unsettled.retain(|one| !one.is_enlisted);
                }
            }
            SimStompRequest::Disconnect => self.phase = SimStompPhase::Closed,
        }
        Ok(())
    }

    fn on_message(&mut self, frame: &StompFrame<'_>, context: &mut SimContext<'_>) -> SimResult {
        let id = frame
            .header("subscription")
            .and_then(|text| text.parse().ok());
        let subscription = id.and_then(|id| self.subscriptions.get_mut(&id));
        let message = frame.header("ack").or(frame.header("message-id"));
        let (Some(subscription), Some(message), Some(holder)) =
            (subscription, message, self.holder)
        else {
            return Err(unexpected(CLIENT, frame));
        };
        if subscription.is_closing {
            return Ok(());
        }
        ensure(subscription.is_open, || {
            format!("{CLIENT} gets a message before its receipt")
        })?;
        // An ACK in a transaction makes room, even if that is aborted later.
        ensure(
            subscription.is_transacted || subscription.unsettled.len() < subscription.prefetch,
            || format!("{CLIENT} gets more than {}", subscription.prefetch),
        )?;
        let redelivered = frame.header("redelivered") == Some("true");
        context.counters.count(if redelivered {
            "STOMP redelivery"
        } else {
            "STOMP message"
        });
        let received = context.queues.delivered(&JudgedDelivery {
            key: (subscription.queue, check_body(frame.body)?),
            redelivered,
            receiver: subscription.receiver,
            holder,
            position: None,
        })?;
        subscription.unsettled.push_back(SimStompDelivery {
            key: received.key,
            id: message.to_owned(),
            is_enlisted: false,
        });
        Ok(())
    }
}

impl SimClient for SimStompClient {
    fn wire(&self) -> Protocol {
        Protocol::Stomp
    }

    fn connected(&mut self, context: &mut SimContext<'_>) {
        // In 1.0, an ACK cannot tell the copies of a message apart.
        let version = if context.once_in(2) {
            StompVersion::V1_1
        } else {
            StompVersion::V1_2
        };
        self.decoder.version = version;
        self.holder = Some(context.queues.holder());
        self.sender = Some(context.queues.sender());
        self.phase = SimStompPhase::Connecting;
        let mut frame = self.frame(StompCommand::Connect, None, context.out);
        frame.header("accept-version", version.name());
        frame.body(b"");
    }

    fn is_open(&self) -> bool {
        self.phase == SimStompPhase::Open
    }

    fn act(&mut self, context: &mut SimContext<'_>) {
        match context.rng.below(100) {
            0 => self.finish(context),
            1..25 if self.pending.len() < REQUESTS_MAX => self.send(None, context),
            1..55 => {
                if let Some(id) = self.pick(context, |one| {
                    !one.is_transacted && !one.unsettled.is_empty()
                }) {
                    let at = context
                        .rng
                        .below(self.subscriptions[&id].unsettled.len() as u64);
                    self.settle(id, at as usize, context);
                }
            }
            55..68 if self.subscriptions.len() < SUBSCRIPTIONS_MAX => {
                let queue = context.pick(&QUEUES).expect("there are queues");
                self.subscribe(queue, 1 + context.rng.below(12) as usize, context);
            }
            68..72 => {
                if let Some(id) = self.pick(context, |one| {
                    one.unsettled.iter().all(|one| !one.is_enlisted)
                }) {
                    self.release(id, context);
                    let request = Some(SimStompRequest::Unsubscribe(id));
                    let mut frame = self.frame(StompCommand::Unsubscribe, request, context.out);
                    frame.header("id", id);
                    frame.body(b"");
                }
            }
            _ => self.transact(context),
        }
    }

    fn receive(&mut self, bytes: &[u8], context: &mut SimContext<'_>) -> SimResult {
        let mut input = std::mem::take(&mut self.input);
        input.extend_from_slice(bytes);
        let mut done = 0;
        while let Some(next) = self
            .decoder
            .decode(&input[done..])
            .map_err(|error| unexpected(CLIENT, error))?
        {
            done += next.consumed;
            self.decoder.advance();
            if let Some(frame) = next.frame {
                self.on_frame(&frame, context)?;
            }
        }
        self.input = input.split_off(done);
        Ok(())
    }

    fn is_done(&self) -> bool {
        self.phase == SimStompPhase::Closed
    }

    fn disconnected(&mut self, context: &mut SimContext<'_>) {
        if let Some(holder) = self.holder {
            context.queues.holder_closed(holder);
        }
        for subscription in self.subscriptions.values() {
            context
                .queues
                .detached(subscription.receiver, &[subscription.queue]);
        }
        self.discard_transaction(context);
        *self = SimStompClient::default();
    }

    fn unanswered(&self) -> Option<String> {
        let is_changing = matches!(
            self.phase,
            SimStompPhase::Connecting | SimStompPhase::Closing
        );
        (is_changing || !self.pending.is_empty())
            .then(|| format!("{:?}: {:?}", self.phase, self.pending))
    }

    fn consumed_queues(&self) -> Vec<ScenarioQueue> {
        let has_room = |one: &&SimStompSubscription| {
            one.is_open && !one.is_closing && one.unsettled.len() < one.prefetch
        };
        self.subscriptions
            .values()
            .filter(has_room)
            .map(|one| one.queue)
            .collect()
    }

    /// Other clients empty the queues in the end.
    fn drain_queues(&mut self, _context: &mut SimContext<'_>) {}

    fn settle_all(&mut self, _context: &mut SimContext<'_>) -> bool {
        false
    }

    fn finish(&mut self, context: &mut SimContext<'_>) {
        self.phase = SimStompPhase::Closing;
        for id in Vec::from_iter(self.subscriptions.keys().copied()) {
            self.release(id, context);
        }
        let request = Some(SimStompRequest::Disconnect);
        self.frame(StompCommand::Disconnect, request, context.out)
            .body(b"");
    }
}
