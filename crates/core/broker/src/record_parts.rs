//! The parts of a message that was sent to several addresses or keys at once, and is stored once.
//!
//! Its envelope lists each part with the queues that it has reached. A queue is in at most one part of a record.
//! [`Record::decode_in`] returns the record as if it had been sent to the part of one queue alone. Of the list, that
//! record keeps only the label of this part, also when the broker stores it again.
//!
//! ```text
//! list       (label | address | key | creates its queue | sorted queue ids, 8 bytes each)…
//! one part   label
//! ```
//!
//! Caveat: a reader that knows no queue sees the first part.

use std::borrow::Cow;

use crate::bytes::{ByteReader, ByteWriter, Undecodable};
use crate::id::QueueId;
use crate::record::{Envelope, Record};

const ID_BYTES: usize = size_of::<u64>();

/// One of the addresses and keys to which a message was sent.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RecordPart<'a> {
    /// The front end's name of the part.
    pub label: &'a [u8],
    pub address: &'a str,
    pub key: &'a str,
    /// If all its queues are deleted after it was routed, the queue named by its key is created again.
    pub creates_queue: bool,
}

impl RecordPart<'_> {
    /// Appends the part to a list for [`Envelope::parts`].
    pub fn encode(&self, queues: &mut [QueueId], out: &mut Vec<u8>) {
        out.put_bytes(self.label);
        out.put_str(self.address);
        out.put_str(self.key);
        out.put_flag(self.creates_queue);
        queues.sort_unstable();
        out.put_number((queues.len() * ID_BYTES) as u64);
        out.extend(queues.iter().flat_map(|queue| queue.0.to_be_bytes()));
    }

    /// [`Envelope::parts`] for a record of this part alone.
    pub fn encode_alone(&self) -> Vec<u8> {
        let mut out = Vec::new();
        out.put_bytes(self.label);
        out
    }
}

/// A part in a list.
pub(crate) struct ListedPart<'a> {
    pub part: RecordPart<'a>,
    alone: &'a [u8],
    ids: &'a [[u8; ID_BYTES]],
}

impl<'a> ListedPart<'a> {
    fn decode(reader: &mut ByteReader<'a>) -> Result<ListedPart<'a>, Undecodable> {
        let start = reader.rest();
        let label = reader.bytes()?;
        let alone = &start[..start.len() - reader.rest().len()];
        let part = RecordPart {
            label,
            address: reader.str()?,
            key: reader.str()?,
            creates_queue: reader.flag()?,
        };
        let (ids, _) = reader.bytes()?.as_chunks();
        Ok(ListedPart { part, alone, ids })
    }

    pub fn queues(&self) -> impl Iterator<Item = QueueId> + 'a {
        self.ids.iter().map(|id| QueueId(u64::from_be_bytes(*id)))
    }

    /// Where its queue ids are in the record from which it was decoded.
    pub fn id_range(&self, record: &[u8]) -> std::ops::Range<usize> {
        let start = self.ids.as_ptr().addr() - record.as_ptr().addr();
        start..start + self.ids.len() * ID_BYTES
    }
}

/// Replaces all queues of a part by one. `ids` is its [`ListedPart::id_range`].
pub(crate) fn replace_queues(ids: &mut [u8], queue: QueueId) {
    ids.as_chunks_mut().0.fill(queue.0.to_be_bytes());
}

impl<'a> Envelope<'a> {
    /// The label of the part to which the message was sent.
    pub fn part_label(&self) -> Option<&'a [u8]> {
        ByteReader::new(self.parts?).bytes().ok()
    }

    /// The parts that share the record. There are none in the record of one part.
    pub fn shared_parts(&self) -> impl Iterator<Item = RecordPart<'a>> + use<'a> {
        self.listed_parts().map(|listed| listed.part)
    }

    pub(crate) fn listed_parts(&self) -> impl Iterator<Item = ListedPart<'a>> + use<'a> {
        let mut reader = ByteReader::new(self.parts.unwrap_or_default());
        std::iter::from_fn(move || ListedPart::decode(&mut reader).ok())
    }

    #[cold]
    fn select_part(&mut self, queue: QueueId) {
        let id = queue.0.to_be_bytes();
        let mut parts = self.listed_parts();
        if let Some(listed) = parts.find(|listed| listed.ids.binary_search(&id).is_ok()) {
            self.address = listed.part.address;
            self.key = listed.part.key;
            self.parts = Some(listed.alone);
        }
    }
}

impl<'a> Record<'a> {
    /// Decodes the record of a message in this queue.
    #[inline]
    pub fn decode_in(bytes: &'a [u8], queue: QueueId) -> Result<Record<'a>, Undecodable> {
        let mut decoded = Record::decode(bytes);
        if let Ok(Record { envelope, .. }) = &mut decoded
            && envelope.parts.is_some()
        {
            envelope.select_part(queue);
        }
        decoded
    }

    /// The bytes of [`Record::decode_in`], for a reader that does not know the queue.
    pub fn bytes_in(bytes: &'a [u8], queue: QueueId) -> Cow<'a, [u8]> {
        match Record::decode_in(bytes, queue) {
            Ok(record) if record.envelope.parts.is_some() => Cow::Owned(record.to_bytes()),
            Ok(_) | Err(_) => Cow::Borrowed(bytes),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::Millis;
    use crate::record::Language;

    fn shared_record() -> Vec<u8> {
        let mut parts = Vec::new();
        for (label, address, key, queues) in [("Q", "", "a", &[4][..]), ("T", "t", "b", &[300, 2])]
        {
            let part = RecordPart {
                label: label.as_bytes(),
                address,
                key,
                creates_queue: address.is_empty(),
            };
            let mut queues: Vec<_> = queues.iter().copied().map(QueueId).collect();
            part.encode(&mut queues, &mut parts);
        }
        let envelope = Envelope {
            parts: Some(&parts),
            ..Envelope::new(Language(2), "", "a", Millis(1))
        };
        let mut bytes = Vec::new();
        envelope.encode(&mut bytes);
        bytes
    }

    fn seen(bytes: &[u8], queue: u64) -> (&str, &str, Option<&[u8]>) {
        let envelope = Record::decode_in(bytes, QueueId(queue)).unwrap().envelope;
        (envelope.address, envelope.key, envelope.part_label())
    }

    #[test]
    fn each_queue_sees_its_part() {
        let bytes = shared_record();
        assert_eq!(seen(&bytes, 4), ("", "a", Some(&b"Q"[..])));
        for queue in [2, 300] {
            assert_eq!(seen(&bytes, queue), ("t", "b", Some(&b"T"[..])));
        }
        // A message that moves to the queue of another part keeps its own.
        let moved = Record::bytes_in(&bytes, QueueId(2));
        assert_eq!(seen(&moved, 4), ("t", "b", Some(&b"T"[..])));
    }

    #[test]
    fn the_bytes_of_parts_stay_the_same() {
        let hex: String = shared_record()
            .iter()
            .map(|byte| format!("{byte:02x}"))
            .collect();
        let golden = "01 0008 02 01 00 0161 27 0151 00 0161 01 08 0000000000000004 \
                      0154 0174 0162 00 10 0000000000000002 000000000000012c 00 00";
        assert_eq!(hex, golden.replace(' ', ""));
    }
}
