//! Delivers messages to consumers in turn, and notifies consumers that fetch or browse.

use std::collections::BTreeSet;

use super::consumer_list::ConsumerRank;
use super::consumers::{Consumer, ConsumerTable, SessionDispatch};
use super::delivery_step::DeliveryStep;
use super::message_groups::MessageRequester;
use super::selection::{FreeMessage, NextMessage};
use super::{OutstandingState, PendingGet, QueueDispatch};
use crate::command_batch::{AckMode, Exclusivity};
use crate::event::{Delivery, Event};
use crate::id::{ConsumerId, SessionId};
use crate::map::IdMap;
use crate::message_group::InMessageGroup;
use crate::shard_state::SettleReason;

/// The receiver of a message.
#[derive(Clone, Copy)]
struct DeliveryTarget {
    session: SessionId,
    consumer: ConsumerId,
    mode: AckMode,
    ack_timeout_ms: Option<u64>,
    /// Whether message groups can be assigned to it.
    can_own_groups: bool,
}

impl DeliveryStep<'_> {
    pub fn serve_gets(
        &mut self,
        queue: &mut QueueDispatch,
        consumers: &ConsumerTable,
        sessions: &mut IdMap<SessionId, SessionDispatch>,
    ) {
        let mut rationed: Vec<PendingGet> = Vec::new();
        let mut rationed_sessions = BTreeSet::new();
        while !self.is_over()
            && let Some(mut get) = queue
                .pending_gets
                .pop_front_if(|get| get.after_returns <= queue.returns_ended)
        {
            // The answers of a session keep their order.
            if rationed_sessions.contains(&get.session) {
                rationed.push(get);
                continue;
            }
            // A consumer that waits for its turn gets nothing this way either.
            let holder = consumers.get(&get.holder);
            // Front ends also get single messages for a consumer that shares a window.
            let is_consumer = holder.is_some();
            // An empty answer would tell a client that polls that the queue is drained.
            if !is_consumer && queue.awaits_rate(self.known) {
                queue.pending_gets.push_front(get);
                break;
            }
            let may_take = queue.allowance() > 0
                && holder.is_none_or(|holder| has_turn(queue, get.holder, holder));
            let next = match may_take {
                true => self.next_unfiltered(queue, MessageRequester::Detached, &mut get.scan, 1),
                false => NextMessage::Nothing,
            };
            let delivery = match self.once_converted(queue, next, get.session) {
                NextMessage::Stalled => {
                    // The next step continues from here.
                    queue.pending_gets.push_front(get);
                    break;
                }
                NextMessage::Found(found) if !self.rations.take(get.session, found.bytes) => {
                    rationed_sessions.insert(get.session);
                    rationed.push(get);
                    continue;
                }
                NextMessage::Nothing => {
                    queue.counters.methods.fetched_nothing += u64::from(!is_consumer);
                    None
                }
                NextMessage::Found(found) => {
                    let to = DeliveryTarget {
                        session: get.session,
                        consumer: get.holder,
                        mode: get.mode,
                        ack_timeout_ms: get.ack_timeout_ms,
                        can_own_groups: false,
                    };
                    match is_consumer {
                        true => queue.counters.methods.consume(get.mode),
                        false => queue.counters.methods.fetch(get.mode),
                    }
                    Some(self.deliver(queue, found, to, sessions))
                }
            };
            self.effects.events.push(Event::Got {
                session: get.session,
                token: get.token,
                delivery,
                ready: queue.ready(self.known),
            });
        }
        for get in rationed.into_iter().rev() {
            queue.pending_gets.push_front(get);
        }
    }

    pub fn serve_consumers(
        &mut self,
        queue: &mut QueueDispatch,
        consumers: &mut ConsumerTable,
        sessions: &mut IdMap<SessionId, SessionDispatch>,
    ) {
        let mut at = ConsumerRank::FIRST;
        // When no message is free, only consumers that need a notification are visited.
        let mut is_bare = false;
        while !self.is_over()
            && let Some(id) = match is_bare {
                false => queue.consumers.open_from(at),
                true => queue.consumers.polling_from(at),
            }
        {
            let consumer = consumers.get_mut(&id).expect("attached to this queue");
            if !is_served(queue, id, consumer, sessions) {
                if !has_turn(queue, id, consumer) {
                    consumer.end_drain(id, self.effects);
                }
                queue.consumers.close(id, consumer);
                if queue.transfer_closed_scans(self.known, consumers) {
                    at = ConsumerRank::FIRST;
                }
                continue;
            }
            // Consumers before this one cannot receive anything in this step.
            at = consumer.rank;
            if queue.allowance() == 0 && !consumer.browses() {
                self.end_fetch(queue, id, consumer);
                (at, is_bare) = (at.after(), true);
                continue;
            }
            let next = self.next_for(queue, id, consumer);
            match self.once_converted(queue, next, consumer.session) {
                NextMessage::Found(found)
                    if !(self.rations).take(consumer.session, found.bytes) =>
                {
                    queue.consumers.close(id, consumer);
                    if queue.transfer_closed_scans(self.known, consumers) {
                        at = ConsumerRank::FIRST;
                    }
                }
                NextMessage::Found(found) => {
                    let to = DeliveryTarget {
                        session: consumer.session,
                        consumer: id,
                        mode: consumer.options.ack_mode,
                        ack_timeout_ms: consumer.options.ack_timeout_ms,
                        can_own_groups: true,
                    };
                    queue.counters.methods.consume(to.mode);
                    let delivery = self.deliver(queue, found, to, sessions);
                    self.report_annotations(&delivery);
                    self.effects.events.push(Event::Deliver(delivery));
                    if found.is_scanned {
                        consumer.scan.advance(found.position.next());
                    }
                    consumer.count_delivered();
                    consumer.answer_drain(id, self.effects);
                    queue.consumers.move_to_back(id, consumer);
                    if queue.rewind() {
                        // Consumers before this one may take the messages that became free.
                        at = ConsumerRank::FIRST;
                    }
                }
                NextMessage::Nothing if consumer.browses() => {
                    consumer.fetching = 0;
                    self.end_browse(id, consumer);
                    consumer.answer_drain(id, self.effects);
                    queue.consumers.list(id, consumer);
                    at = at.after();
                }
                NextMessage::Nothing => {
                    self.end_fetch(queue, id, consumer);
                    queue.park(id, consumer);
                    at = at.after();
                    is_bare = queue.first_free(self.known).is_none();
                }
                NextMessage::Stalled => {
                    self.lags |= consumer.takes_all();
                    // All other consumers would wait for the same record or page.
                    if queue.consumers.all_take_all() && queue.message_groups.is_none() {
                        return;
                    }
                    at = at.after();
                }
            }
        }
        let consumers = &queue.consumers;
        self.lags |=
            self.is_over() && consumers.all_take_all() && consumers.has_waiting_receivers();
    }

    /// A fetch does not wait for future messages.
    #[inline]
    pub fn end_fetch(
        &mut self,
        queue: &mut QueueDispatch,
        id: ConsumerId,
        consumer: &mut Consumer,
    ) {
        if consumer.fetching > 0 && !consumer.drain_awaits_returns(queue) {
            consumer.fetching = 0;
            consumer.answer_drain(id, self.effects);
            consumer.notified = false;
            queue.consumers.list(id, consumer);
        }
    }

    /// Notifies a browser once that it has reached the end.
    pub fn end_browse(&mut self, id: ConsumerId, consumer: &mut Consumer) {
        if !consumer.notified {
            consumer.notified = true;
            consumer.credit = 0;
            let session = consumer.session;
            self.effects.events.push(Event::BrowseEnded {
                session,
                consumer: id,
            });
        }
    }

    /// Notifies consumers when a fetch would return a message.
    pub fn notify_ready(
        &mut self,
        queue: &mut QueueDispatch,
        consumers: &mut ConsumerTable,
        sessions: &IdMap<SessionId, SessionDispatch>,
    ) {
        let mut at = ConsumerRank::FIRST;
        while let Some(id) = queue.consumers.watching_from(at)
            && queue.allowance() > 0
            && queue.first_free(self.known).is_some()
        {
            let consumer = consumers.get_mut(&id).expect("attached to this queue");
            at = consumer.rank.after();
            if !is_served(queue, id, consumer, sessions) {
                queue.consumers.close(id, consumer);
            } else if let NextMessage::Found(_) = self.next_for(queue, id, consumer) {
                consumer.notified = true;
                queue.consumers.list(id, consumer);
                let session = consumer.session;
                self.effects.events.push(Event::Ready {
                    session,
                    consumer: id,
                });
            }
        }
    }

    /// Marks a free position as outstanding and creates its delivery.
    fn deliver(
        &mut self,
        queue: &mut QueueDispatch,
        found: FreeMessage<'_>,
        to: DeliveryTarget,
        sessions: &mut IdMap<SessionId, SessionDispatch>,
    ) -> Delivery {
        let FreeMessage {
            position,
            entry,
            record: _,
            bytes,
            message_group: group,
            is_scanned,
        } = found;
        let DeliveryTarget {
            session,
            consumer,
            mode,
            ack_timeout_ms,
            can_own_groups,
        } = to;
        let (is_acknowledged, is_batched) = (mode == AckMode::Manual, mode == AckMode::Batched);
        let mode = match mode {
            AckMode::Auto if session.worker().is_some() => AckMode::Manual,
            AckMode::Batched | AckMode::OnSend => AckMode::Manual,
            mode => mode,
        };
        self.count_bytes(self.delivery_bytes_min.max(bytes));
        let mut in_group = InMessageGroup::No;
        if let Some(group) = group
            && (queue.group_turns.as_ref()).is_some_and(|it| it.has_key(position))
        {
            // Nothing tells when such a consumer has finished a message, so it keeps the group.
            if can_own_groups && !is_acknowledged {
                let groups = queue.message_groups.get_or_insert_default();
                groups.assign(consumer, group);
                if is_batched {
                    groups.leased(position, group);
                }
            }
        } else if let Some(group) = group {
            let groups = queue.message_groups.get_or_insert_default();
            in_group = match can_own_groups {
                true => groups.assign(consumer, group),
                false => InMessageGroup::Later,
            };
            if mode == AckMode::Manual {
                groups.leased(position, group);
            }
        }
        let again = queue.returned.is_redelivered(position);
        let redelivered = again.unwrap_or_else(|| self.known.marked_before().contains(position));
        queue.marks.delivered(self.now);
        if self.known.keeps_history() && !mode.browses() {
            self.remember_for_history(queue, position, entry);
        }
        match mode {
            AckMode::Browse | AckMode::Inspect => {}
            AckMode::Manual | AckMode::Batched | AckMode::OnSend => {
                let delivery = (position, session, consumer);
                let lease = ack_timeout_ms.map_or(0, |timeout_ms| {
                    let deadlines = queue.ack_deadlines.get_or_insert_default();
                    deadlines.add(delivery, timeout_ms, self.now)
                });
                let leased = OutstandingState::Leased {
                    session,
                    redelivered,
                    is_batched,
                    lease,
                    generation: queue.leases.begin(self.now),
                };
                queue.mark_outstanding(self.known, position, leased);
                if let Some(session) = sessions.get_mut(&session) {
                    session.holds.insert(self.id);
                }
            }
            AckMode::Auto => {
                queue.mark_outstanding(self.known, position, OutstandingState::Settling);
                let range = position..position.next();
                self.pending_facts
                    .settle(self.id, range, SettleReason::Accepted);
            }
        }
        match again {
            None if !is_scanned => queue.cursor.advance(position.next()),
            Some(true) if !mode.browses() => {
                let message = Some(self.shard_state.message(entry));
                queue.note_redelivery(self.known, (position, message), self.now);
            }
            Some(_) | None => {}
        }
        let delivery = Delivery {
            session,
            consumer,
            queue: self.id,
            position,
            message: self.shard_state.message(entry),
            packed_at: 0,
            redelivered,
            counts: self.known.release_counts(position),
            in_message_group: in_group,
        };
        // A browsed message stays, so its queue has delivered nothing.
        if !mode.browses() {
            queue.counters.deliveries.count(&delivery);
            queue.use_allowance(1, self.now);
        }
        delivery
    }
}

/// Whether a consumer is allowed to receive messages now, apart from its credit.
#[inline(always)]
pub(super) fn is_served(
    queue: &QueueDispatch,
    id: ConsumerId,
    consumer: &Consumer,
    sessions: &IdMap<SessionId, SessionDispatch>,
) -> bool {
    let takes = sessions
        .get(&consumer.session)
        .is_none_or(SessionDispatch::can_receive);
    has_turn(queue, id, consumer) && takes && !queue.lacks_memory(consumer.session)
}

/// Whether no other consumer is served alone.
pub(super) fn has_turn(queue: &QueueDispatch, id: ConsumerId, consumer: &Consumer) -> bool {
    match (queue.consumers.active(), consumer.options.exclusivity) {
        _ if consumer.browses() => true,
        (None, _) | (_, Exclusivity::Independent) => true,
        (Some(active), Exclusivity::SingleActive(_)) => {
            active == id && !queue.consumers.has_successor()
        }
        (Some(_), Exclusivity::Shared | Exclusivity::Exclusive) => false,
    }
}
