//! Damaged data of a member. A single node must be repaired or restored; a member copies the data of another.

use std::path::Path;
use std::sync::Arc;

use cluster::{Replica, ReplicaError};
use store::{LoadError, NodeId, SimDisk, Store, StoreError, StoreOptions, StoreWaker};

use crate::cleaning::CompactionEnd;
use crate::clock::Clock;
use crate::{BrokerEngine, EngineError, EngineSettings, offline};

/// Nothing is written to them.
pub(crate) const EMPTY_SEGMENT_BYTES: u64 = 64 << 10;

impl EngineError {
    /// Whether this is damage to the data of a member.
    pub fn is_member_damage(&self, data_dir: &Path) -> bool {
        match self {
            EngineError::MemberFileMissing => true,
            EngineError::Store(error)
            | EngineError::Load {
                reason: LoadError::Failed(error),
            } => error.is_corrupt() && offline::is_member(data_dir),
            EngineError::Page { .. } => offline::is_member(data_dir),
            EngineError::Replica(ReplicaError::NoMembers | ReplicaError::ForeignRecord(_)) => true,
            _ => false,
        }
    }

    /// What is wrong, without the remedy for a single node.
    pub fn cause(&self) -> String {
        match self {
            EngineError::Store(error @ StoreError::Corrupt { .. }) => error.cause(),
            EngineError::MemberFileMissing => "the file \"member\" is missing".into(),
            other => other.to_string(),
        }
    }
}

impl BrokerEngine {
    /// What the operator of a single node must know about damage, as sentences. A member tells that in the status
    /// of its cluster.
    pub fn damage_alarms(&self) -> Vec<String> {
        if self.member.is_some() {
            return Vec::new();
        }
        let store = &self.records.store;
        let cut = store
            .cut_end()
            .map(|cut| format!("{cut}. Check the disk; this alarm lasts until the next start"));
        let known = store.known_damage().iter();
        let known = known.map(|known| format!("{}; {}", known.cause, known.remedy));
        cut.into_iter().chain(known).collect()
    }

    /// Whether this node knows of damage that is not healed.
    pub(crate) fn is_damaged(&self) -> bool {
        let store = &self.records.store;
        let is_cut = self
            .replica()
            .map_or(store.cut_end().is_some(), Replica::is_in_doubt);
        is_cut || !store.known_damage().is_empty()
    }

    /// A member that cannot read a message keeps its vote, if another one can serve that message.
    pub(crate) fn record_unreadable(&mut self, error: StoreError) -> Result<(), EngineError> {
        let gives_way =
            |replica: &mut Replica, store: &mut Store| replica.gives_way_for_damage(store);
        if error.is_corrupt() && self.with_replica(gives_way) == Some(true) {
            tracing::error!("a message cannot be read: {error}");
            return Ok(());
        }
        let reason = LoadError::Failed(error);
        Err(EngineError::Load { reason })
    }

    /// The store has noted any damage.
    pub(crate) fn compaction_failed(&mut self, error: StoreError) {
        tracing::warn!("segments not compacted: {error}");
        let end = if error.is_full() {
            CompactionEnd::OutOfSpace
        } else {
            CompactionEnd::Damaged
        };
        self.cleaner.compaction_ended(end, &self.records.store);
    }

    /// An engine in memory that waits for a cluster. It stands in for that of a damaged member, so that
    /// the server answers probes and operators during the copy.
    pub fn empty(
        settings: &EngineSettings,
        wake: StoreWaker,
        clock: &mut Clock,
    ) -> Result<BrokerEngine, EngineError> {
        let mut options = StoreOptions::new(NodeId(0), wake);
        options.segment_bytes = EMPTY_SEGMENT_BYTES;
        BrokerEngine::open_with(settings, Arc::new(SimDisk::new()), options, clock, None)
    }
}
