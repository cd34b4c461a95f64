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

#[derive(Debug, Default)]
struct JobAccount {
    /// For messages and for bytes.
    buckets: [TokenBucket; 2],
    /// When the next job that must wait tries again, in microseconds. So jobs come back at the rate, not all at once.
    next_try_us: u64,
}

#[derive(Debug, Default)]
pub(super) struct JobRates(BTreeMap<JobPayer, JobAccount>);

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
            let account = self.0.entry(payer.clone()).or_default();
            let costs = [1, job.native.len() as u64];
            for ((bucket, rate), cost) in account.buckets.iter().zip(rates(rate)).zip(costs) {
                let ready = bucket.ready_at(rate).unwrap_or(Millis(u64::MAX));
                if ready > now {
                    let at_us = account.next_try_us.max(ready.0.saturating_mul(1000));
                    let at_us = at_us.min(now.plus(WAIT_MS_MAX).0 * 1000);
                    account.next_try_us = at_us + cost * 1_000_000 / rate.max(1);
                    ready_at = ready_at.max(Millis(at_us / 1000));
                }
            }
        }
        if ready_at > now {
            return Err(now.plus(ready_at.since(now).clamp(WAIT_MS_MIN, WAIT_MS_MAX)));
        }
        for (payer, rate) in payers {
            let [messages, bytes] = &mut self.0.entry(payer.clone()).or_default().buckets;
            let [messages_max, bytes_max] = rates(rate);
            messages.take(1, messages_max, now);
            bytes.take(job.native.len() as u64, bytes_max, now);
        }
        Ok(())
    }
}
