//! Ends the connections of a table: at once, after their last input, or by [lingering](crate::net::linger).

use broker::command_batch::Command;
use broker::work::{TURN, cost};
use engine::clock::instant;
use gateway::frontend::CloseMode;

use crate::net::connection::Connection;
use crate::net::connection_table::ConnectionSlot;
use crate::net::connection_table::logins::WaitingLogins;
use crate::net::linger::WriteSide;
use crate::net::owner::{OwnerParts, TableOwner};

/// The sockets that one turn closes because their peers have, and again those that it closes for the front ends.
pub(crate) const CLOSES_MAX: usize = (TURN / cost::CLOSE) as usize;

impl<O: TableOwner> Closing for O {}

pub(crate) trait Closing: TableOwner {
    /// Closes the connections that were asked to close and are ready for it, at most `count_max`. Then lets the logins
    /// go on that have waited for them.
    fn close_ended(&mut self, count_max: usize) {
        self.close_ready(count_max);
        self.continue_logins();
    }

    fn close_ready(&mut self, count_max: usize) {
        let ending = self.table().take_closing();
        if ending.is_empty() {
            return;
        }
        let (now, limits) = (instant(), self.table().limits().clone());
        let count_min = self.table().count().checked_sub(count_max);
        for session in ending {
            let event_loop = self.event_loop();
            if Some(event_loop.connections.count()) <= count_min {
                // The next turn must follow at once.
                event_loop.must_advance = true;
                event_loop.connections.keep_closing(session);
                continue;
            }
            let Some(slot) = event_loop.connections.find(session) else {
                continue;
            };
            let awaits_turn = event_loop.awaits_turn(session);
            let Some(connection) = event_loop.connections.at(slot) else {
                continue;
            };
            let Some(ending) = connection.pending_close else {
                continue;
            };
            connection.await_written(&limits);
            let has_input =
                awaits_turn || now < ending.deadline && connection.expects_input(&limits);
            let is_over = connection.unsent() == 0 && ending.peer_closed || ending.deadline <= now;
            match ending.closing {
                // Its host has the socket, and closes it.
                _ if connection.is_served() => self.remove_connection(slot),
                // A client may write a burst and close at once. Its frames still get their turns.
                CloseMode::Now if ending.peer_closed && has_input => {
                    if !std::mem::replace(&mut connection.delivery_paused, true) {
                        event_loop.commands.push(session, Command::Pause);
                    }
                    event_loop.connections.keep_closing(session);
                }
                CloseMode::Now => self.remove_connection(slot),
                CloseMode::AfterFlush => self.start_lingering(slot, WriteSide::ClosesAfterFlush),
                CloseMode::AwaitPeer => self.start_lingering(slot, WriteSide::WaitsForPeer),
                CloseMode::Grace { .. } if is_over => self.remove_connection(slot),
                CloseMode::Grace { .. } => event_loop.connections.keep_closing(session),
            }
        }
    }

    /// Closes a connection at once and informs its front end.
    fn remove_connection(&mut self, slot: ConnectionSlot) {
        let parts = self.parts();
        let Some(mut connection) = parts.event_loop.connections.remove(slot) else {
            return;
        };
        connection.leave_poll(parts.watcher);
        connection.finish_close(parts.scratch);
        // Its member has failed. That must delete no durable auto-delete queue and count no failed delivery.
        if connection.is_cut() && connection.stage.is_open() {
            (parts.event_loop).dismiss(connection.session, "the node that relays it has failed");
        }
        self.notify_closed(&connection);
    }

    /// Informs the front end. Must be called once per connection.
    fn notify_closed(&mut self, connection: &Connection) {
        self.connection_closed(connection);
        let (event_loop, session) = (self.event_loop(), connection.session);
        match connection.entry() {
            Some(entry) => {
                event_loop.closed_at_worker(session);
                // If the host has not closed it, the session ends only with a later batch. Until then, nobody would
                // get its deliveries.
                if event_loop.connections.hosts.cut(entry.host, session) {
                    event_loop.commands.push(session, Command::Pause);
                }
            }
            None if connection.stage.is_open() => event_loop.closed(session),
            None => {}
        }
    }

    /// Ends the session of a connection, and keeps the socket until the peer has closed its side.
    fn start_lingering(&mut self, slot: ConnectionSlot, our_side: WriteSide) {
        let Some(mut connection) = self.table().take(slot) else {
            return;
        };
        connection.listener_place = None;
        self.notify_closed(&connection);
        (self.table().lingering).insert(slot, connection, our_side, instant());
    }

    /// Continues with the ready sockets, and closes those that are finished or timed out.
    fn linger(&mut self) {
        let OwnerParts {
            event_loop,
            scratch,
            ..
        } = self.parts();
        if event_loop.connections.has_lost_lease() {
            return;
        }
        for (slot, connection) in event_loop.connections.lingering.work(instant(), scratch) {
            self.release(slot, connection);
        }
        let table = self.table();
        let [_, at_hosts] = table.workers.lingering();
        (table.output).set_lingering(table.lingering.unsent_bytes() + at_hosts);
    }

    /// Closes the socket that lingers longest. `false`: there was none.
    fn release_oldest(&mut self) -> bool {
        let oldest = self.table().lingering.take_oldest();
        oldest.map(|(slot, it)| self.release(slot, it)).is_some()
    }

    fn release(&mut self, slot: ConnectionSlot, mut connection: Connection) {
        let parts = self.parts();
        connection.leave_poll(parts.watcher);
        connection.finish_close(parts.scratch);
        parts.event_loop.connections.free(slot);
    }

    /// Closes a connection whose lead has ended, so no front end is told. Without the lease, nothing more is written.
    fn close_with_lead(&mut self, mut connection: Connection) {
        let parts = self.parts();
        if parts.event_loop.connections.has_lost_lease() {
            connection.abort();
        }
        connection.leave_poll(parts.watcher);
        connection.finish_close(parts.scratch);
    }

    /// Must follow the end of all connections of a lead.
    fn end_trunks_with_lead(&mut self) {
        while let Some((slot, connection)) = self.table().lingering.take_oldest() {
            self.close_with_lead(connection);
            self.table().free(slot);
        }
        let table = self.table();
        // With the lease, a trunk still sends its last frames, and its member closes it.
        if table.has_lost_lease() {
            table.trunks = Default::default();
        }
        // Before the workers learn that no lease is needed any more.
        table.post_batches();
    }
}
