//! Converts a stored RocketMQ message to a [`PortableMessage`].
//!
//! | RocketMQ | portable |
//! |---|---|
//! | body, inflated if zlib | bytes |
//! | `UNIQ_KEY` | message id |
//! | `KEYS` | keys |
//! | `__SHARDINGKEY` | group |
//! | `CORRELATION_ID` | correlation id |
//! | born timestamp | timestamp |
//! | `TAGS` and the sender's own properties | properties, as texts |
//! | `TRACE_CONTEXT` | also the property `traceparent`, if there is none |
//! | `flag`, if not 0 | property `ROCKETMQ_FLAG` |
//! | reconsume times, if not 0 | property `RECONSUME_TIMES` |
//!
//! All other reserved names of RocketMQ are internal to its broker or client library and are
//! dropped.
//!
//! Caveat: a body compressed with LZ4 or ZSTD is delivered compressed, with the property
//! `ROCKETMQ_COMPRESSION`. The same applies to a body that inflates to more than
//! [`INFLATED_BYTES_MAX`].

use std::borrow::Cow;
use std::collections::BTreeSet;

use broker::id::Millis;
use broker::record::Record;
use remoting::message::properties::name;
use remoting::message::sys_flag::{self, Compression};
use remoting::message::{self, RemotingRecord as Stored};

use super::{PortableBody, PortableMessage, PortableValue};
use crate::trace_context::carrying;

/// Maximum inflated size of a compressed body: eight times the size that a sender may send.
pub const INFLATED_BYTES_MAX: usize = 32 << 20;

/// The name of the tag property for other protocols.
pub const TAGS: &str = name::TAGS;
/// The sender's flag word.
pub const FLAG: &str = "ROCKETMQ_FLAG";
/// The compression of a body that is delivered compressed.
pub const COMPRESSION: &str = "ROCKETMQ_COMPRESSION";
/// How often the message was sent back for a retry.
pub const RECONSUME_TIMES: &str = "RECONSUME_TIMES";

/// Converts a stored RocketMQ record. An unreadable one, which only a newer version could have
/// written, becomes its bare bytes.
pub fn portable<'a>(record: &Record<'a>) -> PortableMessage<'a> {
    let Ok((stored, _)) = Stored::decode(record.native) else {
        return PortableMessage {
            body: PortableBody::Bytes(Cow::Borrowed(record.body())),
            persistent: true,
            timestamp: Some(record.envelope.received),
            ..PortableMessage::default()
        };
    };
    let mut properties = Vec::new();
    let body = body(&stored, &mut properties);
    if stored.flag != 0 {
        properties.push((Cow::Borrowed(FLAG), PortableValue::Int(stored.flag)));
    }
    if stored.reconsume_times != 0 {
        properties.push((
            Cow::Borrowed(RECONSUME_TIMES),
            PortableValue::Int(stored.reconsume_times),
        ));
    }
    let mut portable = PortableMessage {
        body,
        persistent: true,
        timestamp: u64::try_from(stored.born_timestamp).ok().map(Millis),
        expires: record.envelope.expires,
        ..PortableMessage::default()
    };
    for (key, value) in stored.properties().iter() {
        let text = Some(Cow::Borrowed(value));
        match key {
            name::UNIQ_KEY => portable.message_id = text,
            name::KEYS => portable.keys = text,
            name::SHARDING_KEY => portable.group = text,
            name::CORRELATION_ID => portable.correlation_id = text,
            name::TAGS => properties.push((Cow::Borrowed(TAGS), PortableValue::Text(value.into()))),
            RECONSUME_TIMES => {}
            // The last value of a repeated key counts, as in a Java map.
            _ if !is_reserved(key) => {
                if properties.len() < COMPARED_MAX {
                    properties.retain(|(name, _)| name != key);
                }
                properties.push((
                    Cow::Borrowed(key),
                    PortableValue::Text(Cow::Borrowed(value)),
                ));
            }
            _ => {}
        }
    }
    if properties.len() >= COMPARED_MAX {
        keep_last_of_each(&mut properties);
    }
    carrying::add_of_rocketmq(&mut properties);
    portable.properties = properties;
    portable
}

