//! Records: what the log stores for each message. A record is an envelope in the broker's own
//! format, followed by the message in its native format, which is never changed. Only the copies of a
//! [job](crate::schedule) differ from their original.
//!
//! ```text
//! version 1 | flags 16 | language | [priority] | received | [expires] | [delivery time]
//! | [namespace] | address | key | [partition] | [origin] | [message group] | [copies]
//! | [attempts | deaths…] | [schedule] | [parts] | [annotations] | [copy label] | [packed | filter value]
//! | [further flags | [replay] | [first name]] | body start | body length | native bytes to the end
//! ```

use std::ops::Range;

use crate::bytes::{ByteReader, ByteWriter, Undecodable};
use crate::id::{MessageRef, Millis, NamespaceId, QueueId};
use crate::message_group::MessageGroup;
use crate::queue_history::ReplayMark;
use crate::topology::Hold;

/// The format of the native part. The gateway assigns the numbers.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Language(pub u8);

impl Language {
    /// Not a message: bytes that a front end has stored for itself.
    pub const NOTE: Language = Language(0);

    /// Whether a record in it is [extended](Envelope::is_extended).
    pub fn is_extended(self) -> bool {
        self.0 > 3
    }
}

/// What the broker knows about a message, whatever its native format.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Envelope<'a> {
    pub language: Language,
    pub persistent: bool,
    /// `None` if the sender gave none. Its meaning depends on the protocol of the queue.
    pub priority: Option<u8>,
    /// When the broker received or forwarded the message.
    pub received: Millis,
    pub expires: Option<Millis>,
    /// The time before which the sender did not want it delivered.
    pub delivery_time: Option<Millis>,
    pub namespace: NamespaceId,
    /// The name of the address to which it was sent.
    pub address: &'a str,
    pub key: &'a str,
    /// The partition that the sender chose.
    pub partition: Option<u32>,
    /// The message from which this one was forwarded.
    pub origin: Option<MessageRef>,
    pub message_group: Option<MessageGroup>,
    /// Further routing keys.
    pub copy_keys: CopyKeys<'a>,
    /// Attempts that were counted before the message was forwarded.
    pub attempts: u32,
    /// Newest first.
    pub deaths: Vec<Death<'a>>,
    /// An encoded [`Schedule`](crate::schedule::Schedule), if the message is a job.
    pub schedule: Option<&'a [u8]>,
    /// The encoded [parts](crate::record_parts), if the message was sent to several addresses or keys at once.
    pub parts: Option<&'a [u8]>,
    /// What consumers [attached](crate::command_batch::AnnotatedOutcome) to the message in the queues that it has
    /// left.
    pub annotations: Option<&'a [u8]>,
    /// Set in a [copy](crate::retained::RetainedCopy) of a retained message, by its requester.
    pub copy_label: Option<u64>,
    /// The native bytes are [several messages](crate::streams::PackedMessages).
    pub is_packed: bool,
    /// What a publisher has given beside the message, for [filters](crate::streams::StreamFilter).
    pub filter_value: Option<&'a str>,
    /// Set in a copy that a [replay](crate::queue_history) has stored.
    pub replay: Option<ReplayMark>,
    /// Set by a restore: the name under which the message was first stored, for its [identity](crate::identity). It
    /// needs machine version 7.
    pub first_name: Option<MessageRef>,
    /// Set in a delayed copy that has been routed: the encoded [names](Envelope::due_queue_names) of the quorum
    /// queues that get it when it is due. An empty name stands for no queue. It needs machine version 7.
    pub due_queues: Option<&'a [u8]>,
    /// The range of the body within the native bytes.
    pub body: Range<u32>,
}

/// Why, when and in which queue a message was dead-lettered.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Death<'a> {
    pub queue: &'a str,
    pub reason: DeathReason,
    /// How often it was dead-lettered from this queue for this reason.
    pub count: u64,
    /// The time of the first such event.
    pub time: Millis,
    /// The address to which it had been sent before the first such event, with all its public
    /// routing keys.
    pub address: &'a str,
    pub keys: Vec<&'a str>,
    /// The address to which it had been sent before the latest such event.
    pub last_address: &'a str,
    /// The expiry that was removed at the latest such event.
    pub expires: Option<Millis>,
    /// The text with which the consumer rejected it, at the latest such event.
    pub cause: Option<&'a str>,
}

