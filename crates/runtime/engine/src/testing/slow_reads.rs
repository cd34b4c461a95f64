//! Messages that fit into no cache, with the real sizes of the caches and a disk that reads slowly.

use std::sync::Arc;

use broker::command_batch::{AckMode, Command, Destination, IfDeleted, PublishCommand};
use broker::event::Event;
use broker::id::{ConsumerId, Durability, Millis, NamespaceId, QueueId, SessionId, Token};
use broker::record::Envelope;
use broker::topology::{QueueSpec, TopologyChange};
use formats::language::StoredLanguage;
use gateway::frontend::Alarms;
use store::{CheckedStore, NodeId, SimDisk, StoreOptions};

use super::event_loop::{TestEventLoop, event_loop};
use crate::volatile::{VolatileLimits, VolatileRecords};
use crate::{BrokerEngine, EngineSettings};

const SESSION: SessionId = SessionId(1);
const NOW: Millis = Millis(1_800_000_000_000);
const BODY_BYTES: usize = 5_000_000;
const MESSAGES: u64 = 3;

struct SlowDisk {
    event_loop: TestEventLoop,
    /// How long each access takes.
    access_ms: u64,
}

impl SlowDisk {
    fn open(access_ms: u64) -> SlowDisk {
        let disk = Arc::new(SimDisk::new());
        let mut options = StoreOptions::new(NodeId(5), Arc::new(|| {}));
        assert!(options.read_bytes_max < BODY_BYTES);
        (options.tail_bytes_max, options.segment_bytes) = (1 << 20, 1 << 20);
        let opened = CheckedStore::read_manual(disk.clone(), options).unwrap();
        let mut engine =
            BrokerEngine::recover(&EngineSettings::default(), opened, |_| NOW).unwrap();
        engine.records.volatile = VolatileRecords::new(disk, 1, VolatileLimits::new(1 << 20), None);
        SlowDisk {
            event_loop: event_loop(engine, NOW),
            access_ms,
        }
    }

    /// Timers run while the disk works.
    fn access_disk(&mut self) {
        let end = self.event_loop.now.plus(self.access_ms);
        while self.event_loop.now < end {
            self.event_loop.turn(|_| Alarms::NONE).unwrap();
            self.event_loop.now = self.event_loop.now.plus(50);
        }
        let records = &mut self.event_loop.engine.records;
        records.store.step();
        records.volatile.step();
        self.event_loop.turn(|_| Alarms::NONE).unwrap();
    }

    fn declare(&mut self, durability: Durability) -> QueueId {
        let change = TopologyChange::DeclareQueue(QueueSpec::new("q", durability));
        let command = Command::change(Token(0), NamespaceId::DEFAULT, change);
        self.event_loop.commands.push(SESSION, command);
        self.access_disk();
        let names = self
            .event_loop
            .engine
            .topology()
            .scope(NamespaceId::DEFAULT);
        names.queue("q").unwrap().id
    }

    fn publish(&mut self, queue: QueueId, body: &[u8]) {
        let mut envelope = Envelope::new(StoredLanguage::Amqp.id(), "", "q", self.event_loop.now);
        (envelope.persistent, envelope.body) = (true, 2..2 + body.len() as u32);
        let publish = PublishCommand {
            token: None,
            envelope: &envelope,
            destinations: &[Destination::Queue(queue)],
            tag_hash: 0,
            producer: None,
            if_deleted: IfDeleted::Notify,
        };
        self.event_loop
            .commands
            .publish(SESSION, publish, &[&[0, 0], body]);
        self.access_disk();
    }

    /// Whether a message arrives after one read and one sync.
    fn get(&mut self, queue: QueueId) -> bool {
        let get = Command::Get {
            token: Token(1),
            queue,
            holder: ConsumerId(1),
            ack_mode: AckMode::Auto,
            ack_timeout_ms: None,
        };
        self.event_loop.commands.push(SESSION, get);
        self.access_disk();
        self.access_disk();
        let mut events = self.event_loop.internal_events.drain(..);
        events.any(|one| {
            matches!(
                one.event,
                Event::Got {
                    delivery: Some(_),
                    ..
                }
            )
        })
    }
}

#[test]
fn a_large_message_is_delivered_however_long_its_read_takes() {
    let body = vec![7; BODY_BYTES];
    for (durability, access_ms) in [
        (Durability::Durable, 150),
        (Durability::Durable, 2500),
        (Durability::Volatile, 150),
    ] {
        let mut disk = SlowDisk::open(access_ms);
        let queue = disk.declare(durability);
        (0..MESSAGES).for_each(|_| disk.publish(queue, &body));
        disk.publish(queue, b"last");
        disk.access_disk();
        for number in 0..MESSAGES {
            assert!(disk.get(queue), "{durability:?}, {access_ms} ms: {number}");
        }
        // A slow read is requested again only until the node has learned how long it takes.
        let loads = disk.event_loop.engine.next_tag;
        let repeated = u64::from(access_ms > 1000) * 2;
        assert!(
            (MESSAGES..=MESSAGES + repeated).contains(&loads),
            "{loads} loads"
        );
        assert!(disk.event_loop.engine.records.loaded.is_empty());
    }
}
