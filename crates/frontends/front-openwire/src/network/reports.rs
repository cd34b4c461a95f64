//! What operators see of bridges: their links, their demand consumers, and the queues that they consume.

use std::collections::BTreeSet;
use std::ops::Bound;

use broker::id::QueueId;
use gateway::bridges::{LinkId, LinkStatus};
use gateway::report::{ConsumerReport, NetworkDemandReport};

use super::forwarding::Forwarder;
use super::links::NetworkLink;
use crate::OpenwireFrontend;

impl OpenwireFrontend {
    pub(crate) fn network_reports(
        &self,
        last: Option<&LinkId>,
        count_max: usize,
    ) -> Vec<LinkStatus> {
        let from = last.map_or(Bound::Unbounded, Bound::Excluded);
        let all = self.vhosts.all.values().map(|vhost| &vhost.networks.links);
        let links = all.flat_map(|links| links.range::<LinkId, _>((from, Bound::Unbounded)));
        let report = |(_, link): (_, &NetworkLink)| {
            let mut status = link.status.clone();
            let connection = link.session.and_then(|it| self.shell.get(it));
            if let Some(forwarder) = connection.and_then(|it| it.connection.forwarder.as_ref()) {
                forwarder.report(&mut status);
            }
            status
        };
        links.take(count_max).map(report).collect()
    }

    /// One for each pair of a queue and a bridge that consumes it.
    pub(crate) fn demand_for(&self, queues: &BTreeSet<QueueId>) -> Vec<NetworkDemandReport> {
        let sessions = self
            .vhosts
            .all
            .values()
            .flat_map(|it| it.networks.bridge_sessions());
        let forwarders =
            sessions.filter_map(|it| self.shell.get(it)?.connection.forwarder.as_ref());
        let mut reports = Vec::new();
        for forwarder in forwarders {
            let mut unreported = queues.clone();
            let demands = forwarder.demands.all.values();
            let attachments = demands.flat_map(|it| &it.attachments);
            for (queue, attachment) in attachments.filter(|(queue, _)| unreported.remove(queue)) {
                let source = forwarder.demands.source(attachment.consumer);
                reports.push(NetworkDemandReport {
                    queue: *queue,
                    connector: super::quoted(&forwarder.options.name),
                    peer_name: forwarder.peer_name.clone(),
                    peer_id: forwarder.peer.to_string(),
                    message_ttl: usize::try_from(forwarder.options.message_ttl).ok(),
                    replays: source.is_some_and(|(_, place)| forwarder.may_replay(place)),
                });
            }
        }
        reports
    }
}

impl Forwarder {
    pub fn consumer_count(&self) -> usize {
        self.demands.all.len()
    }

    pub fn consumer_reports(&self) -> impl Iterator<Item = ConsumerReport> + '_ {
        self.demands.all.values().map(|demand| ConsumerReport {
            name: String::from_iter(demand.info.consumer_id.iter().map(ToString::to_string)),
            channel: None,
            queues: demand.attachments.keys().copied().collect(),
            acknowledges: true,
            exclusive: demand.is_durable(),
            prefetch: self.prefetch(),
            unsettled: demand.unconfirmed,
            arguments: Box::default(),
            selector: (demand.info.selector.as_ref()).map(|text| text.to_str().into()),
            is_network: true,
            membership: None,
            counters: demand.counters,
        })
    }
}
