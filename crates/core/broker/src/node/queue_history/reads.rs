//! Reads a part of a history, with its records.

use super::loading::{HistoryItem, HistoryLoader, HistoryLoads};
use crate::event::{CommandAnswer, Effects, Event, Records};
use crate::id::{Millis, Position, SessionId, ShardId, Token};
use crate::node::Node;
use crate::node::batch_context::BatchContext;
use crate::queue_history::{HistoryPage, HistoryRead};
use crate::refusal::Refusal;
use crate::shard_state::QueueHistory;

/// The reads that wait for the disk.
const READS_MAX: usize = 256;
const PAGE_MESSAGES_MAX: u32 = 512;
/// A page takes no more messages when their records have this size.
const PAGE_BYTES_MAX: usize = 512 << 10;

pub(super) struct PendingRead {
    reader: (SessionId, Token),
    read: HistoryRead,
    /// The positions at the two times. Each can need a page, and the first may leave the memory before the second
    /// arrives.
    bounds: [Option<Position>; 2],
    pub loader: HistoryLoader,
}

impl Node {
    pub(super) fn request_history(
        &mut self,
        reader: (SessionId, Token),
        read: HistoryRead,
        cx: &mut BatchContext<'_>,
    ) {
        if self.histories.reads.len() == READS_MAX {
            let (limit, max) = ("waiting reads of histories", READS_MAX as u64);
            return cx.answer(
                reader.0,
                reader.1,
                Err(Refusal::LimitReached { limit, max }),
            );
        }
        self.histories.reads.push_back(PendingRead {
            reader,
            read,
            bounds: [None; 2],
            loader: HistoryLoader::default(),
        });
    }

    pub(super) fn read_histories(
        &mut self,
        now: Millis,
        records: &dyn Records,
        effects: &mut Effects,
    ) {
        let (state, empty) = (&self.shards[ShardId::LOG].state, QueueHistory::default());
        let mut loads = HistoryLoads {
            pending: &mut self.pending_loads,
            records,
            effects,
            now,
        };
        self.histories.reads.retain_mut(|pending| {
            let history = state.history(pending.read.queue).unwrap_or(&empty);
            let Some(page) = pending.step(history, &mut loads) else {
                return true;
            };
            let (session, token) = pending.reader;
            loads.effects.events.push(Event::Done {
                session,
                token,
                result: Ok(CommandAnswer::History(Box::new(page))),
            });
            false
        });
    }
}

impl PendingRead {
    /// Answers as soon as the first record is in memory: it may not stay there while others are loaded.
    fn step(
        &mut self,
        history: &QueueHistory,
        loads: &mut HistoryLoads<'_, '_>,
    ) -> Option<HistoryPage> {
        let times = [self.read.settled.start, self.read.settled.end];
        for (bound, time) in self.bounds.iter_mut().zip(times) {
            match bound.map_or_else(|| history.position_at(time), Ok) {
                Ok(position) => *bound = Some(position),
                Err(slot) => loads.pending.request_page(slot, loads.now, loads.effects),
            }
        }
        let (start, end) = (self.bounds[0]?, self.bounds[1]?);
        let (mut next, mut messages, mut bytes) = (start.max(self.read.from), Vec::new(), 0);
        let messages_max = self.read.messages_max.min(PAGE_MESSAGES_MAX) as usize;
        while messages.len() < messages_max && bytes < PAGE_BYTES_MAX {
            match (self.loader).next(history, next..end, PAGE_BYTES_MAX as u64, loads) {
                HistoryItem::Message(message, record) => {
                    (next, bytes) = (message.position.next(), bytes + record.len());
                    messages.push(message);
                }
                HistoryItem::Gone(position) if messages.is_empty() => {
                    (next, self.read.from) = (position.next(), position.next());
                }
                HistoryItem::Loading if messages.is_empty() => return None,
                HistoryItem::Gone(_) | HistoryItem::Loading | HistoryItem::End => break,
            }
        }
        let start = history.next_from(start.max(self.read.from));
        Some(HistoryPage {
            queue: self.read.queue,
            positions: start.min(end)..end,
            messages,
        })
    }
}
