//! The order in which front ends and engine work. The server, the simulations and the tests all use
//! it, each with its own engine and connections.
//!
//! A turn:
//! - [`begin_turn`](EventLoop::begin_turn): completions of the log, alarms, timers, rations of deliveries
//! - new and closed connections, and new bytes of clients: as many as
//!   [`read_bytes_max`](EventLoop::read_bytes_max) allows
//! - [`next_to_read`](EventLoop::next_to_read): the input that has waited for its turn
//! - [`submit`](EventLoop::submit): rounds until there are no more commands, or the budget is used
//! - [`commit`](EventLoop::commit): sync the log; if that is done at once, submit the answers
//!
//! A round:
//! - offer the unread bytes of resumed connections
//! - let the front ends finish their command batch
//! - let the engine execute the batch
//! - pass its events to the front ends
//! - free what only these events needed
//!
//! Invariants:
//! - An event is delivered, or passed to [its worker](crate::served), before the engine executes the next batch, so
//!   that the event's records are still in memory.
//! - Every front end gets a change of the topology before the client that made it gets its answer.
//! - Front ends, unsubmitted commands and alarms belong to one lead of the engine:
//!   [`begin_lead`](EventLoop::begin_lead) replaces them together.
//! - [`Frontends::unfinished_call`] names a front end only while the engine cannot change.
//! - Sessions without a front end send commands through [`EventLoop::commands`] before `submit`, and
//!   get their answers in [`EventLoop::internal_events`]. They take part in the same rounds as
//!   clients, so that they cannot see or cause another order.

mod large_input;
mod limits;
mod memory;
mod output;
mod parts;
mod rates;
mod recording;
mod served;
mod turns;

use std::sync::Arc;

use broker::command_batch::{Command, CommandBatch};
use broker::event::Event;
use broker::id::{ConsumerId, Millis, NamespaceId, ReactorId, SessionId};
use broker::memory::BlockedPublishers;
use broker::node::PublisherPace;
use broker::shared_bytes::SharedBytes;
use broker::topology::FullNamespaces;
use broker::work::cost;

use crate::access::{Access, RightsDecision, RightsQuestion};
use crate::client_memory::ClientMemory;
use crate::clock::Clocks;
use crate::dial::DialFailure;
use crate::expiry::Expiries;
use crate::flow_watch::FlowWatch;
use crate::frontend::{
    Alarms, Context, DiskUsage, Frontend, Peer, ProcessMemory, UNAUTHENTICATED_BYTES_MAX,
};
use crate::frontends::Frontends;
use crate::guard::{Decisions, GuardedCommands, WaitEnd};
use crate::input_shares::InputShares;
use crate::input_turns::WaitingInput;
use crate::internal_event::{InternalEvent, RecordReaders};
use crate::output_budget::OutputBudget;
use crate::predecessors::has_names;
use crate::publish_rates::SharedRates;
pub use parts::{AccessControl, ConnectionBuffers, Engine};
use turns::Turns;

/// Rounds in one call of [`EventLoop::submit`]. Sockets must be polled in between.
const ROUNDS_MAX: usize = 16;
/// No more rounds follow if the events of internal sessions have more records than this: their owners
/// must be able to pause deliveries.
const INTERNAL_RECORDS_BYTES_MAX: usize = 1 << 20;

pub struct EventLoop<E, C, A> {
    pub engine: E,
    pub connections: C,
    /// Commands that were not submitted yet.
    pub commands: CommandBatch,
    /// Events of sessions without a front end. The owner of these sessions takes them.
    pub internal_events: Vec<InternalEvent>,
    pub record_readers: RecordReaders,
    /// The time of this turn.
    pub now: Millis,
    /// How far it is ahead of the system's clock, because that was set back.
    pub ahead_ms: u64,
    /// The node must be advanced even without commands.
    pub must_advance: bool,
    pub flow_watch: FlowWatch,
    pub rates: SharedRates,
    pub frontends: Frontends,
    pub access: A,
    pub clocks: Clocks,
    pub last_consumer: ConsumerId,
    alarms: Alarms,
    /// As the front ends know them.
    full: FullNamespaces,
    blocked: Arc<BlockedPublishers>,
    decisions: Decisions,
    shares: InputShares,
    expiries: Expiries,
    memory: ClientMemory,
    turns: Turns,
    entropy: Box<dyn FnMut() -> u64>,
}

