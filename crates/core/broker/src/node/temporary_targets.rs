//! A delayed message names its target. The name of a queue or address that a session owns is free for any
//! other session once that object is gone, so the message must be younger than the object.

use std::collections::BTreeMap;

use super::Node;
use crate::id::{Index, NamespaceId, QueueId};
use crate::record::Envelope;
use crate::topology::{BindingTarget, TopologyFact};

/// Each object with an owner, and the last log entry without a message for it.
#[derive(Debug, Default)]
pub(super) struct TemporaryTargets(BTreeMap<BindingTarget, Index>);

impl TemporaryTargets {
    /// For a queue that has outlasted a lead.
    pub fn restore(&mut self, queue: QueueId, created: Index) {
        self.0.insert(BindingTarget::Queue(queue), created);
    }

    pub fn applied(&mut self, fact: &TopologyFact, last: Index) {
        if let TopologyFact::QueueSet { id, spec } = fact
            && spec.owner.is_some()
        {
            self.0.entry(BindingTarget::Queue(*id)).or_insert(last);
        } else if let TopologyFact::AddressSet { id, spec } = fact
            && spec.owner.is_some()
        {
            self.0.entry(BindingTarget::Address(*id)).or_insert(last);
        } else if let Some(target) = fact.removed_target() {
            self.0.remove(&target);
        }
    }
}

/// The object that a message enters first.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct NamedTarget {
    id: BindingTarget,
    pub is_temporary: bool,
}

impl Node {
    /// The address, or the queue if the message is sent straight to one.
    pub(super) fn named_target(
        &self,
        namespace: NamespaceId,
        address: &str,
        key: &str,
    ) -> Option<NamedTarget> {
        let names = self.planned.scope(namespace);
        let (id, owner) = match address {
            "" => (names.queue(key)).map(|it| (BindingTarget::Queue(it.id), it.spec.owner)),
            _ => (names.address(address)).map(|it| (BindingTarget::Address(it.id), it.spec.owner)),
        }?;
        let is_temporary = owner.is_some();
        Some(NamedTarget { id, is_temporary })
    }

    /// Whether a temporary object has taken the name since the log entry `stored`.
    pub(super) fn is_name_taken(&self, envelope: &Envelope<'_>, stored: Index) -> bool {
        let target = self.named_target(envelope.namespace, envelope.address, envelope.key);
        target.is_some_and(|target| {
            let since = self.temporary_targets.0.get(&target.id);
            target.is_temporary
                && envelope.due_queues.is_none()
                && since.is_none_or(|since| *since >= stored)
        })
    }
}
