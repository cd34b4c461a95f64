//! Lists of objects with filter, sort and page.
//!
//! Names come from a snapshot of the topology. Numbers are asked for in slices, only for the rows that
//! a [`page`](super::page) needs.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use api::answer::GroupRow;
use api::missing::ObjectKind;
use api::request::{ListRequest, ListedObjects};
use broker::counters::{CursorReport, PartitionReport};
use broker::id::{ConsumerGroupId, NamespaceId, PartitionId, QueueId, SessionId};
use broker::topology::{Address, ConsumerGroup, Topology, TopologyScope};
use declarations::rocketmq::group::is_internal_group;
use gateway::report::{ConsumerReport, GroupMemberReport, GroupReport, TopicReport};
use server::mailbox::{ControlHandle, LoopEnded};
use server::net::connection_table::ConnectionSlot;

use super::page::Page;
use super::queries::{self, ConnectionDetails, ConsumerCursor, SLICE_MAX};
use super::{access_lists, parameters, rows, settings, transactions};
use crate::error::ControlError;
use crate::kinds::is_exchange;
use crate::mqtt::{retained, sessions};
use crate::{ages, rabbitmq, streams};

/// The names of a virtual host.
pub fn scope<'t>(topology: &'t Topology, vhost: &str) -> Result<TopologyScope<'t>, ControlError> {
    let missing = || ControlError::missing(ObjectKind::Vhost, "virtual host", vhost);
    let namespace = topology.namespace(vhost).ok_or_else(missing)?;
    Ok(topology.scope(namespace.id))
}

/// The names of this virtual host, or those of all.
pub(super) fn scopes<'t>(
    topology: &'t Topology,
    vhost: Option<&str>,
) -> Result<Vec<TopologyScope<'t>>, ControlError> {
    match vhost {
        Some(vhost) => Ok(vec![scope(topology, vhost)?]),
        None => {
            let namespaces = topology.namespaces();
            Ok(namespaces.map(|one| topology.scope(one.id)).collect())
        }
    }
}

/// Emits the rows of the page and returns the number of rows on all pages.
pub(super) fn list(handle: &ControlHandle, page: Page<'_>) -> Result<usize, ControlError> {
    match page.request.what {
        ListedObjects::Queues => queues(handle, page),
        ListedObjects::Exchanges => exchanges(handle, page),
        ListedObjects::Bindings => bindings(handle, page),
        ListedObjects::Topics => topics(handle, page),
        ListedObjects::Groups => groups(handle, page),
        ListedObjects::Connections => {
            let topology = handle.topology()?;
            let mut connections = connections(handle, page.request, &topology)?;
            connections.retain(|connection| page.matches(&rows::names(connection)));
            let own = handle.cluster_status()?.map(|cluster| cluster.name);
            page.emit(&connections, |one| {
                rows::connection(one, &topology, own.as_deref())
            })
        }
        ListedObjects::Channels => {
            let topology = handle.topology()?;
            let connections = connections(handle, page.request, &topology)?;
            let channels = connections
                .iter()
                .filter(|connection| page.matches(&rows::names(connection)))
                .flat_map(|one| one.report.channels.iter().map(move |c| (one, c)));
            let channels: Vec<_> = channels.collect();
            page.emit(&channels, |(one, c)| rows::channel(one, c))
        }
        ListedObjects::Consumers => consumers(handle, page),
        ListedObjects::Vhosts => vhosts(handle, page),
        ListedObjects::Policies | ListedObjects::OperatorPolicies => {
            rabbitmq::lists::list(handle, page)
        }
        ListedObjects::Users => access_lists::users(handle, page),
        ListedObjects::Permissions => access_lists::permissions(handle, page),
        ListedObjects::TopicPermissions => access_lists::topic_permissions(handle, page),
        ListedObjects::Parameters => parameters::list(handle, page),
        ListedObjects::Bridges => crate::bridges::status::list(handle, page),
        ListedObjects::Transactions => transactions::list(handle, page),
        ListedObjects::Tables => unreachable!("the service lists them"),
        ListedObjects::MqttSessions => sessions::list(handle, page),
        ListedObjects::MqttSubscriptions => sessions::list_subscriptions(handle, page),
        ListedObjects::RetainedMessages => retained::list(handle, page),
        ListedObjects::StreamPublishers => streams::clients::list_publishers(handle, page),
        ListedObjects::StreamConsumers => streams::clients::list_consumers(handle, page),
        ListedObjects::StreamGroups => streams::clients::list_groups(handle, page),
        ListedObjects::Settings => settings::list(handle, page),
        ListedObjects::Certificates => settings::list_certificates(handle, page),
    }
}

