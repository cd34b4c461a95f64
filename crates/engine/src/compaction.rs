//! Decides when segments are compacted, and which. The store knows the segments, the node knows the
//! live messages.
//!
//! After a checkpoint the live bytes of each segment are estimated in bounded steps
//! ([`Node::live_spans`]). Compaction starts if the log is larger than twice the live bytes plus
//! `compaction.garbage_bytes_min`:
//! - the run of adjacent segments that frees the most space is chosen;
//! - its live messages are listed ([`Node::live_messages`]);
//! - the store copies them to one new segment, and the next estimate starts.
//!
//! While the disk is full or short of space, sparse runs are compacted whatever the size of the log. On a full one, the
//! live messages of a run must fit into a spare segment; if there was no space for a copy, the limit is halved. After
//! each run, compaction waits until the old files are removed, which takes two checkpoints.
//!
//! Caveats:
//! - If the entries of an index page are in several segments, its bytes are distributed over them,
//!   which is only a guess. So a run is checked again when its messages are listed, and skipped in
//!   this round if it frees too little.
//! - A message in several queues is counted once for each.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::sync::Arc;

use broker::event::PageSlot;
use broker::id::{Index, MessageRef};
use broker::node::Node;
use broker::shard_state::{LiveWalk, LiveWalkStep, SpanWalk};
use store::{CompactionCandidate, LoadError, RecordId, SegmentKey, Store, choose_compaction};

use super::SHARD;
use crate::EngineError;

/// Runs with more live messages are skipped: each takes 8 bytes of memory during compaction.
const MESSAGES_MAX: usize = 1 << 20;
/// Approximate size of a message without its record: its head, and its share of the log entry's
/// header.
const HEAD_BYTES: u64 = 64;
/// While the disk is full, the limit for a copy is not halved below this fraction of a segment: one
/// 64th.
const COPY_FRACTION_MAX: u64 = 64;

/// State of the compaction.
pub(super) struct CompactionScheduler {
    garbage_bytes: u64,
    segment_bytes: u64,
    phase: CompactionPhase,
    /// Segments that free too little space in this round.
    dense: BTreeSet<SegmentKey>,
    /// After a round without a result, the next one starts when the log has this size.
    idle_below_bytes: u64,
    /// Maximum live bytes of a run while the disk is full.
    copy_bytes_max: u64,
}

enum CompactionPhase {
    Idle,
    Estimating {
        walk: SpanWalk,
        estimate: LiveBytesEstimate,
    },
    ListingLive {
        walk: LiveWalk,
        run: Vec<CompactionCandidate>,
        live: Vec<RecordId>,
        live_bytes: u64,
        /// The page that is being loaded, and its tag.
        pending_page: Option<(PageSlot, u64)>,
    },
    Compacting {
        run: Vec<SegmentKey>,
    },
}

impl CompactionScheduler {
    pub fn new(garbage_bytes: u64, segment_bytes: u64) -> CompactionScheduler {
        CompactionScheduler {
            garbage_bytes,
            segment_bytes,
            phase: CompactionPhase::Idle,
            dense: BTreeSet::new(),
            idle_below_bytes: 0,
            copy_bytes_max: segment_bytes,
        }
    }

    /// Whether [`CompactionScheduler::step`] can continue without waiting for a page or the store.
    pub fn has_work(&self) -> bool {
        match &self.phase {
            CompactionPhase::Idle | CompactionPhase::Compacting { .. } => false,
            CompactionPhase::Estimating { .. } => true,
            CompactionPhase::ListingLive {
                pending_page: asked,
                ..
            } => asked.is_none(),
        }
    }

    /// Must be called after each checkpoint: older segments may have become sparse.
    pub fn checkpointed(&mut self, store: &Store) {
        let log_bytes = store.log_bytes();
        let is_large = log_bytes > self.garbage_bytes && log_bytes >= self.idle_below_bytes;
        if !store.disk_full() {
            self.copy_bytes_max = self.segment_bytes;
        }
        if matches!(self.phase, CompactionPhase::Idle) && (is_large || store.needs_space()) {
            self.dense.clear();
            self.estimate(store);
        }
    }

    fn estimate(&mut self, store: &Store) {
        let candidates = store.candidates();
        if candidates.is_empty() {
            self.phase = CompactionPhase::Idle;
            return;
        }
        self.phase = CompactionPhase::Estimating {
            walk: SpanWalk::default(),
            estimate: LiveBytesEstimate::new(candidates),
        };
    }

