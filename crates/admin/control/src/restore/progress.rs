//! What restores have handled for one target. It is the [bookmark](broker::bookmark) of a reserved parameter, and so
//! it is logged in the entry of the messages.
//!
//! The parameter is named after the id of the target. So it outlasts the restore, and a queue that is deleted and
//! created again has no progress. The next restore deletes the parameters of targets that no longer exist.

use std::ops::Range;

use api::restore::RestoreTransfer;
use broker::bookmark::{Bookmark, BookmarkChange, BookmarkOwner};
use broker::deduplication_key::DeduplicationKey;
use broker::id::{AddressId, QueueId};
use broker::topology::{
    BindingTargetName, ComponentChange, ComponentParameter, TopologyChange, TopologyScope,
};

use crate::error::ControlError;

pub(super) const COMPONENT: &str = "\0restore";
/// The parameter of the intake during one batch.
pub(super) const INTAKE: &str = "intake";

/// The progress of one source in the bookmark of its target.
#[derive(Clone)]
pub(super) struct RestoreProgress {
    owner: BookmarkOwner,
    bookmark: Bookmark,
    /// Precedes the names of the source's numbers.
    source: String,
}

impl RestoreProgress {
    pub fn new(owner: BookmarkOwner, bookmark: Bookmark, transfer: &RestoreTransfer) -> Self {
        RestoreProgress {
            owner,
            bookmark,
            source: format!("{} {}", transfer.node, transfer.source),
        }
    }

    /// The handled positions of the source. A queue has a range for each priority, and for each backup.
    pub fn ranges(&self) -> Vec<Range<u64>> {
        let range = |number| {
            let [start, end] = self.range_keys(number).map(|key| self.value(key));
            Some(start?..end?)
        };
        (0..).map_while(range).collect()
    }

    /// The messages that all sources have stored.
    pub fn moved(&self) -> u64 {
        self.bookmark.moved()
    }

    pub fn is_finished(&self) -> bool {
        self.value(self.key("finished")).is_some()
    }

    /// Fails if the bookmark could not record another range.
    pub fn check_room(&self) -> Result<(), ControlError> {
        if self.bookmark.offsets.len() + 4 <= Bookmark::OFFSETS_MAX {
            return Ok(());
        }
        let text = "the target has had too many restores; --as restores under another name";
        Err(ControlError::Refused(text.to_owned()))
    }

    /// Records that `range` is handled, and that so many of its messages are stored.
    pub fn handled(&self, range: Range<u64>, stored: u64) -> BookmarkChange {
        let ranges = self.ranges();
        let continues = |known: &Range<u64>| (known.start..=known.end).contains(&range.start);
        let number = ranges.iter().position(continues).unwrap_or(ranges.len());
        let known = ranges.get(number).unwrap_or(&range);
        let [start, end] = self.range_keys(number);
        self.change(vec![
            (start, Some(known.start)),
            (end, Some(known.end.max(range.end))),
            (Bookmark::moved_key(), Some(self.moved() + stored)),
            (self.key("finished"), None),
        ])
    }

    pub fn finished(&self) -> BookmarkChange {
        self.change(vec![(self.key("finished"), Some(1))])
    }

    fn change(&self, offsets: Vec<(DeduplicationKey, Option<u64>)>) -> BookmarkChange {
        BookmarkChange {
            owner: self.owner.clone(),
            offsets,
            keys: Vec::new(),
        }
    }

    fn range_keys(&self, number: usize) -> [DeduplicationKey; 2] {
        ["start", "end"].map(|bound| self.key(&format!("{bound} {number}")))
    }

    /// The names are stored in the log, so they must not change.
    fn key(&self, name: &str) -> DeduplicationKey {
        DeduplicationKey::of_bytes(format!("{} {name}", self.source).as_bytes())
    }

    fn value(&self, key: DeduplicationKey) -> Option<u64> {
        self.bookmark.offsets.get(&key).copied()
    }
}

pub(super) fn of_queue(queue: QueueId) -> String {
    format!("queue {}", queue.0)
}

/// `part` is the number of a partition, or another word for messages that end with the address.
pub(super) fn of_address(address: AddressId, part: impl std::fmt::Display) -> String {
    format!("address {} {part}", address.0)
}

/// Exists while a topic that a restore has created takes no messages of clients.
pub(super) fn of_closed_topic(name: &str) -> String {
    format!("closed {name}")
}

pub(super) fn set(name: &str, intake: Option<BindingTargetName>) -> TopologyChange {
    TopologyChange::Component(ComponentChange::Set(ComponentParameter {
        intake,
        ..ComponentParameter::new(COMPONENT, name, "")
    }))
}

pub(super) fn delete(name: &str) -> TopologyChange {
    TopologyChange::Component(ComponentChange::Delete {
        component: COMPONENT.into(),
        name: name.into(),
    })
}

/// The deletions of parameters without a target, and of an intake that a crash has left.
pub(super) fn leftovers(scope: TopologyScope<'_>) -> impl Iterator<Item = TopologyChange> {
    let topology = scope.topology();
    let is_left = move |name: &str| {
        let mut words = name.split(' ');
        match (words.next(), words.next().and_then(|id| id.parse().ok())) {
            (Some("queue"), Some(id)) => topology.queue_by_id(QueueId(id)).is_none(),
            (Some("address"), Some(id)) => topology.address_by_id(AddressId(id)).is_none(),
            _ => name == INTAKE,
        }
    };
    let left = scope
        .parameters_of(COMPONENT)
        .filter(move |it| is_left(&it.name));
    left.map(|parameter| delete(&parameter.name))
}
