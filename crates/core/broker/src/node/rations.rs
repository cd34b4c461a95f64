//! The [rations of deliveries](Rationing) in all shards.

use super::Node;
use crate::dispatch::{RationRequest, Rationing};
use crate::id::SessionId;

impl Node {
    /// `None` ends the rationing.
    pub fn set_rationing(&mut self, rationing: Option<Rationing>) {
        for shard in self.shards.values_mut() {
            shard.dispatch.set_rationing(rationing, &shard.state);
        }
    }

    /// A session can have a request in each shard.
    pub fn take_ration_requests(&mut self) -> Vec<RationRequest> {
        let mut requests = Vec::new();
        for shard in self.shards.values_mut() {
            shard.dispatch.take_ration_requests(&mut requests);
        }
        requests
    }

    /// The session may be delivered this much by each shard.
    pub fn grant_ration(&mut self, session: SessionId, bytes: u64) {
        for shard in self.shards.values_mut() {
            shard.dispatch.grant_ration(session, bytes, &shard.state);
        }
    }
}
