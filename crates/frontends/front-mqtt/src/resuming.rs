//! Reads a stored session for its new connection: the bookmarks of its queue, and then its subscriptions.
//!
//! A session can have 65,535 subscriptions, so they are read in slices, as the connection's turns allow. Nothing here
//! is refused for lack of memory: the consumers of shared subscriptions wait until there is room for them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use broker::command_batch::Command;
use broker::event::CommandAnswer;
use broker::id::{BindingId, QueueId};
use broker::queue_bookmarks::{BookmarkQuery, LISTED_MAX};
use broker::refusal::Refusal;
use broker::topology::{Binding, BindingTarget, Queue, TopologyChange};
use broker::work::cost;
use declarations::mqtt_sessions::{expiry_change, expiry_s_of, idle_ms_of};
use gateway::guard::MqttSessionUse;
use mqtt::{MqttReason, RetainHandling};

use crate::connection::MqttConnection;
use crate::deliver::RetainedLabel;
use crate::fault::MqttFault;
use crate::limits::FILTER_SLICE;
use crate::retained::{mark_in, mark_of};
use crate::shared::MqttScope;
use crate::subscriptions::{MqttSubscription, SessionFilters};
use crate::token::MqttToken;

/// So many bindings are read before the connection looks whether its turn is over.
const BINDING_SLICE: usize = 128;
/// The consumer of a shared subscription, here and in the broker, without its filter.
const SHARE_BYTES: usize = 1024;

/// What is known so far of a session that is resumed.
#[derive(Default)]
pub(crate) struct Resumption {
    /// The [marks](crate::retained) for which this lead copies retained messages.
    running: BTreeSet<u16>,
    /// The marks of earlier leads.
    interrupted: BTreeSet<u16>,
    /// The bindings that are not read yet; `None` while the bookmarks are read.
    unread: Option<Vec<Arc<Binding>>>,
    read: BTreeMap<(Arc<str>, BindingId), MqttSubscription>,
    /// CONNACK waits for them.
    changes: Vec<TopologyChange>,
}

impl MqttConnection {
    /// The consumer has no credit yet, and keeps the queue from expiring.
    pub fn resume(
        &mut self,
        queue: &Queue,
        scope: &mut MqttScope<'_, '_>,
    ) -> Result<(), MqttFault> {
        self.attach(queue.id, None, scope)?;
        self.queue = Some(queue.id);
        let mut changes = Vec::new();
        if (self.rights.check_session(MqttSessionUse::Discard, scope.cx)).is_err() {
            self.terms.expiry_s = expiry_s_of(&queue.spec);
        } else if queue.spec.options.idle_ms != idle_ms_of(self.terms.expiry_s)
            || scope.shared.settings.is_outdated(&queue.spec)
        {
            let spec = scope.shared.settings.applied_to(queue.spec.clone());
            changes.push(expiry_change(&spec, self.terms.expiry_s));
        }
        *self.resumption() = Some(Resumption {
            running: scope.shared.copies.marks_of(queue.id).collect(),
            changes,
            ..Resumption::default()
        });
        self.read_bookmarks(queue.id, None, scope)
    }

    fn resumption(&mut self) -> &mut Option<Resumption> {
        &mut self.hello.as_mut().expect("CONNACK is not sent").resumption
    }

    pub fn subscriptions_so_far(&self) -> impl Iterator<Item = &MqttSubscription> {
        let resumption = self.hello.as_ref().and_then(|it| it.resumption.as_ref());
        resumption.into_iter().flat_map(|it| it.read.values())
    }

    fn read_bookmarks(
        &self,
        queue: QueueId,
        after: Option<Arc<str>>,
        scope: &mut MqttScope<'_, '_>,
    ) -> Result<(), MqttFault> {
        let (token, query) = (MqttToken::Bookmarks.into(), BookmarkQuery::After(after));
        let read = Command::ReadQueueBookmarks {
            token,
            queue,
            query,
        };
        self.request(read, scope)
    }

    pub fn bookmarks_read(
        &mut self,
        result: Result<CommandAnswer, Refusal>,
        scope: &mut MqttScope<'_, '_>,
    ) -> Result<(), MqttFault> {
        let queue = self.queue.expect("only a resumed session is read");
        let bookmarks = match result {
            Ok(CommandAnswer::QueueBookmarks(bookmarks)) => bookmarks,
            Ok(_) | Err(Refusal::NotFound { .. }) => return self.open_again(scope),
            Err(refusal) => return Err(refusal.into()),
        };
        for (name, value) in &bookmarks {
            self.incoming.restore(name);
            self.outgoing.restore(name, *value);
        }
        let resumption = self.resumption().as_mut().expect("it is resumed");
        let marks = bookmarks.iter().filter_map(|(name, _)| mark_in(name));
        (resumption.interrupted).extend(marks.filter(|it| !resumption.running.contains(it)));
        if let Some((last, _)) = bookmarks.get(LISTED_MAX - 1) {
            return self.read_bookmarks(queue, Some(Arc::clone(last)), scope);
        }
        let (topology, exchange) = (scope.cx.topology, &scope.shared.exchange);
        let exchange = scope.cx.names.address(exchange).map(|it| it.id);
        let mut bindings = topology.bindings_to(BindingTarget::Queue(queue));
        (topology.work()).charge(bindings.len() as u64 * cost::INDEX_STEP);
        bindings.retain(|it| Some(it.spec.source) == exchange);
        resumption.unread = Some(bindings);
        self.read_subscriptions(scope)
    }

