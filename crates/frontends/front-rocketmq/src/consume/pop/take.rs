//! Requests for messages: pop (200050), peek (200052), notification (200054) and the number of waiting pops (200055).

use std::sync::Arc;

use broker::command_batch::{
    LeaseCommand, LeaseSource, LeaseStart, LeaseTake, SubscriberId, TakeMode, TakeOrder,
    TakePreference,
};
use broker::id::{Millis, PartitionId};
use broker::limits_met::Limit;
use declarations::resource::Resource;
use declarations::rocketmq::attributes::{PRIORITY, has_type};
use declarations::rocketmq::error::RocketmqError;
use declarations::rocketmq::topic::{self, TopicLookup};
use gateway::access::Action;
use gateway::guard::SessionCommand;
use remoting::CommandRef;
use remoting::ResponseCode;
use remoting::body::group_attribute::PRIORITY_FACTOR;
use remoting::grpc::GrpcCancelPop;
use remoting::header::Header;
use remoting::header::pop::{
    LiteNotification, LitePop, Notification, PeekMessage, PollingInfo, PopMessage,
};

use super::receipts::invisible_ms;
use super::response::{PopRequest, deleted};
use super::{PopContinuation, lite};
use crate::connection::{Request, Responder, RocketmqScope, UNSENT_BYTES_MAX};
use crate::consume::RocketmqConsumer;
use crate::consume::offset::NEAR_MESSAGES_MAX;
use crate::consume::pull::{BYTES_MAX, HELD_MAX, HOLD_MS_MAX, MESSAGES_MAX, UNCOUNTED_MAX};
use crate::consume::selection::Selection;
use crate::coordinator::creation::RequestError;
use crate::coordinator::pending::RequestContinuation;

/// `initMode` of a group that starts with the oldest message.
const FROM_FIRST: i32 = 0;
/// A pop that arrives this long after the end of its poll time gets no messages: its client has given up.
const LATE_MS: i64 = 500;
/// As in Apache, a poll ends this much before its time, which may be the client's deadline.
const EARLY_MS: u64 = 50;

impl RocketmqConsumer {
    pub fn pop(
        &mut self,
        request: &Request<'_>,
        scope: &mut RocketmqScope<'_, '_>,
    ) -> Result<(), RequestError> {
        let header = PopMessage::parse(&request.command.ext)?;
        let (responder, now) = (request.responder, scope.cx.now);
        let messages_max = messages_max(header.max_msg_nums, responder)?;
        let duration_ms = invisible_ms(header.invisible_time, responder)?;
        let named = (&*header.consumer_group, &*header.topic, header.queue_id);
        let (mut source, topic) = pop_source(responder, named, scope)?;
        if let Some(client_id) = LitePop::parse(&request.command.ext)?.client_id {
            let config = lite::bound_group(source, scope)?;
            source = of_subscriber(source, lite::subscriber_of(&client_id, &config, scope));
        }
        let is_lite = source.subscriber.is_some();
        let born_time = broker_time(header.born_time, scope);
        let end = born_time.saturating_add(header.poll_time);
        if born_time != 0 && end.saturating_add(LATE_MS) < now.0 as i64 {
            let remark =
                "pop message is timeout too much: bornTime plus pollTime is in the broker's past";
            return Err(RocketmqError::new(ResponseCode::PollingTimeout, remark).into());
        }
        let selection = match header.exp.as_deref().filter(|text| !text.is_empty()) {
            None => Selection::All,
            Some(text) => {
                Selection::parse(header.exp_type.as_deref(), text, scope.cx.topology.work())?
            }
        };
        if is_lite && !matches!(selection, Selection::All) {
            let remark = "a consumer of lite topics has no filter";
            return Err(RocketmqError::new(ResponseCode::SubscriptionParseFailed, remark).into());
        }
        let charges = &mut scope.shared.filter_charges;
        let filter_charge = charges.charge(&selection, scope.caller.session, scope.cx)?;
        let (tags, filter) = match selection {
            Selection::All => (None, None),
            Selection::Tags(tags) => (Some(tags), None),
            Selection::Filter(filter) => (None, Some(filter)),
        };
        let start = match header.init_mode == FROM_FIRST || topic.starts_with(topic::RETRY_PREFIX) {
            true => LeaseStart::First,
            false => LeaseStart::LastUnlessFewer(NEAR_MESSAGES_MAX),
        };
        let is_ordered = header.order == Some(true) || is_lite;
        let take = LeaseTake {
            mode: TakeMode::Lease { duration_ms, start },
            order: order(Some(is_ordered), header.attempt_id.as_deref()),
            preference: if is_ordered {
                TakePreference::Even
            } else {
                preference(source, scope)
            },
            messages_max,
            tags,
            filter,
            wait_until: poll_end(born_time, header.poll_time, now),
            user: scope.shared.connections.user(scope.caller.session),
            ..peek_of(source)
        };
        let pop = PopRequest::new(&take, topic, filter_charge);
        Ok(self.start_take(responder, PopContinuation::Take(Box::new(pop)), take, scope)?)
    }

