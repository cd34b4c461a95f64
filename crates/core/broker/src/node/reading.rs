//! A node that follows, and serves reads of partitions meanwhile: a slave.
//!
//! [`Node::read`] takes the place of [`Node::handle`] and [`Node::advance`]. It decides nothing and creates no log
//! entry, so the state stays that of the log. Cursors and new consumer groups are [local](super::local_cursors).

use std::sync::Arc;

use super::Node;
use super::local_barriers::LocalBarriers;
use super::local_cursors::{LocalCursor, LocalCursors};
use crate::command_batch::{Command, CommandBatch, LeaseAnswer, LeaseCommand};
use crate::dispatch::Dispatch;
use crate::event::{CommandAnswer, Effects, Event, Records};
use crate::id::{ConsumerGroupId, Millis, PartitionId, Position, SessionId, ShardId, Token};
use crate::refusal::Refusal;
use crate::shard_state::Fact;
use crate::topology::{Topology, TopologyAnswer, TopologyChange, TopologyFact};

pub(super) struct ReadingState {
    local: LocalCursors,
    barriers: LocalBarriers,
    /// The topology before the entry that is being replayed.
    before: Topology,
    /// For the next step.
    changes: Vec<Event>,
}

type ReadAnswer = (Token, Result<CommandAnswer, Refusal>);

impl Node {
    /// Begins to serve reads. `cursors` are the local ones of an earlier time.
    pub fn begin_reading(&mut self, cursors: Vec<LocalCursor>) {
        let mut local = LocalCursors::default();
        for cursor in cursors {
            // They were within the limit when they were stored.
            let _ = local.set(cursor, &self.visible, &self.shards[ShardId::LOG].state);
        }
        self.reading = Some(Box::new(ReadingState {
            local,
            barriers: LocalBarriers::default(),
            before: self.visible.clone(),
            changes: Vec::new(),
        }));
    }

    /// Drops all reads, and all that is local.
    pub fn cease_reading(&mut self) {
        self.shards[ShardId::LOG].dispatch = Dispatch::new(ShardId::LOG);
        self.reading = None;
    }

    pub fn is_reading(&self) -> bool {
        self.reading.is_some()
    }

    /// [`Node::topology`] with the local groups.
    #[inline]
    pub fn served_topology(&self) -> &Topology {
        let local = self.reading.as_ref();
        let local = local.and_then(|reading| reading.local.topology.as_ref());
        local.unwrap_or(&self.visible)
    }

    pub fn local_cursors(&self) -> impl Iterator<Item = LocalCursor> {
        self.reading.iter().flat_map(|reading| reading.local.all())
    }

    pub fn local_cursor_count(&self) -> usize {
        self.reading.as_ref().map_or(0, |it| it.local.count())
    }

    /// Whether a barrier waits for [`Node::begin_storing_cursors`].
    pub fn awaits_storing_cursors(&self) -> bool {
        (self.reading.as_ref()).is_some_and(|it| it.barriers.has_waiting())
    }

    /// The local cursors, unless they are durable. The caller stores them, and calls [`Node::end_storing_cursors`].
    pub fn begin_storing_cursors(&mut self) -> Option<Vec<LocalCursor>> {
        let reading = self.reading.as_mut()?;
        let is_due = reading.barriers.begin_storing(reading.local.version);
        is_due.then(|| reading.local.all().collect())
    }

    /// The next step answers the barriers that have waited for these cursors.
    pub fn end_storing_cursors(&mut self, result: &Result<(), Refusal>) {
        if let Some(reading) = self.reading.as_deref_mut() {
            reading.barriers.end_storing(result, &mut reading.changes);
        }
    }

    /// The cursor of a group at a node that leads, decided or applied.
    pub fn decided_cursor(&self, group: ConsumerGroupId, at: PartitionId) -> Option<Position> {
        self.shards[ShardId::LOG].cursor(group, at)
    }

    /// Whether [`Node::read`] has something to do without commands.
    pub fn has_reads(&self) -> bool {
        self.shards[ShardId::LOG].dispatch.reads.has_work()
            || (self.reading.as_ref()).is_some_and(|reading| !reading.changes.is_empty())
    }

