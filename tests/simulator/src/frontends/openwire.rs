//! An OpenWire client: the state of its connection and consumers, and the checks of what it
//! receives. Its commands are in `openwire_actions`.

use std::collections::{BTreeMap, VecDeque};

use gateway::frontend::Protocol;
use openwire::client::{OpenwireClient, OpenwireReceiver, OpenwireSender};
use openwire::{
    MessageDispatch, MessageId, MessageKind, OpenwireCommand, Throwable, WireFormatOptions, body,
};

use super::super::failure::{SimResult, ensure};
use super::super::judge::{HolderId, JudgedDelivery, ReceivedMessage, ReceiverId, SenderId};
use super::client::{SimClient, SimContext, unexpected};
use super::message::{MessageKey, ScenarioQueue, ScenarioTarget, check_body};
use super::openwire_xa::SimBranch;

const CLIENT: &str = "an OpenWire client";
const BODY_BYTES_MAX: usize = 1 << 20;
const FRAME_BYTES_MAX: i64 = 104_857_600;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum SimOpenwirePhase {
    Disconnected,
    Negotiating,
    Connecting,
    Open,
    Closing,
    Closed,
}

/// How a consumer acknowledges.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum SimOpenwireAckMode {
    /// CLIENT_ACKNOWLEDGE: all messages up to one.
    Ranges,
    /// INDIVIDUAL_ACKNOWLEDGE.
    Single,
    /// Only in transactions.
    Transacted,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum SimConsumerPhase {
    Opening,
    Open,
    Closing,
}

#[derive(Clone, Debug)]
pub(super) struct SimOpenwireDelivery {
    pub message: ReceivedMessage<ScenarioQueue>,
    pub id: MessageId,
    /// The broker's sequence number of the message.
    pub sequence: i64,
    /// Acknowledged in the open transaction.
    pub enlisted: bool,
}

pub(super) struct SimOpenwireConsumer {
    pub queue: ScenarioQueue,
    pub receiver: ReceiverId,
    pub mode: SimOpenwireAckMode,
    /// With 0, the consumer gets only what it pulls.
    pub prefetch: usize,
    /// Unanswered pulls. If there is no message, the answer is an empty dispatch.
    pub pulls: usize,
    /// Deliveries of an earlier connection. Like a Java client with `jms.checkForDuplicates=false`,
    /// the client acknowledges them before `unsettled`, although the broker delivers them again.
    pub earlier: VecDeque<MessageId>,
    /// How many of them are acknowledged in the open transaction.
    pub earlier_enlisted: usize,
    pub unsettled: VecDeque<SimOpenwireDelivery>,
    pub phase: SimConsumerPhase,
}

impl SimOpenwireConsumer {
    /// Acknowledgements in a transaction were committed.
    pub fn committed(&mut self) {
        self.earlier.drain(..self.earlier_enlisted);
        self.earlier_enlisted = 0;
        self.unsettled.retain(|given| !given.enlisted);
    }

    /// A failover client keeps the consumer after its connection has broken.
    fn disconnected(&mut self) {
        let unsettled = self.unsettled.drain(..);
        self.earlier.extend(unsettled.map(|given| given.id));
        self.earlier_enlisted = 0;
        self.pulls = 0;
        self.phase = SimConsumerPhase::Opening;
    }
}

/// A command that is answered.
#[derive(Clone, Debug)]
pub(super) enum SimOpenwireRequest {
    Connect,
    Session,
    Destination,
    /// Sequence number of the message.
    Send(i64),
    Settle(Vec<MessageKey>),
    Begin,
    /// The atomic group of the transaction.
    Commit(usize),
    Rollback,
    Prepare,
    Recover,
    Decide,
    Consume(i64),
    CloseConsumer(i64),
    Shutdown,
}

