//! Connections, channels and consumers with the field names of RabbitMQ.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use amqp::TableRef;
use api::node::{NodeIdentity, rabbitmq_name};
use api::rabbitmq::{
    ChannelConnection, ConsumedQueue, ConsumerChannel, FreeFields, RabbitChannel, RabbitConnection,
    RabbitConsumer,
};
use api::streams::{StreamClientFields, StreamConnectionDetails};
use broker::id::{QueueId, SessionId};
use broker::topology::{Queue, QueueType, Topology};
use declarations::rabbitmq::consumer_arguments::ack_timeout_ms;
use declarations::rabbitmq::older_behaviour::CONSUMER_TIMEOUT;
use gateway::frontend::Protocol;
use gateway::report::{ChannelReport, ConnectionState, ConsumerReport};
use server::mailbox::{ControlHandle, LoopEnded};

use super::objects::{connection_name, milliseconds};
use super::{arguments, pid, stats, tls};
use crate::queries::{self, ConnectionDetails, SLICE_MAX};

/// The property in which a client names itself.
const CONNECTION_NAME: &str = "connection_name";

/// An IPv4 address as such, even if the socket is for IPv6.
fn host(address: SocketAddr) -> String {
    address.ip().to_canonical().to_string()
}

/// RabbitMQ's name of the node that the client has dialled.
fn dialled_node(connection: &ConnectionDetails, leader: &NodeIdentity) -> String {
    let member = connection.relayed_by.as_deref();
    member.map_or_else(|| leader.name.clone(), rabbitmq_name)
}

fn vhost(connection: &ConnectionDetails, topology: &Topology) -> Option<String> {
    Some(topology.namespace_name(connection.namespace?).to_owned())
}

/// The name that the application has given its connection, or else what the client calls itself.
pub fn given_name(connection: &ConnectionDetails) -> Box<str> {
    let amqp = connection.report.amqp.as_ref();
    let properties = amqp.map(|amqp| arguments::to_shown_json(&amqp.client_properties));
    let name = (properties.as_ref()).and_then(|all| all.get(CONNECTION_NAME)?.as_str());
    let name = name.filter(|name| !name.is_empty());
    name.unwrap_or(&connection.client).into()
}

/// As RabbitMQ writes it.
pub fn protocol(connection: &ConnectionDetails) -> String {
    match (connection.peer.protocol, connection.mqtt.as_deref()) {
        (Protocol::Amqp, _) => "AMQP 0-9-1".to_owned(),
        (Protocol::Amqp10, _) => "AMQP 1-0".to_owned(),
        (Protocol::Stream, _) => "stream".to_owned(),
        (_, Some(client)) => {
            let web = if connection.is_websocket { "Web " } else { "" };
            format!("{web}MQTT {}", client.version.replace('.', "-"))
        }
        (other, None) => other.name().to_owned(),
    }
}

