//! Rates and charts of RocketMQ's topics and groups.

use std::collections::HashMap;
use std::sync::Mutex;
use std::time::Instant;

use api::answer::FlowRates;
use api::rabbitmq::RateDetails;
use broker::id::{AddressId, ConsumerGroupId};
use control::flows::{FlowKey, FlowSample};
use engine::clock::now_ms;

use super::history::{CounterHistory, ExchangeHistory};
use super::rates::{RateTable, rounded};
use super::{RequestedSamples, add_samples, locked, unchanged};

/// 3 MB.
const GROUP_SAMPLES_MAX: usize = 1 << 16;

#[derive(Default)]
pub(crate) struct FlowStatistics {
    topics: Mutex<RateTable<AddressId, 1>>,
    topic_history: Mutex<ExchangeHistory>,
    /// The lag, and the delivered messages.
    groups: Mutex<RateTable<FlowKey, 2>>,
    group_history: Mutex<CounterHistory<FlowKey, 2, GROUP_SAMPLES_MAX>>,
}

/// Published and delivered messages per second, for lists. A group's published ones are those of its topics.
#[derive(Default)]
pub(crate) struct FlowSummary {
    pub topics: HashMap<AddressId, [f64; 2]>,
    pub groups: HashMap<ConsumerGroupId, [f64; 2]>,
}

impl FlowStatistics {
    pub(super) fn record(&self, sample: FlowSample) {
        let now = Instant::now();
        for (topic, published) in sample.published {
            let before = locked(&self.topics).record(topic, now, [published]);
            if let Some(before) = before {
                locked(&self.topic_history).changed(topic, unchanged(&before), now_ms());
            }
        }
        for (key, counters) in sample.consumed {
            let before = locked(&self.groups).record(key, now, counters);
            if let Some(before) = before {
                locked(&self.group_history).changed(key, unchanged(&before), now_ms());
            }
        }
        locked(&self.topics).forget_before(now);
        locked(&self.groups).forget_before(now);
    }

    pub(super) fn reset(&self) {
        *locked(&self.topics) = RateTable::default();
        *locked(&self.topic_history) = ExchangeHistory::default();
        *locked(&self.groups) = RateTable::default();
        *locked(&self.group_history) = CounterHistory::default();
    }

    pub fn summary(&self) -> FlowSummary {
        let mut summary = FlowSummary::default();
        let (topics, groups) = (locked(&self.topics), locked(&self.groups));
        for topic in topics.keys() {
            let [published] = topics.rates(&topic).map(rounded);
            summary.topics.insert(topic, [published, 0.0]);
        }
        for key @ (topic, group) in groups.keys() {
            let delivered = rounded(groups.rates(&key)[1].max(0.0));
            let of_topic = summary.topics.entry(topic).or_default();
            of_topic[1] += delivered;
            let of_group = summary.groups.entry(group).or_default();
            *of_group = [of_group[0] + of_topic[0], of_group[1] + delivered];
        }
        summary
    }

    pub fn of_topic(&self, id: AddressId, requested: &RequestedSamples<'_>) -> FlowRates {
        let keys = Vec::from_iter(locked(&self.groups).keys().filter(|key| key.0 == id));
        self.sums(&[id], &keys, requested)
    }

    pub fn of_group(&self, id: ConsumerGroupId, requested: &RequestedSamples<'_>) -> FlowRates {
        let keys = Vec::from_iter(locked(&self.groups).keys().filter(|key| key.1 == id));
        let topics = Vec::from_iter(keys.iter().map(|(topic, _)| *topic));
        self.sums(&topics, &keys, requested)
    }

    fn sums(
        &self,
        topics: &[AddressId],
        keys: &[FlowKey],
        requested: &RequestedSamples<'_>,
    ) -> FlowRates {
        let (_, [published]) = locked(&self.topics).sums(topics.iter().copied());
        let (_, [lag, delivered]) = locked(&self.groups).sums(keys.iter().copied());
        let details = |rate| Some(RateDetails::of(rounded(rate)));
        let [mut published, mut lag, mut delivered] =
            [published, lag, delivered.max(0.0)].map(details);
        let (rates, lengths) = ((requested, requested.rates), (requested, requested.lengths));
        let source = (&self.topics, &self.topic_history);
        add_samples(source, topics, rates, &mut [(&mut 0, &mut published)], 0);
        let source = (&self.groups, &self.group_history);
        add_samples(source, keys, lengths, &mut [(&mut 0, &mut lag)], 0);
        add_samples(source, keys, rates, &mut [(&mut 0, &mut delivered)], 1);
        FlowRates {
            published_details: published.unwrap_or_default(),
            delivered_details: delivered.unwrap_or_default(),
            lag_details: lag.unwrap_or_default(),
        }
    }
}
