//! Adds steps to timelines, and finds the timeline of a record or a position.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, OnceLock};

use super::choice::PolicyChoice;
use super::places::{TrackedPlace, TrackedPlaces};
use super::store::TimelineStore;
use super::{
    ChosenBy, ClientDescription, LateStart, PLACES_MAX, PlaceKey, PlaceState, RecordedMessage,
    RepublishCause, StepClient, StepKind, StepPlace, Timeline, TimelineCursor, TimelineEnd,
    TimelineId, TimelineStep,
};
use crate::id::{Index, MessageRef, Millis, SessionId, ShardId};
use crate::map::IdMap;
use crate::per_shard::PerShard;
use crate::shard_state::Placement;
use crate::topology::{Topology, TopologyFact};

/// The steps that wait for the sink during one step of the node.
const EXPORTED_MAX: usize = 65_536;
/// With more known clients, all are forgotten and described again.
const CLIENTS_MAX: usize = 8192;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct TimelineSettings {
    /// With 0, nothing is recorded.
    pub bytes_max: usize,
    /// Messages with a sampled trace are recorded even without a sink.
    pub records_sampled: bool,
}

impl Default for TimelineSettings {
    fn default() -> TimelineSettings {
        TimelineSettings {
            bytes_max: 32 << 20,
            records_sampled: false,
        }
    }
}

/// Takes the steps of messages whose trace is sampled. It is called on the event loop, and must not block.
pub trait StepSink: Send {
    /// Whether it wants the steps of a further message. The client is its publisher, or its first known consumer.
    fn admits(&mut self, client: Option<SessionId>, trace_id: &[u8; 16], now: Millis) -> bool;

    fn step(&mut self, message: &Arc<RecordedMessage>, step: TimelineStep);

    /// One step of the node had too many of them.
    fn missed(&mut self, steps: u64);

    fn counts(&self) -> ExportCounts;
}

/// What has become of the steps of a sink, since its start.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ExportCounts {
    pub exported: u64,
    pub overflowed: u64,
    pub failed: u64,
    /// These are messages.
    pub not_admitted: u64,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Choice {
    pub by: ChosenBy,
    pub is_exported: bool,
}

/// What a search can know.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RecordingReport {
    pub has_policies: bool,
    pub records_sampled: bool,
    /// Of the present lead of this node, or of its last one.
    pub lead_began: Millis,
    /// When the newest of the evicted timelines began.
    pub evicted_until: Option<Millis>,
    pub timelines: usize,
    pub bytes: usize,
    pub bytes_max: usize,
}

/// A record, and for a packed one the place of the message in it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct RecordKey(pub MessageRef, pub Option<u16>);

impl RecordKey {
    pub fn name(self) -> MessageRef {
        self.0.name_at(self.1.unwrap_or(0))
    }
}

/// The message about which the node decides at the moment. Drops, refusals and new records are its steps.
#[derive(Clone, Debug)]
pub(crate) struct Subject {
    /// `None` if it has no timeline so far.
    pub timeline: Option<TimelineId>,
    /// `None` while it is published.
    pub record: Option<MessageRef>,
    pub place: Option<StepPlace>,
    /// Why it gets a new record; `None` if the last step has told that.
    pub cause: Option<RepublishCause>,
    /// It has a timeline that does not follow it in this place.
    pub is_left_out: bool,
}

#[derive(Default)]
pub struct TimelineRecorder {
    is_on: bool,
    settings: TimelineSettings,
    sink: Option<Box<dyn StepSink>>,
    exported: Vec<(Arc<RecordedMessage>, TimelineStep)>,
    missed: u64,
    store: TimelineStore,
    evicted_until: Option<Millis>,
    lead_began: Millis,
    pub(crate) now: Millis,
    pub(crate) choice: PolicyChoice,
    pub(crate) tracked: TrackedMessages,
    pub(crate) subject: Option<Subject>,
}

