//! Handles basic.publish. A message with one key to a cached exchange needs no allocation here.

use std::borrow::Cow;
use std::sync::Arc;

use amqp::{
    BasicProperties, ChannelNumber, Content, Method, PropertiesRef, ReplyCode, TableRef, encode,
};
use broker::command_batch::{Destination, IfDeleted, MessageCopies, PublishCommand};
use broker::counters::ClientCounters;
use broker::id::{MessageRef, Token};
use broker::limits_met::Limit;
use broker::properties::{Properties, Value};
use broker::record::Envelope;
use broker::topology::{Address, OtherTargets, is_same_name};
use declarations::migration::UnroutedMessage;
use declarations::rabbitmq::error::{self, AmqpError};
use declarations::rabbitmq::exchange::visible;
use declarations::rabbitmq::message_properties::{ExtraKeys, expiry, ordering_key, without_bcc};
use declarations::rabbitmq::reply_queue;
use declarations::resource::Resource;
use formats::amqp::rendering;
use formats::amqp::view::AmqpView;
use formats::language::StoredLanguage;
use formats::partition::{Order, tag_hash};
use formats::peer_record::is_carrier;
use gateway::access::Action;
use gateway::guard::SendPermit;

use crate::channel::PublishTarget;
use crate::confirms::PublisherConfirms;
use crate::connection::{AmqpConnection, AmqpScope};
use crate::token::AmqpToken;

/// A message whose destinations are in
/// [`Routing::destinations`](gateway::routing::Routing::destinations). With none, it has no route.
pub(crate) struct RoutedMessage<'a> {
    pub envelope: &'a Envelope<'a>,
    pub permit: SendPermit,
    /// Encoded as in its content header.
    pub properties: &'a [u8],
    pub body: &'a [u8],
    /// Follows the body: see [`body_mark`](formats::convert::from_amqp::body_mark).
    pub mark: Option<u8>,
    pub tag_hash: u32,
    pub mandatory: bool,
    pub others: &'a OtherTargets,
    /// An exchange holds it until it is due. If it is mandatory, it also has a destination now.
    pub is_held: bool,
}

impl RoutedMessage<'_> {
    /// What its copies count, of which each exchange that holds it has one.
    pub fn copied_bytes(&self, destinations: &[Destination]) -> usize {
        match self.others.holds().len() {
            0 => 0,
            holds => {
                let count = holds - usize::from(destinations.is_empty());
                MessageCopies::of_message(count, self.envelope, &[self.properties, self.body])
            }
        }
    }

    /// Whether a client can get the message. The history of an exchange does not count.
    pub fn is_routed(&self, destinations: &[Destination]) -> bool {
        let is_history = |to: &Destination| match to {
            Destination::Queue(id) => self.others.histories().contains(id),
            Destination::Partition(_) | Destination::Timer(_) => false,
        };
        self.is_held || destinations.iter().any(|to| !is_history(to))
    }
}

impl AmqpConnection {
    pub fn publish(
        &mut self,
        content: &Content<'_>,
        scope: &mut AmqpScope<'_, '_>,
    ) -> Result<(), AmqpError> {
        let bytes = content.properties.as_bytes().len() + content.body.len();
        scope.cx.count_publish(self.session, 1, bytes);
        if let Some(upload) = content.buffer {
            scope.cx.commands.lend_upload(upload);
        }
        if self.client.capabilities().stored_records && is_carrier(content.properties) {
            return self.publish_record(content, scope);
        }
        self.publish_as(content, None, scope, |connection, message, scope| {
            connection.accept(content.channel.0, message, scope)
        })
    }