/// A message without an answer.
#[derive(Clone, Copy, Debug)]
pub(super) struct SimOpenwireSend {
    pub number: u64,
    pub target: ScenarioTarget,
    /// It was sent over an earlier connection before.
    pub is_resent: bool,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct SimOpenwireTransaction {
    pub number: i64,
    pub group: usize,
    pub sender: SenderId,
    pub is_xa: bool,
}

pub(super) struct SimOpenwireSession {
    pub phase: SimOpenwirePhase,
    /// Behaves like a failover client: after a reconnect it resends messages without an answer. The
    /// broker detects duplicates by their sequence numbers.
    pub is_failover: bool,
    pub wire: OpenwireSender,
    pub pending: BTreeMap<i32, SimOpenwireRequest>,
    pub holder: Option<HolderId>,
    pub sender: Option<SenderId>,
    pub consumers: BTreeMap<i64, SimOpenwireConsumer>,
    pub next_consumer: i64,
    /// Last sequence numbers: of messages without and with a transaction.
    pub sequences: [i64; 2],
    pub sending: BTreeMap<i64, SimOpenwireSend>,
    pub transaction: Option<SimOpenwireTransaction>,
    pub next_transaction: i64,
    /// Its transactions are XA transactions, and frequent.
    pub has_xa: bool,
    pub branch: Option<SimBranch>,
    /// Acknowledgements that were sent without requesting an answer, by command id.
    pub unconfirmed_acks: Vec<(i32, MessageKey)>,
}

pub(super) struct SimOpenwireClient {
    pub session: SimOpenwireSession,
    receiver: OpenwireReceiver,
}

fn broker_options() -> WireFormatOptions {
    WireFormatOptions::broker("5.18.3", "test", FRAME_BYTES_MAX)
}

impl SimOpenwireClient {
    pub fn new(number: u64, survives: bool) -> SimOpenwireClient {
        let id = format!("ID:story-{number}");
        let client = OpenwireClient::connect(id, broker_options(), &mut Vec::new());
        SimOpenwireClient {
            session: SimOpenwireSession {
                phase: SimOpenwirePhase::Disconnected,
                is_failover: survives,
                wire: client.sender,
                pending: BTreeMap::new(),
                holder: None,
                sender: None,
                consumers: BTreeMap::new(),
                next_consumer: 0,
                sequences: [0, 0],
                sending: BTreeMap::new(),
                transaction: None,
                next_transaction: 0,
                has_xa: false,
                branch: None,
                unconfirmed_acks: Vec::new(),
            },
            receiver: client.receiver,
        }
    }
}

impl SimClient for SimOpenwireClient {
    fn wire(&self) -> Protocol {
        Protocol::Openwire
    }

    fn connected(&mut self, context: &mut SimContext<'_>) {
        let options = WireFormatOptions {
            tight_encoding_enabled: context.once_in(2),
            cache_enabled: context.once_in(2),
            stack_trace_enabled: false,
            max_inactivity_duration: 0,
            ..broker_options()
        };
        let session = &mut self.session;
        let mut client = OpenwireClient::connect(session.wire.id.clone(), options, context.out);
        self.receiver = client.receiver;
        client.sender.last_command = session.wire.last_command;
        session.wire = client.sender;
        session.holder = Some(context.queues.holder());
        if !session.is_failover || session.sending.is_empty() {
            session.sender = Some(context.queues.sender());
        }
        session.phase = SimOpenwirePhase::Negotiating;
    }

    fn is_open(&self) -> bool {
        self.session.phase == SimOpenwirePhase::Open
    }

    fn act(&mut self, context: &mut SimContext<'_>) {
        self.session.act(context);
    }

    fn receive(&mut self, bytes: &[u8], context: &mut SimContext<'_>) -> SimResult {
        let (session, receiver) = (&mut self.session, &mut self.receiver);
        let input = receiver.append(bytes);
        let mut done = 0;
        while let Some(received) = receiver.next(&input[done..], &mut session.wire, context.out)? {
            done += received.consumed;
            match received.command {
                None => {}
                Some(OpenwireCommand::WireFormatInfo(_)) => session.connect(context),
                Some(command) => session.command(&command, context)?,
            }
        }
        receiver.keep(input, done);
        Ok(())
    }

    fn is_done(&self) -> bool {
        self.session.phase == SimOpenwirePhase::Closed
    }

    fn disconnected(&mut self, context: &mut SimContext<'_>) {
        let session = &mut self.session;
        if let Some(holder) = session.holder.take() {
            context.queues.holder_closed(holder);
        }
        let is_failover = session.is_failover;
        session.consumers.retain(|_, consumer| {
            context
                .queues
                .detached(consumer.receiver, &[consumer.queue]);
            let is_open = consumer.phase != SimConsumerPhase::Closing;
            consumer.disconnected();
            is_failover && is_open && consumer.mode == SimOpenwireAckMode::Transacted
        });
        session.pending.clear();
        session.unconfirmed_acks.clear();
        if let Some(transaction) = session.transaction.take() {
            let undone = context.queues.group_discarded(transaction.group);
            assert!(undone.is_ok(), "nobody has asked for it");
        }
        match session.is_failover {
            true => session
                .sending
                .values_mut()
                .for_each(|one| one.is_resent = true),
            false => session.sending.clear(),
        }
        session.phase = SimOpenwirePhase::Disconnected;
    }

