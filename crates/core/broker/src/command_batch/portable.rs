//! Commands outside of their batch, so that a [worker](crate::workers) can keep them and send them to another node.

use std::borrow::Cow;

use super::{BatchSlot, Command, CommandBatch, IfDeleted, MessageHead, record_ranges};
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
    pub record: Cow<'a, [u8]>,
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

    /// # Panics
    /// If a publish has a producer or extras, or would create its queue.
    pub fn into_portable(mut self) -> Vec<(SessionId, PortableCommand<'static>)> {
        self.adopt_uploads();
        let mut batches = self.batches.map(|batches| {
            Vec::from_iter(batches.into_iter().map(|mut batch| {
                batch.fill_bodies();
                (Vec::from_iter(record_ranges(&batch.heads)), batch)
            }))
        });
        let mut copy = |shard: ShardId, copies: PerShard<Option<BatchSlot>>| {
            let place = copies[shard]?;
            let (ranges, batch) = &mut batches[shard][place.batch as usize];
            let slot = usize::from(place.slot);
            let record = if ranges.len() == 1 && batch.records.len() >= SharedBytes::LARGE_BYTES {
                // A copy would double the memory of a large message.
                std::mem::take(&mut batch.records).into_vec()
            } else {
                batch.records[ranges[slot].clone()].to_vec()
            };
            Some(PortableCopy {
                head: batch.heads[slot].clone(),
                record: record.into(),
            })
        };
        let mut portable = |command| match command {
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
                || Record::decode(&record).is_err()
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
