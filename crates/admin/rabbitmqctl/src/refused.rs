//! Commands that this server cannot execute. Each says why, and what to do instead.

use super::call::Call;
use super::failure::{CtlError, ExitStatus};
use super::output::Answer;
use super::verbs::{CtlVerb, verb};

const fn refused(
    name: &'static str,
    usage: &'static str,
    run: fn(&Call) -> Result<Answer, CtlError>,
) -> CtlVerb {
    verb(name, usage, run).refused()
}

const fn of_clusters(name: &'static str, usage: &'static str) -> CtlVerb {
    refused(name, usage, |call| {
        refuse(
            call,
            "is for clusters of RabbitMQ; those of Troika are managed with `troika cluster`",
        )
    })
}

const fn of_erlang(name: &'static str, usage: &'static str) -> CtlVerb {
    refused(name, usage, |call| {
        refuse(call, "is about Erlang, and Troika is a native program")
    })
}

const fn of_encryption(name: &'static str, usage: &'static str) -> CtlVerb {
    refused(name, usage, |call| {
        refuse(
            call,
            "is for encrypted settings, and Troika has none; passwords can be given as hashes",
        )
    })
}

const fn of_attempts(name: &'static str) -> CtlVerb {
    refused(name, "", |call| {
        refuse(
            call,
            "is not needed: the log has refused logins and their addresses",
        )
    })
}

pub(super) static VERBS: [CtlVerb; 10] = [
    of_clusters("force_standalone_khepri_boot", ""),
    of_clusters("update_cluster_nodes", "<seed_node>"),
    of_erlang("exec", "<expression> [--offline]"),
    of_encryption("decode", "value passphrase"),
    of_encryption("decrypt_conf_value", "value passphrase"),
    of_encryption("encode", "value passphrase"),
    of_encryption("encrypt_conf_value", "value passphrase"),
    refused("reset_stats_db", "[--all]", |call| {
        refuse(call, "is a request to the HTTP API: DELETE /api/reset")
    }),
    refused("activate_free_disk_space_monitoring", "", |call| {
        refuse(
            call,
            "has no effect, because Troika always looks: see set_disk_free_limit",
        )
    }),
    refused("deactivate_free_disk_space_monitoring", "", |call| {
        refuse(call, "is not needed: set_disk_free_limit 0 ends the alarm")
    }),
];

/// Those of `rabbitmq-diagnostics`.
pub(super) static DIAGNOSTICS: [CtlVerb; 17] = [
    of_clusters("discover_peers", ""),
    of_erlang("command_line_arguments", ""),
    of_erlang("erlang_cookie_hash", ""),
    of_erlang("erlang_cookie_sources", ""),
    of_erlang("maybe_stuck", ""),
    of_erlang("observer", "[--interval <seconds>]"),
    of_erlang("remote_shell", ""),
    of_erlang("resolver_info", ""),
    of_erlang("runtime_thread_stats", "[--sample-interval <interval>]"),
    refused("list_network_interfaces", "", |call| {
        refuse(
            call,
            "is a question for the operating system: see `ip address`",
        )
    }),
    refused("consistent_hash_exchange_ring_state", "", |call| {
        refuse(
            call,
            "is answered by `list_bindings`: the shares of queues follow from their weights",
        )
    }),
    refused("message_size_stats", "", |call| {
        refuse(
            call,
            "is a question for the metrics: see rabbitmq_message_size_bytes",
        )
    }),
    refused(
        "list_policies_that_match",
        "[--object-type <type>] <name>",
        |call| refuse(call, "is answered by `list_queues name policy`"),
    ),
    of_attempts("disable_auth_attempt_source_tracking"),
    of_attempts("enable_auth_attempt_source_tracking"),
    of_attempts("reset_node_auth_attempt_metrics"),
    refused(
        "consume_event_stream",
        "[--duration|-d <seconds>] [--pattern <pattern>]",
        |call| refuse(call, "is a question for the audit log: see log.audit_file"),
    ),
];

fn refuse(call: &Call, reason: &str) -> Result<Answer, CtlError> {
    let text = format!("{} {reason}", call.verb.name);
    Err(CtlError::new(ExitStatus::Unavailable, &text))
}
