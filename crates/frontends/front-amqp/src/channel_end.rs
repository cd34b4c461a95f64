//! Ends a channel: detaches its consumers, and releases its deliveries in the same batch, so that the next consumer of
//! the queue gets them first.
//!
//! On a [worker](gateway::served), further deliveries may be on their way. So a channel there first takes the credit
//! from its consumers, and collects what still arrives until a barrier is answered. That returns to its queue,
//! except for a [hand-off](broker::hand_off) with an automatic ack: the broker no longer has it, so it is still sent.

use amqp::Method;
use broker::command_batch::{Credit, DeliveryOutcome, Positions};
use broker::event::Delivery;
use broker::id::{ConsumerId, Position, QueueId};
use gateway::guard::SessionCommand;

use crate::channel::AmqpChannel;
use crate::connection::{AmqpConnection, AmqpScope, MethodRef};
use crate::consumer::AmqpConsumer;
use crate::pending::{AmqpContinuation, PendingMethod};

/// A closed channel that still has its consumers at the broker.
pub(crate) struct EndingChannel {
    at: MethodRef,
    channel: AmqpChannel,
    consumers: Vec<(ConsumerId, AmqpConsumer)>,
    /// The code and text of the server's channel.close. `None` if the client has closed it.
    error: Option<(u16, String)>,
    unseen: Vec<(QueueId, Position)>,
}

impl AmqpConnection {
    /// `at` is the client's channel.close, or the method that has failed with `error`.
    pub fn end_channel(
        &mut self,
        at: MethodRef,
        error: Option<(u16, String)>,
        scope: &mut AmqpScope<'_, '_>,
    ) {
        let number = at.channel;
        if self.channels.contains(number) {
            self.announce_channel_closed(number, scope);
        }
        let channel = self.channels.close(number);
        if let Some(counted) = self.counted.as_mut().filter(|_| channel.is_some()) {
            counted.remove_channels(1);
        }
        let (channel, consumers) = channel.unwrap_or_default();
        let ending = EndingChannel {
            at,
            channel,
            consumers,
            error,
            unseen: Vec::new(),
        };
        if scope.shared.is_first || ending.consumers.is_empty() {
            return self.detach_channel(ending, scope);
        }
        for consumer in ending.channel.consumers() {
            let credit = Credit::None;
            self.command(SessionCommand::Credit { consumer, credit }, scope);
        }
        self.ending_channels.push(ending);
        self.await_deliveries(at, AmqpContinuation::EndChannel, scope);
    }

    /// Suspends a channel until the deliveries that precede all commands so far have arrived.
    pub fn await_deliveries(
        &mut self,
        at: MethodRef,
        continuation: AmqpContinuation,
        scope: &mut AmqpScope<'_, '_>,
    ) {
        let token = self.pending.new_token(at.channel);
        self.command(SessionCommand::Barrier { token }, scope);
        self.wait(PendingMethod {
            first: token,
            unanswered: 1,
            method: at,
            continuation,
        });
    }

    /// The consumer of an ending channel and its next delivery tag, if the delivery cannot return to its queue.
    pub fn last_receiver(&mut self, delivery: &Delivery) -> Option<(&AmqpConsumer, u64)> {
        if !delivery.position.is_handed_off() {
            return None;
        }
        self.ending_channels.iter_mut().find_map(|ending| {
            let mut all = ending.consumers.iter();
            let (_, consumer) = all.find(|(id, it)| *id == delivery.consumer && !it.is_manual())?;
            Some((consumer, ending.channel.unsettled.next_tag()))
        })
    }

    /// Returns whether the delivery is for an ending channel, which will release it.
    pub fn keep_unseen(&mut self, delivery: &Delivery) -> bool {
        let mut all = self.ending_channels.iter_mut();
        let own = all.find(|it| it.channel.consumers().any(|id| id == delivery.consumer));
        own.map(|it| it.unseen.push((delivery.queue, delivery.position)))
            .is_some()
    }

    /// All deliveries for an ending channel have arrived.
    pub fn finish_channel(&mut self, number: u16, scope: &mut AmqpScope<'_, '_>) {
        let mut all = self.ending_channels.iter();
        if let Some(place) = all.position(|it| it.at.channel == number) {
            let ending = self.ending_channels.swap_remove(place);
            self.detach_channel(ending, scope);
        }
    }

    /// The session ends, which releases the unseen deliveries.
    pub fn release_ending_channels(&mut self, scope: &mut AmqpScope<'_, '_>) {
        for mut ending in std::mem::take(&mut self.ending_channels) {
            self.release_all(&mut ending.channel, scope);
        }
    }

    fn detach_channel(&mut self, mut ending: EndingChannel, scope: &mut AmqpScope<'_, '_>) {
        let (at, number) = (ending.at, ending.at.channel);
        if let Some((reply_code, reply_text)) = &ending.error {
            let close = Method::ChannelClose {
                reply_code: *reply_code,
                reply_text,
                class_id: at.ids.0,
                method_id: at.ids.1,
            };
            self.send(number, &close, scope);
        }
        let first = self.pending.new_token(number);
        for consumer in ending.channel.consumers() {
            let token = self.pending.new_token(number);
            self.command(SessionCommand::Detach { token, consumer }, scope);
        }
        self.release_all(&mut ending.channel, scope);
        for (queue, position) in ending.unseen {
            let outcome = DeliveryOutcome::ReleaseUntouched;
            self.settle(queue, Positions::One(position), outcome, scope);
        }
        let detached = ending.channel.consumers().len() as u32;
        let (unanswered, continuation) = match ending.error {
            Some(_) if detached == 0 => return,
            Some(_) => (detached, AmqpContinuation::DetachChannel),
            None if !self.is_used => return self.send(number, &Method::ChannelCloseOk, scope),
            None => {
                self.command(SessionCommand::Barrier { token: first }, scope);
                (detached + 1, AmqpContinuation::CloseChannel)
            }
        };
        self.wait(PendingMethod {
            first,
            unanswered,
            method: at,
            continuation,
        });
    }
}
