//! Reads what the peer says about its consumers, durable subscriptions and temporary destinations.

use std::sync::Arc;

use broker::command_batch::DeleteCondition;
use broker::limits_met::Limit;
use broker::topology::{TopologyChange, UnusedCondition};
use declarations::activemq::destination::{ADVISORY, single};
use declarations::activemq::names::{SubscriptionQueue, subscription_queue};
use jms::temporary_owner;
use openwire::{
    AckType, AnyStructure, BrokerId, BrokerSubscriptionInfo, ConsumerInfo, DestinationInfo,
    DestinationKind, Message, MessageAck, OpenwireCommand, OpenwireIdentity,
};

use super::demand::{DemandHolder, DemandKey};
use super::forwarding::Forwarder;
use super::options::lists;
use crate::advisory::announced;
use crate::consume::consumers::OpenwireConsumers;
use crate::destination::manage::{add_temporary, remove_temporary};
use crate::wire::scope::{OpenwireScope, deletion};
use crate::wire::token::OpenwireToken;

/// Brokers in the path of a consumer, whatever `consumerTTL` says.
const PATH_MAX: usize = 64;

impl Forwarder {
    pub(super) fn is_advisory(message: &Message<'_>) -> bool {
        message.data_structure.is_some()
            && message.destination.as_ref().is_some_and(|it| {
                it.kind == DestinationKind::Topic
                    && it.physical_name.as_bytes().starts_with(ADVISORY.as_bytes())
            })
    }

