//! A plan that grows by changes, each of which sees the facts before it.

use super::Topology;
use super::spec::{TopologyChange, TopologyFact};
use crate::id::NamespaceId;
use crate::refusal::Refusal;

pub(super) struct TopologyDraft {
    /// With the facts applied.
    pub topology: Topology,
    pub facts: Vec<TopologyFact>,
}

impl TopologyDraft {
    pub fn after(topology: &Topology, facts: Vec<TopologyFact>) -> TopologyDraft {
        let mut topology = topology.clone();
        facts.iter().for_each(|fact| topology.apply(fact));
        TopologyDraft { topology, facts }
    }

    pub fn add(&mut self, facts: Vec<TopologyFact>) {
        facts.iter().for_each(|fact| self.topology.apply(fact));
        self.facts.extend(facts);
    }

    pub fn change(
        &mut self,
        namespace: NamespaceId,
        change: &TopologyChange,
    ) -> Result<(), Refusal> {
        let plan = self.topology.scope(namespace).plan(change)?;
        self.add(plan.facts);
        Ok(())
    }
}
