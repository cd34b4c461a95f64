//! Runs replays, in turns and in short steps.
//!
//! The copies of a step and the progress that counts them are one log entry. That entry is synced before any of them
//! is delivered, even a transient one: else a crash could undo the progress, and the next lead would repeat them.
//!
//! A replay waits for room in its target. A message that even the empty target would not keep counts as missed, or
//! the replay would hold its history for ever.
//!
//! Caveat: a volatile target ends with its lead, and so does a replay to it.

use std::sync::Arc;

use super::loading::{HistoryItem, HistoryLoader, HistoryLoads};
use crate::command_batch::Destination;
use crate::event::{CommandAnswer, Effects, Records};
use crate::filter::FilterLimits;
use crate::id::{Durability, MessageRef, Millis, Position, QueueId, ShardId};
use crate::node::Node;
use crate::node::batch_context::BatchContext;
use crate::node::queues::no_queue;
use crate::node::republisher::RepublishedNative;
use crate::queue_history::{
    DESCRIPTION_BYTES_MAX, QueueReplay, REPLAYS_MAX, ReplayEnd, ReplayMark, ReplayOrder,
    ReplayProgress, ReplayWait, ReplayedCopy, USER_REPLAYS_MAX,
};
use crate::record::{Envelope, Record};
use crate::refusal::Refusal;
use crate::schedule::RewrittenMessage;
use crate::shard_state::{QueueHistory, QueueHistoryFact};
use crate::shared_bytes::SharedBytes;
use crate::timeline::RepublishCause;

/// All replays together examine at most this many messages in one step.
const EXAMINED_MAX: usize = 2048;
/// They load records of this size ahead.
const AHEAD_BYTES_MAX: u64 = 2 << 20;
/// A replay that waits for room, or for the end of an alarm, looks again after this time at the latest.
const RETRY_MS: u64 = 100;
/// A replay with a rate stores its copies at intervals of at least this, so that they share a sync.
const PACE_MS: u64 = 10;
/// It makes up for a delay of at most this time.
const CATCH_UP_MS: u64 = 100;
const NS_PER_MS: u64 = 1_000_000;

pub(super) struct RunningReplay {
    number: u64,
    order: Arc<ReplayOrder>,
    started: Millis,
    /// As decided.
    progress: ReplayProgress,
    wait: Option<ReplayWait>,
    /// When its rate permits the next copy, in nanoseconds since 1970.
    due_ns: u64,
    /// It has no turn before this time.
    paused_until: Millis,
    pub loader: HistoryLoader,
}

/// Why the turn of a replay is over.
enum ReplayTurn {
    Continues,
    /// For the disk, whose answer causes a step.
    Loading,
    Paced,
    Waits(ReplayWait),
    Ends(ReplayEnd),
}

impl RunningReplay {
    fn of(replay: &QueueReplay, now: Millis) -> RunningReplay {
        RunningReplay {
            number: replay.number,
            order: Arc::clone(&replay.order),
            started: replay.started,
            progress: replay.progress,
            wait: None,
            due_ns: now.0.saturating_mul(NS_PER_MS),
            paused_until: now,
            loader: HistoryLoader::default(),
        }
    }

    /// The first position that it still needs in the history of this queue.
    pub fn holds(&self, queue: QueueId) -> Option<Position> {
        (self.order.source == queue).then_some(self.progress.next)
    }

    /// Counts the messages before this position as missed.
    fn skip_to(&mut self, position: Position) {
        self.progress.missed += position.0 - self.progress.next.0;
        self.progress.next = position;
    }

    fn is_due(&self, now: Millis) -> bool {
        self.order.rate == 0 || self.due_ns / NS_PER_MS <= now.0
    }

