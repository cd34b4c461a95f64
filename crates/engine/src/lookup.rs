//! Finds messages by key or id. The store returns candidates, and the node decides which of them
//! are valid.

use broker::command_batch::{Destination, MessageHead};
use broker::event::{LookupCandidate, Query};
use broker::id::{MessageRef, Millis};
use broker::refusal::Refusal;
use store::{KeyExtractor, KeyQuery, RecordId, SearchError, SearchHit};

use super::{BrokerEngine, SHARD};

/// How the key index gets the keys of a message.
pub(super) const KEYS: KeyExtractor = KeyExtractor {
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
                None => self.search_finished(tag, Ok(Vec::new())),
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
                };
                store.search(query, tag);
            }
        }
    }

    pub(super) fn search_finished(&mut self, tag: u64, found: Result<Vec<SearchHit>, SearchError>) {
        // The lead that needed the answer may have ended.
        let Some(number) = self.searches.remove(&tag) else {
            return;
        };
        let refusal = match found {
            Ok(hits) => {
                let candidate = |hit: SearchHit| LookupCandidate {
                    message: MessageRef::from_u64(hit.message.number())
                        .expect("the store names messages as the broker does"),
                    meta: hit.meta,
                };
                let candidates: Vec<_> = hits.into_iter().map(candidate).collect();
                return self.node.candidates(number, Ok(&candidates));
            }
            Err(SearchError::NotIndexed) => Refusal::LimitReached {
                limit: "bytes of log without a key index",
                max: store::UNINDEXED_BYTES_MAX,
            },
            Err(SearchError::Failed(error)) => {
                tracing::error!(%error, "a message could not be searched");
                Refusal::NoMessage
            }
        };
        self.node.candidates(number, Err(refusal));
    }
}
