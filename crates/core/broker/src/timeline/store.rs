//! Keeps timelines in the order of their beginning, and counts their memory.
//!
//! Those that a policy has chosen are apart from the others, and the larger part loses its oldest. So clients that
//! sample all their messages cannot displace more than half of what an operator has asked for.

use std::collections::VecDeque;
use std::sync::Arc;

use super::{PlaceKey, RecordKey, RecordedMessage, StepClient, StepKind, TimelineStep};
use crate::id::{MessageRef, Millis};

/// A timeline keeps its [`FIRST_STEPS`] and its latest steps.
pub const STEPS_MAX: usize = 128;
const FIRST_STEPS: usize = 96;
/// A timeline is found by its first record and its latest ones.
const RECORDS_MAX: usize = 40;
/// One scan returns this many timelines of each part.
const SCANNED_MAX: usize = 1024;
/// What a record and a place take in their timeline and in the indexes of the recorder.
const RECORD_BYTES: usize = 80;
const PLACE_BYTES: usize = 200;
/// The usual size of a client with its description.
const CLIENT_BYTES: usize = 256;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum ChosenBy {
    Policy,
    Trace,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct TimelineId {
    part: ChosenBy,
    number: u64,
}

/// Why the steps before the first one are not known.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LateStart {
    /// The message is older than the lead, which began at this time.
    LeadBegan(Millis),
    /// Its timeline was evicted.
    Evicted,
    /// No policy named it when it was published.
    NotChosen,
}

/// Why the steps after this time are not known.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TimelineEnd {
    LeadEnded(Millis),
    /// The last policy was removed.
    Stopped(Millis),
}

#[derive(Clone, Debug)]
pub struct Timeline {
    pub message: Arc<RecordedMessage>,
    pub late: Option<LateStart>,
    pub end: Option<TimelineEnd>,
    pub steps: Vec<TimelineStep>,
    /// The steps that were removed before [`Timeline::omitted_at`].
    pub omitted_steps: u64,
    /// The queues and partitions in which the message is not followed.
    pub omitted_places: u64,
    /// Its steps go to the sink.
    pub(super) is_exported: bool,
    /// Who has published the latest record, and when it was routed.
    pub(super) sender: (Option<Arc<StepClient>>, Millis),
    pub(super) records: Vec<RecordKey>,
    /// Where the message is.
    pub(super) places: Vec<PlaceKey>,
    /// Of the message and of what the steps refer to.
    content_bytes: usize,
}

impl Timeline {
    pub(super) fn new(message: RecordedMessage, late: Option<LateStart>) -> Timeline {
        Timeline {
            content_bytes: message.memory_bytes(),
            sender: (None, message.received),
            message: Arc::new(message),
            late,
            end: None,
            is_exported: false,
            // Published, routed, stored, delivered, settled.
            steps: Vec::with_capacity(5),
            omitted_steps: 0,
            omitted_places: 0,
            records: Vec::with_capacity(1),
            places: Vec::new(),
        }
    }

    /// The first step after the omitted ones.
    pub fn omitted_at(&self) -> Option<Millis> {
        let step = self.steps.get(FIRST_STEPS);
        step.filter(|_| self.omitted_steps > 0).map(|step| step.at)
    }

    /// The [names](crate::event::Delivery::name) of its records.
    pub fn names(&self) -> impl Iterator<Item = MessageRef> + '_ {
        self.records.iter().map(|record| record.name())
    }

    pub(super) fn push(&mut self, step: TimelineStep) {
        if self.steps.len() == STEPS_MAX {
            self.content_bytes -= self.steps.remove(FIRST_STEPS).kind.memory_bytes();
            self.omitted_steps += 1;
        }
        if self.steps.len() == self.steps.capacity() {
            let more = self.steps.len().min(STEPS_MAX - self.steps.len());
            self.steps.reserve_exact(more);
        }
        // No other step has this client: only the recorder does.
        let is_new = |client: &Arc<StepClient>| Arc::strong_count(client) <= 2;
        if self.omitted_steps == 0 && step.client.as_ref().is_some_and(is_new) {
            self.content_bytes += CLIENT_BYTES;
        }
        if let StepKind::Published { .. } | StepKind::Republished { .. } | StepKind::Due = step.kind
        {
            self.sender = (step.client.clone(), step.at);
        }
        self.content_bytes += step.kind.memory_bytes();
        self.steps.push(step);
    }

    /// Returns the record that the new one displaces.
    pub(super) fn add_record(&mut self, record: RecordKey) -> Option<RecordKey> {
        let displaced = (self.records.len() == RECORDS_MAX).then(|| self.records.remove(1));
        self.records.push(record);
        displaced
    }

    /// Whether further steps can follow.
    pub(super) fn is_open(&self) -> bool {
        !self.places.is_empty() || self.steps.last().is_none_or(|it| !it.kind.is_final())
    }

    fn memory_bytes(&self) -> usize {
        size_of::<Timeline>()
            + self.content_bytes
            + self.steps.capacity() * size_of::<TimelineStep>()
            + self.records.len() * RECORD_BYTES
            + self.places.len() * PLACE_BYTES
    }
}

