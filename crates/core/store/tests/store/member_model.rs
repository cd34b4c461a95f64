//! A seeded workload of a member with two shards, and a model that every answer of its store is
//! compared with.

use std::sync::Arc;

use store::{
    AppendDurability, Completion, EntryClass, EntryStamp, KeyQuery, LoadError, LogIndex, LogShard,
    LogTime, RecordId, RecordSlot, Rng, ShardCheckpoint, SimDisk, Store, inspect, member,
};

use crate::replication::{checked, entry_of};
use crate::workload::options;

/// Per shard, the term of each entry.
type Terms = [Vec<u64>; 2];

/// What a crash may leave.
#[derive(Clone, Default)]
pub struct PossibleLogs {
    /// The logs after the last synced write, and after each later one.
    logs: Vec<Terms>,
    term: u64,
    /// Some messages are never settled, so the log is compacted instead of deleted.
    is_pinning: bool,
}

/// How often the workload did what.
#[derive(Debug, Default)]
pub struct WorkloadCounts {
    pub truncations: u64,
    pub checkpoints: u64,
    pub compactions: u64,
    pub overtaken_reads: u64,
}

/// A read that was not answered yet.
struct AskedRead {
    shard: usize,
    from: u64,
    /// The last index that has stayed as it was at the request.
    unchanged: u64,
}

pub struct ModelledMember {
    store: Store,
    rng: Rng,
    /// By write number.
    history: Vec<Terms>,
    term: u64,
    is_pinning: bool,
    committed: [u64; 2],
    /// Applied in the last checkpoint.
    applied: [u64; 2],
    /// By tag.
    questions: Vec<AskedRead>,
    unanswered: usize,
    has_failed: bool,
    pub counts: WorkloadCounts,
}

fn shard(number: usize) -> LogShard {
    LogShard::new(number as u8)
}

fn id(number: usize, index: u64, slot: u16) -> RecordId {
    RecordId::new(shard(number), LogIndex::new(index), RecordSlot::new(slot))
}

impl PossibleLogs {
    /// Those of a new directory. Seeds choose whether it is a member's, and whether it is compacted.
    pub fn new(disk: &SimDisk, seed: u64) -> PossibleLogs {
        if seed & 2 == 0 {
            member::create(disk, &crate::member::record(1)).unwrap();
        }
        PossibleLogs {
            logs: vec![Terms::default()],
            term: 1,
            is_pinning: seed & 1 == 1,
        }
    }

    /// Opens the directory, which must have one of the logs. The error is why it was refused.
    pub fn open(&self, disk: &SimDisk, seed: u64) -> Result<ModelledMember, String> {
        let opened = Store::open_manual(Arc::new(disk.clone()), options());
        let (store, recovered) = opened.map_err(|error| error.to_string())?;
        let stamps = [0, 1].map(|n| recovered.checkpoint.as_ref().map(|c| c.stamp(shard(n))));
        let stamps = stamps.map(Option::unwrap_or_default);
        let applied = stamps.map(|stamp| stamp.index.number());
        let mut replayed = Terms::default();
        for entry in recovered.replay {
            let entry = entry.map_err(|error| error.to_string())?;
            let (n, (index, term)) = (entry.shard().number() as usize, checked(&entry));
            replayed[n].push(term);
            assert_eq!(index, applied[n] + replayed[n].len() as u64);
        }
        let fits = |log: &&Terms| {
            (0..2).all(|n| {
                let Some((before, after)) = log[n].split_at_checked(applied[n] as usize) else {
                    return false;
                };
                before.last().unwrap_or(&0) == &stamps[n].term.0 && after == replayed[n]
            })
        };
        let Some(log) = self.logs.iter().find(fits) else {
            panic!("{replayed:?} after {applied:?} is none of {:?}", self.logs);
        };
        let member = ModelledMember {
            store,
            rng: Rng(seed),
            history: vec![log.clone()],
            term: self.term + 1,
            is_pinning: self.is_pinning,
            committed: applied,
            applied,
            questions: Vec::new(),
            unanswered: 0,
            has_failed: false,
            counts: WorkloadCounts::default(),
        };
        for n in 0..2 {
            assert_eq!(stamps[n], member.stamp(n, applied[n]));
            assert_eq!(
                member.store.last_stamp(shard(n)),
                member.stamp(n, member.last(n))
            );
            assert!(member.store.floor(shard(n)).number() <= applied[n] + 1);
        }
        Ok(member)
    }

