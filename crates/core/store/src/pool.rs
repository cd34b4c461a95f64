//! The work of the pool's threads: loads, checkpoints and the deletions after them, spare segments,
//! slices of compaction and of scrubbing, and the key index.

use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::backup::KeptCheckpoints;
use crate::checkpoint::CheckpointFile;
use crate::compaction::{CompactionProgress, SegmentCompaction, discard};
use crate::disk::{Disk, REMOVAL_PAUSE, remove_in_pieces};
use crate::doubt;
use crate::error::{LoadError, StoreError};
use crate::floor::WholeLog;
use crate::ids::{LogIndex, LogShard, NodeId, RecordId, SegmentKey};
use crate::key_index::{KeyIndexRequest, remove_block};
use crate::loaded_record::{LoadedRecord, LoadedRecords};
use crate::log_thread::{StoreEvent, StoreEvents};
use crate::page_file::PageFile;
use crate::record_reader::RecordReader;
use crate::recovery::DRAFT_ENDING;
use crate::retired::{RetiredSegment, RetiredSegments};
use crate::segment::{LogSegment, SegmentTable};
use crate::spare_segments::SpareSegments;
use crate::tasks::{CompactionTask, StateEncoder, StoreTask, StoreTasks};

pub(crate) struct StorePool {
    pub disk: Arc<dyn Disk>,
    pub node: NodeId,
    pub reader: RecordReader,
    pub pages: Arc<PageFile>,
    pub spares: Arc<SpareSegments>,
    pub table: Arc<Mutex<SegmentTable>>,
    pub tasks: Arc<StoreTasks>,
    pub outbox: Arc<StoreEvents>,
    pub kept: Arc<Mutex<KeptCheckpoints>>,
    pub whole: Arc<WholeLog>,
    pub retired: Arc<RetiredSegments>,
    pub next_generation: AtomicU32,
    pub compaction_bytes_per_second: u64,
    pub compaction_slice_bytes: usize,
}

/// What no kept checkpoint needs any more.
struct UnneededFiles {
    /// Older checkpoints.
    outdated: Vec<String>,
    segments: Vec<RetiredSegment>,
}

impl StorePool {
    /// The main loop of a pool thread.
    pub fn run(&self) {
        while let Some(task) = self.tasks.wait() {
            self.perform(task);
        }
    }

    pub fn perform(&self, task: StoreTask) {
        let event = match task {
            StoreTask::Load {
                ticket,
                wanted,
                kept,
            } => StoreEvent::Loaded {
                ticket,
                records: self.load(wanted, &kept),
            },
            StoreTask::Entries { ticket, range } => StoreEvent::Entries {
                ticket,
                entries: self.reader.entries(range),
            },
            StoreTask::Page { tag, slot } => {
                let page = self.pages.read(slot).map_err(LoadError::Failed);
                StoreEvent::PageLoaded { tag, slot, page }
            }
            StoreTask::Checkpoint(checkpoint, encode) => match self.checkpoint(*checkpoint, encode)
            {
                Ok(state_bytes) => {
                    self.outbox.push(StoreEvent::Checkpointed { state_bytes });
                    return self.refill();
                }
                Err(error) if error.is_full() => {
                    self.outbox.push(StoreEvent::CheckpointFailed(error));
                    return self.refill();
                }
                Err(error) => StoreEvent::Fault(error),
            },
            StoreTask::DropCached(key) => return self.disk.drop_cached(&key.file()),
            StoreTask::Refill => return self.refill(),
            StoreTask::Compact(task) => match self.compact(*task) {
                Ok(Some(event)) => {
                    self.outbox.push(event);
                    // The compaction may have used the space of a spare, and may have freed it
                    // again.
                    if self.spares.is_short() {
                        self.refill();
                    }
                    return;
                }
                Ok(None) => return,
                Err(error) => StoreEvent::Fault(error),
            },
            StoreTask::Keys(mut index, orders) => {
                let pause = index.work(orders, &|event| self.outbox.push(event));
                return self.tasks.return_index(index, pause);
            }
            StoreTask::SyncRecord(record) => match record.sync() {
                Ok(()) => return,
                Err(error) => StoreEvent::Fault(error),
            },
            StoreTask::EndDoubt => match doubt::end(&*self.disk) {
                Ok(()) => return,
                Err(error) => StoreEvent::Fault(error),
            },
            StoreTask::Scrub(mut scrub) => {
                let pause = scrub.slice(self);
                return self.tasks.push_timed(StoreTask::Scrub(scrub), pause);
            }
        };
        self.outbox.push(event);
    }