fn queues(handle: &ControlHandle, page: Page<'_>) -> Result<usize, ControlError> {
    let topology = handle.topology()?;
    let queues = requested_scope(page.request, &topology)?.queues();
    let queues: Vec<_> = queues
        .filter(|queue| page.matches(&[&queue.spec.name]))
        .collect();
    page.emit_weighed(
        &queues,
        |it| it.spec.arguments.len(),
        |slice| {
            let ids = Vec::from_iter(slice.iter().map(|queue| queue.id));
            let ages = ages::of_queues(handle, &ids)?;
            let reports = queries::queue_reports(handle, ids)?;
            let rows = slice.iter().zip(reports).zip(ages);
            Ok(rows
                .map(|((queue, report), age)| Some(rows::queue(queue, report?, age)))
                .collect())
        },
    )
}

/// Addresses without partitions.
fn exchanges(handle: &ControlHandle, page: Page<'_>) -> Result<usize, ControlError> {
    let topology = handle.topology()?;
    let scope = requested_scope(page.request, &topology)?;
    let addresses = scope
        .addresses()
        .filter(|address| is_exchange(address) && page.matches(&[&address.spec.name]));
    let addresses: Vec<_> = addresses.collect();
    page.emit_weighed(
        &addresses,
        |it| it.spec.arguments.len(),
        |slice| {
            let ids = slice.iter().map(|address| address.id).collect();
            let counters = queries::address_counters(handle, ids)?;
            let rows = slice.iter().zip(counters);
            Ok(rows
                .map(|(address, c)| rows::exchange(&topology, address, &c))
                .collect())
        },
    )
}

fn bindings(handle: &ControlHandle, page: Page<'_>) -> Result<usize, ControlError> {
    let topology = handle.topology()?;
    let bindings = requested_scope(page.request, &topology)?.bindings();
    let bindings = bindings.filter(|binding| {
        let (source, _, target) = rows::ends(&topology, binding);
        page.matches(&[source, target, &binding.spec.key])
    });
    let bindings: Vec<_> = bindings.collect();
    page.emit(&bindings, |binding| rows::binding(&topology, binding))
}

enum ListedTopic<'t> {
    Rocketmq(&'t Arc<Address>),
    Jms(TopicReport),
}

fn topics(handle: &ControlHandle, page: Page<'_>) -> Result<usize, ControlError> {
    let topology = handle.topology()?;
    let scope = requested_scope(page.request, &topology)?;
    let addresses = scope
        .addresses()
        .filter(|address| is_topic(address) && page.matches(&[&address.spec.name]));
    let mut topics: Vec<_> = addresses.map(ListedTopic::Rocketmq).collect();
    let mut jms = jms_topics(handle, scope.namespace())?;
    jms.retain(|topic| page.matches(&[&topic.name]));
    topics.extend(jms.into_iter().map(ListedTopic::Jms));
    page.emit_slices(&topics, |slice| {
        let ids = slice.iter().flat_map(|topic| match topic {
            ListedTopic::Rocketmq(address) => partitions(address),
            ListedTopic::Jms(_) => Vec::new(),
        });
        let mut reports = partition_reports(handle, &ids.collect::<Vec<_>>())?.into_iter();
        let row = |topic: &&ListedTopic<'_>| match topic {
            ListedTopic::Rocketmq(address) => {
                let count = partitions(address).len();
                rows::rocketmq_topic(address, reports.by_ref().take(count))
            }
            ListedTopic::Jms(topic) => rows::jms_topic(topic),
        };
        Ok(slice.iter().map(row).collect())
    })
}

