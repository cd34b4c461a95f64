//! The keys of `rabbitmq.conf` for which Troika has no setting, and whose value does not matter.
//!
//! Invariant: a key about who may come in, encryption or durability is never without effect. So the lists of that
//! outcome have no prefix below which such a key could be, unless its protocol is not served.

use crate::foreign::KeyOutcome;
use crate::foreign::reasons::IN_DATA_DIR;
use crate::keys::is_within;
use crate::spelling;

/// Each reason with its keys, separated by blanks. A key stands for those below it, too; `*` at its end
/// for any rest.
type ReasonedKeys = [(&'static str, &'static str)];

pub(super) const OTHER_BACKEND: &str = "Troika finds nodes by classic_config, dns or k8s; remove the key, and list \
    the nodes in cluster_formation.classic_config.nodes, or name a DNS record in cluster_formation.dns.hostname";

const REFUSED: &ReasonedKeys = &[
    (
        "Troika has the backends internal, oauth, ldap and http, and takes the rights of a step from one of them",
        "auth_backends http_dispatch.auth_backends auth_cache.cached_backend",
    ),
    (
        "Troika has no list of single certificates; remove the key, and name their authority in ssl_options.cacertfile",
        "trust_store",
    ),
    (
        OTHER_BACKEND,
        "cluster_formation.consul cluster_formation.etcd cluster_formation.aws",
    ),
    (
        "Troika imports definitions from local files only; use load_definitions",
        "definitions.https definitions.tls",
    ),
    (
        "Troika adds no users to new virtual hosts; remove the key, and list the user and its rights in [[users]]",
        "default_users",
    ),
    (
        "Troika gives new virtual hosts no limits; remove the key, and set them in [[vhosts]] or in definitions",
        "default_limits",
    ),
    (
        "Troika gives new virtual hosts no policies; remove the key, and put the operator policy into definitions",
        "default_policies",
    ),
    (
        "Troika has no limit for one kind of parameter; remove the key, and limit the peers in bridges.allow",
        "runtime_parameters.limits",
    ),
    (
        "bridges have only the options in [bridges.tls] and in their URIs; remove the key, and use those",
        "amqp_client.ssl_options",
    ),
    (
        "Troika reads no further file of Erlang; move its settings into advanced.config",
        "-config",
    ),
];

/// Troika does at least what any value asks for.
const FULFILLED: &ReasonedKeys = &[
    (
        "in a cluster, the queues of all sessions are replicated",
        "mqtt.durable_queue_type",
    ),
    (
        "it applies only with management.enable_uaa, which is off",
        "management.uaa_* management.enable_uaa",
    ),
    (
        "the console keeps no password in the browser",
        "management.credential_encryption_secret",
    ),
    (
        "each member of a cluster has every queue",
        "quorum_queue.initial_cluster_size quorum_queue.continuous_membership_reconciliation",
    ),
    (
        "all that Troika stores has checksums",
        "quorum_queue.compute_checksums quorum_queue.wal_compute_checksums quorum_queue.segment_compute_checksums",
    ),
    (
        "the leader has all connections, and needs no time-out to find one",
        "sole_connection",
    ),
    (
        "only a majority of a cluster serves clients",
        "cluster_partition_handling",
    ),
    ("Troika never uses SSL 3", "ssl_allow_poodle_attack"),
    (
        "as in RabbitMQ, only the versions among the options of a port count",
        "ssl.versions",
    ),
];

/// They bound a cost, which Troika bounds in another way.
const REPLACED: &ReasonedKeys = &[
    (
        "Troika's fixed limits for names and definitions apply instead; see docs/reference/limits.md",
        "policies.max_definition_size runtime_parameters.global",
    ),
    (
        "the value is not used, and mqtt.max_packet_size limits a packet as a whole",
        "mqtt.max_user_properties_per_packet",
    ),
    (
        "Troika's own limits for a backend apply instead; see docs/reference/login-backends.md",
        "auth_http.pool_size auth_http.max_get_query_size",
    ),
];

/// The server is as safe without them.
const OMITTED: &ReasonedKeys = &[
    (
        IN_DATA_DIR,
        "raft.data_dir stream.data_dir ra.data_dir osiris.data_dir mnesia.dir",
    ),
    (
        "Troika finds nodes by cluster_formation, and loads no plugin for it",
        "autocluster clusterer",
    ),
    (
        "Troika limits a STOMP frame as a whole, with stomp.max_frame_size",
        "stomp.max_body_length stomp.max_header_length stomp.max_headers",
    ),
    (
        "this port serves no pages; management.hsts.policy sets the header for the host",
        "web_stomp.hsts web_mqtt.hsts",
    ),
    (
        "Troika limits the number of retained messages itself, and `troika status` says when that limit is met",
        "mqtt.retained_message_store.* mqtt.retained_message_store_max_*",
    ),
    (
        "Troika reads interceptors only from the keys of rabbitmq.conf; set them there, or in [interceptors]",
        "message_interceptors incoming_message_interceptors mqtt.message_interceptors",
    ),
];

