//! The queries of lists and metrics. Lists are asked for in slices of [`SLICE_MAX`] objects.
//!
//! A function that takes the handle fixes the role in which it runs. One that takes the view has callers of both kinds:
//! each passes it to [`ControlHandle::ask`] or to [`ControlHandle::ask_in_any_role`].

mod connections;

use std::time::Duration;

use crate::frontends;
use broker::command_batch::PublishTally;
use broker::counters::{
    AddressCounters, ClientCounters, DeadLetterCounters, QueueCounters, QueueReport, QueueSizes,
};
use broker::drops::DropCounters;
use broker::id::{AddressId, Millis, NamespaceId, QueueId};
use gateway::frontend::{Alarms, Protocol};
use gateway::report::{
    ActivemqReport, ChurnCounters, GroupName, GroupReport, TopicReport, TrafficReport,
};
use gateway::served::WorkerQuestion;
use server::mailbox::{ControlHandle, LoopEnded, LoopView};
use server::net::connection_table::TransferredBytes;
use server::reactor::PortClosures;
use server::system::alarm::{AlarmLimits, AlarmTimes};
use server::system::usage::ResourceUsage;

pub use connections::ConnectionDetails;
pub(crate) use connections::{
    ConsumerCursor, SLOTS_MAX, close_connection, connection, connection_at, connections_from,
    consumers_from, consumers_of,
};

/// Objects that one query looks at.
pub const SLICE_MAX: usize = 512;
const SERVED: Protocol = WorkerQuestion::PROTOCOL;

/// The time by which the broker dates messages.
pub fn now(view: &mut LoopView<'_>) -> Millis {
    view.event_loop.now
}

/// `None` for queues that do not exist.
pub fn queue_reports(
    handle: &ControlHandle,
    ids: Vec<QueueId>,
) -> Result<Vec<Option<QueueReport>>, LoopEnded> {
    handle.ask(move |view| {
        let node = view.event_loop.engine.node();
        ids.iter().map(|id| node.queue_report(*id)).collect()
    })
}

/// `None` if the queue does not exist.
pub(crate) fn queue_report(
    handle: &ControlHandle,
    id: QueueId,
) -> Result<Option<QueueReport>, LoopEnded> {
    handle.ask(move |view| view.event_loop.engine.node().queue_report(id))
}

/// Queues with messages that one [`queue_sizes`] looks at. It reads the index entries of many messages.
pub const MEASURED_MAX: usize = 32;

/// `None` for queues that do not exist.
pub(crate) fn queue_sizes(
    handle: &ControlHandle,
    ids: Vec<QueueId>,
) -> Result<Vec<Option<QueueSizes>>, LoopEnded> {
    handle.ask(move |view| {
        let node = view.event_loop.engine.node();
        ids.iter().map(|id| node.queue_sizes(*id)).collect()
    })
}

/// Measures at most [`MEASURED_MAX`] destinations of ActiveMQ. Empty without that front end.
pub fn jms_usage_reports(
    handle: &ControlHandle,
    namespace: broker::id::NamespaceId,
    places: Vec<declarations::activemq::destination::DestinationName>,
) -> Result<Vec<gateway::report::JmsUsageReport>, LoopEnded> {
    handle.ask(move |view| {
        let mut reports = Vec::new();
        view.event_loop.for_each_frontend(|frontend, cx| {
            // The virtual host may have been deleted since the request began.
            if let Some(activemq) = frontend.as_activemq()
                && cx.topology.namespace_by_id(namespace).is_some()
            {
                reports = activemq.usage_reports(namespace, &places, cx);
            }
        });
        reports
    })
}

/// Messages that clients sent to addresses, and those that addresses hold.
pub fn address_counters(
    handle: &ControlHandle,
    ids: Vec<AddressId>,
) -> Result<Vec<AddressCounters>, LoopEnded> {
    handle.ask(move |view| {
        let question = WorkerQuestion::Addresses(ids.clone());
        view.ask_workers(question, |answer: &mut Vec<AddressCounters>, found| {
            for more in found.answers {
                (answer.iter_mut().zip(&more.addresses)).for_each(|(sum, more)| sum.add(more));
            }
        });
        let mut count = |id: &AddressId| {
            let mut counters = AddressCounters::default();
            for frontend in view.event_loop.frontends.each() {
                counters.add(&frontend.address_counters(*id));
            }
            counters.held = view.event_loop.engine.node().held_by(*id);
            counters
        };
        ids.iter().map(&mut count).collect()
    })
}

