//! A consumer: its queue attachments, prefetch window and unacknowledged messages.

use std::sync::Arc;

use broker::command_batch::{AckMode, Exclusivity};
use broker::counters::DeliveryCounters;
use broker::filter::Predicate;
use broker::user_shares::ShareClaim;
use declarations::activemq::error::OpenwireError;
use jms::ConsumerKey;
use openwire::{BaseCommand, ConsumerId, ConsumerInfo};

use super::ack_watch::AckWatch;
use super::attachments::QueueAttachments;
use super::dispatched::{Dispatched, DispatchedMessages};
use super::window::PrefetchWindow;
use crate::advisory::messages::ConsumerAdvisories;
use crate::wire::scope::OpenwireScope;

pub(crate) struct OpenwireConsumer {
    pub id: ConsumerId,
    pub info: Box<ConsumerInfo>,
    pub attachments: QueueAttachments,
    pub filter: Option<Arc<Predicate>>,
    pub window: PrefetchWindow,
    pub dispatched: DispatchedMessages,
    /// Whether it receives advisories.
    pub receives_advisories: bool,
    pub touched: bool,
    /// Set while the consumer opens.
    pub opening: Option<PendingConsumer>,
    pub counters: DeliveryCounters,
    /// The policy of one of its queues makes it an exclusive consumer there.
    pub has_exclusive_queue: bool,
    pub advisories: ConsumerAdvisories,
    /// The client was told that a limit keeps the consumer from a new queue.
    pub has_missed_queue: bool,
    /// Set if its policy ends slow consumers, or if its right is revoked.
    pub ack_watch: Option<Box<AckWatch>>,
    pub _claim: ShareClaim,
}

/// A consumer that is being opened. The client gets its response when all attachments are answered.
pub(crate) struct PendingConsumer {
    base: BaseCommand,
    unanswered: u32,
    /// Why the first attachment was refused.
    error: Option<OpenwireError>,
}

impl PendingConsumer {
    pub fn new(base: BaseCommand) -> PendingConsumer {
        PendingConsumer {
            base,
            unanswered: 0,
            error: None,
        }
    }

    pub fn add_attachment(&mut self) {
        self.unanswered += 1;
    }

    pub fn is_waiting(&self) -> bool {
        self.unanswered > 0
    }

    /// An attachment is answered.
    pub fn answered(&mut self, error: Option<OpenwireError>) {
        self.unanswered -= 1;
        if self.error.is_none() {
            self.error = error;
        }
    }

    /// The command fails when all attachments are answered.
    pub fn refuse(&mut self, error: OpenwireError) {
        self.error.get_or_insert(error);
    }

    /// The client's command, and its result.
    pub fn finish(&mut self) -> (BaseCommand, Result<(), OpenwireError>) {
        (self.base, self.error.take().map_or(Ok(()), Err))
    }
}

impl OpenwireConsumer {
    pub fn is_durable(&self) -> bool {
        self.info.subscription_name.is_some()
    }

    /// How many more messages may be dispatched.
    pub fn room(&self) -> u32 {
        self.window.room(self.dispatched.len())
    }

    /// How messages of queues are settled; subscriptions have their own mode.
    pub fn queue_ack_mode(&self) -> AckMode {
        if self.info.browser {
            AckMode::Browse
        } else {
            AckMode::Manual
        }
    }

    /// How the consumer shares a queue with others.
    pub fn exclusivity(&self) -> Exclusivity {
        if self.is_durable() {
            Exclusivity::Exclusive
        } else if self.info.exclusive {
            self.single_active()
        } else {
            Exclusivity::Shared
        }
    }

    /// How it shares a queue as an exclusive consumer.
    pub fn single_active(&self) -> Exclusivity {
        jms::single_active(self.info.priority)
    }

    /// Records a message sent to the client.
    pub fn add_dispatched(&mut self, dispatched: Dispatched) {
        self.window.dispatched();
        self.advisories.dispatched += 1;
        self.dispatched.add(dispatched);
    }

    /// The consumer is closed: it gets no more advisories or queues.
    pub fn forget(&self, key: ConsumerKey, scope: &mut OpenwireScope<'_, '_>) {
        if self.receives_advisories {
            scope.jms.watchers.remove(scope.session, key);
        }
        scope.vhost.followers.remove(&(scope.session, key));
    }
}
