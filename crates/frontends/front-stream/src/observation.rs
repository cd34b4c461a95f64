//! Events for `amq.rabbitmq.event`. They have the form of those about AMQP 0-9-1, and cost nothing while that exchange
//! has no bindings.

use amqp::{Table, TableRef};
use declarations::predeclared::EVENTS;
use declarations::rabbitmq::observation::{ObservedMessage, address_headers};

use crate::connection::StreamConnection;
use crate::shared::StreamScope;

impl StreamConnection {
    /// `user` is `None` if the login was refused.
    pub fn announce_login(&self, user: Option<&str>, scope: &mut StreamScope<'_, '_>) {
        let key = user.map_or(
            "user.authentication.failure",
            |_| "user.authentication.success",
        );
        self.announce(key, scope, |common, name| {
            common
                .with("connection_name", name)
                .with("connection_type", "network")
                .with("name", user.unwrap_or_default())
        });
    }

    pub fn announce_connection(&self, key: &str, scope: &mut StreamScope<'_, '_>) {
        let vhost = scope.cx.topology.namespace_name(self.namespace);
        self.announce(key, scope, |common, name| {
            let properties = TableRef::parse(&self.terms.client_properties).unwrap_or_default();
            common
                .with("client_properties", properties.to_table())
                .with("frame_max", i64::from(self.terms.frame_bytes_max))
                .with("timeout", i64::from(self.terms.heartbeat_s))
                .with("name", name)
                .with("user", self.user_name())
                .with("user_who_performed_action", self.user_name())
                .with("vhost", vhost)
        });
    }

    /// `headers` gets those that all events have, and RabbitMQ's name of the connection.
    fn announce(
        &self,
        key: &str,
        scope: &mut StreamScope<'_, '_>,
        headers: impl FnOnce(Table, String) -> Table,
    ) {
        if !scope.cx.is_observed(EVENTS) {
            return;
        }
        let (remote, local) = (self.peer.remote, self.peer.local);
        let mechanism = self.terms.mechanism.map_or("", |it| it.name());
        let common = address_headers(remote, local, "stream").with("auth_mechanism", mechanism);
        if let Some(message) = ObservedMessage::event(
            key,
            headers(common, format!("{remote} -> {local}")),
            scope.cx.now,
        ) {
            let (alarms, (cache, chooser)) = (scope.shell.alarms, &mut scope.shared.routing);
            scope
                .cx
                .publish_observed(self.session, &message, (cache, chooser), alarms);
        }
    }
}
