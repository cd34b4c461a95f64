//! The last sample of each object, and the rates since the one before.

use std::collections::HashMap;
use std::hash::Hash;
use std::time::{Duration, Instant};

use super::INTERVAL;

/// More objects have no rates.
const OBJECTS_MAX: usize = 100_000;
/// An object that nobody asked for in this time is forgotten.
const UNUSED_MAX: Duration = Duration::from_secs(600);

pub(crate) struct RateTable<K, const N: usize> {
    samples: HashMap<K, ObjectSample<N>>,
    /// When unused samples were last looked for.
    cleaned_at: Option<Instant>,
    /// A sample did not fit, and that is not counted as a limit yet.
    has_refused: bool,
}

#[derive(Clone)]
pub(crate) struct ObjectSample<const N: usize> {
    pub at: Instant,
    /// The counters and their rates, unless all are 0, as those of an unused object are.
    values: Option<Box<([u64; N], [f32; N])>>,
    /// Of the first sample with these counters.
    pub changed_at: Instant,
}

impl<const N: usize> ObjectSample<N> {
    pub fn counters(&self) -> [u64; N] {
        self.values.as_ref().map_or([0; N], |values| values.0)
    }

    /// Per second, between this sample and the one before.
    pub fn rates(&self) -> [f32; N] {
        self.values.as_ref().map_or([0.0; N], |values| values.1)
    }

    fn stay_until(&mut self, at: Instant) {
        self.at = at;
        if let Some(values) = &mut self.values {
            values.1 = [0.0; N];
        }
    }

    /// Since when the counters have not changed, if that is longer than one interval.
    pub fn idle_since(&self) -> Option<Instant> {
        (self.changed_at < self.at).then_some(self.changed_at)
    }
}

impl<K, const N: usize> Default for RateTable<K, N> {
    fn default() -> RateTable<K, N> {
        RateTable {
            samples: HashMap::new(),
            cleaned_at: None,
            has_refused: false,
        }
    }
}

impl<K: Copy + Eq + Hash, const N: usize> RateTable<K, N> {
    /// The first sample of an object has no rates. Returns the sample before if the counters have
    /// changed.
    pub fn record(&mut self, key: K, now: Instant, counters: [u64; N]) -> Option<ObjectSample<N>> {
        let before = match self.samples.get_mut(&key) {
            // Most objects of a large server are idle.
            Some(last) if last.counters() == counters => {
                last.stay_until(now);
                return None;
            }
            last => last.cloned(),
        };
        let since = (before.as_ref()).map_or((now, counters), |it| (it.at, it.counters()));
        self.insert(key, now, counters, since);
        before
    }

    fn insert(&mut self, key: K, now: Instant, counters: [u64; N], since: (Instant, [u64; N])) {
        let (began, before) = since;
        let seconds = now.duration_since(began).as_secs_f32();
        let mut rates = [0.0; N];
        if seconds > 0.0 {
            for ((rate, counter), before) in rates.iter_mut().zip(counters).zip(before) {
                *rate = (counter as f64 - before as f64) as f32 / seconds;
            }
        }
        let last = self.samples.get(&key);
        if self.samples.len() < OBJECTS_MAX || last.is_some() {
            let unchanged = last.filter(|last| last.counters() == counters);
            let values = (counters, rates);
            let sample = ObjectSample {
                at: now,
                values: (values != ([0; N], [0.0; N])).then(|| Box::new(values)),
                changed_at: unchanged.map_or(now, |last| last.changed_at),
            };
            self.samples.insert(key, sample);
        } else {
            self.has_refused = true;
        }
    }

    /// Whether an object has got no sample since the last call.
    pub fn take_refused(&mut self) -> bool {
        std::mem::take(&mut self.has_refused)
    }

    /// Removes objects that have no sample since then.
    pub fn forget_before(&mut self, begun: Instant) {
        self.samples.retain(|_, sample| sample.at >= begun);
    }

    /// All objects were unchanged until then.
    pub fn restart(&mut self, at: Instant) {
        for sample in self.samples.values_mut() {
            sample.stay_until(at);
        }
    }

