//! Executes the batches of queues, and the reports of all hosts.

use broker::command_batch::Command;
use broker::id::SessionId;
use engine::EngineError;
use gateway::event_loop::ConnectionBuffers;
use gateway::frontend::Connections;
use reattach::TrunkId;
use reattach::clients::ClientReport;

use super::Gathering;
use crate::net::closing::Closing;
use crate::net::owner::TableOwner;

impl<O: TableOwner> HostReports for O {}

pub(crate) trait HostReports: TableOwner {
    /// Executes at most one batch of each queue, while the turn has budget. It must follow a round, which has the
    /// earlier commands of their sessions. Returns the number of stored messages.
    fn submit_queued(&mut self) -> Result<usize, EngineError> {
        let mut messages = 0;
        if !self.table().hosts.has_queues() || self.disk_is_behind() {
            return Ok(0);
        }
        for _ in self.table().workers.numbers() {
            let event_loop = self.event_loop();
            let Some((host, batch, waiting)) = event_loop.connections.hosts.take_batch() else {
                break;
            };
            waiting.inspect(|worker| event_loop.connections.workers.wake(*worker));
            // A message without a time to live must not arrive before it was received.
            event_loop.now = event_loop.now.max(batch.now);
            for commands in batch.commands {
                messages += event_loop.submit_served(commands)?;
            }
            for report in batch.reports {
                self.take_client_report(host, report);
            }
            messages += self.submit()?;
            if self.event_loop().is_turn_used() {
                break;
            }
        }
        Ok(messages)
    }

    fn take_client_report(&mut self, host: TrunkId, report: ClientReport) {
        let (is_serving, connections) = (self.standing().is_serving, self.table());
        match report {
            ClientReport::Restarted => {}
            // Later, an operator may have ended it.
            ClientReport::Traced(_) if is_serving => {}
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
            ClientReport::Rate(request) => self.event_loop().rate_requested(request),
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
        let connections = self.table();
        let Some(mut is_paused) = connections.hosts.remove_client(host, session) else {
            return;
        };
        if let Some(slot) = connections.find(session)
            && let Some(entry) = connections.at(slot)
        {
            (entry.received_bytes, entry.sent_bytes) = bytes;
            is_paused |= entry.delivery_paused;
            self.record_changes();
            self.remove_connection(slot);
        }
        // The pause may have followed the end, and would be remembered for ever.
        if is_paused {
            (self.event_loop().commands).push(session, Command::End { token: None });
        }
    }

    /// The lead goes on without the sessions of the hosts that have failed, or cannot be reached.
    fn end_lost_hosts(&mut self) {
        for session in self.table().hosts.take_lost() {
            let event_loop = self.event_loop();
            if session.worker().is_none() {
                event_loop.commands.push(session, Command::Dismiss);
                (event_loop.commands).push(session, Command::End { token: None });
            }
            let connections = &mut event_loop.connections;
            connections.set_end_reason(session, "the node that serves it has failed");
            if let Some(slot) = connections.find(session) {
                self.remove_connection(slot);
            }
        }
    }

    /// Must be called at the end of each turn that serves clients.
    fn share_paces(&mut self) {
        let now = self.event_loop().now;
        let (engine, table) = self.engine_and_table();
        if table.has_serving_workers() {
            table.hosts.share_paces(engine.node().publisher_paces(now));
        }
    }
}