const WITHOUT_EFFECT: &ReasonedKeys = &[
    (
        "Troika does not have this protocol or plugin",
        "channel_interceptor tracing aws web_stomp_examples web_mqtt_examples",
    ),
    (
        "Troika chooses this for its shovels and federation links itself",
        "shovel federation amqp10_client",
    ),
    (
        "Troika accepts a WebSocket at any path",
        "web_stomp.ws_path web_mqtt.ws_path",
    ),
    (
        "Troika has no such setting for STOMP",
        "stomp.max_frame_size_unauthenticated \
         stomp.num_acceptors stomp.tcp_listen_options stomp.proxy_protocol web_stomp.proxy_protocol \
         web_stomp.cowboy_opts web_stomp.ws_opts web_stomp.num_acceptors web_stomp.tcp.backlog \
         web_stomp.use_file_handle_cache",
    ),
    (
        "Troika has no such setting for MQTT",
        "mqtt.num_acceptors mqtt.tcp_listen_options mqtt.retained_message_store_dets_sync_interval \
         web_mqtt.cowboy_opts web_mqtt.ws_opts web_mqtt.num_acceptors web_mqtt.tcp.backlog \
         web_mqtt.use_file_handle_cache",
    ),
    (
        "Troika has no such setting for streams",
        "stream.num_acceptors stream.tcp_listen_options stream.read_ahead stream.read_ahead_limit stream.replication",
    ),
    (
        "a new node asks the others directly, until it has a cluster; it needs no lock, delay or registration",
        "cluster_formation",
    ),
    (
        "it is about a cluster of RabbitMQ; those of Troika have the section [cluster]",
        "cluster_keepalive_interval cluster_tags node_tags queue_master_locator \
         queue_leader_locator mirroring_* raft quorum_* net_ticktime distribution.listener.port_range mnesia_* \
         mnesia khepri_* metadata_store delegate_count consumer_disconnected_timeout",
    ),
    (
        "it is about Erlang's runtime",
        "hipe_compile background_gc_* num_acceptors sysmon_handler erlang vm_memory_* \
         memory_monitor_interval credit_flow_* default_worker_pool_size vhost_restart_strategy \
         credentials_obfuscation credentials_obfuscation_fallback_secret ssl_apps ssl.session_* \
         ssl.ssl_pem_cache_clean ssl.bypass_pem_cache ssl.alert_timeout",
    ),
    (
        "Troika stores messages in another way",
        "queue_index_* msg_store_* message_store_shutdown_timeout classic_queue lazy_queue_* disk_monitor_*",
    ),
    (
        "Troika writes one log, to standard error",
        "log log_levels management.http_log_dir http_dispatch.access_log_dir",
    ),
    (
        "Troika chooses this for its HTTP API and statistics itself",
        "management.db_cache_multiplier management.delegate_count management.disable_stats \
         management.enable_queue_totals management.rates_mode management.sample_retention_policies \
         management.definitions.require_json_extension management.http.hide_allow_header \
         management.listener.server management_agent \
         prometheus.filter_aggregated_queue_metrics_pattern collect_statistics collect_statistics_interval \
         reverse_dns_lookups track_auth_attempt_source",
    ),
    (
        "Troika chooses the options of its sockets itself",
        "tcp_listen_options socket_writer initial_frame_max",
    ),
    (
        "Troika has one fixed set of features",
        "feature_flags product motd_file connection_max_per_node definitions.hashing",
    ),
];

/// Keys whose usual values ask for nothing: each with those values, and with the reason why another one is left out.
#[rustfmt::skip]
const OMITTED_UNLESS_USUAL: [(&str, &str, &str); 14] = [
    ("log.exchange", "false off", "Troika has no amq.rabbitmq.log; use `troika log --follow`"),
    ("event_exchange.protocol", "amqp_0_9_1", "events are messages of AMQP 0-9-1, with their fields in headers"),
    ("event_exchange.runtime_parameters.include_value", "false", "no event has the value of a parameter"),
    ("consumer_timeout_response", "notify_consumer", "a consumer is cancelled if its client understands that"),
    ("server_properties", "none", "Troika adds nothing to the properties that it tells clients"),
    ("trace_vhosts", "none", "run `rabbitmqctl trace_on`, or set tracing in the definitions of the virtual host"),
    ("stomp.trailing_lf", "true", "each STOMP frame ends with a line feed"),
    ("stream.proxy_protocol", "false", "name the ports of streams in listeners.proxy_protocol"),
    ("default_consumer_prefetch.global", "0", "the default is for each consumer; write {false, COUNT}"),
    ("quorum_queue.property_equivalence.relaxed_checks_on_redeclaration", "false off",
        "a client cannot declare a quorum queue again as a classic one"),
    ("classic_queues_enabled", "true", ALL_TYPES),
    ("quorum_queues_enabled", "true", ALL_TYPES),
    ("stream_queues_enabled", "true", ALL_TYPES),
    ("local_random_exchange_enabled", "true", ALL_TYPES),
];
const ALL_TYPES: &str = "Troika cannot turn a type off; deny the right to configure";

