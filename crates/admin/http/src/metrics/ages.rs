//! How long messages wait: in each queue and group, and the longest time for an alert.

use broker::counters::QueueReport;
use broker::id::QueueId;
use broker::topology::Queue;
use control::ages::{self, GroupAges};
use control::lists::{cursors, is_topic};
use control::queries;
use declarations::rocketmq::group::is_internal_group;
use server::mailbox::{ControlHandle, LoopEnded};

use super::reading::Scrape;
use super::selection::MetricSelection;
use super::text::{MetricKind, MetricsText, ScrapeResult};

/// The ages of queues and groups. RabbitMQ has no such family.
pub(super) const FAMILY: &str = "age_metrics";

/// The ages of a group in a topic, with the labels `vhost`, `group` and `topic`.
type NamedGroupAge<'t> = ([(&'static str, &'t str); 3], u64);

/// Finds the longest wait in the queues that a scrape visits. It keeps at most one slice of them.
pub(super) struct LongestWait<'t> {
    handle: &'t ControlHandle,
    /// Queues with ready messages that are not dated yet, each with its number of consumers.
    undated: Vec<(&'t Queue, u32)>,
    seconds: Result<u64, LoopEnded>,
}

impl<'t> LongestWait<'t> {
    pub fn new(scrape: &'t Scrape<'_>) -> LongestWait<'t> {
        LongestWait {
            handle: &scrape.node.control.handle,
            undated: Vec::new(),
            seconds: Ok(0),
        }
    }

    pub fn add(&mut self, queue: &'t Queue, report: &QueueReport) {
        if report.status.ready > 0 {
            self.undated.push((queue, report.status.consumers));
        }
        if self.undated.len() == queries::SLICE_MAX {
            self.seconds = self.seconds_so_far();
            self.undated.clear();
        }
    }

    fn seconds_so_far(&self) -> Result<u64, LoopEnded> {
        let before = self.seconds.clone()?;
        let ids = Vec::from_iter(self.undated.iter().map(|(queue, _)| queue.id));
        let dated = self.undated.iter().zip(ages::of_queues(self.handle, &ids)?);
        let waiting = dated.filter_map(|(&(queue, consumers), age)| Some((queue, consumers, age?)));
        Ok(ages::longest_wait(self.handle, &Vec::from_iter(waiting))?.max(before))
    }
}

/// Two series for any number of queues and groups. `queues` has seen all queues.
pub(super) fn write_longest(
    queues: &LongestWait<'_>,
    scrape: &Scrape<'_>,
    out: &mut MetricsText<'_>,
) -> ScrapeResult {
    let (in_queues, all) = (queues.seconds_so_far()?, &MetricSelection::EVERYTHING);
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