impl<E: Engine, C: ConnectionBuffers, A: AccessControl> EventLoop<E, C, A> {
    /// `engine` has begun to lead. `entropy` returns 64 random bits.
    pub fn new(
        engine: E,
        connections: C,
        frontends: Frontends,
        access: A,
        entropy: impl FnMut() -> u64 + 'static,
    ) -> EventLoop<E, C, A> {
        EventLoop {
            commands: CommandBatch::charging(engine.topology().work()),
            memory: ClientMemory::new(engine.topology().memory()),
            engine,
            connections,
            internal_events: Vec::new(),
            record_readers: RecordReaders::All,
            now: Millis(0),
            ahead_ms: 0,
            must_advance: true,
            flow_watch: FlowWatch::default(),
            frontends,
            access,
            clocks: Clocks::default(),
            last_consumer: ConsumerId::start_of(ReactorId::SINGLE),
            alarms: Alarms::NONE,
            full: FullNamespaces::default(),
            blocked: Arc::default(),
            decisions: Decisions::default(),
            shares: InputShares::default(),
            rates: SharedRates::default(),
            expiries: Expiries::default(),
            turns: Turns::default(),
            entropy: Box::new(entropy),
        }
    }

    /// Must be called when the engine begins another lead. The sessions of the last lead are gone:
    /// the caller has dropped their connections without [`EventLoop::closed`].
    pub fn begin_lead(&mut self, frontends: Frontends) {
        self.frontends = frontends;
        self.commands = CommandBatch::charging(self.work());
        self.internal_events.clear();
        self.alarms = Alarms::NONE;
        self.full = FullNamespaces::default();
        self.blocked = Arc::default();
        self.decisions = Decisions::default();
        self.shares = InputShares::default();
        self.rates = SharedRates::default();
        self.expiries = Expiries::default();
        self.memory = ClientMemory::new(self.engine.topology().memory());
        self.turns = Turns::default();
        if let Some(budget) = self.connections.output_budget_mut() {
            budget.forget_all();
        }
        self.must_advance = true;
    }

    /// The raised alarms, as the front ends know them.
    pub fn alarms(&self) -> Alarms {
        self.alarms
    }

    /// Whether the next round has something to do, apart from unread bytes.
    pub fn has_work(&self) -> bool {
        self.must_advance || !self.commands.is_empty() || self.engine.has_work()
    }

    /// When the next turn is due if nothing else happens.
    pub fn deadline(&self) -> Option<Millis> {
        let interrupted = self.has_waiting_input().then_some(self.now);
        let output = self.connections.output_budget();
        let output = output.and_then(OutputBudget::deadline);
        let own = [
            self.engine.deadline(),
            self.shares.deadline(),
            self.rates.borrow().deadline(self.engine.topology()),
            self.expiries.deadline(self.ahead_ms),
            self.decisions.deadline(),
            self.memory_deadline(),
            interrupted,
            output.map(|at| self.clocks.to_broker(at)),
        ];
        own.into_iter()
            .flatten()
            .chain(self.frontends.deadline(self.clocks))
            .min()
    }

    /// [`EventLoop::now`] has skipped ahead with the system's clock. No client could act in that time, so
    /// it counts for none of their time limits. Must be called before the turn begins.
    pub fn time_skipped(&mut self, ms: u64) {
        self.engine.time_skipped(ms);
        self.clocks.skip(ms);
    }

    /// A turn without new connections and bytes. `false`: there was nothing to do. Connections
    /// without sockets report new bytes as resumed, so that this is all they need.
    pub fn turn(&mut self, alarms: impl FnOnce(&E) -> Alarms) -> Result<bool, E::Error> {
        let share = self.work().share();
        self.begin_turn(alarms)?;
        while let Some(session) = self.next_to_read() {
            self.turns.continued.push(session);
        }
        let submitted = self.submit()?;
        let committed = self.commit()?;
        let may_have_more = self.has_waiting_input() || self.work().has_used(share);
        Ok(submitted.or(committed).is_some() || may_have_more)
    }

