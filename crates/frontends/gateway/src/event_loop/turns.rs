//! Keeps a turn within its budget of [work](broker::work), and continues the connections that have waited.

use std::sync::Arc;

use broker::id::{Millis, SessionId};
use broker::memory::WorkerTransit;
use broker::work::{TURN, WorkAccount};
use formats::conversions::Conversions;

use super::{AccessControl, ConnectionBuffers, Engine, EventLoop};
use crate::guard::WaitEnd;
use crate::input_turns::{InputTurns, WaitingInput};

/// The heartbeats of a waiting connection are not read, so it counts as alive at this interval.
const LIFE_INTERVAL_MS: u64 = 250;

#[derive(Default)]
pub(super) struct Turns {
    pub input: InputTurns,
    pub conversions: Conversions,
    /// The connections that have gone on in this turn. Their sockets may be read again.
    pub continued: Vec<SessionId>,
    /// The work of the engine and its events in this turn.
    pub rounds_spent: u64,
    /// The last commands of a server that stops have no budget.
    pub is_stopping: bool,
    /// Set in a worker.
    pub transit: Option<WorkerTransit>,
    next_life: Millis,
}

impl<E: Engine, C: ConnectionBuffers, A: AccessControl> EventLoop<E, C, A> {
    pub fn work(&self) -> &WorkAccount {
        self.engine.topology().work()
    }

    /// Whether the rounds have used the budget of this turn.
    pub fn is_turn_used(&self) -> bool {
        self.turns.rounds_spent >= TURN && !self.turns.is_stopping
    }

    /// Whether the input of a connection waits only for the next turn.
    pub fn has_waiting_input(&self) -> bool {
        self.turns.input.is_due(self.backlog()) && self.has_transit_room()
    }

    /// Whether the input of a connection may wait for room in the transit.
    pub(super) fn input_awaits_transit(&self) -> bool {
        self.turns.transit.is_some() && self.turns.input.is_due(self.backlog())
    }

    #[inline]
    fn has_transit_room(&self) -> bool {
        self.turns
            .transit
            .as_ref()
            .is_none_or(WorkerTransit::has_room)
    }

    /// Whether the input of this connection waits in line.
    pub fn awaits_turn(&self, session: SessionId) -> bool {
        self.turns.input.is_waiting(session)
    }

    /// Continues the connections that have waited, until it finds one whose socket the caller may read now. Each turn
    /// must call it until it returns `None`.
    pub fn next_to_read(&mut self) -> Option<SessionId> {
        loop {
            if !self.has_transit_room() {
                self.turns.input.lack_room();
                return None;
            }
            let (session, input) = self.turns.input.call_next(self.backlog())?;
            if input == WaitingInput::InSocket {
                return Some(session);
            }
            self.turns.continued.push(session);
            if !self.offer_unread(session) {
                // The front end may have kept frames.
                self.received(session, &[]);
            }
        }
    }

    /// A login waits no longer for its [predecessors](crate::predecessors).
    pub fn predecessors_ended(&mut self, session: SessionId) {
        self.end_wait(session, WaitEnd::TryAgain);
    }

    pub(super) fn renew_budgets(&mut self) {
        self.turns.rounds_spent = 0;
        self.turns.input.begin_turn();
        self.turns.conversions.trim();
        if self.now >= self.turns.next_life {
            self.turns.next_life = self.now.plus(LIFE_INTERVAL_MS);
            for session in Vec::from_iter(self.turns.input.waiting()) {
                self.with_frontend(session, |frontend, cx| frontend.showed_life(session, cx));
            }
        }
    }

    /// Whether this turn handles the input of a connection. If not, the connection waits in line.
    pub(super) fn has_turn(&mut self, session: SessionId, input: WaitingInput) -> bool {
        // What is read already takes its memory in any case.
        let is_admitted = self.turns.input.admits(session, self.backlog())
            && (input == WaitingInput::Received
                || self.has_transit_room() && !self.turns.input.would_overtake(session));
        if !is_admitted {
            self.turns.input.wait(session, self.user_of(session), input);
        }
        is_admitted
    }

    pub(super) fn interrupt(&mut self, session: SessionId) {
        self.turns.input.interrupt(session, self.user_of(session));
    }

    fn user_of(&self, session: SessionId) -> Option<Arc<str>> {
        self.frontends.serving(session)?.user_of(session).cloned()
    }

    fn backlog(&self) -> u64 {
        self.work().backlog() + self.commands.backlog()
    }
}
