//! Stores a large body without a copy: the buffer in which it has arrived becomes the log entry.
//!
//! ```text
//! upload      | padding | frame header | body | further input |
//! log entry        | envelope | header | body | trailer |
//! ```
//!
//! The owner of an upload lends it to the batch, and publishes slices of it as usual. The record is written with a
//! gap for the body. When the batch is executed, the owner has dropped the upload, and the rest of the record is
//! written around the body.
//!
//! A body is [copied later](crate::late_bodies) if its upload is still shared then, or if its log entry has another
//! large body, or too much in front of it.

use std::ops::{Deref, Range};
use std::sync::{Arc, Weak};

use super::{BatchSlot, CommandBatch, Destinations, IndexSummary, MessageBatch};
use crate::id::ShardId;
use crate::late_bodies::BodyGap;
use crate::padded_bytes::PaddedBytes;
use crate::record::Envelope;
use crate::shared_bytes::SharedBytes;

/// A large body in the buffer in which it has arrived.
#[derive(Debug)]
pub struct UploadedBody {
    upload: Arc<Vec<u8>>,
    range: Range<usize>,
}

impl UploadedBody {
    pub fn upload(&self) -> &Arc<Vec<u8>> {
        &self.upload
    }

    pub fn share(&self) -> SharedBytes {
        SharedBytes::within(self.upload.clone(), self).expect("it is a part of its upload")
    }
}

impl Deref for UploadedBody {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.upload[self.range.clone()]
    }
}

#[derive(Debug, Default)]
pub(super) struct BatchUploads {
    lent: Weak<Vec<u8>>,
    gaps: Vec<UploadGap>,
}

/// A body that belongs at this offset in the records of a message batch.
#[derive(Debug)]
struct UploadGap {
    shard: ShardId,
    batch: usize,
    offset: usize,
    body: UploadedBody,
    /// The part of `body` that has no properties.
    content: Range<usize>,
}

impl CommandBatch {
    /// The next publishes may keep this buffer instead of copying a large body from it.
    pub fn lend_upload(&mut self, upload: &Arc<Vec<u8>>) {
        if upload.len() >= SharedBytes::LARGE_BYTES {
            self.uploads.get_or_insert_default().lent = Arc::downgrade(upload);
        }
    }

    /// `None` unless `body` is large, and most of the upload that was lent last.
    #[inline]
    pub fn uploaded(&self, body: &[u8]) -> Option<UploadedBody> {
        let upload = self.uploads.as_ref()?.lent.upgrade()?;
        let start = body.as_ptr().addr().checked_sub(upload.as_ptr().addr())?;
        let range = start..start + body.len();
        let is_kept =
            range.end <= upload.len() && SharedBytes::is_large_in(body.len(), upload.len());
        is_kept.then_some(UploadedBody { upload, range })
    }

    /// Like [`CommandBatch::uploaded`], for parts that follow each other in the upload.
    pub fn uploaded_together(&self, parts: &[&[u8]]) -> Option<UploadedBody> {
        let (last, earlier) = parts.split_last()?;
        let mut all = self.uploaded(last)?;
        for part in earlier.iter().rev().filter(|part| !part.is_empty()) {
            let start = all.range.start.checked_sub(part.len())?;
            if all.upload[start..].as_ptr() != part.as_ptr() {
                return None;
            }
            all.range.start = start;
        }
        Some(all)
    }

    /// The uploaded body among the parts of a message, and its place.
    #[cold]
    pub(super) fn uploaded_part(&self, native: &[&[u8]]) -> Option<(usize, UploadedBody)> {
        (native.iter().enumerate()).find_map(|(place, part)| Some((place, self.uploaded(part)?)))
    }

