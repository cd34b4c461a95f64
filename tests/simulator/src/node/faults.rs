//! The faults that a scenario injects, and the failures that they excuse.

use super::super::cluster::SimCluster;
use super::super::failure::{SimFailure, SimResult, ensure};
use super::SimNode;

const STEPS_PER_CLUSTER_FAULT: u64 = 12;

impl SimNode {
    /// In a cluster: sometimes injects a fault of a machine or of the network.
    pub fn disturb(&mut self) {
        if self.is_cluster() && self.once_in(STEPS_PER_CLUSTER_FAULT) {
            self.cluster().expect("checked").disturb();
        }
    }

    /// Injects a power failure at one of the next 30 steps of the disk.
    pub fn cut_power_soon(&mut self) {
        let step = 1 + self.rng.below(30);
        self.cut_power_in(step);
    }

    /// Injects a power failure at a step of the disk. 1 is the next step. A write in that step is
    /// torn.
    pub fn cut_power_in(&mut self, steps: u64) {
        self.disk().cut_power_at(self.disk().steps() + steps);
        self.plan_fault();
    }

    fn plan_fault(&mut self) {
        match self.cluster() {
            Some(cluster) => cluster.machines[cluster.serving].may_fail = true,
            None => self.fault_planned = true,
        }
    }

    pub fn fail_sync_soon(&mut self) {
        let sync = self.disk().syncs() + 1 + self.rng.below(6);
        self.disk().fail_sync_at(sync);
        self.plan_fault();
    }

    /// Limits the disk to at most three more segments.
    pub fn fill_disk(&mut self) {
        if let Some(cluster) = self.cluster() {
            return cluster.fill_disk(cluster.serving);
        }
        let room = self.rng.below(3 * self.options.segment_bytes);
        self.disk.set_capacity(Some(self.disk.used_bytes() + room));
        self.disk_limited = true;
        self.fault_planned = true;
    }

    pub fn free_disk(&mut self) {
        if let Some(cluster) = self.cluster() {
            return cluster.machines[cluster.serving].free_disk();
        }
        self.disk.set_capacity(None);
        self.disk_limited = false;
    }

    /// Cancels all injected faults.
    pub fn cancel_faults(&mut self) {
        self.free_disk();
        self.disk.cut_power_at(u64::MAX);
        self.disk.fail_sync_at(u64::MAX);
        self.fault_planned = false;
    }

    /// Injects no more faults. `true`: an injected one may be pending or unnoticed.
    pub fn disable_faults(&mut self) -> bool {
        let trouble = self.fault_planned || self.is_cluster();
        self.cancel_faults();
        self.no_faults = true;
        if let Some(cluster) = self.cluster() {
            cluster.heal();
            cluster.has_no_faults = true;
        }
        trouble
    }

    /// Whether errors are allowed.
    pub fn may_fail(&self) -> bool {
        self.fault_planned || self.cluster.as_ref().is_some_and(SimCluster::may_fail)
    }

    /// Passes a failure on unless an injected fault explains it. A cluster has checked its own.
    pub fn excuse(&self, failure: SimFailure) -> SimResult {
        match failure {
            SimFailure::Fault(fault) => ensure(self.fault_planned || self.is_cluster(), || {
                format!("an unexpected error: {fault}")
            }),
            SimFailure::LeadEnded => Ok(()),
            SimFailure::Violation(_) => Err(failure),
        }
    }

    /// Whether publishers may be blocked or refused for want of disk space.
    pub fn is_short_of_disk(&mut self) -> bool {
        self.engine().disk_full() || self.event_loop().alarms().disk
    }

    /// Inverts one bit of the spilled volatile messages. `false`: there are none.
    pub fn damage_spilled(&mut self) -> bool {
        let mut spilled = self.files();
        spilled.retain(|name| name.starts_with("volatile/"));
        let Some(name) = spilled.get(self.rng.below(spilled.len().max(1) as u64) as usize) else {
            return false;
        };
        let length = self.disk().bytes(name).map_or(0, |bytes| bytes.len());
        if length > 0 {
            let byte = self.rng.below(length as u64) as usize;
            let bit = self.rng.below(8) as u8;
            self.disk().flip(name, byte, bit);
        }
        length > 0
    }
}