    pub fn samples(&self) -> impl Iterator<Item = (K, &ObjectSample<N>)> {
        self.samples.iter().map(|(key, sample)| (*key, sample))
    }

    pub fn keys(&self) -> impl Iterator<Item = K> + '_ {
        self.samples.keys().copied()
    }

    pub fn last(&self, key: &K) -> Option<&ObjectSample<N>> {
        self.samples.get(key)
    }

    /// Those of the last sample.
    pub fn rates(&self, key: &K) -> [f32; N] {
        self.samples.get(key).map_or([0.0; N], ObjectSample::rates)
    }

    /// Takes a sample if the last one is old. `opened` is when the counters were 0.
    pub fn rates_now(&mut self, key: K, opened: Instant, counters: [u64; N]) -> [f32; N] {
        let now = Instant::now();
        let since = match self.samples.get(&key) {
            Some(last) if now.duration_since(last.at) < INTERVAL => return last.rates(),
            Some(last) => (last.at, last.counters()),
            None => {
                self.forget_unused(now);
                (opened, [0; N])
            }
        };
        self.insert(key, now, counters, since);
        self.rates(&key)
    }

    /// Once per interval, because a list can have many new objects.
    fn forget_unused(&mut self, now: Instant) {
        let is_recent = |at: Instant| now.duration_since(at) < INTERVAL;
        if !self.cleaned_at.is_some_and(is_recent) {
            self.cleaned_at = Some(now);
            self.samples
                .retain(|_, sample| now.duration_since(sample.at) < UNUSED_MAX);
        }
    }

    /// Counters and rates of several objects together.
    pub fn sums(&self, keys: impl Iterator<Item = K>) -> ([u64; N], [f32; N]) {
        let (mut counters, mut rates) = ([0; N], [0.0; N]);
        for sample in keys.filter_map(|key| self.samples.get(&key)) {
            counters
                .iter_mut()
                .zip(sample.counters())
                .for_each(|(sum, one)| *sum += one);
            rates
                .iter_mut()
                .zip(sample.rates())
                .for_each(|(sum, one)| *sum += one);
        }
        (counters, rates)
    }
}

/// One decimal place, as RabbitMQ has it.
pub(crate) fn rounded(rate: f32) -> f64 {
    (f64::from(rate) * 10.0).round() / 10.0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_is_what_was_counted_between_two_samples() {
        let mut table = RateTable::<u8, 2>::default();
        let start = Instant::now();
        table.record(1, start, [10, 5]);
        assert_eq!(table.rates(&1), [0.0, 0.0]);
        let before = table.record(1, start + Duration::from_secs(5), [30, 0]);
        assert_eq!(before.map(|before| before.counters()), Some([10, 5]));
        table.record(2, start, [1, 1]);
        assert_eq!(table.rates(&1), [4.0, -1.0]);
        assert_eq!(table.sums([1, 2, 3].into_iter()), ([31, 1], [4.0, -1.0]));
        assert_eq!(table.last(&1).unwrap().idle_since(), None);
        let later = start + Duration::from_secs(10);
        assert!(table.record(1, later, [30, 0]).is_none());
        let changed = start + Duration::from_secs(5);
        assert_eq!(table.last(&1).unwrap().idle_since(), Some(changed));
        table.forget_before(start + Duration::from_secs(1));
        assert_eq!(table.sums([1, 2].into_iter()).0, [30, 0]);
    }

    #[test]
    fn only_an_object_that_has_counted_or_lost_something_keeps_values() {
        let mut table = RateTable::<u8, 1>::default();
        let start = Instant::now();
        let samples = [(0, None), (4, Some(4.0)), (0, Some(-4.0))];
        for (second, (counter, rate)) in (0..).zip(samples) {
            table.record(1, start + Duration::from_secs(second), [counter]);
            let kept = table.last(&1).unwrap().values.as_deref();
            assert_eq!(kept.copied(), rate.map(|rate| ([counter], [rate])));
        }
    }
}
