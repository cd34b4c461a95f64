//! The list of valid keys, and the errors for unknown keys and values of the wrong type.

use std::net::IpAddr;

use toml::{Table, Value};

use super::activemq::TABLE_KEYS;
use super::{ConfigError, ConfigOrigin, ListenerName, MqttConfig, StreamConfig, logins};

/// The keys, dotted, except those of `users`, `vhosts` and `logins`.
pub(super) const KEYS: [&str; 243] = [
    "data_dir",
    "standby",
    "io_threads",
    "cluster.nodes",
    "cluster.discovery",
    "cluster.seeds",
    "cluster.first_ordinal",
    "cluster.expected_nodes",
    "cluster.advertise",
    "cluster.secret_file",
    "cluster.group",
    "cluster.role",
    "cluster.election_timeout_ms",
    "cluster.listen",
    "cluster.relay_ports",
    "cluster.copy_bytes_per_second",
    "cluster.machine_version_max",
    "listeners.bind",
    "listeners.amqp",
    "listeners.openwire",
    "listeners.nameserver",
    "listeners.remoting",
    "listeners.remoting_vip",
    "listeners.grpc",
    "listeners.management",
    "listeners.metrics",
    "listeners.activemq_api",
    "listeners.openwire_vhost",
    "listeners.remoting_vhost",
    "listeners.proxy_protocol",
    "listeners.proxies",
    "listeners.amqps",
    "listeners.openwires",
    "listeners.management_tls",
    "listeners.metrics_tls",
    "listeners.stomp",
    "listeners.stomps",
    "listeners.stomp_ws",
    "listeners.stomp_wss",
    "listeners.web_stomp",
    "listeners.web_stomp_tls",
    "listeners.mqtt",
    "listeners.mqtts",
    "listeners.web_mqtt",
    "listeners.web_mqtt_tls",
    "listeners.stream",
    "listeners.streams",
    "listeners.amqp10",
    "listeners.amqp10s",
    "listeners.auto",
    "listeners.auto_tls",
    "listeners.stomp_dialect",
    "listeners.web_origins",
    "listeners.allowed_origins",
    "listeners.tls_required",
    "tls.certificate",
    "tls.key",
    "tls.key_store_password",
    "tls.key_password",
    "tls.client_ca",
    "tls.trust_store_password",
    "tls.client_revocations",
    "tls.require_client_certificate",
    "tls.client_chain_depth",
    "tls.versions",
    "tls.ciphers",
    "tls.session_resumption",
    "tls.cert_login_listeners",
    "tls.cert_login_from",
    "tls.cert_login_san_type",
    "tls.cert_login_san_index",
    "http.path_prefix",
    "http.metrics_path",
    "http.metrics_login",
    "http.session_minutes",
    "http.max_body_size",
    "http.disabled",
    "access.trust",
    "access.anonymous_networks",
    "access.default_users",
    "access.loopback_users",
    "access.remote_users",
    "access.password_min_length",
    "access.password_pattern",
    "access.activemq_anonymous",
    "access.activemq_anonymous_group",
    "broker.name",
    "broker.groups",
    "broker.cluster",
    "broker.advertised_host",
    "amqp.version",
    "amqp.cluster_name",
    "amqp.auth_mechanisms",
    "amqp.anonymous_login_user",
    "amqp.activemq_anonymous",
    "amqp.heartbeat",
    "amqp.frame_max",
    "amqp.frame_max_min",
    "amqp.connection_max",
    "amqp.channel_max",
    "amqp.channel_max_per_node",
    "amqp.consumer_max_per_channel",
    "amqp.session_max_per_connection",
    "amqp.link_max_per_session",
    "amqp.max_link_credit",
    "amqp.vhost_max",
    "amqp.cluster_exchange_limit",
    "amqp.cluster_queue_limit",
    "amqp.consumer_timeout",
    "amqp.channel_tx_message_max",
    "amqp.max_message_size",
    "amqp.handshake_timeout",
    "openwire.update_cluster_clients",
    "openwire.update_cluster_clients_on_remove",
    "openwire.rebalance_cluster_clients",
    "openwire.update_cluster_filter",
    "openwire.max_frame_size",
    "jolokia.commands",
    "jolokia.methods",
    "jolokia.networks",
    "jolokia.origins",
    "stomp.default_vhost",
    "stomp.default_user",
    "stomp.default_password",
    "stomp.implicit_connect",
    "stomp.ssl_cert_login",
    "stomp.use_http_auth",
    "stomp.default_topic_exchange",
    "stomp.default_nack_requeue",
    "stomp.hide_server_info",
    "stomp.max_frame_size",
    "stomp.login_timeout",
    "mqtt.exchange",
    "mqtt.vhost",
    "mqtt.dots_separate",
    "mqtt.allow_anonymous",
    "mqtt.activemq_anonymous",
    "mqtt.default_user",
    "mqtt.default_password",
    "mqtt.ssl_cert_login",
    "mqtt.ssl_cert_client_id_from",
    "mqtt.ssl_cert_login_san_type",
    "mqtt.ssl_cert_login_san_index",
    "mqtt.ignore_colons_in_username",
    "mqtt.disconnect_on_unauthorized",
    "mqtt.retain_available",
    "mqtt.max_session_expiry",
    "mqtt.prefetch",
    "mqtt.receive_maximum",
    "mqtt.topic_alias_maximum",
    "mqtt.max_subscriptions",
    "mqtt.max_pending",
    "mqtt.max_packet_size",
    "mqtt.max_packet_size_unauthenticated",
    "mqtt.default_keep_alive",
    "mqtt.login_timeout",
    "mqtt.allowed_origins",
    "stream.advertised_host",
    "stream.advertised_port",
    "stream.advertised_tls_host",
    "stream.advertised_tls_port",
    "stream.frame_max",
    "stream.initial_frame_max",
    "stream.heartbeat",
    "stream.initial_credits",
    "stream.credits_required_for_unblocking",
    "stream.max_super_stream_partitions",
    "stream.max_uncompressed_sub_entry_batch_size",
    "activemq.broker_name",
    "activemq.memory_usage",
    "activemq.store_usage",
    "activemq.temp_usage",
    "activemq.queues",
    "activemq.topics",
    "activemq.statistics_plugin",
    "activemq.force_persistent",
    "activemq.offline_durable_subscriber_timeout",
    "activemq.send_fail_if_no_space",
    "activemq.send_fail_if_no_space_after_timeout",
    "activemq.scheduler",
    "activemq.scheduler_repeat_max",
    "activemq.scheduler_time_zone",
    "activemq.discovery_uri",
    "rocketmq.auto_create_topics",
    "rocketmq.auto_create_groups",
    "rocketmq.default_queues",
    "rocketmq.max_message_size",
    "rocketmq.delay_levels",
    "rocketmq.transaction_timeout_ms",
    "rocketmq.transaction_check_interval_ms",
    "rocketmq.transaction_check_max",
    "rocketmq.timer_max_delay_ms",
    "rocketmq.order_messages",
    "rocketmq.name_servers",
    "rocketmq.allowed_brokers",
    "rocketmq.name_server_only",
    "rocketmq.name_server_tls",
    "rocketmq.fixed_settings",
    "rocketmq.all_topic_list",
    "rocketmq.topic_list",
    "replication.role",
    "replication.id",
    "replication.port",
    "replication.master",
    "replication.timeout_ms",
    "replication.secret_file",
    "bridges.allow",
    "bridges.tls.ca",
    "bridges.tls.certificate",
    "bridges.tls.key",
    "bridges.tls.trust_store_password",
    "bridges.tls.key_store_password",
    "bridges.tls.key_password",
    "bridges.tls.files",
    "bridges.tls.unverified",
    "limits.connections",
    "limits.unauthenticated_connections",
    "limits.outbox_bytes",
    "limits.unread_bytes",
    "limits.unsynced_bytes",
    "limits.sync_pause_us",
    "limits.memory_bytes",
    "limits.memory_percent",
    "limits.volatile_bytes",
    "limits.disk_free_bytes",
    "limits.disk_free_memory_percent",
    "limits.disk_cleaning_percent",
    "compaction.garbage_bytes_min",
    "compaction.bytes_per_second",
    "scrub.bytes_per_second",
    "scrub.pause_seconds",
    "timeline.bytes",
    "timeline.sampled",
    "retention.hours",
    "retention.partition_bytes",
    "log.level",
    "log.audit_file",
    "definitions.file",
    "definitions.skip_if_unchanged",
    "rabbitmq.file",
    "rabbitmq.volume",
    "activemq.file",
    "rocketmq.file",
];
/// These hold tables, like [`TABLE_KEYS`].
const LISTENER_TABLES: [&str; 4] = [
    "listeners.bind_of",
    "listeners.connections_of",
    "tls.listeners",
    "http.headers",
];
const USER_KEYS: [&str; 7] = [
    "name",
    "password",
    "password_hash",
    "secret_key",
    "tags",
    "loopback_only",
    "permissions",
];
const VHOST_KEYS: [&str; 7] = [
    "name",
    "description",
    "tags",
    "protected",
    "max_connections",
    "max_queues",
    "default_queue_type",
];

