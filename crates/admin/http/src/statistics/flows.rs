//! Rates and charts of RocketMQ's topics and groups.

use std::collections::HashMap;
use std::time::Instant;

use api::answer::FlowRates;
use api::rabbitmq::RateDetails;
use broker::id::{AddressId, ConsumerGroupId};
use control::flows::{FlowKey, FlowSample};

use super::RequestedSamples;
use super::history::OTHER_SAMPLES_MAX;
use super::rates::rounded;
use super::series::{CounterSeries, SharedSeries};

#[derive(Default)]
pub(crate) struct FlowStatistics {
    /// Messages, and their bytes.
    pub(super) topics: CounterSeries<AddressId, 2, OTHER_SAMPLES_MAX>,
    /// The lag, and the delivered messages.
    pub(super) groups: CounterSeries<FlowKey, 2, OTHER_SAMPLES_MAX>,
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
            self.topics.record(topic, now, published);
        }
        for (key, counters) in sample.consumed {
            self.groups.record(key, now, counters);
        }
        self.topics.forget_before(now);
        self.groups.forget_before(now);
    }

    /// The messages and bytes of earlier leads.
    pub fn carried(&self, topic: AddressId) -> [u64; 2] {
        self.topics.carried(topic)
    }

    /// Each group in each of its topics: the lag, and delivered messages per second.
    pub fn deliveries(&self) -> Vec<(FlowKey, u64, f64)> {
        let table = self.groups.table();
        let all = table.samples();
        let all = all.map(|(key, it)| (key, it.counters()[0], rounded(it.rates()[1].max(0.0))));
        all.collect()
    }

    pub fn summary(&self) -> FlowSummary {
        let mut summary = FlowSummary::default();
        let (topics, groups) = (self.topics.table(), self.groups.table());
        for topic in topics.keys() {
            let [published, _] = topics.rates(&topic).map(rounded);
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
        let keys = Vec::from_iter(self.groups.table().keys().filter(|key| key.0 == id));
        self.sums(&[id], &keys, requested)
    }

    pub fn of_group(&self, id: ConsumerGroupId, requested: &RequestedSamples<'_>) -> FlowRates {
        let keys = Vec::from_iter(self.groups.table().keys().filter(|key| key.1 == id));
        let topics = Vec::from_iter(keys.iter().map(|(topic, _)| *topic));
        self.sums(&topics, &keys, requested)
    }

    fn sums(
        &self,
        topics: &[AddressId],
        keys: &[FlowKey],
        requested: &RequestedSamples<'_>,
    ) -> FlowRates {
        let (_, [published, _]) = self.topics.table().sums(topics.iter().copied());
        let (_, [lag, delivered]) = self.groups.table().sums(keys.iter().copied());
        let details = |rate| Some(RateDetails::of(rounded(rate)));
        let [mut published, mut lag, mut delivered] =
            [published, lag, delivered.max(0.0)].map(details);
        let (rates, lengths) = ((requested, requested.rates), (requested, requested.lengths));
        self.topics
            .add_samples(topics, rates, &mut [(&mut 0, &mut published)], 0);
        self.groups
            .add_samples(keys, lengths, &mut [(&mut 0, &mut lag)], 0);
        self.groups
            .add_samples(keys, rates, &mut [(&mut 0, &mut delivered)], 1);
        FlowRates {
            published_details: published.unwrap_or_default(),
            delivered_details: delivered.unwrap_or_default(),
            lag_details: lag.unwrap_or_default(),
        }
    }
}
