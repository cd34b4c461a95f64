//! The metrics that Apache's RocketMQ broker exports with `metricsExporterType=PROM`, with its names and labels.
//!
//! [`messages`] writes the counters, and [`lag`] the backlog of each group. This file has the broker's state and its
//! clients.
//!
//! Caveats: the metrics of Apache's thread pools, timer wheel and POP buffers, and the duration of requests, are left
//! out. All broker groups of a server are added up, under the name of the first.

mod lag;
mod messages;

use std::collections::BTreeMap;

use broker::topology::TopologyScope;
use control::lists::connected_groups_in;
use control::queries;
use declarations::rocketmq::topic;
use gateway::report::{GroupMemberReport, GroupReport};
use server::nodes::shared_settings::SharedValues;

use super::reading::Scrape;
use super::rocketmq::VhostLabels;
use super::text::{Labels, MetricKind, MetricsText, ScrapeResult};

const STORAGE: [(&str, &str); 2] = [("storage_medium", "disk"), ("storage_type", "local")];
const REMOTING: (&str, &str) = ("protocol_type", "remoting");
/// Groups whose names begin like this, in any case, are Apache's own.
const SYSTEM_GROUP_PREFIX: &str = "cid_rmq_sys_";

/// Writes samples with the labels that all of them have.
struct BrokerPage<'p, 'o> {
    common: BTreeMap<&'p str, &'p str>,
    out: &'p mut MetricsText<'o>,
}

impl BrokerPage<'_, '_> {
    fn begin(&mut self, name: &str, kind: MetricKind, help: &str) {
        self.out.begin(("rocketmq_", name), kind, help);
    }

    fn sample(&mut self, labels: Labels<'_>, value: f64) -> ScrapeResult {
        self.part("", labels, value)
    }

    fn sample_in<'l>(
        &mut self,
        vhost: Option<(&'l str, &'l str)>,
        labels: &[(&'l str, &'l str)],
        value: f64,
    ) -> ScrapeResult {
        self.sample(&Vec::from_iter(labels.iter().copied().chain(vhost)), value)
    }

    /// A label of the sample replaces a configured one of the same name.
    fn part(&mut self, suffix: &str, labels: Labels<'_>, value: f64) -> ScrapeResult {
        let mut all: BTreeMap<&str, &str> = self.common.clone();
        all.extend(labels.iter().copied());
        self.out.part(suffix, &Vec::from_iter(all), value)
    }

    /// Writes a gauge that has one sample.
    fn gauge(
        &mut self,
        (name, help): (&str, &str),
        labels: Labels<'_>,
        value: f64,
    ) -> ScrapeResult {
        self.begin(name, MetricKind::Gauge, help);
        self.sample(labels, value)
    }
}

pub(super) fn write(scrape: &Scrape<'_>, out: &mut MetricsText<'_>) -> ScrapeResult {
    let broker = &scrape.node.broker;
    let shared = SharedValues::in_effect(&scrape.topology);
    let (cluster, name) = match &shared {
        Some(shared) => (&shared.cluster_name, &shared.broker_name),
        None => (&broker.cluster, &broker.name),
    };
    let configured = scrape.node.http.rocketmq_labels.iter();
    let mut common = BTreeMap::from_iter(configured.map(|(name, value)| (&**name, &**value)));
    common.extend([
        ("cluster", &**cluster),
        ("node_id", &**name),
        ("node_type", "broker"),
        ("otel_scope_name", "broker-meter"),
    ]);
    let page = &mut BrokerPage { common, out };
    let disk = scrape.overview.usage.disk;
    let used = disk.map_or(f64::NAN, |it| {
        it.total_bytes.saturating_sub(it.free_bytes) as f64
    });
    page.gauge(
        ("storage_size_bytes", "Used space of the disk"),
        &STORAGE,
        used,
    )?;
    if !scrape.serves {
        return Ok(());
    }
    let handle = &scrape.node.control.handle;
    let vhosts = VhostLabels::read(scrape)?;
    write_state(scrape, vhosts, page)?;
    write_producers(&control::rocketmq::producer_groups(handle)?, vhosts, page)?;
    write_consumers(&connected_groups_in(handle, None)?, vhosts, page)?;
    messages::write(&control::rocketmq::meters(handle)?, vhosts, page)?;
    lag::write(handle, vhosts, page)
}

