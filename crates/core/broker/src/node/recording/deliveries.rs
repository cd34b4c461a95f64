//! Records deliveries and their outcomes, and removals.

use crate::command_batch::{DeliveryOutcome, LeaseAnswer, TakeResult};
use crate::dispatch::{Removal, RemovalReason};
use crate::event::{CommandAnswer, Delivery, Event, Records};
use crate::id::{MessageRef, Position, QueueId, SessionId};
use crate::node::Node;
use crate::record::Record;
use crate::refusal::Refusal;
use crate::streams::ChunkDelivery;
use crate::timeline::{
    PlaceKey, PlaceState, PlaceStore, RecordKey, RepublishCause, StepKind, StepOutcome, StepPlace,
    TimelineId,
};

impl Node {
    /// Clients are about to get these events.
    #[inline(never)]
    pub(in crate::node) fn record_events(&mut self, events: &[Event], records: &dyn Records) {
        for event in events {
            match event {
                Event::Deliver(delivery)
                | Event::Got {
                    delivery: Some(delivery),
                    ..
                } => self.record_delivery(delivery, records),
                Event::Chunk { session, chunk, .. } => self.record_chunk(*session, chunk),
                // Operators who look at messages are no consumers.
                Event::Read {
                    session, result, ..
                } if session.protocol() != 0 => {
                    for (position, message) in &result.messages {
                        self.record_read(*session, (*message, *position), records);
                    }
                }
                Event::Done {
                    session,
                    result: Ok(CommandAnswer::Lease(LeaseAnswer::Taken(taken))),
                    ..
                } => self.record_take(*session, taken, records),
                Event::TimedOut {
                    session,
                    queue,
                    positions,
                    ..
                } => {
                    for position in positions {
                        let key = (PlaceStore::Queue(*queue), *position);
                        self.note_outcome(*session, key, StepOutcome::TimedOut);
                    }
                }
                _ => {}
            }
        }
    }

    #[inline]
    fn record_delivery(&mut self, delivery: &Delivery, records: &dyn Records) {
        let (message, at) = (delivery.message, delivery.packed_at);
        let known = self.recorder.timeline_at(message, at);
        if known.is_none() && self.recorder.late_start(message).is_none()
            || self
                .shard(delivery.queue)
                .dispatch
                .is_browser(delivery.consumer)
        {
            return;
        }
        let key = (PlaceStore::Queue(delivery.queue), delivery.position);
        let id = known.or_else(|| {
            let bytes = records.record(message)?;
            let record = Record::decode_in(bytes, delivery.queue).ok()?;
            self.adopt((message, &record), (delivery.session, key.0), records)
        });
        if let Some(id) = id {
            self.note_delivered(id, delivery.session, key, delivery.redelivered);
        }
    }

    fn record_chunk(&mut self, session: SessionId, chunk: &ChunkDelivery) {
        let mut first = chunk.first.0;
        for part in &chunk.parts {
            let known = self.recorder.timelines_in(part.message, part.places());
            for (at, id) in Vec::from_iter(known) {
                let position = Position(first + u64::from(at - part.skipped));
                self.note_delivered(
                    id,
                    session,
                    (PlaceStore::Queue(chunk.stream), position),
                    false,
                );
            }
            first += u64::from(part.messages);
        }
    }

    #[inline]
    fn record_read(
        &mut self,
        session: SessionId,
        (message, position): (MessageRef, Position),
        records: &dyn Records,
    ) {
        let found = match self.recorder.timeline_of(message) {
            Some(id) => {
                let is_read = |(store, at): &&PlaceKey| {
                    matches!(store, PlaceStore::Partition(_)) && *at == position
                };
                // The newest place is that of a retry, if both have the same offset.
                let place = self.recorder.places_of(id).iter().rev().find(is_read);
                place.map(|(store, _)| (id, *store))
            }
            None if self.recorder.late_start(message).is_some() => {
                self.adopt_read(session, message, records)
            }
            None => None,
        };
        if let Some((id, store)) = found {
            self.note_delivered(id, session, (store, position), false);
        }
    }

    /// The answer to a read names no partition, so only a message whose sender has chosen one is adopted.
    fn adopt_read(
        &mut self,
        session: SessionId,
        message: MessageRef,
        records: &dyn Records,
    ) -> Option<(TimelineId, PlaceStore)> {
        let record = Record::decode(records.record(message)?).ok()?;
        let envelope = &record.envelope;
        let names = self.visible.scope(envelope.namespace);
        let address = names.address(envelope.address)?;
        let partition = (address.spec).remaining_partition(address.id, envelope.partition?);
        let store = PlaceStore::Partition(partition);
        Some((
            self.adopt((message, &record), (session, store), records)?,
            store,
        ))
    }

