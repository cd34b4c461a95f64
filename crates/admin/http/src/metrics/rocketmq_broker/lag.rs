//! The backlog of each group in each topic, in messages and in time.
//!
//! ```text
//!            cursor        handed out until           end
//! ──consumed───┼───in flight───────┼───────ready───────┤
//!              └──────────────────lag──────────────────┘
//! ```
//!
//! Apache's broker reports only groups with connected members. Here every group with an offset counts, so that an alert
//! still fires when its last consumer has gone.

use std::collections::{BTreeMap, BTreeSet};

use broker::counters::CursorReport;
use broker::id::{AddressId, ConsumerGroupId, PartitionId, Position};
use broker::topology::TopologyScope;
use control::lists::{cursors, partition_reports};
use control::queries;
use control::rocketmq::{pulled_until, store_times};
use declarations::rocketmq::group::is_internal_group;
use declarations::rocketmq::topic::RETRY_PREFIX;
use server::mailbox::{ControlHandle, LoopEnded};

use super::{BrokerPage, group_labels};
use crate::metrics::rocketmq::VhostLabels;
use crate::metrics::text::{MetricKind, ScrapeResult};

type GroupInTopic = (ConsumerGroupId, AddressId);

/// One queue of a group.
struct QueueLag {
    of: GroupInTopic,
    lag: u64,
    ready: u64,
    /// The oldest message of the lag, and the oldest that is ready.
    oldest: [Option<(PartitionId, Position)>; 2],
}

/// All queues of a group in a topic.
#[derive(Default)]
struct TopicLag {
    lag: u64,
    ready: u64,
    /// The ages of [`QueueLag::oldest`]. `NAN` if a message could not be read.
    ages_ms: [f64; 2],
}

type LagValue = fn(&TopicLag) -> f64;

const GAUGES: [(&str, &str, LagValue); 5] = [
    (
        "consumer_lag_messages",
        "Messages that a group has not consumed",
        |it| it.lag as f64,
    ),
    (
        "consumer_ready_messages",
        "Messages that no member has received",
        |it| it.ready as f64,
    ),
    (
        "consumer_inflight_messages",
        "Messages that members have received and not consumed",
        |it| (it.lag - it.ready) as f64,
    ),
    (
        "consumer_lag_latency_milliseconds",
        "Age of the oldest message that is not consumed",
        |it| it.ages_ms[0],
    ),
    (
        "consumer_queueing_latency_milliseconds",
        "Age of the oldest message that is ready",
        |it| it.ages_ms[1],
    ),
];

impl QueueLag {
    /// `first` is the oldest stored offset of the queue.
    fn new(cursor: &CursorReport, pulled: Option<Position>, first: Position) -> QueueLag {
        let unleased = cursor.lag - cursor.leased;
        let ready = pulled.map_or(unleased, |it| {
            unleased.min(cursor.end.0.saturating_sub(it.0))
        });
        let message = |count: u64, offset| (count > 0).then_some((cursor.partition, offset));
        QueueLag {
            of: (cursor.group, cursor.partition.address),
            lag: cursor.lag,
            ready,
            oldest: [
                message(cursor.lag, cursor.offset.max(first)),
                message(ready, Position(cursor.end.0 - ready)),
            ],
        }
    }
}

pub(super) fn write(
    handle: &ControlHandle,
    vhosts: VhostLabels<'_>,
    page: &mut BrokerPage<'_, '_>,
) -> ScrapeResult {
    let lags = read(handle, vhosts)?;
    for (name, help, value) in GAUGES {
        page.begin(name, MetricKind::Gauge, help);
        for (of, lag) in &lags {
            if let Some((names, group, topic)) = shown_names(*of, vhosts) {
                let [group, topic, is_system] = group_labels(names, group, topic);
                page.sample_in(
                    vhosts.of(names.namespace()),
                    &[group, topic, is_system, ("is_retry", "false")],
                    value(lag),
                )?;
            }
        }
    }
    Ok(())
}

/// `None` for what the metrics leave out: the broker's own groups and, as in Apache's, the topics of retries.
fn shown_names<'t>(
    (group, topic): GroupInTopic,
    vhosts: VhostLabels<'t>,
) -> Option<(TopologyScope<'t>, &'t str, &'t str)> {
    let topology = vhosts.usual.topology();
    let spec = &topology.group_by_id(group)?.spec;
    let (names, name) = (topology.scope(spec.namespace), &*spec.name);
    let topic: &str = &names.topology().address_by_id(topic)?.spec.name;
    let is_here = names.group(name).is_some_and(|it| it.id == group);
    (is_here && !is_internal_group(name) && !topic.starts_with(RETRY_PREFIX))
        .then_some((names, name, topic))
}

fn read(
    handle: &ControlHandle,
    vhosts: VhostLabels<'_>,
) -> Result<BTreeMap<GroupInTopic, TopicLag>, LoopEnded> {
    let mut cursors = cursors(handle)?;
    cursors.retain(|it| shown_names((it.group, it.partition.address), vhosts).is_some());
    let pulled = pulled_until(handle, &cursors)?;
    let bounds = partition_reports(
        handle,
        &Vec::from_iter(cursors.iter().map(|it| it.partition)),
    )?;
    let queues = cursors.iter().zip(pulled).zip(bounds);
    let queues = Vec::from_iter(
        queues.map(|((cursor, pulled), it)| QueueLag::new(cursor, pulled, it.first)),
    );
    let oldest = BTreeSet::from_iter(queues.iter().flat_map(|it| it.oldest).flatten());
    let times = store_times(handle, &oldest)?;
    let now = handle.ask(queries::now)?;
    let mut lags = BTreeMap::<_, TopicLag>::new();
    for queue in queues {
        let sum = lags.entry(queue.of).or_default();
        sum.lag += queue.lag;
        sum.ready += queue.ready;
        for (age_ms, message) in sum.ages_ms.iter_mut().zip(queue.oldest) {
            match message.map(|it| times.get(&it)) {
                Some(None) => *age_ms = f64::NAN,
                Some(Some(time)) if !age_ms.is_nan() => {
                    *age_ms = age_ms.max(now.since(*time) as f64)
                }
                Some(Some(_)) | None => {}
            }
        }
    }
    Ok(lags)
}