    pub fn peek(
        &mut self,
        request: &Request<'_>,
        scope: &mut RocketmqScope<'_, '_>,
    ) -> Result<(), RequestError> {
        let header = PeekMessage::parse(&request.command.ext)?;
        let responder = request.responder;
        let named = (&*header.consumer_group, &*header.topic, header.queue_id);
        let (source, topic) = pop_source(responder, named, scope)?;
        let take = LeaseTake {
            messages_max: messages_max(header.max_msg_nums.min(MESSAGES_MAX as i32), responder)?,
            ..peek_of(source)
        };
        let pop = PopRequest::new(&take, topic, None);
        Ok(self.start_take(responder, PopContinuation::Take(Box::new(pop)), take, scope)?)
    }

    pub fn notification(
        &mut self,
        request: &Request<'_>,
        scope: &mut RocketmqScope<'_, '_>,
    ) -> Result<(), RequestError> {
        let header = Notification::parse(&request.command.ext)?;
        if LiteNotification::parse(&request.command.ext)?.is_lite == Some(true) {
            let remark = "Troika has no notifications for lite topics, and serves them only through its own proxy";
            return Err(RocketmqError::new(ResponseCode::RequestCodeNotSupported, remark).into());
        }
        let named = (&*header.consumer_group, &*header.topic, header.queue_id);
        let (source, _) = pop_source(request.responder, named, scope)?;
        let take = LeaseTake {
            mode: TakeMode::Watch,
            order: order(header.order, header.attempt_id.as_deref()),
            wait_until: poll_end(
                broker_time(header.born_time, scope),
                header.poll_time,
                scope.cx.now,
            ),
            ..peek_of(source)
        };
        Ok(self.start_take(
            request.responder,
            PopContinuation::Notification(Box::new(take.clone())),
            take,
            scope,
        )?)
    }

    /// [`remoting::grpc::CANCEL_POP`].
    pub fn cancel_pop(
        &mut self,
        responder: Responder,
        command: &CommandRef<'_>,
        scope: &mut RocketmqScope<'_, '_>,
    ) -> Result<(), RequestError> {
        let header = GrpcCancelPop::parse(&command.ext)?;
        if let Some((take, source)) = self.cancellable_pops.remove(&header.opaque) {
            let cancel = SessionCommand::CancelTake { take, source };
            scope.cx.commands.push(responder.session, cancel);
        }
        responder.done(scope.cx);
        Ok(())
    }

