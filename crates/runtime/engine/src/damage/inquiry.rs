//! Asks the other members of a cluster for a record that the leader cannot read, and answers such a question.

use std::collections::BTreeSet;
use std::ops::{Bound, RangeInclusive};

use broker::id::{Index, Millis};
use cluster::Replica;
use store::{Examination, RecordId, Store, StoreError};

use super::census::UnreadableRecords;
use crate::SHARD;

/// Then the next record has its turn. A question stays open while a member is away.
const QUESTION_MS: u64 = 30_000;

/// The records around the wanted one that a member lacks; `None` if it has that one.
type Lack = Option<RangeInclusive<RecordId>>;

#[derive(Default)]
pub(super) struct RecordInquiry {
    /// What this member cannot read, and others may have.
    pub doubtful: Vec<UnreadableRecords>,
    /// With the time at which it is withdrawn.
    asked: Option<(RecordId, Millis)>,
    last_asked: Option<RecordId>,
    checking: Option<(RecordId, Examination<Result<Lack, StoreError>>)>,
    /// After a check has failed.
    check_at: Millis,
}

impl RecordInquiry {
    pub fn doubt_about(&self, id: RecordId) -> Option<&UnreadableRecords> {
        self.doubtful.iter().find(|it| it.ids.contains(&id))
    }

    pub fn is_idle(&self) -> bool {
        self.asked.is_none() && self.checking.is_none()
    }

    /// For a leader whose readers wait for the records in `awaited`. Returns records that no member has.
    pub fn ask(
        &mut self,
        replica: &mut Replica,
        awaited: &mut BTreeSet<RecordId>,
        now: Millis,
    ) -> Option<UnreadableRecords> {
        if let Some((id, _)) =
            (self.asked).take_if(|(id, until)| *until <= now || !awaited.contains(id))
        {
            // A reader that still waits repeats its load.
            awaited.remove(&id);
        }
        if self.asked.is_none() {
            let after = self.last_asked.map_or(Bound::Unbounded, Bound::Excluded);
            let mut in_turn = awaited.range((after, Bound::Unbounded)).chain(&*awaited);
            let next = in_turn.find(|id| self.doubt_about(**id).is_some());
            self.asked = next.map(|id| (*id, now.plus(QUESTION_MS)));
            self.last_asked = next.copied().or(self.last_asked);
        }
        replica.ask_for_record(self.asked.map(|(id, _)| id));
        let lacked = replica.records_that_all_lack()?;
        let (id, _) = self.asked.take()?;
        replica.ask_for_record(None);
        let mut records = self.doubt_about(id)?.clone();
        let (own, all) = (&records.ids, &lacked);
        records.ids = *own.start().max(all.start())..=*own.end().min(all.end());
        records.is_last_copy = true;
        awaited.retain(|id| !records.ids.contains(id));
        Some(records)
    }

    /// Answers the leader's question, once this member has applied the entry.
    pub fn answer(
        &mut self,
        replica: &mut Replica,
        store: &mut Store,
        applied: Index,
        now: Millis,
    ) {
        if let Some((id, check)) = &self.checking {
            match check.result() {
                None => return,
                Some(Ok(lack)) => replica.answer_for_record(*id, lack),
                Some(Err(error)) => {
                    tracing::warn!("a record that the leader asks for cannot be checked: {error}");
                    self.check_at = now.plus(QUESTION_MS);
                }
            }
            self.checking = None;
        }
        let is_here = |id: &RecordId| {
            id.index().number() <= applied.0 && id.index() <= store.synced_index(SHARD)
        };
        if let Some(id) = replica.asked_record().filter(is_here)
            && self.check_at <= now
        {
            self.checking = Some((id, store.examine(move |examiner| examiner.lack(id))));
        }
    }
}