    /// Checks and routes a message, and gives it to `accept`. `permitted` is its exchange, if the caller has checked
    /// the right for it.
    #[inline(always)]
    pub fn publish_as(
        &mut self,
        content: &Content<'_>,
        permitted: Option<(Arc<Address>, SendPermit)>,
        scope: &mut AmqpScope<'_, '_>,
        accept: impl FnOnce(
            &mut Self,
            &RoutedMessage<'_>,
            &mut AmqpScope<'_, '_>,
        ) -> Result<(), AmqpError>,
    ) -> Result<(), AmqpError> {
        let Method::BasicPublish {
            exchange,
            routing_key: key,
            mandatory,
            immediate,
        } = content.method
        else {
            return Err(AmqpError::new(
                ReplyCode::CommandInvalid,
                "unimplemented method",
            ));
        };
        let number = content.channel.0;
        if immediate {
            self.channels.get(number)?;
            return Err(AmqpError::not_implemented("immediate=true"));
        }
        let (address, permit) = match permitted {
            None => (self.target(number, exchange, scope)?, None),
            Some((address, permit)) => (address, Some(permit)),
        };
        let interceptors = &scope.shared.settings.interceptors;
        let stamped;
        let mut sent = content.properties;
        if interceptors.stamps_all() {
            stamped = interceptors.stamp_amqp(sent, scope.cx.system_now());
            sent = stamped.as_deref().map_or(sent, PropertiesRef::trusted);
        }
        let properties = sent.to_properties();
        let reply_queue = self.reply_queue_of(number, &properties)?;
        let expires = properties
            .expiration
            .map(|text| expiry(text, scope.cx.now))
            .transpose()?;
        let extra = properties.headers.map(ExtraKeys::of).transpose()?;
        let extra = extra.unwrap_or_default();
        let raw = match &reply_queue {
            None if !extra.has_bcc => Cow::Borrowed(sent.as_bytes()),
            _ => Cow::Owned(visible_properties(
                &properties,
                &extra,
                reply_queue.as_deref(),
            )?),
        };
        let start = raw.len() as u32;
        let envelope = Envelope {
            persistent: properties.delivery_mode == Some(2),
            priority: properties.priority,
            expires,
            namespace: scope.cx.names.namespace(),
            copy_keys: extra.copies,
            body: start..start + content.body.len() as u32,
            ..Envelope::new(StoredLanguage::Amqp.id(), exchange, key, scope.cx.now)
        };
        let permit = match permit {
            None => (self.client.rights()).permit_publish(&address, &envelope, scope.cx)?,
            Some(permit) => permit,
        };
        if let Some(claimed) = properties.user_id {
            self.client.check_user_id(claimed, scope.cx.topology)?;
        }
        let view = AmqpView::new(sent, &envelope);
        if let Some(header) = &address.spec.delay_property {
            check_delay(header, &view)?;
        }
        let (topology, routing) = (scope.cx.topology, &mut scope.shared.routing);
        let route = if envelope.copy_keys.is_empty() {
            routing.cache.route(topology, &address, key, &view)
        } else {
            let keys = envelope.keys();
            routing.cache.route_keys(topology, &address, &keys, &view)
        };
        routing.destinations.clear();
        let mut hash = 0;
        if !route.partitioned.is_empty() {
            hash = tag_hash(key);
        }
        let order = match &*route.partitioned {
            [] => Order::Free,
            _ => ordering_key(properties.headers).map_or(Order::Free, Order::Key),
        };
        routing
            .chooser
            .add_destinations(route, topology, None, order, &mut routing.destinations);
        let others = route.others.clone();
        if routing.destinations.is_empty() && address.is_default() && others.holds().is_empty() {
            let unrouted = UnroutedMessage {
                key,
                is_mandatory: mandatory,
                is_reply: properties.correlation_id.is_some() && properties.reply_to.is_none(),
            };
            unrouted.forward(scope.cx.names, &mut routing.destinations);
        }
        if scope.shell.is_traced(scope.cx) {
            self.trace_publish(number, &envelope, &properties, content.body, scope);
        }
        let cache = &mut scope.shared.routing.cache;
        let is_held = !others.holds().is_empty()
            && (!mandatory || cache.has_destination(topology, &address, &envelope.keys(), &view));
        let message = RoutedMessage {
            envelope: &envelope,
            permit,
            properties: &raw,
            body: content.body,
            mark: None,
            tag_hash: hash,
            mandatory,
            others: &others,
            is_held,
        };
        accept(self, &message, scope)
    }