/// Whether it is a RocketMQ topic that does not belong to the broker.
pub fn is_topic(address: &Address) -> bool {
    let partitions = address.spec.partitions.as_ref();
    partitions.is_some_and(|partitions| !partitions.system)
}

pub fn jms_topics(
    handle: &ControlHandle,
    namespace: NamespaceId,
) -> Result<Vec<TopicReport>, LoopEnded> {
    collect(|last: Option<&TopicReport>| {
        let last = last.map(|topic| topic.name.clone());
        queries::topics_after(handle, namespace, last)
    })
}

pub fn partitions(address: &Address) -> Vec<PartitionId> {
    let groups = address.spec.partition_groups();
    let of_groups = groups.flat_map(|(group, partitions)| {
        (0..partitions.count()).map(move |queue| PartitionId::new(address.id, group, queue))
    });
    of_groups.collect()
}

pub fn partition_reports(
    handle: &ControlHandle,
    partitions: &[PartitionId],
) -> Result<Vec<PartitionReport>, LoopEnded> {
    let mut reports = Vec::with_capacity(partitions.len());
    for slice in partitions.chunks(SLICE_MAX) {
        let ids = slice.to_vec();
        reports.extend(handle.ask(move |view| {
            let node = view.event_loop.engine.node();
            Vec::from_iter(ids.iter().map(|id| node.partition_report(*id)))
        })?);
    }
    Ok(reports)
}

/// The groups that do not belong to the broker.
pub(super) fn stored_groups<'t>(
    scope: TopologyScope<'t>,
) -> impl Iterator<Item = &'t Arc<ConsumerGroup>> {
    let groups = scope.groups();
    groups.filter(|group| !is_internal_group(&group.spec.name))
}

/// Groups that have a cursor, a configuration or connected members.
fn groups(handle: &ControlHandle, page: Page<'_>) -> Result<usize, ControlError> {
    let topology = handle.topology()?;
    let mut lags: BTreeMap<ConsumerGroupId, u64> = BTreeMap::new();
    let mut cursors = cursors(handle)?;
    for cursor in &cursors {
        *lags.entry(cursor.group).or_default() += cursor.lag;
    }
    let scope = requested_scope(page.request, &topology)?;
    let connected = connected_groups(handle, scope.namespace())?;
    let mut groups: BTreeMap<&str, (Option<u64>, Option<&GroupReport>)> = BTreeMap::new();
    for group in stored_groups(scope) {
        groups.entry(&group.spec.name).or_default().0 = lags.get(&group.id).copied();
    }
    for group in &connected {
        groups.entry(&group.name).or_default().1 = Some(group);
    }
    groups.retain(|name, _| page.matches(&[name]));
    let listed = groups.keys().filter_map(|name| Some(scope.group(name)?.id));
    let listed = BTreeSet::from_iter(listed);
    cursors.retain(|it| listed.contains(&it.group));
    let mut ages = BTreeMap::new();
    for ((group, _), age) in ages::of_groups(handle, &cursors)? {
        let oldest = ages.entry(group).or_insert(age);
        *oldest = age.max(*oldest);
    }
    let groups: Vec<_> = groups.into_iter().collect();
    page.emit(&groups, |(name, (lag, group))| {
        let stored = scope.group(name).map(|stored| &stored.spec);
        GroupRow {
            oldest_age_seconds: scope.group(name).and_then(|it| ages.get(&it.id).copied()),
            ..rows::group(name, *lag, stored, *group)
        }
    })
}

