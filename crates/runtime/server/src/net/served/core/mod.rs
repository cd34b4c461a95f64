//! The core's end of the hosts of one lead: which there are, whose clients they have, and what they are told.

mod counters;
mod frames;
mod gathering;
mod lead_state;
mod moving;
mod reports;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::mpsc::Sender;

use broker::event::{Event, Records};
use broker::id::{NamespaceId, SessionId};
use broker::map::IdMap;
use broker::memory::MemoryCharge;
use broker::node::{Node, PublisherPaces};
use broker::topology::{Topology, TopologyFact};
use gateway::served::{CoreView, WorkerAnswer, WorkerQuestion, WorkerReach};
use links::LinkIdentity;
use reattach::clients::{ClientMove, ClientOrder};
use reattach::{CoreTrunks, TrunkId};

use super::host::HostOrder;
use super::queue::{BatchSlot, CoreQueue, QueuedBatch};
use crate::net::trunk::end::TrunkEnd;
use crate::net::trunk::frame::{CarriedId, TrunkFrame};
use counters::KnownCounters;
use frames::FrameLink;
pub(crate) use gathering::Gathering;
use lead_state::SharedLeadState;
pub(crate) use moving::Moving;
pub(crate) use reports::HostReports;

pub(crate) type AnswerSender = Sender<(TrunkId, WorkerAnswer)>;

pub(crate) struct AskedHosts {
    pub count: usize,
    /// Some of them may be on a node that stands still.
    pub has_members: bool,
    /// These count unless newer ones come.
    pub last_answers: BTreeMap<TrunkId, WorkerAnswer>,
}

#[derive(Default)]
pub(crate) struct Hosts {
    /// From the setup of a lead that admits workers, to its end.
    pub core: Option<Box<CoreTrunks>>,
    /// This lead admits no host that reattaches.
    declines: bool,
    hosts: BTreeMap<TrunkId, KnownHost>,
    queue_count: usize,
    last_trunk: TrunkId,
    /// The queue whose batch was taken last.
    last_taken: TrunkId,
    /// Their entries must be removed.
    lost: Vec<TrunkId>,
    state: SharedLeadState,
    paces: PublisherPaces,
    /// The own hosts must take their next orders before they parse further input.
    has_news: bool,
    last_question: u64,
    counters: KnownCounters,
}

#[derive(Clone)]
pub(crate) enum HostHome {
    /// With the number of its worker.
    Own(usize),
    Member(LinkIdentity),
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum HostReadiness {
    Registering,
    /// With the number of its last session.
    Ready(u64),
    /// It keeps its clients, and gets no new ones.
    Differs,
}

enum HostLink {
    Queue(CoreQueue),
    Frames(FrameLink),
}

struct KnownHost {
    way: TrunkEnd,
    link: HostLink,
    home: HostHome,
    readiness: HostReadiness,
    knows_state: bool,
    /// Until the host reports them as closed.
    clients: IdMap<SessionId, ClientTies>,
    asked: BTreeMap<u64, (Arc<WorkerQuestion>, AnswerSender)>,
}

#[derive(Default)]
struct ClientTies {
    /// Its member may still be carrying it.
    carried_as: Option<CarriedId>,
    /// The core has removed its entry, and paused its deliveries.
    is_cut: bool,
    /// Also names its user to the account of memory. The own hosts charge that account themselves.
    _charge: Option<MemoryCharge>,
}

impl KnownHost {
    /// Does nothing before the hello of a host that reattaches.
    fn order(&mut self, id: TrunkId, core: &mut Option<Box<CoreTrunks>>, order: ClientOrder) {
        match (&mut self.link, core) {
            (HostLink::Queue(queue), _) => queue.order(&self.way, HostOrder::Client(order)),
            (HostLink::Frames(_), Some(core)) => core.order(id, order),
            (HostLink::Frames(_), None) => {}
        }
    }

    fn queue(&self) -> Option<&CoreQueue> {
        match &self.link {
            HostLink::Queue(queue) => Some(queue),
            HostLink::Frames(_) => None,
        }
    }
}

impl Hosts {
    /// Whether the steps of this lead concern any host.
    #[inline]
    pub fn is_begun(&self) -> bool {
        self.core.is_some() || self.has_queues()
    }

    #[inline]
    pub fn has_queues(&self) -> bool {
        self.queue_count > 0
    }

    /// Must precede the first host of a lead.
    pub fn prepare(&mut self, topology: &Topology, outbox_bytes: usize) {
        self.state.find_shards(topology);
        self.state.told.outbox_bytes = outbox_bytes;
    }

    /// The lead has ended. Its entries end without a word to their hosts, which still get the events so far.
    pub fn end(&mut self) {
        self.seal_events(false);
        *self = Hosts {
            last_trunk: self.last_trunk,
            ..Hosts::default()
        };
    }

