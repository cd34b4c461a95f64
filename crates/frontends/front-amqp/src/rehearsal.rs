//! The [rehearsals](Rehearsal) of methods, and the copy of one that waits for an outside backend.

use std::sync::Arc;

use amqp::frame::{Frame, Split};
use amqp::{AmqpEvent, ChannelNumber, Content, FrameMax, Method, PropertiesRef, encode};
use declarations::predeclared::DIRECT_REPLY_TO;
use declarations::rabbitmq::arguments::name_prefix;
use declarations::rabbitmq::exchange::stripped;
use declarations::rabbitmq::message_properties::ExtraKeys;
use declarations::rabbitmq::sharding;
use declarations::resource::Resource;
use gateway::access::Action;
use gateway::guard::Rehearsal;
use gateway::predecessors::LoginNeeds;

use crate::connection::{AmqpConnection, AmqpConnectionPhase, AmqpScope};
use crate::consuming::consumed;

/// A method that the codec has consumed, with its content.
pub(crate) struct UndecidedEvent {
    pub channel: ChannelNumber,
    frame: Vec<u8>,
    /// The properties and the body.
    content: Option<[Box<[u8]>; 2]>,
}

impl UndecidedEvent {
    fn of(event: &AmqpEvent<'_>) -> Option<Box<UndecidedEvent>> {
        let (channel, method) = method_of(event)?;
        let mut frame = Vec::new();
        encode::method(&mut frame, channel, method);
        let content = match event {
            AmqpEvent::Content(it) => Some([it.properties.as_bytes().into(), it.body.into()]),
            _ => None,
        };
        Some(Box::new(UndecidedEvent {
            channel,
            frame,
            content,
        }))
    }

    pub fn event(&self, frame_max: FrameMax) -> AmqpEvent<'_> {
        let Ok(Split::Whole { frame, .. }) = Frame::split(&self.frame, frame_max) else {
            unreachable!("the frame is as large as the one that has arrived")
        };
        let method = Method::decode(frame.payload).expect("it was encoded here");
        let channel = self.channel;
        match &self.content {
            None => AmqpEvent::Method { channel, method },
            Some([properties, body]) => AmqpEvent::Content(Content {
                channel,
                method,
                properties: PropertiesRef::trusted(properties),
                body,
                buffer: None,
            }),
        }
    }
}

fn method_of<'e, 'a>(event: &'e AmqpEvent<'a>) -> Option<(ChannelNumber, &'e Method<'a>)> {
    match event {
        AmqpEvent::Method { channel, method } => Some((*channel, method)),
        AmqpEvent::Content(content) => Some((content.channel, &content.method)),
        AmqpEvent::ProtocolHeader(_)
        | AmqpEvent::Heartbeat
        | AmqpEvent::MessageTooLarge(_)
        | AmqpEvent::Suspended(_)
        | AmqpEvent::Malformed(_) => None,
    }
}

impl AmqpConnection {
    /// Handles an event of the codec, or returns a copy of it if it must wait.
    #[inline(always)]
    pub fn handle_if_decided(
        &mut self,
        event: AmqpEvent<'_>,
        scope: &mut AmqpScope<'_, '_>,
    ) -> Option<Box<UndecidedEvent>> {
        let is_login = matches!(
            event,
            AmqpEvent::Method {
                method: Method::ConnectionOpen { .. },
                ..
            }
        );
        if (is_login || self.client.rights().is_asked()) && self.event_must_wait(&event, scope) {
            return UndecidedEvent::of(&event);
        }
        self.handle(event, scope);
        None
    }

    #[inline(never)]
    pub fn event_must_wait(
        &mut self,
        event: &AmqpEvent<'_>,
        scope: &mut AmqpScope<'_, '_>,
    ) -> bool {
        match (event, self.client.user()) {
            (AmqpEvent::Content(content), _) => (self.client.rights())
                .must_wait(scope.cx, |rehearsal| rehearse_publish(content, rehearsal)),
            (
                AmqpEvent::Method {
                    method: Method::ConnectionOpen { vhost },
                    ..
                },
                Some(user),
            ) if self.phase() == AmqpConnectionPhase::Opening => {
                let topology = scope.cx.topology;
                let namespace = topology.namespace(user.named_or_chosen(topology, vhost));
                let (cx, session) = (&mut *scope.cx, self.session);
                cx.must_wait_to_enter(session, user, namespace, None)
                    || cx.must_wait_for_predecessors(
                        session,
                        user,
                        namespace,
                        LoginNeeds::Names(None),
                    )
            }
            (AmqpEvent::Method { channel, method }, _) => {
                self.method_must_wait(channel.0, method, scope)
            }
            _ => false,
        }
    }

