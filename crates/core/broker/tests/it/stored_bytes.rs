//! Messages that are in no queue yet count toward the stored bytes of their namespace.

use broker::command_batch::{
    BranchCommand, BranchDecider, BranchPreparation, Command, Destination,
};
use broker::id::{NamespaceId, SessionId};
use broker::node::NamespaceWalk;
use broker::record::{Envelope, Language};
use broker::schedule::{DelayedAction, DelayedSelection};
use broker::shard_state::TransactionDecision;
use broker::topology::{
    AddressSpec, HistorySpec, NamespaceSpec, QueueSpec, Router, TopologyChange, UnusedCondition,
};

use super::test_node::{TestNode, address, queue};

const SESSION: SessionId = SessionId(1);
const OWN: NamespaceId = NamespaceId::DEFAULT;
const HOUR_MS: u64 = 3_600_000;

fn limit(world: &mut TestNode, name: &str, bytes: Option<u64>) -> NamespaceId {
    let change = TopologyChange::SetNamespace(NamespaceSpec {
        stored_bytes_max: bytes,
        ..NamespaceSpec::new(name)
    });
    let answer = world.done(SESSION, |token| Command::change(token, OWN, change));
    assert!(matches!(answer, Some(Ok(_))), "{answer:?}");
    world.node.topology().namespace(name).unwrap().id
}

/// The message has no route, so it is dropped when it is due.
fn send(world: &mut TestNode, namespace: NamespaceId, key: &str, to: Destination) {
    let envelope = Envelope {
        persistent: true,
        namespace,
        ..Envelope::new(Language(1), "", key, world.now)
    };
    world.publish(SESSION, None, &envelope, &[to], &"x".repeat(1000));
}

fn delay(world: &mut TestNode, namespace: NamespaceId, key: &str, ms: u64) {
    send(
        world,
        namespace,
        key,
        Destination::Timer(world.now.plus(ms)),
    );
}

fn cancel(world: &mut TestNode, key: &str) {
    let selection = DelayedSelection {
        key: Some(key.into()),
        ..DelayedSelection::default()
    };
    world.ask(SESSION, |token| Command::ScanDelayed {
        token,
        selection: Box::new(selection),
        action: Box::new(DelayedAction::Cancel),
    });
}

fn stored(world: &TestNode, namespace: NamespaceId) -> u64 {
    let (node, mut walk) = (&world.node, NamespaceWalk::new(namespace));
    while !node.measure_namespace(&mut walk, node.topology().work().share()) {}
    walk.bytes
}

/// After the pause between two measurements.
fn is_full(world: &mut TestNode, namespace: NamespaceId) -> bool {
    world.run();
    world.tick(2000);
    world.node.topology().is_full(namespace)
}

#[test]
fn delayed_messages_fill_only_their_namespace_until_they_leave() {
    let mut world = TestNode::new();
    let [shop, other] = ["shop", "other"].map(|name| limit(&mut world, name, Some(10_000)));
    delay(&mut world, other, "late", 9 * HOUR_MS);
    for is_cancelled in [true, false] {
        (0..10).for_each(|_| delay(&mut world, shop, "soon", HOUR_MS));
        assert!(is_full(&mut world, shop) && !is_full(&mut world, other));
        let sizes = |world: &TestNode| [shop, other].map(|id| stored(world, id));
        let before = sizes(&world);
        for interrupt in [TestNode::restart_cold, TestNode::change_lead] {
            interrupt(&mut world);
            assert!(is_full(&mut world, shop));
            assert_eq!(sizes(&world), before);
        }
        if is_cancelled {
            cancel(&mut world, "soon");
        } else {
            world.tick(HOUR_MS);
        }
        assert!(!is_full(&mut world, shop));
        assert_eq!(sizes(&world), [0, before[1]]);
    }
}

#[test]
fn a_namespace_that_uncounted_messages_could_fill_grows_little_until_they_are_counted() {
    let mut world = TestNode::new();
    let [shop, other, idle] =
        ["shop", "other", "idle"].map(|name| limit(&mut world, name, Some(10_000)));
    let roomy = limit(&mut world, "roomy", Some(50_000));
    (0..10).for_each(|_| delay(&mut world, shop, "old", HOUR_MS));
    world.run();
    let mut queue_of = |namespace| {
        let spec = QueueSpec {
            namespace,
            ..queue("orders")
        };
        let change = TopologyChange::DeclareQueue(spec);
        world.done(SESSION, |token| Command::change(token, namespace, change));
        world
            .node
            .topology()
            .scope(namespace)
            .queue("orders")
            .unwrap()
            .id
    };
    let queues = [shop, other, roomy].map(|namespace| (namespace, queue_of(namespace)));
    // The second start finds no record in memory.
    world.restart_cold();
    world.held_loads = Some(Vec::new());
    world.restart_cold();
    for (namespace, id) in queues {
        send(&mut world, namespace, "orders", Destination::Queue(id));
    }
    let full = |world: &mut TestNode| [shop, other, idle, roomy].map(|id| is_full(world, id));
    assert_eq!(full(&mut world), [true, true, false, false]);
    world.load_held();
    assert_eq!(full(&mut world), [true, false, false, false]);
}

