//! A member that does not lead: it applies committed entries, and keeps its memory and its log small.

use broker::id::Millis;
use cluster::{DigestRequest, Standing};

use super::{LeadChange, member_of};
use crate::{BrokerEngine, EngineError, restore};

/// One call applies no further entry after this many bytes, so that heartbeats are answered in time.
const APPLIED_BYTES_MAX: usize = 2 << 20;
/// An entry counts as at least this many bytes.
const ENTRY_BYTES_MIN: usize = 1 << 10;
/// A digest counts as this many more.
const DIGEST_BYTES: usize = APPLIED_BYTES_MAX / 4;
/// One call loads at most this many pages that retention has trimmed.
const TRIMMED_PAGES_MAX: usize = 32;

impl BrokerEngine {
    pub(super) fn drive_follower(
        &mut self,
        now: Millis,
    ) -> Result<Option<LeadChange>, EngineError> {
        self.apply_committed()?;
        for _ in 0..TRIMMED_PAGES_MAX {
            let Some(slot) = self.node.take_trimmed_page() else {
                break;
            };
            self.load(broker::event::Load::Page(slot));
        }
        if !self.node.is_reading() {
            // An ended lead has asked for these.
            self.records.loaded.clear();
        }
        self.evict_settled();
        let member = member_of(&mut self.member);
        if member.replica.standing(member.boot) != Standing::MayBegin {
            return Ok(None);
        }
        member.replica.lead_begun();
        member.leads = true;
        member.has_work = true;
        self.node
            .set_machine_version(member.replica.machine_version());
        self.begin_lead(now);
        Ok(Some(LeadChange::Begun))
    }

    fn apply_committed(&mut self) -> Result<(), EngineError> {
        let member = member_of(&mut self.member);
        let mut applied_bytes = 0;
        while applied_bytes < APPLIED_BYTES_MAX
            && let Some(entry) = member.replica.next_to_apply(&mut self.records.store)
        {
            restore::apply(&mut self.node, &entry)?;
            member.replica.applied(entry.index());
            if let Some(request) = DigestRequest::of_entry(&entry) {
                member.digest_now(&self.node, entry.index(), request);
                applied_bytes += DIGEST_BYTES;
            }
            let bytes = entry.memory_bytes();
            applied_bytes += bytes.max(ENTRY_BYTES_MIN);
            self.bytes_until_eviction = self.bytes_until_eviction.saturating_sub(bytes);
        }
        member.has_work = applied_bytes >= APPLIED_BYTES_MAX;
        Ok(())
    }
}
