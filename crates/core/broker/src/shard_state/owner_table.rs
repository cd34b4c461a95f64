//! The queues or the partitions of a shard, with what the last checkpoint has computed of them.
//!
//! Owners with neighbouring ids form a *group*. A checkpoint encodes only the groups that have changed, and shares the
//! bytes of the others with the thread that writes it. So idle owners cost its turn one pointer for each group.
//!
//! Invariant: an owner can be changed only through a method of the table that discards the encoding of its group.
//!
//! Caveat: the first checkpoint after a start or an election encodes all groups.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::Arc;

use super::{IndexPages, PartitionState, QueueState};
use crate::id::{Index, PartitionId, QueueId};
use crate::map::IdMap;

/// It can be read like its map.
pub(super) struct OwnerTable<M: OwnerMap> {
    map: M,
    groups: BTreeMap<u64, OwnerGroup<M::Id>>,
}

struct OwnerGroup<Id> {
    /// Ascending, and never empty.
    ids: Vec<Id>,
    /// `None` once an owner has changed.
    encoded: Option<EncodedOwners>,
}

/// The part of a checkpoint with the owners of one group.
pub(super) struct EncodedOwners {
    bytes: Arc<[u8]>,
    pub index_min: Option<Index>,
    /// The entries of all their tails.
    pub tail_entries: usize,
    /// The entries of their longest tail.
    pub tail_entries_max: usize,
    /// Whether other parts of a checkpoint have something of them.
    pub has_extras: bool,
}

/// Each owner has one, so that only its first change after a checkpoint looks for its group.
#[derive(Default)]
pub(super) struct ChangeMark(bool);

pub(super) trait OwnerMap: Default {
    type Id: Copy + Ord;
    type State;

    /// It must not fall as ids rise.
    fn group_of(id: Self::Id) -> u64;
    fn state(&self, id: Self::Id) -> &Self::State;
    fn state_mut(&mut self, id: Self::Id) -> Option<&mut Self::State>;
    fn state_or_default(&mut self, id: Self::Id) -> &mut Self::State;
    fn states_mut(&mut self) -> impl Iterator<Item = (&Self::Id, &mut Self::State)>;
    fn take(&mut self, id: Self::Id) -> Option<Self::State>;
    fn mark(state: &mut Self::State) -> &mut ChangeMark;
    fn indexes(state: &Self::State) -> impl Iterator<Item = &IndexPages>;
    /// See [`EncodedOwners::has_extras`].
    fn has_extras(state: &Self::State) -> bool;
}

impl<M: OwnerMap> Default for OwnerTable<M> {
    fn default() -> Self {
        OwnerTable {
            map: M::default(),
            groups: BTreeMap::new(),
        }
    }
}

impl<M: OwnerMap> Deref for OwnerTable<M> {
    type Target = M;

    fn deref(&self) -> &M {
        &self.map
    }
}

impl<M: OwnerMap> OwnerTable<M> {
    #[inline]
    pub fn get_mut(&mut self, id: &M::Id) -> Option<&mut M::State> {
        let state = self.map.state_mut(*id)?;
        if !M::mark(state).0 {
            Self::note_change(&mut self.groups, *id, state);
        }
        Some(state)
    }

    #[inline]
    pub fn get_or_default(&mut self, id: M::Id) -> &mut M::State {
        let state = self.map.state_or_default(id);
        if !M::mark(state).0 {
            Self::note_change(&mut self.groups, id, state);
        }
        state
    }

    #[cold]
    fn note_change(groups: &mut BTreeMap<u64, OwnerGroup<M::Id>>, id: M::Id, state: &mut M::State) {
        M::mark(state).0 = true;
        let empty = OwnerGroup {
            ids: Vec::new(),
            encoded: None,
        };
        let group = groups.entry(M::group_of(id)).or_insert(empty);
        group.encoded = None;
        if let Err(at) = group.ids.binary_search(&id) {
            group.ids.insert(at, id);
        }
    }

    pub fn iter_mut(&mut self) -> impl Iterator<Item = (&M::Id, &mut M::State)> {
        self.groups.values_mut().for_each(|it| it.encoded = None);
        self.map.states_mut()
    }

    pub fn values_mut(&mut self) -> impl Iterator<Item = &mut M::State> {
        self.iter_mut().map(|(_, state)| state)
    }

