//! Operators' requests that stop this node for clients, have it join a cluster, or empty it.

use std::time::Instant;

use api::affiliation::AffiliationCommand;
use api::json::to_json;
use config::NodeAddress;
use serde_json::{Value, json};
use server::logs::audit::AuditedAction;
use server::mailbox::ControlHandle;
use server::nodes::affiliation::{join, reset, show, stop};

use crate::error::ControlError;
use crate::operations::record_refused;

/// A password of the HTTP API must not be enough to empty a node, or to have it prove its secret to any host.
const ONLY_LOCAL: &str =
    "a node is stopped, joined or reset only by a command on its own machine, not over HTTP";

pub(super) fn answer(
    handle: &ControlHandle,
    command: &AffiliationCommand,
) -> Result<Value, ControlError> {
    if handle.author().is_some() && *command != AffiliationCommand::Show {
        let refused = AuditedAction {
            action: "stop, join or reset node",
            refused: Some(ONLY_LOCAL.to_owned()),
            ..AuditedAction::default()
        };
        record_refused(handle, refused, Instant::now());
        return Err(ControlError::Refused(ONLY_LOCAL.to_owned()));
    }
    let done = |()| json!({});
    let answer = match command {
        AffiliationCommand::Show => show(handle).map(|shown| to_json(&shown)),
        AffiliationCommand::Stop => stop(handle).map(done),
        AffiliationCommand::Join { through, drops } => {
            let through: NodeAddress = through.parse().map_err(ControlError::Invalid)?;
            join(handle, &through.to_string(), *drops).map(|outcome| to_json(&outcome))
        }
        AffiliationCommand::Reset => reset(handle, true).map(done),
        AffiliationCommand::ForceReset => reset(handle, false).map(done),
    };
    answer.map_err(ControlError::Refused)
}