/// [`KEYS`], and those of `logins`.
pub(super) fn all_keys() -> impl Iterator<Item = &'static str> + Clone {
    let of_logins = logins::keys().map(|(key, _)| key);
    KEYS.iter().copied().chain(of_logins)
}

/// The keys of a section that can occur several times.
fn entry_keys(section: &str) -> Option<&'static [&'static str]> {
    match section {
        "users" => Some(&USER_KEYS),
        "vhosts" => Some(&VHOST_KEYS),
        _ => None,
    }
}

/// Refuses a table with an unknown key or a value of the wrong type.
pub(super) fn check_keys(table: &Table, origin: &ConfigOrigin) -> Result<(), ConfigError> {
    for (section, value) in table {
        match (entry_keys(section), value) {
            (Some(known), Value::Array(entries)) => {
                let entries = entries.iter().filter_map(Value::as_table);
                for key in entries.flat_map(Table::keys) {
                    if !known.contains(&key.as_str()) {
                        let known = known.iter().copied().map(String::from);
                        return Err(unknown(key, known, origin));
                    }
                }
            }
            (Some(_), _) => {
                return Err(ConfigError::Value(format!(
                    "{section}{} must be written as [[{section}]], with two brackets, once for each \
                     {}",
                    origin.suffix(),
                    section.trim_end_matches('s')
                )));
            }
            (None, Value::Table(section_table)) => {
                if !is_section(section) {
                    return Err(unknown_key(section, origin));
                }
                check_section(section, section_table, origin)?;
            }
            // The name of a section can also be that of a port.
            (None, Value::Integer(_)) if KEYS.contains(&&*format!("listeners.{section}")) => {
                return Err(unknown_key(section, origin));
            }
            (None, _) if is_section(section) => return Err(no_section(section, origin)),
            (None, _) => {
                check_key(section, origin)?;
                check_value(section, value, origin)?;
            }
        }
    }
    Ok(())
}