    /// [`EventLoop::now`] must be set before. `alarms` returns those that are raised.
    pub fn begin_turn(&mut self, alarms: impl FnOnce(&E) -> Alarms) -> Result<(), E::Error> {
        self.complete()?;
        self.renew_budgets();
        self.set_alarms(alarms(&self.engine));
        while let Some((session, end)) = self.decisions.take_overdue(self.now) {
            self.end_wait(session, end);
        }
        self.for_each_frontend(|frontend, cx| {
            if frontend.deadline(cx.clocks).is_some_and(|at| at <= cx.now) {
                frontend.tick(cx);
            }
        });
        self.with_context(|frontends, cx| {
            while let Some(session) = cx.expiries.take_due(cx.now, cx.ahead_ms) {
                let frontend = frontends.enter(session, cx);
                (frontend.expect("every connection has a front end")).grants_expired(session, cx);
            }
        });
        let rates_due = self.rates.get_mut().deadline(self.engine.topology());
        if rates_due.is_some_and(|at| at <= self.now) {
            self.grant_due_rates();
        }
        self.check_output();
        self.check_memory();
        self.must_advance |= self.engine.deadline().is_some_and(|at| at <= self.now);
        Ok(())
    }

    #[inline]
    pub fn set_alarms(&mut self, alarms: Alarms) {
        if std::mem::replace(&mut self.alarms, alarms) != alarms {
            self.engine.set_alarm(alarms.any());
            self.must_advance = true;
            self.inform_workers();
            self.for_each_frontend(|frontend, cx| frontend.alarms_changed(alarms, cx));
        }
    }

    /// Takes what the log has finished.
    pub fn complete(&mut self) -> Result<(), E::Error> {
        self.must_advance |= self.engine.complete()?;
        Ok(())
    }

    /// Runs rounds until there are no more commands, at most [`ROUNDS_MAX`]. Returns the number of
    /// stored messages; `None` if there was nothing to do.
    pub fn submit(&mut self) -> Result<Option<usize>, E::Error> {
        let mut messages = None;
        for _ in 0..ROUNDS_MAX {
            let Some(stored) = self.round()? else {
                return Ok(messages);
            };
            messages = Some(messages.unwrap_or(0) + stored);
            self.connections.relieve(&mut self.commands);
            let records = self.internal_events.iter().map(InternalEvent::record_bytes);
            if records.sum::<usize>() > INTERNAL_RECORDS_BYTES_MAX || self.is_turn_used() {
                break;
            }
        }
        // The other rounds follow in the next turn.
        self.finish();
        Ok(messages)
    }

    /// Commits the log. If that finishes at once, clients are answered in the same turn. Returns
    /// the same as [`EventLoop::submit`].
    pub fn commit(&mut self) -> Result<Option<usize>, E::Error> {
        if !self.engine.commit() {
            return Ok(None);
        }
        self.complete()?;
        let messages = self.submit()?;
        self.engine.commit_in_background();
        Ok(messages)
    }

    pub fn disk_measured(&mut self, disk: DiskUsage) {
        self.for_each_frontend(|frontend, _| frontend.disk_measured(disk));
    }

    pub fn memory_measured(&mut self, memory: ProcessMemory) {
        self.for_each_frontend(|frontend, _| frontend.memory_measured(memory));
    }

    pub fn opened(&mut self, session: SessionId, peer: Peer) {
        self.with_frontend(session, |frontend, cx| frontend.opened(session, peer, cx));
    }

    /// A dial has ended without a connection. Must be called instead of [`EventLoop::opened`].
    pub fn dial_failed(&mut self, session: SessionId, failure: DialFailure) {
        self.with_frontend(session, |frontend, cx| {
            frontend.dial_failed(session, failure, cx);
        });
    }

    /// How many new bytes of a connection this turn may take. `None`: none, until
    /// [`EventLoop::take_released`] or [`EventLoop::next_to_read`] names it.
    pub fn read_bytes_max(&mut self, session: SessionId) -> Option<usize> {
        if self.engine.topology().has_publish_rates()
            && self.connections.is_reset(session)
            && self.free_last_input(session)
        {
            return None;
        }
        if self.decisions.holds(session) || !self.has_turn(session, WaitingInput::InSocket) {
            return None;
        }
        // Others wait for the upload that has the pass, so flow control must not slow it.
        let pace = if self.memory.line.has_pass(session) {
            PublisherPace::Free
        } else {
            self.engine.publisher_pace(session, self.now)
        };
        let affordable = self.affordable_bytes(session)?;
        Some(
            self.shares
                .begin_read(session, pace, self.now)?
                .min(affordable),
        )
    }

