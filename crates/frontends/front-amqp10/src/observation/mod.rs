//! Messages for the exchanges that only the broker publishes to: traces and events. They have the same form as those
//! about AMQP 0-9-1, and cost nothing while their exchange has no bindings.

pub(crate) mod events;
mod firehose;
