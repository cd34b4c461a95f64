//! Searches the harness's log for messages: visits all of them, newest first.

use broker::event::{LookupCandidate, Query};
use broker::id::MessageRef;

use crate::harness_engine::HarnessLog;

impl HarnessLog {
    pub fn candidates(&self, query: &Query) -> Vec<LookupCandidate> {
        let mut candidates = Vec::new();
        for frame in self.entries.iter().rev() {
            for (slot, head) in frame.heads.iter().enumerate().rev() {
                let message = MessageRef::new(frame.shard, frame.index, slot as u16);
                let mut meta = Vec::new();
                head.encode_meta(&mut meta);
                let is_wanted = match query {
                    Query::Message(wanted) => *wanted == message,
                    Query::Key {
                        search,
                        from,
                        before,
                    } => {
                        let mut has_key = false;
                        let record = &self.records[&message];
                        formats::keys::for_each_key(&meta, record, &mut |scope, word| {
                            has_key |= scope == search.scope && *word == *search.word;
                        });
                        let is_between = message.index() >= *from && message < *before;
                        has_key && is_between && search.stored.contains(&frame.time)
                    }
                };
                if is_wanted {
                    let meta = meta.into();
                    candidates.push(LookupCandidate { message, meta });
                }
            }
        }
        if let Query::Key { search, .. } = query {
            candidates.truncate(search.messages_max as usize);
        }
        candidates
    }
}
