//! The rows of lists.

use std::net::SocketAddr;
use std::sync::Arc;

use api::answer::{
    BindingRow, BindingTargetKind, ChannelRow, ConnectionRow, ConsumerRow, ExchangeRow,
    GroupMemberFields, GroupRow, MemberSubscription, PartitionRow, QueueRow, TopicRow, UserRow,
    VhostRow,
};
use broker::counters::{AddressCounters, PartitionReport, QueueReport};
use broker::id::PartitionId;
use broker::topology::{
    Address, Binding, BindingTarget, ConsumerGroupSpec, DelayedReturns, Namespace, Overflow, Queue,
    QueueType, Router, Topology, UserOrigin, UserSpec,
};
use declarations::rocketmq::group::group_retries;
use gateway::frontend::Protocol;
use gateway::report::{
    ChannelReport, ConnectionState, ConsumerReport, GroupMemberReport, GroupReport, TopicReport,
};

use super::queries::ConnectionDetails;
use crate::ages::QueueAge;
use crate::messages::history::absence;
use crate::rabbitmq::objects::connection_name;
use crate::rabbitmq::{limits, users};

pub(super) fn queue(queue: &Queue, report: QueueReport, age: Option<QueueAge>) -> QueueRow {
    let QueueReport {
        status, counters, ..
    } = report;
    let spec = &queue.spec;
    let options = spec.effective_options();
    let dead_letter = options.dead_letter.as_ref();
    let policies = spec.policies.as_ref().map(|policies| &policies.applied);
    let delay = options.returns.delay;
    let is_delaying = !matches!(delay.returns, None | Some(DelayedReturns::Never));
    let times_out = spec.queue_type == QueueType::Quorum || options.ack_timeout_is_error;
    QueueRow {
        name: spec.name.to_string(),
        r#type: spec.queue_type.name().to_owned(),
        durable: spec.is_declared_durable(),
        auto_delete: spec.auto_delete,
        exclusive: spec.owner.is_some(),
        policy: policies.and_then(|applied| text(&applied.user)),
        operator_policy: policies.and_then(|applied| text(&applied.operator)),
        message_ttl_ms: options.message_ttl_ms,
        priority_max: options.priority_max,
        expires_ms: options.idle_ms,
        single_active_consumer: options.single_active_consumer,
        message_group_by: options.group_by.as_ref().map(|by| by.to_string()),
        messages_max: options.messages_max,
        body_bytes_max: options.body_bytes_max,
        pending_max: options.pending_max,
        overflow: match options.overflow.unwrap_or_default() {
            Overflow::DropHead => "drop-head",
            Overflow::Refuse => "reject-publish",
            Overflow::RefuseAndDeadLetter => "reject-publish-dlx",
        }
        .to_owned(),
        deduplication_property: options
            .deduplication
            .as_ref()
            .map(|by| by.property.to_string()),
        dead_letter_exchange: dead_letter.map(|to| to.address.to_string()),
        dead_letter_key: dead_letter.and_then(|to| text(&to.key)),
        keeps_dead_letters: options.keeps_dead_letters(),
        delivery_limit: options.returns.effective_attempts_max(),
        nack_counts: options.returns.all_fail,
        retry_delay_ms: delay.min_ms.filter(|_| is_delaying),
        consumer_timeout_ms: options.ack_timeout_ms.filter(|_| times_out),
        paused: spec.is_paused,
        max_delivery_rate: options.delivery_rate,
        history_ms: options.history_ms,
        history_bytes_max: options.history_bytes_max,
        history_messages: report.history.map(|size| size.messages),
        history_bytes: report.history.map(|size| size.bytes),
        history_absent: absence(spec).filter(|_| options.has_history()),
        ready: status.ready,
        oldest_age_seconds: age.map(|it| it.seconds),
        unacknowledged: status.unsettled,
        delayed: status.delayed,
        waiting_dead_letters: status.undelivered,
        waiting_for_room: status.awaiting_room,
        consumers: status.consumers,
        published: counters.stored.messages,
        published_bytes: counters.stored.bytes,
        rejected: counters.rejected,
        expired: counters.expired,
        dropped: counters.dropped,
        dead_lettered: counters.dead_lettered,
        dead_letters_lost: counters.dead_letters_lost,
        delivered: counters.deliveries.delivered,
        redelivered: counters.deliveries.redelivered,
        acknowledged: counters.deliveries.acknowledged,
    }
}

