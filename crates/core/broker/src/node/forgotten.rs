//! Counts what the full tables of the state have forgotten among the limits that were met.

use super::Node;
use crate::id::ShardId;
use crate::limits_met::{Limit, LimitedParty};
use crate::shard_state::ForgottenEntry;

const OWN_KEYS: Limit = Limit::set_by("de-duplication keys of a destination", "x-cache-size");
const ALL_KEYS: Limit = Limit::fixed("de-duplication keys");
const PRODUCERS: Limit = Limit::fixed("active producers whose resends are recognized");
const COMMITS: Limit = Limit::fixed("recent XA commits whose resends are recognized");

impl Node {
    #[cold]
    pub(super) fn count_forgotten(&mut self, shard: ShardId) {
        let all = std::mem::take(&mut self.shards[shard].forgotten);
        for equal in all.chunk_by(PartialEq::eq) {
            let (limit, party) = match &equal[0] {
                ForgottenEntry::Key { queue, is_by_total } => {
                    let spec = self.visible.queue_by_id(*queue).map(|it| &it.spec);
                    let party = spec.map(|it| LimitedParty {
                        // The queue that has the keys of an address has no name.
                        subject: (!it.name.is_empty()).then(|| it.name.to_string()),
                        ..LimitedParty::in_namespace(it.namespace)
                    });
                    let limit = if *is_by_total { ALL_KEYS } else { OWN_KEYS };
                    (limit, party.unwrap_or_default())
                }
                ForgottenEntry::Producer(user) => (PRODUCERS, LimitedParty::user(user)),
                ForgottenEntry::Commit => (COMMITS, LimitedParty::default()),
            };
            (self.visible.limits_met()).note_times(limit, party, equal.len() as u64);
        }
    }
}
