//! Keeps repeating jobs to the [publish rates](PublishRate) of their namespace and their sender.
//!
//! Caveat: these buckets are apart from those of publishers, so jobs and publishers can each use the whole rate.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::id::{Millis, NamespaceId};
use crate::record::Record;
use crate::token_bucket::TokenBucket;
use crate::topology::{PublishRate, Topology};

/// Each try stores the job again, so it waits at least this long.
const WAIT_MS_MIN: u64 = 100;
/// A raised limit applies after this time.
const WAIT_MS_MAX: u64 = 10_000;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum JobPayer {
    Namespace(NamespaceId),
    User(Arc<str>),
}

/// The buckets for messages and for bytes.
#[derive(Debug, Default)]
pub(super) struct JobRates(BTreeMap<JobPayer, [TokenBucket; 2]>);

impl JobRates {
    /// Pays for an occurrence, or returns when to try again.
    pub fn pay(
        &mut self,
        (job, sender): (&Record<'_>, Option<&str>),
        topology: &Topology,
        now: Millis,
    ) -> Result<(), Millis> {
        let namespace = topology.namespace_by_id(job.envelope.namespace);
        let namespace = namespace.map(|it| (JobPayer::Namespace(it.id), it.spec.publish_rate));
        let user = sender.and_then(|name| topology.user(name));
        let user = user.map(|it| (JobPayer::User(Arc::clone(&it.name)), it.publish_rate));
        let payers = namespace.iter().chain(&user).filter(|it| it.1.is_limited());
        let rates = |it: &PublishRate| [it.messages, it.bytes].map(|max| max.unwrap_or(u64::MAX));
        let mut ready_at = now;
        for (payer, rate) in payers.clone() {
            let buckets = self.0.entry(payer.clone()).or_default();
            for (bucket, rate) in buckets.iter().zip(rates(rate)) {
                ready_at = ready_at.max(bucket.ready_at(rate).unwrap_or(Millis(u64::MAX)));
            }
        }
        if ready_at > now {
            return Err(now.plus(ready_at.since(now).clamp(WAIT_MS_MIN, WAIT_MS_MAX)));
        }
        for (payer, rate) in payers {
            let [messages, bytes] = self.0.entry(payer.clone()).or_default();
            let [messages_max, bytes_max] = rates(rate);
            messages.take(1, messages_max, now);
            bytes.take(job.native.len() as u64, bytes_max, now);
        }
        Ok(())
    }
}
