//! The RocketMQ front end: NameServer and broker with one dispatch table.
//!
//! A connection may send requests for a NameServer and for a broker on any port, since their codes
//! do not overlap. Requests are executed as they arrive and answered as results arrive, matched by
//! opaque number: no request blocks another one on the same connection.
//!
//! A [`connection`] reads, authenticates and dispatches the requests of one client. The [`coordinator`] has what all
//! connections share.
//!
//! - A **topic** is an address with partitions; its queues are the partitions. A **group** is a consumer group in the
//!   topology. Both are created on first use ([`coordinator::creation`]).
//! - A connection belongs to the **broker group** of its port ([`broker_groups`]), and sees only that group's
//!   queues of a topic. Clients and consumer groups are common to all.
//! - A request works in the **virtual host** of its user ([`connection::vhost`]). Shared tables know objects by their
//!   ids, or by [`vhost_keys`].
//! - [`produce`] stores messages, and [`consume`] delivers them.
//! - Transactions ([`transaction`]) work as in Apache: half messages in one internal partition,
//!   decisions in another; both are read at startup. They continue without the connection of the
//!   producer.
//! - [`clients`] and their subscriptions are in memory. The next lead begins with a copy of that [`soft_state`], and
//!   [`resume`]s their connections.
//! - The name server answers with routes, foreign brokers register here, and this broker registers with foreign name
//!   servers ([`registry`]).
//! - On a synchronous master, a response says whether a slave has the message. A slave only serves reads ([`slaves`]).
//! - [`admin`] changes and shows topics, groups, messages and the [`traffic`], and [`acl`] users and their
//!   permissions. [`tools`] has the other requests of `mqadmin`, and what they store. [`meters`] counts for
//!   the metrics of Apache's broker.
//!
//! Caveats: static and compaction topics are refused; see `docs/reference/limitations.md`.

pub(crate) mod acl;
mod admin;
mod broker_groups;
mod clients;
mod connection;
mod consume;
mod coordinator;
mod lost_access;
mod meters;
mod operated;
mod produce;
mod registry;
mod resume;
mod settings;
mod slaves;
mod soft_state;
mod tools;
mod traffic;
mod transaction;
mod vhost_keys;

use std::collections::BTreeSet;

use crate::coordinator::tables::TABLES;
use broker::event::{CommandAnswer, Event};
use broker::id::{Millis, NamespaceId, SessionId, Token};
use broker::refusal::{Refusal, ResourceKind};
use broker::topology::{Topology, TopologyFact};
use gateway::clock::{Clocks, SteadyTime};
use gateway::dial::DialFailure;
use gateway::frontend::{Context, DiskUsage, Frontend, FrontendHooks, Peer, Protocol};
use gateway::guard::SessionCommand;
use gateway::operated::FrontendTable;
use gateway::resume::Interruption;
use gateway::serving::{ServingNodes, SlaveProgress};
use gateway::shell::{Connection, Input, Service, Shell, Signal};

use connection::{ConnectionParts, RocketmqConnection, RocketmqScope};
use coordinator::RocketmqCoordinator;
use coordinator::creation::{ChangeWaiter, SETUP_SESSION};
use coordinator::pending::RocketmqContinuation;
use registry::Registrar;
use transaction::TRANSACTION_SESSION;

pub use resume::RemotingTracker;
pub use settings::{PullLimits, RocketmqSettings, SlaveReads};

/// Interval between checks for memberships, locks and registrations that were not renewed.
const SWEEP_MS: u64 = 10_000;

/// An internal session; its number is never used for a connection.
const fn own_session(number: u64) -> SessionId {
    Protocol::Rocketmq.session(SessionId::NUMBER_MAX - number)
}

/// Runs work of the coordinator with the names of a virtual host.
fn in_vhost<'c, T>(
    namespace: NamespaceId,
    cx: &mut Context<'c>,
    work: impl FnOnce(&mut Context<'c>) -> T,
) -> T {
    let outer = std::mem::replace(&mut cx.names, cx.topology.scope(namespace));
    let done = work(cx);
    cx.names = outer;
    done
}

/// The front end for all RocketMQ ports.
pub struct RocketmqFrontend {
    shared: RocketmqCoordinator,
    shell: Shell<RocketmqConnection>,
    /// `None` without foreign name servers.
    registrar: Option<Registrar>,
    next_sweep: SteadyTime,
    has_nodes: bool,
    is_stopping: bool,
}

