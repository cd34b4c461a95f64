//! Messages that this front end publishes itself: copies for the firehose, and events.

use amqp::{BasicProperties, PropertiesRef};
use broker::command_batch::{IfDeleted, PublishCommand};
use broker::drops::DropReason;
use broker::id::{NamespaceId, SessionId};
use broker::record::Envelope;
use broker::topology::TopologyScope;
use declarations::predeclared::EVENTS;
use formats::amqp::view::AmqpView;
use formats::language::StoredLanguage;
use formats::partition::Order;
use gateway::guard::{Exception, SessionCommand};

use crate::connection::AmqpScope;

/// A message for an exchange that only the broker can publish to.
pub(crate) struct OwnMessage<'a> {
    pub exchange: &'static str,
    pub key: &'a str,
    pub properties: BasicProperties<'a>,
    pub body: &'a [u8],
}

impl<'c> AmqpScope<'_, 'c> {
    /// The firehose is that of the connection's virtual host. All events go to the default one.
    fn names_for(&self, exchange: &str) -> TopologyScope<'c> {
        match exchange {
            EVENTS => self.cx.topology.scope(NamespaceId::DEFAULT),
            _ => self.cx.names,
        }
    }

    /// Whether the exchange has bindings, so that a message for it is worth its cost.
    pub fn is_observed(&self, exchange: &str) -> bool {
        let address = self.names_for(exchange).address(exchange);
        address.is_some_and(|address| self.cx.topology.is_bound(address))
    }

    /// Publishes a message. It is dropped if it matches no binding, and during an alarm unless it announces one.
    pub fn publish_own(&mut self, session: SessionId, message: &OwnMessage<'_>) {
        let OwnMessage {
            exchange,
            key,
            properties,
            body,
        } = message;
        let (topology, names) = (self.cx.topology, self.names_for(exchange));
        let (Some(address), Ok(raw)) = (names.address(exchange), properties.to_bytes()) else {
            return;
        };
        let start = raw.len() as u32;
        let envelope = Envelope {
            namespace: names.namespace(),
            persistent: properties.delivery_mode == Some(2),
            body: start..start + body.len() as u32,
            ..Envelope::new(StoredLanguage::Amqp.id(), exchange, key, self.cx.now)
        };
        let routing = &mut self.shared.routing;
        let view = AmqpView::new(PropertiesRef::trusted(&raw), &envelope);
        let route = routing.cache.route(topology, address, key, &view);
        let mut destinations = Vec::new();
        routing
            .chooser
            .add_destinations(route, topology, None, Order::Free, &mut destinations);
        let others = route.others.clone();
        if destinations.is_empty() && others.holds().is_empty() {
            return;
        }
        if self.shared.alarms.any() && !(*exchange == EVENTS && key.starts_with("alarm.")) {
            let count = SessionCommand::CountDrop(DropReason::Alarm);
            return self.cx.commands.push(session, count);
        }
        let publish = PublishCommand {
            token: None,
            envelope: &envelope,
            destinations: &destinations,
            tag_hash: 0,
            producer: None,
            if_deleted: IfDeleted::Notify,
        };
        let (commands, permit) = (&mut self.cx.commands, Exception::Observation.permit_send());
        commands.publish_and_hold(session, permit, publish, others.holds(), &[&raw, body]);
    }
}
