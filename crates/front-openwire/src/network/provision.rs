//! What a demand needs before it can consume: its queue or subscription, and the filter on the path of messages.

use std::sync::Arc;

use broker::filter::{HeaderMatch, HeaderRule, Predicate};
use broker::id::{Durability, SessionId};
use broker::topology::{BindingTarget, BindingTargetName, QueueSpec, TopologyChange};
use declarations::activemq::destination::pattern;
use declarations::activemq::names::{LISTENER, TOPICS, subscription_queue};
use formats::openwire::view::{HOPS, PASSED};

use super::demand::Demand;
use super::forwarding::Forwarder;
use crate::connection::{OpenwireConnection, OpenwireScope};

fn has(property: String) -> Predicate {
    Predicate::Headers {
        rule: HeaderRule::All,
        criteria: vec![HeaderMatch {
            name: property.into(),
            value: None,
        }],
    }
}

impl Forwarder {
    /// The queue of a demand for a topic.
    pub(super) fn subscription(&self, number: u64, demand: &Demand, session: SessionId) -> String {
        match demand.is_durable() {
            true => subscription_queue(
                &self.client_id,
                &self.subscription_name(&demand.key.place().name),
            ),
            false => format!("{LISTENER}{:x}.network.{number}", session.0),
        }
    }

    /// The changes that a demand needs before it can consume.
    pub(super) fn missing(
        &self,
        number: u64,
        demand: &Demand,
        conn: &OpenwireConnection,
        scope: &OpenwireScope<'_, '_>,
    ) -> Vec<TopologyChange> {
        let (place, policies) = (demand.key.place(), &scope.jms.settings.policies);
        let declared_by = conn
            .client
            .user_name()
            .filter(|_| !conn.is_dialled())
            .cloned();
        if !place.kind.is_topic() {
            let name = place
                .missing_queue(scope.cx.names)
                .filter(|name| !place.is_wildcard() || scope.cx.topology.subscribes_by_name(name));
            let spec = |name: Arc<str>| QueueSpec {
                declared_by,
                ..policies.implicit_queue(&name)
            };
            return name
                .map(spec)
                .map(TopologyChange::DeclareQueue)
                .into_iter()
                .collect();
        }
        let name: Arc<str> = self.subscription(number, demand, conn.session).into();
        let (source, key): (Arc<str>, Arc<str>) = match place.kind.is_temporary() {
            true => (Arc::clone(&place.name), Arc::default()),
            false => (TOPICS.into(), pattern(&place.name).into()),
        };
        let filter = Some(self.filter(demand));
        let mut changes = Vec::new();
        // As a subscriber's: not noLocal, and the topic.
        let arguments: Arc<[u8]> = if demand.is_durable() {
            format!("\0{}\n", place.name).as_bytes().into()
        } else {
            Arc::default()
        };
        let target = BindingTargetName::Queue(Arc::clone(&name));
        match scope.cx.names.queue(&name) {
            Some(queue) => {
                let bound = scope
                    .cx
                    .topology
                    .bindings_to(BindingTarget::Queue(queue.id));
                if bound
                    .iter()
                    .any(|it| it.spec.key == key && it.spec.filter == filter)
                {
                    return changes;
                }
                // The peer has another id, or the connector another limit.
                let (source, key, target, arguments) = (
                    source.clone(),
                    key.clone(),
                    target.clone(),
                    arguments.clone(),
                );
                changes.push(TopologyChange::Unbind {
                    source,
                    target,
                    key,
                    arguments,
                });
            }
            None if demand.is_durable() => {
                let options = policies.durable_options(&name, std::iter::once(&*key));
                changes.push(TopologyChange::DeclareQueue(QueueSpec {
                    options,
                    declared_by,
                    ..QueueSpec::new(name, Durability::Durable)
                }));
            }
            None => {
                let options =
                    policies.listener_options(std::slice::from_ref(place), self.prefetch(), 0);
                let spec = QueueSpec::new(name, Durability::Volatile);
                changes.push(TopologyChange::DeclareQueue(QueueSpec {
                    options,
                    declared_by,
                    auto_delete: true,
                    owner: Some(conn.session),
                    ..spec
                }));
            }
        }
        changes.push(TopologyChange::Bind {
            source,
            target,
            key,
            filter,
            arguments,
        });
        changes
    }

    /// The messages that have not been at the peer, and may travel further.
    pub(super) fn filter(&self, demand: &Demand) -> Arc<Predicate> {
        let mut filter = has(format!("{PASSED}{}", self.peer)).negated();
        match self.options.message_ttl {
            0 => filter = Predicate::Constant(Some(false)),
            ttl @ 1.. => filter = filter.and(has(format!("{HOPS}{ttl}")).negated()),
            _ => {}
        }
        Arc::new(demand.selector.iter().cloned().fold(filter, Predicate::and))
    }

    /// The messages that have been at the peer.
    pub(super) fn replay_filter(&self, demand: &Demand) -> Arc<Predicate> {
        let filter = has(format!("{PASSED}{}", self.peer));
        Arc::new(demand.selector.iter().cloned().fold(filter, Predicate::and))
    }
}
