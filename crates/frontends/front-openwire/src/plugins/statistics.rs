//! ActiveMQ's statistics plugin: a message to `ActiveMQ.Statistics.…` with a reply destination is not stored, but
//! answered with map messages. A user learns only of destinations that it may read.

use std::collections::BTreeSet;

use broker::counters::QueueCounters;
use broker::id::QueueId;
use declarations::activemq::destination::{DestinationName, single};
use declarations::activemq::error::OpenwireError;
use declarations::activemq::names::{LISTENER, SubscriptionQueue, TOPICS};
use declarations::activemq::wildcard;
use gateway::access::Action;
use gateway::frontend::{Context, Peer};
use gateway::guard::Rights;
use gateway::report::{JmsUsageReport, UsedBytes};
use gateway::shell::Shell;
use jms::statistics::{BROKER, DESTINATION, StatisticsRequest, is_subject};
use jms::{JmsState, SystemStore, is_followed};
use openwire::primitive::{OpenwireValue, PrimitiveLimits, PrimitiveMap};
use openwire::{
    ConsumerId, ConsumerInfo, DestinationKind, ExceptionClass, JavaString, MESSAGE_WINDOW_BYTES,
    Message, MessageKind,
};

use super::enqueue_times::WaitedTimes;
use crate::advisory::announced;
use crate::connection::client::OpenwireClientInfo;
use crate::connection::connections::{CoordinatorScope, ServedConnection};
use crate::consume::consumers::OpenwireConsumers;
use crate::coordinator::OpenwireCoordinator;
use crate::limits::{STATISTICS_QUEUES_MAX, STATISTICS_REPLIES_MAX};
use crate::produce::sessions::OpenwireSessions;
use crate::transaction::transactions::OpenwireTransactions;
use crate::vhost::OpenwireVhost;
use crate::wire::codec::encoded_map;
use crate::wire::scope::OpenwireScope;
use crate::wire::token::OpenwireToken;
use crate::wire::waiting::CommandProgress;

/// As a property or in the name, it asks for an empty reply after the others.
const END_OF_LIST: &str = "ActiveMQ.Statistics.Destination.List.End.With.Null";
const REFUSED_PROPERTIES: [&str; 2] = [
    "ActiveMQ.Statistics.Broker.Reset",
    "ActiveMQ.Statistics.Destination.Include.First.Message.Timestamp",
];

/// What the replies to one request are made of.
struct StatisticsScope<'a, 'c> {
    cx: &'a Context<'c>,
    shared: &'a OpenwireCoordinator,
    vhost: &'a OpenwireVhost,
    jms: &'a JmsState,
    others: &'a Shell<ServedConnection>,
    /// The connection that asks, if this front end has it.
    own: Option<ConnectionParts<'a>>,
    rights: &'a Rights,
    peer: &'a Peer,
}

type ConnectionParts<'a> = (
    &'a OpenwireClientInfo,
    &'a OpenwireSessions,
    &'a OpenwireConsumers,
);

#[derive(Clone, Copy, Default)]
pub(crate) struct ConsumerCounts {
    pub delivered: u64,
    pub acknowledged: u64,
    pub unsettled: u32,
}

/// A consumer of this front end or of another.
pub(crate) struct CountedConsumer<'a> {
    pub client_id: Option<&'a JavaString>,
    pub id: &'a ConsumerId,
    pub info: &'a ConsumerInfo,
    pub prefetch: u32,
    /// Its window is full.
    pub is_slow: bool,
    pub counts: ConsumerCounts,
}

impl<'a, 'c> StatisticsScope<'a, 'c> {
    fn of(
        sessions: &'a OpenwireSessions,
        consumers: &'a OpenwireConsumers,
        scope: &'a OpenwireScope<'_, 'c>,
    ) -> Self {
        StatisticsScope {
            cx: &*scope.cx,
            shared: &*scope.shared,
            vhost: &*scope.vhost,
            jms: &*scope.jms,
            others: &*scope.others,
            own: Some((&*scope.client, sessions, consumers)),
            rights: scope.client.rights(),
            peer: scope.client.peer(),
        }
    }

