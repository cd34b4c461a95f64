//! What a server holds, as its clients see it. A message is known only by the number in its body.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use broker::command_batch::{
    AckMode, Command, ConsumerOptions, Credit, Destination, Exclusivity, PartitionRead, StreamStart,
};
use broker::event::{CommandAnswer, Event, ReadResult};
use broker::id::{ConsumerId, PartitionId, Position, QueueId};
use broker::queue_bookmarks::BookmarkQuery;
use broker::record::Record;
use broker::streams::StreamTracking;
use broker::topology::{BindingTarget, PolicyLayer};

use super::server::{CLIENT, SimServer, TOKEN};

/// Only a restore creates the last one.
pub const VHOSTS: [&str; 3] = ["/", "other", "copy"];
/// The second queue has priorities.
pub const NAMES: [&str; 4] = ["orders", "ranked", "stream", "topic"];
pub const COPIES: [&str; 4] = ["orders-copy", "ranked-copy", "stream-copy", "topic-copy"];
pub const EXCHANGE: &str = "amq.topic";
pub const POLICY: &str = "brief";
/// Of the consumers of topics and streams.
pub const GROUP: &str = "group";

/// A queue, a stream or a topic.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Place {
    pub vhost: &'static str,
    pub name: &'static str,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Definition {
    Vhost(&'static str),
    Place(Place),
    Binding(Place),
    Policy(&'static str),
}

/// How often each place has each number.
#[derive(Clone, PartialEq, Eq, Default)]
pub struct Bag(BTreeMap<(Place, u64), u64>);

/// The offset and the number of each message.
pub type Listing = Vec<(u64, u64)>;

#[derive(Clone, Default)]
pub struct Contents {
    pub definitions: BTreeSet<Definition>,
    /// A delayed message counts for the place to which it will go.
    pub messages: Bag,
    pub delayed: Bag,
    pub logs: BTreeMap<Place, Listing>,
    /// Where a consumer of a topic or stream continues after its restart.
    pub stored_offsets: BTreeMap<Place, u64>,
}

impl Place {
    pub fn is_topic(self) -> bool {
        self.name.starts_with("topic")
    }

    pub fn is_stream(self) -> bool {
        self.name.starts_with("stream")
    }

    pub fn has_offsets(self) -> bool {
        self.is_topic() || self.is_stream()
    }
}

impl fmt::Debug for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.name, self.vhost)
    }
}

impl Bag {
    pub fn add(&mut self, place: Place, number: u64) {
        *self.0.entry((place, number)).or_default() += 1;
    }

    pub fn count(&self, place: Place, number: u64) -> u64 {
        self.0.get(&(place, number)).copied().unwrap_or(0)
    }

    pub fn iter(&self) -> impl Iterator<Item = (Place, u64)> {
        let copies = |(message, count): (&(Place, u64), &u64)| vec![*message; *count as usize];
        self.0.iter().flat_map(copies)
    }

    pub fn len(&self) -> u64 {
        self.0.values().sum()
    }

    pub fn plus(&self, other: &Bag) -> Bag {
        self.iter().chain(other.iter()).collect()
    }

    pub fn minus(&self, other: &Bag) -> Bag {
        let rest = self.0.iter().filter_map(|(&(place, number), count)| {
            let rest = count.saturating_sub(other.count(place, number));
            (rest > 0).then_some(((place, number), rest))
        });
        Bag(rest.collect())
    }

    pub fn only(mut self, is_kept: impl Fn(Place, u64) -> bool) -> Bag {
        self.0.retain(|&(place, number), _| is_kept(place, number));
        self
    }
}

impl FromIterator<(Place, u64)> for Bag {
    fn from_iter<I: IntoIterator<Item = (Place, u64)>>(messages: I) -> Bag {
        let mut bag = Bag::default();
        for (place, number) in messages {
            bag.add(place, number);
        }
        bag
    }
}

impl fmt::Debug for Bag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut places = BTreeMap::<_, Vec<_>>::new();
        for (place, number) in self.iter() {
            places.entry(place).or_default().push(number);
        }
        places.fmt(f)
    }
}

impl Contents {
    pub fn has(&self, place: Place) -> bool {
        self.definitions.contains(&Definition::Place(place))
    }

    pub fn places(&self) -> impl Iterator<Item = Place> {
        self.definitions.iter().filter_map(|it| match it {
            Definition::Place(place) => Some(*place),
            _ => None,
        })
    }
}

pub fn body(number: u64) -> String {
    format!("<message {number:04}>")
}

fn number_of(record: &[u8]) -> u64 {
    let record = Record::decode(record).unwrap();
    let text = str::from_utf8(record.body()).unwrap();
    let number = text[9..13].parse().unwrap();
    assert_eq!(text, body(number));
    number
}

impl SimServer {
    pub fn find(&self, place: Place) -> Option<Destination> {
        let scope = self.scope(place.vhost)?;
        Some(if place.is_topic() {
            let (address, number) = (scope.address(place.name)?.id, 0);
            Destination::Partition(PartitionId { address, number })
        } else {
            Destination::Queue(scope.queue(place.name)?.id)
        })
    }

    pub fn definitions(&self) -> BTreeSet<Definition> {
        let mut all = BTreeSet::new();
        for vhost in VHOSTS {
            let Some(scope) = self.scope(vhost) else {
                continue;
            };
            all.insert(Definition::Vhost(vhost));
            let policy = scope.policy(PolicyLayer::User, POLICY);
            all.extend(policy.map(|_| Definition::Policy(vhost)));
            for name in NAMES.into_iter().chain(COPIES) {
                let (place, mut bindings) = (Place { vhost, name }, scope.bindings());
                let found = self.find(place);
                all.extend(found.map(|_| Definition::Place(place)));
                if let Some(Destination::Queue(queue)) = found
                    && bindings.any(|it| it.spec.target == BindingTarget::Queue(queue))
                {
                    all.insert(Definition::Binding(place));
                }
            }
        }
        all
    }

