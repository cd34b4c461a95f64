//! What must hold between the members, whatever clients see.

use std::collections::BTreeMap;
use std::time::Duration;

use broker::id::Index;
use broker::node::StateDigest;
use engine::BrokerEngine;
use store::{LogIndex, Term};

use super::super::failure::{SimResult, ensure};
use super::MEMBERS;
use super::machine::SimMachine;

/// A digest costs as much as a checkpoint, so only that of one index in this many is compared.
const DIGEST_INTERVAL: u64 = 8;

#[derive(Default)]
pub(super) struct ClusterChecks {
    /// The term of the newest lead.
    term: Term,
    /// The first digest that a member had at an index.
    digests: BTreeMap<Index, StateDigest>,
    /// The index at which each machine was last compared.
    compared: [Index; MEMBERS],
    pub comparisons: u64,
    /// The first hash that a member had for a digest entry.
    slices: BTreeMap<LogIndex, u128>,
    /// The last digest entry at which each machine was compared.
    sliced: [LogIndex; MEMBERS],
    pub slice_comparisons: u64,
    /// Leaves a planted bug to the judge of the clients.
    pub ignores_digests: bool,
}

impl ClusterChecks {
    /// A term has at most one lead, and leads begin in the order of their terms.
    pub fn lead_begun(&mut self, term: Term) -> SimResult {
        let last = std::mem::replace(&mut self.term, term);
        ensure(last < term, || {
            format!("a lead begins in {term:?} after one in {last:?}")
        })
    }

    /// Compares the state of a machine at some of its indexes.
    pub fn applied(&mut self, at: usize, engine: &BrokerEngine) -> SimResult {
        self.compare_slices(at, engine)?;
        let index = engine.node().applied();
        match index.0.is_multiple_of(DIGEST_INTERVAL) && index != self.compared[at] {
            true => self.compare(at, engine),
            false => Ok(()),
        }
    }

    /// Also those that the members never compare, because they are apart or have restarted.
    fn compare_slices(&mut self, at: usize, engine: &BrokerEngine) -> SimResult {
        for (index, hash) in engine.replica().expect("a member").digests() {
            let first = self.slices.insert(index, hash);
            ensure(
                first.is_none_or(|it| it == hash) || self.ignores_digests,
                || format!("the slice of machine {at} differs at {index:?}"),
            )?;
            self.slice_comparisons += u64::from(first.is_some() && index > self.sliced[at]);
            self.sliced[at] = self.sliced[at].max(index);
        }
        Ok(())
    }

    /// Equal indexes have equal states, on all members and after every start.
    pub fn compare(&mut self, at: usize, engine: &BrokerEngine) -> SimResult {
        let (index, digest) = (engine.node().applied(), engine.node().digest());
        self.compared[at] = index;
        let Some(first) = self.digests.insert(index, digest) else {
            return Ok(());
        };
        self.comparisons += 1;
        ensure(first == digest || self.ignores_digests, || {
            format!("the state of machine {at} differs at index {index}")
        })
    }
}

/// Two leases never overlap, also if a holder is paused.
pub(super) fn check_leases(machines: &[SimMachine], time: Duration) -> SimResult {
    let serving = machines.iter().filter(|machine| machine.may_serve(time));
    ensure(serving.count() <= 1, || "two members have a lease".into())
}