    /// Goes on until the turn is over. It does nothing unless the subscriptions are being read.
    #[cold]
    pub fn read_subscriptions(&mut self, scope: &mut MqttScope<'_, '_>) -> Result<(), MqttFault> {
        let Some(mut resumption) = self.resumption().take_if(|it| it.unread.is_some()) else {
            return Ok(());
        };
        let mut unread = resumption.unread.take().unwrap_or_default();
        while !unread.is_empty() {
            let first = unread.len().saturating_sub(BINDING_SLICE);
            // The connection is read again when the backend has answered.
            if self.bindings_must_wait(&unread[first..], scope) {
                break;
            }
            self.read_slice(&unread[first..], &mut resumption, scope)?;
            unread.truncate(first);
            if !unread.is_empty() && scope.cx.is_turn_over() {
                scope.cx.continue_later(self.session, self.rights.user());
                break;
            }
        }
        if unread.is_empty() {
            return self.subscriptions_read(resumption, scope);
        }
        resumption.unread = Some(unread);
        *self.resumption() = Some(resumption);
        Ok(())
    }

    fn read_slice(
        &self,
        bindings: &[Arc<Binding>],
        resumption: &mut Resumption,
        scope: &mut MqttScope<'_, '_>,
    ) -> Result<(), MqttFault> {
        self.check_decided(scope)?;
        let (topology, mut copies) = (scope.cx.topology, Vec::new());
        for binding in bindings
            .iter()
            .filter(|it| topology.binding(it.id).is_some())
        {
            scope.shared.bindings.watch(binding.id, self.session);
            let it = MqttSubscription::of(&binding.spec, &self.rights, scope);
            // An operator may have deleted the queue of a shared subscription, or its binding.
            if let Some(place) = it.permitted_place(scope.shared.mapping)
                && place.binding(scope).is_none()
            {
                (resumption.changes).extend(place.declarations(&scope.shared.exchange));
            }
            if !resumption.interrupted.is_empty()
                && resumption.interrupted.contains(&mark_of(&it.key))
                && it.stored.options.retain_handling != RetainHandling::Never
                && it.is_permitted
                && !it.is_shared()
                && scope.shared.settings.mqtt.retain_available
            {
                copies.push((Arc::clone(&it.key), RetainedLabel::encode(&it)));
            }
            (resumption.read).insert((Arc::clone(&it.key), binding.id), it);
        }
        self.copy_retained(copies, scope)
    }

    /// The messages of a subscription that counts as refused would be dropped.
    pub fn check_decided(&self, scope: &MqttScope<'_, '_>) -> Result<(), MqttFault> {
        if self.rights.lacks_answers(scope.cx) {
            let text = "the rights for the session could not be decided";
            return Err(MqttFault::new(MqttReason::SERVER_UNAVAILABLE, text));
        }
        Ok(())
    }

    fn subscriptions_read(
        &mut self,
        resumption: Resumption,
        scope: &mut MqttScope<'_, '_>,
    ) -> Result<(), MqttFault> {
        let queue = self.queue.expect("only a resumed session is read");
        for mark in resumption.interrupted {
            scope.shared.copies.adopt(queue, mark);
        }
        let mut sorted = Vec::with_capacity(resumption.read.len());
        sorted.extend(resumption.read.into_values());
        self.filters = SessionFilters::of_sorted(sorted);
        self.charge_filters(scope);
        if resumption.changes.is_empty() || scope.cx.topology.queue_by_id(queue).is_none() {
            return self.finish_resuming(queue, scope);
        }
        let (token, changes) = (MqttToken::Change.into(), resumption.changes);
        self.request(Command::change_all(token, self.namespace, changes), scope)
    }

    /// Must follow each change of the subscriptions.
    pub fn charge_filters(&mut self, scope: &MqttScope<'_, '_>) {
        if let Some(user) = self.durable_queue().and(self.rights.user()) {
            let (account, namespace) = (scope.cx.topology.memory(), self.namespace);
            (self.filters).charge_as_stored(|| account.holder(user.id(), namespace));
        }
    }

    pub fn finish_resuming(
        &mut self,
        queue: QueueId,
        scope: &mut MqttScope<'_, '_>,
    ) -> Result<(), MqttFault> {
        if scope.cx.topology.queue_by_id(queue).is_none() {
            return self.open_again(scope);
        }
        let shared = self.filters.shared().iter().rev();
        self.feeds.postponed = shared.map(|it| Arc::clone(&it.key)).collect();
        self.follow_postponed_shares(scope)?;
        self.accept(true, scope);
        self.resume_deliveries(queue, scope);
        Ok(())
    }

    /// Consumes the queues of a slice of the shared subscriptions. The others follow with the next check of the pace.
    pub fn follow_postponed_shares(
        &mut self,
        scope: &mut MqttScope<'_, '_>,
    ) -> Result<(), MqttFault> {
        let first = self.feeds.postponed.len().saturating_sub(FILTER_SLICE);
        let keys = self.feeds.postponed[first..].to_vec();
        if keys.is_empty() {
            return Ok(());
        }
        if !self.shares_must_wait(&keys, scope) {
            for key in keys.iter().rev() {
                let subscription = self.filters.with_key(key).first();
                let bytes = subscription.map(|it| SHARE_BYTES + it.arguments.len());
                if bytes.is_some_and(|it| scope.cx.admit_memory(self.session, it).is_err()) {
                    break;
                }
                self.follow_share(key, scope)?;
                self.feeds.postponed.pop();
            }
        }
        if self.feeds.postponed.is_empty() {
            self.feeds.postponed = Vec::new();
        } else {
            self.check_pace_later(scope);
        }
        Ok(())
    }
}
