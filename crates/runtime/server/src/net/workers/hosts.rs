//! The reactor's end of the [hosts](crate::net::served) on this node's workers. In every role, they route on the
//! topology of this node.

use std::sync::Arc;

use broker::event::Event;
use broker::node::Node;
use broker::topology::TopologyFact;
use gateway::frontend::Alarms;
use gateway::served::WorkerReach;
use reattach::topology::NodeTopology;

use super::{WorkerOrder, Workers};
use crate::auth::access::{LoginNews, OutsideBackends, WorkerLogins};
use crate::net::connection::Connection;
use crate::net::served::host::{
    ArrivingSocket, HostOrder, HostStart, LinkStart, NodeChanges, NodeState,
};
use crate::net::trunk::end::TrunkBatch;
use crate::net::trunk::frame::CarriedId;
use crate::nodes::relay::RelayAccount;

#[derive(Default)]
pub(super) struct SharedNode {
    backends: Option<OutsideBackends>,
    /// What the hosts know. `None` while there is none.
    told: Option<NodeState>,
    alarms: Alarms,
    /// The number of this node's present lead, and of its last one.
    lead: Option<u64>,
    last_lead: u64,
    /// A host reattaches, so it must know the log entry of each change.
    counts_entries: bool,
}

impl SharedNode {
    fn state(&self, node: &Node) -> NodeState {
        NodeState {
            shared: NodeTopology::of(node),
            alarms: self.alarms,
            lead: self.lead,
        }
    }

    fn is_known(&self, node: &Node) -> bool {
        self.told.as_ref().is_none_or(|told| {
            (told.alarms, told.lead) == (self.alarms, self.lead)
                && (!self.counts_entries || told.shared.changed == node.last_change())
                && node.topology().is_unchanged_since(&told.shared.topology)
        })
    }
}

impl Workers {
    fn order_hosts(&self, order: impl Fn() -> HostOrder) {
        for handle in self.workers.iter().filter(|it| it.host.is_some()) {
            handle.end.state().order(WorkerOrder::Host(order()));
        }
    }

    pub fn has_host(&self, worker: usize) -> bool {
        self.workers[worker].host.is_some()
    }

    pub fn next_without_host(&self) -> Option<usize> {
        self.numbers().find(|it| !self.has_host(*it))
    }

    /// One that needs a link although no client is waiting.
    pub fn next_without_trunk(&self) -> Option<usize> {
        let reattaches = |it: usize| self.workers[it].host == Some(WorkerReach::AnyLead);
        (self.numbers()).find(|it| self.is_trunk_silent(*it).unwrap_or(reattaches(*it)))
    }

    pub fn begin_host(&mut self, worker: usize, start: HostStart, node: &Node) {
        self.share_node(node, Vec::new());
        let state = self.own.state(node);
        self.own.told = Some(state.clone());
        let reach = match start.link {
            LinkStart::Queue(..) => WorkerReach::ThisLead,
            LinkStart::Reattaching(_) => WorkerReach::AnyLead,
        };
        self.own.counts_entries |= reach == WorkerReach::AnyLead;
        self.workers[worker].host = Some(reach);
        let begin = HostOrder::Begin(Box::new((start, state, self.logins_for(worker))));
        self.order(worker, WorkerOrder::Host(begin));
    }

    /// For the hosts that begin later.
    pub fn set_backends(&mut self, backends: Option<OutsideBackends>) {
        self.own.backends = backends;
    }

    /// The answers of the backends pass by the reactor.
    fn logins_for(&self, worker: usize) -> WorkerLogins {
        let inbox = Arc::downgrade(&self.workers[worker].orders);
        WorkerLogins::new(self.own.backends.clone(), move |news| {
            let order = WorkerOrder::Host(HostOrder::Login(Box::new(news)));
            if let Some(inbox) = inbox.upgrade() {
                inbox.post_and_wake(&mut vec![order]);
            }
        })
    }

    pub fn end_revoked_logins(&self) {
        self.order_hosts(|| HostOrder::Login(Box::new(LoginNews::Revoked)));
    }

