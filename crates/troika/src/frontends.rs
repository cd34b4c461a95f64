//! The table of front ends. No other part of the server creates one, or depends on its crate.

use api::node::NodeIdentity;
use bridge::BridgeFrontend;
use broker::id::NamespaceId;
use config::networks::Network;
use config::{AmqpConfig, ListenerName, ListenersConfig, MqttConfig, ServerConfig, TlsConfig};
use declarations::activemq::names::ACTIVEMQ_VERSION;
use front_amqp::{AmqpFrontend, AmqpSettings, RabbitmqStompSettings};
use front_amqp10::{Amqp10Frontend, Amqp10Settings};
use front_mqtt::{CertifiedClientId, MqttFrontend, MqttLoginSettings, MqttSettings};
use front_openwire::{OpenwireFrontend, OpenwireSettings};
use front_rocketmq::{RemotingTracker, RocketmqFrontend};
use front_stream::{StreamFrontend, StreamSettings};
use gateway::frontend::{Frontend, FrontendKind, Protocol, StompDialect};
use gateway::frontends::Frontends;
use gateway::resume::ConversationTracker;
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
                let frontend = AmqpFrontend::new(amqp_settings(&it.config.amqp, it.node));
                Box::new(frontend.with_stomp(stomp_settings(it.config), jms.clone()))
            },
            vhost: None,
        },
        FrontendKind::Openwire => FrontendSpec {
            create: |it, jms| Box::new(OpenwireFrontend::new(openwire_settings(it), jms.clone())),
            vhost: Some(|listeners| &listeners.openwire_vhost),
        },
        FrontendKind::Rocketmq => FrontendSpec {
            create: |it, _| Box::new(RocketmqFrontend::new(rocketmq_settings(it.config))),
            vhost: Some(|listeners| &listeners.remoting_vhost),
        },
        FrontendKind::Amqp10 => FrontendSpec {
            create: |it, jms| {
                Box::new(Amqp10Frontend::new(
                    amqp10_settings(&it.config.amqp, it.node),
                    jms.clone(),
                ))
            },
            vhost: Some(|listeners| &listeners.openwire_vhost),
        },
        FrontendKind::Mqtt => FrontendSpec {
            create: |it, jms| {
                let frontend = MqttFrontend::new(mqtt_settings(it.config, it.node), jms.clone());
                Box::new(frontend.with_certified_ids(certified_client_id(&it.config.mqtt)))
            },
            vhost: None,
        },
        FrontendKind::Stream => FrontendSpec {
            create: |it, _| Box::new(StreamFrontend::new(stream_settings(it.config))),
            vhost: None,
        },
        FrontendKind::Bridges => FrontendSpec {
            create: |it, _| Box::new(BridgeFrontend::new(it.config.amqp.max_message_size)),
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
    },
    WebSocketBinding {
        protocol: Protocol::Amqp10,
        subprotocols: &["amqp"],
        has_text: false,
        frame_length: amqp10_frame_length,
    },
    WebSocketBinding {
        protocol: Protocol::Mqtt,
        subprotocols: &["mqtt", "mqttv3.1"],
        has_text: false,
        frame_length: mqtt_frame_length,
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

/// Settings of the AMQP front end. The configuration has checked that all values fit their types.
fn amqp_settings(config: &AmqpConfig, node: &NodeIdentity) -> AmqpSettings {
    AmqpSettings {
        node_name: node.name.clone(),
        version: config.version.clone(),
        mechanisms: config.auth_mechanisms.clone(),
        anonymous_user: config.anonymous_login_user.clone(),
        heartbeat_s: config.heartbeat as u16,
        frame_max: config.frame_max as u32,
        frame_max_floor: config.frame_max_min as u32,
        channel_max: config.channel_max as u16,
        channels_max: limit(config.channel_max_per_node),
        connections_max: limit(config.connection_max),
        consumers_per_channel_max: config.consumer_max_per_channel as usize,
        consumer_timeout_ms: config.consumer_timeout,
        transaction_messages_max: config.channel_tx_message_max as usize,
        message_size_max: config.max_message_size,
        handshake_limit_ms: config.handshake_timeout,
        ..AmqpSettings::default()
    }
}

fn amqp10_settings(config: &AmqpConfig, node: &NodeIdentity) -> Amqp10Settings {
    let sessions_max = match config.session_max_per_connection {
        0 => config.channel_max,
        chosen => chosen,
    };
    Amqp10Settings {
        node_name: node.name.clone(),
        version: config.version.clone(),
        mechanisms: config.auth_mechanisms.clone(),
        anonymous_user: config.anonymous_login_user.clone(),
        idle_timeout_ms: config.heartbeat as u32 * 1000,
        frame_max: config.frame_max as u32,
        channel_max: sessions_max as u16,
        links_per_session_max: config.link_max_per_session as usize,
        link_credit: config.max_link_credit as u32,
        connections_max: limit(config.connection_max),
        consumer_timeout_ms: config.consumer_timeout,
        transaction_messages_max: config.channel_tx_message_max as usize,
        message_size_max: config.max_message_size,
        handshake_limit_ms: config.handshake_timeout,
        ..Amqp10Settings::default()
    }
}

fn stomp_settings(config: &ServerConfig) -> RabbitmqStompSettings {
    let (table, jms_vhost) = (&config.stomp, &config.listeners.openwire_vhost);
    let password = table.default_password.clone().map(|it| it.0);
    // Only a limit that an operator has chosen is lower than that of ActiveMQ's dialect.
    let limit = Some(config.amqp.max_message_size);
    let limit = limit.filter(|limit| *limit != AmqpConfig::default().max_message_size);
    RabbitmqStompSettings {
        default_vhost: table.default_vhost.as_ref().unwrap_or(jms_vhost).clone(),
        jms_vhost: jms_vhost.clone(),
        default_user: table.default_user.clone().zip(password),
        implicit_connect: table.implicit_connect,
        cert_login: table.ssl_cert_login,
        http_login: table.use_http_auth,
        topic_exchange: table.default_topic_exchange.clone(),
        nack_requeues: table.default_nack_requeue,
        hides_server: table.hide_server_info,
        frame_bytes_max: table.max_frame_size,
        body_bytes_max: limit.map_or(usize::MAX, |limit| limit as usize),
        login_limit_ms: table.login_timeout,
    }
}

/// Settings of the MQTT front end. The configuration has checked that all values fit their types.
fn mqtt_settings(config: &ServerConfig, node: &NodeIdentity) -> MqttSettings {
    let (table, jms_vhost) = (&config.mqtt, &config.listeners.openwire_vhost);
    let password = table.default_password.clone().map(|it| it.0);
    let packet_bytes_max = table
        .max_packet_size
        .unwrap_or(config.amqp.max_message_size);
    MqttSettings {
        node_name: node.name.clone(),
        exchange: table.exchange.clone(),
        dots_separate: table.dots_separate,
        prefetch: table.prefetch as u16,
        session_expiry_s_max: table.max_session_expiry.map_or(u32::MAX, |it| it as u32),
        packet_bytes_max: packet_bytes_max.min(MqttConfig::PACKET_BYTES_MAX) as usize,
        connect_bytes_max: table.max_packet_size_unauthenticated as usize,
        login_limit_ms: table.login_timeout,
        topic_aliases_max: table.topic_alias_maximum as u16,
        receive_max: table.receive_maximum as u16,
        subscriptions_max: table.max_subscriptions as usize,
        pending_max: table.max_pending as u32,
        default_keep_alive_s: table.default_keep_alive as u16,
        retain_available: table.retain_available,
        disconnect_on_unauthorized: table.disconnect_on_unauthorized,
        login: MqttLoginSettings {
            vhost: table.vhost.as_ref().unwrap_or(jms_vhost).clone(),
            jms_vhost: jms_vhost.clone(),
            allow_anonymous: table.allow_anonymous,
            default_user: table.default_user.clone().zip(password),
            cert_login: table.ssl_cert_login,
            ignores_colons: table.ignore_colons_in_username,
        },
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

/// Settings of the stream protocol's front end. The configuration has checked that all values fit their types.
fn stream_settings(config: &ServerConfig) -> StreamSettings {
    let (table, amqp) = (&config.stream, &config.amqp);
    StreamSettings {
        version: amqp.version.clone(),
        mechanisms: amqp.auth_mechanisms.clone(),
        anonymous_user: amqp.anonymous_login_user.clone(),
        handshake_limit_ms: amqp.handshake_timeout,
        heartbeat_s: table.heartbeat as u16,
        frame_bytes_max: table.frame_max as u32,
        frame_bytes_before_open: table.initial_frame_max as u32,
        message_bytes_max: amqp.max_message_size as usize,
        batch_bytes_max: table.max_uncompressed_sub_entry_batch_size as u32,
        unconfirmed_max: table.initial_credits as usize,
        unblocking_margin: table.credits_required_for_unblocking as usize,
        unsent_bytes_max: config.limits.outbox_bytes.saturating_mul(2),
        partitions_max: table.max_super_stream_partitions as usize,
    }
}

/// 0 is no limit.
fn limit(count: usize) -> usize {
    match count {
        0 => usize::MAX,
        limit => limit as usize,
    }
}

/// Settings of the RocketMQ front end. The configuration has checked that all values fit their types.
pub(crate) fn rocketmq_settings(config: &ServerConfig) -> front_rocketmq::RocketmqSettings {
    let table = &config.rocketmq;
    let remedy_for_port = config.remedy_for_port(ListenerName::Remoting);
    front_rocketmq::RocketmqSettings {
        broker: config.broker.name.as_str().into(),
        further_brokers: config
            .broker
            .further_groups()
            .iter()
            .map(|name| name.as_str().into())
            .collect(),
        cluster: config.broker.cluster.as_str().into(),
        advertised_ip: config.broker.advertised_host,
        has_ipv4_loopback: config.listeners.has_ipv4_loopback(ListenerName::Remoting),
        broker_port: config.listeners.remoting,
        retention_hours: retention_hours(&config.retention),
        disk_cleaning_percent: Some(config.limits.disk_cleaning_percent).filter(|it| *it > 0),
        auto_create_topics: table.auto_create_topics,
        auto_create_groups: table.auto_create_groups,
        template_queues: table.default_queues as u32,
        message_bytes_max: table.max_message_size as usize,
        delay_levels_ms: table.delay_levels.milliseconds().to_vec(),
        timer_delay_ms_max: table.timer_max_delay_ms,
        transactions: front_rocketmq::TransactionSettings {
            timeout_ms: table.transaction_timeout_ms,
            check_interval_ms: table.transaction_check_interval_ms,
            checks_max: table.transaction_check_max as u32,
        },
        order_messages: table.order_messages,
        name_servers: Vec::from_iter(table.name_servers.iter().map(|it| it.as_str().into())),
        allowed_brokers: Vec::from_iter(table.allowed_brokers.iter().map(Network::prefix)),
        name_server_only: table.name_server_only,
        has_public_lists: !config
            .listeners
            .is_opened_by_trust(ListenerName::Nameserver),
        remedy_for_port: remedy_for_port
            .filter(|_| !table.name_servers.is_empty())
            .map(Box::from),
        fixed_settings: table.fixed_settings.clone(),
        has_all_topic_list: table.all_topic_list,
        has_topic_list: table.topic_list,
        name_server_tls: table.name_server_tls.map(|tls| gateway::dial::EndpointTls {
            skips_verification: tls == config::NameServerTls::Unverified,
            ..Default::default()
        }),
        ..front_rocketmq::RocketmqSettings::default()
    }
}

fn openwire_settings(
    &FrontendSetup {
        config, identity, ..
    }: &FrontendSetup<'_>,
) -> OpenwireSettings {
    OpenwireSettings {
        broker_name: config.activemq.broker_name.clone(),
        broker_id: format!("ID:troika-{identity:032x}"),
        advertised_ip: config.broker.advertised_host,
        frame_bytes_max: OpenwireSettings::FRAME_BYTES_MAX,
        received_frame_bytes_max: config.openwire.max_frame_size as usize,
        provider_version: ACTIVEMQ_VERSION.into(),
        cluster_clients: front_openwire::ClusterClientOptions {
            update: config.openwire.update_cluster_clients,
            update_on_remove: config.openwire.update_cluster_clients_on_remove,
            rebalance: config.openwire.rebalance_cluster_clients,
            peer_patterns: config.openwire.peer_patterns(),
        },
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
            amqp_settings(&AmqpConfig::default(), &NodeIdentity::single()),
            AmqpSettings::default()
        );
        assert_eq!(
            amqp10_settings(&AmqpConfig::default(), &NodeIdentity::single()),
            Amqp10Settings::default()
        );
        assert_eq!(
            stomp_settings(&ServerConfig::default()),
            RabbitmqStompSettings::default()
        );
        assert_eq!(
            mqtt_settings(&ServerConfig::default(), &NodeIdentity::single()),
            MqttSettings::default()
        );
        assert_eq!(
            stream_settings(&ServerConfig::default()),
            StreamSettings::default()
        );
        assert_eq!(
            rocketmq_settings(&ServerConfig::default()),
            front_rocketmq::RocketmqSettings::default()
        );
    }
}
