//! `rabbitmq-queues` and `rabbitmq-streams`: the replicas of queues. Each member of a cluster but a witness
//! has one of every queue, and a single node the only one.

use api::cluster::ClusterStatus;
use api::node::rabbitmq_name;
use api::request::ListedObjects;
use serde_json::Value;

use super::call::Call;
use super::cluster_checks::{
    list_mirroring, no_mirroring, only_copy, passed_unless, promotable, retired,
};
use super::diagnostics::of_running;
use super::failure::{CtlError, ExitStatus, UsageError, quoted};
use super::members::{is_member, quorum_critical, quorum_rows};
use super::options::{Switch, SwitchKind, switch};
use super::output::{Answer, Cell, Format};
use super::verbs::{CtlVerb, verb};

const REMOVING: &str = "Removing a replica of queue {0} on node {1}...";

const EVERYWHERE: &str = "every queue is on every member of the cluster";
const MEMBERSHIP: Switch = switch("membership", SwitchKind::Text);
const PATTERNS: [Switch; 4] = [
    switch("vhost_pattern", SwitchKind::Text),
    switch("queue_pattern", SwitchKind::Text),
    switch("errors_only", SwitchKind::Flag),
    MEMBERSHIP,
];

pub(super) static QUEUES: [CtlVerb; 8] = [
    verb(
        "add_member",
        "[--vhost <vhost>] <queue> <node> [--membership <promotable|voter>] [--timeout <timeout>]",
        |call| expect(call, "quorum").map(|()| Answer::Done),
    )
    .switches(&[MEMBERSHIP])
    .checked(|call| {
        call.check_count(2, 2)?;
        check_membership(call)?;
        check_member(call, 1)
    })
    .banner("Adding a member for queue {0} on node {1}..."),
    verb(
        "delete_member",
        "[--vhost <vhost>] <queue> <node>",
        |call| {
            expect(call, "quorum")?;
            match is_member(call, call.argument(1)) {
                true if call.status()?.cluster.is_some() => Err(refused(EVERYWHERE)),
                true => Err(refused("last_node")),
                // The node has no replica.
                false => Ok(Answer::Done),
            }
        },
    )
    .arguments(2, 2)
    .banner(REMOVING),
    verb(
        "grow",
        "<node> <all | even> [--vhost-pattern <pattern>] [--queue-pattern <pattern>] [--membership \
         <promotable|voter>]",
        nothing_grows,
    )
    .switches(&PATTERNS)
    .checked(|call| check_growth(call).and_then(|()| check_member(call, 0)))
    .banner("Growing {1} queues on {0}..."),
    verb(
        "grow_to_count",
        "<node_count> <all | even> [--vhost-pattern <pattern>] [--queue-pattern <pattern>] \
         [--membership <promotable|voter>]",
        nothing_grows,
    )
    .switches(&PATTERNS)
    .checked(|call| {
        check_growth(call)?;
        match call.argument(0).parse::<i64>() {
            Ok(nodes) if nodes <= 0 => Err(quoted(&format!(
                "node count '{nodes}' must be greater than 0."
            ))),
            _ => Ok(()),
        }
    })
    .banner("Growing {1} quorum queues on {0} nodes..."),
    verb("shrink", "<node> [--errors-only]", shrink)
        .switches(&[switch("errors_only", SwitchKind::Flag)])
        .arguments(1, 1)
        .banner("Shrinking queues on {0}..."),
    verb(
        "rebalance",
        "< all | quorum | stream > [--vhost-pattern <pattern>] [--queue-pattern <pattern>]",
        |call| match call.argument(0) {
            "all" | "quorum" | "stream" => {
                call.status()?;
                Ok(Answer::Done)
            }
            other => Err(refused(&format!(
                "type {other} is not supported. Try one of all, quorum, stream."
            ))),
        },
    )
    .switches(&PATTERNS)
    .arguments(1, 1)
    .banner_from(|call| match call.argument(0) {
        kind @ ("all" | "quorum" | "stream") => {
            format!("Re-balancing leaders of {kind} queues...")
        }
        _ => String::new(),
    }),
    verb(
        "transfer_leadership",
        "[--vhost <vhost>] <queue> <node>",
        |call| match call.queue_type()?.as_deref() {
            Some("quorum") => Err(already_leads(call)),
            Some(_) => Err(refused("Cannot transfer leadership of a non-quorum queue")),
            None => Err(no_queue(call)),
        },
    )
    .arguments(2, 2)
    .banner("Transferring leadership of quorum queue {0} to node {1}..."),
    verb(
        "force_checkpoint",
        "[--vhost-pattern <pattern>] [--queue-pattern <pattern>]",
        |_| {
            Err(refused(
                "force_checkpoint is not needed: all queues share one log, which has its own",
            ))
        },
    )
    .switches(&PATTERNS),
];