/// The next topics that exist only in a front end, sorted by name.
pub(super) fn topics_after(
    handle: &ControlHandle,
    namespace: NamespaceId,
    last: Option<Box<str>>,
) -> Result<Vec<TopicReport>, LoopEnded> {
    handle.ask(move |view| {
        let frontend = frontends::activemq(view);
        let topics = frontend.map(|f| f.topic_reports(namespace, last.as_deref(), SLICE_MAX));
        topics.unwrap_or_default()
    })
}

/// The virtual hosts that can have such topics.
pub fn jms_namespaces(handle: &ControlHandle) -> Result<Vec<NamespaceId>, LoopEnded> {
    handle.ask(|view| frontends::activemq(view).map_or_else(Vec::new, |it| it.jms_namespaces()))
}

/// The default virtual host of a protocol whose clients name none.
pub fn namespace_of(handle: &ControlHandle, protocol: Protocol) -> Result<NamespaceId, LoopEnded> {
    handle.ask(move |view| view.event_loop.frontends.namespace(protocol))
}

/// The number of RocketMQ's broker groups.
pub(super) fn broker_group_count(handle: &ControlHandle) -> Result<usize, LoopEnded> {
    handle.ask(|view| {
        let frontend = frontends::rocketmq(view);
        frontend.map_or(1, |frontend| frontend.broker_group_count())
    })
}

/// The next consumer groups with connected members, of one virtual host or of all.
pub(super) fn groups_after(
    handle: &ControlHandle,
    only: Option<NamespaceId>,
    last: Option<GroupName>,
) -> Result<Vec<GroupReport>, LoopEnded> {
    handle.ask(move |view| {
        let frontend = frontends::rocketmq(view);
        let groups = frontend.map(|f| f.group_reports(only, last.as_ref(), SLICE_MAX));
        groups.unwrap_or_default()
    })
}

/// The recent alarms of this node.
pub(crate) fn last_alarms(handle: &ControlHandle) -> Result<Vec<api::answer::AlarmRow>, LoopEnded> {
    handle.ask_in_any_role(|view| view.monitor.history().rows())
}

pub struct Overview {
    pub identity: u128,
    pub alarms: Alarms,
    pub alarms_since: AlarmTimes,
    pub limits: AlarmLimits,
    pub usage: ResourceUsage,
    pub ports: PortClosures,
    /// Without the connections of the HTTP APIs to this server, which no list has.
    pub connections: usize,
    pub connections_max: usize,
    /// Since the start, with those that are open.
    pub connections_opened: u64,
    pub churn: ChurnCounters,
    pub protocols: Vec<(Protocol, ClientCounters)>,
}

impl Overview {
    /// Without those of other members, which `alarms` has while they block publishers.
    pub fn own_alarms(&self) -> Alarms {
        Alarms {
            memory: self.alarms_since.memory.is_some(),
            disk: self.alarms_since.disk.is_some(),
        }
    }
}

/// Alarms and totals.
pub fn overview(view: &mut LoopView<'_>) -> Overview {
    view.ask_workers(WorkerQuestion::Counters, |all: &mut Overview, found| {
        for more in found.answers {
            all.protocols[SERVED as usize].1.add(&more.counters);
            all.churn.add(&more.churn);
        }
    });
    let counters = Protocol::ALL.map(|protocol| view.event_loop.frontends.counters(protocol).0);
    Overview {
        identity: view.event_loop.engine.identity(),
        alarms: view.event_loop.alarms(),
        alarms_since: view.monitor.raised_since(),
        limits: view.monitor.limits(),
        usage: view.monitor.measure(),
        ports: view.ports.clone(),
        connections: view.event_loop.connections.count()
            - view.event_loop.connections.local_count(),
        connections_max: (view.event_loop.connections).connections_max(&view.config.limits),
        connections_opened: view.event_loop.connections.opened(),
        churn: frontends::rabbitmq(view)
            .map_or_else(ChurnCounters::default, |frontend| frontend.churn()),
        protocols: Protocol::ALL.into_iter().zip(counters).collect(),
    }
}