    /// Does a bounded part of the work. Pages are loaded with a new tag.
    pub fn step(&mut self, node: &Node, store: &mut Store, next_tag: &mut u64) {
        match &mut self.phase {
            CompactionPhase::Idle | CompactionPhase::Compacting { .. } => {}
            CompactionPhase::Estimating { walk, estimate } => {
                let more = node.live_spans(walk, &mut |first, last, bytes| {
                    estimate.span(first, last, bytes);
                });
                if !more {
                    self.choose(store);
                }
            }
            CompactionPhase::ListingLive {
                walk,
                live,
                live_bytes,
                pending_page: asked,
                ..
            } => {
                if asked.is_some() {
                    return;
                }
                let see = &mut |message, bytes| add_live_message(message, bytes, live, live_bytes);
                match node.live_messages(walk, see) {
                    LiveWalkStep::More => {}
                    LiveWalkStep::Page(slot) => {
                        *next_tag += 1;
                        *asked = Some((slot, *next_tag));
                        store.load_page(super::to_store(slot), *next_tag);
                    }
                    LiveWalkStep::Done => self.compact(store),
                }
                self.limit(store);
            }
        }
    }

    /// Whether the page with this tag was requested by the compaction.
    pub fn awaits_page(&self, tag: u64) -> bool {
        match &self.phase {
            CompactionPhase::ListingLive {
                pending_page: asked,
                ..
            } => asked.is_some_and(|(_, of)| of == tag),
            CompactionPhase::Idle
            | CompactionPhase::Estimating { .. }
            | CompactionPhase::Compacting { .. } => false,
        }
    }

    /// Continues with a page that was requested by the compaction.
    pub fn page_loaded(
        &mut self,
        page: Result<Arc<[u8]>, LoadError>,
        node: &Node,
        store: &Store,
    ) -> Result<(), EngineError> {
        let CompactionPhase::ListingLive {
            walk,
            run,
            live,
            live_bytes,
            pending_page: asked,
        } = &mut self.phase
        else {
            return Ok(());
        };
        let Some((slot, _)) = asked.take() else {
            return Ok(());
        };
        let page = match page {
            Ok(page) => page,
            Err(error) => {
                // Only the compaction is skipped. Queues that need the page will report the error.
                tracing::error!("segments not compacted, their index cannot be read: {error}");
                let keys: Vec<_> = run.iter().map(|candidate| candidate.key).collect();
                self.skip(&keys, store);
                return Ok(());
            }
        };
        let see = &mut |message, bytes| add_live_message(message, bytes, live, live_bytes);
        let taken = node.live_page(walk, &page, see);
        taken.map_err(|reason| EngineError::Page {
            slot: slot.0,
            reason,
        })
    }

    fn choose(&mut self, store: &Store) {
        let CompactionPhase::Estimating { estimate, .. } =
            std::mem::replace(&mut self.phase, CompactionPhase::Idle)
        else {
            return;
        };
        let (candidates, live_total) = (&estimate.candidates, estimate.total);
        let mut live = estimate.live_bytes();
        let (log_bytes, is_full) = (store.log_bytes(), store.disk_full());
        if !store.needs_space() && log_bytes <= (2 * live_total).saturating_add(self.garbage_bytes)
        {
            self.idle_below_bytes = 0;
            return;
        }
        let live_bytes_max = match is_full {
            true => self.copy_bytes_max,
            false => self.segment_bytes,
        };
        for (candidate, live) in candidates.iter().zip(&mut live) {
            let is_too_much = is_full && *live > live_bytes_max;
            if is_too_much || self.dense.contains(&candidate.key) {
                *live = candidate.bytes;
            }
        }
        let Some(run) = choose_compaction(candidates, &live, live_bytes_max) else {
            tracing::debug!(log_bytes, live_total, "no segments are worth compacting");
            self.idle_below_bytes = log_bytes + self.garbage_bytes / 4;
            return;
        };
        let run = candidates[run].to_vec();
        let ranges = || run.iter().flat_map(|candidate| &candidate.ranges);
        let of_shard = || ranges().filter(|(shard, ..)| *shard == SHARD);
        let first = of_shard().map(|range| range.1).min().unwrap_or_default();
        let last = of_shard().map(|range| range.2).max().unwrap_or_default();
        tracing::debug!(
            segments = run.len(),
            log_bytes,
            live_total,
            "compacting segments"
        );
        self.phase = CompactionPhase::ListingLive {
            walk: LiveWalk::new(Index(first.number())..=Index(last.number())),
            run,
            live: Vec::new(),
            live_bytes: 0,
            pending_page: None,
        };
    }

    /// Starts to compact the run, or skips it if it frees too little.
    fn compact(&mut self, store: &mut Store) {
        let CompactionPhase::ListingLive {
            run,
            live,
            live_bytes,
            ..
        } = std::mem::replace(&mut self.phase, CompactionPhase::Idle)
        else {
            return;
        };
        let bytes: u64 = run.iter().map(|candidate| candidate.bytes).sum();
        let keys: Vec<_> = run.iter().map(|candidate| candidate.key).collect();
        if store.disk_full() && live_bytes > self.segment_bytes && self.halve_copy_limit() {
            // A shorter run may match its estimate.
            return self.estimate(store);
        }
        // The run was chosen by an estimate, and a compacted segment may be larger than others.
        let fits = match store.disk_full() {
            true => live_bytes <= self.segment_bytes,
            false => keys.len() == 1 || live_bytes <= 2 * self.segment_bytes,
        };
        if !fits || live_bytes > bytes / 4 * 3 {
            self.skip(&keys, store);
            return;
        }
        store.compact(keys.clone(), live);
        self.phase = CompactionPhase::Compacting { run: keys };
    }