    /// Opens the directory and works in it, until the end or a fault.
    pub fn live(&self, disk: &SimDisk, seed: u64, actions: usize) -> PossibleLogs {
        let Ok(mut member) = self.open(disk, seed) else {
            return self.clone();
        };
        member.work(actions);
        member.possible_logs()
    }

    /// Opens the directory, and reads all of it in every way.
    pub fn check(&self, disk: &SimDisk) -> PossibleLogs {
        let mut member = self.open(disk, 0).unwrap();
        member.read_everything();
        member.check_inspection(disk);
        member.possible_logs()
    }
}

impl ModelledMember {
    pub fn store(&mut self) -> &mut Store {
        &mut self.store
    }

    /// Only waits. Returns whether all writes are then durable, and the disk has room.
    pub fn recovers(&mut self) -> bool {
        for _ in 0..3 {
            self.store.idle();
            self.poll();
        }
        !self.has_failed
            && !self.store.disk_full()
            && self.store.synced_write() == self.store.last_write()
    }

    pub fn possible_logs(&self) -> PossibleLogs {
        PossibleLogs {
            logs: self.history[self.store.synced_write().0 as usize..].to_vec(),
            term: self.term,
            is_pinning: self.is_pinning,
        }
    }

    fn log(&self) -> &Terms {
        self.history.last().unwrap()
    }

    fn last(&self, n: usize) -> u64 {
        self.log()[n].len() as u64
    }

    fn entry(&self, n: usize, index: u64) -> store::LogEntry {
        let term = self.log()[n].get(index as usize - 1);
        entry_of(shard(n), index, *term.expect("it is not voided"))
    }

    fn stamp(&self, n: usize, index: u64) -> EntryStamp {
        match index {
            0 => EntryStamp::default(),
            _ => self.entry(n, index).stamp(),
        }
    }

    fn low_water(&self, n: usize) -> u64 {
        self.applied[n].saturating_sub(4).max(1)
    }

    fn live_ids(&self, n: usize, indexes: std::ops::RangeInclusive<u64>) -> Vec<RecordId> {
        let is_live =
            |index: &u64| *index >= self.low_water(n) || self.is_pinning && index % 5 == 1;
        let slots =
            |index| (0..self.entry(n, index).messages() as u16).map(move |at| id(n, index, at));
        indexes.filter(is_live).flat_map(slots).collect()
    }

    fn between(&mut self, least: u64, most: u64) -> u64 {
        least + self.rng.below(most - least + 1)
    }

    pub fn work(&mut self, actions: usize) {
        for _ in 0..actions {
            let n = usize::from(self.rng.below(5) == 0);
            match self.rng.below(24) {
                _ if self.has_failed => return,
                0..5 => (0..self.between(1, 9)).for_each(|_| self.append(n)),
                5..7 => self.truncate(n),
                7..9 => self.checkpoint(),
                9 => self.compact(),
                10 => {
                    let (from, bytes) = (self.between(0, self.last(n)), self.rng.below(60_000));
                    self.store.keep_whole(shard(n), LogIndex::new(from), bytes);
                }
                11..14 => {
                    let from = self.between(self.last(n).saturating_sub(20), self.last(n)) + 1;
                    self.ask(n, from);
                }
                14 => self.store.idle(),
                15..17 => self.store.step(),
                17..19 => self.poll(),
                _ => {
                    self.store.step();
                    self.poll();
                }
            }
        }
    }

    fn write(&mut self, change: impl FnOnce(&mut Terms)) {
        let mut log = self.log().clone();
        change(&mut log);
        self.history.push(log);
        assert_eq!(self.store.last_write().0 as usize, self.history.len() - 1);
    }

    fn append(&mut self, n: usize) {
        let term = self.term;
        let entry = entry_of(shard(n), self.last(n) + 1, term);
        let appended = self
            .store
            .append(entry, AppendDurability::Awaited, EntryClass::Ordinary);
        if appended.is_ok() {
            self.write(|log| log[n].push(term));
        }
    }