/// Additional routing keys. The message goes once to each destination that any key matches.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct CopyKeys<'a> {
    /// Visible to receivers.
    pub cc: Vec<&'a str>,
    /// Hidden from receivers.
    pub bcc: Vec<&'a str>,
}

impl<'a> CopyKeys<'a> {
    pub fn is_empty(&self) -> bool {
        self.cc.is_empty() && self.bcc.is_empty()
    }

    fn encode(&self, out: &mut Vec<u8>) {
        for keys in [&self.cc, &self.bcc] {
            out.put_number(keys.len() as u64);
            keys.iter().for_each(|key| out.put_str(key));
        }
    }

    fn decode(reader: &mut ByteReader<'a>) -> Result<CopyKeys<'a>, Undecodable> {
        let mut keys = || (0..reader.count()?).map(|_| reader.str()).collect();
        let shown: Result<_, Undecodable> = keys();
        Ok(CopyKeys {
            cc: shown?,
            bcc: keys()?,
        })
    }
}

/// Why a message was dead-lettered.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum DeathReason {
    Rejected,
    Expired,
    Overflow,
    AttemptsExhausted,
}

impl DeathReason {
    fn code(self) -> u8 {
        match self {
            DeathReason::Rejected => 1,
            DeathReason::Expired => 2,
            DeathReason::Overflow => 3,
            DeathReason::AttemptsExhausted => 4,
        }
    }

    pub(crate) fn from_code(code: u8) -> Result<DeathReason, Undecodable> {
        match code {
            1 => Ok(DeathReason::Rejected),
            2 => Ok(DeathReason::Expired),
            3 => Ok(DeathReason::Overflow),
            4 => Ok(DeathReason::AttemptsExhausted),
            _ => Err(Undecodable("death reason")),
        }
    }
}

/// The version of stored messages: of records, with their languages, and of message heads. Also in
/// each checkpoint, so that an older version refuses to start instead of skipping messages.
pub(crate) const MESSAGE_VERSION: u8 = 1;

const PERSISTENT: u16 = 1;
const PRIORITY: u16 = 2;
const EXPIRES: u16 = 4;
const DELIVERY_TIME: u16 = 8;
const NAMESPACE: u16 = 16;
const PARTITION: u16 = 32;
const ORIGIN: u16 = 64;
const MESSAGE_GROUP: u16 = 128;
const COPY_KEYS: u16 = 256;
/// Attempts and deaths.
const HISTORY: u16 = 512;
const SCHEDULE: u16 = 1024;
const PARTS: u16 = 2048;
const ANNOTATIONS: u16 = 4096;
const COPY_LABEL: u16 = 8192;
/// Whether it is packed, and the filter value.
const STREAM: u16 = 16_384;
/// A number with further flags precedes the rest.
const FURTHER: u16 = 32_768;
const REPLAY: u64 = 1;
const FIRST_NAME: u64 = 2;
const DUE_QUEUES: u64 = 4;

impl<'a> Envelope<'a> {
    /// An envelope with only the required fields.
    pub fn new(language: Language, address: &'a str, key: &'a str, received: Millis) -> Self {
        Envelope {
            language,
            persistent: false,
            priority: None,
            received,
            expires: None,
            delivery_time: None,
            namespace: NamespaceId::default(),
            address,
            key,
            partition: None,
            origin: None,
            message_group: None,
            copy_keys: CopyKeys::default(),
            attempts: 0,
            deaths: Vec::new(),
            schedule: None,
            parts: None,
            annotations: None,
            copy_label: None,
            is_packed: false,
            filter_value: None,
            replay: None,
            first_name: None,
            due_queues: None,
            body: 0..0,
        }
    }

