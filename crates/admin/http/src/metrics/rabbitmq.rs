//! The pages of RabbitMQ's plugin for Prometheus.
//!
//! Caveats: counters of channels have no labels for exchange and queue. A queue that is deleted during
//! a scrape may be missing in its sums.

use std::borrow::Cow;

use api::node::NodeIdentity;
use broker::counters::{QueueCounters, QueueReport};
use broker::topology::Address;
use control::queries::{self, ConnectionDetails};
use control::rabbitmq::pid;
use declarations::rabbitmq::exchange_kind::exchange_type;
use declarations::rabbitmq::queue_type::module_name;
use gateway::frontend::Protocol;
use server::net::connection_table::TransferredBytes;

use super::ages::LongestWait;
use super::catalog::{
    CHANNEL_MESSAGES, CHANNELS, CHURN, CONNECTION_BYTES, CONNECTIONS, EXCHANGES, LOGINS, NODE,
    QUEUE_CONSUMERS, QUEUES, REMOVALS,
};
use super::family::{Labelled, MetricFamily, MetricSums, write_each};
use super::memory::{MEMORY_PARTS, WHOLE_PROCESS};
use super::reading::{ConnectionTotals, Scrape};
use super::selection::MetricSelection;
use super::text::{MetricKind, MetricsText, ScrapeAborted, ScrapeResult};
use super::totals::{write_health, write_identity, write_totals};
use super::{ages, bridges, streams};

pub(super) const PREFIX: &str = "rabbitmq_";
const DETAILED: &str = "rabbitmq_detailed_";
const CLUSTER: &str = "rabbitmq_cluster_";
/// Of metrics that RabbitMQ does not have.
const OWN: &str = "troika_";

/// `/metrics`: sums, in memory that does not depend on the number of objects.
pub(super) fn aggregated(scrape: &Scrape<'_>, out: &mut MetricsText<'_>) -> ScrapeResult {
    let (deleted_queues, closed_connections) = queries::gone_counters(&scrape.node.control.handle)?;
    write_node(PREFIX, &MetricSelection::EVERYTHING, scrape, out)?;
    write_queue_sums(deleted_queues, scrape, out)?;
    let totals = write_client_sums(&closed_connections, scrape, out)?;
    write_totals(&totals, scrape, out)?;
    bridges::write_counts(scrape, out)?;
    super::mqtt::write_totals(scrape, out)?;
    super::logins::write(scrape, out)?;
    streams::write_totals(scrape, out)?;
    streams::write_highest_lag(scrape, out)?;
    write_identity("aggregated", scrape, out)
}

/// `/metrics` and `/metrics/per-object` on a node that does not lead.
pub(super) fn of_node(
    endpoint: &str,
    scrape: &Scrape<'_>,
    out: &mut MetricsText<'_>,
) -> ScrapeResult {
    write_node(PREFIX, &MetricSelection::EVERYTHING, scrape, out)?;
    write_health(scrape, out)?;
    super::logins::write(scrape, out)?;
    write_identity(endpoint, scrape, out)
}

/// Sums over queues, also deleted ones, and exchanges. The longest waits follow them.
fn write_queue_sums(
    deleted: QueueCounters,
    scrape: &Scrape<'_>,
    out: &mut MetricsText<'_>,
) -> ScrapeResult {
    let all = &MetricSelection::EVERYTHING;
    let (mut queues, mut removals) = (MetricSums::new(QUEUES), MetricSums::new(REMOVALS));
    let mut add = |report: &QueueReport| {
        queues.add(report);
        removals.add(report);
    };
    add(&QueueReport {
        counters: deleted,
        ..QueueReport::default()
    });
    let mut longest = LongestWait::new(scrape);
    scrape.each_queue(all, &mut |_, queue, report| {
        add(report);
        longest.add(queue, report);
    })?;
    queues.write(PREFIX, out)?;
    removals.write(OWN, out)?;
    let mut exchanges = MetricSums::new(EXCHANGES);
    scrape.each_exchange(all, &mut |_, _, counters| exchanges.add(&counters))?;
    exchanges.write(PREFIX, out)?;
    ages::write_longest(&longest, scrape, out)
}

