//! Collects settlements, credit and confirms during a batch and sends them when it ends.

use amqp::ChannelNumber;
use broker::command_batch::{Credit, DeliveryOutcome, Positions};
use broker::event::Delivery;
use broker::id::{ConsumerId, Position, QueueId};
use gateway::guard::SessionCommand;

use crate::connection::{AmqpConnection, AmqpScope};

/// Space for the acknowledgements of one queue in a usual batch, so that their list rarely grows.
const ACCEPTED_EXPECTED: usize = 64;

/// What a connection sends when the batch ends.
#[derive(Default)]
pub(crate) struct CollectedWork {
    has_work: bool,
    /// The deliveries that the client has acknowledged.
    accepted: AcceptedDeliveries,
    /// The deliveries with automatic acks that a worker has sent.
    sent: AcceptedDeliveries,
    /// Consumers with settled deliveries, for which credit is granted.
    settled: Vec<ConsumerId>,
    /// Channels with confirms to write.
    confirming: Vec<u16>,
    /// Channels whose shared window may have room.
    windows: Vec<u16>,
}

/// By queue.
#[derive(Default)]
struct AcceptedDeliveries(Vec<(QueueId, Vec<Position>)>);

impl AcceptedDeliveries {
    #[inline]
    fn add(&mut self, queue: QueueId, position: Position) {
        // Searches backwards: nearly always it is the queue of the last settlement.
        match self.0.iter_mut().rev().find(|(known, _)| *known == queue) {
            Some((_, positions)) => positions.push(position),
            // One list per queue and batch; the command takes it over without a copy.
            None => {
                let mut positions = Vec::with_capacity(ACCEPTED_EXPECTED);
                positions.push(position);
                self.0.push((queue, positions));
            }
        }
    }

    #[inline]
    fn take(&mut self) -> impl Iterator<Item = (QueueId, Positions)> {
        self.0
            .drain(..)
            .map(|(queue, positions)| match positions[..] {
                // Another thread would have to free the list.
                [only] => (queue, Positions::One(only)),
                _ => (queue, Positions::Many(positions)),
            })
    }
}

impl CollectedWork {
    pub fn has_work(&self) -> bool {
        self.has_work
    }

    /// Whether there are acknowledgements that [`AmqpConnection::flush_accepted`] would send.
    pub fn has_accepted(&self) -> bool {
        !self.accepted.0.is_empty() || !self.sent.0.is_empty()
    }

    /// Adds the settlement of an acknowledged delivery.
    pub fn accept(&mut self, queue: QueueId, position: Position) {
        self.has_work = true;
        self.accepted.add(queue, position);
    }

    /// Adds the settlement of a delivery with an automatic ack. The broker has settled a hand-off itself.
    pub fn accept_sent(&mut self, delivery: &Delivery) {
        if !delivery.position.is_handed_off() {
            self.has_work = true;
            self.sent.add(delivery.queue, delivery.position);
        }
    }

    /// Adds a consumer whose first delivery since the last grant was settled.
    pub fn credit(&mut self, consumer: ConsumerId) {
        self.has_work = true;
        self.settled.push(consumer);
    }

    pub fn confirm(&mut self, channel: u16) {
        self.has_work = true;
        if self.confirming.last() != Some(&channel) && !self.confirming.contains(&channel) {
            self.confirming.push(channel);
        }
    }

    pub fn window(&mut self, channel: u16) {
        self.has_work = true;
        if self.windows.last() != Some(&channel) {
            self.windows.push(channel);
        }
    }
}

impl AmqpConnection {
    /// Sends the collected settlements. Called before each command whose effect depends on them.
    pub fn flush_accepted(&mut self, scope: &mut AmqpScope<'_, '_>) {
        if !self.collected.has_accepted() {
            return;
        }
        for (queue, positions) in self.collected.accepted.take() {
            scope.count_acknowledged(queue, positions.as_slice().len() as u64);
            scope
                .cx
                .settle(self.session, queue, positions, DeliveryOutcome::Accept);
        }
        for (queue, positions) in self.collected.sent.take() {
            scope
                .cx
                .settle(self.session, queue, positions, DeliveryOutcome::Accept);
        }
    }

    /// Ends a batch: writes confirms, sends settlements and grants credit.
    pub fn finish(&mut self, scope: &mut AmqpScope<'_, '_>) {
        self.collected.has_work = false;
        self.flush_accepted(scope);
        for id in std::mem::take(&mut self.collected.settled) {
            let Some((consumer, channel)) = self.channels.consumer_and_channel(id) else {
                continue;
            };
            let settled = consumer.take_settled();
            let has_credit = channel.window.is_none() || !consumer.shares_window();
            if settled > 0 && has_credit {
                let credit = SessionCommand::Credit {
                    consumer: id,
                    credit: Credit::Add(settled),
                };
                scope.cx.commands.push(self.session, credit);
            }
        }
        for number in std::mem::take(&mut self.collected.windows) {
            self.fill_window(number, scope);
        }
        for number in std::mem::take(&mut self.collected.confirming) {
            let Some(channel) = self.channels.find(number) else {
                continue;
            };
            let confirms = channel.confirms.as_mut();
            if let Some(confirms) = confirms.filter(|confirms| confirms.has_decided()) {
                self.liveness.count_output(scope.cx);
                let out = scope.cx.connections.out(self.session);
                let confirmed = confirms.write(ChannelNumber(number), out);
                channel.counters.confirmed += confirmed;
                scope.shared.traffic.published.confirmed += confirmed;
            }
        }
    }
}
