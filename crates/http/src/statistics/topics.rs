//! Rates of JMS topics. They have no id, so a hash of the name stands for one.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Instant;

use api::rabbitmq::RateDetails;
use broker::id::NamespaceId;
use control::lists::jms_topics;
use control::queries::FindNamespace;
use engine::clock::now_ms;
use gateway::frontend::Protocol;
use server::mailbox::{ControlHandle, LoopEnded};

use super::rates::rounded;
use super::{RequestedSamples, Statistics, add_samples, locked, unchanged};

fn key(namespace: NamespaceId, name: &str) -> u64 {
    let mut hasher = DefaultHasher::new();
    (namespace, name).hash(&mut hasher);
    hasher.finish()
}

impl Statistics {
    pub(super) fn sample_topics(&self, handle: &ControlHandle) -> Result<(), LoopEnded> {
        let namespace = handle.ask(FindNamespace(Protocol::Openwire))?;
        let (topics, now) = (jms_topics(handle, namespace)?, Instant::now());
        for topic in topics {
            let key = key(namespace, &topic.name);
            let before = locked(&self.topics).record(key, now, [topic.published]);
            if let Some(before) = before {
                locked(&self.topic_history).changed(key, unchanged(&before), now_ms());
            }
        }
        locked(&self.topics).forget_before(now);
        Ok(())
    }

    /// Published messages per second.
    pub fn topic_rate(&self, namespace: NamespaceId, name: &str) -> f64 {
        let [rate] = locked(&self.topics).rates(&key(namespace, name));
        rounded(rate)
    }

    pub fn topic_details(
        &self,
        namespace: NamespaceId,
        name: &str,
        requested: &RequestedSamples<'_>,
    ) -> Option<RateDetails> {
        let mut details = Some(RateDetails::of(self.topic_rate(namespace, name)));
        add_samples(
            (&self.topics, &self.topic_history),
            &[key(namespace, name)],
            (requested, requested.rates),
            &mut [(&mut 0, &mut details)],
            0,
        );
        details
    }
}
