//! How a machine gets a member: the first founds the cluster, the others copy a member's files. The steps
//! are those of the crate `joining`, without its threads and sockets.

use std::sync::Arc;

use cluster::{MemberKind, founding_entry};
use engine::{EngineError, EngineRole, SHARD};
use store::{
    AppendDurability, BackupFile, CheckedStore, CrashLoss, Disk, EntryClass, MemberRecord, SimDisk,
    Store, StoreError, StoreOptions, Term, WitnessedEntry,
};

use super::super::failure::SimResult;
use super::{MEMBERS, SimCluster, T};

const CLUSTER: u128 = 0xc1;

/// What a machine without a member does next.
pub(super) enum SimJoin {
    Copies,
    /// It has a copy whose last entry has this term.
    AsksToJoin {
        id: u128,
        term: Term,
    },
}

impl SimCluster {
    /// The first machine founds the cluster on its log.
    pub(super) fn found(&mut self) -> Result<(), EngineError> {
        let id = self.new_id();
        let voters = self
            .machines
            .iter()
            .filter(|it| it.kind != MemberKind::Learner);
        let votes = voters.count();
        let machine = &mut self.machines[0];
        let (mut store, _) =
            Store::open_manual(Arc::new(machine.disk.clone()), machine.options.clone())?;
        let last = store.last_stamp(SHARD);
        let name = &machine.name;
        let entry = founding_entry(
            CLUSTER, id, name, votes, SHARD, last.index, last.term, last.time,
        );
        let record = MemberRecord {
            applied_membership: entry.index().number(),
            ..record(id, entry.index().number(), entry.term())
        };
        let appended = store.append(entry, AppendDurability::Awaited, EntryClass::Essential);
        appended.map_err(EngineError::Append)?;
        store.close()?;
        store::member::create(&machine.disk, &record)?;
        machine.join = None;
        Ok(())
    }

    fn new_id(&mut self) -> u128 {
        u128::from(self.rng.next_u64()) + 1
    }

    /// The machine gets an empty disk, and joins under its old name.
    pub(super) fn wipe(&mut self, at: usize) {
        self.kill(at, CrashLoss::Nothing);
        let machine = &mut self.machines[at];
        machine.free_disk();
        machine.disk = SimDisk::new();
        (machine.may_fail, machine.has_inner_damage) = (false, false);
        machine.join = Some(SimJoin::Copies);
    }

    /// Takes the next step of a machine without a member, if another machine can answer.
    pub(super) fn join(&mut self, at: usize) -> SimResult {
        let other = self.rng.below(MEMBERS as u64) as usize;
        let is_cut = |from: usize, to: usize| self.time < self.network.0[from][to].cut_until;
        if self.machines[other].running(self.time).is_none()
            || is_cut(at, other)
            || is_cut(other, at)
        {
            return Ok(());
        }
        let kind = self.machines[at].kind;
        match self.machines[at].join {
            None => {}
            Some(SimJoin::Copies) if kind == MemberKind::Witness => {
                let (id, term) = (self.new_id(), Term(1));
                self.machines[at].join = Some(SimJoin::AsksToJoin { id, term });
            }
            Some(SimJoin::Copies) => self.copy_from(other, at)?,
            Some(SimJoin::AsksToJoin { id, term }) => {
                let name = self.machines[at].name.clone();
                let asked = self.machines[other].engine_mut().expect("it runs");
                let answer = asked.with_replica(|replica, _| replica.admit_as(&name, id, kind));
                if let Some(Ok(Some(number))) = answer {
                    let machine = &mut self.machines[at];
                    let record = MemberRecord {
                        witnessed: (kind == MemberKind::Witness).then(WitnessedEntry::default),
                        ..record(id, number.0, term)
                    };
                    store::member::create(&machine.disk, &record).map_err(EngineError::from)?;
                    machine.join = None;
                }
            }
        }
        Ok(())
    }

    fn copy_from(&mut self, source: usize, at: usize) -> SimResult {
        let (now, may_fail) = (self.now, self.machines[source].may_fail);
        let engine = self.machines[source].engine_mut().expect("it runs");
        if !matches!(engine.role(), EngineRole::Follows | EngineRole::Leads) {
            return Ok(());
        }
        let Ok((backup, files)) = engine.begin_backup(now) else {
            return Ok(());
        };
        engine.end_backup(backup);
        let copied = copy(&self.machines[source].disk, &files).and_then(|disk| {
            let term = last_term(&disk, &self.machines[at].options)?;
            Ok((disk, term))
        });
        match copied {
            Ok((disk, term)) => {
                let id = self.new_id();
                self.machines[at].disk = disk;
                self.machines[at].join = Some(SimJoin::AsksToJoin { id, term });
                Ok(())
            }
            Err(_) if may_fail => Ok(()),
            Err(error) => Err(format!("a copy of a member is not valid: {error}").into()),
        }
    }
}

fn record(id: u128, number: u64, term: Term) -> MemberRecord {
    MemberRecord {
        cluster: CLUSTER,
        id,
        number,
        term: term.0,
        election_timeout_ms: T.as_millis() as u32,
        ..MemberRecord::default()
    }
}

/// Copies the files of a backup to a new disk, and seals it.
pub(super) fn copy(source: &SimDisk, files: &[BackupFile]) -> Result<SimDisk, StoreError> {
    let copy = SimDisk::new();
    for file in files {
        let bytes = source.bytes(&file.name).unwrap_or_default();
        let length = file.bytes.min(bytes.len() as u64) as usize;
        copy.put(&file.name, &bytes[..length]);
    }
    store::seal_backup(Arc::new(copy.clone()) as Arc<dyn Disk>)?;
    Ok(copy)
}

fn last_term(disk: &SimDisk, options: &StoreOptions) -> Result<Term, StoreError> {
    let checked = CheckedStore::read_manual(Arc::new(disk.clone()), options.clone())?;
    let last = checked.replay().last().transpose()?;
    Ok(last.map_or(checked.stamp(SHARD).term, |entry| entry.term()))
}