/// The groups of keys that describe one port or one kind of connection.
const PORTS: &str = "ssl_options amqp_client.ssl_options management.tcp management.ssl management.listener.ssl_opts \
    prometheus.tcp prometheus.ssl web_stomp.ssl web_mqtt.ssl";
/// Their options that only tune it.
const PORT_TUNING: &str = "backlog compress idle_timeout inactivity_timeout request_timeout shutdown_timeout \
    max_keepalive log_alert log_level bypass_pem_cache hibernate_after";

/// Beside [`spelling::may_be_safeguard`], these parts of a name tell that a setting of Erlang may be a safeguard.
const SAFETY_WORDS: [&str; 5] = ["user", "pass", "listener", "origin", "restrict"];

fn reason(lists: &ReasonedKeys, key: &str) -> Option<String> {
    let covers = |listed: &str| match listed.strip_suffix('*') {
        Some(start) => key.starts_with(start),
        None => {
            (key.strip_prefix(listed)).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
        }
    };
    let found = lists
        .iter()
        .find(|(_, keys)| keys.split_whitespace().any(covers));
    found.map(|(reason, _)| (*reason).to_owned())
}

fn is_port_tuning(key: &str) -> bool {
    let has = |list: &str, word: &str| list.split_whitespace().any(|it| it == word);
    key.rsplit_once('.')
        .is_some_and(|(port, name)| has(PORTS, port) && has(PORT_TUNING, name))
}

/// `None` for a key that is in no list.
fn listed(key: &str) -> Option<KeyOutcome> {
    if is_port_tuning(key) {
        return Some(KeyOutcome::WithoutEffect(
            "Troika tunes its connections itself".into(),
        ));
    }
    let refused = reason(REFUSED, key).map(KeyOutcome::Refused);
    refused
        .or_else(|| reason(FULFILLED, key).map(|how| fulfilled(&how)))
        .or_else(|| reason(REPLACED, key).map(KeyOutcome::Changed))
        .or_else(|| reason(OMITTED, key).map(KeyOutcome::Omitted))
        .or_else(|| reason(WITHOUT_EFFECT, key).map(KeyOutcome::WithoutEffect))
}

/// `None` unless the key is, or is below, one of [`OMITTED_UNLESS_USUAL`].
pub(super) fn by_value(key: &str, value: &str) -> Option<KeyOutcome> {
    // The keys below `log.exchange` only format what that one turns on.
    let covers =
        |listed: &str| key == listed || (is_within(key, listed) && listed != "log.exchange");
    let (_, usual, why) = OMITTED_UNLESS_USUAL
        .iter()
        .find(|(listed, ..)| covers(listed))?;
    Some(if usual.split(' ').any(|it| it == value) {
        fulfilled("it is the default")
    } else {
        KeyOutcome::Omitted((*why).into())
    })
}

/// The outcome of a key that is not translated.
pub(super) fn outcome(key: &str) -> KeyOutcome {
    listed(key).unwrap_or_else(unknown)
}

pub(super) fn unknown() -> KeyOutcome {
    KeyOutcome::Refused("Troika does not know this key; is it misspelt?".into())
}

/// The outcome of a key that needs no setting, because Troika does what it asks for.
pub(super) fn fulfilled(how: &str) -> KeyOutcome {
    KeyOutcome::Taken(format!("it is: {how}"))
}

/// The outcome of a setting in Erlang's syntax whose name or form is unknown. There, any name is valid.
pub(super) fn of_erlang(key: &str) -> KeyOutcome {
    let is_safeguard =
        spelling::may_be_safeguard(key) || SAFETY_WORDS.iter().any(|word| key.contains(word));
    match listed(key) {
        Some(outcome) => outcome,
        None if is_safeguard => KeyOutcome::Refused(
            "Troika cannot read this setting, which may be a safeguard; move it to rabbitmq.conf, or remove it"
                .into(),
        ),
        None => KeyOutcome::WithoutEffect("Troika has no such setting".into()),
    }
}
