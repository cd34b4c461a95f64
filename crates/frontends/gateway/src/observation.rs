//! Publishes events and traces. They cost nothing while their exchange has no bindings.

use broker::command_batch::{IfDeleted, PublishCommand};
use broker::drops::DropReason;
use broker::id::{NamespaceId, SessionId};
use broker::topology::RouteCache;
use declarations::predeclared::EVENTS;
use declarations::rabbitmq::observation::ObservedMessage;
use formats::partition::{Order, PartitionChooser};

use crate::frontend::{Alarms, Context};
use crate::guard::{Exception, SessionCommand};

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

    /// The message is dropped if it matches no binding, and during an alarm unless it announces one.
    pub fn publish_observed(
        &mut self,
        session: SessionId,
        message: &ObservedMessage<'_>,
        (cache, chooser): (&mut RouteCache, &mut PartitionChooser),
        alarms: Alarms,
    ) {
        let (topology, envelope) = (self.topology, &message.envelope);
        let Some(address) = topology.scope(envelope.namespace).address(envelope.address) else {
            return;
        };
        let route = cache.route(topology, address, envelope.key, &message.view());
        let (mut destinations, holds) = (Vec::new(), route.others.holds());
        chooser.add_destinations(route, topology, None, Order::Free, &mut destinations);
        if destinations.is_empty() && holds.is_empty() {
            return;
        }
        if alarms.any() && !message.announces_alarm() {
            let count = SessionCommand::CountDrop(DropReason::Alarm);
            return self.commands.push(session, count);
        }
        let publish = PublishCommand {
            token: None,
            envelope,
            destinations: &destinations,
            tag_hash: 0,
            producer: None,
            if_deleted: IfDeleted::Notify,
        };
        let (commands, permit) = (&mut self.commands, Exception::Observation.permit_send());
        commands.publish_and_hold(session, permit, publish, holds, &message.native());
    }
}
