//! Sessions and links of AMQP 1.0.

use serde::Serialize;

/// The ids and windows count transfer frames.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RabbitSession {
    pub channel_number: u16,
    pub handle_max: u32,
    pub next_incoming_id: u32,
    pub incoming_window: u32,
    pub next_outgoing_id: u32,
    pub remote_incoming_window: u32,
    pub remote_outgoing_window: u32,
    pub outgoing_unsettled_deliveries: usize,
    pub incoming_links: Vec<RabbitIncomingLink>,
    pub outgoing_links: Vec<RabbitOutgoingLink>,
}

/// A link on which the client sends.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RabbitIncomingLink {
    pub handle: u32,
    pub link_name: String,
    /// `null` if each message has an address.
    pub target_address: Option<String>,
    /// `unsettled`, `settled` or `mixed`.
    pub snd_settle_mode: String,
    pub max_message_size: u64,
    pub delivery_count: u32,
    pub credit: u32,
    pub unconfirmed_messages: usize,
}

/// A link on which the client receives.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RabbitOutgoingLink {
    pub handle: u32,
    pub link_name: String,
    pub source_address: String,
    /// Empty if the link reads no queue.
    pub queue_name: String,
    pub send_settled: bool,
    /// A number, or `unlimited`.
    pub max_message_size: serde_json::Value,
    pub delivery_count: u32,
    pub credit: u32,
    pub filter: Vec<RabbitLinkFilter>,
}

#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RabbitLinkFilter {
    pub name: String,
    pub descriptor: String,
    pub value: String,
}