/// Valid while the node leads and the recorder is on.
#[derive(Default)]
pub(crate) struct TrackedMessages {
    records: IdMap<MessageRef, TimelineId>,
    packed: BTreeMap<(MessageRef, u16), TimelineId>,
    pub places: TrackedPlaces,
    /// The records of open transactions that are in the log, by transaction.
    pub prepared: BTreeMap<u64, Vec<MessageRef>>,
    /// The slots of the republisher that continue a timeline.
    pub republished: Vec<(ShardId, u16, TimelineId, Placement)>,
    /// With whether the connection is closed.
    clients: IdMap<SessionId, (Arc<StepClient>, bool)>,
    undescribed: Vec<Arc<StepClient>>,
    /// Records before these entries can lack a timeline although they are chosen: for each reason of [`LateStart`].
    lead_first: Index,
    evicted_below: PerShard<Index>,
    unchosen_below: PerShard<Index>,
}

impl TimelineRecorder {
    #[inline]
    pub fn is_on(&self) -> bool {
        self.is_on
    }

    /// Call it before a lead begins.
    pub fn configure(&mut self, settings: TimelineSettings) {
        self.settings = settings;
        self.switch();
    }

    /// From now on messages with a sampled trace are recorded, and the sink gets their steps.
    pub fn export_to(&mut self, sink: Box<dyn StepSink>) {
        self.sink = Some(sink);
        self.switch();
    }

    #[inline]
    pub(crate) fn records_sampled(&self) -> bool {
        self.settings.records_sampled || self.sink.is_some()
    }

    fn switch(&mut self) {
        let is_wanted = self.records_sampled() || !self.choice.is_empty();
        self.is_on = is_wanted && self.settings.bytes_max > 0;
    }

    pub fn export_counts(&self) -> Option<ExportCounts> {
        self.sink.as_ref().map(|sink| sink.counts())
    }

    /// `is_named` tells whether a policy names the message; `sampled` has the id of its sampled trace.
    #[inline]
    pub(crate) fn choose(
        &mut self,
        (is_named, sampled): (bool, Option<[u8; 16]>),
        client: Option<SessionId>,
    ) -> Option<Choice> {
        let sink = sampled.zip(self.sink.as_mut());
        let is_exported = sink.is_some_and(|(id, sink)| sink.admits(client, &id, self.now));
        let is_sampled = is_exported || sampled.is_some() && self.settings.records_sampled;
        let by = match is_named {
            true => ChosenBy::Policy,
            false => is_sampled.then_some(ChosenBy::Trace)?,
        };
        Some(Choice { by, is_exported })
    }

    pub fn report(&self) -> RecordingReport {
        RecordingReport {
            has_policies: !self.choice.is_empty(),
            records_sampled: self.records_sampled(),
            lead_began: self.lead_began,
            evicted_until: self.evicted_until,
            timelines: self.store.len(),
            bytes: self.store.bytes(),
            bytes_max: self.settings.bytes_max,
        }
    }