pub(super) static STREAMS: [CtlVerb; 6] = [
    verb("add_replica", "[--vhost <vhost>] <stream> <node>", |call| {
        expect_stream(call, "add replicas to", "queues")?;
        match is_member(call, call.argument(1)) {
            true => Ok(Answer::Done),
            false => Err(refused("node_not_running")),
        }
    })
    .arguments(2, 2)
    .banner("Adding a replica for stream {0} on node {1}..."),
    verb(
        "delete_replica",
        "[--vhost <vhost>] <queue> <node>",
        |call| {
            expect_stream(call, "delete replicas from a", "queue")?;
            Err(refused(match call.status()?.cluster {
                Some(_) => EVERYWHERE,
                None => "Cannot delete the last member of a stream",
            }))
        },
    )
    .arguments(2, 2)
    .banner(REMOVING),
    verb(
        "restart_stream",
        "[--vhost <vhost>] <stream> [--preferred-leader-node <node>]",
        |call| match call.queue_type()?.as_deref() {
            Some("stream") => Ok(Answer::value(call, &leader(call))),
            Some(other) => {
                let text = format!("{{:not_supported_for_type, :rabbit_{other}_queue}}");
                Err(refused(&text))
            }
            None => Err(missing()),
        },
    )
    .switches(&[switch("preferred_leader_node", SwitchKind::Text)])
    .arguments(1, 1)
    .banner("Restarting stream {0}..."),
    verb(
        "transfer_leadership",
        "[--vhost <vhost>] <stream> <node>",
        |call| {
            expect_stream(call, "transfer leadership of a", "queue")?;
            match call.argument(1) == leader(call) {
                true => Ok(Answer::value(call, call.argument(1))),
                false => Err(already_leads(call)),
            }
        },
    )
    .arguments(2, 2)
    .banner("Transferring leadership of stream {0} to node {1}..."),
    verb(
        "grow",
        "<node> <all | even> [--vhost-pattern <pattern>] [--queue-pattern <pattern>] \
         [--errors-only]",
        nothing_grows,
    )
    .switches(&PATTERNS)
    .checked(|call| check_growth(call).and_then(|()| check_member(call, 0)))
    .banner("Growing {1} streams on {0}..."),
    verb("shrink", "<node> [--errors-only]", |call| {
        // Other nodes have no streams.
        match is_member(call, call.argument(0)) {
            true => shrink(call),
            false => nothing_grows(call),
        }
    })
    .switches(&[switch("errors_only", SwitchKind::Flag)])
    .arguments(1, 1)
    .banner("Shrinking streams on {0}..."),
];

/// Also commands of `rabbitmq-diagnostics`.
pub(super) static CHECKS: [CtlVerb; 8] = [
    of_running(
        "check_if_new_quorum_queue_replicas_have_finished_initial_sync",
        "Checking if node {node} runs promotable replicas of any queues ...",
        |call| {
            passed_unless(
                call,
                promotable,
                "Node NODE reported no queues with promotable replicas",
            )
        },
    ),
    of_running(
        "check_if_node_is_quorum_critical",
        "Checking if node {node} is critical for quorum of any queues/streams ...",
        quorum_critical,
    ),
    verb("quorum_status", "[--vhost <vhost>] <queue>", |call| {
        expect(call, "quorum")?;
        quorum_status(call)
    })
    .arguments(1, 1)
    .formatted(Format::PrettyTable)
    .banner("Status of queue {0} on node {node} ..."),
    verb(
        "reclaim_quorum_memory",
        "[--vhost <vhost>] <quorum queue>",
        |call| match call.queue_type()?.as_deref() {
            Some("classic") => Err(refused(
                "This operation is not applicable to classic queues",
            )),
            Some(_) => Ok(Answer::Done),
            None => {
                let vhost = call.vhost();
                let text = format!("Target queue was not found in virtual host '{vhost}'");
                Err(refused(&text))
            }
        },
    )
    .arguments(1, 1)
    .banner("Looking for memory that queue {0} can free ..."),
    verb("check_if_node_is_mirror_sync_critical", "", |call| {
        passed_unless(call, only_copy, "ok")
    })
    .banner_from(|call| retired(call, "the mirrors")),
    verb(
        "check_if_cluster_has_classic_queue_mirroring_policy",
        "",
        no_mirroring,
    )
    .banner("Checking if cluster has any classic queue mirroring policy ..."),
    verb("list_policies_with_classic_queue_mirroring", "", |call| {
        list_mirroring(call, ListedObjects::Policies)
    })
    .banner("Listing policies with classic queue mirroring ..."),
    verb(
        "list_operator_policies_with_classic_queue_mirroring",
        "",
        |call| list_mirroring(call, ListedObjects::OperatorPolicies),
    )
    .banner("Listing operator policies with classic queue mirroring ..."),
];

