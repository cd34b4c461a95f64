//! A stored record that has been read for delivery.

use crate::canonical::CanonicalMessageRef;
use crate::commands::Message;
use crate::ids::{Destination, DestinationRef, MessageId, MessageIdRef};

/// A stored record that has been read for delivery to one peer.
#[derive(Debug)]
pub enum OpenedRecord<'a> {
    /// The record can be copied for this peer.
    InPlace(CanonicalMessageRef<'a>),
    /// The message must be encoded for this peer.
    Whole(Message<'a>),
}

impl OpenedRecord<'_> {
    pub fn destination(&self) -> Option<DestinationRef<'_>> {
        match self {
            OpenedRecord::InPlace(message) => message.destination,
            OpenedRecord::Whole(message) => message.destination.as_ref().map(Destination::as_ref),
        }
    }

    pub fn message_id(&self) -> Option<MessageIdRef<'_>> {
        match self {
            OpenedRecord::InPlace(message) => message.message_id,
            OpenedRecord::Whole(message) => message.message_id.as_ref().map(MessageId::as_ref),
        }
    }
}
