//! Ends the consumers whose right the user has lost.
//!
//! A consumer stays until the broker has answered its detachment, as with basic.cancel. So no delivery is dropped that
//! is on its way to a worker, and consume-ok precedes the notice. Unsettled deliveries stay on the channel.

use std::collections::BTreeMap;

use broker::id::{ConsumerId, Token};
use declarations::forbidden::Forbidden;
use declarations::rabbitmq::error::AmqpError;
use gateway::guard::SessionCommand;

use crate::connection::{AmqpConnection, AmqpConnectionPhase, AmqpScope};
use crate::stomp::StompAdapter;

/// The class and method ids of basic.consume.
const CONSUME: (u16, u16) = (60, 20);

impl AmqpConnection {
    /// `stomp` is the connection's adapter, whose subscriptions also need the right for their topics.
    pub fn review_rights(&mut self, stomp: Option<&StompAdapter>, scope: &mut AmqpScope<'_, '_>) {
        if self.phase() != AmqpConnectionPhase::Running || self.is_ended() {
            return;
        }
        let (bindings, consumers, opening) = self.client.rights().review(scope.cx, |review| {
            let bindings = review.revoked_bindings();
            let unbound = BTreeMap::from_iter(bindings.iter().map(|it| (it.queue, &it.reason)));
            let mut topics = stomp.map_or_else(BTreeMap::new, |it| it.revoked_topics(review));
            let consumers = self.channels.consumers().filter_map(|(id, consumer)| {
                let reason = topics.remove(&*consumer.tag);
                let reason = reason.or_else(|| review.check_queue(consumer.queue).err());
                let reason = reason.or_else(|| unbound.get(&consumer.queue).copied().cloned());
                Some((id, reason?))
            });
            let consumers = Vec::from_iter(consumers);
            (bindings, consumers, topics.into_values().next())
        });
        // A SUBSCRIBE that has no consumer yet fails, as if its binding had been refused.
        if let Some(reason) = opening {
            return self.close(reason.into(), CONSUME, scope);
        }
        for binding in bindings {
            // The answer is ignored: it names no channel that waits.
            let token = self.pending.new_token(0);
            self.command(binding.removal(token), scope);
        }
        for (consumer, reason) in consumers {
            let token = self.pending.new_token(0);
            self.pending.revocations.insert(token.0, (consumer, reason));
            self.command(SessionCommand::Detach { token, consumer }, scope);
        }
    }

    /// Tells the client, if this is the answer to the detachment of such a consumer.
    pub fn finish_revocation(&mut self, token: Token, scope: &mut AmqpScope<'_, '_>) {
        let Some((id, reason)) = self.pending.revocations.remove(&token.0) else {
            return;
        };
        let Some(channel) = self.channels.consumer_by_id(id).map(|it| it.channel) else {
            return;
        };
        let error = AmqpError::from(reason);
        // A client that does not expect basic.cancel would wait for ever.
        if !self.client.capabilities().consumer_cancel_notify {
            return self.fail(channel, CONSUME, error, scope);
        }
        let text = error.code.text(&error.text(&self.vhost));
        let connections = &mut scope.cx.connections;
        connections.log_refusal(self.session, format_args!("consumer cancelled: {text}"));
        self.cancelled(id, scope);
    }
}

/// The consumers that are being detached, by the token of that command.
pub(crate) type Revocations = BTreeMap<u64, (ConsumerId, Forbidden)>;