    /// Does a slice of a compaction; returns its result when it ends.
    fn compact(&self, task: CompactionTask) -> Result<Option<StoreEvent>, StoreError> {
        let mut compaction = match task {
            CompactionTask::Running(compaction) => compaction,
            CompactionTask::Requested { run, live } => {
                let generation = self.next_generation.fetch_add(1, Ordering::Relaxed);
                let table = self.table.lock().expect("no holder of the table panics");
                let spares = self.spares.clone();
                match SegmentCompaction::new(self.node, spares, &table, &run, generation, live) {
                    Some(compaction) => compaction,
                    None => return Ok(Some(StoreEvent::CompactionAbandoned)),
                }
            }
        };
        match compaction.slice(&*self.disk, self.compaction_slice_bytes) {
            Ok(CompactionProgress::Slice(bytes)) => {
                let rate = self.compaction_bytes_per_second;
                let pause = Duration::from_micros(bytes * 1_000_000 / rate.max(1));
                let task = StoreTask::Compact(Box::new(CompactionTask::Running(compaction)));
                self.tasks.push_slow(task, pause);
                Ok(None)
            }
            Ok(CompactionProgress::Finished(compacted)) => {
                self.finish_compaction(&compaction, compacted).map(Some)
            }
            Ok(CompactionProgress::Abandoned) => {
                discard(&*self.disk)?;
                Ok(Some(StoreEvent::CompactionAbandoned))
            }
            Err(error) => {
                // A segment that was deleted or reused in the meantime is no error.
                let table = self.table.lock().expect("no holder of the table panics");
                let has_changed = table.run(&compaction.run()).is_none();
                drop(table);
                let gone = error.is_missing() || has_changed && error.is_corrupt();
                if !(gone || error.is_full() || error.is_corrupt()) {
                    return Err(error);
                }
                discard(&*self.disk)?;
                Ok(Some(match gone {
                    true => StoreEvent::CompactionAbandoned,
                    false => StoreEvent::CompactionFailed(error),
                }))
            }
        }
    }

    fn finish_compaction(
        &self,
        compaction: &SegmentCompaction,
        compacted: Option<LogSegment>,
    ) -> Result<StoreEvent, StoreError> {
        let run = compaction.run();
        let name = compacted.as_ref().map(|segment| segment.key.file());
        let bytes_after = compacted.as_ref().map_or(0, |segment| segment.end);
        let mut table = self.table.lock().expect("no holder of the table panics");
        let old = table.segments.range(table.run(&run).unwrap_or_default());
        (self.retired.lock().listed).extend(old.map(RetiredSegment::from));
        let replaced = table.replace(&run, compacted);
        drop(table);
        if replaced {
            self.tasks.request_key_index(KeyIndexRequest::Build);
            return Ok(StoreEvent::Compacted {
                bytes_before: compaction.bytes_before(),
                bytes_after,
            });
        }
        if let Some(name) = name {
            let removed = self.disk.remove(&name);
            removed.map_err(StoreError::io(&name, "remove"))?;
        }
        Ok(StoreEvent::CompactionAbandoned)
    }

    fn refill(&self) {
        match self.spares.refill() {
            Ok(Some(true)) => self.outbox.push(StoreEvent::DiskFull),
            Ok(Some(false)) => {
                self.tasks.request_key_index(KeyIndexRequest::Build);
                self.outbox.push(StoreEvent::DiskFreed);
            }
            Ok(None) => {}
            Err(error) => self.outbox.push(StoreEvent::Fault(error)),
        }
    }

    fn load(
        &self,
        wanted: Vec<(RecordId, Option<LoadedRecord>)>,
        kept: &[(LogShard, LogIndex)],
    ) -> LoadedRecords {
        let is_void = |id: RecordId| {
            let mut kept = kept.iter();
            kept.any(|(shard, last)| id.shard() == *shard && id.index() > *last)
        };
        let missing: Vec<_> = wanted
            .iter()
            .filter(|(id, held)| held.is_none() && !is_void(*id))
            .map(|(id, _)| *id)
            .collect();
        let mut read = Vec::with_capacity(missing.len());
        self.reader.load(&missing, |_, record| read.push(record));
        let mut read = read.into_iter();
        wanted
            .into_iter()
            .map(|(id, held)| {
                let next = || {
                    let read = if is_void(id) { None } else { read.next() };
                    read.unwrap_or(Err(LoadError::Gone(id)))
                };
                (id, held.map_or_else(next, Ok))
            })
            .collect()
    }

