//! Consumers with filters: random commands, compared with a naive model that offers each message to
//! each consumer in turn.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use broker::command_batch::{
    AckMode, Command, ConsumerOptions, Credit, DeliveryOutcome, Destination, Exclusivity,
    Positions, StreamStart, TakeOver,
};
use broker::event::Event;
use broker::filter::{Comparison, Literal, Operand, Predicate};
use broker::id::{ConsumerId, Durability, NamespaceId, Position, QueueId, SessionId};
use broker::record::{Envelope, Language};
use broker::topology::{QueueSpec, TopologyChange};
use support::Rng;

use super::script_words::message_group;
use super::test_node::{TestNode, queue};

const SEEDS: u64 = 300;
const STEPS: u64 = 150;
const COLORS: [&str; 4] = ["red", "green", "blue", "none"];
const SESSIONS: u64 = 3;

/// The colors that a consumer accepts, as bits, and the form of its filter.
#[derive(Clone, Copy)]
struct ColorFilter {
    colors: u8,
    form: ColorFilterForm,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum ColorFilterForm {
    Everything,
    /// Equals one color.
    One,
    /// Equals one color, and another condition that is always true.
    OneAndMore,
    /// Differs from one color.
    Others,
}

impl ColorFilter {
    fn random(rng: &mut Rng) -> ColorFilter {
        let color = rng.below(COLORS.len() as u64) as u8;
        let (colors, form) = match rng.below(6) {
            0 => (!0, ColorFilterForm::Everything),
            1..4 => (1 << color, ColorFilterForm::One),
            4 => (1 << color, ColorFilterForm::OneAndMore),
            _ => (!(1 << color), ColorFilterForm::Others),
        };
        ColorFilter { colors, form }
    }

    fn wants(self, color: usize) -> bool {
        self.colors & 1 << color != 0
    }

    fn filter(self) -> Option<Arc<Predicate>> {
        let one = |colors: u8, comparison| {
            let color = COLORS[colors.trailing_zeros() as usize];
            let text = Operand::Literal(Literal::Text(color.into()));
            Predicate::compare(Operand::property("color"), comparison, text)
        };
        Some(Arc::new(match self.form {
            ColorFilterForm::Everything => return None,
            ColorFilterForm::One => one(self.colors, Comparison::Equal),
            ColorFilterForm::OneAndMore => Predicate::IsUnknown(Operand::property("absent"))
                .and(one(self.colors, Comparison::Equal)),
            ColorFilterForm::Others => one(!self.colors, Comparison::NotEqual),
        }))
    }
}

struct FilterConsumer {
    session: u64,
    wish: ColorFilter,
    priority: i32,
    turn: u64,
    credit: u32,
    is_alone: bool,
}

/// Free messages by the order in which they were sent: their color, and whether they count as
/// redelivered.
type FreeMessages = BTreeMap<u64, (usize, bool)>;

#[derive(Debug, PartialEq, Eq)]
struct FilterDelivery {
    consumer: u64,
    message: u64,
    redelivered: bool,
}

struct FilterModel {
    world: TestNode,
    rng: Rng,
    queue: QueueId,
    sent: u64,
    free: FreeMessages,
    held: BTreeMap<u64, (u64, usize, Position)>,
    consumers: BTreeMap<u64, FilterConsumer>,
    last_consumer: u64,
    last_turn: u64,
    paused: [bool; SESSIONS as usize],
    /// Some messages are in message groups, and some consumers are single active.
    has_message_groups: bool,
}

/// In memory nothing has to wait, so each message has exactly one correct receiver.
#[test]
fn each_message_goes_to_the_next_matching_consumer() {
    for seed in 0..SEEDS {
        let mut model = FilterModel::new(seed, Durability::Volatile);
        for _ in 0..STEPS {
            model.commands();
            let expected = model.deliver();
            let found = model.delivered();
            assert_eq!(found, expected, "seed {seed}");
        }
    }
}

/// When records must be read and marks written, the order of consumers may change, but no consumer
/// is forgotten.
#[test]
fn no_message_waits_for_a_consumer_that_wants_it() {
    for seed in 0..SEEDS {
        let mut model = FilterModel::new(seed, Durability::Durable);
        if seed % 2 == 0 {
            model.world.records.resident = Some(Default::default());
        }
        for _ in 0..STEPS {
            model.commands();
            model.take_delivered(seed);
            assert_eq!(model.deliver(), [], "seed {seed}");
        }
    }
}

/// The same with message groups and single active consumers: each consumer is served once nothing
/// blocks it.
#[test]
fn every_consumer_is_served_despite_message_groups() {
    for seed in 0..SEEDS {
        let mut model = FilterModel::new(seed, Durability::Durable);
        model.has_message_groups = true;
        for step in 0..STEPS {
            model.commands();
            model.take_delivered(seed);
            if step % 10 == 0 {
                model.detach_exclusive();
                model.take_delivered(seed);
                assert_eq!(model.deliver(), [], "seed {seed}");
            }
        }
    }
}

impl FilterModel {
    fn new(seed: u64, durability: Durability) -> FilterModel {
        let mut world = TestNode::new();
        let change = TopologyChange::DeclareQueue(QueueSpec {
            durability,
            ..queue("q")
        });
        let result = world.done(SessionId(9), |token| {
            Command::change(token, NamespaceId::DEFAULT, change)
        });
        assert!(matches!(result, Some(Ok(_))));
        let queue = world.queue("q");
        FilterModel {
            world,
            rng: Rng::mmix(seed),
            queue,
            sent: 0,
            free: BTreeMap::new(),
            held: BTreeMap::new(),
            consumers: BTreeMap::new(),
            last_consumer: 0,
            last_turn: 0,
            paused: [false; SESSIONS as usize],
            has_message_groups: false,
        }
    }

