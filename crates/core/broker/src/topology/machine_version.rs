//! What a cluster may log while some of its members run an older program.

use super::Topology;
use crate::node::MACHINE_VERSION_FOURTH;
use crate::record::Language;
use crate::refusal::Refusal;

impl Topology {
    /// A single node keeps the newest version. A member's version never falls while it leads.
    pub fn set_machine_version(&mut self, version: u32) {
        self.machine_version = version;
    }

    pub(crate) fn machine_version(&self) -> u32 {
        self.machine_version
    }

    /// Ask before anything is logged that only `version` can apply. `feature` names it for the client, such as
    /// "a prepared transaction".
    pub fn require_version(&self, version: u32, feature: &'static str) -> Result<(), Refusal> {
        match self.machine_version >= version {
            true => Ok(()),
            false => Err(Refusal::UpgradeNeeded { feature, version }),
        }
    }

    /// Ask before a client may send messages in this format. The node refuses them otherwise.
    pub fn require_language(&self, language: Language) -> Result<(), Refusal> {
        match language.is_extended() {
            true => self.require_extended_records(),
            false => Ok(()),
        }
    }

    pub(crate) fn require_extended_records(&self) -> Result<(), Refusal> {
        self.require_version(MACHINE_VERSION_FOURTH, "this message format")
    }
}

#[cfg(test)]
mod tests {
    use crate::node::MACHINE_VERSION_THIRD;
    use crate::topology::{Topology, TopologyLimits};

    #[test]
    fn only_a_cluster_with_an_older_version_refuses() {
        let mut topology = Topology::new(&[], |_| None, TopologyLimits::default());
        let ask = |topology: &Topology| topology.require_version(MACHINE_VERSION_THIRD, "a filter");
        assert_eq!(ask(&topology), Ok(()));
        topology.set_machine_version(2);
        assert_eq!(
            ask(&topology).unwrap_err().to_string(),
            "a filter needs machine version 3: all members of the cluster must be upgraded first"
        );
    }
}