fn check_section(section: &str, table: &Table, origin: &ConfigOrigin) -> Result<(), ConfigError> {
    for (key, value) in table {
        let key = format!("{section}.{key}");
        match value {
            _ if TABLE_KEYS.contains(&&*key) || LISTENER_TABLES.contains(&&*key) => {}
            Value::Table(inner) if is_section(&key) => check_section(&key, inner, origin)?,
            _ if is_section(&key) => return Err(no_section(&key, origin)),
            _ => {
                check_key(&key, origin)?;
                check_value(&key, value, origin)?;
            }
        }
    }
    Ok(())
}

fn no_section(section: &str, origin: &ConfigOrigin) -> ConfigError {
    ConfigError::Value(format!(
        "{section}{} must be a section, [{section}], with keys of its own",
        origin.suffix()
    ))
}

fn is_section(name: &str) -> bool {
    let mut rests = all_keys().filter_map(|key| key.strip_prefix(name));
    rests.any(|rest| rest.starts_with('.'))
}

pub(super) fn is_key(key: &str) -> bool {
    all_keys().any(|known| known == key)
}

/// Whether a table has a value for a dotted key.
pub(super) fn is_set(table: &Table, key: &str) -> bool {
    match key.split_once('.') {
        None => table.contains_key(key),
        Some((section, rest)) => {
            let section = table.get(section).and_then(Value::as_table);
            section.is_some_and(|section| is_set(section, rest))
        }
    }
}

fn check_key(key: &str, origin: &ConfigOrigin) -> Result<(), ConfigError> {
    if is_key(key) || crate::secret_files::secret_of(key).is_some() {
        Ok(())
    } else {
        Err(unknown_key(key, origin))
    }
}

fn unknown_key(key: &str, origin: &ConfigOrigin) -> ConfigError {
    // The most likely mistake is a key without its section.
    let in_section = format!(".{key}");
    if let Some(whole) = all_keys().find(|known| known.ends_with(&in_section)) {
        let suggestion = Some(whole.into());
        return ConfigError::UnknownKey {
            key: key.into(),
            origin: origin.clone(),
            suggestion,
        };
    }
    let sections = all_keys()
        .filter_map(|key| key.split_once('.'))
        .map(|(section, _)| section);
    let known = all_keys()
        .chain(sections)
        .chain(TABLE_KEYS.iter().copied())
        .chain(LISTENER_TABLES)
        .chain(["users", "vhosts"])
        .map(String::from);
    unknown(key, known, origin)
}

