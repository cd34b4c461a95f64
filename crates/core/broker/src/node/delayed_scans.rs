//! Cancels or lists the delayed messages that match a selection.
//!
//! A scan goes from the coarsest buckets to the finest. Rescheduling moves messages in the same
//! direction, so it misses none. A job that fires is stored again behind the scan, so the scan also
//! examines each message that fires while it runs. Scans run one after the other, in bounded steps.
//!
//! # Caveats
//!
//! No index leads from a message to its bucket: a scan for one reads the index pages up to it. A scan for
//! one job uses the [`JobIndex`]. A listing keeps a hash of each job until it ends.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::Node;
use super::job_index::JobIndex;
use super::temporary_targets::NamedTarget;
use super::timers::TimerStage;
use crate::dispatch::missing_records;
use crate::drops::DropReason;
use crate::event::{CommandAnswer, DelayedPlace, Effects, Records};
use crate::id::{AddressId, Index, MessageRef, Millis, Position, SessionId, ShardId, Token};
use crate::index_entry::IndexEntry;
use crate::limits_met::{Limit, LimitedParty};
use crate::record::{Envelope, Record};
use crate::refusal::Refusal;
use crate::schedule::{DelayedAction, DelayedSelection, JobUser, Schedule};
use crate::shard_state::{Bucket, EntryLookup, ShardState};
use crate::shared_table::{HolderKind, TableUsage};
use crate::topology::Action;

/// Further scans are refused.
const SCANS_MAX: usize = 1024;
/// The share of one user.
const USER_SCANS_MAX: usize = SCANS_MAX / 4;
/// The waiting scans for the messages of deleted addresses. Further messages stay until they are due.
const ORPHAN_SCANS_MAX: usize = 16;
/// One step looks at this many messages and buckets.
const STEP_ENTRIES_MAX: usize = 2048;

#[derive(Debug, Default)]
pub(super) struct DelayedScans {
    waiting: VecDeque<DelayedRequest>,
    running: Option<Box<DelayedScan>>,
    index: JobIndex,
    /// The last step has ended at its limit.
    pub needs_step: bool,
}

#[derive(Debug)]
struct DelayedRequest {
    session: SessionId,
    token: Token,
    selection: DelayedSelection,
    action: DelayedAction,
    /// The object that had the name of a listing's receiver when it was asked for.
    receiver: Option<NamedTarget>,
    /// Set if the node itself cancels the messages of a deleted address: the last log entry before that.
    deleted_after: Option<Index>,
}

#[derive(Debug)]
struct DelayedScan {
    request: DelayedRequest,
    /// The last log entry whose messages count. The scan begins when it is applied.
    last: Index,
    /// `None` before the first bucket.
    place: Option<DelayedPlace>,
    is_finished: bool,
    messages: u64,
    /// A job that moves to a finer bucket is found twice.
    listed: BTreeSet<u64>,
    /// The record for which it waits, and one that cannot be read.
    awaited: Option<MessageRef>,
    gone: Option<MessageRef>,
}

/// Whether a scan can go on in this step.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum ScanFlow {
    Continue,
    /// The scan waits for a load or for the log.
    Wait,
}

impl DelayedScans {
    pub fn usage(&self) -> TableUsage {
        let mut held: BTreeMap<&str, usize> = BTreeMap::new();
        for request in &self.waiting {
            let user = request.selection.user.as_ref();
            *held.entry(user.map_or("", |user| &user.name)).or_default() += 1;
        }
        let held = held.into_iter().map(|(user, held)| (user.into(), held));
        let mut usage =
            TableUsage::without_shares((self.waiting.len(), SCANS_MAX), HolderKind::User, held);
        for holder in &mut usage.holders {
            holder.room = holder.room.min(USER_SCANS_MAX.saturating_sub(holder.held));
        }
        usage
    }

    pub fn drop_removed_buckets(&mut self, buckets: &[Bucket], state: &ShardState) {
        for bucket in buckets {
            if state.timers().bucket(*bucket).is_none() {
                self.index.remove_bucket(*bucket);
            }
        }
    }

    pub fn awaited(&self) -> Option<MessageRef> {
        self.running.as_ref()?.awaited
    }

    /// A message without a record is skipped. It is dropped when it is due.
    pub fn record_gone(&mut self, message: MessageRef) {
        if let Some(scan) = &mut self.running
            && scan.awaited == Some(message)
        {
            scan.gone = scan.awaited.take();
        }
    }
}

