//! Keeps the [`RoutingRules`] of a lead working: creates the queues to which they forward, and tells them about
//! consumers.

use std::sync::Arc;

use super::Node;
use crate::id::{Durability, NamespaceId};
use crate::topology::{QueueSpec, RoutingRules, TopologyChange};

/// One step creates at most this many queues.
const CREATED_MAX: usize = 256;

impl Node {
    /// Sets the rules until the lead ends. Call it before the first step of the lead, and not after a consumer
    /// was attached.
    pub fn set_routing_rules(&mut self, namespace: NamespaceId, rules: RoutingRules) {
        let mut subscriptions = rules.subscriptions.iter().flatten();
        let needs_consumers = subscriptions.any(|rule| rule.needs_consumer);
        for shard in self.shards.values_mut() {
            shard.dispatch.changed_consumers = needs_consumers.then(Vec::new);
        }
        let rules = Arc::new(rules);
        self.planned.set_rules(namespace, &rules);
        self.visible.set_rules(namespace, &rules);
        self.create_forward_targets();
    }

    /// Once per step, if there are rules.
    pub(super) fn keep_routing_rules(&mut self) {
        for shard in self.shards.values_mut() {
            let changed = shard.dispatch.changed_consumers.as_mut();
            for (queue, consumer) in changed.map(std::mem::take).unwrap_or_default() {
                let receiver = shard.dispatch.receiver(consumer);
                let takes = receiver.map(|options| options.filter.clone());
                self.planned.set_consumer(queue, consumer, takes.clone());
                self.visible.set_consumer(queue, consumer, takes);
            }
        }
        if self.targets_checked != self.planned.version() {
            self.create_forward_targets();
        }
    }

    /// Whether the creation of a target is decided, and not durable yet. Clients would route past it.
    pub fn is_creating_targets(&self) -> bool {
        let mut missing = self.visible.missing_targets();
        missing.any(|(namespace, name)| !self.planned.is_missing_target(namespace, name))
    }

    fn target_declaration(&self, name: &Arc<str>) -> TopologyChange {
        TopologyChange::DeclareQueue(QueueSpec {
            implicit: true,
            options: (self.implicit_options)(name),
            ..QueueSpec::new(Arc::clone(name), Durability::Durable)
        })
    }

    /// A target that is deleted comes back empty. If a limit refuses one, it is tried again after the next change
    /// of the topology.
    fn create_forward_targets(&mut self) {
        self.targets_checked = self.planned.version();
        for _ in 0..CREATED_MAX {
            let Some((namespace, name)) = self.planned.missing_targets().next() else {
                return;
            };
            let change = self.target_declaration(name);
            let before = self.planned.version();
            self.plan(namespace, &change);
            if self.planned.version() == before {
                return;
            }
        }
    }
}
