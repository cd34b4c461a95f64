//! `[interceptors]`: RabbitMQ's message interceptors.

use serde::{Deserialize, Serialize};

use crate::{Setting, section};

section! {
    pub struct InterceptorConfig {
        /// A message gets the time of its arrival as `timestamp_in_ms` and as its timestamp. With `add`, a value of
        /// the sender stays, and with `overwrite` it is replaced.
        timestamp: InterceptorMode;
        /// A message gets the name of the node as `x-routed-by`. The values are those of `interceptors.timestamp`.
        routing_node: InterceptorMode;
        /// A message of an MQTT client gets its client id as `x-opt-mqtt-client-id`, whatever the client has set.
        mqtt_client_id: bool;
        /// A delivery to a client of AMQP or of RabbitMQ's STOMP gets its time as `x-opt-rabbitmq-sent-time`.
        sent_time: bool;
    }
}

/// Whether a message gets a value, and what becomes of one that its sender has set.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum InterceptorMode {
    #[default]
    Off,
    Add,
    Overwrite,
}

impl Setting for InterceptorMode {}
