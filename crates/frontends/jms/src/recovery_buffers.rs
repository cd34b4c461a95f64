//! The latest messages of topics with a recovery policy, for retroactive subscribers. As in ActiveMQ, they are kept in
//! memory only.
//!
//! A subscription gets the messages from before its first binding; later ones are in its queue. So a durable
//! subscription gets them once, when it is created.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use broker::id::{Millis, QueueId};
use broker::limits_met::{Limit, LimitedParty, LimitsMet};
use broker::shared_table::TableUsage;
use broker::topology::{BindingTarget, Topology, TopologyFact, TopologyScope};
use broker::user_shares::UserShares;
use declarations::activemq::names::{LISTENER, SUBSCRIPTION};
use openwire::{DestinationKind, MESSAGE_WINDOW_BYTES, decode_canonical, encode_canonical};

use crate::advisory::messages::RoutedJmsMessage;
use crate::limits::RECOVERY_BUFFER_BYTES_MAX;
use crate::policy::{DestinationPolicies, RecoveryPolicy};

#[derive(Default)]
pub struct RecoveryBuffers {
    limits_met: LimitsMet,
    topics: BTreeMap<Arc<str>, RecoveryBuffer>,
    /// The number of the last message that was kept.
    serial: u64,
    /// For the queues of new subscriptions: that number when they were bound.
    bound_at: BTreeMap<QueueId, u64>,
    /// The queue of a new subscription is bound right after it is created.
    last_created: Option<QueueId>,
    /// In bytes.
    shares: UserShares,
}

/// Never empty.
#[derive(Default)]
struct RecoveryBuffer {
    messages: VecDeque<BufferedMessage>,
    bytes: usize,
}

struct BufferedMessage {
    serial: u64,
    sent: Millis,
    expires: Option<Millis>,
    sender: Arc<str>,
    record: Box<[u8]>,
}

/// ActiveMQ counts a message much like this.
fn counted_bytes(record: &[u8]) -> usize {
    MESSAGE_WINDOW_BYTES + record.len()
}

impl RecoveryBuffer {
    fn drop_oldest(&mut self, shares: &mut UserShares) {
        if let Some(oldest) = self.messages.pop_front() {
            self.bytes -= counted_bytes(&oldest.record);
            shares.release(&oldest.sender, counted_bytes(&oldest.record));
        }
    }

    fn trim(&mut self, policy: RecoveryPolicy, now: Millis, shares: &mut UserShares) {
        while let Some(oldest) = self.messages.front()
            && match policy {
                RecoveryPolicy::Bytes(max) => self.bytes as u64 > max,
                RecoveryPolicy::Count(max) => self.messages.len() as u64 > max,
                RecoveryPolicy::AgeMs(max) => now.since(oldest.sent) > max,
            }
        {
            self.drop_oldest(shares);
        }
    }
}

impl RecoveryBuffers {
    /// The buffers count in the account of memory from now on.
    pub(crate) fn charge_to(&mut self, topology: &Topology) {
        self.limits_met = topology.limits_met().clone();
        self.shares.charge_to(topology, 1);
    }

    /// If the sender's share is used up, older messages of the topic make room. If that is not enough, the topic
    /// keeps nothing: an outdated last message would be worse.
    pub(crate) fn keep(
        &mut self,
        message: &RoutedJmsMessage<'_>,
        policy: RecoveryPolicy,
        now: Millis,
    ) {
        let (topic, sender) = (&message.place.name, message.sender);
        let bytes = counted_bytes(message.record);
        let buffer = self.topics.entry(Arc::clone(topic)).or_default();
        let has_room =
            |shares: &UserShares| shares.has_room(sender, bytes, RECOVERY_BUFFER_BYTES_MAX);
        if !has_room(&self.shares) {
            let limit = Limit::fixed("bytes in the recovery buffers of one user");
            self.limits_met
                .note(limit, LimitedParty::user(sender).about(topic));
        }
        while !has_room(&self.shares) && !buffer.messages.is_empty() {
            buffer.drop_oldest(&mut self.shares);
        }
        if has_room(&self.shares)
            && let Some(record) = addressed_record(message)
        {
            let bytes = counted_bytes(&record);
            self.serial += 1;
            self.shares.take(sender, bytes);
            buffer.bytes += bytes;
            buffer.messages.push_back(BufferedMessage {
                serial: self.serial,
                sent: now,
                expires: message.expires,
                sender: Arc::clone(sender),
                record,
            });
            buffer.trim(policy, now, &mut self.shares);
        }
        if buffer.messages.is_empty() {
            self.topics.remove(topic);
        }
    }

