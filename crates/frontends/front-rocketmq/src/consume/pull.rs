//! Handles pulls (11 and 361). A pull reads from a partition. If it reaches the end without a
//! message, it may wait until a matching message arrives.

use std::borrow::Cow;
use std::sync::Arc;

use broker::command_batch::{Command, LeaseSource, PartitionRead};
use broker::event::{ReadOutcome, ReadResult};
use broker::id::{ConsumerGroupId, Millis, PartitionId, Position, Token};
use broker::limits_met::Limit;
use broker::work::WorkAccount;
use declarations::resource::Resource;
use declarations::rocketmq::error::RocketmqError;
use declarations::rocketmq::topic::{self, TopicLookup};
use formats::convert::to_rocketmq::RocketmqLocation;
use formats::rocketmq::body::fits_frame;
use gateway::access::Action;
use gateway::frontend::Context;
use remoting::ResponseCode;
use remoting::header::Header;
use remoting::header::pull::{PullMessage, PullMessageResponse, pull_flag};

use super::filter_charges::FilterCharge;
use super::selection::Selection;
use super::{RocketmqConsumer, delivery, offset, pop, selection, slave_reads};
use crate::broker_groups::MASTER;
use crate::clients::ConsumerGroupInfo;
use crate::connection::{Request, Responder, RocketmqScope, UNSENT_BYTES_MAX};
use crate::coordinator::creation::RequestError;
use crate::coordinator::pending::RequestContinuation;
use crate::slaves;

/// Limits for the response of one pop; the first message always fits. Those of a pull are settings.
pub const MESSAGES_MAX: u32 = 32;
pub const BYTES_MAX: u32 = 256 * 1024;
/// Maximum waiting time of a pull.
pub const HOLD_MS_MAX: u64 = 120_000;
/// While fewer requests are pending, a waiting pull counts for no user, which is cheaper.
pub const UNCOUNTED_MAX: usize = 1024;
/// A user's share of the other waiting pulls. Further ones are answered immediately.
pub const HELD_MAX: usize = (PartitionRead::WAITING_MAX - UNCOUNTED_MAX) / 2;

/// A pull in progress.
#[derive(Debug)]
pub struct PullRequest {
    group: ConsumerGroupId,
    partition: PartitionId,
    /// The topic name.
    topic: Arc<str>,
    offset: Position,
    /// The offset of the request. `offset` advances beyond messages that do not match while the
    /// pull waits.
    began: Position,
    messages_max: u32,
    bytes_max: u32,
    selection: Selection,
    _filter_charge: FilterCharge,
    /// The group whose subscription is used, and the subscription's version; `None` if the pull has
    /// its own filter.
    subscriber: Option<(Arc<str>, i64)>,
    /// The end of the waiting time.
    hold_until: Option<Millis>,
    is_held: bool,
    asked_at: Millis,
    /// The count of [changes](super::changes) at its last check.
    changes_seen: u64,
    topic_sys_flag: i32,
    group_sys_flag: i32,
}

impl PullRequest {
    pub fn began(&self) -> Position {
        self.began
    }

    pub fn is_held(&self) -> bool {
        self.is_held
    }

    /// A pull needs what a pop of its queue needs.
    pub fn source(&self) -> LeaseSource {
        LeaseSource {
            group: self.group,
            first: self.partition,
            any_of: None,
            subscriber: None,
        }
    }

    /// Whether the group's subscription has changed since the pull began.
    fn is_outdated(&self, scope: &RocketmqScope<'_, '_>) -> bool {
        self.subscriber.as_ref().is_some_and(|(group, version)| {
            let group = scope.shared.clients.subscribed_group(&scope.key(group));
            let known = group.and_then(|group| group.subscriptions.get(&*self.topic));
            known.is_some_and(|known| known.data.sub_version != *version)
        })
    }
}

