//! `rabbitmq-upgrade`: prepares a node for its restart.

use api::request::ChangeRequest;

use super::call::Call;
use super::connections::close_all;
use super::failure::CtlError;
use super::output::Answer;
use super::verbs::{CtlVerb, verb};

const ALONE: &str =
    "Target node seems to be the only one in a single node cluster, the command does not apply";

pub(super) static VERBS: [CtlVerb; 5] = [
    verb("drain", "", drain).banner(|call| {
        let node = call.node();
        format!("Closing the ports and connections of node {node} for maintenance ...")
    }),
    verb("revive", "", |call| {
        call.set(ChangeRequest::ResumeListeners)
    })
    .banner(|call| {
        let node = call.node();
        format!("Ending the maintenance of node {node}: clients can connect again ...")
    }),
    verb("post_upgrade", "[--timeout <timeout>]", |call| {
        call.status()?;
        Ok(Answer::Done)
    })
    .banner(|_| "Executing post upgrade tasks...".to_owned()),
    verb(
        "await_online_quorum_plus_one",
        "[--timeout <timeout>]",
        |call| {
            call.status()?;
            Ok(Answer::Text(ALONE.to_owned()))
        },
    )
    .banner(|call| {
        let seconds = call.options.number("timeout").unwrap_or(120);
        format!("Waiting up to {seconds} s until every queue can spare a node ...")
    }),
    // RabbitMQ 3 has it, and Ansible calls it.
    verb(
        "await_online_synchronized_mirror",
        "[--timeout <timeout>]",
        |call| {
            call.status()?;
            Ok(Answer::Text(ALONE.to_owned()))
        },
    ),
];

fn drain(call: &Call) -> Result<Answer, CtlError> {
    call.set(ChangeRequest::SuspendListeners)?;
    close_all(call, None, None, "Node was put into maintenance mode")?;
    Ok(Answer::Done)
}