/// The cursors of all groups, in the order of partitions and groups.
///
/// A group with a cursor in a topic has yet to read the topic's other partitions, too. It gets a report for each of
/// them that holds messages.
pub fn cursors(handle: &ControlHandle) -> Result<Vec<CursorReport>, LoopEnded> {
    let (mut cursors, topology) = (committed_cursors(handle)?, handle.topology()?);
    let key = |cursor: &CursorReport| (cursor.partition, cursor.group);
    let committed = BTreeSet::from_iter(cursors.iter().map(key));
    let readers = BTreeSet::from_iter(committed.iter().map(|(at, group)| (at.address, *group)));
    let topics = BTreeSet::from_iter(readers.iter().map(|(topic, _)| *topic));
    let topics = topics.iter().filter_map(|id| topology.address_by_id(*id));
    let ids = Vec::from_iter(topics.flat_map(|topic| partitions(topic)));
    let mut filled = BTreeMap::<_, Vec<_>>::new();
    for (id, report) in ids.iter().zip(partition_reports(handle, &ids)?) {
        if report.messages > 0 {
            filled.entry(id.address).or_default().push((*id, report));
        }
    }
    for (topic, group) in readers {
        let unread = filled.get(&topic).into_iter().flatten();
        let unread = unread.filter(|(partition, _)| !committed.contains(&(*partition, group)));
        cursors.extend(unread.map(|(partition, report)| CursorReport {
            partition: *partition,
            group,
            offset: report.first,
            is_committed: false,
            end: report.next,
            lag: report.messages,
            leased: 0,
        }));
    }
    cursors.sort_by_key(key);
    Ok(cursors)
}

fn committed_cursors(handle: &ControlHandle) -> Result<Vec<CursorReport>, LoopEnded> {
    collect(|last: Option<&CursorReport>| {
        let last = last.map(|cursor| (cursor.partition, cursor.group));
        handle.ask(move |view| {
            let cursors = view.event_loop.engine.node().cursors_after(last);
            cursors.take(SLICE_MAX).collect()
        })
    })
}

pub fn connected_groups(
    handle: &ControlHandle,
    namespace: NamespaceId,
) -> Result<Vec<GroupReport>, LoopEnded> {
    connected_groups_in(handle, Some(namespace))
}

/// The groups with connected members, of one virtual host or of all.
pub fn connected_groups_in(
    handle: &ControlHandle,
    only: Option<NamespaceId>,
) -> Result<Vec<GroupReport>, LoopEnded> {
    collect(|last: Option<&GroupReport>| {
        let last = last.map(|group| (group.namespace, group.name.clone()));
        queries::groups_after(handle, only, last)
    })
}

/// The connections of the requested virtual host, or all.
pub fn connections(
    handle: &ControlHandle,
    request: &ListRequest,
    topology: &Topology,
) -> Result<Vec<ConnectionDetails>, ControlError> {
    let wanted = match &request.vhost {
        Some(_) => Some(requested_scope(request, topology)?.namespace()),
        None => None,
    };
    let mut connections = Vec::new();
    each_connection(handle, &mut |connection| {
        if wanted.is_none() || connection.namespace == wanted {
            connections.push(connection);
        }
    })?;
    Ok(connections)
}

/// Visits all connections, of which only a slice is in memory.
pub fn each_connection(
    handle: &ControlHandle,
    visit: &mut dyn FnMut(ConnectionDetails),
) -> Result<(), LoopEnded> {
    let mut next = Some(ConnectionSlot(0));
    while let Some(from) = next {
        let slice = queries::connections_from(handle, from)?;
        slice.connections.into_iter().for_each(&mut *visit);
        next = slice.next;
    }
    Ok(())
}

/// A consumer of queues, or a member of a group.
enum ListedConsumer<'a> {
    Attached(&'a ConnectionDetails, &'a ConsumerReport),
    Member(
        &'a ConnectionDetails,
        &'a GroupMemberReport,
        &'a GroupReport,
    ),
}

