//! Where the body of a stored message is, and how large a body is for RocketMQ's consumers.

use std::ops::Range;

use broker::partition_body::{BYTES_MAX, UNCHECKED_BYTES_MAX};
use broker::record::Record;
use remoting::frame::FRAME_BYTES_MAX;
use remoting::message::patch::{PatchLayout, SYS_FLAG_AT};

use crate::convert::{self, to_rocketmq};
use crate::language::StoredLanguage;

/// A frame with such a body still has space for its header and the properties.
const DELIVERED_BYTES_MAX: usize = FRAME_BYTES_MAX - (64 << 10);
/// As JSON, a map or list up to this size stays below [`BYTES_MAX`]. A control character takes 6 bytes there.
const JSON_SOURCE_BYTES_MAX: usize = BYTES_MAX / 8;

/// The position of the body in a record that this front end has encoded.
pub fn body_range(native: &[u8]) -> Range<u32> {
    let word = |at: usize| {
        let bytes = native.get(at..).and_then(|tail| tail.first_chunk::<4>());
        bytes.map_or(0, |bytes| i32::from_be_bytes(*bytes))
    };
    let layout = PatchLayout::of(word(SYS_FLAG_AT));
    let start = layout.body_length_at as u32 + 4;
    start..start + word(layout.body_length_at) as u32
}

/// Whether the conversion can make so much of the body that it exceeds [`BYTES_MAX`]. Does not read the body.
fn may_grow(record: &Record<'_>) -> bool {
    let bytes = record.envelope.body.len();
    match StoredLanguage::of(record) {
        StoredLanguage::Openwire => {
            bytes > JSON_SOURCE_BYTES_MAX
                || bytes > UNCHECKED_BYTES_MAX && convert::may_inflate(record)
        }
        StoredLanguage::Amqp10 => record.native.len() > JSON_SOURCE_BYTES_MAX,
        StoredLanguage::Amqp
        | StoredLanguage::Mqtt
        | StoredLanguage::Rocketmq
        | StoredLanguage::Note => false,
    }
}

/// Whether the body of another protocol may exceed [`BYTES_MAX`]. RocketMQ's producers have their own limit.
pub fn may_exceed_topic(record: &Record<'_>) -> bool {
    StoredLanguage::of(record) != StoredLanguage::Rocketmq
        && (record.envelope.body.len() > BYTES_MAX || may_grow(record))
}

/// The size of the body for a consumer. Far below [`BYTES_MAX`], it may be the stored size instead.
pub fn converted_bytes(record: &Record<'_>) -> usize {
    if may_grow(record) {
        to_rocketmq::body_bytes(&convert::portable(record).body).len()
    } else {
        record.envelope.body.len()
    }
}

/// Whether a consumer can get this stored record.
#[inline]
pub fn fits_frame(record: &[u8]) -> bool {
    record.len() <= UNCHECKED_BYTES_MAX
        || Record::decode(record)
            .ok()
            .is_none_or(|it| converted_bytes(&it) <= DELIVERED_BYTES_MAX)
}
