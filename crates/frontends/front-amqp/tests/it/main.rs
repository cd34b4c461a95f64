//! Tests of the front end, on the node of `testbed`. Most conversations are texts in `tests/transcripts`.

mod amqp_channels;
mod amqp_command_order;
mod amqp_handshake;
mod amqp_series;
mod amqp_served;
mod transcripts;
