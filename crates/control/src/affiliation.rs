//! Operators' requests that stop this node for clients, have it join a cluster, or empty it.

use api::affiliation::AffiliationCommand;
use api::json::to_json;
use config::NodeAddress;
use serde_json::{Value, json};
use server::affiliation::{join, reset, show, stop};
use server::mailbox::ControlHandle;

use crate::error::ControlError;

pub(super) fn answer(
    handle: &ControlHandle,
    command: &AffiliationCommand,
) -> Result<Value, ControlError> {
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
