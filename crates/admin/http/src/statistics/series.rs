//! The samples of one kind of object: the last one of each, and those before.
//!
//! The broker's counters begin anew with each lead. A series adds what they were before, so its own go on.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::{Mutex, MutexGuard};
use std::time::Instant;

use broker::id::{AddressId, ConsumerGroupId, QueueId};
use control::flows::FlowKey;
use control::rabbitmq::objects::milliseconds;
use engine::clock::now_ms;

use super::counters::RatedCounter;
use super::history::{CounterHistory, UnchangedCounters};
use super::rates::{ObjectSample, RateTable};
use super::samples::{self, RequestedSamples, Sample, SampleRange};
use super::{INTERVAL, locked};

/// Each object has `N` counters. All share `MAX` past samples.
pub(super) struct CounterSeries<K, const N: usize, const MAX: usize> {
    table: Mutex<RateTable<K, N>>,
    history: Mutex<CounterHistory<K, N, MAX>>,
    /// What earlier leads have counted, if anything.
    carried: Mutex<HashMap<K, [u64; N]>>,
}

/// Names an object on every member of a cluster.
pub(super) trait SeriesKey: Copy + Eq + Hash {
    fn to_numbers(self) -> [u64; 2];
    fn from_numbers(numbers: [u64; 2]) -> Self;
}

/// The key of an object, and its counters.
pub(super) type SeriesRow = ([u64; 2], Vec<u64>);

/// A series, whatever its key and its counters are.
pub(super) trait SharedSeries {
    /// The first `levels` counters are no counts, and are not carried over.
    fn begin_lead(&self, levels: usize);

    /// The objects that have changed since then; all for `None`.
    fn changes(&self, since: Option<Instant>) -> Vec<SeriesRow>;

    /// Takes the changes of the leader as a sample of this time.
    fn adopt(&self, rows: &[SeriesRow], at: Instant);

    /// Removes objects that have no sample since then.
    fn forget_before(&self, begun: Instant);

    /// Counters go on; rates and charts begin anew.
    fn reset(&self);
}

impl<K, const N: usize, const MAX: usize> Default for CounterSeries<K, N, MAX> {
    fn default() -> Self {
        CounterSeries {
            table: Mutex::default(),
            history: Mutex::default(),
            carried: Mutex::default(),
        }
    }
}

fn unchanged<const N: usize>(sample: &ObjectSample<N>) -> UnchangedCounters<N> {
    UnchangedCounters {
        from_ms: milliseconds(sample.changed_at),
        counters: sample.counters(),
    }
}

