//! Rates of JMS topics. They have no id, so a hash of the name stands for one.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Instant;

use api::rabbitmq::RateDetails;
use broker::id::NamespaceId;
use control::lists::jms_topics;
use control::queries;
use server::mailbox::{ControlHandle, LoopEnded};

use super::rates::rounded;
use super::series::SharedSeries;
use super::{RequestedSamples, Statistics};

fn key(namespace: NamespaceId, name: &str) -> u64 {
    let mut hasher = DefaultHasher::new();
    (namespace, name).hash(&mut hasher);
    hasher.finish()
}

impl Statistics {
    pub(super) fn sample_topics(&self, handle: &ControlHandle) -> Result<(), LoopEnded> {
        let now = Instant::now();
        for namespace in queries::jms_namespaces(handle)? {
            for topic in jms_topics(handle, namespace)? {
                let key = key(namespace, &topic.name);
                self.topics.record(key, now, [topic.published]);
            }
        }
        self.topics.forget_before(now);
        Ok(())
    }

    /// Published messages per second.
    pub fn topic_rate(&self, namespace: NamespaceId, name: &str) -> f64 {
        let [rate] = self.topics.table().rates(&key(namespace, name));
        rounded(rate)
    }

    /// The messages of earlier leads.
    pub fn topic_carried(&self, namespace: NamespaceId, name: &str) -> u64 {
        self.topics.carried(key(namespace, name))[0]
    }

    pub fn topic_details(
        &self,
        namespace: NamespaceId,
        name: &str,
        requested: &RequestedSamples<'_>,
    ) -> Option<RateDetails> {
        let mut details = Some(RateDetails::of(self.topic_rate(namespace, name)));
        self.topics.add_samples(
            &[key(namespace, name)],
            (requested, requested.rates),
            &mut [(&mut 0, &mut details)],
            0,
        );
        details
    }
}
