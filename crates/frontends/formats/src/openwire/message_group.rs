//! The group of a JMS message.

use broker::message_group::{MessageGroup, MessageGroupKey, MessageGroupStep};
use openwire::Message;

/// The message group. Sequence number 1 assigns the group to a new consumer; a negative one closes
/// the group.
pub fn message_group(message: &Message<'_>) -> Option<MessageGroup> {
    let group = message.group_id.as_ref()?;
    Some(group_of(group.as_bytes(), message.group_sequence))
}

/// The same for a name and a sequence number.
pub fn group_of(name: &[u8], sequence: i32) -> MessageGroup {
    MessageGroup {
        key: MessageGroupKey::of(name),
        step: match sequence {
            1 => MessageGroupStep::Opens,
            0.. => MessageGroupStep::Continues,
            i32::MIN..0 => MessageGroupStep::Closes,
        },
    }
}
