//! The bodies of Troika's own HTTP requests, as far as they are no requests of the control socket.

use serde::Deserialize;

use crate::message_request::MessageSelection;

/// What is missing stays as it is.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct TopicFields {
    pub queues: Option<u32>,
    #[serde(default)]
    pub hide_messages: bool,
}

#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct GroupFields {
    pub retries: Option<u32>,
}

/// The body of a request that counts, moves or deletes messages.
#[derive(Debug, Default, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields)]
pub struct TransferFields {
    /// The queue that gets the messages.
    pub to: Option<String>,
    /// Needed if neither a limit nor a selection leaves any message out.
    pub all: bool,
    pub limit: Option<u64>,
    pub selection: MessageSelection,
}
