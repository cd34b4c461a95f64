//! Pulls all queues of a topic, from their oldest messages on.
//!
//! The bookmark decides where a queue continues. The offsets of the consumer group count only for a queue that the
//! bookmark lacks. They are updated all the same, so that RocketMQ's tools show the backlog.

use std::collections::BTreeMap;

use broker::event::Event;
use broker::id::SessionId;
use broker::record::{Envelope, Record};
use formats::language::StoredLanguage;
use formats::rocketmq::body::body_range;
use remoting::header::Header;
use remoting::header::offset::{OffsetResponse, QueryConsumerOffset, UpdateConsumerOffset};
use remoting::header::pull::{PullMessage, PullMessageResponse, pull_flag};
use remoting::message::{RemotingRecord, sys_flag};
use remoting::{CommandRef, RequestCode, ResponseCode};

use super::brokers::{BrokerQueues, PeerReply, TopicBrokers, TopicUse};
use super::expired::{end_of_expired, is_stray};
use crate::end::{EndResult, EndState, LinkEnd, LinkFault, Source, SourceOutcome, SourceReceipt};
use crate::end_context::EndContext;
use crate::ends::RemotePeer;
use crate::ends::bookmark::{BookmarkSession, SourceIdentity};
use crate::ends::lanes::{LaneRead, Lanes};
use crate::transport::Transport;

/// Brokers return no more by default.
const PULL_MESSAGES_MAX: usize = 32;
/// The delay of the group's offsets.
const COMMIT_MS: u64 = 1_000;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum QueueRequest {
    Offset,
    /// A pull that checks the permissions and finds the end of the queue. Its message is pulled again.
    Probe,
    Pull,
    Commit,
    /// Ends a pull whose answer was [stray](super::expired).
    Statistics,
}

struct PulledQueue {
    broker: usize,
    id: i32,
    /// What the group has.
    committed: Option<u64>,
    is_committing: bool,
}

pub struct RocketmqSource {
    brokers: TopicBrokers<(u32, QueueRequest)>,
    group: Option<String>,
    bookmark: BookmarkSession,
    lanes: Lanes,
    /// By lane.
    queues: Vec<PulledQueue>,
    /// The number of lanes of each broker.
    counts: BTreeMap<usize, u32>,
    /// The first requests of new lanes.
    starting: Vec<(u32, QueueRequest)>,
    /// They wait for a connection.
    unsent_pulls: Vec<LaneRead>,
    is_ready: bool,
}

impl RocketmqSource {
    /// Without a group, it uses one of its own.
    pub fn new(
        name_servers: Vec<RemotePeer>,
        topic: &str,
        group: Option<String>,
        identity: SourceIdentity,
    ) -> RocketmqSource {
        RocketmqSource {
            brokers: TopicBrokers::new(name_servers, topic, TopicUse::Read),
            group,
            bookmark: BookmarkSession::new(identity),
            lanes: Lanes::default(),
            queues: Vec::new(),
            counts: BTreeMap::new(),
            starting: Vec::new(),
            unsent_pulls: Vec::new(),
            is_ready: false,
        }
    }

    /// Adds the queues that are new. A queue that has gone fails its next pull.
    fn routed(&mut self, route: BrokerQueues) -> EndResult {
        for (broker, count) in route {
            let known = self.counts.entry(broker).or_default();
            for id in *known..count {
                let (lane, stored) = self
                    .lanes
                    .add(&format!("{id} {}", self.brokers.name(broker)))?;
                self.queues.push(PulledQueue {
                    broker,
                    id: id.cast_signed(),
                    committed: None,
                    is_committing: false,
                });
                self.starting.push((
                    lane,
                    stored.map_or(QueueRequest::Offset, |_| QueueRequest::Probe),
                ));
                *known = id + 1;
            }
        }
        Ok(())
    }

