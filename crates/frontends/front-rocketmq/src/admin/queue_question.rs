//! The questions that tools ask the broker about each of many queues.

use broker::command_batch::{Command, LeaseCommand, PartitionRead};
use broker::id::{ConsumerGroupId, PartitionId, Position, Token};

pub enum QueueQuestion {
    Bounds,
    Cursor(ConsumerGroupId),
    /// The time of the message at an offset.
    Time(Position),
}

impl QueueQuestion {
    pub fn command(self, token: Token, partition: PartitionId) -> Command {
        match self {
            QueueQuestion::Bounds => Command::Bounds { token, partition },
            QueueQuestion::Cursor(group) => Command::from(LeaseCommand::Progress {
                token,
                group,
                partition,
            }),
            QueueQuestion::Time(offset) => {
                let read = read_one(partition, offset);
                Command::Read { token, read }
            }
        }
    }
}

/// Reads the message at an offset, without waiting for one.
pub fn read_one(partition: PartitionId, offset: Position) -> PartitionRead {
    PartitionRead {
        partition,
        offset,
        messages_max: 1,
        bytes_max: 1,
        tags: None,
        filter: None,
        wait_until: None,
    }
}
