//! Names the objects whose filters have used up their steps.

use super::Topology;
use super::bindings::Binding;
use super::spec::BindingTarget;
use crate::command_batch::Destination;
use crate::exhaustion::{Exhaustions, MatcherKind};
use crate::id::NamespaceId;

impl Topology {
    pub fn exhaustions(&self) -> &Exhaustions {
        &self.exhaustions
    }

    /// The filter of a consumer of this queue or partition.
    pub(crate) fn note_exhausted_consumer(&self, source: Destination) {
        let (namespace, name) = self.place_of(match source {
            Destination::Queue(queue) => BindingTarget::Queue(queue),
            Destination::Partition(partition) => BindingTarget::Address(partition.address),
            Destination::Timer(_) => unreachable!("timers have no consumers"),
        });
        self.exhaustions
            .note(MatcherKind::Consumer, namespace, name, "");
    }

    #[cold]
    pub(super) fn note_exhausted_binding(&self, binding: &Binding) {
        let (namespace, source) = self.place_of(BindingTarget::Address(binding.spec.source));
        let (_, target) = self.place_of(binding.spec.target);
        self.exhaustions
            .note(MatcherKind::Binding, namespace, source, target);
    }

    /// The name is empty if the object was deleted.
    fn place_of(&self, object: BindingTarget) -> (NamespaceId, &str) {
        let found = match object {
            BindingTarget::Queue(id) => {
                let queue = self.queue_by_id(id);
                queue.map(|queue| (queue.spec.namespace, &*queue.spec.name))
            }
            BindingTarget::Address(id) => {
                let address = self.address_by_id(id);
                address.map(|address| (address.spec.namespace, &*address.spec.name))
            }
        };
        found.unwrap_or_default()
    }
}