    /// The next timelines of a search. Their number is limited.
    pub fn scan(&self, cursor: &mut TimelineCursor) -> impl Iterator<Item = &Timeline> + use<'_> {
        self.store.scan(cursor)
    }

    /// Must be called after each step of the node while the recorder is on. Describes the clients of the new steps,
    /// and passes these to the sink.
    pub fn finish_step(
        &mut self,
        describe: &mut dyn FnMut(SessionId) -> Option<ClientDescription>,
    ) {
        for client in self.tracked.undescribed.drain(..) {
            if client.description().is_none()
                && let Some(description) = describe(client.session)
            {
                client.description.get_or_init(|| description);
            }
        }
        let Some(sink) = &mut self.sink else { return };
        for (message, step) in self.exported.drain(..) {
            sink.step(&message, step);
        }
        if self.missed > 0 {
            sink.missed(std::mem::take(&mut self.missed));
        }
    }

    /// Describes a connection that is about to disappear. The node may not have its last commands yet.
    pub fn describe_client(&mut self, session: SessionId, it: impl FnOnce() -> ClientDescription) {
        if self.is_on {
            self.client(session).description.get_or_init(it);
        }
    }

    /// What its session returns from now on, it returns because of that.
    pub fn connection_closed(&mut self, session: SessionId) {
        if let Some((_, is_closed)) = self.tracked.clients.get_mut(&session) {
            *is_closed = true;
        }
    }

    pub(crate) fn is_closed(&self, session: SessionId) -> bool {
        let known = self.tracked.clients.get(&session);
        known.is_some_and(|(_, is_closed)| *is_closed)
    }

    pub(crate) fn client(&mut self, session: SessionId) -> Arc<StepClient> {
        let tracked = &mut self.tracked;
        if let Some((client, _)) = tracked.clients.get(&session) {
            return Arc::clone(client);
        }
        if tracked.clients.len() >= CLIENTS_MAX {
            tracked.clients.clear();
        }
        let client = Arc::new(StepClient {
            session,
            description: OnceLock::new(),
        });
        (tracked.clients).insert(session, (Arc::clone(&client), false));
        tracked.undescribed.push(Arc::clone(&client));
        client
    }

    /// `first` is the first log entry of the lead.
    pub(crate) fn begin_lead(&mut self, topology: &Topology, first: Index, now: Millis) {
        (self.lead_began, self.now, self.tracked.lead_first) = (now, now, first);
        self.choice = PolicyChoice::of(topology);
        self.switch();
    }

    /// Log entries after `applied` may be replaced, and the volatile shard begins again.
    pub(crate) fn cease_lead(&mut self, applied: Index, now: Millis) {
        self.interrupt(TimelineEnd::LeadEnded(now));
        self.tracked.lead_first = Index(0);
        let stays = |it: &RecordKey| it.0.shard() == ShardId::LOG && it.0.index() <= applied;
        self.store.change_all(|it| it.records.retain(stays));
    }

    fn interrupt(&mut self, end: TimelineEnd) {
        self.tracked = TrackedMessages {
            lead_first: self.tracked.lead_first,
            ..TrackedMessages::default()
        };
        self.store.change_all(|timeline| {
            if timeline.is_open() {
                timeline.end.get_or_insert(end);
            }
            timeline.places = Vec::new();
        });
    }

    /// `upcoming` has the next entry of each shard.
    pub(crate) fn topology_changed(
        &mut self,
        fact: &TopologyFact,
        upcoming: PerShard<Index>,
        now: Millis,
    ) {
        let was_on = self.is_on;
        if self.choice.apply(fact) {
            self.tracked.unchosen_below = upcoming;
        }
        self.now = now;
        self.switch();
        if was_on && !self.is_on {
            self.interrupt(TimelineEnd::Stopped(now));
        }
    }

    /// Why a chosen record has no timeline. `None` if a record of this age would have one.
    #[inline]
    pub(crate) fn late_start(&self, record: MessageRef) -> Option<LateStart> {
        let (tracked, shard, index) = (&self.tracked, record.shard(), record.index());
        if shard == ShardId::LOG && index < tracked.lead_first {
            Some(LateStart::LeadBegan(self.lead_began))
        } else if index < tracked.unchosen_below[shard] {
            Some(LateStart::NotChosen)
        } else {
            (index < tracked.evicted_below[shard]).then_some(LateStart::Evicted)
        }
    }

    pub(crate) fn begin(
        &mut self,
        choice: Choice,
        message: RecordedMessage,
        late: Option<LateStart>,
    ) -> TimelineId {
        let mut timeline = Timeline::new(message, late);
        timeline.is_exported = choice.is_exported;
        self.store.insert(choice.by, timeline)
    }

    /// Adds a step of the broker itself.
    pub(crate) fn note(&mut self, id: TimelineId, kind: StepKind) {
        self.note_since(id, self.now, None, kind);
    }

    pub(crate) fn note_since(
        &mut self,
        id: TimelineId,
        since: Millis,
        client: Option<Arc<StepClient>>,
        kind: StepKind,
    ) {
        let step = TimelineStep {
            at: self.now,
            since: since.min(self.now),
            client,
            kind,
        };
        let exported = self.store.change(id, |timeline| {
            timeline.push(step);
            let step = timeline.steps.last().filter(|_| timeline.is_exported)?;
            Some((Arc::clone(&timeline.message), step.clone()))
        });
        match exported.flatten() {
            Some(_) if self.exported.len() >= EXPORTED_MAX => self.missed += 1,
            exported => self.exported.extend(exported),
        }
        while let Some(evicted) = self.store.evict(self.settings.bytes_max) {
            self.forget(&evicted);
        }
    }

    /// Adds a step that ends the way from the latest sender.
    pub(crate) fn note_stored(&mut self, id: TimelineId, kind: StepKind) {
        if let Some((client, since)) = self.store.find(id).map(|it| it.sender.clone()) {
            self.note_since(id, since, client, kind);
        }
    }

    fn forget(&mut self, evicted: &Timeline) {
        let began = evicted.steps.first().map(|step| step.at);
        self.evicted_until = self.evicted_until.max(began);
        for place in &evicted.places {
            self.tracked.places.remove(*place);
        }
        for key @ RecordKey(record, at) in &evicted.records {
            let owner = match at {
                None => self.tracked.records.get(record),
                Some(at) => self.tracked.packed.get(&(*record, *at)),
            };
            // After an interruption, the record belongs to no timeline or to a later one.
            if owner.is_some_and(|id| self.store.find(*id).is_none()) {
                self.forget_record(*key);
            }
        }
    }

    fn forget_record(&mut self, RecordKey(record, at): RecordKey) {
        let tracked = &mut self.tracked;
        match at {
            None => tracked.records.remove(&record),
            Some(at) => tracked.packed.remove(&(record, at)),
        };
        let below = &mut tracked.evicted_below[record.shard()];
        *below = record.index().next().max(*below);
    }

    pub(crate) fn add_record(&mut self, id: TimelineId, key: RecordKey) {
        let Some(displaced) = self.store.change(id, |it| it.add_record(key)) else {
            return;
        };
        match key {
            RecordKey(record, None) => self.tracked.records.insert(record, id),
            RecordKey(record, Some(at)) => self.tracked.packed.insert((record, at), id),
        };
        if let Some(displaced) = displaced {
            self.forget_record(displaced);
        }
    }

    /// Of a record that is not packed.
    #[inline]
    pub(crate) fn timeline_of(&self, record: MessageRef) -> Option<TimelineId> {
        self.tracked.records.get(&record).copied()
    }

    /// A record that is not packed has only place 0.
    #[inline]
    pub(crate) fn timeline_at(&self, record: MessageRef, place: u16) -> Option<TimelineId> {
        (self.timeline_of(record)).or_else(|| self.tracked.packed.get(&(record, place)).copied())
    }

    /// The timelines of the messages at these places of a record. One that is not packed has only place 0.
    #[inline]
    pub(crate) fn timelines_in(
        &self,
        record: MessageRef,
        places: Range<u16>,
    ) -> impl Iterator<Item = (u16, TimelineId)> + '_ {
        let packed = &self.tracked.packed;
        let packed = (!packed.is_empty())
            .then(|| packed.range((record, places.start)..(record, places.end)));
        let packed = packed.into_iter().flatten();
        let alone = self.timeline_of(record).map(|id| (0, id));
        (alone.into_iter()).chain(packed.map(|((_, at), id)| (*at, *id)))
    }

    /// Follows the message in a place, unless it is followed in too many. Returns whether it does.
    pub(crate) fn track(&mut self, id: TimelineId, place: &StepPlace, since: Millis) -> bool {
        let Some(key) = place.position.map(|position| (place.store, position)) else {
            return false;
        };
        let has_room = self.store.change(id, |timeline| {
            let has_room = timeline.places.len() < PLACES_MAX;
            match has_room {
                true => timeline.places.push(key),
                false => timeline.omitted_places += 1,
            }
            has_room
        });
        if has_room == Some(true) {
            let tracked = TrackedPlace {
                timeline: id,
                name: Arc::clone(&place.name),
                is_temporary: place.is_temporary,
                state: PlaceState::Ready,
                since,
                client: None,
            };
            self.tracked.places.insert(key, tracked);
        }
        has_room == Some(true)
    }

    pub(crate) fn omit_places(&mut self, id: TimelineId, count: u64) {
        self.store.change(id, |it| it.omitted_places += count);
    }

    /// The message has left a place.
    pub(crate) fn untrack(&mut self, key: PlaceKey) -> Option<TrackedPlace> {
        let place = self.tracked.places.remove(key)?;
        let remove = |timeline: &mut Timeline| timeline.places.retain(|known| *known != key);
        self.store.change(place.timeline, remove);
        Some(place)
    }

    pub(crate) fn timeline(&self, id: TimelineId) -> Option<&Timeline> {
        self.store.find(id)
    }

    pub(crate) fn places_of(&self, id: TimelineId) -> &[PlaceKey] {
        self.store.find(id).map_or(&[], |timeline| &timeline.places)
    }

    /// Later drops and records belong to no message.
    #[inline]
    pub(crate) fn end_subject(&mut self) {
        self.subject = None;
    }
}
