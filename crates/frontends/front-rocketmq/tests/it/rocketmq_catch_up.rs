//! Readers of a backlog yield to readers of new messages.

use remoting::RequestCode as Code;

use testbed::harness::GatewayHarness;
use testbed::rocketmq_client::{RocketmqTestClient, harness, pull_fields, send_fields};

struct Readers {
    world: GatewayHarness,
    client: RocketmqTestClient,
    offset: u64,
}

impl Readers {
    fn new() -> Readers {
        let mut world = harness();
        let client = RocketmqTestClient::new(&mut world);
        let mut readers = Readers {
            world,
            client,
            offset: 0,
        };
        for _ in 0..15 {
            readers.send("Old", 1_000);
        }
        readers.send("New", 32);
        readers
    }

    fn send(&mut self, topic: &str, count: usize) {
        let (fields, mut out) = (send_fields(topic, "0", ""), Vec::new());
        let sender = &mut self.client.client;
        for _ in 0..count {
            sender.request_fields(Code::SendMessageV2, &fields, b"x", &mut out);
        }
        self.world.send(self.client.session, &out);
        let answers = self.client.take(&mut self.world);
        assert_eq!(answers.iter().filter(|one| one.code == 0).count(), count);
    }

    fn read_new_messages(&mut self) {
        for _ in 0..32 {
            assert_eq!(self.client.pull(&mut self.world, "New", 0, "*").code, 0);
        }
    }

    /// Returns the milliseconds that these pulls have waited.
    fn read_backlog(&mut self, pulls: u64) -> u64 {
        let began = self.world.now();
        for _ in 0..pulls {
            let offset = self.offset.to_string();
            let fields = pull_fields("Old", &offset, "*", "4", "0");
            self.client
                .send_request(&mut self.world, Code::PullMessage, &fields, &[]);
            let mut answers = self.client.take(&mut self.world);
            while answers.is_empty() {
                assert!(self.world.now() < began.plus(1_000), "no answer");
                self.world.advance_time(1);
                answers = self.client.take(&mut self.world);
            }
            assert_eq!(answers[0].records()[0].queue_offset, self.offset as i64);
            self.offset += 32;
        }
        self.world.now().0 - began.0
    }
}

#[test]
fn a_backlog_is_paced_only_while_many_new_messages_are_read() {
    let mut readers = Readers::new();
    assert_eq!(readers.read_backlog(20), 0);
    readers.read_new_messages();
    // The first pull finds the lag, and nothing waits for the last. 1,600 messages take 40 ms.
    assert_eq!(readers.read_backlog(52), 40);
    readers.world.advance_time(200);
    assert_eq!(readers.read_backlog(20), 0);
}

#[test]
fn a_group_with_a_backlog_keeps_up_with_its_topic_without_waiting() {
    let mut readers = Readers::new();
    readers.read_new_messages();
    readers.read_backlog(1);
    readers.send("Old", 1_600);
    assert_eq!(readers.read_backlog(50), 0);
    assert_eq!(readers.read_backlog(51), 40);
}

#[test]
fn a_connection_may_close_while_its_pull_waits_for_its_turn() {
    let mut readers = Readers::new();
    readers.read_new_messages();
    readers.read_backlog(3);
    let Readers {
        mut world,
        mut client,
        ..
    } = readers;
    client.send_request(
        &mut world,
        Code::PullMessage,
        &pull_fields("Old", "96", "*", "4", "0"),
        &[],
    );
    assert!(client.take(&mut world).is_empty());
    world.disconnect(client.session);
    world.advance_time(10);
    let mut other = RocketmqTestClient::new(&mut world);
    assert_eq!(other.pull(&mut world, "Old", 96, "*").records().len(), 32);
}
