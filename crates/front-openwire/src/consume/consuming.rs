//! Attaches, resizes and closes open consumers.

use broker::command_batch::{AckMode, ConsumerOptions, StreamStart};
use broker::id::{ConsumerId as Attached, QueueId};
use declarations::activemq::error::OpenwireError;
use gateway::guard::SessionCommand;
use jms::ConsumerKey;
use openwire::{BaseCommand, ConsumerControl};

use super::attachments::{AttachmentSource, QueueAttachment};
use super::requeue::{LastDelivered, requeue};
use crate::advisory::messages::ConsumedOrder;
use crate::connection::input::CommandProgress;
use crate::connection::{OpenwireConnection, OpenwireScope};
use crate::wire::token::OpenwireToken;

impl OpenwireConnection {
    /// Attaches a consumer to one more queue, if the user may read that and has room for it.
    pub fn attach(
        &mut self,
        key: ConsumerKey,
        queue: QueueId,
        source: AttachmentSource,
        mode: AckMode,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<(), OpenwireError> {
        let permit = self.client.rights().permit_consumer(queue, scope.cx)?;
        let known = self
            .consumers
            .get(key)
            .map(|consumer| &consumer.attachments);
        let Some(known) = known.filter(|known| known.accepts(queue)) else {
            return Ok(());
        };
        let shares = &scope.jms.consumer_shares;
        let claim = || shares.claim_wildcard_queue(&self.client.user(), known.len());
        let claim = known.is_shared().then(claim).transpose()?;
        let attached = scope.cx.new_consumer();
        let Some(consumer) = self.consumers.get_mut(key) else {
            return Ok(());
        };
        // The binding of a subscription already filters.
        let filter = match source {
            AttachmentSource::Queue(_) => consumer.filter.clone(),
            AttachmentSource::Topic { .. } => None,
        };
        let mut exclusivity = consumer.exclusivity();
        let policies = &scope.jms.settings.policies;
        if let AttachmentSource::Queue(queue) = &source
            && !consumer.info.browser
            && policies
                .named(queue.kind, &queue.physical_name.to_str())
                .is_exclusive
        {
            consumer.has_exclusive_queue = true;
            exclusivity = consumer.single_active();
        }
        let priority = i32::from(consumer.info.priority);
        if let Some(opening) = &mut consumer.opening {
            opening.add_attachment();
        }
        let part = QueueAttachment::new(attached, queue, source, mode, claim);
        let options = ConsumerOptions {
            ack_mode: mode,
            exclusivity,
            priority,
            filter,
            credit: self.consumers.attach(key, part),
            start: StreamStart::Next,
            ack_timeout_ms: None,
        };
        let token = OpenwireToken::Attach.token(attached.0);
        let attach = permit.attach(token, attached, options);
        scope.cx.commands.push(self.session, attach);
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
        let Some(consumer) = self.consumers.get(key) else {
            return;
        };
        // A wildcard stands for the queues that its user may read.
        if !consumer.attachments.follows(name)
            || !self.client.rights().may_read_queue(queue, scope.cx)
        {
            return;
        }
        let mode = consumer.queue_ack_mode();
        let source = AttachmentSource::Queue(openwire::Destination::queue(name));
        match self.attach(key, queue, source, mode, scope) {
            Ok(()) => self.consumers.touch(key),
            Err(failure) => self.report_missed(key, name, failure, scope),
        }
    }

    /// A limit keeps a consumer from a new queue. It keeps its other queues. Its client and the log are told once.
    fn report_missed(
        &mut self,
        key: ConsumerKey,
        queue: &str,
        mut failure: OpenwireError,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        let Some(consumer) = self
            .consumers
            .get_mut(key)
            .filter(|it| !it.has_missed_queue)
        else {
            return;
        };
        consumer.has_missed_queue = true;
        let (id, limit) = (&consumer.id, &failure.message);
        let user = self.client.user_name().map_or("", |user| user);
        let line =
            format!("a consumer of user {user:?} does not get the new queue {queue:?}: {limit}");
        scope.jms.log(line);
        failure.message = format!(
            "Consumer {id} does not get queue://{queue}, and may miss further ones: {limit}"
        );
        self.fail(BaseCommand::default(), &failure, scope);
    }

    /// A queue with a shared window has messages to fetch.
    pub fn ready(&mut self, attached: Attached) {
        let Some(key) = self.consumers.key_of(attached) else {
            return;
        };
        let consumer = self.consumers.get_mut(key);
        if consumer.is_some_and(|consumer| consumer.attachments.ready(attached)) {
            self.consumers.touch(key);
        }
    }

    /// A browser has got all messages of its queue.
    pub fn browse_ended(&mut self, attached: Attached, scope: &mut OpenwireScope<'_, '_>) {
        match self.consumers.key_of(attached) {
            Some(key) => self.dispatch_nothing(key, scope),
            None => self.browser_finished(attached, scope),
        }
    }

    /// The queue of an attachment was deleted.
    pub fn cancelled(&mut self, attached: Attached, scope: &mut OpenwireScope<'_, '_>) {
        self.with_forwarder(scope, |it, conn, scope| {
            it.lost(attached, None, conn.session, scope)
        });
        self.detached(attached, scope);
        self.browser_finished(attached, scope);
    }

    /// A consumer's queue was deleted. The consumer attaches again when the queue is recreated.
    fn detached(&mut self, attached: Attached, scope: &mut OpenwireScope<'_, '_>) {
        let Some(key) = self.consumers.key_of(attached) else {
            return;
        };
        let Some(gone) = self.consumers.detach(attached) else {
            return;
        };
        let Some(consumer) = self.consumers.get_mut(key) else {
            return;
        };
        consumer.dispatched.remove_queue(gone.queue);
        consumer.advisories.forget_queue(gone.queue);
        if consumer.attachments.follows_any() {
            scope.shared.followers.insert((self.session, key));
        }
        self.consumers.touch(key);
    }

    /// Closes a consumer and returns its unacknowledged messages.
    pub fn close_consumer(
        &mut self,
        key: ConsumerKey,
        seen: LastDelivered,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        self.advise_consumed(key, ConsumedOrder::Any, scope);
        let Some(mut consumer) = self.consumers.remove(key) else {
            return;
        };
        self.transactions.detach_acks(key, &mut consumer.dispatched);
        for part in consumer.attachments.iter() {
            // The next message of this connection must not be routed for this consumer.
            let token = match scope.cx.topology.routes_by_consumers(part.queue) {
                true => self.barrier(OpenwireToken::Continue, 0),
                false => OpenwireToken::Nothing.token(0),
            };
            scope.cx.commands.push(
                self.session,
                SessionCommand::Detach {
                    token,
                    consumer: part.attached,
                },
            );
        }
        let rest = requeue(self.session, &consumer, seen, scope.cx);
        self.requeue_later(rest, scope);
        scope.forget_consumer(self.session, key, &consumer);
        self.advise_consumer_closed(&consumer, scope);
    }

    /// Resizes a consumer's window; failover clients also open it this way.
    pub fn control_consumer(
        &mut self,
        control: &ConsumerControl,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<CommandProgress, OpenwireError> {
        if let Some(id) = &control.consumer_id {
            let key = (id.session_id, id.value);
            if control.close {
                self.close_consumer(key, LastDelivered::Nothing, scope);
            } else if let Some(consumer) = self.consumers.get_mut(key) {
                consumer.window.resize(control.prefetch);
                self.consumers.touch(key);
            }
        }
        self.respond(control.base, scope);
        Ok(CommandProgress::Done)
    }

    /// Responds when all earlier commands are completed.
    pub fn settle_then_respond(&mut self, base: BaseCommand, scope: &mut OpenwireScope<'_, '_>) {
        if base.response_required {
            let token = OpenwireToken::response(base);
            scope
                .cx
                .commands
                .push(self.session, SessionCommand::Barrier { token });
        }
    }
}
