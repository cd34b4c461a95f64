//! Copies the messages of clients to `amq.rabbitmq.trace`, converted to AMQP 0-9-1.

use broker::record::Record;
use gateway::observation::ClientTracer;

use crate::client::LinkNumber;
use crate::incoming::publish::RoutedTransfer;
use crate::scope::Amqp10Scope;

impl<'c> Amqp10Scope<'_, 'c> {
    #[cold]
    pub fn trace_publish(&mut self, link: LinkNumber, routed: &RoutedTransfer<'_>) {
        let record = Record {
            envelope: routed.envelope.clone(),
            native: &routed.message.native().concat(),
        };
        let channel = self
            .client
            .links
            .find(link)
            .map_or(0, |place| place.channel);
        self.tracer(channel).publish(&record);
    }

    #[cold]
    pub fn tracer(&mut self, channel: u16) -> ClientTracer<'_, 'c> {
        let routing = &mut self.shared.routing;
        ClientTracer {
            observer: self.shell.observer(self.client.session, routing, self.cx),
            node: &self.shared.settings.node_name,
            peer: &self.client.peer,
            user: self.client.user_name(),
            channel,
        }
    }
}
