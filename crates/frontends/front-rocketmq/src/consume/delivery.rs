//! Encodes a stored record for a RocketMQ client: copied with the broker's fields filled in, or
//! converted if it is from another protocol.

use broker::id::{PartitionId, Position, SessionId};
use broker::limits_met::Limit;
use broker::record::Record;
use declarations::rocketmq::topic;
use formats::conversions::Conversion;
use formats::convert::to_rocketmq::{self, RocketmqLocation};
use formats::language::StoredLanguage;
use gateway::frontend::Context;
use remoting::message::{Patch, RemotingRecord as Stored, copy_patched};

/// Tells the operator that a consumer skips a message whose body [fits no frame](formats::rocketmq::body::fits_frame).
/// The message stays in its topic.
#[cold]
pub fn report_skipped(
    session: SessionId,
    (topic, partition, offset): (&str, PartitionId, Position),
    cx: &mut Context<'_>,
) {
    let place = format!(
        "{topic}, queue {}, offset {offset}",
        topic::queue_id(partition.number)
    );
    let limit = Limit::fixed("bytes of a stored body for a RocketMQ consumer");
    cx.topology
        .limits_met()
        .note(limit, cx.topology.party_of(session).about(&place));
    let text =
        format_args!("a message is skipped, because its body fits no frame of RocketMQ: {place}");
    cx.connections.log_refusal(session, text);
}

pub fn append(bytes: &[u8], location: &RocketmqLocation<'_>, out: &mut Vec<u8>) {
    append_shared(bytes, location, Conversion::default(), out);
}

/// Like [`append`], for a message that other groups may read, too.
pub fn append_shared(
    bytes: &[u8],
    location: &RocketmqLocation<'_>,
    conversion: Conversion<'_>,
    out: &mut Vec<u8>,
) {
    // Cannot fail for checked records, except those of a newer version; they are skipped.
    let Ok(record) = Record::decode(bytes) else {
        return;
    };
    if StoredLanguage::of(&record) == StoredLanguage::Rocketmq && append_own(&record, location, out)
    {
        return;
    }
    to_rocketmq::write_shared(&record, location, conversion, out);
}

/// Copies a RocketMQ record and sets only the broker's own fields.
fn append_own(record: &Record<'_>, location: &RocketmqLocation<'_>, out: &mut Vec<u8>) -> bool {
    let physical_offset = location.message.as_u64() as i64;
    let store_timestamp = record.envelope.received.0 as i64;
    // A record that was routed from another topic contains that topic's name and must be encoded
    // again.
    if *record.envelope.address == *location.topic {
        let patch = Patch {
            queue_id: Some(location.queue_id),
            queue_offset: Some(location.queue_offset),
            physical_offset: Some(physical_offset),
            store_timestamp: Some(store_timestamp),
            store_host: Some(location.host),
            ..Patch::default()
        };
        if copy_patched(record.native, &patch, out).is_ok() {
            return true;
        }
        // Producer and consumer use different IP versions, which changes the record's layout.
    }
    let Ok((stored, _)) = Stored::decode(record.native) else {
        return false;
    };
    let moved = Stored {
        topic: location.topic,
        queue_id: location.queue_id,
        queue_offset: location.queue_offset,
        physical_offset,
        store_timestamp,
        store_host: location.host,
        ..stored
    };
    moved.encode(out).is_ok()
}
