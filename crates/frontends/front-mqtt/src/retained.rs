//! Asks for the retained messages of new subscriptions, and asks again if a change of the lead interrupts the copying.
//!
//! While the broker copies for a subscription of a durable session, the session's queue has a *mark*: the bookmark
//! `c<number>`, with a hash of the binding key as its number. A CONNECT that finds a mark of an earlier lead starts the
//! copying again. One log entry removes all marks of a queue, when its last copy is done.
//!
//! Caveat: it starts from the first topic, for all subscriptions with a mark. So the client gets some retained messages
//! twice, as it would after a second SUBSCRIBE.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use broker::command_batch::Command;
use broker::id::QueueId;
use broker::queue_bookmarks::{BookmarkReply, CHANGED_MAX, QueueBookmarkChange};
use broker::retained::{RetainedCommand, RetainedCopy};
use declarations::mqtt_queues::session_queue;
use gateway::frontend::Context;
use gateway::guard::Exception;

use crate::connection::MqttConnection;
use crate::fault::MqttFault;
use crate::outgoing::{bookmark_name, bookmarked_id};
use crate::shared::{MqttScope, UPKEEP_SESSION};
use crate::token::MqttToken;

const COPYING: &str = "c";
/// Marks count from 1. One command can change all of a queue.
const MARK_MAX: u16 = CHANGED_MAX as u16 - 1;

/// The binding key of a subscription, and its [label](crate::deliver::RetainedLabel).
pub(crate) type WantedCopies = (Arc<str>, u64);

/// FNV-1a. Marks are stored, so the hash must not change.
pub(crate) fn mark_of(key: &str) -> u16 {
    let mix = |hash: u32, byte: u8| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193);
    (key.bytes().fold(0x811c_9dc5, mix) % u32::from(MARK_MAX)) as u16 + 1
}

/// `None` for another bookmark.
pub(crate) fn mark_in(bookmark: &str) -> Option<u16> {
    bookmarked_id(COPYING, bookmark).filter(|mark| *mark <= MARK_MAX)
}

/// Identifies a mark among those of all queues.
fn number_of(queue: QueueId, mark: u16) -> u64 {
    queue.number() * CHANGED_MAX as u64 + u64::from(mark)
}

fn set_marks(queue: QueueId, marks: &[u16], value: Option<u64>) -> Command {
    let values = marks.iter().map(|it| (bookmark_name(COPYING, *it), value));
    Command::SetQueueBookmarks {
        token: MqttToken::Ignored.into(),
        reply: BookmarkReply::OnlyRefusal,
        change: Box::new(QueueBookmarkChange {
            queue,
            values: values.collect(),
        }),
        accepted: Vec::new(),
    }
}

/// The marks that this lead has set and not yet removed, by their numbers.
#[derive(Default)]
pub(crate) struct UnfinishedCopies {
    marks: BTreeMap<u64, CopyingMark>,
    /// They may have no requests left.
    answered: BTreeSet<u64>,
}

struct CopyingMark {
    queue: QueueId,
    mark: u16,
    requests: usize,
}

impl UnfinishedCopies {
    pub fn marks_of(&self, queue: QueueId) -> impl Iterator<Item = u16> {
        let own = (self.marks).range(number_of(queue, 1)..=number_of(queue, MARK_MAX));
        own.map(|(_, it)| it.mark)
    }

    /// Returns the number of requests that the mark had before.
    fn add(&mut self, queue: QueueId, mark: u16, added: usize) -> usize {
        let requests = 0;
        let known = self.marks.entry(number_of(queue, mark));
        let known = known.or_insert(CopyingMark {
            queue,
            mark,
            requests,
        });
        known.requests += added;
        known.requests - added
    }

    /// Removes a mark of an earlier lead, as soon as its queue has no requests.
    pub fn adopt(&mut self, queue: QueueId, mark: u16) {
        self.add(queue, mark, 0);
        self.answered.insert(number_of(queue, mark));
    }

    pub fn answered(&mut self, number: u64) {
        if let Some(mark) = self.marks.get_mut(&number) {
            mark.requests -= 1;
            self.answered.insert(number);
        }
    }

    #[inline]
    pub fn remove_marks(&mut self, cx: &mut Context<'_>) {
        if !self.answered.is_empty() {
            self.remove_finished(cx);
        }
    }

    #[cold]
    fn remove_finished(&mut self, cx: &mut Context<'_>) {
        let answered = std::mem::take(&mut self.answered).into_iter();
        let queues = BTreeSet::from_iter(answered.map(|number| self.marks[&number].queue));
        for queue in queues {
            let own = number_of(queue, 1)..=number_of(queue, MARK_MAX);
            if self.marks.range(own).any(|(_, it)| it.requests > 0) {
                continue;
            }
            let marks = Vec::from_iter(self.marks_of(queue));
            for mark in &marks {
                self.marks.remove(&number_of(queue, *mark));
            }
            if cx.topology.queue_by_id(queue).is_none() {
                continue;
            }
            let remove = Exception::SessionUpkeep.permit(set_marks(queue, &marks, None));
            cx.commands.push(UPKEEP_SESSION, remove);
        }
    }
}

impl MqttConnection {
    /// It may follow the change that creates the bindings without waiting for its answer.
    pub fn copy_retained(
        &self,
        wanted: Vec<WantedCopies>,
        scope: &mut MqttScope<'_, '_>,
    ) -> Result<(), MqttFault> {
        if wanted.is_empty() {
            return Ok(());
        }
        let (name, mut marks) = (Arc::<str>::from(session_queue(&self.client_id)), Vec::new());
        for (key, label) in wanted {
            let mark = self.durable_queue().map(|queue| (queue, mark_of(&key)));
            let number = mark.map_or(0, |(queue, mark)| number_of(queue, mark));
            let copy = RetainedCopy {
                token: Some(MqttToken::Retained(number).into()),
                namespace: self.namespace,
                source: Arc::clone(&scope.shared.exchange),
                queue: Arc::clone(&name),
                key,
                label,
            };
            self.request(RetainedCommand::Copy(copy).into(), scope)?;
            if let Some((queue, mark)) = mark
                && scope.shared.copies.add(queue, mark, 1) == 0
            {
                marks.push(mark);
            }
        }
        match self.durable_queue().filter(|_| !marks.is_empty()) {
            Some(queue) => self.request(set_marks(queue, &marks, Some(0)), scope),
            None => Ok(()),
        }
    }
}
