//! What the sender of a message may claim in the fields that the broker [vouches for](formats::convert::vouched).

use openwire::Message;

use crate::access::{User, UserKind};

/// A user with this tag may send in the name of others, as in RabbitMQ. A bridge that dials in needs it.
const IMPERSONATOR: &str = "impersonator";

/// The user who sends a message.
#[derive(Clone, Copy)]
pub struct MessageSender<'a>(pub &'a User);

impl MessageSender<'_> {
    /// Whether the sender passes on what another broker has vouched for.
    pub fn is_trusted(self) -> bool {
        match self.0.kind {
            UserKind::Stored | UserKind::Outside => self.0.has_tag(IMPERSONATOR),
            UserKind::Anonymous => false,
            UserKind::Connector => true,
        }
    }

    pub fn may_claim(self, user_id: &[u8]) -> bool {
        self.0.name().as_bytes() == user_id || self.is_trusted()
    }

    /// Replaces the user id that an OpenWire message claims by the sender's name. It is not refused, because programs
    /// send received messages on as they are.
    pub fn correct_user_id(self, message: &mut Message<'_>) {
        if !self.is_trusted() {
            message.user_id = Some(self.0.name().into());
        }
    }

    /// RocketMQ's consumers return a message by sending it to their retry topic, with its count.
    pub fn reconsume_times(self, claimed: i32, is_retry: bool) -> i32 {
        match is_retry || self.is_trusted() {
            true => claimed.max(0),
            false => 0,
        }
    }
}
