//! Passes the broker's events and answers to the parts that wait for them.

use broker::event::{CommandAnswer, Delivery, Event};
use broker::id::{ConsumerId as Attached, MessageRef, Token};
use broker::refusal::{Refusal, ResourceKind};
use declarations::activemq::error::{OpenwireError, RefusedOperation};
use gateway::frontend::Context;
use openwire::BaseCommand;

use super::OpenwireConnection;
use crate::wire::scope::OpenwireScope;
use crate::wire::token::OpenwireToken;

impl OpenwireConnection {
    /// Handles an event for the session of this connection.
    #[inline]
    pub fn event(&mut self, event: Event, scope: &mut OpenwireScope<'_, '_>) {
        let consumers = &mut self.consumers;
        match event {
            Event::Stored { token, .. } => {
                scope.count(|it| it.confirmed += 1);
                self.answered(token, Ok(()), scope);
            }
            Event::Unroutable { token, message, .. } => {
                self.answered(token, lost_route(message, scope.cx), scope)
            }
            Event::Done { token, result, .. } => match result {
                Ok(CommandAnswer::Branches(branches)) => {
                    if (self.transactions).branches_listed(token, &branches, consumers, scope) {
                        self.barrier_removed(scope);
                    }
                }
                Ok(CommandAnswer::Bookmark(bookmark)) => {
                    if let Some(peer) = &mut scope.wire.network {
                        peer.logged_keys_read(*bookmark);
                    }
                    self.answered(token, Ok(()), scope);
                }
                Ok(CommandAnswer::Retained(page)) => {
                    if let Some(retained) = &mut consumers.retained {
                        retained.add_page(*page, scope);
                    }
                    self.answered(token, Ok(()), scope);
                }
                result => self.answered(token, result.map(drop), scope),
            },
            Event::Got {
                token, delivery, ..
            } => self.pulled(
                Attached(OpenwireToken::of(token).1),
                delivery.as_ref(),
                scope,
            ),
            Event::Ready { consumer, .. } => consumers.ready(consumer),
            Event::BrowseEnded { consumer, .. } => consumers.browse_ended(consumer, scope),
            // The queue of an attachment was deleted.
            Event::Cancelled { consumer, .. } => {
                self.with_forwarder(scope, |it, _, scope| it.lost(consumer, None, scope));
                self.end_stomp_subscription(consumer, scope);
                self.consumers.detached(consumer, scope);
                self.consumers.browser_finished(consumer, scope);
            }
            // The front end has taken these.
            Event::Deliver(_) | Event::Removed { .. } => {}
            // This front end reads no partitions and sets no timeouts; changes arrive through
            // `on_topology`.
            Event::Read { .. } | Event::TimedOut { .. } | Event::Changed(_) => {}
            // It shows no annotations, drains no consumer and watches none.
            Event::Annotated { .. }
            | Event::Chunk { .. }
            | Event::Drained { .. }
            | Event::ActiveChanged { .. } => {}
        }
    }

    /// Handles an answer of the broker.
    fn answered(
        &mut self,
        token: Token,
        result: Result<(), Refusal>,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        let (awaited, number) = OpenwireToken::of(token);
        let refused = |refusal| OpenwireError::of(&refusal, RefusedOperation::Other);
        match awaited {
            OpenwireToken::Nothing => {}
            OpenwireToken::Response => {
                let base = BaseCommand::request((number as u32).cast_signed());
                scope.reply(base, result.map_err(refused));
            }
            OpenwireToken::AsyncSend => {
                scope.reply(BaseCommand::default(), result.map_err(refused))
            }
            OpenwireToken::Retry | OpenwireToken::Continue => {
                if awaited == OpenwireToken::Retry
                    && let Err(refusal) = result
                {
                    scope.wire.waiting.refuse(refusal);
                }
                self.barrier_removed(scope);
            }
            OpenwireToken::Attach => {
                if self
                    .consumers
                    .attached(Attached(number), result.err(), scope)
                {
                    self.barrier_removed(scope);
                }
            }
            OpenwireToken::Demand => {
                self.with_forwarder(scope, |it, _, scope| it.provided(number, result, scope));
                self.barrier_removed(scope);
            }
            OpenwireToken::DemandAttached => {
                if let Err(refusal) = &result {
                    self.with_forwarder(scope, |it, _, scope| {
                        it.lost(Attached(number), Some(refusal), scope)
                    });
                }
            }
            OpenwireToken::Commit => {
                let result = result
                    .map_err(|refusal| OpenwireError::of(&refusal, RefusedOperation::Committing));
                self.transactions
                    .committed(number, result, &mut self.consumers, scope);
            }
            OpenwireToken::Branch => {
                self.transactions
                    .branch_answered(number, result, &mut self.consumers, scope)
            }
            OpenwireToken::Pull => {
                // The queue was deleted: there is no message.
                self.pulled(Attached(number), None, scope);
            }
            OpenwireToken::Requeued => self.consumers.requeues.requeued(number, scope),
            OpenwireToken::Ended => {
                // The removed connection can register again.
                if scope.wire.lifecycle.session_ended() {
                    self.barrier_removed(scope);
                }
            }
            OpenwireToken::Jobs => {
                scope.reply(OpenwireToken::command_of(number), result.map_err(refused));
                self.barrier_removed(scope);
            }
        }
    }

    /// A request that blocked the next command is answered. Sends that an alarm has blocked go
    /// before new commands.
    pub fn barrier_removed(&mut self, scope: &mut OpenwireScope<'_, '_>) {
        scope.wire.waiting.remove_barrier();
        if !scope.wire.waiting.is_blocked() {
            self.resume_blocked(scope);
            scope.cx.connections.resume(scope.session);
        }
    }

    pub fn deliver(&mut self, delivery: &Delivery, scope: &mut OpenwireScope<'_, '_>) {
        if self.forwarder.is_some() && !self.consumers.expects(delivery.consumer) {
            return self.with_forwarder(scope, |it, _, scope| it.deliver(delivery, scope));
        }
        if !(scope.client.rights().filters_topics(scope.cx) && self.withhold(delivery, scope)) {
            self.consumers.deliver(delivery, scope);
        }
    }

    /// A pull has ended, with or without a message.
    fn pulled(
        &mut self,
        consumer: Attached,
        delivery: Option<&Delivery>,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        match (delivery, self.consumers.key_of(consumer)) {
            (Some(delivery), _) => self.deliver(delivery, scope),
            (None, Some(key)) => self.consumers.dispatch_nothing(key, scope),
            (None, None) => {}
        }
        self.barrier_removed(scope);
    }
}

/// The queues of a message were deleted after it was routed. A topic may have no subscribers; a
/// missing temporary queue is an error.
fn lost_route(message: MessageRef, cx: &Context<'_>) -> Result<(), Refusal> {
    match cx.record(message) {
        Some(record) if record.envelope.address.is_empty() => Err(Refusal::NotFound {
            kind: ResourceKind::Queue,
            name: record.envelope.key.into(),
        }),
        Some(_) | None => Ok(()),
    }
}
