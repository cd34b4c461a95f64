//! Opens consumers: checks the request, creates missing resources, attaches the consumer, and
//! responds when all of it is done.

use std::sync::Arc;

use broker::command_batch::AckMode;
use broker::counters::DeliveryCounters;
use broker::filter::Predicate;
use broker::id::{ConsumerId as Attached, QueueId};
use broker::refusal::Refusal;
use broker::topology::Pattern;
use broker::user_shares::ShareClaim;
use declarations::activemq::destination::{DestinationName, pattern, split_composite};
use declarations::activemq::error::{OpenwireError, RefusedOperation};
use jms::{Advisory, ConsumerKey, ConsumerSources, apply_options, consumer_filter};
use openwire::{ConsumerId, ConsumerInfo, DestinationKind};

use super::ack_watch::AckWatch;
use super::attachments::{AttachmentSource, QueueAttachments};
use super::consumer::{OpenwireConsumer, PendingConsumer};
use super::consumers::OpenwireConsumers;
use super::dispatched::DispatchedMessages;
use super::earlier_copies::EarlierCopies;
use super::policy_prefetch::PolicyPrefetch;
use super::requeue::LastDelivered;
use super::window::PrefetchWindow;
use crate::advisory::announced;
use crate::advisory::messages::ConsumerAdvisories;
use crate::connection::client::OpenwireClientInfo;
use crate::connection::commands::{no_destination, required};
use crate::destination::retained_messages::RetainedRecovery;
use crate::network::Forwarder;
use crate::produce::sessions::OpenwireSessions;
use crate::wire::scope::OpenwireScope;
use crate::wire::token::OpenwireToken;
use crate::wire::waiting::{CommandProgress, CommandResult};

/// What a new consumer attaches to, and its place in the share of its user.
struct FoundSources {
    queues: Vec<(QueueId, DestinationName)>,
    subscribed: Option<(QueueId, AckMode)>,
    claim: ShareClaim,
    prefetch: PolicyPrefetch,
}

