//! Deliveries with QoS 1 and 2, from their packet identifier to their last acknowledgement.
//!
//! A durable session logs each step of QoS 2 as a bookmark of its queue, and waits for it:
//!
//! | before | bookmark | in the same entry |
//! |---|---|---|
//! | PUBLISH | `@<id>`, with the position of the message, which then cannot expire | |
//! | PUBREL | `r<id>` replaces it, until PUBCOMP | the message is settled |
//!
//! The changes of a batch share one command.
//!
//! If a sent message with QoS 2 was purged or dropped, its client gets PUBREL. Otherwise the client could keep the
//! identifier, and take a later message for a repetition.

use std::collections::VecDeque;
use std::sync::Arc;

use broker::command_batch::{Command, DeliveryOutcome, Positions};
use broker::event::Delivery;
use broker::id::{Position, QueueId};
use broker::queue_bookmarks::{BookmarkReply, PIN_PREFIX, QueueBookmarkChange};
use broker::shared_bytes::SharedBytes;
use mqtt::{MqttAck, MqttPacket, MqttReason, Qos};

use crate::connection::MqttConnection;
use crate::fault::MqttFault;
use crate::limits::{BACKLOG_BYTES_MAX, KEPT_ITEMS_MAX};
use crate::shared::MqttScope;
use crate::token::MqttToken;

const SENT: &str = PIN_PREFIX;
const RELEASED: &str = "r";
/// Half of what the broker takes.
pub(crate) const MARKS_PER_COMMAND_MAX: usize = 2048;

pub(crate) fn bookmark_name(kind: &str, id: u16) -> Arc<str> {
    format!("{kind}{id}").into()
}

pub(crate) fn bookmarked_id(kind: &str, name: &str) -> Option<u16> {
    name.strip_prefix(kind)?.parse().ok().filter(|id| *id > 0)
}

#[derive(Default)]
pub(crate) struct MqttOutgoing {
    /// Oldest first. Clients acknowledge in this order, so a search ends at the front.
    in_flight: VecDeque<MqttInFlight>,
    /// How many of them the client has got.
    sent: usize,
    /// Identifiers from earlier connections whose messages the queue has not delivered again, by position.
    reserved: VecDeque<ReservedId>,
    last_id: u16,
    /// This many identifiers after the last one are not in use.
    free_ids: u16,
    /// Packets that wait for the window or for their bookmarks, and those behind them.
    backlog: VecDeque<WaitingPublish>,
    backlog_bytes: usize,
    /// The changes of bookmarks in this batch.
    marks: Vec<MqttMark>,
    /// The number of batches of marks that were given to the broker, and that of the last durable one.
    submitted: u64,
    durable: u64,
    /// The identifiers whose PUBRELs wait for a batch.
    releases: VecDeque<(u64, u16)>,
}

struct MqttInFlight {
    id: u16,
    stage: DeliveryStage,
    is_sent: bool,
    /// See [`PublishTerms::settles`].
    settles: bool,
    queue: QueueId,
    position: Position,
}

/// How a PUBLISH is sent.
#[derive(Clone, Copy)]
pub(crate) struct PublishTerms {
    pub qos: Qos,
    /// Its identifier, if it has one already, such as that from an earlier connection.
    pub reserved: Option<u16>,
    /// Otherwise a later PUBLISH of the same message does, and the next connection repeats both.
    pub settles: bool,
}

/// What a delivery waits for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum DeliveryStage {
    PubAck,
    PubRec,
    /// The bookmark before PUBREL.
    Release,
    PubComp,
}

#[derive(Clone, Copy)]
pub(crate) struct ReservedId {
    pub position: Position,
    pub id: u16,
    pub qos: Qos,
    /// Only until the session is resumed: its PUBREC has arrived.
    is_released: bool,
}

struct WaitingPublish {
    bytes: Vec<u8>,
    /// Follows the bytes.
    large_payload: Option<Box<SharedBytes>>,
    /// 0 at QoS 0.
    id: u16,
    /// The batch of marks that must be durable.
    batch: u64,
}

#[derive(Clone, Copy)]
enum MqttMark {
    Sent(u16, Position),
    Released(u16, Position),
    /// No client waits for it.
    Removed(&'static str, u16),
}

impl MqttOutgoing {
    pub fn unacknowledged(&self) -> usize {
        self.in_flight.len()
    }

