//! Grants credit according to the windows, and handles consumers that pull each message.

use broker::command_batch::{AckMode, Command as Ask};
use broker::event::Delivery;
use broker::id::{ConsumerId as Attached, Millis, Token};
use declarations::activemq::error::OpenwireError;
use gateway::guard::Exception;
use jms::ConsumerKey;
use openwire::MessagePull;

use crate::advisory::messages::ConsumedOrder;
use crate::connection::input::CommandProgress;
use crate::connection::{OpenwireConnection, OpenwireScope};
use crate::limits::PULL_IMMEDIATE_MS;
use crate::wire::token::OpenwireToken;

impl OpenwireConnection {
    /// Requests one message for a consumer without a prefetch window.
    pub fn pull(
        &mut self,
        pull: &MessagePull,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<CommandProgress, OpenwireError> {
        let id = pull
            .consumer_id
            .as_ref()
            .ok_or_else(|| OpenwireError::jms("Consumer ID is null"))?;
        let key = (id.session_id, id.value);
        let session = self.session;
        let Some(consumer) = self.consumers.get_mut(key) else {
            self.respond(pull.base, scope);
            return Ok(CommandProgress::Done);
        };
        // A consumer with a window gets messages without pulling.
        if consumer.window.prefetch() == 0 {
            consumer.window.check_pull_room()?;
            let single = consumer.attachments.single();
            let direct = single
                .filter(|part| consumer.filter.is_none() && part.ack_mode == AckMode::Manual)
                .map(|part| (part.queue, part.attached));
            let at_once = pull.timeout < 0 && !consumer.window.has_pulls();
            match direct.filter(|_| at_once) {
                // The broker answers at once, with or without a message.
                Some((queue, holder)) => {
                    let token = self.barrier(OpenwireToken::Pull, holder.0);
                    scope.cx.commands.push(
                        session,
                        Exception::HeldDelivery.permit(Ask::Get {
                            token,
                            queue,
                            holder,
                            ack_mode: AckMode::Manual,
                            ack_timeout_ms: None,
                        }),
                    );
                }
                None => {
                    let until = match pull.timeout {
                        0 => None,
                        timeout => {
                            let wait = u64::try_from(timeout).unwrap_or(PULL_IMMEDIATE_MS);
                            Some(scope.cx.now.plus(wait))
                        }
                    };
                    consumer.window.add_pull(until);
                    if let Some(until) = until {
                        self.keep_alive.check_at(until);
                    }
                    self.consumers.touch(key);
                }
            }
        }
        self.respond(pull.base, scope);
        Ok(CommandProgress::Done)
    }

    /// Handles the broker's answer to a pull.
    pub fn pull_answered(
        &mut self,
        token: Token,
        delivery: Option<&Delivery>,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        let (_, consumer) = OpenwireToken::of(token);
        self.pulled(Attached(consumer), delivery, scope);
    }

    /// A pull has ended, with or without a message.
    pub fn pulled(
        &mut self,
        consumer: Attached,
        delivery: Option<&Delivery>,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        match (delivery, self.consumers.key_of(consumer)) {
            (Some(delivery), _) => self.deliver(delivery, scope),
            (None, Some(key)) => self.dispatch_nothing(key, scope),
            (None, None) => {}
        }
        self.barrier_removed(scope);
    }

    /// Answers timed-out pulls without a message.
    pub fn expire_pulls(&mut self, scope: &mut OpenwireScope<'_, '_>) {
        let now = scope.cx.now;
        let mut over: Vec<ConsumerKey> = Vec::new();
        for (key, consumer) in self.consumers.iter_mut() {
            let count = consumer.window.expire_pulls(now);
            over.extend(std::iter::repeat_n(key, count));
        }
        for key in over {
            self.dispatch_nothing(key, scope);
            self.consumers.touch(key);
        }
    }

    /// The earliest timeout of a pull.
    pub fn next_pull_end(&self) -> Option<Millis> {
        self.consumers
            .iter()
            .filter_map(|consumer| consumer.window.next_pull_end())
            .min()
    }

    /// Grants the broker credit up to each consumer's window; once per batch.
    pub fn grant_credit(&mut self, scope: &mut OpenwireScope<'_, '_>) {
        if self.stomp.is_some() {
            self.acknowledge_automatically(scope);
        }
        for key in self.consumers.take_touched() {
            let Some(consumer) = self.consumers.unmark(key) else {
                continue;
            };
            let room = consumer.room();
            consumer.attachments.grant(room, |command| {
                scope.cx.commands.push(self.session, command);
            });
            if scope.jms.policy_steps.delivering {
                self.advise_consumed(key, ConsumedOrder::OfDispatch, scope);
            }
        }
    }
}