    /// Whether the record has more than the first version of messages. Its head and the checkpoints store that.
    pub fn is_extended(&self) -> bool {
        self.parts.is_some()
            || self.annotations.is_some()
            || self.copy_label.is_some()
            || self.has_stream_fields()
            || self.further_flags() != 0
            || self.language.is_extended()
    }

    fn further_flags(&self) -> u64 {
        self.replay.map_or(0, |_| REPLAY)
            | self.first_name.map_or(0, |_| FIRST_NAME)
            | self.due_queues.map_or(0, |_| DUE_QUEUES)
    }

    fn has_stream_fields(&self) -> bool {
        self.is_packed || self.filter_value.is_some()
    }

    /// All routing keys, the primary one first.
    pub fn keys(&self) -> Vec<&'a str> {
        let copies = self.copy_keys.cc.iter().chain(&self.copy_keys.bcc);
        std::iter::once(self.key).chain(copies.copied()).collect()
    }

    pub fn due_queue_names(&self) -> impl Iterator<Item = &'a str> + use<'a> {
        let mut reader = ByteReader::new(self.due_queues.unwrap_or_default());
        std::iter::from_fn(move || reader.str().ok())
    }

    /// The envelope of the copy that an address holds for this time. The time to live begins when the
    /// address releases the message. With 0 ms, only the node can route it; this is no delay.
    pub fn held<'b>(&self, hold: &'b Hold) -> Envelope<'b>
    where
        'a: 'b,
    {
        let ms = hold.ms;
        Envelope {
            address: &hold.address,
            due_queues: hold.queues.as_deref(),
            delivery_time: match ms {
                0 => self.delivery_time,
                _ => Some(self.received.plus(ms)),
            },
            expires: self.expires.map(|at| at.plus(ms)),
            ..self.clone()
        }
    }

    /// Writes the envelope; the caller appends the native bytes.
    pub fn encode(&self, out: &mut Vec<u8>) {
        let has_history = self.attempts > 0 || !self.deaths.is_empty();
        let mut flags = 0;
        for (bit, set) in [
            (PERSISTENT, self.persistent),
            (PRIORITY, self.priority.is_some()),
            (EXPIRES, self.expires.is_some()),
            (DELIVERY_TIME, self.delivery_time.is_some()),
            (NAMESPACE, self.namespace != NamespaceId::default()),
            (PARTITION, self.partition.is_some()),
            (ORIGIN, self.origin.is_some()),
            (MESSAGE_GROUP, self.message_group.is_some()),
            (COPY_KEYS, !self.copy_keys.is_empty()),
            (HISTORY, has_history),
            (SCHEDULE, self.schedule.is_some()),
            (PARTS, self.parts.is_some()),
            (ANNOTATIONS, self.annotations.is_some()),
            (COPY_LABEL, self.copy_label.is_some()),
            (STREAM, self.has_stream_fields()),
            (FURTHER, self.further_flags() != 0),
        ] {
            flags |= if set { bit } else { 0 };
        }
        let [low, high] = flags.to_le_bytes();
        out.extend_from_slice(&[MESSAGE_VERSION, low, high, self.language.0]);
        if let Some(priority) = self.priority {
            out.put_u8(priority);
        }
        out.put_number(self.received.0);
        if let Some(expires) = self.expires {
            out.put_number(expires.0);
        }
        if let Some(time) = self.delivery_time {
            out.put_number(time.0);
        }
        if self.namespace != NamespaceId::default() {
            out.put_number(self.namespace.0);
        }
        out.put_str(self.address);
        out.put_str(self.key);
        if let Some(partition) = self.partition {
            out.put_number(u64::from(partition));
        }
        if let Some(origin) = self.origin {
            out.put_number(origin.as_u64());
        }
        if let Some(group) = self.message_group {
            group.encode(out);
        }
        if !self.copy_keys.is_empty() {
            self.copy_keys.encode(out);
        }
        if has_history {
            out.put_number(u64::from(self.attempts));
            out.put_number(self.deaths.len() as u64);
            for death in &self.deaths {
                death.encode(out);
            }
        }
        if let Some(schedule) = self.schedule {
            out.put_bytes(schedule);
        }
        if let Some(parts) = self.parts {
            out.put_bytes(parts);
        }
        if let Some(annotations) = self.annotations {
            out.put_bytes(annotations);
        }
        if let Some(label) = self.copy_label {
            out.put_number(label);
        }
        if flags & STREAM != 0 {
            out.put_flag(self.is_packed);
            out.put_option(self.filter_value, |out, value| out.put_str(value));
        }
        if flags & FURTHER != 0 {
            out.put_number(self.further_flags());
            if let Some(mark) = self.replay {
                out.put_number(mark.number);
                out.put_number(mark.source.0);
            }
            if let Some(name) = self.first_name {
                out.put_number(name.as_u64());
            }
            if let Some(names) = self.due_queues {
                out.put_bytes(names);
            }
        }
        out.put_number(u64::from(self.body.start));
        out.put_number(u64::from(self.body.end - self.body.start));
    }
}

