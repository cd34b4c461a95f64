//! Finds the large transient messages that are acknowledged before the log has written them, so that it can omit
//! their records.
//!
//! The head of such a message stays in the log, so no position shifts. A replay settles the message at once, because a
//! crash may have lost the entry with its acknowledgement.
//!
//! An entry is applied only after the awaited entries before it are synced. So if the entry of a message is still
//! unwritten when its acknowledgement is applied, nobody was promised anything about either, or about an entry between
//! them. That excludes transactions.
//!
//! Caveat: only a single node omits records. A member applies no entry before it is written.

use std::collections::BTreeMap;

use super::Node;
use crate::command_batch::{Destination, Destinations, MessageHead};
use crate::id::{Index, MessageRef, Position, ShardId};
use crate::index_entry::EntryFlags;
use crate::shard_state::{EntryLookup, Fact, SettleReason, ShardState};

/// A smaller record takes about as long to omit as to write.
const RECORD_BYTES_MIN: u32 = 4 << 10;

/// The unsynced records that only one place in one queue refers to.
#[derive(Default)]
pub(super) struct OmittableRecords {
    heads: BTreeMap<MessageRef, MessageHead>,
}

impl OmittableRecords {
    pub fn is_empty(&self) -> bool {
        self.heads.is_empty()
    }

    /// Notes the messages of an entry that nobody waits for.
    pub fn add(&mut self, index: Index, heads: &[MessageHead], facts: &[Fact], state: &ShardState) {
        let is_omittable = |head: &MessageHead| {
            head.size >= RECORD_BYTES_MIN
                && !head.summary.flags.has(EntryFlags::PERSISTENT)
                && matches!(head.destinations, Destinations::One(Destination::Queue(id))
                    if !state.syncs_all(id) && !state.is_in_intake(id))
        };
        if !heads.iter().any(is_omittable) || !facts.iter().all(ignores_records) {
            return;
        }
        for (slot, head) in (0..).zip(heads).filter(|(_, head)| is_omittable(head)) {
            let message = MessageRef::new(ShardId::LOG, index, slot);
            self.heads.insert(message, head.clone());
        }
    }

    pub fn synced(&mut self, last: Index) {
        while let Some(first) = self.heads.first_entry()
            && first.key().index() <= last
        {
            first.remove();
        }
    }

    /// Adds the messages that these facts acknowledge to `omitted`. Call it before the facts are applied.
    pub fn acknowledge(
        &mut self,
        facts: &[Fact],
        state: &ShardState,
        omitted: &mut Vec<(MessageRef, MessageHead)>,
    ) {
        for fact in facts {
            // With any other reason, a copy of the message may follow, which a crash could lose.
            let Fact::Settled {
                queue: id,
                range,
                reason: SettleReason::Accepted,
            } = fact
            else {
                continue;
            };
            let Some(queue) = state.queue(*id).filter(|it| !it.keeps_history()) else {
                continue;
            };
            // The state notes that a queue may have expiring messages until it is empty. In a replay, it is empty
            // earlier. That changes nothing if each message sets the note again.
            if state.may_expire(*id) && queue.message_ttl_ms().is_none() {
                continue;
            }
            for position in (range.start.0..range.end.0).map(Position) {
                if let EntryLookup::Entry(entry) = queue.entry(position)
                    && let Some((message, mut head)) =
                        self.heads.remove_entry(&state.message(entry))
                {
                    head.summary.is_omitted = true;
                    omitted.push((message, head));
                }
            }
        }
    }
}

/// Whether a fact neither refers to a record of its entry, nor changes how that is stored.
fn ignores_records(fact: &Fact) -> bool {
    matches!(
        fact,
        Fact::Settled { .. }
            | Fact::Returned { .. }
            | Fact::Annotated { .. }
            | Fact::Marked { .. }
            | Fact::Producer { .. }
            | Fact::Cursor { .. }
            | Fact::Lease { .. }
    )
}

impl Node {
    /// The messages of a new log entry that may appear in [`Effects::omitted`](crate::event::Effects::omitted).
    pub fn omittable_records(
        &self,
        index: Index,
    ) -> impl Iterator<Item = (&MessageRef, &MessageHead)> {
        let slot = |slot| MessageRef::new(ShardId::LOG, index, slot);
        let heads = &self.shards[ShardId::LOG].omittable.heads;
        heads.range(slot(0)..=slot(MessageRef::SLOT_MAX))
    }
}
