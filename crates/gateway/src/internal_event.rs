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
        let record = |(message, queue)| {
            let bytes = stored.record(message).unwrap_or_default();
            match queue {
                Some(queue) => Record::bytes_in(bytes, queue).into_owned(),
                None => bytes.to_vec(),
            }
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

/// Each with its queue, if it is in one.
fn messages_of(event: &Event) -> Vec<(MessageRef, Option<QueueId>)> {
    match event {
        Event::Deliver(delivery) => vec![(delivery.message, Some(delivery.queue))],
        Event::Removed { removed, .. } => vec![(removed.message, Some(removed.queue))],
        Event::Got { delivery, .. } => delivery
            .iter()
            .map(|it| (it.message, Some(it.queue)))
            .collect(),
        Event::Read { result, .. } => result
            .messages
            .iter()
            .map(|(_, message)| (*message, None))
            .collect(),
        Event::Done {
            result: Ok(CommandAnswer::Message(message)),
            ..
        } => vec![(*message, None)],
        Event::Done {
            result: Ok(CommandAnswer::Retained(page)),
            ..
        } => page.messages.iter().map(|it| (it.message, None)).collect(),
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