    /// Returns false if the broker is not connected yet.
    fn ask(
        &mut self,
        request: QueueRequest,
        read: LaneRead,
        cx: &mut EndContext<'_, '_>,
    ) -> EndResult<bool> {
        let PulledQueue {
            broker,
            id: queue_id,
            ..
        } = self.queues[read.lane as usize];
        if !self.brokers.connect(broker, cx) {
            return Ok(false);
        }
        let (topic, purpose) = (self.brokers.topic.clone().into(), (read.lane, request));
        let group = self.group.as_deref().unwrap_or_default();
        let offset = read.offset.cast_signed();
        match request {
            QueueRequest::Offset => {
                let set_zero_if_not_found = Some(false);
                let header = QueryConsumerOffset {
                    consumer_group: group.into(),
                    topic,
                    queue_id,
                    set_zero_if_not_found,
                };
                self.brokers.call(
                    broker,
                    (RequestCode::QueryConsumerOffset, &header, &[]),
                    purpose,
                    cx,
                )?;
            }
            QueueRequest::Statistics => self.brokers.ask_statistics(broker, purpose, cx)?,
            QueueRequest::Commit => {
                let header = UpdateConsumerOffset {
                    consumer_group: group.into(),
                    topic,
                    queue_id,
                    commit_offset: offset,
                };
                self.brokers.call(
                    broker,
                    (RequestCode::UpdateConsumerOffset, &header, &[]),
                    purpose,
                    cx,
                )?;
            }
            QueueRequest::Probe | QueueRequest::Pull => {
                let waits = if request == QueueRequest::Pull {
                    pull_flag::SUSPEND
                } else {
                    0
                };
                let header = PullMessage {
                    queue_id,
                    queue_offset: offset,
                    max_msg_nums: read.messages_max as i32,
                    ..self.brokers.pull_header(group, waits)
                };
                self.brokers.call(
                    broker,
                    (RequestCode::PullMessage, &header, &[]),
                    purpose,
                    cx,
                )?;
            }
        }
        Ok(true)
    }

    fn fault(&self, lane: u32, reason: impl std::fmt::Display) -> LinkFault {
        let queue = &self.queues[lane as usize];
        self.brokers
            .fault(queue.broker, format!("queue {}: {reason}", queue.id))
    }

    fn answered(
        &mut self,
        (lane, request): (u32, QueueRequest),
        response: &CommandRef<'_>,
        cx: &mut EndContext<'_, '_>,
    ) -> EndResult {
        use ResponseCode::{
            PullNotFound, PullOffsetMoved, PullRetryImmediately, QueryNotFound, Success,
        };
        let PulledQueue { broker, id, .. } = self.queues[lane as usize];
        match (request, response.response_code()) {
            (QueueRequest::Pull, Some(Success))
                if self.lanes.next(lane) == 0
                    && is_stray(response.body, &self.brokers.topic, id) =>
            {
                (self.brokers).ask_statistics(broker, (lane, QueueRequest::Statistics), cx)?;
            }
            (QueueRequest::Statistics, _) => {
                let end = end_of_expired(response, id).map_err(|it| self.fault(lane, it))?;
                self.lanes.measured(lane, end);
                self.lanes.move_to(lane, end);
            }
            (QueueRequest::Offset, Some(Success)) => {
                let header = OffsetResponse::parse(&response.ext)
                    .map_err(|error| self.fault(lane, error))?;
                self.lanes
                    .move_to(lane, header.offset.max(0).unsigned_abs());
                self.starting.push((lane, QueueRequest::Probe));
            }
            (QueueRequest::Offset, Some(QueryNotFound)) => {
                self.starting.push((lane, QueueRequest::Probe))
            }
            (QueueRequest::Commit, Some(Success)) => {
                self.queues[lane as usize].is_committing = false
            }
            (
                QueueRequest::Probe | QueueRequest::Pull,
                Some(code @ (Success | PullNotFound | PullRetryImmediately | PullOffsetMoved)),
            ) => {
                let header = PullMessageResponse::parse(&response.ext)
                    .map_err(|error| self.fault(lane, error))?;
                if header.offset_delta.is_some() {
                    return Err(self.fault(lane, "static topics are not supported"));
                }
                self.lanes
                    .measured(lane, header.max_offset.max(0).unsigned_abs());
                let is_complete = code != Success
                    || (request == QueueRequest::Pull && self.take(lane, response.body, cx)?);
                if is_complete {
                    self.lanes
                        .move_to(lane, header.next_begin_offset.max(0).unsigned_abs());
                }
                self.is_ready |= self.lanes.is_measured();
            }
            _ => return Err(self.fault(lane, response.refusal())),
        }
        Ok(())
    }

    /// Returns whether the window had room for all messages.
    fn take(
        &mut self,
        lane: u32,
        mut records: &[u8],
        cx: &mut EndContext<'_, '_>,
    ) -> EndResult<bool> {
        while !records.is_empty() {
            if cx.room() == 0 {
                return Ok(false);
            }
            let (stored, size) =
                RemotingRecord::decode(records).map_err(|error| self.fault(lane, error))?;
            stored
                .check_body()
                .map_err(|error| self.fault(lane, error))?;
            if stored.sys_flag & (sys_flag::NEED_UNWRAP | sys_flag::INNER_BATCH) != 0 {
                return Err(self.fault(lane, "topics that store whole batches are not supported"));
            }
            let offset = u64::try_from(stored.queue_offset).ok();
            let offset = offset.filter(|offset| *offset >= self.lanes.next(lane));
            let offset = offset
                .ok_or_else(|| self.fault(lane, "a message has an offset that was not pulled"))?;
            let (native, rest) = records.split_at(size);
            let tag = stored.properties().tags().unwrap_or_default();
            let envelope = Envelope {
                persistent: true,
                partition: Some(lane),
                body: body_range(native),
                ..Envelope::new(
                    StoredLanguage::Rocketmq.id(),
                    &self.brokers.topic,
                    tag,
                    cx.cx.now,
                )
            };
            cx.take_record(
                self.lanes.take(lane, offset),
                &Record { envelope, native },
                false,
            );
            records = rest;
        }
        Ok(true)
    }