    /// Drops the messages that are too old.
    pub(crate) fn trim_all(&mut self, policies: &DestinationPolicies, now: Millis) {
        self.topics.retain(|topic, buffer| {
            if let Some(policy) = policies.named(DestinationKind::Topic, topic).recovery {
                buffer.trim(policy, now, &mut self.shares);
            }
            !buffer.messages.is_empty()
        });
    }

    pub(crate) fn remove(&mut self, topic: &str) {
        let mut buffer = self.topics.remove(topic).unwrap_or_default();
        while !buffer.messages.is_empty() {
            buffer.drop_oldest(&mut self.shares);
        }
    }

    pub fn usage(&self) -> TableUsage {
        self.shares.usage(RECOVERY_BUFFER_BYTES_MAX)
    }

    /// Empties the buffers with messages of a user. With gaps, they could end with an outdated message.
    pub fn drop_sent_by(&mut self, user: &str) {
        let is_own = |message: &BufferedMessage| *message.sender == *user;
        let topics = self.topics.iter();
        let topics = topics.filter(|(_, buffer)| buffer.messages.iter().any(is_own));
        for topic in Vec::from_iter(topics.map(|(topic, _)| Arc::clone(topic))) {
            self.remove(&topic);
        }
    }

    pub(crate) fn follow_topology(&mut self, fact: &TopologyFact, names: TopologyScope<'_>) {
        if let Some(BindingTarget::Queue(queue)) = fact.removed_target() {
            self.bound_at.remove(&queue);
        }
        if let TopologyFact::QueueSet { id, .. } = fact {
            self.last_created = Some(*id);
        }
        if let TopologyFact::Bound { binding, .. } = fact
            && let Some(id) = self.last_created.take()
            && binding.target == BindingTarget::Queue(id)
            && let Some(queue) = names.topology().queue_by_id(id)
            && [LISTENER, SUBSCRIPTION]
                .iter()
                .any(|prefix| queue.spec.name.starts_with(prefix))
            && !self.topics.is_empty()
        {
            self.bound_at.insert(id, self.serial);
        }
    }

    pub(crate) fn knows_queue(&self, queue: QueueId) -> bool {
        self.bound_at.contains_key(&queue)
    }

    /// The last message that the subscription with this queue has missed. Only the first call has a result.
    pub fn take_last_missed(&mut self, queue: QueueId) -> Option<u64> {
        self.bound_at.remove(&queue)
    }

    /// The topics and records of the messages up to `last`, oldest first.
    pub fn missed(
        &self,
        last: u64,
        policies: &DestinationPolicies,
        now: Millis,
        is_wanted: impl Fn(&str) -> bool,
    ) -> Vec<(&str, &[u8])> {
        let mut found = Vec::new();
        for (topic, buffer) in self.topics.iter().filter(|(topic, _)| is_wanted(topic)) {
            let is_recent = |message: &BufferedMessage| match policies
                .named(DestinationKind::Topic, topic)
                .recovery
            {
                Some(RecoveryPolicy::AgeMs(max)) => now.since(message.sent) <= max,
                Some(RecoveryPolicy::Bytes(_) | RecoveryPolicy::Count(_)) | None => true,
            };
            let messages = buffer.messages.iter().skip_while(|it| !is_recent(it));
            let messages =
                messages.filter(|it| it.serial <= last && it.expires.is_none_or(|at| at > now));
            found.extend(messages.map(|it| (it.serial, &**topic, &*it.record)));
        }
        found.sort_unstable_by_key(|(serial, ..)| *serial);
        Vec::from_iter(found.into_iter().map(|(_, topic, record)| (topic, record)))
    }
}

/// A record that names the destination from which the message was routed.
fn addressed_record(sent: &RoutedJmsMessage<'_>) -> Option<Box<[u8]>> {
    if sent.place == sent.named {
        return Some(sent.record.into());
    }
    let mut message = decode_canonical(sent.record).ok()?;
    message.destination = Some(sent.place.destination());
    let mut record = Vec::new();
    encode_canonical(&message, &mut record).ok()?;
    Some(record.into())
}
