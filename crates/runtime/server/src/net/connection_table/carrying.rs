//! The table's part of [trunks](crate::net::trunk). Without them, these functions do nothing.

use std::time::Duration;

use broker::command_batch::CommandBatch;
use broker::id::SessionId;
use gateway::frontend::Peer;

use super::{ConnectionSlot, ConnectionTable};
use crate::net::admission::Entrance;
use crate::net::connection::Connection;
use crate::net::trunk::end::TrunkEnd;
use crate::net::trunk::frame::{CarriedId, DamagedTrunkFrame, TrunkFrame};

impl ConnectionTable {
    /// Adds a client whose socket is at another member.
    pub(crate) fn insert_carried(
        &mut self,
        peer: Peer,
        trunk: TrunkEnd,
        id: CarriedId,
    ) -> SessionId {
        self.remote_count += 1;
        let create = |session, slot| Connection::of_trunk((session, slot), peer, trunk, id);
        let (_, session) = self.insert_with(peer, Entrance::Relay(peer.protocol), create);
        session
    }

    pub(crate) fn receive(
        &mut self,
        slot: ConnectionSlot,
        frame: TrunkFrame<'_>,
    ) -> Result<(), DamagedTrunkFrame> {
        let Some(connection) = self.at(slot) else {
            return self.lingering.receive(slot, frame);
        };
        if connection.receive(frame)? {
            self.mark_dirty(slot);
        }
        self.queue_read(slot);
        Ok(())
    }

    /// Lets the connections in line add parts, until the batches are full.
    pub(super) fn serve_lines(&mut self, commands: &mut CommandBatch) {
        while let Some(slot) = self.trunks.next_in_line() {
            if let Some(connection) = self.at(slot) {
                connection.call_from_line();
                self.send(slot, commands);
            }
        }
    }

    /// Sends the batches of all trunks.
    pub(crate) fn post_batches(&mut self) {
        self.post(false);
    }

    /// Sends those that let a worker go on with much, while this turn does.
    pub(crate) fn post_large_batches(&mut self) {
        self.post(true);
    }

    fn post(&mut self, only_large: bool) {
        if self.hosts.is_begun() && self.hosts.send(only_large, !self.has_lost_lease()) {
            self.workers.post_news();
        }
        self.workers.post(only_large);
        if !self.trunks.numbers().is_empty() && !self.has_lost_lease() {
            self.trunks.write(only_large);
        }
    }

    /// How long a poll may block for the sake of trunks.
    pub(crate) fn trunks_timeout(&self) -> Option<Duration> {
        match self.trunks.has_input() {
            true => Some(Duration::ZERO),
            false => self.workers.inline_timeout(),
        }
    }
}

#[cfg(test)]
mod tests;
