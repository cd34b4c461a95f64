//! Measures the connections for the [account of memory](crate::client_memory), and acts on its verdicts.

use std::sync::Arc;

use broker::id::{Millis, SessionId};
use broker::limits_met::Limit;
use broker::memory::MemoryShortage;

use super::{AccessControl, ConnectionBuffers, Engine, EventLoop};
use crate::client_memory::{ReadVerdict, SWEEP_MS, SweptBytes, UploadVerdict};
use crate::frontend::CloseMode;
use crate::output_budget::OutputBudget;

const UPLOADS: Limit = Limit::set_by("uploads in memory", "limits.memory_bytes");
/// How often a line of uploads looks whether another one has given up the pass.
const OTHER_LINE_MS: u64 = 5;
/// How often input that waits for the transit looks whether that has room.
const TRANSIT_MS: u64 = 1;
const STALL_REASON: &str =
    "the message does not arrive, and others need its memory (limits.memory_bytes)";
const HELD_REASON: &str =
    "the message cannot be stored now, and other users need its memory (limits.memory_bytes)";

impl<E: Engine, C: ConnectionBuffers, A: AccessControl> EventLoop<E, C, A> {
    /// Must be called in each turn in which the server reads no client, so that no upload counts as stalled.
    pub fn excuse_uploads(&mut self) {
        self.memory.line.excuse();
    }

    /// Whether an upload waits for memory, or is read while others do.
    #[inline]
    pub fn has_upload_line(&self) -> bool {
        !self.memory.line.is_idle()
    }

    /// The connections that are not read because their uploads wait for memory.
    pub fn waiting_uploads(&self) -> Vec<SessionId> {
        self.memory.line.waiting()
    }

    /// Must follow the events of each step.
    #[inline]
    pub(super) fn follow_blocked_publishers(&mut self) {
        let blocked = self.engine.topology().blocked_publishers();
        if !Arc::ptr_eq(&self.blocked, blocked) {
            // A new lead has another copy of the same set.
            let before = std::mem::replace(&mut self.blocked, Arc::clone(blocked));
            if before != self.blocked {
                let alarms = self.alarms;
                self.must_advance = true;
                self.for_each_frontend(|frontend, cx| frontend.alarms_changed(alarms, cx));
            }
        }
    }

    /// How many bytes the memory allows a read to take. `None`: the connection waits in line.
    #[inline]
    pub(super) fn affordable_bytes(&self, session: SessionId) -> Option<usize> {
        if self.has_plenty_of_memory() {
            return Some(usize::MAX);
        }
        self.memory.read_bytes_max(session)
    }

    #[inline]
    fn has_plenty_of_memory(&self) -> bool {
        self.memory.line.is_idle() && self.engine.topology().memory().has_plenty()
    }

    #[inline]
    pub(super) fn charge_read(&mut self, session: SessionId, consumed: usize, unread: usize) {
        if let Some(transit) = &self.turns.transit {
            self.commands.charge_transit(transit);
        }
        let Some(frontend) = self.frontends.serving(session) else {
            return;
        };
        let (buffered, state) = (frontend.buffered_bytes(session), || {
            frontend.state_bytes(session)
        });
        let verdict = self
            .memory
            .after_read(session, (consumed, unread), buffered, state);
        self.follow_verdict(session, verdict);
    }

    #[inline]
    fn follow_verdict(&mut self, session: SessionId, verdict: ReadVerdict) {
        match verdict {
            ReadVerdict::Continue => {}
            ReadVerdict::Wait => self.engine.topology().limit_met(session, UPLOADS),
            ReadVerdict::Close => self.evict(session, MemoryShortage::TEXT),
        }
    }

    /// A server with plenty of memory does not wake up for a sweep.
    pub(super) fn memory_deadline(&self) -> Option<Millis> {
        if self.memory.line.is_due() {
            return Some(self.now);
        }
        if self.memory.line.awaits_transit() || self.input_awaits_transit() {
            return Some(self.now.plus(TRANSIT_MS));
        }
        if self.memory.line.awaits_other_line() {
            return Some(self.now.plus(OTHER_LINE_MS));
        }
        let is_needed = self.memory.needs_sweep() && !self.has_plenty_of_memory();
        is_needed.then(|| self.clocks.to_broker(self.memory.next_sweep))
    }

    #[inline]
    pub(super) fn check_memory(&mut self) {
        let now = self.clocks.to_steady(self.now);
        if self.memory.next_sweep <= now {
            self.memory.next_sweep = now.plus(SWEEP_MS);
            self.sweep();
        }
        let (line, account) = (&self.memory.line, self.engine.topology().memory());
        if line.is_due() || line.awaits_transit() && !account.is_transit_full() {
            let released = (self.memory).release(&self.held_uploads(), account.is_transit_full());
            self.turns.continued.extend(released);
        }
    }

    /// The connections in the line, and the one with its pass, whose messages the server does not take now. Sorted.
    fn held_uploads(&self) -> Vec<SessionId> {
        let topology = self.engine.topology();
        let mut sessions = self.memory.line.members();
        sessions.retain(|&session| {
            let is_barred = self.memory.holder(session).is_some_and(|it| {
                topology.is_full(it.namespace()) || self.blocked.contains(session, Some(it.user()))
            });
            let frontend = self.frontends.serving(session);
            is_barred
                || self.connections.is_read_paused(session)
                || frontend.is_some_and(|it| it.has_waiting_sends(session))
        });
        sessions
    }

    #[cold]
    fn sweep(&mut self) {
        if !std::mem::replace(&mut self.memory.charges_tables, true) {
            self.for_each_frontend(|frontend, cx| frontend.begin_charging(cx.topology));
        }
        let with_output = self.connections.output_budget().map(OutputBudget::sessions);
        for session in self.memory.begin_sweep(with_output.unwrap_or_default()) {
            let Some(frontend) = self.frontends.serving(session) else {
                continue;
            };
            let budget = self.connections.output_budget();
            let mut output = budget.map_or(0, |it| it.bytes_of(session));
            if output > 0 && self.connections.listener(session).is_grpc {
                // The translation charges its own buffers.
                output = self.connections.unsent(session);
            }
            let found = SweptBytes {
                buffered: frontend.buffered_bytes(session),
                state: frontend.state_bytes(session),
                output,
                read_ahead: self.connections.read_ahead_bytes(session),
                is_read_paused: self.connections.is_read_paused(session),
            };
            let verdict = self.memory.swept(session, found);
            self.follow_verdict(session, verdict);
        }
        // Their heartbeats are not read.
        for session in self.memory.line.waiting() {
            self.with_frontend(session, |frontend, cx| frontend.showed_life(session, cx));
        }
        if self.alarms.any() {
            self.excuse_uploads();
        }
        let pass = self.memory.line.pass_holder();
        let is_delayed = pass.is_some_and(|it| self.awaits_turn(it) || self.decisions.holds(it));
        let held = self.held_uploads();
        match self.memory.tick(&held, is_delayed) {
            Some(UploadVerdict::Stalled(session)) => self.evict(session, STALL_REASON),
            Some(UploadVerdict::Crowding(session)) => self.evict(session, HELD_REASON),
            None => {}
        }
    }

    /// The connection gets no time for an answer, because its memory is needed now.
    #[cold]
    fn evict(&mut self, session: SessionId, reason: &str) {
        self.engine.topology().limit_met(session, Limit::MEMORY);
        self.with_frontend(session, |frontend, cx| frontend.evict(session, reason, cx));
        self.connections.close(session, CloseMode::AfterFlush);
    }
}
