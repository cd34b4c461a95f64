//! Events whose work must be spread over turns. They count effects, and do not ask the account of work.

use broker::id::Durability;
use broker::topology::{BindingTargetName, PermissionSpec, QueueSpec, TopologyChange};
use gateway::frontend::{Protocol, StompDialect};
use testbed::harness::GatewayHarness;

use super::clients::log_in_as;
use super::expected::Expected;
use super::scene::{SUBJECT, Scene, Wire};

/// The topic that reaches [`QUEUES`] queues.
pub const WIDE: &str = "wide";
const QUEUES: usize = 1_000;
const BURST: u64 = 100;

fn widened(wire: Wire) -> Scene {
    let mut scene = Scene::new(wire);
    // A RocketMQ topic is an exchange of its own.
    let (source, key) = if wire.0 == Protocol::Rocketmq {
        (SUBJECT, "#")
    } else {
        ("amq.topic", WIDE)
    };
    for name in (0..QUEUES).map(|number| format!("wide-{number}")) {
        let queue = QueueSpec::new(name.as_str(), Durability::Durable);
        scene.world.change(TopologyChange::DeclareQueue(queue));
        scene.world.change(TopologyChange::Bind {
            source: source.into(),
            target: BindingTargetName::Queue(name.into()),
            key: key.into(),
            filter: None,
            arguments: [].into(),
        });
    }
    scene
}

fn stored(world: &GatewayHarness) -> u64 {
    world.queue_status("wide-0").unwrap().ready
}

/// One write has many requests that each concern a thousand queues.
pub fn burst(wire: Wire, _: &Expected) {
    play_burst(widened(wire), wire.0);
}

#[test]
fn a_burst_that_is_parked_behind_a_declaration_takes_turns_too() {
    let wire = (Protocol::Amqp, StompDialect::Activemq);
    let mut scene = widened(wire);
    scene.subject = log_in_as(&mut scene.world, wire, (SUBJECT, "second"), "/");
    scene.world.use_sockets();
    scene.subject.consume(&mut scene.world, "new");
    play_burst(scene, Protocol::Amqp);
}

fn play_burst(mut scene: Scene, protocol: Protocol) {
    let Scene { world, subject, .. } = &mut scene;
    world.use_sockets();
    (0..BURST).for_each(|_| subject.send_wide(world));
    let (mut done, before) = (0, world.logged_records());
    for turn in 0..2 * BURST {
        world.read_turn(1);
        let total = if protocol == Protocol::Stream {
            done + subject.listen(world).matches("route").count() as u64
        } else {
            (world.logged_records() - before) as u64
        };
        assert!(total - done <= 13, "{done} became {total} in one turn");
        done = total;
        // The disk pauses for half of the time.
        if turn % 50 >= 25 {
            world.sync();
        }
        if protocol != Protocol::Stream {
            assert!(done - stored(world) <= 50, "the sender waits for the log");
        }
    }
    assert_eq!((done, world.closing(subject.id())), (BURST, None));
    assert!(protocol == Protocol::Stream || stored(world) == BURST);
}

/// A user with hundreds of connections is deleted. The last to be closed must not get a message through meanwhile.
pub fn evicted_crowd(wire: Wire, row: &Expected) {
    let mut scene = Scene::new(wire);
    let world = &mut scene.world;
    let mut crowd = Vec::from_iter((0..300).map(|number| {
        let mut client = log_in_as(world, wire, (SUBJECT, format!("c{number}").leak()), "/");
        if wire.0 == Protocol::Rocketmq {
            client.consume(world, SUBJECT);
        }
        client
    }));
    let sessions = Vec::from_iter(crowd.iter().map(|it| it.id()));
    let closed = |world: &GatewayHarness| {
        let modes = sessions.iter().filter_map(|it| world.closing(*it));
        modes.filter(|mode| *mode == row.close_mode).count()
    };
    world.use_sockets();
    world.change(TopologyChange::DeleteUser {
        name: SUBJECT.into(),
    });
    let mut last = crowd.pop().unwrap();
    last.send_wide(world);
    let request = std::mem::take(world.socket(last.id()));
    let records = world.logged_records();
    world.sync();
    world.read_turn(1);
    assert!((1..100).contains(&closed(world)));
    *world.socket(last.id()) = request;
    world.read_turn(1);
    assert!(closed(world) < 200 && world.closing(last.id()).is_some());
    (0..5).for_each(|_| world.read_turn(1));
    assert_eq!((closed(world), world.logged_records()), (300, records));
    assert_eq!(world.closing(scene.bystander.id()), None);
}

/// A user with hundreds of consumers loses its permissions. They end in several turns.
pub fn revoked_crowd(wire: Wire, _: &Expected) {
    // RocketMQ has requests in place of consumers.
    if wire.0 == Protocol::Rocketmq {
        return;
    }
    let mut scene = Scene::new(wire);
    let world = &mut scene.world;
    let crowd = Vec::from_iter((0..600).map(|number| {
        let mut client = log_in_as(world, wire, (SUBJECT, format!("c{number}").leak()), "/");
        client.consume(world, SUBJECT);
        client.id()
    }));
    let mut untold = crowd;
    world.use_sockets();
    world.change(TopologyChange::SetPermission(PermissionSpec::new(SUBJECT)));
    let mut turns = 0;
    while !untold.is_empty() {
        world.sync();
        world.read_turn(1);
        let before = untold.len();
        untold.retain(|session| world.take(*session).is_empty());
        assert!(
            before - untold.len() <= 300,
            "{before} became {}",
            untold.len()
        );
        turns += 1;
        assert!(turns < 20, "{} consumers go on", untold.len());
    }
}
