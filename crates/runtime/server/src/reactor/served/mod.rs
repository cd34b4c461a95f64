//! What the reactor does for [served](crate::net::served) connections. This file executes the batches and the reports
//! of their hosts.

mod gathering;
mod hosts;
mod moving;

use std::time::Instant;

use broker::command_batch::Command;
use broker::id::SessionId;
use gateway::event_loop::ConnectionBuffers;
use gateway::frontend::Connections;
use reattach::TrunkId;
use reattach::clients::ClientReport;

use super::lead::LeadPhase;
use super::{Reactor, blocking_alarms};
use crate::error::ServerError;
pub(super) use hosts::Reattachment;

impl Reactor {
    /// Executes at most one batch of each queue, while the turn has budget. It must follow a round, which has the
    /// earlier commands of their sessions. Returns the number of stored messages.
    pub(super) fn submit_queued(&mut self) -> Result<usize, ServerError> {
        let mut messages = 0;
        if !self.event_loop.connections.hosts.has_queues() || self.disk_is_behind() {
            return Ok(0);
        }
        for _ in self.event_loop.connections.workers.numbers() {
            let connections = &mut self.event_loop.connections;
            let Some((host, batch, waiting)) = connections.hosts.take_batch() else {
                break;
            };
            waiting.inspect(|worker| connections.workers.wake(*worker));
            // A message without a time to live must not arrive before it was received.
            self.event_loop.now = self.event_loop.now.max(batch.now);
            for commands in batch.commands {
                messages += self.event_loop.submit_served(commands)?;
            }
            for report in batch.reports {
                self.take_client_report(host, report);
            }
            messages += self.submit()?;
            if self.event_loop.is_turn_used() {
                break;
            }
        }
        Ok(messages)
    }

    pub(super) fn take_client_report(&mut self, host: TrunkId, report: ClientReport) {
        let connections = &mut self.event_loop.connections;
        match report {
            ClientReport::Restarted => {}
            // Later, an operator may have ended it.
            ClientReport::Traced(_) if matches!(self.phase, LeadPhase::Serving) => {}
            ClientReport::Traced(namespace) => connections.set_tracing(namespace, true),
            ClientReport::Known(entry, unsent_bytes) => self.add_entry(host, &entry, unsent_bytes),
            ClientReport::Ready {
                settings,
                last_number,
            } => self.take_readiness(host, settings, last_number),
            ClientReport::Progress {
                session,
                replaced_bytes,
                unsent_bytes,
            } => {
                connections
                    .change_output(session, |it| it.note_progress(replaced_bytes, unsent_bytes));
            }
            ClientReport::Held(session, true) => connections.pause_reading(session),
            ClientReport::Held(session, false) => connections.resume_reading(session),
            ClientReport::PeerClosed(session) => {
                if let Some(entry) = connections.of(session) {
                    entry.peer_closed = true;
                }
            }
            ClientReport::EndReason(session, reason) => {
                connections.set_end_reason(session, &reason);
            }
            ClientReport::Refusal(session, text) => {
                connections.log_refusal(session, format_args!("{text}"));
            }
            ClientReport::RefusedChange(session, change) => {
                connections.change_refused(session, change);
                // The audit log needs the entry, which may end with the next report.
                self.record_changes();
            }
            ClientReport::Closed(session, bytes) => self.remove_entry(host, session, bytes),
            ClientReport::Answer(question, answer) => {
                for (session, bytes) in &answer.transferred {
                    if let Some(entry) = connections.of(*session) {
                        (entry.received_bytes, entry.sent_bytes) = *bytes;
                    }
                }
                connections.hosts.answered(host, question, *answer);
            }
        }
    }

    fn remove_entry(&mut self, host: TrunkId, session: SessionId, bytes: (u64, u64)) {
        let connections = &mut self.event_loop.connections;
        let Some(mut is_paused) = connections.hosts.remove_client(host, session) else {
            return;
        };
        if let Some(slot) = connections.find(session)
            && let Some(entry) = connections.at(slot)
        {
            (entry.received_bytes, entry.sent_bytes) = bytes;
            is_paused |= entry.delivery_paused;
            // The audit log needs the entry for the changes of its last commands.
            self.record_changes();
            self.remove_connection(slot);
        }
        // The pause may have followed the end, and would be remembered for ever.
        if is_paused {
            (self.event_loop.commands).push(session, Command::End { token: None });
        }
    }

    /// The entry has left the table. If the host has not closed it, the session ends only with a later batch, and until
    /// then nobody would get its deliveries.
    pub(super) fn entry_closed(&mut self, host: TrunkId, session: SessionId) {
        self.event_loop.closed_at_worker(session);
        if self.event_loop.connections.hosts.cut(host, session) {
            self.event_loop.commands.push(session, Command::Pause);
        }
    }

    /// The lead goes on without the sessions of the hosts that have failed, or cannot be reached.
    pub(super) fn end_lost_hosts(&mut self) {
        for session in self.event_loop.connections.hosts.take_lost() {
            if session.worker().is_none() {
                self.event_loop.commands.push(session, Command::Dismiss);
                (self.event_loop.commands).push(session, Command::End { token: None });
            }
            let connections = &mut self.event_loop.connections;
            connections.set_end_reason(session, "the node that serves it has failed");
            if let Some(slot) = connections.find(session) {
                self.remove_connection(slot);
            }
        }
    }

    /// Must be called at the end of each turn that serves clients.
    pub(super) fn share_paces(&mut self) {
        let event_loop = &mut self.event_loop;
        if event_loop.connections.has_serving_workers() {
            let paces = event_loop.engine.node().publisher_paces(event_loop.now);
            event_loop.connections.hosts.share_paces(paces);
        }
    }

    /// Hosts must know what operators have changed before these are told that it is done.
    pub(super) fn share_operated_changes(&mut self) {
        if self.event_loop.connections.has_serving_workers()
            && self.mailbox.has_answers()
            && self.may_serve()
        {
            self.raise_alarms();
            self.event_loop.inform_workers();
            self.event_loop.connections.post_batches();
        }
    }

    /// Between two turns.
    pub(super) fn raise_alarms(&mut self) {
        let engine = &self.event_loop.engine;
        let alarms = blocking_alarms(&mut self.monitor, engine, Instant::now());
        self.event_loop.set_alarms(alarms);
    }
}
