//! `troika cluster join`.

use api::affiliation::{
    DroppedData, JoinOutcome, NodeAffiliation, await_membership, failover_advice,
};
use api::client::ControlClient;
use api::cluster::ClusterStatus;
use api::json::to_json;
use terminal::say::say;

use super::ServerOptions;
use super::cluster::role_line;
use super::local_config::named_data_dir;
use super::output::print_json;
use crate::failure::CommandFailure;

/// Where the node `rabbit@host` is dialled. One on this machine tells its port. Any other has the usual one, unless
/// its name has a port: `host:7`, or `rabbit-7@host` as RabbitMQ's tools show that.
pub fn address_of(node: &str) -> String {
    let local = named_data_dir(node).and_then(|data_dir| {
        let mut client = ControlClient::connect(&data_dir).ok()?;
        client.ask(&NodeAffiliation::question()).ok()?.result.name
    });
    let shown = node
        .strip_prefix("rabbit-")
        .and_then(|it| it.split_once('@'));
    let shown = shown.filter(|(port, host)| {
        port.len() > 3 && port.parse::<u16>().is_ok() && !host.contains(':')
    });
    let shown = shown.map(|(port, host)| format!("{host}:{port}"));
    local.or(shown).unwrap_or_else(|| node.to_owned())
}

pub(super) fn join(
    host: &str,
    drops: DroppedData,
    server: &ServerOptions,
) -> Result<(), CommandFailure> {
    let question = JoinOutcome::question(address_of(host), drops);
    let outcome = server.ask(&question)?.result;
    let is_replaced = outcome == JoinOutcome::Begun;
    let refusal = match outcome {
        JoinOutcome::Begun | JoinOutcome::AlreadyMember => None,
        JoinOutcome::Itself => Some(format!("{host} is this node; name another one")),
        JoinOutcome::HasDefinitions => Some("this node has data of its own".to_owned()),
        JoinOutcome::HasMessages { messages } => Some(format!(
            "this node has {messages} messages, which a join would drop; consume them, or add --drop-messages"
        )),
        JoinOutcome::Unreachable { reason } => Some(reason),
    };
    if let Some(refusal) = refusal {
        return Err(refusal.into());
    }
    let status = await_membership(|| {
        let answer = server.ask(&ClusterStatus::question());
        answer.map(|it| it.result).map_err(|failure| failure.text)
    })?;
    match server.is_json() {
        true => print_json(&to_json(&status)),
        false if is_replaced => say!(
            "{}; a copy of the cluster's data has replaced its own",
            role_line(&status)
        ),
        false => say!("{}", role_line(&status)),
    }
    crate::warn(&Vec::from_iter(failover_advice(&status).map(String::from)));
    Ok(())
}
