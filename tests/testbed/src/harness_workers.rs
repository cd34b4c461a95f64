//! Workers that [serve](gateway::served) connections, on the thread of the test. It decides when each of them runs,
//! and when the core gets its batch, so commands and events can be on their way for any time.
//!
//! A worker borrows the connections and the users of the core while it runs.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;
use std::sync::Arc;

use broker::command_batch::CommandBatch;
use broker::event::{Event, Records};
use broker::id::{ConsumerId, Millis, ReactorId, SessionId};
use broker::topology::TopologyFact;
use gateway::event_loop::{AccessControl, Engine, EventLoop};
use gateway::frontend::{Connections, Frontend, Peer};
use gateway::publish_rates::RateGrant;
use gateway::served::{CoreState, CoreView, LoopSeed, ServedEvents, TrunkEngine, WorkerReach};

use crate::harness_connections::HarnessConnections;

const WORKERS: usize = 2;

enum HarnessOrder {
    Begin(Box<LoopSeed>),
    Serve(SessionId, Peer, Vec<u8>),
    State(Box<CoreState>, Vec<Arc<TopologyFact>>),
    Events(ServedEvents),
    Disconnect(SessionId, String),
    Rate(RateGrant),
    Stopping,
    Closed(SessionId),
}

/// The core's end. It ends with its connections, and so with the lead.
#[derive(Default)]
pub struct WorkerOrders {
    pub(crate) are_used: bool,
    pub(crate) movable: BTreeSet<SessionId>,
    served: BTreeMap<SessionId, usize>,
    moved: usize,
    known: Option<CoreState>,
    /// Of the workers that have begun.
    inboxes: BTreeMap<usize, VecDeque<HarnessOrder>>,
    /// The worker that has borrowed the connections.
    pub(crate) running: Option<usize>,
}

impl WorkerOrders {
    /// How many connections have moved to a worker in this lead.
    pub fn moved(&self) -> usize {
        self.moved
    }

    pub(crate) fn served_count(&self) -> usize {
        self.served.len()
    }

    pub(crate) fn has_begun(&self) -> bool {
        self.running.is_none() && self.known.is_some()
    }

    /// Whether the event loop that runs now has this connection.
    pub(crate) fn is_own(&self, session: SessionId) -> bool {
        self.served.get(&session).copied() == self.running && !self.movable.contains(&session)
    }

    fn order(&mut self, worker: usize, order: HarnessOrder) {
        self.inboxes.entry(worker).or_default().push_back(order);
    }

    pub(crate) fn pass(&mut self, view: CoreView<'_>, all: &mut Vec<Event>, stored: &dyn Records) {
        let facts = Vec::from_iter(all.iter().filter_map(|event| match event {
            Event::Changed(fact) => Some(Arc::clone(fact)),
            _ => None,
        }));
        if !(self.known.as_ref()).is_some_and(|known| view.is_unchanged_since(known)) {
            self.known = Some(view.to_state());
            for inbox in self.inboxes.values_mut() {
                inbox.push_back(HarnessOrder::State(view.to_state().into(), facts.clone()));
            }
        }
        let mut passed = BTreeMap::<usize, ServedEvents>::new();
        for event in std::mem::take(all) {
            match event
                .session()
                .and_then(|it| self.served.get_key_value(&it))
            {
                Some((session, to)) => {
                    _ = passed.entry(*to).or_default().push(*session, event, stored)
                }
                None => all.push(event),
            }
        }
        for (worker, events) in passed {
            self.order(worker, HarnessOrder::Events(events));
        }
    }

    pub(crate) fn disconnect(&mut self, session: SessionId, reason: &str) -> bool {
        let worker = self.served.get(&session).filter(|_| self.running.is_none());
        let order = HarnessOrder::Disconnect(session, reason.to_owned());
        worker.copied().map(|it| self.order(it, order)).is_some()
    }