pub(super) fn exchange(
    topology: &Topology,
    address: &Address,
    counters: &AddressCounters,
) -> ExchangeRow {
    let spec = &address.spec;
    let policies = spec.policies.as_ref().map(|policies| &policies.applied);
    ExchangeRow {
        name: spec.name.to_string(),
        r#type: match spec.router {
            Router::Partitioned => "partitioned",
            _ => declarations::rabbitmq::exchange_kind::exchange_type(spec),
        }
        .to_owned(),
        durable: spec.is_declared_durable(),
        auto_delete: spec.auto_delete,
        internal: spec.internal,
        policy: policies.and_then(|applied| text(&applied.user)),
        operator_policy: policies.and_then(|applied| text(&applied.operator)),
        bindings: topology.binding_count_from(address),
        published: counters.published,
        unroutable: counters.unroutable,
        delayed: counters.held,
    }
}

/// The names of both ends of a binding, and the kind of the target.
pub fn ends<'t>(topology: &'t Topology, binding: &Binding) -> (&'t str, &'static str, &'t str) {
    let address = |id| {
        let address = topology.address_by_id(id);
        address.map_or("", |address| &*address.spec.name)
    };
    let source = address(binding.spec.source);
    match binding.spec.target {
        BindingTarget::Queue(id) => {
            let queue = topology.queue_by_id(id);
            (source, "queue", queue.map_or("", |queue| &queue.spec.name))
        }
        BindingTarget::Address(id) => (source, "exchange", address(id)),
    }
}

pub(super) fn binding(topology: &Topology, binding: &Binding) -> BindingRow {
    let (source, _, target) = ends(topology, binding);
    BindingRow {
        source: source.to_owned(),
        target: target.to_owned(),
        target_type: match binding.spec.target {
            BindingTarget::Queue(_) => BindingTargetKind::Queue,
            BindingTarget::Address(_) => BindingTargetKind::Exchange,
        },
        key: binding.spec.key.to_string(),
        filtered: binding.spec.filter.is_some(),
        durable: topology.is_declared_durable(binding),
        reason: None,
    }
}

/// `partitions` are those of the topic.
pub(super) fn rocketmq_topic(
    address: &Address,
    partitions: impl Iterator<Item = PartitionReport>,
) -> TopicRow {
    let (mut count, mut messages, mut published, mut bytes) = (0u32, 0, 0, 0);
    for partition in partitions {
        count += 1;
        messages += partition.messages;
        published += partition.stored.messages;
        bytes += partition.stored.bytes;
    }
    TopicRow {
        vhost: None,
        name: address.spec.name.to_string(),
        protocol: Protocol::Rocketmq.name().to_owned(),
        queues: Some(count),
        messages: Some(messages),
        published,
        published_bytes: Some(bytes),
    }
}

pub(super) fn partition(id: PartitionId, broker: String, report: &PartitionReport) -> PartitionRow {
    PartitionRow {
        number: id.number,
        broker,
        queue: id.within_group(),
        first_offset: report.first.0,
        next_offset: report.next.0,
        messages: report.messages,
        published: report.stored.messages,
        published_bytes: report.stored.bytes,
    }
}

/// The broker keeps no messages of such a topic: each subscription has a queue.
pub(super) fn jms_topic(topic: &TopicReport) -> TopicRow {
    TopicRow {
        vhost: None,
        name: topic.name.to_string(),
        protocol: Protocol::Openwire.name().to_owned(),
        queues: None,
        messages: None,
        published: topic.published,
        published_bytes: None,
    }
}

/// `lag` is unknown if the group has never consumed.
pub(super) fn group(
    name: &str,
    lag: Option<u64>,
    stored: Option<&ConsumerGroupSpec>,
    connected: Option<&GroupReport>,
) -> GroupRow {
    GroupRow {
        vhost: None,
        name: name.to_owned(),
        members: connected.map_or(0, |group| group.members.len()),
        topics: connected.map_or_else(Vec::new, |group| owned(group.topics())),
        lag,
        retries: stored.map(group_retries),
        paused: stored.is_some_and(|spec| spec.is_paused),
        oldest_age_seconds: None,
    }
}

