use std::time::Duration;

use broker::command_batch::{
    AckMode, Command, CommandBatch, ConsumerOptions, Credit, Destination, Exclusivity, IfDeleted,
    PublishCommand, StreamStart,
};
use broker::event::Delivery;
use broker::id::{
    ConsumerId, Index, MessageRef, Millis, Position, QueueId, ReactorId, SessionId, ShardId, Token,
};
use broker::message_group::InMessageGroup;
use broker::record::{Envelope, Language};
use broker::topology::Topology;
use reattach::frame::Registration;
use reattach::topology::NodeTopology;

pub const T: Duration = Duration::from_secs(1);
pub const REGISTRATION: Registration = Registration {
    worker: ReactorId::new(512),
    since: Index(5),
};
pub const SESSION: SessionId = SessionId::new(1, REGISTRATION.worker, 1);
pub const CONSUMER: ConsumerId = ConsumerId(9);
pub const LOGGED: QueueId = QueueId::new(1, ShardId::LOG);
pub const VOLATILE: QueueId = QueueId::new(2, ShardId::VOLATILE);

pub fn empty_node() -> NodeTopology {
    NodeTopology {
        topology: Topology::new(&[], |_| None, Default::default()),
        applied: Index(0),
        changed: Index(0),
    }
}

pub fn publish(batch: &mut CommandBatch, token: u64, queues: &[QueueId], body: &[u8]) {
    let publish = PublishCommand {
        token: Some(Token(token)),
        envelope: &Envelope::new(Language(1), "", "q", Millis(1)),
        destinations: &Vec::from_iter(queues.iter().copied().map(Destination::Queue)),
        tag_hash: 0,
        producer: None,
        if_deleted: IfDeleted::Notify,
    };
    batch.publish(SESSION, publish, &[body]);
}

pub fn options(credit: u32) -> ConsumerOptions {
    ConsumerOptions {
        ack_mode: AckMode::Manual,
        exclusivity: Exclusivity::Shared,
        priority: -1,
        filter: None,
        credit: Credit::Set(credit),
        ack_timeout_ms: Some(1_000),
        start: StreamStart::Next,
    }
}

pub fn attach(credit: u32) -> Command {
    Command::Attach {
        token: Token(1),
        consumer: CONSUMER,
        queue: LOGGED,
        options: options(credit),
    }
}

pub fn delivery(position: u64) -> Delivery {
    Delivery {
        session: SESSION,
        consumer: CONSUMER,
        queue: LOGGED,
        position: Position(position),
        message: MessageRef::new(ShardId::LOG, Index(position), 0),
        packed_at: 0,
        redelivered: false,
        counts: Default::default(),
        in_message_group: InMessageGroup::No,
    }
}