impl RocketmqConsumer {
    pub fn pulled(
        &mut self,
        responder: Responder,
        mut pull: PullRequest,
        result: &ReadResult,
        scope: &mut RocketmqScope<'_, '_>,
    ) {
        if !pull.is_held {
            let traffic = scope.shared.traffic.of_mut(scope.caller.broker_group);
            traffic.longest_pull_ms = traffic
                .longest_pull_ms
                .max(scope.cx.now.since(pull.asked_at));
        }
        let changes = scope.shared.consumer_changes.count;
        // A pull that is not held may have waited for the output, and may be held next.
        if std::mem::replace(&mut pull.changes_seen, changes) != changes
            && let Err(refused) = pop::current_source(responder, pull.source(), scope)
        {
            return refuse(responder, &refused, scope.cx);
        }
        if result.is_foreign {
            let past_hole = result.next;
            let start = result.bounds.start_if_fewer(offset::NEAR_MESSAGES_MAX);
            let resume = offset::OffsetQuery::Resume { past_hole, start };
            let resume = RequestContinuation::Offset(resume);
            let (group, partition) = (pull.group, pull.partition);
            let cursor = |token| Command::Cursor {
                token,
                group,
                partition,
            };
            if let Err(refused) = scope.ask_broker(responder, resume, cursor) {
                refuse(responder, &refused, scope.cx);
            }
            return;
        }
        if pull.is_held && result.messages.is_empty() && pull.is_outdated(scope) {
            // Messages skipped so far may match the new subscription.
            let again = ReadResult {
                outcome: ReadOutcome::NoneMatched,
                next: pull.began,
                ..result.clone()
            };
            return self.answer_pull(responder, &pull, &again, scope);
        }
        let may_wait = pull.hold_until.is_some_and(|until| until > scope.cx.now);
        let waits = match result.outcome {
            ReadOutcome::AtEnd => may_wait,
            ReadOutcome::Empty => may_wait && pull.offset == Position(0),
            // Only messages that do not match arrived: continue to wait after them.
            ReadOutcome::NoneMatched => may_wait && pull.is_held,
            ReadOutcome::Found | ReadOutcome::PastEnd | ReadOutcome::BeforeFirst => false,
        };
        // A held pull that ends without new messages has timed out: answer it instead of reading
        // again.
        if waits && !(pull.is_held && result.outcome != ReadOutcome::NoneMatched) {
            let is_counted = scope.shared.pending.count() >= UNCOUNTED_MAX;
            let user = is_counted.then(|| scope.shared.connections.user(scope.caller.session));
            if let Some(user) = &user
                && !scope.shared.held_pulls.has_room(user, HELD_MAX)
            {
                scope.cx.topology.limit_met(
                    responder.session,
                    Limit::fixed("waiting pulls and pops of one user"),
                );
                return self.answer_pull(responder, &pull, result, scope);
            }
            if result.outcome == ReadOutcome::NoneMatched {
                pull.offset = result.next;
            }
            pull.is_held = true;
            match (start_read(responder, pull, scope), user) {
                (Ok(token), Some(user)) => {
                    scope
                        .shared
                        .held_pulls
                        .take(token, scope.caller.session, user)
                }
                (Ok(_), None) => {}
                (Err(refused), _) => refuse(responder, &refused, scope.cx),
            }
            return;
        }
        self.answer_pull(responder, &pull, result, scope);
    }

