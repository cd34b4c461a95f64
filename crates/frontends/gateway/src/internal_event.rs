//! Events of sessions that belong to no front end.

use std::collections::BTreeSet;

use broker::event::{CommandAnswer, Event, Records};
use broker::id::{MessageRef, QueueId, SessionId};
use broker::record::Record;
use broker::shared_bytes::SharedBytes;

/// An event with the records of its messages: they are readable only while events are delivered.
pub struct InternalEvent {
    pub event: Event,
    /// A record that cannot be read is empty. Absent if the owner of the session needs none.
    pub records: Vec<Vec<u8>>,
    /// The native bytes of large records, by their place in `records`, until [`InternalEvent::completed`].
    large: Vec<(usize, SharedBytes)>,
}

/// The sessions whose events contain records. Most sessions need none, and a copy costs time.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub enum RecordReaders {
    /// For tests, whose sessions run on the thread of the event loop. Their events are complete.
    #[default]
    All,
    Only(BTreeSet<SessionId>),
}

impl RecordReaders {
    pub fn contains(&self, session: SessionId) -> bool {
        match self {
            RecordReaders::All => true,
            RecordReaders::Only(sessions) => sessions.contains(&session),
        }
    }

    pub fn insert(&mut self, session: SessionId) {
        if let RecordReaders::Only(sessions) = self {
            sessions.insert(session);
        }
    }

    pub fn remove(&mut self, session: SessionId) {
        if let RecordReaders::Only(sessions) = self {
            sessions.remove(&session);
        }
    }
}

impl InternalEvent {
    /// A large record has only its envelope yet.
    pub fn new(event: Event, stored: &dyn Records) -> InternalEvent {
        let mut large = Vec::new();
        let record = |(place, (message, queue, at))| {
            let bytes = stored.record(message).unwrap_or_default();
            if let Some((envelope, native)) = split_large(bytes, (message, queue), stored) {
                large.push((place, native));
                return envelope;
            }
            Record::bytes_at(bytes, (queue, at), stored).into_owned()
        };
        let records = messages_of(&event)
            .into_iter()
            .enumerate()
            .map(record)
            .collect();
        InternalEvent {
            event,
            records,
            large,
        }
    }

    /// Copies the large records. The thread that reads them calls it.
    pub fn completed(mut self) -> InternalEvent {
        for (place, native) in self.large.drain(..) {
            self.records[place].extend_from_slice(&native);
        }
        self
    }

    pub fn record_bytes(&self) -> usize {
        let large = self.large.iter().map(|(_, native)| native.len());
        self.records.iter().map(Vec::len).chain(large).sum()
    }
}

/// The encoded envelope and the native bytes of a record, if it is large.
fn split_large(
    bytes: &[u8],
    (message, queue): (MessageRef, Option<QueueId>),
    stored: &dyn Records,
) -> Option<(Vec<u8>, SharedBytes)> {
    if bytes.len() < SharedBytes::LARGE_BYTES {
        return None;
    }
    let record = queue.map_or_else(|| Record::decode(bytes), |it| Record::decode_in(bytes, it));
    let record = record.ok().filter(|it| !it.envelope.is_packed)?;
    let (mut envelope, native) = (Vec::new(), stored.large_body(message, record.native)?);
    record.envelope.encode(&mut envelope);
    Some((envelope, native))
}

impl From<Event> for InternalEvent {
    fn from(event: Event) -> InternalEvent {
        InternalEvent {
            event,
            records: Vec::new(),
            large: Vec::new(),
        }
    }
}

/// Each with its queue, if it is in one, and its place in a packed record.
fn messages_of(event: &Event) -> Vec<(MessageRef, Option<QueueId>, u16)> {
    match event {
        Event::Deliver(delivery) => {
            vec![(delivery.message, Some(delivery.queue), delivery.packed_at)]
        }
        Event::Chunk { chunk, .. } => (chunk.parts.iter())
            .flat_map(|part| {
                part.places()
                    .map(|at| (part.message, Some(chunk.stream), at))
            })
            .collect(),
        Event::Removed { removed, .. } => vec![(removed.message, Some(removed.queue), 0)],
        Event::Got { delivery, .. } => delivery
            .iter()
            .map(|it| (it.message, Some(it.queue), 0))
            .collect(),
        Event::Read { result, .. } => result
            .messages
            .iter()
            .map(|(_, message)| (*message, None, 0))
            .collect(),
        Event::Done {
            result: Ok(CommandAnswer::Message(message)),
            ..
        } => vec![(*message, None, 0)],
        Event::Done {
            result: Ok(CommandAnswer::Retained(page)),
            ..
        } => page
            .messages
            .iter()
            .map(|it| (it.message, None, 0))
            .collect(),
        Event::Done {
            result: Ok(CommandAnswer::History(page)),
            ..
        } => (page.messages.iter())
            .map(|it| (it.message, Some(page.queue), 0))
            .collect(),
        Event::Done { .. }
        | Event::Stored { .. }
        | Event::Unroutable { .. }
        | Event::Ready { .. }
        | Event::BrowseEnded { .. }
        | Event::Annotated { .. }
        | Event::Drained { .. }
        | Event::ActiveChanged { .. }
        | Event::Cancelled { .. }
        | Event::TimedOut { .. }
        | Event::Changed(_) => Vec::new(),
    }
}
