//! Takes surveys and listings through their steps, and begins the compaction of what was listed.

use std::sync::Arc;

use broker::bytes::Undecodable;
use broker::node::Node;
use broker::shard_state::LiveWalkStep;
use store::{LoadError, SegmentKey, Store};

use super::LogCleaner;
use super::listing::{ListingPurpose, LiveListing};
use super::pause::WalkPause;
use crate::to_store;

impl LogCleaner {
    /// Returns whether a survey has ended.
    pub(super) fn step_survey(&mut self, node: &Node) -> bool {
        let Some(survey) = self.survey.take_if(|survey| survey.step(node)) else {
            return false;
        };
        for (key, bytes) in survey.estimates() {
            self.ledger.estimated(key, bytes);
        }
        self.ledger.newer_bytes = survey.newer_bytes;
        self.survey_pause = WalkPause {
            began: self.now,
            work: survey.work,
        };
        true
    }

    /// Returns whether there is something to measure, now or later.
    pub(super) fn begin_listing_if_due(&mut self, store: &Store) -> bool {
        use ListingPurpose::{Compact, Measure};
        let segments = &self.state.segments;
        let is_compacting =
            self.copy.is_some() || self.listed.is_some() || self.is_listing(Compact);
        if !is_compacting && let Some(run) = self.state.run_to_compact(0..segments.len()) {
            self.listings
                .push(LiveListing::new(&segments[run], Compact));
        }
        let Some(run) = self.state.run_to_measure() else {
            return false;
        };
        if !self.is_listing(Measure) && self.measure_pause.is_over(self.now, self.is_hurried(store))
        {
            self.listings
                .push(LiveListing::new(&segments[run], Measure));
        }
        true
    }

    pub(super) fn is_listing(&self, purpose: ListingPurpose) -> bool {
        self.listings.iter().any(|it| it.purpose == purpose)
    }

    /// Returns whether a listing has ended.
    pub(super) fn step_listing(
        &mut self,
        node: &Node,
        store: &mut Store,
        next_tag: &mut u64,
    ) -> bool {
        let is_done = |listing: &mut LiveListing| {
            if listing.page_tag.is_some() {
                return false;
            }
            let step = listing.step(node);
            if let LiveWalkStep::Page(slot) = step {
                *next_tag += 1;
                listing.page_tag = Some(*next_tag);
                store.load_page(to_store(slot), *next_tag);
            }
            step == LiveWalkStep::Done
        };
        let Some(listing) = self.listings.extract_if(.., is_done).next() else {
            return false;
        };
        let mut has_found_garbage = false;
        for (key, bytes) in listing.sizes() {
            if let Some(at) = self.position(key) {
                has_found_garbage |=
                    self.ledger
                        .measured(&self.state.segments[at], bytes, self.now);
            }
        }
        match listing.purpose {
            ListingPurpose::Compact => self.listed = Some(listing),
            // The estimates of other segments are probably wrong, too.
            ListingPurpose::Measure if has_found_garbage => {
                self.measure_pause = WalkPause::default()
            }
            ListingPurpose::Measure => {
                self.measure_pause = WalkPause {
                    began: self.now,
                    work: listing.work(),
                };
            }
        }
        true
    }

    /// Whether a listing has asked for the page with this tag.
    pub fn awaits_page(&self, tag: u64) -> bool {
        self.listings.iter().any(|it| it.page_tag == Some(tag))
    }

    pub fn page_loaded(
        &mut self,
        tag: u64,
        page: Result<Arc<[u8]>, LoadError>,
        node: &Node,
    ) -> Result<(), Undecodable> {
        let Some(at) = self.listings.iter().position(|it| it.page_tag == Some(tag)) else {
            return Ok(());
        };
        self.listings[at].page_tag = None;
        match page {
            Ok(page) => self.listings[at].page_loaded(node, &page)?,
            Err(error) => {
                tracing::debug!("segments not compacted, their index cannot be read: {error}");
                self.ledger.failed(&self.listings.remove(at).run, self.now);
                self.plan_again();
            }
        }
        Ok(())
    }

    /// Compacts the part of the listed run that is worth it by its measurement.
    pub(super) fn compact_listed(&mut self, store: &mut Store) {
        let Some(listing) = self.listed.take() else {
            return;
        };
        let positions = || listing.run.iter().filter_map(|key| self.position(*key));
        let ends = positions().next().zip(positions().next_back());
        let Some(run) = ends.and_then(|(first, last)| self.state.run_to_compact(first..last + 1))
        else {
            return;
        };
        let run = &self.state.segments[run];
        let keys: Vec<SegmentKey> = run.iter().map(|account| account.key).collect();
        let sizes = listing
            .sizes()
            .filter(|(key, _)| keys.binary_search(key).is_ok());
        let bytes = sizes.map(|(_, bytes)| bytes).sum();
        let mut live = listing.records(run);
        live.retain(|id| !self.lost.contains(*id));
        store.compact(keys.clone(), live);
        self.copy = Some((keys, bytes));
    }

    fn position(&self, key: SegmentKey) -> Option<usize> {
        self.state
            .segments
            .binary_search_by_key(&key, |it| it.key)
            .ok()
    }
}