/// Sums over channels and connections, also closed ones.
fn write_client_sums(
    closed: &TransferredBytes,
    scrape: &Scrape<'_>,
    out: &mut MetricsText<'_>,
) -> Result<ConnectionTotals, ScrapeAborted> {
    let mut totals = scrape.client_totals()?;
    let (mut channels, mut connections) = (MetricSums::new(CHANNELS), MetricSums::new(CONNECTIONS));
    let mut bytes = MetricSums::new(CONNECTION_BYTES);
    bytes.add(closed);
    scrape.each_connection(&mut |connection| {
        totals.add(&connection);
        connections.add(&connection);
        bytes.add(&transferred(&connection));
        let own = connection.report.channels.iter();
        own.for_each(|channel| channels.add(channel));
    })?;
    let mut messages = MetricSums::new(CHANNEL_MESSAGES);
    let amqp = totals.protocols.iter();
    let amqp = amqp.filter(|reading| reading.protocol == Protocol::Amqp);
    amqp.for_each(|reading| messages.add(&reading.clients));
    channels.write(PREFIX, out)?;
    messages.write(PREFIX, out)?;
    bytes.write(PREFIX, out)?;
    connections.write(PREFIX, out)?;
    Ok(totals)
}

/// `/metrics/per-object`
pub(super) fn per_object(scrape: &Scrape<'_>, out: &mut MetricsText<'_>) -> ScrapeResult {
    let all = &MetricSelection::EVERYTHING;
    write_node(PREFIX, all, scrape, out)?;
    write_queues(PREFIX, OWN, all, scrape, out)?;
    let mut longest = LongestWait::new(scrape);
    scrape.each_queue(all, &mut |_, queue, report| longest.add(queue, report))?;
    ages::write_longest(&longest, scrape, out)?;
    write_exchanges(PREFIX, all, scrape, out)?;
    let mut totals = scrape.client_totals()?;
    let mut connections = Vec::new();
    scrape.each_connection(&mut |connection| {
        totals.add(&connection);
        connections.push(connection);
    })?;
    write_clients(scrape.node.identity(), PREFIX, all, &connections, out)?;
    write_totals(&totals, scrape, out)?;
    bridges::write_counts(scrape, out)?;
    super::mqtt::write_totals(scrape, out)?;
    super::logins::write(scrape, out)?;
    streams::write_totals(scrape, out)?;
    streams::write_lags(PREFIX, all, scrape, out)?;
    write_queue_info(PREFIX, all, scrape, out)?;
    write_identity("per-object", scrape, out)
}

/// The families that [`detailed`] can write.
pub(super) fn detailed_families() -> Vec<&'static str> {
    fn names<T: 'static>(families: &[MetricFamily<T>]) -> Vec<&'static str> {
        families.iter().map(|family| family.name).collect()
    }
    let of_cluster = vec!["vhost_status", "exchange_bindings", "exchange_names"];
    [
        names(NODE),
        names(QUEUES),
        names(REMOVALS),
        names(EXCHANGES),
        names(CHANNELS),
        names(CHANNEL_MESSAGES),
        names(CONNECTION_BYTES),
        names(CONNECTIONS),
        vec![
            LOGINS.name,
            QUEUE_CONSUMERS.name,
            streams::FAMILY,
            ages::FAMILY,
        ],
        of_cluster,
    ]
    .concat()
}

/// `/metrics/detailed`
pub(super) fn detailed(
    selection: &MetricSelection,
    scrape: &Scrape<'_>,
    out: &mut MetricsText<'_>,
) -> ScrapeResult {
    write_node(DETAILED, selection, scrape, out)?;
    if !scrape.serves {
        return write_identity("detailed", scrape, out);
    }
    write_queues(DETAILED, "troika_detailed_", selection, scrape, out)?;
    write_exchanges(DETAILED, selection, scrape, out)?;
    let is_selected = !selection.of(CHANNELS).is_empty()
        || !selection.of(CHANNEL_MESSAGES).is_empty()
        || !selection.of(CONNECTION_BYTES).is_empty()
        || !selection.of(CONNECTIONS).is_empty();
    if is_selected {
        let mut connections = Vec::new();
        scrape.each_connection(&mut |connection| connections.push(connection))?;
        write_clients(
            scrape.node.identity(),
            DETAILED,
            selection,
            &connections,
            out,
        )?;
    }
    if selection.has_family(streams::FAMILY) {
        streams::write_lags(DETAILED, selection, scrape, out)?;
    }
    write_cluster(selection, scrape, out)?;
    let described = [
        "queue_coarse_metrics",
        "queue_consumer_count",
        "queue_metrics",
    ];
    if described.iter().any(|family| selection.has_family(family)) {
        write_queue_info(DETAILED, selection, scrape, out)?;
    }
    write_identity("detailed", scrape, out)
}