    pub fn unsettled_in(&self, queue: QueueId) -> u32 {
        let is_unsettled = |it: &&MqttInFlight| {
            it.queue == queue && it.settles && it.stage != DeliveryStage::PubComp
        };
        self.in_flight.iter().filter(is_unsettled).count() as u32
    }

    pub fn has_backlog(&self) -> bool {
        !self.backlog.is_empty()
    }

    pub fn backlog_bytes(&self) -> usize {
        self.backlog_bytes
    }

    pub fn is_idle(&self) -> bool {
        self.in_flight.is_empty() && self.backlog.is_empty()
    }

    #[inline]
    pub fn is_backlog_full(&self) -> bool {
        self.backlog_bytes >= BACKLOG_BYTES_MAX
    }

    /// Takes a bookmark of the session's queue.
    pub fn restore(&mut self, name: &str, value: u64) {
        for kind in [SENT, RELEASED] {
            self.reserved
                .extend(bookmarked_id(kind, name).map(|id| ReservedId {
                    position: Position(value),
                    id,
                    qos: Qos::ExactlyOnce,
                    is_released: kind == RELEASED,
                }));
        }
    }

    /// Counts from 1, and skips the identifiers in use.
    fn new_id(&mut self) -> u16 {
        loop {
            self.last_id = self.last_id % u16::MAX + 1;
            let id = self.last_id;
            if self.free_ids > 0 {
                self.free_ids -= 1;
                return id;
            }
            let used = self.in_flight.iter().map(|it| it.id);
            let used = used.chain(self.reserved.iter().map(|it| it.id));
            let next_used = used.filter(|used| *used >= id).min();
            if next_used != Some(id) {
                self.free_ids = next_used.map_or(u16::MAX, |used| used - 1) - id;
                return id;
            }
        }
    }

    /// Also skips an identifier that is [taken](MqttOutgoing::take_reserved), and not in flight yet.
    pub fn new_id_beside(&mut self, taken: Option<ReservedId>) -> u16 {
        let count = self.reserved.len();
        self.reserved.extend(taken);
        let id = self.new_id();
        self.reserved.truncate(count);
        id
    }

    /// The delivery that an acknowledgement is for. One that precedes its packet is for an earlier connection.
    fn find(&self, id: u16) -> Option<(usize, DeliveryStage)> {
        let index = self.in_flight.iter().position(|it| it.id == id)?;
        let found = &self.in_flight[index];
        found.is_sent.then_some((index, found.stage))
    }

    fn remove(&mut self, index: usize) -> MqttInFlight {
        let removed = self.in_flight.remove(index).expect("it was found");
        self.sent -= 1;
        if self.in_flight.is_empty() {
            self.in_flight.shrink_to(KEPT_ITEMS_MAX);
        }
        removed
    }

    fn add_released(&mut self, reserved: ReservedId, queue: QueueId, stage: DeliveryStage) {
        self.sent += 1;
        self.in_flight.push_back(MqttInFlight {
            id: reserved.id,
            stage,
            is_sent: true,
            settles: true,
            queue,
            position: reserved.position,
        });
    }

    fn mark_released(&mut self, id: u16, position: Position) {
        self.marks.push(MqttMark::Released(id, position));
        self.releases.push_back((self.submitted + 1, id));
    }

    /// Ends a delivery of an earlier connection that cannot be repeated. The client may hold its identifier, and
    /// would take a later message with it for a repetition.
    pub fn give_up(&mut self, reserved: ReservedId, queue: QueueId) {
        if reserved.qos == Qos::ExactlyOnce {
            self.add_released(reserved, queue, DeliveryStage::Release);
            self.mark_released(reserved.id, reserved.position);
        }
    }

