//! Copies messages for operators who follow the traffic: `troika tail` and `troika trace --follow`.
//!
//! A tap compares each message that is stored or delivered with its condition, and keeps copies of
//! those that match until they are read. Without taps, this costs one comparison per step.
//!
//! Invariants:
//! - A tap examines at most [`UNITS_PER_MS`] messages per millisecond, so that it cannot slow down the clients. It
//!   counts those that it had to leave out. The taps that read bodies share that rate, and pay for each byte.
//! - A tap with half of its budget may go into debt for a large body, but only one does so for each message.
//! - A tap keeps at most [`UNREAD_BYTES_MAX`] bytes, or one larger message. All taps share one copy of a message.
//! - A tap that is not read for [`IDLE_MS_MAX`] is removed, and after [`ABANDONED_MS`] if a new one needs its place.
//! - Only its [`TapOwner`] reads it. Restricted owners cannot take all places, and get no larger message.

use std::borrow::Cow;
use std::ops::Range;
use std::sync::Arc;

use broker::command_batch::{Destination, record_ranges};
use broker::event::{Delivery, Event, Records, ShardEntry};
use broker::id::{Millis, QueueId, SessionId};
use broker::record::Record;
use broker::streams::{ChunkDelivery, PackedMessages};
use formats::amqp10::chunks::body_of;
use gateway::dial::is_bridge_session;
use gateway::frontend::Protocol;

/// More taps are refused.
const TAPS_MAX: usize = 8;
/// Of all restricted owners, and of each.
const RESTRICTED_TAPS_MAX: usize = 6;
const TAPS_OF_USER_MAX: usize = 2;
const IDLE_MS_MAX: u64 = 10_000;
/// Readers ask at least once per second.
const ABANDONED_MS: u64 = 3000;
const UNREAD_BYTES_MAX: usize = 4 << 20;
/// A unit is one message, or [`UNIT_BYTES`] that are searched for a text.
const UNITS_PER_MS: i64 = 50;
const UNIT_BYTES: usize = 256;
/// Units that are kept for a burst.
const UNITS_MAX: i64 = 10_000;

#[derive(Default)]
pub struct MessageTaps {
    taps: Vec<MessageTap>,
    opened: u64,
    now: Millis,
    /// Gets a copy of each entry, for the follower of a simulation.
    pub(crate) entries: Option<std::sync::mpsc::Sender<ShardEntry>>,
}

/// What happens to a message.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Passage<'a> {
    Stored(Cow<'a, [Destination]>),
    Delivered {
        session: SessionId,
        /// `None` if a group reads a topic.
        queue: Option<QueueId>,
        redelivered: bool,
    },
}

impl Passage<'_> {
    fn into_owned(self) -> Passage<'static> {
        match self {
            Passage::Stored(destinations) => Passage::Stored(Cow::Owned(destinations.into_owned())),
            Passage::Delivered {
                session,
                queue,
                redelivered,
            } => Passage::Delivered {
                session,
                queue,
                redelivered,
            },
        }
    }
}

pub struct PassedMessage {
    pub record: Arc<[u8]>,
    pub passage: Passage<'static>,
    pub at: Millis,
}

type PlaceTest = Box<dyn Fn(&Record<'_>, &Passage<'_>) -> bool + Send>;

/// Which messages a tap keeps.
pub struct TapCondition {
    /// Whether a message passes the followed place. It must be quick.
    pub is_at_place: PlaceTest,
    /// Is asked only for the messages at that place.
    pub is_selected: Box<dyn Fn(&Record<'_>) -> bool + Send>,
    /// Whether `is_selected` takes longer for a larger message.
    pub reads_bodies: bool,
}

/// A message on its way past the taps.
struct OfferedMessage<'a> {
    bytes: &'a [u8],
    passage: &'a Passage<'a>,
    copy: Option<Arc<[u8]>>,
    /// A tap has gone into debt to search it.
    has_caused_debt: bool,
}

/// Who has opened a tap, and for what.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct TapOwner {
    /// The id of a user with restricted rights.
    pub user: Option<Arc<str>>,
    /// Describes the condition, so that a reader with the right for one cannot name a tap with another.
    pub subject: String,
}

struct MessageTap {
    id: u64,
    owner: TapOwner,
    condition: TapCondition,
    /// How much the tap may still examine. It is negative after the search of a very large body.
    units: i64,
    read_at: Millis,
    unread: TapReading,
}

/// What has passed since the last reading.
#[derive(Default)]
pub struct TapReading {
    pub messages: Vec<PassedMessage>,
    /// Messages that were not examined, or not kept.
    pub missed: u64,
    bytes: usize,
}