/// How a connection is named in requests.
fn id(connection: &ConnectionDetails) -> String {
    format!("{:x}", connection.session.0)
}

/// The texts by which a connection is found.
pub(super) fn names(connection: &ConnectionDetails) -> [&str; 2] {
    [&connection.user, &connection.client]
}

/// `own` is the name of this node in its cluster.
pub(super) fn connection(
    connection: &ConnectionDetails,
    topology: &Topology,
    own: Option<&str>,
) -> ConnectionRow {
    let report = &connection.report;
    let namespace = connection.namespace;
    let namespace = namespace.and_then(|id| topology.namespace_by_id(id));
    let container = report.container.as_ref();
    ConnectionRow {
        id: id(connection),
        protocol: connection.peer.protocol.name().to_owned(),
        address: shown(connection.peer.remote),
        local_address: shown(connection.peer.local),
        node: connection.relayed_by.as_deref().or(own).map(str::to_owned),
        outlasts_elections: connection.session.worker().is_some(),
        vhost: namespace.map(|namespace| namespace.spec.name.to_string()),
        user: connection.user.to_string(),
        backend: connection.backend.clone(),
        client: connection.client.to_string(),
        state: match report.state {
            ConnectionState::Opening => "opening",
            ConnectionState::Running => "running",
            ConnectionState::Blocked => "blocked",
            ConnectionState::Closing => "closing",
        }
        .to_owned(),
        seconds: connection.opened_at.elapsed().as_secs(),
        channels: container.map_or(report.channels.len(), |it| it.sessions),
        consumers: report.consumers,
        mqtt: connection
            .mqtt
            .as_deref()
            .map(crate::mqtt::connection_fields),
        container_id: container.map(|it| it.id.to_string()),
        sessions: container.map_or(0, |it| it.sessions),
        links: container.map_or(0, |it| it.incoming_links + it.outgoing_links),
        tls: connection
            .tls
            .as_ref()
            .and_then(|tls| tls.version())
            .map(str::to_owned),
        received_bytes: connection.received_bytes,
        sent_bytes: connection.sent_bytes,
        published: report.counters.published,
        published_bytes: report.counters.published_bytes,
        confirmed: report.counters.confirmed,
        returned: report.counters.returned,
        dropped: report.counters.dropped,
        delivered: report.counters.deliveries.delivered,
        redelivered: report.counters.deliveries.redelivered,
        acknowledged: report.counters.deliveries.acknowledged,
    }
}

pub(super) fn channel(connection: &ConnectionDetails, channel: &ChannelReport) -> ChannelRow {
    ChannelRow {
        connection: id(connection),
        address: shown(connection.peer.remote),
        user: connection.user.to_string(),
        client: connection.client.to_string(),
        number: channel.number,
        prefetch: channel.prefetch,
        confirms: channel.confirms,
        consumers: channel.consumers,
        unacknowledged: channel.unsettled,
        published: channel.counters.published,
        published_bytes: channel.counters.published_bytes,
        confirmed: channel.counters.confirmed,
        returned: channel.counters.returned,
        dropped: channel.counters.dropped,
        delivered: channel.counters.deliveries.delivered,
        redelivered: channel.counters.deliveries.redelivered,
        acknowledged: channel.counters.deliveries.acknowledged,
    }
}

/// The names of the queues of a consumer.
pub(super) fn queue_names<'t>(consumer: &ConsumerReport, topology: &'t Topology) -> Vec<&'t str> {
    let queues = consumer.queues.iter();
    let names = queues.filter_map(|id| Some(&*topology.queue_by_id(*id)?.spec.name));
    names.collect()
}