/// The broker as ActiveMQ's tools see it, and the bytes of messages in memory.
pub fn activemq_report(handle: &ControlHandle) -> Result<(ActivemqReport, u64), LoopEnded> {
    activemq_report_in(handle, namespace_of(handle, Protocol::Openwire)?)
}

/// The same for the clients of one virtual host.
pub fn activemq_report_in(
    handle: &ControlHandle,
    namespace: NamespaceId,
) -> Result<(ActivemqReport, u64), LoopEnded> {
    handle.ask(move |view| {
        let frontend = frontends::activemq(view);
        let report = frontend.map(|frontend| frontend.activemq_report(namespace));
        let held_bytes = view.event_loop.engine.held_bytes() as u64;
        (report.unwrap_or_default(), held_bytes)
    })
}

/// For how long the disk of this node has hung.
pub fn disk_stall(handle: &ControlHandle) -> Result<Option<Duration>, LoopEnded> {
    handle.ask_in_any_role(|view| view.event_loop.engine.disk_stall())
}

/// Whether the log of this node waits for space.
pub fn is_waiting_for_space(handle: &ControlHandle) -> Result<bool, LoopEnded> {
    handle.ask_in_any_role(|view| view.event_loop.engine.is_waiting_for_space())
}

/// The alarms of a single node about damage, as sentences.
pub fn damage_alarms(view: &mut LoopView<'_>) -> Vec<String> {
    view.event_loop.engine.damage_alarms()
}

pub fn dead_letter_counters(handle: &ControlHandle) -> Result<DeadLetterCounters, LoopEnded> {
    handle.ask(|view| view.event_loop.engine.node().dead_letter_counters())
}

/// The dropped messages, and the number of delayed messages that wait for room instead.
pub fn drop_counters(handle: &ControlHandle) -> Result<(DropCounters, u64), LoopEnded> {
    handle.ask(|view| {
        let node = view.event_loop.engine.node();
        (node.drop_counters(), node.waiting_for_room())
    })
}

/// The counters of deleted queues and closed connections. With them, totals never decrease.
pub fn gone_counters(
    handle: &ControlHandle,
) -> Result<(QueueCounters, TransferredBytes), LoopEnded> {
    handle.ask(|view| {
        let queues = view.event_loop.engine.node().removed_queue_counters();
        (queues, view.event_loop.connections.closed_bytes)
    })
}

/// Messages by protocol, in the order of [`Overview::protocols`].
pub type Traffic = [TrafficReport; Protocol::ALL.len()];

pub fn traffic(handle: &ControlHandle) -> Result<Traffic, LoopEnded> {
    handle.ask(|view| {
        view.ask_workers(WorkerQuestion::Counters, |all: &mut Traffic, found| {
            for more in found.answers {
                all[SERVED as usize].add(&more.traffic);
            }
        });
        Protocol::ALL.map(|protocol| view.event_loop.frontends.counters(protocol).1)
    })
}

/// Who has published where since the last such query, and in how many milliseconds. `None` if that was long ago.
pub fn take_publish_tally(
    handle: &ControlHandle,
) -> Result<Option<(Box<PublishTally>, u64)>, LoopEnded> {
    handle.ask(|view| {
        let now = view.event_loop.now;
        let tally = view.event_loop.flow_watch.take(now)?;
        let ms = now.since(tally.began);
        Some((tally, ms))
    })
}

/// Starts or stops to trace the messages of a namespace.
pub(super) fn set_tracing(
    handle: &ControlHandle,
    namespace: NamespaceId,
    is_on: bool,
) -> Result<(), LoopEnded> {
    handle.ask(move |view| {
        for frontend in view.event_loop.frontends.each() {
            frontend.set_tracing(namespace, is_on);
        }
        (view.event_loop.connections).set_tracing(namespace, is_on);
    })
}

/// Which of these namespaces are traced.
pub(crate) fn find_traced(
    handle: &ControlHandle,
    ids: Vec<NamespaceId>,
) -> Result<Vec<bool>, LoopEnded> {
    handle.ask(move |view| {
        let mut is_traced = |id: &NamespaceId| {
            let mut frontends = view.event_loop.frontends.each();
            frontends.any(|frontend| frontend.is_tracing(*id))
        };
        ids.iter().map(&mut is_traced).collect()
    })
}
