//! Reads stored messages without consuming them: nothing is settled, leased or marked as delivered.
//!
//! The event loop copies each message for the thread that asks. That thread asks for more messages
//! only while it has none, and for fewer if they are large. If many large ones follow small ones,
//! the broker delivers them in several steps, and the mailbox pauses while they are not read.

use std::collections::BTreeMap;
use std::time::Duration;

use broker::command_batch::{
    AckMode, Command, ConsumerOptions, Credit, Exclusivity, PartitionRead, StreamStart,
};
use broker::event::{Delivery, Event, ReadOutcome};
use broker::id::{ConsumerId, MessageRef, PartitionId, Position, QueueId, SessionId, Token};
use gateway::internal_event::InternalEvent;
use server::mailbox::session::ControlSession;
use server::mailbox::{ControlHandle, LoopEnded};

use super::selection::MessagePlace;
use crate::error::ControlError;

const MESSAGE_WAIT: Duration = Duration::from_secs(30);
const FIRST_MESSAGE_WAIT: Duration = Duration::from_secs(3);
/// Messages that are copied in one turn of the event loop, and about how many bytes.
const MESSAGES_MAX: u32 = 64;
const BYTES_MAX: u32 = 256 << 10;
/// Queues of which the first messages are read at the same time.
pub(crate) const BROWSERS_MAX: usize = 64;

/// Where messages are stored.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum MessageStore {
    Queue(QueueId),
    Partition(PartitionId),
}

impl MessageStore {
    pub fn place(self, position: Position) -> MessagePlace {
        MessagePlace {
            partition: match self {
                MessageStore::Queue(_) => None,
                MessageStore::Partition(partition) => Some(partition.number),
            },
            position,
        }
    }

    /// Where the messages behind this one begin.
    fn start_behind(self, after: Option<MessagePlace>) -> Position {
        let after = after.filter(|after| self.place(after.position) == *after);
        after.map_or(Position(0), |after| {
            Position(after.position.0.saturating_add(1))
        })
    }
}

pub(crate) struct BrowsedMessage {
    /// See [`Delivery::name`].
    pub name: MessageRef,
    pub position: Position,
    pub redelivered: bool,
    /// Failed attempts to process it.
    pub attempts: u32,
    /// Empty if it cannot be read.
    pub record: Vec<u8>,
}

impl BrowsedMessage {
    fn new(delivery: &Delivery, record: Vec<u8>) -> BrowsedMessage {
        BrowsedMessage {
            name: delivery.name(),
            position: delivery.position,
            redelivered: delivery.redelivered,
            attempts: delivery.counts.attempts,
            record,
        }
    }
}

/// Reads the messages that were stored when it was opened, in order.
pub(super) enum MessageBrowser {
    Queue(QueueBrowser),
    Partition(PartitionBrowser),
}

impl MessageBrowser {
    /// Leaves out the messages up to `after`, if that is in this store.
    pub fn open(
        handle: &ControlHandle,
        store: MessageStore,
        after: Option<MessagePlace>,
    ) -> Result<MessageBrowser, ControlError> {
        let session = open_reader(handle)?;
        let start = store.start_behind(after);
        Ok(match store {
            MessageStore::Queue(queue) => {
                MessageBrowser::Queue(QueueBrowser::open(handle, session, queue, start)?)
            }
            MessageStore::Partition(partition) => {
                MessageBrowser::Partition(PartitionBrowser::new(session, partition, start))
            }
        })
    }

    /// `None` at the end.
    pub fn next(&mut self) -> Result<Option<BrowsedMessage>, ControlError> {
        match self {
            MessageBrowser::Queue(browser) => browser.next(),
            MessageBrowser::Partition(browser) => browser.next(),
        }
    }
}

pub(super) struct QueueBrowser {
    session: ControlSession,
    consumer: ConsumerId,
    /// How many messages were asked for last, how many of them have not arrived yet, and the size of
    /// the others.
    asked: u32,
    missing: u32,
    bytes: usize,
    is_at_end: bool,
}

