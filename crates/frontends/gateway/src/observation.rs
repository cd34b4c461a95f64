//! Publishes events and traces. They cost nothing while their exchange has no bindings.

use amqp::{PropertiesRef, Table};
use broker::command_batch::{IfDeleted, PublishCommand};
use broker::drops::DropReason;
use broker::event::Delivery;
use broker::id::{NamespaceId, SessionId};
use broker::record::Record;
use declarations::predeclared::{EVENTS, TRACE};
use declarations::rabbitmq::observation::{
    ObservedMessage, address_headers, routed_queues, trace_headers,
};
use formats::amqp::rendering;
use formats::partition::Order;

use crate::frontend::{Alarms, Context, Peer};
use crate::guard::{Exception, SessionCommand};
use crate::routing::Routing;

impl Context<'_> {
    /// Whether the exchange of events or of traces has bindings, so that a message for it is worth its cost. The
    /// firehose is that of the connection's virtual host.
    pub fn is_observed(&self, exchange: &str) -> bool {
        let names = match exchange {
            EVENTS => self.topology.scope(NamespaceId::DEFAULT),
            _ => self.names,
        };
        let address = names.address(exchange);
        address.is_some_and(|address| self.topology.is_bound(address))
    }
}

impl Peer {
    /// The headers that events about a connection have in all protocols. `protocol` is an Erlang term, such as `{1,0}`.
    pub fn event_headers(&self, protocol: &str, user: &str, vhost: &str) -> Table {
        address_headers(self.remote, self.local, protocol)
            .with("name", self.connection_name())
            .with("user", user)
            .with("user_who_performed_action", user)
            .with("vhost", vhost)
    }
}

/// Publishes the events and traces of one session.
pub struct Observer<'a, 'c> {
    pub cx: &'a mut Context<'c>,
    pub routing: &'a mut Routing,
    pub alarms: Alarms,
    pub session: SessionId,
}

impl Observer<'_, '_> {
    /// `headers` is called only if somebody may get the event.
    pub fn event(&mut self, key: &str, headers: impl FnOnce() -> Table) {
        if self.cx.is_observed(EVENTS)
            && let Some(message) = ObservedMessage::event(key, headers(), self.cx.now)
        {
            self.publish(&message);
        }
    }

    /// `user` is `None` if the login was refused, and `sasl` in a protocol without mechanisms.
    pub fn login(&mut self, peer: &Peer, protocol: &str, sasl: Option<&str>, user: Option<&str>) {
        let key = match user {
            Some(_) => "user.authentication.success",
            None => "user.authentication.failure",
        };
        self.event(key, || {
            let mut headers = address_headers(peer.remote, peer.local, protocol);
            if let Some(mechanism) = sasl {
                headers = headers.with("auth_mechanism", mechanism);
            }
            headers
                .with("connection_name", peer.connection_name())
                .with("connection_type", "network")
                .with("name", user.unwrap_or_default())
        });
    }

    /// Publishes a copy of a message to the firehose of the connection's virtual host.
    pub fn trace(&mut self, key: &str, headers: &Table, body: &[u8]) {
        let place = (self.cx.names.namespace(), key);
        if let Some(message) = ObservedMessage::trace(place, headers, body, self.cx.now) {
            self.publish(&message);
        }
    }

    /// The message is dropped if it matches no binding, and during an alarm unless it announces one.
    fn publish(&mut self, message: &ObservedMessage<'_>) {
        let (topology, envelope, session) = (self.cx.topology, &message.envelope, self.session);
        let Routing { cache, chooser, .. } = self.routing;
        let Some(address) = topology.scope(envelope.namespace).address(envelope.address) else {
            return;
        };
        let route = cache.route(topology, address, envelope.key, &message.view());
        let (mut destinations, holds) = (Vec::new(), route.others.holds());
        chooser.add_destinations(route, topology, None, Order::Free, &mut destinations);
        if destinations.is_empty() && holds.is_empty() {
            return;
        }
        if (self.alarms.any() || topology.is_full(envelope.namespace)) && !message.announces_alarm()
        {
            let count = SessionCommand::CountDrop(DropReason::Alarm);
            return self.cx.commands.push(session, count);
        }
        let publish = PublishCommand {
            token: None,
            envelope,
            destinations: &destinations,
            tag_hash: 0,
            producer: None,
            if_deleted: IfDeleted::Notify,
        };
        let (commands, permit) = (&mut self.cx.commands, Exception::Observation.permit_send());
        commands.publish_and_hold(session, permit, publish, holds, &message.native());
    }
}

/// Copies the messages of a client to the firehose, converted to AMQP 0-9-1.
pub struct ClientTracer<'a, 'c> {
    pub observer: Observer<'a, 'c>,
    pub node: &'a str,
    pub peer: &'a Peer,
    pub user: &'a str,
    pub channel: u16,
}

impl ClientTracer<'_, '_> {
    /// For the message that has just been routed.
    pub fn publish(self, record: &Record<'_>) {
        let Observer { cx, routing, .. } = &self.observer;
        let queues = routed_queues(&routing.destinations, cx.topology);
        let key = format!("publish.{}", record.envelope.address);
        self.copy(&key, record, Table::new().with("routed_queues", queues));
    }

    pub fn delivery(self, delivery: &Delivery, record: &Record<'_>) {
        if record.envelope.address != TRACE {
            let queue = self.observer.cx.topology.queue_by_id(delivery.queue);
            let key = format!("deliver.{}", queue.map_or("", |queue| &queue.spec.name));
            let headers = Table::new().with("redelivered", i32::from(delivery.redelivered));
            self.copy(&key, record, headers);
        }
    }

    fn copy(mut self, key: &str, record: &Record<'_>, mut headers: Table) {
        rendering::with_native(record, |properties, body| {
            let cx = &self.observer.cx;
            let properties = PropertiesRef::trusted(properties).to_properties();
            let common = trace_headers(&record.envelope, &properties, self.node)
                .with("vhost", cx.topology.namespace_name(cx.names.namespace()))
                .with("connection", self.peer.connection_name())
                .with("channel", i32::from(self.channel))
                .with("user", self.user);
            headers.0.extend(common.0);
            self.observer.trace(key, &headers, body);
        });
    }
}
