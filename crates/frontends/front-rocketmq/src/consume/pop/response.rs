//! Writes the answer to a pop or a peek.
//!
//! The client builds the handle of a new message from the header. A redelivered one has its handle in `POP_CK`:
//! it may be far behind the others, and a batch of acks has a bit for each offset from the start in the handle.

use std::fmt::Write;
use std::sync::Arc;

use broker::command_batch::{
    LeaseCommand, LeaseReceipt, LeaseTake, TakeMode, TakeOrder, TakeResult, TakenMessage,
};
use broker::id::SessionId;
use broker::refusal::Refusal;
use declarations::rocketmq::error::RocketmqError;
use declarations::rocketmq::topic;
use formats::convert::to_rocketmq::RocketmqLocation;
use formats::rocketmq::body::fits_frame;
use gateway::common_limits;
use gateway::frontend::Context;
use remoting::ResponseCode;
use remoting::header::pop::PopMessageResponse;
use remoting::message::RemotingRecord;
use remoting::message::properties::name;

use super::ORDERED_REVIVE_QUEUE;
use super::lite::leased_queue_id;
use crate::connection::{Responder, RocketmqScope, UNSENT_BYTES_MAX};
use crate::consume::filter_charges::FilterCharge;
use crate::consume::{RocketmqConsumer, delivery};

/// A pop or a peek in progress.
#[derive(Debug)]
pub struct PopRequest {
    pub(super) take: LeaseTake,
    topic: Arc<str>,
    _filter_charge: FilterCharge,
}

impl PopRequest {
    pub(super) fn new(take: &LeaseTake, topic: Arc<str>, charge: FilterCharge) -> PopRequest {
        let take = take.clone();
        PopRequest {
            take,
            topic,
            _filter_charge: charge,
        }
    }

    /// `None` for a peek.
    fn invisible_ms(&self) -> Option<u64> {
        match self.take.mode {
            TakeMode::Lease { duration_ms, .. } => Some(duration_ms),
            TakeMode::Peek | TakeMode::Watch => None,
        }
    }

    /// Takes out the messages that fit no frame, and ends their leases: they would come again for ever.
    pub(super) fn skip_too_large(
        &self,
        session: SessionId,
        taken: &mut TakeResult,
        scope: &mut RocketmqScope<'_, '_>,
    ) {
        let records = &taken.records;
        let is_too_large = |one: &mut TakenMessage| !fits_frame(&records[one.record.clone()]);
        for one in taken.messages.extract_if(.., is_too_large) {
            delivery::report_skipped(
                session,
                (&self.topic, one.partition, one.position),
                scope.cx,
            );
            let receipt = LeaseReceipt {
                group: self.take.source.group,
                partition: one.partition,
                positions: one.position..one.position.next(),
                stamp: taken.stamp,
            };
            let ack = LeaseCommand::Acknowledge {
                token: None,
                receipt,
            };
            if self.invisible_ms().is_some()
                && let Ok(ack) = scope.caller.rights().permit(ack.into(), scope.cx)
            {
                scope.cx.commands.push(session, ack);
            }
        }
    }

    fn is_ordered(&self) -> bool {
        self.take.order != TakeOrder::Free
    }

    /// Clients look the offsets of a retry topic up under another mark.
    fn mark(&self) -> u8 {
        self.topic.starts_with(topic::RETRY_PREFIX).into()
    }

    fn header(&self, taken: &TakeResult, has_counts: bool) -> PopMessageResponse<'static> {
        let header = PopMessageResponse {
            rest_num: taken.rest as i64,
            ..PopMessageResponse::default()
        };
        let Some(invisible_ms) = self.invisible_ms() else {
            return header;
        };
        let (mut starts, mut offsets, mut counts) = (String::new(), String::new(), String::new());
        let mark = self.mark();
        // Writing to a string cannot fail.
        for of_queue in taken
            .messages
            .chunk_by(|one, next| one.partition == next.partition)
        {
            let queue = leased_queue_id(of_queue[0].partition);
            let new = of_queue.iter().find(|one| one.first_taken.is_none());
            let start = new.unwrap_or(&of_queue[0]).position;
            let separator = if starts.is_empty() { "" } else { ";" };
            let _ = write!(starts, "{separator}{mark} {queue} {start}");
            let _ = write!(
                offsets,
                "{separator}{mark} {queue} {}",
                of_queue[0].position
            );
            for one in &of_queue[1..] {
                let _ = write!(offsets, ",{}", one.position);
            }
            if has_counts {
                let fewest = of_queue.iter().map(|one| one.redeliveries).min();
                let _ = write!(counts, "{separator}{mark} {queue} {}", fewest.unwrap_or(0));
                for one in of_queue.iter().filter(|one| one.redeliveries > 0) {
                    let _ = write!(
                        counts,
                        ";{mark} qo{queue}%{} {}",
                        one.position, one.redeliveries
                    );
                }
            }
        }
        PopMessageResponse {
            pop_time: taken.stamp.0 as i64,
            invisible_time: invisible_ms as i64,
            revive_qid: if self.is_ordered() {
                ORDERED_REVIVE_QUEUE
            } else {
                0
            },
            start_offset_info: Some(starts.into()),
            msg_offset_info: Some(offsets.into()),
            order_count_info: has_counts.then(|| counts.into()),
            ..header
        }
    }
}