impl<'a> Death<'a> {
    fn encode(&self, out: &mut Vec<u8>) {
        out.put_str(self.queue);
        out.put_u8(self.reason.code());
        out.put_number(self.count);
        out.put_number(self.time.0);
        out.put_str(self.address);
        out.put_number(self.keys.len() as u64);
        for key in &self.keys {
            out.put_str(key);
        }
        out.put_str(self.last_address);
        out.put_option(self.expires, |out, at| out.put_number(at.0));
        out.put_option(self.cause, |out, cause| out.put_str(cause));
    }

    fn decode(reader: &mut ByteReader<'a>) -> Result<Death<'a>, Undecodable> {
        let queue = reader.str()?;
        let reason = DeathReason::from_code(reader.u8()?)?;
        let count = reader.number()?;
        let time = Millis(reader.number()?);
        let address = reader.str()?;
        let keys = (0..reader.count()?)
            .map(|_| reader.str())
            .collect::<Result<Vec<_>, _>>()?;
        let last_address = reader.str()?;
        let expires = reader.option(|r| r.number().map(Millis))?;
        let cause = reader.option(ByteReader::str)?;
        Ok(Death {
            queue,
            reason,
            count,
            time,
            address,
            keys,
            last_address,
            expires,
            cause,
        })
    }
}

/// A decoded record that borrows from the stored bytes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Record<'a> {
    pub envelope: Envelope<'a>,
    /// The whole message in its native format.
    pub native: &'a [u8],
}

impl<'a> Record<'a> {
    /// Without decoding the record.
    #[inline]
    pub fn language_of(bytes: &[u8]) -> Option<Language> {
        match bytes {
            [MESSAGE_VERSION, _, _, language, ..] => Some(Language(*language)),
            _ => None,
        }
    }

