//! Sends the messages of one source to the server, one batch at a time.

use std::ops::Range;

use api::restore::{
    BYTES_MAX, MESSAGES_MAX, RestoreRequest, RestoredMessage, RestoredRecord, StoredBatch,
};
use base64::prelude::{BASE64_STANDARD, Engine};
use broker::id::Position;
use cli::failure::CommandFailure;
use engine::backup_reader::BackupReader;

use super::link::ServerLink;
use super::room::DiskRoom;
use super::source::{IndexedMessage, MessageSource, SourceIndex, next_chunk};
use crate::backup::error::USE_INTACT_COPY;
use crate::backup::progress::Progress;

/// What has become of the messages of all sources.
#[derive(Default)]
pub struct CopiedMessages {
    pub restored: u64,
    pub present: u64,
    pub earlier: u64,
    pub expired: u64,
    pub damaged: u64,
    /// The labels of the sources whose offsets do not fit their target.
    pub without_offsets: Vec<String>,
}

/// Why a copy has ended early.
enum CopyFault {
    /// The other sources can still be copied.
    Target(String),
    Server(CommandFailure),
}

struct SourceCopy<'c> {
    link: &'c ServerLink<'c>,
    room: &'c DiskRoom<'c>,
    source: &'c MessageSource,
    total: &'c mut CopiedMessages,
    /// The first position of the run of messages that the batch continues. A run has one priority, and no damage.
    from: Option<u64>,
    batch: Vec<RestoredMessage>,
    batch_bytes: usize,
    uploads: Vec<RestoreRequest>,
}

/// Returns why the target has not got all that it lacks.
pub fn copy<'l>(
    link: &'l ServerLink<'l>,
    room: &'l DiskRoom<'l>,
    reader: &BackupReader,
    source: &MessageSource,
    again: bool,
    progress: &Progress,
    total: &mut CopiedMessages,
) -> Result<Option<String>, CommandFailure> {
    let mut copy = SourceCopy {
        link,
        room,
        source,
        total,
        from: None,
        batch: Vec::new(),
        batch_bytes: 0,
        uploads: Vec::new(),
    };
    match copy.run(reader, again, progress) {
        Ok(()) => Ok(None),
        Err(CopyFault::Target(why)) => Ok(Some(why)),
        Err(CopyFault::Server(failure)) => Err(failure),
    }
}

impl SourceCopy<'_> {
    fn run(
        &mut self,
        reader: &BackupReader,
        again: bool,
        progress: &Progress,
    ) -> Result<(), CopyFault> {
        let (source, transfer) = (self.source, self.source.transfer.clone());
        let handled: Vec<Range<u64>> = self.ask(&[RestoreRequest::Begin { transfer, again }])?;
        // Only its record tells whether a delayed message belongs to the source.
        let is_shared = matches!(source.index, SourceIndex::Delayed { .. });
        let is_handled = |it: &IndexedMessage| {
            !is_shared && handled.iter().any(|range| range.contains(&it.position))
        };
        let (mut messages, mut damage) = (source.index.messages(reader).peekable(), None);
        while messages.peek().is_some() {
            let chunk = next_chunk(&mut messages);
            let wanted = chunk.iter().flatten().filter(|it| !is_handled(it));
            let records = reader.read(wanted.map(|it| it.message));
            for message in chunk {
                let found = message.and_then(|message| {
                    if is_handled(&message) {
                        return Ok(Some((message, None)));
                    }
                    let record = source.index.record(reader, &records, &message)?;
                    Ok(record.map(|record| (message, Some(record.to_bytes()))))
                });
                match found {
                    Ok(Some((message, record))) => {
                        progress.add(message.bytes);
                        self.add(message, record.as_deref())?;
                    }
                    Ok(None) => {}
                    Err(why) => {
                        // An intact copy of the backup can still restore this message.
                        self.end_run()?;
                        self.total.damaged += 1;
                        damage.get_or_insert(why);
                    }
                }
            }
        }
        self.end_run()?;
        if let Some(why) = damage {
            return Err(CopyFault::Target(format!(
                "the backup is damaged: {why}; {USE_INTACT_COPY}"
            )));
        }
        let (transfer, offsets) = (source.transfer.clone(), source.offsets.clone());
        let fit: bool = self.ask(&[RestoreRequest::Finish { transfer, offsets }])?;
        if !fit && !source.offsets.is_empty() {
            self.total.without_offsets.push(source.label.clone());
        }
        Ok(())
    }

    /// A message that an earlier restore has handled has no record.
    fn add(&mut self, message: IndexedMessage, record: Option<&[u8]>) -> Result<(), CopyFault> {
        let band = |position| Position(position).band();
        if self
            .from
            .is_some_and(|from| band(from) != band(message.position))
        {
            self.end_run()?;
        }
        self.from.get_or_insert(message.position);
        let Some(record) = record else {
            self.total.earlier += 1;
            return Ok(());
        };
        if self.batch.len() == MESSAGES_MAX || self.batch_bytes + record.len() > BYTES_MAX {
            self.send()?;
        }
        self.batch_bytes += record.len();
        let record = self.encode(record);
        self.batch.push(RestoredMessage {
            position: message.position,
            message: message.message.as_u64(),
            record,
            detail: message.detail,
        });
        Ok(())
    }

    fn encode(&mut self, record: &[u8]) -> RestoredRecord {
        if record.len() <= BYTES_MAX {
            return RestoredRecord::Inline(BASE64_STANDARD.encode(record));
        }
        // Commands on other members must not have the same id.
        let id = getrandom::u64().unwrap_or(std::process::id().into());
        let offsets = (0..).step_by(BYTES_MAX);
        for (offset, part) in offsets.zip(record.chunks(BYTES_MAX)) {
            let bytes = BASE64_STANDARD.encode(part);
            self.uploads
                .push(RestoreRequest::Upload { id, offset, bytes });
        }
        let bytes = record.len();
        RestoredRecord::Uploaded { id, bytes }
    }

    fn end_run(&mut self) -> Result<(), CopyFault> {
        self.send()?;
        self.from = None;
        Ok(())
    }

    fn send(&mut self) -> Result<(), CopyFault> {
        let Some(from) = self.from.filter(|_| !self.batch.is_empty()) else {
            return Ok(());
        };
        self.room
            .check(self.batch_bytes as u64)
            .map_err(CopyFault::Target)?;
        let mut requests = std::mem::take(&mut self.uploads);
        requests.push(RestoreRequest::Store {
            transfer: self.source.transfer.clone(),
            from,
            messages: std::mem::take(&mut self.batch),
        });
        self.batch_bytes = 0;
        let stored: StoredBatch = self.ask(&requests)?;
        self.total.restored += stored.restored;
        self.total.present += stored.present;
        self.total.earlier += stored.earlier;
        self.total.expired += stored.expired;
        match stored.full {
            Some(why) => Err(CopyFault::Target(format!(
                "{why}; make room, or raise the limit, and the same command continues the restore"
            ))),
            None => Ok(()),
        }
    }

    fn ask<T: serde::de::DeserializeOwned>(
        &self,
        requests: &[RestoreRequest],
    ) -> Result<T, CopyFault> {
        let answer = self.link.try_ask(requests).map_err(CopyFault::Server)?;
        answer.map_err(CopyFault::Target)
    }
}
