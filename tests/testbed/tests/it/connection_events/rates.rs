//! A virtual host or a user has a limit of publishes per second.

use broker::topology::{NamespaceSpec, PublishRate, TopologyChange, UserSpec};
use gateway::frontend::{Protocol, StompDialect};
use testbed::harness::GatewayHarness;

use super::clients::{Client, log_in, log_in_as};
use super::expected::Expected;
use super::scene::{self, BYSTANDER, SUBJECT, Scene, Wire, without_noise};

const NONE: PublishRate = PublishRate {
    messages: None,
    bytes: None,
};

fn messages(max: u64) -> PublishRate {
    PublishRate {
        messages: Some(max),
        bytes: None,
    }
}

fn limit_vhost(world: &mut GatewayHarness, publish_rate: PublishRate) {
    world.change(TopologyChange::SetNamespace(NamespaceSpec {
        publish_rate,
        ..NamespaceSpec::new("/")
    }));
    world.advance_time(1);
}

fn limit_user(world: &mut GatewayHarness, publish_rate: PublishRate) {
    world.change(TopologyChange::SetUser(UserSpec {
        publish_rate,
        ..UserSpec::created(SUBJECT)
    }));
    world.advance_time(1);
}

fn published(world: &mut GatewayHarness, client: &dyn Client) -> u64 {
    let report = world.connection_report(client.id());
    report.expect("it stays open").counters.published
}

/// Three connections offer three times the rate.
pub fn shared_rate(wire: Wire, _: &Expected) {
    let Scene { mut world, .. } = Scene::new(wire);
    let mut clients = ["a", "b", "c"].map(|id| log_in_as(&mut world, wire, (SUBJECT, id), "/"));
    limit_vhost(&mut world, messages(10));
    let mut refused = 0;
    for _ in 0..100 {
        for client in &mut clients {
            refused += client.listen(&mut world).matches("flow control").count() as u64;
            client.begin_produce(&mut world, BYSTANDER, "x");
        }
        world.advance_time(100);
    }
    let counts = |world: &mut _, all: &[Box<dyn Client>]| {
        Vec::from_iter(all.iter().map(|it| published(world, &**it)))
    };
    let shares = counts(&mut world, &clients);
    assert!(shares.iter().all(|it| (32..=35).contains(it)), "{shares:?}");
    let met = world.topology().limits_met().report();
    assert_eq!(met[0].limit.name, "messages per second of a virtual host");

    limit_vhost(&mut world, NONE);
    for client in &mut clients {
        refused += client.listen(&mut world).matches("flow control").count() as u64;
    }
    let total: u64 = counts(&mut world, &clients).iter().sum();
    assert_eq!(total + refused, 300);
    assert_eq!(refused > 0, wire.0 == Protocol::Rocketmq);
}

/// A message with the bytes of five seconds passes, and the next one waits for them. Other users do not.
pub fn bytes_of_a_user(wire: Wire, _: &Expected) {
    let mut scene = Scene::new(wire);
    let bytes = Some(1_000);
    limit_user(&mut scene.world, PublishRate { bytes, ..NONE });
    let send = |scene: &mut Scene, wait_ms, body: &str| {
        scene.world.advance_time(wait_ms);
        (scene.subject).begin_produce(&mut scene.world, SUBJECT, body);
        published(&mut scene.world, &*scene.subject)
    };
    assert_eq!(send(&mut scene, 0, &"x".repeat(5_000)), 2);
    scene.assert_bystander_untouched();
    assert_eq!(send(&mut scene, 4_800, "next"), 2);
    scene.world.advance_time(800);
    assert_eq!(published(&mut scene.world, &*scene.subject), 3);
}

/// The connection outlasts its heartbeats and gets deliveries, and the limit outlasts a restart.
pub fn stopped(wire: Wire, row: &Expected) {
    let mut scene = Scene::new(wire);
    limit_user(&mut scene.world, messages(0));
    let Scene {
        world,
        subject,
        bystander,
        ..
    } = &mut scene;
    subject.begin_produce(world, BYSTANDER, "late");
    bystander.produce(world, SUBJECT, "news");
    assert!(subject.poll(world).contains("news"));
    let mut seen = String::new();
    for _ in 0..row.silence_s {
        world.advance_time(2_000);
        seen += &(subject.listen(world) + "; ");
        subject.keep_alive(world);
        assert_eq!(without_noise(&bystander.keep_alive(world)), "");
    }
    assert_eq!(world.closing(subject.id()), None);
    assert_eq!(seen.contains("pingresp"), wire.0 == Protocol::Mqtt);
    let is_refused = wire.0 == Protocol::Rocketmq;
    assert_eq!(seen.contains("flow control"), is_refused, "{seen}");
    assert!(!bystander.poll(world).contains("late"));
    limit_user(world, messages(1));
    assert_eq!(bystander.poll(world).contains("late"), !is_refused);
    world.crash(scene::frontends());
    assert!(world.topology().has_publish_rates());
}

