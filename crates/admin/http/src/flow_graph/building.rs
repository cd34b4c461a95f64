//! Makes the whole graph of a virtual host.
//!
//! A user sees what the lists show: all objects of the virtual host, its own clients or with the tag `monitoring` all,
//! and bridges with the tag `policymaker`. The other clients are one node without a name.

use std::collections::{HashMap, HashSet};

use api::answer::{FlowNode, FlowNodeKind};
use api::bridge::{BridgeKind, BridgeRow, LinkEndReport};
use broker::id::{AddressId, QueueId, SessionId};
use broker::topology::{BindingTarget, Queue, TopologyScope};
use control::kinds::{is_built_in, is_exchange, queue_kind};
use control::lists::{is_topic, jms_topics};
use declarations::activemq::names::TOPICS;
use declarations::predeclared::is_reserved_name;
use declarations::rabbitmq::exchange_kind::exchange_type;
use gateway::bridges::BridgeUri;
use gateway::dial::is_bridge_session;
use gateway::frontend::Protocol;

use super::folding::{DESTINATIONS, ORIGINS, ROUTERS, STORES, WholeGraph, node};
use super::survey::FlowSurvey;
use crate::bridges;
use crate::reply::ApiError;
use crate::request::ApiRequest;

struct GraphBuilder<'a> {
    request: &'a ApiRequest,
    scope: TopologyScope<'a>,
    survey: &'a FlowSurvey,
    graph: WholeGraph,
    queues: HashMap<QueueId, usize>,
    addresses: HashMap<AddressId, usize>,
    jms_topics: HashMap<Box<str>, usize>,
    /// Each connection with a node that has counted it.
    counted: HashSet<(SessionId, usize)>,
}

pub(super) fn build(
    request: &ApiRequest,
    scope: TopologyScope<'_>,
    survey: &FlowSurvey,
) -> Result<WholeGraph, ApiError> {
    let mut builder = GraphBuilder {
        request,
        scope,
        survey,
        graph: WholeGraph::default(),
        queues: HashMap::new(),
        addresses: HashMap::new(),
        jms_topics: HashMap::new(),
        counted: HashSet::new(),
    };
    builder.add_objects()?;
    builder.add_bindings();
    builder.add_alternates();
    builder.add_groups();
    builder.add_clients();
    if request.user.is_policymaker() {
        for bridge in bridges::visible(request)? {
            builder.add_bridge(&bridge);
        }
    }
    for queue in scope.queues() {
        builder.add_dead_letters(queue);
    }
    let mut graph = builder.graph;
    graph.complete_rates();
    graph.hide_unconnected(|node| node.column == ROUTERS && is_reserved_name(&node.name));
    Ok(graph)
}