fn unknown(
    key: &str,
    known: impl IntoIterator<Item = String>,
    origin: &ConfigOrigin,
) -> ConfigError {
    let suggestion = crate::spelling::closest(key, known);
    ConfigError::UnknownKey {
        key: key.into(),
        origin: origin.clone(),
        suggestion,
    }
}

/// The type of a key's value.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ConfigValueKind {
    Number,
    Port,
    PortOrFalse,
    Choice,
    Address,
    Addresses,
    Networks,
    Listeners,
    Mechanisms,
    Users,
    Names,
    Origins,
    Files,
    Words,
    /// A table, or a list of tables. Its type checks the keys inside.
    Tables,
    /// Any text, such as names and paths.
    Text,
}

impl ConfigValueKind {
    fn of(key: &str) -> ConfigValueKind {
        if let Some((_, kind)) = logins::keys().find(|(known, _)| *known == key) {
            return kind;
        }
        match ListenerName::of_key(key) {
            Some(name) if name.spec().is_optional || name.spec().may_be_off => {
                return ConfigValueKind::PortOrFalse;
            }
            Some(_) => return ConfigValueKind::Port,
            None => {}
        }
        match key {
            "standby"
            | "access.default_users"
            | "access.activemq_anonymous"
            | "definitions.skip_if_unchanged"
            | "http.metrics_login"
            | "tls.session_resumption"
            | "tls.require_client_certificate" => ConfigValueKind::Choice,
            "openwire.update_cluster_filter" => ConfigValueKind::Text,
            "openwire.max_frame_size" => ConfigValueKind::Number,
            "jolokia.networks" => ConfigValueKind::Networks,
            "jolokia.origins" => ConfigValueKind::Origins,
            "jolokia.commands" | "jolokia.methods" => ConfigValueKind::Names,
            _ if key.starts_with("openwire.") => ConfigValueKind::Choice,
            "stomp.implicit_connect"
            | "stomp.ssl_cert_login"
            | "stomp.use_http_auth"
            | "stomp.default_nack_requeue"
            | "stomp.hide_server_info" => ConfigValueKind::Choice,
            "stomp.max_frame_size" | "stomp.login_timeout" => ConfigValueKind::Number,
            "mqtt.exchange" | "mqtt.vhost" | "mqtt.default_user" | "mqtt.default_password" => {
                ConfigValueKind::Text
            }
            "mqtt.ssl_cert_client_id_from" | "mqtt.ssl_cert_login_san_type" => {
                ConfigValueKind::Text
            }
            "mqtt.allowed_origins" => ConfigValueKind::Origins,
            _ if MqttConfig::range(key).is_some() => ConfigValueKind::Number,
            _ if key.starts_with("mqtt.") => ConfigValueKind::Choice,
            _ if StreamConfig::range(key).is_some() => ConfigValueKind::Number,
            _ if key.starts_with("stream.") => ConfigValueKind::Text,
            "broker.groups" | "activemq.queues" | "activemq.topics" => ConfigValueKind::Names,
            "activemq.statistics_plugin" | "activemq.force_persistent" => ConfigValueKind::Choice,
            "activemq.send_fail_if_no_space" => ConfigValueKind::Choice,
            "activemq.offline_durable_subscriber_timeout"
            | "activemq.send_fail_if_no_space_after_timeout" => ConfigValueKind::Number,
            "activemq.memory_usage" | "activemq.store_usage" | "activemq.temp_usage" => {
                ConfigValueKind::Number
            }
            "activemq.scheduler" | "timeline.sampled" => ConfigValueKind::Choice,
            "activemq.scheduler_repeat_max" => ConfigValueKind::Number,
            "rocketmq.auto_create_topics"
            | "rocketmq.auto_create_groups"
            | "rocketmq.order_messages"
            | "rocketmq.name_server_only" => ConfigValueKind::Choice,
            "rocketmq.delay_levels" | "rocketmq.file" => ConfigValueKind::Text,
            "rocketmq.all_topic_list" | "rocketmq.topic_list" => ConfigValueKind::Choice,
            "rocketmq.name_server_tls" => ConfigValueKind::Text,
            "rocketmq.fixed_settings" => ConfigValueKind::Names,
            "rocketmq.name_servers" => ConfigValueKind::Addresses,
            "rocketmq.allowed_brokers" | "access.trust" => ConfigValueKind::Networks,
            _ if key.starts_with("rocketmq.") => ConfigValueKind::Number,
            "replication.id" | "replication.port" | "replication.timeout_ms" => {
                ConfigValueKind::Number
            }
            "bridges.allow" | "bridges.tls.unverified" => ConfigValueKind::Networks,
            "bridges.tls.files" => ConfigValueKind::Files,
            "broker.advertised_host" => ConfigValueKind::Address,
            "listeners.bind" | "cluster.nodes" | "cluster.seeds" => ConfigValueKind::Addresses,
            "listeners.proxies" | "access.anonymous_networks" => ConfigValueKind::Networks,
            "listeners.proxy_protocol" | "listeners.tls_required" | "tls.cert_login_listeners" => {
                ConfigValueKind::Listeners
            }
            "tls.versions" | "tls.ciphers" | "http.disabled" => ConfigValueKind::Words,
            "amqp.version" | "amqp.cluster_name" | "amqp.anonymous_login_user" => {
                ConfigValueKind::Text
            }
            "access.loopback_users" | "access.remote_users" => ConfigValueKind::Users,
            "amqp.activemq_anonymous" => ConfigValueKind::Choice,
            "amqp.auth_mechanisms" => ConfigValueKind::Mechanisms,
            "listeners.web_origins" | "listeners.allowed_origins" => ConfigValueKind::Origins,
            "io_threads"
            | "tls.cert_login_san_index"
            | "tls.client_chain_depth"
            | "timeline.bytes"
            | "http.session_minutes"
            | "http.max_body_size"
            | "access.password_min_length"
            | "cluster.election_timeout_ms"
            | "cluster.relay_ports"
            | "cluster.first_ordinal"
            | "cluster.expected_nodes"
            | "cluster.machine_version_max"
            | "cluster.copy_bytes_per_second" => ConfigValueKind::Number,
            _ if ["amqp.", "limits.", "compaction.", "scrub.", "retention."]
                .iter()
                .any(|section| key.starts_with(section)) =>
            {
                ConfigValueKind::Number
            }
            _ => ConfigValueKind::Text,
        }
    }