    pub fn remove(&mut self, id: &M::Id) -> Option<M::State> {
        let group = self.groups.get_mut(&M::group_of(*id))?;
        group.ids.remove(group.ids.binary_search(id).ok()?);
        group.encoded = None;
        if group.ids.is_empty() {
            self.groups.remove(&M::group_of(*id));
        }
        self.map.take(*id)
    }

    /// The groups that have not changed.
    pub fn encoded(&self) -> impl Iterator<Item = &EncodedOwners> {
        self.groups.values().filter_map(|it| it.encoded.as_ref())
    }

    /// The owners of the changed groups and of the `chosen` others, ascending.
    pub fn changed_or(
        &self,
        chosen: fn(&EncodedOwners) -> bool,
    ) -> impl Iterator<Item = (M::Id, &M::State)> {
        let groups = self.groups.values();
        let groups = groups.filter(move |it| it.encoded.as_ref().is_none_or(chosen));
        groups
            .flat_map(|it| &it.ids)
            .map(|id| (*id, self.map.state(*id)))
    }

    /// Visits the owners of the changed groups, ascending.
    pub fn visit_changed(&mut self, mut visit: impl FnMut(M::Id, &mut M::State)) {
        let groups = self.groups.values().filter(|it| it.encoded.is_none());
        for id in groups.flat_map(|it| &it.ids) {
            visit(
                *id,
                self.map
                    .state_mut(*id)
                    .expect("a group has existing owners"),
            );
        }
    }

    fn changed_indexes(&self) -> impl Iterator<Item = &IndexPages> {
        self.changed_or(|_| false)
            .flat_map(|(_, state)| M::indexes(state))
    }

    /// The oldest log entry to which a live index entry may refer.
    pub fn index_min(&self) -> Option<Index> {
        let changed = self.changed_indexes().filter_map(IndexPages::index_min);
        changed
            .chain(self.encoded().filter_map(|it| it.index_min))
            .min()
    }

    /// The entries of all tails.
    pub fn tail_entries(&self) -> usize {
        let changed = self.changed_indexes().map(IndexPages::tail_length);
        changed
            .chain(self.encoded().map(|it| it.tail_entries))
            .sum()
    }

    /// Appends the bytes of each group to `parts`. What `encode` writes must change only together with its owner.
    pub fn encode(
        &mut self,
        parts: &mut Vec<Arc<[u8]>>,
        encode: impl Fn(M::Id, &M::State, &mut Vec<u8>),
    ) {
        let mut bytes = Vec::new();
        for group in self.groups.values_mut() {
            let encoded = group.encoded.get_or_insert_with(|| {
                let (mut index_min, mut has_extras) = (None, false);
                let (mut tail_entries, mut tail_entries_max) = (0, 0);
                bytes.clear();
                for id in &group.ids {
                    let state = self
                        .map
                        .state_mut(*id)
                        .expect("a group has existing owners");
                    M::mark(state).0 = false;
                    encode(*id, state, &mut bytes);
                    has_extras |= M::has_extras(state);
                    for pages in M::indexes(state) {
                        index_min = index_min.into_iter().chain(pages.index_min()).min();
                        tail_entries += pages.tail_length();
                        tail_entries_max = pages.tail_length().max(tail_entries_max);
                    }
                }
                EncodedOwners {
                    bytes: bytes[..].into(),
                    index_min,
                    tail_entries,
                    tail_entries_max,
                    has_extras,
                }
            });
            parts.push(Arc::clone(&encoded.bytes));
        }
    }
}

impl OwnerMap for IdMap<QueueId, Box<QueueState>> {
    type Id = QueueId;
    type State = Box<QueueState>;

    fn group_of(id: QueueId) -> u64 {
        id.0 / 64
    }

    fn state(&self, id: QueueId) -> &Self::State {
        &self[&id]
    }

    #[inline]
    fn state_mut(&mut self, id: QueueId) -> Option<&mut Self::State> {
        self.get_mut(&id)
    }

    fn state_or_default(&mut self, id: QueueId) -> &mut Self::State {
        self.entry(id).or_default()
    }

    fn states_mut(&mut self) -> impl Iterator<Item = (&QueueId, &mut Self::State)> {
        self.iter_mut()
    }

    fn take(&mut self, id: QueueId) -> Option<Self::State> {
        self.remove(&id)
    }

