//! The table of front ends. No other part of the server creates one, or depends on its crate.

use api::node::NodeIdentity;
use bridge::BridgeFrontend;
use broker::id::NamespaceId;
use config::{InterceptorMode, ListenerName, ListenersConfig, MqttConfig, ServerConfig, TlsConfig};
use declarations::activemq::names::ACTIVEMQ_VERSION;
use front_amqp::{AmqpFrontend, AmqpSettings};
use front_amqp10::{Amqp10Frontend, Amqp10Settings};
use front_mqtt::{CertifiedClientId, MqttFrontend, MqttSettings};
use front_openwire::{OpenwireFrontend, OpenwireSettings};
use front_rocketmq::{RemotingTracker, RocketmqFrontend};
use front_stream::{StreamFrontend, StreamSettings};
use gateway::frontend::{Frontend, FrontendKind, Protocol, StompDialect};
use gateway::frontends::Frontends;
use gateway::resume::ConversationTracker;
use gateway::{Interceptors, SenderValue};
use jms::SharedJms;
use server::net::tls::client_name::client_name;
use server::net::websocket::WebSocketBinding;
use server::parts::FrontendSetup;
use server::setup::engine_settings::retention_hours;
use server::setup::vhosts;

use crate::activemq_settings::{activemq_settings, networks};

