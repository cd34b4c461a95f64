//! Reads all partitions of a topic of this broker, from their oldest messages on.

use std::collections::BTreeSet;

use broker::command_batch::{Command, PartitionRead};
use broker::event::{CommandAnswer, Event, PartitionBounds, ReadResult};
use broker::id::{AddressId, NamespaceId, PartitionId, Position, Token};
use broker::topology::Address;
use gateway::frontend::Context;

use super::bookmark::{BookmarkSession, SourceIdentity};
use super::lanes::Lanes;
use crate::end::{EndResult, EndState, LinkEnd, LinkFault, Source, SourceOutcome, SourceReceipt};
use crate::end_context::EndContext;

const READ_MESSAGES_MAX: usize = 256;
const READ_BYTES_MAX: u32 = 256 << 10;
const READ_WAIT_MS: u64 = 600_000;
/// How often it looks for new partitions, and for the deletion of the topic.
const CHECK_MS: u64 = 5_000;

pub struct PartitionSource {
    namespace: NamespaceId,
    topic: String,
    address: AddressId,
    bookmark: BookmarkSession,
    lanes: Lanes,
    /// By lane.
    partitions: Vec<PartitionId>,
    is_ready: bool,
}

impl PartitionSource {
    pub fn new(namespace: NamespaceId, topic: &str, identity: SourceIdentity) -> PartitionSource {
        PartitionSource {
            namespace,
            topic: topic.to_owned(),
            address: AddressId(0),
            bookmark: BookmarkSession::new(identity),
            lanes: Lanes::default(),
            partitions: Vec::new(),
            is_ready: false,
        }
    }

    fn find<'t>(&self, cx: &Context<'t>) -> EndResult<&'t Address> {
        let names = cx.topology.scope(self.namespace);
        let found = names
            .address(&self.topic)
            .filter(|it| it.spec.partitions.is_some())
            .filter(|_| !names.is_restoring_address(&self.topic));
        let missing = || LinkFault::new(format!("there is no topic {:?}", self.topic));
        found.map(|address| &**address).ok_or_else(missing)
    }

    /// Adds the partitions that are new.
    fn check(&mut self, cx: &mut EndContext<'_, '_>) -> EndResult {
        cx.start_timer(CHECK_MS);
        let address = self.find(cx.cx)?;
        if address.id != self.address {
            return Err(LinkFault::new(format!(
                "topic {:?} was deleted",
                self.topic
            )));
        }
        let known: BTreeSet<_> = self.partitions.iter().copied().collect();
        for (group, partitions) in address.spec.partition_groups() {
            let all =
                (0..partitions.count()).map(|number| PartitionId::new(address.id, group, number));
            for partition in all.filter(|partition| !known.contains(partition)) {
                let (lane, _) = self.lanes.add(&partition.number.to_string())?;
                self.partitions.push(partition);
                let token = Token(lane.into());
                cx.command(self.bookmark.session, Command::Bounds { token, partition });
            }
        }
        Ok(())
    }

    /// The lane's end leaves out the holes after `next`, so that the distance to it is the backlog.
    fn measured(&mut self, lane: u32, next: Position, bounds: &PartitionBounds) {
        let end = next.0.saturating_add(bounds.estimate_from(next));
        self.lanes.measured(lane, end);
    }

    fn take(&mut self, lane: u32, result: &ReadResult, cx: &mut EndContext<'_, '_>) -> EndResult {
        self.measured(lane, result.next, &result.bounds);
        for (position, message) in &result.messages {
            if cx.room() == 0 {
                return Ok(());
            }
            let unreadable =
                || LinkFault::new(format!("the message at offset {position} cannot be read"));
            let mut record = cx.cx.record(*message).ok_or_else(unreadable)?;
            record.envelope.partition = Some(lane);
            cx.take_record(self.lanes.take(lane, position.0), &record, false);
        }
        self.lanes.move_to(lane, result.next.0);
        Ok(())
    }
}

impl LinkEnd for PartitionSource {
    fn start(&mut self, cx: &mut EndContext<'_, '_>) -> EndResult {
        self.address = self.find(cx.cx)?.id;
        self.bookmark.qualify(self.address.0);
        self.bookmark.start(cx);
        Ok(())
    }

    fn state(&self) -> EndState<'_> {
        EndState::new(self.is_ready, None)
    }

    fn event(&mut self, event: Event, cx: &mut EndContext<'_, '_>) -> EndResult {
        match event {
            Event::Read { token, result, .. } => self.take(token.0 as u32, &result, cx)?,
            Event::Done {
                token,
                result: Ok(CommandAnswer::Bounds(bounds)),
                ..
            } => {
                let lane = token.0 as u32;
                self.lanes
                    .move_to(lane, self.lanes.next(lane).max(bounds.first.0));
                self.measured(lane, Position(self.lanes.next(lane)), &bounds);
            }
            other => {
                if let Some(found) = self.bookmark.event(other, cx)? {
                    self.lanes = Lanes::new(found.offsets);
                    self.check(cx)?;
                }
            }
        }
        if !self.is_ready && cx.attempt.timer.is_some() && self.lanes.is_measured() {
            self.is_ready = true;
            cx.link.plan.measured(self.lanes.backlog().unwrap_or(0));
        }
        Ok(())
    }

    fn tick(&mut self, cx: &mut EndContext<'_, '_>) -> EndResult {
        self.check(cx)
    }

    fn finish(&mut self, cx: &mut EndContext<'_, '_>) -> EndResult {
        self.bookmark
            .write(self.lanes.take_unlogged(), Vec::new(), cx);
        while self.is_ready
            && let Some(next) = self.lanes.next_read(cx.room(), READ_MESSAGES_MAX)
        {
            let read = PartitionRead {
                group: None,
                partition: self.partitions[next.lane as usize],
                offset: Position(next.offset),
                messages_max: next.messages_max as u32,
                bytes_max: READ_BYTES_MAX,
                tags: None,
                filter: None,
                wait_until: Some(cx.cx.now.plus(READ_WAIT_MS)),
            };
            let token = Token(next.lane.into());
            cx.command(self.bookmark.session, Command::Read { token, read });
        }
        Ok(())
    }

    fn stop(&mut self, cx: &mut EndContext<'_, '_>) {
        self.bookmark
            .write(self.lanes.take_unlogged(), Vec::new(), cx);
    }
}

impl Source for PartitionSource {
    fn settle(
        &mut self,
        receipt: SourceReceipt,
        outcome: SourceOutcome,
        _cx: &mut EndContext<'_, '_>,
    ) {
        self.lanes.settle(receipt, outcome);
    }

    fn advance(&mut self, receipt: SourceReceipt) {
        self.lanes.advance(receipt);
    }

    fn can_stage(&self) -> bool {
        true
    }

    fn stage(&mut self, receipts: &[SourceReceipt], cx: &mut EndContext<'_, '_>) {
        self.bookmark
            .write(self.lanes.stage(receipts), Vec::new(), cx);
    }

    fn backlog(&self) -> Option<u64> {
        self.lanes.backlog().filter(|_| self.is_ready)
    }
}
