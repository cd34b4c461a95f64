//! Records how a message gets a record: it is published, or the broker publishes it again.

use crate::command_batch::{BatchSlot, Command, Destination};
use crate::drops::DropReason;
use crate::event::Records;
use crate::id::{MessageRef, QueueId, SessionId, ShardId};
use crate::node::Node;
use crate::node::batch_context::BatchContext;
use crate::per_shard::PerShard;
use crate::record::{Envelope, Record};
use crate::refusal::Refusal;
use crate::shard_state::Placement;
use crate::streams::PackedMessages;
use crate::timeline::{
    ChosenBy, LateStart, MessageIdentity, NoRoute, PLACES_MAX, PlaceStore, RecordKey,
    RepublishCause, StepKind, StepPlace, Subject, TimelineId,
};

type Copies = PerShard<Option<BatchSlot>>;

impl Node {
    /// Returns whether the message is recorded. It is then the subject until [`Node::record_routed`].
    #[inline(never)]
    pub(in crate::node) fn record_publish(
        &mut self,
        session: SessionId,
        copies: Copies,
        cx: &mut BatchContext<'_>,
    ) -> bool {
        let (mut first, mut is_named, mut is_placed) = (None, false, false);
        for shard in ShardId::ALL {
            let Some(copy) = copies[shard] else { continue };
            first = first.or(Some((shard, copy)));
            if !self.recorder.choice.is_empty() {
                let destinations = cx.writes[shard].head(copy).destinations.as_slice();
                is_named |= self.is_any_named(destinations);
                is_placed |= destinations.iter().any(|it| it.store().is_some());
            }
        }
        let (shard, copy) = first.expect("a published message has a copy");
        let (records, in_transaction) = (cx.records, cx.transaction.is_some());
        let summary = cx.writes[shard].head(copy).summary;
        let bytes = cx.writes[shard].record(copy);
        if self.recorder.choice.is_empty()
            && !summary.flags.is_packed()
            && !records.may_be_sampled(bytes, summary.body_size)
        {
            return false;
        }
        let Ok(record) = Record::decode(bytes) else {
            return false;
        };
        is_named |= !is_placed && (self.recorder.choice).names_key(&self.planned, &record.envelope);
        let sender = (session, in_transaction);
        let timeline = self.published(sender, &record, is_named, records);
        self.recorder.subject = timeline.map(|id| Subject {
            timeline: Some(id),
            record: None,
            place: None,
            cause: None,
            is_left_out: false,
        });
        timeline.is_some()
    }

    fn is_any_named(&mut self, destinations: &[Destination]) -> bool {
        let mut stores = destinations.iter().filter_map(|it| it.store());
        !self.recorder.choice.is_empty() && stores.any(|store| self.is_named(store))
    }

    /// Begins the timeline of a chosen message, or continues that of its origin.
    #[inline]
    fn published(
        &mut self,
        (session, in_transaction): (SessionId, bool),
        record: &Record<'_>,
        is_named: bool,
        records: &dyn Records,
    ) -> Option<TimelineId> {
        let envelope = &record.envelope;
        let origin = envelope.origin;
        let (id, kind) = match origin.and_then(|origin| self.recorder.timeline_of(origin)) {
            Some(id) => {
                let cause = match (envelope.partition, in_transaction) {
                    (Some(_), true) => RepublishCause::Committed,
                    (Some(_), false) => RepublishCause::Retried,
                    (None, _) => RepublishCause::Copied,
                };
                (id, republished(cause, None, envelope))
            }
            None => {
                let choice = self.choose(record, (is_named, Some(session)), records)?;
                let id = self.begin_timeline(choice, record, None, records);
                (id, StepKind::Published { in_transaction })
            }
        };
        let client = Some(self.recorder.client(session));
        self.recorder
            .note_since(id, self.recorder.now, client, kind);
        Some(id)
    }

