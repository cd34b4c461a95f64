//! SUBSCRIBE and UNSUBSCRIBE. Each [slice](FILTER_SLICE) of the filters of a packet is one change of the topology. The
//! packet stays in the input until its last slice, which answers for all.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use broker::command_batch::Command;
use broker::id::{BindingId, NamespaceId};
use broker::limits_met::Limit;
use broker::refusal::Refusal;
use broker::topology::{BindingTarget, BindingTargetName, QueueSpec, TopologyChange};
use broker::work::cost;
use declarations::mqtt_queues::{membership_key, session_queue};
use declarations::mqtt_sessions::{
    StoredSubscription, SubscriptionTerms, shared_spec, volatile_session,
};
use formats::mqtt::topics::TopicMapping;
use gateway::refused_change::{ChangeKind, RefusedChange, binding_name};
use mqtt::{
    MqttPacket, MqttProperties, MqttProperty, MqttReason, MqttSubAck, MqttSubscribe,
    MqttSubscriptionOptions, MqttUnsubscribe, MqttVersion, Qos, RetainHandling,
};

use crate::connection::MqttConnection;
use crate::deliver::RetainedLabel;
use crate::fault::MqttFault;
use crate::feeds::ShareTerms;
use crate::groups::{SharedGroups, SharedPlace};
use crate::limits::{FILTER_LEVELS_MAX, FILTER_SLICE, SHARES_MAX, TOPIC_BYTES_MAX};
use crate::retained::WantedCopies;
use crate::shared::MqttScope;
use crate::subscriptions::MqttSubscription;
use crate::token::MqttToken;

const SUBSCRIPTIONS: Limit =
    Limit::set_by("subscriptions of an MQTT session", "mqtt.max_subscriptions");
const FILTERS: Limit = Limit::set_by(
    "filters in an MQTT packet",
    "mqtt.max_topic_filters_per_packet",
);
const SHARES: Limit = Limit::fixed("shared subscriptions of an MQTT session");

/// A SUBSCRIBE or UNSUBSCRIBE that has no answer yet.
#[derive(Default)]
pub(crate) struct PendingFilters {
    id: u16,
    is_unsubscribe: bool,
    /// One for each filter, also of the earlier slices.
    reasons: Vec<u8>,
    /// The number of filters in the earlier slices.
    first: usize,
    /// Why the first refused filter was refused.
    refusal: Option<MqttFault>,
    added: BTreeMap<Arc<str>, MqttSubscription>,
    removed: BTreeSet<Arc<str>>,
    /// The bindings that the change has yet to remove.
    unbinds: usize,
    /// The shared queues that must stay until the change is answered.
    joined: Vec<Arc<str>>,
}

impl PendingFilters {
    pub fn leave_groups(&mut self, namespace: NamespaceId, groups: &mut SharedGroups) {
        (self.joined.drain(..)).for_each(|queue| groups.leave((namespace, queue)));
    }

    /// Refuses the filters that were accepted.
    fn refuse_all(&mut self, fault: MqttFault) {
        let accepted = |reason: &&mut u8| **reason <= MqttReason::GRANTED_QOS_2.0;
        self.reasons[self.first..]
            .iter_mut()
            .filter(accepted)
            .for_each(|it| *it = fault.reason.0);
        self.refusal.get_or_insert(fault);
        self.added.clear();
        self.removed.clear();
    }
}

impl SharedPlace {
    /// Both change nothing if the queue exists.
    pub fn declarations(&self, exchange: &Arc<str>) -> [TopologyChange; 2] {
        let declare = TopologyChange::DeclareQueue(shared_spec(Arc::clone(&self.queue)));
        [
            declare,
            bind(exchange, &self.queue, &self.key, &Arc::default()),
        ]
    }

    /// `None` if the queue or its binding is missing.
    pub fn binding(&self, scope: &MqttScope<'_, '_>) -> Option<BindingId> {
        let exchange = scope.cx.names.address(&scope.shared.exchange)?;
        let target = BindingTarget::Queue(scope.cx.names.queue(&self.queue)?.id);
        let binding = scope
            .cx
            .topology
            .binding_with_key(exchange.id, target, &self.key);
        binding.map(|it| it.id)
    }
}

