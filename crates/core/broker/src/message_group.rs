//! Message groups: messages of one queue that go to one consumer at a time, in order. Other groups
//! go to other consumers in parallel. The sender names the group; the name itself stays in the
//! message.

use crate::bytes::{ByteReader, ByteWriter, Undecodable};

/// The hash of a group's name, so that the state of a group has a fixed size. Two names with the
/// same hash share a consumer: this costs parallelism, never order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct MessageGroupKey(pub u64);

impl MessageGroupKey {
    /// FNV-1a. The hash is stored in the log, so it must not change.
    pub fn of(name: &[u8]) -> MessageGroupKey {
        let start = 0xcbf2_9ce4_8422_2325u64;
        MessageGroupKey(name.iter().fold(start, |hash, byte| {
            (hash ^ u64::from(*byte)).wrapping_mul(0x0000_0100_0000_01b3)
        }))
    }
}

/// How the delivery of a message changes the assignment of its group.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum MessageGroupStep {
    /// Assigns the group to any available consumer, even if another one has it.
    Opens,
    Continues,
    /// Ends the assignment after this message is delivered.
    Closes,
}

/// The group of one message, and what the message does to the group's assignment.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct MessageGroup {
    pub key: MessageGroupKey,
    pub step: MessageGroupStep,
}

impl MessageGroup {
    pub(crate) fn encode(self, out: &mut Vec<u8>) {
        out.put_number(self.key.0);
        out.put_u8(match self.step {
            MessageGroupStep::Opens => 1,
            MessageGroupStep::Continues => 2,
            MessageGroupStep::Closes => 3,
        });
    }

    pub(crate) fn decode(reader: &mut ByteReader<'_>) -> Result<MessageGroup, Undecodable> {
        let key = MessageGroupKey(reader.number()?);
        let step = match reader.u8()? {
            1 => MessageGroupStep::Opens,
            2 => MessageGroupStep::Continues,
            3 => MessageGroupStep::Closes,
            _ => return Err(Undecodable("message group step")),
        };
        Ok(MessageGroup { key, step })
    }
}

/// What a consumer learns about the group of a delivered message.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum InMessageGroup {
    /// The message is in no group.
    No,
    /// The first message since the group was assigned to this consumer.
    First,
    Later,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn message_group_keys_never_change() {
        assert_eq!(
            MessageGroupKey::of(b""),
            MessageGroupKey(0xcbf2_9ce4_8422_2325)
        );
        assert_eq!(
            MessageGroupKey::of(b"a"),
            MessageGroupKey(0xaf63_dc4c_8601_ec8c)
        );
    }
}