impl MessageTaps {
    /// `None` if there are too many.
    pub fn open(&mut self, owner: TapOwner, condition: TapCondition, now: Millis) -> Option<u64> {
        self.advance(now);
        if !self.has_room(&owner) {
            self.taps
                .retain(|tap| now.since(tap.read_at) < ABANDONED_MS);
        }
        if !self.has_room(&owner) {
            return None;
        }
        self.opened += 1;
        self.taps.push(MessageTap {
            id: self.opened,
            owner,
            condition,
            units: UNITS_MAX,
            read_at: now,
            unread: TapReading::default(),
        });
        Some(self.opened)
    }

    fn has_room(&self, owner: &TapOwner) -> bool {
        let users = || self.taps.iter().filter_map(|tap| tap.owner.user.as_ref());
        self.taps.len() < TAPS_MAX
            && owner.user.as_ref().is_none_or(|user| {
                users().count() < RESTRICTED_TAPS_MAX
                    && users().filter(|it| *it == user).count() < TAPS_OF_USER_MAX
            })
    }

    /// `None` if the owner has no such tap, or no longer.
    pub fn read(&mut self, id: u64, owner: &TapOwner, now: Millis) -> Option<TapReading> {
        let tap = self
            .taps
            .iter_mut()
            .find(|tap| tap.id == id && tap.owner == *owner)?;
        tap.read_at = now;
        Some(std::mem::take(&mut tap.unread))
    }

    /// Must be called at the start of a step.
    pub fn advance(&mut self, now: Millis) {
        let gained = now.since(self.now).min(IDLE_MS_MAX) as i64 * UNITS_PER_MS;
        self.now = now;
        let searching = self.taps.iter().filter(|tap| tap.condition.reads_bodies);
        let searching = searching.count() as i64;
        self.taps.retain_mut(|tap| {
            let sharers = match tap.condition.reads_bodies {
                true => searching,
                false => 1,
            };
            tap.units = (tap.units + gained / sharers).min(UNITS_MAX);
            now.since(tap.read_at) < IDLE_MS_MAX
        });
    }

    /// The messages of a log entry are being stored.
    pub fn stored(&mut self, entry: &mut ShardEntry) {
        if let Some(entries) = &self.entries {
            entry.fill_bodies();
            entries.send(entry.clone()).expect("the follower lives");
        }
        if self.taps.is_empty() {
            return;
        }
        entry.fill_bodies();
        for (head, range) in entry.heads.iter().zip(record_ranges(&entry.heads)) {
            let destinations = Cow::Borrowed(head.destinations.as_slice());
            let (record, passage) = (&entry.records[range], Passage::Stored(destinations));
            match head.summary.packed() {
                None => self.offer(record, &passage),
                Some(first) => {
                    let places = first.at()..first.at() + first.messages();
                    self.offer_packed(record, places, &passage);
                }
            }
        }
    }

    /// Clients are about to get these events.
    pub fn delivered(&mut self, events: &[Event], records: &dyn Records) {
        if self.taps.is_empty() {
            return;
        }
        for event in events {
            // Operators who look at messages are no consumers.
            let consumes = |id: &_| Protocol::of(*id).is_some() || is_bridge_session(*id);
            let Some(session) = event.session().filter(consumes) else {
                continue;
            };
            match event {
                Event::Deliver(delivery)
                | Event::Got {
                    delivery: Some(delivery),
                    ..
                } => self.offer_delivery(delivery, records),
                Event::Chunk { chunk, .. } => self.offer_chunk(session, chunk, records),
                Event::Read { result, .. } => {
                    let passage = Passage::Delivered {
                        session,
                        queue: None,
                        redelivered: false,
                    };
                    for (_, message) in &result.messages {
                        self.offer(records.record(*message).unwrap_or_default(), &passage);
                    }
                }
                _ => {}
            }
        }
    }

    fn offer_delivery(&mut self, delivery: &Delivery, records: &dyn Records) {
        let record = records.record(delivery.message).unwrap_or_default();
        let passage = Passage::Delivered {
            session: delivery.session,
            queue: Some(delivery.queue),
            redelivered: delivery.redelivered,
        };
        let place = (Some(delivery.queue), delivery.packed_at);
        self.offer(&Record::bytes_at(record, place, records), &passage);
    }