    /// Decodes a stored record. Allocates only for deaths and additional keys, which few messages
    /// have.
    pub fn decode(bytes: &'a [u8]) -> Result<Record<'a>, Undecodable> {
        let mut reader = ByteReader::new(bytes);
        if reader.u8()? != MESSAGE_VERSION {
            return Err(Undecodable("record version"));
        }
        let flags = u16::from_le_bytes([reader.u8()?, reader.u8()?]);
        let has = |bit: u16| flags & bit != 0;
        let language = Language(reader.u8()?);
        if flags & !(PERSISTENT | NAMESPACE) == 0 {
            return Record::decode_plain(reader, language, flags);
        }
        let priority = if has(PRIORITY) {
            Some(reader.u8()?)
        } else {
            None
        };
        let received = Millis(reader.number()?);
        let expires = if has(EXPIRES) {
            Some(Millis(reader.number()?))
        } else {
            None
        };
        let delivery_time = if has(DELIVERY_TIME) {
            Some(Millis(reader.number()?))
        } else {
            None
        };
        let namespace = if has(NAMESPACE) {
            NamespaceId(reader.number()?)
        } else {
            NamespaceId::default()
        };
        let address = reader.str()?;
        let key = reader.str()?;
        let partition = if has(PARTITION) {
            Some(reader.u32()?)
        } else {
            None
        };
        let origin = if has(ORIGIN) {
            let raw = reader.number()?;
            Some(MessageRef::from_u64(raw).ok_or(Undecodable("origin"))?)
        } else {
            None
        };
        let group = if has(MESSAGE_GROUP) {
            Some(MessageGroup::decode(&mut reader)?)
        } else {
            None
        };
        let copies = if has(COPY_KEYS) {
            CopyKeys::decode(&mut reader)?
        } else {
            CopyKeys::default()
        };
        let (attempts, deaths) = if has(HISTORY) {
            let attempts = reader.u32()?;
            let deaths = (0..reader.count()?)
                .map(|_| Death::decode(&mut reader))
                .collect::<Result<_, _>>()?;
            (attempts, deaths)
        } else {
            (0, Vec::new())
        };
        let schedule = if has(SCHEDULE) {
            Some(reader.bytes()?)
        } else {
            None
        };
        let parts = if has(PARTS) {
            Some(reader.bytes()?)
        } else {
            None
        };
        let annotations = if has(ANNOTATIONS) {
            Some(reader.bytes()?)
        } else {
            None
        };
        let copy_label = if has(COPY_LABEL) {
            Some(reader.number()?)
        } else {
            None
        };
        let (is_packed, filter_value) = if has(STREAM) {
            (reader.flag()?, reader.option(ByteReader::str)?)
        } else {
            (false, None)
        };
        let (replay, first_name, due_queues) = if has(FURTHER) {
            decode_further(&mut reader)?
        } else {
            (None, None, None)
        };
        let (body, native) = decode_native(reader)?;
        let envelope = Envelope {
            language,
            persistent: has(PERSISTENT),
            priority,
            received,
            expires,
            delivery_time,
            namespace,
            address,
            key,
            partition,
            origin,
            message_group: group,
            copy_keys: copies,
            attempts,
            deaths,
            schedule,
            parts,
            annotations,
            copy_label,
            is_packed,
            filter_value,
            replay,
            first_name,
            due_queues,
            body,
        };
        Ok(Record { envelope, native })
    }

    /// Most records have no optional field, and each delivery decodes one.
    #[inline(always)]
    fn decode_plain(
        mut reader: ByteReader<'a>,
        language: Language,
        flags: u16,
    ) -> Result<Record<'a>, Undecodable> {
        let received = Millis(reader.number()?);
        let namespace = match flags & NAMESPACE {
            0 => NamespaceId::default(),
            _ => NamespaceId(reader.number()?),
        };
        let (address, key) = (reader.str()?, reader.str()?);
        let (body, native) = decode_native(reader)?;
        let envelope = Envelope {
            persistent: flags & PERSISTENT != 0,
            namespace,
            body,
            ..Envelope::new(language, address, key, received)
        };
        Ok(Record { envelope, native })
    }

    /// [`Envelope::replay`] of a stored record. Other records are not decoded.
    pub(crate) fn replay_mark(bytes: &[u8]) -> Option<ReplayMark> {
        let [_, low, high] = *bytes.first_chunk()?;
        let has_further = u16::from_le_bytes([low, high]) & FURTHER != 0;
        has_further.then(|| Record::decode(bytes).ok()?.envelope.replay)?
    }

    pub fn to_bytes(&self) -> Vec<u8> {
        let mut out = Vec::new();
        self.envelope.encode(&mut out);
        out.extend_from_slice(self.native);
        out
    }

    #[inline]
    pub fn body(&self) -> &'a [u8] {
        &self.native[self.envelope.body.start as usize..self.envelope.body.end as usize]
    }
}

/// The range of the body, and the native bytes.
#[inline(always)]
fn decode_native(mut reader: ByteReader<'_>) -> Result<(Range<u32>, &[u8]), Undecodable> {
    let (start, length, native) = (reader.u32()?, reader.u32()?, reader.rest());
    let end = start.checked_add(length);
    let end = end.filter(|end| *end as usize <= native.len());
    Ok((start..end.ok_or(Undecodable("body"))?, native))
}

type FurtherFields<'a> = (Option<ReplayMark>, Option<MessageRef>, Option<&'a [u8]>);