/// One row of the table of front ends.
struct FrontendSpec {
    /// All front ends that serve JMS clients keep a handle to the same state.
    create: fn(&FrontendSetup<'_>, &SharedJms) -> Box<dyn Frontend>,
    /// The virtual host of all clients. `None`: each client or bridge chooses its own.
    vhost: Option<fn(&ListenersConfig) -> &str>,
}

fn spec(kind: FrontendKind) -> FrontendSpec {
    match kind {
        FrontendKind::Amqp => FrontendSpec {
            create: |it, jms| {
                let frontend = AmqpFrontend::new(amqp_settings(it.config, it.node));
                frontend
                    .with_stomp(it.config.stomp.clone(), jms.clone())
                    .boxed()
            },
            vhost: None,
        },
        FrontendKind::Openwire => FrontendSpec {
            create: |it, jms| OpenwireFrontend::new(openwire_settings(it), jms.clone()).boxed(),
            vhost: Some(|listeners| &listeners.openwire_vhost),
        },
        FrontendKind::Rocketmq => FrontendSpec {
            create: |it, _| RocketmqFrontend::new(rocketmq_settings(it.config)).boxed(),
            vhost: Some(|listeners| &listeners.remoting_vhost),
        },
        FrontendKind::Amqp10 => FrontendSpec {
            create: |it, jms| {
                Amqp10Frontend::new(amqp10_settings(it.config, it.node), jms.clone()).boxed()
            },
            vhost: Some(|listeners| &listeners.openwire_vhost),
        },
        FrontendKind::Mqtt => FrontendSpec {
            create: |it, jms| {
                let frontend = MqttFrontend::new(mqtt_settings(it.config, it.node), jms.clone());
                frontend
                    .with_certified_ids(certified_client_id(&it.config.mqtt))
                    .boxed()
            },
            vhost: None,
        },
        FrontendKind::Stream => FrontendSpec {
            create: |it, _| StreamFrontend::new(stream_settings(it.config)).boxed(),
            vhost: None,
        },
        FrontendKind::Bridges => FrontendSpec {
            create: |it, _| {
                let shovels = it.config.rabbitmq.shovels.iter();
                let shovels = shovels.map(|(name, definition)| (&**name, &*definition.0));
                let frontend = BridgeFrontend::new(it.config.amqp.max_message_size);
                Box::new(frontend.with_static_shovels(shovels))
            },
            vhost: None,
        },
    }
}

/// What ActiveMQ's WebSocket port serves. RabbitMQ's has only the first, or only the last.
static WEBSOCKET_BINDINGS: [WebSocketBinding; 3] = [
    WebSocketBinding {
        protocol: Protocol::Stomp,
        subprotocols: &["v12.stomp", "v11.stomp", "v10.stomp", "stomp"],
        has_text: true,
        frame_length: stomp::frame_length,
        frame_end_bytes: stomp::FRAME_END.len(),
    },
    WebSocketBinding {
        protocol: Protocol::Amqp10,
        subprotocols: &["amqp"],
        has_text: false,
        frame_length: amqp10_frame_length,
        frame_end_bytes: 0,
    },
    WebSocketBinding {
        protocol: Protocol::Mqtt,
        subprotocols: &["mqtt", "mqttv3.1"],
        has_text: false,
        frame_length: mqtt_frame_length,
        frame_end_bytes: 0,
    },
];

/// Qpid JMS refuses a WebSocket frame that is larger than its largest frame of AMQP.
fn amqp10_frame_length(output: &[u8]) -> Option<usize> {
    const HEADER_BYTES: usize = 8;
    let length = match output.first_chunk()? {
        b"AMQP" => HEADER_BYTES,
        size => u32::from_be_bytes(*size) as usize,
    };
    (1..=output.len()).contains(&length).then_some(length)
}

/// The specification lets a message have several packets, but some clients read only the first.
fn mqtt_frame_length(output: &[u8]) -> Option<usize> {
    const LENGTH_BYTES_MAX: usize = 4;
    let mut rest_bytes = 0;
    for (index, byte) in output.iter().skip(1).take(LENGTH_BYTES_MAX).enumerate() {
        rest_bytes |= usize::from(byte & 0x7f) << (7 * index);
        if byte & 0x80 == 0 {
            return Some(index + 2 + rest_bytes).filter(|length| *length <= output.len());
        }
    }
    None
}

pub fn create(setup: &FrontendSetup<'_>) -> Frontends {
    let mut frontends = Frontends::default();
    let jms = SharedJms::new(activemq_settings(&setup.config.activemq));
    for kind in FrontendKind::ALL {
        let FrontendSpec { create, vhost } = spec(kind);
        let namespace = vhost.map_or(NamespaceId::DEFAULT, |name| {
            vhosts::find(setup.topology, name(&setup.config.listeners))
        });
        frontends.insert(kind, create(setup, &jms), namespace);
    }
    frontends
}

pub fn find_websocket(protocol: Protocol, dialect: StompDialect) -> &'static [WebSocketBinding] {
    match (protocol, dialect) {
        (Protocol::Stomp, StompDialect::Activemq) => &WEBSOCKET_BINDINGS,
        (Protocol::Stomp, StompDialect::Rabbitmq) => &WEBSOCKET_BINDINGS[..1],
        (Protocol::Mqtt, _) => &WEBSOCKET_BINDINGS[2..],
        _ => &[],
    }
}

/// The clients of other protocols connect again by themselves, and lose no time by it.
pub fn create_tracker(protocol: Protocol) -> Option<Box<dyn ConversationTracker>> {
    (protocol == Protocol::Rocketmq).then(|| Box::new(RemotingTracker::default()) as _)
}

fn amqp_settings(config: &ServerConfig, node: &NodeIdentity) -> AmqpSettings {
    AmqpSettings {
        amqp: config.amqp.clone(),
        node_name: node.name.clone(),
        jms_vhost: config.listeners.openwire_vhost.clone(),
        interceptors: interceptors(config, node),
    }
}

fn interceptors(config: &ServerConfig, node: &NodeIdentity) -> Interceptors {
    let sender_value = |mode| match mode {
        InterceptorMode::Off => None,
        InterceptorMode::Add => Some(SenderValue::Kept),
        InterceptorMode::Overwrite => Some(SenderValue::Overwritten),
    };
    let table = &config.interceptors;
    Interceptors {
        timestamp: sender_value(table.timestamp),
        routing_node: sender_value(table.routing_node).map(|own| (own, node.name.as_str().into())),
        mqtt_client_id: table.mqtt_client_id,
        sent_time: table.sent_time,
    }
}

