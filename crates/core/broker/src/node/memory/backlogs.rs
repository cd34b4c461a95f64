//! Blocks the publishers of backlogs that have used up the memory of their holder.
//!
//! A *backlog* is what waiting messages need in memory: index entries, de-duplication keys, and the counts of messages
//! in several volatile queues. No message is refused for it. If the [survey](super::survey) finds that a user with
//! much backlog may not grow, its larger objects are *overfull*, and what sessions add to them is counted:
//!
//! | who has added | is blocked, as by the memory alarm |
//! |---|---|
//! | a session: [`SESSION_ENTRIES_MAX`] entries | that session |
//! | all sessions of a user: entries for a sixteenth of the limit | all its sessions, so that reconnecting does not help |
//!
//! Each pass of the survey releases those whose object is no longer overfull. Without an overfull object, a command
//! batch costs one test.
//!
//! Caveats: dead letters, and delayed messages that are already stored, still reach an overfull queue. All delayed
//! messages together are one backlog without a user.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::Node;
use crate::command_batch::{Command, CommandBatch, Destination, MessageHead};
use crate::id::{SessionId, ShardId};
use crate::limits_met::Limit;
use crate::memory::{BlockCause, BlockedPublishers, MemoryHolder, MemoryKind};
use crate::streams::StreamCommand;
use crate::topology::StoredObject;
use crate::work::cost;

const BACKLOG: Limit = Limit::set_by("memory for waiting messages", "limits.memory_bytes");
/// So a client that sends a message now and then is not blocked for the backlog of others.
const SESSION_ENTRIES_MAX: u64 = 256;
/// The most that a message needs in one queue.
const ENTRY_BYTES_MAX: u64 = 256;
/// This part of the limit is the least backlog that blocks, and what must stay free for messages on their way.
const LIMIT_DIVISOR: u64 = 16;
/// A blocked session keeps its unread input, which counts for its user as this many entries.
const UNREAD_INPUT_ENTRIES: u64 = 256;

/// What a message is added to.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Backlog {
    Object(StoredObject),
    Timers,
}

#[derive(Default)]
pub(in crate::node) struct Backlogs {
    /// By user, as far as the current pass has seen them.
    found: BTreeMap<Arc<str>, FoundBacklogs>,
    /// For each user that may not grow: the size from which its objects are overfull.
    overfull_from: BTreeMap<Arc<str>, u64>,
    /// What the senders of delayed messages add to, if that is overfull.
    behind_timers: Option<Backlog>,
    sessions: BTreeMap<SessionId, AddedEntries>,
    users: BTreeMap<Arc<str>, AddedEntries>,
}

struct FoundBacklogs {
    holder: MemoryHolder,
    bytes: u64,
    objects: u64,
}

#[derive(Clone, Copy)]
struct AddedEntries {
    count: u64,
    last: Backlog,
}

impl Backlogs {
    #[inline]
    pub fn has_overfull(&self) -> bool {
        !self.overfull_from.is_empty() || self.behind_timers.is_some()
    }

    pub(super) fn add_found(&mut self, holder: &MemoryHolder, bytes: u64) {
        let found = self.found.entry(Arc::clone(holder.user()));
        let found = found.or_insert_with(|| FoundBacklogs {
            holder: holder.clone(),
            bytes: 0,
            objects: 0,
        });
        found.bytes += bytes;
        found.objects += 1;
    }

    /// It stays blocked until the next pass, which spares a copy of the set.
    pub fn session_ended(&mut self, session: SessionId) {
        self.sessions.remove(&session);
    }
}

/// A block ends only with twice the free memory at which it begins, so that it does not flap.
fn must_stop(holder: &MemoryHolder, bytes: u64, has_stopped: bool) -> bool {
    holder.account().limit_bytes().is_some_and(|limit| {
        let part = limit / LIMIT_DIVISOR;
        let margin = if has_stopped { 2 * part } else { part };
        bytes >= part && holder.admits(MemoryKind::Stored, margin).is_err()
    })
}

