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
use gateway::access::Action;
use gateway::guard::SessionCommand;
use jms::{ConsumerKey, check_own_temporary};
use openwire::{ConsumerId, ConsumerInfo, DestinationKind, ExceptionClass};

use super::attachments::{AttachmentSource, QueueAttachments};
use super::consumer::{OpenwireConsumer, PendingConsumer};
use super::dispatched::DispatchedMessages;
use super::earlier_copies::EarlierCopies;
use super::requeue::LastDelivered;
use super::selection::{ConsumerSources, apply_options, filter};
use super::window::PrefetchWindow;
use crate::advisory::messages::ConsumerAdvisories;
use crate::connection::input::CommandProgress;
use crate::connection::{OpenwireConnection, OpenwireScope};
use crate::wire::token::OpenwireToken;

/// What a new consumer attaches to, and its place in the share of its user.
struct FoundSources {
    queues: Vec<(QueueId, DestinationName)>,
    subscribed: Option<(QueueId, AckMode)>,
    claim: ShareClaim,
}

impl OpenwireConnection {
    pub fn open_consumer(
        &mut self,
        mut info: ConsumerInfo,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<CommandProgress, OpenwireError> {
        let id = info
            .consumer_id
            .clone()
            .ok_or_else(|| OpenwireError::jms("Consumer ID is null"))?;
        let key = (id.session_id, id.value);
        self.sessions.check_open(&id.session(), "consumer")?;
        if self.consumers.contains(key) {
            self.respond(info.base, scope);
            return Ok(CommandProgress::Done);
        }
        self.consumers.check_room()?;
        let destination = info.destination.as_ref().ok_or_else(|| {
            OpenwireError::new(
                ExceptionClass::InvalidDestination,
                "No destination specified.",
            )
        })?;
        let (places, options) = split_composite(destination)?;
        apply_options(&options, &mut info);
        let filter = filter(self, &info)?;
        for place in places.iter().filter(|place| !place.is_advisory()) {
            self.client
                .authorize(Action::Read, place, "read from", scope.cx)?;
        }
        for place in &places {
            if place.is_advisory() {
                self.client
                    .check_entries(Action::Read, place, "read from")?;
            } else if !place.is_wildcard() {
                self.authorize_first_use(place, scope)?;
            }
        }
        let wanted = ConsumerSources::by_kind(places);
        let is_durable = info.subscription_name.is_some();
        if is_durable {
            // A bridge identifies the subscription by it. Old clients send none.
            info.client_id = self.client.client_id().cloned();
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
        for place in &wanted.queues {
            if self.prepare_queue(place, scope)? == CommandProgress::Retry {
                return Ok(CommandProgress::Retry);
            }
        }
        // A browser must see everything that this connection sent before it.
        if info.browser && self.waiting.must_synchronize(key) {
            let token = self.barrier(OpenwireToken::Retry, 0);
            scope
                .cx
                .commands
                .push(self.session, SessionCommand::Barrier { token });
            return Ok(CommandProgress::Retry);
        }
        self.waiting.synchronized();
        let (shares, user) = (&scope.jms.consumer_shares, self.client.user());
        let claim = shares.claim_consumer(&user)?;
        let queues = wanted.matching_queues(self.client.rights(), scope.cx);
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
        }
        let found = FoundSources {
            queues,
            subscribed,
            claim,
        };
        self.attach_consumer(id, info, filter, wanted, found, scope)?;
        Ok(CommandProgress::Done)
    }

    /// Creates a queue when it is first consumed.
    fn prepare_queue(
        &mut self,
        place: &DestinationName,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<CommandProgress, OpenwireError> {
        if place.kind == DestinationKind::TempQueue {
            return check_own_temporary(place, self.session, scope.cx)
                .map(|()| CommandProgress::Done);
        }
        match place.missing_queue(scope.cx.names) {
            // A wildcard below a virtual topic also names a queue, which gets the messages of
            // all matching topics.
            Some(name) if !place.is_wildcard() || scope.cx.topology.subscribes_by_name(&name) => {
                self.authorize_first_use(place, scope)?;
                self.create_queue(&name, scope)?;
                Ok(CommandProgress::Retry)
            }
            Some(_) | None => Ok(CommandProgress::Done),
        }
    }

    /// Attaches the consumer; all resources exist.
    fn attach_consumer(
        &mut self,
        id: ConsumerId,
        info: ConsumerInfo,
        filter: Option<Arc<Predicate>>,
        wanted: ConsumerSources,
        found: FoundSources,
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
        let has_earlier = self.client.info().failover_reconnect;
        let earlier = has_earlier.then(|| EarlierCopies::new(scope.shared.sequence.last()));
        let consumer = OpenwireConsumer {
            window: PrefetchWindow::new(info.prefetch_size),
            dispatched: DispatchedMessages::new(holds && !info.browser, earlier),
            receives_advisories: !wanted.advisories.is_empty(),
            id,
            info: Box::new(info),
            attachments: QueueAttachments::new(followed.collect(), wanted.shares_window()),
            filter,
            touched: false,
            opening: Some(PendingConsumer::new(base)),
            counters: DeliveryCounters::default(),
            has_exclusive_queue: false,
            advisories: ConsumerAdvisories::default(),
            has_missed_queue: false,
            _claim: found.claim,
        };
        let mode = consumer.queue_ack_mode();
        self.consumers.add(key, consumer);
        if !wanted.advisories.is_empty() {
            self.watch(key, &wanted.advisories, scope);
        }
        let queues = found.queues.into_iter();
        let queues = queues
            .map(|(queue, place)| (queue, AttachmentSource::Queue(place.destination()), mode));
        let topics =
            subscribed.map(|(queue, mode)| (queue, AttachmentSource::Topic { last: None }, mode));
        for (queue, source, mode) in queues.chain(topics) {
            if let Err(failure) = self.attach(key, queue, source, mode, scope) {
                self.close_consumer(key, LastDelivered::Nothing, scope);
                return Err(failure);
            }
        }
        if has_wildcard {
            scope.shared.followers.insert((self.session, key));
        }
        let waits = self
            .consumers
            .get(key)
            .and_then(|consumer| consumer.opening.as_ref())
            .is_some_and(PendingConsumer::is_waiting);
        if waits {
            // One barrier for all attachments; the last answer removes it.
            self.waiting.add_barrier();
        } else {
            self.consumer_opened(key, scope);
        }
        Ok(())
    }

    /// Handles the answer to one attachment.
    pub fn attached(
        &mut self,
        attached: Attached,
        refusal: Option<Refusal>,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        let Some(key) = self.consumers.key_of(attached) else {
            if refusal.is_some() {
                self.browser_finished(attached, scope);
            }
            return;
        };
        let client = self
            .client
            .client_id()
            .map(|id| id.to_str().into_owned())
            .unwrap_or_default();
        if refusal.is_some() {
            self.consumers.detach(attached);
            self.consumers.forget(attached);
        }
        let Some(consumer) = self.consumers.get_mut(key) else {
            return;
        };
        let Some(opening) = &mut consumer.opening else {
            return;
        };
        let error = refusal.map(|refusal| {
            let name = consumer.info.subscription_name.as_ref();
            let name = name.map(|name| name.to_str());
            let during = match &name {
                Some(name) => RefusedOperation::Subscribing {
                    client: &client,
                    name,
                },
                None => RefusedOperation::Other,
            };
            OpenwireError::of(&refusal, during)
        });
        opening.answered(error);
        if !opening.is_waiting() {
            self.consumer_opened(key, scope);
            self.barrier_removed(scope);
        }
    }

    /// All attachments are answered: respond to the client.
    fn consumer_opened(&mut self, key: ConsumerKey, scope: &mut OpenwireScope<'_, '_>) {
        let Some(consumer) = self.consumers.get_mut(key) else {
            return;
        };
        let Some(opening) = &mut consumer.opening else {
            return;
        };
        match opening.finish() {
            (base, Err(failure)) => {
                self.close_consumer(key, LastDelivered::Nothing, scope);
                self.fail(base, &failure, scope);
            }
            (base, Ok(())) => {
                consumer.opening = None;
                let info = consumer.info.clone();
                self.advise_consumer_opened(&info, scope);
                self.recover(key, scope);
                self.consumers.touch(key);
                self.respond(base, scope);
            }
        }
    }
}