fn amqp10_settings(config: &ServerConfig, node: &NodeIdentity) -> Amqp10Settings {
    let limits = config.listeners.amqp10_connections_of.iter();
    let limits = limits.filter_map(|(name, max)| Some((config.listeners.port(name)?, *max)));
    let mut amqp = config.amqp.clone();
    amqp.bare_names_like_rabbitmq = Some(config.has_rabbitmqs_bare_names());
    Amqp10Settings {
        port_limits: limits.collect(),
        amqp,
        interceptors: interceptors(config, node),
        node_name: node.name.clone(),
        ..Amqp10Settings::default()
    }
}

fn mqtt_settings(config: &ServerConfig, node: &NodeIdentity) -> MqttSettings {
    // In ActiveMQ, the subscriptions of a session are durable ones.
    let of_activemq = config
        .activemq
        .offline_durable_subscriber_timeout
        .div_ceil(1000);
    let of_activemq = u32::try_from(of_activemq)
        .ok()
        .filter(|seconds| *seconds > 0);
    MqttSettings {
        mqtt: MqttConfig {
            offline_session_timeout: config.mqtt.offline_session_timeout.or(of_activemq),
            ..config.mqtt.clone()
        },
        node_name: node.name.clone(),
        jms_vhost: config.listeners.openwire_vhost.clone(),
        interceptors: interceptors(config, node),
        max_message_size: config.amqp.max_message_size,
        is_single: config.cluster.is_none(),
    }
}

/// A client id is found in a certificate like the name of a user.
fn certified_client_id(table: &MqttConfig) -> Option<CertifiedClientId> {
    let rule = TlsConfig {
        cert_login_from: table.ssl_cert_client_id_from?,
        cert_login_san_type: table.ssl_cert_login_san_type,
        cert_login_san_index: table.ssl_cert_login_san_index,
        ..TlsConfig::default()
    };
    Some(Box::new(move |der| client_name(der, &rule)))
}

fn stream_settings(config: &ServerConfig) -> StreamSettings {
    StreamSettings {
        stream: config.stream.clone(),
        amqp: config.amqp.clone(),
        unsent_bytes_max: config.limits.outbox_bytes.saturating_mul(2),
    }
}

fn rocketmq_settings(config: &ServerConfig) -> front_rocketmq::RocketmqSettings {
    let table = &config.rocketmq;
    let remedy_for_port = config.remedy_for_port(ListenerName::Remoting);
    front_rocketmq::RocketmqSettings {
        rocketmq: table.clone(),
        broker: config.broker.name.as_str().into(),
        further_brokers: config
            .broker
            .further_groups()
            .iter()
            .map(|name| name.as_str().into())
            .collect(),
        cluster: config.broker.cluster.as_str().into(),
        advertised_ip: config.broker.advertised_host,
        machine_ip: crate::machine_address::trusted_address(config),
        has_ipv4_loopback: config.listeners.has_ipv4_loopback(ListenerName::Remoting),
        broker_port: config.listeners.remoting,
        proxies: config.listeners.proxies.clone(),
        proxy_needs_permissions: config
            .proxy_launch()
            .is_some_and(|it| it.proxy.needs_permissions),
        slave_reads: front_rocketmq::SlaveReads {
            is_enabled: config.broker.slave_reads,
            backlog_percent: config.broker.slave_reads_backlog_percent,
            memory_bytes: server::system::usage::usable_memory_bytes().unwrap_or(u64::MAX),
        },
        pull: front_rocketmq::PullLimits {
            messages_max: config.broker.pull_messages,
            bytes_max: config.broker.pull_bytes,
        },
        backlog_pull: front_rocketmq::PullLimits {
            messages_max: config.broker.backlog_pull_messages,
            bytes_max: config.broker.backlog_pull_bytes,
        },
        metrics_port: config.listeners.port(ListenerName::RocketmqMetrics),
        proxy_port: config
            .listeners
            .port(ListenerName::Grpc)
            .filter(|port| *port != 0 && config.proxy_launch().is_some()),
        retention_hours: retention_hours(&config.retention),
        disk_cleaning_percent: Some(config.limits.disk_cleaning_percent).filter(|it| *it > 0),
        has_public_lists: !config
            .listeners
            .is_opened_by_trust(ListenerName::Nameserver),
        remedy_for_port: remedy_for_port
            .filter(|_| !table.name_servers.is_empty())
            .map(Box::from),
        ..front_rocketmq::RocketmqSettings::default()
    }
}