impl<K: SeriesKey, const N: usize, const MAX: usize> CounterSeries<K, N, MAX> {
    pub fn table(&self) -> MutexGuard<'_, RateTable<K, N>> {
        locked(&self.table)
    }

    /// What earlier leads have counted.
    pub fn carried(&self, key: K) -> [u64; N] {
        locked(&self.carried).get(&key).copied().unwrap_or([0; N])
    }

    /// `counters` are those of this lead.
    pub fn record(&self, key: K, at: Instant, counters: [u64; N]) {
        let carried = self.carried(key);
        self.store(
            key,
            at,
            std::array::from_fn(|n| counters[n].saturating_add(carried[n])),
        );
    }

    fn store(&self, key: K, at: Instant, counters: [u64; N]) {
        let before = self.table().record(key, at, counters);
        if let Some(before) = before {
            locked(&self.history).changed(key, unchanged(&before), milliseconds(at));
        }
    }

    /// Adds samples to the rates of `counters`: the sums over these objects, from their counter `first` on.
    /// Objects that were never sampled have none.
    pub fn add_samples(
        &self,
        objects: &[K],
        (requested, range): (&RequestedSamples<'_>, Option<SampleRange>),
        counters: &mut [RatedCounter<'_>],
        first: usize,
    ) {
        let Some(range) = range.filter(|range| requested.reserve(counters.len(), *range)) else {
            return;
        };
        let Some(sums) = self.sums(objects, range) else {
            return;
        };
        for ((_, details), samples) in counters.iter_mut().zip(&sums[first..]) {
            let rate = details.as_ref().map_or(0.0, |details| details.rate);
            **details = Some(samples::details(rate, samples));
        }
    }

    /// The steps end at the newest sample. Each is read half an interval later, so that a sample that was taken a
    /// little late stays in its own step.
    fn sums(&self, objects: &[K], range: SampleRange) -> Option<[Vec<Sample>; N]> {
        let (mut latest, mut newest) = (Vec::new(), None);
        let table = self.table();
        for (object, sample) in objects.iter().filter_map(|it| Some((*it, table.last(it)?))) {
            latest.push((object, unchanged(sample)));
            newest = newest.max(Some(sample.at));
        }
        drop(table);
        if latest.is_empty() && !objects.is_empty() {
            return None;
        }
        let newest = newest.filter(|at| at.elapsed() < 2 * INTERVAL);
        let end_ms = newest.map_or_else(now_ms, milliseconds);
        let late_ms = INTERVAL.as_millis() as u64 / 2;
        let mut sums = locked(&self.history).sums(&latest, end_ms + late_ms, range);
        for (at_ms, _) in sums.iter_mut().flatten() {
            *at_ms = at_ms.saturating_sub(late_ms);
        }
        Some(sums)
    }
}

impl<K: SeriesKey, const N: usize, const MAX: usize> SharedSeries for CounterSeries<K, N, MAX> {
    fn begin_lead(&self, levels: usize) {
        let (mut table, now) = (self.table(), Instant::now());
        // The first sample follows at once.
        table.restart(now.checked_sub(INTERVAL).unwrap_or(now));
        let counted = table.samples().filter_map(|(key, sample)| {
            let mut counters = sample.counters();
            counters[..levels].fill(0);
            (counters != [0; N]).then_some((key, counters))
        });
        *locked(&self.carried) = counted.collect();
    }

    fn changes(&self, since: Option<Instant>) -> Vec<SeriesRow> {
        let table = self.table();
        let changed = table
            .samples()
            .filter(|(_, it)| Some(it.changed_at) >= since);
        let rows = changed.map(|(key, sample)| (key.to_numbers(), sample.counters().to_vec()));
        rows.collect()
    }

    fn adopt(&self, rows: &[SeriesRow], at: Instant) {
        for (key, counters) in rows {
            // Another version may have other counters.
            if let Ok(counters) = counters[..].try_into() {
                self.store(K::from_numbers(*key), at, counters);
            }
        }
    }

    fn forget_before(&self, begun: Instant) {
        let mut table = self.table();
        table.forget_before(begun);
        locked(&self.carried).retain(|key, _| table.last(key).is_some());
    }

    fn reset(&self) {
        *self.table() = RateTable::default();
        *locked(&self.history) = CounterHistory::default();
    }
}

impl SeriesKey for u64 {
    fn to_numbers(self) -> [u64; 2] {
        [self, 0]
    }

    fn from_numbers([hash, _]: [u64; 2]) -> u64 {
        hash
    }
}

impl SeriesKey for QueueId {
    fn to_numbers(self) -> [u64; 2] {
        [self.0, 0]
    }

    fn from_numbers([id, _]: [u64; 2]) -> QueueId {
        QueueId(id)
    }
}

impl SeriesKey for AddressId {
    fn to_numbers(self) -> [u64; 2] {
        [self.0, 0]
    }

    fn from_numbers([id, _]: [u64; 2]) -> AddressId {
        AddressId(id)
    }
}

impl SeriesKey for FlowKey {
    fn to_numbers(self) -> [u64; 2] {
        [self.0.0, self.1.0]
    }

    fn from_numbers([topic, group]: [u64; 2]) -> FlowKey {
        (AddressId(topic), ConsumerGroupId(group))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    /// A length, and a count.
    type Series = CounterSeries<u64, 2, 9>;

    #[test]
    fn a_steady_load_has_equal_steps_although_samples_are_late() {
        let (series, now) = (Series::default(), Instant::now());
        for (number, ago_ms) in (0..).zip([20_000, 14_980, 10_000, 4_970, 0]) {
            series.record(1, now - Duration::from_millis(ago_ms), [0, 20 * number]);
        }
        let (age_ms, step_ms) = (20_000, 5_000);
        let [_, counts] = series.sums(&[1], SampleRange { age_ms, step_ms }).unwrap();
        let counts = Vec::from_iter(counts.iter().map(|(_, count)| *count));
        assert_eq!(counts, [80, 60, 40, 20, 0]);
    }

    #[test]
    fn a_follower_goes_on_where_its_leader_has_ended() {
        let (leader, follower, start) = (Series::default(), Series::default(), Instant::now());
        leader.record(1, start, [7, 50]);
        leader.record(2, start, [3, 0]);
        follower.adopt(&leader.changes(None), start);
        let later = start + INTERVAL;
        leader.record(1, later, [8, 60]);
        leader.record(2, later, [3, 0]);
        let changes = leader.changes(Some(later));
        assert_eq!(changes, [([1, 0], vec![8, 60])]);
        follower.adopt(&changes, later);
        follower.adopt(&[([1, 0], vec![1, 2, 3])], later);
        follower.begin_lead(1);
        assert_eq!([1, 2].map(|key| follower.carried(key)), [[0, 60], [0, 0]]);
        follower.record(1, Instant::now(), [9, 5]);
        let sample = follower.table().last(&1).unwrap().clone();
        assert_eq!(sample.counters(), [9, 65]);
        assert!(sample.rates()[1] > 0.0 && sample.rates()[1] <= 1.0);
    }
}