    /// Stores a routed message, or holds it in the channel's transaction.
    #[inline(always)]
    pub fn accept(
        &mut self,
        number: u16,
        message: &RoutedMessage<'_>,
        scope: &mut AmqpScope<'_, '_>,
    ) -> Result<(), AmqpError> {
        if let Err(refusal) = scope.shared.routing.check_body(message.body.len()) {
            return Err(AmqpError::precondition(refusal.to_string()).at(Limit::PARTITION_BODY));
        }
        if self.channels.get(number)?.transaction.is_some() {
            return self.hold_message(number, message, scope);
        }
        let copied = message.copied_bytes(&scope.shared.routing.destinations);
        if copied > 0
            && copied + scope.cx.commands.copied_bytes(self.session) > MessageCopies::BYTES_MAX
        {
            return Err(
                AmqpError::precondition(MessageCopies::refusal().to_string()).at(Limit::COPIES),
            );
        }
        self.store(number, message, scope);
        Ok(())
    }

    /// Stores a message, or returns or drops it if it has no route.
    pub fn store(
        &mut self,
        number: u16,
        message: &RoutedMessage<'_>,
        scope: &mut AmqpScope<'_, '_>,
    ) {
        let awaits_confirm = self
            .channels
            .find(number)
            .is_some_and(|c| c.is_confirming());
        let producers = &mut scope.shared.traffic.producers;
        producers.publish(message.body.len(), awaits_confirm);
        producers.destinations += scope.shared.routing.destinations.len() as u64;
        let (mut holds, mut token) = (message.others.holds(), None);
        if message.is_routed(&scope.shared.routing.destinations) {
            let bytes = message.properties.len() + message.body.len();
            scope.shared.traffic.published.publish(bytes);
            token = self.register_publish(number, message.mandatory, bytes);
        } else {
            self.unroutable(number, message, scope);
            holds = &[];
        }
        if scope.shared.routing.destinations.is_empty() && holds.is_empty() {
            let native = [message.properties, message.body];
            return (scope.cx.commands).note_unrouted(self.session, message.envelope, &native);
        }
        if self.collected.has_accepted()
            && scope
                .shared
                .routing
                .depends_on_settlements(scope.cx.topology)
        {
            self.flush_accepted(scope);
        }
        self.publishes.add();
        let publish = PublishCommand {
            token,
            envelope: message.envelope,
            destinations: &scope.shared.routing.destinations,
            tag_hash: message.tag_hash,
            producer: None,
            if_deleted: IfDeleted::Notify,
        };
        let native = [message.properties, message.body, message.mark.as_slice()];
        scope.cx.commands.publish_and_hold(
            self.session,
            message.permit,
            publish,
            holds,
            &native[..2 + usize::from(message.mark.is_some())],
        );
    }

    /// The exchange of a publish, if the client may publish to it. The result is cached per channel
    /// until the topology changes, which includes the permissions.
    fn target(
        &mut self,
        number: u16,
        exchange: &str,
        scope: &AmqpScope<'_, '_>,
    ) -> Result<Arc<Address>, AmqpError> {
        let version = scope.cx.topology.version();
        if let Some(target) = &self.channels.get(number)?.target
            && target.version == version
            && is_same_name(&target.exchange, exchange)
        {
            return Ok(Arc::clone(&target.address));
        }
        self.authorize(Action::Write, Resource::Address(exchange), scope)?;
        let missing = || AmqpError::no_exchange(exchange);
        visible(scope.cx.names, exchange).ok_or_else(missing)?;
        let address = scope
            .cx
            .names
            .address(exchange)
            .cloned()
            .ok_or_else(missing)?;
        if address.spec.internal {
            let thing = error::exchange(exchange);
            return Err(AmqpError::refused(format!(
                "cannot publish to internal {thing}"
            )));
        }
        let (exchange, found) = (exchange.into(), Arc::clone(&address));
        let target = PublishTarget {
            exchange,
            address: found,
            version,
        };
        self.channels.get(number)?.target = Some(target);
        Ok(address)
    }

    fn unroutable(
        &mut self,
        number: u16,
        message: &RoutedMessage<'_>,
        scope: &mut AmqpScope<'_, '_>,
    ) {
        let (address, key) = (message.envelope.address, message.envelope.key);
        // As in RabbitMQ, a reply is not returned if the requester is gone.
        let is_returned = message.mandatory && !reply_queue::has_existed(key);
        if is_returned {
            let channel = ChannelNumber(number);
            self.return_message(
                channel,
                (address, key),
                message.properties,
                message.body,
                scope,
            );
        } else {
            gateway::unroutable::note_dropped(self.session, message.envelope, scope.cx);
        }
        let bytes = message.properties.len() + message.body.len();
        let unroutable = ClientCounters::unroutable(bytes, is_returned);
        scope.shared.traffic.published.add(&unroutable);
        let Some(channel) = self.channels.find(number) else {
            return;
        };
        channel.counters.add(&unroutable);
        if let Some(confirms) = &mut channel.confirms {
            let confirm_number = confirms.next_number();
            confirms.ack(confirm_number);
            self.collected.confirm(number);
        }
    }

