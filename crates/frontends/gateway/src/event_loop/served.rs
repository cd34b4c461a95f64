//! What the event loops of the core and of a worker do for [served](crate::served) connections.

use std::sync::Arc;

use broker::command_batch::CommandBatch;
use broker::event::Event;
use broker::id::{NamespaceId, SessionId};
use broker::memory::TransitCharge;
use broker::topology::TopologyFact;
use broker::work::cost;

use super::{AccessControl, ConnectionBuffers, Engine, EventLoop};
use crate::frontend::{FrontendKind, Peer};
use crate::frontends::Frontends;
use crate::publish_rates::PublishRates;
use crate::served::{CoreState, CoreView, LoopSeed, ServedEvents, TrunkEngine, WorkerReach};

impl<E: Engine, C: ConnectionBuffers, A: AccessControl> EventLoop<E, C, A> {
    /// Takes a connection from its front end, for a worker. `None`: it stays here. The commands that it has given so
    /// far must be executed before those of the worker.
    pub fn export(&mut self, session: SessionId, to: WorkerReach) -> Option<Vec<u8>> {
        let state = self.with_frontend(session, |it, cx| it.export(session, to, cx))?;
        self.forget(session);
        Some(state)
    }

    /// For the first connection that a worker gets. `None` if its front end exports no connection.
    pub fn seed(&mut self, session: SessionId) -> Option<LoopSeed> {
        let is_recording = self.is_recording();
        Some(LoopSeed {
            kind: FrontendKind::of_session(session)?,
            frontend: self.frontends.serving(session)?.seed()?,
            state: CoreState {
                topology: self.engine.topology().clone(),
                alarms: self.alarms,
                is_recording,
            },
        })
    }

    /// Executes the batch of a worker. [`EventLoop::submit`] must follow. Returns the number of stored messages.
    pub fn submit_served(&mut self, batch: CommandBatch) -> Result<usize, E::Error> {
        self.turns.rounds_spent += batch.len() as u64 * cost::COMMAND;
        let messages = self.execute(batch)?;
        self.connections.relieve(&mut self.commands);
        Ok(messages)
    }

    /// Must be called when something outside a step has changed what [`CoreState`] has.
    pub fn inform_workers(&mut self) {
        self.pass_to_workers(&mut Vec::new());
    }

    #[inline]
    pub(super) fn pass_to_workers(&mut self, events: &mut Vec<Event>) {
        if self.connections.has_serving_workers() {
            let is_recording = self.is_recording();
            let view = CoreView {
                topology: self.engine.topology(),
                alarms: self.alarms,
                is_recording,
                node: self.engine.own_node(),
            };
            (self.connections).pass_to_workers(view, events, self.engine.records());
        }
    }

    fn is_recording(&mut self) -> bool {
        self.engine.timeline_recorder().is_some_and(|it| it.is_on())
    }
}

impl<C: ConnectionBuffers, A: AccessControl> EventLoop<TrunkEngine, C, A> {
    /// The caller must set the time, and [`EventLoop::last_consumer`].
    pub fn of_worker(
        seed: LoopSeed,
        connections: C,
        access: A,
        entropy: impl FnMut() -> u64 + 'static,
    ) -> Self {
        let mut frontends = Frontends::default();
        frontends.insert(seed.kind, (seed.frontend)(), NamespaceId::DEFAULT);
        let engine = TrunkEngine::new(seed.state.clone());
        let mut event_loop = EventLoop::new(engine, connections, frontends, access, entropy);
        event_loop.turns.transit = Some(seed.state.topology.memory().add_worker());
        event_loop.rates = PublishRates::of_worker().into();
        event_loop.follow_core(seed.state, &[]);
        event_loop
    }

    /// An empty charge, for what the owner keeps of the input and of the batches.
    pub fn transit_charge(&self) -> TransitCharge {
        let transit = self.turns.transit.as_ref();
        transit.expect("a worker has its transit").charge()
    }

    /// Continues what [`EventLoop::export`] has returned.
    pub fn import(&mut self, session: SessionId, peer: Peer, state: &[u8]) {
        self.with_frontend(session, |it, cx| it.import(session, peer, state, cx));
    }

    /// `facts` are the changes of the topology since the last state.
    pub fn follow_core(&mut self, state: CoreState, facts: &[Arc<TopologyFact>]) {
        self.commands.set_recorded(state.is_recording);
        self.engine.follow(state, facts);
        self.set_alarms(self.engine.alarms());
        self.handle_events();
    }

    /// Passes events to the front end, and lets it write its answers.
    pub fn receive_events(&mut self, events: ServedEvents) {
        self.engine.receive(events);
        self.handle_events();
        self.finish();
    }

    /// Whether the input of a connection waits for a later turn, whether or not that is due.
    pub fn has_deferred_input(&self) -> bool {
        self.turns.input.waiting().len() > 0
    }

    /// Like [`EventLoop::submit`], but the commands go on collecting in the same batch.
    pub fn collect(&mut self) {
        self.offer_resumed();
        self.finish();
    }
}
