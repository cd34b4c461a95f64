//! Grants credit according to the windows, and handles consumers that pull each message.

use broker::command_batch::{AckMode, Command as Ask};
use gateway::clock::SteadyTime;
use gateway::guard::Exception;
use jms::ConsumerKey;
use openwire::MessagePull;

use super::consumers::OpenwireConsumers;
use crate::advisory::messages::ConsumedOrder;
use crate::connection::commands::required;
use crate::limits::PULL_IMMEDIATE_MS;
use crate::wire::scope::OpenwireScope;
use crate::wire::token::OpenwireToken;
use crate::wire::waiting::CommandResult;

impl OpenwireConsumers {
    /// Requests one message for a consumer without a prefetch window.
    pub fn pull(&mut self, pull: &MessagePull, scope: &mut OpenwireScope<'_, '_>) -> CommandResult {
        let id = required(&pull.consumer_id, "Consumer")?;
        let key = (id.session_id, id.value);

        let Some(consumer) = self.get_mut(key) else {
            return scope.complete(pull.base);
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
                    let token = scope.barrier(OpenwireToken::Pull, holder.0);
                    scope.push(Exception::HeldDelivery.permit(Ask::Get {
                        token,
                        queue,
                        holder,
                        ack_mode: AckMode::Manual,
                        ack_timeout_ms: None,
                    }));
                }
                None => {
                    let until = match pull.timeout {
                        0 => None,
                        timeout => {
                            let wait = u64::try_from(timeout).unwrap_or(PULL_IMMEDIATE_MS);
                            Some(scope.cx.steady_now().plus(wait))
                        }
                    };
                    consumer.window.add_pull(until);
                    if let Some(until) = until {
                        scope.wire.liveness.check_at(until);
                    }
                    self.touch(key);
                }
            }
        }
        scope.complete(pull.base)
    }

    /// Answers timed-out pulls without a message.
    pub fn expire_pulls(&mut self, scope: &mut OpenwireScope<'_, '_>) {
        let now = scope.cx.steady_now();
        let mut over: Vec<ConsumerKey> = Vec::new();
        for (key, consumer) in self.iter_mut() {
            let count = consumer.window.expire_pulls(now);
            over.extend(std::iter::repeat_n(key, count));
        }
        for key in over {
            self.dispatch_nothing(key, scope);
            self.touch(key);
        }
    }

    /// The earliest timeout of a pull.
    pub fn next_pull_end(&self) -> Option<SteadyTime> {
        self.iter()
            .filter_map(|consumer| consumer.window.next_pull_end())
            .min()
    }

    /// Grants the broker credit up to each consumer's window; once per batch.
    pub fn grant_credit(&mut self, scope: &mut OpenwireScope<'_, '_>) {
        for key in self.take_touched() {
            let Some(consumer) = self.unmark(key) else {
                continue;
            };
            let room = consumer.room();
            consumer
                .attachments
                .grant(room, |command| scope.push(command));
            if consumer.opening.is_none() && consumer.attachments.take_browse_end() {
                self.dispatch_nothing(key, scope);
            }
            if scope.jms.policy_steps.delivering {
                self.advise_consumed(key, ConsumedOrder::OfDispatch, scope);
            }
        }
    }
}
