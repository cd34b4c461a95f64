//! What a scrape reads from the running server: small queries, and nothing that it keeps.

use std::sync::Arc;
use std::time::Duration;

use api::cluster::ClusterStatus;
use broker::counters::{AddressCounters, ClientCounters, QueueReport};
use broker::topology::{Address, Namespace, Queue, Topology};
use control::kinds::is_exchange;
use control::lists::{connected_groups_in, each_connection};
use control::queries::{self, ConnectionDetails, Overview, SLICE_MAX};
use control::streams::clients;
use engine::progress::LogProgress;
use gateway::frontend::Protocol;
use gateway::report::TrafficReport;
use server::mailbox::LoopEnded;
use server::system::alarm::AlarmLimits;
use server::system::usage::ResourceUsage;

use super::MetricsView;
use super::selection::MetricSelection;
use crate::node::ApiNode;

pub(super) struct Scrape<'a> {
    pub node: &'a ApiNode,
    pub topology: Topology,
    pub overview: Overview,
    pub log: LogProgress,
    pub cluster: Option<ClusterStatus>,
    /// If not, the node reports only about itself.
    pub serves: bool,
    pub view: MetricsView,
}

pub(super) struct NodeReading {
    /// In the order of `Statistics::churn_counters`.
    pub churn: [u64; 7],
    pub open_files: u64,
    pub files_max: u64,
    pub usage: ResourceUsage,
    pub limits: AlarmLimits,
    pub uptime: Duration,
}

/// Logins at the HTTP API.
pub(super) struct LoginAttempts {
    pub succeeded: u64,
    pub failed: u64,
}

pub(super) struct ProtocolReading {
    pub protocol: Protocol,
    pub clients: ClientCounters,
    pub traffic: TrafficReport,
    pub connections: usize,
    /// Open channels, or connections without channels, that have published.
    pub publishers: usize,
    pub consumers: usize,
}

/// Totals over all connections.
pub(super) struct ConnectionTotals {
    pub channels: usize,
    pub protocols: Vec<ProtocolReading>,
}