    /// The identifier that an earlier connection has given to this message. The queue delivers in order, so the
    /// reserved messages before it have expired or were removed.
    #[inline]
    pub fn take_reserved(&mut self, queue: QueueId, position: Position) -> Option<ReservedId> {
        while self.reserved.front()?.position <= position {
            let reserved = self.reserved.pop_front()?;
            if self.reserved.is_empty() {
                self.reserved = VecDeque::new();
            }
            if reserved.position == position {
                return Some(reserved);
            }
            self.give_up(reserved, queue);
        }
        None
    }
}

impl WaitingPublish {
    fn memory_bytes(&self) -> usize {
        self.bytes.len() + self.large_payload.as_ref().map_or(0, |it| it.len()) + size_of::<Self>()
    }
}

impl MqttConnection {
    /// Repeats the PUBRELs of a resumed session. Its PUBLISH packets follow when the queue delivers them again.
    pub fn resume_deliveries(&mut self, queue: QueueId, scope: &mut MqttScope<'_, '_>) {
        let mut reserved = Vec::from(std::mem::take(&mut self.outgoing.reserved));
        reserved.extend(scope.shared.parked.remove(&queue).unwrap_or_default());
        reserved.sort_unstable_by_key(|it| it.position);
        let is_empty = (scope.cx.queue_report)(queue).is_some_and(|it| it.status.messages() == 0);
        for one in reserved {
            if one.is_released {
                self.outgoing
                    .add_released(one, queue, DeliveryStage::PubComp);
                self.send(&MqttPacket::PubRel(MqttAck::new(one.id)), scope);
            } else if is_empty {
                self.outgoing.give_up(one, queue);
            } else {
                self.outgoing.reserved.push_back(one);
            }
        }
    }

    /// Sends a PUBLISH, or keeps it until it may be sent. `write` gets its identifier.
    #[inline]
    pub fn send_publish(
        &mut self,
        delivery: &Delivery,
        PublishTerms {
            qos,
            reserved,
            settles,
        }: PublishTerms,
        (write_head, payload): (impl FnOnce(u16, &mut Vec<u8>), &[u8]),
        scope: &mut MqttScope<'_, '_>,
    ) {
        let needs_mark =
            qos == Qos::ExactlyOnce && reserved.is_none() && self.durable_queue().is_some();
        let outgoing = &mut self.outgoing;
        let has_room = qos == Qos::AtMostOnce || outgoing.sent < usize::from(self.terms.window);
        let is_sent = outgoing.backlog.is_empty() && has_room && !needs_mark;
        let mut id = 0;
        if qos > Qos::AtMostOnce {
            id = reserved.unwrap_or_else(|| outgoing.new_id());
            outgoing.sent += usize::from(is_sent);
            outgoing.in_flight.push_back(MqttInFlight {
                id,
                stage: match qos {
                    Qos::ExactlyOnce => DeliveryStage::PubRec,
                    Qos::AtMostOnce | Qos::AtLeastOnce => DeliveryStage::PubAck,
                },
                is_sent,
                settles,
                queue: delivery.queue,
                position: delivery.position,
            });
        }
        let large = scope.shared.payloads.share(delivery, payload, scope.cx);
        if is_sent {
            let out = scope.cx.connections.out(self.session);
            write_head(id, out);
            return match large {
                None => out.extend_from_slice(payload),
                Some(payload) => scope.cx.connections.append_shared(self.session, payload),
            };
        }
        let (mut bytes, mut batch) = (Vec::new(), 0);
        if needs_mark {
            outgoing.marks.push(MqttMark::Sent(id, delivery.position));
            batch = outgoing.submitted + 1;
        }
        write_head(id, &mut bytes);
        if large.is_none() {
            bytes.extend_from_slice(payload);
        }
        let waiting = WaitingPublish {
            bytes,
            large_payload: large.map(Box::new),
            id,
            batch,
        };
        outgoing.backlog_bytes += waiting.memory_bytes();
        outgoing.backlog.push_back(waiting);
    }

    fn send_backlog(&mut self, scope: &mut MqttScope<'_, '_>) {
        let (outgoing, window) = (&mut self.outgoing, usize::from(self.terms.window));
        while let Some(next) = outgoing.backlog.front()
            && next.batch <= outgoing.durable
            && (next.id == 0 || outgoing.sent < window)
        {
            scope
                .cx
                .connections
                .out(self.session)
                .extend_from_slice(&next.bytes);
            if let Some(payload) = next.large_payload.as_deref() {
                scope
                    .cx
                    .connections
                    .append_shared(self.session, payload.clone());
            }
            if next.id > 0
                && let Some(sent) = outgoing.in_flight.iter_mut().rfind(|it| it.id == next.id)
            {
                sent.is_sent = true;
                outgoing.sent += 1;
            }
            outgoing.backlog_bytes -= next.memory_bytes();
            outgoing.backlog.pop_front();
        }
        if outgoing.backlog.is_empty() {
            outgoing.backlog = VecDeque::new();
        }
        self.has_work = true;
    }

