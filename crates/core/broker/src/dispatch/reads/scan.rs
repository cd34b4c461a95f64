//! Collects consecutive messages of a partition or stream.

use crate::dispatch::filters::FilterEvaluator;
use crate::dispatch::scan_hashes::Sieve;
use crate::event::{Load, Records};
use crate::id::{MessageRef, Position, SessionId};
use crate::shard_state::{EntryLookup, IndexPages, ShardState};

/// One scan examines at most this many index entries; the next one continues there.
const ENTRIES_MAX: u32 = 4096;

/// Which messages to collect.
pub(in crate::dispatch) struct MessageScan<'a> {
    pub receiver: SessionId,
    pub pages: &'a IndexPages,
    pub from: Position,
    /// Messages from here on are not examined.
    pub end: Position,
    pub messages_max: u32,
    /// Exceeded only by a single message.
    pub bytes_max: u32,
    /// Only messages with one of these tag hashes.
    pub tags: Option<&'a [u32]>,
    /// Skips messages that cannot match the filter.
    pub sieve: Option<Sieve<'a>>,
}

/// The messages found.
pub(in crate::dispatch) struct ScannedMessages {
    pub messages: Vec<(Position, MessageRef)>,
    /// The size of their records, and of the bodies that are inflated for the receiver.
    pub bytes: u64,
    /// Where to continue.
    pub next: Position,
}

impl MessageScan<'_> {
    /// Collects the messages whose record `matches`. If nothing can be returned yet, returns what
    /// must be loaded first, and where to continue then.
    ///
    /// It ends early if `matches` takes many steps of `filters`.
    ///
    /// A loaded record is guaranteed to be readable for one step only; then every cache may evict
    /// it. So if a record is missing, the scan returns the messages found so far. If there are
    /// none, its load starts with the first missing message. This way each load makes progress,
    /// however many other scans run at the same time.
    pub fn run(
        &self,
        shard_state: &ShardState,
        records: &dyn Records,
        filters: &FilterEvaluator,
        matches: impl Fn(Position, &[u8]) -> bool,
    ) -> Result<ScannedMessages, (Load, Position)> {
        let mut messages = Vec::new();
        let mut missing = Vec::new();
        let mut missing_from = self.from;
        let mut bytes = 0u64;
        let mut at = self.from;
        let start = filters.spent();
        let mut left = u64::from(ENTRIES_MAX);
        while left > 0 {
            let found = messages.len() + missing.len();
            if at >= self.end
                || found as u64 >= u64::from(self.messages_max)
                || filters.is_turn_over(start)
            {
                break;
            }
            let skipped = (filters.skip(self.sieve, at).min(self.end).0 - at.0).min(left);
            left -= skipped.max(1);
            if skipped > 0 {
                at = Position(at.0 + skipped);
                continue;
            }
            let entry = match self.pages.get(at) {
                EntryLookup::Entry(entry) => entry,
                EntryLookup::Spilled(slot) if found == 0 => return Err((Load::Page(slot), at)),
                // Returns the messages found so far; the next scan loads the page.
                EntryLookup::Spilled(_) => break,
                // Trimmed, purged, or in a hole.
                EntryLookup::Absent => {
                    let next = self.pages.next_live(at).unwrap_or(self.end);
                    // Clients count the offsets of one answer from its first, in few bits.
                    if found > 0 && next.0 - at.0 > u64::from(ENTRIES_MAX) {
                        break;
                    }
                    at = next;
                    continue;
                }
            };
            if self
                .tags
                .is_none_or(|tags| tags.binary_search(&entry.aux()).is_ok())
            {
                let size = u64::from(entry.size());
                if found > 0 && bytes + size > u64::from(self.bytes_max) {
                    break;
                }
                let message = shard_state.message(entry);
                match records.record(message) {
                    Some(record) if missing.is_empty() => {
                        if matches(at, record) {
                            let size =
                                size + records.inflated_bytes(message, record, self.receiver);
                            if found > 0 && bytes + size > u64::from(self.bytes_max) {
                                break;
                            }
                            bytes += size;
                            messages.push((at, message));
                        }
                    }
                    None if records.is_lost(message) => {}
                    None if !messages.is_empty() => break,
                    Some(_) | None => {
                        if missing.is_empty() {
                            missing_from = at;
                        }
                        bytes += size;
                        missing.push(message);
                    }
                }
            }
            at = at.next();
        }
        if missing.is_empty() {
            Ok(ScannedMessages {
                messages,
                bytes,
                next: at,
            })
        } else {
            Err((Load::Records(missing), missing_from))
        }
    }
}