pub(super) fn may_inflate(record: &Record<'_>) -> bool {
    let compression =
        Stored::decode(record.native).map(|(it, _)| sys_flag::compression(it.sys_flag));
    matches!(compression, Ok(Compression::Zlib))
}

fn body<'a>(
    stored: &Stored<'a>,
    properties: &mut Vec<(Cow<'a, str>, PortableValue<'a>)>,
) -> PortableBody<'a> {
    let compressed = match sys_flag::compression(stored.sys_flag) {
        Compression::None => return PortableBody::Bytes(Cow::Borrowed(stored.body)),
        Compression::Zlib => match message::inflate(stored.body, INFLATED_BYTES_MAX) {
            Ok(inflated) => return PortableBody::Bytes(Cow::Owned(inflated)),
            Err(_) => "zlib",
        },
        Compression::Lz4 => "lz4",
        Compression::Zstd => "zstd",
        Compression::Unknown => "unknown",
    };
    properties.push((
        Cow::Borrowed(COMPRESSION),
        PortableValue::Text(compressed.into()),
    ));
    PortableBody::Bytes(Cow::Borrowed(stored.body))
}

/// Whether RocketMQ reserves this property name, so that it is not an application property.
pub fn is_reserved(key: &str) -> bool {
    const RESERVED: &[&str] = &[
        name::WAIT,
        name::DELAY,
        name::CLUSTER,
        name::MSG_REGION,
        name::TRACE_ON,
        name::TIMER_DELAY_SEC,
        name::TIMER_DELAY_MS,
        name::TIMER_DELIVER_MS,
        name::TIMER_OUT_MS,
        name::TIMER_ENQUEUE_MS,
        name::TIMER_DEQUEUE_MS,
        name::TIMER_ROLL_TIMES,
        name::TIMER_DELAY_LEVEL,
        name::TIMER_DEL_UNIQKEY,
        name::REAL_TOPIC,
        name::REAL_QUEUE_ID,
        name::RETRY_TOPIC,
        name::ORIGIN_MESSAGE_ID,
        name::RECONSUME_TIME,
        name::MAX_RECONSUME_TIMES,
        name::DLQ_ORIGIN_TOPIC,
        name::DLQ_ORIGIN_MESSAGE_ID,
        name::TRAN_MSG,
        name::PRODUCER_GROUP,
        name::TRANSACTION_ID,
        name::CHECK_IMMUNITY_TIME,
        name::TRANSACTION_CHECK_TIMES,
        name::TRAN_PREPARED_QUEUE_OFFSET,
        name::REPLY_TO_CLIENT,
        name::TTL,
        name::MSG_TYPE,
        name::ARRIVE_TIME,
        name::PUSH_REPLY_TIME,
        name::POP_CK,
        name::FIRST_POP_TIME,
        name::MIN_OFFSET,
        name::MAX_OFFSET,
        name::CONSUME_START_TIME,
        name::INNER_NUM,
        name::INNER_BASE,
        name::INNER_MULTI_DISPATCH,
        name::INNER_MULTI_QUEUE_OFFSET,
        name::INSTANCE_ID,
        name::UNIQ_KEY,
        name::KEYS,
        name::TAGS,
        name::SHARDING_KEY,
        name::CORRELATION_ID,
    ];
    RESERVED.contains(&key) || key.starts_with("__RMQ.TRANSIENT.")
}

/// With more properties, comparing each with all earlier ones takes longer than a set.
const COMPARED_MAX: usize = 32;

fn keep_last_of_each<T>(properties: &mut Vec<(Cow<'_, str>, T)>) {
    let mut seen = BTreeSet::new();
    properties.reverse();
    properties.retain(|(name, _)| seen.insert(name.clone()));
    properties.reverse();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_value_of_a_repeated_key_counts() {
        let mut properties = vec![("a".into(), 1), ("b".into(), 2), ("a".into(), 3)];
        keep_last_of_each(&mut properties);
        assert_eq!(properties, [("b".into(), 2), ("a".into(), 3)]);
    }
}
