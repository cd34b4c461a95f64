//! Damaged data of a member. A single node must be repaired or restored; a member copies the data of another.

use std::path::Path;
use std::sync::Arc;

use cluster::ReplicaError;
use store::{LoadError, NodeId, SimDisk, StoreError, StoreOptions, StoreWaker};

use crate::clock::Clock;
use crate::member::EngineMember;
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
            EngineError::Store(StoreError::Corrupt {
                file, offset, what, ..
            }) => format!("{file:?} is damaged at offset {offset}: {what}"),
            EngineError::MemberFileMissing => "the file \"member\" is missing".into(),
            other => other.to_string(),
        }
    }
}

impl BrokerEngine {
    /// Compaction is all that reads the old segments of a follower. If it finds damage, a member fails, and so joins
    /// anew. While the cluster needs that member it goes on, and a later compaction finds the damage again.
    pub(crate) fn compaction_failed(&mut self, error: StoreError) -> Result<(), EngineError> {
        if error.is_corrupt() && self.member.as_deref().is_some_and(EngineMember::is_spare) {
            return Err(error.into());
        }
        tracing::warn!("segments not compacted: {error}");
        match error.is_full() {
            true => self.compaction.ran_out_of_space(&self.records.store),
            false => self.compaction.failed(&self.records.store),
        }
        Ok(())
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