impl DelayedScan {
    fn may_match(&self, message: MessageRef, due: Millis) -> bool {
        !self.is_finished
            && message.index() <= self.last
            && self.gone != Some(message)
            && self.request.selection.may_match(message, due)
    }

    /// Continues with the next finer or earlier bucket.
    fn leave(&mut self, bucket: Option<Bucket>, state: &ShardState) {
        let position = Position(0);
        let next = state.timers().before(bucket);
        self.place = next.map(|bucket| DelayedPlace { bucket, position });
        self.is_finished = self.place.is_none();
    }

    /// The records that it needs next, as far as their index entries are in memory.
    fn missing(
        &self,
        DelayedPlace { bucket, position }: DelayedPlace,
        state: &ShardState,
        records: &dyn Records,
    ) -> Vec<MessageRef> {
        let Some(pages) = state.timers().bucket(bucket) else {
            return Vec::new();
        };
        let live = std::iter::successors(Some(position), |last| pages.next_live(last.next()));
        let entries = live
            .take(STEP_ENTRIES_MAX)
            .map_while(|position| match pages.get(position) {
                EntryLookup::Entry(entry) => Some(entry),
                EntryLookup::Spilled(_) | EntryLookup::Absent => None,
            });
        let wanted =
            entries.filter(|entry| self.may_match(state.message(*entry), bucket.due(*entry)));
        missing_records(
            wanted.map(|entry| (state.message(entry), entry.size())),
            records,
        )
    }
}

impl Node {
    /// The number of delayed messages, including those that wait for room.
    pub fn delayed_messages(&self) -> u64 {
        self.shards[ShardId::LOG].state.timers().live()
    }

    pub(super) fn request_scan(
        &mut self,
        session: SessionId,
        token: Token,
        selection: DelayedSelection,
        action: DelayedAction,
    ) -> Result<(), Refusal> {
        let waiting = &self.delayed_scans.waiting;
        let own = (waiting.iter()).filter(|other| other.selection.user == selection.user);
        let (limit, count, max) = match selection.user {
            Some(_) if waiting.len() < SCANS_MAX => {
                let limit = "searches of delayed messages for one user";
                (limit, own.count(), USER_SCANS_MAX)
            }
            Some(_) | None => ("searches of delayed messages", waiting.len(), SCANS_MAX),
        };
        if count >= max {
            let max = max as u64;
            return Err(Refusal::LimitReached { limit, max });
        }
        let receiver = self.receiver_of(&selection, &action);
        self.delayed_scans.waiting.push_back(DelayedRequest {
            session,
            token,
            selection,
            action,
            receiver,
            deleted_after: None,
        });
        Ok(())
    }

    /// Cancels the messages that an address holds, if they count toward a limit of stored bytes: no client could remove
    /// them afterwards. Must be called before its deletion is applied.
    pub(super) fn cancel_held_by(&mut self, address: AddressId) {
        let Some(spec) = self.visible.address_by_id(address).map(|it| &it.spec) else {
            return;
        };
        let namespace = self.visible.namespace_by_id(spec.namespace);
        let is_limited = namespace.is_some_and(|it| it.spec.stored_bytes_max.is_some());
        if !is_limited || spec.delay_property.is_none() || self.delayed_messages() == 0 {
            return;
        }
        let waiting = &mut self.delayed_scans.waiting;
        if waiting
            .iter()
            .filter(|it| it.deleted_after.is_some())
            .count()
            >= ORPHAN_SCANS_MAX
        {
            let limit = Limit::fixed("concurrent removals of delayed messages");
            let party = LimitedParty::in_namespace(spec.namespace).about(&spec.name);
            return self.visible.limits_met().note(limit, party);
        }
        waiting.push_back(DelayedRequest {
            session: SessionId::default(),
            token: Token(0),
            selection: DelayedSelection {
                namespace: Some(spec.namespace),
                address: Some(Box::from(&*spec.name)),
                ..DelayedSelection::default()
            },
            action: DelayedAction::Cancel,
            receiver: None,
            deleted_after: Some(self.shards[ShardId::LOG].state.applied()),
        });
        self.delayed_scans.needs_step = true;
    }

    fn receiver_of(
        &self,
        selection: &DelayedSelection,
        action: &DelayedAction,
    ) -> Option<NamedTarget> {
        match action {
            DelayedAction::Cancel => None,
            DelayedAction::List(to) => {
                self.named_target(selection.namespace?, &to.address, &to.key)
            }
        }
    }