fn bind(
    exchange: &Arc<str>,
    queue: &Arc<str>,
    key: &Arc<str>,
    arguments: &Arc<[u8]>,
) -> TopologyChange {
    TopologyChange::Bind {
        source: Arc::clone(exchange),
        target: BindingTargetName::Queue(Arc::clone(queue)),
        key: Arc::clone(key),
        filter: None,
        arguments: Arc::clone(arguments),
    }
}

fn unbind(
    exchange: &Arc<str>,
    queue: &Arc<str>,
    subscription: &MqttSubscription,
) -> TopologyChange {
    TopologyChange::Unbind {
        source: Arc::clone(exchange),
        target: BindingTargetName::Queue(Arc::clone(queue)),
        key: Arc::clone(&subscription.key),
        arguments: Arc::clone(&subscription.arguments),
    }
}

/// The key of the session's binding for a filter.
fn key_of(filter: &str, place: Option<&SharedPlace>, mapping: TopicMapping) -> Arc<str> {
    let key = place.map_or_else(
        || mapping.binding_key(filter),
        |it| membership_key(&it.queue),
    );
    key.into()
}

pub(crate) fn subscription_deleted() -> MqttFault {
    MqttFault::new(
        MqttReason::ADMINISTRATIVE_ACTION,
        "the binding of a subscription is deleted",
    )
}

impl MqttConnection {
    /// The number of filters of the next packet that are handled already.
    pub fn handled_filters(&self) -> usize {
        self.earlier_slices
            .as_ref()
            .map_or(0, |it| it.reasons.len())
    }