    fn count_copy(&mut self, now: Millis) {
        self.progress.sent += 1;
        if let Some(interval_ns) = (1000 * NS_PER_MS).checked_div(self.order.rate.into()) {
            let earliest_ns = now.0.saturating_sub(CATCH_UP_MS).saturating_mul(NS_PER_MS);
            self.due_ns = self.due_ns.max(earliest_ns).saturating_add(interval_ns);
        }
    }
}

impl Node {
    /// The replays that run and the last ones that have ended, as far as they are durable, by number.
    pub fn queue_replays(&self) -> impl Iterator<Item = (&QueueReplay, Option<ReplayWait>)> {
        let replays = self.shards[ShardId::LOG].state.replays().all();
        replays.map(|replay| {
            let mut running = self.histories.replays.iter();
            let running = running.find(|running| running.number == replay.number);
            (replay, running.and_then(|running| running.wait))
        })
    }

    pub(in crate::node) fn restore_replays(&mut self, now: Millis) {
        let replays = self.shards[ShardId::LOG].state.replays().all();
        for replay in replays.filter(|replay| replay.end.is_none()) {
            // A new volatile queue can have the id of an old one.
            match replay.order.target.durability() {
                Durability::Durable => {
                    (self.histories.replays).push_back(RunningReplay::of(replay, now));
                    self.histories.needs_step = true;
                }
                Durability::Volatile => {
                    let (number, end) = (replay.number, ReplayEnd::TargetDeleted);
                    let fact = QueueHistoryFact::ReplayEnded { number, end };
                    self.republisher.fact(fact.into());
                }
            }
        }
    }

    pub(super) fn start_replay(
        &mut self,
        order: Arc<ReplayOrder>,
        cx: &mut BatchContext<'_>,
    ) -> Result<CommandAnswer, Refusal> {
        self.check_replay(&order)?;
        let last = self.shards[ShardId::LOG].state.replays().last_number();
        let number = last.max(self.histories.last_number) + 1;
        self.histories.last_number = number;
        let replay = QueueReplay {
            number,
            order: Arc::clone(&order),
            started: cx.now,
            progress: ReplayProgress {
                next: order.positions.start,
                ..ReplayProgress::default()
            },
            end: None,
        };
        (self.histories.replays).push_back(RunningReplay::of(&replay, cx.now));
        let fact = QueueHistoryFact::ReplayStarted { number, order };
        cx.fact(ShardId::LOG, fact.into());
        Ok(CommandAnswer::Replay(number))
    }

    fn check_replay(&self, order: &ReplayOrder) -> Result<(), Refusal> {
        if self.end_by_topology(order).is_some() {
            return Err(no_queue());
        }
        let history = self.shards[ShardId::LOG].state.history(order.source);
        let end = history.map_or(Position(0), QueueHistory::end);
        if order.positions.start > order.positions.end || order.positions.end > end {
            return Err(Refusal::NoMessage);
        }
        if order.description.len() > DESCRIPTION_BYTES_MAX {
            let (what, bytes_max) = ("the description of a replay", DESCRIPTION_BYTES_MAX as u64);
            return Err(Refusal::TooLong { what, bytes_max });
        }
        if let Some(filter) = &order.filter {
            filter.check(FilterLimits::STORED)?;
        }
        let running = &self.histories.replays;
        let own = running.iter().filter(|it| it.order.user == order.user);
        let (limit, max) = if running.len() >= REPLAYS_MAX {
            ("running replays", REPLAYS_MAX as u64)
        } else if !order.user.is_empty() && own.count() >= USER_REPLAYS_MAX {
            ("running replays of one user", USER_REPLAYS_MAX as u64)
        } else {
            return Ok(());
        };
        Err(Refusal::LimitReached { limit, max })
    }

    fn end_by_topology(&self, order: &ReplayOrder) -> Option<ReplayEnd> {
        let source = self.planned.queue_by_id(order.source);
        if !source.is_some_and(|source| source.spec.keeps_history()) {
            return Some(ReplayEnd::HistoryDeleted);
        }
        let target = self.planned.queue_by_id(order.target);
        target.is_none().then_some(ReplayEnd::TargetDeleted)
    }