    pub fn contents(&mut self) -> Contents {
        let mut contents = Contents {
            definitions: self.definitions(),
            ..Contents::default()
        };
        // A message that becomes due during the reading would be counted twice.
        let began = self.now;
        for place in Vec::from_iter(contents.places()) {
            let listing = self.list(place);
            for (_, number) in &listing {
                contents.messages.add(place, *number);
            }
            if place.has_offsets() {
                contents.logs.insert(place, listing);
                let stored = self.stored_offset(place);
                contents.stored_offsets.extend(stored.map(|it| (place, it)));
            }
        }
        contents.delayed = self.delayed();
        contents.messages = contents.messages.plus(&contents.delayed);
        if self.now > began {
            return self.contents();
        }
        contents
    }

    pub fn list(&mut self, place: Place) -> Listing {
        match self.find(place) {
            Some(Destination::Partition(partition)) => {
                let (mut all, mut offset) = (Listing::new(), 0);
                loop {
                    let (listing, result) = self.read(partition, offset, 1000);
                    all.extend(listing);
                    if result.next.0 <= offset || result.next >= result.bounds.next {
                        return all;
                    }
                    offset = result.next.0;
                }
            }
            Some(Destination::Queue(queue)) => {
                let listing = self.deliveries(queue, AckMode::Inspect, StreamStart::First);
                listing.expect("an operator may look into any queue")
            }
            _ => Listing::new(),
        }
    }

    pub fn read(&mut self, partition: PartitionId, offset: u64, max: u32) -> (Listing, ReadResult) {
        let read = PartitionRead {
            group: None,
            partition,
            offset: Position(offset),
            messages_max: max,
            bytes_max: 1 << 20,
            tags: None,
            filter: None,
            wait_until: None,
        };
        let answer = self.ask(Command::Read { token: TOKEN, read }).remove(0);
        let Event::Read { result, .. } = answer.event else {
            panic!("{:?} answers a read", answer.event);
        };
        let offsets = result.messages.iter().map(|(offset, _)| offset.0);
        let numbers = answer.records.iter().map(|it| number_of(it));
        (offsets.zip(numbers).collect(), result)
    }

    /// Browses a queue, or reads a stream to its end. `None`: the consumer is refused.
    pub fn deliveries(
        &mut self,
        queue: QueueId,
        ack_mode: AckMode,
        start: StreamStart,
    ) -> Option<Listing> {
        let (token, consumer) = (TOKEN, ConsumerId(self.new_id()));
        let options = ConsumerOptions {
            ack_mode,
            exclusivity: Exclusivity::Shared,
            priority: 0,
            filter: None,
            credit: Credit::Unlimited,
            start,
            ack_timeout_ms: None,
        };
        let mut events = self.ask(Command::Attach {
            token,
            consumer,
            queue,
            options,
        });
        if let Event::Done { result: Err(_), .. } = events[0].event {
            return None;
        }
        let is_end = |event: &Event| matches!(event, Event::BrowseEnded { .. });
        if ack_mode.browses() && !events.iter().any(|it| is_end(&it.event)) {
            events.extend(self.await_event(is_end));
        }
        events.extend(self.ask(Command::Detach { token, consumer }));
        let listing = events.iter().filter_map(|it| match it.event {
            Event::Deliver(delivery) => Some((delivery.position.0, number_of(&it.records[0]))),
            _ => None,
        });
        Some(listing.collect())
    }

    pub fn stored_offset(&mut self, place: Place) -> Option<u64> {
        let command = match self.find(place)? {
            Destination::Partition(partition) => Command::Cursor {
                token: TOKEN,
                group: self.scope(place.vhost)?.group(GROUP)?.id,
                partition,
            },
            Destination::Queue(queue) => Command::ReadQueueBookmarks {
                token: TOKEN,
                queue,
                query: BookmarkQuery::One(StreamTracking::Offset.bookmark(GROUP)),
            },
            Destination::Timer(_) => return None,
        };
        match self.answer(command).ok()? {
            CommandAnswer::Offset(offset) => offset.map(|it| it.0),
            // A stream's consumer stores the last offset that it has read.
            CommandAnswer::QueueBookmarks(stored) => stored.first().map(|it| it.1 + 1),
            other => panic!("{other:?} is no offset"),
        }
    }

    fn delayed(&mut self) -> Bag {
        let (mut listed, mut from) = (BTreeSet::new(), None);
        loop {
            let answer = self.answer(Command::ListDelayed {
                token: TOKEN,
                from,
                messages_max: 512,
            });
            let Ok(CommandAnswer::Delayed(list)) = answer else {
                panic!("{answer:?} is no list");
            };
            listed.extend(list.messages.iter().map(|it| it.message));
            from = list.next;
            if from.is_none() {
                break;
            }
        }
        for message in listed {
            let token = TOKEN;
            self.commands.push(CLIENT, Command::Find { token, message });
        }
        let found = self.settle().into_iter().flat_map(|it| it.records);
        let with_place = |record: Vec<u8>| {
            let envelope = Record::decode(&record).unwrap().envelope;
            let is_own = |vhost: &&str| self.namespace(vhost) == Some(envelope.namespace);
            let is_target = |name: &&str| [envelope.address, envelope.key].contains(name);
            let vhost = VHOSTS.into_iter().find(is_own)?;
            let name = NAMES.into_iter().find(is_target)?;
            Some((Place { vhost, name }, number_of(&record)))
        };
        found.filter_map(with_place).collect()
    }
}