/// Commands of `rabbitmq-diagnostics` only.
pub(super) static DIAGNOSTICS: [CtlVerb; 2] = [
    verb("metadata_store_status", "", quorum_status)
        .formatted(Format::PrettyTable)
        .banner("Status of metadata store on node {node} ..."),
    verb(
        "check_for_quorum_queues_without_an_elected_leader",
        "[--vhost <vhost>] [--across-all-vhosts] <pattern>",
        |call| {
            let text = "Node NODE reported all quorum queue as having responsive leader replicas";
            passed_unless(call, ClusterStatus::outage, text)
        },
    )
    .switches(&[switch("across_all_vhosts", SwitchKind::Flag)])
    .arguments(1, 1)
    .banner("Checking leader replicas of quorum queues matching '{0}' in vhost {vhost} ..."),
];

/// Streams have no coordinator here. The node does its work.
pub(super) static COORDINATOR: [CtlVerb; 1] = [verb("coordinator_status", "", quorum_status)
    .formatted(Format::PrettyTable)
    .banner("Status of stream coordinator ...")];

/// Commands of all tools that know streams.
pub(super) static STATUS: [CtlVerb; 1] = [verb(
    "stream_status",
    "[--vhost <vhost>] [--tracking] <stream>",
    |call| {
        expect_stream(call, "get stream status of a", "queue")?;
        match call.options.is_set("tracking") {
            true => super::streams::tracking_status(call),
            false => stream_status(call),
        }
    },
)
.switches(&[switch("tracking", SwitchKind::Flag)])
.arguments(1, 1)
.formatted(Format::PrettyTable)
.banner("Status of stream {0} on node {node} ...")];