fn openwire_settings(
    &FrontendSetup {
        config, identity, ..
    }: &FrontendSetup<'_>,
) -> OpenwireSettings {
    OpenwireSettings {
        openwire: config.openwire.clone(),
        broker_name: config.activemq.broker_name.clone(),
        broker_id: format!("ID:troika-{identity:032x}"),
        advertised_ip: config.broker.advertised_host,
        frame_bytes_max: OpenwireSettings::FRAME_BYTES_MAX,
        provider_version: ACTIVEMQ_VERSION.into(),
        networks: networks(&config.activemq),
    }
}

#[cfg(test)]
mod tests {
    use config::TransportOpening;

    use super::*;

    #[test]
    fn a_protocol_has_browser_clients_if_a_websocket_listener_serves_it() {
        let mut served = Vec::new();
        for row in ListenerName::ALL.map(ListenerName::spec) {
            if row.opening == TransportOpening::WebSocket {
                let own = row.protocol.and_then(Protocol::named).unwrap();
                let bindings = find_websocket(own, StompDialect::Activemq);
                assert_eq!(bindings[0].protocol, own);
                served.extend(bindings.iter().map(|it| it.protocol));
            }
        }
        for protocol in Protocol::ALL {
            assert_eq!(
                protocol.spec().has_browser_clients,
                served.contains(&protocol),
                "{protocol:?}"
            );
        }
    }

    #[test]
    fn a_websocket_message_has_one_packet_of_mqtt() {
        let long = [&b"\x30\x80\x01"[..], &[0; 130]].concat();
        for (output, length) in [
            (&b"\xd0\x00\xd0\x00"[..], Some(2)),
            (&long, Some(131)),
            (&long[..130], None),
            (b"\x30", None),
        ] {
            assert_eq!(mqtt_frame_length(output), length);
        }
    }

    #[test]
    fn the_configuration_knows_protocols_by_their_names() {
        let mut config = ServerConfig::default();
        (
            config.amqp.activemq_anonymous,
            config.mqtt.activemq_anonymous,
        ) = (false, false);
        assert_eq!(
            config.uninvited_protocols(),
            [Protocol::Amqp10, Protocol::Mqtt].map(Protocol::name)
        );
    }

    #[test]
    fn the_configuration_has_the_defaults_of_the_front_end() {
        assert_eq!(
            amqp_settings(&ServerConfig::default(), &NodeIdentity::single()),
            AmqpSettings::default()
        );
        let mut amqp10 = Amqp10Settings::default();
        // The front end takes an unset key for this value.
        amqp10.amqp.bare_names_like_rabbitmq = Some(false);
        assert_eq!(
            amqp10_settings(&ServerConfig::default(), &NodeIdentity::single()),
            amqp10
        );
        assert_eq!(
            mqtt_settings(&ServerConfig::default(), &NodeIdentity::single()),
            MqttSettings {
                // It follows from the layout, and is no setting.
                is_single: true,
                ..MqttSettings::default()
            }
        );
        assert_eq!(
            stream_settings(&ServerConfig::default()),
            StreamSettings::default()
        );
        let found = rocketmq_settings(&ServerConfig::default());
        let mut expected = front_rocketmq::RocketmqSettings::default();
        // It is the machine's, and no setting.
        expected.slave_reads.memory_bytes = found.slave_reads.memory_bytes;
        assert_eq!(found, expected);
    }
}
