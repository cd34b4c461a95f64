//! Stored MQTT messages.
//!
//! ```text
//! flags | client id | topic | [exchange] | properties | payload
//! ```
//!
//! The flags have QoS, retain and the [mapping](topics) of the publisher's server. Texts and properties are encoded as
//! in MQTT 5. The properties end where the envelope's body begins; they lack the topic alias, the will's delay, and the
//! expiry, which is in the envelope. The exchange is that of the response topic, and is omitted if it is `amq.topic`.
//!
//! A front end [stores](stored) a PUBLISH, and writes a [`delivery`] of any record. For MQTT's own, neither allocates.

pub mod delivery;
pub mod stored;
pub mod topics;
pub mod view;

#[cfg(test)]
mod tests;
