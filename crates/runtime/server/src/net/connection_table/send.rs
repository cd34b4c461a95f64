//! Writes to the sockets. While a socket is full, deliveries to its session are paused. What the sockets do not take
//! counts for the [bound of all connections](gateway::output_budget).

use std::time::Duration;

use broker::command_batch::{Command, CommandBatch};
use engine::clock::{instant, since_boot};
use gateway::frontend::{CloseMode, Connections};
use gateway::output_budget::FREE_OUTPUT_BYTES;

use super::{ConnectionSlot, ConnectionTable};
use crate::net::connection::SocketFlush;

/// This much is worth a system call. A buffer that grows further would be copied.
const EARLY_BYTES: usize = 128 << 10;
/// So many connections continue with a large body in one turn.
pub(crate) const PORTIONS_MAX: usize = 4;
/// After a write has failed, what the client had sent is still read for this long.
const LAST_INPUT_WAIT: Duration = Duration::from_secs(2);

impl ConnectionTable {
    /// Whether the next flush must not wait for a socket, because it continues with a large body.
    pub fn has_portions(&self) -> bool {
        !self.portions.is_empty() || self.trunks.has_line() || self.hosts.has_output(&self.trunks)
    }

    /// Whether a connection has got bytes to send since the last flush.
    pub fn has_new_output(&self) -> bool {
        !self.dirty.is_empty()
    }

    /// Sends all unsent bytes, as far as the sockets take them.
    pub fn flush(&mut self, commands: &mut CommandBatch) {
        for _ in 0..PORTIONS_MAX {
            let Some(slot) = self.portions.pop_front() else {
                break;
            };
            self.mark_dirty(slot);
        }
        for slot in self.take_dirty() {
            if let Some(connection) = self.at(slot) {
                connection.dirty = false;
                self.send(slot, commands);
            }
        }
        self.serve_lines(commands);
        self.post_batches();
    }

    /// Sends many unsent bytes early, and pauses deliveries if the socket is full: the
    /// next round would add more.
    pub(super) fn flush_full_outboxes(&mut self, commands: &mut CommandBatch) {
        let limit = self
            .limits
            .outbox_bytes
            .min(match self.output.is_rationing() {
                true => FREE_OUTPUT_BYTES,
                false => EARLY_BYTES,
            });
        for slot in self.take_dirty() {
            let Some(connection) = self.at(slot) else {
                continue;
            };
            connection.dirty = false;
            if connection.unsent() > limit {
                self.send(slot, commands);
            } else {
                self.mark_dirty(slot);
            }
        }
        self.serve_lines(commands);
        self.post_large_batches();
    }

    /// The next flush tries a write, even if the socket was full.
    pub(super) fn presume_writable(&mut self, slot: ConnectionSlot) {
        if let Some(connection) = self.slots[slot.0 as usize].connection.as_mut() {
            connection.presume_writable();
            self.mark_dirty(slot);
        }
    }

    /// `None`: no lease is needed.
    pub fn set_lease_end(&mut self, end: Option<Duration>) {
        self.lease_end = end;
        self.workers.set_lease_end(end);
    }

    /// Another node may lead by now, so nothing must be written.
    pub fn has_lost_lease(&self) -> bool {
        self.lease_end.is_some_and(|end| since_boot() >= end)
    }

    pub(super) fn send(&mut self, slot: ConnectionSlot, commands: &mut CommandBatch) {
        if self.has_lost_lease() {
            return self.mark_dirty(slot);
        }
        let Some(connection) = self.slots[slot.0 as usize].connection.as_mut() else {
            return;
        };
        let session = connection.session;
        let had_bodies = connection.fit_portions(&self.output);
        let flushed = connection.flush();
        connection.await_written(&self.limits);
        if self.workers.has_threads()
            && flushed == SocketFlush::All
            && connection.is_ready_for_worker()
            && !connection.awaits_move()
        {
            self.workers.carry(slot, connection);
        }
        let unsent = connection.unsent();
        if flushed == SocketFlush::Broken {
            let has_last_input = connection.is_carried()
                || connection.user.is_some() && connection.dialled.is_none();
            if has_last_input && !connection.is_carried() && connection.pending_close.is_none() {
                // The poll has not told of the reset yet.
                (connection.readable, connection.peer_closed) = (true, true);
                connection.is_reset = true;
                self.queue_read(slot);
            }
            self.close(session, CloseMode::Now);
            if let Some(ending) = self.at(slot).and_then(|it| it.pending_close.as_mut()) {
                ending.peer_closed = true;
                if has_last_input {
                    ending.deadline = instant() + LAST_INPUT_WAIT;
                }
            }
            return;
        }
        self.output.set_unsent(session, connection.counted_output());
        if had_bodies {
            self.output.set_bodies(session, connection.held_bodies());
        }
        if self.output.is_rationing() {
            connection.release_sent();
        }
        if !connection.delivery_paused && unsent > self.limits.outbox_bytes {
            connection.delivery_paused = true;
            commands.push(session, Command::Pause);
        } else if connection.delivery_paused && unsent <= self.limits.outbox_bytes / 2 {
            connection.delivery_paused = false;
            commands.push(session, Command::Resume);
        }
        let relieved =
            connection.backpressured && unsent <= connection.backpressure_bytes(&self.limits);
        if relieved {
            // An unauthenticated peer is read from only after the front end has consumed its unread
            // bytes.
            connection.backpressured = !connection.authenticated;
            self.resumed.push(session);
        }
        if flushed == SocketFlush::All {
            self.spare.keep(connection.take_drained());
        } else if flushed == SocketFlush::Portion && !self.portions.contains(&slot) {
            self.portions.push_back(slot);
        }
        self.continue_reading(session);
    }
}