    /// Every delivered message was free and matches the filter of its consumer.
    fn take_delivered(&mut self, seed: u64) {
        for delivered in self.delivered() {
            let (color, redelivered) = self.free.remove(&delivered.message).expect("it was free");
            let consumer = self.consumers.get_mut(&delivered.consumer);
            let consumer = consumer.expect("it is attached");
            assert!(
                consumer.wish.wants(color) && consumer.credit > 0,
                "seed {seed}"
            );
            assert_eq!(delivered.redelivered, redelivered, "seed {seed}");
            consumer.credit -= 1;
        }
    }

    /// Detaches the single active consumers, so that the others can receive everything.
    fn detach_exclusive(&mut self) {
        let alone = self.consumers.iter().filter(|(_, c)| c.is_alone);
        for id in alone.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.detach(id);
        }
        for session in 0..SESSIONS {
            if std::mem::take(&mut self.paused[session as usize]) {
                self.world
                    .commands
                    .push(SessionId(session), Command::Resume);
            }
        }
        for (id, consumer) in &mut self.consumers {
            consumer.credit = 1000;
            let (session, id) = (SessionId(consumer.session), ConsumerId(*id));
            let (consumer, credit) = (id, Credit::Set(1000));
            self.world
                .commands
                .push(session, Command::Credit { consumer, credit });
        }
        self.world.run();
    }

    /// Pushes a few commands into one batch.
    fn commands(&mut self) {
        for _ in 0..1 + self.rng.below(4) {
            match self.rng.below(100) {
                0..35 => self.publish(),
                35..50 => self.attach(),
                50..62 => self.credit(),
                62..85 => self.settle(),
                85..92 => {
                    if let Some(id) = self.some_consumer() {
                        self.detach(id);
                    }
                }
                _ => self.toggle_pause(),
            }
        }
        self.world.run();
    }

