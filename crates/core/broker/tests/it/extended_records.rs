//! Records that releases before machine version 4 cannot read.

use broker::command_batch::{Command, Destination};
use broker::event::{Event, PageSlot};
use broker::id::{QueueId, SessionId, Token};
use broker::record::{Envelope, Language};
use broker::refusal::Refusal;

use super::test_node::{TestNode, queue};

const S: SessionId = SessionId(1);

fn publish(world: &mut TestNode, queue: QueueId, language: u8, token: Option<Token>) {
    let envelope = Envelope::new(Language(language), "", "q", world.now);
    world.publish(S, token, &envelope, &[Destination::Queue(queue)], "m");
}

fn message_version(world: &mut TestNode) -> u8 {
    world.node.checkpoint(&mut |_| PageSlot(1)).state[1]
}

#[test]
fn a_checkpoint_has_a_newer_version_only_while_such_a_record_may_be_live() {
    let mut world = TestNode::new();
    let queue = world.fill_queue(S, queue("q"), 1, "m");
    assert_eq!(message_version(&mut world), 1);
    publish(&mut world, queue, 4, None);
    world.run();
    assert_eq!(message_version(&mut world), 2);
    world.done(S, |token| Command::Purge { token, queue });
    assert_eq!(message_version(&mut world), 1);
}

#[test]
fn an_older_cluster_refuses_them_and_logs_only_heads_that_it_can_read() {
    let mut world = TestNode::new();
    let queue = world.fill_queue(S, queue("q"), 0, "m");
    world.node.set_machine_version(3);
    let ask = |language| world.node.topology().require_language(Language(language));
    assert!(ask(3).is_ok() && ask(4).is_err());
    world.events.clear();
    publish(&mut world, queue, 4, Some(Token(1)));
    publish(&mut world, queue, 3, None);
    world.commands.begin(S);
    publish(&mut world, queue, 3, None);
    publish(&mut world, queue, 4, None);
    world.commands.commit(S, Token(2));
    publish(&mut world, queue, 3, None);
    world.run();
    let refused = world.events.iter().map(|event| match event {
        Event::Done {
            token,
            result: Err(Refusal::UpgradeNeeded { .. }),
            ..
        } => token.0,
        other => panic!("{other:?}"),
    });
    assert_eq!(Vec::from_iter(refused), [1, 2]);
    assert_eq!(world.node.queue_report(queue).unwrap().status.ready, 2);
    assert_eq!(message_version(&mut world), 1);
}
