//! Assigns the message groups of a queue to consumers. A group stays with a consumer from the first
//! message delivered to it until the consumer detaches, the group is closed, or
//! [`MESSAGE_GROUPS_MAX`] other groups were used since.
//!
//! A consumer skips messages of groups that belong to others. The lowest skipped position of each
//! group is kept, so that all scans can return to it when the group becomes free. While a
//! message is being returned to the queue, no other message of its group is delivered, to preserve
//! the order.
//!
//! A group that a policy forms is assigned only to a consumer that acknowledges in batches, or not at all. Its messages
//! wait in [`group_turns`](super::group_turns).
//!
//! Caveats: the assignments are not stored, so a group may get another consumer after a restart. The envelope has
//! only a hash of the group's name, so two groups with the same hash share a consumer.

use std::collections::BTreeMap;

use crate::band::Band;
use crate::id::{ConsumerId, Position};
use crate::map::IdMap;
use crate::message_group::{InMessageGroup, MessageGroup, MessageGroupKey, MessageGroupStep};

/// The maximum number of assigned groups per queue; the least recently used one is dropped first.
/// 1024 is also the default of other brokers with message groups.
pub(super) const MESSAGE_GROUPS_MAX: usize = 1024;

/// The requester of a message.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum MessageRequester {
    /// Not attached, so no group can be assigned to it.
    Detached,
    Consumer(ConsumerId),
    /// The only consumer that is served: every group is available to it.
    OnlyConsumer(ConsumerId),
}

#[derive(Debug, Default)]
pub(super) struct MessageGroups {
    known: IdMap<MessageGroupKey, MessageGroupState>,
    /// Assigned groups, by their last use.
    by_use: BTreeMap<u64, MessageGroupKey>,
    uses: u64,
    /// The groups of delivered but unsettled messages.
    outstanding: IdMap<Position, MessageGroupKey>,
    /// Scans must return to these positions.
    rewinds: LowestPositions,
}

/// The lowest of some positions in each band.
#[derive(Debug, Default)]
struct LowestPositions(BTreeMap<Band, Position>);

impl LowestPositions {
    fn include(&mut self, position: Position) {
        let lowest = self.0.entry(position.band()).or_insert(position);
        *lowest = position.min(*lowest);
    }

    fn take(&mut self) -> Vec<Position> {
        std::mem::take(&mut self.0).into_values().collect()
    }
}

/// A group that is assigned, or that has a message being returned to the queue.
#[derive(Debug, Default)]
struct MessageGroupState {
    owner: Option<MessageGroupOwner>,
    returning: u32,
    /// Free positions that a consumer skipped.
    skipped: LowestPositions,
}

#[derive(Clone, Copy, Debug)]
struct MessageGroupOwner {
    consumer: ConsumerId,
    used: u64,
}

impl MessageGroups {
    pub fn memory_bytes(&self) -> u64 {
        let of_group = size_of::<(MessageGroupKey, MessageGroupState)>()
            + 2 * size_of::<(u64, MessageGroupKey)>();
        (self.known.capacity() * of_group
            + self.outstanding.capacity() * size_of::<(Position, MessageGroupKey)>()) as u64
    }

    /// Whether a message can be delivered to the requester. If not, records it as skipped.
    pub fn is_available_to(
        &mut self,
        requester: MessageRequester,
        group: MessageGroup,
        position: Position,
    ) -> bool {
        let Some(state) = self.known.get_mut(&group.key) else {
            return true;
        };
        let mine = match (state.owner, requester) {
            (None, _) | (Some(_), MessageRequester::OnlyConsumer(_)) => true,
            (Some(_), MessageRequester::Detached) => false,
            (Some(owner), MessageRequester::Consumer(id)) => {
                owner.consumer == id || group.step == MessageGroupStep::Opens
            }
        };
        let admitted = mine && state.returning == 0;
        if !admitted {
            state.skipped.include(position);
        }
        admitted
    }

    /// Updates the assignment of a group when a message is delivered to a consumer.
    pub fn assign(&mut self, consumer: ConsumerId, group: MessageGroup) -> InMessageGroup {
        let owner = self.known.get(&group.key).and_then(|state| state.owner);
        let mine = owner.filter(|owner| owner.consumer == consumer);
        match (mine, group.step) {
            (Some(_), MessageGroupStep::Closes) => {
                self.release(group.key);
                InMessageGroup::Later
            }
            (Some(owner), MessageGroupStep::Continues) => {
                self.by_use.remove(&owner.used);
                self.set_owner(group.key, consumer);
                InMessageGroup::Later
            }
            (Some(_), MessageGroupStep::Opens) | (None, _) => {
                self.release(group.key);
                self.set_owner(group.key, consumer);
                InMessageGroup::First
            }
        }
    }

