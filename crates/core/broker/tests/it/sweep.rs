//! The expiry sweep loads only pages that may hold expired messages.

use broker::command_batch::{Command, Destination};
use broker::event::CommandAnswer;
use broker::id::{NamespaceId, SessionId};
use broker::record::{Envelope, Language};
use broker::topology::TopologyChange;

use super::test_node::{TestNode, queue};

const SESSION: SessionId = SessionId(1);

#[test]
fn only_pages_with_expired_messages_are_loaded() {
    let mut world = TestNode::new();
    let change = TopologyChange::DeclareQueue(queue("jobs"));
    world.done(SESSION, |token| {
        Command::change(token, NamespaceId::DEFAULT, change)
    });
    let jobs = world.queue("jobs");
    // The first message never expires. Pages 0 to 2 hold expiring messages, pages 3 to 11 do not.
    for number in 0..12 * 512 {
        let mut envelope = Envelope::new(Language(1), "", "jobs", world.now);
        envelope.persistent = true;
        envelope.expires = (1..1100).contains(&number).then(|| world.now.plus(10_000));
        let destination = [Destination::Queue(jobs)];
        world.publish(SESSION, None, &envelope, &destination, "m");
    }
    world.run();
    world.checkpoint();
    world.crash();
    world.tick(60_000);
    let status = world.done(SESSION, |token| Command::Status { token, queue: jobs });
    let Some(Ok(CommandAnswer::Status(status))) = status else {
        panic!("{status:?}")
    };
    assert_eq!(status.ready, 12 * 512 - 1099);
    // The next sweep loads only the page that has both expired and live messages.
    assert!((3..=5).contains(&world.loads), "{} loads", world.loads);
    world.compare_with_replay();
}
