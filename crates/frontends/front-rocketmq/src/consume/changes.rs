//! Changes under a consumer that waits: to its rights, its group or its topic.
//!
//! A pull is checked again when it is answered. A pop must not lease a message that it may not have, so it is checked
//! after the change, and cancelled if its outcome would differ. Its answer then refuses it, or starts it again.

use std::collections::BTreeSet;

use broker::command_batch::LeaseSource;
use broker::id::{AddressId, ConsumerGroupId};
use broker::topology::TopologyFact;
use declarations::rocketmq::changed_settings;
use gateway::frontend::Context;
use gateway::guard::SessionCommand;

use super::pop::current_source;
use crate::RocketmqFrontend;
use crate::tools::forbidden;

#[derive(Default)]
pub struct ConsumerChanges {
    /// Grows with each change that can concern a consumer.
    pub count: u64,
    /// What the waiting pops were not checked for.
    unchecked: Option<ChangedObjects>,
}

#[derive(Default)]
struct ChangedObjects {
    groups: BTreeSet<ConsumerGroupId>,
    topics: BTreeSet<AddressId>,
    is_all: bool,
}

impl ChangedObjects {
    fn contains(&self, source: LeaseSource) -> bool {
        self.is_all
            || self.groups.contains(&source.group)
            || self.topics.contains(&source.first.address)
    }
}

impl ConsumerChanges {
    pub fn note(&mut self, fact: &TopologyFact) {
        match fact {
            TopologyFact::GroupSet { id, .. } | TopologyFact::GroupRemoved { id } => {
                self.changed().groups.insert(*id);
            }
            TopologyFact::AddressSet { id, spec } if spec.partitions.is_some() => {
                self.changed().topics.insert(*id);
            }
            TopologyFact::ParameterSet { name, .. } | TopologyFact::ParameterRemoved { name } => {
                if let Some((group, _)) = forbidden::parse(name) {
                    self.changed().groups.insert(group);
                } else if **name == *changed_settings::PARAMETER {
                    self.changed().is_all = true;
                }
            }
            TopologyFact::UserSet(_)
            | TopologyFact::UserRemoved { .. }
            | TopologyFact::PermissionSet(_)
            | TopologyFact::PermissionRemoved { .. }
            | TopologyFact::TopicPermissionSet(_)
            | TopologyFact::TopicPermissionRemoved { .. } => self.changed().is_all = true,
            // The broker itself ends the requests for a removed address.
            TopologyFact::AddressSet { .. }
            | TopologyFact::AddressRemoved { .. }
            | TopologyFact::QueueSet { .. }
            | TopologyFact::QueueRemoved { .. }
            | TopologyFact::Bound { .. }
            | TopologyFact::Unbound { .. }
            | TopologyFact::NamespaceSet { .. }
            | TopologyFact::NamespaceClosed { .. }
            | TopologyFact::NamespaceRemoved { .. }
            | TopologyFact::PolicySet(_)
            | TopologyFact::PolicyRemoved { .. }
            | TopologyFact::SharedSettingsSet(_)
            | TopologyFact::ComponentParameterSet { .. }
            | TopologyFact::ComponentParameterRemoved { .. } => {}
        }
    }

    fn changed(&mut self) -> &mut ChangedObjects {
        self.count += 1;
        self.unchecked.get_or_insert_default()
    }
}

impl RocketmqFrontend {
    /// Looks at the pending requests once for all changes of a batch.
    pub(crate) fn check_waiting_pops(&mut self, cx: &mut Context<'_>) {
        let Some(changed) = self.shared.consumer_changes.unchecked.take() else {
            return;
        };
        let pops = self.shared.pending.pops();
        let concerned = Vec::from_iter(pops.filter(|(_, _, source)| changed.contains(*source)));
        for (take, responder, source) in concerned {
            self.with(responder.session, cx, |_, scope| {
                scope.caller.continue_request(responder);
                if current_source(responder, source, scope) != Ok(source) {
                    let cancel = SessionCommand::CancelTake { take, source };
                    scope.cx.commands.push(responder.session, cancel);
                }
            });
        }
    }
}
