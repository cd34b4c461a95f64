//! How long messages wait: in each queue and group, and the longest time for an alert.

use broker::id::QueueId;
use broker::topology::Queue;
use control::ages::{self, GroupAges};
use control::lists::{cursors, is_topic};
use control::queries;
use declarations::rocketmq::group::is_internal_group;
use server::mailbox::LoopEnded;

use super::reading::{Scrape, each_slice};
use super::selection::MetricSelection;
use super::text::{MetricKind, MetricsText, ScrapeResult};

/// The ages of queues and groups. RabbitMQ has no such family.
pub(super) const FAMILY: &str = "age_metrics";

/// The ages of a group in a topic, with the labels `vhost`, `group` and `topic`.
type NamedGroupAge<'t> = ([(&'static str, &'t str); 3], u64);

/// Two series for any number of queues and groups.
pub(super) fn write_longest(scrape: &Scrape<'_>, out: &mut MetricsText<'_>) -> ScrapeResult {
    let (handle, all) = (&scrape.node.control.handle, &MetricSelection::EVERYTHING);
    let mut in_queues = 0;
    each_slice(scrape.queues(all), &mut |slice| {
        let ids = Vec::from_iter(slice.iter().map(|(_, queue)| queue.id));
        let ages = ages::of_queues(handle, &ids)?;
        let found = slice
            .iter()
            .zip(queries::queue_reports(handle, ids)?)
            .zip(ages);
        let waiting = found.filter_map(|(((_, queue), report), age)| {
            let queue: &Queue = queue;
            Some((queue, report?.status.consumers, age?))
        });
        in_queues = ages::longest_wait(handle, &Vec::from_iter(waiting))?.max(in_queues);
        Ok(())
    })?;
    let in_groups = group_ages(all, scrape)?
        .into_iter()
        .map(|(_, age)| age)
        .max();
    let help =
        "Age of the oldest waiting message, without those that wait by design; 0 if none waits";
    out.begin(("troika_", "longest_wait_seconds"), MetricKind::Gauge, help);
    out.sample(&[("kind", "queue")], in_queues as f64)?;
    out.sample(&[("kind", "group")], in_groups.unwrap_or(0) as f64)
}

/// A series for each selected queue and group. `prefix` is that of RabbitMQ's metrics.
pub(super) fn write_each(
    (prefix, own_prefix): (&str, &str),
    selection: &MetricSelection,
    scrape: &Scrape<'_>,
    out: &mut MetricsText<'_>,
) -> ScrapeResult {
    let handle = &scrape.node.control.handle;
    if selection.has_family("queue_metrics") {
        let help = "Time that the sender has given to the first message, in seconds since 1970";
        out.begin(
            (prefix, "queue_head_message_timestamp"),
            MetricKind::Gauge,
            help,
        );
        write_queues(
            &|ids| ages::head_timestamps(handle, ids),
            selection,
            scrape,
            out,
        )?;
    }
    if !selection.has_family(FAMILY) {
        return Ok(());
    }
    let help = "Age of the oldest ready message; 0 if none waits";
    out.begin(
        (own_prefix, "queue_oldest_age_seconds"),
        MetricKind::Gauge,
        help,
    );
    let seconds = |ids: &[QueueId]| -> Result<Vec<Option<u64>>, LoopEnded> {
        let ages = ages::of_queues(handle, ids)?.into_iter();
        Ok(ages
            .map(|age| Some(age.map_or(0, |it| it.seconds)))
            .collect())
    };
    write_queues(&seconds, selection, scrape, out)?;
    let help = "Age of the oldest message of a topic that waits for a group; 0 if none waits";
    out.begin(
        (own_prefix, "group_oldest_age_seconds"),
        MetricKind::Gauge,
        help,
    );
    for (labels, age) in group_ages(selection, scrape)? {
        out.sample(&labels, age as f64)?;
    }
    Ok(())
}

/// A value for each queue of a slice; `None` if it has none.
type QueueValues<'a> = &'a dyn Fn(&[QueueId]) -> Result<Vec<Option<u64>>, LoopEnded>;

fn write_queues(
    values: QueueValues<'_>,
    selection: &MetricSelection,
    scrape: &Scrape<'_>,
    out: &mut MetricsText<'_>,
) -> ScrapeResult {
    let queues = Vec::from_iter(scrape.queues(selection));
    for slice in queues.chunks(queries::SLICE_MAX) {
        let ids = Vec::from_iter(slice.iter().map(|(_, queue)| queue.id));
        for ((vhost, queue), value) in slice.iter().zip(values(&ids)?) {
            let labels = [("vhost", *vhost), ("queue", &*queue.spec.name)];
            out.sample(&labels, value.map_or(f64::NAN, |it| it as f64))?;
        }
    }
    Ok(())
}

/// Of the groups with an offset in the selected virtual hosts, except the broker's own.
fn group_ages<'t>(
    selection: &MetricSelection,
    scrape: &'t Scrape<'_>,
) -> Result<Vec<NamedGroupAge<'t>>, LoopEnded> {
    let (handle, topology) = (&scrape.node.control.handle, &scrape.topology);
    let labels = |(group, topic)| {
        let group: &str = &topology.group_by_id(group)?.spec.name;
        let topic = topology.address_by_id(topic)?;
        let vhost = topology.namespace_name(topic.spec.namespace);
        let is_shown = selection.has_vhost(vhost) && is_topic(topic) && !is_internal_group(group);
        is_shown.then_some([
            ("vhost", vhost),
            ("group", group),
            ("topic", &*topic.spec.name),
        ])
    };
    let mut cursors = cursors(handle)?;
    cursors.retain(|it| labels((it.group, it.partition.address)).is_some());
    let mut ages = GroupAges::from_iter(
        cursors
            .iter()
            .map(|it| ((it.group, it.partition.address), 0)),
    );
    ages.extend(ages::of_groups(handle, &cursors)?);
    let named = ages
        .into_iter()
        .filter_map(|(of, age)| Some((labels(of)?, age)));
    Ok(named.collect())
}
