//! Makes room for the offsets and the sequences of a stream.
//!
//! Each kind has its own places, and each user a [share](crate::user_shares) of them. Without room or memory, a new
//! offset evicts those that retention has passed, and a new sequence the one that its user has left unused for longest.
//! The sequence of a declared publisher is never evicted. If nothing can go, the new name is refused.
//!
//! Only the leader decides, and logs an eviction like any other removal. So all members and all releases agree.
//!
//! Caveat: the log has neither users nor ages. The names of earlier leads count in no share of places, and their
//! sequences are evicted in the order of their names. Their memory counts against each user who adds further names, so
//! that a new lead gives nobody a second share of the memory.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::Node;
use super::batch_context::BatchContext;
use super::memory::admit;
use crate::id::{Millis, NamespaceId, Position, QueueId, SessionId, ShardId};
use crate::limits_met::{Limit, LimitedParty};
use crate::memory::{MemoryCharge, MemoryHolder, MemoryKind};
use crate::queue_bookmarks::{CHANGED_MAX, NAMES_MAX, QueueBookmarkChange, counted_bytes};
use crate::refusal::Refusal;
use crate::shard_state::QueueBookmarkTable;
use crate::streams::StreamTracking;
use crate::user_shares::has_room;
use crate::work::cost;

/// After a lead has begun, publishers have so long to declare themselves again.
const RECONNECT_MS: u64 = 300_000;
/// A user keeps so many idle sequences of a stream in any case.
const IDLE_SEQUENCES_MIN: usize = 255;
/// So many names of a user in a stream can use the reserve of the account, so that it can go on reading.
const RESERVED_NAMES: usize = 4;
/// Only half of the names of earlier leads count against a user with less memory, so that it is refused last.
const SMALL_USER_BYTES: u64 = 256 << 10;
/// What this module needs for a name, and for a user in a stream.
const NAME_BYTES: usize = 150;
const USER_BYTES: u64 = 2000;

#[derive(Default)]
pub(super) struct TrackingTables {
    tables: BTreeMap<(QueueId, StreamTracking), TrackedNames>,
    pub lead_began: Millis,
}

/// The decided names of one kind in one stream.
#[derive(Default)]
struct TrackedNames {
    count: usize,
    /// The names that this lead has added, or whose publishers it has seen.
    owned: BTreeMap<Arc<str>, NameOwner>,
    /// Their [`counted_bytes`].
    owned_bytes: usize,
    users: BTreeMap<Arc<str>, UserNames>,
    publishers: BTreeSet<(Arc<str>, SessionId)>,
    last_use: u64,
    /// No sequence up to this one is of an earlier lead.
    swept: Option<Arc<str>>,
    /// The beginning of the stream when all offsets before it were evicted.
    swept_before: Position,
}

struct NameOwner {
    user: Arc<str>,
    /// Its key in [`UserNames::idle`], if it is there.
    last_use: u64,
}

struct UserNames {
    count: usize,
    /// The sequences without a publisher, oldest first.
    idle: BTreeMap<u64, Arc<str>>,
    charge: MemoryCharge,
}

fn memory_bytes(name: &str) -> u64 {
    (counted_bytes(name) + NAME_BYTES) as u64
}

impl TrackingTables {
    pub fn remove_stream(&mut self, stream: QueueId) {
        self.tables.remove(&(stream, StreamTracking::Offset));
        self.tables.remove(&(stream, StreamTracking::Sequence));
    }

    /// The [`counted_bytes`] of the names that users are charged for.
    pub fn owned_bytes(&self) -> usize {
        self.tables.values().map(|it| it.owned_bytes).sum()
    }

    /// It is created before the first name of this lead is added or removed.
    fn of(
        &mut self,
        stream: QueueId,
        kind: StreamTracking,
        stored: &QueueBookmarkTable,
    ) -> &mut TrackedNames {
        self.tables
            .entry((stream, kind))
            .or_insert_with(|| TrackedNames {
                count: stored.tracked(stream, kind, None).count(),
                ..TrackedNames::default()
            })
    }
}

impl TrackedNames {
    fn held_by(&self, user: &str) -> usize {
        self.users.get(user).map_or(0, |it| it.count)
    }

    fn own(&mut self, name: &Arc<str>, holder: &MemoryHolder) {
        let user = Arc::clone(holder.user());
        let own = self
            .users
            .entry(Arc::clone(&user))
            .or_insert_with(|| UserNames {
                count: 0,
                idle: BTreeMap::new(),
                charge: holder
                    .account()
                    .holder(&user, holder.namespace())
                    .charge(MemoryKind::Stored, USER_BYTES),
            });
        own.count += 1;
        own.charge.set(own.charge.bytes() + memory_bytes(name));
        self.owned_bytes += counted_bytes(name);
        self.owned
            .insert(Arc::clone(name), NameOwner { user, last_use: 0 });
    }

