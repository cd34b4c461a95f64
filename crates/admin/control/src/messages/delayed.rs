//! Reads delayed messages: those that an exchange holds, and those that their sender or a consumer
//! has delayed. They are in no queue yet.

use std::collections::{BTreeSet, VecDeque};
use std::vec::IntoIter;

use broker::command_batch::Command;
use broker::event::{CommandAnswer, DelayedMessage, DelayedPlace, Event};
use broker::id::Token;
use broker::record::Record;
use broker::topology::Address;
use gateway::internal_event::InternalEvent;
use server::mailbox::session::ControlSession;
use server::mailbox::{ControlHandle, LoopEnded};

use super::browse::open_reader;
use crate::error::ControlError;

/// Messages that are listed at once, and those of which the records are read at once.
const LISTED_MAX: u32 = 512;
const READ_MAX: usize = 16;
/// A count reads at most this many messages and bytes.
const COUNTED_MAX: usize = 10_000;
const COUNTED_BYTES_MAX: usize = 256 << 20;

/// The delayed messages for a topic.
pub(crate) struct DelayedCount {
    pub messages: usize,
    /// Whether all delayed messages were examined.
    pub is_complete: bool,
}

/// Counts the messages that were sent to a topic and are not due. Only their records name the topic.
pub(crate) fn count_for(
    handle: &ControlHandle,
    topic: &Address,
) -> Result<DelayedCount, ControlError> {
    let mut browser = DelayedBrowser::open(handle)?;
    // A message can be listed twice.
    let mut found = BTreeSet::new();
    let (mut examined, mut bytes) = (0, 0);
    let is_complete = loop {
        let Some((delayed, record)) = browser.next()? else {
            break true;
        };
        if examined >= COUNTED_MAX || bytes >= COUNTED_BYTES_MAX {
            break false;
        }
        examined += 1;
        bytes += record.len();
        if let Ok(Record { envelope, .. }) = Record::decode(&record)
            && envelope.namespace == topic.spec.namespace
            && *envelope.address == *topic.spec.name
            // Otherwise it is routed already, and waits for room in a queue.
            && envelope.delivery_time > Some(envelope.received)
        {
            found.insert(delayed.message.as_u64());
        }
    };
    Ok(DelayedCount {
        messages: found.len(),
        is_complete,
    })
}

pub(crate) struct DelayedBrowser {
    handle: ControlHandle,
    session: ControlSession,
    /// Where the list continues; `None` at its end.
    next: Option<DelayedPlace>,
    /// Where the part in `listed` has begun; `None` at the start.
    listed_from: Option<DelayedPlace>,
    listed: VecDeque<DelayedMessage>,
    read: IntoIter<(DelayedMessage, Vec<u8>)>,
    /// Also return the messages whose queues were all purged or deleted.
    pub lists_purged: bool,
}

impl DelayedBrowser {
    pub fn open(handle: &ControlHandle) -> Result<DelayedBrowser, ControlError> {
        DelayedBrowser::open_at(handle, None)
    }

    pub fn open_at(
        handle: &ControlHandle,
        from: Option<DelayedPlace>,
    ) -> Result<DelayedBrowser, ControlError> {
        let mut browser = DelayedBrowser {
            handle: handle.within_lead()?,
            session: open_reader(handle)?,
            next: from,
            listed_from: None,
            listed: VecDeque::new(),
            read: Vec::new().into_iter(),
            lists_purged: false,
        };
        browser.list()?;
        Ok(browser)
    }

    /// A place at or shortly before the last message that [`DelayedBrowser::next`] has returned.
    pub fn listed_from(&self) -> Option<DelayedPlace> {
        self.listed_from
    }

    /// The next message with its record. `None` at the end.
    pub fn next(&mut self) -> Result<Option<(DelayedMessage, Vec<u8>)>, ControlError> {
        loop {
            if let Some(found) = self.read.next() {
                return Ok(Some(found));
            }
            if self.listed.is_empty() {
                if self.next.is_none() {
                    return Ok(None);
                }
                self.list()?;
            }
            self.read_some()?;
        }
    }

    /// Lists all messages before a record is read. Of those that `keeps`, only the earliest are left for
    /// [`DelayedBrowser::next`], in the order in which they are due.
    pub fn keep_earliest(
        &mut self,
        count: usize,
        keeps: &mut dyn FnMut(&DelayedMessage) -> bool,
    ) -> Result<(), ControlError> {
        let mut earliest = Vec::new();
        loop {
            earliest.extend(self.listed.drain(..).filter(&mut *keeps));
            if earliest.len() >= 2 * count || self.next.is_none() {
                earliest.sort_unstable_by_key(|one| (one.due, one.message));
                earliest.dedup();
                earliest.truncate(count);
            }
            if self.next.is_none() {
                self.listed = earliest.into();
                return Ok(());
            }
            self.list()?;
        }
    }

    fn list(&mut self) -> Result<(), ControlError> {
        let answer = self.session.run(vec![Command::ListDelayed {
            token: Token(0),
            from: self.next,
            messages_max: LISTED_MAX,
        }])?;
        for event in answer {
            if let Event::Done { result, .. } = event
                && let CommandAnswer::Delayed(list) = result?
            {
                self.listed = list.messages.into();
                self.listed_from = std::mem::replace(&mut self.next, list.next);
            }
        }
        Ok(())
    }

    /// Reads the next records. Messages that were due meanwhile are left out, and so are purged ones.
    fn read_some(&mut self) -> Result<(), LoopEnded> {
        let wanted = Vec::from_iter(self.listed.drain(..READ_MAX.min(self.listed.len())));
        let find = |(number, one): (u64, &DelayedMessage)| Command::Find {
            token: Token(number),
            message: one.message,
        };
        self.session
            .submit((0..).zip(&wanted).map(find).collect())?;
        let mut read: Vec<(DelayedMessage, Vec<u8>)> = Vec::new();
        for _ in &wanted {
            let InternalEvent {
                event, mut records, ..
            } = self.session.next_event()?;
            if let Event::Done {
                token,
                result: Ok(CommandAnswer::Message(_)),
                ..
            } = event
            {
                let record = records.pop().unwrap_or_default();
                read.push((wanted[token.0 as usize], record));
            }
        }
        let is_routed =
            |record: &[u8]| Record::decode(record).is_ok_and(|it| it.envelope.due_queues.is_some());
        if !self.lists_purged && read.iter().any(|(_, record)| is_routed(record)) {
            read = self.handle.ask(move |view| {
                let node = view.event_loop.engine.node();
                read.retain(|(one, record)| {
                    let has_queue = |it: Record<'_>| {
                        !node
                            .due_queues(&it.envelope, one.message.index())
                            .is_empty()
                    };
                    !is_routed(record) || Record::decode(record).is_ok_and(has_queue)
                });
                read
            })?;
        }
        // Records in memory are answered before those on disk.
        read.sort_unstable_by_key(|(one, _)| (one.due, one.message));
        self.read = read.into_iter();
        Ok(())
    }
}
