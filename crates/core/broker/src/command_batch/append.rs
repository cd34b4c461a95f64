//! Appends to a stream: packs messages into records, in the layout of the log.

use std::ops::Range;
use std::sync::Arc;

use super::{CommandBatch, Destination, Destinations, IndexSummary, MessageBatch, MessageHead};
use crate::id::{QueueId, SessionId, ShardId, Token};
use crate::index_entry::EntryFlags;
use crate::record::Envelope;
use crate::streams::{PackedMessages, PackedPlace, StreamCommand};

/// A record takes no more messages when it has reached this size. A reader loads it as a whole.
const RECORD_BYTES: usize = 64 << 10;
/// The records that one [`AppendedEntry`] can begin.
const ENTRY_RECORDS_MAX: usize =
    PackedMessages::BYTES_MAX / RECORD_BYTES + (u16::MAX / PackedPlace::MESSAGES_MAX) as usize + 2;

#[derive(Clone, Copy, Debug)]
pub struct StreamAppend<'a> {
    /// Answered by `Done` when all messages are durable, or the originals of duplicates; else with a refusal of all.
    pub token: Token,
    pub stream: QueueId,
    /// That of all messages. Its language must be one that [`Records`](crate::event::Records) can read unchecked.
    pub envelope: &'a Envelope<'a>,
    /// The [bookmark](crate::streams::StreamTracking) with the last publishing id. An entry whose id is not above
    /// that is a duplicate, and is not stored.
    pub publisher: Option<&'a Arc<str>>,
}

/// Messages that are stored all or none.
#[derive(Clone, Copy, Debug)]
pub struct AppendedEntry<'a> {
    pub publishing_id: u64,
    pub filter_value: Option<&'a str>,
    pub messages: AppendedMessages<'a>,
}

#[derive(Clone, Copy, Debug)]
pub enum AppendedMessages<'a> {
    One(&'a [u8]),
    Packed(PackedMessages<'a>),
}

/// The records of an append that are in one log entry.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AppendedRecords {
    /// Only the last part of an append has it. It is refused if an earlier one is.
    pub(crate) token: Option<Token>,
    pub(crate) stream: QueueId,
    pub(crate) batch: u32,
    pub(crate) slots: Range<usize>,
    pub(crate) publisher: Option<Arc<str>>,
    /// Of a publisher: the ascending ids, each with the number of messages up to the end of its entry.
    pub(crate) ids: Vec<(u64, u64)>,
    /// Messages that were left out because an earlier entry of the append has a higher id.
    pub(crate) repeated: u64,
}

impl CommandBatch {
    /// Stores messages in a stream without routing them. They are copied, and not read.
    ///
    /// # Panics
    /// In a transaction.
    pub fn append<'e>(
        &mut self,
        session: SessionId,
        append: StreamAppend<'_>,
        entries: impl IntoIterator<Item = AppendedEntry<'e>>,
    ) {
        assert!(
            self.transaction_start.is_none(),
            "an append is no part of a transaction"
        );
        let (mut entries, mut last_id) = (entries.into_iter().peekable(), None);
        loop {
            let number = self.open_batch(ShardId::LOG);
            let mut packer = RecordPacker::new(append, &mut self.batches[ShardId::LOG][number]);
            let (first, mut ids, mut repeated) = (packer.batch.heads.len(), Vec::new(), 0);
            // A repeated id needs no room. So each further part has a new message, and shares the refusals.
            while let Some(entry) =
                entries.next_if(|it| packer.has_room_for(it) || Some(it.publishing_id) <= last_id)
            {
                if append.publisher.is_none() {
                    packer.add(entry);
                } else if last_id < Some(entry.publishing_id) {
                    last_id = Some(entry.publishing_id);
                    packer.add(entry);
                    ids.push((entry.publishing_id, packer.messages));
                } else {
                    repeated += match entry.messages {
                        AppendedMessages::One(_) => 1,
                        AppendedMessages::Packed(messages) => messages.count() as u64,
                    };
                }
            }
            packer.close_record();
            let is_last = entries.peek().is_none();
            let records = AppendedRecords {
                token: is_last.then_some(append.token),
                stream: append.stream,
                batch: number as u32,
                slots: first..packer.batch.heads.len(),
                publisher: append.publisher.cloned(),
                ids,
                repeated,
            };
            self.push(session, StreamCommand::Append(records).into());
            if is_last {
                return;
            }
            self.close_log_batch();
        }
    }
}

/// Writes messages to the end of a message batch.
struct RecordPacker<'p, 'e> {
    append: StreamAppend<'p>,
    batch: &'p mut MessageBatch,
    /// Where the open record begins, and the number of its messages; 0 if none is open.
    start: usize,
    packed: u16,
    filter_value: Option<&'e str>,
    /// The messages of all records.
    messages: u64,
}

impl<'p, 'e> RecordPacker<'p, 'e> {
    fn new(append: StreamAppend<'p>, batch: &'p mut MessageBatch) -> Self {
        RecordPacker {
            append,
            batch,
            start: 0,
            packed: 0,
            filter_value: None,
            messages: 0,
        }
    }

    /// Whether the entry fits into this log entry. An empty one has room for any.
    #[inline]
    fn has_room_for(&self, entry: &AppendedEntry<'_>) -> bool {
        let begun = match entry.messages {
            AppendedMessages::One(_) => 1,
            AppendedMessages::Packed(_) => ENTRY_RECORDS_MAX,
        };
        // The open record has no head yet.
        self.batch.heads.len() + 1 + begun <= MessageBatch::MESSAGES_MAX
            && self.batch.bytes() < MessageBatch::BYTES_MAX
    }

    #[inline]
    fn add(&mut self, entry: AppendedEntry<'e>) {
        let filter_value = entry.filter_value.filter(|value| !value.is_empty());
        if filter_value != self.filter_value {
            self.close_record();
            self.filter_value = filter_value;
        }
        match entry.messages {
            AppendedMessages::One(message) => self.add_message(message),
            AppendedMessages::Packed(messages) => messages.for_each(|one| self.add_message(one)),
        }
    }

    #[inline]
    fn add_message(&mut self, message: &[u8]) {
        if self.packed == 0 {
            self.open_record();
        }
        let records = self.batch.records.end_mut();
        let length = u32::try_from(message.len()).expect("a record fits 4 GB");
        records.extend_from_slice(&length.to_be_bytes());
        records.extend_from_slice(message);
        self.packed += 1;
        self.messages += 1;
        if self.packed == PackedPlace::MESSAGES_MAX || records.len() - self.start >= RECORD_BYTES {
            self.close_record();
        }
    }

    fn open_record(&mut self) {
        self.start = self.batch.records.len();
        let envelope = Envelope {
            is_packed: true,
            filter_value: self.filter_value,
            body: 0..0,
            ..self.append.envelope.clone()
        };
        envelope.encode(self.batch.records.end_mut());
    }

    fn close_record(&mut self) {
        if self.packed == 0 {
            return;
        }
        let messages = std::mem::take(&mut self.packed);
        let place = PackedPlace::first(messages, self.filter_value.unwrap_or_default());
        let size = u32::try_from(self.batch.records.len() - self.start);
        self.batch.heads.push(MessageHead {
            size: size.expect("a record fits 4 GB"),
            summary: IndexSummary {
                flags: EntryFlags::PERSISTENT.with(EntryFlags::PACKED),
                tag_hash: place.0,
                is_extended: true,
                ..IndexSummary::default()
            },
            destinations: Destinations::One(Destination::Queue(self.append.stream)),
        });
    }
}