    /// PUBACK.
    pub fn acknowledged(
        &mut self,
        ack: &MqttAck<'_>,
        scope: &mut MqttScope<'_, '_>,
    ) -> Result<(), MqttFault> {
        match self.outgoing.find(ack.id) {
            Some((index, DeliveryStage::PubAck)) => self.conclude(index, ack.reason, scope),
            Some(_) => return Err(MqttFault::protocol("PUBACK for a message with QoS 2")),
            None => {}
        }
        Ok(())
    }

    /// A message that the client refuses is not sent again. A policy can make it a dead letter.
    fn conclude(&mut self, index: usize, reason: MqttReason, scope: &mut MqttScope<'_, '_>) {
        let MqttInFlight {
            queue,
            position,
            settles,
            ..
        } = self.outgoing.remove(index);
        if !settles {
            return self.send_backlog(scope);
        }
        if reason.is_error() {
            let (fallback, cause) = (None, Some(reason.to_string().into()));
            let outcome = DeliveryOutcome::Reject { fallback, cause };
            scope
                .cx
                .settle(self.session, queue, Positions::One(position), outcome);
        } else {
            self.accept_delivery(queue, position, scope);
            self.count_acknowledged(queue, scope);
        }
        self.send_backlog(scope);
    }

    fn count_acknowledged(&mut self, queue: QueueId, scope: &mut MqttScope<'_, '_>) {
        if let Some(feed) = self.feeds.of(queue) {
            feed.counters.acknowledged += 1;
        }
        scope.shared.traffic.deliveries.acknowledged += 1;
        self.counters.deliveries.acknowledged += 1;
    }

    /// PUBREC.
    pub fn delivery_received(
        &mut self,
        ack: &MqttAck<'_>,
        scope: &mut MqttScope<'_, '_>,
    ) -> Result<(), MqttFault> {
        let (id, is_durable) = (ack.id, self.durable_queue().is_some());
        let mut release = MqttAck::new(id);
        match self.outgoing.find(id) {
            Some((_, DeliveryStage::PubAck)) => {
                return Err(MqttFault::protocol("PUBREC for a message with QoS 1"));
            }
            Some((index, DeliveryStage::PubRec)) if ack.reason.is_error() => {
                (self.outgoing.marks).extend(is_durable.then_some(MqttMark::Removed(SENT, id)));
                self.conclude(index, ack.reason, scope);
                return Ok(());
            }
            Some((index, DeliveryStage::PubRec)) if !self.outgoing.in_flight[index].settles => {
                self.outgoing.in_flight[index].stage = DeliveryStage::PubComp;
            }
            Some((index, DeliveryStage::PubRec)) => {
                let MqttInFlight {
                    queue, position, ..
                } = self.outgoing.in_flight[index];
                self.count_acknowledged(queue, scope);
                self.has_work = true;
                let delivery = &mut self.outgoing.in_flight[index];
                if is_durable {
                    delivery.stage = DeliveryStage::Release;
                    self.outgoing.mark_released(id, position);
                    return Ok(());
                }
                delivery.stage = DeliveryStage::PubComp;
                self.accept_delivery(queue, position, scope);
            }
            Some((_, DeliveryStage::PubComp)) => {}
            Some((_, DeliveryStage::Release)) => return Ok(()),
            None => {
                // A PUBREL would end the identifier at the client, although its PUBLISH is still to be repeated.
                let outgoing = &self.outgoing;
                let is_in_use = outgoing.in_flight.iter().any(|it| it.id == id)
                    || outgoing.reserved.iter().any(|it| it.id == id);
                if is_in_use || ack.reason.is_error() {
                    return Ok(());
                }
                release.reason = MqttReason::PACKET_IDENTIFIER_NOT_FOUND;
            }
        }
        self.send(&MqttPacket::PubRel(release), scope);
        Ok(())
    }

    /// PUBCOMP.
    pub fn completed(&mut self, id: u16, scope: &mut MqttScope<'_, '_>) -> Result<(), MqttFault> {
        match self.outgoing.find(id) {
            Some((index, DeliveryStage::PubComp)) => {
                self.outgoing.remove(index);
                if self.durable_queue().is_some() {
                    self.outgoing.marks.push(MqttMark::Removed(RELEASED, id));
                }
                self.send_backlog(scope);
                Ok(())
            }
            Some(_) => Err(MqttFault::protocol("PUBCOMP before PUBREL")),
            None => Ok(()),
        }
    }

