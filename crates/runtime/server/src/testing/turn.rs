//! The turn of a simulated member, in the order of the reactor's. The simulation drives consensus before each half.

use std::sync::Arc;

use broker::id::Millis;
use engine::clock::since_boot;
use engine::{EngineError, EngineRole};
use gateway::event_loop::{AccessControl, Engine};
use gateway::frontend::Alarms;
use gateway::frontends::Frontends;
use gateway::served::WorkerQuestion;

use super::{SETTINGS_DIGEST, SimulatedNode};
use crate::net::closing::{CLOSES_MAX, Closing};
use crate::net::connection::SocketRead;
use crate::net::connection_table::ConnectionSlot;
use crate::net::owner::TableOwner;
use crate::net::served::core::{Gathering, HostReports, Moving};
use crate::net::served::host::{HostStart, LinkStart, ReattachingStart};
use crate::net::trunk::receiving::TrunkInput;
use crate::reactor::TRUNKS;

impl<A: AccessControl> SimulatedNode<A> {
    /// Reads, and executes what it has read.
    pub fn begin_turn(&mut self, now: Millis) -> Result<(), EngineError> {
        self.follow_engine();
        self.begin_serving_if_due();
        self.start_reattaching();
        self.route_clients();
        self.table().post_batches();
        let now = now.max(self.event_loop.now);
        (self.event_loop.now, self.table().now) = (now, now);
        self.table().workers.set_now(now);
        self.note_readiness();
        self.keep_hosts();
        if !self.may_serve() {
            return Ok(());
        }
        self.event_loop.begin_turn(|_| Alarms::NONE)?;
        self.read_ready();
        self.submit()?;
        self.submit_queued()?;
        self.submit_reattaching()?;
        self.event_loop.engine.commit_in_background();
        self.announce_changes();
        Ok(())
    }

    /// Writes.
    pub fn end_turn(&mut self) {
        self.follow_engine();
        if self.may_serve() {
            self.share_paces();
            let event_loop = &mut self.event_loop;
            event_loop.connections.flush(&mut event_loop.commands);
            self.move_connections();
            for session in self.event_loop.take_released() {
                let table = self.table();
                table.find(session).inspect(|slot| table.queue_read(*slot));
            }
            self.close_ended(CLOSES_MAX);
            self.linger();
        }
        self.table().post_batches();
    }

    fn may_serve(&self) -> bool {
        self.lead.is_some() && self.event_loop.engine.may_serve(since_boot())
    }

    fn follow_engine(&mut self) {
        let engine = &self.event_loop.engine;
        let replica = engine.replica().expect("a member");
        let term = (engine.role() == EngineRole::Leads).then(|| replica.term().0);
        let lease_end = replica.lease_end().unwrap_or_default();
        if self.lead.take_if(|(it, _)| Some(*it) != term).is_some() {
            self.share_node();
            self.cease_lead();
        }
        let begins = self.lead.is_none() && term.is_some();
        self.lead = self.lead.or(term.map(|it| (it, false)));
        self.share_node();
        if begins {
            self.event_loop.begin_lead(Frontends::default());
            self.begin_gathering();
        }
        self.table().set_lease_end(term.map(|_| lease_end));
    }

    fn share_node(&mut self) {
        if self.settings.reattaches {
            let (engine, workers) = (
                &mut self.event_loop.engine,
                &mut self.event_loop.connections.workers,
            );
            workers.set_leads(self.lead.is_some());
            workers.share_node(engine.node(), Vec::new());
            engine.forget_old_changes();
        }
    }

    fn begin_serving_if_due(&mut self) {
        if let Some((_, is_serving @ false)) = &mut self.lead
            && !self.event_loop.engine.node().is_deleting_outlived()
        {
            *is_serving = true;
            let commands = self.event_loop.commands.take();
            self.event_loop.begin_lead((self.settings.frontends)());
            self.event_loop.commands = commands;
        }
    }

    fn cease_lead(&mut self) {
        self.table().hosts.end();
        self.table().workers.end_queues();
        for connection in self.table().take_all() {
            if connection.session.worker().is_none() {
                self.close_with_lead(connection);
            }
        }
        self.end_trunks_with_lead();
        self.event_loop.begin_lead(Frontends::default());
    }

    fn start_reattaching(&mut self) {
        let (engine, workers) = (
            &self.event_loop.engine,
            &mut self.event_loop.connections.workers,
        );
        while let Some(worker) = workers.next_without_host()
            && self.settings.reattaches
            && matches!(engine.role(), EngineRole::Follows | EngineRole::Leads)
        {
            let first = self.first.at(WorkerQuestion::PROTOCOL);
            let link = LinkStart::Reattaching(ReattachingStart {
                frontend: first.and_then(|it| it.seed()).expect("it runs on workers"),
                settings: SETTINGS_DIGEST,
                member: engine.replica().expect("a member").number().0,
                timeouts: self.settings.timeouts,
                counts_churn: worker == 0,
                has_registered: Arc::clone(&self.has_registered),
                counters: Arc::clone(&self.relays.counters),
            });
            let start = HostStart {
                clock: self.clock.copy(),
                entropy: self.settings.entropy,
                limits: self.settings.limits.clone(),
                link,
            };
            workers.begin_host(worker, start, engine.node());
        }
    }

    fn note_readiness(&mut self) {
        let table = &mut self.event_loop.connections;
        for event in self.sockets.iter().filter_map(|it| it.take_event(None)) {
            match TRUNKS.contains(&event.token.0) {
                true => table.trunks.note_readiness(event),
                false => _ = table.note_readiness(ConnectionSlot(event.token.0 as u32), event),
            }
        }
        self.receive_batches();
    }

    fn read_ready(&mut self) {
        for slot in self.table().take_ready() {
            self.read(slot);
        }
        while let Some(session) = self.event_loop.next_to_read() {
            self.table().find(session).and_then(|slot| self.read(slot));
        }
    }

    fn read(&mut self, slot: ConnectionSlot) -> Option<()> {
        let event_loop = &mut self.event_loop;
        let connection = event_loop.connections.at(slot)?;
        connection.queued = false;
        let session = (connection.may_read(&self.settings.limits)).then_some(connection.session)?;
        if event_loop.connections.predecessors.holds(session) {
            return None;
        }
        let bytes_max = event_loop.read_bytes_max(session)?;
        let connection = event_loop.connections.at(slot)?;
        let is_in_scratch = connection.unread_is_short();
        match connection.read(&mut self.scratch, bytes_max) {
            SocketRead::WouldBlock => {}
            SocketRead::TlsFailed(_) => unreachable!("it has no TLS"),
            SocketRead::Closed => match &mut connection.pending_close {
                Some(ending) => ending.peer_closed = true,
                None => self.remove_connection(slot),
            },
            SocketRead::Bytes(count) => {
                if is_in_scratch {
                    connection.copy_unread(&self.scratch[..count]);
                }
                if connection.readable {
                    event_loop.left_input(session);
                }
                event_loop.offer_unread(session);
                event_loop.connections.queue_read(slot);
            }
        }
        Some(())
    }
}