impl Node {
    /// Ends a pass of the survey. `nobody` holds the index of the delayed messages.
    pub(super) fn judge_backlogs(&mut self, nobody: &MemoryHolder, timer_bytes: u64) {
        let backlogs = &mut self.stored_memory.backlogs;
        let before = std::mem::take(&mut backlogs.overfull_from);
        for (user, found) in std::mem::take(&mut backlogs.found) {
            if must_stop(&found.holder, found.bytes, before.contains_key(&user)) {
                // A queue whose consumers keep up is far below the mean.
                let bytes_min = found.bytes.div_ceil(2 * found.objects);
                backlogs.overfull_from.insert(user, bytes_min);
            }
        }
        let behind = backlogs.behind_timers;
        let are_timers_overfull = must_stop(nobody, timer_bytes, behind == Some(Backlog::Timers));
        self.stored_memory.backlogs.behind_timers = if are_timers_overfull {
            Some(Backlog::Timers)
        } else {
            behind.filter(|it| *it != Backlog::Timers && self.is_overfull(*it))
        };
        self.release_publishers();
    }

    fn release_publishers(&mut self) {
        let backlogs = &mut self.stored_memory.backlogs;
        let mut sessions = std::mem::take(&mut backlogs.sessions);
        let mut users = std::mem::take(&mut backlogs.users);
        sessions.retain(|_, it| self.is_overfull(it.last));
        users.retain(|_, it| self.is_overfull(it.last));
        let blocked = self.visible.blocked_publishers();
        let known_sessions = blocked.sessions.iter().copied();
        let known_users = blocked.users.iter().cloned();
        let mut kept = BlockedPublishers {
            sessions: BTreeSet::from_iter(known_sessions.filter(|it| sessions.contains_key(it))),
            users: BTreeSet::from_iter(known_users.filter(|it| users.contains_key(it))),
            causes: BTreeSet::new(),
        };
        let added = kept.sessions.iter().map(|it| sessions[it]);
        let added = added.chain(kept.users.iter().map(|it| users[it]));
        kept.causes = added.filter_map(|it| self.cause_of(it.last)).collect();
        if kept != **blocked {
            *self.visible.blocked_publishers_mut() = kept;
        }
        let backlogs = &mut self.stored_memory.backlogs;
        (backlogs.sessions, backlogs.users) = (sessions, users);
    }

    fn cause_of(&self, backlog: Backlog) -> Option<BlockCause> {
        Some(match backlog {
            Backlog::Object(object @ StoredObject::Queue(id)) => {
                let key_bytes = self.shards[id.shard()].state.window_key_bytes(id);
                let charged = self.stored_memory.objects.get(&object);
                if 2 * key_bytes > charged.map_or(0, |it| it.backlog_bytes) {
                    BlockCause::Keys(id)
                } else {
                    BlockCause::Queue(id)
                }
            }
            Backlog::Object(StoredObject::Address(id)) => BlockCause::Partitions(id),
            Backlog::Object(
                StoredObject::Group(_) | StoredObject::Binding(_) | StoredObject::Setting(..),
            ) => return None,
            Backlog::Timers => BlockCause::Delayed,
        })
    }

    fn is_overfull(&self, backlog: Backlog) -> bool {
        let (objects, backlogs) = (&self.stored_memory.objects, &self.stored_memory.backlogs);
        match backlog {
            Backlog::Timers => backlogs.behind_timers == Some(Backlog::Timers),
            Backlog::Object(object) => objects.get(&object).is_some_and(|it| {
                let bytes_min = backlogs.overfull_from.get(it.charge.holder().user());
                bytes_min.is_some_and(|min| it.backlog_bytes >= *min)
            }),
        }
    }

    fn overfull_backlog(&self, destination: Destination) -> Option<Backlog> {
        let object = match destination {
            Destination::Queue(id) => StoredObject::Queue(id),
            Destination::Partition(id) => StoredObject::Address(id.address),
            Destination::Timer(_) => return self.stored_memory.backlogs.behind_timers,
        };
        Some(Backlog::Object(object)).filter(|it| self.is_overfull(*it))
    }