    /// Waiting pops count for their user like waiting pulls.
    pub(super) fn start_take(
        &mut self,
        responder: Responder,
        continuation: PopContinuation,
        take: LeaseTake,
        scope: &mut RocketmqScope<'_, '_>,
    ) -> Result<(), RocketmqError> {
        if scope.cx.connections.unsent(scope.caller.session) > UNSENT_BYTES_MAX {
            return Err(RocketmqError::busy("unsent bytes on this connection"));
        }
        let shared = &*scope.shared;
        let is_counted = take.wait_until.is_some() && shared.pending.count() >= UNCOUNTED_MAX;
        let user = is_counted.then(|| shared.connections.user(scope.caller.session));
        if user
            .as_ref()
            .is_some_and(|user| !shared.held_pulls.has_room(user, HELD_MAX))
        {
            let remark = "too many requests of this user wait for messages";
            return Err(RocketmqError::new(ResponseCode::PollingFull, remark)
                .at(Limit::fixed("waiting pulls and pops of one user")));
        }
        let (source, continuation) = (take.source, RequestContinuation::Pop(continuation));
        let take = |token| LeaseCommand::Take { token, take }.into();
        let (token, command) = scope.permit(None, responder, continuation, take)?;
        if let Some(user) = user {
            scope
                .shared
                .held_pulls
                .take(token, scope.caller.session, user);
        }
        if scope.caller.identity.is_grpc {
            let pop = (token, source);
            self.cancellable_pops.insert(responder.opaque.0, pop);
        }
        scope.cx.commands.push(scope.caller.session, command);
        Ok(())
    }
}

