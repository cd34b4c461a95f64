//! A connection in the shell: passes bytes, events and signals to it, or to its STOMP adapter.

use std::sync::Arc;

use broker::event::Event;
use broker::id::NamespaceId;
use gateway::access::User;
use gateway::client_memory::BufferedBytes;
use gateway::clock::SteadyTime;
use gateway::frontend::Context;
use gateway::report::ConsumerReport;
use gateway::shell::{CloseReason, Connection, Input, Signal};

use crate::connection::{AmqpConnection, AmqpScope};
use crate::consumer_timeout::OverdueDeliveries;
use crate::input::AmqpInput;
use crate::stomp::StompAdapter;

/// RabbitMQ's text when it stops.
const SHUTDOWN_REASON: &str = "broker forced connection closure with reason 'shutdown'";

pub(crate) struct AmqpSlot {
    pub input: AmqpInput,
    /// Takes the place of `input` if the client speaks STOMP.
    pub stomp: Option<Box<StompAdapter>>,
    pub connection: AmqpConnection,
}

impl AmqpSlot {
    #[inline]
    pub fn read(&mut self, input: Input<'_>, scope: &mut AmqpScope<'_, '_>) -> usize {
        if let Some(stomp) = &mut self.stomp {
            return stomp.read(input, &mut self.connection, scope);
        }
        let first = input.next_frame(0, scope.cx);
        if first.is_some_and(|bytes| self.connection.passes_on(bytes, scope)) {
            return 0;
        }
        self.connection.liveness.count_input(scope.cx);
        self.input.read(input, &mut self.connection, scope)
    }

    #[inline]
    pub fn event(&mut self, event: Event, scope: &mut AmqpScope<'_, '_>) {
        let conn = &mut self.connection;
        match event {
            Event::Deliver(delivery) => match &mut self.stomp {
                None => conn.deliver(&delivery, scope),
                Some(stomp) => stomp.deliver(&delivery, conn, scope),
            },
            Event::Stored { token, .. } => conn.stored(token),
            Event::Unroutable { token, message, .. } => conn.lost_route(token, message, scope),
            Event::Done { token, result, .. } => conn.answered(token, result, scope),
            Event::Got {
                token,
                delivery,
                ready,
                ..
            } => conn.get_answered(token, delivery, ready, scope),
            Event::Ready { consumer, .. } => conn.ready(consumer),
            Event::Cancelled { consumer, .. } => conn.cancelled(consumer, scope),
            Event::TimedOut {
                consumer,
                queue,
                positions,
                timeout_ms,
                ..
            } => {
                let overdue = OverdueDeliveries {
                    queue,
                    positions,
                    timeout_ms,
                };
                conn.timed_out(consumer, overdue, scope);
            }
            Event::BrowseEnded { consumer, .. } => {
                if let Some(stomp) = &mut self.stomp {
                    stomp.browse_ended(consumer, conn, scope);
                }
            }
            // This front end reads no partitions; changes arrive through `on_topology`.
            Event::Read { .. } | Event::Removed { .. } | Event::Changed(_) => {}
            // It shows no annotations, drains no consumer and watches none.
            Event::Annotated { .. }
            | Event::Chunk { .. }
            | Event::Drained { .. }
            | Event::ActiveChanged { .. } => {}
        }
    }

    /// Returns the number of handled events. It ends at a notice, which the codec must get first.
    pub fn take_run(&mut self, events: &[Event], scope: &mut AmqpScope<'_, '_>) -> usize {
        if self.stomp.is_some() {
            return 0;
        }
        let conn = &mut self.connection;
        for (taken, event) in events.iter().enumerate() {
            match event {
                _ if conn.has_notices() => return taken,
                Event::Deliver(it) if it.session == conn.session => conn.deliver(it, scope),
                Event::Stored { session, token, .. } if *session == conn.session => {
                    conn.stored(*token);
                }
                _ => return taken,
            }
        }
        events.len()
    }

    #[inline]
    pub fn signal(&mut self, signal: Signal<'_>, scope: &mut AmqpScope<'_, '_>) {
        let conn = &mut self.connection;
        match (signal, &mut self.stomp) {
            (Signal::ShowedLife, None) => conn.liveness.count_input(scope.cx),
            (Signal::ShowedLife, Some(stomp)) => stomp.liveness.count_input(scope.cx),
            (Signal::LoginFinished(user), None) => conn.login_finished(user, scope),
            (Signal::LoginFinished(user), Some(stomp)) => stomp.login_finished(user, conn, scope),
            (Signal::RightsDecided, None) => self.input.rights_decided(conn, scope),
            (Signal::RightsDecided, Some(stomp)) => stomp.rights_decided(conn, scope),
            (Signal::RightsChanged, stomp) => conn.review_rights(stomp.as_deref(), scope),
            (Signal::Timer, None) => {
                // While the server does not read the socket, heartbeats are missing.
                if self.input.is_read_paused() || conn.is_paused() {
                    conn.liveness.count_input(scope.cx);
                }
                conn.on_timer(scope);
            }
            (Signal::Timer, Some(stomp)) => stomp.on_timer(conn, scope),
            (Signal::BatchEnd, _) => conn.finish(scope),
            (Signal::Unblocked, _) => conn.unblock(scope),
            (Signal::Close(CloseReason::VhostDeleted), _) => {
                conn.disconnect(&format!("vhost '{}' is deleted", conn.vhost), scope);
            }
            (Signal::Close(CloseReason::Stopping), _) => conn.disconnect(SHUTDOWN_REASON, scope),
            (Signal::Close(reason), _) => conn.disconnect(&reason.to_string(), scope),
            (Signal::Closed, None) => conn.end(None, scope),
            (Signal::Closed, Some(stomp)) => {
                stomp.closed(conn, scope);
                conn.end(None, scope);
            }
        }
    }
}

impl Connection for AmqpSlot {
    fn namespace(&self) -> Option<NamespaceId> {
        Some(self.connection.namespace)
    }

    fn user(&self) -> Option<&Arc<str>> {
        self.connection.client.user().map(User::id)
    }

    fn keeps_login(&mut self, cx: &Context<'_>) -> bool {
        let client = &self.connection.client;
        client.rights().keep_login(client.peer(), cx)
    }

    fn timer(&self) -> Option<SteadyTime> {
        let stomp = self.stomp.as_ref();
        stomp.map_or(self.connection.liveness.timer, |it| it.liveness.timer)
    }

    fn buffered_bytes(&self) -> BufferedBytes {
        let receipts = self.stomp.as_ref().map_or(0, |it| it.receipt_bytes());
        BufferedBytes {
            unfinished: self.input.unfinished_bytes(),
            kept: self.connection.channels.transaction_bytes + receipts,
        }
    }

    fn state_bytes(&self) -> usize {
        let stomp = self.stomp.as_ref().map_or(0, |it| it.state_bytes());
        self.connection.client.state_bytes() + self.connection.channels.state_bytes() + stomp
    }

    fn has_work(&self) -> bool {
        self.connection.collected.has_work()
    }

    /// During an alarm, a connection is blocked at its next publish, which stays in its socket; connections that only
    /// consume continue. A blocked client is not notified again if the reason changes.
    fn is_blocked(&self) -> bool {
        self.connection.is_blocked()
    }

    fn consumer_reports(&self) -> impl Iterator<Item = ConsumerReport> {
        self.connection.consumer_reports()
    }
}