    pub(crate) fn grant(&mut self, grant: RateGrant) {
        if let Some(worker) = self
            .served
            .get(&grant.session)
            .filter(|_| self.running.is_none())
        {
            self.order(*worker, HarnessOrder::Rate(grant));
        }
    }

    pub(crate) fn closed(&mut self, session: SessionId) {
        self.movable.remove(&session);
        if let Some(worker) = self.served.remove(&session) {
            self.order(worker, HarnessOrder::Closed(session));
        }
    }

    pub fn stopping(&mut self) {
        for inbox in self.inboxes.values_mut() {
            inbox.push_back(HarnessOrder::Stopping);
        }
    }
}

/// Stands in for random numbers. Its clones share one count, so no two loops or leads make the same name.
#[derive(Clone, Default)]
pub struct CountedEntropy(Rc<Cell<u64>>);

impl CountedEntropy {
    pub(crate) fn source(&self) -> impl FnMut() -> u64 + use<> {
        let count = Rc::clone(&self.0);
        move || count.replace(count.get() + 1) + 1
    }
}

pub struct HarnessWorkers<A> {
    workers: [Option<HarnessWorker<A>>; WORKERS],
    entropy: CountedEntropy,
}

struct HarnessWorker<A> {
    event_loop: EventLoop<TrunkEngine, HarnessConnections, A>,
    /// The core has not taken them.
    batches: Vec<CommandBatch>,
}

type Core<E, A> = EventLoop<E, HarnessConnections, A>;

impl<A: AccessControl + Default> HarnessWorkers<A> {
    pub fn new(entropy: CountedEntropy) -> HarnessWorkers<A> {
        HarnessWorkers {
            workers: Default::default(),
            entropy,
        }
    }

    /// Must follow a turn of the core. Runs each worker and executes its batch, unless `is_late` puts that off. Returns
    /// whether there was work, or still is.
    pub fn turn<E: Engine>(
        &mut self,
        core: &mut Core<E, A>,
        mut is_late: impl FnMut() -> bool,
    ) -> Result<bool, E::Error> {
        core.connections.workers.are_used = true;
        move_connections(core);
        let had_work = self.has_work(core);
        for (number, worker) in self.workers.iter_mut().enumerate() {
            if !core.connections.workers.inboxes.contains_key(&number) {
                *worker = None;
            } else if !is_late() {
                HarnessWorker::run(worker, number, core, &self.entropy);
            }
            if let Some(worker) = worker.as_mut().filter(|it| !it.batches.is_empty())
                && !is_late()
            {
                core.submit()?;
                for batch in worker.batches.drain(..) {
                    core.submit_served(batch)?;
                }
                core.must_advance = true;
            }
        }
        Ok(had_work || core.must_advance || self.has_work(core))
    }

    /// Runs each worker that has begun, and leaves its batch waiting.
    pub fn run_alone<E: Engine>(&mut self, core: &mut Core<E, A>) {
        for number in Vec::from_iter(core.connections.workers.inboxes.keys().copied()) {
            HarnessWorker::run(&mut self.workers[number], number, core, &self.entropy);
        }
    }

    /// Whether anything is on its way between the core and a worker.
    pub fn has_work<E: Engine>(&self, core: &Core<E, A>) -> bool {
        let inboxes = &core.connections.workers.inboxes;
        inboxes.iter().any(|(number, orders)| {
            let worker = self.workers[*number].as_ref();
            !orders.is_empty()
                || worker.is_some_and(|it| {
                    let own = &it.event_loop;
                    !it.batches.is_empty() || !own.commands.is_empty() || own.has_waiting_input()
                })
        })
    }

    pub fn deadline(&self) -> Option<Millis> {
        let loops = self.workers.iter().flatten();
        loops.filter_map(|it| it.event_loop.deadline()).min()
    }

    pub fn frontends(&mut self) -> impl Iterator<Item = &mut Box<dyn Frontend>> {
        let loops = self.workers.iter_mut().flatten();
        loops.flat_map(|it| it.event_loop.frontends.each())
    }
}

