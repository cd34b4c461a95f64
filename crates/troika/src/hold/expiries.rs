//! What a server removes or fires by time, one line for each kind.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use broker::id::QueueId;
use broker::node::{Node, StartForecast};
use broker::topology::{Topology, TopologyScope};
use config::ServerConfig;
use declarations::mqtt_sessions::session_client_id;
use declarations::rocketmq::{group, topic};

use super::{first_names, full_name};

pub(super) fn all(node: &Node, forecast: &StartForecast, config: &ServerConfig) -> Vec<String> {
    let topology = node.topology();
    let of_queues = |what: &str, counts: &BTreeMap<QueueId, u64>| {
        let named = counts.iter().filter_map(|(id, count)| {
            let spec = &topology.queue_by_id(*id)?.spec;
            Some((*count, full_name(topology, spec.namespace, &spec.name)))
        });
        messages_line(what, named.collect())
    };
    let topics = forecast.trimmed_addresses.iter().filter_map(|(id, count)| {
        let spec = &topology.address_by_id(*id)?.spec;
        Some((*count, full_name(topology, spec.namespace, &spec.name)))
    });
    let counted = |what: &str, count: u64| (count > 0).then(|| format!("{what}: {count}"));
    let deleting = |key: &str, is_on: bool, what: &str| {
        is_on.then(|| format!("{key} deletes {what}, at each start without a hold"))
    };
    let lines = [
        of_queues("expired messages", &forecast.expired),
        messages_line("messages beyond the retention of topics", topics.collect()),
        of_queues(
            "messages beyond the retention of streams",
            &forecast.trimmed_streams,
        ),
        of_queues(
            "messages beyond the retention of histories",
            &forecast.trimmed_histories,
        ),
        counted("expired retained messages", forecast.expired_retained),
        counted(
            "delayed messages and scheduled jobs that are due",
            forecast.due,
        ),
        counted(
            "wills of MQTT clients, unless they return",
            node.stored_contents().wills,
        ),
        counted(
            "RocketMQ transactions that may be checked and discarded",
            unchecked_transactions(node),
        ),
        idle_line("queues that are deleted if unused", topology, false),
        idle_line("MQTT sessions that end if unused", topology, true),
        deleting(
            "openwire.delete_queues_at_start",
            config.openwire.delete_queues_at_start,
            "ActiveMQ's queues",
        ),
        deleting(
            "openwire.delete_jobs_at_start",
            config.openwire.delete_jobs_at_start,
            "all scheduled jobs",
        ),
    ];
    lines.into_iter().flatten().collect()
}

/// Names the objects with the most messages first.
fn messages_line(what: &str, mut counts: Vec<(u64, String)>) -> Option<String> {
    counts.sort_by_key(|(count, _)| Reverse(*count));
    let total: u64 = counts.iter().map(|(count, _)| count).sum();
    let names = counts
        .iter()
        .map(|(count, name)| format!("{count} of {name}"));
    let names = first_names(&Vec::from_iter(names));
    (total > 0).then(|| format!("{what}: {total} ({names})"))
}

/// Names the shortest limits first. An idle time begins with the start, or with the release.
fn idle_line(what: &str, topology: &Topology, of_sessions: bool) -> Option<String> {
    let scopes = topology.namespaces().map(|it| topology.scope(it.id));
    let specs = scopes.flat_map(|scope| scope.queues()).map(|it| &it.spec);
    let mut limits = Vec::from_iter(specs.filter_map(|spec| {
        let (idle_ms, client_id) = (spec.enforced_options().idle_ms?, session_client_id(spec));
        let name = full_name(topology, spec.namespace, client_id.unwrap_or(&spec.name));
        (client_id.is_some() == of_sessions).then_some((idle_ms, name))
    }));
    limits.sort();
    let names = limits.iter().map(|(ms, name)| {
        let limit = humantime::format_duration(Duration::from_millis(*ms));
        format!("{name} after {limit}")
    });
    let names = first_names(&Vec::from_iter(names));
    (!limits.is_empty()).then(|| format!("{what}: {} ({names})", limits.len()))
}

/// The half messages that a start reads again. It may find some of them decided.
fn unchecked_transactions(node: &Node) -> u64 {
    let topology = node.topology();
    let all = topology.namespaces().map(|it| topology.scope(it.id));
    all.map(|names| unchecked_in(node, names)).sum()
}

fn unchecked_in(node: &Node, names: TopologyScope<'_>) -> u64 {
    let Some(halves) = topic::partition(names, topic::HALF, 0) else {
        return 0;
    };
    let checker = names.group(group::TRANSACTION_GROUP).map(|it| it.id);
    let mut cursors = checker.into_iter().flat_map(|_| node.cursors_after(None));
    let cursor = cursors.find(|it| it.partition == halves && Some(it.group) == checker);
    cursor.map_or(node.partition_report(halves).messages, |it| it.lag)
}