    fn offer_chunk(&mut self, session: SessionId, chunk: &ChunkDelivery, records: &dyn Records) {
        let passage = Passage::Delivered {
            session,
            queue: Some(chunk.stream),
            redelivered: false,
        };
        for part in &chunk.parts {
            let record = records.record(part.message).unwrap_or_default();
            let record = Record::bytes_in(record, chunk.stream);
            self.offer_packed(&record, part.places(), &passage);
        }
    }

    /// Offers the messages at these places of a record that may be packed.
    fn offer_packed(&mut self, bytes: &[u8], places: Range<u16>, passage: &Passage<'_>) {
        let Some(packed) = Record::decode(bytes)
            .ok()
            .filter(|it| it.envelope.is_packed)
        else {
            return self.offer(bytes, passage);
        };
        for message in PackedMessages::of(&packed, places.start).take(places.len()) {
            // Without a budget it is only counted as missed.
            let is_examined = self.taps.iter().any(|tap| tap.units > 0);
            let alone = is_examined.then(|| packed.unpacked(message, body_of(message)).to_bytes());
            self.offer(&alone.unwrap_or_default(), passage);
        }
    }

    fn offer(&mut self, bytes: &[u8], passage: &Passage<'_>) {
        let mut message = OfferedMessage {
            bytes,
            passage,
            copy: None,
            has_caused_debt: false,
        };
        for tap in &mut self.taps {
            tap.offer(&mut message, self.now);
        }
    }
}

impl MessageTap {
    fn offer(&mut self, message: &mut OfferedMessage<'_>, now: Millis) {
        if self.units <= 0 {
            self.unread.missed += 1;
            return;
        }
        self.units -= 1;
        let Ok(record) = Record::decode(message.bytes) else {
            return;
        };
        if !(self.condition.is_at_place)(&record, message.passage) {
            return;
        }
        if self.condition.reads_bodies {
            let units = (message.bytes.len() / UNIT_BYTES) as i64;
            if units > self.units {
                if self.units < UNITS_MAX / 2 || message.has_caused_debt {
                    self.unread.missed += 1;
                    return;
                }
                message.has_caused_debt = true;
            }
            self.units -= units;
        }
        if !(self.condition.is_selected)(&record) {
            return;
        }
        if self.owner.user.is_some() && message.bytes.len() > UNREAD_BYTES_MAX {
            self.unread.missed += 1;
        } else {
            self.unread.push(message, now);
        }
    }
}

impl TapReading {
    fn push(&mut self, message: &mut OfferedMessage<'_>, at: Millis) {
        let places_bytes = match message.passage {
            Passage::Stored(places) => size_of_val::<[Destination]>(places),
            Passage::Delivered { .. } => 0,
        };
        let bytes = size_of::<PassedMessage>() + message.bytes.len() + places_bytes;
        if self.bytes > 0 && self.bytes + bytes > UNREAD_BYTES_MAX {
            self.missed += 1;
            return;
        }
        self.bytes += bytes;
        let record = message.copy.get_or_insert_with(|| message.bytes.into());
        self.messages.push(PassedMessage {
            record: Arc::clone(record),
            passage: message.passage.clone().into_owned(),
            at,
        });
    }
}

#[cfg(test)]
mod tests {
    use broker::id::NamespaceId;
    use broker::record::Envelope;
    use formats::language::StoredLanguage;

    use super::*;

    const OPERATOR: TapOwner = TapOwner {
        user: None,
        subject: String::new(),
    };

    fn record(key: &str, body: usize) -> Vec<u8> {
        let envelope = Envelope {
            namespace: NamespaceId::DEFAULT,
            body: 0..body as u32,
            ..Envelope::new(StoredLanguage::Amqp.id(), "", key, Millis(0))
        };
        let mut bytes = Vec::new();
        envelope.encode(&mut bytes);
        bytes.resize(bytes.len() + body, b'x');
        bytes
    }

    /// Selects all messages with the key `a`.
    fn condition(reads_bodies: bool) -> TapCondition {
        TapCondition {
            is_at_place: Box::new(|record, _| record.envelope.key == "a"),
            is_selected: Box::new(|_| true),
            reads_bodies,
        }
    }

    fn taps(count: u64, reads_bodies: bool) -> MessageTaps {
        let mut taps = MessageTaps::default();
        for id in 1..=count {
            let opened = taps.open(OPERATOR, condition(reads_bodies), Millis(0));
            assert_eq!(opened, Some(id));
        }
        taps
    }

    /// How many messages each tap has kept.
    fn kept(taps: &mut MessageTaps, now: Millis) -> Vec<usize> {
        let ids = 1..=taps.opened;
        Vec::from_iter(ids.map(|id| taps.read(id, &OPERATOR, now).unwrap().messages.len()))
    }

