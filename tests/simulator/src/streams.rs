//! A stream: its messages are judged like those of a partition, its consumers read them.

use broker::command_batch::{
    AckMode, Command, ConsumerOptions, Credit, DeliveryOutcome, Exclusivity, Positions, StreamStart,
};
use broker::event::{Delivery, Event};
use broker::id::{Durability, NamespaceId, Position, QueueId};
use broker::record::Envelope;
use broker::streams::{AppendedEntry, AppendedMessages, StreamAppend, StreamTracking};
use broker::topology::{QueueSpec, QueueType, TopologyChange};
use formats::language::StoredLanguage;

use super::deliveries::number_in;
use super::failure::{SimFailure, SimResult, ensure};
use super::judge::PartitionListing;
use super::message::{parity, parity_filter, sections};
use super::partitions::PARTITIONS;
use super::scenario::{SCENARIO_SESSION, SimConsumer, SimRequest, SimScenario};

/// The judge's number of the stream, after those of the partitions.
pub(super) const STREAM: u32 = PARTITIONS;
const NAME: &str = "story";

impl SimScenario {
    /// Declares the stream, unless it exists.
    pub fn declare_stream(&mut self) -> SimResult {
        let find = |scenario: &mut SimScenario| {
            let topology = scenario.node.engine().topology();
            let found = topology.scope(NamespaceId::DEFAULT).queue(NAME);
            found.map(|queue| queue.id)
        };
        if find(self).is_none() {
            let spec = QueueSpec {
                queue_type: QueueType::Stream,
                ..QueueSpec::new(NAME, Durability::Durable)
            };
            let answer = self.request(|token| {
                Command::change(
                    token,
                    NamespaceId::DEFAULT,
                    TopologyChange::DeclareQueue(spec),
                )
            })?;
            ensure(answer.is_ok(), || format!("{NAME}: {answer:?}"))?;
        }
        let (known, found) = (self.stream, find(self));
        ensure(known.is_none() || known == found, || {
            format!("{NAME} was {known:?} and is {found:?}")
        })?;
        self.stream = found;
        Ok(())
    }

    /// Appends messages behind duplicates of `repeated`, which they then replace. Their numbers are their ids.
    pub fn append_packed(&mut self, numbers: Vec<u64>, repeated: &mut Vec<u64>) {
        let Some(stream) = self.stream.filter(|_| !numbers.is_empty()) else {
            return;
        };
        let all = repeated.iter().chain(&numbers);
        let messages: Vec<_> = all.map(|number| (*number, sections(*number))).collect();
        let entries = messages.iter().map(|(number, message)| AppendedEntry {
            publishing_id: *number,
            filter_value: None,
            messages: AppendedMessages::One(message),
        });
        let envelope = Envelope {
            language: StoredLanguage::Amqp10.id(),
            ..self.envelope(true, NAME)
        };
        let append = StreamAppend {
            token: self.node.token(),
            stream,
            envelope: &envelope,
            publisher: Some(&StreamTracking::Sequence.bookmark(NAME)),
        };
        self.node.batch().append(SCENARIO_SESSION, append, entries);
        repeated.clone_from(&numbers);
        self.pending
            .insert(append.token, SimRequest::Packed(numbers));
    }

    /// Attaches a consumer that starts anywhere in the stream.
    pub fn read_stream(&mut self) {
        let Some(queue) = self.stream else {
            return;
        };
        let end = self.partitions.judge.end(STREAM);
        let (start, next_offset) = match self.node.rng.below(4) {
            0 => (StreamStart::Next, None),
            1 => (StreamStart::Last, None),
            2 => (StreamStart::First, Some(0)),
            _ => {
                let offset = self.node.rng.below(end + 3);
                (StreamStart::Offset(Position(offset)), Some(offset))
            }
        };
        let wanted = self.node.once_in(4).then_some("even");
        let credit = 1 + self.node.rng.below(60);
        let (consumer, session, token) =
            (self.consumer(), self.random_session(), self.node.token());
        let options = ConsumerOptions {
            filter: wanted.map(parity_filter),
            ..reader(start, Credit::Set(credit as u32))
        };
        let attach = Command::Attach {
            token,
            consumer,
            queue,
            options,
        };
        self.node.batch().push(session, attach);
        self.pending.insert(token, SimRequest::Attach);
        let receiver = SimConsumer {
            session,
            queue,
            mode: AckMode::Manual,
            parity: wanted,
            credit,
            next_offset,
        };
        self.consumers.insert(consumer, receiver);
    }

    /// Checks a delivery from the stream: the consumer reads all messages that it wants, in order.
    pub fn check_stream_delivery(&mut self, delivery: Delivery, record: &[u8]) -> SimResult {
        let (number, _) = number_in(record)?;
        let offset = delivery.position.0;
        let judge = &mut self.partitions.judge;
        judge.check_offset(STREAM, offset, number)?;
        let reader = self.consumers.get_mut(&delivery.consumer);
        let reader = reader.expect("checked before");
        let wants = |number| reader.parity.is_none_or(|wanted| wanted == parity(number));
        let next = reader.next_offset.unwrap_or(offset);
        let mut skipped = (next..offset).filter_map(|at| judge.number(STREAM, at));
        let is_next = offset >= next
            && (reader.parity.is_some() || offset == next)
            && wants(number)
            && !skipped.any(wants);
        ensure(is_next && !delivery.redelivered, || {
            format!("{number} after offset {next}: {delivery:?}, {reader:?}")
        })?;
        reader.next_offset = Some(offset + 1);
        self.counters.count("read from the stream");
        // Whatever the client decides, the message stays.
        let outcome = match number % 3 {
            0 => DeliveryOutcome::Accept,
            1 => DeliveryOutcome::Release,
            _ => DeliveryOutcome::Reject {
                fallback: None,
                cause: None,
            },
        };
        let settle = Command::Settle {
            queue: delivery.queue,
            positions: Positions::One(delivery.position),
            outcome,
        };
        self.node.batch().push(delivery.session, settle);
        Ok(())
    }

    /// Reads the whole stream.
    pub fn list_stream(&mut self) -> SimResult<PartitionListing> {
        let mut listing = PartitionListing::new();
        let Some(queue) = self.stream else {
            return Ok(listing);
        };
        let (consumer, token) = (self.consumer(), self.node.token());
        let attach = Command::Attach {
            token,
            consumer,
            queue,
            options: reader(StreamStart::First, Credit::Unlimited),
        };
        self.node.batch().push(SCENARIO_SESSION, attach);
        self.node.run_until_idle()?;
        let token = self.node.token();
        let detach = Command::Detach { token, consumer };
        self.node.batch().push(SCENARIO_SESSION, detach);
        self.node.run_until_idle()?;
        for seen in std::mem::take(&mut self.node.events) {
            match seen.event {
                Event::Deliver(delivery) => {
                    let (number, _) = number_in(&seen.records[0])?;
                    listing.insert(delivery.position.0, number);
                }
                Event::Done { .. } => {}
                other => return Err(SimFailure::Violation(format!("nobody asked for {other:?}"))),
            }
        }
        Ok(listing)
    }

    pub fn is_stream(&self, queue: QueueId) -> bool {
        self.stream == Some(queue)
    }
}

fn reader(start: StreamStart, credit: Credit) -> ConsumerOptions {
    ConsumerOptions {
        ack_mode: AckMode::Manual,
        exclusivity: Exclusivity::Shared,
        priority: 0,
        filter: None,
        credit,
        start,
        ack_timeout_ms: None,
    }
}
