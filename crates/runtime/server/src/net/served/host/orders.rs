//! Executes the orders of the core, and joins what the lead has said with the state of the own node.

use std::sync::Arc;

use broker::id::{NamespaceId, SessionId};
use broker::memory::BlockedPublishers;
use broker::node::PublisherPaces;
use broker::topology::FullNamespaces;
use gateway::frontend::Alarms;
use gateway::predecessors::SocketInput;
use gateway::served::{CoreState, WorkerAnswer, WorkerQuestion};
use reattach::clients::{ClientMove, ClientOrder, ClientReport, LeadState};

use super::clients::SocketEnd;
use super::{CoreLink, Host};

/// It holds until the next lead speaks.
#[derive(Default)]
pub(super) struct KnownLead {
    state: LeadState,
    full: FullNamespaces,
    blocked: Arc<BlockedPublishers>,
    paces: PublisherPaces,
    /// As the front end knows them.
    traced: Vec<NamespaceId>,
    /// Its questions about the input of clients. They are answered after the next poll.
    checks: Vec<(SessionId, u64)>,
}

impl KnownLead {
    pub fn begin_loop(&mut self) {
        self.traced.clear();
    }

    /// For the next lead.
    pub fn traces(&self) -> impl Iterator<Item = ClientReport> {
        self.traced.iter().copied().map(ClientReport::Traced)
    }
}

impl Host {
    pub(super) fn core_state(&self) -> CoreState {
        let (own, lead) = (&self.node, &self.lead);
        let topology = match &self.link {
            CoreLink::Queue(_) => own.shared.topology.clone(),
            CoreLink::Reattaching(it) => it.link.topology().clone(),
        };
        let mut state = CoreState {
            topology,
            alarms: own.alarms,
            is_recording: lead.state.is_recording,
        };
        if own.lead.is_none() && !self.has_queue() {
            state.topology = state.topology.blocking(&lead.full, &lead.blocked);
            state.alarms = Alarms {
                memory: own.alarms.memory || lead.state.alarms.memory,
                disk: own.alarms.disk || lead.state.alarms.disk,
            };
        }
        state
    }

    /// Must precede the handling of each notice.
    pub(super) fn share_news(&mut self) {
        if let CoreLink::Reattaching(own) = &mut self.link
            && let Some(mut facts) = own.link.take_topology_news()
        {
            self.news.get_or_insert_default().append(&mut facts);
        }
        let Some(facts) = self.news.take() else {
            return;
        };
        let state = self.core_state();
        let Some(event_loop) = self.hosted.as_mut().map(|it| &mut it.event_loop) else {
            return;
        };
        let lead = &mut self.lead;
        event_loop.follow_core(state, &facts);
        event_loop.connections.limits.outbox_bytes = lead.state.outbox_bytes;
        event_loop.engine.paces = lead.paces.clone();
        event_loop.engine.consumers = lead.state.shard_consumers.iter().copied().collect();
        let before = std::mem::replace(&mut lead.traced, lead.state.traced.clone());
        event_loop.for_each_frontend(|frontend, _| {
            (before.iter()).for_each(|it| frontend.set_tracing(*it, false));
            (lead.traced.iter()).for_each(|it| frontend.set_tracing(*it, true));
        });
    }

    /// Returns an order that needs a socket.
    pub(super) fn take_order(&mut self, order: ClientOrder) -> Option<Box<ClientMove>> {
        match (order, self.hosted.as_mut().map(|it| &mut it.event_loop)) {
            (ClientOrder::Serve(moved), _) => return Some(moved),
            (ClientOrder::State(state), _) => {
                self.lead.full = Arc::new(state.full.iter().copied().collect());
                self.lead.blocked = Arc::new(BlockedPublishers {
                    sessions: state.blocked_sessions.iter().copied().collect(),
                    users: state.blocked_users.iter().cloned().collect(),
                    ..BlockedPublishers::default()
                });
                self.lead.state = *state;
                self.news.get_or_insert_default();
            }
            (ClientOrder::Paces(paces), event_loop) => {
                if let Some(event_loop) = event_loop {
                    event_loop.engine.paces = paces.clone();
                }
                self.lead.paces = paces;
            }
            (ClientOrder::Disconnect(session, reason), Some(event_loop)) => {
                event_loop.disconnect(session, &reason);
            }
            (ClientOrder::Rate(grant), Some(event_loop)) => event_loop.rate_granted(grant),
            (ClientOrder::Cut(session), _) => self.end_client(session, SocketEnd::Now),
            (ClientOrder::Flush(session), Some(event_loop)) => {
                if let Some(client) = event_loop.connections.touch(session) {
                    client.connection.became_writable();
                    client.is_asked = true;
                }
            }
            (ClientOrder::CheckInput(session, question), _) => {
                self.lead.checks.push((session, question));
            }
            (ClientOrder::Ask(number, question), _) => {
                let answer = Box::new(self.answer(&question));
                self.link.report(ClientReport::Answer(number, answer));
            }
            (ClientOrder::Disconnect(..) | ClientOrder::Flush(_) | ClientOrder::Rate(_), None) => {}
        }
        None
    }

    pub fn has_checks(&self) -> bool {
        !self.lead.checks.is_empty()
    }

    /// Must follow a poll. No login waits for the input of a served connection that stays open: it has no client id.
    pub fn answer_checks(&mut self) -> impl Iterator<Item = (u64, SocketInput)> {
        let mut clients = (self.hosted.as_mut()).map(|it| &mut it.event_loop.connections);
        self.lead.checks.drain(..).map(move |(session, question)| {
            match clients.as_mut().and_then(|it| it.client(session)) {
                Some(client) if !client.connection.peer_closed => (question, SocketInput::Idle),
                Some(_) | None => (question, SocketInput::Closed),
            }
        })
    }

    fn answer(&mut self, question: &WorkerQuestion) -> WorkerAnswer {
        let mut answer = WorkerAnswer::default();
        let Some(event_loop) = self.hosted.as_mut().map(|it| &mut it.event_loop) else {
            return answer;
        };
        event_loop.for_each_frontend(|frontend, cx| answer = question.answer(frontend, cx));
        for (session, _) in &answer.connections {
            if let Some(client) = event_loop.connections.client(*session) {
                let bytes = (
                    client.connection.received_bytes,
                    client.connection.sent_bytes,
                );
                answer.transferred.push((*session, bytes));
            }
        }
        if let CoreLink::Reattaching(own) = &mut self.link {
            answer.churn = own.churn();
        }
        answer
    }
}
