//! A record as a producer of RocketMQ sends it.

use std::net::{Ipv4Addr, SocketAddr};

use broker::id::{Index, MessageRef, ShardId};
use broker::partition_body::BYTES_MAX as BODY_BYTES_MAX;
use broker::record::Record;
use formats::convert::from_rocketmq::is_reserved;
use formats::convert::portable;
use formats::convert::to_rocketmq::{self, RocketmqLocation};
use formats::language::StoredLanguage;
use remoting::message::properties::{self, name};
use remoting::message::{PROPERTIES_BYTES_MAX, RemotingRecord, UniqueKey, sys_flag};

use crate::end::MessageNumber;
use crate::ends::LinkOrigin;

/// The reserved properties that describe the message. The others describe its way through a broker: with them, the
/// target would delay it again, or take it for a half message.
const KEPT: [&str; 12] = [
    name::UNIQ_KEY,
    name::KEYS,
    name::TAGS,
    name::SHARDING_KEY,
    name::CORRELATION_ID,
    name::REPLY_TO_CLIENT,
    name::TTL,
    name::MSG_TYPE,
    name::RETRY_TOPIC,
    name::ORIGIN_MESSAGE_ID,
    name::DLQ_ORIGIN_TOPIC,
    name::DLQ_ORIGIN_MESSAGE_ID,
];
const KEPT_FLAGS: i32 = sys_flag::COMPRESSED | sys_flag::COMPRESSION_MASK | sys_flag::MULTI_TAGS;

/// What all messages of a batch have in common.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct SharedFields {
    pub sys_flag: i32,
    /// `None` if the sender gave no time.
    pub born_timestamp: Option<i64>,
    pub reconsume_times: i32,
}

#[derive(Debug)]
pub(super) struct ProducedMessage {
    pub number: MessageNumber,
    pub shared: SharedFields,
    pub flag: i32,
    pub body: Vec<u8>,
    pub properties: String,
    /// The message was in a batch that was refused.
    pub is_alone: bool,
}

impl ProducedMessage {
    /// The error says why no broker would accept it.
    pub fn of(
        number: MessageNumber,
        record: &Record<'_>,
        origin: LinkOrigin,
    ) -> Result<ProducedMessage, String> {
        let is_converted = StoredLanguage::of(record) != StoredLanguage::Rocketmq;
        let (mut converted, mut has_time) = (Vec::new(), true);
        if is_converted {
            let portable = portable(record);
            has_time = portable.timestamp.is_some();
            to_rocketmq::write(&portable, &record.envelope, &nowhere(), &mut converted);
        }
        let native = if is_converted {
            &converted
        } else {
            record.native
        };
        let (stored, _) = RemotingRecord::decode(native).map_err(|error| error.to_string())?;
        if stored.body.is_empty() || stored.body.len() > BODY_BYTES_MAX {
            return Err(format!(
                "RocketMQ takes only bodies of 1 to {BODY_BYTES_MAX} bytes"
            ));
        }
        let mut text = String::with_capacity(stored.properties.len());
        let has_key = !is_converted && stored.properties().unique_key().is_some();
        if !has_key {
            properties::append(
                &mut text,
                name::UNIQ_KEY,
                &unique_key(origin, number).to_string(),
            );
        }
        for (key, value) in stored.properties().iter() {
            if !is_reserved(key) || (KEPT.contains(&key) && (has_key || key != name::UNIQ_KEY)) {
                properties::append(&mut text, key, value);
            }
        }
        if text.len() > PROPERTIES_BYTES_MAX {
            return Err(format!(
                "RocketMQ takes at most {PROPERTIES_BYTES_MAX} bytes of properties"
            ));
        }
        Ok(ProducedMessage {
            number,
            shared: SharedFields {
                sys_flag: stored.sys_flag & KEPT_FLAGS,
                born_timestamp: has_time.then_some(stored.born_timestamp),
                reconsume_times: stored.reconsume_times,
            },
            flag: stored.flag,
            body: stored.body.to_vec(),
            properties: text,
            is_alone: false,
        })
    }