    /// A read has left bytes in the socket. Must be called before its bytes are passed on.
    pub fn left_input(&mut self, session: SessionId) {
        self.shares.left_input(session);
    }

    /// The connections that were not read, and may be read again. Must be called after each turn.
    pub fn take_released(&mut self) -> Vec<SessionId> {
        let pace = |session| self.engine.publisher_pace(session, self.now);
        let mut released = self.shares.release(self.now, pace);
        released.append(&mut self.turns.continued);
        released
    }

    /// Passes bytes of a connection to its front end. Returns how many were consumed.
    pub fn received(&mut self, session: SessionId, bytes: &[u8]) -> usize {
        if self.decisions.holds(session) || !self.has_turn(session, WaitingInput::Received) {
            return 0;
        }
        let earlier = self.commands.len();
        let (spent, backlog) = (self.work().spent(), self.commands.backlog());
        self.commands.begin_read(bytes.len());
        self.frontends.senders.add(session);
        let (consumed, is_turn_over) = self.with_frontend(session, |frontend, cx| {
            (frontend.received(session, bytes, cx), cx.is_turn_over())
        });
        self.charge_read(session, consumed, bytes.len() - consumed);
        if bytes.len() - consumed >= UNAUTHENTICATED_BYTES_MAX {
            self.expect_token(session);
        }
        let commands = (self.commands.len() - earlier) as u64;
        let keys = self.commands.price_of_keys(earlier, self.engine.topology());
        self.work()
            .charge(cost::READ + cost::bytes(consumed) + commands * cost::COMMAND + keys);
        let (spent, backlog) = (
            self.work().spent() - spent,
            self.commands.backlog() - backlog,
        );
        self.turns.input.count_read(session, spent, backlog);
        if is_turn_over && consumed < bytes.len() {
            self.interrupt(session);
        }
        let pace = self.engine.publisher_pace(session, self.now);
        let publishes = self.commands.publishes_after(earlier);
        let frontend = self.frontends.serving(session);
        let is_confirmed = move |token| frontend.is_none_or(|it| it.confirmed_tokens()(token));
        let confirmed = publishes.map(move |token| token.is_some_and(is_confirmed));
        if self
            .shares
            .end_read(session, (pace, self.now), consumed, confirmed)
        {
            self.commands.mark_flood(earlier);
        }
        consumed
    }

    /// Before the login, the buffer of a connection grows only if a token may have filled it.
    fn expect_token(&mut self, session: SessionId) {
        let topology = self.engine.topology();
        let token = self.access.access(topology, self.now).token_bytes_max();
        if let Some(core) = self.connections.as_core_mut().filter(|_| token > 0) {
            core.expect_frame(session, UNAUTHENTICATED_BYTES_MAX + token);
        }
    }

    /// Passes the unread bytes of a connection to its front end. Returns whether there were any.
    pub fn offer_unread(&mut self, session: SessionId) -> bool {
        let unread = self.connections.take_unread(session);
        if unread.len() >= SharedBytes::LARGE_BYTES {
            self.offer_large(session, unread);
            return true;
        }
        let has_unread = !unread.is_empty();
        let consumed = match unread.is_empty() {
            true => 0,
            false => self.received(session, &unread),
        };
        self.connections.keep_unread(session, unread, consumed);
        has_unread
    }

    /// The answer to an [`Access::ask`]. The connection may be closed.
    pub fn rights_decided(
        &mut self,
        session: SessionId,
        question: &RightsQuestion,
        decision: RightsDecision,
    ) {
        if let Some(end) = (self.decisions).answered(session, question, decision, self.now) {
            self.end_wait(session, end);
        }
    }

    /// Whether a connection waits for a backend, or has not gone on since the answer.
    pub fn awaits_decisions(&self) -> bool {
        self.decisions.open_questions() > 0 || self.turns.input.waiting().len() > 0
    }

    /// For tests: the last right that a front end has checked without a [rehearsal](crate::guard::Rehearsal).
    pub fn take_unrehearsed(&self) -> Option<RightsQuestion> {
        self.decisions.take_unrehearsed()
    }