/// `/metrics/memory-breakdown`. The memory of the process is one part.
pub(super) fn memory_breakdown(scrape: &Scrape<'_>, out: &mut MetricsText<'_>) -> ScrapeResult {
    let used = scrape.overview.usage.resident_bytes.unwrap_or(0);
    for name in MEMORY_PARTS {
        let (help, bytes) = match name {
            WHOLE_PROCESS => ("Resident memory of the server", used),
            _ => ("Always 0: the server's memory is not divided", 0),
        };
        out.gauge((PREFIX, name), help, bytes as f64)?;
    }
    write_identity("memory-breakdown", scrape, out)
}

fn transferred(connection: &ConnectionDetails) -> TransferredBytes {
    TransferredBytes {
        received: connection.received_bytes,
        sent: connection.sent_bytes,
    }
}

fn write_node(
    prefix: &str,
    selection: &MetricSelection,
    scrape: &Scrape<'_>,
    out: &mut MetricsText<'_>,
) -> ScrapeResult {
    let node = scrape.node();
    let families = selection.of(NODE).into_iter();
    let families = families.filter(|family| scrape.serves || family.name != CHURN);
    for metric in families.flat_map(|family| family.metrics) {
        metric.begin(prefix, out);
        out.sample(&[], (metric.value)(&node))?;
    }
    if !selection.has_family(LOGINS.name) {
        return Ok(());
    }
    let logins = [Labelled::new("protocol", "http", scrape.logins())];
    write_each(prefix, std::iter::once(&LOGINS), &logins, out)
}

fn write_queues(
    prefix: &str,
    own_prefix: &str,
    selection: &MetricSelection,
    scrape: &Scrape<'_>,
    out: &mut MetricsText<'_>,
) -> ScrapeResult {
    ages::write_each((prefix, own_prefix), selection, scrape, out)?;
    let (mut families, removals) = (selection.of(QUEUES), selection.of(REMOVALS));
    let has_consumers = families.iter().any(|family| family.name == "queue_metrics");
    if !has_consumers && selection.has_family(QUEUE_CONSUMERS.name) {
        families.push(&QUEUE_CONSUMERS);
    }
    if families.is_empty() && removals.is_empty() {
        return Ok(());
    }
    let mut queues: Vec<Labelled<'_, QueueReport>> = Vec::new();
    scrape.each_queue(selection, &mut |vhost, queue, report| {
        queues.push(Labelled {
            within: Some(("vhost", vhost)),
            name: ("queue", Cow::Borrowed(&queue.spec.name)),
            object: *report,
        });
    })?;
    write_each(prefix, families.into_iter(), &queues, out)?;
    write_each(own_prefix, removals.into_iter(), &queues, out)
}

fn write_exchanges(
    prefix: &str,
    selection: &MetricSelection,
    scrape: &Scrape<'_>,
    out: &mut MetricsText<'_>,
) -> ScrapeResult {
    let families = selection.of(EXCHANGES);
    if families.is_empty() {
        return Ok(());
    }
    let mut exchanges = Vec::new();
    scrape.each_exchange(selection, &mut |vhost, exchange, counters| {
        exchanges.push(Labelled {
            within: Some(("vhost", vhost)),
            name: ("exchange", Cow::Borrowed(&exchange.spec.name)),
            object: counters,
        });
    })?;
    write_each(prefix, families.into_iter(), &exchanges, out)
}