    /// The worker has panicked. Its next host begins with its first attempt again.
    pub fn forget_host(&mut self, worker: usize) {
        self.workers[worker].host = None;
        self.workers[worker].end.state().attempt = None;
        if self.workers.iter().all(|it| it.host.is_none()) {
            self.own.told = None;
        }
    }

    /// The lead has ended, and with it the hosts that have a queue to it.
    pub fn end_queues(&mut self) {
        for worker in self.numbers() {
            if self.workers[worker].host == Some(WorkerReach::ThisLead) {
                self.order(worker, WorkerOrder::Host(HostOrder::End));
                self.forget_host(worker);
            }
        }
    }

    /// [`Workers::share_node`] must follow.
    pub fn set_leads(&mut self, leads: bool) {
        let own = &mut self.own;
        own.last_lead += u64::from(leads && own.lead.is_none());
        own.lead = leads.then_some(own.last_lead);
    }

    /// The same.
    pub fn set_alarms(&mut self, alarms: Alarms) {
        self.own.alarms = alarms;
    }

    /// After a step of this node's lead. Returns the changes for [`Workers::share_node`], if that has anything to tell.
    pub fn news_of_lead(
        &mut self,
        node: &Node,
        alarms: Alarms,
        events: &[Event],
    ) -> Option<Vec<Arc<TopologyFact>>> {
        let facts = Vec::from_iter(events.iter().filter_map(|event| match event {
            Event::Changed(fact) => Some(Arc::clone(fact)),
            _ => None,
        }));
        self.set_alarms(alarms);
        (!facts.is_empty() || !self.own.is_known(node)).then_some(facts)
    }

    /// Sends a state that has changed to all hosts at once.
    pub fn share_node(&mut self, node: &Node, facts: Vec<Arc<TopologyFact>>) {
        let Some(told) = &self.own.told else { return };
        if facts.is_empty() && self.own.is_known(node) {
            return;
        }
        let logged = node.changes_after(told.shared.applied).unwrap_or_default();
        let (state, changes) = (
            self.own.state(node),
            Arc::new(NodeChanges { facts, logged }),
        );
        self.order_hosts(|| HostOrder::Node(Box::new(state.clone()), Arc::clone(&changes)));
        self.own.told = Some(state);
        self.post_news();
    }

    /// The threads take all orders so far before they parse further input.
    pub fn post_news(&mut self) {
        if self.inline.is_some() {
            return self.post(false);
        }
        for handle in self.workers.iter().filter(|it| it.host.is_some()) {
            let trunk = &mut *handle.end.state();
            if let TrunkBatch::Orders(orders) = &mut trunk.batch {
                handle.orders.post_news(orders);
                trunk.weight = 0;
            }
        }
    }

    /// Its batch has room again.
    pub fn wake(&mut self, worker: usize) {
        self.workers[worker].orders.post_and_wake(&mut Vec::new());
    }

    /// Gives a host a socket that is in no poll. Returns the number by which the order to serve it must name it.
    pub fn pass_socket(
        &mut self,
        worker: usize,
        connection: Connection,
        account: Option<RelayAccount>,
    ) -> CarriedId {
        let socket = ArrivingSocket {
            connection,
            place: Arc::clone(&self.workers[worker].place),
            account,
        };
        let id = self.next_id();
        let order = HostOrder::Socket(id, Box::new(socket));
        self.order(worker, WorkerOrder::Host(order));
        id
    }

    /// With `is_stopping`, the hosts do not register again.
    pub fn close_served_clients(&self, reason: &str, is_stopping: bool) {
        self.order_hosts(|| HostOrder::CloseAll(reason.into(), is_stopping));
    }

    /// The number of the hosts' sockets that have no session, and their unsent bytes.
    pub fn lingering(&self) -> [usize; 2] {
        let sum = |at: usize| self.workers.iter().map(|it| it.lingering.get(at)).sum();
        [sum(0), sum(1)]
    }
}
