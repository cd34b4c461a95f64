//! Restores a node from a checkpoint and from what is left of the log after it.

use std::ops::ControlFlow;

use broker::id::{Millis, Position};
use broker::node::{Node, SalvageOutcome, SalvageReplay};
use broker::offsets::safe_offset;
use broker::shard_state::LogGap;
use broker::streams::PackedMessages;
use cluster::{Membership, ReplicaError};
use store::{EntryStamp, LogEntryBuilder, LogEntryKind, Salvage, SalvageProgress, SalvagedEntry};

use super::{facts_of, metas_of, place_of};
use crate::omissions::MESSAGE_BYTES_MIN;
use crate::restore::{RestoredNode, spill};
use crate::{EngineError, SHARD, node_config};

const ENTRY_HEADER_BYTES: u64 = 104;

/// The entries of the replay that are lost, in whole or in part.
#[derive(Default)]
pub(super) struct ReplayLosses {
    pub entries: u64,
    /// Messages whose heads are lost, in entries that have kept their headers.
    pub messages: u64,
    /// The most messages that the entries without a header can have had.
    pub uncounted_max: u64,
    /// The times of the entries around the first and the last gap. `None`: no facts are lost.
    pub lost_facts: Option<(Millis, Option<Millis>)>,
    /// No checkpoint is valid, and the first entry of the log is lost.
    pub has_lost_start: bool,
    /// The log is that of a cluster's member.
    pub has_members: bool,
    pub outcome: SalvageOutcome,
}

struct LossyReplay {
    node: Node,
    /// `None` until the first gap.
    salvage: Option<SalvageReplay>,
    last: EntryStamp,
    /// No later entry begins before this log position.
    end: u64,
    /// No entry ends after this one.
    log_end: u64,
    losses: ReplayLosses,
}

pub(super) fn replay(
    salvage: &Salvage,
    state: Option<Vec<u8>>,
    progress: &mut SalvageProgress<'_>,
) -> Result<(Node, ReplayLosses), EngineError> {
    let restored = RestoredNode::from_state(node_config(), state)?;
    let (last, end) = salvage.checkpointed();
    let mut replay = LossyReplay {
        node: restored.node,
        salvage: None,
        last,
        end,
        log_end: salvage.end(),
        losses: ReplayLosses {
            has_members: restored.summary.has_members(),
            ..ReplayLosses::default()
        },
    };
    // The entries that the checkpoint contains show where the first lost one can begin.
    salvage.entries(last.index, progress, &mut |entry| {
        replay.apply(&entry)?;
        spill(salvage.scratch(), |write| match replay.salvage {
            Some(_) => replay.node.write_salvaged_pages_if_due(write),
            None => replay.node.write_pages_if_due(write),
        });
        Ok::<_, EngineError>(ControlFlow::Continue(()))
    })?;
    if let Some(lost) = salvage.lost_end() {
        replay.pass_lost_entries(lost.entries, lost.bytes, None);
    }
    let (mut node, mut losses) = (replay.node, replay.losses);
    if let Some(salvage) = replay.salvage {
        losses.outcome = node.end_salvage(salvage).map_err(EngineError::Restore)?;
    }
    node.topology().check_options()?;
    Ok((node, losses))
}

impl LossyReplay {
    fn apply(&mut self, entry: &SalvagedEntry<'_>) -> Result<(), EngineError> {
        let (index, time) = place_of(entry);
        let Some(missing) = index.0.checked_sub(self.last.index.number() + 1) else {
            self.end = entry.place.end;
            return Ok(());
        };
        if missing > 0 {
            self.losses.has_lost_start |= self.last.index.number() == 0;
            let bytes = entry.place.start.saturating_sub(self.end);
            self.pass_lost_entries(missing, bytes, Some(time));
        }
        let facts = facts_of(entry);
        if entry.heads.is_none() || facts.is_none() {
            self.pass_lost_sections(entry, facts.is_none());
        }
        (self.last, self.end) = (entry.stamp, entry.place.end);
        if entry.kind == LogEntryKind::Membership {
            self.note_members(entry)?;
        }
        let metas = &mut metas_of(entry);
        let applied = match &mut self.salvage {
            Some(salvage) => self
                .node
                .replay_salvaged(salvage, (index, time), metas, facts),
            None => {
                let metas = &mut metas.map(|(_, size, meta)| (size, meta));
                self.node
                    .replay(index, time, metas, facts.unwrap_or_default())
            }
        };
        let index = index.0;
        applied.map_err(|reason| EngineError::Replay { index, reason })
    }

    /// `next` is the time of the entry that follows them.
    fn pass_lost_entries(&mut self, entries: u64, bytes: u64, next: Option<Millis>) {
        let bytes = bytes.saturating_sub(entries * ENTRY_HEADER_BYTES);
        self.losses.entries += entries;
        self.losses.uncounted_max += bytes / MESSAGE_BYTES_MIN;
        let gap = LogGap {
            records_max: bytes / MESSAGE_BYTES_MIN,
            stream_messages_max: bytes / PackedMessages::LENGTH_BYTES as u64,
            has_lost_facts: true,
            ..LogGap::default()
        };
        self.pass_gap(gap, next);
    }

    fn pass_lost_sections(&mut self, entry: &SalvagedEntry<'_>, has_lost_facts: bool) {
        let mut gap = LogGap {
            has_lost_facts,
            ..LogGap::default()
        };
        if entry.heads.is_none() {
            let bytes = entry.place.end - entry.place.start;
            gap.records_max = entry.messages.into();
            gap.stream_messages_max = bytes / PackedMessages::LENGTH_BYTES as u64;
        }
        self.losses.entries += 1;
        self.losses.messages += gap.records_max;
        self.pass_gap(gap, Some(Millis(entry.stamp.time.0)));
    }

    fn pass_gap(&mut self, mut gap: LogGap, next: Option<Millis>) {
        // The offsets were at most those of the clock, and each message from here on has added one.
        let messages_max =
            self.log_end.saturating_sub(self.end) / PackedMessages::LENGTH_BYTES as u64;
        let clock = next.map(|time| safe_offset(Position(0), time, time));
        gap.unused_offset = clock.map(|it| Position(it.0 + messages_max));
        if gap.has_lost_facts {
            let first = self.losses.lost_facts.map(|(first, _)| first);
            self.losses.lost_facts = Some((first.unwrap_or(Millis(self.last.time.0)), next));
        }
        let salvage = self
            .salvage
            .get_or_insert_with(|| self.node.begin_salvage());
        self.node.pass_gap(salvage, gap);
    }

    /// The copy of a member's log ends with a membership that has no members.
    fn note_members(&mut self, entry: &SalvagedEntry<'_>) -> Result<(), ReplicaError> {
        let mut builder = LogEntryBuilder::new();
        if entry.facts.is_none_or(|it| builder.push_facts(it).is_err()) {
            return Ok(());
        }
        let EntryStamp { index, term, time } = entry.stamp;
        let membership = Membership::of_entry(&builder.finish(index, SHARD, term, time));
        let membership = membership.map_err(|problem| ReplicaError::BadEntry { index, problem })?;
        self.losses.has_members = !membership.members.is_empty();
        Ok(())
    }
}