    fn unanswered(&self) -> Option<String> {
        let session = &self.session;
        let settled_down = matches!(
            session.phase,
            SimOpenwirePhase::Open | SimOpenwirePhase::Closed | SimOpenwirePhase::Disconnected
        );
        let asks: Vec<_> = session.pending.values().collect();
        let pulls: usize = session.consumers.values().map(|known| known.pulls).sum();
        let is_idle = settled_down && asks.is_empty() && pulls == 0;
        (!is_idle).then(|| format!("{:?}: {asks:?}, {pulls} pulls", session.phase))
    }

    fn consumed_queues(&self) -> Vec<ScenarioQueue> {
        let has_room = |known: &&SimOpenwireConsumer| {
            known.phase == SimConsumerPhase::Open && known.unsettled.len() < known.prefetch
        };
        let consumers = self.session.consumers.values().filter(has_room);
        consumers.map(|known| known.queue).collect()
    }

    fn has_branch(&self) -> bool {
        self.session.branch.is_some()
    }

    fn decide(&mut self, context: &mut SimContext<'_>) {
        self.session.decide(context);
    }

    fn drain_queues(&mut self, context: &mut SimContext<'_>) {
        self.session.drain_queues(context);
    }

    fn settle_all(&mut self, context: &mut SimContext<'_>) -> bool {
        self.session.settle_all(context)
    }

    fn finish(&mut self, context: &mut SimContext<'_>) {
        self.session.finish(context);
    }
}

impl SimOpenwireSession {
    fn command(
        &mut self,
        command: &OpenwireCommand<'_>,
        context: &mut SimContext<'_>,
    ) -> SimResult {
        if self.phase == SimOpenwirePhase::Closed {
            return Ok(());
        }
        match command {
            OpenwireCommand::BrokerInfo(_)
            | OpenwireCommand::KeepAliveInfo(_)
            | OpenwireCommand::ConnectionControl(_) => Ok(()),
            // The server stops.
            OpenwireCommand::ShutdownInfo(_) => {
                self.phase = SimOpenwirePhase::Closed;
                Ok(())
            }
            OpenwireCommand::Response(response) => {
                self.on_response(response.correlation_id, context)
            }
            OpenwireCommand::ExceptionResponse(response) => self.on_error(
                response.correlation_id,
                response.exception.as_deref(),
                context,
            ),
            OpenwireCommand::IntegerResponse(vote) => self.on_vote(vote, context),
            OpenwireCommand::DataArrayResponse(listed) => self.on_recovered(listed, context),
            OpenwireCommand::MessageDispatch(dispatch) => self.on_dispatch(dispatch, context),
            other => Err(unexpected(CLIENT, other)),
        }
    }

    fn on_response(&mut self, to: i32, context: &mut SimContext<'_>) -> SimResult {
        let Some(ask) = self.pending.remove(&to) else {
            return Err(unexpected(CLIENT, ("an answer to", to)));
        };
        match ask {
            SimOpenwireRequest::Connect
            | SimOpenwireRequest::Destination
            | SimOpenwireRequest::Begin
            | SimOpenwireRequest::Rollback => {}
            SimOpenwireRequest::Session => {
                self.phase = SimOpenwirePhase::Open;
                self.reopen_consumers(context);
                self.resend(context);
                self.recover(context);
            }
            SimOpenwireRequest::Decide => self.on_decided(context)?,
            SimOpenwireRequest::Prepare | SimOpenwireRequest::Recover => {
                return Err(unexpected(CLIENT, ("an empty answer to", to)));
            }
            SimOpenwireRequest::Send(sequence) => {
                let Some(sent) = self.sending.remove(&sequence) else {
                    // An answer to a message in a transaction promises nothing.
                    return Ok(());
                };
                context.counters.count("OpenWire answer");
                context
                    .queues
                    .confirmed(sent.number, &sent.target.queues())?;
            }
            SimOpenwireRequest::Settle(keys) => {
                let before = self
                    .unconfirmed_acks
                    .iter()
                    .filter(|(command, _)| *command < to);
                let before: Vec<MessageKey> = before.map(|(_, key)| *key).collect();
                self.unconfirmed_acks.retain(|(command, _)| *command >= to);
                context.queues.settled_durably(&before)?;
                context.queues.settled_durably(&keys)?;
            }
            SimOpenwireRequest::Commit(group) => {
                context.counters.count("OpenWire commit");
                context.queues.group_applied(group)?;
                for consumer in self.consumers.values_mut() {
                    consumer.committed();
                }
                self.transaction = None;
            }
            SimOpenwireRequest::Consume(value) => {
                let known = self.consumers.get_mut(&value);
                let is_opening =
                    |known: &&mut SimOpenwireConsumer| known.phase == SimConsumerPhase::Opening;
                if let Some(consumer) = known.filter(is_opening) {
                    consumer.phase = SimConsumerPhase::Open;
                }
            }
            SimOpenwireRequest::CloseConsumer(value) => {
                if let Some(consumer) = self.consumers.remove(&value) {
                    context
                        .queues
                        .detached(consumer.receiver, &[consumer.queue]);
                }
            }
            SimOpenwireRequest::Shutdown => {
                context.counters.count("OpenWire close");
                self.phase = SimOpenwirePhase::Closed;
            }
        }
        Ok(())
    }