    fn publish(&mut self) {
        for _ in 0..1 + self.rng.below(6) {
            let color = self.rng.below(COLORS.len() as u64) as usize;
            let text = format!("{} color={}", self.sent, COLORS[color]);
            let mut envelope = Envelope::new(Language(1), "", "q", self.world.now);
            if self.has_message_groups && self.rng.below(3) == 0 {
                // The group has a single color, so a consumer that received one of its messages
                // accepts the others.
                envelope.message_group = Some(message_group(COLORS[color]));
            }
            let destinations = [Destination::Queue(self.queue)];
            self.world
                .publish(SessionId(9), None, &envelope, &destinations, &text);
            self.free.insert(self.sent, (color, false));
            self.sent += 1;
        }
    }

    fn attach(&mut self) {
        self.last_consumer += 1;
        self.last_turn += 1;
        let consumer = FilterConsumer {
            session: self.rng.below(SESSIONS),
            wish: ColorFilter::random(&mut self.rng),
            priority: i32::from(self.rng.below(4) == 0),
            turn: self.last_turn,
            credit: self.rng.below(4) as u32,
            is_alone: self.has_message_groups && self.rng.below(8) == 0,
        };
        let options = ConsumerOptions {
            ack_mode: AckMode::Manual,
            exclusivity: match consumer.is_alone {
                true => Exclusivity::SingleActive(TakeOver::Never),
                false => Exclusivity::Shared,
            },
            priority: consumer.priority,
            filter: consumer.wish.filter(),
            credit: Credit::Set(consumer.credit),
            start: StreamStart::Next,
            ack_timeout_ms: None,
        };
        let (id, queue) = (ConsumerId(self.last_consumer), self.queue);
        self.world
            .ask(SessionId(consumer.session), |token| Command::Attach {
                token,
                consumer: id,
                queue,
                options,
            });
        self.consumers.insert(self.last_consumer, consumer);
    }

    fn some_consumer(&mut self) -> Option<u64> {
        let at = self.rng.below(self.consumers.len().max(1) as u64);
        self.consumers.keys().nth(at as usize).copied()
    }

    fn credit(&mut self) {
        let Some(id) = self.some_consumer() else {
            return;
        };
        let credit = self.rng.below(4) as u32;
        let is_added = self.rng.below(2) == 0;
        let consumer = self.consumers.get_mut(&id).expect("attached");
        let (left, credit) = match is_added {
            true => (consumer.credit + credit, Credit::Add(credit)),
            false => (credit, Credit::Set(credit)),
        };
        consumer.credit = left;
        let session = SessionId(consumer.session);
        let consumer = ConsumerId(id);
        self.world
            .commands
            .push(session, Command::Credit { consumer, credit });
    }

    fn settle(&mut self) {
        for _ in 0..1 + self.rng.below(4) {
            let at = self.rng.below(self.held.len().max(1) as u64);
            let Some(message) = self.held.keys().nth(at as usize).copied() else {
                return;
            };
            let (session, color, position) = self.held.remove(&message).expect("held");
            let outcome = if self.rng.below(2) == 0 {
                self.free.insert(message, (color, true));
                DeliveryOutcome::Release
            } else {
                DeliveryOutcome::Accept
            };
            let (queue, positions) = (self.queue, Positions::One(position));
            self.world.commands.push(
                SessionId(session),
                Command::Settle {
                    queue,
                    positions,
                    outcome,
                },
            );
        }
    }

    fn detach(&mut self, id: u64) {
        let gone = self.consumers.remove(&id).expect("attached");
        let consumer = ConsumerId(id);
        self.world
            .ask(SessionId(gone.session), |token| Command::Detach {
                token,
                consumer,
            });
    }

    /// Pauses or resumes a session.
    fn toggle_pause(&mut self) {
        let session = self.rng.below(SESSIONS);
        let is_paused = &mut self.paused[session as usize];
        *is_paused = !*is_paused;
        let command = if *is_paused {
            Command::Pause
        } else {
            Command::Resume
        };
        self.world.commands.push(SessionId(session), command);
    }