impl<'a> Scrape<'a> {
    pub fn begin(node: &'a ApiNode, view: MetricsView) -> Result<Scrape<'a>, LoopEnded> {
        let handle = &node.control.handle;
        Ok(Scrape {
            node,
            view,
            serves: handle.role().serves(),
            topology: handle.topology_in_any_role()?,
            overview: handle.ask_in_any_role(queries::overview)?,
            log: handle.ask_in_any_role(|view| view.event_loop.engine.log_progress())?,
            cluster: handle.cluster_status()?,
        })
    }

    pub fn node(&self) -> NodeReading {
        let queues = self.topology.queue_count() as u64;
        NodeReading {
            churn: self.node.statistics.churn_counters(&self.overview, queues),
            open_files: self.node.open_files(),
            files_max: self.node.files_max(),
            usage: self.overview.usage,
            limits: self.overview.limits,
            uptime: self.node.control.started.elapsed(),
        }
    }

    pub fn logins(&self) -> LoginAttempts {
        let (succeeded, failed) = self.node.logins.attempts();
        LoginAttempts { succeeded, failed }
    }

    /// The selected virtual hosts.
    pub fn vhosts<'t>(
        &'t self,
        selection: &'t MetricSelection,
    ) -> impl Iterator<Item = &'t Namespace> {
        let namespaces = self.topology.namespaces();
        namespaces.filter(|one| selection.has_vhost(&one.spec.name))
    }

    /// The selected queues, with the names of their virtual hosts.
    pub fn queues<'t>(
        &'t self,
        selection: &'t MetricSelection,
    ) -> impl Iterator<Item = (&'t str, &'t Arc<Queue>)> {
        self.vhosts(selection).flat_map(move |namespace| {
            let queues = self.topology.scope(namespace.id).client_queues();
            let queues = queues.filter(|queue| selection.has_queue(&queue.spec.name));
            queues.map(|queue| (&*namespace.spec.name, queue))
        })
    }

    /// The exchanges of the selected virtual hosts, with their names.
    pub fn exchanges<'t>(
        &'t self,
        selection: &'t MetricSelection,
    ) -> impl Iterator<Item = (&'t str, &'t Arc<Address>)> {
        self.vhosts(selection).flat_map(move |namespace| {
            let exchanges = self.topology.scope(namespace.id).addresses();
            let exchanges = exchanges.filter(|address| is_exchange(address));
            exchanges.map(|exchange| (&*namespace.spec.name, exchange))
        })
    }

    /// Visits the selected queues.
    pub fn each_queue<'t>(
        &'t self,
        selection: &'t MetricSelection,
        visit: &mut dyn FnMut(&'t str, &'t Queue, &QueueReport),
    ) -> Result<(), LoopEnded> {
        each_slice(self.queues(selection), &mut |slice| {
            let ids = slice.iter().map(|(_, queue)| queue.id).collect();
            let reports = queries::queue_reports(&self.node.control.handle, ids)?;
            for ((vhost, queue), report) in slice.into_iter().zip(&reports) {
                // A queue can be deleted meanwhile.
                if let Some(report) = report {
                    visit(vhost, queue, report);
                }
            }
            Ok(())
        })
    }

    /// Visits the exchanges of the selected virtual hosts.
    pub fn each_exchange<'t>(
        &'t self,
        selection: &'t MetricSelection,
        visit: &mut dyn FnMut(&'t str, &'t Address, AddressCounters),
    ) -> Result<(), LoopEnded> {
        each_slice(self.exchanges(selection), &mut |slice| {
            let ids = slice.iter().map(|(_, exchange)| exchange.id).collect();
            let counters = queries::address_counters(&self.node.control.handle, ids)?;
            for ((vhost, exchange), counters) in slice.into_iter().zip(counters) {
                visit(vhost, exchange, counters);
            }
            Ok(())
        })
    }

    /// Visits all connections.
    pub fn each_connection(
        &self,
        visit: &mut dyn FnMut(ConnectionDetails),
    ) -> Result<(), LoopEnded> {
        each_connection(&self.node.control.handle, visit)
    }

    /// The totals before any connection is added.
    pub fn client_totals(&self) -> Result<ConnectionTotals, LoopEnded> {
        let handle = &self.node.control.handle;
        let traffic = queries::traffic(handle)?;
        let groups = connected_groups_in(handle, None)?;
        let protocols = self.overview.protocols.iter().zip(traffic);
        let streams = clients::counters(handle)?;
        let protocols = protocols.map(|((protocol, clients), traffic)| ProtocolReading {
            protocol: *protocol,
            clients: *clients,
            traffic,
            connections: 0,
            publishers: match protocol {
                Protocol::Stream => streams.publishers as usize,
                _ => 0,
            },
            // The other consumers are reported by their connections.
            consumers: match protocol {
                Protocol::Rocketmq => groups.iter().map(|group| group.members.len()).sum(),
                _ => 0,
            },
        });
        Ok(ConnectionTotals {
            channels: 0,
            protocols: protocols.collect(),
        })
    }
}

impl ConnectionTotals {
    pub fn add(&mut self, connection: &ConnectionDetails) {
        let report = &connection.report;
        self.channels += report.channels.len();
        let publishers = match connection.peer.protocol {
            Protocol::Amqp => {
                let channels = report.channels.iter();
                channels.filter(|one| one.counters.published > 0).count()
            }
            Protocol::Amqp10 => report.container.as_ref().map_or(0, |it| it.incoming_links),
            // Its front end has counted them.
            Protocol::Stream => 0,
            _ => usize::from(report.counters.published > 0),
        };
        let protocol = connection.peer.protocol;
        let mut protocols = self.protocols.iter_mut();
        if let Some(reading) = protocols.find(|reading| reading.protocol == protocol) {
            reading.connections += 1;
            reading.publishers += publishers;
            reading.consumers += report.consumers;
        }
    }

    pub fn connections(&self) -> usize {
        self.protocols.iter().map(|one| one.connections).sum()
    }

    pub fn consumers(&self) -> usize {
        self.protocols.iter().map(|one| one.consumers).sum()
    }
}

/// Visits objects in slices, of which only one is in memory.
pub(super) fn each_slice<T>(
    mut objects: impl Iterator<Item = T>,
    visit: &mut dyn FnMut(Vec<T>) -> Result<(), LoopEnded>,
) -> Result<(), LoopEnded> {
    loop {
        let slice: Vec<T> = objects.by_ref().take(SLICE_MAX).collect();
        if slice.is_empty() {
            return Ok(());
        }
        visit(slice)?;
    }
}
