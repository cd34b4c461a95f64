//! Rebuilds damaged index pages from the log.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::sync::Arc;

use broker::bytes::Undecodable;
use broker::id::{Index, Millis};
use broker::node::Node;
use broker::shard_state::PageRebuild;
use gateway::event_loop::Engine;
use store::{CheckedStore, Disk, LogEntry, LogEntryKind, NodeId, StoreOptions};

use super::{BrokerEngine, from_store, to_store};
use crate::offline::RepairReport;
use crate::{EngineError, EngineSettings, restore};

/// Opens the data directory, rebuilds the damaged pages, and writes checkpoints. The caller must
/// hold the lock of the directory.
pub(crate) fn rebuild(
    disk: Arc<dyn Disk>,
    settings: &EngineSettings,
    damaged: &BTreeSet<store::PageFileSlot>,
) -> Result<RepairReport, EngineError> {
    let options = StoreOptions::new(NodeId(0), Arc::new(|| {}));
    let mut now = Millis(0);
    let opened = CheckedStore::read_manual(disk.clone(), options)?;
    let single = EngineSettings {
        cluster: None,
        ..settings.clone()
    };
    let mut engine = BrokerEngine::recover(&single, opened, |floor| {
        now = floor;
        floor
    })?;
    let inspection = store::inspect(disk)?;
    let node = &mut engine.node;
    let slots = damaged.iter().map(|slot| from_store(*slot)).collect();
    let mut rebuilding = node.rebuilding(&slots, &mut |slot| {
        inspection
            .page(to_store(slot))
            .ok()
            .map(|page| page.to_vec())
    });
    let mut skipped = 0;
    if !rebuilding.is_empty() {
        for entry in inspection.log_entries() {
            // A server would not need all of these entries at start, so unreadable ones are only
            // counted.
            let was_read = entry.is_ok_and(|entry| note(node, &mut rebuilding, &entry).is_ok());
            skipped += u64::from(!was_read);
        }
    }
    let pages = node.rebuild(rebuilding);
    // Two checkpoints are kept, and neither may refer to a damaged page.
    engine.checkpoint(now);
    while !engine.can_close() {
        engine.records.store.step();
        engine.complete()?;
    }
    engine.close(now)?;
    Ok(RepairReport {
        pages,
        skipped,
        backup_name: None,
    })
}

fn note(node: &Node, rebuilding: &mut PageRebuild, entry: &LogEntry) -> Result<(), Undecodable> {
    let index = Index(entry.index().number());
    let time = Millis(entry.time().0);
    let heads = entry.heads();
    let metas = &mut heads.map(|head| (head.slot.number(), head.record_bytes, head.meta));
    match entry.kind() {
        LogEntryKind::Compacted => node.note_partial(rebuilding, index, time, metas),
        LogEntryKind::Batch
        | LogEntryKind::Noop
        | LogEntryKind::Membership
        | LogEntryKind::Vote
        | LogEntryKind::Truncate
        | LogEntryKind::Install
        | LogEntryKind::Carry
        | LogEntryKind::Seal
        | LogEntryKind::MachineVersion => {
            node.note_whole(rebuilding, index, time, metas, restore::node_facts(entry))
        }
    }
}
