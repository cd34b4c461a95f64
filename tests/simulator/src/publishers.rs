//! The publishes of random clients.

use std::collections::BTreeSet;

use broker::command_batch::{
    Command, DeliveryOutcome, Destination, IfDeleted, Positions, ProducerSequence, PublishCommand,
};
use broker::id::{Durability, NamespaceId, SessionId, Token};
use broker::record::Envelope;
use broker::topology::{AddressSpec, BindingTargetName, Router, TopologyChange};
use formats::language::StoredLanguage;
use formats::partition::tag_hash;

use super::failure::{SimResult, ensure};
use super::judge::{ExpectedState, HolderId, SenderId, priority_of};
use super::message::native;
use super::partitions::tag;
use super::queues::{EXPIRING_TTL_MS, SimQueue};
use super::scenario::{SCENARIO_SESSION, SENDER, SimCopy, SimMessageKey, SimRequest, SimScenario};
use super::streams::STREAM;

/// Queues to publish to.
const TARGETS: [SimQueue; 5] = [
    SimQueue::Plain,
    SimQueue::Strict,
    SimQueue::Expiring,
    SimQueue::Volatile,
    SimQueue::Temporary,
];
/// Distributes delayed messages.
const LATER: &str = "later";
const PRODUCER: &str = "the producer that counts";

impl SimScenario {
    pub fn publish_some(&mut self) {
        let many = match self.node.rng.below(60) {
            0 => 600,
            1..4 => 60,
            _ => 1 + self.node.rng.below(8),
        };
        for _ in 0..many {
            let session = self.random_session();
            let mut queues = BTreeSet::new();
            for _ in 0..1 + self.node.rng.below(2) * self.node.rng.below(3) {
                queues.insert(TARGETS[self.node.rng.below(TARGETS.len() as u64) as usize]);
            }
            let is_persistent = self.node.rng.below(4) > 0;
            self.publish_to(session, &queues, is_persistent);
        }
    }

    pub fn publish_to(
        &mut self,
        session: SessionId,
        queues: &BTreeSet<SimQueue>,
        is_persistent: bool,
    ) {
        let token = self.node.token();
        let (number, copies) = self.store(session, Some(token), queues, is_persistent);
        self.pending.insert(
            token,
            SimRequest::Stored {
                copies,
                partition: None,
                number,
                sequence: None,
            },
        );
    }

    /// A message is sent to a queue.
    pub fn add_copy(&mut self, key: SimMessageKey, copy: SimCopy, sender: SenderId) {
        let is_durable = copy.persistent && SimScenario::is_durable(key.0);
        self.queues.sent(key, sender, is_durable);
        self.copies.insert(key, copy);
    }

    /// Publishes one message to those of the queues that exist.
    fn store(
        &mut self,
        session: SessionId,
        token: Option<Token>,
        queues: &BTreeSet<SimQueue>,
        is_persistent: bool,
    ) -> (u64, Vec<SimMessageKey>) {
        let number = self.number();
        let mut copy = SimCopy::new(is_persistent);
        let mut envelope = self.envelope(copy.persistent, "");
        // A message with an expiry time is sent only to this queue, because it would expire in the
        // others, too.
        let alone = queues.len() == 1 && queues.contains(&SimQueue::Expiring);
        if alone && self.node.once_in(2) {
            envelope.expires = Some(self.node.now.plus(self.node.rng.below(6_000)));
        }
        let mut copies = Vec::new();
        let mut destinations = Vec::new();
        for queue in queues {
            let Some(id) = self.ids.id(*queue) else {
                continue;
            };
            destinations.push(Destination::Queue(id));
            let ttl = (*queue == SimQueue::Expiring).then(|| self.node.now.plus(EXPIRING_TTL_MS));
            copy.expires = ttl.into_iter().chain(envelope.expires).min();
            self.add_copy((*queue, number), copy.clone(), SENDER);
            copies.push((*queue, number));
        }
        if destinations.is_empty() {
            let plain = self.ids.id(SimQueue::Plain).expect("always there");
            destinations.push(Destination::Queue(plain));
            copy.expires = None;
            self.add_copy((SimQueue::Plain, number), copy, SENDER);
            copies.push((SimQueue::Plain, number));
        }
        self.send(session, token, number, envelope, &destinations, None);
        (number, copies)
    }