    /// Writes a `basic.return` for a message that has no route.
    fn return_message(
        &mut self,
        channel: ChannelNumber,
        (exchange, routing_key): (&str, &str),
        properties: &[u8],
        body: &[u8],
        scope: &mut AmqpScope<'_, '_>,
    ) {
        let code = ReplyCode::NoRoute;
        let returned = Method::BasicReturn {
            reply_code: code.code(),
            reply_text: code.name(),
            exchange,
            routing_key,
        };
        let frame_max = self.tuning.frame_max;
        encode::content_head(self.out(scope), channel, &returned, properties, body.len());
        match scope.cx.commands.uploaded(body) {
            Some(large) => self.send_shared(channel, &large.share(), scope),
            None => encode::body_frames(self.out(scope), channel, body, frame_max),
        }
    }

    /// The queues of a message were deleted after it was routed: handle it as unroutable.
    pub fn lost_route(&mut self, token: Token, message: MessageRef, scope: &mut AmqpScope<'_, '_>) {
        if let AmqpToken::Publish {
            channel,
            mandatory: true,
            ..
        } = AmqpToken::of(token)
            && let Some(open) = self.channels.find(channel)
            && let Some(record) = scope.cx.record(message)
        {
            open.counters.returned += 1;
            scope.shared.traffic.published.returned += 1;
            let place = (record.envelope.address, record.envelope.key);
            rendering::with_native(&record, |properties, body| {
                self.return_message(ChannelNumber(channel), place, properties, body, scope);
            });
        }
        self.stored(token);
    }

    /// Counts a publish. Returns its token if it needs a confirm or may be returned.
    fn register_publish(&mut self, number: u16, mandatory: bool, bytes: usize) -> Option<Token> {
        let channel = self.channels.find(number)?;
        channel.counters.publish(bytes);
        let confirm_number = channel
            .confirms
            .as_mut()
            .map(PublisherConfirms::next_number);
        let is_answered = confirm_number.is_some() || mandatory;
        let token = || {
            AmqpToken::publish(
                number,
                channel.generation(),
                confirm_number.unwrap_or(0),
                mandatory,
            )
        };
        is_answered.then(token)
    }

    /// Records the confirm or nack of a publish.
    pub fn confirm(&mut self, number: u16, generation: u16, low: u32, stored: bool) {
        let Some(channel) = self.channels.find(number) else {
            return;
        };
        if channel.generation() != generation {
            return;
        }
        let Some(confirms) = channel.confirms.as_mut() else {
            return;
        };
        let confirm_number = confirms.widen(low);
        if stored {
            confirms.ack(confirm_number);
        } else {
            confirms.nack(confirm_number);
        }
        self.collected.confirm(number);
    }
}

/// Refuses a delay that cannot be read: the message would be delivered too early.
fn check_delay(header: &str, message: &dyn Properties) -> Result<(), AmqpError> {
    if message
        .property(header)
        .is_some_and(Value::is_malformed_delay)
    {
        let text =
            format!("invalid header '{header}': a string must be a whole number of milliseconds");
        return Err(AmqpError::precondition(text));
    }
    Ok(())
}

/// The properties that consumers see: without `BCC`, and with the queue that replaces
/// `amq.rabbitmq.reply-to`.
fn visible_properties(
    properties: &BasicProperties<'_>,
    extra: &ExtraKeys<'_>,
    reply_queue: Option<&str>,
) -> Result<Vec<u8>, AmqpError> {
    let headers = properties.headers.filter(|_| extra.has_bcc);
    let headers = headers.map(without_bcc);
    let visible = BasicProperties {
        headers: match &headers {
            Some(headers) => TableRef::parse(headers).ok(),
            None => properties.headers,
        },
        reply_to: reply_queue.map(str::as_bytes).or(properties.reply_to),
        ..*properties
    };
    let refuse = |_| AmqpError::precondition("a property is too long");
    visible.to_bytes().map_err(refuse)
}
