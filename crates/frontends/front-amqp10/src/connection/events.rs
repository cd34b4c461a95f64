//! Passes the events of the broker to the sessions and links that they are for.

use broker::command_batch::{DeliveryOutcome, Positions};
use broker::event::{Delivery, Event};
use broker::id::{ConsumerId, Token};

use super::Amqp10Connection;
use crate::activemq::queue_set::QueueNews;
use crate::answers::{Amqp10Token, BrokerAnswer};
use crate::client::LinkNumber;
use crate::error::Amqp10Error;
use crate::incoming::TransferVerdict;
use crate::rabbitmq::{consumer_timeout, single_active};
use crate::scope::Amqp10Scope;
use crate::session::Amqp10Session;

impl Amqp10Connection {
    pub fn event(&mut self, event: Event, scope: &mut Amqp10Scope<'_, '_>) {
        match event {
            Event::Deliver(delivery) => self.deliver(&delivery, scope),
            Event::Stored { token, .. } => self.published(token, TransferVerdict::Accepted, scope),
            // The queues of the message were deleted meanwhile. For a JMS client, `released` would be an error.
            Event::Unroutable { token, .. } if scope.client.jms.has_sent => {
                self.published(token, TransferVerdict::Accepted, scope)
            }
            Event::Unroutable { token, .. } => {
                self.published(token, TransferVerdict::Released, scope)
            }
            Event::Done { token, result, .. } => self.answered(token, result, scope),
            Event::Annotated {
                consumer,
                annotations,
                ..
            } => {
                self.with_consumer(consumer, scope, |session, handle, _| {
                    session.annotate_next(handle, annotations)
                });
            }
            // Only subscriptions get chunks.
            Event::Chunk { .. } => {}
            Event::Drained {
                consumer, token, ..
            } => {
                self.with_consumer(consumer, scope, |session, handle, scope| {
                    if !session.take_queue_news(handle, consumer, QueueNews::Drained, scope) {
                        session.drained(handle, token, scope);
                    }
                });
            }
            Event::ActiveChanged {
                consumer,
                is_active,
                ..
            } => {
                self.with_consumer(consumer, scope, |session, handle, scope| {
                    single_active::changed(session, handle, is_active, scope);
                });
            }
            Event::Cancelled { consumer, .. } => {
                self.with_consumer(consumer, scope, |session, handle, scope| {
                    if !session.take_queue_news(handle, consumer, QueueNews::Deleted, scope) {
                        session.fail_link(handle, &Amqp10Error::queue_deleted(), scope);
                    }
                });
            }
            Event::TimedOut {
                consumer,
                queue,
                positions,
                timeout_ms,
                ..
            } => {
                consumer_timeout::warn(queue, timeout_ms, scope);
                self.with_consumer(consumer, scope, |session, handle, scope| {
                    consumer_timeout::timed_out(session, handle, positions, timeout_ms, scope);
                });
            }
            Event::Ready { consumer, .. } => {
                self.with_consumer(consumer, scope, |session, handle, scope| {
                    session.take_queue_news(handle, consumer, QueueNews::Ready, scope);
                });
            }
            // A client learns the end of a queue by a drain.
            Event::BrowseEnded { .. } => {}
            // This front end asks for none of these.
            Event::Got { .. } | Event::Read { .. } | Event::Removed { .. } | Event::Changed(_) => {}
        }
    }

    pub fn fail_link(
        &mut self,
        link: LinkNumber,
        error: &Amqp10Error,
        scope: &mut Amqp10Scope<'_, '_>,
    ) {
        if let Some(place) = scope.client.links.find(link) {
            self.with_session(place.channel, scope, |session, scope| {
                session.fail_link(place.handle, error, scope)
            });
        }
    }

    /// `None` if the consumer's link has ended.
    #[inline]
    pub fn with_consumer(
        &mut self,
        consumer: ConsumerId,
        scope: &mut Amqp10Scope<'_, '_>,
        work: impl FnOnce(&mut Amqp10Session, u32, &mut Amqp10Scope<'_, '_>),
    ) -> Option<()> {
        let place = *scope.client.links.by_consumer.get(&consumer)?;
        self.with_session(place.channel, scope, |session, scope| {
            work(session, place.handle, scope)
        })
    }

    fn deliver(&mut self, delivery: &Delivery, scope: &mut Amqp10Scope<'_, '_>) {
        let sent = self.with_consumer(delivery.consumer, scope, |session, handle, scope| {
            session.deliver(handle, delivery, scope);
        });
        if sent.is_none() && !self.is_ended {
            scope.settle(
                delivery.queue,
                Positions::One(delivery.position),
                DeliveryOutcome::ReleaseUntouched,
            );
        }
    }

    fn published(
        &mut self,
        token: Token,
        verdict: TransferVerdict,
        scope: &mut Amqp10Scope<'_, '_>,
    ) {
        if let Amqp10Token::Publish { link, delivery_id } = token.into()
            && let Some(place) = scope.client.links.find(link)
        {
            self.with_session(place.channel, scope, |session, scope| {
                session.conclude_unsettled(place.handle, delivery_id, verdict, scope);
            });
        }
    }

    pub(super) fn answered(
        &mut self,
        token: Token,
        answer: BrokerAnswer,
        scope: &mut Amqp10Scope<'_, '_>,
    ) {
        match (Amqp10Token::from(token), answer) {
            (Amqp10Token::Publish { .. }, Ok(_)) => {
                self.published(token, TransferVerdict::Accepted, scope)
            }
            (Amqp10Token::Publish { .. }, Err(refusal)) => {
                self.published(token, TransferVerdict::Rejected(refusal.into()), scope);
            }
            (Amqp10Token::Link(_), Ok(_)) => {}
            (Amqp10Token::Link(link), Err(refusal)) => self.fail_link(link, &refusal.into(), scope),
            (Amqp10Token::Request(_), answer) => match scope.client.answers.take(token) {
                Some(awaited) => {
                    self.with_session(awaited.channel, scope, |session, scope| {
                        (awaited.then)(session, answer, scope)
                    });
                }
                None => self.continue_close(token, scope),
            },
        }
    }
}