    pub fn envelope(&self, persistent: bool, key: &'static str) -> Envelope<'static> {
        let mut envelope = Envelope::new(StoredLanguage::Amqp.id(), "", key, self.node.now);
        envelope.persistent = persistent;
        envelope
    }

    fn send(
        &mut self,
        session: SessionId,
        token: Option<Token>,
        number: u64,
        mut envelope: Envelope<'_>,
        destinations: &[Destination],
        producer: Option<ProducerSequence<'_>>,
    ) {
        let (native, body) = native(number);
        envelope.body = body;
        envelope.priority = Some(priority_of(number));
        let publish = PublishCommand {
            token,
            envelope: &envelope,
            destinations,
            tag_hash: tag_hash(envelope.key),
            producer,
            if_deleted: IfDeleted::Notify,
        };
        self.node.batch().publish(session, publish, &[&native]);
    }

    /// Stores a message a second time.
    pub fn store_again(&mut self) {
        let mut all = self.queues.copies.iter();
        let stored = all.find(|((queue, _), copy)| {
            let is_live = copy.state == ExpectedState::Live;
            *queue == SimQueue::Plain && is_live && copy.confirmed && copy.durable
        });
        if let Some((_, number)) = stored.map(|(key, _)| *key) {
            let plain = self.ids.id(SimQueue::Plain).expect("always there");
            let envelope = self.envelope(true, "");
            let to = [Destination::Queue(plain)];
            self.send(SCENARIO_SESSION, None, number, envelope, &to, None);
        }
    }

    pub fn transaction(&mut self) {
        let session = self.random_session();
        self.node.batch().begin(session);
        // Some are too large for one log entry.
        let many = match self.node.rng.below(150) {
            0 => 4_200,
            _ => 1 + self.node.rng.below(6),
        };
        let group = self.queues.open_group();
        for _ in 0..many {
            let queue = [SimQueue::Plain, SimQueue::Strict][self.node.rng.below(2) as usize];
            let is_persistent = self.node.rng.below(4) > 0;
            let (_, copies) = self.store(session, None, &BTreeSet::from([queue]), is_persistent);
            for key in copies {
                self.queues.add_to_group(group, key);
            }
        }
        let mut settled = Vec::new();
        if let Some(key) = self.pick_delivered(|_| true) {
            let copy = self.copies.get_mut(&key).expect("held");
            let holder = copy.holder.take().expect("held");
            settled.push((key, holder));
            let settle = Command::Settle {
                queue: holder.queue,
                positions: Positions::One(holder.position),
                outcome: DeliveryOutcome::Accept,
            };
            self.node.batch().push(holder.session, settle);
        }
        let removed: Vec<SimMessageKey> = settled.iter().map(|(key, _)| *key).collect();
        self.queues
            .request_group(group, removed.clone(), HolderId(session.0));
        self.queues.settled(&removed);
        let token = self.node.token();
        self.node.batch().commit(session, token);
        self.pending
            .insert(token, SimRequest::Commit { group, settled });
    }

    /// Declares the address that distributes some delayed messages.
    pub fn declare_later(&mut self) -> SimResult {
        let spec = AddressSpec::new(LATER, Router::ModulusHash, Durability::Durable);
        let bind = TopologyChange::Bind {
            source: LATER.into(),
            target: BindingTargetName::Queue(SimQueue::Delayed.name().into()),
            key: "".into(),
            filter: None,
            arguments: [].into(),
        };
        for change in [TopologyChange::DeclareAddress(spec), bind] {
            let answer =
                self.request(|token| Command::change(token, NamespaceId::DEFAULT, change))?;
            ensure(answer.is_ok(), || format!("{answer:?}"))?;
        }
        Ok(())
    }

    pub fn delay(&mut self) {
        let session = self.random_session();
        let number = self.number();
        let due = self.node.now.plus(self.node.rng.below(8_000));
        let mut copy = SimCopy::new(self.node.rng.below(4) > 0);
        copy.due = Some(due);
        let mut envelope = self.envelope(copy.persistent, SimQueue::Delayed.name());
        if number.is_multiple_of(2) {
            envelope.address = LATER;
        }
        let token = self.node.token();
        let timer = [Destination::Timer(due)];
        self.send(session, Some(token), number, envelope, &timer, None);
        let sender = self.queues.sender();
        self.add_copy((SimQueue::Delayed, number), copy, sender);
        self.pending.insert(
            token,
            SimRequest::Stored {
                copies: vec![(SimQueue::Delayed, number)],
                partition: None,
                number,
                sequence: None,
            },
        );
    }

    /// Sends a numbered message, and sometimes sends it twice. The broker recognises it by the sequence
    /// number of its producer or by its key in the queue.
    pub fn publish_numbered(&mut self) {
        let number = self.number();
        self.sequence += 1;
        self.add_copy((SimQueue::Plain, number), SimCopy::new(true), SENDER);
        self.send_numbered(self.sequence, number);
        if self.node.once_in(3) {
            self.send_numbered(self.sequence, number);
        }
    }

    pub fn send_numbered(&mut self, sequence: u64, number: u64) {
        let session = self.random_session();
        let token = self.node.token();
        let plain = self.ids.id(SimQueue::Plain).expect("always there");
        let envelope = self.envelope(true, "");
        let producer = (!self.deduplicates).then_some(ProducerSequence {
            name: PRODUCER,
            sequence,
        });
        let to = [Destination::Queue(plain)];
        self.send(session, Some(token), number, envelope, &to, producer);
        self.unconfirmed.insert(sequence, number);
        self.pending.insert(
            token,
            SimRequest::Stored {
                copies: vec![(SimQueue::Plain, number)],
                partition: None,
                number,
                sequence: Some(sequence),
            },
        );
    }

    /// Publishes to a partition, and sometimes also to a queue.
    pub fn append(&mut self) {
        if !self.appends {
            return;
        }
        let many = match self.node.rng.below(40) {
            0 => 300,
            _ => 1 + self.node.rng.below(6),
        };
        let (mut packed, mut repeated) = (Vec::new(), Vec::new());
        for _ in 0..many {
            let session = self.random_session();
            let number = self.number();
            let partition = self.node.rng.below(u64::from(STREAM) + 1) as u32;
            let copy = SimCopy::new(self.node.rng.below(2) > 0);
            let envelope = self.envelope(copy.persistent, tag(number));
            let mut destinations = vec![match (partition, self.stream) {
                (STREAM, Some(stream)) => Destination::Queue(stream),
                _ => Destination::Partition(self.partitions.id(partition)),
            }];
            let mut copies = Vec::new();
            if self.node.once_in(4) {
                let strict = self.ids.id(SimQueue::Strict).expect("always there");
                destinations.push(Destination::Queue(strict));
                self.add_copy((SimQueue::Strict, number), copy, SENDER);
                copies.push((SimQueue::Strict, number));
            }
            self.partitions.judge.sent(number, SENDER, Some(partition));
            if partition == STREAM && self.stream.is_some() {
                if copies.is_empty() && !number.is_multiple_of(4) {
                    packed.push(number);
                    continue;
                }
                self.append_packed(std::mem::take(&mut packed), &mut repeated);
            }
            let token = self.node.token();
            self.send(session, Some(token), number, envelope, &destinations, None);
            self.pending.insert(
                token,
                SimRequest::Stored {
                    copies,
                    partition: Some(partition),
                    number,
                    sequence: None,
                },
            );
        }
        self.append_packed(packed, &mut repeated);
    }
}
