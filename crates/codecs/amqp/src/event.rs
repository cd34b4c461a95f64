//! The events that an [`AmqpMachine`](crate::AmqpMachine) reports, and its limits.

use std::sync::Arc;

use crate::error::Violation;
use crate::frame::{ChannelNumber, ProtocolHeader};
use crate::method::Method;
use crate::properties::PropertiesRef;

/// Octets of the largest body that a header may declare. A larger one closes the connection, as in
/// RabbitMQ.
pub const BODY_SIZE_MAX: u64 = 512 * 1024 * 1024;
/// Octets reserved at most for the body size that a header declares. Beyond it, memory grows with
/// the octets received.
pub const BODY_RESERVE_MAX: u64 = 4096;

/// Limit in octets for the unfinished content of all channels of a connection, or twice the largest
/// message if that is more. Exceeding it closes the connection. Without it, each of 2047 channels
/// could keep a body that is never finished.
pub const COLLECTED_OCTETS_MAX: usize = 128 * 1024 * 1024;

/// The caller's limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AmqpLimits {
    /// Octets of the largest accepted body. A larger one is skipped and reported as
    /// [`AmqpEvent::MessageTooLarge`].
    pub message_size_max: u64,
    /// Octets up to which the caller's buffer may grow, so that content is reported without a copy.
    /// The machine collects the pieces of larger content and of bodies in several frames. The
    /// buffer must always have room for one whole frame.
    pub lookahead_max: usize,
}

impl Default for AmqpLimits {
    fn default() -> AmqpLimits {
        AmqpLimits {
            message_size_max: 16 * 1024 * 1024,
            lookahead_max: 256 * 1024,
        }
    }
}

/// The outcome of one step. The caller drops the first `consumed` octets of the input.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum AmqpStep<'a> {
    /// An event. More may follow in the same input.
    Event {
        consumed: usize,
        event: AmqpEvent<'a>,
    },
    /// The next event needs more input: at least `wanted` octets, not counting the consumed ones.
    NeedMore { consumed: usize, wanted: usize },
}

/// A message from the peer, or a violation.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum AmqpEvent<'a> {
    /// The first eight octets. If [`ProtocolHeader::refusal`] returns an answer, send it and close:
    /// no further event is reported.
    ///
    /// A client gets this event only if the server refuses. The octets then name the protocol that
    /// the server supports.
    ProtocolHeader(ProtocolHeader),
    Heartbeat,
    /// A method without content. A content method on channel 0, which is not allowed there, is also
    /// reported here.
    Method {
        channel: ChannelNumber,
        method: Method<'a>,
    },
    /// A method with all of its content.
    Content(Content<'a>),
    /// The content exceeds [`AmqpLimits::message_size_max`]: a soft error, 406. The body is
    /// skipped.
    MessageTooLarge(MessageTooLarge),
    /// A frame of a suspended channel.
    Suspended(SuspendedFrame<'a>),
    /// A protocol violation. Send [`crate::encode::close_for`] and continue to call the machine
    /// until close-ok or a timeout.
    Malformed(Violation),
}

/// A content method with its properties and body.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Content<'a> {
    pub channel: ChannelNumber,
    /// basic.publish, return, deliver or get-ok.
    pub method: Method<'a>,
    /// All octets have been checked.
    pub properties: PropertiesRef<'a>,
    pub body: &'a [u8],
    /// The buffer of content that has arrived in pieces. The caller may keep it instead of copying the body.
    pub buffer: Option<&'a Arc<Vec<u8>>>,
}

/// A whole frame whose content has not been read; see
/// [`AmqpMachine::suspend_channel`](crate::AmqpMachine::suspend_channel).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SuspendedFrame<'a> {
    pub channel: ChannelNumber,
    /// The frame with its start and end: the last of the octets that the step consumed.
    pub octets: &'a [u8],
}

/// A message that exceeds the size limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MessageTooLarge {
    pub channel: ChannelNumber,
    pub class_id: u16,
    pub method_id: u16,
    /// Octets declared.
    pub body_size: u64,
    /// Octets allowed.
    pub message_size_max: u64,
}

impl MessageTooLarge {
    /// The explanation in the reply text of 406.
    #[must_use]
    pub fn explanation(&self) -> String {
        format!(
            "message size {} is larger than configured max size {}",
            self.body_size, self.message_size_max
        )
    }
}