    fn remove(&mut self, name: &str) {
        self.count = self.count.saturating_sub(1);
        let Some(owner) = self.owned.remove(name) else {
            return;
        };
        self.owned_bytes -= counted_bytes(name);
        let own = self.users.get_mut(&owner.user).expect("it has this name");
        own.idle.remove(&owner.last_use);
        own.count -= 1;
        own.charge.set(own.charge.bytes() - memory_bytes(name));
        if own.count == 0 {
            self.users.remove(&owner.user);
        }
    }

    /// A sequence is new, or its publishers have changed.
    fn note_use(&mut self, name: &Arc<str>) {
        let Some(owner) = self.owned.get_mut(name) else {
            return;
        };
        let idle = &mut self
            .users
            .get_mut(&owner.user)
            .expect("it has this name")
            .idle;
        idle.remove(&owner.last_use);
        let next = self
            .publishers
            .range((Arc::clone(name), SessionId(0))..)
            .next();
        if next.is_none_or(|(declared, _)| declared != name) {
            self.last_use += 1;
            owner.last_use = self.last_use;
            idle.insert(self.last_use, Arc::clone(name));
        }
    }

    fn oldest_idle(&self, user: &str) -> Option<Arc<str>> {
        let own = self
            .users
            .get(user)
            .filter(|it| it.idle.len() > IDLE_SEQUENCES_MIN)?;
        own.idle.values().next().cloned()
    }
}

impl Node {
    fn tracked(&mut self, stream: QueueId, kind: StreamTracking) -> &mut TrackedNames {
        self.tracking.of(
            stream,
            kind,
            self.shards[ShardId::LOG].state.queue_bookmarks(),
        )
    }

    /// Operators and bridges count as one user.
    fn tracking_holder(&self, session: SessionId, stream: QueueId) -> MemoryHolder {
        let account = self.planned.memory();
        let namespace = self
            .planned
            .queue_by_id(stream)
            .map_or(NamespaceId::DEFAULT, |it| it.spec.namespace);
        account
            .of_session(session)
            .unwrap_or_else(|| account.holder("", namespace))
    }

    pub(super) fn declare_publisher(
        &mut self,
        session: SessionId,
        stream: QueueId,
        name: &Arc<str>,
    ) {
        let (holder, exists) = (
            self.tracking_holder(session, stream),
            self.decided_bookmark(stream, name).is_some(),
        );
        let names = self.tracked(stream, StreamTracking::Sequence);
        names.publishers.insert((Arc::clone(name), session));
        if exists && !names.owned.contains_key(name) {
            names.own(name, &holder);
        }
        names.note_use(name);
    }

    pub(super) fn delete_publisher(
        &mut self,
        session: SessionId,
        stream: QueueId,
        name: &Arc<str>,
    ) {
        if let Some(names) = self
            .tracking
            .tables
            .get_mut(&(stream, StreamTracking::Sequence))
            && names.publishers.remove(&(Arc::clone(name), session))
        {
            names.note_use(name);
        }
    }

    /// Finds places for the new offsets and sequences of a checked change. The caller must then log it.
    pub(super) fn track(
        &mut self,
        session: SessionId,
        change: &QueueBookmarkChange,
        cx: &mut BatchContext<'_>,
    ) -> Result<(), Refusal> {
        let stream = change.queue;
        let is_update = |(name, value): &(Arc<str>, Option<u64>)| {
            StreamTracking::of(name).is_none()
                || value.is_some() == self.decided_bookmark(stream, name).is_some()
        };
        if change.values.iter().all(is_update) {
            return Ok(());
        }
        let holder = self.tracking_holder(session, stream);
        let values = BTreeMap::from_iter(
            change
                .values
                .iter()
                .filter_map(|(name, value)| Some(((StreamTracking::of(name)?.0, name), *value))),
        );
        for kind in [StreamTracking::Offset, StreamTracking::Sequence] {
            let added = values.iter().filter(|((of, name), value)| {
                *of == kind && value.is_some() && self.decided_bookmark(stream, name).is_none()
            });
            let needed = added.fold((0, 0), |(count, bytes), ((_, name), _)| {
                (count + 1, bytes + memory_bytes(name))
            });
            if needed.0 > 0 {
                self.make_room((stream, kind), &holder, needed, cx)?;
            }
        }
        for ((kind, name), value) in values {
            let (before, names) = (
                self.decided_bookmark(stream, name),
                self.tracked(stream, kind),
            );
            match (before, value) {
                (None, Some(_)) => {
                    names.count += 1;
                    names.own(name, &holder);
                    if kind == StreamTracking::Sequence {
                        names.note_use(name);
                    }
                }
                (Some(_), None) => names.remove(name),
                (None, None) | (Some(_), Some(_)) => {}
            }
        }
        Ok(())
    }

