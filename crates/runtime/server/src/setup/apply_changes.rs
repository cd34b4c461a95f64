//! Changes of the topology that the server makes for its configuration, or for an operator.

use std::convert::Infallible;

use broker::id::NamespaceId;
use broker::refusal::Refusal;
use broker::topology::{Topology, TopologyChange};

/// Applies topology changes and waits until they are durable.
pub trait ApplyChanges {
    type Error;

    fn take_topology(&mut self) -> Result<Topology, Self::Error>;

    /// Returns a result for each change, in their order.
    fn apply(
        &mut self,
        changes: Vec<(NamespaceId, TopologyChange)>,
    ) -> Result<Vec<Result<(), Refusal>>, Self::Error>;
}

/// Changes a topology that no node uses.
impl ApplyChanges for Topology {
    type Error = Infallible;

    fn take_topology(&mut self) -> Result<Topology, Infallible> {
        Ok(self.clone())
    }

    fn apply(
        &mut self,
        changes: Vec<(NamespaceId, TopologyChange)>,
    ) -> Result<Vec<Result<(), Refusal>>, Infallible> {
        let mut apply = |(namespace, change): (NamespaceId, TopologyChange)| {
            let plan = self.scope(namespace).plan(&change)?;
            let facts = plan.facts.iter();
            facts.for_each(|fact| Topology::apply(self, fact));
            Ok(())
        };
        Ok(changes.into_iter().map(&mut apply).collect())
    }
}