    fn record_take(&mut self, session: SessionId, taken: &TakeResult, records: &dyn Records) {
        for one in &taken.messages {
            let key = (PlaceStore::Partition(one.partition), one.position);
            let id = self.recorder.timeline_of(one.message).or_else(|| {
                self.recorder.late_start(one.message)?;
                let record = Record::decode(taken.records.get(one.record.clone())?).ok()?;
                self.adopt((one.message, &record), (session, key.0), records)
            });
            if let Some(id) = id {
                self.note_delivered(id, session, key, one.redeliveries > 0);
            }
        }
    }

    /// Begins the timeline of a stored message, if it is chosen.
    fn adopt(
        &mut self,
        (message, record): (MessageRef, &Record<'_>),
        (session, store): (SessionId, PlaceStore),
        records: &dyn Records,
    ) -> Option<TimelineId> {
        if record.envelope.is_packed {
            return None;
        }
        let is_named = self.is_named(store);
        let choice = self.choose(record, (is_named, Some(session)), records)?;
        let late = self.recorder.late_start(message);
        let id = self.begin_timeline(choice, record, late, records);
        self.recorder.add_record(id, RecordKey(message, None));
        Some(id)
    }

    fn note_delivered(
        &mut self,
        id: TimelineId,
        session: SessionId,
        key: PlaceKey,
        redelivered: bool,
    ) {
        if self.recorder.tracked.places.find(key).is_none() && !self.track_late(id, key) {
            return;
        }
        let recorder = &mut self.recorder;
        let client = Some(recorder.client(session));
        let state = (PlaceState::Delivered, recorder.now);
        if let Some(before) = (recorder.tracked.places).set_state(key, state, client.clone()) {
            let place = before.named(key);
            let step = StepKind::Delivered { place, redelivered };
            recorder.note_since(before.timeline, before.since, client, step);
        }
    }

    /// Follows a message in a place in which it was before its timeline began.
    fn track_late(&mut self, id: TimelineId, (store, position): PlaceKey) -> bool {
        let timeline = self.recorder.timeline(id);
        let timeline = timeline.filter(|it| it.late.is_some() && it.omitted_places == 0);
        let (Some(since), Some(place)) = (
            timeline.map(|it| it.message.received),
            timeline.and_then(|_| self.place_of(store)),
        ) else {
            return false;
        };
        let position = Some(position);
        (self.recorder).track(id, &StepPlace { position, ..place }, since)
    }

    /// Call it before the messages are settled.
    #[inline(never)]
    pub(in crate::node) fn record_settlement(
        &mut self,
        session: SessionId,
        (queue, positions): (QueueId, &[Position]),
        outcome: &DeliveryOutcome,
    ) {
        let store = PlaceStore::Queue(queue);
        // It spares most positions their lookup.
        let mut unfollowed = Position(0)..Position(0);
        for position in positions {
            if unfollowed.contains(position) {
                continue;
            }
            let key = (store, *position);
            let end = (store, Position(u64::MAX));
            let (_, next) = (self.recorder.tracked.places.between(key..end).next()).unwrap_or(end);
            unfollowed = *position..next;
            let Some(place) = self.recorder.tracked.places.find(key) else {
                continue;
            };
            let is_held = (place.client.as_ref()).is_some_and(|it| it.session == session);
            let shard = &self.shards[queue.shard()];
            let (dispatch, state) = (&shard.dispatch, &shard.state);
            let has_effect = match state.is_stream(queue) {
                true => is_held,
                false if outcome.requeues() => {
                    dispatch.is_held_by(session, queue, *position, state)
                }
                false => dispatch.can_settle(session, queue, *position, state),
            };
            if has_effect {
                let outcome = step_outcome(outcome, self.recorder.is_closed(session));
                self.note_outcome(session, key, outcome);
            }
        }
    }

    /// Call it before the session ends.
    #[inline(never)]
    pub(in crate::node) fn record_end(&mut self, session: SessionId) {
        let delivered = Vec::from_iter(self.recorder.tracked.places.delivered_to(session));
        for key @ (store, position) in delivered {
            let PlaceStore::Queue(queue) = store else {
                continue;
            };
            let shard = &self.shards[queue.shard()];
            if shard
                .dispatch
                .is_held_by(session, queue, position, &shard.state)
            {
                self.note_outcome(session, key, StepOutcome::ConnectionLost);
            }
        }
    }

    fn note_outcome(&mut self, session: SessionId, key: PlaceKey, outcome: StepOutcome) {
        let stays = match (outcome, key.0) {
            (StepOutcome::Returned | StepOutcome::TimedOut | StepOutcome::ConnectionLost, _) => {
                true
            }
            (_, PlaceStore::Queue(queue)) => self.shard(queue).state.is_stream(queue),
            (_, PlaceStore::Partition(_)) => true,
        };
        let recorder = &mut self.recorder;
        let state = match stays {
            true => (PlaceState::Ready, recorder.now),
            false => (PlaceState::Leaving, recorder.now),
        };
        let Some(before) = recorder.tracked.places.set_state(key, state, None) else {
            return;
        };
        let step = StepKind::Settled {
            place: before.named(key),
            outcome,
        };
        let (since, client) = match before.client {
            Some(client) => (before.since, client),
            None => (recorder.now, recorder.client(session)),
        };
        recorder.note_since(before.timeline, since, Some(client), step);
    }

    /// Makes a removed message the subject. The node may look at a removal several times.
    #[inline(never)]
    pub(in crate::node) fn record_removal(&mut self, removal: &Removal) {
        let (cause, reason) = match removal.reason {
            RemovalReason::DeadLettered { reason, .. } => {
                (RepublishCause::DeadLettered, Some(reason))
            }
            RemovalReason::Forward { .. } => (RepublishCause::Moved, None),
        };
        self.record_about(removal.message, Some(removal.queue), Some(cause));
        let key = (PlaceStore::Queue(removal.queue), removal.position);
        if let Some(id) = self.recorder.timeline_of(removal.message)
            && self.recorder.tracked.places.find(key).is_none()
        {
            self.track_late(id, key);
        }
        let recorder = &mut self.recorder;
        let place = recorder.tracked.places.find(key).cloned();
        if let Some(subject) = &mut recorder.subject {
            // The dead letters of the queues that are not followed would displace all other steps.
            if subject.timeline.is_some() && place.is_none() {
                subject.is_left_out = true;
            }
            subject.timeline = place.as_ref().map(|place| place.timeline);
        }
        if let Some(place) = place
            && let Some(reason) = reason
            && matches!(place.state, PlaceState::Ready | PlaceState::Delivered)
        {
            let state = (PlaceState::Leaving, recorder.now);
            recorder.tracked.places.set_state(key, state, None);
            let (id, place) = (place.timeline, place.named(key));
            recorder.note(id, StepKind::Removed { place, reason });
        }
    }

    /// No target accepts the dead letter of a removed message.
    #[inline(never)]
    pub(in crate::node) fn record_undelivered(&mut self, removal: &Removal) {
        let key = (PlaceStore::Queue(removal.queue), removal.position);
        let recorder = &mut self.recorder;
        let state = (PlaceState::DeadLetterWaits, recorder.now);
        let before = recorder.tracked.places.set_state(key, state, None);
        if let Some(before) = before.filter(|it| it.state != PlaceState::DeadLetterWaits) {
            let place = before.named(key);
            recorder.note(before.timeline, StepKind::DeadLetterWaits { place });
        }
    }

    /// A message that was to be moved stays in its queue.
    #[inline(never)]
    pub(in crate::node) fn record_kept(&mut self, removal: &Removal, refusal: &Refusal) {
        let key = (PlaceStore::Queue(removal.queue), removal.position);
        let recorder = &mut self.recorder;
        let state = (PlaceState::Ready, recorder.now);
        if let Some(before) = recorder.tracked.places.set_state(key, state, None) {
            let (place, reason) = (Some(before.named(key)), refusal.to_string().into());
            recorder.note(before.timeline, StepKind::Refused { place, reason });
        }
    }
}

fn step_outcome(outcome: &DeliveryOutcome, is_closed: bool) -> StepOutcome {
    match outcome {
        DeliveryOutcome::Accept => StepOutcome::Acknowledged,
        DeliveryOutcome::Discard => StepOutcome::Deleted,
        DeliveryOutcome::Release
        | DeliveryOutcome::ReleaseFailed
        | DeliveryOutcome::ReleaseCounted
        | DeliveryOutcome::ReleaseUntouched => match is_closed {
            true => StepOutcome::ConnectionLost,
            false => StepOutcome::Returned,
        },
        DeliveryOutcome::Reject { .. } => StepOutcome::Rejected,
        DeliveryOutcome::Expired => StepOutcome::Expired,
        DeliveryOutcome::Forward(_) => StepOutcome::Moved,
        DeliveryOutcome::Annotated(annotated) => step_outcome(&annotated.outcome, is_closed),
    }
}
