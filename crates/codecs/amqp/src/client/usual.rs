//! Methods and properties with the arguments that programs usually have.

use crate::{BasicProperties, ChannelNumber, DeliveryTag, Method, ReplyCode, TableRef, encode};

/// No properties, as most tests send them.
pub const PLAIN: BasicProperties<'static> = BasicProperties {
    content_type: None,
    content_encoding: None,
    headers: None,
    delivery_mode: None,
    priority: None,
    correlation_id: None,
    reply_to: None,
    expiration: None,
    message_id: None,
    timestamp: None,
    kind: None,
    user_id: None,
    app_id: None,
    cluster_id: None,
};

pub const PERSISTENT: BasicProperties<'static> = BasicProperties {
    delivery_mode: Some(2),
    ..PLAIN
};

/// Encodes methods of channel 1.
#[must_use]
pub fn encoded(methods: &[Method<'_>]) -> Vec<u8> {
    let mut out = Vec::new();
    for method in methods {
        encode::method(&mut out, ChannelNumber(1), method);
    }
    out
}

#[must_use]
pub const fn publish<'a>(exchange: &'a str, routing_key: &'a str) -> Method<'a> {
    Method::BasicPublish {
        exchange,
        routing_key,
        mandatory: false,
        immediate: false,
    }
}

/// A durable queue.
#[must_use]
pub const fn declare(queue: &str) -> Method<'_> {
    declare_with(queue, TableRef::EMPTY)
}

/// A durable queue with arguments.
#[must_use]
pub const fn declare_with<'a>(queue: &'a str, arguments: TableRef<'a>) -> Method<'a> {
    Method::QueueDeclare {
        queue,
        passive: false,
        durable: true,
        exclusive: false,
        auto_delete: false,
        nowait: false,
        arguments,
    }
}

/// A queue for this connection only.
#[must_use]
pub const fn exclusive(queue: &str) -> Method<'_> {
    Method::QueueDeclare {
        queue,
        passive: false,
        durable: false,
        exclusive: true,
        auto_delete: false,
        nowait: false,
        arguments: TableRef::EMPTY,
    }
}

/// Asks for the number of messages and consumers.
#[must_use]
pub const fn passive(queue: &str) -> Method<'_> {
    Method::QueueDeclare {
        queue,
        passive: true,
        durable: false,
        exclusive: false,
        auto_delete: false,
        nowait: false,
        arguments: TableRef::EMPTY,
    }
}

/// A durable exchange.
#[must_use]
pub const fn exchange<'a>(exchange: &'a str, kind: &'a str) -> Method<'a> {
    Method::ExchangeDeclare {
        exchange,
        kind,
        passive: false,
        durable: true,
        auto_delete: false,
        internal: false,
        nowait: false,
        arguments: TableRef::EMPTY,
    }
}

#[must_use]
pub const fn bind<'a>(queue: &'a str, exchange: &'a str, routing_key: &'a str) -> Method<'a> {
    Method::QueueBind {
        queue,
        exchange,
        routing_key,
        nowait: false,
        arguments: TableRef::EMPTY,
    }
}

/// Consumes with acknowledgements.
#[must_use]
pub const fn consume<'a>(queue: &'a str, consumer_tag: &'a str) -> Method<'a> {
    Method::BasicConsume {
        queue,
        consumer_tag,
        no_local: false,
        no_ack: false,
        exclusive: false,
        nowait: false,
        arguments: TableRef::EMPTY,
    }
}

#[must_use]
pub const fn get(queue: &str) -> Method<'_> {
    Method::BasicGet {
        queue,
        no_ack: false,
    }
}

#[must_use]
pub const fn ack(tag: u64) -> Method<'static> {
    Method::BasicAck {
        delivery_tag: DeliveryTag(tag),
        multiple: false,
    }
}

/// Limits the unacknowledged deliveries of each consumer, or of the channel if `global`.
#[must_use]
pub const fn qos(prefetch_count: u16, global: bool) -> Method<'static> {
    Method::BasicQos {
        prefetch_size: 0,
        prefetch_count,
        global,
    }
}

/// Closes the connection without an error.
#[must_use]
pub const fn close(reason: &str) -> Method<'_> {
    Method::ConnectionClose {
        reply_code: ReplyCode::ReplySuccess.code(),
        reply_text: reason,
        class_id: 0,
        method_id: 0,
    }
}
