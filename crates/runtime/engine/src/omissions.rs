//! Lets the log omit the records of messages that are acknowledged before they are written. The node decides which
//! may be omitted, and the store whether there is still time.

use store::RecordId;

use crate::BrokerEngine;

/// With its head in the store, any message takes at least this much of the log. A repair counts on that.
pub(crate) const MESSAGE_BYTES_MIN: u64 = 32;
const META_BYTES_MIN: usize = MESSAGE_BYTES_MIN as usize - store::HEAD_BYTES;

impl BrokerEngine {
    pub(crate) fn omit_records(&mut self) {
        for (message, head) in self.effects.omitted.drain(..) {
            self.meta.clear();
            head.encode_meta(&mut self.meta);
            self.meta.resize(self.meta.len().max(META_BYTES_MIN), 0);
            let id = RecordId::from_number(message.as_u64()).expect("the message is in the log");
            if let Some(spared) = self.records.store.omit(id, &self.meta) {
                self.unsynced.omitted(message.index(), spared as usize);
            }
        }
    }
}