impl RocketmqFrontend {
    pub fn new(settings: RocketmqSettings) -> RocketmqFrontend {
        RocketmqFrontend {
            registrar: Registrar::new(&settings),
            shared: RocketmqCoordinator::new(settings),
            shell: Shell::default(),
            next_sweep: SteadyTime(0),
            has_nodes: false,
            is_stopping: false,
        }
    }

    /// Has the generic shell compiled in this crate, for speed. The caller may be compiled for size.
    pub fn boxed(self) -> Box<dyn Frontend> {
        Box::new(self)
    }

    /// Runs `work` on one connection, unless it is closed.
    fn with<T>(
        &mut self,
        session: SessionId,
        cx: &mut Context<'_>,
        work: impl FnOnce(&mut ConnectionParts, &mut RocketmqScope<'_, '_>) -> T,
    ) -> Option<T> {
        let (shared, usual) = (&mut self.shared, cx.names);
        let done = self.shell.with(session, cx, |connection, state, cx| {
            let RocketmqConnection { caller, parts } = connection;
            work(
                parts,
                &mut RocketmqScope {
                    cx,
                    caller,
                    shared,
                    state,
                },
            )
        });
        cx.names = usual;
        done
    }

    /// Continues the request that waits for this result.
    fn command_done(
        &mut self,
        token: Token,
        result: Result<CommandAnswer, Refusal>,
        cx: &mut Context<'_>,
    ) {
        self.shared.lookups.release(token);
        self.shared.held_pulls.release(token);
        let Some(request) = self.shared.pending.done(token, &result) else {
            return;
        };
        let responder = request.responder;
        match request.continuation {
            RocketmqContinuation::Request(continuation) => {
                self.with(responder.session, cx, |connection, scope| {
                    scope.continue_request(responder);
                    connection.done(responder, continuation, result, scope);
                });
            }
            RocketmqContinuation::Shared(continuation) => {
                in_vhost(responder.identity.namespace, cx, |cx| {
                    self.shared.done(responder, continuation, result, cx)
                })
            }
        }
    }

    /// Continues what waits for the oldest topology change.
    fn change_answered(&mut self, result: Result<CommandAnswer, Refusal>, cx: &mut Context<'_>) {
        let Some(change) = self.shared.changes.take_answered(cx) else {
            return;
        };
        let refused = result
            .err()
            .map(|refusal| self.shared.change_refused(&refusal));
        for waiter in change.waiters {
            match waiter {
                ChangeWaiter::Retry(deferred) => {
                    let refused = refused.clone();
                    self.with(deferred.responder.session, cx, |connection, scope| {
                        scope.continue_request(deferred.responder);
                        connection.resume(deferred, &change.wanted.key, refused, scope);
                    });
                }
                ChangeWaiter::Respond(responder) => match &refused {
                    None => responder.done(cx),
                    Some(refused) => responder.refuse(refused, cx),
                },
                ChangeWaiter::Listed(part) => part.answered(refused.as_ref(), cx),
                ChangeWaiter::Nobody => {}
                ChangeWaiter::Transactions => in_vhost(change.namespace, cx, |cx| match &refused {
                    None => self.shared.recover_transactions(cx),
                    Some(_) => self.shared.retry_later(cx),
                }),
            }
        }
    }
}

impl FrontendHooks for RocketmqFrontend {
    fn dial_failed(&mut self, session: SessionId, failure: DialFailure, cx: &mut Context<'_>) {
        self.shared.relay.lost(session, failure.cause(), cx);
        if let Some(registrar) = &mut self.registrar {
            registrar.dial_failed(session, &failure, cx);
        }
    }

    fn nodes_changed(&mut self, nodes: &ServingNodes, cx: &mut Context<'_>) {
        self.shared.groups.set_nodes(nodes, &self.shared.settings);
        if !std::mem::replace(&mut self.has_nodes, true) {
            self.shared.warn_of_hidden_queues(cx);
        }
    }

    fn slaves_advanced(&mut self, progress: SlaveProgress) {
        self.shared.slaves = progress;
    }

    fn take_wanted_leader(&mut self, now: Millis) -> Option<String> {
        let wanted = self
            .shared
            .wanted_leader
            .take_if(|wanted| wanted.due <= now);
        wanted.map(|wanted| wanted.name)
    }