    /// Counts what the publishers of a batch add to overfull objects.
    #[cold]
    pub(in crate::node) fn count_backlog_entries(&mut self, batch: &CommandBatch) {
        for (session, command) in &batch.commands {
            if let Command::Publish { copies, .. } = command {
                for shard in ShardId::ALL {
                    if let Some(copy) = copies[shard] {
                        self.count_entries_of(*session, batch.head(shard, copy));
                    }
                }
            } else if let Command::Stream(command) = command
                && let StreamCommand::Append(records) = &**command
            {
                let heads = &batch.batches[ShardId::LOG][records.batch as usize].heads;
                for head in &heads[records.slots.clone()] {
                    self.count_entries_of(*session, head);
                }
            }
        }
    }

    fn count_entries_of(&mut self, session: SessionId, head: &MessageHead) {
        let destinations = head.destinations.as_slice();
        (self.visible.work()).charge(destinations.len() as u64 * cost::DESTINATION);
        let mut overfull = destinations
            .iter()
            .filter_map(|it| self.overfull_backlog(*it));
        if let Some(last) = overfull.next() {
            let messages = head.summary.packed().map_or(1, |first| first.messages());
            let count = (1 + overfull.count() as u64) * u64::from(messages);
            self.add_entries(session, AddedEntries { count, last });
        }
    }

    /// An address that drops duplicates behind a binding gets its messages through the timers, without their senders.
    /// `destinations` are the queues that store a key of such a message.
    #[cold]
    pub(in crate::node) fn note_fired_into(&mut self, destinations: &[Destination]) {
        let behind = self.stored_memory.backlogs.behind_timers;
        self.stored_memory.backlogs.behind_timers = behind.or_else(|| {
            destinations
                .iter()
                .find_map(|it| self.overfull_backlog(*it))
        });
    }

    fn add_entries(&mut self, session: SessionId, added: AddedEntries) {
        let (account, backlogs) = (self.visible.memory(), &mut self.stored_memory.backlogs);
        let user_entries_max =
            account.limit_bytes().unwrap_or(u64::MAX) / LIMIT_DIVISOR / ENTRY_BYTES_MAX;
        let is_blocked = reaches(&mut backlogs.sessions, session, added, SESSION_ENTRIES_MAX);
        let count = added.count + if is_blocked { UNREAD_INPUT_ENTRIES } else { 0 };
        let of_user = AddedEntries { count, ..added };
        let user = account.of_session(session).map(|it| Arc::clone(it.user()));
        let user = user.filter(|it| {
            reaches(
                &mut backlogs.users,
                Arc::clone(it),
                of_user,
                user_entries_max,
            )
        });
        if is_blocked || user.is_some() {
            let name = match added.last {
                Backlog::Object(StoredObject::Queue(id)) => {
                    self.visible.queue_by_id(id).map(|it| &*it.spec.name)
                }
                Backlog::Object(StoredObject::Address(id)) => {
                    self.visible.address_by_id(id).map(|it| &*it.spec.name)
                }
                Backlog::Object(
                    StoredObject::Group(_) | StoredObject::Binding(_) | StoredObject::Setting(..),
                ) => None,
                Backlog::Timers => Some("delayed messages"),
            };
            let mut party = self.visible.party_of(session);
            // The queue that has the keys of an address has no name.
            if let Some(name) = name.filter(|it| !it.is_empty()) {
                party = party.about(name);
            }
            self.visible.limits_met().note(BACKLOG, party);
            let cause = self.cause_of(added.last);
            let blocked = self.visible.blocked_publishers_mut();
            blocked.causes.extend(cause);
            blocked.sessions.insert(session);
            blocked.users.extend(user);
        }
    }
}

/// Adds entries, and returns whether they are the ones that reach `count_max`.
fn reaches<K: Ord>(
    all: &mut BTreeMap<K, AddedEntries>,
    key: K,
    added: AddedEntries,
    count_max: u64,
) -> bool {
    let known = all.entry(key).or_insert(AddedEntries { count: 0, ..added });
    let before = known.count;
    known.count += added.count;
    // Messages that were on their way do not change the cause of a block.
    if before < count_max {
        known.last = added.last;
    }
    before < count_max && known.count >= count_max
}
