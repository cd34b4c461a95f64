//! Events about logins, connections and consumers for `amq.rabbitmq.event`. As in RabbitMQ, a session is no channel.

use amqp::Table;
use declarations::predeclared::EVENTS;

use crate::outgoing::OutgoingLink;
use crate::scope::Amqp10Scope;

const PROTOCOL: &str = "{1,0}";

pub(crate) fn login_finished(mechanism: &str, scope: &mut Amqp10Scope<'_, '_>) {
    let (client, routing) = (&scope.client, &mut scope.shared.routing);
    let user = client.rights.user().map(|user| user.name());
    let mut observer = scope.shell.observer(client.session, routing, scope.cx);
    observer.login(&client.peer, PROTOCOL, Some(mechanism), user);
}

pub(crate) fn connection_created(scope: &mut Amqp10Scope<'_, '_>) {
    announce("connection.created", scope, |scope| {
        let (settings, client) = (&scope.shared.settings, &scope.client);
        client
            .peer
            .event_headers(PROTOCOL, client.user_name(), &client.vhost)
            .with("channel_max", i64::from(settings.sessions_max()))
            .with("frame_max", i64::from(settings.amqp.frame_max))
            .with("timeout", i64::from(settings.amqp.heartbeat))
            .with("container_id", &*client.container_id)
            .with("type", "network")
    });
}

pub(crate) fn connection_closed(scope: &mut Amqp10Scope<'_, '_>) {
    announce("connection.closed", scope, |scope| {
        Table::new().with("name", scope.client.peer.connection_name())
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
        let (headers, session) = (headers(scope), scope.client.session);
        let routing = &mut scope.shared.routing;
        let mut observer = scope.shell.observer(session, routing, scope.cx);
        observer.event(key, || headers);
    }
}
