//! Records and heads of f290469.
//!
//! ```text
//! record: version 1 | flags | language | priority | received | [expires] | address | key
//!         | [partition] | [origin] | [message group] | [copies] | attempts | deaths…
//!         | body start | body length | native bytes to the end
//! head:   index flags | optional expiry | tag hash | destinations…
//! ```

use broker::bytes::{ByteReader, Undecodable};
use broker::command_batch::{Destination, Destinations, IndexSummary, MessageHead};
use broker::id::{MessageRef, Millis, PartitionId, QueueId};
use broker::index_entry::EntryFlags;
use broker::message_group::{MessageGroup, MessageGroupKey, MessageGroupStep};
use broker::record::{CopyKeys, Death, DeathReason, Envelope, Language, Record};
use formats::language::StoredLanguage;

use super::topology::AddressIds;

const PERSISTENT: u8 = 1;
const EXPIRES: u8 = 2;
const PARTITION: u8 = 4;
const ORIGIN: u8 = 8;
const MESSAGE_GROUP: u8 = 16;
const COPY_KEYS: u8 = 32;

/// In the first byte of the property flags of an AMQP message.
const AMQP_HAS_PRIORITY: u8 = 8;

/// What heads and index entries say about a translated record.
#[derive(Clone, Copy)]
pub(super) struct RecordSummary {
    pub record_bytes: u32,
    pub body_bytes: u32,
    pub priority: Option<u8>,
}

impl RecordSummary {
    fn of(record: &Record<'_>, record_bytes: usize) -> RecordSummary {
        RecordSummary {
            record_bytes: record_bytes as u32,
            body_bytes: record.envelope.body.len() as u32,
            priority: record.envelope.priority,
        }
    }
}

/// Encodes a record in the present format, and checks that the result reads the same.
pub(super) fn encode(record: &Record<'_>) -> Result<(Vec<u8>, RecordSummary), Undecodable> {
    let mut new = Vec::new();
    record.envelope.encode(&mut new);
    new.extend_from_slice(record.native);
    if Record::decode(&new)? != *record {
        return Err(Undecodable("translation of a record"));
    }
    let summary = RecordSummary::of(record, new.len());
    Ok((new, summary))
}

/// The summary alone, without copying the message.
pub(super) fn summary(old: &[u8]) -> Result<RecordSummary, Undecodable> {
    let record = decode(old)?;
    let mut envelope = Vec::new();
    record.envelope.encode(&mut envelope);
    Ok(RecordSummary::of(
        &record,
        envelope.len() + record.native.len(),
    ))
}

pub(super) fn decode(bytes: &[u8]) -> Result<Record<'_>, Undecodable> {
    let reader = &mut ByteReader::new(bytes);
    if reader.u8()? != 1 {
        return Err(Undecodable("record version"));
    }
    let (flags, language, priority) = (reader.u8()?, Language(reader.u8()?), reader.u8()?);
    let has = |bit: u8| flags & bit != 0;
    let received = millis(reader)?;
    let expires = has(EXPIRES).then(|| millis(reader)).transpose()?;
    let mut envelope = Envelope::new(language, reader.str()?, reader.str()?, received);
    envelope.persistent = has(PERSISTENT);
    envelope.expires = expires;
    envelope.partition = has(PARTITION).then(|| reader.u32()).transpose()?;
    if has(ORIGIN) {
        let origin = MessageRef::from_u64(reader.number()?);
        envelope.origin = Some(origin.ok_or(Undecodable("origin"))?);
    }
    envelope.message_group = has(MESSAGE_GROUP).then(|| group(reader)).transpose()?;
    if has(COPY_KEYS) {
        let (cc, bcc) = (texts(reader)?, texts(reader)?);
        envelope.copy_keys = CopyKeys { cc, bcc };
    }
    envelope.attempts = reader.u32()?;
    for _ in 0..reader.count()? {
        envelope.deaths.push(death(reader)?);
    }
    let start = reader.u32()?;
    let end = start.checked_add(reader.u32()?);
    envelope.body = start..end.ok_or(Undecodable("body"))?;
    let native = reader.rest();
    // An absent priority was stored as 4; only the native part tells the two apart.
    let has_priority = match language == StoredLanguage::Amqp.id() {
        true => native
            .first()
            .is_some_and(|flags| flags & AMQP_HAS_PRIORITY != 0),
        false => language == StoredLanguage::Openwire.id(),
    };
    envelope.priority = has_priority.then_some(priority);
    Ok(Record { envelope, native })
}

fn millis(reader: &mut ByteReader<'_>) -> Result<Millis, Undecodable> {
    reader.number().map(Millis)
}

fn texts<'a>(reader: &mut ByteReader<'a>) -> Result<Vec<&'a str>, Undecodable> {
    (0..reader.count()?).map(|_| reader.str()).collect()
}

fn group(reader: &mut ByteReader<'_>) -> Result<MessageGroup, Undecodable> {
    Ok(MessageGroup {
        key: MessageGroupKey(reader.number()?),
        step: match reader.u8()? {
            1 => MessageGroupStep::Opens,
            2 => MessageGroupStep::Continues,
            3 => MessageGroupStep::Closes,
            _ => return Err(Undecodable("message group step")),
        },
    })
}

fn death<'a>(reader: &mut ByteReader<'a>) -> Result<Death<'a>, Undecodable> {
    Ok(Death {
        queue: reader.str()?,
        reason: match reader.u8()? {
            1 => DeathReason::Rejected,
            2 => DeathReason::Expired,
            3 => DeathReason::Overflow,
            4 => DeathReason::AttemptsExhausted,
            _ => return Err(Undecodable("death reason")),
        },
        count: reader.number()?,
        time: millis(reader)?,
        address: reader.str()?,
        keys: texts(reader)?,
        last_address: reader.str()?,
        expires: reader.option(millis)?,
        cause: reader.option(ByteReader::str)?,
    })
}

/// Decodes the meta of a head.
pub(super) fn head(
    old: &[u8],
    record: RecordSummary,
    ids: &AddressIds,
) -> Result<MessageHead, Undecodable> {
    let reader = &mut ByteReader::new(old);
    let summary = IndexSummary {
        flags: EntryFlags(reader.u8()?),
        expires: reader.option(millis)?,
        tag_hash: reader.u32()?,
        priority: record.priority,
        body_size: record.body_bytes,
        is_extended: false,
        is_omitted: false,
    };
    let destinations = (0..reader.count()?).map(|_| destination(reader, ids));
    Ok(MessageHead {
        size: record.record_bytes,
        summary,
        destinations: Destinations::Many(destinations.collect::<Result<_, _>>()?),
    })
}

fn destination(reader: &mut ByteReader<'_>, ids: &AddressIds) -> Result<Destination, Undecodable> {
    Ok(match reader.u8()? {
        1 => Destination::Queue(QueueId(reader.number()?)),
        2 => Destination::Partition(PartitionId {
            address: ids.read(reader)?,
            number: reader.u32()?,
        }),
        3 => Destination::Timer(millis(reader)?),
        _ => return Err(Undecodable("destination")),
    })
}
