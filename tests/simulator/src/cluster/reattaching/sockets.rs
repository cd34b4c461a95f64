//! The sockets of the clients, and whether the server may close them.

use std::net::SocketAddr;

use broker::id::NamespaceId;
use gateway::frontend::{Peer, Protocol};
use server::testing::MemorySocket;

use super::super::{MEMBERS, T};
use super::ServedScenario;
use super::client::{ClientHabits, ClientRole, ServedClient, Subscription};
use crate::failure::{SimResult, ensure};

const IN_DOUBT: &str = "the cluster has a new leader";

impl ServedScenario {
    /// At a random machine.
    pub(super) fn connect(&mut self, role: ClientRole) -> Option<usize> {
        let first = self.rng.below(MEMBERS as u64) as usize;
        (first..first + MEMBERS).find_map(|at| self.connect_to(at % MEMBERS, role))
    }

    pub(super) fn connect_to(&mut self, at: usize, role: ClientRole) -> Option<usize> {
        let habits = match self.is_varied {
            true => ClientHabits::random(&mut self.rng),
            false => ClientHabits::default(),
        };
        self.connect_with(at, role, habits)
    }

    pub(super) fn connect_with(
        &mut self,
        at: usize,
        role: ClientRole,
        habits: ClientHabits,
    ) -> Option<usize> {
        let leader = self.leader().filter(|_| self.is_running(at))?;
        let volatile = match role {
            ClientRole::Subscriber(Subscription::Volatile) => {
                let lead = self.members[leader].lead.as_ref()?;
                Some(lead.volatile.clone().filter(|(_, is_bound)| *is_bound)?.0)
            }
            _ => None,
        };
        let number = self.clients.len();
        let end = |port| SocketAddr::from(([127, 0, 0, 1], port));
        let peer = Peer {
            protocol: Protocol::Amqp,
            remote: end(number as u16),
            local: end(5_672),
        };
        let (socket, own) = MemorySocket::new(habits.buffer_bytes);
        self.with_node(at, |node| node.accept(peer, socket))?;
        let (judge, rng) = (&mut self.judge, &mut self.rng);
        let client = ServedClient::new((number, at, own), (role, habits), volatile, judge, rng);
        self.clients.push(client);
        Some(number)
    }

    pub(super) fn run_sockets(&mut self) -> SimResult {
        for at in 0..MEMBERS {
            let node = self.members[at].node.as_mut();
            for known in
                (node.filter(|it| it.lead().is_some())).map_or(vec![], |it| it.connections())
            {
                self.clients[usize::from(known.remote.port())].session = Some(known.session);
            }
        }
        let lead = self.leader().and_then(|it| self.members[it].lead.as_ref());
        self.term = lead.map_or(self.term, |it| it.term);
        for number in 0..self.clients.len() {
            let client = &mut self.clients[number];
            if client.is_connected() {
                let pauses = !self.is_calm && client.habits.is_slow && self.rng.below(8) > 0;
                client.transfer(!pauses, self.term, &mut self.judge)?;
                self.find_reply_queue(number);
                self.judge_closure(number)?;
            }
        }
        Ok(())
    }

    /// A real client would learn its name from a request.
    fn find_reply_queue(&mut self, number: usize) -> Option<()> {
        let engine = self.cluster.machines[self.leader()?].engine()?;
        let client = Some(&mut self.clients[number]).filter(|it| it.lacks_reply_queue())?;
        let mut queues = engine
            .node()
            .topology()
            .scope(NamespaceId::DEFAULT)
            .queues();
        let own = queues.find(|it| it.spec.owner.is_some() && it.spec.owner == client.session)?;
        client.subscribe(Some(&own.spec.name), &mut self.judge);
        Some(())
    }

    fn judge_closure(&mut self, number: usize) -> SimResult {
        let client = &mut self.clients[number];
        if let Some(reason) = client.closed_by_server.take() {
            // An election can fail, and the next one then ends too late.
            let mut leads = self.members.iter().filter_map(|it| it.lead.as_ref());
            let is_late =
                reason.contains("no leader") && leads.all(|it| self.cluster.time < it.began + T);
            let is_in_doubt = reason.contains(IN_DOUBT);
            let is_allowed = self.may_close_any
                || is_late
                || self.may_close_unserved && !client.outlasts_leads()
                || is_in_doubt && client.role == ClientRole::Subscriber(Subscription::Volatile)
                || is_in_doubt && self.may_close_doubtful && client.awaits_doubtful();
            let has_code = reason.starts_with("320") || reason.is_empty();
            ensure(is_allowed && has_code, || {
                let (role, host) = (client.role, client.host);
                format!("{role:?} {number} at machine {host} is closed without need: {reason}")
            })?;
            self.cluster.counters.count(match client.outlasts_leads() {
                true if is_in_doubt => "closed in doubt",
                true => "closed with its worker",
                false => "closed with its lead",
            });
            client.is_over = true;
        }
        if client.is_over {
            client.disconnect(&mut self.judge);
        }
        Ok(())
    }

    /// In the calm, the lead must know exactly the open connections, and pause none.
    pub(super) fn misbooked(&mut self) -> Option<String> {
        let leader = self.leader()?;
        let known = self.members[leader].node.as_mut()?.connections();
        let mut open = self.clients.iter().filter(|it| it.is_connected());
        let is_known = |number| {
            known
                .iter()
                .any(|it| usize::from(it.remote.port()) == number)
        };
        if let Some(client) = open.find(|it| !is_known(it.number)) {
            return Some(format!("the lead does not know client {}", client.number));
        }
        let is_left = |port: u16| !self.clients[usize::from(port)].is_connected();
        let wrong = (known.iter()).find(|it| it.is_paused || is_left(it.remote.port()));
        wrong.map(|it| format!("the lead still has {it:?}"))
    }
}
