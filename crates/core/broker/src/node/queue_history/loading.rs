//! Walks through a history, and loads its pages and records ahead.

use std::ops::Range;

use crate::dispatch::{PendingLoads, RECORDS_MAX};
use crate::event::{Effects, Records};
use crate::id::{MessageRef, Millis, Position, ShardId};
use crate::index_entry::EntryFlags;
use crate::queue_history::SettledMessage;
use crate::shard_state::QueueHistory;

/// What one step can load.
pub(super) struct HistoryLoads<'a, 'r> {
    pub pending: &'a mut PendingLoads,
    pub records: &'r dyn Records,
    pub effects: &'a mut Effects,
    pub now: Millis,
}

pub(super) enum HistoryItem<'r> {
    Message(SettledMessage, &'r [u8]),
    /// The log no longer has the record at this position.
    Gone(Position),
    /// The walk continues when a page or a record is loaded.
    Loading,
    End,
}

#[derive(Default)]
pub(super) struct HistoryLoader {
    /// The next record, if it was not in memory.
    pub awaited: Option<MessageRef>,
    gone: Option<MessageRef>,
    /// The records up to the end were requested. More are when the walk reaches the start.
    requested: Range<Position>,
}

impl HistoryLoader {
    pub fn record_gone(&mut self, message: MessageRef) {
        if self.awaited == Some(message) {
            self.gone = self.awaited.take();
        }
    }

    /// The first message at these positions. Up to `ahead_bytes` of the following records are requested.
    pub fn next<'r>(
        &mut self,
        history: &QueueHistory,
        positions: Range<Position>,
        ahead_bytes: u64,
        loads: &mut HistoryLoads<'_, 'r>,
    ) -> HistoryItem<'r> {
        let position = history.next_from(positions.start);
        let page = history.pages_from(position).next();
        let Some(page) = page.filter(|_| position < positions.end.min(history.end())) else {
            return HistoryItem::End;
        };
        let entry = match page.entry(position) {
            Ok(entry) => entry,
            Err(slot) => {
                loads.pending.request_page(slot, loads.now, loads.effects);
                return HistoryItem::Loading;
            }
        };
        let message = entry.message(ShardId::LOG);
        if self.gone == Some(message) {
            return HistoryItem::Gone(position);
        }
        let record = loads.records.record(message);
        self.awaited = record.is_none().then_some(message);
        if record.is_none() && !loads.pending.is_record_pending(message) {
            // It may have left the cache since it was requested.
            self.requested = position..position;
        }
        if position >= self.requested.start {
            let from = position.max(self.requested.end);
            let end = request(history, from..positions.end, ahead_bytes / 2, loads);
            self.requested = from..end;
        }
        record.map_or(HistoryItem::Loading, |record| {
            let settled = SettledMessage {
                position,
                message,
                settled: page.time_of(entry),
                is_rejected: entry.flags().has(EntryFlags::REJECTED),
            };
            HistoryItem::Message(settled, record)
        })
    }
}

/// Requests the first records at these positions, at least one. Returns the position after them.
fn request(
    history: &QueueHistory,
    positions: Range<Position>,
    mut bytes_left: u64,
    loads: &mut HistoryLoads<'_, '_>,
) -> Position {
    let (mut end, mut wanted) = (positions.start, Vec::new());
    'pages: for page in history.pages_from(positions.start) {
        for position in (end.max(page.positions.start).0..page.positions.end.0).map(Position) {
            if position >= positions.end || bytes_left == 0 && end > positions.start {
                break 'pages;
            }
            let entry = match page.entry(position) {
                Ok(entry) => entry,
                Err(slot) => {
                    loads.pending.request_page(slot, loads.now, loads.effects);
                    break 'pages;
                }
            };
            let message = entry.message(ShardId::LOG);
            wanted.extend(loads.records.record(message).is_none().then_some(message));
            let bytes = PendingLoads::counted_bytes(entry.size());
            (end, bytes_left) = (position.next(), bytes_left.saturating_sub(bytes.into()));
        }
    }
    // Neighbours in the log share a read.
    wanted.sort_unstable();
    for wanted in wanted.chunks(RECORDS_MAX) {
        (loads.pending).request_records(wanted.to_vec(), loads.now, loads.effects);
    }
    end
}