    /// Records a message that is delivered but not settled.
    pub fn leased(&mut self, position: Position, group: MessageGroup) {
        self.outstanding.insert(position, group.key);
    }

    fn set_owner(&mut self, key: MessageGroupKey, consumer: ConsumerId) {
        self.uses += 1;
        let used = self.uses;
        self.known.entry(key).or_default().owner = Some(MessageGroupOwner { consumer, used });
        self.by_use.insert(used, key);
        if self.by_use.len() > MESSAGE_GROUPS_MAX
            && let Some((_, oldest)) = self.by_use.first_key_value()
        {
            self.release(*oldest);
        }
    }

    /// Ends the assignment of a group, so that its skipped messages are scanned again.
    fn release(&mut self, key: MessageGroupKey) {
        let Some(state) = self.known.get_mut(&key) else {
            return;
        };
        if let Some(owner) = state.owner.take() {
            self.by_use.remove(&owner.used);
        }
        self.rewind_to_skipped(key);
    }

    fn rewind_to_skipped(&mut self, key: MessageGroupKey) {
        let Some(state) = self.known.get_mut(&key) else {
            return;
        };
        for skipped in state.skipped.take() {
            self.rewinds.include(skipped);
        }
        if state.owner.is_none() && state.returning == 0 {
            self.known.remove(&key);
        }
    }

    /// Ends the assignments of a detached consumer.
    pub fn consumer_detached(&mut self, consumer: ConsumerId) {
        let is_owned = |key: &&MessageGroupKey| {
            let owner = self.known[*key].owner;
            owner.is_some_and(|owner| owner.consumer == consumer)
        };
        let owned: Vec<_> = self.by_use.values().filter(is_owned).copied().collect();
        owned.into_iter().for_each(|key| self.release(key));
    }

    /// The message is free again when its counted release is logged.
    pub fn returning(&mut self, position: Position) {
        if let Some(key) = self.outstanding.get(&position) {
            self.known.entry(*key).or_default().returning += 1;
        }
    }

    /// The same for a message that an earlier lead has delivered.
    pub fn restore_returning(&mut self, position: Position, key: MessageGroupKey) {
        self.outstanding.insert(position, key);
        self.returning(position);
    }

    /// The group of a message that is delivered but not settled.
    pub fn group_of(&self, position: Position) -> Option<MessageGroupKey> {
        self.outstanding.get(&position).copied()
    }

    /// A delivered message is free again.
    pub fn returned(&mut self, position: Position, was_returning: bool) {
        let Some(key) = self.outstanding.remove(&position) else {
            return;
        };
        if was_returning && let Some(state) = self.known.get_mut(&key) {
            state.returning = state.returning.saturating_sub(1);
            if state.returning == 0 {
                self.rewind_to_skipped(key);
            }
        }
    }

    /// A delivered message is settled, so it is no longer being returned.
    pub fn settled(&mut self, position: Position, was_returning: bool) {
        self.returned(position, was_returning);
    }

    /// The positions to which scans must return.
    pub fn take_rewinds(&mut self) -> Vec<Position> {
        self.rewinds.take()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message_group(key: u64, step: MessageGroupStep) -> MessageGroup {
        MessageGroup {
            key: MessageGroupKey(key),
            step,
        }
    }

    #[test]
    fn the_least_recently_used_group_is_dropped() {
        let mut groups = MessageGroups::default();
        let (ann, bob) = (ConsumerId(1), ConsumerId(2));
        for key in 0..MESSAGE_GROUPS_MAX as u64 {
            let first = groups.assign(ann, message_group(key, MessageGroupStep::Continues));
            assert_eq!(first, InMessageGroup::First);
        }
        let again = groups.assign(ann, message_group(0, MessageGroupStep::Continues));
        assert_eq!(again, InMessageGroup::Later);
        let continues = |key| message_group(key, MessageGroupStep::Continues);
        assert!(!groups.is_available_to(
            MessageRequester::Consumer(bob),
            continues(1),
            Position(7)
        ));
        assert!(!groups.is_available_to(
            MessageRequester::Consumer(bob),
            continues(1),
            Position(9)
        ));
        assert_eq!(groups.take_rewinds(), []);
        groups.assign(ann, continues(5000));
        assert_eq!(groups.take_rewinds(), [Position(7)]);
        assert!(groups.is_available_to(MessageRequester::Consumer(bob), continues(1), Position(7)));
        assert!(!groups.is_available_to(
            MessageRequester::Consumer(bob),
            continues(0),
            Position(8)
        ));
        assert_eq!(groups.known.len(), MESSAGE_GROUPS_MAX);
        groups.consumer_detached(ann);
        assert!(groups.known.is_empty() && groups.by_use.is_empty());
    }
}
