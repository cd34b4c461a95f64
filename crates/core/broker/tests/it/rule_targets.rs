//! The targets of routing rules: when they exist, and how a search for routes follows them.

use broker::id::{NamespaceId, SessionId};
use broker::topology::Route;

use super::script_words::ScriptWords;
use super::test_node::{SyncMode, TestNode, queue};

fn with_rules(durability: SyncMode, rules: &[&str]) -> TestNode {
    let mut world = TestNode::new();
    world.durability = durability;
    for rule in rules {
        world.add_rule(&ScriptWords::of(rule));
    }
    world.run();
    world
}

#[test]
fn targets_are_being_created_until_they_are_durable() {
    let mut world = with_rules(SyncMode::OnRequest, &["rule forward in out"]);
    assert!(world.node.is_creating_targets());
    world.sync();
    world.run();
    assert!(!world.node.is_creating_targets());
    assert_eq!(world.node.topology().missing_targets().count(), 0);
}

#[test]
fn a_search_for_routes_follows_the_rules() {
    let rules = [
        "rule forward in kept,color:red topic:t",
        "rule forward topic:t far",
        "rule forward kept near keeps=all",
        "rule forward near topic:nowhere",
    ];
    let world = with_rules(SyncMode::Immediate, &rules);
    let topology = world.node.topology();
    let reached = |address: &str, key| {
        let address = topology.scope(NamespaceId::DEFAULT).address(address);
        let mut names = Vec::new();
        topology.can_route_to(address.unwrap(), key, &mut |id| {
            names.push(topology.queue_by_id(id).unwrap().spec.name.to_string());
            false
        });
        names.sort();
        names.join(" ")
    };
    assert_eq!(reached("", Some("in")), "far kept");
    assert_eq!(reached("", Some("near")), "");
    assert_eq!(reached("keys", Some("t")), "far");
    assert_eq!(reached("keys", Some("other")), "");
    assert_eq!(reached("keys", None), "far");
}

#[test]
fn mirrors_with_the_same_subscribers_take_linear_work() {
    let rules = ["rule mirror prefix=t.", "rule subscribe t.# prefix=c.*."];
    let mut world = with_rules(SyncMode::Immediate, &rules);
    for name in (0..200).map(|n| format!("c.{n}.t.#")).chain(["in".into()]) {
        world.fill_queue(SessionId(1), queue(&name), 0, "");
    }
    let (topology, mut route) = (world.node.topology(), Route::default());
    let default = topology.scope(NamespaceId::DEFAULT).address("").unwrap();
    topology.route(default, &["in"], &(), &mut route);
    assert_eq!(route.queues.len(), 201);
    assert!(route.steps < 20 * 200, "{} steps", route.steps);
}
