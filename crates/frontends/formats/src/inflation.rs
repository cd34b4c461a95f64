//! The size of a compressed body for the receivers that get it inflated.
//!
//! zlib does not state that size. So a body is inflated up to [`INFLATED_IN_TURN_BYTES_MAX`], and a larger one counts
//! with the most that it can have.

use broker::event::INFLATED_IN_TURN_BYTES_MAX;
use broker::record::Record;
use openwire::{CanonicalMessageRef, MessageKind, OpenwireMalformed};
use remoting::message::{self, CompressionError};

use crate::convert::{self, from_openwire, from_rocketmq};
use crate::language::StoredLanguage;

/// No deflated byte becomes more than this many.
const RATIO_MAX: usize = 1032;

/// A quick test before [`convert::may_inflate`]: whether the body begins like zlib.
#[inline]
pub fn looks_deflated(record: &Record<'_>) -> bool {
    let has_header = |bytes: &[u8]| {
        let header = bytes.first_chunk::<2>().copied().map(u16::from_be_bytes);
        header.is_some_and(|it| it & 0x0f00 == 0x0800 && it.is_multiple_of(31))
    };
    match StoredLanguage::of(record) {
        StoredLanguage::Rocketmq => has_header(record.body()),
        // A bytes message has its length in front.
        StoredLanguage::Openwire => {
            has_header(record.body()) || record.body().get(4..).is_some_and(has_header)
        }
        StoredLanguage::Amqp
        | StoredLanguage::Amqp10
        | StoredLanguage::Mqtt
        | StoredLanguage::Note => false,
    }
}

/// Whether OpenWire's own receivers may need the body inflated, to check its strings.
pub fn is_openwire_map(record: &Record<'_>) -> bool {
    CanonicalMessageRef::parse(record.native).is_ok_and(|it| it.kind == MessageKind::Map)
}

/// An upper bound that takes no inflating. 0 if the body is not compressed.
pub fn inflated_bytes_max(record: &Record<'_>) -> u64 {
    if !convert::may_inflate(record) {
        return 0;
    }
    let limit = if StoredLanguage::of(record) == StoredLanguage::Rocketmq {
        from_rocketmq::INFLATED_BYTES_MAX
    } else {
        from_openwire::INFLATED_BYTES_MAX
    };
    record.body().len().saturating_mul(RATIO_MAX).min(limit) as u64
}

/// See [`Records::inflated_bytes`](broker::event::Records::inflated_bytes). A damaged body counts with the work that
/// it can take to find the damage.
pub fn inflated_bytes(record: &Record<'_>) -> u64 {
    let bound = inflated_bytes_max(record);
    if bound == 0 {
        return 0;
    }
    let tried_max = INFLATED_IN_TURN_BYTES_MAX as usize;
    let damaged = bound.min(INFLATED_IN_TURN_BYTES_MAX);
    if StoredLanguage::of(record) == StoredLanguage::Rocketmq {
        return match message::inflate(record.body(), tried_max) {
            Ok(plain) => plain.len() as u64,
            Err(CompressionError::NotZlib) => damaged,
            Err(CompressionError::TooLarge { .. }) => bound,
        };
    }
    let parsed = CanonicalMessageRef::parse(record.native);
    parsed.map_or(0, |message| match message.plain_content(tried_max) {
        Ok(plain) => plain.map_or(0, |it| it.len() as u64),
        Err(OpenwireMalformed::Deflate) => damaged,
        Err(_) => bound,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples::RecordSample;

    #[test]
    fn a_small_body_is_measured_and_a_large_one_is_bounded() {
        for kind in [MessageKind::Bytes, MessageKind::Object] {
            for (length, most) in [(5_000, 5_000), (1 << 20, 8 << 20)] {
                let sample = RecordSample::deflated(kind, &vec![0; length]);
                let record = sample.record();
                assert!(looks_deflated(&record));
                let bytes = inflated_bytes(&record) as usize;
                assert!((length..=most).contains(&bytes), "{kind:?} {bytes}");
                assert_eq!(inflated_bytes(&sample.through_amqp().record()), 0);
            }
        }
    }
}