    /// Continues the running scan, or begins the next one.
    pub(super) fn scan_delayed(
        &mut self,
        now: Millis,
        records: &dyn Records,
        effects: &mut Effects,
    ) {
        self.delayed_scans.needs_step = false;
        let running = self.delayed_scans.running.take();
        let Some(mut scan) = running.or_else(|| self.begin_scan()) else {
            return;
        };
        let is_full = (scan.request.selection.namespace).is_some_and(|id| self.visible.is_full(id));
        if (self.is_short_of_room() || is_full) && scan.request.action != DelayedAction::Cancel {
            // If it waited, so would the cancellations behind it, which free room.
            let DelayedRequest { session, token, .. } = scan.request;
            let limit = "copies of jobs during an alarm";
            let refusal = Refusal::LimitReached { limit, max: 0 };
            return self.republisher.refuse(session, token, refusal);
        }
        scan.awaited = None;
        let mut flow = match scan.last <= self.shards[ShardId::LOG].state.applied() {
            true => ScanFlow::Continue,
            false => ScanFlow::Wait,
        };
        for _ in 0..STEP_ENTRIES_MAX {
            if scan.is_finished || flow == ScanFlow::Wait {
                break;
            }
            flow = self.scan_next(&mut scan, now, records, effects);
        }
        if scan.is_finished && scan.request.deleted_after.is_some() {
            self.delayed_scans.needs_step = !self.delayed_scans.waiting.is_empty();
        } else if scan.is_finished {
            let DelayedRequest { session, token, .. } = scan.request;
            let messages = scan.messages;
            self.republisher
                .answer_when_synced(session, token, CommandAnswer::Purged { messages });
        } else {
            self.delayed_scans.needs_step = flow == ScanFlow::Continue;
            self.delayed_scans.running = Some(scan);
        }
    }

    fn begin_scan(&mut self) -> Option<Box<DelayedScan>> {
        let request = self.delayed_scans.waiting.pop_front()?;
        let log = &self.shards[ShardId::LOG];
        let mut with_messages = log.pending.iter().filter(|entry| !entry.heads.is_empty());
        let last = match self.republisher.log_bytes() {
            0 => with_messages.next_back().and_then(|entry| entry.index),
            _ => Some(log.upcoming()),
        };
        Some(Box::new(DelayedScan {
            last: (request.deleted_after.or(last)).unwrap_or(log.state.applied()),
            request,
            place: None,
            is_finished: false,
            messages: 0,
            listed: BTreeSet::new(),
            awaited: None,
            gone: None,
        }))
    }

    /// Looks at one message, or goes to the next bucket.
    fn scan_next(
        &mut self,
        scan: &mut DelayedScan,
        now: Millis,
        records: &dyn Records,
        effects: &mut Effects,
    ) -> ScanFlow {
        let state = &self.shards[ShardId::LOG].state;
        if let (Some(from), Some(job)) = (&mut scan.place, &scan.request.selection.job) {
            from.position = self.delayed_scans.index.next_candidate(*from, job);
        }
        let found = scan.place.and_then(|DelayedPlace { bucket, position }| {
            let pages = state.timers().bucket(bucket)?;
            let position = pages.next_live(position)?;
            let is_waiting = bucket.awaited_queue().is_some();
            (!is_waiting).then(|| (DelayedPlace { bucket, position }, pages.get(position)))
        });
        let Some((place, lookup)) = found else {
            scan.leave(scan.place.map(|place| place.bucket), state);
            return ScanFlow::Continue;
        };
        if scan.request.selection.job.is_some()
            && scan.place != Some(place)
            && self.delayed_scans.index.covers(place)
        {
            // The candidate is gone, and the index knows whether the next message is one.
            scan.place = Some(place);
            return ScanFlow::Continue;
        }
        let flow = match lookup {
            EntryLookup::Entry(entry) => self.scan_entry(scan, place, entry, now, records, effects),
            EntryLookup::Spilled(slot) => {
                self.pending_loads.request_page(slot, now, effects);
                ScanFlow::Wait
            }
            EntryLookup::Absent => unreachable!("found live"),
        };
        if flow == ScanFlow::Continue {
            let position = place.position.next();
            scan.place = Some(DelayedPlace { position, ..place });
        }
        flow
    }

