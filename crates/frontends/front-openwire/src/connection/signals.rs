//! What the shell reads of a connection, and how the connection reacts to its signals.

use std::sync::Arc;

use broker::id::NamespaceId;
use gateway::client_memory::BufferedBytes;
use gateway::clock::SteadyTime;
use gateway::frontend::{CloseMode, Context};
use gateway::report::ConsumerReport;
use gateway::shell::{CloseReason, Connection, Signal};

use super::OpenwireConnection;
use super::connections::ServedConnection;
use super::memory::consumer_bytes;
use super::report::consumer;
use crate::wire::scope::OpenwireScope;

impl OpenwireConnection {
    #[inline]
    pub fn signal(&mut self, signal: Signal<'_>, scope: &mut OpenwireScope<'_, '_>) {
        match signal {
            Signal::ShowedLife => scope.wire.liveness.count_input(scope.cx),
            Signal::LoginFinished(result) => self.login_finished(result, scope),
            Signal::RightsDecided => self.rights_decided(scope),
            Signal::RightsChanged => self.review_rights(scope),
            Signal::Timer => self.on_timer(scope),
            Signal::BatchEnd => self.finish_batch(scope),
            Signal::Unblocked => self.resume_blocked(scope),
            Signal::Close(CloseReason::Expired) => scope.end_for_expiry(),
            Signal::Close(CloseReason::Stopping) => scope.shut_down(),
            Signal::Close(reason) => {
                if let CloseReason::Dismissed(text) = reason {
                    scope.announce_dismissal(text);
                }
                let reason = reason.to_string();
                scope.explain_close(&reason);
                // A command whose rights are not decided is discarded, not refused.
                if scope.wire.waiting.take_rights_wait() {
                    scope.wire.lifecycle.close();
                }
                let connections = &mut scope.cx.connections;
                connections.set_end_reason(scope.session, &reason);
                connections.close(scope.session, CloseMode::AfterFlush);
            }
            Signal::Closed => self.closed(scope),
        }
    }
}

impl Connection for ServedConnection {
    fn namespace(&self) -> Option<NamespaceId> {
        Some(self.client.namespace)
    }

    fn user(&self) -> Option<&Arc<str>> {
        self.client.user_id()
    }

    fn keeps_login(&mut self, cx: &Context<'_>) -> bool {
        self.client.rights().keep_login(self.client.peer(), cx)
    }

    fn timer(&self) -> Option<SteadyTime> {
        self.wire.liveness.timer
    }

    fn buffered_bytes(&self) -> BufferedBytes {
        let receipts = self.wire.stomp.as_ref().map_or(0, |it| it.receipt_bytes());
        BufferedBytes {
            unfinished: self.connection.blocked_sends.bytes(),
            kept: self.connection.transactions.held_bytes() + receipts,
        }
    }

    fn state_bytes(&self) -> usize {
        let own = &self.connection;
        let consumers = own.consumers.iter().map(|it| {
            // The broker charges a filter that it shares.
            let filter = it.filter.as_ref().filter(|it| Arc::strong_count(it) == 1);
            let filter_bytes = filter.map_or(0, |it| it.memory_bytes() as usize);
            2 * size_of_val(it) + consumer_bytes(&it.info) + filter_bytes
        });
        self.client.state_bytes()
            + self.wire.codec.cache_bytes()
            + self.wire.stomp.as_ref().map_or(0, |it| it.state_bytes())
            + own.stomp.as_ref().map_or(0, |it| it.state_bytes())
            + own.sessions.state_bytes()
            + own.transactions.state_bytes()
            + consumers.sum::<usize>()
    }

    fn has_work(&self) -> bool {
        self.connection.consumers.is_touched()
    }

    fn is_blocked(&self) -> bool {
        !self.connection.blocked_sends.is_empty()
    }

    fn has_waiting_sends(&self) -> bool {
        !self.connection.blocked_sends.is_empty()
    }

    fn consumer_reports(&self) -> impl Iterator<Item = ConsumerReport> {
        let connection = &self.connection;
        let demands = (connection.forwarder.iter()).flat_map(|it| it.consumer_reports());
        connection.consumers.iter().map(consumer).chain(demands)
    }
}
