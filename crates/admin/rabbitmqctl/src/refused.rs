//! Commands that this server cannot execute. Each says why, and what to do instead.

use super::call::Call;
use super::failure::{CtlError, ExitStatus};
use super::output::Answer;
use super::verbs::{CtlVerb, verb};

/// The error is the command's name, followed by the `reason`.
const fn refused(name: &'static str, usage: &'static str, reason: &'static str) -> CtlVerb {
    verb(name, usage, refuse).refused(reason)
}

const CLUSTERS: &str =
    "is for clusters of RabbitMQ; those of Troika are managed with `troika cluster`";
const ERLANG: &str = "is about Erlang, and Troika is a native program";
const ENCRYPTION: &str =
    "is for encrypted settings, and Troika has none; passwords can be given as hashes";
const ATTEMPTS: &str = "is not needed: the log has refused logins and their addresses";

pub(super) static VERBS: [CtlVerb; 10] = [
    refused("force_standalone_khepri_boot", "", CLUSTERS),
    refused("update_cluster_nodes", "<seed_node>", CLUSTERS),
    refused("exec", "<expression> [--offline]", ERLANG),
    refused("decode", "value passphrase", ENCRYPTION),
    refused("decrypt_conf_value", "value passphrase", ENCRYPTION),
    refused("encode", "value passphrase", ENCRYPTION),
    refused("encrypt_conf_value", "value passphrase", ENCRYPTION),
    refused(
        "reset_stats_db",
        "[--all]",
        "is a request to the HTTP API: DELETE /api/reset",
    ),
    refused(
        "activate_free_disk_space_monitoring",
        "",
        "has no effect, because Troika always looks: see set_disk_free_limit",
    ),
    refused(
        "deactivate_free_disk_space_monitoring",
        "",
        "is not needed: set_disk_free_limit 0 ends the alarm",
    ),
];

/// Those of `rabbitmq-diagnostics`.
pub(super) static DIAGNOSTICS: [CtlVerb; 17] = [
    refused("discover_peers", "", CLUSTERS),
    refused("command_line_arguments", "", ERLANG),
    refused("erlang_cookie_hash", "", ERLANG),
    refused("erlang_cookie_sources", "", ERLANG),
    refused("maybe_stuck", "", ERLANG),
    refused("observer", "[--interval <seconds>]", ERLANG),
    refused("remote_shell", "", ERLANG),
    refused("resolver_info", "", ERLANG),
    refused(
        "runtime_thread_stats",
        "[--sample-interval <interval>]",
        ERLANG,
    ),
    refused(
        "list_network_interfaces",
        "",
        "is a question for the operating system: see `ip address`",
    ),
    refused(
        "consistent_hash_exchange_ring_state",
        "",
        "is answered by `list_bindings`: the shares of queues follow from their weights",
    ),
    refused(
        "message_size_stats",
        "",
        "is a question for the metrics: see rabbitmq_message_size_bytes",
    ),
    refused(
        "list_policies_that_match",
        "[--object-type <type>] <name>",
        "is answered by `list_queues name policy`",
    ),
    refused("disable_auth_attempt_source_tracking", "", ATTEMPTS),
    refused("enable_auth_attempt_source_tracking", "", ATTEMPTS),
    refused("reset_node_auth_attempt_metrics", "", ATTEMPTS),
    refused(
        "consume_event_stream",
        "[--duration|-d <seconds>] [--pattern <pattern>]",
        "is a question for the audit log: see log.audit_file",
    ),
];

fn refuse(call: &Call) -> Result<Answer, CtlError> {
    let CtlVerb { name, refusal, .. } = call.verb;
    let text = format!("{name} {}", refusal.expect("the verb is refused"));
    Err(CtlError::new(ExitStatus::Unavailable, &text))
}