    /// Offers messages to the consumers in turn until none accepts one.
    fn deliver(&mut self) -> Vec<FilterDelivery> {
        let mut delivered = Vec::new();
        let mut passed = None;
        loop {
            let places = self.consumers.iter().filter(|(_, consumer)| {
                consumer.credit > 0 && !self.paused[consumer.session as usize]
            });
            let places = places.map(|(id, c)| ((Reverse(c.priority), c.turn), *id));
            let Some((place, id)) = places.filter(|(place, _)| Some(*place) > passed).min() else {
                return delivered;
            };
            let is_alone = self.consumers.len() == 1;
            let consumer = self.consumers.get_mut(&id).expect("attached");
            let wanted = |(_, (color, _)): &(&u64, &(usize, bool))| consumer.wish.wants(*color);
            let Some((message, _)) = self.free.iter().find(wanted) else {
                passed = Some(place);
                continue;
            };
            let message = *message;
            let (_, redelivered) = self.free.remove(&message).expect("free");
            consumer.credit -= 1;
            if !is_alone {
                self.last_turn += 1;
                consumer.turn = self.last_turn;
            }
            delivered.push(FilterDelivery {
                consumer: id,
                message,
                redelivered,
            });
        }
    }

    /// The messages that the node delivered.
    fn delivered(&mut self) -> Vec<FilterDelivery> {
        let mut found = Vec::new();
        for event in std::mem::take(&mut self.world.events) {
            let Event::Deliver(delivery) = event else {
                continue;
            };
            let body = self.world.records.any(delivery.message).expect("stored");
            let native = broker::record::Record::decode(body).expect("ours").native;
            let text = std::str::from_utf8(native).expect("text");
            let (message, color) = text.split_once(" color=").expect("as published");
            let message = message.parse().expect("a number");
            let color = COLORS.iter().position(|known| *known == color);
            let held = (
                delivery.session.0,
                color.expect("a color"),
                delivery.position,
            );
            self.held.insert(message, held);
            found.push(FilterDelivery {
                consumer: delivery.consumer.0,
                message,
                redelivered: delivery.redelivered,
            });
        }
        found
    }
}

/// Thousands of consumers wait for their own reply on one queue: a reply is not offered to each of
/// them.
#[test]
fn a_reply_is_evaluated_by_its_consumer_only() {
    const WAITING: u64 = 3000;
    let mut model = FilterModel::new(0, Durability::Durable);
    let queue = model.queue;
    for number in 0..WAITING {
        let filter = Predicate::compare(
            Operand::property("to"),
            Comparison::Equal,
            Operand::text(&number.to_string()),
        );
        let options = ConsumerOptions {
            ack_mode: AckMode::Manual,
            exclusivity: Exclusivity::Shared,
            priority: 0,
            filter: Some(Arc::new(filter)),
            credit: Credit::Set(1),
            start: StreamStart::Next,
            ack_timeout_ms: None,
        };
        let consumer = ConsumerId(number);
        model.world.ask(SessionId(1), |token| Command::Attach {
            token,
            consumer,
            queue,
            options,
        });
    }
    let answer = |world: &mut TestNode, to: u64| {
        let envelope = Envelope::new(Language(1), "", "q", world.now);
        let destinations = [Destination::Queue(queue)];
        let text = format!("answer to={to}");
        world.publish(SessionId(9), None, &envelope, &destinations, &text);
        world.run();
        let events = std::mem::take(&mut world.events);
        let receivers = events.iter().filter_map(|event| match event {
            Event::Deliver(delivery) => Some(delivery.consumer.0),
            _ => None,
        });
        receivers.collect::<Vec<_>>()
    };
    // No consumer is parked yet.
    assert_eq!(answer(&mut model.world, 7), [7]);
    model.world.records.filter_reads.set(0);
    for to in WAITING - 100..WAITING {
        assert_eq!(answer(&mut model.world, to), [to]);
    }
    assert_eq!(answer(&mut model.world, WAITING), [0; 0]);
    let views = model.world.records.filter_reads.get();
    assert!(views < 500, "{views} looks at 101 messages");
}
