//! A follower: it takes the leader's entries and heartbeats.

use store::{AppendDurability, EntryStamp, LogEntry, LogIndex, Store, Term};

use super::{Replica, SilenceReason};
use crate::api::{BadPeerMessage, JoinAnewReason};
use crate::membership::MemberNumber;
use crate::message::{AppendRequest, LeaderHeartbeat, PeerMessage};
use crate::summary::EntryMeaning;

/// A follower drops entries while it has this many times the leader's window unsynced.
const UNSYNCED_WINDOWS_MAX: usize = 4;

impl Replica {
    /// Whether `from` may lead in `term`. A leader of an older term is told the current one.
    pub(super) fn is_current_leader(
        &mut self,
        from: MemberNumber,
        term: Term,
    ) -> Result<bool, BadPeerMessage> {
        if term < self.term() {
            self.send(from, PeerMessage::NewerTerm(self.term()));
            return Ok(false);
        }
        if term == self.term() && self.consensus.leader().is_some_and(|known| known != from) {
            return Err(BadPeerMessage::Impossible("its term has another leader"));
        }
        Ok(self.may_follow(term))
    }

    pub(super) fn heartbeat_received(
        &mut self,
        from: MemberNumber,
        term: Term,
        heartbeat: LeaderHeartbeat,
        store: &mut Store,
    ) -> Result<(), BadPeerMessage> {
        if !self.is_current_leader(from, term)? {
            return Ok(());
        }
        let (last, acknowledged) = (self.last().index, heartbeat.acknowledged);
        let terms = [
            self.consensus.summary().term(acknowledged.index),
            acknowledged.term,
        ];
        if acknowledged.index > last || (!terms.contains(&Term(0)) && terms[0] != terms[1]) {
            if !self.waits_for_next_term(term) {
                self.must_join_anew(JoinAnewReason::ShorterLog {
                    last,
                    acknowledged: acknowledged.index,
                });
            }
        } else if heartbeat.is_below_floor {
            self.must_join_anew(JoinAnewReason::BelowFloor);
        } else {
            self.consensus
                .heartbeat_received(from, term, heartbeat.committed);
            self.note_role(store);
            self.timer.heartbeat_heard(self.now);
            self.leader_seen(from, heartbeat.reason);
            self.tickets
                .answered(heartbeat.read_ticket, heartbeat.read_index);
            let answer = PeerMessage::HeartbeatAnswer {
                term,
                sent: heartbeat.sent,
                timeout: self.timeout(),
            };
            self.send(from, answer);
            self.request_promise(from);
        }
        Ok(())
    }

    pub(super) fn append_received(
        &mut self,
        from: MemberNumber,
        term: Term,
        append: AppendRequest,
        store: &mut Store,
    ) -> Result<(), BadPeerMessage> {
        if !self.is_current_leader(from, term)? {
            return Ok(());
        }
        if self.is_witness() {
            return Err(BadPeerMessage::Impossible("a witness takes no entries"));
        }
        let mut meaning = EntryMeaning::Nothing;
        if let Some(entry) = &append.entry {
            meaning = self.check_entry(entry, &append)?;
            if self.must_drop(term, &append, store) {
                return Ok(());
            }
        }
        let (outcome, is_new) = self.consensus.append_received(from, term, &append, meaning);
        self.note_role(store);
        self.timer.leader_heard(self.now);
        self.writes.is_commit_due |= append.is_awaited;
        match append.entry.filter(|_| is_new) {
            Some(entry) => {
                let durability = match append.is_awaited {
                    true => AppendDurability::Awaited,
                    false => AppendDurability::Lazy,
                };
                let kept = append.previous.index;
                if self.truncate(kept, store) && self.write_entry(entry, durability, store).is_ok()
                {
                    self.writes.answer(store.last_write(), from, outcome);
                }
            }
            None => {
                if append.is_awaited && self.writes.unsynced_bytes > 0 {
                    store.sync_soon();
                }
                self.writes.answer(store.last_write(), from, outcome);
            }
        }
        Ok(())
    }

    /// Whether an entry is dropped before consensus sees it. The leader's next probe finds the gap.
    fn must_drop(&self, term: Term, append: &AppendRequest, store: &Store) -> bool {
        let window = self.settings.in_flight_bytes_max;
        // Messages may use one of the two spare segments. A longer backlog would exhaust the reserve
        // and stop the process, which can still vote.
        let has_messages = append.entry.as_ref().is_some_and(|e| e.messages() > 0);
        let is_spent = has_messages && self.writes.reserve_bytes >= store.segment_bytes();
        // A leader sends entries after an answer to its probe, which waits for the term's sync.
        term.0 > self.file.synced.term
            || (store.disk_full() && (!append.may_use_reserve || is_spent))
            || self.writes.unsynced_bytes > window.saturating_mul(UNSYNCED_WINDOWS_MAX)
    }

    /// Checks what consensus and the store rely on, if the entry would be written.
    fn check_entry(
        &self,
        entry: &LogEntry,
        append: &AppendRequest,
    ) -> Result<EntryMeaning, BadPeerMessage> {
        let meaning = EntryMeaning::of(entry)?;
        let (summary, previous) = (self.consensus.summary(), append.previous);
        let is_new = previous.index >= self.committed()
            && summary.term(previous.index) == previous.term
            && summary.term(entry.index()) != entry.term();
        if !is_new {
            return Ok(meaning);
        }
        if entry.time() < self.stamp_at(previous.index).time {
            return Err(BadPeerMessage::Impossible("its entry goes back in time"));
        }
        match &meaning {
            EntryMeaning::Nothing => {}
            EntryMeaning::MachineVersion(version) => {
                if *version > self.settings.machine_version {
                    return Err(BadPeerMessage::NewerMachine(*version));
                }
            }
            EntryMeaning::Members(new) => {
                let committed = self.committed().max(append.committed);
                let follows = summary
                    .membership_at(previous.index)
                    .is_some_and(|(at, old)| {
                        *at <= committed && old.may_become(new, entry.index())
                    });
                if !follows {
                    return Err(BadPeerMessage::Impossible("members change one at a time"));
                }
            }
        }
        Ok(meaning)
    }

    fn stamp_at(&self, index: LogIndex) -> EntryStamp {
        match self.last() {
            last if last.index == index => last,
            _ => self.consensus.summary().stamp(index),
        }
    }

    /// Voids the store's entries above `kept`, if it has any. `false`: the store has failed.
    fn truncate(&mut self, kept: LogIndex, store: &mut Store) -> bool {
        let shard = self.settings.shard;
        if store.last_index(shard) > kept {
            self.writes.truncated(kept);
            self.writes.is_commit_due = true;
            if store.truncate(shard, self.stamp_at(kept)).is_err() {
                self.fall_silent(SilenceReason::StoreFailed);
                return false;
            }
        }
        true
    }
}
