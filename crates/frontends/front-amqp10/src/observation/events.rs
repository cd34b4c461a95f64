//! Events about logins, connections and consumers for `amq.rabbitmq.event`. As in RabbitMQ, a session is no channel.

use amqp::Table;
use declarations::predeclared::EVENTS;
use declarations::rabbitmq::observation::{self, ObservedMessage};

use crate::outgoing::OutgoingLink;
use crate::scope::Amqp10Scope;

pub(crate) fn login_finished(mechanism: &str, scope: &mut Amqp10Scope<'_, '_>) {
    let key = match scope.client.rights.user() {
        Some(_) => "user.authentication.success",
        None => "user.authentication.failure",
    };
    announce(key, scope, |scope| {
        address_headers(scope)
            .with("auth_mechanism", mechanism)
            .with("connection_name", scope.connection_name())
            .with("connection_type", "network")
            .with("name", scope.client.user_name())
    });
}

pub(crate) fn connection_created(scope: &mut Amqp10Scope<'_, '_>) {
    announce("connection.created", scope, |scope| {
        let (settings, client) = (&scope.shared.settings, &scope.client);
        address_headers(scope)
            .with("channel_max", i64::from(settings.channel_max))
            .with("frame_max", i64::from(settings.frame_max))
            .with("timeout", i64::from(settings.idle_timeout_ms / 1000))
            .with("container_id", &*client.container_id)
            .with("name", scope.connection_name())
            .with("type", "network")
            .with("user", client.user_name())
            .with("user_who_performed_action", client.user_name())
            .with("vhost", &*client.vhost)
    });
}

pub(crate) fn connection_closed(scope: &mut Amqp10Scope<'_, '_>) {
    announce("connection.closed", scope, |scope| {
        Table::new().with("name", scope.connection_name())
    });
}

/// Does nothing unless the link has one queue.
pub(crate) fn consumer_changed(key: &str, link: &OutgoingLink, scope: &mut Amqp10Scope<'_, '_>) {
    let Some(consumer) = &link.consumer else {
        return;
    };
    announce(key, scope, |scope| {
        Table::new()
            .with("consumer_tag", &*link.identity.name)
            .with("queue", &*consumer.queue_name)
            .with("user_who_performed_action", scope.client.user_name())
            .with("vhost", &*scope.client.vhost)
    });
}

fn announce(
    key: &str,
    scope: &mut Amqp10Scope<'_, '_>,
    headers: impl FnOnce(&Amqp10Scope<'_, '_>) -> Table,
) {
    if scope.cx.is_observed(EVENTS) {
        scope.publish_observed(ObservedMessage::event(key, headers(scope), scope.cx.now));
    }
}

fn address_headers(scope: &Amqp10Scope<'_, '_>) -> Table {
    observation::address_headers(scope.client.peer.remote, scope.client.peer.local, "{1,0}")
}