    pub fn store_marks(&mut self, scope: &mut MqttScope<'_, '_>) -> Result<(), MqttFault> {
        let Some(queue) = self.queue.filter(|_| !self.outgoing.marks.is_empty()) else {
            return Ok(());
        };
        self.outgoing.submitted += 1;
        let marks = std::mem::take(&mut self.outgoing.marks);
        let is_awaited = marks
            .iter()
            .any(|mark| !matches!(mark, MqttMark::Removed(..)));
        let mut parts = marks.chunks(MARKS_PER_COMMAND_MAX).peekable();
        while let Some(part) = parts.next() {
            let (mut values, mut accepted) = (Vec::new(), Vec::new());
            for mark in part {
                match *mark {
                    MqttMark::Sent(id, position) => {
                        values.push((bookmark_name(SENT, id), Some(position.0)))
                    }
                    MqttMark::Released(id, position) => {
                        values.push((bookmark_name(SENT, id), None));
                        values.push((bookmark_name(RELEASED, id), Some(position.0)));
                        accepted.push(position);
                    }
                    MqttMark::Removed(kind, id) => values.push((bookmark_name(kind, id), None)),
                }
            }
            let command = Command::SetQueueBookmarks {
                token: MqttToken::Marks(self.outgoing.submitted).into(),
                reply: match is_awaited && parts.peek().is_none() {
                    true => BookmarkReply::WhenDurable,
                    false => BookmarkReply::OnlyRefusal,
                },
                change: Box::new(QueueBookmarkChange { queue, values }),
                accepted,
            };
            self.request(command, scope)?;
        }
        Ok(())
    }

    pub fn marks_stored(&mut self, batch: u64, scope: &mut MqttScope<'_, '_>) {
        self.outgoing.durable = self.outgoing.durable.max(batch);
        while let Some((_, id)) = self
            .outgoing
            .releases
            .front()
            .copied()
            .filter(|it| it.0 <= batch)
        {
            self.outgoing.releases.pop_front();
            if let Some((index, _)) = self.outgoing.find(id) {
                self.outgoing.in_flight[index].stage = DeliveryStage::PubComp;
                self.send(&MqttPacket::PubRel(MqttAck::new(id)), scope);
            }
        }
        if self.outgoing.releases.is_empty() {
            self.outgoing.releases = VecDeque::new();
        }
        self.send_backlog(scope);
    }

    /// The connection ends. The next one repeats its deliveries with QoS 1 under the same identifiers.
    pub fn park_deliveries(&mut self, scope: &mut MqttScope<'_, '_>) {
        let outgoing = std::mem::take(&mut self.outgoing);
        let mut parked = Vec::from(outgoing.reserved);
        parked.retain(|it| it.qos == Qos::AtLeastOnce);
        for one in outgoing.in_flight.into_iter().filter(|it| it.settles) {
            if !one.is_sent {
                let (positions, outcome) = (
                    Positions::One(one.position),
                    DeliveryOutcome::ReleaseUntouched,
                );
                scope.cx.settle(self.session, one.queue, positions, outcome);
            } else if one.stage == DeliveryStage::PubAck && Some(one.queue) == self.queue {
                parked.push(ReservedId {
                    position: one.position,
                    id: one.id,
                    qos: Qos::AtLeastOnce,
                    is_released: false,
                });
            }
        }
        let exists = |queue: &QueueId| scope.cx.topology.queue_by_id(*queue).is_some();
        if let Some(queue) = self
            .durable_queue()
            .filter(exists)
            .filter(|_| !parked.is_empty())
        {
            scope.shared.parked.insert(queue, parked.into());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn identifiers_wrap_around_and_skip_those_in_use() {
        let mut outgoing = MqttOutgoing::default();
        for name in ["@1", "r3", "@65535", "i2", "@0"] {
            outgoing.restore(name, 0);
        }
        let ids = Vec::from_iter((0..65_534).map(|_| outgoing.new_id()));
        assert_eq!(ids[..3], [2, 4, 5]);
        assert_eq!(ids[65_531..], [65_534, 2, 4]);
    }
}
