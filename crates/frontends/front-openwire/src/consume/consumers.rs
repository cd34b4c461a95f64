//! The consumers of a connection, with their queue attachments and the windows that changed.

use std::collections::BTreeMap;

use broker::command_batch::Credit;
use broker::id::ConsumerId as Attached;
use declarations::activemq::error::OpenwireError;
use jms::ConsumerKey;

use super::attachments::QueueAttachment;
use super::consumer::OpenwireConsumer;
use super::requeue::PendingRequeues;
use super::subscription_recovery::SubscriptionRecovery;
use crate::destination::retained_messages::RetainedRecovery;
use crate::limits::CONSUMERS_MAX;

#[derive(Default)]
pub(crate) struct OpenwireConsumers {
    consumers: BTreeMap<ConsumerKey, OpenwireConsumer>,
    /// Queue attachments and their consumers. A consumer that is being opened may have lost its
    /// queue: the entry then stays until the attachment is answered.
    attached: BTreeMap<Attached, ConsumerKey>,
    /// Consumers whose window changed during this batch, each once.
    touched: Vec<ConsumerKey>,
    /// Unseen deliveries of closed consumers, returned after the seen ones.
    pub requeues: PendingRequeues,
    /// Set while a retroactive subscription is created.
    pub(super) recovering: Option<Box<SubscriptionRecovery>>,
    /// Set while a retroactive consumer is opened.
    pub retained: Option<Box<RetainedRecovery>>,
    /// Set while some wait. Most connections never need it.
    pub undecided: Option<Box<super::undecided::UndecidedLine>>,
}

impl OpenwireConsumers {
    /// # Errors
    /// The client has [`CONSUMERS_MAX`] consumers.
    pub fn check_room(&self) -> Result<(), OpenwireError> {
        OpenwireError::check_room("openwire-consumers", self.consumers.len(), CONSUMERS_MAX)
    }

    pub fn len(&self) -> usize {
        self.consumers.len()
    }

    pub fn contains(&self, key: ConsumerKey) -> bool {
        self.consumers.contains_key(&key)
    }

    pub fn get(&self, key: ConsumerKey) -> Option<&OpenwireConsumer> {
        self.consumers.get(&key)
    }

    pub fn get_mut(&mut self, key: ConsumerKey) -> Option<&mut OpenwireConsumer> {
        self.consumers.get_mut(&key)
    }

    pub fn iter(&self) -> impl Iterator<Item = &OpenwireConsumer> {
        self.consumers.values()
    }

    pub fn iter_mut(&mut self) -> impl Iterator<Item = (ConsumerKey, &mut OpenwireConsumer)> {
        let consumers = self.consumers.iter_mut();
        consumers.map(|(key, consumer)| (*key, consumer))
    }

    pub fn of_session(&self, session: i64) -> Vec<ConsumerKey> {
        let consumers = self
            .consumers
            .range((session, i64::MIN)..=(session, i64::MAX));
        consumers.map(|(key, _)| *key).collect()
    }

    pub fn add(&mut self, key: ConsumerKey, consumer: OpenwireConsumer) {
        self.consumers.insert(key, consumer);
    }

    /// Removes a consumer with its attachments.
    pub fn remove(&mut self, key: ConsumerKey) -> Option<OpenwireConsumer> {
        let consumer = self.consumers.remove(&key)?;
        for part in consumer.attachments.iter() {
            self.attached.remove(&part.attached);
        }
        Some(consumer)
    }

    pub fn remove_all(&mut self) -> BTreeMap<ConsumerKey, OpenwireConsumer> {
        self.attached.clear();
        std::mem::take(&mut self.consumers)
    }

    /// Adds an attachment to a consumer and returns its first credit.
    pub fn add_attachment(&mut self, key: ConsumerKey, part: QueueAttachment) -> Credit {
        let Some(consumer) = self.consumers.get_mut(&key) else {
            return Credit::None;
        };
        self.attached.insert(part.attached, key);
        consumer.attachments.add(part, consumer.room())
    }

    /// The consumer of an attachment.
    pub fn key_of(&self, attached: Attached) -> Option<ConsumerKey> {
        self.attached.get(&attached).copied()
    }

    /// Removes an attachment whose queue was deleted or refused it.
    pub fn detach(&mut self, attached: Attached) -> Option<QueueAttachment> {
        let consumer = self.consumers.get_mut(self.attached.get(&attached)?)?;
        // While the consumer opens, the answer to its attachment still needs this entry.
        if consumer.opening.is_none() {
            self.attached.remove(&attached);
        }
        consumer.attachments.remove(attached)
    }

    /// The attachment has ended, and no answer is outstanding.
    pub fn forget(&mut self, attached: Attached) {
        self.attached.remove(&attached);
    }

    /// Marks a consumer whose window may have grown.
    pub fn touch(&mut self, key: ConsumerKey) {
        if let Some(consumer) = self.consumers.get_mut(&key)
            && !consumer.touched
        {
            consumer.touched = true;
            self.touched.push(key);
        }
    }

    pub fn is_touched(&self) -> bool {
        !self.touched.is_empty()
    }

    /// The marked consumers, in the order of their changes. Each must be unmarked.
    pub fn take_touched(&mut self) -> Vec<ConsumerKey> {
        std::mem::take(&mut self.touched)
    }

    /// The window of a marked consumer is handled.
    pub fn unmark(&mut self, key: ConsumerKey) -> Option<&mut OpenwireConsumer> {
        let consumer = self.consumers.get_mut(&key)?;
        consumer.touched = false;
        Some(consumer)
    }

    /// Whether the deliveries of an attachment are for a consumer, or for the recovery of a subscription.
    pub fn expects(&self, attached: Attached) -> bool {
        self.attached.contains_key(&attached)
            || (self.recovering.as_ref()).is_some_and(|it| it.browses(attached))
    }
}