    /// A connection waits no longer for decisions. Its input follows in the next turn.
    fn end_wait(&mut self, session: SessionId, end: WaitEnd) {
        if end == WaitEnd::Review {
            self.with_frontend(session, |it, _| it.decisions_expired(session));
            return;
        }
        if let WaitEnd::Close(reason) = end {
            self.with_frontend(session, |it, cx| it.dismiss(session, reason, cx));
        }
        // News holds no input, so it does not excuse the silence of a client.
        let has_held_input = end != WaitEnd::TryNewsAgain;
        if has_held_input {
            self.interrupt(session);
        }
        self.with_frontend(session, |frontend, cx| {
            if has_held_input {
                frontend.showed_life(session, cx);
            }
            frontend.rights_decided(session, cx);
        });
    }

    /// The connections whose [lease](crate::access::LoginLease) is revoked end in the next turn, as if their grants had
    /// expired. Returns their number.
    pub fn end_revoked_logins(&mut self) -> usize {
        self.expiries.expire_revoked()
    }

    /// A connection is closed. Must be called once for each.
    pub fn closed(&mut self, session: SessionId) {
        self.note_close(session);
        self.with_frontend(session, |frontend, cx| frontend.closed(session, cx));
        self.forget(session);
    }

    /// The same for a served connection. A lead that waits for its workers has no front ends yet.
    pub fn closed_at_worker(&mut self, session: SessionId) {
        self.note_close(session);
        self.forget(session);
    }

    fn note_close(&mut self, session: SessionId) {
        self.work().charge(cost::CLOSE);
        if let Some(recorder) = self.engine.timeline_recorder() {
            recorder.connection_closed(session);
        }
    }

    /// The front end no longer has the connection.
    fn forget(&mut self, session: SessionId) {
        self.shares.closed(session);
        (self.rates.get_mut()).forget(session, self.engine.topology(), self.now);
        self.expiries.leave(session);
        self.turns.input.closed(session);
        self.decisions.closed(session);
        self.memory.leave(session);
        if let Some(budget) = self.connections.output_budget_mut() {
            budget.forget(session);
        }
    }

    /// The id of a consumer whose session has no front end.
    pub fn new_consumer(&mut self) -> ConsumerId {
        self.with_context(|_, cx| cx.new_consumer())
    }

    /// Closes a connection because its node is drained or stops. That costs no more than a crash: see
    /// [`Command::Dismiss`].
    pub fn dismiss(&mut self, session: SessionId, reason: &str) {
        self.commands.push(session, Command::Dismiss);
        if !self.connections.disconnect_served(session, reason) {
            self.with_frontend(session, |it, cx| it.dismiss(session, reason, cx));
        }
    }

    /// Closes a connection for an operator.
    pub fn disconnect(&mut self, session: SessionId, reason: &str) {
        if !self.connections.disconnect_served(session, reason) {
            self.with_frontend(session, |it, cx| it.disconnect(session, reason, cx));
        }
    }

    /// Informs the broker and the front ends that the server stops.
    pub fn stopping(&mut self) {
        self.turns.is_stopping = true;
        self.commands
            .push(SessionId::default(), Command::DismissAll);
        self.for_each_frontend(|frontend, cx| frontend.stopping(cx));
    }

    /// Lines of the front ends for the operator's log since the last call.
    pub fn take_log_lines(&mut self) -> impl Iterator<Item = String> {
        let mut lines = Vec::new();
        self.lend_frontends(|event_loop| {
            for frontend in event_loop.frontends.each() {
                lines.append(&mut frontend.take_log_lines());
            }
        });
        lines.into_iter()
    }

    /// Executes one command batch. Returns the number of stored messages; `None` if there was
    /// nothing to do.
    fn round(&mut self) -> Result<Option<usize>, E::Error> {
        self.offer_resumed();
        self.finish();
        if !self.has_work() {
            return Ok(None);
        }
        let batch = self.commands.take();
        self.execute(batch).map(Some)
    }

    fn offer_resumed(&mut self) {
        for session in self.connections.take_resumed() {
            self.offer_unread(session);
        }
    }

    fn execute(&mut self, batch: CommandBatch) -> Result<usize, E::Error> {
        self.must_advance = false;
        let spent = self.work().spent();
        self.ration_deliveries();
        self.flow_watch.count(&batch, self.now);
        let messages = self.engine.step(batch, self.now)?;
        self.finish_recording();
        self.handle_events();
        self.turns.rounds_spent += self.work().spent() - spent;
        Ok(messages)
    }