    fn connections(&self) -> Vec<ConnectionParts<'a>> {
        let others = self.vhost.connections(self.others);
        let others = others.map(|it| {
            (
                &it.client,
                &it.connection.sessions,
                &it.connection.consumers,
            )
        });
        others.chain(self.own).collect()
    }
}

/// The body of a reply.
#[derive(Default)]
struct StatisticsReply(Vec<(JavaString, OpenwireValue)>);

/// The sums over some queues.
#[derive(Default)]
struct QueueSums {
    counters: QueueCounters,
    messages: u64,
    unsettled: u64,
    consumers: u64,
}

impl QueueSums {
    fn of(queues: impl IntoIterator<Item = QueueId>, cx: &Context<'_>) -> QueueSums {
        let mut sums = QueueSums::default();
        for report in queues.into_iter().filter_map(cx.queue_report) {
            sums.counters.add(&report.counters);
            sums.messages += report.status.messages();
            sums.unsettled += report.status.unsettled;
            sums.consumers += u64::from(report.status.consumers);
        }
        sums
    }
}

impl StatisticsReply {
    fn new(scope: &StatisticsScope<'_, '_>) -> StatisticsReply {
        let mut reply = StatisticsReply::default();
        reply.text("brokerName", &scope.shared.settings.broker_name);
        reply.text("brokerId", &scope.shared.settings.broker_id);
        reply
    }

    fn put(&mut self, key: &str, value: OpenwireValue) {
        self.0.push((key.into(), value));
    }

    fn text(&mut self, key: &str, text: &str) {
        self.put(key, OpenwireValue::String(text.into()));
    }

    fn long(&mut self, key: &str, number: u64) {
        self.put(key, OpenwireValue::Long(number.cast_signed()));
    }

    /// What the replies for the broker and for a destination have in common.
    fn add_counts(&mut self, sums: &QueueSums, enqueued: u64, producers: u64) {
        let QueueCounters { stored, .. } = sums.counters;
        let mean_bytes = stored.bytes.checked_div(stored.messages);
        let mean_size = mean_bytes.map_or(0, |bytes| bytes + MESSAGE_WINDOW_BYTES as u64);
        for (key, number) in [
            ("size", sums.messages),
            ("enqueueCount", enqueued),
            ("dequeueCount", sums.counters.dequeued()),
            ("dispatchCount", sums.counters.deliveries.delivered),
            ("expiredCount", sums.counters.expired),
            ("inflightCount", sums.unsettled),
            ("averageMessageSize", mean_size),
            ("consumerCount", sums.consumers),
            ("producerCount", producers),
        ] {
            self.long(key, number);
        }
        // ActiveMQ never counts these either. A Java client fails when it reads a number that is absent.
        self.long("messagesCached", 0);
    }

    fn add_enqueue_times(&mut self, times: WaitedTimes) {
        for (key, ms) in [
            ("averageEnqueueTime", times.mean_ms()),
            ("maxEnqueueTime", times.max_ms as f64),
            ("minEnqueueTime", times.min_ms as f64),
        ] {
            self.put(key, OpenwireValue::Double(ms));
        }
    }

    /// `limit` is 0 if there is none.
    fn add_usage(&mut self, part: &str, used: u64, limit: u64) {
        let percent = (u128::from(used) * 100).checked_div(limit.into());
        let percent = i32::try_from(percent.unwrap_or(0)).unwrap_or(i32::MAX);
        self.long(&format!("{part}Usage"), used);
        self.long(&format!("{part}Limit"), limit);
        self.put(&format!("{part}PercentUsage"), OpenwireValue::Int(percent));
    }
}

