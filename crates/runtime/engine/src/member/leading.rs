//! A member that leads: the node decides, and the replica says what is committed.

use broker::command_batch::CommandBatch;
use broker::event::Event;
use broker::id::{Index, Millis};
use cluster::{ProposeError, Standing};
use store::{AppendDurability, LogEntry, LogIndex, Store};

use super::digests::slice_of;
use super::{EngineMember, LeadChange, member_of};
use crate::{BrokerEngine, EngineError};

impl EngineMember {
    /// `false` during a handover, and when the lead is lost.
    pub fn may_decide(&self) -> bool {
        let standing = self.replica.standing(self.boot);
        !self.is_ending && matches!(standing, Standing::Leads { may_decide, .. } if may_decide)
    }

    pub(super) fn continues_lead(&self) -> bool {
        match self.replica.standing(self.boot) {
            // If it may decide again, the handover has failed.
            Standing::Leads { may_decide, .. } => !(may_decide && self.is_ending),
            Standing::Follows { .. }
            | Standing::MayBegin
            | Standing::MustCease
            | Standing::Removed
            | Standing::MustJoinAnew(_) => false,
        }
    }

    pub fn propose(
        &mut self,
        entry: LogEntry,
        durability: AppendDurability,
        store: &mut Store,
    ) -> Result<(), EngineError> {
        match self.replica.propose(entry, durability, store) {
            // The next `drive` ends the lead, and nothing more of it is applied.
            Ok(()) | Err(ProposeError::LeadEnded) => Ok(()),
            Err(ProposeError::Store(error)) => Err(EngineError::Append(error)),
        }
    }

    /// Must be called after the node has advanced, with its events.
    pub fn stepped(&mut self, applied: Index, events: &mut Vec<Event>) {
        self.has_work = false;
        // A dropped command may have paused a consumer, or removed its messages.
        if self.is_ending {
            events.retain(is_about_decision);
        }
        let applied = LogIndex::new(applied.0).min(self.replica.durable());
        if applied > self.replica.applied_stamp().index {
            self.replica.applied(applied);
        }
    }
}

/// Whether the event reports an earlier decision, as opposed to what a consumer or reader gets.
fn is_about_decision(event: &Event) -> bool {
    match event {
        Event::Done { .. }
        | Event::Stored { .. }
        | Event::Unroutable { .. }
        | Event::Changed(_) => true,
        Event::Deliver(_)
        | Event::Got { .. }
        | Event::Ready { .. }
        | Event::BrowseEnded { .. }
        | Event::Annotated { .. }
        | Event::Chunk { .. }
        | Event::Drained { .. }
        | Event::ActiveChanged { .. }
        | Event::Cancelled { .. }
        | Event::TimedOut { .. }
        | Event::Removed { .. }
        | Event::Read { .. } => false,
    }
}

impl BrokerEngine {
    pub(super) fn drive_leader(&mut self) -> Option<LeadChange> {
        let member = member_of(&mut self.member);
        let own_entries = member.replica.take_own_entries();
        if !member.continues_lead() {
            member.replica.lead_ended();
            member.leads = false;
            member.is_ending = false;
            member.has_work = true;
            self.unsynced.clear();
            self.cease_lead();
            return Some(LeadChange::Ceased);
        }
        self.node
            .set_machine_version(member.replica.machine_version());
        for entry in own_entries {
            let index = Index(entry.index.number());
            self.node.skip(index, Millis(entry.time.0));
            if let Some(request) = entry.digest {
                self.node.request_digest(index, slice_of(request));
            }
            member.has_work = true;
        }
        let durable = Index(member.replica.confirmable().number());
        if durable > self.node.last_synced() {
            member.has_work = true;
            self.synced(durable);
        }
        None
    }

    /// Lets the node decide about the batch, or drops it during a handover.
    pub(crate) fn decide_as_member(&mut self, batch: CommandBatch, now: Millis) {
        let member = member_of(&mut self.member);
        assert!(member.leads, "only a lead has steps");
        if member.may_decide() {
            return self
                .node
                .handle(batch, now, &self.records, &mut self.effects);
        }
        member.is_ending |= !batch.is_empty();
        member.is_ending |= self.node.apply_skipped_alone();
    }

    /// Whether every entry of the log is applied. In a member it is then committed, too.
    pub fn is_all_applied(&self) -> bool {
        let progress = self.log_progress();
        progress.applied == progress.written
    }
}