    fn truncate(&mut self, n: usize) {
        let kept = self.between(self.committed[n], self.last(n));
        if self.store.truncate(shard(n), self.stamp(n, kept)).is_err() || kept == self.last(n) {
            return;
        }
        self.write(|log| log[n].truncate(kept as usize));
        self.term += 1;
        self.counts.truncations += 1;
        for question in self.questions.iter_mut().filter(|asked| asked.shard == n) {
            question.unchanged = question.unchanged.min(kept);
        }
    }

    fn checkpoint(&mut self) {
        if !self.store.can_checkpoint() {
            return;
        }
        let marks = [0, 1].map(|n| {
            // Sometimes all, even what is not synced yet.
            let wanted = self.between(self.committed[n], self.last(n) + 10);
            self.committed[n] = wanted.min(self.last(n));
            self.applied[n] = self.committed[n];
            let EntryStamp { index, term, time } = self.stamp(n, self.applied[n]);
            ShardCheckpoint {
                shard: shard(n),
                applied: index,
                low_water: LogIndex::new(if self.is_pinning {
                    1
                } else {
                    self.low_water(n)
                }),
                term,
                time,
            }
        });
        self.store.checkpoint(Vec::new(), &marks, [], LogTime(0));
    }

    fn compact(&mut self) {
        let candidates = self.store.candidates();
        if !self.is_pinning || candidates.is_empty() || !self.store.can_compact() {
            return;
        }
        let ranges = candidates.iter().flat_map(|candidate| &candidate.ranges);
        let live = ranges.flat_map(|(of, first, last)| {
            self.live_ids(of.number().into(), first.number()..=last.number())
        });
        let run = candidates.iter().map(|candidate| candidate.key).collect();
        self.store.compact(run, live.collect());
    }

    fn question(&mut self, n: usize, from: u64) -> u64 {
        self.unanswered += 1;
        self.questions.push(AskedRead {
            shard: n,
            from,
            unchanged: self.last(n),
        });
        self.questions.len() as u64 - 1
    }

    /// Reads from an index on, in one of four ways. Some of the messages do not exist.
    fn ask(&mut self, n: usize, from: u64) {
        match self.rng.below(4) {
            0 => self.load(n, from, from + 20),
            1 => self.search(n, from),
            2 => {
                let tag = self.question(n, u64::MAX);
                self.store.find(id(n, from, 0), tag);
            }
            _ => {
                let (tag, bytes) = (self.question(n, from), self.rng.below(20_000) as usize);
                self.store
                    .read_entries(shard(n), LogIndex::new(from), bytes, tag);
            }
        }
    }

    fn load(&mut self, n: usize, from: u64, to: u64) {
        let tag = self.question(n, from);
        let ids = (from..=to).flat_map(|index| [id(n, index, 0), id(n, index, 1)]);
        self.store.load(ids.collect(), tag);
    }

    /// The time of an entry is its index.
    fn search(&mut self, n: usize, from: u64) {
        let tag = self.question(n, from);
        let synced = self.store.synced_index(shard(n)).number();
        self.questions[tag as usize].unchanged = synced;
        let query = KeyQuery {
            shard: shard(n),
            scope: 1,
            word: b"every"[..].into(),
            stored: LogTime(from)..=LogTime(u64::MAX),
            from: LogIndex::ZERO,
            before: id(n, LogIndex::MAX.number(), 0),
            messages_max: usize::MAX,
            unindexed_bytes_max: u64::MAX,
        };
        self.store.search(query, tag);
    }

    fn poll(&mut self) {
        let completions = self.store.poll();
        // After a fault, reads fail, too.
        self.has_failed |= completions
            .iter()
            .any(|done| matches!(done, Completion::Fault(_)));
        for completion in completions {
            match completion {
                Completion::Synced { shard, index } => {
                    let (n, count) = (shard.number() as usize, index.number() as usize);
                    let durable = &self.history[self.store.synced_write().0 as usize];
                    assert_eq!(durable[n][..count], self.log()[n][..count]);
                }
                Completion::Checkpointed => self.counts.checkpoints += 1,
                Completion::Compacted { .. } => self.counts.compactions += 1,
                Completion::CompactionFailed(error) => assert!(error.is_full(), "{error}"),
                answer => self.check_answer(answer),
            }
        }
    }

    /// The question, and the messages that its answer must have.
    fn answered(&mut self, tag: u64) -> (&AskedRead, Vec<RecordId>) {
        self.unanswered -= 1;
        let question = &self.questions[tag as usize];
        let live = self.live_ids(question.shard, question.from..=question.unchanged);
        (question, live)
    }