    fn mark(queue: &mut Self::State) -> &mut ChangeMark {
        &mut queue.change_mark
    }

    fn indexes(queue: &Self::State) -> impl Iterator<Item = &IndexPages> {
        queue.pages.iter().map(|(_, pages)| pages)
    }

    fn has_extras(queue: &Self::State) -> bool {
        queue.pages.lower().next().is_some()
            || queue.all_releases().next().is_some()
            || queue.backlog_expiry.is_some()
    }
}

impl OwnerMap for BTreeMap<PartitionId, PartitionState> {
    type Id = PartitionId;
    type State = PartitionState;

    /// The partitions of eight addresses.
    fn group_of(id: PartitionId) -> u64 {
        id.address.0 / 8
    }

    fn state(&self, id: PartitionId) -> &PartitionState {
        &self[&id]
    }

    fn state_mut(&mut self, id: PartitionId) -> Option<&mut PartitionState> {
        self.get_mut(&id)
    }

    #[inline]
    fn state_or_default(&mut self, id: PartitionId) -> &mut PartitionState {
        self.entry(id).or_default()
    }

    fn states_mut(&mut self) -> impl Iterator<Item = (&PartitionId, &mut PartitionState)> {
        self.iter_mut()
    }

    fn take(&mut self, id: PartitionId) -> Option<PartitionState> {
        self.remove(&id)
    }

    fn mark(partition: &mut PartitionState) -> &mut ChangeMark {
        &mut partition.change_mark
    }

    fn indexes(partition: &PartitionState) -> impl Iterator<Item = &IndexPages> {
        std::iter::once(&partition.pages)
    }

    fn has_extras(_: &PartitionState) -> bool {
        false
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Fact, SettleReason, ShardState};
    use super::*;
    use crate::command_batch::{Destination, Destinations, IndexSummary, MessageHead};
    use crate::id::{AddressId, Durability, Millis, Position, ShardId};
    use crate::node::MACHINE_VERSION;
    use crate::topology::{QueueSpec, TopologyFact};

    /// Declares a queue, and stores a message in it and in a partition.
    fn store(state: &mut ShardState, number: u64) -> QueueId {
        let (id, spec) = (
            QueueId::new(number, ShardId::LOG),
            QueueSpec::new("q", Durability::Durable),
        );
        let partition = PartitionId {
            address: AddressId(number / 8),
            number: number as u32 % 8,
        };
        let heads =
            [Destination::Queue(id), Destination::Partition(partition)].map(|it| MessageHead {
                size: 10,
                summary: IndexSummary::default(),
                destinations: Destinations::One(it),
            });
        let declared = Fact::Topology(TopologyFact::QueueSet { id, spec });
        state.apply(state.applied.next(), Millis(1), &heads, &[declared]);
        id
    }

    #[test]
    fn a_checkpoint_encodes_only_what_has_changed_however_many_owners_are_idle() {
        for owners in [500, 5000] {
            let mut state = ShardState::new(ShardId::LOG);
            (1..=owners).for_each(|number| _ = store(&mut state, number));
            let (mut before, _) = state.begin_encoding(MACHINE_VERSION);
            for step in 1..30 {
                let queue = store(&mut state, 1 + step * 7919 % (2 * owners));
                let fact = match step % 2 {
                    0 => Fact::Topology(TopologyFact::QueueRemoved {
                        id: QueueId::new(step, ShardId::LOG),
                    }),
                    _ => Fact::Settled {
                        queue,
                        range: Position(0)..Position(1),
                        reason: SettleReason::Accepted,
                    },
                };
                state.apply(state.applied.next(), Millis(1), &[], &[fact]);
                state.close_long_tails(MACHINE_VERSION, usize::MAX);
                state.spill(&mut |_| panic!("no page is full"));
                let (parts, _) = state.begin_encoding(MACHINE_VERSION);
                let new = parts
                    .iter()
                    .filter(|it| !before.iter().any(|old| Arc::ptr_eq(old, it)));
                let new_bytes: usize = new.map(|part| part.len()).sum();
                assert!(new_bytes < 8000, "{new_bytes} bytes among {owners}");
                let mut whole = Vec::new();
                state.encode(&mut whole);
                assert_eq!(parts.concat(), whole);
                before = parts;
            }
        }
    }
}
