//! Evaluates the filters of consumers and readers.

use std::cell::{Cell, RefCell};

use super::scan_hashes::{ScanHashes, Sieve};
use crate::budget::OutOfSteps;
use crate::command_batch::Destination;
use crate::event::Records;
use crate::filter::{FilterAllowance, Predicate};
use crate::id::{Millis, Position};
use crate::memory::MemoryAccount;
use crate::properties::Properties;
use crate::record::Record;
use crate::shard_state::ShardState;
use crate::work::{SHARE, cost};

/// So many steps of an evaluation are a part of examining a message, and do not count.
const FREE_STEPS: u64 = 256;
/// After so many steps of filters, a scan or the reads of a step let others go first.
const STEPS_IN_TURN: u64 = SHARE / cost::FILTER_STEP;

/// Counts the steps of filters. Keeps where one has used up its steps, until the node adds the names.
#[derive(Debug, Default)]
pub(crate) struct FilterEvaluator {
    exhausted: RefCell<Vec<Destination>>,
    hashes: RefCell<ScanHashes>,
    spent: Cell<u64>,
    /// The work that is not charged yet.
    units: Cell<u64>,
    /// The time of the current step.
    pub now: Option<Millis>,
}

impl FilterEvaluator {
    /// Whether a message of the queue or partition `of` matches.
    pub fn matches(&self, filter: &Predicate, of: Destination, message: &dyn Properties) -> bool {
        let mut steps = 0;
        let matches =
            filter.try_matches_within(message, self.now, FilterAllowance::FULL, &mut steps);
        self.count(steps);
        matches.unwrap_or_else(|OutOfSteps| {
            self.exhausted.borrow_mut().push(of);
            false
        })
    }

    fn count(&self, steps: u64) {
        self.spent
            .set(self.spent() + steps.saturating_sub(FREE_STEPS));
        self.units
            .update(|units| units + cost::FILTER + steps * cost::FILTER_STEP);
    }

    /// Passes some positions whose messages an earlier scan has read, and that cannot match.
    pub fn skip(&self, sieve: Option<Sieve<'_>>, from: Position) -> Position {
        sieve.map_or(from, |sieve| {
            let mut steps = 0;
            let next = self.hashes.borrow_mut().skip(sieve, from, &mut steps);
            self.count(steps);
            next
        })
    }

    /// Must follow the scans of each step.
    #[inline]
    pub fn maintain(&mut self, shard_state: &ShardState, account: &MemoryAccount, now: Millis) {
        let hashes = self.hashes.get_mut();
        if !hashes.is_empty() {
            hashes.maintain(shard_state, account, now);
        }
    }

    pub fn deadline(&self) -> Option<Millis> {
        self.hashes.borrow().deadline()
    }

    /// The cost of the evaluations since the last call.
    pub fn take_cost(&self) -> u64 {
        self.units.take()
    }

    /// The steps that have counted so far.
    pub fn spent(&self) -> u64 {
        self.spent.get()
    }

    /// Whether work must pause that began when [`FilterEvaluator::spent`] had this value.
    pub fn is_turn_over(&self, start: u64) -> bool {
        self.spent() - start >= STEPS_IN_TURN
    }

    /// An undecodable record matches no filter.
    pub fn matches_record(
        &self,
        filter: &Predicate,
        of: Destination,
        bytes: &[u8],
        sieved: Option<(Sieve<'_>, Position)>,
        records: &dyn Records,
    ) -> bool {
        matches!(&Record::decode(bytes), Ok(it) if self.matches_decoded(filter, of, it, sieved, records))
    }

    /// With a sieve and the position of the message, later scans can [skip](FilterEvaluator::skip) it.
    pub fn matches_decoded(
        &self,
        filter: &Predicate,
        of: Destination,
        record: &Record<'_>,
        sieved: Option<(Sieve<'_>, Position)>,
        records: &dyn Records,
    ) -> bool {
        let mut matches = false;
        records.with_properties(record, &mut |properties| {
            let learn = |(sieve, at)| self.hashes.borrow_mut().learn(sieve, at, properties);
            if sieved.is_none_or(learn) {
                matches = self.matches(filter, of, properties);
            } else {
                self.count(0);
            }
        });
        matches
    }

    pub fn next_exhausted(&mut self) -> Option<Destination> {
        self.exhausted.get_mut().pop()
    }
}
