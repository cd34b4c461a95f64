//! Attaches, resizes and closes open consumers.

use std::collections::BTreeMap;

use broker::command_batch::{AckMode, ConsumerOptions, StreamStart};
use broker::id::{ConsumerId as Attached, QueueId};
use declarations::activemq::destination::DestinationName;
use declarations::activemq::error::OpenwireError;
use gateway::guard::SessionCommand;
use jms::ConsumerKey;
use openwire::{BaseCommand, DestinationKind};

use super::attachments::{AttachmentSource, QueueAttachment};
use super::consumer::OpenwireConsumer;
use super::consumers::OpenwireConsumers;
use super::requeue::{LastDelivered, requeue};
use super::undecided::UndecidedNews;
use crate::advisory::messages::ConsumedOrder;
use crate::wire::scope::OpenwireScope;
use crate::wire::token::OpenwireToken;

impl OpenwireConsumers {
    /// Attaches a consumer to one more queue, if the user may read that and has room for it.
    pub fn attach(
        &mut self,
        key: ConsumerKey,
        queue: QueueId,
        source: AttachmentSource,
        mode: AckMode,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<(), OpenwireError> {
        let permit = scope.client.rights().permit_consumer(queue, scope.cx)?;
        let known = self.get(key).map(|consumer| &consumer.attachments);
        let Some(known) = known.filter(|known| known.accepts(queue)) else {
            return Ok(());
        };
        let shares = &scope.jms.consumer_shares;
        let claim = || shares.claim_wildcard_queue(&scope.client.user(), known.len());
        let claim = known.is_shared().then(claim).transpose()?;
        let attached = scope.cx.new_consumer();
        let Some(consumer) = self.get_mut(key) else {
            return Ok(());
        };
        // The binding of a subscription already filters.
        let filter = match source {
            AttachmentSource::Queue(_) => consumer.filter.clone(),
            AttachmentSource::Topic { .. } => None,
        };
        let mut exclusivity = consumer.exclusivity();
        let mut priority = i32::from(consumer.info.priority);
        if let AttachmentSource::Queue(queue) = &source
            && !consumer.info.browser
        {
            let policies = &scope.jms.settings.policies;
            let policy = policies.named(queue.kind, &queue.physical_name.to_str());
            if policy.is_exclusive {
                consumer.has_exclusive_queue = true;
                exclusivity = consumer.single_active();
            } else if !consumer.info.exclusive {
                priority = policy.dispatch.priority(consumer.info.priority, attached);
            }
        }
        if let Some(opening) = &mut consumer.opening {
            opening.add_attachment();
        }
        let stomp = scope.wire.stomp.as_ref();
        let is_automatic = stomp.is_some_and(|it| it.is_automatic(consumer.id.value));
        // DUPS_OK_ACKNOWLEDGE batches only in topics, and the client does not announce it.
        let may_batch = consumer.info.optimized_acknowledge
            || stomp.is_none() && matches!(source, AttachmentSource::Topic { .. });
        let part = QueueAttachment::new(attached, queue, source, mode, claim);
        let options = ConsumerOptions {
            ack_mode: match mode {
                AckMode::Manual if is_automatic => AckMode::OnSend,
                AckMode::Manual if may_batch => AckMode::Batched,
                mode => mode,
            },
            exclusivity,
            priority,
            filter,
            credit: self.add_attachment(key, part),
            start: StreamStart::Next,
            ack_timeout_ms: None,
        };
        let token = OpenwireToken::Attach.token(attached.0);
        let attach = permit.attach(token, attached, options);
        scope.push(attach);
        Ok(())
    }

    /// A new queue may match a consumer's wildcard or name.
    pub fn follow(
        &mut self,
        key: ConsumerKey,
        queue: QueueId,
        name: &str,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        if !scope.client.rights().is_asked() {
            self.follow_decided(key, queue, name, scope);
        } else if self.get(key).is_some_and(|it| it.attachments.follows(name))
            && let Err(failure) = self.decide_first(key, UndecidedNews::Queue(queue), scope)
        {
            self.report_missed(key, name, failure, scope);
        }
    }

    pub(super) fn follow_decided(
        &mut self,
        key: ConsumerKey,
        queue: QueueId,
        name: &str,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        let Some(consumer) = self.get(key) else {
            return;
        };
        // A wildcard stands for the queues that its user may read.
        if !consumer.attachments.follows(name) {
            return;
        }
        if !scope.client.rights().may_read_queue(queue, scope.cx) {
            if scope.client.rights().lacks_answers(scope.cx) {
                self.report_missed(key, name, jms::undecided(name), scope);
            } else if consumer.attachments.names(name) {
                let place = DestinationName::new(DestinationKind::Queue, name);
                let failure = scope.client.jms_rights().unauthorized("read from", &place);
                self.report_missed(key, name, failure, scope);
            }
            return;
        }
        let mode = consumer.queue_ack_mode();
        let source = AttachmentSource::Queue(openwire::Destination::queue(name));
        match self.attach(key, queue, source, mode, scope) {
            Ok(()) => self.touch(key),
            Err(failure) => self.report_missed(key, name, failure, scope),
        }
    }

    /// A limit or a lost right keeps a consumer from a new queue. It keeps its other queues. Its client and the log
    /// are told once.
    fn report_missed(
        &mut self,
        key: ConsumerKey,
        queue: &str,
        mut failure: OpenwireError,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        let Some(consumer) = self.get_mut(key).filter(|it| !it.has_missed_queue) else {
            return;
        };
        consumer.has_missed_queue = true;
        let (id, limit) = (&consumer.id, &failure.message);
        let user = scope.client.rights().user().map_or("", |user| user.name());
        let line =
            format!("a consumer of user {user:?} does not get the new queue {queue:?}: {limit}");
        scope.jms.log(line);
        failure.message = format!(
            "Consumer {id} does not get queue://{queue}, and may miss further ones: {limit}"
        );
        scope.fail(BaseCommand::default(), &failure);
    }

    /// A queue with a shared window has messages to fetch.
    pub fn ready(&mut self, attached: Attached) {
        let Some(key) = self.key_of(attached) else {
            return;
        };
        let consumer = self.get_mut(key);
        if consumer.is_some_and(|consumer| consumer.attachments.ready(attached)) {
            self.touch(key);
        }
    }

    /// A browser has got all messages of its queue.
    pub fn browse_ended(&mut self, attached: Attached, scope: &mut OpenwireScope<'_, '_>) {
        let Some(key) = self.key_of(attached) else {
            return self.browser_finished(attached, scope);
        };
        match self.get_mut(key).filter(|it| it.attachments.is_shared()) {
            Some(consumer) => {
                consumer.attachments.browsed(attached);
                self.touch(key);
            }
            None => self.dispatch_nothing(key, scope),
        }
    }

    /// A consumer's queue was deleted. The consumer attaches again when the queue is recreated.
    pub fn detached(&mut self, attached: Attached, scope: &mut OpenwireScope<'_, '_>) {
        let Some(key) = self.key_of(attached) else {
            return;
        };
        let Some(gone) = self.detach(attached) else {
            return;
        };
        let Some(consumer) = self.get_mut(key) else {
            return;
        };
        consumer.dispatched.remove_queue(gone.queue);
        consumer.advisories.forget_queue(gone.queue);
        if consumer.attachments.follows_any() {
            scope.vhost.followers.insert((scope.session, key));
        }
        self.touch(key);
    }

    /// Closes a consumer and returns its unacknowledged messages.
    pub fn close(
        &mut self,
        key: ConsumerKey,
        seen: LastDelivered,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        self.advise_consumed(key, ConsumedOrder::Any, scope);
        let Some(consumer) = self.remove(key) else {
            return;
        };

        for part in consumer.attachments.iter() {
            // The next message of this connection must not be routed for this consumer.
            let token = match scope.cx.topology.routes_by_consumers(part.queue) {
                true => scope.barrier(OpenwireToken::Continue, 0),
                false => OpenwireToken::Nothing.token(0),
            };
            let consumer = part.attached;
            scope.push(SessionCommand::Detach { token, consumer });
        }
        let rest = requeue(&consumer, seen, scope);
        self.requeues.requeue_later(rest, scope);
        consumer.forget(key, scope);
        self.advise_consumer_closed(&consumer, scope);
    }

    /// Returns the deliveries of an ending connection's consumers, and ends the broker's session.
    pub fn release(
        &mut self,
        removed: &BTreeMap<ConsumerKey, OpenwireConsumer>,
        seen: LastDelivered,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        for part in removed.values().flat_map(|it| it.attachments.iter()) {
            scope.detach(part.attached);
        }
        let mut rest = Vec::new();
        for (key, consumer) in removed {
            rest.append(&mut requeue(consumer, seen, scope));
            consumer.forget(*key, scope);
        }
        // Ending the session releases the remaining deliveries as seen, so these must be returned
        // before it.
        self.requeues.requeue_later(rest, scope);
        if seen == LastDelivered::Unknown {
            self.requeues.requeue_now(scope);
        }
        self.requeues.end(scope);
    }
}
