//! Commands that have nothing to do on a single node that runs, or only wait for it.

use api::cluster::ClusterStatus;
use api::rabbitmq::NoItems;
use serde::Serialize;

use super::call::Call;
use super::cluster_checks::{incomplete, require, retired};
use super::failure::{CtlError, ExitStatus, UsageError};
use super::lists::check_known;
use super::members;
use super::options::{SwitchKind, switch};
use super::output::Answer;
use super::verbs::{CtlVerb, verb};
use super::verdict::OK;

const DEPRECATED: &str = "RabbitMQ has retired this command; it does nothing.";

/// The answer of every node that runs.
const fn of_running(name: &'static str, banner: &'static str) -> CtlVerb {
    verb(name, "[--timeout <timeout>]", |call| {
        call.status()?;
        Ok(Answer::Done)
    })
    .banner(banner)
}

pub(super) static VERBS: [CtlVerb; 14] = [
    of_running("force_gc", "Node {node} has no garbage to collect."),
    of_running(
        "reconcile_vhosts",
        "The virtual hosts of a single node always agree.",
    ),
    verb("node_health_check", "[--timeout <timeout>]", |call| {
        require(call, ClusterStatus::outage).map(|()| Answer::Done)
    })
    .banner_from(|call| retired(call, "the health")),
    verb("rename_cluster_node", "<oldnode1> <newnode1>", |_| {
        Ok(Answer::Done)
    })
    .arguments(2, usize::MAX)
    .banner(DEPRECATED),
    verb("list_unresponsive_queues", "[<column> ...]", |call| {
        call.status()?;
        let columns = vec!["name"];
        Ok(Answer::Rows {
            columns,
            rows: Vec::new(),
        })
    })
    .switches(&[
        switch("queue_timeout", SwitchKind::Number),
        switch("local", SwitchKind::Flag),
    ])
    .checked(|call| check_known(call, &["name"]))
    .banner("Listing unresponsive queues for vhost {vhost} ..."),
    verb("list_channel_interceptors", "", |call| {
        call.status()?;
        Ok(Answer::rows_or_blank(call, &["name"], Vec::new()))
    })
    .banner("Listing channel interceptors ..."),
    verb("has_reached_target_cluster_size", "", |call| {
        require(call, incomplete)?;
        let node = call.node();
        Ok(Answer::ok(&format!(
            "Target cluster size has been reached on node {node}"
        )))
    })
    .banner("Checking if target cluster size has been reached on node {node} ..."),
    of_running(
        "remove_classic_queue_mirroring_from_policies",
        "No policy mirrors a queue, so none changes.",
    ),
    verb("list_ciphers", "", |_| Ok(no_algorithms())).banner("Listing supported ciphers ..."),
    verb("list_hashes", "", |_| Ok(no_algorithms()))
        .banner("Listing supported hash algorithms ..."),
    verb("list_node_auth_attempt_stats", "[--by-source]", |call| {
        call.status()?;
        let node = call.node();
        let text = format!("Node {node} reported no authentication attempt stats");
        let object = CtlLoginAttempts {
            result: OK,
            node,
            attempts: [],
        };
        Ok(Answer::report(&text, &object))
    })
    .switches(&[switch("by_source", SwitchKind::Flag)])
    .banner("Listing authentication\n attempts for node \"{node}\" ..."),
    verb(
        "set_channel_interceptor_priorities",
        "<interceptor> <priority> [<interceptor> <priority> ...] [--timeout <timeout>]",
        |call| {
            let names = call.options.arguments.iter().step_by(2);
            let names: Vec<_> = names.map(|name| format!("<<{name:?}>>")).collect();
            let text = format!(
                "cannot set channel interceptor priorities: the following are not registered as \
                 channel interceptors: [{}]",
                names.join(",")
            );
            Err(CtlError::new(ExitStatus::Unavailable, &text))
        },
    )
    .checked(check_priorities)
    .banner_from(|call| {
        let pairs = call.options.arguments.chunks(2);
        let pairs: Vec<_> = pairs.map(|pair| pair.join("=")).collect();
        let pairs = pairs.join(", ");
        format!("Setting channel interceptor priorities to [{pairs}] ...")
    }),
    verb("restart_vhost", "[--vhost <vhost>]", restart_vhost)
        .banner("Trying to restart vhost '{vhost}' on node '{node}' ..."),
    verb(
        "await_online_nodes",
        "<count> [--timeout <timeout>]",
        await_nodes,
    )
    .checked(|call| count(call).map(drop))
    .banner_from(|call| {
        let (count, node) = (call.argument(0), call.node());
        let seconds = call.options.number("timeout").unwrap_or(AWAIT_S);
        format!("Waiting up to {seconds} s until the cluster of {node} has {count} nodes ...")
    }),
];

#[derive(Serialize)]
struct CtlLoginAttempts<'a> {
    result: &'static str,
    node: &'a str,
    attempts: NoItems,
}

/// The algorithms for encrypted settings: there are none.
fn no_algorithms() -> Answer {
    Answer::report::<NoItems>("[]", &[])
}

fn check_priorities(call: &Call) -> Result<(), UsageError> {
    call.check_count(1, usize::MAX)?;
    let arguments = &call.options.arguments;
    if !arguments.len().is_multiple_of(2) {
        let text = "Interceptors and priorities must be provided as <interceptor> <priority> pairs";
        return Err(UsageError::bad_argument(text));
    }
    let mut priorities = arguments.iter().skip(1).step_by(2);
    match priorities.find(|priority| priority.parse::<i64>().is_err()) {
        None => Ok(()),
        Some(wrong) => {
            let text = format!("Priority \"{wrong}\" is not a valid integer");
            Err(UsageError::bad_argument(&text))
        }
    }
}

const AWAIT_S: i64 = 300;

fn restart_vhost(call: &Call) -> Result<Answer, CtlError> {
    let (vhost, node) = (call.vhost(), call.node());
    if call.find_vhost(vhost)?.is_none() {
        let text = format!(
            "Failed to start vhost '{vhost}' on node '{node}'Reason: {{:no_such_vhost, {vhost:?}}}"
        );
        return Err(CtlError::new(ExitStatus::Software, &text));
    }
    let text = format!("Vhost '{vhost}' is already running on node '{node}'");
    Ok(Answer::Text(text))
}

fn count(call: &Call) -> Result<u64, UsageError> {
    call.check_count(1, 1)?;
    match call.argument(0).parse() {
        Ok(count @ 1..) => Ok(count),
        _ => Err(UsageError::bad_argument(
            "Argument must be a positive integer",
        )),
    }
}

/// On a single node, it waits for nothing.
fn await_nodes(call: &Call) -> Result<Answer, CtlError> {
    let wanted = count(call).unwrap_or(u64::MAX);
    let has_them = |cluster: &ClusterStatus| {
        cluster.rabbitmq_names(members::is_running).len() as u64 >= wanted
    };
    match members::wait_until(call, AWAIT_S, has_them)?.unwrap_or(wanted == 1) {
        true => Ok(Answer::Done),
        false => {
            let node = call.node();
            let text = format!(
                "Error: timed out while waiting. Not enough nodes joined {node}'s cluster."
            );
            Err(CtlError::new(ExitStatus::Software, &text))
        }
    }
}