#[cold]
fn decode_further<'a>(reader: &mut ByteReader<'a>) -> Result<FurtherFields<'a>, Undecodable> {
    let flags = reader.number()?;
    if flags == 0 || flags & !(REPLAY | FIRST_NAME | DUE_QUEUES) != 0 {
        return Err(Undecodable("record flags"));
    }
    let (mut replay, mut first_name) = (None, None);
    if flags & REPLAY != 0 {
        replay = Some(ReplayMark {
            number: reader.number()?,
            source: QueueId::decode(reader)?,
        });
    }
    if flags & FIRST_NAME != 0 {
        first_name = Some(MessageRef::from_u64(reader.number()?).ok_or(Undecodable("first name"))?);
    }
    let due_queues = (flags & DUE_QUEUES != 0).then(|| reader.bytes());
    Ok((replay, first_name, due_queues.transpose()?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::{Index, ShardId};
    use crate::message_group::{MessageGroupKey, MessageGroupStep};

    fn full() -> Envelope<'static> {
        Envelope {
            persistent: true,
            priority: Some(0),
            expires: Some(Millis(99)),
            delivery_time: Some(Millis(98)),
            namespace: NamespaceId(300),
            partition: Some(3),
            origin: Some(MessageRef::new(ShardId::LOG, Index(7), 3)),
            copy_keys: CopyKeys {
                cc: vec!["c1", "c2"],
                bcc: vec!["h"],
            },
            message_group: Some(MessageGroup {
                key: MessageGroupKey(u64::MAX),
                step: MessageGroupStep::Closes,
            }),
            attempts: 2,
            deaths: vec![Death {
                queue: "jobs",
                reason: DeathReason::Expired,
                count: 2,
                time: Millis(5),
                address: "a",
                keys: vec!["k", ""],
                last_address: "b",
                expires: Some(Millis(6)),
                cause: Some("why"),
            }],
            body: 1..3,
            ..Envelope::new(Language(1), "orders", "k.1", Millis(12))
        }
    }

    #[test]
    fn an_envelope_round_trips() {
        for envelope in [
            full(),
            Envelope {
                schedule: Some(b"when"),
                parts: Some(b"\x01p"),
                annotations: Some(b"why"),
                copy_label: Some(300),
                is_packed: true,
                filter_value: Some("red"),
                replay: Some(ReplayMark {
                    number: 7,
                    source: QueueId(300),
                }),
                first_name: Some(MessageRef::new(ShardId::LOG, Index(9), 1)),
                due_queues: Some(b"\x01q"),
                body: 0..4,
                ..Envelope::new(Language(2), "", "q", Millis(1))
            },
        ] {
            let mut bytes = Vec::new();
            envelope.encode(&mut bytes);
            bytes.extend_from_slice(b"abcd");
            let record = Record::decode(&bytes).unwrap();
            assert_eq!(record.envelope, envelope);
            assert_eq!(record.native, b"abcd");
            assert_eq!(record.body().len(), envelope.body.len());
        }
    }

    #[test]
    fn the_bytes_of_an_envelope_stay_the_same() {
        let plain = Envelope {
            body: 1..3,
            ..Envelope::new(Language(2), "", "q", Millis(300))
        };
        for (envelope, golden) in [
            (plain, "01 0000 02 ac02 00 0171 01 02"),
            (
                full(),
                "01 ff03 01 00 0c 63 62 ac02 066f7264657273 036b2e31 03 83e001 \
                 ffffffffffffffffff01 03 02026331026332 010168 02 01 046a6f6273 02 02 05 0161 \
                 02016b00 0162 01 06 0103776879 01 02",
            ),
        ] {
            let mut bytes = Vec::new();
            envelope.encode(&mut bytes);
            let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
            assert_eq!(hex, golden.replace(' ', ""));
        }
    }

    #[test]
    fn a_truncated_record_is_undecodable() {
        let mut bytes = Vec::new();
        full().encode(&mut bytes);
        let whole = bytes.len();
        bytes.extend_from_slice(b"abc");
        for end in 0..whole + 3 {
            assert!(Record::decode(&bytes[..end]).is_err(), "cut at {end}");
        }
        assert!(Record::decode(&bytes).is_ok());
    }
}
