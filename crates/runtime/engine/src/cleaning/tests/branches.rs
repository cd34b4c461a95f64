//! A prepared branch outlives the segments in which it was written.

use broker::shard_state::TransactionDecision;

use super::*;
use crate::testing::branches;

impl CompactionHarness {
    /// Fills many segments with messages that are purged, and waits until they are compacted.
    fn churn(&mut self, flow: QueueId) {
        for _ in 0..30 {
            for _ in 1..RECORDS_IN_A_SEGMENT {
                self.publish(None, &[Destination::Queue(flow)], 0);
            }
            self.store(Destination::Queue(flow), 0).unwrap();
        }
        assert!(self.segments() >= 24, "{} segments", self.segments());
        let purge = |token| Command::Purge { token, queue: flow };
        self.request(purge).unwrap();
        self.advance_time(20);
        assert!(
            self.segments() <= 8,
            "{} segments are left",
            self.segments()
        );
    }

    /// Attaches a consumer, and returns the fillings of what it gets.
    fn consume(&mut self, queue: QueueId) -> Vec<u8> {
        self.attach(queue, 10);
        let message = |event: &Event| match event {
            Event::Deliver(delivery) => Some(delivery.message),
            _ => None,
        };
        let messages: Vec<_> = self.events.iter().filter_map(message).collect();
        if messages.is_empty() {
            return Vec::new();
        }
        let records = self.records(&messages);
        let filling = |message| {
            let record = broker::record::Record::decode(&records[message]).unwrap();
            record.body()[0]
        };
        messages.iter().map(filling).collect()
    }
}

#[test]
fn prepared_branches_survive_compaction_and_stay_hidden() {
    let mut harness = CompactionHarness::open(&SimDisk::new());
    let (queue, flow) = (harness.declare("queue"), harness.declare("flow"));
    let to = Destination::Queue(queue);
    for filling in [1, 2] {
        harness.store(to, filling).unwrap();
    }
    harness.attach(queue, 2);
    let delivered = harness.delivered();
    // Each is alone in its part of the log.
    for (name, position, filling) in [("a", delivered[0], 3), ("b", delivered[1], 4)] {
        harness.churn(flow);
        let commands = &mut harness.event_loop.commands;
        branches::begin(commands, SESSION, name, (queue, position));
        harness.publish(None, &[to], filling);
        let token = harness.token();
        harness.event_loop.commands.commit(SESSION, token);
    }
    harness.churn(flow);

    let mut harness = harness.crash();
    assert_eq!(harness.consume(queue), Vec::<u8>::new());
    assert_eq!(harness.status(queue), (0, 2));
    harness.churn(flow);

    let mut harness = harness.crash();
    harness.store(to, 5).unwrap();
    for (name, decision) in [
        ("a", TransactionDecision::Commit),
        ("b", TransactionDecision::Abort),
    ] {
        let decide = |token| branches::decide(token, name, decision);
        harness.request(decide).unwrap();
    }
    // The committed message is older than the one before it in the queue.
    harness.churn(flow);
    assert_eq!(harness.crash().consume(queue), [2, 5, 3]);
}