    /// Adds a record with a gap. Outside a transaction, it gets a log entry of its own.
    #[cold]
    pub(super) fn push_around(
        &mut self,
        shard: ShardId,
        (envelope, native, (place, body)): (&Envelope<'_>, &[&[u8]], (usize, UploadedBody)),
        summary: IndexSummary,
        destinations: Destinations,
    ) -> BatchSlot {
        let is_alone = self.transaction_start.is_none();
        if is_alone {
            self.read_record_bytes = None;
            self.batches[shard].push(MessageBatch::default());
        }
        let number = self.open_batch(shard);
        let batch = &mut self.batches[shard][number];
        let (before, behind) = (&native[..place], &native[place + 1..]);
        let (slot, offset) = batch.push_with_gap(
            envelope,
            (before, body.len(), behind),
            summary,
            destinations,
        );
        let start: usize = before.iter().map(|part| part.len()).sum();
        let within = |at: u32| (at as usize).saturating_sub(start).min(body.len());
        let gap = UploadGap {
            shard,
            batch: number,
            offset,
            content: within(envelope.body.start)..within(envelope.body.end),
            body,
        };
        self.uploads.get_or_insert_default().gaps.push(gap);
        if is_alone {
            self.batches[shard].push(MessageBatch::default());
        }
        BatchSlot {
            batch: number as u32,
            slot,
        }
    }

    /// Closes all gaps. No record may be read before.
    #[inline]
    pub(crate) fn adopt_uploads(&mut self) {
        if let Some(uploads) = self.uploads.take() {
            self.close_gaps(uploads.gaps);
        }
    }

    #[cold]
    fn close_gaps(&mut self, mut gaps: Vec<UploadGap>) {
        gaps.sort_by_key(|gap| (gap.shard, gap.batch));
        let mut gaps = gaps.into_iter().peekable();
        while let Some(first) = gaps.next() {
            let place = (first.shard, first.batch);
            let batch = &mut self.batches[first.shard][first.batch];
            // A transaction can have further bodies in the same log entry.
            let further = std::iter::from_fn(|| gaps.next_if(|it| (it.shard, it.batch) == place));
            let further = Vec::from_iter(further);
            let first = if further.is_empty() {
                first.adopt(batch)
            } else {
                Some(first)
            };
            if let Some(first) = first {
                let all = std::iter::once(first).chain(further);
                batch.close_gaps_late(all.map(UploadGap::into_late).collect());
            }
        }
    }
}

impl UploadGap {
    /// Makes the upload the buffer of the batch. Returns the gap if that would copy or move the body.
    fn adopt(mut self, batch: &mut MessageBatch) -> Option<UploadGap> {
        let (head, tail) = batch.records.split_at(self.offset);
        if head.len() > self.body.range.start {
            return Some(self);
        }
        match Arc::try_unwrap(self.body.upload) {
            Ok(buffer) => {
                batch.records = PaddedBytes::around(buffer, self.body.range, head, tail);
                batch.gap_bytes = 0;
                None
            }
            Err(shared) => {
                self.body.upload = shared;
                Some(self)
            }
        }
    }

    fn into_late(self) -> BodyGap {
        BodyGap {
            offset: self.offset,
            bytes: self.body.share(),
            body: self.content,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command_batch::{Destination, IfDeleted, PublishCommand, record_ranges};
    use crate::id::{Millis, QueueId, SessionId, Token};
    use crate::record::{Language, Record};

    const BODY_START: usize = 100;

    fn upload(seed: u8) -> Arc<Vec<u8>> {
        Arc::new([seed, 1, 2, 3, 4, 5, 6].repeat(200_000))
    }

    /// Publishes most of an upload between two small messages, and returns the three messages.
    fn publish(
        batch: &mut CommandBatch,
        upload: Arc<Vec<u8>>,
        head: &[u8],
        shards: &[ShardId],
    ) -> Vec<Vec<u8>> {
        let destinations = Vec::from_iter(
            shards
                .iter()
                .map(|shard| Destination::Queue(QueueId::new(1, *shard))),
        );
        let command = PublishCommand {
            token: None,
            envelope: &Envelope::new(Language(1), "", "q", Millis(1)),
            destinations: &destinations,
            tag_hash: 0,
            producer: None,
            if_deleted: IfDeleted::Notify,
        };
        batch.lend_upload(&upload);
        let messages: [&[&[u8]]; 3] = [
            &[&upload[..9]],
            &[head, &upload[BODY_START..upload.len() - 2], b"tail"],
            &[b"last"],
        ];
        for native in messages {
            let envelope = &Envelope {
                body: 0..native.concat().len() as u32,
                ..command.envelope.clone()
            };
            let command = PublishCommand {
                envelope,
                ..command
            };
            batch.publish(SessionId::default(), command, native);
        }
        messages.map(|native| native.concat()).into()
    }

    fn filled(batch: &mut CommandBatch) -> CommandBatch {
        let mut batch = batch.take();
        for shard in ShardId::ALL {
            (batch.batches[shard].iter_mut()).for_each(MessageBatch::fill_bodies);
        }
        batch
    }

    fn stored(batch: &CommandBatch, shard: ShardId) -> Vec<&[u8]> {
        let records = batch.batches[shard]
            .iter()
            .flat_map(|it| record_ranges(&it.heads).map(|range| &it.records[range]));
        records
            .map(|record| Record::decode(record).unwrap().native)
            .collect()
    }

    #[test]
    fn a_record_is_whole_with_any_head_and_in_both_shards() {
        for head_bytes in [0, 50, BODY_START, 5000] {
            let mut batch = CommandBatch::default();
            let sent = publish(&mut batch, upload(0), &vec![9; head_bytes], &ShardId::ALL);
            let batch = filled(&mut batch);
            assert!(
                ShardId::ALL
                    .iter()
                    .all(|shard| stored(&batch, *shard) == sent),
                "{head_bytes}"
            );
        }
    }

    #[test]
    fn the_bodies_of_a_transaction_stay_in_one_log_entry() {
        let mut batch = CommandBatch::default();
        batch.begin(SessionId::default());
        let sent =
            [7, 8, 9].map(|seed| publish(&mut batch, upload(seed), b"head", &[ShardId::LOG]));
        batch.commit(SessionId::default(), Token(1));
        let batch = filled(&mut batch);
        assert_eq!(batch.batches[ShardId::LOG].len(), 1);
        assert!(stored(&batch, ShardId::LOG) == sent.concat());
    }
}
