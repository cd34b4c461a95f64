//! Rates of the links of bridges.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Instant;

use api::bridge::{BridgeRow, LinkRow};
use broker::topology::Topology;
use control::bridges::status::each_link;
use server::mailbox::{ControlHandle, LoopEnded};

use super::rates::rounded;
use super::{Statistics, locked};

fn key(bridge: &str, link: &LinkRow) -> u64 {
    let mut hasher = DefaultHasher::new();
    (bridge, &link.id).hash(&mut hasher);
    hasher.finish()
}

impl Statistics {
    pub(super) fn sample_links(
        &self,
        handle: &ControlHandle,
        topology: &Topology,
    ) -> Result<(), LoopEnded> {
        let now = Instant::now();
        each_link(handle, topology, &mut |bridge, link| {
            locked(&self.links).record(key(&bridge.name, &link), now, [link.forwarded]);
        })?;
        locked(&self.links).forget_before(now);
        Ok(())
    }

    pub fn add_bridge_rates(&self, bridge: &mut BridgeRow) {
        let (table, mut sum) = (locked(&self.links), 0.0);
        for link in &mut bridge.links {
            // The counter of a link that is set again begins anew.
            let rate = table.rates(&key(&bridge.name, link))[0].max(0.0);
            link.rate = Some(rounded(rate));
            sum += rate;
        }
        bridge.rate = Some(rounded(sum));
    }
}