    fn answer_pull(
        &mut self,
        responder: Responder,
        pull: &PullRequest,
        result: &ReadResult,
        scope: &mut RocketmqScope<'_, '_>,
    ) {
        use ResponseCode::{PullNotFound, PullOffsetMoved, PullRetryImmediately, Success};
        let mut messages = Cow::from(&result.messages[..]);
        // Within the default limit, a large message is alone.
        let may_be_large = messages.len() == 1 || pull.bytes_max > BYTES_MAX;
        for (position, message) in result.messages.iter().take_while(|_| may_be_large) {
            if scope
                .cx
                .records
                .record(*message)
                .is_some_and(|it| !fits_frame(it))
            {
                let place = (&*pull.topic, pull.partition, *position);
                delivery::report_skipped(responder.session, place, scope.cx);
                messages.to_mut().retain(|(other, _)| other != position);
            }
        }
        let messages = &messages[..];
        self.count_pull(messages.len(), scope);
        let bounds = &result.bounds;
        let reader = (pull.group, pull.partition);
        let is_not_copied = scope.shared.is_slave() && pull.offset > bounds.next;
        if is_not_copied && !self.sent_to_master.is_due(reader, scope) {
            return refuse(responder, &slaves::lacks_offset(), scope.cx);
        }
        let (code, remark, next) = match result.outcome {
            _ if is_not_copied => (PullRetryImmediately, "OFFSET_OVERFLOW_BADLY", pull.offset),
            ReadOutcome::Found if !messages.is_empty() => (Success, "FOUND", result.next),
            ReadOutcome::Found | ReadOutcome::NoneMatched => {
                (PullRetryImmediately, "NO_MATCHED_MESSAGE", result.next)
            }
            ReadOutcome::AtEnd => (PullNotFound, "OFFSET_OVERFLOW_ONE", result.next),
            ReadOutcome::PastEnd => (PullOffsetMoved, "OFFSET_OVERFLOW_BADLY", bounds.next),
            ReadOutcome::BeforeFirst => (PullOffsetMoved, "OFFSET_TOO_SMALL", bounds.first),
            ReadOutcome::Empty if pull.offset == Position(0) => {
                (PullNotFound, "NO_MESSAGE_IN_QUEUE", Position(0))
            }
            // The topic was recreated: the client's offset is from the old one.
            ReadOutcome::Empty => (PullOffsetMoved, "NO_MESSAGE_IN_QUEUE", Position(0)),
        };
        let header = PullMessageResponse {
            suggest_which_broker_id: if is_not_copied {
                MASTER
            } else {
                slave_reads::suggested_broker(reader, result, scope)
            },
            next_begin_offset: next.0 as i64,
            max_offset: bounds.next.0 as i64,
            min_offset: bounds.first.0 as i64,
            // Only for static topics, which are not supported.
            offset_delta: None,
            topic_sys_flag: Some(pull.topic_sys_flag),
            group_sys_flag: Some(pull.group_sys_flag),
            forbidden_type: None,
        };
        if code != Success {
            responder.fields_under(code, Some(remark), &header, scope.cx);
            return;
        }
        if scope.cx.connections.unsent(responder.session) > UNSENT_BYTES_MAX {
            refuse(
                responder,
                &RocketmqError::busy("unsent bytes on this connection"),
                scope.cx,
            );
            return;
        }
        let count = messages.len() as u64;
        let lag = bounds.estimate_from(next);
        let settings = &scope.shared.settings;
        let has_backlog = settings.backlog_pull != settings.pull
            && slave_reads::has_large_backlog(pull.partition, result, scope);
        scope.shared.readers.answered(reader, next, has_backlog);
        let pace = &mut scope.shared.catch_up;
        pace.pulled(reader, count, lag, scope.cx.steady_now());
        let (host, own_host) = (scope.caller.host, scope.shared.settings.own_host());
        let (mut bytes, conversion) = (0, scope.cx.read_conversions(pull.group.0));
        let size = if may_be_large {
            let records = messages
                .iter()
                .filter_map(|(_, it)| scope.cx.records.record(*it));
            records.map(<[u8]>::len).sum()
        } else {
            0
        };
        responder.fields_and_body(Some(remark), &header, size, scope.cx, |out, records| {
            let start = out.len();
            for (position, message) in messages {
                let place = RocketmqLocation {
                    topic: &pull.topic,
                    queue_id: topic::queue_id(pull.partition.number),
                    queue_offset: position.0 as i64,
                    message: *message,
                    host,
                    own_host,
                };
                if let Some(record) = records.record(*message) {
                    delivery::append_shared(record, &place, conversion(*message), out);
                }
            }
            bytes = out.len() - start;
        });
        scope
            .shared
            .meter_delivered(pull.partition.address, pull.group, messages.len(), bytes);
        let traffic = scope.shared.traffic.of_mut(scope.caller.broker_group);
        traffic.topics.add_pulled(
            pull.partition.address,
            pull.group,
            messages.len(),
            bytes,
            scope.cx.now,
            || scope.shared.connections.user(responder.session),
        );
    }
}

pub fn pull(request: &Request<'_>, scope: &mut RocketmqScope<'_, '_>) -> Result<(), RequestError> {
    match start_pull(request, scope) {
        // Clients decode the header fields before they check the code.
        Err(RequestError::Refused(refused)) => {
            refuse(request.responder, &refused, scope.cx);
            Ok(())
        }
        other => other,
    }
}