    /// Halves the limit of live bytes while the disk is full. `false`: it is at its minimum.
    fn halve_copy_limit(&mut self) -> bool {
        let half = self.copy_bytes_max / 2;
        let is_worth_it = half >= self.segment_bytes / COPY_FRACTION_MAX;
        if is_worth_it {
            self.copy_bytes_max = half;
        }
        is_worth_it
    }

    fn limit(&mut self, store: &Store) {
        if let CompactionPhase::ListingLive { run, live, .. } = &self.phase
            && live.len() > MESSAGES_MAX
        {
            let keys: Vec<_> = run.iter().map(|candidate| candidate.key).collect();
            self.skip(&keys, store);
        }
    }

    fn skip(&mut self, run: &[SegmentKey], store: &Store) {
        self.dense.extend(run);
        self.estimate(store);
    }

    /// The store has compacted the run.
    pub fn compacted(&mut self, store: &Store) {
        let CompactionPhase::Compacting { run } =
            std::mem::replace(&mut self.phase, CompactionPhase::Idle)
        else {
            return;
        };
        if store.disk_full() {
            // There is no space for another copy until the segments of this run are removed.
            self.copy_bytes_max = self.segment_bytes;
            return;
        }
        // The new segment cannot be sparse yet.
        let number = run.first().map(|key| key.number);
        let made = store
            .candidates()
            .into_iter()
            .map(|candidate| candidate.key);
        self.dense
            .extend(made.filter(|key| key.is_compacted() && Some(key.number) == number));
        self.estimate(store);
    }

    /// The store could not compact the run. Its segments are unchanged.
    pub fn failed(&mut self, store: &Store) {
        let CompactionPhase::Compacting { run } =
            std::mem::replace(&mut self.phase, CompactionPhase::Idle)
        else {
            return;
        };
        self.skip(&run, store);
    }

    /// The store had no space for the copy. The segments of the run are unchanged.
    pub fn ran_out_of_space(&mut self, store: &Store) {
        if !store.disk_full() {
            return self.failed(store);
        }
        if let CompactionPhase::Compacting { .. } = self.phase {
            self.phase = CompactionPhase::Idle;
            // The next copy is smaller. At the minimum the same size is tried again: there may be
            // space by then.
            self.halve_copy_limit();
        }
    }
}

fn add_live_message(
    message: MessageRef,
    bytes: u32,
    live: &mut Vec<RecordId>,
    live_bytes: &mut u64,
) {
    *live_bytes += u64::from(bytes);
    // The messages of a packed record follow each other, each with its share of the size.
    let id = RecordId::from_number(message.as_u64());
    if live.last() != id.as_ref() {
        live.extend(id);
        *live_bytes += HEAD_BYTES;
    }
}

/// Estimates the live bytes of each candidate. The bytes of a span are distributed over its
/// segments in proportion to their sizes. A span costs two searches, whatever its length.
struct LiveBytesEstimate {
    candidates: Vec<CompactionCandidate>,
    /// For each candidate the size of all earlier ones, and at the end the size of all.
    before: Vec<u64>,
    /// The live fraction of each candidate minus that of the one before.
    steps: Vec<f64>,
    total: u64,
}

impl LiveBytesEstimate {
    fn new(candidates: Vec<CompactionCandidate>) -> LiveBytesEstimate {
        let mut before = vec![0];
        for candidate in &candidates {
            before.push(before[before.len() - 1] + candidate.bytes);
        }
        LiveBytesEstimate {
            steps: vec![0.0; before.len()],
            candidates,
            before,
            total: 0,
        }
    }

    fn span(&mut self, first: Index, last: Index, bytes: u64) {
        self.total += bytes;
        let range = |candidate: &CompactionCandidate| {
            let range = candidate
                .ranges
                .iter()
                .find(|(shard, ..)| *shard == SHARD)?;
            Some((range.1.number(), range.2.number()))
        };
        // Segments are sorted, and so are their ranges.
        let of = &self.candidates;
        let from = of.partition_point(|c| range(c).is_none_or(|(_, end)| end < first.0));
        let to = of.partition_point(|c| range(c).is_none_or(|(start, _)| start <= last.0));
        if from < to {
            let part = bytes as f64 / (self.before[to] - self.before[from]) as f64;
            self.steps[from] += part;
            self.steps[to] -= part;
        }
    }

    fn live_bytes(&self) -> Vec<u64> {
        let mut part = 0.0;
        let live = self
            .candidates
            .iter()
            .zip(&self.steps)
            .map(|(candidate, step)| {
                part += step;
                (candidate.bytes as f64 * part.max(0.0)) as u64
            });
        live.collect()
    }
}