    pub fn bytes(&self) -> usize {
        self.body.len() + self.properties.len()
    }
}

/// The bytes of a RocketMQ record for another topic; `None` if they need no change. Consumers read the topic there.
pub(crate) fn with_topic(record: &Record<'_>, topic: &str) -> Option<Vec<u8>> {
    if StoredLanguage::of(record) != StoredLanguage::Rocketmq {
        return None;
    }
    let (stored, _) = RemotingRecord::decode(record.native).ok()?;
    let mut native = Vec::new();
    (stored.topic != topic
        && RemotingRecord { topic, ..stored }
            .encode(&mut native)
            .is_ok())
    .then_some(native)
}

/// A send has none of these fields.
fn nowhere() -> RocketmqLocation<'static> {
    let host = SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0));
    RocketmqLocation {
        topic: "",
        queue_id: 0,
        queue_offset: 0,
        message: MessageRef::new(ShardId::LOG, Index(0), 0),
        host,
        own_host: host,
    }
}

/// Its time is the start of the month, from which tools then search for it.
fn unique_key(LinkOrigin(origin): LinkOrigin, MessageNumber(number): MessageNumber) -> UniqueKey {
    UniqueKey {
        ip: Ipv4Addr::from_bits((origin >> 32) as u32).into(),
        process: origin as u16,
        class_loader: (number >> 16) as i32,
        month_ms: 0,
        counter: number as i16,
    }
}

#[cfg(test)]
mod tests {
    use broker::id::Millis;
    use broker::record::Envelope;

    use super::*;

    fn sent(
        language: StoredLanguage,
        native: &[u8],
        number: u64,
    ) -> Result<ProducedMessage, String> {
        let envelope = Envelope {
            body: 0..native.len() as u32,
            ..Envelope::new(language.id(), "", "tag", Millis(1))
        };
        ProducedMessage::of(
            MessageNumber(number),
            &Record { envelope, native },
            LinkOrigin(7),
        )
    }

    #[test]
    fn a_delivered_message_is_not_delayed_or_prepared_again() {
        let mut native = Vec::new();
        let stored = RemotingRecord {
            body_crc: 0,
            queue_id: 1,
            flag: 9,
            queue_offset: 2,
            physical_offset: 3,
            sys_flag: sys_flag::COMPRESSED | sys_flag::COMMIT,
            born_timestamp: 4,
            born_host: nowhere().host,
            store_timestamp: 5,
            store_host: nowhere().host,
            reconsume_times: 0,
            prepared_transaction_offset: 0,
            body: b"zipped",
            topic: "T",
            properties: "DELAY\u{1}3\u{2}UNIQ_KEY\u{1}AB\u{2}TRAN_MSG\u{1}true\u{2}WAIT\u{1}false\u{2}own\u{1}x",
        };
        stored.encode(&mut native).unwrap();
        let message = sent(StoredLanguage::Rocketmq, &native, 0).unwrap();
        assert_eq!(message.properties, "UNIQ_KEY\u{1}AB\u{2}own\u{1}x\u{2}");
        assert_eq!((message.flag, &message.body[..]), (9, &b"zipped"[..]));
        let shared = message.shared;
        assert_eq!(
            (shared.sys_flag, shared.born_timestamp),
            (sys_flag::COMPRESSED, Some(4))
        );
    }

    #[test]
    fn a_converted_message_has_the_same_key_in_a_repeat() {
        let text = |number| {
            sent(StoredLanguage::Note, b"body", number)
                .unwrap()
                .properties
        };
        assert_eq!(
            text(65_537),
            "UNIQ_KEY\u{1}00000000000700000001000000000001\u{2}TAGS\u{1}tag\u{2}"
        );
        assert_ne!(text(1), text(65_537));
    }

    #[test]
    fn a_body_that_the_conversion_would_drop_is_refused() {
        for size in [0, BODY_BYTES_MAX + 1] {
            assert!(sent(StoredLanguage::Note, &vec![0; size], 0).is_err());
        }
    }
}
