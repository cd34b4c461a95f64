//! The open channels of a connection and their consumers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use broker::counters::ClientCounters;
use broker::id::{ConsumerId, Position, QueueId};
use broker::map::IdMap;
use broker::topology::Address;
use declarations::rabbitmq::error::AmqpError;

use crate::confirms::PublisherConfirms;
use crate::consumer::AmqpConsumer;
use crate::token::GENERATION_MAX;
use crate::transaction::AmqpTransaction;
use crate::unsettled::UnsettledDeliveries;
use crate::window::ChannelWindow;

/// What a channel counts in the account of memory: its place in a half-full map, and the names that it remembers.
pub(crate) const CHANNEL_BYTES: usize = 2 * size_of::<AmqpChannel>() + 512;

#[derive(Default)]
pub(crate) struct AmqpChannel {
    generation: u16,
    /// The consumers by their tags.
    tags: BTreeMap<Box<str>, ConsumerId>,
    pub unsettled: UnsettledDeliveries,
    /// For consumers attached later; 0 is no limit.
    pub prefetch: u16,
    /// The window shared by all consumers with manual acks, after basic.qos with `global`.
    pub window: Option<ChannelWindow>,
    /// Set in confirm mode.
    pub confirms: Option<PublisherConfirms>,
    /// Set after tx.select.
    pub transaction: Option<Box<AmqpTransaction>>,
    /// The queue for direct replies to this channel.
    pub reply_queue: Option<ReplyQueue>,
    /// The queue declared last; methods refer to it by an empty name.
    pub last_queue: Option<Arc<str>>,
    /// Cached exchange of the last publish.
    pub target: Option<PublishTarget>,
    pub counters: ClientCounters,
}

/// The queue that receives direct replies, see [`direct_reply`](crate::direct_reply).
pub(crate) struct ReplyQueue {
    pub id: QueueId,
    pub name: Arc<str>,
}

/// An exchange that the client may publish to, cached.
pub(crate) struct PublishTarget {
    pub exchange: Box<str>,
    pub address: Arc<Address>,
    /// Topology version at which this was cached.
    pub version: u64,
}

impl AmqpChannel {
    /// Distinguishes this channel from earlier ones with the same number.
    pub fn generation(&self) -> u16 {
        self.generation
    }

    pub fn consumer(&self, tag: &str) -> Option<ConsumerId> {
        self.tags.get(tag).copied()
    }

    /// Whether the client waits for the result of a publish, in confirm mode or with a transaction.
    pub fn is_confirming(&self) -> bool {
        self.confirms.is_some() || self.transaction.is_some()
    }

    /// Deliveries to consumers that are not settled, also those settled in an open transaction.
    pub fn delivered(&self) -> u32 {
        let held = self.transaction.as_ref().map_or(0, |open| open.delivered());
        self.unsettled.delivered() + held
    }

    /// The prefetch of a new consumer of a stream. Each has its own: there a shared window means as
    /// much for everyone, as in RabbitMQ 4.3.
    pub fn stream_prefetch(&self) -> u16 {
        let window = self.window.as_ref();
        window.map_or(self.prefetch, ChannelWindow::limit)
    }

    /// The consumers, sorted by their tags.
    pub fn consumers(&self) -> impl ExactSizeIterator<Item = ConsumerId> {
        self.tags.values().copied()
    }
}

/// The open channels and their consumers. A consumer exists as long as its channel has its tag.
#[derive(Default)]
pub(crate) struct AmqpChannels {
    channels: BTreeMap<u16, AmqpChannel>,
    consumers: IdMap<ConsumerId, AmqpConsumer>,
    /// The size of the messages in open transactions.
    pub transaction_bytes: usize,
    generations: u16,
    getter: Option<ConsumerId>,
    /// Messages of closed channels.
    closed_counters: ClientCounters,
}

impl AmqpChannels {
    /// Opens a channel that is not open.
    pub fn open(&mut self, number: u16, prefetch: u16) {
        self.generations = self.generations.wrapping_add(1) & GENERATION_MAX;
        let channel = AmqpChannel {
            generation: self.generations,
            prefetch,
            ..AmqpChannel::default()
        };
        self.channels.insert(number, channel);
    }

    /// Whether a consumer of the channel acknowledges its deliveries.
    pub fn has_manual_consumer(&self, number: u16) -> bool {
        let mut ids = (self.channels.get(&number).into_iter()).flat_map(AmqpChannel::consumers);
        ids.any(|id| self.consumers.get(&id).is_some_and(AmqpConsumer::is_manual))
    }

    /// Closes a channel, and returns it with its consumers.
    pub fn close(&mut self, number: u16) -> Option<(AmqpChannel, Vec<(ConsumerId, AmqpConsumer)>)> {
        let channel = self.channels.remove(&number)?;
        self.closed_counters.add(&channel.counters);
        let transaction = channel.transaction.as_ref();
        self.transaction_bytes -= transaction.map_or(0, |open| open.bytes());
        let ids = channel.tags.values();
        let consumers = Vec::from_iter(ids.filter_map(|id| self.consumers.remove_entry(id)));
        Some((channel, consumers))
    }

