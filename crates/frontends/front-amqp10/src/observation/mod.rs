//! Messages for the exchanges that only the broker publishes to: traces and events. They have the same form as those
//! about AMQP 0-9-1, and cost nothing while their exchange has no bindings.

pub(crate) mod events;
mod firehose;

use declarations::rabbitmq::observation::ObservedMessage;

use crate::scope::Amqp10Scope;

impl Amqp10Scope<'_, '_> {
    fn publish_observed(&mut self, message: Option<ObservedMessage<'_>>) {
        let (alarms, routing) = (self.shell.alarms, &mut self.shared.routing);
        if let Some(message) = message {
            let routing = (&mut routing.cache, &mut routing.chooser);
            self.cx
                .publish_observed(self.client.session, &message, routing, alarms);
        }
    }

    /// RabbitMQ's name of the connection: both addresses.
    fn connection_name(&self) -> String {
        format!("{} -> {}", self.client.peer.remote, self.client.peer.local)
    }
}
