//! The orderly stop: the front ends close their sessions, unsent bytes are sent, everything appended is synced,
//! and a checkpoint is written for the next start. A leader hands over first.

use std::time::{Duration, Instant};

use gateway::event_loop::{Engine, EventLoop};
use gateway::frontend::{CloseMode, Connections};
use gateway::resume::Interruption;

use super::Reactor;
use super::lead::LeadPhase;
use crate::error::ServerError;
use crate::net::closing::Closing;
use crate::net::connection::Connection;
use crate::net::connection_table::ConnectionSlot;
use crate::net::dialling::Dials;

/// The stop waits this long for dead letters to reach their queues. The others stay in their old
/// queue and are moved after the next start.
const DEAD_LETTERS_WAIT: Duration = Duration::from_secs(5);
/// Interval of the checks during that wait.
const DEAD_LETTERS_POLL: Duration = Duration::from_millis(10);

/// The time in which front ends must close their internal connections.
const INTERNAL_WAIT: Duration = Duration::from_secs(1);

/// For relayed clients.
const STOP_REASON: &str = "broker forced connection closure with reason 'shutdown'";

impl Reactor {
    pub fn shut_down(mut self) -> Result<(), ServerError> {
        // A stop must end, also on a full disk.
        self.event_loop.engine.set_waits_for_space(false);
        self.listeners.clear();
        self.dials = Dials::default();
        self.discovery.set_groups(&[]);
        // After a panic, there is no front end for another one.
        while !self.contain_panics(Reactor::stop_serving)? {}
        self.store_local_offsets();
        self.replication = None;
        // Its sockets would keep the poll awake.
        self.cluster = None;
        while !self.event_loop.engine.can_close() {
            self.poll(None)?;
            self.event_loop.engine.complete()?;
        }
        // The next server reads the last changes as soon as the data directory is unlocked.
        drop(self.audit);
        let EventLoop { engine, now, .. } = self.event_loop;
        Ok(engine.close(now)?)
    }

    fn stop_serving(&mut self) -> Result<(), ServerError> {
        self.stop_relaying(STOP_REASON)?;
        match &self.cluster {
            Some(cluster) => self.leave_cluster(cluster.election_timeout()),
            None => self.finish_lead(),
        }
    }

    fn finish_lead(&mut self) -> Result<(), ServerError> {
        while matches!(self.phase, LeadPhase::Absent) {
            self.turn()?;
            self.advance_lead()?;
        }
        self.event_loop.engine.disable_slicing();
        self.event_loop.must_advance = true;
        self.event_loop.stopping();
        self.finish_commands()?;
        self.close_clients();
        self.close_ended(usize::MAX);
        self.await_internal_connections()?;
        self.linger_before_stop()?;
        self.update_now(None);
        self.finish_commands()?;
        self.finish_dead_letters()
    }

    /// Ends the sessions of a lead and hands it over, in ordinary turns: the peers must hear this node
    /// meanwhile. The next leader does what is left after `limit`.
    fn leave_cluster(&mut self, limit: Duration) -> Result<(), ServerError> {
        if self.may_serve() {
            let end = Instant::now() + limit;
            self.event_loop.stopping();
            self.event_loop.connections.hosts.lose_own();
            self.event_loop.must_advance = true;
            self.turn()?;
            self.close_clients();
            self.close_ended(usize::MAX);
            self.turn_until_applied(end)?;
            if self.may_serve() {
                self.event_loop.engine.settle_marks();
                self.turn_until_applied(end)?;
            }
            self.await_internal_connections()?;
        }
        let engine = &mut self.event_loop.engine;
        engine.with_replica(|replica, _| replica.begin_stop());
        let end = Instant::now() + 2 * limit;
        while Instant::now() < end
            && let Some(replica) = self.event_loop.engine.replica()
            && !replica.may_stop()
        {
            self.turn()?;
        }
        Ok(())
    }

    fn turn_until_applied(&mut self, end: Instant) -> Result<(), ServerError> {
        self.event_loop.must_advance = true;
        while self.may_serve()
            && Instant::now() < end
            && (self.event_loop.has_work() || !self.event_loop.engine.is_all_applied())
        {
            self.turn()?;
        }
        Ok(())
    }

    /// Lets the front ends end their conversations, such as the withdrawal from a name server.
    fn await_internal_connections(&mut self) -> Result<(), ServerError> {
        let end = Instant::now() + INTERNAL_WAIT;
        while self.event_loop.connections.has_internal() && self.may_serve() && Instant::now() < end
        {
            self.turn()?;
        }
        Ok(())
    }

    fn close_clients(&mut self) {
        self.interrupt(Interruption::Closing);
        let connections = &mut self.event_loop.connections;
        let slots: Vec<ConnectionSlot> = connections.slots().collect();
        for slot in slots {
            let ends_here = |it: &&mut Connection| !it.is_internal() && !it.is_served();
            if let Some(connection) = connections.at(slot).filter(ends_here) {
                let session = connection.session;
                connections.set_end_reason(session, "the server stops");
                connections.close(session, CloseMode::AfterFlush);
            }
        }
    }

    /// Submits the remaining commands and commits the log.
    fn finish_commands(&mut self) -> Result<(), ServerError> {
        self.event_loop.submit()?;
        self.event_loop.commit()?;
        self.record_changes();
        self.flush();
        Ok(())
    }

    /// Waits until dead letters have reached their queues, including those that must be read from
    /// disk first.
    fn finish_dead_letters(&mut self) -> Result<(), ServerError> {
        let limit = Instant::now() + DEAD_LETTERS_WAIT;
        while self.event_loop.engine.is_dead_lettering() && Instant::now() < limit {
            self.poll(Some(DEAD_LETTERS_POLL))?;
            self.update_now(None);
            self.event_loop.complete()?;
            self.event_loop.must_advance = true;
            self.finish_commands()?;
        }
        Ok(())
    }
}