    /// Whatever is returned belongs to the log as it is now, and nothing live is missing.
    fn check_answer(&mut self, answer: Completion) {
        match answer {
            Completion::Entries { tag, entries } => {
                let AskedRead {
                    shard: n,
                    from,
                    unchanged,
                } = *self.answered(tag).0;
                self.counts.overtaken_reads += u64::from(from > unchanged);
                match entries {
                    Ok(entries) => {
                        assert!(!entries.is_empty());
                        for (index, found) in (from..).zip(&entries) {
                            assert_eq!(checked(found), checked(&self.entry(n, index)));
                        }
                    }
                    Err(LoadError::Gone(_)) => {
                        assert!(from > unchanged || from < self.store.floor(shard(n)).number());
                    }
                    Err(LoadError::Failed(error)) => assert!(!error.is_corrupt(), "{error}"),
                }
            }
            Completion::Loaded { tag, records } => {
                let (&AskedRead { shard: n, .. }, live) = self.answered(tag);
                for (id, record) in records {
                    let wanted = || self.entry(n, id.index().number());
                    match record {
                        Ok(record) => {
                            assert!(wanted().record(id.slot()) == Some(&record), "{id:?}")
                        }
                        Err(LoadError::Gone(_)) => assert!(!live.contains(&id), "{id:?} is gone"),
                        Err(LoadError::Failed(error)) => assert!(!error.is_corrupt(), "{error}"),
                    }
                    if let Some(cached) = self.store.record(id) {
                        assert!(wanted().record(id.slot()) == Some(cached), "{id:?}");
                    }
                }
            }
            Completion::Found { tag, found } => {
                let (&AskedRead { shard: n, from, .. }, live) = self.answered(tag);
                let Ok(hits) = found.map(|it| it.hits) else {
                    return;
                };
                assert!(hits.is_sorted_by(|one, other| one.message > other.message));
                for hit in &hits {
                    let wanted = self.entry(n, hit.message.index().number());
                    let head = wanted.heads().nth(hit.message.slot().number().into());
                    assert_eq!(head.map(|head| head.meta), Some(&*hit.meta));
                    assert!(from == u64::MAX || wanted.index().number() >= from);
                }
                let is_found = |id: &RecordId| hits.iter().any(|hit| hit.message == *id);
                assert!(live.iter().all(is_found), "{hits:?} lacks some of {live:?}");
            }
            _ => {}
        }
    }

    pub fn read_everything(&mut self) {
        for n in 0..2 {
            self.load(n, 1, self.last(n) + 10);
            let tag = self.question(n, u64::MAX);
            self.store.find(id(n, self.last(n) + 1, 0), tag);
            self.search(n, 1);
            self.search(n, self.applied[n].max(1));
            for from in (self.store.floor(shard(n)).number()..=self.last(n)).step_by(3) {
                let tag = self.question(n, from);
                self.store
                    .read_entries(shard(n), LogIndex::new(from), 5000, tag);
            }
        }
        for _ in 0..1000 {
            if self.unanswered == 0 {
                break;
            }
            self.store.step();
            self.poll();
        }
        assert!(self.unanswered == 0 && !self.has_failed);
    }

    fn check_inspection(&self, disk: &SimDisk) {
        let found = inspect(Arc::new(disk.clone())).unwrap();
        assert!(found.refusal.is_none());
        let damage = found.verify().find_map(|step| step.damage);
        assert!(damage.is_none(), "{damage:?}");
        let mut next = [1, 1];
        for (of, first, last) in found.segments.iter().flat_map(|row| &row.ranges) {
            let n = of.number() as usize;
            assert!(first.number() >= next[n] && last.number() <= self.last(n));
            next[n] = last.number() + 1;
        }
        let mut seen = Vec::new();
        for entry in found.log_entries().map(Result::unwrap) {
            let (n, index) = (entry.shard().number().into(), entry.index().number());
            assert_eq!(entry.stamp(), self.stamp(n, index));
            seen.push(id(n, index, 0));
        }
        let live = (0..2).flat_map(|n| self.live_ids(n, 1..=self.last(n)));
        let mut entries = live.filter(|id| id.slot().number() == 0);
        assert!(entries.all(|id| seen.contains(&id)));
    }
}
