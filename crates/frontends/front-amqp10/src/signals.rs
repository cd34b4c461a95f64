//! What the shell reads of a connection, and how the connection reacts to its signals.

use std::sync::Arc;

use amqp10::condition::{CONNECTION_FORCED, UNAUTHORIZED_ACCESS};
use broker::id::NamespaceId;
use gateway::access::User;
use gateway::client_memory::BufferedBytes;
use gateway::clock::SteadyTime;
use gateway::frontend::Context;
use gateway::report::ConsumerReport;
use gateway::shell::{CloseReason, Connection, Signal};

use crate::client::Amqp10ClientState;
use crate::connection::Amqp10Connection;
use crate::error::Amqp10Error;
use crate::scope::Amqp10Scope;

pub(crate) struct Amqp10Slot {
    pub connection: Amqp10Connection,
    pub client: Amqp10ClientState,
}

impl Amqp10Connection {
    #[inline]
    pub fn signal(&mut self, signal: Signal<'_>, scope: &mut Amqp10Scope<'_, '_>) {
        match signal {
            Signal::ShowedLife => scope.client.liveness.count_input(scope.cx),
            Signal::LoginFinished(result) => self.login_finished(result, scope),
            Signal::RightsDecided => {
                self.rights_decided();
                self.follow_undecided(scope);
            }
            Signal::RightsChanged => self.review_rights(scope),
            Signal::Timer => self.on_timer(scope),
            Signal::BatchEnd => self.finish(scope),
            Signal::Unblocked => {
                (scope.client.bytes_during_alarm, self.awaits_rate) = (0, false);
                self.review_credit(scope);
            }
            Signal::Close(reason) => close(reason, scope),
            Signal::Closed => self.closed(scope),
        }
    }
}

fn close(reason: CloseReason<'_>, scope: &mut Amqp10Scope<'_, '_>) {
    let client = &mut *scope.client;
    let forced = |text: String| Amqp10Error::new(CONNECTION_FORCED, text);
    let error = match reason {
        // Tests of RabbitMQ's clients look for these words. The log gets the reason alone.
        CloseReason::Operator(text) => {
            scope.cx.connections.set_end_reason(client.session, text);
            forced(format!("Connection forced: \"{text}\""))
        }
        CloseReason::TableFreed | CloseReason::LockedOut { .. } => forced(reason.to_string()),
        CloseReason::Memory(text) => Amqp10Error::exceeded(text),
        CloseReason::VhostDeleted => forced(format!("vhost '{}' is deleted", client.vhost)),
        CloseReason::Expired => Amqp10Error::new(UNAUTHORIZED_ACCESS, reason.to_string()),
        CloseReason::Dismissed(_) | CloseReason::Stopping => {
            client.is_dismissed = true;
            forced(reason.to_string())
        }
    };
    client.fail(error);
}

impl Connection for Amqp10Slot {
    fn namespace(&self) -> Option<NamespaceId> {
        Some(self.client.namespace)
    }

    fn user(&self) -> Option<&Arc<str>> {
        self.client.rights.user().map(User::id)
    }

    fn keeps_login(&mut self, cx: &Context<'_>) -> bool {
        self.client.rights.keep_login(&self.client.peer, cx)
    }

    fn timer(&self) -> Option<SteadyTime> {
        self.client.liveness.timer
    }

    fn buffered_bytes(&self) -> BufferedBytes {
        BufferedBytes {
            unfinished: self.client.unfinished_bytes,
            kept: self.client.jms.held_bytes(),
        }
    }

    fn state_bytes(&self) -> usize {
        self.connection.state_bytes()
            + self.client.container_id.len()
            + self.client.jms.state_bytes()
    }

    fn has_work(&self) -> bool {
        self.connection.has_work(&self.client)
    }

    /// During an alarm, any session may withhold credit from its senders. Input is still read, so consumers continue,
    /// until the connection has used its earlier credit for [`ALARM_BYTES_MAX`](crate::settings::ALARM_BYTES_MAX).
    fn is_blocked(&self) -> bool {
        self.client.bytes_during_alarm > 0 || self.connection.sessions().next().is_some()
    }

    fn has_entered(&self) -> bool {
        !self.client.vhost.is_empty()
    }

    fn consumer_reports(&self) -> impl Iterator<Item = ConsumerReport> {
        let sessions = self.connection.sessions();
        let links = sessions.flat_map(|it| it.outgoing.values());
        let consuming = links.filter(|link| link.consumer.is_some());
        consuming.map(|link| link.consumer_report())
    }
}