    /// Syncs the pages, writes the checkpoint, then deletes the files that no kept checkpoint
    /// needs. Returns the size of the state.
    fn checkpoint(
        &self,
        checkpoint: CheckpointFile,
        encode: StateEncoder,
    ) -> Result<usize, StoreError> {
        self.pages.sync()?;
        let state_bytes = loop {
            match checkpoint.write_with(&*self.disk, self.node, &*encode) {
                Ok(state_bytes) => break state_bytes,
                Err(error) if error.is_full() => {
                    if !self.spares.release_one()? {
                        return Err(error);
                    }
                }
                Err(error) => return Err(error),
            }
        };
        drop(encode);
        self.spares.reserve_for_checkpoint(state_bytes as u64)?;
        let UnneededFiles { outdated, segments } = self.take_unneeded(checkpoint);
        for name in outdated {
            self.disk
                .remove(&name)
                .map_err(StoreError::io(&name, "remove"))?;
        }
        let keys: Vec<SegmentKey> = segments.iter().map(|segment| segment.key).collect();
        self.reader.forget(&keys);
        if self.whole.is_member {
            self.drop_cached_unneeded();
        }
        for segment in segments {
            self.remove_segment(segment.key, segment.is_reusable)?;
            self.retired.lock().removing_bytes -= segment.bytes;
            // Publishers need not wait until a large backlog is deleted.
            if self.spares.is_full() {
                self.refill();
            }
        }
        Ok(state_bytes)
    }

    /// Only a peer that lags far would read the segments that a single node had deleted. Gigabytes of
    /// them would displace waiting messages from the page cache, and every write would need fresh pages.
    fn drop_cached_unneeded(&self) {
        let kept = self
            .kept
            .lock()
            .expect("no holder of the checkpoints panics");
        let table = self.table.lock().expect("no holder of the table panics");
        let unneeded = table.segments.iter().filter(|one| kept.can_spare(one));
        let unneeded = unneeded.map(|segment| segment.key).collect();
        drop((table, kept));
        for key in self.whole.newly_unneeded(unneeded) {
            self.disk.drop_cached(&key.file());
        }
    }

    fn remove_segment(&self, key: SegmentKey, is_reusable: bool) -> Result<(), StoreError> {
        if !(is_reusable && self.spares.reuse(&key.file())?) {
            self.remove_file(key.file())?;
        }
        remove_block(&*self.disk, key);
        Ok(())
    }

    fn remove_file(&self, mut name: String) -> Result<(), StoreError> {
        if self.whole.is_member {
            // A member's start keeps unneeded segments, so it must not find one that is half removed.
            let draft = format!("{name}{DRAFT_ENDING}");
            let renamed = self.disk.rename(&name, &draft);
            renamed
                .and_then(|()| self.disk.sync_dir("log"))
                .map_err(StoreError::io(&name, "remove"))?;
            name = draft;
        }
        let pause = if self.tasks.is_hurried() {
            Duration::ZERO
        } else {
            REMOVAL_PAUSE
        };
        remove_in_pieces(&*self.disk, &name, pause).map_err(StoreError::io(&name, "remove"))
    }

    /// Adds a durable checkpoint to the kept ones.
    fn take_unneeded(&self, checkpoint: CheckpointFile) -> UnneededFiles {
        let mut kept = self
            .kept
            .lock()
            .expect("no holder of the checkpoints panics");
        kept.push(checkpoint);
        let outdated = kept.take_outdated();
        let mut table = self.table.lock().expect("no holder of the table panics");
        let whole_from = match self.spares.is_full() {
            true => u64::MAX,
            false => self.whole.start(&table),
        };
        let is_unneeded =
            |one: &LogSegment| one.end_position() <= whole_from && kept.can_spare(one);
        let unneeded = table.segments.iter().filter(|one| is_unneeded(one));
        let mut segments: Vec<_> = unneeded.map(RetiredSegment::from).collect();
        table.take_unneeded(&is_unneeded);
        let mut retired = self.retired.lock();
        drop(table);
        segments.extend(retired.listed.extract_if(.., |one| !kept.names(one.key)));
        retired.removing_bytes = segments.iter().map(|one| one.bytes).sum();
        UnneededFiles { outdated, segments }
    }
}
