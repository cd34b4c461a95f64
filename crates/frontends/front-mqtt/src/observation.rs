//! Events for `amq.rabbitmq.event`, and copies for `amq.rabbitmq.trace`. They have the form of those about AMQP 0-9-1,
//! and cost nothing while their exchange has no bindings. A connection has no channels, so traces name channel 0.

use amqp::{PropertiesRef, Table};
use broker::event::Delivery;
use broker::record::Record;
use declarations::predeclared::{EVENTS, TRACE};
use declarations::rabbitmq::observation::{
    ObservedMessage, address_headers, routed_queues, trace_headers,
};
use formats::amqp::rendering;
use formats::mqtt::stored::ReceivedMqtt;
use mqtt::{MqttPublish, MqttVersion};

use crate::connection::MqttConnection;
use crate::shared::MqttScope;

impl MqttConnection {
    /// `user` is `None` if the login was refused.
    pub fn announce_login(&self, user: Option<&str>, scope: &mut MqttScope<'_, '_>) {
        let key = match user {
            Some(_) => "user.authentication.success",
            None => "user.authentication.failure",
        };
        self.announce(key, scope, |_| {
            self.address_headers()
                .with("connection_name", self.name())
                .with("connection_type", "network")
                .with("name", user.unwrap_or_default())
        });
    }

    /// Applications learn from these events which devices are connected.
    pub fn announce_connection(&self, key: &str, scope: &mut MqttScope<'_, '_>) {
        self.announce(key, scope, |scope| {
            let (user, vhost) = (
                self.user_name(),
                scope.cx.topology.namespace_name(self.namespace),
            );
            self.address_headers()
                .with("client_id", &*self.client_id)
                .with("timeout", i64::from(self.terms.keep_alive_s))
                .with("name", self.name())
                .with("type", "network")
                .with("user", user)
                .with("user_who_performed_action", user)
                .with("vhost", vhost)
        });
    }

    fn announce(
        &self,
        key: &str,
        scope: &mut MqttScope<'_, '_>,
        headers: impl FnOnce(&MqttScope<'_, '_>) -> Table,
    ) {
        if scope.cx.is_observed(EVENTS) {
            self.publish_observed(
                ObservedMessage::event(key, headers(scope), scope.cx.now),
                scope,
            );
        }
    }

    #[inline]
    pub fn is_traced(&self, scope: &MqttScope<'_, '_>) -> bool {
        scope.shell.traced.contains(&self.namespace) && scope.cx.is_observed(TRACE)
    }

    /// For the message that the router has just routed.
    #[cold]
    pub fn trace_publish(&self, publish: &MqttPublish<'_>, scope: &mut MqttScope<'_, '_>) {
        let (shared, mut head) = (&*scope.shared, Vec::new());
        let queues = routed_queues(&shared.router.destinations, scope.cx.topology);
        let (exchange, key) = (shared.exchange.clone(), shared.key.clone());
        let received = ReceivedMqtt::new(
            publish,
            &self.client_id,
            shared.mapping,
            &exchange,
            &mut head,
        );
        let record = Record {
            envelope: received.envelope(&exchange, &key, scope.cx.now),
            native: &received.native().concat(),
        };
        let headers = Table::new().with("routed_queues", queues);
        self.trace(&format!("publish.{exchange}"), &record, headers, scope);
    }

    #[cold]
    pub fn trace_delivery(
        &self,
        delivery: &Delivery,
        record: &Record<'_>,
        scope: &mut MqttScope<'_, '_>,
    ) {
        if record.envelope.address != TRACE {
            let queue = scope.cx.topology.queue_by_id(delivery.queue);
            let key = format!("deliver.{}", queue.map_or("", |queue| &queue.spec.name));
            let headers = Table::new().with("redelivered", i32::from(delivery.redelivered));
            self.trace(&key, record, headers, scope);
        }
    }

    fn trace(
        &self,
        key: &str,
        record: &Record<'_>,
        mut headers: Table,
        scope: &mut MqttScope<'_, '_>,
    ) {
        rendering::with_native(record, |properties, body| {
            let properties = PropertiesRef::trusted(properties).to_properties();
            let common = trace_headers(
                &record.envelope,
                &properties,
                &scope.shared.settings.node_name,
            )
            .with("vhost", scope.cx.topology.namespace_name(self.namespace))
            .with("connection", self.name())
            .with("channel", 0)
            .with("user", self.user_name());
            headers.0.extend(common.0);
            let message =
                ObservedMessage::trace((self.namespace, key), &headers, body, scope.cx.now);
            self.publish_observed(message, scope);
        });
    }

    fn publish_observed(
        &self,
        message: Option<ObservedMessage<'_>>,
        scope: &mut MqttScope<'_, '_>,
    ) {
        let (alarms, router) = (scope.shell.alarms, &mut scope.shared.router);
        if let Some(message) = message {
            let routing = (&mut router.cache, &mut router.chooser);
            scope
                .cx
                .publish_observed(self.session, &message, routing, alarms);
        }
    }

    fn address_headers(&self) -> Table {
        let protocol = match self.version() {
            MqttVersion::V31 => "{'MQTT',{3,1,0}}",
            MqttVersion::V311 => "{'MQTT',{3,1,1}}",
            MqttVersion::V5 => "{'MQTT',{5,0}}",
        };
        address_headers(self.peer.remote, self.peer.local, protocol)
    }

    /// RabbitMQ's name of the connection: both addresses.
    fn name(&self) -> String {
        format!("{} -> {}", self.peer.remote, self.peer.local)
    }
}