    /// The latest time for the next call of [`Node::read`].
    pub fn reads_deadline(&self) -> Option<Millis> {
        self.shards[ShardId::LOG].dispatch.reads_deadline()
    }

    /// Executes the commands that only read, refuses the others, and continues earlier reads.
    pub fn read(
        &mut self,
        batch: CommandBatch,
        now: Millis,
        records: &dyn Records,
        effects: &mut Effects,
    ) {
        if let Some(reading) = &mut self.reading {
            effects.events.append(&mut reading.changes);
        }
        for (session, command) in batch.commands {
            if let Some((token, result)) = self.execute_read(session, command, now) {
                effects.events.push(Event::Done {
                    session,
                    token,
                    result,
                });
            }
        }
        let shard = &mut self.shards[ShardId::LOG];
        (shard.dispatch).advance_reads(&shard.state, &self.visible, now, records, effects);
        self.page_cache.evict(&mut shard.state);
    }

    // Formatted as a table: rustfmt would give each field a line.
    #[rustfmt::skip]
    fn execute_read(&mut self, session: SessionId, command: Command, now: Millis) -> Option<ReadAnswer> {
        use Command::*;
        let is_logged = matches!(command, Find { message, .. } if self.is_logged(message));
        let shard = &mut self.shards[ShardId::LOG];
        let (reads, state) = (&mut shard.dispatch.reads, &shard.state);
        match command {
            Read { token, read } => reads.read(session, token, read),
            Bounds { token, partition } => reads.request_bounds(session, token, partition),
            OffsetAt { token, partition, time, boundary } =>
                reads.offset_at(session, token, partition, time, boundary, state),
            Find { token, message } if is_logged => reads.find(session, token, message),
            Find { token, message: _ } => return Some((token, Err(Refusal::NoMessage))),
            Locate { token, message } => reads.locate(session, token, message),
            Search { token, search } => reads.search(session, token, search, state),
            ListDelayed { token, from, messages_max } => reads.list_delayed(session, token, from, messages_max),
            ListIdentities { token, holder, from } => reads.list_identities(session, token, holder, from),
            Figures { token } => return Some((token, Ok(self.figures(now)))),
            Barrier { token } => {
                let reading = self.reading.as_deref_mut()?;
                return Some((token, reading.barriers.add(session, token, reading.local.version)?));
            }
            End { token } => {
                reads.end_session(session);
                if let Some(reading) = &mut self.reading {
                    reading.barriers.end_session(session);
                }
                return Some((token?, Ok(CommandAnswer::Done)));
            }

            Cursor { token, group, partition } =>
                return Some((token, Ok(CommandAnswer::Offset(self.read_cursor(group, partition))))),
            SetCursor { group, partition, offset } => self.set_local_cursor(session, group, partition, offset),
            ListCursors { token, after } => {
                let mut rows = shard.list_cursors(after);
                for (partition, group, offset) in &mut rows {
                    *offset = self.read_cursor(*group, *partition).unwrap_or(*offset);
                }
                return Some((token, Ok(CommandAnswer::Cursors(rows))));
            }
            Change { token, namespace, change, .. } => {
                let (TopologyChange::SetGroup(spec), Some(reading)) = (*change, &mut self.reading) else {
                    return Some((token, Err(Refusal::ReadOnly)));
                };
                let added = reading.local.add_group(namespace, spec, &self.visible);
                let answer = |id| CommandAnswer::Topology(TopologyAnswer::GroupSet { id, created: true });
                return Some((token, added.map(answer)));
            }

            Lease(command) => {
                let LeaseCommand::Progress { token, group, partition } = *command else {
                    return Some((lease_token(&command)?, Err(Refusal::ReadOnly)));
                };
                // No lease is known here.
                let progress = LeaseAnswer::Progress { cursor: self.read_cursor(group, partition), next: None };
                return Some((token, Ok(CommandAnswer::Lease(progress))));
            }
            Publish { token, .. } | PublishTooLarge { token } => return Some((token?, Err(Refusal::ReadOnly))),
            Commit { token } | DeleteQueue { token, .. } | Purge { token, .. } | Status { token, .. }
            | Measure { token, .. } | AwaitDemand { token, .. } | Attach { token, .. } | Detach { token, .. }
            | Get { token, .. } | StartPartition { token, .. } | ScanDelayed { token, .. } | Recall { token, .. }
            | ReadBookmark { token, .. } | ChangeAll { token, .. } | SetQueueBookmarks { token, .. }
            | ReadQueueBookmarks { token, .. } | DeclareSeries { token, .. }
            | SkipOffsets { token, .. } | QueueHistory { token, .. } => return Some((token, Err(Refusal::ReadOnly))),
            Stream(command) => return Some((command.token()?, Err(Refusal::ReadOnly))),
            Retained(command) => return Some((command.token()?, Err(Refusal::ReadOnly))),
            // Nobody awaits an answer, or the command follows one that was refused.
            BeginTooLarge | Begin | Branch(_) | WatchRemovals { .. } | WatchJobs { .. } | GuardJobs(_) | Credit { .. }
            | Fetch { .. } | Drain { .. } | WatchActive { .. } | Settle { .. } | Dropped(_) | Redelivered { .. }
            | Worker(_) | Bookmark(_) | CountDrop(_) | Unrouted(_) | Pause | Resume | Dismiss | DismissAll => {}
        }
        None
    }