fn write_clients(
    node: &NodeIdentity,
    prefix: &str,
    selection: &MetricSelection,
    connections: &[ConnectionDetails],
    out: &mut MetricsText<'_>,
) -> ScrapeResult {
    let (mut states, mut counters) = (Vec::new(), Vec::new());
    for connection in connections {
        for channel in &connection.report.channels {
            let pid = pid::channel(node, connection.session, channel.number);
            states.push(of_process(pid.clone(), channel));
            counters.push(of_process(pid, &channel.counters));
        }
    }
    write_each(prefix, selection.of(CHANNELS).into_iter(), &states, out)?;
    let messages = selection.of(CHANNEL_MESSAGES).into_iter();
    write_each(prefix, messages, &counters, out)?;
    let bytes = connections.iter().map(|connection| {
        let pid = pid::connection(node, connection.session);
        of_process(pid, transferred(connection))
    });
    let bytes: Vec<_> = bytes.collect();
    let families = selection.of(CONNECTION_BYTES).into_iter();
    write_each(prefix, families, &bytes, out)?;
    let connections = connections.iter();
    let connections = connections
        .map(|connection| of_process(pid::connection(node, connection.session), connection));
    let connections: Vec<_> = connections.collect();
    write_each(
        prefix,
        selection.of(CONNECTIONS).into_iter(),
        &connections,
        out,
    )
}

/// RabbitMQ has the process of a connection in this label, too.
fn of_process<O>(pid: String, object: O) -> Labelled<'static, O> {
    Labelled::new("channel", pid, object)
}

/// Objects in the whole cluster.
fn write_cluster(
    selection: &MetricSelection,
    scrape: &Scrape<'_>,
    out: &mut MetricsText<'_>,
) -> ScrapeResult {
    if selection.has_family("vhost_status") {
        let help = "1 for each virtual host";
        out.begin((CLUSTER, "vhost_status"), MetricKind::Gauge, help);
        for namespace in scrape.vhosts(selection) {
            out.sample(&[("vhost", &*namespace.spec.name)], 1.0)?;
        }
    }
    if selection.has_family("exchange_bindings") {
        let help = "Bindings whose source is the exchange";
        out.begin((CLUSTER, "exchange_bindings"), MetricKind::Gauge, help);
        let value = |exchange: &Address| scrape.topology.binding_count_from(exchange) as f64;
        write_exchange_types(value, selection, scrape, out)?;
    }
    if selection.has_family("exchange_names") {
        let help = "1 for each exchange";
        out.begin((CLUSTER, "exchange_name"), MetricKind::Gauge, help);
        write_exchange_types(|_| 1.0, selection, scrape, out)?;
    }
    Ok(())
}

/// Writes a value for each exchange, also labelled with its type. As in RabbitMQ, the default
/// exchange and internal ones have none.
fn write_exchange_types(
    value: impl Fn(&Address) -> f64,
    selection: &MetricSelection,
    scrape: &Scrape<'_>,
    out: &mut MetricsText<'_>,
) -> ScrapeResult {
    for (vhost, exchange) in scrape.exchanges(selection) {
        let name = &*exchange.spec.name;
        if exchange.spec.internal || name.is_empty() {
            continue;
        }
        let exchange_type = exchange_type(&exchange.spec);
        let labels = [
            ("vhost", vhost),
            ("exchange", name),
            ("type", exchange_type),
        ];
        out.sample(&labels, value(exchange))?;
    }
    Ok(())
}

fn write_queue_info(
    prefix: &str,
    selection: &MetricSelection,
    scrape: &Scrape<'_>,
    out: &mut MetricsText<'_>,
) -> ScrapeResult {
    let help = "1 for each queue; the labels describe it";
    out.begin((prefix, "queue_info"), MetricKind::Gauge, help);
    for (vhost, queue) in scrape.queues(selection) {
        let labels = [
            ("vhost", vhost),
            ("queue", &*queue.spec.name),
            ("queue_type", module_name(queue.spec.queue_type)),
            ("membership", scrape.node.identity().role.name()),
        ];
        out.sample(&labels, 1.0)?;
    }
    Ok(())
}