    /// The node has decided about the subject, which a client has published.
    #[inline(never)]
    pub(in crate::node) fn record_routed(&mut self, copies: Copies, cx: &mut BatchContext<'_>) {
        let Some(id) = self.recorder.subject.take().and_then(|it| it.timeline) else {
            return;
        };
        let mut routes = Vec::new();
        for shard in ShardId::ALL {
            let Some(copy) = copies[shard] else { continue };
            let destinations = cx.writes[shard].head(copy).destinations.as_slice();
            if !destinations.is_empty() {
                let record = MessageRef::new(shard, self.shards[shard].upcoming(), copy.slot);
                routes.push((RecordKey(record, None), self.placement(id, destinations)));
            }
        }
        self.note_routes(id, routes.iter().map(|(_, placement)| placement));
        for (record, placement) in routes {
            self.expect_record(id, record, placement);
        }
        let last = self.recorder.timeline(id).and_then(|it| it.steps.last());
        // The message is only retained, or is only in the history of its address.
        if last.is_some_and(|step| matches!(step.kind, StepKind::Published { .. })) {
            self.recorder
                .note(id, StepKind::Unroutable(NoRoute::NoMatch));
        }
    }

    /// The places in which a record is followed: first those that a policy names. Notes its delay.
    fn placement(&mut self, id: TimelineId, destinations: &[Destination]) -> Placement {
        let mut stores = Vec::new();
        for destination in destinations {
            match (*destination, destination.awaited_queue()) {
                (_, Some(queue)) => {
                    if let Some(place) = self.place_of(PlaceStore::Queue(queue)) {
                        self.recorder.note(id, StepKind::AwaitsRoom { place });
                    }
                }
                (Destination::Timer(until), None) => {
                    self.recorder.note(id, StepKind::Delayed { until });
                }
                (_, None) => stores.extend(destination.store()),
            }
        }
        let left_out = stores.len().saturating_sub(PLACES_MAX);
        if left_out > 0 {
            let (named, others): (Vec<_>, Vec<_>) =
                stores.into_iter().partition(|store| self.is_named(*store));
            stores = named.into_iter().chain(others).take(PLACES_MAX).collect();
            self.recorder.omit_places(id, left_out as u64);
        }
        let places: Vec<_> = (stores.into_iter().filter_map(|it| self.place_of(it))).collect();
        Placement {
            total: (places.len() + left_out) as u32,
            places,
            first: 0,
        }
    }

