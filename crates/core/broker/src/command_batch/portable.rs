//! Commands outside of their batch, so that a [worker](crate::workers) can keep them and send them to another node.

use std::ops::Deref;
use std::sync::Arc;

use super::message_batch::BatchSize;
use super::{
    BatchSlot, Command, CommandBatch, IfDeleted, MessageBatch, MessageHead, record_ranges,
};
use crate::bytes::Undecodable;
use crate::id::{SessionId, ShardId, Token};
use crate::per_shard::PerShard;
use crate::record::Record;
use crate::shared_bytes::SharedBytes;
use crate::workers::PublishNumbers;

#[derive(Clone, PartialEq, Debug)]
pub enum PortableCommand<'a> {
    /// It has at least one copy.
    Publish {
        token: Option<Token>,
        logged: Option<PortableCopy<'a>>,
        volatile: Option<PortableCopy<'a>>,
    },
    Other(Command),
}

/// A message with its destinations in one shard.
#[derive(Clone, PartialEq, Debug)]
pub struct PortableCopy<'a> {
    pub head: MessageHead,
    pub record: PortableRecord<'a>,
}

#[derive(Clone, Debug)]
pub enum PortableRecord<'a> {
    /// It has come from another process, and is not checked yet.
    Received(&'a [u8]),
    /// It keeps all records of its message batch in memory.
    Shared(SharedBytes),
}

impl PortableRecord<'_> {
    /// The same bytes, which keep no others in memory unless they fill most of their buffer.
    pub fn detached(&self) -> SharedBytes {
        match self {
            PortableRecord::Shared(bytes) if bytes.is_large() => bytes.clone(),
            PortableRecord::Shared(_) | PortableRecord::Received(_) => {
                SharedBytes::whole(Arc::new(self.to_vec()))
            }
        }
    }
}

impl Deref for PortableRecord<'_> {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        match self {
            PortableRecord::Received(bytes) => bytes,
            PortableRecord::Shared(bytes) => bytes,
        }
    }
}

impl PartialEq for PortableRecord<'_> {
    fn eq(&self, other: &Self) -> bool {
        **self == **other
    }
}

impl CommandBatch {
    /// The log will note how far its publishes were executed. They were routed on another node.
    pub fn of_worker(numbers: PublishNumbers) -> CommandBatch {
        CommandBatch {
            numbers: Some(numbers),
            routed_at: Some(0),
            ..CommandBatch::default()
        }
    }

    /// No record is copied.
    ///
    /// # Panics
    /// If a publish has a producer or extras, or would create its queue.
    pub fn into_portable(mut self) -> Vec<(SessionId, PortableCommand<'static>)> {
        self.adopt_uploads();
        let batches = self.batches.map(|batches| {
            Vec::from_iter(batches.into_iter().map(|mut batch| {
                batch.fill_bodies();
                let (mut buffer, padding) = batch.records.into_parts();
                // Only the records are charged.
                if buffer.capacity() > 2 * buffer.len() {
                    buffer.shrink_to_fit();
                }
                let ranges = Vec::from_iter(record_ranges(&batch.heads));
                (Arc::new(buffer), padding, ranges, batch.heads)
            }))
        });
        let copy = |shard: ShardId, copies: PerShard<Option<BatchSlot>>| {
            let place = copies[shard]?;
            let (buffer, padding, ranges, heads) = &batches[shard][place.batch as usize];
            let slot = usize::from(place.slot);
            let record = &buffer[*padding..][ranges[slot].clone()];
            let record = SharedBytes::within(buffer.clone(), record).expect("it is in its buffer");
            Some(PortableCopy {
                head: heads[slot].clone(),
                record: PortableRecord::Shared(record),
            })
        };
        let portable = |command| match command {
            Command::Publish {
                token,
                omits_confirm: false,
                copies,
                producer: None,
                if_deleted: IfDeleted::Notify,
                extras: None,
            } => PortableCommand::Publish {
                token,
                logged: copy(ShardId::LOG, copies),
                volatile: copy(ShardId::VOLATILE, copies),
            },
            Command::Publish { .. } => panic!("this publish cannot leave its process"),
            other => PortableCommand::Other(other),
        };
        let commands = self.commands.into_iter();
        Vec::from_iter(commands.map(|(session, command)| (session, portable(command))))
    }