/// An AMQP message of one byte for the key `k`, which has no route.
fn amqp_publish() -> Vec<u8> {
    let payloads: [&[u8]; 3] = [
        &[0, 60, 0, 40, 0, 0, 0, 1, b'k', 0],
        &[0, 60, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0],
        b"x",
    ];
    let frames = (1..).zip(payloads).map(|(kind, payload)| {
        [
            &[kind, 0, 1, 0, 0, 0, payload.len() as u8],
            payload,
            &[0xce],
        ]
        .concat()
    });
    frames.flatten().collect()
}

const AMQP: Wire = (Protocol::Amqp, StompDialect::Rabbitmq);

/// With workers, the connections are on two of them. The user's limit is the higher one.
#[test]
fn floods_get_the_rate_in_equal_shares() {
    let cases = [(10, 1), (10, 50), (1_000, 1), (1_000, 50), (10_000, 50)];
    for (number, (rate, count)) in cases.into_iter().enumerate() {
        let mut world = Scene::new(AMQP).world;
        if number % 2 == 0 || count > 1 {
            world.use_workers();
        }
        let clients = Vec::from_iter((0..count).map(|_| log_in(&mut world, AMQP, SUBJECT, "/")));
        limit_vhost(&mut world, messages(rate));
        limit_user(&mut world, messages(2 * rate));
        let share = rate * 10 / count;
        let flood = amqp_publish().repeat(2 * share as usize);
        clients.iter().for_each(|it| world.send(it.id(), &flood));
        world.advance_time(10_000);
        let shares = Vec::from_iter(clients.iter().map(|it| published(&mut world, &**it)));
        let total: u64 = shares.iter().sum();
        assert!(total.abs_diff(rate * 10) <= rate / 3, "{total} at {rate}");
        // The first one has had the full bucket.
        let is_fair = |it: &u64| it.abs_diff(share) <= share / 10 + 1;
        assert!(shares[1..].iter().all(is_fair), "{shares:?} at {rate}");
    }
}

#[test]
fn a_connection_for_each_message_gains_nothing_and_wastes_nothing() {
    let mut world = Scene::new(AMQP).world;
    limit_user(&mut world, messages(20));
    let start = world.now();
    for _ in 0..40 {
        let client = log_in(&mut world, AMQP, SUBJECT, "/");
        world.send(client.id(), &amqp_publish());
        while published(&mut world, &*client) == 0 {
            assert!(world.now().since(start) < 2_000);
            world.advance_time(10);
        }
        world.disconnect(client.id());
    }
    let elapsed_ms = world.now().since(start);
    assert!((1_850..=1_950).contains(&elapsed_ms), "{elapsed_ms}");
}

/// Returns how many of 30 messages are published. The socket ends in the turn of a grant.
fn publish_and_leave(world: &mut GatewayHarness, ms: u64, is_reset: bool) -> u64 {
    let before = world.counters(Protocol::Amqp).published;
    let client = log_in(world, AMQP, SUBJECT, "/");
    world.send(client.id(), &amqp_publish().repeat(30));
    world.end_socket(client.id(), ms, is_reset);
    world.counters(Protocol::Amqp).published - before
}

#[test]
fn the_last_messages_are_stored_but_resets_do_not_multiply_the_rate() {
    let mut world = Scene::new(AMQP).world;
    limit_user(&mut world, messages(10));
    assert_eq!(publish_and_leave(&mut world, 100, false), 30);
    assert_eq!(publish_and_leave(&mut world, 100, true), 30);
    assert_eq!(publish_and_leave(&mut world, 100, true), 0);
    world.advance_time(3_000);
    assert_eq!(publish_and_leave(&mut world, 100, true), 30);
}

#[test]
fn a_stopped_rocketmq_user_cannot_send_to_a_retry_topic() {
    let mut scene = Scene::new((Protocol::Rocketmq, StompDialect::Activemq));
    limit_user(&mut scene.world, messages(0));
    let topic = format!("%RETRY%{SUBJECT}");
    scene.subject.begin_produce(&mut scene.world, &topic, "x");
    scene.world.advance_time(1_000);
    assert!(scene.seen().contains("flow control"));
}

#[test]
fn a_repeating_job_keeps_to_the_rate() {
    let Scene {
        mut world, subject, ..
    } = Scene::new((Protocol::Stomp, StompDialect::Activemq));
    limit_vhost(&mut world, messages(10));
    let job =
        "SEND\ndestination:/queue/j\nAMQ_SCHEDULED_PERIOD:1\nAMQ_SCHEDULED_REPEAT:1000\n\nx\0";
    world.send(subject.id(), job.as_bytes());
    world.advance_time(10_000);
    let ready = world.queue_status("j").unwrap().ready;
    assert!((95..=105).contains(&ready), "{ready}");
    limit_vhost(&mut world, messages(0));
    world.advance_time(10_000);
    assert!(world.queue_status("j").unwrap().ready <= ready + 1);
}