pub fn connection(
    connection: &ConnectionDetails,
    topology: &Topology,
    node: &NodeIdentity,
) -> RabbitConnection {
    let ConnectionDetails { peer, report, .. } = connection;
    let (amqp, container) = (report.amqp.as_ref(), report.container.as_ref());
    let mqtt = connection.mqtt.as_deref();
    let mut properties = match amqp {
        Some(amqp) => arguments::to_shown_json(&amqp.client_properties),
        None => FreeFields::from_iter([(CONNECTION_NAME.into(), (*connection.client).into())]),
    };
    if let Some(client) = mqtt {
        properties.insert("client_id".into(), (*client.client_id).into());
    }
    let state = match report.state {
        ConnectionState::Opening => "opening",
        ConnectionState::Running => "running",
        ConnectionState::Blocked => "blocked",
        ConnectionState::Closing => "closing",
    };
    let given_name = properties.get(CONNECTION_NAME).cloned();
    let mut row = RabbitConnection {
        name: connection_name(peer),
        node: dialled_node(connection, node),
        r#type: "network".to_owned(),
        protocol: protocol(connection),
        state: state.to_owned(),
        user: connection.user.to_string(),
        user_who_performed_action: connection.user.to_string(),
        vhost: vhost(connection, topology),
        backend: connection.backend.clone(),
        host: host(peer.local),
        port: peer.local.port(),
        peer_host: host(peer.remote),
        peer_port: peer.remote.port(),
        connected_at: milliseconds(connection.opened_at),
        channels: container.map_or(report.channels.len(), |it| it.sessions),
        recv_oct: connection.received_bytes,
        recv_oct_details: None,
        send_oct: connection.sent_bytes,
        send_oct_details: None,
        ssl: connection.tls.is_some(),
        ssl_protocol: None,
        ssl_key_exchange: None,
        ssl_cipher: None,
        ssl_hash: None,
        peer_cert_issuer: None,
        peer_cert_serial_number: None,
        peer_cert_subject: None,
        peer_cert_validity: None,
        client_properties: properties,
        auth_mechanism: amqp.map(|amqp| amqp.mechanism.to_owned()),
        user_provided_name: amqp.map(|_| given_name.unwrap_or_default()),
        channel_max: amqp.map(|amqp| amqp.channel_max),
        frame_max: amqp.map(|amqp| amqp.frame_max),
        timeout: (amqp.map(|amqp| amqp.heartbeat_s)).or(mqtt.map(|it| it.keep_alive_s)),
        mqtt: mqtt.map(crate::mqtt::connection_fields),
        subscriptions: (peer.protocol == Protocol::Stream).then_some(report.consumers),
        container_id: container.map(|it| it.id.to_string()),
        typed_client_properties: amqp.map(|amqp| arguments::to_typed_json(&amqp.client_properties)),
        pid: Some(pid::connection(node, connection.session)),
    };
    if let Some(details) = &connection.tls {
        tls::add_details(details, &mut row);
    }
    row
}

fn short_connection(connection: &ConnectionDetails) -> ChannelConnection {
    ChannelConnection {
        name: connection_name(&connection.peer),
        peer_host: host(connection.peer.remote),
        peer_port: connection.peer.remote.port(),
    }
}

/// The connection of an exclusive queue.
pub fn owner(
    handle: &ControlHandle,
    queue: &Queue,
) -> Result<Option<ChannelConnection>, LoopEnded> {
    let found = queue.spec.owner.map(|it| queries::connection(handle, it));
    Ok(found.transpose()?.flatten().as_ref().map(short_connection))
}

pub fn channel(
    connection: &ConnectionDetails,
    channel: &ChannelReport,
    topology: &Topology,
    node: &NodeIdentity,
) -> RabbitChannel {
    let connection_name = connection_name(&connection.peer);
    RabbitChannel {
        name: format!("{connection_name} ({})", channel.number),
        number: channel.number,
        node: dialled_node(connection, node),
        user: connection.user.to_string(),
        user_who_performed_action: connection.user.to_string(),
        vhost: vhost(connection, topology),
        state: "running".to_owned(),
        transactional: channel.transaction.is_some(),
        messages_uncommitted: channel.transaction.map_or(0, |open| open.messages),
        acks_uncommitted: channel.transaction.map_or(0, |open| open.settlements),
        messages_unconfirmed: channel.unconfirmed,
        confirm: channel.confirms,
        consumer_count: channel.consumers,
        prefetch_count: channel.prefetch,
        messages_unacknowledged: channel.unsettled,
        connection_details: short_connection(connection),
        message_stats: stats::of_clients(&channel.counters),
        idle_since: None,
        pid: Some(pid::channel(node, connection.session, channel.number)),
        connection: Some(pid::connection(node, connection.session)),
    }
}

/// `member` is whether the member of a group is active.
pub(crate) fn activity_status(member: Option<bool>) -> &'static str {
    match member {
        None => "up",
        Some(true) => "single_active",
        Some(false) => "waiting",
    }
}

pub(crate) fn stream_client(
    connection: &ConnectionDetails,
    stream: &Queue,
    topology: &Topology,
    node: &NodeIdentity,
) -> StreamClientFields {
    StreamClientFields {
        queue: ConsumedQueue {
            name: stream.spec.name.to_string(),
            vhost: topology.namespace_name(stream.spec.namespace).to_owned(),
        },
        connection_details: StreamConnectionDetails {
            name: connection_name(&connection.peer),
            user: connection.user.to_string(),
            node: dialled_node(connection, node),
            peer_host: host(connection.peer.remote),
            peer_port: connection.peer.remote.port(),
        },
        stream: stream.spec.name.to_string(),
        client: connection.client.to_string(),
        connection_pid: Some(pid::connection(node, connection.session)),
    }
}