impl QueueBrowser {
    fn open(
        handle: &ControlHandle,
        session: ControlSession,
        queue: QueueId,
        start: Position,
    ) -> Result<QueueBrowser, ControlError> {
        let (starts, credit) = (vec![(queue, start)], Credit::Set(0));
        let consumers = attach_browsers(handle, session.id(), starts, credit, Exclusivity::Shared)?;
        if let Event::Done { result, .. } = session.next_event()?.event {
            result?;
        }
        Ok(QueueBrowser {
            session,
            consumer: consumers[0],
            asked: 0,
            missing: 0,
            bytes: 0,
            is_at_end: false,
        })
    }

    fn next(&mut self) -> Result<Option<BrowsedMessage>, ControlError> {
        if self.is_at_end {
            return Ok(None);
        }
        if self.missing == 0 {
            self.ask_for_more()?;
        }
        let InternalEvent {
            event, mut records, ..
        } = next_read(&self.session)?;
        if let Event::Annotated { .. } = event {
            // Its delivery follows.
            return self.next();
        }
        let Event::Deliver(delivery) = event else {
            // The end of the queue, or the queue was deleted.
            self.is_at_end = true;
            return Ok(None);
        };
        let record = records.pop().unwrap_or_default();
        self.missing -= 1;
        self.bytes += record.len();
        Ok(Some(BrowsedMessage::new(&delivery, record)))
    }

    fn ask_for_more(&mut self) -> Result<(), LoopEnded> {
        let next = match self.bytes < BYTES_MAX as usize {
            true => self.asked * 2,
            false => self.asked / 2,
        };
        self.asked = next.clamp(1, MESSAGES_MAX);
        self.missing = self.asked;
        self.bytes = 0;
        let credit = Command::Credit {
            consumer: self.consumer,
            credit: Credit::Set(self.asked),
        };
        self.session.submit(vec![credit])
    }
}

pub(crate) struct PartitionBrowser {
    session: ControlSession,
    partition: PartitionId,
    /// `None` after the last read.
    next: Option<Position>,
    /// The end of the partition at the first read.
    end: Option<Position>,
    found: std::vec::IntoIter<BrowsedMessage>,
}

impl PartitionBrowser {
    pub fn new(
        session: ControlSession,
        partition: PartitionId,
        start: Position,
    ) -> PartitionBrowser {
        PartitionBrowser {
            session,
            partition,
            next: Some(start),
            end: None,
            found: Vec::new().into_iter(),
        }
    }

    pub fn next(&mut self) -> Result<Option<BrowsedMessage>, ControlError> {
        loop {
            if let Some(message) = self.found.next() {
                let is_new = self.end.is_some_and(|end| message.position >= end);
                return Ok(Some(message).filter(|_| !is_new));
            }
            let Some(offset) = self.next else {
                return Ok(None);
            };
            self.read(offset)?;
        }
    }

    fn read(&mut self, offset: Position) -> Result<(), ControlError> {
        let read = PartitionRead {
            group: None,
            partition: self.partition,
            offset,
            messages_max: MESSAGES_MAX,
            bytes_max: BYTES_MAX,
            tags: None,
            filter: None,
            wait_until: None,
        };
        let token = Token(0);
        self.session.submit(vec![Command::Read { token, read }])?;
        let InternalEvent { event, records, .. } = next_read(&self.session)?;
        let Event::Read { result, .. } = event else {
            unreachable!("{event:?} answers no read");
        };
        let end = *self.end.get_or_insert(result.bounds.next);
        self.next = match result.outcome {
            ReadOutcome::Found | ReadOutcome::NoneMatched | ReadOutcome::BeforeFirst => {
                Some(result.next).filter(|next| *next < end)
            }
            ReadOutcome::AtEnd | ReadOutcome::PastEnd | ReadOutcome::Empty => None,
        };
        let messages = result.messages.into_iter().zip(records);
        let messages = messages.map(|((position, name), record)| BrowsedMessage {
            name,
            position,
            redelivered: false,
            attempts: 0,
            record,
        });
        self.found = messages.collect::<Vec<_>>().into_iter();
        Ok(())
    }
}

/// Calls `look` with the first message of each queue that has one.
pub(super) fn read_first_messages(
    handle: &ControlHandle,
    queues: &[QueueId],
    mut look: impl FnMut(QueueId, BrowsedMessage),
) -> Result<(), LoopEnded> {
    for queues in queues.chunks(BROWSERS_MAX) {
        let starts = queues.iter().map(|queue| (*queue, Position(0))).collect();
        // A diagnosis must come even if a message cannot be read.
        if !read_each(handle, starts, &mut |at, message| look(queues[at], message))? {
            break;
        }
    }
    Ok(())
}