impl OpenwireSessions {
    /// `None` if the message is no request for statistics.
    pub fn answer_statistics(
        &mut self,
        request: &Message<'_>,
        transactions: &mut OpenwireTransactions,
        consumers: &mut OpenwireConsumers,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<Option<CommandProgress>, OpenwireError> {
        let (Some(destination), Some(_)) = (&request.destination, &request.reply_to) else {
            return Ok(None);
        };
        let name = destination.physical_name.as_str().unwrap_or_default();
        if !is_subject(name) {
            return Ok(None);
        }
        let place = single(destination)?;
        scope.client.jms_rights().check_send(&place, scope.cx)?;
        check_properties(request)?;
        // A request in a transaction has not waited for the end of the alarm.
        if scope.alarms().any() && request.transaction_id.is_some() {
            let text = "Statistics cannot be sent during an alarm";
            return Err(OpenwireError::new(ExceptionClass::ResourceAllocation, text));
        }
        // The counts must include what this connection has sent before.
        // The key has no command id, because a STOMP frame gets a new one at each attempt.
        if scope.wire.waiting.must_synchronize((i64::MIN, 0)) {
            scope.await_earlier(OpenwireToken::Retry);
            return Ok(Some(CommandProgress::Retry));
        }
        let replies = statistics(
            &place,
            request,
            &StatisticsScope::of(self, consumers, scope),
        )?;
        for reply in replies {
            // Only the first reply can wait, for its queue.
            let mut reply = reply_message(request, &reply, scope.system_ms(), scope.shared);
            if self.send_message(&mut reply, transactions, consumers, scope)?
                == CommandProgress::Retry
            {
                return Ok(Some(CommandProgress::Retry));
            }
        }
        scope.wire.waiting.synchronized();
        scope.respond(request.base);
        self.acknowledge_window(request, scope);
        Ok(Some(CommandProgress::Done))
    }

    /// Checks the rights for all that the replies would name. Returns whether the message is a request.
    pub fn rehearse_statistics(
        &self,
        place: &DestinationName,
        request: &Message<'_>,
        consumers: &OpenwireConsumers,
        scope: &OpenwireScope<'_, '_>,
    ) -> bool {
        request.reply_to.is_some()
            && is_subject(&place.name)
            && scope
                .client
                .jms_rights()
                .check_send(place, scope.cx)
                .is_ok()
            && statistics(place, request, &StatisticsScope::of(self, consumers, scope)).is_ok()
    }
}

impl CoordinatorScope<'_, '_> {
    /// The numbers of the plugin's reply, for Jolokia.
    pub fn usage_report(&self, place: &DestinationName) -> JmsUsageReport {
        let (cx, jms) = (&*self.cx, &*self.jms);
        let queues = queues_of(place, cx);
        let sums = QueueSums::of(queues.iter().copied(), cx);
        let sizes = queues.iter().copied().filter_map(cx.queue_sizes);
        let (used, limit) = memory_of(place, &queues, jms, self.shared, cx);
        let waited = self.vhost.enqueue_times.of(queues.clone());
        let policy = jms.settings.policies.of(place);
        JmsUsageReport {
            queues: queues.len(),
            counters: sums.counters,
            producers: u64::try_from(jms.producers.of(place)).unwrap_or(0),
            memory: UsedBytes { used, limit },
            persistent_bytes: sizes.map(|sizes| sizes.persistent_bytes).sum(),
            waited_ms_mean: waited.mean_ms(),
            waited_ms_min: waited.min_ms,
            waited_ms_max: waited.max_ms,
            is_retroactive: policy.is_retroactive,
            is_prioritized: policy.is_prioritized,
        }
    }

    /// The replies for a client of another front end.
    pub fn statistics_for(
        &mut self,
        request: &StatisticsRequest,
    ) -> Result<Vec<Message<'static>>, OpenwireError> {
        check_properties(&request.message)?;
        let scope = StatisticsScope {
            cx: &*self.cx,
            shared: &*self.shared,
            vhost: &*self.vhost,
            jms: &*self.jms,
            others: &*self.others,
            own: None,
            rights: &request.rights,
            peer: &request.peer,
        };
        let replies = statistics(&request.place, &request.message, &scope)?;
        let now = self.cx.now.0.saturating_sub(self.cx.ahead_ms).cast_signed();
        let mut messages = Vec::new();
        for reply in &replies {
            messages.push(reply_message(&request.message, reply, now, self.shared));
        }
        Ok(messages)
    }
}