#[test]
fn the_history_of_an_address_fills_its_namespace_until_the_address_is_deleted() {
    let mut world = TestNode::new();
    let change = |world: &mut TestNode, change| {
        let answer = world.done(SESSION, |token| Command::change(token, OWN, change));
        assert!(matches!(answer, Some(Ok(_))), "{answer:?}");
    };
    let spec = AddressSpec {
        history: Some(HistorySpec {
            messages_max: 100,
            skip_property: "skip".into(),
        }),
        ..address("recent", Router::RecentHistory)
    };
    change(&mut world, TopologyChange::DeclareAddress(spec));
    limit(&mut world, "/", Some(10_000));
    let recent = world.node.topology().scope(OWN).address("recent").unwrap();
    let history = Destination::Queue(recent.spec.history_queue.unwrap());
    (0..10).for_each(|_| send(&mut world, OWN, "", history));
    assert!(is_full(&mut world, OWN));
    let deletion = TopologyChange::DeleteAddress {
        name: "recent".into(),
        condition: UnusedCondition::NotRequired,
    };
    change(&mut world, deletion);
    assert!(!is_full(&mut world, OWN));
}

#[test]
fn a_prepared_transaction_fills_its_namespace_until_its_messages_leave() {
    for decision in [TransactionDecision::Abort, TransactionDecision::Commit] {
        let mut world = TestNode::new();
        let orders = world.fill_queue(SESSION, queue("orders"), 0, "");
        limit(&mut world, "/", Some(10_000));
        let preparation = BranchPreparation {
            name: "x".into(),
            user: "ann".into(),
            fingerprint: None,
            is_reconnected: false,
            only_repeats: false,
        };
        world.commands.begin_branch(SESSION, preparation);
        for _ in 0..5 {
            send(&mut world, OWN, "orders", Destination::Queue(orders));
            delay(&mut world, OWN, "absent", HOUR_MS);
        }
        let token = world.token();
        world.commands.commit(SESSION, token);
        assert!(is_full(&mut world, OWN));
        let before = stored(&world, OWN);
        world.restart_cold();
        assert!(is_full(&mut world, OWN));
        assert_eq!(stored(&world, OWN), before);
        world.ask(SESSION, |token| {
            let (name, by) = ("x".into(), BranchDecider::Operator);
            Command::from(BranchCommand::Decide {
                token,
                name,
                by,
                decision,
            })
        });
        let is_committed = decision == TransactionDecision::Commit;
        assert_eq!(is_full(&mut world, OWN), is_committed);
        assert_eq!(stored(&world, OWN), u64::from(is_committed) * before);
        world.tick(HOUR_MS);
        assert!(!is_full(&mut world, OWN));
        assert_eq!(stored(&world, OWN), u64::from(is_committed) * before / 2);
    }
}

/// Messages arrive, move, fire and are cancelled while the count waits for its loads.
#[test]
fn each_delayed_message_counts_once_whatever_happens_during_the_count() {
    for seed in 0..8 {
        let (mut world, mut rng) = (TestNode::new(), support::Rng::new(seed));
        let shop = limit(&mut world, "shop", Some(u64::MAX));
        delay(&mut world, shop, "a", HOUR_MS);
        world.run();
        let size = stored(&world, shop);
        for _ in 0..40 {
            for _ in 0..rng.below(80) {
                let (key, reach) = (["a", "b"][rng.below(2) as usize], 1 << (8 + rng.below(14)));
                delay(&mut world, shop, key, rng.below(reach));
            }
            world.run();
            match rng.below(6) {
                0 => {
                    world.load_held();
                    world.restart_cold();
                    world.held_loads = Some(Vec::new());
                    limit(&mut world, "shop", None);
                    limit(&mut world, "shop", Some(u64::MAX));
                }
                1 => cancel(&mut world, "b"),
                2 => {
                    world.load_held();
                    world.tick(70_000);
                    assert_eq!(stored(&world, shop), world.node.delayed_messages() * size);
                }
                _ => {
                    let reach = 1 << (8 + rng.below(12));
                    world.tick(rng.below(reach));
                }
            }
        }
        world.load_held();
        world.tick(2 * HOUR_MS);
        assert_eq!(stored(&world, shop), 0, "seed {seed}");
    }
}