    fn on_error(
        &mut self,
        to: i32,
        why: Option<&Throwable>,
        context: &mut SimContext<'_>,
    ) -> SimResult {
        let text = |text: &Throwable| format!("{:?}: {:?}", text.class, text.message);
        let words = why.map(text).unwrap_or_default();
        let ask = self.pending.remove(&to);
        let is_full = words.contains("is full");
        match ask {
            Some(SimOpenwireRequest::Send(sequence)) if is_full => {
                context.counters.count(match words.contains("disk") {
                    true => "OpenWire refusal",
                    false => "OpenWire full queue",
                });
                match self.sending.remove(&sequence) {
                    // The first attempt may have been stored.
                    Some(sent) if sent.is_resent => Ok(()),
                    Some(sent) => context.queues.refused(sent.number),
                    None => Err(unexpected(CLIENT, words)),
                }
            }
            Some(SimOpenwireRequest::Commit(group)) if is_full => {
                context.counters.count("OpenWire commit refused");
                context.queues.group_discarded(group)?;
                // The client still holds the messages that it acknowledged in the transaction.
                for consumer in self.consumers.values_mut() {
                    consumer.earlier_enlisted = 0;
                    for given in consumer.unsettled.iter_mut().filter(|given| given.enlisted) {
                        given.enlisted = false;
                        context.queues.copy(given.message.key).holder = self.holder;
                    }
                }
                self.transaction = None;
                Ok(())
            }
            Some(SimOpenwireRequest::Prepare) if is_full => self.branch_discarded(context),
            Some(SimOpenwireRequest::Decide) if words.contains("xaErrorCode:-4") => {
                self.on_unknown(context)
            }
            ask => Err(unexpected(CLIENT, (ask, words))),
        }
    }

    fn on_dispatch(
        &mut self,
        dispatch: &MessageDispatch<'_>,
        context: &mut SimContext<'_>,
    ) -> SimResult {
        let value = dispatch.consumer_id.as_ref().map_or(0, |id| id.value);
        let Some(consumer) = self.consumers.get_mut(&value) else {
            return Err(unexpected(CLIENT, ("a dispatch to", value)));
        };
        if consumer.phase == SimConsumerPhase::Closing {
            return Ok(());
        }
        if consumer.prefetch == 0 {
            let Some(left) = consumer.pulls.checked_sub(1) else {
                return Err(unexpected(CLIENT, "what it has not pulled"));
            };
            consumer.pulls = left;
        } else {
            ensure(consumer.unsettled.len() < consumer.prefetch, || {
                format!("{CLIENT} gets more than {}", consumer.prefetch)
            })?;
        }
        let (message, holder) = match (&dispatch.message, self.holder) {
            (Some(message), Some(holder)) => (message, holder),
            _ if consumer.prefetch == 0 => {
                context.counters.count("OpenWire empty pull");
                return Ok(());
            }
            _ => return Err(unexpected(CLIENT, "an empty dispatch")),
        };
        let content = message.plain_content(BODY_BYTES_MAX);
        let content = content.ok().flatten().unwrap_or_default();
        let text = match message.kind {
            MessageKind::Text => body::decode_text(&content)
                .map(|text| text.to_string().into_bytes())
                .map_err(|broken| unexpected(CLIENT, broken))?,
            _ => content.into_owned(),
        };
        context.counters.count("OpenWire dispatch");
        let redelivered = dispatch.redelivery_counter > 0;
        if redelivered {
            context.counters.count("OpenWire redelivery");
        }
        let got = context.queues.delivered(&JudgedDelivery {
            key: (consumer.queue, check_body(&text)?),
            redelivered,
            receiver: consumer.receiver,
            holder,
            position: None,
        })?;
        let id = message.message_id.clone().unwrap_or_default();
        let sequence = id.broker_sequence_id;
        consumer.unsettled.push_back(SimOpenwireDelivery {
            message: got,
            id,
            sequence,
            enlisted: false,
        });
        Ok(())
    }
}
