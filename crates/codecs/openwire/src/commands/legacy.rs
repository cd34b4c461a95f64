//! Commands of UDP transports and old journals. They are decoded for completeness, then ignored.

use crate::ids::{Destination, MessageId, TransactionId};
use crate::schema::structure;
use crate::{MessageAck, OpenwireMalformed};

structure! {
    /// Type 40.
    pub struct DiscoveryEvent = (40) { service_name: str, broker_name: str }
}

structure! {
    /// Type 50.
    pub struct JournalTopicAck = (50) {
        destination: nested(Destination),
        message_id: nested(MessageId),
        message_sequence_id: long,
        subscription_name: str,
        client_id: str,
        transaction_id: nested(TransactionId),
    }
}

structure! {
    /// Type 52.
    pub struct JournalQueueAck = (52) {
        destination: nested(Destination),
        message_ack: nested(MessageAck),
    }
}

structure! {
    /// Type 53.
    pub struct JournalTrace = (53) { message: str }
}

structure! {
    /// Type 54.
    pub struct JournalTransaction = (54) {
        transaction_id: nested(TransactionId),
        /// The field `type` of the specification.
        step: byte,
        was_prepared: bool,
    }
}

structure! {
    /// Types 60 and 61: one datagram's part of a command.
    pub struct PartialCommand = (part CommandPart) {
        part: code(CommandPart),
        command_id: int,
        data: bytes,
    }
}

/// Whether more parts follow. The type code says it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum CommandPart {
    #[default]
    More,
    Last,
}

impl CommandPart {
    /// The type code.
    pub fn code(self) -> u8 {
        match self {
            Self::More => 60,
            Self::Last => 61,
        }
    }

    pub(crate) fn from_code(code: u8) -> Result<Self, OpenwireMalformed> {
        match code {
            60 => Ok(Self::More),
            61 => Ok(Self::Last),
            code => Err(OpenwireMalformed::UnexpectedType { code }),
        }
    }
}

structure! {
    /// Type 65: requests lost datagrams again.
    pub struct ReplayCommand = (65) {
        base: base,
        first_nak_number: int,
        last_nak_number: int,
    }
}
