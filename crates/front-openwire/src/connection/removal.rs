//! Removes what a client has opened: on its request, or when its connection ends.

use declarations::activemq::error::OpenwireError;
use gateway::guard::SessionCommand;
use jms::Advisory;
use openwire::{JavaString, OpenwireIdentity, RemoveInfo};

use super::input::CommandProgress;
use super::{OpenwireConnection, OpenwireScope};
use crate::advisory::OpenwireAdvisory;
use crate::consume::requeue::{LastDelivered, requeue};
use crate::wire::lifecycle::OpenwirePhase;
use crate::wire::token::OpenwireToken;

impl OpenwireConnection {
    pub fn remove(
        &mut self,
        info: &RemoveInfo,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<CommandProgress, OpenwireError> {
        let last_delivered = info.last_delivered_sequence_id;
        let unknown = |what: &str, id: String| {
            OpenwireError::illegal_state(format!(
                "Cannot remove {what} that had not been registered: {id}"
            ))
        };
        match &info.object_id {
            Some(OpenwireIdentity::Consumer(id)) => {
                let key = (id.session_id, id.value);
                if !self.consumers.contains(key) {
                    return Err(unknown("a consumer", id.to_string()));
                }
                self.close_consumer(key, LastDelivered::of_consumer(last_delivered), scope);
            }
            Some(OpenwireIdentity::Producer(id)) => {
                let removed = self.sessions.remove_producer(id);
                let removed = removed.ok_or_else(|| unknown("a producer", id.to_string()))?;
                self.advise_producer(&removed.info, -1, scope);
            }
            Some(OpenwireIdentity::Session(id)) => {
                let producers = self.sessions.close(id);
                let producers = producers.ok_or_else(|| unknown("a session", id.to_string()))?;
                for key in self.consumers.of_session(id.value) {
                    self.close_consumer(key, LastDelivered::of_several(last_delivered), scope);
                }
                for producer in producers {
                    self.advise_producer(&producer.info, -1, scope);
                }
            }
            Some(OpenwireIdentity::Connection(_)) => {
                self.lifecycle.enter(OpenwirePhase::Removed);
                self.release_resources(LastDelivered::of_several(last_delivered), scope);
            }
            Some(
                OpenwireIdentity::Destination(_)
                | OpenwireIdentity::Transaction(_)
                | OpenwireIdentity::Broker(_),
            )
            | None => {
                return Err(OpenwireError::jms("Unknown object to remove"));
            }
        }
        self.settle_then_respond(info.base, scope);
        Ok(CommandProgress::Done)
    }

    /// Removes all resources of a connection. Deliveries of its consumers are returned first, as
    /// far as their attempts must be counted; the broker releases the rest.
    pub fn release_resources(&mut self, seen: LastDelivered, scope: &mut OpenwireScope<'_, '_>) {
        if !self.lifecycle.release() {
            self.requeue_now(scope);
            return;
        }
        let consumers = self.consumers.remove_all();
        self.leave_network(scope);
        for part in consumers
            .values()
            .flat_map(|consumer| consumer.attachments.iter())
        {
            let detach = SessionCommand::Detach {
                token: OpenwireToken::Nothing.token(0),
                consumer: part.attached,
            };
            scope.cx.commands.push(self.session, detach);
        }
        let mut rest = Vec::new();
        for (key, consumer) in &consumers {
            rest.append(&mut requeue(self.session, consumer, seen, scope.cx));
            scope.forget_consumer(self.session, *key, consumer);
        }
        // Ending the session releases the remaining deliveries as seen, so these must be returned
        // before it.
        self.requeue_later(rest, scope);
        if seen == LastDelivered::Unknown {
            self.requeue_now(scope);
        }
        self.end(scope);
        self.end_transactions(scope);
        for consumer in consumers.values() {
            self.advise_consumer_closed(consumer, scope);
        }
        for producer in self.sessions.close_all() {
            self.advise_producer(&producer.info, -1, scope);
        }
        self.remove_temporaries(scope);
        let (id, client) = (self.client.connection_id(), self.client.client_id());
        let (id, client) = (id.value.as_bytes(), client.map(JavaString::as_bytes));
        if scope.jms.client_ids.unregister(id, client, self.session) {
            let advisory = Advisory::of_connection(self.client.user());
            let id = self.client.connection_id();
            self.advise([OpenwireAdvisory::of_removal(advisory, id)], scope);
        }
    }

    /// The broker ended the session of a removed connection, which can now register again.
    pub fn session_ended(&mut self, scope: &mut OpenwireScope<'_, '_>) {
        if self.lifecycle.session_ended() {
            self.barrier_removed(scope);
        }
    }

    /// The connection is closed, by either side.
    pub fn closed(&mut self, scope: &mut OpenwireScope<'_, '_>) {
        let was_released = self.lifecycle.is_released();
        self.release_resources(LastDelivered::Unknown, scope);
        if was_released {
            // Also discards what the reactor has queued for this session since.
            let end = SessionCommand::End { token: None };
            scope.cx.commands.push(self.session, end);
        }
        self.keep_alive.stop();
    }
}
