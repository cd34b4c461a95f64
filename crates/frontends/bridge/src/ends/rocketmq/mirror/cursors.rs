//! Copies the offsets of the groups that exist here, in rounds. A cursor never passes the end of its partition.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use broker::command_batch::Command;
use broker::id::{ConsumerGroupId, Position};
use remoting::body::{GroupList, from_slice};
use remoting::header::Header;
use remoting::header::offset::{OffsetResponse, QueryConsumerOffset};
use remoting::header::topic::Topic;
use remoting::{CommandRef, RequestCode, ResponseCode};

use super::{MirrorRequest, MirrorSource};
use crate::end::EndResult;
use crate::end_context::EndContext;

/// The pause between two rounds.
const PAUSE_MS: u64 = 2_000;
const OPEN_REQUESTS_MAX: usize = 64;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum CursorRequest {
    /// The groups that read the topic at this broker.
    Groups(usize),
    /// The offset of a group in this queue.
    Offset(ConsumerGroupId, usize),
}

/// A group whose offsets at a broker are not all asked for.
struct UnaskedGroup {
    id: ConsumerGroupId,
    name: Arc<str>,
    broker: usize,
    next_queue: usize,
}

#[derive(Default)]
pub(super) struct CursorRound {
    unasked: VecDeque<UnaskedGroup>,
    open: usize,
}

impl MirrorSource {
    /// Begins a round.
    pub(super) fn ask_groups(&mut self, cx: &mut EndContext<'_, '_>) -> EndResult {
        let header = Topic {
            topic: self.brokers.topic.clone().into(),
        };
        for &broker in self.by_broker.keys() {
            if self.brokers.is_connected(broker) {
                let call = (RequestCode::QueryTopicConsumeByWho, &header, &[][..]);
                let request = MirrorRequest::Cursor(CursorRequest::Groups(broker));
                self.brokers.call(broker, call, request, cx)?;
                self.cursors.open += 1;
            }
        }
        self.ask_offsets(cx)
    }

    fn ask_offsets(&mut self, cx: &mut EndContext<'_, '_>) -> EndResult {
        while self.cursors.open < OPEN_REQUESTS_MAX
            && let Some(group) = self.cursors.unasked.front_mut()
        {
            let Some(&number) = self.by_broker[&group.broker].get(group.next_queue) else {
                self.cursors.unasked.pop_front();
                continue;
            };
            let header = QueryConsumerOffset {
                consumer_group: (&*group.name).into(),
                topic: self.brokers.topic.clone().into(),
                queue_id: group.next_queue as i32,
                set_zero_if_not_found: Some(false),
            };
            let call = (RequestCode::QueryConsumerOffset, &header, &[][..]);
            let request = MirrorRequest::Cursor(CursorRequest::Offset(group.id, number));
            self.brokers.call(group.broker, call, request, cx)?;
            group.next_queue += 1;
            self.cursors.open += 1;
        }
        if self.cursors.open == 0 {
            cx.start_timer(PAUSE_MS);
        }
        Ok(())
    }

    pub(super) fn cursor_answered(
        &mut self,
        request: CursorRequest,
        response: &CommandRef<'_>,
        cx: &mut EndContext<'_, '_>,
    ) -> EndResult {
        use ResponseCode::{QueryNotFound, SubscriptionGroupNotExist, Success};
        self.cursors.open -= 1;
        match (request, response.response_code()) {
            (CursorRequest::Groups(broker), Some(Success)) => {
                self.groups_listed(broker, response.body, cx)?;
            }
            (CursorRequest::Groups(broker), _) => {
                let reason = format!("the groups of the topic: {}", response.refusal());
                return Err(self.brokers.fault(broker, reason));
            }
            (CursorRequest::Offset(group, number), Some(Success)) => {
                let header = OffsetResponse::parse(&response.ext);
                let offset = header.map_err(|error| self.fault(number, error))?.offset;
                self.set_cursor(group, number, offset, cx);
            }
            (CursorRequest::Offset(..), Some(QueryNotFound | SubscriptionGroupNotExist)) => {}
            (CursorRequest::Offset(_, number), _) => {
                let reason = format!("the offset of a group: {}", response.refusal());
                return Err(self.fault(number, reason));
            }
        }
        self.ask_offsets(cx)
    }

    fn groups_listed(&mut self, broker: usize, body: &[u8], cx: &EndContext<'_, '_>) -> EndResult {
        let malformed = |_| (self.brokers).fault(broker, "the list of groups is malformed");
        let listed: GroupList = from_slice(body).map_err(malformed)?;
        let names = cx.cx.topology.scope(self.namespace);
        for name in BTreeSet::from_iter(listed.group_list) {
            let group = names.group(&name).map(|group| UnaskedGroup {
                id: group.id,
                name: name.as_str().into(),
                broker,
                next_queue: 0,
            });
            self.cursors.unasked.extend(group);
        }
        Ok(())
    }

    fn set_cursor(
        &self,
        group: ConsumerGroupId,
        number: usize,
        offset: i64,
        cx: &mut EndContext<'_, '_>,
    ) {
        let queue = &self.queues[number];
        if let Ok(offset) = u64::try_from(offset)
            && cx.cx.topology.group_by_id(group).is_some()
        {
            let command = Command::SetCursor {
                group,
                partition: queue.partition,
                offset: Position(offset.min(queue.next)),
            };
            cx.command(self.session, command);
        }
    }
}