fn check_properties(request: &Message<'_>) -> Result<(), OpenwireError> {
    match REFUSED_PROPERTIES.iter().find(|it| has(request, it)) {
        Some(refused) => Err(OpenwireError::jms(format!("{refused} is not supported"))),
        None => Ok(()),
    }
}

fn statistics(
    place: &DestinationName,
    request: &Message<'_>,
    scope: &StatisticsScope<'_, '_>,
) -> Result<Vec<StatisticsReply>, OpenwireError> {
    let Some(query) = place.name.strip_prefix(DESTINATION) else {
        return match place.name.starts_with(BROKER) {
            true => Ok(vec![broker_statistics(scope)?]),
            false => subscription_statistics(scope),
        };
    };
    let query = query.strip_prefix('.').unwrap_or(query);
    let wanted = DestinationName::new(place.kind, &query.replace(END_OF_LIST, ""));
    let places = matching_destinations(&wanted, scope)?.into_iter();
    let places = within_limit(places.filter(|place| may_read(place, scope)))?;
    let (mut replies, mut visited) = (Vec::new(), 0);
    for place in &places {
        let queues = queues_of(place, scope.cx);
        visited += queues.len();
        check_queue_count(visited)?;
        replies.push(destination_statistics(place, queues, scope));
    }
    if query.contains(END_OF_LIST) || has(request, END_OF_LIST) {
        replies.push(StatisticsReply::default());
    }
    Ok(replies)
}

fn broker_statistics(scope: &StatisticsScope<'_, '_>) -> Result<StatisticsReply, OpenwireError> {
    check_queue_count(scope.cx.names.queue_count())?;
    let sums = QueueSums::of(scope.cx.names.queues().map(|queue| queue.id), scope.cx);
    let connections = scope.connections().into_iter();
    let producers = connections.map(|(_, sessions, _)| sessions.producers().count() as u64);
    let mut reply = StatisticsReply::new(scope);
    reply.add_counts(&sums, sums.counters.stored.messages, producers.sum());
    reply.add_enqueue_times(scope.vhost.enqueue_times.total);
    let memory = scope.shared.memory;
    let (used, limit) = (memory.resident_bytes, memory.bytes_max.unwrap_or(0));
    reply.add_usage("memory", used, limit);
    let (total, free) = (scope.shared.disk).map_or((0, 0), |it| (it.total_bytes, it.free_bytes));
    for (part, store) in ["store", "temp"].into_iter().zip(SystemStore::ALL) {
        // Without a limit, stored and spilled messages share one disk.
        let own = scope.jms.system_usage.report(store);
        let disk = (total.saturating_sub(free), total);
        let (used, total) = own.map_or(disk, |it| (it.used, it.limit));
        reply.add_usage(part, used, total);
    }
    let url = scope.shared.settings.url_for(scope.peer);
    reply.text("openwire", &url);
    for key in ["stomp", "ssl", "stomp+ssl", "vm", "dataDirectory"] {
        reply.text(key, "");
    }
    Ok(reply)
}

fn has(request: &Message<'_>, property: &str) -> bool {
    let bytes = request.marshalled_properties.as_deref();
    let map = bytes.and_then(|bytes| PrimitiveMap::parse(bytes, PrimitiveLimits::default()).ok());
    map.is_some_and(|map| matches!(map.lookup(property), Ok(Some(_))))
}

fn check_queue_count(count: usize) -> Result<(), OpenwireError> {
    check_at_most("statistics-queues", count, STATISTICS_QUEUES_MAX)
}

fn check_at_most(what: &'static str, count: usize, max: usize) -> Result<(), OpenwireError> {
    OpenwireError::check_room(what, count.saturating_sub(1), max)
}

