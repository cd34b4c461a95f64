//! The keys of `rabbitmq.conf` for which Troika has no setting.

use super::sources::ERLANG_FILE;
use crate::foreign::KeyOutcome;

/// Each reason with its keys, separated by blanks. A key stands for those below it, too; `*` at its end
/// for any rest.
type ReasonedKeys = [(&'static str, &'static str)];

const REFUSED: &ReasonedKeys = &[
    (
        "Troika checks only its own users; remove the key, and create the users",
        "auth_backends auth_ldap auth_http auth_oauth2 auth_cache trust_store",
    ),
    (
        "each server would have queues of its own; remove the key, and name the nodes in Troika's cluster.nodes",
        "cluster_formation.classic_config cluster_formation.dns cluster_formation.k8s \
         cluster_formation.consul cluster_formation.etcd cluster_formation.aws",
    ),
    (
        "Troika reads no encrypted keys; decrypt the key with `openssl pkey`, and remove this line",
        "ssl_options.password management.ssl.password management.listener.ssl_opts.password",
    ),
    (
        "Troika imports definitions from local files only; use load_definitions",
        "definitions.https definitions.tls",
    ),
    (
        "Troika has no defaults by pattern; set users, limits and operator policies in definitions",
        "default_users default_limits default_policies",
    ),
    (
        "Troika has no such check; name a file of revocation lists in tls.client_revocations",
        "ssl_options.crl_check",
    ),
];

const WITHOUT_EFFECT: &ReasonedKeys = &[
    (
        "Troika does not have this protocol or plugin",
        "mqtt web_mqtt stream amqp1_0 shovel federation message_interceptors \
         session_max_per_connection link_max_per_session",
    ),
    (
        "STOMP clients send CONNECT, and need a login unless they are in access.anonymous_networks",
        "stomp.default_user stomp.default_pass stomp.implicit_connect web_stomp.use_http_auth",
    ),
    (
        "STOMP clients that name no virtual host work in listeners.openwire_vhost",
        "stomp.default_vhost",
    ),
    (
        "Troika accepts a WebSocket at any path",
        "web_stomp.ws_path",
    ),
    (
        "Troika sends a text message if a frame is UTF-8, else a binary one",
        "web_stomp.ws_frame",
    ),
    ("Troika has no such setting for STOMP", "stomp web_stomp"),
    (
        "it is about a cluster of RabbitMQ; those of Troika have the section [cluster]",
        "cluster_formation cluster_partition_handling cluster_keepalive_interval cluster_tags \
         node_tags queue_master_locator queue_leader_locator mirroring_sync_batch_size raft \
         quorum_* net_ticktime distribution mnesia_* mnesia khepri_* delegate_count",
    ),
    (
        "it is about Erlang's runtime",
        "hipe_compile background_gc_* num_acceptors sysmon_handler erlang vm_memory_* \
         memory_monitor_interval total_memory_available_override_value credit_flow_*",
    ),
    (
        "Troika stores messages in another way",
        "queue_index_* msg_store_* classic_queue lazy_queue_* disk_monitor_*",
    ),
    ("Troika writes one log, to standard error", "log log_levels"),
    (
        "Troika chooses this for its HTTP API and statistics itself",
        "management management_agent prometheus collect_statistics collect_statistics_interval \
         reverse_dns_lookups track_auth_attempt_source",
    ),
    (
        "Troika chooses the options of its sockets itself",
        "tcp_listen_options socket_writer initial_frame_max",
    ),
    (
        "Troika has TLS 1.2 and 1.3 with strong ciphers only",
        "ssl_options ssl_handshake_timeout ssl_allow_poodle_attack",
    ),
    (
        "Troika stores new passwords as Argon2id, and has no rules for them",
        "password_hashing_module credential_validator anonymous_login_pass",
    ),
    (
        "Troika has one fixed set of features",
        "deprecated_features feature_flags product motd_file connection_max_per_node \
         ranch_connection_max definitions.hashing",
    ),
    (
        "the name is a parameter; set it with `rabbitmqctl set_cluster_name`",
        "cluster_name",
    ),
    (
        "Troika needs a size; use disk_free_limit.absolute",
        "disk_free_limit.relative",
    ),
];

/// The outcome of a key that is not translated.
pub(super) fn outcome(key: &str) -> KeyOutcome {
    let covers = |listed: &str| match listed.strip_suffix('*') {
        Some(start) => key.starts_with(start),
        None => {
            (key.strip_prefix(listed)).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
        }
    };
    let reason = |lists: &ReasonedKeys| {
        let mut lists = lists.iter();
        let found = lists.find(|(_, keys)| keys.split_whitespace().any(covers));
        found.map(|(reason, _)| (*reason).to_owned())
    };
    if key == ERLANG_FILE || key.starts_with('-') {
        let reason = "Troika does not read Erlang's terms; write the settings into rabbitmq.conf";
        return KeyOutcome::WithoutEffect(reason.into());
    }
    let unknown = || KeyOutcome::Refused("Troika does not know this key; is it misspelt?".into());
    let refused = reason(REFUSED).map(KeyOutcome::Refused);
    let ignored = || reason(WITHOUT_EFFECT).map(KeyOutcome::WithoutEffect);
    refused.or_else(ignored).unwrap_or_else(unknown)
}
