//! Changes under a consumer that waits: to its rights, its group or its topic.
//!
//! A pull is checked again when it is answered, and at once after a change of its user's rights. A pop must not lease a
//! message that it may not have, so it is checked after the change, and cancelled if its outcome would differ. Its
//! answer then refuses it, or starts it again.

use std::collections::BTreeSet;
use std::sync::Arc;

use broker::command_batch::LeaseSource;
use broker::id::{AddressId, ConsumerGroupId, SessionId};
use broker::topology::TopologyFact;
use declarations::rocketmq::changed_settings;
use declarations::rocketmq::stored_entries::forbidden;
use gateway::access::user_with_changed_rights;
use gateway::frontend::Context;
use gateway::guard::SessionCommand;

use super::pop::current_source;
use super::pull::refuse;
use crate::RocketmqFrontend;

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
    users: BTreeSet<Arc<str>>,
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
            | TopologyFact::TopicPermissionRemoved { .. } => {
                // The requests of a deleted user have ended already.
                let user = user_with_changed_rights(fact).cloned();
                self.changed().users.extend(user);
            }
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
    pub(crate) fn check_waiting_consumers(&mut self, cx: &mut Context<'_>) {
        let Some(changed) = self.shared.consumer_changes.unchecked.take() else {
            return;
        };
        let used_by = |user: &Arc<str>| self.shared.connections.used_by(user);
        let sessions = BTreeSet::from_iter(changed.users.iter().flat_map(used_by));
        self.refuse_held_pulls(&sessions, cx);
        let concerned = self.shared.pending.pops().filter(|(_, responder, source)| {
            changed.contains(*source) || sessions.contains(&responder.session)
        });
        for (take, responder, source) in Vec::from_iter(concerned) {
            self.with(responder.session, cx, |_, scope| {
                scope.continue_request(responder);
                if current_source(responder, source, scope) != Ok(source) {
                    let cancel = SessionCommand::CancelTake { take, source };
                    scope.cx.commands.push(responder.session, cancel);
                }
            });
        }
    }

    /// Their reads stay in the broker until they are due, and keep their places in the user's share.
    fn refuse_held_pulls(&mut self, sessions: &BTreeSet<SessionId>, cx: &mut Context<'_>) {
        if sessions.is_empty() {
            return;
        }
        let pulls = self.shared.pending.held_pulls();
        let concerned = pulls.filter(|(_, responder, _)| sessions.contains(&responder.session));
        for (token, responder, source) in Vec::from_iter(concerned) {
            self.with(responder.session, cx, |_, scope| {
                scope.continue_request(responder);
                if let Err(refused) = current_source(responder, source, scope) {
                    scope.shared.pending.take(token);
                    refuse(responder, &refused, scope.cx);
                }
            });
        }
    }
}
