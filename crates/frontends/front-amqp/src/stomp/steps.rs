//! Executes the steps of a frame one after the other, and takes the answers of the connection.

use std::sync::Arc;

use amqp::{Method, TableRef};
use broker::command_batch::{AckMode, Command};
use gateway::frontend::CloseMode;
use jms::ClientNotice;

use super::declaration::StompDeclaration;
use super::statistics::AwaitedStatistics;
use super::subscribe::StompConsumer;
use super::{AT, CHANNEL, StompAdapter, call};
use crate::connection::{AmqpConnection, AmqpConnectionPhase, AmqpScope};
use crate::pending::AmqpContinuation;

/// A part of a frame that may wait for the broker. A number is that of a subscription.
pub(super) enum AdapterStep {
    Declare(StompDeclaration),
    Bind {
        queue: Arc<str>,
        exchange: Box<str>,
        key: Box<str>,
    },
    Consume(u64, StompConsumer),
    /// Consumes the queue that was declared last.
    ConsumeReplies(u64),
    Cancel(u64),
    /// Follows `Cancel`: no more deliveries arrive.
    EndSubscription(u64),
    Delete(Arc<str>),
    DeleteUnused(Arc<str>),
    Notify(ClientNotice),
    PublishStatistics(AwaitedStatistics),
    /// Waits until all earlier commands are completed.
    Barrier,
    /// Waits for all earlier receipts, then closes the connection.
    Disconnect,
    /// Sends the RECEIPT.
    Finish,
    /// Lets a SEND be executed again.
    Repeat,
}

/// What an adapter needs of the methods that its connection would send.
pub(crate) enum AdaptedAnswer {
    /// The channel or the connection is closed, with this text.
    Refused(Box<str>),
    /// The server has ended the consumer with this tag.
    Cancelled(Box<str>),
    /// The client's close is complete.
    Ended,
}

impl AdapterStep {
    /// The method of a step that consists of one.
    pub fn method(&self) -> Option<Method<'_>> {
        match self {
            AdapterStep::Declare(declaration) => Some(declaration.method()),
            AdapterStep::Bind {
                queue,
                exchange,
                key,
            } => Some(Method::QueueBind {
                queue,
                exchange,
                routing_key: key,
                nowait: true,
                arguments: TableRef::EMPTY,
            }),
            AdapterStep::Delete(queue) | AdapterStep::DeleteUnused(queue) => {
                Some(Method::QueueDelete {
                    queue,
                    if_unused: matches!(self, AdapterStep::DeleteUnused(_)),
                    if_empty: false,
                    nowait: true,
                })
            }
            AdapterStep::Consume(..)
            | AdapterStep::ConsumeReplies(_)
            | AdapterStep::Cancel(_)
            | AdapterStep::EndSubscription(_)
            | AdapterStep::Notify(_)
            | AdapterStep::PublishStatistics(_)
            | AdapterStep::Barrier
            | AdapterStep::Disconnect
            | AdapterStep::Finish
            | AdapterStep::Repeat => None,
        }
    }
}

impl AdaptedAnswer {
    #[cold]
    pub fn add(method: &Method<'_>, answers: &mut Vec<AdaptedAnswer>) {
        answers.push(match *method {
            Method::ChannelClose { reply_text, .. }
            | Method::ConnectionClose { reply_text, .. } => {
                AdaptedAnswer::Refused(reply_text.into())
            }
            Method::BasicCancel { consumer_tag, .. } => {
                AdaptedAnswer::Cancelled(consumer_tag.into())
            }
            Method::ConnectionCloseOk => AdaptedAnswer::Ended,
            _ => return,
        });
    }
}

impl StompAdapter {
    /// Executes steps until one waits.
    pub(super) fn advance(&mut self, conn: &mut AmqpConnection, scope: &mut AmqpScope<'_, '_>) {
        loop {
            // They concern the codec of AMQP.
            conn.take_notices();
            self.send_receipts(conn, scope);
            for answer in conn.take_answers() {
                self.answered(answer, conn, scope);
            }
            let waits = conn.pending.contains(CHANNEL)
                || conn.is_paused()
                || conn.client.rights().is_asked() && self.step_must_wait(conn, scope);
            let is_due = |step: &mut AdapterStep| {
                !waits && (self.receipts.is_empty() || !matches!(step, AdapterStep::Disconnect))
            };
            let Some(step) = self.steps.pop_front_if(is_due) else {
                return;
            };
            if let Some(abandoned) = &mut self.abandoned {
                abandoned.is_declared = !matches!(step, AdapterStep::Declare(_));
            }
            self.execute(step, conn, scope);
        }
    }

    fn execute(
        &mut self,
        step: AdapterStep,
        conn: &mut AmqpConnection,
        scope: &mut AmqpScope<'_, '_>,
    ) {
        match step {
            AdapterStep::Declare(_)
            | AdapterStep::Bind { .. }
            | AdapterStep::Delete(_)
            | AdapterStep::DeleteUnused(_) => {
                call(step.method().expect("these have one"), conn, scope);
            }
            AdapterStep::Consume(number, consumer) => self.consume(number, consumer, conn, scope),
            AdapterStep::ConsumeReplies(number) => {
                let declared = conn.expanded(CHANNEL, "").unwrap_or_default();
                if let Some(subscription) = self.subscriptions.get_mut(number) {
                    subscription.queue = declared;
                }
                self.consume(number, StompConsumer::plain(AckMode::Auto), conn, scope);
            }
            AdapterStep::Cancel(number) => {
                if let Some(subscription) = self.subscriptions.get_mut(number) {
                    let cancel = Method::BasicCancel {
                        consumer_tag: &subscription.tag,
                        nowait: true,
                    };
                    call(cancel, conn, scope);
                }
            }
            AdapterStep::EndSubscription(number) => self.end_subscription(number, conn, scope),
            AdapterStep::Notify(notice) => scope.shared.jms.notify(scope.cx.names, notice),
            AdapterStep::PublishStatistics(awaited) => {
                if let Err(error) = self.publish_statistics(awaited, conn, scope) {
                    self.refuse(error, false, conn, scope);
                }
            }
            AdapterStep::Barrier => {
                let barrier = |token| Command::Barrier { token };
                if let Err(error) = conn.request(AT, AmqpContinuation::Barrier, scope, barrier) {
                    self.refuse(error.into(), true, conn, scope);
                }
            }
            AdapterStep::Disconnect => conn.begin_close(AT.ids, scope),
            AdapterStep::Finish => {
                self.abandoned = None;
                self.confirm_now(conn, scope);
            }
            AdapterStep::Repeat => self.is_prepared = true,
        }
    }

    fn answered(
        &mut self,
        answer: AdaptedAnswer,
        conn: &mut AmqpConnection,
        scope: &mut AmqpScope<'_, '_>,
    ) {
        match answer {
            AdaptedAnswer::Ended => {
                self.confirm_now(conn, scope);
                self.close(CloseMode::AfterFlush, conn, scope);
            }
            _ if conn.phase() == AmqpConnectionPhase::Closed => {}
            AdaptedAnswer::Refused(text) => {
                // The queue of a refused declaration is another client's.
                self.abandoned.take_if(|queue| !queue.is_declared);
                self.abort_with_reply(&text, conn, scope);
            }
            AdaptedAnswer::Cancelled(tag) => self.cancelled(&tag, conn, scope),
        }
    }
}