#[derive(Default)]
pub(super) struct TimelineStore([StorePart; 2]);

#[derive(Default)]
struct StorePart {
    timelines: VecDeque<Box<Timeline>>,
    /// The number of the oldest timeline.
    first: u64,
    bytes: usize,
}

/// The progress of a search, from the newest timelines to the oldest.
#[derive(Clone, Copy, Debug)]
pub struct TimelineCursor([u64; 2]);

impl TimelineCursor {
    pub const NEWEST: TimelineCursor = TimelineCursor([u64::MAX; 2]);

    pub fn is_at_end(self) -> bool {
        self.0 == [0; 2]
    }
}

impl TimelineStore {
    pub fn len(&self) -> usize {
        self.0.iter().map(|part| part.timelines.len()).sum()
    }

    pub fn bytes(&self) -> usize {
        self.0.iter().map(|part| part.bytes).sum()
    }

    pub fn insert(&mut self, chosen_by: ChosenBy, timeline: Timeline) -> TimelineId {
        let part = &mut self.0[chosen_by as usize];
        let number = part.first + part.timelines.len() as u64;
        part.bytes += timeline.memory_bytes();
        part.timelines.push_back(Box::new(timeline));
        TimelineId {
            part: chosen_by,
            number,
        }
    }

    /// `None` if it was evicted.
    pub fn find(&self, id: TimelineId) -> Option<&Timeline> {
        let part = &self.0[id.part as usize];
        let at = id.number.checked_sub(part.first)?;
        part.timelines.get(at as usize).map(|it| &**it)
    }

    pub fn change<T>(&mut self, id: TimelineId, act: impl FnOnce(&mut Timeline) -> T) -> Option<T> {
        let part = &mut self.0[id.part as usize];
        let at = id.number.checked_sub(part.first)?;
        let timeline = part.timelines.get_mut(at as usize)?;
        part.bytes -= timeline.memory_bytes();
        let result = act(timeline);
        part.bytes += timeline.memory_bytes();
        Some(result)
    }

    pub fn change_all(&mut self, mut act: impl FnMut(&mut Timeline)) {
        for part in &mut self.0 {
            part.timelines.iter_mut().for_each(|it| act(it));
            part.bytes = part.timelines.iter().map(|it| it.memory_bytes()).sum();
        }
    }

    /// Removes the oldest timeline of the larger part, if the store is too large and has another one.
    pub fn evict(&mut self, bytes_max: usize) -> Option<Box<Timeline>> {
        if self.bytes() <= bytes_max || self.len() < 2 {
            return None;
        }
        let part = self.0.iter_mut().max_by_key(|part| part.bytes)?;
        let evicted = part.timelines.pop_front()?;
        part.first += 1;
        part.bytes -= evicted.memory_bytes();
        Some(evicted)
    }

    /// The next timelines of a search.
    pub fn scan(&self, cursor: &mut TimelineCursor) -> impl Iterator<Item = &Timeline> + use<'_> {
        let slices = [0, 1].map(|number| {
            let (part, before) = (&self.0[number], &mut cursor.0[number]);
            let end = before.saturating_sub(part.first);
            let end = end.min(part.timelines.len() as u64) as usize;
            let start = end.saturating_sub(SCANNED_MAX);
            *before = match start {
                0 => 0,
                _ => part.first + start as u64,
            };
            part.timelines.range(start..end).rev()
        });
        slices.into_iter().flatten().map(|it| &**it)
    }
}
