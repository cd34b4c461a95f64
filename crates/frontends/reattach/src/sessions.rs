//! What the core knows of a worker's sessions: their consumers and their unsettled deliveries. It follows from the
//! commands that were sent, and from the events that have arrived.

use std::collections::{BTreeMap, BTreeSet};

use broker::command_batch::{Command, ConsumerOptions, Credit, StreamStart};
use broker::declaration_series::SeriesStep;
use broker::event::Delivery;
use broker::id::{ConsumerId, Durability, Position, QueueId, SessionId};
use broker::map::IdMap;
use broker::message_group::InMessageGroup;
use broker::topology::TopologyChange;
use broker::workers::HeldDeliveries;

use crate::frame::{KnownConsumer, Step, ToCore};

/// The consumers and deliveries in one frame.
const SLICE_MAX: usize = 4096;
/// A session keeps space for so many deliveries.
const IDLE_HELD_MAX: usize = 14;

#[derive(Default)]
pub(crate) struct SessionTable(IdMap<SessionId, SessionState>);

#[derive(Default)]
struct SessionState {
    consumers: BTreeMap<ConsumerId, ConsumerState>,
    /// An acknowledged one stays until that is committed.
    held: IdMap<(QueueId, Position), Holder>,
    is_ending: bool,
    has_declared_exclusive: bool,
}

struct ConsumerState {
    queue: QueueId,
    /// Its credit is never `Add`.
    options: ConsumerOptions,
    /// `None` until the core has answered.
    attached: Option<Step>,
    activated: Option<Step>,
    is_leaving: bool,
    reads_stream: bool,
    takes_turns: bool,
}

#[derive(Clone, Copy)]
struct Holder {
    consumer: ConsumerId,
    ack_timeout_ms: Option<u64>,
    is_in_group: bool,
}

impl ConsumerState {
    fn change_credit(&mut self, change: Credit) {
        self.options.credit = match (self.options.credit, change) {
            (Credit::Set(left), Credit::Add(more)) => Credit::Set(left.saturating_add(more)),
            (Credit::Unlimited, Credit::Add(_)) => Credit::Unlimited,
            (_, Credit::Add(more)) => Credit::Set(more),
            (_, other) => other,
        };
    }

    /// A volatile queue ends with the lead. Where the consumers of a stream take turns, only the core knows the offset
    /// at which the next one continues.
    fn is_in_doubt(&self) -> bool {
        self.queue.durability() == Durability::Volatile || self.reads_stream && self.takes_turns
    }
}

impl SessionTable {
    fn consumer(&mut self, session: SessionId, id: ConsumerId) -> Option<&mut ConsumerState> {
        self.0.get_mut(&session)?.consumers.get_mut(&id)
    }

    pub fn sent(&mut self, session: SessionId, command: &Command) {
        match command {
            Command::Attach {
                consumer,
                queue,
                options,
                ..
            } => {
                let mut state = ConsumerState {
                    queue: *queue,
                    options: ConsumerOptions {
                        credit: Credit::None,
                        ..options.clone()
                    },
                    attached: None,
                    activated: None,
                    is_leaving: false,
                    reads_stream: false,
                    takes_turns: false,
                };
                state.change_credit(options.credit);
                let known = self.0.entry(session).or_default();
                known.consumers.insert(*consumer, state);
            }
            Command::Credit { consumer, credit } => {
                if let Some(state) = self.consumer(session, *consumer) {
                    state.change_credit(*credit);
                }
            }
            Command::Detach { consumer, .. } => {
                if let Some(state) = self.consumer(session, *consumer) {
                    state.is_leaving = true;
                }
            }
            // A front end pauses only a session that it is about to close.
            Command::Pause => {
                if let Some(state) = self.0.get_mut(&session) {
                    (state.consumers.values_mut()).for_each(|it| it.is_leaving = true);
                }
            }
            // The message may be with another consumer by the end of the lead.
            Command::Settle {
                queue,
                positions,
                outcome,
            } if outcome.requeues() => self.forget(session, *queue, positions.as_slice()),
            Command::End { .. } => self.0.entry(session).or_default().is_ending = true,
            Command::Change { change, .. } => self.declared(session, change),
            Command::DeclareSeries { steps, .. } => {
                for step in steps {
                    if let SeriesStep::Change(change) = step {
                        self.declared(session, change);
                    }
                }
            }
            _ => {}
        }
    }

    fn declared(&mut self, session: SessionId, change: &TopologyChange) {
        if matches!(change, TopologyChange::DeclareQueue(spec) if spec.owner.is_some()) {
            self.0.entry(session).or_default().has_declared_exclusive = true;
        }
    }

    /// Takes out the sessions that have a consumer or a delivery, or may have an exclusive queue.
    pub fn take_receivers(&mut self) -> BTreeSet<SessionId> {
        let receivers = self.0.extract_if(|_, it| {
            it.has_declared_exclusive || !it.consumers.is_empty() || !it.held.is_empty()
        });
        receivers.map(|(session, _)| session).collect()
    }

    /// `start` is given for a stream.
    pub fn attached(
        &mut self,
        (session, id): (SessionId, ConsumerId),
        start: Option<Option<Position>>,
        step: Step,
    ) {
        if let Some(state) = self.consumer(session, id) {
            (state.attached, state.reads_stream) = (Some(step), start.is_some());
            if let Some(offset) = start.flatten() {
                state.options.start = StreamStart::Offset(offset);
            }
        }
    }

    pub fn activated(&mut self, session: SessionId, id: ConsumerId, since: Option<Step>) {
        if let Some(state) = self.consumer(session, id) {
            (state.activated, state.takes_turns) = (since, true);
        }
    }

