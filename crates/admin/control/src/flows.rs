//! What flows through RocketMQ's topics to its groups: the counters for rates and charts, and the queues of a group.

use std::collections::{BTreeMap, BTreeSet};

use api::answer::GroupQueueRow;
use broker::counters::CursorReport;
use broker::id::{AddressId, ConsumerGroupId, PartitionId};
use broker::topology::{ConsumerGroup, Topology, TopologyScope};
use gateway::report::GroupReport;
use server::mailbox::{ControlHandle, LoopEnded};

use crate::diagnosis::group_progress::GroupProgress;
use crate::frontends;
use crate::lists;
use crate::queries::{self, SLICE_MAX};

/// A group in one topic.
pub type FlowKey = (AddressId, ConsumerGroupId);

/// The counters of one moment. Those of messages begin with each lead.
#[derive(Default)]
pub struct FlowSample {
    /// Messages that were stored, and their bytes.
    pub published: BTreeMap<AddressId, [u64; 2]>,
    /// The lag, and the messages that were delivered.
    pub consumed: BTreeMap<FlowKey, [u64; 2]>,
}

/// Takes a sample, and notes in `progress` how far the groups have come.
pub fn sample(
    handle: &ControlHandle,
    topology: &Topology,
    progress: &GroupProgress,
) -> Result<FlowSample, LoopEnded> {
    let topics = topology
        .all_addresses()
        .filter(|address| lists::is_topic(address));
    let partitions = Vec::from_iter(topics.flat_map(|topic| lists::partitions(topic)));
    let mut sample = FlowSample::default();
    if partitions.is_empty() {
        progress.forget();
        return Ok(sample);
    }
    let reports = lists::partition_reports(handle, &partitions)?;
    for (id, report) in partitions.iter().zip(reports) {
        let [messages, bytes] = sample.published.entry(id.address).or_default();
        *messages += report.stored.messages;
        *bytes += report.stored.bytes;
    }
    let (mut cursors, connected) = (
        lists::cursors(handle)?,
        lists::connected_groups_in(handle, None)?,
    );
    cursors.retain(|cursor| topology.group_by_id(cursor.group).is_some());
    let mut shared = BTreeSet::new();
    for group in &connected {
        for key in subscribed(topology.scope(group.namespace), group) {
            sample.consumed.insert(key, [0; 2]);
            shared.extend((!group.is_broadcasting).then_some(key));
        }
    }
    let key_of = |cursor: &CursorReport| (cursor.partition.address, cursor.group);
    for cursor in &cursors {
        sample.consumed.entry(key_of(cursor)).or_default()[0] += cursor.lag;
    }
    let keys = Vec::from_iter(sample.consumed.keys().copied());
    for slice in keys.chunks(SLICE_MAX) {
        for (key, delivered) in slice.iter().zip(count_pulled(handle, slice.to_vec())?) {
            sample.consumed.entry(*key).or_default()[1] = delivered;
        }
    }
    // The offsets in a topic that the members have left stay behind for ever.
    cursors.retain(|cursor| shared.contains(&key_of(cursor)));
    progress.record(&cursors, handle.ask(queries::now)?);
    Ok(sample)
}

fn subscribed(scope: TopologyScope<'_>, connected: &GroupReport) -> Vec<FlowKey> {
    let group = scope.group(&connected.name);
    let key = |topic: &str| Some((scope.address(topic)?.id, group?.id));
    connected.topics().into_iter().filter_map(key).collect()
}

/// The queues of the topics in which a group has offsets, or to which its members subscribe.
pub(crate) fn group_queues(
    handle: &ControlHandle,
    scope: TopologyScope<'_>,
    group: &ConsumerGroup,
    cursors: &[CursorReport],
) -> Result<Vec<GroupQueueRow>, LoopEnded> {
    let own = cursors.iter().filter(|cursor| cursor.group == group.id);
    let cursors = BTreeMap::from_iter(own.map(|cursor| (cursor.partition, cursor)));
    let mut topics = BTreeSet::from_iter(cursors.keys().map(|partition| partition.address));
    let connected = lists::connected_groups(handle, scope.namespace())?;
    if let Some(own) = connected.iter().find(|one| *one.name == *group.spec.name) {
        topics.extend(subscribed(scope, own).iter().map(|(topic, _)| topic));
    }
    let topics = topics.iter();
    let mut topics = Vec::from_iter(topics.filter_map(|id| scope.topology().address_by_id(*id)));
    // Retries come last.
    topics.sort_by_key(|topic| (topic.spec.name.starts_with('%'), topic.spec.name.clone()));
    let (brokers, mut rows) = (BrokerNames::ask(handle)?, Vec::new());
    for topic in topics {
        for slice in lists::partitions(topic).chunks(SLICE_MAX) {
            let reports = lists::partition_reports(handle, slice)?;
            let members = queue_members(handle, group.clone(), slice.to_vec())?;
            for ((id, report), member) in slice.iter().zip(reports).zip(members) {
                let cursor = cursors.get(id);
                rows.push(GroupQueueRow {
                    topic: topic.spec.name.to_string(),
                    broker: brokers.of(*id),
                    queue: id.within_group(),
                    // From the same moment as the lag.
                    broker_offset: cursor.map_or(report.next, |cursor| cursor.end).0,
                    consumer_offset: cursor.filter(|it| it.is_committed).map(|it| it.offset.0),
                    lag: cursor.map(|cursor| cursor.lag),
                    in_flight: cursor.map_or(0, |cursor| cursor.leased),
                    member: member.map(String::from),
                });
            }
        }
    }
    Ok(rows)
}

/// The names of the broker groups.
pub(crate) struct BrokerNames(Vec<Box<str>>);

impl BrokerNames {
    pub fn ask(handle: &ControlHandle) -> Result<BrokerNames, LoopEnded> {
        handle.ask(|view| {
            let frontend = frontends::rocketmq(view);
            BrokerNames(frontend.map(|it| it.broker_names()).unwrap_or_default())
        })
    }

    /// A broker group that is not configured has only its number.
    pub fn of(&self, partition: PartitionId) -> String {
        let at = partition.broker_group().index();
        let name = self.0.get(at);
        name.map_or_else(|| format!("#{}", at + 1), |name| name.to_string())
    }
}

fn count_pulled(handle: &ControlHandle, keys: Vec<FlowKey>) -> Result<Vec<u64>, LoopEnded> {
    handle.ask(move |view| {
        let frontend = frontends::rocketmq(view).map(|it| &*it);
        let count = |(topic, group)| frontend.map_or(0, |it| it.delivered_to(group, topic));
        keys.into_iter().map(count).collect()
    })
}

fn queue_members(
    handle: &ControlHandle,
    group: ConsumerGroup,
    partitions: Vec<PartitionId>,
) -> Result<Vec<Option<Box<str>>>, LoopEnded> {
    handle.ask(move |view| {
        let frontend = frontends::rocketmq(view).map(|it| &*it);
        let member = |partition: &PartitionId| frontend?.member_of(&group, *partition);
        partitions.iter().map(member).collect()
    })
}
