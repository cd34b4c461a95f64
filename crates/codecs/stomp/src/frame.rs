//! A decoded frame.

use std::borrow::Cow;

pub(crate) const CONTENT_LENGTH: &str = "content-length";

/// The first line of a frame.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum StompCommand {
    Send,
    Ack,
    Nack,
    Subscribe,
    Unsubscribe,
    Begin,
    Commit,
    Abort,
    Connect,
    /// The same as CONNECT.
    Stomp,
    Disconnect,
    Message,
    Receipt,
    Connected,
    Error,
}

impl StompCommand {
    pub const ALL: [StompCommand; 15] = [
        StompCommand::Send,
        StompCommand::Ack,
        StompCommand::Nack,
        StompCommand::Subscribe,
        StompCommand::Unsubscribe,
        StompCommand::Begin,
        StompCommand::Commit,
        StompCommand::Abort,
        StompCommand::Connect,
        StompCommand::Stomp,
        StompCommand::Disconnect,
        StompCommand::Message,
        StompCommand::Receipt,
        StompCommand::Connected,
        StompCommand::Error,
    ];

    pub fn name(self) -> &'static str {
        match self {
            StompCommand::Send => "SEND",
            StompCommand::Ack => "ACK",
            StompCommand::Nack => "NACK",
            StompCommand::Subscribe => "SUBSCRIBE",
            StompCommand::Unsubscribe => "UNSUBSCRIBE",
            StompCommand::Begin => "BEGIN",
            StompCommand::Commit => "COMMIT",
            StompCommand::Abort => "ABORT",
            StompCommand::Connect => "CONNECT",
            StompCommand::Stomp => "STOMP",
            StompCommand::Disconnect => "DISCONNECT",
            StompCommand::Message => "MESSAGE",
            StompCommand::Receipt => "RECEIPT",
            StompCommand::Connected => "CONNECTED",
            StompCommand::Error => "ERROR",
        }
    }

    /// Also knows ActiveMQ's abbreviations `SUB` and `UNSUB`.
    pub fn from_name(name: &[u8]) -> Option<StompCommand> {
        match name {
            b"SUB" => Some(StompCommand::Subscribe),
            b"UNSUB" => Some(StompCommand::Unsubscribe),
            _ => (Self::ALL.into_iter()).find(|command| command.name().as_bytes() == name),
        }
    }
}

/// A frame that borrows from the input.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StompFrame<'a> {
    pub command: StompCommand,
    /// Names and values without escapes, in their order. Of a repeated header, only the first.
    pub headers: Vec<(Cow<'a, str>, Cow<'a, str>)>,
    pub body: &'a [u8],
}

impl StompFrame<'_> {
    pub fn header(&self, name: &str) -> Option<&str> {
        let found = self.headers.iter().find(|(known, _)| known == name);
        found.map(|(_, value)| &**value)
    }

    /// Whether the body had a `content-length`.
    pub fn is_sized(&self) -> bool {
        self.header(CONTENT_LENGTH).is_some()
    }
}
