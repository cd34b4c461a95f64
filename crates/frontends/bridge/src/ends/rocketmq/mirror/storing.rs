//! The commands of a mirror to this broker, and their answers.

use broker::command_batch::{Command, Destination, IfDeleted, PartitionRead, PublishCommand};
use broker::event::{CommandAnswer, Event, PartitionBounds};
use broker::id::{PartitionId, Position, Token};
use broker::offsets::OffsetOwner;
use broker::record::Envelope;
use formats::language::StoredLanguage;
use formats::partition::tag_hash;
use formats::rocketmq::body::body_range;
use remoting::message::{RemotingRecord, sys_flag};

use super::MirrorSource;
use super::queue::{NOT_A_COPY, PulledRange};
use crate::end::EndResult;
use crate::end_context::EndContext;

/// The token of the command that lets a partition begin at offset 0. The others are the numbers of queues.
const PINNED: Token = Token(u64::MAX);

impl MirrorSource {
    /// Stores the records that continue the partition, or starts the partition where the source continues.
    pub(super) fn store(
        &mut self,
        number: usize,
        range: PulledRange,
        mut records: &[u8],
        cx: &mut EndContext<'_, '_>,
    ) -> EndResult {
        if cx.alarms(self.namespace).any() || cx.is_exhausted() {
            self.rest(number);
            return Ok(());
        }
        let mut continues_at = range.next;
        while !records.is_empty() {
            let decoded = RemotingRecord::decode(records);
            let (stored, size) = decoded.map_err(|error| self.fault(number, error))?;
            if stored.sys_flag & (sys_flag::NEED_UNWRAP | sys_flag::INNER_BATCH) != 0 {
                return Err(self.fault(number, "topics that store whole batches are not supported"));
            }
            let queue = &self.queues[number];
            let expected = queue.next + queue.unstored as u64;
            let offset = u64::try_from(stored.queue_offset).ok();
            let offset = offset.filter(|it| *it >= expected && stored.topic == self.brokers.topic);
            let unasked = || self.fault(number, "a message was not pulled");
            continues_at = offset.ok_or_else(unasked)?;
            if continues_at > expected {
                break;
            }
            let (native, rest) = records.split_at(size);
            self.publish(number, &stored, native, cx)?;
            records = rest;
        }
        if self.queues[number].unstored == 0 {
            self.continue_at(number, continues_at, range, cx)?;
        }
        Ok(())
    }

    /// The record keeps the source's fields. A delivery replaces them.
    fn publish(
        &mut self,
        number: usize,
        stored: &RemotingRecord<'_>,
        native: &[u8],
        cx: &mut EndContext<'_, '_>,
    ) -> EndResult {
        let queue = &mut self.queues[number];
        let (language, tag) = (StoredLanguage::Rocketmq.id(), stored.properties().tags());
        let tag = tag.unwrap_or_default();
        let envelope = Envelope {
            persistent: true,
            namespace: self.namespace,
            partition: Some(queue.partition.number),
            body: body_range(native),
            ..Envelope::new(language, &self.brokers.topic, tag, cx.cx.now)
        };
        cx.cx.names = cx.cx.topology.scope(self.namespace);
        let permit = cx
            .link
            .rights
            .permit_topic_send(&self.brokers.topic, cx.cx)?;
        let publish = PublishCommand {
            token: Some(Token(number as u64)),
            envelope: &envelope,
            destinations: &[Destination::Partition(queue.partition)],
            tag_hash: tag_hash(tag),
            producer: None,
            if_deleted: IfDeleted::Notify,
        };
        cx.cx
            .commands
            .publish(self.session, permit, publish, &[native]);
        cx.counters().forwarded_bytes += stored.body.len() as u64;
        queue.unstored += 1;
        self.unstored += 1;
        Ok(())
    }