    pub(super) fn cancel_replay(
        &mut self,
        number: u64,
        cx: &mut BatchContext<'_>,
    ) -> Result<CommandAnswer, Refusal> {
        let replays = &mut self.histories.replays;
        let at = replays.iter().position(|replay| replay.number == number);
        replays.remove(at.ok_or(Refusal::NoMessage)?);
        let end = ReplayEnd::Cancelled;
        let fact = QueueHistoryFact::ReplayEnded { number, end };
        cx.fact(ShardId::LOG, fact.into());
        Ok(CommandAnswer::Replay(number))
    }

    pub(super) fn run_replays(
        &mut self,
        now: Millis,
        records: &dyn Records,
        effects: &mut Effects,
    ) {
        let count = self.histories.replays.len();
        let steps_before = self.shards[ShardId::LOG].dispatch.filters.spent();
        for _ in 0..count {
            let replay = self.histories.replays.pop_front();
            let mut replay = replay.expect("each has one turn");
            let (number, before) = (replay.number, replay.progress);
            let turn = self.replay_turn(&mut replay, (count, steps_before), now, records, effects);
            let progress = replay.progress;
            if progress != before {
                let fact = QueueHistoryFact::ReplayAdvanced { number, progress }.into();
                match progress.sent > before.sent {
                    true => self.republisher.synced_fact(fact),
                    false => self.republisher.fact(fact),
                }
            }
            replay.wait = None;
            let work = &mut self.histories;
            let mut resumes = None;
            match turn {
                ReplayTurn::Continues => work.needs_step = true,
                ReplayTurn::Loading => {}
                ReplayTurn::Paced => resumes = Some(replay.paused_until),
                ReplayTurn::Waits(wait) => {
                    (replay.wait, resumes) = (Some(wait), Some(now.plus(RETRY_MS)));
                }
                ReplayTurn::Ends(end) => {
                    let fact = QueueHistoryFact::ReplayEnded { number, end };
                    self.republisher.synced_fact(fact.into());
                    continue;
                }
            }
            work.resumes = work.resumes.into_iter().chain(resumes).min();
            work.replays.push_back(replay);
        }
        // The first one can fill the log entry, or spend all filter steps.
        if !self.histories.replays.is_empty() {
            self.histories.replays.rotate_left(1);
        }
    }