    /// Closes all channels and returns them.
    pub fn close_all(&mut self) -> impl Iterator<Item = AmqpChannel> + use<> {
        self.closed_counters = self.counters();
        self.transaction_bytes = 0;
        self.consumers.clear();
        std::mem::take(&mut self.channels).into_values()
    }

    /// A queue took some deliveries back. Returns the channels that had them.
    pub fn take_back(&mut self, queue: QueueId, positions: &BTreeSet<Position>) -> Vec<u16> {
        let channels = self.channels.iter_mut();
        let holders = channels.filter_map(|(number, channel)| {
            let taken = channel.unsettled.take_back(|delivery| {
                delivery.queue == queue && positions.contains(&delivery.position)
            });
            (!taken.is_empty()).then_some(*number)
        });
        holders.collect()
    }

    /// Messages of all channels, including closed ones.
    pub fn counters(&self) -> ClientCounters {
        let mut counters = self.closed_counters;
        for channel in self.channels.values() {
            counters.add(&channel.counters);
        }
        counters
    }

    /// The open channels, sorted by their numbers.
    pub fn iter(&self) -> impl Iterator<Item = (u16, &AmqpChannel)> {
        self.channels
            .iter()
            .map(|(number, channel)| (*number, channel))
    }

    /// The consumers, sorted by channel and tag.
    pub fn consumers(&self) -> impl Iterator<Item = (ConsumerId, &AmqpConsumer)> {
        let ids = self.channels.values().flat_map(AmqpChannel::consumers);
        ids.filter_map(|id| Some((id, self.consumers.get(&id)?)))
    }

    pub fn len(&self) -> usize {
        self.channels.len()
    }

    pub fn contains(&self, number: u16) -> bool {
        self.channels.contains_key(&number)
    }

    pub fn find(&mut self, number: u16) -> Option<&mut AmqpChannel> {
        self.channels.get_mut(&number)
    }

    /// # Errors
    /// 504 if the channel is not open.
    pub fn get(&mut self, number: u16) -> Result<&mut AmqpChannel, AmqpError> {
        let unopened = || AmqpError::channel_error("expected 'channel.open'");
        self.channels.get_mut(&number).ok_or_else(unopened)
    }

    /// The channel's window shared by its consumers.
    pub fn window(&mut self, number: u16) -> Option<&mut ChannelWindow> {
        self.channels.get_mut(&number)?.window.as_mut()
    }

    /// Adds a consumer to its channel, which is open and does not have the tag.
    pub fn add_consumer(&mut self, id: ConsumerId, consumer: AmqpConsumer) {
        if let Some(channel) = self.channels.get_mut(&consumer.channel) {
            channel.tags.insert(consumer.tag.clone(), id);
            self.consumers.insert(id, consumer);
        }
    }

    /// Removes a consumer. Its unsettled deliveries stay on the channel.
    pub fn remove_consumer(&mut self, id: ConsumerId) -> Option<AmqpConsumer> {
        let consumer = self.consumers.remove(&id)?;
        if let Some(channel) = self.channels.get_mut(&consumer.channel) {
            channel.tags.remove(&consumer.tag);
            channel
                .reply_queue
                .take_if(|replies| replies.id == consumer.queue);
        }
        Some(consumer)
    }

    pub fn consumer_count(&self) -> usize {
        self.consumers.len()
    }

    pub fn consumer_by_id(&self, id: ConsumerId) -> Option<&AmqpConsumer> {
        self.consumers.get(&id)
    }

    pub fn consumer(&mut self, id: ConsumerId) -> Option<&mut AmqpConsumer> {
        self.consumers.get_mut(&id)
    }

    /// A consumer and its channel.
    #[inline]
    pub fn consumer_and_channel(
        &mut self,
        id: ConsumerId,
    ) -> Option<(&mut AmqpConsumer, &mut AmqpChannel)> {
        let consumer = self.consumers.get_mut(&id)?;
        let channel = self.channels.get_mut(&consumer.channel)?;
        Some((consumer, channel))
    }

    /// The internal consumer that holds deliveries of basic.get.
    pub fn getter(&mut self, create: impl FnOnce() -> ConsumerId) -> ConsumerId {
        *self.getter.get_or_insert_with(create)
    }

    /// An estimate for the account of memory.
    pub fn state_bytes(&self) -> usize {
        let consumer =
            |it: &AmqpConsumer| 2 * (size_of_val(it) + it.tag.len()) + it.arguments.len();
        self.channels.len() * CHANNEL_BYTES + self.consumers.values().map(consumer).sum::<usize>()
    }
}