    fn add(&mut self, way: &TrunkEnd, home: HostHome, link: HostLink) -> TrunkId {
        self.last_trunk += 1;
        let host = KnownHost {
            way: way.clone(),
            readiness: match link {
                HostLink::Queue(_) => HostReadiness::Ready(0),
                HostLink::Frames(_) => HostReadiness::Registering,
            },
            link,
            home,
            knows_state: false,
            clients: IdMap::default(),
            asked: BTreeMap::new(),
        };
        self.hosts.insert(self.last_trunk, host);
        self.last_trunk
    }

    pub fn add_queue(&mut self, worker: usize, way: &TrunkEnd) -> (TrunkId, Arc<BatchSlot>) {
        let queue = CoreQueue::default();
        let batches = Arc::clone(&queue.batches);
        self.queue_count += 1;
        let id = self.add(way, HostHome::Own(worker), HostLink::Queue(queue));
        (id, batches)
    }

    pub fn queue_at(&self, way: &TrunkEnd) -> Option<TrunkId> {
        let mut queues = self.hosts.iter().filter(|(_, it)| it.queue().is_some());
        queues.find(|(_, it)| it.way.is(way)).map(|(id, _)| *id)
    }

    #[inline]
    pub fn queue_mut(&mut self, id: TrunkId) -> Option<&mut CoreQueue> {
        match &mut self.hosts.get_mut(&id)?.link {
            HostLink::Queue(queue) => Some(queue),
            HostLink::Frames(_) => None,
        }
    }

    fn queues(&self) -> impl Iterator<Item = &CoreQueue> {
        self.hosts.values().filter_map(KnownHost::queue)
    }

    pub fn has_batch(&self) -> bool {
        self.has_queues() && self.queues().any(|it| it.batches.has_batch())
    }

    /// The batch of the next queue in turn that has one, and the worker that must be woken for the room.
    pub fn take_batch(&mut self) -> Option<(TrunkId, QueuedBatch, Option<usize>)> {
        let later = self.hosts.range(self.last_taken + 1..);
        let mut turns = later.chain(self.hosts.range(..=self.last_taken));
        let taken = turns.find_map(|(id, host)| {
            let (batch, must_wake) = host.queue()?.batches.take()?;
            match host.home {
                HostHome::Own(worker) if must_wake => Some((*id, batch, Some(worker))),
                HostHome::Own(_) | HostHome::Member(_) => Some((*id, batch, None)),
            }
        })?;
        self.last_taken = taken.0;
        Some(taken)
    }

    /// The sessions for which queues may still bring commands.
    pub fn queued_sessions(&self) -> usize {
        let queues = self.hosts.values().filter(|it| it.queue().is_some());
        queues.map(|it| it.clients.len()).sum()
    }

    /// The worker at the other end has failed, or cannot be reached.
    pub fn lose_way(&mut self, way: &TrunkEnd) {
        let reattaching = way.state().attempt.map(|(_, id)| id);
        self.lost.extend(reattaching.or(self.queue_at(way)));
    }

    /// Ends the lost hosts. Returns the sessions whose entries must be removed. The caller must end those that have no
    /// [worker](SessionId::worker).
    pub fn take_lost(&mut self) -> Vec<SessionId> {
        let mut sessions = Vec::new();
        for id in std::mem::take(&mut self.lost) {
            let Some(host) = self.hosts.remove(&id) else {
                continue;
            };
            self.queue_count -= usize::from(host.queue().is_some());
            if let Some(core) = &mut self.core {
                if let Some(damage) = core.damage(id) {
                    tracing::error!("a worker has sent a damaged frame: {damage}");
                }
                core.lose_trunk(id);
            }
            self.counters.end_worker(id);
            for (session, ties) in host.clients {
                (ties.carried_as).inspect(|id| host.way.send(*id, TrunkFrame::Close));
                sessions.push(session);
            }
        }
        sessions
    }

    /// Must follow each step, and precede its events.
    pub fn follow_lead(&mut self, view: CoreView<'_>, node: &Node, events: &[Event]) {
        let has_changed = self.state.follow(view, node, events);
        self.has_news |= has_changed;
        for event in events {
            if let Event::Changed(fact) = event
                && let TopologyFact::AddressRemoved { id, .. } = **fact
            {
                self.counters.forget_address(id);
            }
        }
        for (&id, host) in &mut self.hosts {
            if (has_changed || !host.knows_state)
                && (host.queue().is_some()
                    || self.core.as_ref().is_some_and(|it| it.worker(id).is_some()))
            {
                let state = ClientOrder::State(Box::new(self.state.told.clone()));
                host.order(id, &mut self.core, state);
                if !std::mem::replace(&mut host.knows_state, true) {
                    host.order(id, &mut self.core, ClientOrder::Paces(self.paces.clone()));
                }
            }
        }
    }