/// Checks that the group may consume the queue, or with a negative number all queues. Also returns the name of
/// the topic.
pub(super) fn pop_source(
    responder: Responder,
    (group_name, topic_name, queue): (&str, &str, i32),
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(LeaseSource, Arc<str>), RequestError> {
    scope.authorize(Action::Read, Resource::Group(group_name))?;
    scope.authorize(Action::Read, Resource::Address(topic_name))?;
    let names = scope.cx.names;
    let (address, partitions) = match topic::find_in(names, topic_name, scope.caller.broker_group) {
        TopicLookup::Topic(address, partitions) => (address, partitions),
        TopicLookup::Taken => return Err(scope.shared.name_taken(topic_name).into()),
        TopicLookup::Absent => return Err(RocketmqError::no_topic(topic_name).into()),
    };
    topic::check_restored(names, topic_name)?;
    if partitions.permissions & topic::READ == 0 {
        let remark = format!("the topic[{topic_name}] peeking message is forbidden");
        return Err(RocketmqError::new(ResponseCode::NoPermission, remark).into());
    }
    let number = u32::try_from(queue).ok();
    if number.unwrap_or(0) >= partitions.read {
        let remark = illegal_queue(queue, topic_name, partitions.read);
        return Err(RocketmqError::invalid(responder.version, remark).into());
    }
    let group = scope.group(group_name)?;
    let tools = &scope.shared.tools;
    tools.check_readable(scope.caller.broker_group, group.id, topic_name)?;
    if !scope.shared.configs.of(group).consume_enable {
        let remark = format!("subscription group no permission, {group_name}");
        return Err(RocketmqError::new(ResponseCode::NoPermission, remark).into());
    }
    let source = LeaseSource {
        group: group.id,
        first: PartitionId::new(address.id, scope.caller.broker_group, number.unwrap_or(0)),
        any_of: number.is_none().then_some(partitions.read),
        subscriber: None,
    };
    Ok((source, Arc::clone(&address.spec.name)))
}

/// The lite topics of a subscriber, in place of the queues of `source`.
fn of_subscriber(source: LeaseSource, subscriber: SubscriberId) -> LeaseSource {
    let first = source.first;
    LeaseSource {
        first: PartitionId::new(first.address, first.broker_group(), 0),
        any_of: None,
        subscriber: Some(subscriber),
        ..source
    }
}

/// Each queue of a topic of the type `PRIORITY` has one priority. A group can spend some pops on all queues alike, so
/// that the low priorities do not starve.
fn preference(source: LeaseSource, scope: &mut RocketmqScope<'_, '_>) -> TakePreference {
    let topology = scope.cx.names.topology();
    let topic = topology.address_by_id(source.first.address);
    let partitions = topic.and_then(|it| it.spec.partitions_for(source.first));
    let has_priorities = partitions.is_some_and(|it| has_type(it, PRIORITY));
    let Some(group) = topology
        .group_by_id(source.group)
        .filter(|_| has_priorities)
    else {
        return TakePreference::Even;
    };
    let config = scope.shared.configs.of(group);
    let percent = config.attribute(PRIORITY_FACTOR);
    let percent = percent.and_then(|text| text.parse::<u64>().ok());
    if percent.is_some_and(|percent| (scope.cx.entropy)() % 100 >= percent) {
        TakePreference::Even
    } else if scope.shared.settings.rocketmq.lowest_priority_first {
        TakePreference::First
    } else {
        TakePreference::Last
    }
}

/// What a request that waits for `source` would get if it arrived now.
pub fn current_source(
    responder: Responder,
    source: LeaseSource,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<LeaseSource, RocketmqError> {
    let no_group = || deleted(ResponseCode::SubscriptionGroupNotExist);
    let topology = scope.cx.names.topology();
    let group = topology.group_by_id(source.group).ok_or_else(no_group)?;
    let topic = topology.address_by_id(source.first.address);
    let topic = topic.ok_or_else(|| deleted(ResponseCode::TopicNotExist))?;
    let queue = source
        .any_of
        .map_or(source.first.within_group() as i32, |_| -1);
    scope.check_admission()?;
    match pop_source(
        responder,
        (&group.spec.name, &topic.spec.name, queue),
        scope,
    ) {
        Ok((current, _)) => match source.subscriber {
            Some(id) => lite::bound_group(current, scope).map(|_| of_subscriber(current, id)),
            None => Ok(current),
        },
        Err(RequestError::Refused(refused)) => Err(refused),
        Err(RequestError::Missing(_)) => Err(no_group()),
    }
}

pub fn polling_info(
    request: &Request<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    let header = PollingInfo::parse(&request.command.ext)?;
    let named = (&*header.consumer_group, &*header.topic, header.queue_id);
    let (source, _) = pop_source(request.responder, named, scope)?;
    let continuation = RequestContinuation::Pop(PopContinuation::PollingInfo);
    let command = |token| LeaseCommand::CountWaiting { token, source }.into();
    Ok(scope.ask_broker(request.responder, continuation, command)?)
}

pub fn illegal_queue(queue: i32, topic: &str, count: u32) -> String {
    format!("queueId[{queue}] is illegal, topic:[{topic}] topicConfig.readQueueNums:[{count}]")
}

fn peek_of(source: LeaseSource) -> LeaseTake {
    LeaseTake {
        source,
        mode: TakeMode::Peek,
        order: TakeOrder::Free,
        preference: TakePreference::Even,
        messages_max: MESSAGES_MAX,
        bytes_max: BYTES_MAX,
        tags: None,
        filter: None,
        wait_until: None,
        user: Arc::default(),
    }
}

fn messages_max(asked: i32, responder: Responder) -> Result<u32, RocketmqError> {
    let valid = u32::try_from(asked)
        .ok()
        .filter(|asked| (1..=MESSAGES_MAX).contains(asked));
    valid.ok_or_else(|| {
        let remark = format!("maxMsgNums must be from 1 to {MESSAGES_MAX}");
        RocketmqError::invalid(responder.version, remark)
    })
}

/// A client's `bornTime` on the broker's clock. 0 stands for none.
fn broker_time(born_time: i64, scope: &RocketmqScope<'_, '_>) -> i64 {
    match born_time {
        0 => 0,
        time => time.saturating_add_unsigned(scope.cx.ahead_ms),
    }
}

/// The poll time counts from `born_time`, if the client gives one that is not in the future.
fn poll_end(born_time: i64, poll_time: i64, now: Millis) -> Option<Millis> {
    let poll_ms = u64::try_from(poll_time).ok()?.checked_sub(EARLY_MS)?;
    let born = u64::try_from(born_time).ok().filter(|born| *born > 0);
    let end = born.map_or(now, Millis).min(now).plus(poll_ms);
    Some(end.min(now.plus(HOLD_MS_MAX)))
}

fn order(is_ordered: Option<bool>, attempt_id: Option<&str>) -> TakeOrder {
    // FNV-1a. The hash is logged, so it must not change.
    let add = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3);
    let hash = |id: &str| id.bytes().fold(0xcbf2_9ce4_8422_2325, add).max(1);
    match is_ordered {
        Some(true) => TakeOrder::Strict {
            attempt: attempt_id.filter(|id| !id.is_empty()).map_or(0, hash),
        },
        Some(false) | None => TakeOrder::Free,
    }
}
