//! The past counters of single queues or exchanges, for their charts.
//!
//! All objects of a kind share one ring of `MAX` samples, so that memory is fixed. A sample is taken only
//! when the counters of an object change: idle ones need none. The samples of an object are linked, so
//! that reading them does not depend on the others.
//!
//! Caveat: the ring of queues covers an hour for 364 busy queues, and two minutes for 10,000.

use std::collections::{HashMap, VecDeque};
use std::hash::Hash;

use super::samples::{Sample, SampleRange};

/// 19 MB.
pub(super) const QUEUE_SAMPLES_MAX: usize = 1 << 18;
/// Of exchanges, topics or groups: 2 to 3 MB.
pub(super) const OTHER_SAMPLES_MAX: usize = 1 << 16;

pub(super) struct CounterHistory<K, const N: usize, const MAX: usize> {
    /// Oldest first.
    samples: VecDeque<PastCounters<K, N>>,
    /// The number of the oldest sample. Numbers count all that were ever taken.
    first: u64,
    /// The number of the newest sample of each object in the ring.
    newest: HashMap<K, u64>,
    /// Samples of earlier times were evicted. In milliseconds since 1970.
    complete_from_ms: u64,
}

struct PastCounters<K, const N: usize> {
    object: K,
    /// Since when the counters had these values, in milliseconds since 1970.
    from_ms: u64,
    /// Until when, in seconds since 1970.
    until_s: u32,
    /// The distance to the sample before of this object; 0 if there is none.
    back: u32,
    /// Without the upper halves.
    counters: [u32; N],
}

/// Counters of an object that did not change for a time.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct UnchangedCounters<const N: usize> {
    /// In milliseconds since 1970.
    pub from_ms: u64,
    pub counters: [u64; N],
}

impl<K, const N: usize, const MAX: usize> Default for CounterHistory<K, N, MAX> {
    fn default() -> Self {
        CounterHistory {
            samples: VecDeque::new(),
            first: 0,
            newest: HashMap::new(),
            complete_from_ms: 0,
        }
    }
}

impl<K: Copy + Eq + Hash, const N: usize, const MAX: usize> CounterHistory<K, N, MAX> {
    /// The counters of an object are no longer these.
    pub fn changed(&mut self, object: K, before: UnchangedCounters<N>, now_ms: u64) {
        if self.samples.len() == MAX
            && let Some(evicted) = self.samples.pop_front()
        {
            if self.newest.get(&evicted.object) == Some(&self.first) {
                self.newest.remove(&evicted.object);
            }
            self.first += 1;
            self.complete_from_ms = u64::from(evicted.until_s) * 1000;
        }
        let number = self.first + self.samples.len() as u64;
        let previous = self.newest.insert(object, number);
        self.samples.push_back(PastCounters {
            object,
            from_ms: before.from_ms,
            until_s: now_ms.div_ceil(1000) as u32,
            back: previous.map_or(0, |previous| (number - previous) as u32),
            counters: before.counters.map(|counter| counter as u32),
        });
    }

    /// What the counters of an object were, newest first. `latest` are those of now.
    fn states(
        &self,
        object: K,
        latest: UnchangedCounters<N>,
    ) -> impl Iterator<Item = UnchangedCounters<N>> {
        let mut next = self.newest.get(&object).copied();
        std::iter::successors(Some(latest), move |after| {
            let number = next?;
            let sample = self.samples.get(number.checked_sub(self.first)? as usize)?;
            next = (sample.back > 0).then(|| number - u64::from(sample.back));
            Some(UnchangedCounters {
                from_ms: sample.from_ms,
                counters: std::array::from_fn(|at| {
                    widened(sample.counters[at], after.counters[at])
                }),
            })
        })
    }

