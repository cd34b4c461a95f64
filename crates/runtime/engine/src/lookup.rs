//! Finds messages by key or id. The store returns candidates, and the node decides which of them
//! are valid.

use broker::command_batch::{Destination, MessageHead};
use broker::event::{LookupCandidate, Query};
use broker::id::{MessageRef, Millis};
use broker::refusal::Refusal;
use store::{KeyExtractor, KeyQuery, RecordId, SearchAnswer, SearchHit, StoreError};

use super::{BrokerEngine, SHARD};

/// A search reads this much of segments that have no index block yet, and skips the others.
const UNINDEXED_BYTES_MAX: u64 = 1 << 30;
/// The log says at most this often that a search has skipped segments.
const WARNING_INTERVAL_MS: u64 = 60_000;

/// How the key index gets the keys of a message.
pub const KEYS: KeyExtractor = KeyExtractor {
    version: formats::keys::VERSION,
    has_any: formats::keys::has_any,
    for_each: formats::keys::for_each_key,
};

/// Whether a message may have keys: only messages in partitions do.
pub(super) fn has_keys(head: &MessageHead) -> bool {
    let destinations = head.destinations.as_slice().iter();
    destinations
        .into_iter()
        .any(|destination| matches!(destination, Destination::Partition(_)))
}

impl BrokerEngine {
    pub(super) fn search(&mut self, number: u64, query: Query) {
        let store = &mut self.records.store;
        let id = |message: MessageRef| RecordId::from_number(message.as_u64());
        let tag = self.next_tag;
        self.searches.insert(tag, number);
        match query {
            Query::Message(message) => match id(message) {
                Some(id) => store.find(id, tag),
                // Messages of the volatile shard are not in the log.
                None => self.search_finished(tag, Ok(SearchAnswer::default())),
            },
            Query::Key {
                search,
                from,
                before,
            } => {
                let millis = |at: &Millis| store::LogTime(at.0);
                let stored = millis(search.stored.start())..=millis(search.stored.end());
                let query = KeyQuery {
                    shard: SHARD,
                    scope: search.scope,
                    word: search.word,
                    stored,
                    from: store::LogIndex::new(from.0),
                    before: id(before).expect("the node names messages of the log"),
                    messages_max: search.messages_max as usize,
                    unindexed_bytes_max: UNINDEXED_BYTES_MAX,
                };
                store.search(query, tag);
            }
        }
    }

    pub(super) fn search_finished(&mut self, tag: u64, found: Result<SearchAnswer, StoreError>) {
        // The lead that needed the answer may have ended.
        let Some(number) = self.searches.remove(&tag) else {
            return;
        };
        let answer = match found {
            Ok(answer) => answer,
            Err(error) => {
                tracing::error!(%error, "a message could not be searched");
                return self.node.candidates(number, Err(Refusal::NoMessage));
            }
        };
        if answer.skipped_bytes > 0 {
            self.node.candidates_skipped(number);
            self.warn_of_skipped(answer.skipped_bytes);
        }
        let candidate = |hit: SearchHit| LookupCandidate {
            message: MessageRef::from_u64(hit.message.number())
                .expect("the store names messages as the broker does"),
            meta: hit.meta,
        };
        let candidates: Vec<_> = answer.hits.into_iter().map(candidate).collect();
        self.node.candidates(number, Ok(&candidates));
    }

    fn warn_of_skipped(&mut self, bytes: u64) {
        let (now, megabytes) = (self.node.applied_time(), bytes.div_ceil(1 << 20));
        if now >= self.next_search_warning {
            self.next_search_warning = now.plus(WARNING_INTERVAL_MS);
            tracing::warn!(
                "a query by key has skipped {megabytes} MB of log that are not in the key index yet"
            );
        }
    }
}