    /// Adds the commands of [`CommandBatch::into_portable`]. After an error, the batch must not be executed.
    pub fn extend_portable(
        &mut self,
        commands: Vec<(SessionId, PortableCommand<'_>)>,
    ) -> Result<(), Undecodable> {
        self.reserve_for(&commands);
        for (session, command) in commands {
            match command {
                PortableCommand::Publish {
                    token,
                    logged,
                    volatile,
                } => self.push_copies(session, token, [logged, volatile])?,
                PortableCommand::Other(command) => self.push_other(session, command)?,
            }
        }
        match self.transaction_start {
            None => Ok(()),
            Some(_) => Err(Undecodable("transaction")),
        }
    }

    /// A growing batch would be copied again and again. A transaction begins another one.
    fn reserve_for(&mut self, commands: &[(SessionId, PortableCommand<'_>)]) {
        self.commands.reserve(commands.len());
        let mut sizes = PerShard::<BatchSize>::default();
        for (_, command) in commands {
            let by_shard = match command {
                PortableCommand::Publish {
                    logged, volatile, ..
                } => [logged, volatile],
                PortableCommand::Other(Command::Begin | Command::BeginTooLarge) => break,
                PortableCommand::Other(_) => continue,
            };
            for (shard, copy) in ShardId::ALL.into_iter().zip(by_shard) {
                let size = &mut sizes[shard];
                if let Some(copy) = copy
                    && size.messages < MessageBatch::MESSAGES_MAX
                    && size.record_bytes < MessageBatch::BYTES_MAX
                {
                    size.messages += 1;
                    size.record_bytes += copy.record.len();
                }
            }
        }
        for shard in ShardId::ALL {
            if sizes[shard].messages > 0 {
                self.batches[shard].push(MessageBatch::with_space(sizes[shard]));
            }
        }
    }

    fn push_other(&mut self, session: SessionId, command: Command) -> Result<(), Undecodable> {
        match (command, self.transaction_start) {
            (begin @ (Command::Begin | Command::BeginTooLarge), None) => {
                self.begin(session);
                self.copies.is_exceeded = matches!(begin, Command::BeginTooLarge);
            }
            (Command::Commit { token }, Some(_)) => self.commit(session, token),
            (Command::Begin | Command::BeginTooLarge | Command::Commit { .. }, _) => {
                return Err(Undecodable("transaction"));
            }
            (Command::Publish { .. }, _) => return Err(Undecodable("publish")),
            (command, _) => self.push(session, command),
        }
        Ok(())
    }

    fn push_copies(
        &mut self,
        session: SessionId,
        token: Option<Token>,
        by_shard: [Option<PortableCopy<'_>>; 2],
    ) -> Result<(), Undecodable> {
        if by_shard.iter().all(Option::is_none) {
            return Err(Undecodable("publish"));
        }
        let mut copies = PerShard::default();
        for (shard, copy) in ShardId::ALL.into_iter().zip(by_shard) {
            let Some(PortableCopy { head, record }) = copy else {
                continue;
            };
            let destinations = head.destinations.as_slice();
            if head.size as usize != record.len()
                || destinations.iter().any(|it| it.shard() != shard)
                || matches!(record, PortableRecord::Received(it) if Record::decode(it).is_err())
            {
                return Err(Undecodable("publish"));
            }
            if destinations.len() > 1 {
                self.charge_destinations(destinations.len(), shard == ShardId::LOG);
            }
            let number = self.open_batch(shard);
            let batch = &mut self.batches[shard][number];
            batch.records.end_mut().extend_from_slice(&record);
            copies[shard] = Some(BatchSlot {
                batch: number as u32,
                slot: batch.push_head(head),
            });
        }
        let publish = Command::Publish {
            token,
            omits_confirm: false,
            copies,
            producer: None,
            if_deleted: IfDeleted::Notify,
            extras: None,
        };
        self.push(session, publish);
        Ok(())
    }
}