/// A column and its value; `None` if one node has none.
type StatusField = (&'static str, Option<fn(&Call) -> Value>);

static QUORUM_FIELDS: [StatusField; 10] = [
    ("Node Name", Some(|call| call.node().into())),
    (
        "Raft State",
        Some(|call| call.identity().role.name().into()),
    ),
    ("Membership", Some(|_| "voter".into())),
    ("Last Log Index", None),
    ("Last Written", None),
    ("Last Applied", None),
    ("Commit Index", None),
    ("Snapshot Index", None),
    ("Term", None),
    ("Machine Version", None),
];
const STREAM_COLUMNS: [&str; 9] = [
    "role",
    "node",
    "epoch",
    "offset",
    "committed_offset",
    "committed_chunk_id",
    "first_offset",
    "readers",
    "segments",
];

fn quorum_status(call: &Call) -> Result<Answer, CtlError> {
    Ok(match call.status()?.cluster {
        None => status(call, &QUORUM_FIELDS),
        Some(cluster) => quorum_rows(
            &cluster,
            QUORUM_FIELDS.iter().map(|(name, _)| *name).collect(),
        ),
    })
}

/// Only the leader has figures. Streams have no epochs or segments of their own.
fn stream_status(call: &Call) -> Result<Answer, CtlError> {
    let question = api::streams::show_stream(call.vhost().into(), call.argument(0).into());
    let shown = call
        .ask(&question)
        .map_err(|error| call.failure(error))?
        .result;
    let last = shown.next_offset as i64 - 1;
    let last_chunk = last.min(shown.last_chunk_offset as i64);
    let figures = [
        last,
        last,
        last_chunk,
        shown.first_offset as i64,
        shown.readers.into(),
    ];
    let row = |(node, is_leader): (String, bool)| {
        let role = if is_leader { "writer" } else { "replica" };
        let figures = figures.map(|it| Value::from(is_leader.then_some(it)));
        let start = [role.into(), node.into(), Value::Null];
        let values = start.into_iter().chain(figures).chain([Value::Null]);
        values.map(Cell::Value).collect()
    };
    let rows = match call.status()?.cluster {
        None => vec![row((call.node().to_owned(), true))],
        Some(cluster) => {
            let connected = cluster
                .members
                .iter()
                .filter(|it| it.is_connected && it.has_data());
            connected
                .map(|it| row((rabbitmq_name(&it.name), it.is_leader)))
                .collect()
        }
    };
    let columns = STREAM_COLUMNS.to_vec();
    Ok(Answer::Rows { columns, rows })
}

/// The row of the node that is asked.
fn status(call: &Call, fields: &[StatusField]) -> Answer {
    let value = |(_, value): &StatusField| value.map_or(Value::Null, |value| value(call));
    Answer::Rows {
        columns: fields.iter().map(|(name, _)| *name).collect(),
        rows: vec![
            fields
                .iter()
                .map(|field| Cell::Value(value(field)))
                .collect(),
        ],
    }
}

fn refused(text: &str) -> CtlError {
    CtlError::new(ExitStatus::Unavailable, text)
}

fn no_queue(call: &Call) -> CtlError {
    let (queue, vhost) = (call.argument(0), call.vhost());
    let text = format!("queue '{queue}' was not found in virtual host '{vhost}'");
    CtlError::plain(ExitStatus::Data, text)
}

/// Refuses queues of other types.
fn expect(call: &Call, wanted: &str) -> Result<(), CtlError> {
    match call.queue_type()? {
        Some(found) if found == wanted => Ok(()),
        Some(other) => Err(refused(&format!("{{:unsupported, :rabbit_{other}_queue}}"))),
        None => Err(no_queue(call)),
    }
}

/// Refuses other queues: "Cannot `action` classic `object`".
fn expect_stream(call: &Call, action: &str, object: &str) -> Result<(), CtlError> {
    match call.queue_type()?.as_deref() {
        Some("stream") => Ok(()),
        Some(other) => Err(refused(&format!("Cannot {action} {other} {object}"))),
        None => Err(missing()),
    }
}

fn missing() -> CtlError {
    let text = "Object (queue, stream, exchange, etc) was not found";
    CtlError::plain(ExitStatus::Data, text)
}

/// The node that leads all queues.
fn leader(call: &Call) -> String {
    let leader = call.status().ok().and_then(|status| status.cluster?.leader);
    leader.map_or_else(|| call.node().to_owned(), |name| rabbitmq_name(&name))
}

fn already_leads(call: &Call) -> CtlError {
    refused(match call.argument(1) == leader(call) {
        true => "The target node is already the leader of this queue",
        false if is_member(call, call.argument(1)) => {
            "one node leads all queues: see `troika cluster lead`"
        }
        false => "unknown_member",
    })
}

/// Every queue has its replica already.
fn nothing_grows(call: &Call) -> Result<Answer, CtlError> {
    call.status()?;
    Ok(Answer::rows_or_blank(
        call,
        &["vhost", "name", "size", "result"],
        Vec::new(),
    ))
}

fn shrink(call: &Call) -> Result<Answer, CtlError> {
    let status = call.status()?;
    let node = call.argument(0);
    Err(match is_member(call, node) {
        true if status.cluster.is_some() => refused(EVERYWHERE),
        true => refused("the only replica of a queue cannot be removed"),
        false => refused(&format!("{{:node_not_running, :{node}}}")),
    })
}

fn check_growth(call: &Call) -> Result<(), UsageError> {
    call.check_count(2, 2)?;
    match call.argument(1) {
        "all" | "even" => check_membership(call),
        other => Err(quoted(&format!("strategy '{other}' is not recognised."))),
    }
}

fn check_membership(call: &Call) -> Result<(), UsageError> {
    match call.options.text("membership") {
        None | Some("promotable" | "voter" | "non_voter") => Ok(()),
        Some(other) => Err(quoted(&format!(
            "voter status '{other}' is not recognised."
        ))),
    }
}

/// The node in this argument must be a member.
fn check_member(call: &Call, place: usize) -> Result<(), UsageError> {
    match is_member(call, call.argument(place)) {
        true => Ok(()),
        false => Err(UsageError::no_member(call.argument(place))),
    }
}
