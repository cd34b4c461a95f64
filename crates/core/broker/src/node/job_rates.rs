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
/// Jobs come back at the rate within this time. Later ones come back sooner than that, to notice a raised limit.
const HORIZON_MS: u64 = 10_000;
/// Tries beyond the horizon are this far apart, or 1 µs for each byte. That limits what waiting jobs write to the log.
const TRY_US_MIN: u64 = 1_000;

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

impl JobAccount {
    /// When a job of this size tries again. Its bucket is ready at `ready`, and then needs `turn_us` for it.
    fn postpone(&mut self, ready: Millis, turn_us: u64, bytes: u64, now: Millis) -> Millis {
        let horizon = now.plus(HORIZON_MS);
        let at_us = self.next_try_us.max(ready.min(horizon).0 * 1000);
        let latest_us = at_us.max(horizon.0 * 1000) + TRY_US_MIN.max(bytes);
        self.next_try_us = latest_us.min(at_us + turn_us);
        Millis(at_us / 1000)
    }
}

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
            let bytes = job.native.len() as u64;
            for ((bucket, rate), cost) in
                account.buckets.into_iter().zip(rates(rate)).zip([1, bytes])
            {
                let ready = bucket.ready_at(rate).unwrap_or(Millis(u64::MAX));
                if ready > now {
                    let turn_us = cost * 1_000_000 / rate.max(1);
                    ready_at = ready_at.max(account.postpone(ready, turn_us, bytes, now));
                }
            }
        }
        if ready_at > now {
            return Err(ready_at.max(now.plus(WAIT_MS_MIN)));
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waiting_jobs_return_at_the_rate_and_then_at_a_pace_that_the_log_bears() {
        let last_try = |jobs: u64, bytes| {
            let (mut account, now) = (JobAccount::default(), Millis(5_000));
            let tries = (0..jobs).map(|_| account.postpone(now.plus(1_000), 1_000_000, bytes, now));
            tries.max().unwrap().since(now)
        };
        assert_eq!(last_try(5, 100), 5_000);
        assert_eq!(last_try(10 + 20_000, 100), HORIZON_MS + 20_000);
        assert_eq!(last_try(10 + 50, 1_000_000), HORIZON_MS + 50_000);
    }
}
