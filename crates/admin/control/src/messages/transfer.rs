//! Moves and deletes messages of a queue. Those that a consumer holds, or is about to return, stay.
//!
//! One log entry stores the copy of a moved message and settles the original, so that a crash neither
//! loses nor doubles it. A message stays if the other queue would not keep it, or would drop another
//! one for it.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::thread::sleep;
use std::time::Duration;

use api::answer::TransferOutcome;
use api::message_request::SelectedMessages;
use broker::command_batch::{Command, DeliveryOutcome, ForwardOptions, Positions};
use broker::counters::MessageState;
use broker::event::Event;
use broker::id::{Millis, Position, QueueId, SessionId, Token};
use broker::record::Record;
use broker::topology::{Action, Topology, TopologyScope};
use declarations::resource::Resource;
use declarations::rocketmq::topic::dead_letter_group;
use server::mailbox::session::ControlSession;
use server::mailbox::{ControlHandle, LoopEnded};

use super::browse::{MessageBrowser, MessageStore};
use super::resend::GroupDeadLetters;
use super::selection::{MessageFilter, MessagePlace};
use super::transferred::{StayReason, TransferredMessages};
use crate::author::AuthorRights;
use crate::changes::{find, find_emptiable};
use crate::error::ControlError;
use crate::lists;
use crate::queries;

/// Messages that are settled at once.
const BATCH_MAX: u64 = 256;

/// Moves messages to the end of another queue, even if it recognises them as duplicates.
pub(crate) fn move_messages(
    handle: &ControlHandle,
    messages: &SelectedMessages,
    to: &str,
) -> Result<TransferOutcome, ControlError> {
    let topology = handle.topology()?;
    let scope = lists::scope(&topology, &messages.vhost)?;
    let (source, target) = (find_emptiable(scope, &messages.queue)?, find(scope, to)?);
    let rights = AuthorRights::of(handle, scope);
    rights.check_reading(source)?;
    rights.check_writing(target)?;
    if source.id == target.id {
        let text = "the messages are already in this queue";
        return Err(ControlError::Invalid(text.to_owned()));
    }
    let options = options("".into(), Arc::clone(&target.spec.name), target.id);
    let transfer = QueueTransfer {
        handle,
        topology: &topology,
        source: source.id,
        at_refusal: AtRefusal::Stop,
        transferred: TransferredMessages::default(),
    };
    transfer.run(messages, |_| Some(options.clone()))
}

/// Moves dead letters back to the queue in which they were dead-lettered last, with the exchange and
/// the key that they had there. Others stay.
pub(crate) fn retry_messages(
    handle: &ControlHandle,
    messages: &SelectedMessages,
) -> Result<TransferOutcome, ControlError> {
    let topology = handle.topology()?;
    let scope = lists::scope(&topology, &messages.vhost)?;
    if let Some(dead) = GroupDeadLetters::find(scope, &messages.queue) {
        return dead.resend(handle, scope, messages);
    }
    let source = find_emptiable(scope, &messages.queue)?;
    let rights = AuthorRights::of(handle, scope);
    rights.check_reading(source)?;
    // The origins are not known in advance, and this right is one for all queues.
    rights.check(Action::Write, Resource::Address(""))?;
    let mut transfer = QueueTransfer {
        handle,
        topology: &topology,
        source: source.id,
        at_refusal: AtRefusal::MoveOthers,
        transferred: TransferredMessages::default(),
    };
    transfer
        .transferred
        .refuse_own(source.id, &source.spec.name);
    let mut missing = BTreeSet::new();
    let mut done = transfer.run(messages, |record| origin(scope, record, &mut missing))?;
    done.missing_queues = Some(missing.into_iter().map(String::from).collect());
    Ok(done)
}

fn origin(
    scope: TopologyScope<'_>,
    record: &Record<'_>,
    missing: &mut BTreeSet<Box<str>>,
) -> Option<ForwardOptions> {
    let death = record.envelope.deaths.first()?;
    let Some(queue) = scope.queue(death.queue) else {
        missing.insert(death.queue.into());
        return None;
    };
    let key = death.keys.first().map_or("", |key| key);
    Some(options(death.address.into(), key.into(), queue.id))
}

fn options(address: Arc<str>, key: Arc<str>, queue: QueueId) -> ForwardOptions {
    ForwardOptions {
        address,
        key,
        partition: None,
        queue: Some(queue),
        due: None,
        token: None,
        attempts: 0,
    }
}

/// What to do when a queue refuses a message.
#[derive(Clone, Copy, PartialEq, Eq)]
enum AtRefusal {
    Stop,
    /// They may be for other queues.
    MoveOthers,
}