fn write_state(
    scrape: &Scrape<'_>,
    vhosts: VhostLabels<'_>,
    page: &mut BrokerPage<'_, '_>,
) -> ScrapeResult {
    let handle = &scrape.node.control.handle;
    let gauges = control::rocketmq::gauges(handle)?;
    let (usual, topology) = (vhosts.usual.namespace(), vhosts.usual.topology());
    let topics = topology.all_addresses().map(|it| &it.spec);
    let topics =
        topics.filter(|it| it.partitions.is_some() && (it.namespace == usual || !it.reserved));
    let groups = topology
        .namespaces()
        .flat_map(|it| topology.scope(it.id).groups());
    for (metric, value) in [
        (
            (
                "broker_permission",
                "4 if the broker may be read, plus 2 if it may be written",
            ),
            gauges.permission as usize,
        ),
        (
            ("topic_number", "Topics, with those of the broker itself"),
            topics.count(),
        ),
        (
            (
                "consumer_group_number",
                "Consumer groups, with those of the broker itself",
            ),
            groups.count(),
        ),
    ] {
        page.gauge(metric, &[], value as f64)?;
    }
    let (oldest, now) = (
        control::rocketmq::oldest_time(handle)?,
        handle.ask(queries::now)?,
    );
    let metric = (
        "storage_message_reserve_time_milliseconds",
        "Age of the oldest message",
    );
    page.gauge(
        metric,
        &STORAGE,
        oldest.map_or(0, |time| now.since(time)) as f64,
    )?;
    page.begin(
        "half_messages",
        MetricKind::Gauge,
        "Undecided transactional messages",
    );
    for (namespace, topic, count) in &gauges.half_messages {
        page.sample_in(vhosts.of(*namespace), &[("topic", topic)], *count as f64)?;
    }
    Ok(())
}

fn write_producers(
    groups: &[GroupReport],
    vhosts: VhostLabels<'_>,
    page: &mut BrokerPage<'_, '_>,
) -> ScrapeResult {
    page.begin(
        "producer_connections",
        MetricKind::Gauge,
        "Members of producer groups",
    );
    let mut by_vhost = BTreeMap::<_, Vec<_>>::new();
    for group in groups {
        by_vhost
            .entry(group.namespace)
            .or_default()
            .extend(&group.members);
    }
    for (namespace, members) in by_vhost {
        for ((language, version), count) in by_client(members.into_iter()) {
            let labels = [("language", &*language), ("version", &*version), REMOTING];
            page.sample_in(vhosts.of(namespace), &labels, count as f64)?;
        }
    }
    Ok(())
}

fn write_consumers(
    groups: &[GroupReport],
    vhosts: VhostLabels<'_>,
    page: &mut BrokerPage<'_, '_>,
) -> ScrapeResult {
    page.begin(
        "consumer_connections",
        MetricKind::Gauge,
        "Members of a consumer group",
    );
    for group in groups {
        for ((language, version), count) in by_client(group.members.iter()) {
            let labels = [
                ("consumer_group", &*group.name),
                ("consume_mode", group.consume_mode.unwrap_or_default()),
                system_label(is_system_group(&group.name)),
                ("language", &language),
                ("version", &version),
                REMOTING,
            ];
            page.sample_in(vhosts.of(group.namespace), &labels, count as f64)?;
        }
    }
    Ok(())
}

/// The number of members for each language and version, such as `java` and `v5_3_1`.
fn by_client<'m>(
    members: impl Iterator<Item = &'m GroupMemberReport>,
) -> BTreeMap<(String, String), u64> {
    let mut counts = BTreeMap::new();
    for member in members {
        let version = member
            .release
            .map(|[major, minor, patch]| format!("v{major}_{minor}_{patch}"));
        let client = (
            member.language.to_lowercase(),
            version.unwrap_or_else(|| "unknown".into()),
        );
        *counts.entry(client).or_default() += 1;
    }
    counts
}

fn is_system_group(name: &str) -> bool {
    let start = name.get(..SYSTEM_GROUP_PREFIX.len());
    start.is_some_and(|it| it.eq_ignore_ascii_case(SYSTEM_GROUP_PREFIX))
}

fn system_label(is_system: bool) -> (&'static str, &'static str) {
    ("is_system", if is_system { "true" } else { "false" })
}

/// The labels of a group in a topic.
fn group_labels<'n>(
    names: TopologyScope<'_>,
    group: &'n str,
    topic: &'n str,
) -> [(&'static str, &'n str); 3] {
    let is_system = is_system_group(group) || topic::is_system(names, topic);
    [
        ("consumer_group", group),
        ("topic", topic),
        system_label(is_system),
    ]
}