    fn offer(taps: &mut MessageTaps, record: &[u8], times: i64) {
        for _ in 0..times {
            taps.offer(record, &Passage::Stored(Cow::Borrowed(&[])));
        }
    }

    #[test]
    fn a_tap_keeps_messages_that_match() {
        let mut taps = taps(1, false);
        offer(&mut taps, &record("a", 3), 2);
        offer(&mut taps, &record("b", 3), 2);
        let reading = taps.read(1, &OPERATOR, Millis(0)).unwrap();
        assert_eq!((reading.messages.len(), reading.missed), (2, 0));
        assert_eq!(
            taps.read(1, &OPERATOR, Millis(0)).unwrap().messages.len(),
            0
        );
        assert!(taps.read(2, &OPERATOR, Millis(0)).is_none());
    }

    #[test]
    fn a_tap_examines_and_keeps_a_limited_number_of_messages() {
        let mut taps = taps(1, false);
        offer(&mut taps, &record("b", 3), UNITS_MAX + 7);
        assert_eq!(taps.read(1, &OPERATOR, Millis(0)).unwrap().missed, 7);
        taps.advance(Millis(2));
        offer(&mut taps, &record("b", 3), 2 * UNITS_PER_MS + 1);
        assert_eq!(taps.read(1, &OPERATOR, Millis(0)).unwrap().missed, 1);

        taps.advance(Millis(1000));
        let large = record("a", UNREAD_BYTES_MAX / 2);
        offer(&mut taps, &large, 3);
        let reading = taps.read(1, &OPERATOR, Millis(0)).unwrap();
        assert_eq!((reading.messages.len(), reading.missed), (1, 2));
    }

    #[test]
    fn one_tap_searches_a_very_large_body_and_pays_for_all_of_it() {
        let mut taps = taps(2, true);
        let bytes = UNIT_BYTES * 3 * UNITS_MAX as usize;
        offer(&mut taps, &record("b", bytes), 3);
        let large = record("a", bytes);
        for expected in [[1, 0], [0, 1], [0, 0]] {
            offer(&mut taps, &large, 1);
            assert_eq!(kept(&mut taps, Millis(0)), expected);
        }
        // One tap alone would have paid by then.
        let paid = (3 * UNITS_MAX / UNITS_PER_MS) as u64;
        for (now, expected) in [(paid, [0, 0]), (2 * paid, [1, 0])] {
            taps.advance(Millis(now));
            offer(&mut taps, &large, 1);
            assert_eq!(kept(&mut taps, Millis(now)), expected);
        }
    }

    #[test]
    fn taps_share_the_copy_of_a_message() {
        let mut taps = taps(2, false);
        offer(&mut taps, &record("a", 3), 1);
        let [first, second] = [1, 2].map(|id| taps.read(id, &OPERATOR, Millis(0)).unwrap());
        assert!(Arc::ptr_eq(
            &first.messages[0].record,
            &second.messages[0].record
        ));
    }

    #[test]
    fn a_tap_that_nobody_reads_is_removed() {
        let mut taps = taps(1, false);
        taps.advance(Millis(IDLE_MS_MAX - 1));
        assert!(taps.read(1, &OPERATOR, Millis(IDLE_MS_MAX - 1)).is_some());
        taps.advance(Millis(2 * IDLE_MS_MAX));
        assert!(taps.read(1, &OPERATOR, Millis(2 * IDLE_MS_MAX)).is_none());
    }

    #[test]
    fn restricted_users_have_shares_and_read_only_their_own_taps() {
        let mut taps = MessageTaps::default();
        let user = |name: &str| TapOwner {
            user: Some(name.into()),
            subject: String::new(),
        };
        let mut open = |owner, ms| taps.open(owner, condition(false), Millis(ms));
        let opened =
            ["a", "a", "a", "b", "b", "c", "c", "d"].map(|name| open(user(name), 0).is_some());
        assert_eq!(opened, [true, true, false, true, true, true, true, false]);
        assert!(open(OPERATOR, 0).is_some());
        let id = open(user("d"), ABANDONED_MS).unwrap();
        offer(&mut taps, &record("a", UNREAD_BYTES_MAX), 1);
        assert!(taps.read(id, &user("a"), Millis(ABANDONED_MS)).is_none());
        let reading = taps.read(id, &user("d"), Millis(ABANDONED_MS)).unwrap();
        assert_eq!((reading.messages.len(), reading.missed), (0, 1));
    }
}