    /// `sharing` replays have a turn in this step. They share the filter steps since `steps_before`.
    fn replay_turn(
        &mut self,
        replay: &mut RunningReplay,
        (sharing, steps_before): (usize, u64),
        now: Millis,
        records: &dyn Records,
        effects: &mut Effects,
    ) -> ReplayTurn {
        let order = Arc::clone(&replay.order);
        if let Some(end) = self.end_by_topology(&order) {
            return ReplayTurn::Ends(end);
        }
        if now < replay.paused_until {
            return ReplayTurn::Paced;
        }
        for _ in 0..EXAMINED_MAX / sharing {
            if replay.progress.next == order.positions.end {
                return ReplayTurn::Ends(ReplayEnd::Finished);
            }
            if self.is_short_of_room_for(order.target) {
                return ReplayTurn::Waits(ReplayWait::Alarm);
            }
            if !replay.is_due(now) {
                replay.paused_until = Millis(replay.due_ns / NS_PER_MS).max(now.plus(PACE_MS));
                return ReplayTurn::Paced;
            }
            if !self.can_republish() {
                return ReplayTurn::Loading;
            }
            let shard = &self.shards[ShardId::LOG];
            if shard.dispatch.filters.is_turn_over(steps_before) {
                break;
            }
            let mut loads = HistoryLoads {
                pending: &mut self.pending_loads,
                records,
                effects,
                now,
            };
            let positions = replay.progress.next..order.positions.end;
            let ahead_bytes = AHEAD_BYTES_MAX / sharing as u64;
            let history = shard.state.history(order.source);
            let item = history.map_or(HistoryItem::End, |history| {
                (replay.loader).next(history, positions, ahead_bytes, &mut loads)
            });
            let (settled, bytes) = match item {
                HistoryItem::Message(settled, bytes) => (settled, bytes),
                HistoryItem::Loading => return ReplayTurn::Loading,
                HistoryItem::Gone(position) => {
                    replay.skip_to(position.next());
                    continue;
                }
                HistoryItem::End => {
                    replay.skip_to(order.positions.end);
                    continue;
                }
            };
            replay.skip_to(settled.position);
            let Ok(record) = Record::decode_in(bytes, order.source) else {
                replay.skip_to(settled.position.next());
                continue;
            };
            let (filters, of) = (&shard.dispatch.filters, Destination::Queue(order.source));
            let filter = order.filter.as_deref();
            if filter.is_none_or(|it| filters.matches_decoded(it, of, &record, None, records)) {
                let body_size = record.body().len() as u32;
                if !self.reserve_room(order.target, body_size) {
                    let target = self.shard(order.target).state.queue(order.target);
                    if target.is_some_and(|it| it.never_has_room(body_size)) {
                        replay.skip_to(settled.position.next());
                        continue;
                    }
                    return ReplayTurn::Waits(ReplayWait::TargetFull);
                }
                replay.count_copy(now);
                self.store_replayed(replay, settled.message, record, now, records);
            }
            replay.progress.next = settled.position.next();
        }
        ReplayTurn::Continues
    }

    /// Whether the queue keeps another message without dropping one. Then it expects the message.
    fn reserve_room(&mut self, id: QueueId, body_size: u32) -> bool {
        let shard = self.shard(id);
        let (index, state) = (shard.upcoming(), &shard.state);
        let queue = state.queue(id);
        if queue.is_none_or(|it| it.length_limits().is_none() && it.message_ttl_ms() != Some(0)) {
            return true;
        }
        let has_room = shard.dispatch.has_room(id, body_size, state);
        if has_room {
            shard.dispatch.expect_moved(id, body_size, index, state);
        }
        has_room
    }

    /// Stores the copy even if the target recognises it as a duplicate.
    fn store_replayed(
        &mut self,
        replay: &RunningReplay,
        original: MessageRef,
        record: Record<'_>,
        now: Millis,
        records: &dyn Records,
    ) {
        let ReplayOrder { source, target, .. } = *replay.order;
        let copy = ReplayedCopy {
            replay: replay.number,
            started: replay.started,
            sequence: replay.progress.sent,
        };
        let mut rewritten = records.replayed_copy(&record, copy);
        let mut large = records.large_body(original, record.body());
        if let Some(RewrittenMessage { native, body }) = &mut rewritten {
            let is_large = body.len() >= SharedBytes::LARGE_BYTES;
            if body.len() != record.body().len() {
                large = None;
            } else if is_large && large.is_none() {
                native[body.start as usize..body.end as usize].copy_from_slice(record.body());
            }
        }
        let (native, body) = match &rewritten {
            Some(rewritten) => (&rewritten.native[..], rewritten.body.clone()),
            None => (record.native, record.envelope.body.clone()),
        };
        let number = replay.number;
        let envelope = Envelope {
            received: now,
            expires: None,
            partition: None,
            attempts: 0,
            copy_label: None,
            origin: Some(original),
            replay: Some(ReplayMark { number, source }),
            body,
            ..record.envelope
        };
        let targets = self.existing_queue(target, &envelope, native, records);
        if self.recorder.is_on() {
            self.record_about(original, Some(source), Some(RepublishCause::Replayed));
        }
        let native = RepublishedNative { native, large };
        self.store_republished_native(ShardId::LOG, &envelope, &native, targets, None, records);
        self.recorder.end_subject();
    }
}
