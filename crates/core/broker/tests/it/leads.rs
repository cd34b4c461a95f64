//! The beginning and the end of a lead with more queues than one step looks at.

use broker::command_batch::{Command, Destination};
use broker::event::Event;
use broker::id::{Durability, NamespaceId, SessionId};
use broker::record::{Envelope, Language};
use broker::topology::{
    BindingTargetName, Overflow, QueueOptions, QueueSpec, Router, TopologyChange, UnusedCondition,
};

use super::test_node::{TestNode, address, queue};

const SESSION: SessionId = SessionId(1);
/// More than two slices.
const QUEUES: usize = 2100;

fn change(world: &mut TestNode, change: TopologyChange) {
    world.ask(SESSION, |token| {
        Command::change(token, NamespaceId::DEFAULT, change)
    });
}

fn with_queues(options: &QueueOptions) -> TestNode {
    let mut world = TestNode::new();
    for number in 0..QUEUES {
        let spec = QueueSpec {
            options: options.clone(),
            ..queue(&format!("q{number}"))
        };
        change(&mut world, TopologyChange::DeclareQueue(spec));
    }
    world.run();
    world
}

#[test]
fn all_queues_expire_after_a_change_of_the_lead() {
    let mut world = with_queues(&QueueOptions {
        idle_ms: Some(1000),
        ..QueueOptions::default()
    });
    world.change_lead();
    world.tick(999);
    assert_eq!(world.node.topology().queue_count(), QUEUES);
    world.tick(100);
    assert_eq!(world.node.topology().queue_count(), 0);
}

#[test]
fn the_last_queue_refuses_at_once_and_its_message_expires() {
    let mut world = with_queues(&QueueOptions {
        message_ttl_ms: Some(1000),
        messages_max: Some(1),
        overflow: Some(Overflow::Refuse),
        ..QueueOptions::default()
    });
    let [full, untouched] = [1, 2].map(|back| world.queue(&format!("q{}", QUEUES - back)));
    world.publish_many(SESSION, full, 1, "first");
    world.publish_many(SESSION, untouched, 1, "first");
    world.change_lead();
    assert!(world.node.has_deferred_work());
    let (token, envelope) = (
        world.token(),
        Envelope::new(Language(1), "", "q", world.now),
    );
    world.publish(
        SESSION,
        Some(token),
        &envelope,
        &[Destination::Queue(full)],
        "",
    );
    world.run();
    assert!(
        matches!(world.events[..], [Event::Done { result: Err(_), .. }]),
        "{:?}",
        world.events
    );
    world.tick(1100);
    let contents = world.node.stored_contents();
    assert!(
        contents
            .queues
            .iter()
            .all(|(_, stored)| stored.messages == 0)
    );
}

#[test]
fn a_member_keeps_exactly_the_logged_objects() {
    let mut world = TestNode::new();
    world.node.set_replicated();
    world.change_lead();
    for name in ["stays", "goes"] {
        change(
            &mut world,
            TopologyChange::DeclareAddress(address(name, Router::Direct)),
        );
    }
    for number in 0..600 {
        let name = format!("q{number}");
        let spec = QueueSpec {
            auto_delete: number % 3 == 0,
            ..QueueSpec::new(name.as_str(), Durability::Volatile)
        };
        change(&mut world, TopologyChange::DeclareQueue(spec));
        for source in ["stays", "goes"] {
            let bind = TopologyChange::Bind {
                source: source.into(),
                target: BindingTargetName::Queue(name.as_str().into()),
                key: "".into(),
                filter: None,
                arguments: [].into(),
            };
            change(&mut world, bind);
        }
    }
    let (name, condition) = ("goes".into(), UnusedCondition::NotRequired);
    change(
        &mut world,
        TopologyChange::DeleteAddress { name, condition },
    );
    world.run();
    let (digest, version) = (world.node.digest(), world.node.topology().version());
    world.change_lead();
    let topology = world.node.topology();
    assert_eq!(
        (topology.queue_count(), topology.binding_count()),
        (400, 400)
    );
    assert!(topology.has_orphans() && topology.is_replicated() && topology.version() > version);
    world.tick(1000);
    assert!(
        !world.node.topology().has_orphans(),
        "the next lead frees the bindings"
    );
    assert_eq!(world.node.digest(), digest);
    world.compare_with_replay();
}
