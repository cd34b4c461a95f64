//! Gives up the histories of queues while a disk is short of space.

use broker::id::Millis;

use super::BrokerEngine;

/// The log says at most this often that history is dropped.
const WARNING_INTERVAL_MS: u64 = 60_000;

/// The last warning, and how many messages the lead had dropped by then.
#[derive(Default)]
pub(crate) struct ShedWarning(Option<Millis>, u64);

impl BrokerEngine {
    /// This node's disk lacks `own_bytes`, and the fullest that members have reported `reported_bytes`. Only a leader
    /// trims histories, but each node hurries to free their space.
    pub fn set_disk_shortage(&mut self, own_bytes: u64, reported_bytes: u64, now: Millis) {
        self.node.set_disk_shortage(own_bytes.max(reported_bytes));
        self.records.store.set_short_of_space(own_bytes > 0);
        let ShedWarning(warned, before) = &mut self.shed_warning;
        let shed = self.node.shed_history_messages();
        // Each lead counts from 0.
        *before = shed.min(*before);
        if shed > *before && warned.is_none_or(|at| now.since(at) >= WARNING_INTERVAL_MS) {
            let messages = shed - *before;
            tracing::warn!(
                "a disk is filling: {messages} messages were dropped from the histories of queues"
            );
            (*warned, *before) = (Some(now), shed);
        }
    }
}