pub(super) fn consumer(
    connection: &ConnectionDetails,
    consumer: &ConsumerReport,
    topology: &Topology,
) -> ConsumerRow {
    ConsumerRow {
        name: consumer.name.clone(),
        connection: id(connection),
        protocol: connection.peer.protocol.name().to_owned(),
        client: connection.client.to_string(),
        channel: consumer.channel,
        queues: owned(queue_names(consumer, topology)),
        group: consumer.membership.as_ref().map(|it| it.group.to_string()),
        acknowledges: Some(consumer.acknowledges),
        prefetch: Some(consumer.prefetch),
        unacknowledged: Some(consumer.unsettled),
        delivered: Some(consumer.counters.delivered),
        redelivered: Some(consumer.counters.redelivered),
        acknowledged: Some(consumer.counters.acknowledged),
        selector: selector(consumer),
        member: None,
    }
}

/// As its client has written it.
pub(crate) fn selector(consumer: &ConsumerReport) -> Option<String> {
    // The front end puts this before the selector of a STOMP client.
    const STOMP_PREFIX: &str = "convert_string_expressions:";
    let selector = consumer.selector.as_deref()?;
    Some(selector.trim_start_matches(STOMP_PREFIX).to_owned())
}

/// A member of a group.
pub fn member(
    connection: &ConnectionDetails,
    member: &GroupMemberReport,
    group: &GroupReport,
) -> ConsumerRow {
    let subscriptions = group.subscriptions.iter().map(|it| MemberSubscription {
        topic: it.topic.to_string(),
        filter: match &*it.expression {
            "" => "*".to_owned(),
            expression => expression.to_owned(),
        },
        sql: it.is_sql,
    });
    let fields = GroupMemberFields {
        connection_name: connection_name(&connection.peer),
        language: member.language.to_owned(),
        version: (member.release).map(|[major, minor, patch]| format!("{major}.{minor}.{patch}")),
        broadcasting: group.is_broadcasting,
        subscriptions: subscriptions.collect(),
    };
    ConsumerRow {
        name: member.client_id.to_string(),
        member: Some(fields),
        connection: id(connection),
        protocol: connection.peer.protocol.name().to_owned(),
        client: connection.client.to_string(),
        queues: owned(group.topics()),
        group: Some(group.name.to_string()),
        ..ConsumerRow::default()
    }
}

pub(super) fn vhost(namespace: &Namespace) -> VhostRow {
    let spec = &namespace.spec;
    VhostRow {
        name: spec.name.to_string(),
        description: spec.description.to_string(),
        tags: spec.tags.iter().map(|tag| tag.to_string()).collect(),
        protected: spec.protected,
        queues: namespace.queue_count(),
        max_queues: limits::effective(spec.queues_max),
        max_stored_bytes: limits::effective(spec.stored_bytes_max),
        max_publish_rate: limits::effective(spec.publish_rate.messages),
        max_publish_bytes_rate: limits::effective(spec.publish_rate.bytes),
        max_connections: limits::effective(spec.connections_max),
    }
}

pub(super) fn user(user: &UserSpec) -> UserRow {
    let unlimited = users::limits(user).into_iter().filter(|(_, max)| *max < 0);
    UserRow {
        name: user.name.to_string(),
        tags: user.tags.iter().map(|tag| tag.to_string()).collect(),
        home: text(&user.home),
        has_password: !user.password_hash.is_empty(),
        has_secret_key: user.signing_secret.is_some(),
        loopback_only: user.loopback_only,
        from_configuration: user.origin == UserOrigin::Configuration,
        max_connections: limits::effective(user.connections_max),
        max_channels: limits::effective(user.channels_max),
        max_publish_rate: limits::effective(user.publish_rate.messages),
        max_publish_bytes_rate: limits::effective(user.publish_rate.bytes),
        unlimited: unlimited.map(|(name, _)| name).collect(),
        disabled: user.is_disabled.then_some(true),
    }
}

fn text(name: &Option<Arc<str>>) -> Option<String> {
    name.as_deref().map(str::to_owned)
}

fn owned(names: Vec<&str>) -> Vec<String> {
    names.into_iter().map(str::to_owned).collect()
}

/// An IPv4 address as such, even if the socket is for IPv6.
fn shown(address: SocketAddr) -> String {
    SocketAddr::new(address.ip().to_canonical(), address.port()).to_string()
}