impl OpenwireConsumers {
    pub fn open_consumer(
        &mut self,
        mut info: ConsumerInfo,
        sessions: &OpenwireSessions,
        forwarder: Option<&Forwarder>,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> CommandResult {
        let retained = self.retained.take();
        let id = required(&info.consumer_id, "Consumer")?.clone();
        let key = (id.session_id, id.value);
        sessions.check_open(&id.session(), "consumer")?;
        if self.contains(key) {
            return scope.complete(info.base);
        }
        self.check_room()?;
        let destination = info.destination.as_ref().ok_or_else(no_destination)?;
        let (places, options) = split_composite(destination)?;
        apply_options(&options, &mut info);
        let prefetch = PolicyPrefetch::of(&info, info.prefetch_size, scope);
        info.prefetch_size = prefetch.size;
        let filter = consumer_filter(
            &scope.client.connection_id().value.to_str(),
            &info,
            scope.cx.topology.work(),
        )?;
        (scope.jms).authorize_consumer(&places, scope.client.rights(), scope.cx)?;
        let mut wanted = ConsumerSources::by_kind(places);
        let is_durable = info.subscription_name.is_some();
        if is_durable {
            // A bridge identifies the subscription by it. Old clients send none.
            info.client_id = scope.client.client_id().cloned();
        }
        if is_durable && (!wanted.advisories.is_empty() || !wanted.queues.is_empty()) {
            let what = match wanted.queues.is_empty() {
                true => "an advisory Topic",
                false => "a queue",
            };
            return Err(OpenwireError::jms(format!(
                "Cannot create a durable subscription for {what}"
            )));
        }
        // Clients send to a temporary destination only while they know of it, and bridges need all advisories.
        if !scope.shared.settings.openwire.advisory_support && scope.wire.network.is_none() {
            let is_needed = |place: &DestinationName| Advisory::is_temporaries_topic(&place.name);
            wanted.advisories.retain(is_needed);
        }
        for place in &wanted.queues {
            let (session, rights) = (scope.session, scope.client.rights());
            if let Some(name) = scope
                .jms
                .queue_to_create(place, session, rights, scope.cx)?
            {
                return scope.create_queue(&name);
            }
        }
        // A browser must see everything that this connection sent before it.
        if info.browser && scope.wire.waiting.must_synchronize(key) {
            scope.await_earlier(OpenwireToken::Retry);
            return Ok(CommandProgress::Retry);
        }
        scope.wire.waiting.synchronized();
        let (shares, user) = (&scope.jms.consumer_shares, scope.client.user());
        let claim = shares.claim_consumer(&user)?;
        let queues = wanted.matching_queues(scope.client.rights(), scope.cx);
        if wanted.shares_window() {
            let added = queues.len() + usize::from(!wanted.topics.is_empty());
            shares.check_wildcard_room(&user, 0, added)?;
        }
        // A composite does not create topics.
        if let ([place], true) = (&*wanted.topics, wanted.queues.is_empty()) {
            self.register_topic(place, scope);
        }
        let mut subscribed = None;
        if !wanted.topics.is_empty() {
            subscribed = self.prepare_subscription(key, &info, &wanted, filter.clone(), scope)?;
            if subscribed.is_none() {
                return Ok(CommandProgress::Retry);
            }
            // After the binding, so that a message is retained by now or reaches the subscription.
            let mut retained = (retained.filter(|it| it.key == key))
                .or_else(|| RetainedRecovery::of(key, &info, &wanted.topics, &filter, scope));
            let is_complete = (retained.as_mut()).map_or(Ok(true), |it| it.is_complete(scope))?;
            self.retained = retained;
            if !is_complete {
                return Ok(CommandProgress::Retry);
            }
        }
        // A STOMP client expects its RECEIPT before replayed advisories. Without attachments, nothing can fail.
        if scope.wire.stomp.is_some() && queues.is_empty() && subscribed.is_none() {
            scope.respond(std::mem::take(&mut info.base));
        }
        let found = FoundSources {
            queues,
            subscribed,
            claim,
            prefetch,
        };
        self.attach_consumer(id, info, filter, wanted, found, sessions, forwarder, scope)?;
        Ok(CommandProgress::Done)
    }

    /// Attaches the consumer; all resources exist.
    fn attach_consumer(
        &mut self,
        id: ConsumerId,
        info: ConsumerInfo,
        filter: Option<Arc<Predicate>>,
        wanted: ConsumerSources,
        found: FoundSources,
        sessions: &OpenwireSessions,
        forwarder: Option<&Forwarder>,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<(), OpenwireError> {
        let key = (id.session_id, id.value);
        let (base, subscribed) = (info.base, found.subscribed);
        let queues = wanted.queues.iter();
        let followed = queues.filter(|place| place.kind == DestinationKind::Queue);
        let followed = followed.map(|place| Pattern::new(pattern(&place.name)));
        let has_wildcard = wanted.queues.iter().any(DestinationName::is_wildcard);
        let holds = !wanted.queues.is_empty()
            || subscribed.is_some_and(|(_, mode)| mode == AckMode::Manual);
        // After a failover, the client may name messages of its earlier connection.
        let has_earlier = scope.client.info().failover_reconnect;
        let earlier = has_earlier.then(|| EarlierCopies::new(scope.shared.sequence.last()));
        let attachments = match info.browser && wanted.shares_window() {
            true => QueueAttachments::browsed_in_turn(),
            false => QueueAttachments::new(followed.collect(), wanted.shares_window()),
        };
        found.prefetch.announce(&info, scope);
        let policy = found.prefetch.policy;
        let slow_ack = policy.slow_ack.filter(|_| !info.browser);
        let window = if policy.has_fixed_window {
            PrefetchWindow::fixed(info.prefetch_size)
        } else {
            PrefetchWindow::new(info.prefetch_size)
        };
        let consumer = OpenwireConsumer {
            window,
            dispatched: DispatchedMessages::new(holds && !info.browser, earlier),
            receives_advisories: !wanted.advisories.is_empty(),
            id,
            info: Box::new(info),
            attachments,
            filter,
            touched: false,
            opening: Some(PendingConsumer::new(base)),
            counters: DeliveryCounters::default(),
            has_exclusive_queue: false,
            advisories: ConsumerAdvisories::default(),
            has_missed_queue: false,
            ack_watch: slow_ack.map(|it| Box::new(AckWatch::start(it, scope))),
            _claim: found.claim,
        };
        let mode = consumer.queue_ack_mode();
        self.add(key, consumer);
        if !wanted.advisories.is_empty() {
            self.watch(key, &wanted.advisories, sessions, forwarder, scope);
        }
        let queues = found.queues.into_iter();
        let queues = queues
            .map(|(queue, place)| (queue, AttachmentSource::Queue(place.destination()), mode));
        let topics =
            subscribed.map(|(queue, mode)| (queue, AttachmentSource::Topic { last: None }, mode));
        for (queue, source, mode) in queues.chain(topics) {
            if let Err(failure) = self.attach(key, queue, source, mode, scope) {
                self.retained = None;
                self.close(key, LastDelivered::Nothing, scope);
                return Err(failure);
            }
        }
        if has_wildcard {
            scope.vhost.followers.insert((scope.session, key));
        }
        let opening = self.get(key).and_then(|it| it.opening.as_ref());
        if opening.is_some_and(PendingConsumer::is_waiting) {
            // One barrier for all attachments; the last answer removes it.
            scope.wire.waiting.add_barrier();
        } else {
            self.consumer_opened(key, scope);
        }
        Ok(())
    }

    /// Handles the answer to one attachment. Returns whether it was the last one that a command has waited for.
    pub fn attached(
        &mut self,
        attached: Attached,
        refusal: Option<Refusal>,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> bool {
        let Some(key) = self.key_of(attached) else {
            if refusal.is_some() {
                self.browser_finished(attached, scope);
            }
            return false;
        };
        if refusal.is_some() {
            self.detach(attached);
            self.forget(attached);
        }
        let Some(OpenwireConsumer {
            opening: Some(opening),
            info,
            ..
        }) = self.get_mut(key)
        else {
            return false;
        };
        opening.answered(refusal.map(|it| subscribing_error(&it, scope.client, info)));
        let is_last = !opening.is_waiting();
        if is_last {
            self.consumer_opened(key, scope);
        }
        is_last
    }

    /// All attachments are answered: respond to the client.
    fn consumer_opened(&mut self, key: ConsumerKey, scope: &mut OpenwireScope<'_, '_>) {
        let retained = self.retained.take_if(|it| it.key == key);
        let Some(consumer) = self.get_mut(key) else {
            return;
        };
        let Some(opening) = &mut consumer.opening else {
            return;
        };
        match opening.finish() {
            (base, Err(failure)) => {
                self.close(key, LastDelivered::Nothing, scope);
                scope.fail(base, &failure);
            }
            (mut base, Ok(())) => {
                consumer.opening = None;
                let info = consumer.info.clone();
                // A STOMP client expects its RECEIPT before retained messages.
                if scope.wire.stomp.is_some() {
                    scope.respond(std::mem::take(&mut base));
                }
                self.advise_consumer_opened(&info, announced(info.destination.as_ref()), scope);
                self.recover(key, retained, scope);
                self.touch(key);
                scope.respond(base);
            }
        }
    }
}

/// The error for a consumer that the broker has refused.
pub(crate) fn subscribing_error(
    refusal: &Refusal,
    client: &OpenwireClientInfo,
    info: &ConsumerInfo,
) -> OpenwireError {
    let Some(name) = &info.subscription_name else {
        return OpenwireError::of(refusal, RefusedOperation::Other);
    };
    let (client, name) = (&client.client_id_text(), &name.to_str());
    OpenwireError::of(refusal, RefusedOperation::Subscribing { client, name })
}
