//! Queues of Apache 4 whose messages have all expired.
//!
//! Such a queue keeps its lowest offset, and a pull skips to its end. But if it has the first message that the broker
//! ever stored, a pull at offset 0 returns the first bytes of the oldest remaining file. The statistics of the topic
//! tell that from a fault: the last message of the queue has no time.

use remoting::body::{TopicStatsTable, from_slice};
use remoting::message::RemotingRecord;
use remoting::{CommandRef, ResponseCode};

/// Whether the answer to a pull at offset 0 begins with something else than a message of that queue.
pub(super) fn is_stray(records: &[u8], topic: &str, queue_id: i32) -> bool {
    let is_own = |(it, _): (RemotingRecord<'_>, _)| it.topic == topic && it.queue_id == queue_id;
    !records.is_empty() && !RemotingRecord::decode(records).is_ok_and(is_own)
}

/// The end of a queue whose pull was stray, from the statistics of its topic.
pub(super) fn end_of_expired(response: &CommandRef<'_>, queue_id: i32) -> Result<u64, String> {
    if response.response_code() != Some(ResponseCode::Success) {
        return Err(format!(
            "{STRAY}; the statistics of the topic: {}",
            response.refusal()
        ));
    }
    end_in(response.body, queue_id).ok_or_else(|| STRAY.to_owned())
}

const STRAY: &str = "the answer to a pull has no message of this queue";

fn end_in(statistics: &[u8], queue_id: i32) -> Option<u64> {
    let table: TopicStatsTable = from_slice(statistics).ok()?;
    let (_, found) = (table.offset_table.iter()).find(|(it, _)| it.queue_id == queue_id)?;
    let end = u64::try_from(found.max_offset).ok();
    end.filter(|end| *end > 0 && found.last_update_timestamp < 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_queue_without_its_last_message_is_skipped() {
        assert!(is_stray(&[0, 0, 12, 157, 0xda], "t", 0) && !is_stray(&[], "t", 0));
        let statistics = br#"{"offsetTable":{
            {"brokerName":"a","queueId":0,"topic":"t"}:{"lastUpdateTimestamp":-1,"maxOffset":3,"minOffset":0},
            {"brokerName":"a","queueId":1,"topic":"t"}:{"lastUpdateTimestamp":17,"maxOffset":3,"minOffset":0}}}"#;
        assert_eq!(
            [0, 1, 2].map(|id| end_in(statistics, id)),
            [Some(3), None, None]
        );
    }
}
