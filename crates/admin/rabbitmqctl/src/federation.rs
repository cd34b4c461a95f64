//! The commands of RabbitMQ's plugin for federation.
//!
//! Caveat: without `--formatter`, the status is a table. RabbitMQ prints Erlang's terms.

use api::bridge::{BridgeAction, BridgeKind, BridgeRow};
use api::rabbitmq::RabbitFederationLink;

use super::call::Call;
use super::failure::{CtlError, ExitStatus};
use super::options::{SwitchKind, switch};
use super::output::Answer;
use super::verbs::{CtlVerb, verb};

/// Each with its field in the HTTP API.
const COLUMNS: [(&str, &str); 13] = [
    ("id", "id"),
    ("vhost", "vhost"),
    ("upstream", "upstream"),
    ("type", "type"),
    ("exchange", "exchange"),
    ("upstream_exchange", "upstream_exchange"),
    ("queue", "queue"),
    ("upstream_queue", "upstream_queue"),
    ("consumer_tag", "consumer_tag"),
    ("uri", "uri"),
    ("status", "status"),
    ("last_changed", "timestamp"),
    ("error", "error"),
];

pub(super) static VERBS: [CtlVerb; 2] = [
    verb("federation_status", "[--only-down]", status)
        .switches(&[switch("only_down", SwitchKind::Flag)])
        .banner_from(|call| {
            let which = match call.options.is_set("only_down") {
                true => " which are down",
                false => "",
            };
            format!("Listing federation links{which} on node {}...", call.node())
        }),
    verb("restart_federation_link", "<link_id>", restart)
        .arguments(1, 1)
        .banner("Restarting federation link {0} on node {node}"),
];

fn links(call: &Call) -> Result<Vec<RabbitFederationLink>, CtlError> {
    let bridges = call.all::<BridgeRow>()?;
    let links = |bridge| RabbitFederationLink::all_of(bridge, call.node());
    Ok(bridges.iter().flat_map(links).collect())
}

fn status(call: &Call) -> Result<Answer, CtlError> {
    let mut links = links(call)?;
    links.retain(|link| link.is_down() || !call.options.is_set("only_down"));
    Ok(Answer::renamed(&COLUMNS, links.into_iter()))
}

fn restart(call: &Call) -> Result<Answer, CtlError> {
    let text = "Link with the given ID was not found";
    let missing = || CtlError::new(ExitStatus::Unavailable, text);
    let mut links = links(call)?.into_iter();
    let link = links.find(|link| link.id == call.argument(0));
    let link = link.ok_or_else(missing)?;
    let action = BridgeAction::Restart(Some(link.id));
    let change = action.of(BridgeKind::FederationUpstream, &link.vhost, &link.upstream);
    call.change(change, &missing)
}