    /// Returns its options.
    pub fn remove_consumer(
        &mut self,
        session: SessionId,
        id: ConsumerId,
    ) -> Option<ConsumerOptions> {
        Some(self.0.get_mut(&session)?.consumers.remove(&id)?.options)
    }

    pub fn is_leaving(&mut self, session: SessionId, id: ConsumerId) -> bool {
        (self.consumer(session, id)).is_some_and(|it| it.is_leaving)
    }

    pub fn delivered(&mut self, delivery: &Delivery) {
        let Some(state) = self.consumer(delivery.session, delivery.consumer) else {
            return;
        };
        if let Credit::Set(left) = &mut state.options.credit {
            *left = left.saturating_sub(1);
        }
        let ack_timeout_ms = state.options.ack_timeout_ms;
        if state.reads_stream {
            state.options.start = StreamStart::Offset(delivery.position.next());
            return;
        }
        self.hold(delivery, ack_timeout_ms);
    }

    /// Skips a hand-off, which the [store](crate::hand_offs) holds.
    pub fn hold(&mut self, delivery: &Delivery, ack_timeout_ms: Option<u64>) {
        if delivery.position.is_handed_off() {
            return;
        }
        let holder = Holder {
            consumer: delivery.consumer,
            ack_timeout_ms,
            is_in_group: delivery.in_message_group != InMessageGroup::No,
        };
        let held = &mut self.0.entry(delivery.session).or_default().held;
        held.insert((delivery.queue, delivery.position), holder);
    }

    pub fn forget(&mut self, session: SessionId, queue: QueueId, positions: &[Position]) {
        if let Some(state) = self.0.get_mut(&session) {
            for position in positions {
                state.held.remove(&(queue, *position));
            }
            // The table of a burst would stay with an idle session.
            if state.held.len() < state.held.capacity() / 64 {
                state.held.shrink_to(IDLE_HELD_MAX);
            }
        }
    }

    pub fn timed_out(&mut self, session: SessionId, id: ConsumerId) {
        if let Some(state) = self.consumer(session, id) {
            state.change_credit(Credit::Set(0));
        }
    }

    pub fn ended(&mut self, session: SessionId) {
        self.0.remove(&session);
    }

    /// The lead has ended. Adds the sessions that cannot go on to `doubted`, and takes out those that end anyway.
    /// Both kinds keep only the deliveries that are `settled`, so that the others are not overtaken in their queues.
    pub fn lose_lead(
        &mut self,
        doubted: &mut BTreeSet<SessionId>,
        settled: &BTreeSet<(QueueId, Position)>,
    ) {
        for (session, state) in &mut self.0 {
            let before = state.consumers.len() + state.held.len();
            state.consumers.retain(|_, it| !it.is_in_doubt());
            state.held.retain(|(queue, _), holder| {
                queue.durability() == Durability::Durable && !holder.is_in_group
            });
            if state.is_ending {
                doubted.remove(session);
            } else if state.consumers.len() + state.held.len() < before {
                doubted.insert(*session);
            }
            if state.is_ending || doubted.contains(session) {
                (state.consumers.values_mut()).for_each(|it| it.is_leaving = true);
                state.held.retain(|place, _| settled.contains(place));
            }
        }
    }

    /// The whole table, as frames. The unanswered attachments are not in it, and their queues are `wanted`.
    pub fn slices(&self, wanted: Vec<QueueId>) -> Vec<Vec<u8>> {
        let mut sessions = Vec::from_iter(&self.0);
        sessions.sort_unstable_by_key(|(session, _)| **session);
        let mut slices = Slices::default();
        for (&session, state) in sessions {
            for (&consumer, it) in &state.consumers {
                let mut options = it.options.clone();
                if it.is_leaving {
                    options.credit = Credit::Set(0);
                }
                slices.consumers.push(KnownConsumer {
                    session,
                    consumer,
                    queue: it.queue,
                    options,
                    attached: it.attached.unwrap_or_default(),
                    activated: it.activated,
                    is_leaving: it.is_leaving,
                });
                slices.count_item();
            }
            let mut held = Vec::from_iter(&state.held);
            held.sort_unstable_by_key(|(place, _)| **place);
            for (&(queue, position), holder) in held {
                slices.add_held(session, queue, position, *holder);
            }
        }
        for queue in wanted {
            slices.wanted.push(queue);
            slices.count_item();
        }
        slices.close(true);
        slices.frames
    }
}

#[derive(Default)]
struct Slices {
    frames: Vec<Vec<u8>>,
    consumers: Vec<KnownConsumer>,
    held: Vec<(SessionId, HeldDeliveries)>,
    wanted: Vec<QueueId>,
    items: usize,
}

impl Slices {
    fn add_held(&mut self, session: SessionId, queue: QueueId, position: Position, holder: Holder) {
        match self.held.last_mut() {
            Some((of, last))
                if (*of, last.queue, last.consumer) == (session, queue, holder.consumer) =>
            {
                last.positions.push(position);
            }
            Some(_) | None => {
                let held = HeldDeliveries {
                    queue,
                    consumer: holder.consumer,
                    ack_timeout_ms: holder.ack_timeout_ms,
                    positions: vec![position],
                };
                self.held.push((session, held));
            }
        }
        self.count_item();
    }

    fn count_item(&mut self) {
        self.items += 1;
        if self.items.is_multiple_of(SLICE_MAX) {
            self.close(false);
        }
    }

    fn close(&mut self, is_last: bool) {
        let frame = ToCore::Sessions {
            consumers: std::mem::take(&mut self.consumers),
            held: std::mem::take(&mut self.held),
            wanted: std::mem::take(&mut self.wanted),
            is_last,
        };
        self.frames.push(frame.encode());
    }
}
