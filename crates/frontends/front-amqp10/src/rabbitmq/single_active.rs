//! Tells a single active consumer whether it is the active one, by a property of the link's flows.

use amqp10::{Map, Value};
use gateway::guard::SessionCommand;

use crate::outgoing::LinkConsumer;
use crate::scope::Amqp10Scope;
use crate::session::Amqp10Session;

pub(crate) fn attached(consumer: &LinkConsumer, scope: &mut Amqp10Scope<'_, '_>) {
    let queue = scope.cx.topology.queue_by_id(consumer.queue);
    if queue.is_some_and(|queue| queue.spec.effective_options().single_active_consumer) {
        scope.command(SessionCommand::WatchActive {
            consumer: consumer.id,
        });
    }
}

pub(crate) fn changed(
    session: &mut Amqp10Session,
    handle: u32,
    is_active: bool,
    scope: &mut Amqp10Scope<'_, '_>,
) {
    if let Some(link) = session.outgoing.get_mut(&handle) {
        link.flow_properties.clear();
        let properties = [(Value::Symbol("rabbitmq:active"), Value::Bool(is_active))];
        Value::Map(Map::of(&properties)).encode(&mut link.flow_properties);
        session.send_link_state(handle, scope);
    }
}