struct QueueTransfer<'h> {
    handle: &'h ControlHandle,
    topology: &'h Topology,
    source: QueueId,
    at_refusal: AtRefusal,
    transferred: TransferredMessages,
}

impl QueueTransfer<'_> {
    /// Moves the selected messages for which `target` returns something.
    fn run(
        mut self,
        messages: &SelectedMessages,
        mut target: impl FnMut(&Record<'_>) -> Option<ForwardOptions>,
    ) -> Result<TransferOutcome, ControlError> {
        let session = ControlSession::open(self.handle)?;
        session.wait_for_dead_letters()?;
        let mut reader = SelectionReader::open(self.handle, self.source, messages)?;
        let mut has_all = true;
        loop {
            let before = reader.last;
            let transferred = &mut self.transferred;
            let batch = reader.next_batch(&mut |record| {
                let target = target(record);
                transferred.skipped += u64::from(target.is_none());
                let target = target.filter(|options| {
                    !options
                        .queue
                        .is_some_and(|to| transferred.is_refused_by(to))
                });
                target.map(|options| (options, record.envelope.persistent))
            })?;
            if batch.is_empty() {
                break;
            }
            let must_stop = match StayReason::alarm(self.handle)? {
                Some(alarm) => {
                    transferred.stopped_by(alarm);
                    true
                }
                None => {
                    reader.count_taken(self.move_batch(&session, batch)?);
                    self.at_refusal == AtRefusal::Stop && self.transferred.has_refusing_queue()
                }
            };
            if must_stop {
                // Another request begins with those that stay.
                reader.last = before;
                has_all = false;
                break;
            }
        }
        Ok(TransferOutcome {
            messages: self.transferred.moved,
            skipped: Some(self.transferred.skipped),
            staying: Some(self.transferred.staying(has_all, self.topology)),
            temporary_targets: Some(
                self.transferred
                    .temporary_targets(self.source, self.topology),
            ),
            until_ms: reader.until_ms(),
            after: reader.after(),
            ..TransferOutcome::default()
        })
    }

    /// Moves messages, of which the persistent ones are marked. Returns how many were moved.
    fn move_batch(
        &mut self,
        session: &ControlSession,
        batch: Vec<(Position, (ForwardOptions, bool))>,
    ) -> Result<u64, ControlError> {
        let queue = self.source;
        let positions = batch.iter().map(|(position, _)| *position).collect();
        self.transferred.waiting += count_waiting(self.handle, queue, positions)?;
        let targets = batch.iter();
        let targets: Vec<_> = targets
            .map(|(_, (options, is_persistent))| (options.queue, *is_persistent))
            .collect();
        let settle = |(number, (position, (options, _)))| Command::Settle {
            queue,
            positions: Positions::One(position),
            outcome: DeliveryOutcome::Forward(ForwardOptions {
                token: Some(Token(number)),
                ..options
            }),
        };
        let answers = session.settle((0..).zip(batch).map(settle).collect())?;
        let before = self.transferred.moved;
        for answer in answers {
            if let Event::Done { token, .. } | Event::Stored { token, .. } = answer {
                let (target, is_persistent) = targets[token.0 as usize];
                let target = target.expect("each message has a queue");
                let is_moved = self.transferred.answered(answer, target, self.topology)?;
                if is_moved {
                    self.transferred.moved_to(target, is_persistent);
                }
            }
        }
        Ok(self.transferred.moved - before)
    }
}

pub(crate) fn delete_messages(
    handle: &ControlHandle,
    messages: &SelectedMessages,
) -> Result<TransferOutcome, ControlError> {
    let topology = handle.topology()?;
    let scope = lists::scope(&topology, &messages.vhost)?;
    let name = &*messages.queue;
    if dead_letter_group(name).is_some()
        && scope.queue(name).is_none()
        && scope.address(name).is_some()
    {
        return Err(ControlError::Refused(format!(
            "\"{name}\" is a RocketMQ topic, which cannot remove single dead letters; \
             `troika topic delete` removes it with all of them"
        )));
    }
    let queue = find_emptiable(scope, name)?;
    AuthorRights::of(handle, scope).check_reading(queue)?;
    let queue = queue.id;
    let session = ControlSession::open(handle)?;
    session.wait_for_dead_letters()?;
    let mut reader = SelectionReader::open(handle, queue, messages)?;
    let (mut deleted, mut waiting) = (0u64, 0u64);
    loop {
        let batch = reader.next_batch(&mut |_| Some(()))?;
        if batch.is_empty() {
            break;
        }
        let positions: Vec<_> = batch.into_iter().map(|(position, ())| position).collect();
        waiting += count_waiting(handle, queue, positions.clone())?;
        let count = delete_ready(handle, session.id(), queue, positions)?;
        // Waits until the deletion is durable.
        session.settle(Vec::new())?;
        deleted += count;
        reader.count_taken(count);
    }
    Ok(TransferOutcome {
        messages: deleted,
        waiting: Some(waiting),
        until_ms: reader.until_ms(),
        after: reader.after(),
        ..TransferOutcome::default()
    })
}

