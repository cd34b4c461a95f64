//! Events for `amq.rabbitmq.event`, and copies for `amq.rabbitmq.trace`. They have the form of those about AMQP 0-9-1,
//! and cost nothing while their exchange has no bindings. A connection has no channels, so traces name channel 0.

use broker::record::Record;
use formats::mqtt::stored::ReceivedMqtt;
use gateway::observation::ClientTracer;
use mqtt::{MqttPublish, MqttVersion};

use crate::connection::MqttConnection;
use crate::shared::MqttScope;

impl MqttConnection {
    /// `user` is `None` if the login was refused.
    pub fn announce_login(&self, user: Option<&str>, scope: &mut MqttScope<'_, '_>) {
        let routing = &mut scope.shared.router.routing;
        let mut observer = scope.shell.observer(self.session, routing, scope.cx);
        observer.login(&self.peer, self.protocol(), None, user);
    }

    /// Applications learn from these events which devices are connected.
    pub fn announce_connection(&self, key: &str, scope: &mut MqttScope<'_, '_>) {
        let vhost = scope.cx.topology.namespace_name(self.namespace);
        let routing = &mut scope.shared.router.routing;
        let mut observer = scope.shell.observer(self.session, routing, scope.cx);
        observer.event(key, || {
            self.peer
                .event_headers(self.protocol(), self.user_name(), vhost)
                .with("client_id", &*self.client_id)
                .with("timeout", i64::from(self.terms.keep_alive_s))
                .with("type", "network")
        });
    }

    /// For the message that the router has just routed.
    #[cold]
    pub fn trace_publish(&self, publish: &MqttPublish<'_>, scope: &mut MqttScope<'_, '_>) {
        let (shared, mut head) = (&*scope.shared, Vec::new());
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
        self.tracer(scope).publish(&record);
    }

    #[cold]
    pub fn tracer<'a, 'c>(&'a self, scope: &'a mut MqttScope<'_, 'c>) -> ClientTracer<'a, 'c> {
        let routing = &mut scope.shared.router.routing;
        ClientTracer {
            observer: scope.shell.observer(self.session, routing, scope.cx),
            node: &scope.shared.settings.node_name,
            peer: &self.peer,
            user: self.user_name(),
            channel: 0,
        }
    }

    fn protocol(&self) -> &'static str {
        match self.version() {
            MqttVersion::V31 => "{'MQTT',{3,1,0}}",
            MqttVersion::V311 => "{'MQTT',{3,1,1}}",
            MqttVersion::V5 => "{'MQTT',{5,0}}",
        }
    }
}