    #[inline]
    fn handle_events(&mut self) {
        self.dispatch();
        self.follow_full_namespaces();
        self.follow_blocked_publishers();
    }

    /// Lets the front ends write what they collected.
    fn finish(&mut self) {
        self.with_context(|frontends, cx| frontends.finish(cx));
    }

    fn dispatch(&mut self) {
        let mut events = self.engine.take_events();
        self.pass_to_workers(&mut events);
        let mut internal = std::mem::take(&mut self.internal_events);
        let readers = std::mem::take(&mut self.record_readers);
        self.with_context(|frontends, cx| {
            let (mut rest, mut declined) = (events.drain(..), None);
            while let Some(event) = rest.next() {
                let Some(session) = event.session() else {
                    if let Event::Changed(fact) = &event {
                        frontends.for_each(cx, |frontend, cx| {
                            frontend.topology_changed(fact, cx);
                        });
                    }
                    continue;
                };
                if let Event::Done {
                    result: Err(refusal),
                    ..
                } = &event
                {
                    cx.topology.refused(session, refusal);
                }
                match frontends.enter(session, cx) {
                    Some(frontend) => frontend.event(event, cx),
                    None if readers == RecordReaders::All => {
                        internal.push(InternalEvent::new(event, cx.records).completed());
                    }
                    None if readers.contains(session) => {
                        internal.push(InternalEvent::new(event, cx.records));
                    }
                    None => internal.push(InternalEvent::from(event)),
                }
                if declined != Some(session)
                    && let [next @ (Event::Deliver(_) | Event::Stored { .. }), _, ..] =
                        rest.as_slice()
                    && next.session() == Some(session)
                    && let Some(frontend) = frontends.enter(session, cx)
                {
                    match frontend.take_run(session, rest.as_slice(), cx) {
                        0 => declined = Some(session),
                        taken => drop(rest.nth(taken - 1)),
                    }
                }
            }
        });
        self.internal_events = internal;
        self.record_readers = readers;
        self.engine.events_delivered(events);
    }

    pub fn for_each_frontend(&mut self, act: impl FnMut(&mut dyn Frontend, &mut Context<'_>)) {
        self.with_context(|frontends, cx| frontends.for_each(cx, act));
    }

    /// Calls the front end of a connection.
    pub fn with_frontend<R>(
        &mut self,
        session: SessionId,
        act: impl FnOnce(&mut dyn Frontend, &mut Context<'_>) -> R,
    ) -> R {
        self.with_context(|frontends, cx| {
            let frontend = frontends.enter(session, cx);
            act(frontend.expect("every connection has a front end"), cx)
        })
    }

    /// Runs code that takes front ends from [`EventLoop::frontends`] itself. A panic counts as that of the last one
    /// taken, so the code must not change the engine afterwards.
    pub fn lend_frontends<R>(&mut self, act: impl FnOnce(&mut Self) -> R) -> R {
        self.frontends.is_lending = true;
        let result = act(self);
        self.frontends.is_lending = false;
        self.frontends.end_call();
        result
    }

    fn with_context<R>(&mut self, act: impl FnOnce(&mut Frontends, &mut Context<'_>) -> R) -> R {
        let topology = self.engine.topology();
        let mut cx = Context {
            now: self.now,
            ahead_ms: self.ahead_ms,
            clocks: self.clocks,
            topology,
            names: topology.scope(NamespaceId::DEFAULT),
            commands: GuardedCommands::new(&mut self.commands),
            records: self.engine.records(),
            queue_report: &|queue| self.engine.queue_report(queue),
            queue_sizes: &|queue| self.engine.queue_sizes(queue),
            has_room_for_job: &|user| self.engine.has_room_for_job(user),
            log_end: &|| self.engine.log_end(),
            has_names: &|session| {
                self.engine
                    .own_node()
                    .is_some_and(|it| has_names(it, session))
            },
            connections: &mut self.connections,
            access: &self.access.access(topology, self.now),
            decisions: &self.decisions,
            entropy: &mut *self.entropy,
            last_consumer: &mut self.last_consumer,
            expiries: &mut self.expiries,
            memory: &mut self.memory,
            turns: &mut self.turns.input,
            rates: &self.rates,
            conversions: &self.turns.conversions,
            share: topology.work().share(),
            session: SessionId::default(),
        };
        let result = act(&mut self.frontends, &mut cx);
        self.frontends.end_call();
        result
    }
}