fn consumers(handle: &ControlHandle, page: Page<'_>) -> Result<usize, ControlError> {
    let topology = handle.topology()?;
    let connections = connections(handle, page.request, &topology)?;
    let attached = attached_consumers(handle)?;
    let wanted = page
        .request
        .vhost
        .as_ref()
        .map(|_| requested_scope(page.request, &topology));
    let groups = connected_groups_in(handle, wanted.transpose()?.map(|it| it.namespace()))?;
    let by_session: BTreeMap<_, _> = connections.iter().map(|one| (one.session, one)).collect();
    let attached = attached.iter().filter_map(|(session, consumer)| {
        Some(ListedConsumer::Attached(by_session.get(session)?, consumer))
    });
    let members = groups.iter().flat_map(|group| {
        let members = group.members.iter();
        members.filter_map(|member| {
            let connection = by_session.get(&member.session)?;
            Some(ListedConsumer::Member(connection, member, group))
        })
    });
    let is_wanted = |consumer: &ListedConsumer<'_>| match consumer {
        ListedConsumer::Attached(connection, consumer) => {
            let mut names = rows::queue_names(consumer, &topology);
            names.extend([&*consumer.name, &connection.client]);
            page.matches(&names)
        }
        ListedConsumer::Member(_, member, group) => page.matches(&[&member.client_id, &group.name]),
    };
    let consumers: Vec<_> = attached.chain(members).filter(is_wanted).collect();
    page.emit(&consumers, |consumer| match consumer {
        ListedConsumer::Attached(connection, consumer) => {
            rows::consumer(connection, consumer, &topology)
        }
        ListedConsumer::Member(connection, member, group) => {
            rows::member(connection, member, group)
        }
    })
}

fn vhosts(handle: &ControlHandle, page: Page<'_>) -> Result<usize, ControlError> {
    let topology = handle.topology()?;
    let namespaces = topology.namespaces();
    let namespaces: Vec<_> = namespaces
        .filter(|namespace| page.matches(&[&namespace.spec.name]))
        .collect();
    page.emit(&namespaces, |one| rows::vhost(one))
}

pub fn attached_consumers(
    handle: &ControlHandle,
) -> Result<Vec<(SessionId, ConsumerReport)>, LoopEnded> {
    let mut consumers = Vec::new();
    let mut next = Some(ConsumerCursor {
        slot: ConnectionSlot(0),
        skipped: 0,
    });
    while let Some(from) = next {
        let slice = queries::consumers_from(handle, from)?;
        consumers.extend(slice.consumers);
        next = slice.next;
    }
    Ok(consumers)
}

/// The consumers of one queue, with their connections.
pub fn consumers_of(
    handle: &ControlHandle,
    queue: QueueId,
) -> Result<Vec<(ConnectionDetails, Vec<ConsumerReport>)>, LoopEnded> {
    let mut found = Vec::new();
    let sessions =
        handle.ask(move |view| view.event_loop.engine.node().consuming_sessions(queue))?;
    for session in sessions {
        let Some(connection) = queries::connection(handle, session)? else {
            continue;
        };
        let mut consumers = consumers_of_session(handle, session)?;
        consumers.retain(|consumer| consumer.queues.contains(&queue));
        found.push((connection, consumers));
    }
    Ok(found)
}

pub fn consumers_of_session(
    handle: &ControlHandle,
    session: SessionId,
) -> Result<Vec<ConsumerReport>, LoopEnded> {
    let mut consumers = Vec::new();
    loop {
        let skipped = consumers.len();
        let slice = queries::consumers_of(handle, session, skipped)?;
        let is_last = slice.len() < SLICE_MAX;
        consumers.extend(slice);
        if is_last {
            return Ok(consumers);
        }
    }
}

/// All objects that are reported in slices. A slice begins after the last object of the one before.
pub(crate) fn collect<T>(
    mut slice_after: impl FnMut(Option<&T>) -> Result<Vec<T>, LoopEnded>,
) -> Result<Vec<T>, LoopEnded> {
    let mut all = Vec::new();
    loop {
        let slice = slice_after(all.last())?;
        if slice.is_empty() {
            return Ok(all);
        }
        all.extend(slice);
    }
}

/// The names of the requested virtual host.
pub(crate) fn requested_scope<'t>(
    request: &ListRequest,
    topology: &'t Topology,
) -> Result<TopologyScope<'t>, ControlError> {
    let vhost = request.vhost.as_deref();
    scope(topology, vhost.unwrap_or(Topology::DEFAULT_NAMESPACE))
}