    fn note_routes<'p>(
        &mut self,
        id: TimelineId,
        routes: impl Iterator<Item = &'p Placement> + Clone,
    ) {
        let total = routes.clone().map(|it| it.total).sum();
        let places = routes.flat_map(|it| &it.places).take(PLACES_MAX);
        let places = places.cloned().collect();
        if total > 0 {
            self.recorder.note(id, StepKind::Routed { places, total });
        }
    }

    fn expect_record(&mut self, id: TimelineId, record: RecordKey, placement: Placement) {
        self.recorder.add_record(id, record);
        let placements = &mut self.shards[record.0.shard()].state.placements;
        placements.expected.insert(record.0, placement);
    }

    /// A front end has found no route for this record.
    #[inline(never)]
    pub(in crate::node) fn record_unrouted(
        &mut self,
        session: SessionId,
        record: &[u8],
        cx: &BatchContext<'_>,
    ) {
        let Some(record) = Record::decode(record)
            .ok()
            .filter(|_| self.recorder.is_on())
        else {
            return;
        };
        let envelope = &record.envelope;
        let is_named = self.recorder.choice.names_key(&self.planned, envelope);
        let sender = (session, cx.transaction.is_some());
        let Some(id) = self.published(sender, &record, is_named, cx.records) else {
            return;
        };
        let names = self.visible.scope(envelope.namespace);
        let why = match names.address(envelope.address) {
            None => NoRoute::NoAddress,
            Some(address) if address.is_default() => NoRoute::NoQueue,
            Some(address) if self.visible.is_bound(address) => NoRoute::NoMatch,
            Some(_) => NoRoute::NoBindings,
        };
        self.recorder.note(id, StepKind::Unroutable(why));
    }

    /// A publish is refused, or the transaction whose commands are the first of `rest`.
    #[inline(never)]
    pub(in crate::node) fn record_refusal(
        &mut self,
        (session, command): (SessionId, &Command),
        rest: &[(SessionId, Command)],
        refusal: &Refusal,
        cx: &mut BatchContext<'_>,
    ) {
        let is_alone = matches!(command, Command::Publish { .. });
        let rest = rest.iter().map(|(session, command)| (*session, command));
        let rest = rest.take_while(|(_, it)| !is_alone && !matches!(it, Command::Commit { .. }));
        for (session, command) in std::iter::once((session, command)).chain(rest) {
            if let Command::Publish { copies, .. } = command
                && self.record_publish(session, *copies, cx)
            {
                self.note_refused(None, refusal);
                self.recorder.end_subject();
            }
        }
    }

    /// A queue, or the node, refuses the subject.
    #[inline(never)]
    pub(in crate::node) fn note_refused(&mut self, queue: Option<QueueId>, refusal: &Refusal) {
        if let Some(id) = self.recorder.subject.as_ref().and_then(|it| it.timeline) {
            let place = queue.and_then(|id| self.place_of(PlaceStore::Queue(id)));
            let reason = refusal.to_string().into();
            self.recorder.note(id, StepKind::Refused { place, reason });
        }
    }

    /// A copy of the subject is dropped: that for this queue, or the one that it is about.
    #[inline(never)]
    pub(in crate::node) fn note_dropped(&mut self, queue: Option<QueueId>, reason: DropReason) {
        // The queue has told of its refusal.
        if let Some(subject) = &self.recorder.subject
            && let Some(id) = subject.timeline
            && reason != DropReason::Refused
        {
            let place = match queue {
                Some(id) => self.place_of(PlaceStore::Queue(id)),
                None => subject.place.clone(),
            };
            self.recorder.note(id, StepKind::Dropped { place, reason });
        }
    }

    /// The packed records in these slots of the open batch were appended to a stream, or were refused.
    #[inline(never)]
    pub(in crate::node) fn record_append(
        &mut self,
        (session, stream): (SessionId, QueueId),
        (batch, slots): (u32, std::ops::Range<usize>),
        refusal: Option<&Refusal>,
        cx: &mut BatchContext<'_>,
    ) {
        let (is_named, records) = (self.is_named(PlaceStore::Queue(stream)), cx.records);
        if !is_named && !self.recorder.records_sampled() {
            return;
        }
        let (writes, index) = (
            &mut cx.writes[ShardId::LOG],
            self.shards[ShardId::LOG].upcoming(),
        );
        for slot in slots.start as u16..slots.end as u16 {
            let head = writes.head(BatchSlot { batch, slot });
            let is_stored = !head.destinations.as_slice().is_empty();
            let first_stored = head.summary.packed().map_or(0, |first| first.at());
            let packed = Record::decode(writes.record(BatchSlot { batch, slot })).ok();
            let Some(packed) = packed.filter(|it| is_named || records.sampled_trace(it).is_some())
            else {
                continue;
            };
            for (at, message) in (0..).zip(PackedMessages::of(&packed, 0)) {
                let record = packed.unpacked(message, records.body_of_packed(message));
                let Some(id) = self.published((session, false), &record, is_named, records) else {
                    continue;
                };
                if let Some(refusal) = refusal {
                    let (place, reason) = (None, refusal.to_string().into());
                    self.recorder.note(id, StepKind::Refused { place, reason });
                } else if !is_stored || at < first_stored {
                    let (place, reason) = (None, DropReason::Duplicate);
                    self.recorder.note(id, StepKind::Dropped { place, reason });
                } else {
                    let placement = self.placement(id, &[Destination::Queue(stream)]);
                    self.note_routes(id, std::iter::once(&placement));
                    let record = RecordKey(MessageRef::new(ShardId::LOG, index, slot), Some(at));
                    self.expect_record(id, record, placement);
                }
            }
        }
    }

    /// Makes a stored record the subject, before the broker publishes it again.
    #[inline(never)]
    pub(in crate::node) fn record_about(
        &mut self,
        record: MessageRef,
        from: Option<QueueId>,
        cause: Option<RepublishCause>,
    ) {
        self.recorder.subject = Some(Subject {
            timeline: self.recorder.timeline_of(record),
            record: Some(record),
            place: from.and_then(|id| self.place_of(PlaceStore::Queue(id))),
            cause,
            is_left_out: false,
        });
    }

    /// The same for a message that this queue has refused, and dead-letters.
    #[inline(never)]
    pub(in crate::node) fn record_overflow(
        &mut self,
        timeline: Option<TimelineId>,
        queue: QueueId,
    ) {
        self.recorder.subject = Some(Subject {
            timeline,
            record: None,
            place: self.place_of(PlaceStore::Queue(queue)),
            cause: Some(RepublishCause::DeadLettered),
            is_left_out: false,
        });
    }

    /// The same for a delayed message that is due.
    #[inline(never)]
    pub(in crate::node) fn record_due(&mut self, record: MessageRef) {
        self.record_about(record, None, None);
        if let Some(id) = self.recorder.timeline_of(record) {
            self.recorder.note(id, StepKind::Due);
        }
    }

    /// The broker publishes the subject. The republisher has its records from these slots on.
    #[inline(never)]
    pub(in crate::node) fn record_republished(
        &mut self,
        record: &Record<'_>,
        first: PerShard<usize>,
        records: &dyn Records,
    ) {
        let subject = self.recorder.subject.clone().unwrap_or(Subject {
            timeline: None,
            record: None,
            place: None,
            cause: Some(RepublishCause::Copied),
            is_left_out: false,
        });
        if subject.is_left_out {
            return;
        }
        let mut heads = Vec::new();
        for shard in ShardId::ALL {
            let batch = self.republisher.batch(shard);
            let added = batch.heads.iter().enumerate().skip(first[shard]);
            heads.extend(added.map(|(slot, it)| (shard, slot as u16, it.destinations.clone())));
        }
        let known = subject.timeline;
        let id = match known.filter(|id| self.recorder.timeline(*id).is_some()) {
            Some(id) => id,
            None => {
                let is_named = heads.iter().any(|it| self.is_any_named(it.2.as_slice()));
                match self.adopt_republished(&subject, record, is_named, records) {
                    Some(id) => id,
                    None => return,
                }
            }
        };
        match subject.cause {
            Some(cause) => {
                let step = republished(cause, subject.place, &record.envelope);
                self.recorder.note(id, step);
            }
            None if known.is_none() => self.recorder.note(id, StepKind::Due),
            None => {}
        }
        let mut routes = Vec::new();
        for (shard, slot, destinations) in heads {
            routes.push((shard, slot, id, self.placement(id, destinations.as_slice())));
        }
        self.note_routes(id, routes.iter().map(|route| &route.3));
        self.recorder.tracked.republished.append(&mut routes);
    }

    fn adopt_republished(
        &mut self,
        subject: &Subject,
        record: &Record<'_>,
        is_named: bool,
        records: &dyn Records,
    ) -> Option<TimelineId> {
        let was_named = (subject.place.as_ref()).is_some_and(|it| self.is_named(it.store));
        let choice = self.choose(record, (is_named || was_named, None), records)?;
        let late = match subject.record.and_then(|it| self.recorder.late_start(it)) {
            Some(LateStart::Evicted) if choice.by == ChosenBy::Policy && !was_named => None,
            late => late,
        };
        let late = late.unwrap_or(LateStart::NotChosen);
        let id = self.begin_timeline(choice, record, Some(late), records);
        // An earlier lead may have recorded it under this name.
        if let Some(original) = subject.record {
            self.recorder.add_record(id, RecordKey(original, None));
        }
        // A job is published twice: for its receivers, and for its next time.
        if let Some(subject) = &mut self.recorder.subject {
            subject.timeline = Some(id);
        }
        Some(id)
    }

    /// The records of the republisher are about to become the next log entries.
    #[inline(never)]
    pub(in crate::node) fn record_flush(&mut self) {
        for (shard, slot, id, placement) in std::mem::take(&mut self.recorder.tracked.republished) {
            let record = MessageRef::new(shard, self.shards[shard].upcoming(), slot);
            self.expect_record(id, RecordKey(record, None), placement);
        }
    }
}

fn republished(
    cause: RepublishCause,
    from: Option<StepPlace>,
    envelope: &Envelope<'_>,
) -> StepKind {
    StepKind::Republished {
        cause,
        from,
        address: MessageIdentity::cut(envelope.address).into(),
        key: MessageIdentity::cut(envelope.key).into(),
    }
}