    pub fn method_must_wait(
        &mut self,
        channel: u16,
        method: &Method<'_>,
        scope: &AmqpScope<'_, '_>,
    ) -> bool {
        let last_queue = self.expanded(channel, "").unwrap_or_default();
        self.client.rights().must_wait(scope.cx, |rehearsal| {
            self.rehearse(method, &last_queue, scope, rehearsal);
        })
    }

    fn rehearse(
        &self,
        method: &Method<'_>,
        last_queue: &str,
        scope: &AmqpScope<'_, '_>,
        rehearsal: &Rehearsal<'_, '_>,
    ) -> bool {
        let named = |queue: &str| Arc::from(if queue.is_empty() { last_queue } else { queue });
        let needs_queue =
            |action, name: &str| !name.is_empty() && rehearsal.needs(action, Resource::Queue(name));
        let needs_source = |exchange: &str, key: &str| {
            let source = stripped(exchange);
            !source.is_empty() && rehearsal.needs_key(Action::Read, &source, key)
        };
        let declared = |queue| sharding::declared(scope.cx.names, stripped(queue));
        match *method {
            Method::QueueDeclare {
                queue,
                passive: true,
                ..
            } => rehearsal.needs_any(Resource::Queue(&declared(queue))),
            Method::QueueDeclare {
                queue, arguments, ..
            } => {
                let name = Some(declared(queue)).filter(|name| !name.is_empty());
                let generated = || Some(rehearsal.generated_name(&name_prefix(arguments).ok()?));
                let name = name.or_else(generated);
                name.is_some_and(|name| rehearsal.needs_declared_queue(&name, arguments))
            }
            Method::QueueBind {
                queue,
                exchange,
                routing_key,
                ..
            }
            | Method::QueueUnbind {
                queue,
                exchange,
                routing_key,
                ..
            } => {
                let queue = stripped(queue);
                let key = match (&*queue, routing_key) {
                    ("", "") => last_queue,
                    (_, key) => key,
                };
                let name: Arc<str> = named(&queue);
                needs_queue(Action::Write, &name) && needs_source(exchange, key)
            }
            Method::QueuePurge { queue, .. } => needs_queue(Action::Read, &named(&stripped(queue))),
            Method::QueueDelete { queue, .. } => {
                needs_queue(Action::Configure, &named(&stripped(queue)))
            }
            Method::BasicConsume { queue, .. } | Method::BasicGet { queue, .. } => {
                rehearse_consumer(named(queue), scope, rehearsal)
            }
            Method::ExchangeDeclare {
                exchange,
                passive: true,
                ..
            } => rehearsal.needs_any(Resource::Address(&stripped(exchange))),
            Method::ExchangeDeclare {
                exchange,
                arguments,
                ..
            } => rehearsal.needs_declared_exchange(&stripped(exchange), arguments),
            Method::ExchangeDelete { exchange, .. } => {
                rehearsal.needs(Action::Configure, Resource::Address(&stripped(exchange)))
            }
            Method::ExchangeBind {
                destination,
                source,
                routing_key,
                ..
            }
            | Method::ExchangeUnbind {
                destination,
                source,
                routing_key,
                ..
            } => {
                let target = stripped(destination);
                rehearsal.needs(Action::Write, Resource::Address(&target)) && {
                    rehearsal.needs_every_key(&target);
                    needs_source(source, routing_key)
                }
            }
            Method::ConnectionUpdateSecret { .. } => {
                for (_, consumer) in self.channels.consumers() {
                    rehearsal.needs_queue(Action::Read, consumer.queue);
                }
                rehearsal.rights.is_admitted(scope.cx)
            }
            // The others name no object.
            _ => true,
        }
    }
}

pub(crate) fn rehearse_consumer(
    name: Arc<str>,
    scope: &AmqpScope<'_, '_>,
    rehearsal: &Rehearsal<'_, '_>,
) -> bool {
    if *name == *DIRECT_REPLY_TO {
        return rehearsal.rights.is_admitted(scope.cx);
    }
    let name = consumed(name, &scope.shared.counts, scope.cx);
    name.is_ok_and(|name| !name.is_empty() && rehearsal.needs(Action::Read, Resource::Queue(&name)))
}

fn rehearse_publish(content: &Content<'_>, rehearsal: &Rehearsal<'_, '_>) {
    let Method::BasicPublish {
        exchange,
        routing_key,
        ..
    } = content.method
    else {
        return;
    };
    let headers = || content.properties.to_properties().headers;
    if rehearsal.needs_key(Action::Write, exchange, routing_key)
        && let Some(Ok(ExtraKeys { copies, .. })) = headers().map(ExtraKeys::of)
    {
        for key in copies.cc.iter().chain(&copies.bcc) {
            rehearsal.needs_key(Action::Write, exchange, key);
        }
    }
}
