//! Copies the messages of clients to `amq.rabbitmq.trace`, converted to AMQP 0-9-1.

use amqp::{PropertiesRef, Table};
use broker::event::Delivery;
use broker::record::Record;
use declarations::predeclared::TRACE;
use declarations::rabbitmq::observation::{ObservedMessage, routed_queues, trace_headers};
use formats::amqp::rendering;

use crate::client::LinkNumber;
use crate::incoming::publish::RoutedTransfer;
use crate::scope::Amqp10Scope;

impl Amqp10Scope<'_, '_> {
    #[inline]
    pub fn is_traced(&self) -> bool {
        self.shell.traced.contains(&self.client.namespace)
    }

    #[cold]
    pub fn trace_publish(&mut self, link: LinkNumber, routed: &RoutedTransfer<'_>) {
        let queues = routed_queues(&self.shared.routing.destinations, self.cx.topology);
        let record = Record {
            envelope: routed.envelope.clone(),
            native: &routed.message.native().concat(),
        };
        let channel = self
            .client
            .links
            .find(link)
            .map_or(0, |place| place.channel);
        let key = format!("publish.{}", record.envelope.address);
        self.trace(
            &key,
            channel,
            &record,
            Table::new().with("routed_queues", queues),
        );
    }

    #[cold]
    pub fn trace_delivery(&mut self, channel: u16, delivery: &Delivery, record: &Record<'_>) {
        if record.envelope.address != TRACE {
            let queue = self.cx.topology.queue_by_id(delivery.queue);
            let key = format!("deliver.{}", queue.map_or("", |queue| &queue.spec.name));
            self.trace(
                &key,
                channel,
                record,
                Table::new().with("redelivered", i32::from(delivery.redelivered)),
            );
        }
    }

    fn trace(&mut self, key: &str, channel: u16, record: &Record<'_>, mut headers: Table) {
        if !self.cx.is_observed(TRACE) {
            return;
        }
        rendering::with_native(record, |properties, body| {
            let properties = PropertiesRef::trusted(properties).to_properties();
            let node = &self.shared.settings.node_name;
            let common = trace_headers(&record.envelope, &properties, node)
                .with("vhost", &*self.client.vhost)
                .with("connection", self.connection_name())
                .with("channel", i32::from(channel))
                .with("user", self.client.user_name());
            headers.0.extend(common.0);
            let place = (self.client.namespace, key);
            self.publish_observed(ObservedMessage::trace(place, &headers, body, self.cx.now));
        });
    }
}
