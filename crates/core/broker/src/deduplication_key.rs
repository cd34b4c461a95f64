//! Keys by which queues recognise messages that they have received before.

use sha2::{Digest, Sha256};

use crate::bytes::{ByteReader, ByteWriter, Undecodable};
use crate::id::{Millis, QueueId};
use crate::properties::Value;

/// The hash of a value, so that the memory for a key has a fixed size. Two messages with the same key
/// count as one. So it is a cryptographic hash: nobody can find a value that blocks the message of
/// another sender. It is stored in the log, so it must not change.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct DeduplicationKey([u8; Self::BYTES]);

impl DeduplicationKey {
    const BYTES: usize = 16;

    /// Ordered like the keys.
    pub(crate) fn words(self) -> [u64; 2] {
        let number = u128::from_be_bytes(self.0);
        [(number >> 64) as u64, number as u64]
    }

    pub(crate) fn from_words([high, low]: [u64; 2]) -> DeduplicationKey {
        DeduplicationKey((u128::from(high) << 64 | u128::from(low)).to_be_bytes())
    }

    pub(crate) fn encode(self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.0);
    }

    pub(crate) fn decode(reader: &mut ByteReader<'_>) -> Result<DeduplicationKey, Undecodable> {
        let bytes = reader.take(Self::BYTES)?;
        Ok(DeduplicationKey(
            bytes.try_into().expect("as many were taken"),
        ))
    }

    /// The key of a name or an id.
    pub fn of_bytes(bytes: &[u8]) -> DeduplicationKey {
        DeduplicationKey::of(Value::Bytes(bytes)).expect("bytes have a key")
    }

    /// Numbers are equal if their values are, whatever their width. Numbers and texts are different.
    /// `None` for a value that equals no other.
    pub fn of(value: Value<'_>) -> Option<DeduplicationKey> {
        let mut hash = Sha256::new();
        match value {
            Value::Null => hash.update([0]),
            Value::Bool(value) => hash.update([1, u8::from(value)]),
            Value::Int(value) | Value::Long(value) => {
                hash.update([2]);
                hash.update(value.to_le_bytes());
            }
            Value::Float(value) | Value::Double(value) => {
                hash.update([3]);
                hash.update(value.to_bits().to_le_bytes());
            }
            Value::Text(text) => {
                hash.update([4]);
                hash.update(text);
            }
            Value::Bytes(bytes) => {
                hash.update([4]);
                hash.update(bytes);
            }
            Value::Structure(bytes) => {
                hash.update([5]);
                hash.update(bytes);
            }
            Value::Other => return None,
        }
        let mut key = [0; Self::BYTES];
        key.copy_from_slice(&hash.finalize()[..Self::BYTES]);
        Some(DeduplicationKey(key))
    }
}

/// The key by which one queue recognises a message.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct KeyInQueue {
    pub queue: QueueId,
    pub key: DeduplicationKey,
    pub expires: Option<Millis>,
}

impl KeyInQueue {
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        out.put_number(self.queue.0);
        put_key(out, self.key, self.expires);
    }

    pub(crate) fn decode(reader: &mut ByteReader<'_>) -> Result<KeyInQueue, Undecodable> {
        let queue = QueueId::decode(reader)?;
        let (key, expires) = read_key(reader)?;
        Ok(KeyInQueue {
            queue,
            key,
            expires,
        })
    }
}

pub(crate) fn put_key(out: &mut Vec<u8>, key: DeduplicationKey, expires: Option<Millis>) {
    key.encode(out);
    out.put_option(expires, |out, at| out.put_number(at.0));
}

pub(crate) fn read_key(
    reader: &mut ByteReader<'_>,
) -> Result<(DeduplicationKey, Option<Millis>), Undecodable> {
    let key = DeduplicationKey::decode(reader)?;
    Ok((key, reader.option(|r| r.number().map(Millis))?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_compare_by_value() {
        let key = |value| DeduplicationKey::of(value).unwrap();
        assert_eq!(key(Value::Int(42)), key(Value::Long(42)));
        assert_eq!(key(Value::Float(4.5)), key(Value::Double(4.5)));
        assert_eq!(key(Value::Text("a")), key(Value::Bytes(b"a")));
        let all = [
            Value::Null,
            Value::Bool(false),
            Value::Int(0),
            Value::Int(42),
            Value::Double(42.0),
            Value::Text(""),
            Value::Text("42"),
            Value::Structure(b"42"),
        ];
        for (at, one) in all.iter().enumerate() {
            for other in &all[at + 1..] {
                assert_ne!(key(*one), key(*other), "{one:?} {other:?}");
            }
        }
        assert_eq!(DeduplicationKey::of(Value::Other), None);
    }

    #[test]
    fn keys_never_change() {
        let DeduplicationKey(bytes) = DeduplicationKey::of(Value::Text("a")).unwrap();
        let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(hex, "19d5f57c8e8b3cd760f853bb8d7900d6");
    }
}
