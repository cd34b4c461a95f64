//! A search by key: segment by segment, newest first, until enough messages are found.
//!
//! Sealed segments are searched through their block. Segments without a block are read: the active
//! one, and those whose block is not built yet. Beyond the query's limit for that, they are skipped.

use super::KeyIndex;
use super::block::{DamagedKeyBlock, KeyBlock};
use super::collected_keys::{CollectProgress, CollectedKeys};
use super::entry::{KeyHash, KeyLocation};
use crate::api::{KeyQuery, SearchAnswer};
use crate::error::StoreError;
use crate::ids::{LogIndex, LogTime, RecordId, RecordSlot};
use crate::segment::SegmentRange;
use crate::tasks::EntriesTicket;

/// After this many segments, other searches continue.
const SEGMENTS_PER_TURN: usize = 64;
/// The most messages per key from a segment without a block; older ones are left out.
const PLACES_MAX: usize = 64 << 10;
/// Messages per lookup.
const LOOKED_UP: usize = 64;

pub(super) struct KeyIndexSearch {
    pub ticket: EntriesTicket,
    query: KeyQuery,
    hash: KeyHash,
    /// The time range was converted to log indexes.
    is_bounded: bool,
    answer: SearchAnswer,
    /// Bytes read from segments without a block.
    pub read_bytes: u64,
}

/// The source of a key's messages in one segment.
enum KeySource {
    Block(KeyBlock),
    /// Newest first.
    List(Vec<KeyLocation>),
}

impl KeySource {
    fn newest(
        &self,
        hash: KeyHash,
        below: KeyLocation,
    ) -> Result<Vec<KeyLocation>, DamagedKeyBlock> {
        match self {
            KeySource::Block(block) => block.newest(hash, below, LOOKED_UP),
            KeySource::List(places) => {
                let rest = places.iter().copied().filter(|place| *place < below);
                Ok(rest.take(LOOKED_UP).collect())
            }
        }
    }
}

impl KeyIndexSearch {
    pub fn new(ticket: EntriesTicket, query: KeyQuery, index: &KeyIndex) -> KeyIndexSearch {
        KeyIndexSearch {
            ticket,
            hash: KeyHash::of(index.log.node, query.scope, &query.word),
            query,
            is_bounded: false,
            answer: SearchAnswer::default(),
            read_bytes: 0,
        }
    }

    /// Searches up to [`SEGMENTS_PER_TURN`] segments; `None`: there are more.
    pub fn turn(&mut self, index: &mut KeyIndex) -> Option<Result<SearchAnswer, StoreError>> {
        match self.search_some(index) {
            Ok(true) => Some(Ok(std::mem::take(&mut self.answer))),
            Ok(false) => None,
            Err(error) => Some(Err(error)),
        }
    }

    /// `true`: the search is complete.
    fn search_some(&mut self, index: &mut KeyIndex) -> Result<bool, StoreError> {
        if !self.is_bounded {
            self.bound_by_time(index)?;
            self.is_bounded = true;
        }
        let read_before = self.read_bytes;
        for _ in 0..SEGMENTS_PER_TURN {
            let Some(range) = self.next_segment(index) else {
                return Ok(true);
            };
            match self.search(index, &range) {
                // The segment and its messages were deleted in the meantime.
                Err(error) if error.is_missing() => {}
                searched => searched?,
            }
            if self.answer.hits.len() >= self.query.messages_max {
                return Ok(true);
            }
            let first = RecordId::new(self.query.shard, range.first, RecordSlot::new(0));
            self.query.before = first;
            if self.read_bytes > read_before {
                break;
            }
        }
        Ok(false)
    }

    fn bound_by_time(&mut self, index: &KeyIndex) -> Result<(), StoreError> {
        let KeyQuery {
            shard,
            stored,
            from,
            before,
            ..
        } = &mut self.query;
        if *stored.start() > LogTime(0) {
            let first = index.log.first_since(*shard, *stored.start())?;
            *from = first.max(*from);
        }
        if *stored.end() < LogTime(u64::MAX) {
            let behind = LogTime(stored.end().0 + 1);
            let behind = index.log.first_since(*shard, behind)?;
            *before = RecordId::new(*shard, behind, RecordSlot::new(0)).min(*before);
        }
        Ok(())
    }

    /// The newest segment that was not searched yet.
    fn next_segment(&self, index: &KeyIndex) -> Option<SegmentRange> {
        let KeyQuery { before, from, .. } = self.query;
        let last = match before.slot().number() {
            0 => LogIndex::new(before.index().number().checked_sub(1)?),
            _ => before.index(),
        };
        let range = index.log.segment_range(self.query.shard, last)?;
        (range.last >= from).then_some(range)
    }

    fn search(&mut self, index: &mut KeyIndex, range: &SegmentRange) -> Result<(), StoreError> {
        let mut below = KeyLocation::new(range.behind(self.query.before.index()), 0);
        let mut source = match index.block(range) {
            Some(block) => KeySource::Block(block),
            None => KeySource::List(self.read(index, range)?),
        };
        let mut segment = None;
        loop {
            let Ok(places) = source.newest(self.hash, below) else {
                index.forget_block(range.key);
                source = KeySource::List(self.read(index, range)?);
                continue;
            };
            for place in &places {
                let segment = match &mut segment {
                    Some(segment) => segment,
                    None => segment.insert(index.log.open(range)?),
                };
                let hit = segment.hit(*place);
                let Some(hit) = hit.filter(|hit| hit.message.shard() == self.query.shard) else {
                    continue;
                };
                if hit.message.index() < self.query.from
                    || self.answer.hits.len() >= self.query.messages_max
                {
                    return Ok(());
                }
                // Entries after the range are voided.
                if hit.message < self.query.before && hit.message.index() <= range.last {
                    self.answer.hits.push(hit);
                }
            }
            match places.last() {
                Some(last) if places.len() == LOOKED_UP => below = *last,
                Some(_) | None => return Ok(()),
            }
        }
    }

    /// Collects the messages of the key from the segment itself. The result is kept for the next
    /// search, unless it is too large.
    fn read(
        &mut self,
        index: &mut KeyIndex,
        range: &SegmentRange,
    ) -> Result<Vec<KeyLocation>, StoreError> {
        if self.read_bytes > self.query.unindexed_bytes_max {
            self.answer.skipped_bytes += range.end;
            return Ok(Vec::new());
        }
        let recent = index.recent.take();
        let known = recent.filter(|known| known.segment == range.key && known.is_whole());
        let mut collected = known.unwrap_or_else(|| CollectedKeys::new(range.key));
        self.read_bytes += range.end.saturating_sub(collected.next);
        let mut places = Vec::new();
        loop {
            let reach = index.extend(&mut collected, range, u64::MAX)?;
            let mut newer = collected.newest(self.hash, PLACES_MAX);
            newer.append(&mut places);
            newer.truncate(PLACES_MAX);
            places = newer;
            match reach {
                CollectProgress::Part => {}
                CollectProgress::Full => collected.restart(),
                CollectProgress::End => break,
            }
        }
        index.recent = collected.is_whole().then_some(collected);
        Ok(places)
    }
}