fn move_connections<E: Engine, A: AccessControl>(core: &mut Core<E, A>) {
    for session in core.connections.workers.movable.clone() {
        core.connections.workers.movable.remove(&session);
        let peer = core.connections.get(session).and_then(|it| it.peer);
        let export = |peer| Some((peer, core.export(session, WorkerReach::ThisLead)?));
        let Some((peer, state)) = peer.and_then(export) else {
            core.connections.resume(session);
            continue;
        };
        let worker = core.connections.workers.moved % WORKERS;
        if !core.connections.workers.inboxes.contains_key(&worker) {
            core.inform_workers();
            let seed = core.seed(session).expect("it has exported a connection");
            let orders = &mut core.connections.workers;
            orders.known = Some(seed.state().clone());
            orders.order(worker, HarnessOrder::Begin(seed.into()));
        }
        let orders = &mut core.connections.workers;
        orders.moved += 1;
        orders.served.insert(session, worker);
        orders.order(worker, HarnessOrder::Serve(session, peer, state));
    }
}

impl<A: AccessControl + Default> HarnessWorker<A> {
    fn run<E: Engine>(
        slot: &mut Option<HarnessWorker<A>>,
        number: usize,
        core: &mut Core<E, A>,
        entropy: &CountedEntropy,
    ) {
        let inboxes = &mut core.connections.workers.inboxes;
        let mut orders = inboxes.insert(number, VecDeque::new()).unwrap_or_default();
        if let Some(HarnessOrder::Begin(_)) = orders.front()
            && let Some(HarnessOrder::Begin(seed)) = orders.pop_front()
        {
            *slot = Some(HarnessWorker::new(*seed, number, entropy));
        }
        let worker = slot.as_mut().expect("it has begun");
        core.connections.workers.running = Some(number);
        worker.swap_with(core);
        let own = &mut worker.event_loop;
        (own.now, own.ahead_ms, own.clocks) = (core.now, core.ahead_ms, core.clocks);
        for order in orders {
            match order {
                HarnessOrder::Begin(_) => unreachable!("it is the first"),
                HarnessOrder::Serve(session, peer, state) => {
                    own.import(session, peer, &state);
                    own.connections.resume(session);
                }
                HarnessOrder::State(state, facts) => own.follow_core(*state, &facts),
                HarnessOrder::Events(events) => own.receive_events(events),
                HarnessOrder::Disconnect(session, reason) => own.disconnect(session, &reason),
                HarnessOrder::Rate(grant) => own.rate_granted(grant),
                HarnessOrder::Stopping => own.stopping(),
                HarnessOrder::Closed(session) => own.closed(session),
            }
        }
        let Ok(()) = own.begin_turn(TrunkEngine::alarms);
        while own.next_to_read().is_some() {}
        own.collect();
        if worker.batches.is_empty() {
            let Ok(_) = own.submit();
            worker.batches = own.engine.take_batches();
        }
        worker.swap_with(core);
        core.connections.workers.running = None;
        for request in worker.event_loop.take_rate_requests() {
            core.rate_requested(request);
        }
    }

    fn new(seed: LoopSeed, number: usize, entropy: &CountedEntropy) -> HarnessWorker<A> {
        let (connections, count) = (HarnessConnections::default(), entropy.source());
        let mut event_loop = EventLoop::of_worker(seed, connections, A::default(), count);
        event_loop.last_consumer = ConsumerId::start_of(ReactorId::new(number as u16 + 1));
        HarnessWorker {
            event_loop,
            batches: Vec::new(),
        }
    }

    fn swap_with<E>(&mut self, core: &mut Core<E, A>) {
        std::mem::swap(&mut self.event_loop.connections, &mut core.connections);
        std::mem::swap(&mut self.event_loop.access, &mut core.access);
    }
}