    fn begin_slice<'f>(
        &mut self,
        id: u16,
        filters: impl Iterator<Item = &'f str>,
        scope: &MqttScope<'_, '_>,
    ) -> Result<PendingFilters, MqttFault> {
        let (mut count, mut bytes) = (0, 0);
        let count_max = scope.shared.settings.mqtt.max_topic_filters_per_packet;
        for filter in filters.take(count_max + 1) {
            (count, bytes) = (count + 1, bytes + filter.len());
        }
        if count > count_max {
            return Err(MqttFault::new(
                MqttReason::QUOTA_EXCEEDED,
                format!("a packet must not have more than {count_max} filters"),
            )
            .at(FILTERS));
        }
        let work = cost::bytes(bytes) + count as u64 * cost::DESTINATION;
        scope.cx.topology.work().charge(work);
        let first = self.handled_filters();
        self.has_further_slice = first + FILTER_SLICE < count;
        let earlier = self.earlier_slices.take().unwrap_or_default();
        Ok(PendingFilters {
            id,
            first,
            ..*earlier
        })
    }

    pub fn subscribe(
        &mut self,
        packet: &MqttSubscribe<'_>,
        scope: &mut MqttScope<'_, '_>,
    ) -> Result<(), MqttFault> {
        let mut pending = self.begin_slice(packet.id, packet.filters.map(|it| it.0), scope)?;
        let queue: Arc<str> = session_queue(&self.client_id).into();
        let (id, mut copies) = (
            packet.properties.subscription_id(),
            Vec::<WantedCopies>::new(),
        );
        let (mut count, mut shares) = (self.filters.count(), self.filters.shared().len());
        let mut common = None;
        for (filter, options) in packet.filters.skip(pending.first).take(FILTER_SLICE) {
            let planned = self
                .plan_filter((filter, options, id), &mut common, scope)
                .and_then(|planned| {
                    let is_new = self.filters.with_key(&planned.key).is_empty()
                        && !pending.added.contains_key(&planned.key);
                    let (known, max, limit, kind) = if planned.is_shared() && shares >= SHARES_MAX {
                        (shares, SHARES_MAX, SHARES, "shared ")
                    } else {
                        (
                            count,
                            scope.shared.settings.mqtt.max_subscriptions,
                            SUBSCRIPTIONS,
                            "",
                        )
                    };
                    if is_new && known >= max {
                        let text =
                            format!("a session must not have more than {max} {kind}subscriptions");
                        return Err(MqttFault::new(MqttReason::QUOTA_EXCEEDED, text).at(limit));
                    }
                    Ok((planned, is_new))
                });
            match planned {
                Ok((planned, is_new)) => {
                    count += usize::from(is_new);
                    shares += usize::from(is_new && planned.is_shared());
                    pending
                        .reasons
                        .push(MqttReason::granted(planned.stored.options.qos).0);
                    let wants_retained = match options.retain_handling {
                        RetainHandling::Always => true,
                        RetainHandling::IfNew => is_new,
                        RetainHandling::Never => false,
                    };
                    if wants_retained
                        && !planned.is_shared()
                        && scope.shared.settings.mqtt.retain_available
                    {
                        // A repeated filter would multiply the copies at no cost to the client.
                        copies.retain(|(key, _)| *key != planned.key);
                        copies.push((Arc::clone(&planned.key), RetainedLabel::encode(&planned)));
                    }
                    pending.added.insert(Arc::clone(&planned.key), planned);
                }
                Err(fault) => {
                    scope.cx.count_error(self.session, fault.limit.as_deref());
                    pending.reasons.push(fault.reason.0);
                    if pending.refusal.is_none() {
                        let (connections, text) = (&mut scope.cx.connections, &fault.text);
                        connections.log_refusal(self.session, format_args!("SUBSCRIBE: {text}"));
                        self.audit(&queue, filter, &fault, scope);
                        pending.refusal = Some(fault);
                    }
                }
            }
        }
        let changes = self.binding_changes(&queue, &mut pending, scope);
        if !self.request_change(changes, pending, scope)? {
            return Ok(());
        }
        self.copy_retained(copies, scope)
    }

    /// The filters of a packet mostly have equal arguments, and share those in `common`.
    fn plan_filter(
        &self,
        (filter, mut options, id): (&str, MqttSubscriptionOptions, Option<u32>),
        common: &mut Option<(MqttSubscriptionOptions, Arc<[u8]>)>,
        scope: &MqttScope<'_, '_>,
    ) -> Result<MqttSubscription, MqttFault> {
        let invalid = || {
            let text =
                format!("a filter may have {TOPIC_BYTES_MAX} bytes and {FILTER_LEVELS_MAX} levels");
            MqttFault::new(MqttReason::TOPIC_FILTER_INVALID, text)
        };
        if filter.len() > TOPIC_BYTES_MAX {
            return Err(invalid().at(Limit::NAME));
        }
        let place = SharedPlace::of(filter, scope.shared.mapping);
        let key = key_of(filter, place.as_ref(), scope.shared.mapping);
        let routed = place.as_ref().map_or(&key, |place| &place.key);
        if routed.split('.').count() > FILTER_LEVELS_MAX {
            return Err(invalid().at(Limit::fixed("levels of an MQTT filter")));
        }
        self.rights.check_filter(routed, scope.cx)?;
        if place.is_some() {
            options.qos = options.qos.min(Qos::AtLeastOnce);
        } else if self.terms.is_bridge && self.version() < MqttVersion::V5 {
            (options.no_local, options.retain_as_published) = (true, true);
        }
        let encode = || {
            let filter = filter.into();
            let stored = StoredSubscription {
                filter,
                options,
                id,
            };
            stored.arguments(&key)
        };
        // The arguments of the others can have the filter.
        let arguments = if place.is_none() && scope.shared.mapping == TopicMapping::Swap {
            common.take_if(|(known, _)| *known != options);
            Arc::clone(&common.get_or_insert_with(|| (options, encode())).1)
        } else {
            encode()
        };
        Ok(MqttSubscription {
            arguments,
            key,
            stored: SubscriptionTerms { options, id },
            is_permitted: true,
        })
    }

    fn binding_changes(
        &self,
        queue: &Arc<str>,
        pending: &mut PendingFilters,
        scope: &mut MqttScope<'_, '_>,
    ) -> Vec<TopologyChange> {
        let (shared, mut changes) = (&mut *scope.shared, Vec::new());
        if self.queue.is_none() && !pending.added.is_empty() {
            let pending_max =
                Some(u64::from(shared.settings.mqtt.max_pending)).filter(|max| *max > 0);
            changes.push(TopologyChange::DeclareQueue(QueueSpec {
                declared_by: Some(self.user_id()),
                ..volatile_session(&self.client_id, self.session, pending_max)
            }));
        }
        for added in pending.added.values() {
            if let Some(place) = added.place(shared.mapping) {
                changes.extend(place.declarations(&shared.exchange));
                shared
                    .groups
                    .join((self.namespace, Arc::clone(&place.queue)));
                pending.joined.push(place.queue);
            }
            changes.push(bind(&shared.exchange, queue, &added.key, &added.arguments));
            let replaced = self.filters.with_key(&added.key).iter();
            let replaced = replaced.filter(|it| it.arguments != added.arguments);
            changes.extend(replaced.map(|it| unbind(&shared.exchange, queue, it)));
        }
        changes
    }

    pub fn unsubscribe(
        &mut self,
        packet: &MqttUnsubscribe<'_>,
        scope: &mut MqttScope<'_, '_>,
    ) -> Result<(), MqttFault> {
        let (queue, mapping): (Arc<str>, _) =
            (session_queue(&self.client_id).into(), scope.shared.mapping);
        let mut pending = PendingFilters {
            is_unsubscribe: true,
            ..self.begin_slice(packet.id, packet.filters, scope)?
        };
        let mut changes = Vec::new();
        for filter in packet.filters.skip(pending.first).take(FILTER_SLICE) {
            let key = key_of(filter, SharedPlace::of(filter, mapping).as_ref(), mapping);
            let known = self.filters.with_key(&key);
            let reason = if !known.is_empty() && pending.removed.insert(key) {
                changes.extend(
                    known
                        .iter()
                        .map(|it| unbind(&scope.shared.exchange, &queue, it)),
                );
                MqttReason::SUCCESS
            } else {
                MqttReason::NO_SUBSCRIPTION_EXISTED
            };
            pending.reasons.push(reason.0);
        }
        self.request_change(changes, pending, scope).map(drop)
    }

    /// Returns whether the broker has got a change. Otherwise the packet is answered.
    fn request_change(
        &mut self,
        changes: Vec<TopologyChange>,
        mut pending: PendingFilters,
        scope: &mut MqttScope<'_, '_>,
    ) -> Result<bool, MqttFault> {
        if !changes.is_empty() {
            let is_unbind = |it: &&TopologyChange| matches!(it, TopologyChange::Unbind { .. });
            pending.unbinds = changes.iter().filter(is_unbind).count();
            let command = Command::change_all(MqttToken::Change.into(), self.namespace, changes);
            match self.request(command, scope) {
                Ok(()) => {
                    self.pending = Some(Box::new(pending));
                    return Ok(true);
                }
                Err(fault) => pending.refuse_all(fault),
            }
        }
        self.answer_filters(pending, scope).map(|()| false)
    }

    pub fn filters_changed(
        &mut self,
        refusal: Option<Refusal>,
        scope: &mut MqttScope<'_, '_>,
    ) -> Result<(), MqttFault> {
        let mut pending = *self.pending.take().expect("a change is awaited");
        if let Some(refusal) = refusal {
            pending.refuse_all(refusal.into());
        }
        self.answer_filters(pending, scope)
    }

    /// MQTT cannot tell a client that one subscription has ended. It reads the others again with its next CONNECT.
    pub fn binding_removed(&mut self) -> Result<(), MqttFault> {
        let pending = self.pending.as_mut().filter(|it| it.unbinds > 0);
        pending.ok_or_else(subscription_deleted)?.unbinds -= 1;
        Ok(())
    }

    fn watch_binding(
        &self,
        key: &Arc<str>,
        scope: &mut MqttScope<'_, '_>,
    ) -> Result<(), MqttFault> {
        let (topology, exchange) = (
            scope.cx.topology,
            scope.cx.names.address(&scope.shared.exchange),
        );
        let binding = exchange.zip(self.queue).and_then(|(exchange, queue)| {
            topology.binding_with_key(exchange.id, BindingTarget::Queue(queue), key)
        });
        let binding = binding.ok_or_else(subscription_deleted)?;
        scope.shared.bindings.watch(binding.id, self.session);
        Ok(())
    }

    fn answer_filters(
        &mut self,
        mut pending: PendingFilters,
        scope: &mut MqttScope<'_, '_>,
    ) -> Result<(), MqttFault> {
        pending.leave_groups(self.namespace, &mut scope.shared.groups);
        // UNSUBACK of 3.x cannot say that the subscriptions stay.
        let is_mute = pending.is_unsubscribe && self.version() < MqttVersion::V5;
        if let Some(fault) = pending.refusal.take_if(|_| is_mute) {
            return Err(fault);
        }
        let (before, keys) = (
            self.filters.count(),
            Vec::from_iter(pending.added.keys().cloned()),
        );
        for key in &pending.removed {
            self.leave_share(key, scope);
        }
        self.filters.change(&pending.removed, pending.added);
        self.charge_filters(scope);
        let total = &mut scope.shared.counters.subscriptions;
        *total = *total + self.filters.count() as u64 - before as u64;
        if self.queue.is_none() && !keys.is_empty() {
            self.attach_new_session(scope)?;
        }
        for key in &keys {
            self.watch_binding(key, scope)?;
            self.follow_share(key, scope)?;
        }
        if !keys.is_empty() {
            self.watch_statistics(&keys, scope);
        }
        if self.has_further_slice {
            self.earlier_slices = Some(Box::new(PendingFilters {
                reasons: pending.reasons,
                refusal: pending.refusal,
                ..PendingFilters::default()
            }));
            return Ok(());
        }

        let text = pending
            .refusal
            .as_ref()
            .filter(|_| self.terms.wants_problems);
        let (text, mut buffer) = (
            text.map(|it| MqttProperty::ReasonString(&it.text)),
            Vec::new(),
        );
        let answer = MqttSubAck {
            id: pending.id,
            properties: MqttProperties::write(text, &mut buffer),
            reasons: &pending.reasons,
        };
        match pending.is_unsubscribe {
            true => self.send_required(&MqttPacket::UnsubAck(answer), scope)?,
            false => self.send_required(&MqttPacket::SubAck(answer), scope)?,
        }
        let is_forbidden = pending.reasons.contains(&MqttReason::NOT_AUTHORIZED.0);
        match is_forbidden && scope.shared.settings.mqtt.disconnect_on_unauthorized {
            true => Err(MqttFault::forbidden("a subscription is forbidden")),
            false => Ok(()),
        }
    }

    /// Consumes the queue of the subscription with this key, if it is a shared one.
    pub fn follow_share(
        &mut self,
        key: &str,
        scope: &mut MqttScope<'_, '_>,
    ) -> Result<(), MqttFault> {
        let Some(subscription) = self.filters.with_key(key).first() else {
            return Ok(());
        };
        let Some(place) = subscription.permitted_place(scope.shared.mapping) else {
            return Ok(());
        };
        let text = "the queue of a shared subscription is deleted";
        let queue = scope.cx.names.queue(&place.queue);
        let queue = queue.ok_or(MqttFault::new(MqttReason::ADMINISTRATIVE_ACTION, text))?;
        let binding = place.binding(scope).ok_or_else(subscription_deleted)?;
        scope.shared.bindings.watch_share(binding, queue.id);
        let terms = Some(Box::new(ShareTerms {
            key: place.key,
            options: subscription.stored.options,
            id: subscription.stored.id,
        }));
        match self.feeds.of(queue.id) {
            Some(feed) => feed.share = terms,
            None => self.attach(queue.id, terms, scope)?,
        }
        Ok(())
    }

    fn leave_share(&mut self, key: &str, scope: &mut MqttScope<'_, '_>) {
        let subscription = self.filters.with_key(key).first();
        let place = subscription.and_then(|it| it.place(scope.shared.mapping));
        if let Some(queue) = place.and_then(|place| scope.cx.names.queue(&place.queue)) {
            self.detach(queue.id, scope);
        }
    }

    fn audit(&self, queue: &str, filter: &str, fault: &MqttFault, scope: &mut MqttScope<'_, '_>) {
        let filter = String::from_iter(filter.chars().take(255));
        let change = RefusedChange {
            kind: ChangeKind::Bind,
            name: binding_name(&scope.shared.exchange, queue, &filter),
            reason: fault.text.to_string(),
        };
        scope.cx.connections.change_refused(self.session, change);
    }
}