    pub(super) fn advised(
        &mut self,
        advisory: &Message<'_>,
        consumers: &mut OpenwireConsumers,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<(), String> {
        self.acknowledge(advisory, scope);
        let Some(AnyStructure::Command(subject)) = advisory.data_structure.as_deref() else {
            return Ok(());
        };
        match subject {
            _ if self.options.static_bridge => {}
            OpenwireCommand::ConsumerInfo(info) => {
                return self.consumer_added(info, consumers, scope);
            }
            OpenwireCommand::RemoveInfo(info) => {
                if let Some(OpenwireIdentity::Consumer(id)) = &info.object_id {
                    self.relayed.consumer_removed(id);
                    self.remove_holder(&DemandHolder::Consumer(id.clone()), consumers, scope);
                }
            }
            OpenwireCommand::RemoveSubscriptionInfo(info) => {
                let [client, name] = [&info.client_id, &info.subscription_name]
                    .map(|it| it.clone().unwrap_or_default());
                if self.is_migration {
                    let queue = subscription_queue(&client.to_str(), &name.to_str());
                    let known = scope.cx.names.queue(&queue).map(|it| it.id);
                    Forwarder::source_subscriptions_ended(known, scope.cx);
                }
                if let Some(holder) = self.relayed.subscription_removed(&name) {
                    self.remove_holder(&holder, consumers, scope);
                }
                self.remove_holder(&DemandHolder::Subscription(client, name), consumers, scope);
            }
            OpenwireCommand::DestinationInfo(info) => {
                self.temporary_changed(info, consumers, scope)
            }
            _ => {}
        }
        Ok(())
    }

    /// ActiveMQ sends no more advisories than the prefetch allows.
    fn acknowledge(&mut self, advisory: &Message<'_>, scope: &mut OpenwireScope<'_, '_>) {
        self.unacknowledged_advisories += 1;
        let percent = self.options.advisory_ack_percentage.clamp(1, 100);
        if self.unacknowledged_advisories * 100 >= self.advisory_prefetch() * percent {
            let ack = MessageAck {
                destination: advisory.destination.clone(),
                consumer_id: Some(self.advisory_consumer()),
                ack_type: AckType::Standard.to_wire(),
                last_message_id: advisory.message_id.clone(),
                message_count: std::mem::take(&mut self.unacknowledged_advisories),
                ..MessageAck::default()
            };
            self.notify(OpenwireCommand::MessageAck(ack), scope);
        }
    }

    /// The path with the peer at its end. `None` if it is too long, or has passed this broker.
    fn extended(
        &self,
        path: Option<&Vec<BrokerId>>,
        scope: &OpenwireScope<'_, '_>,
    ) -> Option<Vec<BrokerId>> {
        let path = path.map_or(&[][..], Vec::as_slice);
        let is_spent =
            usize::try_from(self.options.consumer_ttl).is_ok_and(|ttl| path.len() >= ttl);
        if is_spent || path.contains(&self.own) {
            return None;
        }
        if path.len() >= PATH_MAX {
            let limit = Limit::fixed("brokers between a consumer and a bridge");
            scope.cx.topology.limit_met(scope.session, limit);
            return None;
        }
        Some([path, std::slice::from_ref(&self.peer)].concat())
    }

    fn consumer_added(
        &mut self,
        info: &ConsumerInfo,
        consumers: &mut OpenwireConsumers,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<(), String> {
        let (Some(path), Some(id), false) = (
            self.extended(info.broker_path.as_ref(), scope),
            &info.consumer_id,
            info.browser,
        ) else {
            return Ok(());
        };
        if self.is_migration && !self.source_consumer_added(info, scope) {
            return Ok(());
        }
        for place in announced(info.destination.as_ref()) {
            let origin = ConsumerInfo {
                broker_path: Some(path.clone()),
                ..info.clone()
            };
            if let Some(key) = self.lasting_key(&place, info, scope) {
                self.add_demand(key, None, origin, consumers, scope)?;
                continue;
            }
            let (key, holder) = match &info.subscription_name {
                Some(name) if place.kind == DestinationKind::Topic => {
                    let holder = self.relayed.holder(info, name, &self.peer_name);
                    (DemandKey::Durable(place), holder)
                }
                _ => {
                    let is_own = !self.options.conduit_subscriptions
                        || (info.network_subscription && !place.kind.is_topic());
                    let key = match is_own {
                        true => DemandKey::Single(place, id.clone()),
                        false if self.options.is_static(&place) => continue,
                        false => DemandKey::Conduit(place, path.clone()),
                    };
                    (key, DemandHolder::Consumer(id.clone()))
                }
            };
            self.add_demand(key, Some(holder), origin, consumers, scope)?;
        }
        Ok(())
    }

    /// Static destinations, and the durable subscriptions of earlier connections.
    pub(super) fn add_standing_demand(
        &mut self,
        consumers: &mut OpenwireConsumers,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<(), String> {
        let listed = self.options.statically_included.iter();
        let listed = listed.flat_map(|it| announced(Some(it)));
        let mut keys = Vec::from_iter(listed.map(DemandKey::Static));
        if !self.options.dynamic_only {
            let prefix = subscription_queue(&self.client_id, &self.subscription_name(""));
            let queues = scope.cx.names.queues();
            for queue in queues.filter(|it| it.spec.name.starts_with(&prefix)) {
                if let Some(SubscriptionQueue::Durable { name, .. }) =
                    SubscriptionQueue::of(&queue.spec.name)
                {
                    keys.extend(self.durable_key(&name));
                }
            }
        }
        for key in keys {
            let origin = ConsumerInfo {
                broker_path: Some(vec![self.peer.clone()]),
                ..ConsumerInfo::default()
            };
            self.add_demand(key, None, origin, consumers, scope)?;
        }
        Ok(())
    }

    /// The peer has listed its durable subscriptions, also those without a subscriber.
    pub(super) fn synchronize(
        &mut self,
        list: &BrokerSubscriptionInfo,
        consumers: &mut OpenwireConsumers,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<(), String> {
        if !self.options.sync_durable_subs || self.options.dynamic_only {
            return Ok(());
        }
        let infos = list.subscription_infos.iter().flatten();
        for info in infos.filter(|it| it.subscription_name.is_some()) {
            self.consumer_added(info, consumers, scope)?;
        }
        if self.is_migration {
            let listed = list.subscription_infos.iter().flatten();
            Forwarder::source_subscriptions_listed(listed, scope.cx);
            return Ok(());
        }
        // ActiveMQ lists only the topics of the dynamic list.
        let is_complete = self.peer.value.as_bytes().starts_with(b"ID:troika-");
        for key in self.demands.unheld_subscriptions() {
            if is_complete || lists(&self.options.dynamically_included, key.place()) {
                self.remove_demand(&key, consumers, scope);
            }
        }
        Ok(())
    }

    /// The peer's temporary destinations exist here, too, and belong to the bridge.
    fn temporary_changed(
        &mut self,
        info: &DestinationInfo,
        consumers: &mut OpenwireConsumers,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        let place = info.destination.as_ref().and_then(|it| single(it).ok());
        let place = place.filter(|it| it.kind.is_temporary() && self.options.permits(it));
        let (Some(place), Some(path)) = (place, self.extended(info.broker_path.as_ref(), scope))
        else {
            return;
        };
        let info = DestinationInfo {
            broker_path: Some(path),
            ..info.clone()
        };
        let (session, nothing) = (scope.session, OpenwireToken::Nothing.token(0));
        if info.operation_type == DestinationInfo::ADD {
            let (temporaries, user) = (&scope.jms.temporaries, scope.client.user());
            if !scope.cx.topology.subscribes_by_name(&place.name)
                && !scope
                    .vhost
                    .temporary_infos
                    .contains_key(&(session, place.clone()))
                && let Ok(Some(creation)) = temporaries.prepare(session, &user, &place, scope.cx)
                && let create = scope.cx.change(creation)(OpenwireToken::Continue.token(0))
                && let Ok(command) = scope.client.rights().permit(create, scope.cx)
            {
                scope.wire.waiting.add_barrier();
                scope.push(command);
                add_temporary(place, &info, consumers, scope);
            }
        } else if remove_temporary(&place, &info, consumers, scope)
            && temporary_owner(&place, scope.cx) == Some(Some(session))
        {
            let name = Arc::clone(&place.name);
            let command = match place.kind.is_topic() {
                true => scope.cx.change(TopologyChange::DeleteAddress {
                    name,
                    condition: UnusedCondition::NotRequired,
                })(nothing),
                false => deletion(name, DeleteCondition::default(), scope.cx)(nothing),
            };
            // Otherwise it ends with the connection.
            let _ = scope.ask(command);
        }
    }
}