    fn disk_measured(&mut self, disk: DiskUsage) {
        self.shared.disk = Some(disk);
    }

    fn interrupt(
        &mut self,
        sessions: &BTreeSet<SessionId>,
        why: Interruption,
        cx: &mut Context<'_>,
    ) -> Vec<(SessionId, Vec<u8>)> {
        match why {
            Interruption::NextLead => self.resume_with_next_lead(sessions, cx),
            Interruption::Closing => {
                // A consumer tries again 3 s after an error, but only 33 s after silence.
                for (responder, kind) in self.take_polls(sessions) {
                    resume::answer(responder, kind, why, cx);
                }
                Vec::new()
            }
        }
    }
}

impl Service for RocketmqFrontend {
    const TABLES: &'static [FrontendTable<Self>] = TABLES;

    fn charge_tables(&mut self, topology: &Topology) {
        self.shared.locks.charge_to(topology);
        self.shared.halves.charge_to(topology);
    }

    fn shell(&self) -> &Shell<impl Connection> {
        &self.shell
    }

    fn shared_bytes(&self, session: SessionId) -> usize {
        self.shared.pending.bytes_of(session)
    }

    fn shell_mut(&mut self) -> &mut Shell<impl Connection> {
        &mut self.shell
    }

    fn drain_log(&mut self, lines: &mut Vec<String>) {
        lines.append(&mut self.shared.log_lines);
    }

    fn accept(&mut self, session: SessionId, peer: Peer, cx: &mut Context<'_>) {
        if self
            .registrar
            .as_mut()
            .is_some_and(|it| it.opened(session, peer))
            || self.shared.relay.opened(session, cx)
        {
            return;
        }
        self.shared.traffic.begin(cx.now);
        self.shared.load_tool_state(cx);
        self.shared.load_soft_state(cx);
        let connection = RocketmqConnection::new(session, peer, &self.shared, cx);
        if connection.caller.identity.is_authenticated() {
            cx.connections.core_mut().set_authenticated(session);
        }
        self.shared
            .connections
            .open(session, connection.caller.host);
        self.shell.insert(session, connection);
    }

    fn read(
        &mut self,
        session: SessionId,
        input: Input<'_>,
        cx: &mut Context<'_>,
    ) -> Option<usize> {
        let consumed = self.with(session, cx, |it, scope| it.receive(input, scope));
        consumed.or_else(|| {
            let Some(bytes) = input.next_frame(0, cx) else {
                return Some(0);
            };
            if let Some(consumed) = self.shared.relay.received(session, bytes, cx) {
                return Some(consumed);
            }
            let routes = &mut self.shared.registry.routes;
            Some(
                self.registrar
                    .as_mut()?
                    .received(session, bytes, routes, cx),
            )
        })
    }

    fn on_stop(&mut self, cx: &mut Context<'_>) {
        self.shared.soft_state.freeze();
        self.is_stopping = true;
        if let Some(registrar) = &mut self.registrar {
            registrar.stop(cx.steady_now());
        }
    }