impl RocketmqConsumer {
    pub fn popped(
        &mut self,
        responder: Responder,
        pop: &PopRequest,
        taken: &TakeResult,
        scope: &mut RocketmqScope<'_, '_>,
    ) {
        let header = pop.header(taken, pop.is_ordered() || scope.caller.identity.is_grpc);
        if pop.invisible_ms().is_some() {
            self.count_pull(taken.messages.len(), scope);
        }
        if taken.messages.is_empty() {
            let budget = scope.cx.connections.output_budget_mut();
            let was_held = taken.rest > 0 && budget.is_some_and(|it| it.is_rationing());
            // A pop is repeated, but a tool would believe that the queue is empty.
            if was_held && pop.invisible_ms().is_none() {
                let busy = RocketmqError::retry_later(common_limits::OUTPUT.name);
                return refuse(responder, &busy.at(common_limits::OUTPUT), scope.cx);
            }
            let code = match pop.invisible_ms() {
                Some(_) => ResponseCode::PollingTimeout,
                None => ResponseCode::PullNotFound,
            };
            return responder.fields_under(code, Some("NO_MESSAGE_IN_QUEUE"), &header, scope.cx);
        }
        // The messages come again when their leases expire.
        if scope.cx.connections.unsent(responder.session) > UNSENT_BYTES_MAX {
            let busy = RocketmqError::busy("unsent bytes on this connection");
            return refuse(responder, &busy, scope.cx);
        }
        let (settings, broker_group) =
            (&scope.shared.settings, pop.take.source.first.broker_group());
        let (host, own_host) = (scope.caller.host, settings.own_host());
        let (mut bytes, mut redelivered) = (0, 0);
        let conversion = scope.cx.read_conversions(pop.take.source.group.0);
        let size = taken.records.len();
        responder.fields_and_body(Some("FOUND"), &header, size, scope.cx, |out, _| {
            let body_start = out.len();
            for one in &taken.messages {
                let place = RocketmqLocation {
                    topic: &pop.topic,
                    queue_id: leased_queue_id(one.partition),
                    queue_offset: one.position.0 as i64,
                    message: one.message,
                    host,
                    own_host,
                };
                let start = out.len();
                let record = &taken.records[one.record.clone()];
                delivery::append_shared(record, &place, conversion(one.message), out);
                if one.first_taken.is_some() {
                    let handle = format!(
                        "{offset} {} {} {} {} {} {} {offset}",
                        header.pop_time,
                        header.invisible_time,
                        header.revive_qid,
                        pop.mark(),
                        settings.broker_name(broker_group),
                        place.queue_id,
                        offset = one.position,
                    );
                    mark_redelivered(out, start, one, &handle);
                    redelivered += 1;
                }
            }
            bytes = out.len() - body_start;
        });
        if pop.invisible_ms().is_some() {
            self.count_receipts(redelivered, 0, scope);
            let (shared, now) = (&mut *scope.shared, scope.cx.now);
            let source = pop.take.source;
            shared.meter_delivered(
                source.first.address,
                source.group,
                taken.messages.len(),
                bytes,
            );
            let user = || shared.connections.user(responder.session);
            let topics = &mut shared.traffic.of_mut(broker_group).topics;
            topics.add_pulled(
                pop.take.source.first.address,
                pop.take.source.group,
                taken.messages.len(),
                bytes,
                now,
                user,
            );
        }
    }
}

/// Rewrites the record at the end of `out`.
fn mark_redelivered(out: &mut Vec<u8>, start: usize, taken: &TakenMessage, handle: &str) {
    let written = out.split_off(start);
    let Ok((mut record, _)) = RemotingRecord::decode(&written) else {
        return out.extend_from_slice(&written);
    };
    let redeliveries = i32::try_from(taken.redeliveries).unwrap_or(i32::MAX);
    record.reconsume_times = record.reconsume_times.saturating_add(redeliveries);
    let first = taken.first_taken.unwrap_or_default().0.to_string();
    let added = [
        (name::POP_CK, handle),
        (name::FIRST_POP_TIME, first.as_str()),
    ];
    // If the properties have no room, the client builds the handle.
    if record.encode_appending(&added, out).is_err() && record.encode(out).is_err() {
        out.extend_from_slice(&written);
    }
}

pub(super) fn error(refusal: &Refusal) -> RocketmqError {
    match refusal {
        Refusal::LimitReached { .. } => {
            RocketmqError::new(ResponseCode::PollingFull, refusal.to_string())
        }
        Refusal::NotFound { .. } => deleted(RocketmqError::from(refusal).code),
        other => other.into(),
    }
}

pub(super) fn deleted(code: ResponseCode) -> RocketmqError {
    RocketmqError::new(code, "the topic or the group has been deleted")
}

/// Refuses a request, with the header fields that clients decode before they check the code.
pub(super) fn refuse(responder: Responder, refused: &RocketmqError, cx: &mut Context<'_>) {
    let header = PopMessageResponse::default();
    responder.record_error(refused, cx);
    responder.fields_under(refused.code, Some(&refused.remark), &header, cx);
}