fn within_limit<T>(subjects: impl Iterator<Item = T>) -> Result<Vec<T>, OpenwireError> {
    let subjects: Vec<T> = subjects.take(STATISTICS_REPLIES_MAX + 1).collect();
    check_at_most("statistics-replies", subjects.len(), STATISTICS_REPLIES_MAX)?;
    Ok(subjects)
}

/// The existing destinations that a name or pattern means.
fn matching_destinations(
    wanted: &DestinationName,
    scope: &StatisticsScope<'_, '_>,
) -> Result<Vec<DestinationName>, OpenwireError> {
    let names = scope.cx.names;
    if !wanted.kind.is_topic() && !wanted.is_wildcard() {
        let queue = names.queue(&wanted.name);
        return Ok(queue.map(|_| wanted.clone()).into_iter().collect());
    }
    check_queue_count(scope.cx.names.queue_count())?;
    let place = |name: &str| {
        wildcard::matches(&wanted.name, name).then(|| DestinationName::new(wanted.kind, name))
    };
    Ok(if wanted.kind.is_topic() {
        let topics = scope.jms.topics.all(names);
        topics.iter().filter_map(|name| place(name)).collect()
    } else {
        let queues = names.queues().filter(|queue| is_followed(&queue.spec));
        queues.filter_map(|queue| place(&queue.spec.name)).collect()
    })
}

/// The queue itself, or those of a topic's subscribers.
fn queues_of(place: &DestinationName, cx: &Context<'_>) -> BTreeSet<QueueId> {
    if place.kind != DestinationKind::Topic {
        return cx.names.queue(&place.name).iter().map(|it| it.id).collect();
    }
    let topics = cx.names.address(TOPICS).into_iter();
    let bound = topics.flat_map(|topics| cx.topology.queues_bound(topics, &place.name));
    let bound = bound.filter_map(|id| cx.topology.queue_by_id(id));
    let subscriptions = bound.filter(|it| SubscriptionQueue::of(&it.spec.name).is_some());
    subscriptions.map(|queue| queue.id).collect()
}

/// What counts for the memory limit of a destination, and that limit. Without one, the memory that its queues need
/// in the server, and the server's limit.
fn memory_of(
    place: &DestinationName,
    queues: &BTreeSet<QueueId>,
    jms: &JmsState,
    shared: &OpenwireCoordinator,
    cx: &Context<'_>,
) -> (u64, u64) {
    let policy = jms.settings.policies.of(place);
    let Some(limit) = policy.memory_limit(place.kind) else {
        let sizes = queues.iter().copied().filter_map(cx.queue_sizes);
        let used = sizes.map(|sizes| sizes.memory_bytes).sum();
        return (used, shared.memory.bytes_max.unwrap_or(0));
    };
    let counted = |id: &QueueId| {
        let name = &cx.topology.queue_by_id(*id)?.spec.name;
        if place.kind.is_topic() && !name.starts_with(LISTENER) {
            return None;
        }
        let messages = (cx.queue_report)(*id)?.status.messages();
        Some(messages * MESSAGE_WINDOW_BYTES as u64 + (cx.queue_sizes)(*id)?.body_bytes)
    };
    (queues.iter().filter_map(counted).max().unwrap_or(0), limit)
}

fn destination_statistics(
    place: &DestinationName,
    queues: BTreeSet<QueueId>,
    scope: &StatisticsScope<'_, '_>,
) -> StatisticsReply {
    let sums = QueueSums::of(queues.iter().copied(), scope.cx);
    let enqueued = match place.kind.is_topic() {
        true => scope.jms.topics.published(&place.name),
        false => sums.counters.stored.messages,
    };
    let producers = u64::try_from(scope.jms.producers.of(place)).unwrap_or(0);
    let mut reply = StatisticsReply::new(scope);
    reply.text("destinationName", &place.qualified());
    reply.add_counts(&sums, enqueued, producers);
    let (used, limit) = memory_of(place, &queues, scope.jms, scope.shared, scope.cx);
    reply.add_usage("memory", used, limit);
    reply.add_enqueue_times(scope.vhost.enqueue_times.of(queues));
    reply
}