    fn continue_at(
        &mut self,
        number: usize,
        offset: u64,
        range: PulledRange,
        cx: &mut EndContext<'_, '_>,
    ) -> EndResult {
        let queue = &mut self.queues[number];
        if queue.is_hole_before(offset, range) {
            let command = Command::SkipOffsets {
                token: Token(number as u64),
                owner: OffsetOwner::Partition(queue.partition),
                to: Position(offset),
            };
            cx.command(self.session, command);
            queue.continues_at = (offset, true);
            self.unstored += 1;
            return Ok(());
        }
        let must_start = self.queues[number].must_start_at(offset, range);
        if !must_start.map_err(|reason| self.fault(number, reason))? {
            self.rest(number);
            return Ok(());
        }
        let queue = &mut self.queues[number];
        let command = Command::StartPartition {
            token: Token(number as u64),
            partition: queue.partition,
            at: Position(offset),
        };
        cx.command(self.session, command);
        self.unstored += 1;
        let dropped = queue.copies;
        queue.continues_at = (offset, false);
        if dropped > 0 {
            let fault = self.fault(
                number,
                format!(
                    "the source has deleted the messages before offset {offset}, so {dropped} copies are dropped"
                ),
            );
            let line = format!("{}: {fault}", cx.options().label);
            cx.shared.log_lines.push(line);
        }
        Ok(())
    }

    pub(super) fn queue_event(&mut self, event: Event, cx: &mut EndContext<'_, '_>) -> EndResult {
        match event {
            Event::Stored { token, at, .. } => self.stored(token.0 as usize, at, cx)?,
            Event::Unroutable { token, .. } => {
                return Err(self.fault(token.0 as usize, "the topic was deleted here"));
            }
            // The first message shows whether it has worked.
            Event::Done { token: PINNED, .. } => {}
            Event::Done { token, result, .. } => {
                let number = token.0 as usize;
                match result.map_err(|refusal| self.fault(number, refusal))? {
                    CommandAnswer::Bounds(bounds) => self.bounds_read(number, bounds, cx),
                    _ => self.started(number, cx),
                }
            }
            Event::Read { token, result, .. } => {
                let number = token.0 as usize;
                let record = (result.messages.first()).and_then(|(_, it)| cx.cx.record(*it));
                let checked = self.queues[number].read_last(record);
                checked.map_err(|reason| self.fault(number, reason))?;
                self.unprobed.push(number);
            }
            Event::Deliver(_)
            | Event::Got { .. }
            | Event::Ready { .. }
            | Event::BrowseEnded { .. }
            | Event::Annotated { .. }
            | Event::Chunk { .. }
            | Event::Drained { .. }
            | Event::ActiveChanged { .. }
            | Event::Cancelled { .. }
            | Event::TimedOut { .. }
            | Event::Removed { .. }
            | Event::Changed(_) => {}
        }
        Ok(())
    }

    fn bounds_read(&mut self, number: usize, bounds: PartitionBounds, cx: &mut EndContext<'_, '_>) {
        let queue = &mut self.queues[number];
        (queue.copies, queue.next) = (bounds.messages, bounds.next.0);
        queue.last_offset = bounds.last.map(|it| it.0);
        if queue.next == 0 {
            // On a server whose log has gone back, a new partition would begin at a later offset.
            let (token, partition, at) = (PINNED, queue.partition, Position(0));
            cx.command(
                self.session,
                Command::StartPartition {
                    token,
                    partition,
                    at,
                },
            );
        }
        let Some(offset) = queue.last_offset else {
            return self.unprobed.push(number);
        };
        let read = PartitionRead {
            group: None,
            partition: queue.partition,
            offset: Position(offset),
            messages_max: 1,
            bytes_max: u32::MAX,
            tags: None,
            filter: None,
            wait_until: None,
        };
        let token = Token(number as u64);
        cx.command(self.session, Command::Read { token, read });
    }

    fn started(&mut self, number: usize, cx: &mut EndContext<'_, '_>) {
        let (queue, counters) = (&mut self.queues[number], cx.counters());
        let (next, keeps_copies) = queue.continues_at;
        if !keeps_copies {
            counters.forwarded = counters.forwarded.saturating_sub(queue.copies);
            (queue.copies, queue.last_offset) = (0, None);
        }
        queue.next = next;
        self.unstored -= 1;
        self.rest(number);
    }

    fn stored(
        &mut self,
        number: usize,
        at: Option<(PartitionId, Position)>,
        cx: &mut EndContext<'_, '_>,
    ) -> EndResult {
        let queue = &mut self.queues[number];
        if at != Some((queue.partition, Position(queue.next))) {
            return Err(self.fault(number, NOT_A_COPY));
        }
        queue.last_offset = Some(queue.next);
        queue.next += 1;
        queue.copies += 1;
        queue.unstored -= 1;
        self.unstored -= 1;
        cx.counters().forwarded += 1;
        if queue.unstored == 0 {
            self.rest(number);
        }
        Ok(())
    }
}
