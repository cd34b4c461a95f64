//! The counters of the broker as RabbitMQ's `message_stats`.

use api::rabbitmq::MessageStats;
use broker::counters::{ClientCounters, DeliveryCounters, DeliveryMethods, QueueCounters};

pub fn of_queue(counters: &QueueCounters) -> MessageStats {
    stats(
        counters.stored.messages,
        &counters.deliveries,
        &counters.methods,
    )
}

pub fn of_clients(counters: &ClientCounters) -> MessageStats {
    MessageStats {
        confirm: Some(counters.confirmed),
        return_unroutable: Some(counters.returned),
        drop_unroutable: Some(counters.dropped),
        ..stats(counters.published, &counters.deliveries, &counters.methods)
    }
}

fn stats(publish: u64, deliveries: &DeliveryCounters, methods: &DeliveryMethods) -> MessageStats {
    MessageStats {
        publish,
        deliver: methods.unsettled(deliveries.delivered),
        deliver_no_ack: methods.settled,
        get: methods.fetched,
        get_no_ack: methods.fetched_settled,
        get_empty: methods.fetched_nothing,
        deliver_get: deliveries.delivered,
        redeliver: deliveries.redelivered,
        // RabbitMQ counts no automatic acknowledgement.
        ack: (deliveries.acknowledged).saturating_sub(methods.settled + methods.fetched_settled),
        ..MessageStats::default()
    }
}