    /// Takes the events of the hosts that reattach. Returns the output that they will cause.
    pub fn pass(
        &mut self,
        node: &Node,
        events: &mut Vec<Event>,
        records: &dyn Records,
    ) -> Vec<(SessionId, usize)> {
        (self.core.as_mut()).map_or_else(Vec::new, |core| core.pass(node, events, records))
    }

    pub fn share_paces(&mut self, paces: PublisherPaces) {
        if self.paces != paces {
            for (&id, host) in &mut self.hosts {
                host.order(id, &mut self.core, ClientOrder::Paces(paces.clone()));
            }
            self.paces = paces;
        }
    }

    pub fn traced(&self) -> Vec<NamespaceId> {
        self.state.told.traced.clone()
    }

    pub fn set_tracing(&mut self, namespace: NamespaceId, is_on: bool) {
        self.state.set_tracing(namespace, is_on);
    }

    pub fn seal_events(&mut self, only_large: bool) {
        for host in self.hosts.values_mut() {
            if let HostLink::Queue(queue) = &mut host.link {
                queue.seal(&host.way, only_large);
            }
        }
    }

    /// Adds events and frames to the batches of their ways. Frames need the lease. Returns whether the own hosts have
    /// news.
    pub fn send(&mut self, only_large: bool, has_lease: bool) -> bool {
        self.seal_events(only_large);
        if let Some(core) = &mut self.core {
            if !has_lease {
                return false;
            }
            for (&id, host) in &mut self.hosts {
                if let HostLink::Frames(link) = &mut host.link {
                    link.send(core.take_frames(id), &host.way);
                }
            }
        }
        std::mem::take(&mut self.has_news)
    }

    pub fn home(&self, id: TrunkId) -> Option<&HostHome> {
        Some(&self.hosts.get(&id)?.home)
    }

    pub fn reach(&self, id: TrunkId) -> WorkerReach {
        match self.hosts.get(&id).and_then(KnownHost::queue) {
            Some(_) => WorkerReach::ThisLead,
            None => WorkerReach::AnyLead,
        }
    }

    pub fn order(&mut self, id: TrunkId, order: ClientOrder) {
        if let Some(host) = self.hosts.get_mut(&id) {
            host.order(id, &mut self.core, order);
        }
    }

    pub fn add_client(&mut self, id: TrunkId, session: SessionId, charge: Option<MemoryCharge>) {
        if let Some(host) = self.hosts.get_mut(&id) {
            host.clients.entry(session).or_default()._charge = charge;
        }
    }

    /// Must follow [`Hosts::add_client`].
    pub fn serve(&mut self, id: TrunkId, moved: ClientMove) {
        if let Some(host) = self.hosts.get_mut(&id)
            && let (Some(ties), HostHome::Member(_)) =
                (host.clients.get_mut(&moved.entry.session), &host.home)
        {
            ties.carried_as = Some(moved.socket);
        }
        self.order(id, ClientOrder::Serve(Box::new(moved)));
    }

    /// An entry is removed. Returns whether its host still has the session, and is now told to close it.
    pub fn cut(&mut self, id: TrunkId, session: SessionId) -> bool {
        let ties = (self.hosts.get_mut(&id)).and_then(|it| it.clients.get_mut(&session));
        let is_open = ties.map(|it| it.is_cut = true).is_some();
        if is_open {
            self.order(id, ClientOrder::Cut(session));
        }
        is_open
    }

    /// The host has closed it. `None` if it was not its client, and otherwise whether it was [cut](Hosts::cut).
    pub fn remove_client(&mut self, id: TrunkId, session: SessionId) -> Option<bool> {
        Some(self.hosts.get_mut(&id)?.clients.remove(&session)?.is_cut)
    }

    pub fn ask(&mut self, question: &Arc<WorkerQuestion>, to: &AnswerSender) -> AskedHosts {
        let mut asked = AskedHosts {
            count: 0,
            has_members: self.core.is_some(),
            last_answers: self.counters.last_answers(question),
        };
        self.last_question += 1;
        for (&id, host) in &mut self.hosts {
            if host.readiness != HostReadiness::Registering || !host.clients.is_empty() {
                let order = ClientOrder::Ask(self.last_question, WorkerQuestion::clone(question));
                host.order(id, &mut self.core, order);
                (host.asked).insert(self.last_question, (Arc::clone(question), to.clone()));
                asked.count += 1;
            }
        }
        asked
    }

    pub fn answered(&mut self, id: TrunkId, number: u64, answer: WorkerAnswer) {
        let asked = (self.hosts.get_mut(&id)).and_then(|it| it.asked.remove(&number));
        if let Some((question, asker)) = asked {
            self.counters.note(id, &question, &answer);
            // Fails only if nobody waits any longer.
            let _ = asker.send((id, answer));
        }
    }
}