/// Calls `look` with the first message from each of at most [`BROWSERS_MAX`] positions on, and with the place of
/// that position in the list. It also reads exclusive queues. Returns false if a read got no answer in time.
pub(crate) fn read_each(
    handle: &ControlHandle,
    starts: Vec<(QueueId, Position)>,
    look: &mut dyn FnMut(usize, BrowsedMessage),
) -> Result<bool, LoopEnded> {
    let session = open_reader(handle)?;
    let (credit, exclusivity) = (Credit::Set(1), Exclusivity::Independent);
    let consumers = attach_browsers(handle, session.id(), starts, credit, exclusivity)?;
    let mut waiting: BTreeMap<ConsumerId, usize> = consumers.iter().copied().zip(0..).collect();
    while !waiting.is_empty() {
        let Some(InternalEvent {
            event, mut records, ..
        }) = session.next_event_within(FIRST_MESSAGE_WAIT)?
        else {
            return Ok(false);
        };
        match event {
            Event::Deliver(delivery) => {
                if let Some(at) = waiting.remove(&delivery.consumer) {
                    let record = records.pop().unwrap_or_default();
                    look(at, BrowsedMessage::new(&delivery, record));
                }
            }
            Event::BrowseEnded { consumer, .. } | Event::Cancelled { consumer, .. } => {
                waiting.remove(&consumer);
            }
            Event::Done { token, result, .. } => {
                if result.is_err() {
                    waiting.remove(&consumers[token.0 as usize]);
                }
            }
            Event::Annotated { .. } => {}
            other => unreachable!("{other:?} is no event of a browser"),
        }
    }
    Ok(true)
}

fn next_read(session: &ControlSession) -> Result<InternalEvent, ControlError> {
    let text = "the next message cannot be read now: the disk does not answer, or the message is damaged and \
        waits for a member that may have it; see `troika status`";
    let event = session.next_event_within(MESSAGE_WAIT)?;
    event.ok_or_else(|| ControlError::Refused(text.to_owned()))
}

/// A session whose events contain the records of their messages.
pub(crate) fn open_reader(handle: &ControlHandle) -> Result<ControlSession, LoopEnded> {
    let session = ControlSession::open(handle)?;
    let id = session.id();
    handle.ask(move |view| view.event_loop.record_readers.insert(id))?;
    Ok(session)
}

/// Attaches a consumer to each queue. The tokens of the answers are the places in the list.
fn attach_browsers(
    handle: &ControlHandle,
    session: SessionId,
    starts: Vec<(QueueId, Position)>,
    credit: Credit,
    exclusivity: Exclusivity,
) -> Result<Vec<ConsumerId>, LoopEnded> {
    handle.ask(move |view| {
        let options = |start| ConsumerOptions {
            ack_mode: AckMode::Inspect,
            exclusivity,
            priority: 0,
            filter: None,
            credit,
            ack_timeout_ms: None,
            start: StreamStart::Offset(start),
        };
        let attach = |(token, (queue, start))| {
            let consumer = view.event_loop.new_consumer();
            let command = Command::Attach {
                token: Token(token),
                consumer,
                queue,
                options: options(start),
            };
            view.event_loop.commands.push(session, command);
            consumer
        };
        (0..).zip(starts).map(attach).collect()
    })
}

#[cfg(test)]
mod tests {
    use broker::id::AddressId;

    use super::*;

    #[test]
    fn reading_goes_on_behind_a_message() {
        let partition = |number| {
            let address = AddressId::default();
            MessageStore::Partition(PartitionId { address, number })
        };
        let queue = MessageStore::Queue(QueueId(7));
        for (after, store, start) in [
            ("@1f", queue, 0x20),
            ("@ffffffffffffffff", queue, u64::MAX),
            ("@3.1f", partition(3), 0x20),
            ("@3.1f", partition(4), 0),
            ("@3.1f", queue, 0),
            ("@1f", partition(0), 0),
        ] {
            let place = MessagePlace::parse(after);
            assert_eq!(
                store.start_behind(place),
                Position(start),
                "{after} {store:?}"
            );
        }
        assert_eq!(queue.start_behind(None), Position(0));
    }
}
