//! The commands of RabbitMQ's plugin for shovels.
//!
//! Caveat: all rows of the status have the same columns. RabbitMQ leaves out those without a value.

use api::bridge::{BridgeAction, BridgeKind, BridgeRow};
use api::rabbitmq::RabbitShovel;

use super::call::Call;
use super::failure::{CtlError, ExitStatus};
use super::options::{SwitchKind, switch};
use super::output::Answer;
use super::verbs::{CtlVerb, verb};

/// Each with its field in the HTTP API.
const COLUMNS: [(&str, &str); 24] = [
    ("name", "name"),
    ("type", "type"),
    ("state", "state"),
    ("source", "src_uri"),
    ("destination", "dest_uri"),
    ("vhost", "vhost"),
    ("last_changed", "timestamp"),
    ("termination_reason", "reason"),
    ("destination_protocol", "dest_protocol"),
    ("source_protocol", "src_protocol"),
    ("source_queue", "src_queue"),
    ("source_exchange", "src_exchange"),
    ("source_exchange_key", "src_exchange_key"),
    ("source_topic", "src_topic"),
    ("source_address", "src_address"),
    ("destination_queue", "dest_queue"),
    ("destination_exchange", "dest_exchange"),
    ("destination_exchange_key", "dest_exchange_key"),
    ("destination_topic", "dest_topic"),
    ("destination_address", "dest_address"),
    ("remaining", "remaining"),
    ("remaining_unacked", "remaining_unacked"),
    ("pending", "pending"),
    ("forwarded", "forwarded"),
];

pub(super) static VERBS: [CtlVerb; 3] = [
    verb("shovel_status", "", status).banner("Shovel status on node {node}"),
    verb("restart_shovel", "[--vhost <vhost>] <name>", restart)
        .arguments(1, 1)
        .banner("Restarting dynamic Shovel {0} in virtual host {vhost} on node {node}"),
    verb(
        "delete_shovel",
        "[--vhost <vhost>] [--force] <name>",
        delete,
    )
    .arguments(1, 1)
    .switches(&[switch("force", SwitchKind::Flag)])
    .banner("Deleting shovel {0} in vhost {vhost}"),
];

fn status(call: &Call) -> Result<Answer, CtlError> {
    let bridges = call.all::<BridgeRow>()?;
    let shovel = |bridge| RabbitShovel::of(bridge, call.node());
    Ok(Answer::renamed(&COLUMNS, bridges.iter().filter_map(shovel)))
}

fn restart(call: &Call) -> Result<Answer, CtlError> {
    change(call, BridgeAction::Restart(None), "and / or")
}

fn delete(call: &Call) -> Result<Answer, CtlError> {
    let action = match call.options.is_set("force") {
        true => BridgeAction::ForceDelete,
        false => BridgeAction::Delete,
    };
    change(call, action, "and/or")
}

/// RabbitMQ's two commands spell `and_or` differently.
fn change(call: &Call, action: BridgeAction, and_or: &str) -> Result<Answer, CtlError> {
    let vhost = call.vhost();
    let missing = || {
        let text = format!(
            "Shovel with the given name was not found on the target node '{}' {and_or} virtual host '{vhost}'",
            call.node()
        );
        CtlError::new(ExitStatus::Unavailable, &text)
    };
    let change = action.of(BridgeKind::Shovel, vhost, call.argument(0));
    call.change(change, &missing)
}