fn start_pull(
    request: &Request<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    let responder = request.responder;
    let header = PullMessage::parse(&request.command.ext)?;
    let group_name: &str = &header.consumer_group;
    scope.authorize(Action::Read, Resource::Group(group_name))?;
    scope.authorize(Action::Read, Resource::Address(&header.topic))?;
    let group = scope.group(group_name)?;
    let tools = &scope.shared.tools;
    tools.check_readable(scope.caller.broker_group, group.id, &header.topic)?;
    let config = scope.shared.configs.of(group);
    if !config.consume_enable {
        let remark = format!("subscription group no permission, {group_name}");
        return Err(RocketmqError::new(ResponseCode::NoPermission, remark).into());
    }
    let (address, partitions) = match scope.topic(&header.topic) {
        TopicLookup::Topic(address, partitions) => (address, partitions),
        TopicLookup::Taken => return Err(scope.shared.name_taken(&header.topic).into()),
        TopicLookup::Absent => return Err(RocketmqError::no_topic(&header.topic).into()),
    };
    topic::check_restored(scope.cx.names, &header.topic)?;
    if partitions.permissions & topic::READ == 0 {
        let remark = format!("the topic[{}] pulling message is forbidden", header.topic);
        return Err(RocketmqError::new(ResponseCode::NoPermission, remark).into());
    }
    let number = u32::try_from(header.queue_id)
        .ok()
        .filter(|id| *id < partitions.read);
    let Some(number) = number else {
        let remark = pop::illegal_queue(header.queue_id, &header.topic, partitions.read);
        return Err(RocketmqError::invalid(responder.version, remark).into());
    };
    let group_key = scope.key(group_name);
    let (selection, version) = selection(
        &header,
        config.consume_broadcast_enable,
        scope.shared.clients.subscribed_group(&group_key),
        scope.cx.topology.work(),
    )?;
    let charges = &mut scope.shared.filter_charges;
    let filter_charge = charges.charge(&selection, scope.caller.session, scope.cx)?;
    let partition = PartitionId::new(address.id, scope.caller.broker_group, number);
    scope
        .shared
        .clients
        .note_pull(&group_key, scope.caller.session);
    let offset = Position(u64::try_from(header.queue_offset).unwrap_or(0));
    let readers = &mut scope.shared.readers;
    let reader = readers.pulled((group.id, partition), scope.caller.session, offset);
    let limits = if reader.has_backlog {
        scope.shared.settings.backlog_pull
    } else {
        scope.shared.settings.pull
    };
    let now = scope.cx.steady_now();
    let commits = header.sys_flag & pull_flag::COMMIT_OFFSET != 0;
    let committed = u64::try_from(header.commit_offset).ok();
    if let Some(cursor) = committed.filter(|_| commits).map(Position) {
        offset::set_cursor(group.id, partition, cursor, scope)?;
    }
    let resets = &mut scope.shared.resets;
    if let Some(moved) = resets.redirect(group.id, partition, offset, now) {
        let header = PullMessageResponse {
            next_begin_offset: moved.0 as i64,
            ..PullMessageResponse::default()
        };
        let code = ResponseCode::PullOffsetMoved;
        responder.fields_under(code, Some("OFFSET_RESET"), &header, scope.cx);
        return Ok(());
    }
    let may_wait = header.sys_flag & pull_flag::SUSPEND != 0;
    let hold_ms = u64::try_from(header.suspend_timeout_millis)
        .unwrap_or(0)
        .min(HOLD_MS_MAX);
    let bytes_max = header.max_msg_bytes.and_then(|max| u32::try_from(max).ok());
    let pull = PullRequest {
        group: group.id,
        partition,
        topic: Arc::clone(&address.spec.name),
        offset,
        began: offset,
        messages_max: u32::try_from(header.max_msg_nums)
            .unwrap_or(1)
            .clamp(1, limits.messages_max),
        bytes_max: bytes_max.unwrap_or(u32::MAX).clamp(1, limits.bytes_max),
        selection,
        _filter_charge: filter_charge,
        subscriber: version.map(|version| (Arc::clone(&group.spec.name), version)),
        hold_until: may_wait.then(|| scope.cx.now.plus(hold_ms)),
        is_held: false,
        asked_at: scope.cx.now,
        changes_seen: scope.shared.consumer_changes.count,
        topic_sys_flag: topic::TopicExtras::of(partitions).sys_flag,
        group_sys_flag: config.group_sys_flag,
    };
    start_read(responder, pull, scope)?;
    Ok(())
}