    /// For each counter, its sums over these objects at the times that a client wants, as far as they
    /// are known. Each object comes with its present counters.
    pub fn sums(
        &self,
        objects: &[(K, UnchangedCounters<N>)],
        now_ms: u64,
        range: SampleRange,
    ) -> [Vec<Sample>; N] {
        // How many of the wanted times are not before this one. The present always counts.
        let since = |from_ms: u64| {
            let steps = now_ms.saturating_sub(from_ms) / range.step_ms;
            (steps as usize + 1).min(range.count())
        };
        // How each sum differs from that of the next newer time.
        let mut steps = vec![[0_u64; N]; range.count() + 1];
        let mut known = 1;
        for (object, latest) in objects {
            let mut start = 0;
            for state in self.states(*object, *latest) {
                let end = since(state.from_ms).max(start);
                for (at, counter) in state.counters.into_iter().enumerate() {
                    steps[start][at] = steps[start][at].wrapping_add(counter);
                    steps[end][at] = steps[end][at].wrapping_sub(counter);
                }
                start = end;
                if end == range.count() {
                    break;
                }
            }
            known = known.max(start);
        }
        // An object without older samples would count as 0.
        if objects.len() > 1 {
            known = known.min(since(self.complete_from_ms));
        }
        std::array::from_fn(|at| {
            let mut sum = 0_u64;
            let samples = (0_u64..).zip(&steps[..known]).map(|(number, step)| {
                sum = sum.wrapping_add(step[at]);
                (now_ms - number * range.step_ms, sum)
            });
            samples.collect()
        })
    }
}

/// The counter whose lower half is `low`, and that was `after` soon after.
fn widened(low: u32, after: u64) -> u64 {
    let change = (after as u32).wrapping_sub(low).cast_signed();
    after.wrapping_add_signed(-i64::from(change))
}

#[cfg(test)]
mod tests {
    use broker::id::QueueId;

    use super::super::counters::QUEUE_COUNTERS;
    use super::*;

    fn since(from_ms: u64, counter: u64) -> UnchangedCounters<1> {
        let counters = [counter];
        UnchangedCounters { from_ms, counters }
    }

    fn range(age_ms: u64, step_ms: u64) -> SampleRange {
        SampleRange { age_ms, step_ms }
    }

    #[test]
    fn samples_are_those_of_the_wanted_times() {
        let mut history = CounterHistory::<u8, 1, 9>::default();
        history.changed(7, since(12_000, 1 << 32), 20_000);
        history.changed(8, since(0, 5), 25_000);
        history.changed(7, since(20_000, (1 << 32) - 1), 40_000);
        let latest = since(40_000, (1 << 32) + 9);
        let [samples] = history.sums(&[(7, latest)], 55_000, range(60_000, 10_000));
        let expected = [
            (55_000, (1 << 32) + 9),
            (45_000, (1 << 32) + 9),
            (35_000, (1 << 32) - 1),
            (25_000, (1 << 32) - 1),
            (15_000, 1 << 32),
        ];
        assert_eq!(
            samples, expected,
            "before the first sample nothing is known"
        );
    }

    #[test]
    fn an_idle_queue_has_samples_since_its_last_change() {
        let history = CounterHistory::<u8, 1, 9>::default();
        let [samples] = history.sums(&[(7, since(30_000, 3))], 41_000, range(20_000, 5_000));
        assert_eq!(samples, [(41_000, 3), (36_000, 3), (31_000, 3)]);
    }

    #[test]
    fn sums_end_where_a_sample_was_evicted() {
        let mut history = CounterHistory::<u8, 1, 2>::default();
        history.changed(1, since(0, 1), 10_000);
        history.changed(1, since(10_000, 2), 20_000);
        let objects = [
            (1, since(20_000, 4)),
            (2, since(0, 100)),
            (3, since(30_000, 10)),
        ];
        let sums = |history: &CounterHistory<u8, 1, 2>| {
            let [samples] = history.sums(&objects, 35_000, range(30_000, 10_000));
            Vec::from_iter(samples.into_iter().map(|(_, sum)| sum))
        };
        assert_eq!(sums(&history), [114, 104, 102, 101]);
        history.changed(9, since(0, 0), 30_000);
        assert_eq!(sums(&history), [114, 104, 102]);
    }

    #[test]
    fn memory_is_fixed() {
        let mut history = CounterHistory::<QueueId, QUEUE_COUNTERS, QUEUE_SAMPLES_MAX>::default();
        for number in 0..QUEUE_SAMPLES_MAX as u64 + 10 {
            let before = UnchangedCounters {
                from_ms: number,
                counters: [0; QUEUE_COUNTERS],
            };
            history.changed(QueueId(number), before, number + 1);
        }
        assert_eq!(history.samples.len(), QUEUE_SAMPLES_MAX);
        assert_eq!(history.newest.len(), QUEUE_SAMPLES_MAX);
        let sample_bytes = size_of::<PastCounters<QueueId, QUEUE_COUNTERS>>();
        assert!(history.samples.capacity() * sample_bytes < 20_000_000);
    }
}