    fn scan_entry(
        &mut self,
        scan: &mut DelayedScan,
        place: DelayedPlace,
        entry: IndexEntry,
        now: Millis,
        records: &dyn Records,
        effects: &mut Effects,
    ) -> ScanFlow {
        let state = &self.shards[ShardId::LOG].state;
        let message = state.message(entry);
        if !scan.may_match(message, place.bucket.due(entry)) {
            return ScanFlow::Continue;
        }
        match self.timer_progress.stage(place, entry) {
            TimerStage::Removed => {
                self.index_passed(scan, place, None);
                return ScanFlow::Continue;
            }
            // The timer must be in its next bucket before the scan gets there.
            TimerStage::Moving => return ScanFlow::Wait,
            TimerStage::Stored => {}
        }
        if !self.can_remove() || !self.timer_progress.can_cancel() {
            return ScanFlow::Wait;
        }
        let Some(bytes) = records.record(message) else {
            scan.awaited = Some(message);
            let missing = match self.delayed_scans.index.covers(place) {
                true if scan.request.selection.job.is_some() => vec![message],
                true | false => scan.missing(place, state, records),
            };
            self.pending_loads.request_records(missing, now, effects);
            return ScanFlow::Wait;
        };
        let record = Record::decode(bytes).ok();
        let schedule = record.as_ref().and_then(|one| Schedule::of(&one.envelope));
        self.index_passed(scan, place, schedule.map(|schedule| schedule.job));
        if let Some(record) = record
            && self.examine(scan, &record, now, records)
        {
            if self.recorder.is_on() {
                self.record_about(message, None, None);
                self.note_dropped(None, DropReason::Purged);
                self.recorder.end_subject();
            }
            if let Some(schedule) = schedule {
                self.delayed_scans.index.remove(place, schedule.job);
            }
            self.unqueued.leaves(place, message, entry.size(), &record);
            let fact = self.timer_progress.cancel(place, entry, &record);
            self.republisher.joined_fact(fact);
            self.count_delayed(&record.envelope, message.index(), -1);
        }
        ScanFlow::Continue
    }

    /// A scan for one job has found no other message between its own place and this one.
    fn index_passed(&mut self, scan: &DelayedScan, place: DelayedPlace, job: Option<&str>) {
        if let (Some(from), Some(_)) = (scan.place, &scan.request.selection.job) {
            self.delayed_scans.index.add(from.position, place, job);
        }
    }

    /// Shows a message that is about to fire to the running scan. Returns whether it is cancelled.
    pub(super) fn examine_due(
        &mut self,
        (message, due): (MessageRef, Millis),
        record: &Record<'_>,
        now: Millis,
        records: &dyn Records,
    ) -> bool {
        let Some(mut scan) = self.delayed_scans.running.take() else {
            return false;
        };
        let is_cancelled =
            scan.may_match(message, due) && self.examine(&mut scan, record, now, records);
        self.delayed_scans.running = Some(scan);
        is_cancelled
    }

    fn is_selected(&self, request: &DelayedRequest, envelope: &Envelope<'_>) -> bool {
        let is_permitted = |user: JobUser<&str>| match request.action {
            DelayedAction::List(_) => self.permits_job(user, Action::Read, envelope),
            DelayedAction::Cancel => {
                Schedule::of(envelope)
                    .is_some_and(|job| job.sender.is_some_and(|it| it.name == user.name))
                    || self.permits_job(user, Action::Configure, envelope)
            }
        };
        let user = request.selection.user.as_ref();
        request.selection.matches(envelope) && user.is_none_or(|user| is_permitted(user.borrowed()))
    }

    /// Counts and lists a message that matches. Returns whether it must be removed.
    fn examine(
        &mut self,
        scan: &mut DelayedScan,
        record: &Record<'_>,
        now: Millis,
        records: &dyn Records,
    ) -> bool {
        if !self.is_selected(&scan.request, &record.envelope) {
            return false;
        }
        scan.is_finished = scan.request.selection.ends_with(scan.messages + 1);
        match &scan.request.action {
            DelayedAction::Cancel => {
                scan.messages += 1;
                if let Some(schedule) = Schedule::of(&record.envelope) {
                    self.timer_progress.paused.remove(&schedule);
                }
                self.count_drops(DropReason::Purged, 1);
                true
            }
            DelayedAction::List(listing) => {
                let receiver = self.receiver_of(&scan.request.selection, &scan.request.action);
                if receiver.is_none() || receiver != scan.request.receiver {
                    scan.is_finished = true;
                } else if let Some(schedule) = Schedule::of(&record.envelope)
                    && scan.listed.insert(schedule.identity())
                {
                    scan.messages += 1;
                    let numbered = (listing, scan.messages);
                    self.list_job(record, schedule, numbered, now, records);
                }
                false
            }
        }
    }
}