impl GraphBuilder<'_> {
    fn add_objects(&mut self) -> Result<(), ApiError> {
        let (statistics, namespace) = (&self.request.node.statistics, self.scope.namespace());
        for queue in self.scope.queues() {
            let kind = match queue_kind(queue) {
                "stream" => FlowNodeKind::Stream,
                "subscription" => FlowNodeKind::Subscription,
                _ => FlowNodeKind::Queue,
            };
            let at = self.graph.add(FlowNode {
                detail: Some(queue.spec.queue_type.name().to_owned()),
                rate: statistics.queue_rates(queue.id).published,
                backlog: statistics.queue_length(queue.id),
                ..node("queue", kind, STORES, &queue.spec.name)
            });
            self.queues.insert(queue.id, at);
        }
        let flows = statistics.flows.summary();
        for address in self.scope.addresses() {
            let name = &*address.spec.name;
            let added = if is_exchange(address) && !address.is_default() {
                FlowNode {
                    detail: Some(exchange_type(&address.spec).to_owned()),
                    rate: statistics.exchange_rate(address.id),
                    ..node("exchange", FlowNodeKind::Exchange, ROUTERS, name)
                }
            } else if is_topic(address) && !is_built_in(name) {
                FlowNode {
                    detail: Some(Protocol::Rocketmq.name().to_owned()),
                    rate: flows.topics.get(&address.id).map_or(0.0, |rates| rates[0]),
                    ..node("topic", FlowNodeKind::Topic, ROUTERS, name)
                }
            } else {
                continue;
            };
            self.addresses.insert(address.id, self.graph.add(added));
        }
        for topic in jms_topics(&self.request.handle, namespace)? {
            let at = self.graph.add(FlowNode {
                detail: Some("JMS".to_owned()),
                rate: statistics.topic_rate(namespace, &topic.name),
                ..node("jms-topic", FlowNodeKind::Topic, ROUTERS, &topic.name)
            });
            self.jms_topics.insert(topic.name, at);
        }
        // The counter of this exchange has the messages of these topics, too.
        if let Some(at) = self.router(TOPICS, None) {
            let topics = self.jms_topics.values();
            let of_topics: f64 = topics.map(|topic| self.graph.nodes[*topic].rate).sum();
            let rate = &mut self.graph.nodes[at].rate;
            *rate = (*rate - of_topics).max(0.0);
        }
        Ok(())
    }

    /// The node that routes the messages to an address: a topic of JMS if the key names one.
    fn router(&self, address: &str, key: Option<&str>) -> Option<usize> {
        let topic = key.filter(|_| address == TOPICS);
        let topic = topic.and_then(|name| self.jms_topics.get(name));
        let whole = || self.addresses.get(&self.scope.address(address)?.id);
        topic.or_else(whole).copied()
    }

    fn queue(&self, name: &str) -> Option<usize> {
        self.queues.get(&self.scope.queue(name)?.id).copied()
    }

    /// The first node on the way of a message.
    fn entrance(&self, address: &str, key: Option<&str>) -> Option<usize> {
        match address {
            "" => self.queue(key?),
            _ => self.router(address, key),
        }
    }

    fn add_bindings(&mut self) {
        for binding in self.scope.bindings() {
            let spec = &binding.spec;
            let source = self.scope.topology().address_by_id(spec.source);
            let from = source.and_then(|it| self.router(&it.spec.name, Some(&spec.key)));
            let to = match spec.target {
                BindingTarget::Queue(id) => self.queues.get(&id),
                BindingTarget::Address(id) => self.addresses.get(&id),
            };
            if let (Some(from), Some(&to)) = (from, to) {
                let is_named = *self.graph.nodes[from].name == *spec.key;
                self.graph
                    .edge(from, to)
                    .add_key(if is_named { "" } else { &spec.key });
            }
        }
    }

    fn add_alternates(&mut self) {
        for address in self.scope.addresses() {
            let alternate = address.spec.effective_alternate();
            let to = alternate.and_then(|name| self.router(name, None));
            if let (Some(&from), Some(to)) = (self.addresses.get(&address.id), to) {
                self.graph.edge(from, to).is_alternate = true;
            }
        }
    }

    fn add_dead_letters(&mut self, queue: &Queue) {
        let options = queue.spec.effective_options();
        let target = options.dead_letter.as_ref();
        let to = target.and_then(|it| self.entrance(&it.address, it.key.as_deref()));
        let from = self.queues[&queue.id];
        if let Some(to) = to.filter(|to| *to != from) {
            self.graph.edge(from, to).is_dead_letter = true;
        }
    }

    fn add_groups(&mut self) {
        let mut groups = HashMap::new();
        let mut deliveries = self.request.node.statistics.flows.deliveries();
        deliveries.sort_by_key(|(key, ..)| *key);
        for ((topic, group), lag, rate) in deliveries {
            let group = self.scope.topology().group_by_id(group);
            let (Some(&from), Some(group)) = (self.addresses.get(&topic), group) else {
                continue;
            };
            let name = &*group.spec.name;
            let to = self
                .graph
                .add(node("group", FlowNodeKind::Group, STORES, name));
            let published = self.graph.nodes[from].rate;
            let added = &mut self.graph.nodes[to];
            added.rate += published;
            *added.backlog.get_or_insert(0) += lag;
            self.graph.edge(from, to).add_rate(published);
            groups.entry(name).or_insert((to, 0.0)).1 += rate;
        }
        for group in &self.survey.groups {
            let is_here = group.namespace == self.scope.namespace();
            let Some(&(from, rate)) = groups.get(&*group.name).filter(|_| is_here) else {
                continue;
            };
            let members = group.members.iter();
            let members = members.map(|it| self.client(it.session, FlowNodeKind::Consumer));
            let members = HashSet::<usize>::from_iter(members);
            for to in &members {
                let edge = self.graph.edge(from, *to);
                // Deliveries are counted for the group as a whole.
                if members.len() == 1 {
                    edge.add_rate(rate);
                    self.graph.nodes[*to].rate += rate;
                }
            }
        }
    }

    fn add_clients(&mut self) {
        for (send, counted) in &self.survey.sends {
            if send.namespace != self.scope.namespace() {
                continue;
            }
            let router = self.router(&send.address, send.key.as_deref());
            let queues = counted.by_queue.iter();
            let queues = queues.filter_map(|(id, rate)| Some((*self.queues.get(id)?, *rate)));
            let queues = Vec::from_iter(queues);
            if let Some(from) = router {
                // A subscription with a wildcard has no binding that names the topic.
                let is_topic = self.graph.nodes[from].kind == FlowNodeKind::Topic;
                for &(to, rate) in &queues {
                    if is_topic || self.graph.has_edge(from, to) {
                        self.graph.edge(from, to).add_rate(rate);
                    }
                }
            }
            let targets = router.map_or(queues, |router| vec![(router, counted.rate)]);
            if targets.is_empty() || is_bridge_session(send.session) {
                continue;
            }
            let from = self.client(send.session, FlowNodeKind::Publisher);
            self.graph.nodes[from].rate += counted.rate;
            for (to, rate) in targets {
                self.graph.edge(from, to).add_rate(rate);
            }
        }
        for ((session, queue), read) in &self.survey.reads {
            let Some(&from) = self.queues.get(queue) else {
                continue;
            };
            let to = self.client(*session, FlowNodeKind::Consumer);
            let edge = self.graph.edge(from, to);
            if let Some(rate) = read.rate {
                edge.add_rate(rate);
                self.graph.nodes[to].rate += rate;
            }
        }
    }

    /// Clients whose names differ only in a number at the end share a node.
    fn client(&mut self, session: SessionId, kind: FlowNodeKind) -> usize {
        let (prefix, column) = match kind == FlowNodeKind::Publisher {
            true => ("publisher", ORIGINS),
            false => ("consumer", DESTINATIONS),
        };
        let (user, client) = (&self.request.user, self.survey.clients.get(&session));
        let Some(client) = client
            .filter(|it| user.is_monitoring() || it.owner.as_ref() == Some(user.identity.id()))
        else {
            return self.graph.add(node(prefix, kind, column, ""));
        };
        let is_numbering = |letter: char| letter.is_ascii_digit() || "-_.:#@ ".contains(letter);
        let stem = Some(client.name.trim_end_matches(is_numbering));
        let stem = stem.filter(|stem| client.has_own_name && !stem.is_empty());
        let (stem, protocol) = (stem.unwrap_or(&client.name), client.protocol.name());
        let at = self.graph.add(FlowNode {
            name: client.name.to_string(),
            detail: Some(protocol.to_owned()),
            ..node(&format!("{prefix}:{protocol}"), kind, column, stem)
        });
        let shared = &mut self.graph.nodes[at];
        if shared.name != *client.name {
            shared.name = format!("{stem}*");
        }
        *shared.connections.get_or_insert(0) += usize::from(self.counted.insert((session, at)));
        at
    }

    fn add_bridge(&mut self, bridge: &BridgeRow) {
        if bridge.kind == BridgeKind::FederationUpstreamSet {
            return;
        }
        let ends = bridge.links.iter().map(|link| {
            let [source, target] = [&link.source, &link.target].map(|end| self.local_node(end));
            (source, target, link.rate.unwrap_or_default())
        });
        let ends = Vec::from_iter(ends);
        let has_local_source = ends.iter().any(|(source, ..)| source.is_some());
        let peer_of = |end: &LinkEndReport| {
            let uri = BridgeUri::parse(end.uri.as_deref()?).ok()?;
            Some(format!("{}:{}", uri.host()?, uri.port()))
        };
        let first = bridge.links.first();
        let target = first.and_then(|link| peer_of(&link.target));
        let is_outward = has_local_source || target.is_some() || bridge.kind == BridgeKind::Network;
        let peer = first.and_then(|link| peer_of(&link.source)).or(target);
        let column = if is_outward { DESTINATIONS } else { ORIGINS };
        let prefix = format!("bridge:{}", bridge.kind.name());
        let at = self.graph.add(FlowNode {
            detail: peer,
            rate: bridge.rate.unwrap_or_default(),
            bridge_kind: Some(bridge.kind),
            state: Some(bridge.state),
            ..node(&prefix, FlowNodeKind::Bridge, column, &bridge.name)
        });
        for (source, target, rate) in ends {
            let edges = [source.map(|from| (from, at)), target.map(|to| (at, to))];
            for (from, to) in edges.into_iter().flatten() {
                self.graph.edge(from, to).add_rate(rate);
            }
        }
    }

    /// `None` for an end in another broker or virtual host.
    fn local_node(&self, end: &LinkEndReport) -> Option<usize> {
        if let Some(uri) = &end.uri {
            let uri = BridgeUri::parse(uri)
                .ok()
                .filter(|it| it.host().is_none())?;
            let vhost = self.request.vhost_name(self.scope);
            (uri.path().unwrap_or("/") == vhost).then_some(())?;
        }
        match (&end.queue, end.topic.as_ref().or(end.exchange.as_ref())) {
            (Some(queue), _) => self.queue(queue),
            (None, address) => self.entrance(address?, end.routing_key.as_deref()),
        }
    }
}
