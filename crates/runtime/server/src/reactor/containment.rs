//! A panic in a front end ends the lead, not the process.
//!
//! The panic unwinds the whole turn, so neither the half-built command batch nor half-written output leaves the
//! reactor. All that a front end can change belongs to one lead, and is dropped with it: it sees the broker's state
//! only through shared references. [`FrontendPanics`](crate::reactor::frontend_panics::FrontendPanics) decides who
//! is refused afterwards. Every other panic goes on, and stops the node.
//!
//! On a worker, the panic of a front end ends only the connections of that worker (`served`).

use std::any::Any;
use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::time::Duration;

use broker::id::SessionId;
use cluster::{NOTE_BYTES_MAX, NoteTag};
use engine::clock::since_boot;
use gateway::frontend::{Connections, FrontendKind};
use gateway::frontend_call::FrontendCall;
use gateway::frontends::Frontends;
use gateway::internal_event::RecordReaders;

use super::Reactor;
use super::lead::LeadPhase;
use crate::error::ServerError;
use crate::net::closing::Closing;
use crate::net::connection::{Connection, READ_BYTES};
use crate::net::workers::WorkerPanic;
use crate::reactor::frontend_panics::{CAUSED_A_PANIC, PanicCause, PanickingClient};

#[derive(Default)]
pub(super) struct PanicContainment {
    /// The table has removed a connection when its front end learns of the end.
    last_closed: Option<(SessionId, PanickingClient)>,
    /// The front ends that this lead runs without.
    left_out: Vec<FrontendKind>,
}

impl PanicContainment {
    pub fn closed(&mut self, connection: &Connection) {
        self.last_closed = client_of(connection).map(|client| (connection.session, client));
    }

    pub fn closed_by_worker(&mut self, panic: &WorkerPanic) {
        let session = panic.call.and_then(|it| it.session);
        if let Some((session, (address, user))) = session.zip(panic.client.clone()) {
            let user = Some(Box::from(&*user));
            self.last_closed = Some((session, PanickingClient { address, user }));
        }
    }
}

impl Reactor {
    /// `false`: a front end has panicked in `work`, and the lead has ended.
    pub(super) fn contain_panics(
        &mut self,
        work: impl FnOnce(&mut Reactor) -> Result<(), ServerError>,
    ) -> Result<bool, ServerError> {
        let payload = match catch_unwind(AssertUnwindSafe(|| work(self))) {
            Ok(result) => return result.map(|()| true),
            Err(payload) => payload,
        };
        match self.event_loop.frontends.unfinished_call() {
            Some(call) => self.end_lead_after(call, &*payload).map(|()| false),
            None => resume_unwind(payload),
        }
    }

    #[cold]
    fn end_lead_after(&mut self, call: FrontendCall, payload: &dyn Any) -> Result<(), ServerError> {
        let broken = std::mem::take(&mut self.event_loop.frontends);
        let _ = catch_unwind(AssertUnwindSafe(|| drop(broken)));
        // The unwound functions had taken these.
        self.scratch.resize(2 * READ_BYTES, 0);
        self.event_loop.record_readers = RecordReaders::Only(BTreeSet::new());
        self.record_changes();

        self.record_panic(call, payload);
        match &mut self.cluster {
            None => self.end_single_lead(),
            Some(_) if matches!(self.phase, LeadPhase::Reading) => self.cease_reading(),
            Some(cluster) => {
                // The note leaves before any message of the election.
                let engine = &mut self.event_loop.engine;
                cluster.report(engine, self.monitor.alarms(), &self.closures, since_boot());
                engine.with_replica(|replica, _| {
                    // Without a successor that has everything, the members elect one.
                    let _ = replica.hand_over(None);
                    replica.lead_ended();
                });
                self.send_to_peers()?;
            }
        }
        self.mailbox.abandon_query();
        Ok(())
    }

    /// Refuses the cause from now on, also at the other members.
    pub(super) fn record_panic(&mut self, call: FrontendCall, payload: &dyn Any) {
        let client = call.session.and_then(|session| self.client(session));
        let query = self.mailbox.unfinished_query().map(PanicCause::Query);
        let cause = client.map(PanicCause::Client).or(query);
        let (panics, now) = (&mut self.event_loop.access.panics, self.event_loop.now);
        let panic = panics.record(call.frontend, cause.unwrap_or(PanicCause::Unknown), now);
        let text = payload.downcast_ref::<String>().map(String::as_str);
        let text = text.or(payload.downcast_ref::<&str>().copied());
        tracing::error!(panic = text, "alarm: {panic}. This is a bug of Troika");
        if let Some(cluster) = &mut self.cluster {
            cluster.set_note(NoteTag::Panics, panics.note(NOTE_BYTES_MAX));
        }
    }

