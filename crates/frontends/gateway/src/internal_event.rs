//! Events of sessions that belong to no front end.

use std::collections::BTreeSet;

use broker::event::{CommandAnswer, Event, Records};
use broker::id::{MessageRef, QueueId, SessionId};
use broker::record::Record;

/// An event with the records of its messages: they are readable only while events are delivered.
pub struct InternalEvent {
    pub event: Event,
    /// A record that cannot be read is empty. Absent if the owner of the session needs none.
    pub records: Vec<Vec<u8>>,
}

/// The sessions whose events contain records. Most sessions need none, and a copy costs time.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub enum RecordReaders {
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
    pub fn new(event: Event, stored: &dyn Records) -> InternalEvent {
        let record = |(message, queue, at)| {
            let bytes = stored.record(message).unwrap_or_default();
            Record::bytes_at(bytes, (queue, at), stored).into_owned()
        };
        let records = messages_of(&event).into_iter().map(record).collect();
        InternalEvent { event, records }
    }

    pub fn record_bytes(&self) -> usize {
        self.records.iter().map(Vec::len).sum()
    }
}

impl From<Event> for InternalEvent {
    fn from(event: Event) -> InternalEvent {
        InternalEvent {
            event,
            records: Vec::new(),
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