    fn read_cursor(&self, group: ConsumerGroupId, partition: PartitionId) -> Option<Position> {
        let named = self.served_topology().group_by_id(group);
        let local = self.reading.as_ref().zip(named);
        let local = local.and_then(|(it, group)| it.local.get(partition, &group.spec.name));
        let state = &self.shards[ShardId::LOG].state;
        Some(state.past_hole(partition, local.max(state.cursor(group, partition))?))
    }

    fn set_local_cursor(
        &mut self,
        session: SessionId,
        group: ConsumerGroupId,
        partition: PartitionId,
        at: Position,
    ) {
        let named = self.served_topology().group_by_id(group);
        let cursor = named.map(|group| LocalCursor {
            partition,
            group: Arc::clone(&group.spec.name),
            offset: at,
        });
        if let Some((reading, cursor)) = self.reading.as_mut().zip(cursor) {
            let state = &self.shards[ShardId::LOG].state;
            let refusal = reading.local.set(cursor, &self.visible, state).err();
            reading.barriers.refused = refusal.map(|refusal| (session, refusal));
        }
    }

    /// An entry with these facts was applied, and has added messages to these partitions.
    pub(super) fn replayed_for_readers(&mut self, facts: &[Fact], grown: &[PartitionId]) {
        for partition in grown {
            self.reads().partition_grown(*partition);
        }
        let Some(reading) = &mut self.reading else {
            return;
        };
        let (mut deleted, changes) = (Vec::new(), reading.changes.len());
        for fact in facts {
            if let Fact::Cursor {
                group,
                partition,
                offset,
            } = fact
                && let Some(group) = self.visible.group_by_id(*group)
            {
                reading.local.logged(*partition, &group.spec.name, *offset);
            } else if let Fact::Topology(change) = fact {
                if let TopologyFact::GroupRemoved { id } | TopologyFact::GroupSet { id, .. } =
                    change
                    && self.visible.group_by_id(*id).is_none()
                {
                    let group = reading.before.group_by_id(*id);
                    deleted.extend(group.map(|group| Arc::clone(&group.spec.name)));
                }
                let change = Arc::new(TopologyFact::clone(change));
                reading.changes.push(Event::Changed(change));
            }
        }
        if reading.changes.len() > changes {
            reading.local.topology_changed(&deleted, &self.visible);
            reading.before = self.visible.clone();
        }
    }
}

fn lease_token(command: &LeaseCommand) -> Option<Token> {
    match command {
        LeaseCommand::ForgetIdle { token, .. }
        | LeaseCommand::Take { token, .. }
        | LeaseCommand::Extend { token, .. }
        | LeaseCommand::Subscribe { token, .. }
        | LeaseCommand::Progress { token, .. }
        | LeaseCommand::CountWaiting { token, .. } => Some(*token),
        LeaseCommand::Acknowledge { token, .. } => *token,
        LeaseCommand::CancelTake { .. } => None,
    }
}