    fn make_room(
        &mut self,
        (stream, kind): (QueueId, StreamTracking),
        holder: &MemoryHolder,
        (count, bytes): (usize, u64),
        cx: &mut BatchContext<'_>,
    ) -> Result<(), Refusal> {
        let mut inherited_bytes = self.stored_memory.survey.inherited_name_bytes;
        if holder.user_bytes() < SMALL_USER_BYTES {
            inherited_bytes /= 2;
        }
        let check = |names: &TrackedNames| {
            let held = names.held_by(holder.user());
            if !has_room((held, names.count), count, NAMES_MAX) {
                let limit = match kind {
                    StreamTracking::Offset => "stream offsets of one user",
                    StreamTracking::Sequence => "stream sequences of one user",
                };
                return Err(Refusal::LimitReached {
                    limit,
                    max: held as u64,
                });
            }
            if held < RESERVED_NAMES {
                return admit(holder, MemoryKind::Consumers, bytes);
            }
            let admitted = holder.admits_beside(inherited_bytes, bytes);
            admitted.map_err(|_| Refusal::LowMemory)
        };
        let names = self.tracked(stream, kind);
        if names.count < NAMES_MAX && check(names).is_ok() {
            return Ok(());
        }
        let stale = match kind {
            StreamTracking::Offset => self.passed_offsets(stream),
            // A new name takes a place, and counts in a share.
            StreamTracking::Sequence => self.inherited_sequences(stream, 2 * count, cx.now),
        };
        self.evict((stream, kind), stale, cx);
        if let Err(refusal) = check(self.tracked(stream, kind)) {
            for _ in 0..count {
                let oldest = self.tracked(stream, kind).oldest_idle(holder.user());
                self.evict(
                    (stream, kind),
                    vec![oldest.ok_or_else(|| refusal.clone())?],
                    cx,
                );
                let party = LimitedParty {
                    namespace: Some(holder.namespace()),
                    ..LimitedParty::user(holder.user())
                };
                let limit = Limit::fixed("idle stream sequences of one user");
                self.visible.limits_met().note(limit, party);
            }
        }
        Ok(())
    }

    /// Searches again only when retention has moved on.
    fn passed_offsets(&mut self, stream: QueueId) -> Vec<Arc<str>> {
        let first = self
            .stream_bounds(stream)
            .map_or(Position(0), |it| it.first);
        let names = self.tracked(stream, StreamTracking::Offset);
        if names.swept_before == first {
            return Vec::new();
        }
        let steps = names.count as u64;
        self.visible.work().charge(steps * cost::INDEX_STEP);
        // An offset is that of the last message read, so the one just before the beginning has missed nothing.
        let is_passed = |offset: u64| offset.saturating_add(1) < first.0;
        let stored = self
            .bookmark_table()
            .tracked(stream, StreamTracking::Offset, None);
        let passed = stored.filter(|(name, offset)| {
            is_passed(*offset) && self.decided_bookmark(stream, name).is_some_and(is_passed)
        });
        let passed = Vec::from_iter(passed.map(|(name, _)| Arc::clone(name)).take(CHANGED_MAX));
        if passed.len() < CHANGED_MAX {
            self.tracked(stream, StreamTracking::Offset).swept_before = first;
        }
        passed
    }

    /// Sequences that no publisher has used in this lead.
    fn inherited_sequences(&mut self, stream: QueueId, count: usize, now: Millis) -> Vec<Arc<str>> {
        let kind = StreamTracking::Sequence;
        let names = &self.tracking.tables[&(stream, kind)];
        if names.count <= names.owned.len() || now.since(self.tracking.lead_began) < RECONNECT_MS {
            return Vec::new();
        }
        let stored = self
            .bookmark_table()
            .tracked(stream, kind, names.swept.as_deref())
            .map(|(name, _)| name);
        let unused = stored.filter(|name| {
            !names.owned.contains_key(*name) && self.decided_bookmark(stream, name).is_some()
        });
        let unused = Vec::from_iter(unused.take(count).cloned());
        self.tracked(stream, kind).swept = unused.last().cloned();
        unused
    }

    fn evict(
        &mut self,
        (queue, kind): (QueueId, StreamTracking),
        evicted: Vec<Arc<str>>,
        cx: &mut BatchContext<'_>,
    ) {
        let names = self.tracked(queue, kind);
        evicted.iter().for_each(|name| names.remove(name));
        let values = evicted.into_iter().map(|name| (name, None)).collect();
        self.log_bookmarks(QueueBookmarkChange { queue, values }, cx);
    }
}