/// What the rows of consumers need besides their reports.
pub struct ConsumerFacts {
    /// The session of each single active consumer, and its number of consumers of that queue.
    active: BTreeMap<QueueId, (SessionId, usize)>,
    default_timeout_ms: u64,
}

impl ConsumerFacts {
    pub fn of<'q>(
        handle: &ControlHandle,
        queues: impl IntoIterator<Item = &'q Queue>,
    ) -> Result<ConsumerFacts, LoopEnded> {
        let single = queues
            .into_iter()
            .filter(|it| it.spec.effective_options().single_active_consumer);
        let ids = Vec::from_iter(BTreeSet::from_iter(single.map(|it| it.id)));
        let mut active = BTreeMap::new();
        for slice in ids.chunks(SLICE_MAX).map(<[QueueId]>::to_vec) {
            active.extend(handle.ask(move |view| {
                let node = view.event_loop.engine.node();
                let found = slice
                    .iter()
                    .filter_map(|id| Some((*id, node.active_session(*id)?)));
                Vec::from_iter(found)
            })?);
        }
        let default_timeout_ms = handle.ask(|view| view.config.amqp.consumer_timeout)?;
        Ok(ConsumerFacts {
            active,
            default_timeout_ms,
        })
    }

    /// `None` if the active consumer is one of several that its connection has: reports have no ids of consumers.
    fn status(
        &self,
        session: SessionId,
        consumer: &ConsumerReport,
        queue: &Queue,
    ) -> Option<&'static str> {
        if let Some(member) = &consumer.membership {
            return Some(activity_status(Some(member.is_active)));
        }
        if queue.spec.effective_options().single_active_consumer {
            return match self.active.get(&queue.id).filter(|it| it.0 == session) {
                Some((_, 2..)) => None,
                own => Some(activity_status(Some(own.is_some()))),
            };
        }
        let is_full =
            consumer.channel.is_some() && (1..=consumer.unsettled).contains(&consumer.prefetch);
        let is_blocked = is_full && queue.spec.queue_type == QueueType::Classic;
        Some(if is_blocked { "blocked" } else { "up" })
    }

    /// As in RabbitMQ, a consumer without a time limit shows the default.
    fn timeout_ms(&self, consumer: &ConsumerReport, queue: &Queue) -> u64 {
        let asked = TableRef::parse(&consumer.arguments).unwrap_or_default();
        let asked = asked.find(CONSUMER_TIMEOUT).and_then(|it| it.as_int());
        let asked = asked.and_then(|ms| u64::try_from(ms).ok());
        ack_timeout_ms(&queue.spec, asked, self.default_timeout_ms)
            .unwrap_or(self.default_timeout_ms)
    }
}

/// A consumer of several queues has a row for each.
pub fn consumer(
    connection: &ConnectionDetails,
    consumer: &ConsumerReport,
    queue: &Queue,
    facts: &ConsumerFacts,
    topology: &Topology,
    node: &NodeIdentity,
) -> RabbitConsumer {
    let channel = consumer.channel.unwrap_or(0);
    let connection_name = connection_name(&connection.peer);
    let status = facts.status(connection.session, consumer, queue);
    RabbitConsumer {
        queue: ConsumedQueue {
            name: queue.spec.name.to_string(),
            vhost: topology.namespace_name(queue.spec.namespace).to_owned(),
        },
        channel_details: ConsumerChannel {
            name: format!("{connection_name} ({channel})"),
            number: channel,
            user: connection.user.to_string(),
            node: dialled_node(connection, node),
            connection_name,
            peer_host: host(connection.peer.remote),
            peer_port: connection.peer.remote.port(),
        },
        client: connection.client.to_string(),
        consumer_tag: consumer.name.clone(),
        ack_required: consumer.acknowledges,
        exclusive: consumer.exclusive,
        consumer_timeout: facts.timeout_ms(consumer, queue),
        prefetch_count: consumer.prefetch,
        active: status.map(|it| it != "waiting"),
        activity_status: status.map(str::to_owned),
        arguments: arguments::to_shown_json(&consumer.arguments),
        selector: crate::rows::selector(consumer),
        channel_pid: Some(pid::channel(node, connection.session, channel)),
        typed_arguments: Some(arguments::to_typed_json(&consumer.arguments)),
    }
}
