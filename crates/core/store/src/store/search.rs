//! Searches by key, for the owner of the store.

use super::Store;
use crate::api::KeyQuery;
use crate::ids::RecordId;
use crate::key_index::KeyIndexRequest;
use crate::tasks::EntriesTicket;

impl Store {
    /// Searches messages by key; answered by [`Completion::Found`](crate::Completion::Found),
    /// newest first. Fewer than `messages_max` results mean that there are no more, except in
    /// skipped segments. The owner must check whether a message still exists, and compare its keys,
    /// since hashes can collide.
    pub fn search(&mut self, query: KeyQuery, tag: u64) {
        let ticket = self.search_ticket(tag);
        self.tasks
            .request_key_index(KeyIndexRequest::Search { ticket, query });
    }

    /// Finds the meta of one message; answered by [`Completion::Found`](crate::Completion::Found),
    /// empty if the log does not have it.
    pub fn find(&mut self, id: RecordId, tag: u64) {
        let ticket = self.search_ticket(tag);
        self.tasks
            .request_key_index(KeyIndexRequest::Find { ticket, id });
    }

    /// A search reads only the disk, which may not show the latest truncations.
    fn search_ticket(&self, tag: u64) -> EntriesTicket {
        let as_of = self.synced_write;
        EntriesTicket { tag, as_of }
    }
}