    /// Describes the expected value if this one has the wrong type.
    fn mismatch(self, value: &Value) -> Option<&'static str> {
        match (self, value) {
            (ConfigValueKind::Number, Value::Integer(0..))
            | (ConfigValueKind::Port | ConfigValueKind::PortOrFalse, Value::Integer(0..=65_535))
            | (ConfigValueKind::PortOrFalse, Value::Boolean(false))
            | (ConfigValueKind::Choice, Value::Boolean(_))
            // Invalid texts are reported by the parsers of these types.
            | (
                ConfigValueKind::Text
                | ConfigValueKind::Addresses
                | ConfigValueKind::Networks
                | ConfigValueKind::Listeners
                | ConfigValueKind::Users
                | ConfigValueKind::Names
                | ConfigValueKind::Origins
                | ConfigValueKind::Files
                | ConfigValueKind::Words
                | ConfigValueKind::Mechanisms,
                Value::String(_),
            ) => None,
            (ConfigValueKind::Address, Value::String(text)) if text.parse::<IpAddr>().is_ok() => None,
            (
                ConfigValueKind::Addresses
                | ConfigValueKind::Networks
                | ConfigValueKind::Listeners
                | ConfigValueKind::Users
                | ConfigValueKind::Names
                | ConfigValueKind::Origins
                | ConfigValueKind::Files
                | ConfigValueKind::Words
                | ConfigValueKind::Mechanisms,
                Value::Array(list),
            ) if list.iter().all(Value::is_str) =>
            {
                None
            }
            (ConfigValueKind::Tables, Value::Table(_) | Value::Array(_)) => None,
            (ConfigValueKind::Tables, _) => Some("a table, or a list of tables"),
            (ConfigValueKind::Text, _) => Some("a text in quotes"),
            (ConfigValueKind::Address, _) => Some("an IP address in quotes"),
            (ConfigValueKind::Addresses, _) => Some("an address or a host name in quotes, or a list of them"),
            (ConfigValueKind::Networks, _) => Some("a network such as \"10.0.0.0/8\", or a list of them"),
            (ConfigValueKind::Listeners, _) => Some("a list of listeners, such as [\"amqp\", \"openwire\"]"),
            (ConfigValueKind::Mechanisms, _) => Some("a list of SASL mechanisms, such as [\"PLAIN\"]"),
            (ConfigValueKind::Users, _) => Some("a list of users, such as [\"guest\"]"),
            (ConfigValueKind::Names, _) => Some("a list of names, such as [\"broker-a\", \"broker-b\"]"),
            (ConfigValueKind::Number, _) => Some("a whole number"),
            (ConfigValueKind::Port, _) => Some("a port, from 0 to 65535"),
            (ConfigValueKind::PortOrFalse, _) => Some("a port, from 0 to 65535, or false"),
            (ConfigValueKind::Origins, _) => Some("a list of origins, such as [\"https://shop.example\"]"),
            (ConfigValueKind::Files, _) => Some("a path in quotes, or a list of them"),
            (ConfigValueKind::Words, _) => Some("a text in quotes, or a list of them"),
            (ConfigValueKind::Choice, _) => Some("true or false"),
        }
    }
}

