//! Codec for MQTT 3.1, 3.1.1 and 5, for servers and clients.
//!
//! ```text
//! type 4 bits, flags 4 bits | remaining length, 1 to 4 bytes | variable header | [properties] | payload
//! ```
//!
//! [`MqttDecoder`] reads an [`MqttPacket`], and [`MqttPacket::encode`] writes one. Packets have the fields and reason
//! codes of MQTT 5 in all versions. [`MqttClient`] keeps a client's identifiers and its half of the QoS handshakes. The
//! crate does no I/O and reads no clock. Numbers in brackets are the normative statements of MQTT 5.0.
//!
//! # Invariants
//!
//! - Input from a peer cannot cause a panic. Type, flags and size are checked as soon as the fixed header arrives.
//! - Decoding allocates nothing, and takes time in proportion to the packet. An incomplete packet takes constant time.
//! - A decoded packet is completely checked, so walking its properties or filters cannot fail.
//! - Decoding what was encoded gives the same packet, apart from what 3.x has no field for.
//!
//! # Caveats
//!
//! - The encoder cuts a text at U+0000, and a text or binary field at 65,535 bytes. It checks nothing else.
//! - A payload is not checked against its Payload Format Indicator, and a text may have control characters and
//!   noncharacters. The specifications leave both to the receiver.
//! - `$share/` begins a shared subscription in 3.x, too.

mod client;
mod decode;
mod encode;
mod fields;
mod packet;
mod properties;
mod reason;
mod subscription;
mod topic;

pub use client::MqttClient;
pub use decode::{MqttDecoder, MqttSender};
pub use fields::{FIELD_BYTES_MAX, MqttReader, PACKET_BYTES_MAX, put_text};
pub use packet::*;
pub use properties::{MqttProperties, MqttProperty};
pub use reason::{MqttMalformed, MqttReason};
pub use subscription::{MqttFilters, MqttSubscriptionOptions, MqttSubscriptions, RetainHandling};
pub use topic::{
    check_filter, check_topic, filter_matches, has_disallowed, is_disallowed, levels_match,
    split_shared,
};