    /// Returns whether the group will have all offsets.
    fn commit(&mut self, cx: &mut EndContext<'_, '_>) -> EndResult<bool> {
        let mut is_complete = true;
        for lane in 0..self.queues.len() as u32 {
            let (queue, offset) = (&self.queues[lane as usize], self.lanes.settled(lane));
            if queue.committed.unwrap_or(0) == offset {
                continue;
            }
            let read = LaneRead {
                lane,
                offset,
                messages_max: 0,
            };
            if queue.is_committing || !self.brokers.is_connected(queue.broker) {
                is_complete = false;
            } else if self.ask(QueueRequest::Commit, read, cx)? {
                let queue = &mut self.queues[lane as usize];
                (queue.committed, queue.is_committing) = (Some(offset), true);
            }
        }
        Ok(is_complete)
    }
}

impl LinkEnd for RocketmqSource {
    fn start(&mut self, cx: &mut EndContext<'_, '_>) -> EndResult {
        self.bookmark.start(cx);
        Ok(())
    }

    fn state(&self) -> EndState<'_> {
        EndState::new(self.is_ready, None)
    }

    fn event(&mut self, event: Event, cx: &mut EndContext<'_, '_>) -> EndResult {
        if let Some(found) = self.bookmark.event(event, cx)? {
            self.group.get_or_insert(found.unique_name);
            self.lanes = Lanes::new(found.offsets);
            self.brokers.dial(cx);
        }
        Ok(())
    }

    fn transport(&mut self) -> Option<&mut dyn Transport> {
        Some(&mut self.brokers)
    }

    fn received(
        &mut self,
        session: SessionId,
        bytes: &[u8],
        cx: &mut EndContext<'_, '_>,
    ) -> EndResult<usize> {
        let (mut done, was_ready) = (0, self.is_ready);
        while let Some((size, reply)) = self.brokers.read(session, &bytes[done..], cx)? {
            done += size;
            match reply {
                PeerReply::Nothing => {}
                PeerReply::Route(route) => self.routed(route)?,
                PeerReply::Answer(purpose, response) => self.answered(purpose, &response, cx)?,
            }
        }
        if self.is_ready && !was_ready {
            cx.link.plan.measured(self.lanes.backlog().unwrap_or(0));
            // The last attempt may have ended before its last commit.
            cx.start_timer(COMMIT_MS);
        }
        Ok(done)
    }

    fn tick(&mut self, cx: &mut EndContext<'_, '_>) -> EndResult {
        if !self.commit(cx)? {
            cx.start_timer(COMMIT_MS);
        }
        Ok(())
    }

    fn finish(&mut self, cx: &mut EndContext<'_, '_>) -> EndResult {
        self.bookmark
            .write(self.lanes.take_unlogged(), Vec::new(), cx);
        for (lane, request) in std::mem::take(&mut self.starting) {
            let read = LaneRead {
                lane,
                offset: self.lanes.next(lane),
                messages_max: 1,
            };
            if !self.ask(request, read, cx)? {
                self.starting.push((lane, request));
            }
        }
        let mut pulls = std::mem::take(&mut self.unsent_pulls);
        let room = if self.is_ready { cx.room() } else { 0 };
        pulls.extend(std::iter::from_fn(|| {
            self.lanes.next_read(room, PULL_MESSAGES_MAX)
        }));
        for read in pulls {
            if !self.ask(QueueRequest::Pull, read, cx)? {
                self.unsent_pulls.push(read);
            }
        }
        Ok(())
    }

    fn stop(&mut self, cx: &mut EndContext<'_, '_>) {
        self.bookmark
            .write(self.lanes.take_unlogged(), Vec::new(), cx);
        if self.is_ready {
            self.queues
                .iter_mut()
                .for_each(|queue| queue.is_committing = false);
            // The bookmark has the offsets, whatever fails here.
            let _ = self.commit(cx);
        }
    }
}

impl Source for RocketmqSource {
    fn settle(
        &mut self,
        receipt: SourceReceipt,
        outcome: SourceOutcome,
        cx: &mut EndContext<'_, '_>,
    ) {
        self.lanes.settle(receipt, outcome);
        cx.start_timer(COMMIT_MS);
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
