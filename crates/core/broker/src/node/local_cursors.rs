//! The cursors and consumer groups that a node has only in memory, because it serves reads from the log of another.
//!
//! Invariant: a local cursor is ahead of the logged one. It ends when the log reaches it, or its partition or group is
//! deleted.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::id::{ConsumerGroupId, NamespaceId, PartitionId, Position};
use crate::refusal::Refusal;
use crate::shard_state::ShardState;
use crate::topology::{ConsumerGroupSpec, Topology, TopologyChange, TopologyFact};

/// Further cursors are refused.
const CURSORS_MAX: usize = 100_000;
/// Each change of the topology visits the local groups.
const GROUPS_MAX: usize = 1024;
/// Above all ids that a log gives.
const FIRST_LOCAL_ID: u64 = 1 << 62;

/// The position that a group has reached at a node which cannot log it. The group may be unknown to the log.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LocalCursor {
    pub partition: PartitionId,
    pub group: Arc<str>,
    pub offset: Position,
}

#[derive(Default)]
pub(super) struct LocalCursors {
    cursors: BTreeMap<(PartitionId, Arc<str>), Position>,
    /// Grows with each change of `cursors`.
    pub version: u64,
    groups: Vec<(ConsumerGroupId, ConsumerGroupSpec)>,
    created_groups: u64,
    /// The logged topology with the local groups, if there are any.
    pub topology: Option<Topology>,
}

impl LocalCursors {
    pub fn all(&self) -> impl Iterator<Item = LocalCursor> {
        let cursors = self.cursors.iter();
        cursors.map(|((partition, group), offset)| LocalCursor {
            partition: *partition,
            group: Arc::clone(group),
            offset: *offset,
        })
    }

    pub fn count(&self) -> usize {
        self.cursors.len()
    }

    pub fn get(&self, partition: PartitionId, group: &Arc<str>) -> Option<Position> {
        self.cursors.get(&(partition, Arc::clone(group))).copied()
    }

    pub fn set(
        &mut self,
        cursor: LocalCursor,
        logged: &Topology,
        state: &ShardState,
    ) -> Result<(), Refusal> {
        let key = (cursor.partition, cursor.group);
        let is_changed = match is_ahead(&key, cursor.offset, logged, state) {
            true if self.cursors.len() >= CURSORS_MAX && !self.cursors.contains_key(&key) => {
                return Err(Refusal::LimitReached {
                    limit: "cursors that only a slave has",
                    max: CURSORS_MAX as u64,
                });
            }
            true => self.cursors.insert(key, cursor.offset) != Some(cursor.offset),
            false => self.cursors.remove(&key).is_some(),
        };
        self.version += u64::from(is_changed);
        Ok(())
    }

    /// The log has moved this cursor.
    pub fn logged(&mut self, partition: PartitionId, group: &Arc<str>, offset: Position) {
        if self.get(partition, group).is_some_and(|own| own <= offset) {
            self.cursors.remove(&(partition, Arc::clone(group)));
            self.version += 1;
        }
    }

    /// Creates a group that the log does not have.
    pub fn add_group(
        &mut self,
        namespace: NamespaceId,
        spec: ConsumerGroupSpec,
        logged: &Topology,
    ) -> Result<ConsumerGroupId, Refusal> {
        let names = self.topology.as_ref().unwrap_or(logged).scope(namespace);
        if names.group(&spec.name).is_some() {
            return Err(Refusal::ReadOnly);
        }
        names.plan(&TopologyChange::SetGroup(spec.clone()))?;
        if self.groups.len() >= GROUPS_MAX {
            return Err(Refusal::LimitReached {
                limit: "groups that only a slave has",
                max: GROUPS_MAX as u64,
            });
        }
        let id = ConsumerGroupId(FIRST_LOCAL_ID + self.created_groups);
        self.created_groups += 1;
        self.groups
            .push((id, ConsumerGroupSpec { namespace, ..spec }));
        self.rebuild(logged);
        Ok(id)
    }

    /// Must follow each entry that changes the topology. `deleted` are the groups that it has deleted.
    pub fn topology_changed(&mut self, deleted: &[Arc<str>], logged: &Topology) {
        let before = self.cursors.len();
        self.cursors.retain(|(partition, group), _| {
            logged.address_by_id(partition.address).is_some() && !deleted.contains(group)
        });
        self.version += u64::from(self.cursors.len() != before);
        self.rebuild(logged);
    }

    fn rebuild(&mut self, logged: &Topology) {
        self.groups.retain(|(_, spec)| {
            let mut namespaces = logged.namespaces();
            namespaces.any(|it| it.id == spec.namespace)
                && logged.scope(spec.namespace).group(&spec.name).is_none()
        });
        self.topology = (!self.groups.is_empty()).then(|| {
            let mut topology = logged.clone();
            for (id, spec) in self.groups.iter().cloned() {
                topology.apply(&TopologyFact::GroupSet { id, spec });
            }
            topology
        });
    }
}

fn is_ahead(
    (partition, group): &(PartitionId, Arc<str>),
    offset: Position,
    logged: &Topology,
    state: &ShardState,
) -> bool {
    logged.address_by_id(partition.address).is_some_and(|it| {
        let group = logged.scope(it.spec.namespace).group(group);
        group.and_then(|group| state.cursor(group.id, *partition)) < Some(offset)
    })
}
