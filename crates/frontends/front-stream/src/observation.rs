//! Events for `amq.rabbitmq.event`. They have the form of those about AMQP 0-9-1, and cost nothing while that exchange
//! has no bindings.

use amqp::TableRef;

use crate::connection::StreamConnection;
use crate::shared::StreamScope;

impl StreamConnection {
    /// `user` is `None` if the login was refused.
    pub fn announce_login(&self, user: Option<&str>, scope: &mut StreamScope<'_, '_>) {
        let routing = &mut scope.shared.routing;
        let mut observer = scope.shell.observer(self.session, routing, scope.cx);
        observer.login(&self.peer, "stream", Some(self.mechanism()), user);
    }

    pub fn announce_connection(&self, key: &str, scope: &mut StreamScope<'_, '_>) {
        let vhost = scope.cx.topology.namespace_name(self.namespace);
        let routing = &mut scope.shared.routing;
        let mut observer = scope.shell.observer(self.session, routing, scope.cx);
        observer.event(key, || {
            let properties = TableRef::parse(&self.terms.client_properties).unwrap_or_default();
            self.peer
                .event_headers("stream", self.user_name(), vhost)
                .with("auth_mechanism", self.mechanism())
                .with("client_properties", properties.to_table())
                .with("frame_max", i64::from(self.terms.frame_bytes_max))
                .with("timeout", i64::from(self.terms.heartbeat_s))
        });
    }

    pub fn mechanism(&self) -> &'static str {
        self.terms.mechanism.map_or("", |it| it.name())
    }
}