fn start_read(
    responder: Responder,
    pull: PullRequest,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<Token, RocketmqError> {
    let (tags, filter) = match &pull.selection {
        Selection::All => (None, None),
        Selection::Tags(tags) => (Some(Arc::clone(tags)), None),
        Selection::Filter(filter) => (None, Some(Arc::clone(filter))),
    };
    let read = PartitionRead {
        group: Some(pull.group),
        partition: pull.partition,
        offset: pull.offset,
        messages_max: pull.messages_max,
        bytes_max: pull.bytes_max,
        tags,
        filter,
        wait_until: if pull.is_held { pull.hold_until } else { None },
    };
    let reader = (pull.group, pull.partition);
    let continuation = RequestContinuation::Pull(Box::new(pull));
    let read = |token| Command::Read { token, read };
    let (token, read) = scope.permit(None, responder, continuation, read)?;
    let pace = &mut scope.shared.catch_up;
    pace.read(reader, responder.session, token, read, scope.cx);
    Ok(token)
}

/// The filter of a pull: its own, or that of its group's subscription, with the version.
fn selection(
    header: &PullMessage<'_>,
    broadcast_enabled: bool,
    group: Option<&ConsumerGroupInfo>,
    work: &WorkAccount,
) -> Result<(Selection, Option<i64>), RocketmqError> {
    let expression_type = header.expression_type.as_deref();
    if header.sys_flag & pull_flag::CLASS_FILTER != 0 {
        return Err(RocketmqError::no_filter("class filter"));
    }
    if header.sys_flag & pull_flag::SUBSCRIPTION != 0 {
        let text = header.subscription.as_deref().unwrap_or_default();
        return Ok((Selection::parse(expression_type, text, work)?, None));
    }
    let not_exist =
        |remark: &'static str| RocketmqError::new(ResponseCode::SubscriptionNotExist, remark);
    let group = group.ok_or_else(|| not_exist("the consumer's group info not exist"))?;
    if group.is_broadcasting() && !broadcast_enabled {
        let remark = format!(
            "the consumer group[{}] can not consume by broadcast way",
            header.consumer_group
        );
        return Err(RocketmqError::new(ResponseCode::NoPermission, remark));
    }
    let known = group
        .subscriptions
        .get(&*header.topic)
        .ok_or_else(|| not_exist("the consumer's subscription not exist"))?;
    let is_of_tags = selection::is_of_tags(expression_type)
        && selection::is_of_tags(known.data.expression_type.as_deref());
    if known.data.sub_version < header.sub_version {
        // The pull's subscription is newer than the last heartbeat. Apache refuses with 25.
        // After that, a 5.x client may stop for 30 s, until its next heartbeat, if it dropped
        // the heartbeat that follows a rebalance. All clients filter by tag again themselves,
        // so returning everything is correct for tags. No client evaluates SQL92, so that is
        // refused.
        return if is_of_tags {
            Ok((Selection::All, None))
        } else {
            let remark = "the consumer's subscription not latest";
            let code = ResponseCode::SubscriptionNotLatest;
            Err(RocketmqError::new(code, remark))
        };
    }
    let selection = known.selection(work).cloned().ok_or_else(|| {
        let remark = "The broker's consumer filter data is not exist!\
                      Your expression may be wrong!";
        RocketmqError::new(ResponseCode::FilterDataNotExist, remark)
    })?;
    Ok((selection, Some(known.data.sub_version)))
}

/// Refuses a pull, with the header fields that every response needs.
pub(super) fn refuse(responder: Responder, refused: &RocketmqError, cx: &mut Context<'_>) {
    let header = PullMessageResponse::default();
    responder.record_error(refused, cx);
    responder.fields_under(refused.code, Some(&refused.remark), &header, cx);
}