fn consumer_statistics(
    consumer: &CountedConsumer<'_>,
    scope: &StatisticsScope<'_, '_>,
) -> StatisticsReply {
    use OpenwireValue::{Bool, Int, Long, Null};
    let text = |text: Option<&JavaString>| text.cloned().map_or(Null, OpenwireValue::String);
    let (info, counters) = (consumer.info, consumer.counts);
    let destination = info.destination.as_ref().map(|it| &it.physical_name);
    let (prefetch, unsettled) = (consumer.prefetch, counters.unsettled);
    let mut reply = StatisticsReply::new(scope);
    for (key, value) in [
        ("destinationName", text(destination)),
        ("clientId", text(consumer.client_id)),
        ("connectionId", text(Some(&consumer.id.connection_id))),
        ("sessionId", Long(consumer.id.session_id)),
        ("selector", text(info.selector.as_ref())),
        ("enqueueCounter", Long(counters.delivered.cast_signed())),
        ("dequeueCounter", Long(counters.acknowledged.cast_signed())),
        ("dispatchedCounter", Long(counters.delivered.cast_signed())),
        ("dispatchedQueueSize", Long(unsettled.into())),
        ("prefetchSize", Int(prefetch.cast_signed())),
        (
            "maximumPendingMessageLimit",
            Int(info.maximum_pending_message_limit),
        ),
        ("exclusive", Bool(info.exclusive)),
        ("retroactive", Bool(info.retroactive)),
        ("slowConsumer", Bool(consumer.is_slow)),
    ] {
        reply.put(key, value);
    }
    reply
}

fn reply_message(
    request: &Message<'_>,
    reply: &StatisticsReply,
    now: i64,
    shared: &mut OpenwireCoordinator,
) -> Message<'static> {
    let mut id = shared.next_advisory_id(0);
    // The numbers begin again with each lead, and a client that has failed over drops ids that it knows.
    if let Some(producer) = &mut id.producer_id {
        producer.session_id = now;
    }

    Message {
        kind: MessageKind::Map,
        producer_id: id.producer_id.clone(),
        message_id: Some(id),
        destination: request.reply_to.clone(),
        correlation_id: request.correlation_id.clone(),
        message_type: Some("Advisory".into()),
        priority: 4,
        timestamp: now,
        content: encoded_map(&reply.0),
        ..Message::default()
    }
}

fn subscription_statistics(
    scope: &StatisticsScope<'_, '_>,
) -> Result<Vec<StatisticsReply>, OpenwireError> {
    let is_shown = |consumer: &CountedConsumer<'_>| {
        let places = announced(consumer.info.destination.as_ref());
        let is_open = |it: &DestinationName| !it.kind.is_temporary() && may_read(it, scope);
        !places.is_empty() && places.iter().all(is_open)
    };
    let own = scope
        .connections()
        .into_iter()
        .flat_map(|(owner, _, consumers)| {
            let open = consumers.iter().filter(|it| it.opening.is_none());
            open.map(move |it| CountedConsumer {
                client_id: owner.client_id(),
                id: &it.id,
                info: &it.info,
                prefetch: it.window.prefetch(),
                counts: ConsumerCounts {
                    delivered: it.counters.delivered,
                    acknowledged: it.counters.acknowledged,
                    unsettled: it.dispatched.len(),
                },
                is_slow: it.window.prefetch() > 0 && it.room() == 0,
            })
        });
    let all = own.chain(scope.vhost.foreign_clients.counted());
    let consumers = within_limit(all.filter(is_shown))?;
    Ok(Vec::from_iter(
        consumers.iter().map(|it| consumer_statistics(it, scope)),
    ))
}

fn may_read(place: &DestinationName, scope: &StatisticsScope<'_, '_>) -> bool {
    scope
        .rights
        .permits_jms(Action::Read, &place.object(), scope.cx)
}
