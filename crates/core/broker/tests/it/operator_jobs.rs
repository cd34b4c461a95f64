//! An operator's jobs take time in proportion to their size. The tests count the milliseconds for which
//! the node budgets them, on its simulated clock.

use broker::command_batch::Command;
use broker::event::Event;
use broker::id::{NamespaceId, SessionId};
use broker::topology::{
    BindingTargetName, NamespaceSpec, PolicyLayer, PolicySpec, PolicyTargets, Router,
    TopologyChange,
};

use super::test_node::{TestNode, address, queue};

const OPERATOR: SessionId = SessionId(7);

/// Requests the changes at once. Returns the milliseconds until all are answered.
fn change_in(
    world: &mut TestNode,
    namespace: NamespaceId,
    changes: impl IntoIterator<Item = TopologyChange>,
) -> u64 {
    let (begin, mut count) = (world.now, 0);
    world.events.clear();
    for change in changes {
        world.ask(OPERATOR, |token| Command::change(token, namespace, change));
        count += 1;
    }
    world.run();
    let is_done = |event: &&Event| matches!(event, Event::Done { result: Ok(_), .. });
    while world.events.iter().filter(is_done).count() < count {
        assert!(world.node.has_deferred_work(), "a change was refused");
        world.tick(1);
    }
    world.now.since(begin)
}

fn change(world: &mut TestNode, changes: impl IntoIterator<Item = TopologyChange>) -> u64 {
    change_in(world, NamespaceId::DEFAULT, changes)
}

fn with_queues(count: usize) -> TestNode {
    let mut world = TestNode::new();
    let declare = |number| TopologyChange::DeclareQueue(queue(&format!("q{number}.")));
    change(&mut world, (0..count).map(declare));
    world
}

fn policy(name: &str, pattern: &str) -> TopologyChange {
    TopologyChange::SetPolicy(PolicySpec {
        targets: PolicyTargets {
            queues: true,
            addresses: true,
        },
        ..PolicySpec::new(name, PolicyLayer::User, pattern)
    })
}

fn with_policy(world: &TestNode) -> usize {
    let queues = world.node.topology().scope(NamespaceId::DEFAULT).queues();
    queues.filter(|queue| queue.spec.policies.is_some()).count()
}

#[test]
fn a_policy_changes_one_slice_of_queues_in_a_millisecond() {
    let mut world = with_queues(640);
    let took_ms = change(&mut world, [policy("all", "^q")]);
    assert!((9..=12).contains(&took_ms), "{took_ms}");
    assert_eq!(with_policy(&world), 640);
}

#[test]
fn policies_that_arrive_together_share_their_passes() {
    let mut world = with_queues(1000);
    let one = change(&mut world, [policy("first", "none")]);
    let set = |number| policy(&format!("p{number}"), &format!(r"q{number}\."));
    let many = change(&mut world, (0..30).map(set));
    assert!(one >= 3 && many <= 3 * one, "{one} {many}");
    assert_eq!(with_policy(&world), 30);
    world.compare_with_replay();
}

#[test]
fn a_policy_is_applied_only_where_it_can_match_before_or_after_the_change() {
    let mut world = with_queues(1000);
    change(
        &mut world,
        [TopologyChange::SetNamespace(NamespaceSpec::new("other"))],
    );
    let other = world.node.topology().namespace("other").unwrap().id;
    assert_eq!(change_in(&mut world, other, [policy("p", "q")]), 0);
    for (pattern, matching) in [("^q7", 111), ("^q80", 11), ("^q9.*0", 20)] {
        assert!(change(&mut world, [policy("p", pattern)]) <= 1);
        assert_eq!(with_policy(&world), matching, "{pattern}");
    }
}

#[test]
fn a_restart_completes_the_removal_of_the_last_policy() {
    let mut world = with_queues(600);
    change(&mut world, [policy("p", "q")]);
    let (layer, name) = (PolicyLayer::User, "p".into());
    let delete = TopologyChange::DeletePolicy { layer, name };
    world.ask(OPERATOR, |token| {
        Command::change(token, NamespaceId::DEFAULT, delete)
    });
    world.run();
    world.crash();
    assert!(with_policy(&world) > 0);
    world.tick(100);
    assert_eq!(with_policy(&world), 0);
}

#[test]
fn the_bindings_of_a_deleted_queue_are_freed_in_slices() {
    let mut world = with_queues(1);
    change(
        &mut world,
        [TopologyChange::DeclareAddress(address("x", Router::Direct))],
    );
    let bind = |key: usize| TopologyChange::Bind {
        source: "x".into(),
        target: BindingTargetName::Queue("q0.".into()),
        key: key.to_string().into(),
        filter: None,
        arguments: [].into(),
    };
    change(&mut world, (0..500).map(bind));
    let name = "q0.".into();
    assert_eq!(
        change(&mut world, [TopologyChange::DeleteQueue { name }]),
        0
    );
    assert_eq!(world.node.topology().binding_count(), 0);
    world.tick(5);
    assert!(world.node.topology().has_orphans());
    world.compare_with_replay();
    world.tick(100);
    assert!(!world.node.topology().has_orphans() && !world.node.has_deferred_work());
}