/// Describes the expected value of a key if this one has the wrong type.
pub(super) fn mismatch(key: &str, value: &Value) -> Option<&'static str> {
    ConfigValueKind::of(key).mismatch(value)
}

/// Whether a table has a key that only our files have, and RabbitMQ's do not.
pub(super) fn has_ours(table: &Table) -> bool {
    let mut keys = all_keys()
        .chain(LISTENER_TABLES)
        .chain(["users", "vhosts", "activemq"]);
    let is_theirs = |key: &str| {
        key == "definitions.skip_if_unchanged"
            || key.starts_with("stomp.")
            || key.starts_with("mqtt.")
            || key.starts_with("stream.")
    };
    keys.any(|key| !is_theirs(key) && is_set(table, key))
}

/// Whether no message may show the value of this key.
pub(super) fn is_secret(key: &str) -> bool {
    key.ends_with("password") || key.ends_with("secret")
}

/// Refuses a value of the wrong type. The message must not contain type names of TOML or Rust.
fn check_value(key: &str, value: &Value, origin: &ConfigOrigin) -> Result<(), ConfigError> {
    let Some(wanted) = mismatch(key, value) else {
        return Ok(());
    };
    let found = match value {
        _ if is_secret(key) => value.type_str().to_owned(),
        Value::String(text) => format!("{text:?}"),
        Value::Integer(number) => number.to_string(),
        Value::Float(number) => number.to_string(),
        Value::Boolean(choice) => choice.to_string(),
        Value::Datetime(_) | Value::Array(_) | Value::Table(_) => value.type_str().to_owned(),
    };
    let origin = origin.suffix();
    Err(ConfigError::Value(format!(
        "{key}{origin} must be {wanted}, not {found}"
    )))
}

/// Converts the text of an environment variable to the type of the key. Text that cannot be
/// converted stays a string, which [`check_value`] refuses.
pub(super) fn plain_value(key: &str, text: &str) -> Value {
    let value = match ConfigValueKind::of(key) {
        ConfigValueKind::Number | ConfigValueKind::Port => text.parse().map(Value::Integer).ok(),
        ConfigValueKind::PortOrFalse if text == "false" => Some(Value::Boolean(false)),
        ConfigValueKind::PortOrFalse => text.parse().map(Value::Integer).ok(),
        ConfigValueKind::Choice => text.parse().map(Value::Boolean).ok(),
        ConfigValueKind::Address
        | ConfigValueKind::Addresses
        | ConfigValueKind::Networks
        | ConfigValueKind::Listeners
        | ConfigValueKind::Users
        | ConfigValueKind::Names
        | ConfigValueKind::Origins
        | ConfigValueKind::Files
        | ConfigValueKind::Words
        | ConfigValueKind::Mechanisms
        | ConfigValueKind::Tables
        | ConfigValueKind::Text => None,
    };
    value.unwrap_or_else(|| Value::String(text.into()))
}

pub(super) fn set(
    table: &mut Table,
    key: &str,
    value: Value,
    origin: &ConfigOrigin,
) -> Result<(), ConfigError> {
    check_key(key, origin)?;
    check_value(key, &value, origin)?;
    let (mut table, mut name) = (table, key);
    while let Some((section, rest)) = name.split_once('.') {
        let entry = table
            .entry(section)
            .or_insert_with(|| Value::Table(Table::new()));
        let Value::Table(inner) = entry else {
            return Err(ConfigError::Value(format!(
                "\"{section}\" must be a section"
            )));
        };
        (table, name) = (inner, rest);
    }
    table.insert(name.into(), value);
    Ok(())
}