    fn client(&mut self, session: SessionId) -> Option<PanickingClient> {
        match self.event_loop.connections.of(session) {
            Some(connection) => client_of(connection),
            None => {
                let (closed, client) = self.containment.last_closed.take()?;
                (closed == session).then_some(client)
            }
        }
    }

    /// Closes a connection that no front end knows yet, if it is refused.
    pub(super) fn refuses_after_panic(&mut self, session: SessionId) -> bool {
        let event_loop = &mut self.event_loop;
        let Some(connection) = event_loop.connections.of(session) else {
            return false;
        };
        let user = connection.local_user.as_ref().map(|user| &**user.id());
        let peer = connection.peer;
        let Some(frontend) = FrontendKind::of_session(session) else {
            return false;
        };
        let is_refused = self.containment.left_out.contains(&frontend)
            || (event_loop.access.panics).refuses_connection(
                (frontend, &peer),
                user,
                event_loop.now,
            );
        if is_refused {
            let reason = format!("connection closed: it is {CAUSED_A_PANIC}");
            self.reject(session, peer.remote, &reason);
        }
        is_refused
    }

    /// Removes the front ends that must not run in a new lead.
    pub(super) fn leave_out_refused(&mut self, frontends: &mut Frontends) {
        self.containment.left_out = self.refused_frontends();
        for frontend in &self.containment.left_out {
            frontends.remove(*frontend);
        }
    }

    fn refused_frontends(&self) -> Vec<FrontendKind> {
        let (panics, now) = (&self.event_loop.access.panics, self.event_loop.now);
        let is_refused = |it: &FrontendKind| panics.left_out_until(*it, now).is_some();
        FrontendKind::ALL.into_iter().filter(is_refused).collect()
    }

    /// Once per turn. A front end joins only a new lead, since it must see every change.
    pub(super) fn keep_refusals(&mut self) {
        self.learn_panics();
        if self.event_loop.access.panics.is_empty() || !matches!(self.phase, LeadPhase::Serving) {
            return;
        }
        if self.refused_frontends() != self.containment.left_out {
            self.renew_lead("a front end is turned on or off after a panic");
        }
    }

    /// How long a poll may block before a front end may run again.
    pub(super) fn refusal_timeout(&self) -> Option<Duration> {
        let (panics, now) = (&self.event_loop.access.panics, self.event_loop.now);
        let left_out = self.containment.left_out.iter();
        let ends = left_out.filter_map(|frontend| panics.left_out_until(*frontend, now));
        ends.min().map(|end| Duration::from_millis(end.since(now)))
    }

    fn learn_panics(&mut self) {
        let event_loop = &mut self.event_loop;
        let Some(replica) = event_loop.engine.replica() else {
            return;
        };
        let mut has_learned = false;
        for (member, report) in replica.reports() {
            let Some(note) = report.and_then(|it| it.notes.get(NoteTag::Panics)) else {
                continue;
            };
            for panic in (event_loop.access.panics).learn(member.number.0, note, event_loop.now) {
                tracing::error!("alarm from {}: {panic}", member.name);
                has_learned = true;
            }
        }
        if has_learned {
            self.close_refused();
        }
    }

    /// The client may have connected again before the note arrived.
    fn close_refused(&mut self) {
        for slot in self.event_loop.connections.slots() {
            let event_loop = &mut self.event_loop;
            if let Some(connection) = event_loop.connections.at(slot)
                && connection.stage.is_open()
                && let Some(client) = client_of(connection)
                && let (peer, user) = (&connection.peer, client.user.as_deref())
                && let Some(frontend) = FrontendKind::of_session(connection.session)
                && (event_loop.access.panics).refuses_connection(
                    (frontend, peer),
                    user,
                    event_loop.now,
                )
            {
                let session = connection.session;
                event_loop
                    .connections
                    .set_end_reason(session, CAUSED_A_PANIC);
                self.remove_connection(slot);
            }
        }
    }
}

/// `None` for a connection that the server has dialled.
fn client_of(connection: &Connection) -> Option<PanickingClient> {
    let user = connection.local_user.as_ref().map(|user| &**user.id());
    let user = user.or(connection.user.as_deref());
    let user = user.or(connection.client.as_ref().map(|client| client.user()));
    connection.dialled.is_none().then(|| PanickingClient {
        address: connection.peer.remote,
        user: user.map(Box::from),
    })
}
