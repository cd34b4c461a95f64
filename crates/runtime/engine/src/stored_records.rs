//! The records that the node can read without waiting, and what only their format can tell of them.

use std::collections::HashMap;
use std::sync::Arc;

use broker::event::{CONVERTED_AHEAD_BYTES_MIN, Records};
use broker::id::{MessageRef, Millis, SessionId, ShardId};
use broker::properties::Properties;
use broker::queue_history::ReplayedCopy;
use broker::record::Record;
use broker::schedule::{CronRule, JobCopy, RewrittenMessage, Schedule};
use broker::shared_bytes::SharedBytes;
use broker::timeline::MessageIdentity;
use store::{LoadedRecord, RecordId, Store};

use crate::conversions::LargeConversions;
use crate::damage::RecordRanges;
use crate::volatile::VolatileRecords;

/// The records that are in memory.
pub(crate) struct StoredRecords {
    pub store: Store,
    pub volatile: VolatileRecords,
    /// Records that were read back. They stay for one step, and while the node awaits them, whatever the
    /// budgets of the caches.
    pub loaded: HashMap<MessageRef, LoadedRecord>,
    /// Records that are damaged and set aside.
    pub lost: RecordRanges,
    pub conversions: LargeConversions,
}

impl StoredRecords {
    #[inline(always)]
    pub fn cached_record(&self, message: MessageRef) -> Option<&[u8]> {
        if message.shard() == ShardId::VOLATILE {
            return self.volatile.record(message);
        }
        let id = RecordId::from_number(message.as_u64())?;
        self.store
            .record(id)
            // An omitted record is empty.
            .filter(|record| !record.is_empty())
            .or_else(|| self.loaded.get(&message).map(|record| &**record))
    }

    pub fn share_cached(&self, message: MessageRef, part: &[u8]) -> Option<SharedBytes> {
        if message.shard() == ShardId::VOLATILE {
            return SharedBytes::within(self.volatile.record_buffer(message)?, part);
        }
        let id = RecordId::from_number(message.as_u64())?;
        let loaded = || self.loaded.get(&message).map(LoadedRecord::buffer);
        SharedBytes::within(self.store.record_buffer(id).or_else(loaded)?, part)
    }
}

impl Records for StoredRecords {
    fn record(&self, message: MessageRef) -> Option<&[u8]> {
        (self.cached_record(message)).or_else(|| self.conversions.record(message))
    }

    fn is_lost(&self, message: MessageRef) -> bool {
        RecordId::from_number(message.as_u64()).is_some_and(|id| self.lost.contains(id))
    }

    fn share(&self, message: MessageRef, part: &[u8]) -> Option<SharedBytes> {
        let shared = self.share_cached(message, part);
        let shared = shared.or_else(|| self.conversions.share(message, part));
        shared.filter(|it| it.is_large() || message.shard() != ShardId::VOLATILE)
    }

    fn awaits_conversion(&self, message: MessageRef, receiver: SessionId) -> bool {
        self.record(message).is_some_and(|record| {
            let share = || {
                if record.len() < CONVERTED_AHEAD_BYTES_MIN {
                    // It would keep the buffer of its neighbours.
                    return Some(SharedBytes::whole(Arc::new(record.to_vec())));
                }
                let cached = self.share_cached(message, record);
                cached.or_else(|| self.conversions.share(message, record))
            };
            self.conversions.awaits((message, receiver), record, share)
        })
    }

    fn converted(&self, message: MessageRef, receiver: SessionId) -> Option<&dyn std::any::Any> {
        Some(self.conversions.take(message, receiver)?)
    }

    fn with_properties(&self, record: &Record<'_>, look: &mut dyn FnMut(&dyn Properties)) {
        formats::view::with_properties(record, look);
    }

    fn body_of_packed(&self, message: &[u8]) -> std::ops::Range<u32> {
        formats::amqp10::chunks::body_of(message)
    }

    fn may_inflate(&self, record: &[u8]) -> bool {
        Record::decode(record).is_ok_and(|record| formats::convert::may_inflate(&record))
    }

    fn inflated_bytes(&self, message: MessageRef, record: &[u8], receiver: SessionId) -> u64 {
        self.conversions.inflated_bytes(message, record, receiver)
    }

    fn may_be_sampled(&self, record: &[u8], body_bytes: u32) -> bool {
        formats::trace_context::may_be_sampled(record, body_bytes)
    }

    fn may_exceed_partition(&self, record: &Record<'_>) -> bool {
        formats::rocketmq::body::may_exceed_topic(record)
    }

    fn body_bytes_in_partition(&self, record: &Record<'_>) -> usize {
        formats::rocketmq::body::converted_bytes(record)
    }

    fn sampled_trace(&self, record: &Record<'_>) -> Option<[u8; 16]> {
        formats::identity::sampled_trace(record)
    }

    fn identity(&self, record: &Record<'_>) -> MessageIdentity {
        formats::identity::identity_of(record)
    }

    fn copy_of_job(
        &self,
        record: &Record<'_>,
        schedule: &Schedule<'_>,
        copy: JobCopy<'_>,
    ) -> Option<RewrittenMessage> {
        formats::openwire::job_copies::copy_of_job(record, schedule, copy)
    }

    fn replayed_copy(&self, record: &Record<'_>, copy: ReplayedCopy) -> Option<RewrittenMessage> {
        formats::replayed::replayed_copy(record, copy)
    }

    fn next_cron_time(&self, rule: CronRule<'_>, after: Millis) -> Option<Millis> {
        formats::openwire::cron::next_cron_time(rule, after)
    }
}
