//! Routes a message and gives it to the broker, for clients and for their wills.

use broker::command_batch::{Destination, IfDeleted, PublishCommand};
use broker::counters::ProducerCounters;
use broker::id::{SessionId, Token};
use broker::topology::{Address, RouteCache};
use formats::mqtt::stored::ReceivedMqtt;
use formats::mqtt::topics::TopicMapping;
use formats::partition::{Order, PartitionChooser, tag_hash};
use gateway::frontend::Context;
use gateway::guard::{PermittedExtras, SendPermit};
use mqtt::MqttPublish;

/// The cache is keyed by the version of the topology, so nothing must be invalidated.
#[derive(Default)]
pub(crate) struct MqttRouter {
    pub cache: RouteCache,
    pub producers: ProducerCounters,
    pub chooser: PartitionChooser,
    /// The destinations and the stored head of the current message; kept to reuse their memory.
    pub destinations: Vec<Destination>,
    head: Vec<u8>,
}

/// A message that its sender may publish.
pub(crate) struct PermittedPublish<'a> {
    pub publish: &'a MqttPublish<'a>,
    pub key: &'a str,
    pub mapping: TopicMapping,
    pub client_id: &'a str,
    pub permit: SendPermit,
    pub extras: Option<PermittedExtras>,
    pub token: Option<Token>,
}

pub(crate) struct RoutingOutcome {
    /// Whether a client can get the message.
    pub has_route: bool,
    /// Otherwise the broker has not got it, and does not answer its token.
    pub is_submitted: bool,
}

impl MqttRouter {
    #[inline]
    pub fn publish(
        &mut self,
        session: SessionId,
        exchange: &Address,
        message: PermittedPublish<'_>,
        cx: &mut Context<'_>,
    ) -> RoutingOutcome {
        let received = ReceivedMqtt::new(
            message.publish,
            message.client_id,
            message.mapping,
            &exchange.spec.name,
            &mut self.head,
        );
        let mut envelope = received.envelope(&exchange.spec.name, message.key, cx.now);
        envelope.namespace = exchange.spec.namespace;
        let view = received.view(&envelope);
        let route = self.cache.route(cx.topology, exchange, message.key, &view);
        self.destinations.clear();
        // The messages of a topic keep their order in a partition, too.
        let order = Order::Key(message.key);
        self.chooser
            .add_destinations(route, cx.topology, None, order, &mut self.destinations);
        self.producers
            .publish(message.publish.payload.len(), message.token.is_some());
        self.producers.destinations += self.destinations.len() as u64;

        let publish = PublishCommand {
            token: message.token,
            envelope: &envelope,
            destinations: &self.destinations,
            tag_hash: match route.partitioned.is_empty() {
                true => 0,
                false => tag_hash(message.key),
            },
            producer: None,
            if_deleted: IfDeleted::Notify,
        };
        let (permit, holds, native) = (message.permit, route.others.holds(), received.native());
        let outcome = RoutingOutcome {
            has_route: self.destinations.len() > route.others.histories().len()
                || !holds.is_empty(),
            is_submitted: message.extras.is_some()
                || !self.destinations.is_empty()
                || !holds.is_empty(),
        };
        let commands = &mut cx.commands;
        match message.extras {
            Some(extras) => {
                commands.publish_with_extras(session, permit, publish, holds, extras, &native)
            }
            None if outcome.is_submitted => {
                commands.publish_and_hold(session, permit, publish, holds, &native)
            }
            None => {}
        }
        outcome
    }
}