    fn on_event(&mut self, session: SessionId, event: Event, cx: &mut Context<'_>) {
        match event {
            Event::Done { result, .. } if session == SETUP_SESSION => {
                self.change_answered(result, cx);
            }
            Event::Done { result, .. } if session == acl::ACL_SESSION => {
                self.shared.acl.answered(result.err(), cx)
            }
            Event::Done { .. } if soft_state::SESSIONS.contains(&session) => {
                self.shared.soft_state.written(session, cx);
            }
            Event::Done { token, result, .. } => self.command_done(token, result, cx),
            Event::Stored {
                token, message, at, ..
            } => {
                let Some(request) = self.shared.record_stored(token, message, at) else {
                    return;
                };
                let responder = request.responder;
                match request.continuation {
                    RocketmqContinuation::Request(continuation) => {
                        self.with(responder.session, cx, |connection, scope| {
                            scope.caller.select_broker_group(responder);
                            scope.enter(responder.identity.namespace);
                            connection.stored(responder, continuation, message, at, scope);
                        });
                    }
                    RocketmqContinuation::Shared(continuation) => {
                        in_vhost(responder.identity.namespace, cx, |cx| {
                            self.shared.stored(responder, continuation, cx)
                        })
                    }
                }
            }
            Event::Unroutable { token, message, .. } => {
                let record = cx.record(message);
                let name = record.map_or("", |record| record.envelope.address);
                let refusal = Refusal::NotFound {
                    kind: ResourceKind::Address,
                    name: name.into(),
                };
                self.command_done(token, Err(refusal), cx);
            }
            Event::Read { token, result, .. } => {
                self.shared.held_pulls.release(token);
                let time = || {
                    let (_, message) = result.messages.first()?;
                    Some(cx.record(*message)?.envelope.received)
                };
                let Some(request) = self.shared.pending.read(token, time) else {
                    return;
                };
                let responder = request.responder;
                match request.continuation {
                    RocketmqContinuation::Request(continuation) => {
                        self.with(responder.session, cx, |connection, scope| {
                            scope.continue_request(responder);
                            connection.read(responder, continuation, &result, scope);
                        });
                    }
                    RocketmqContinuation::Shared(continuation) => {
                        in_vhost(responder.identity.namespace, cx, |cx| {
                            self.shared.read(continuation, &result, cx)
                        })
                    }
                }
            }
            // This front end attaches no consumers to queues.
            Event::Deliver(_)
            | Event::Got { .. }
            | Event::Ready { .. }
            | Event::BrowseEnded { .. }
            | Event::Annotated { .. }
            | Event::Chunk { .. }
            | Event::Drained { .. }
            | Event::ActiveChanged { .. }
            | Event::Cancelled { .. }
            | Event::TimedOut { .. }
            | Event::Removed { .. }
            | Event::Changed(_) => {}
        }
    }

    fn on_topology(&mut self, fact: &TopologyFact, cx: &mut Context<'_>) {
        self.shared.update_tool_state(fact, cx);
        self.shared.consumer_changes.note(fact);
        if let TopologyFact::GroupSet { id, .. } | TopologyFact::GroupRemoved { id } = fact {
            self.shared.configs.forget(*id);
        }
        self.end_access(fact, cx);
    }

    fn on_signal(&mut self, session: SessionId, signal: Signal<'_>, cx: &mut Context<'_>) {
        let is_closed = matches!(signal, Signal::Closed);
        self.with(session, cx, |it, scope| it.on_signal(signal, scope));
        if is_closed {
            self.shared
                .relay
                .lost(session, "the connection has ended", cx);
            if let Some(registrar) = &mut self.registrar {
                registrar.closed(session, cx);
            }
            cx.commands
                .push(session, SessionCommand::End { token: None });
        }
    }

    /// Each request has its own signature, so a connection belongs to every user who has made one.
    fn sessions_of(&self, user: &str) -> Vec<SessionId> {
        self.shared.connections.used_by(user)
    }

    fn sessions_in(&self, namespace: NamespaceId, _cx: &Context<'_>) -> Vec<SessionId> {
        self.shell
            .sessions(|it| it.caller.vhosts.has_used(namespace))
    }

    fn on_tick(&mut self, cx: &mut Context<'_>) {
        self.shared.traffic.begin(cx.now);
        self.shared.load_tool_state(cx);
        self.shared.load_soft_state(cx);
        if self.next_sweep <= cx.steady_now() {
            self.next_sweep = cx.steady_now().plus(SWEEP_MS);
            self.shared.expire(cx);
            self.shared.relay.expire(cx);
        }
        self.continue_assignments(cx);
        self.shared.start_delayed_reads(cx);
        self.shared.expire_calls(cx);
        if !self.shared.is_slave() {
            self.shared.check_transactions(cx);
        }
        self.shared.save_soft_state(cx);
    }

    fn next_tick(&self, clocks: Clocks) -> Option<Millis> {
        let is_quiet = self.shell.iter().len() == 0 && self.shared.is_quiet();
        let sweep = (!is_quiet).then_some(self.next_sweep);
        let assignments = self.shared.registry.routes.deadline();
        let registrar = self.registrar.as_ref().and_then(Registrar::deadline);
        let own = sweep.into_iter().chain(assignments).chain(registrar);
        clocks.earliest(own.min(), self.shared.deadline(clocks))
    }

    fn before_batch_end(&mut self, cx: &mut Context<'_>) {
        self.check_waiting_consumers(cx);
        self.continue_surveys(cx);
        self.keep_registered(cx);
        self.shared.notify_changed_groups(cx);
        self.shared.save_soft_state(cx);
    }
}

const _: () = assert!(SETUP_SESSION.0 != TRANSACTION_SESSION.0);