/// Counts those of these messages that are neither ready nor held by a consumer.
fn count_waiting(
    handle: &ControlHandle,
    queue: QueueId,
    positions: Vec<Position>,
) -> Result<u64, LoopEnded> {
    handle.ask(move |view| {
        let node = view.event_loop.engine.node();
        let waits = |position: &&Position| {
            let state = node.message_state(queue, **position);
            matches!(state, MessageState::Returning | MessageState::Undelivered)
        };
        positions.iter().filter(waits).count() as u64
    })
}

/// Deletes those of these messages that no consumer has, and returns their number. Nothing is
/// delivered before the command is executed.
fn delete_ready(
    handle: &ControlHandle,
    session: SessionId,
    queue: QueueId,
    mut positions: Vec<Position>,
) -> Result<u64, LoopEnded> {
    handle.ask(move |view| {
        let node = view.event_loop.engine.node();
        let state = |position: &Position| node.message_state(queue, *position);
        positions.retain(|position| state(position) == MessageState::Ready);
        let count = positions.len() as u64;
        let settle = Command::Settle {
            queue,
            positions: Positions::Many(positions),
            outcome: DeliveryOutcome::Discard,
        };
        view.event_loop.commands.push(session, settle);
        count
    })
}

/// A time that no message has yet: the last ones can have the present one. It is the present one if the
/// clock stands still, as after it was set back.
pub(super) fn later_than_all(handle: &ControlHandle) -> Result<Millis, LoopEnded> {
    const LOOKS_MAX: u32 = 10;
    let last = handle.ask(queries::now)?;
    for _ in 0..LOOKS_MAX {
        sleep(Duration::from_millis(1));
        let now = handle.ask(queries::now)?;
        if now > last {
            return Ok(now);
        }
    }
    Ok(last)
}

/// Reads the selected messages.
struct SelectionReader {
    browser: MessageBrowser,
    store: MessageStore,
    filter: MessageFilter,
    /// How many messages may still be taken.
    left: u64,
    until_ms: u64,
    /// The last message that was examined.
    last: Option<MessagePlace>,
}

impl SelectionReader {
    fn open(
        handle: &ControlHandle,
        queue: QueueId,
        messages: &SelectedMessages,
    ) -> Result<SelectionReader, ControlError> {
        let filter = MessageFilter::new(handle, &messages.selection)?.within(&messages.queue);
        filter.check_owner(queue.0)?;
        let until_ms = match messages.selection.until_ms {
            Some(until_ms) => until_ms,
            None => later_than_all(handle)?.0,
        };
        let store = MessageStore::Queue(queue);
        Ok(SelectionReader {
            browser: MessageBrowser::open(handle, store, filter.after())?,
            store,
            last: filter.after(),
            filter,
            left: messages.limit.unwrap_or(u64::MAX),
            until_ms,
        })
    }

    /// A request that continues this one must select only messages that arrived before this time.
    /// Otherwise it could move those again that came back meanwhile.
    fn until_ms(&self) -> u64 {
        self.until_ms
    }

    /// A request that continues this one need not read again what is before.
    fn after(&self) -> Option<String> {
        self.last.map(|place| place.to_string())
    }

    /// Those of the last batch that a consumer had are not taken.
    fn count_taken(&mut self, count: u64) {
        self.left -= count;
    }

    /// The next messages for which `choose` returns something. Empty at the end.
    fn next_batch<T>(
        &mut self,
        choose: &mut dyn FnMut(&Record<'_>) -> Option<T>,
    ) -> Result<Vec<(Position, T)>, ControlError> {
        let mut batch = Vec::new();
        while (batch.len() as u64) < BATCH_MAX.min(self.left)
            && let Some(message) = self.browser.next()?
            && let place = self.store.place(message.position)
            && !self.filter.ends_before(place)
        {
            self.last = Some(place);
            let Ok(record) = Record::decode(&message.record) else {
                continue;
            };
            if self.filter.matches(Some(place), &record)
                && let Some(chosen) = choose(&record)
            {
                batch.push((message.position, chosen));
            }
        }
        Ok(batch)
    }
}
