//! An outside backend that fails or hangs under clients that have logged in. No answer is not a refusal.

use amqp::Method;
use broker::id::SessionId;
use gateway::access::{AskedRight, BACKEND_SILENT, Grants, RightsDecision};
use gateway::guard::UNDECIDED;
use mqtt::MqttConnect;
use openwire::{ConnectionInfo, OpenwireCommand};

use testbed::amqp_client::{AmqpTestClient, PLAIN, bind, declare};
use testbed::harness::GatewayHarness;
use testbed::harness_backend::{BackendPace, HarnessBackend, TTL_MS};
use testbed::mqtt_client::{self, MqttPeer, clean};
use testbed::openwire_client::{OpenwireTestClient, queue, topic};
use testbed::stream_client::{self, StreamPeer};
use testbed::transcript::harness;

const GRACE_S: u64 = 300;
const TTL_S: u64 = TTL_MS / 1000;

/// Sends a message with a key, or nothing. Returns what the client has received meanwhile.
type Publisher = Box<dyn FnMut(&mut GatewayHarness, Option<&str>) -> String>;
type Decide = fn(&AskedRight) -> RightsDecision;

const ALLOWS: Decide = |_| RightsDecision::allow(TTL_MS).with_grace(GRACE_S * 1000);
const FAILS: Decide = |_| RightsDecision::FAILED;

/// A node, and a publisher whose messages reach the queue `q`.
struct Outage {
    world: GatewayHarness,
    session: SessionId,
    publisher: Publisher,
    received: String,
}

impl Outage {
    /// One for each protocol and way in which a backend answers. The first message has been sent.
    fn all() -> impl Iterator<Item = Outage> {
        let paces = [BackendPace::Late, BackendPace::AtOnce];
        let protocols = ["amqp", "mqtt", "openwire"].into_iter();
        protocols.flat_map(move |protocol| paces.map(|pace| Outage::new(protocol, pace)))
    }

    fn new(protocol: &str, pace: BackendPace) -> Outage {
        let mut world = match protocol {
            "mqtt" => mqtt_client::harness(),
            _ => harness(),
        };
        let mut owner = AmqpTestClient::open(&mut world);
        owner.call(&mut world, 1, &[declare("q"), bind("q", "amq.topic", "#")]);
        world.set_backend(Some(HarnessBackend::asked(pace)));
        world.backend().decide = ALLOWS;
        let (session, publisher) = publisher(protocol, &mut world);
        let mut outage = Outage {
            world,
            session,
            publisher,
            received: String::new(),
        };
        outage.publish("known");
        assert_eq!(outage.stored(), 1, "{protocol}");
        outage.world.backend().asked.take();
        outage
    }

    fn publish(&mut self, key: &str) {
        self.received += &(self.publisher)(&mut self.world, Some(key));
    }

    fn wait(&mut self, seconds: u64) {
        for _ in 0..seconds {
            self.world.advance_time(1000);
            self.received += &(self.publisher)(&mut self.world, None);
        }
    }

    fn publish_for(&mut self, seconds: u64) {
        for _ in 0..seconds / 5 {
            self.wait(5);
            self.publish("known");
        }
    }

    fn stored(&self) -> u64 {
        self.world.queue_status("q").unwrap().ready
    }

    fn is_refused(&self) -> bool {
        let received = self.received.to_lowercase();
        ["403", "not authorized", "0x87"]
            .iter()
            .any(|it| received.contains(it))
    }

    fn is_closed(&self) -> bool {
        self.received.contains(UNDECIDED) || self.world.closing(self.session).is_some()
    }
}

/// It may be silent for any time.
fn patient(world: &mut GatewayHarness, id: &str) -> OpenwireTestClient {
    let mut options = OpenwireTestClient::plain();
    options.max_inactivity_duration = 0;
    let mut client = OpenwireTestClient::negotiate(world, id, &options);
    let info = ConnectionInfo {
        user_name: Some("guest".into()),
        password: Some("guest".into()),
        ..client.connection_info()
    };
    assert_eq!(
        client.request(world, OpenwireCommand::ConnectionInfo(info)),
        ["Response 1"]
    );
    client.send_commands(world, [client.session_info(1)]);
    client
}

fn publisher(protocol: &str, world: &mut GatewayHarness) -> (SessionId, Publisher) {
    match protocol {
        "amqp" => {
            let mut client = AmqpTestClient::open(world);
            let session = client.session;
            let send = move |world: &mut GatewayHarness, key: Option<&str>| match key {
                Some(key) => client
                    .publish(world, "amq.topic", key, &PLAIN, b"")
                    .concat(),
                None => client.receive(world).concat(),
            };
            (session, Box::new(send))
        }
        "mqtt" => {
            let connect = MqttConnect {
                user: Some("guest"),
                password: Some(b"guest"),
                ..clean("c")
            };
            let mut client = MqttPeer::open(world, connect);
            let session = client.session;
            let send = move |world: &mut GatewayHarness, key: Option<&str>| match key {
                Some(key) => client.publish(world, key, "", 0),
                None => client.read(world),
            };
            (session, Box::new(send))
        }
        _ => {
            let mut client = patient(world, "a");
            let session = client.session;
            let send = move |world: &mut GatewayHarness, key: Option<&str>| match key {
                Some(key) => client.send(world, topic(key), "").concat(),
                None => client.receive(world).concat(),
            };
            (session, Box::new(send))
        }
    }
}

#[test]
fn a_publisher_keeps_its_permissions_for_their_grace_and_few_questions_are_repeated() {
    for mut outage in Outage::all() {
        outage.world.backend().decide = FAILS;
        let seconds = TTL_S + GRACE_S - 10;
        outage.publish_for(seconds);
        assert_eq!(outage.stored(), 1 + seconds / 5, "{}", outage.received);
        let asked = outage.world.backend().asked.take();
        let repeats = asked.iter().filter(|it| **it == asked[0]).count();
        assert!((2..25).contains(&repeats), "{repeats}");

        outage.wait(10);
        outage.publish("known");
        outage.wait(31);
        assert_eq!(outage.stored(), 1 + seconds / 5);
        assert!(
            outage.is_closed() && !outage.is_refused(),
            "{}",
            outage.received
        );
    }
}

#[test]
fn a_refusal_after_an_outage_ends_a_kept_permission() {
    for mut outage in Outage::all() {
        outage.world.backend().decide = FAILS;
        outage.publish_for(2 * TTL_S);
        outage.world.backend().decide = |_| RightsDecision::deny(TTL_MS);
        outage.wait(30);
        outage.publish("known");
        let stored = outage.stored();
        outage.publish("known");
        assert_eq!(outage.stored(), stored, "{}", outage.received);
    }
}

#[test]
fn a_backend_that_hangs_delays_a_kept_permission_once() {
    for mut outage in Outage::all() {
        outage.world.backend().pace = BackendPace::Never;
        outage.wait(TTL_S);
        outage.publish("known");
        assert_eq!(outage.stored(), 1);
        outage.wait(5);
        assert_eq!(outage.stored(), 2, "{}", outage.received);
        outage.publish_for(2 * TTL_S);
        assert_eq!(outage.stored(), 2 + 2 * TTL_S / 5, "{}", outage.received);
    }
}

#[test]
fn a_new_right_waits_for_the_end_of_a_short_outage() {
    for mut outage in Outage::all() {
        outage.world.backend().decide = FAILS;
        outage.publish("new");
        outage.wait(24);
        assert_eq!(outage.stored(), 1);
        let asked = outage.world.backend().asked.take();
        assert_eq!(asked.iter().filter(|it| **it == asked[0]).count(), 8);
        outage.world.backend().decide = ALLOWS;
        outage.wait(4);
        assert_eq!(outage.stored(), 2, "{}", outage.received);
        assert!(
            !outage.is_closed() && !outage.is_refused(),
            "{}",
            outage.received
        );
    }
}

#[test]
fn a_new_right_without_an_answer_closes_the_connection_and_is_no_refusal() {
    let lapses: Decide = |_| RightsDecision::LAPSED;
    for (decide, hangs, seconds) in [(FAILS, false, 31), (ALLOWS, true, 31), (lapses, false, 1)] {
        for mut outage in Outage::all() {
            outage.world.backend().decide = decide;
            if hangs {
                outage.world.backend().pace = BackendPace::Never;
            }
            outage.publish("new");
            outage.wait(seconds);
            assert_eq!(outage.stored(), 1);
            assert!(
                outage.is_closed() && !outage.is_refused(),
                "{}",
                outage.received
            );
        }
    }
}

#[test]
fn a_consumer_keeps_its_messages_during_an_outage() {
    let world = &mut harness();
    let mut sender = patient(world, "s");
    world.set_backend(Some(HarnessBackend::asked(BackendPace::Late)));
    let mut consumer = patient(world, "c");
    consumer.consume(world, 1, queue("q"), 100);
    world.backend().decide = FAILS;
    for _ in 0..20 {
        world.advance_time(5000);
        sender.send(world, queue("q"), "");
        let received = consumer.receive(world).concat();
        assert!(received.contains("Dispatch"), "{received}");
    }
}

/// A sender, and a client that watches new queues and consumes `*.a`. It has sent to the queue `own`.
fn watcher(world: &mut GatewayHarness) -> [OpenwireTestClient; 2] {
    world.permit_everything();
    let sender = patient(world, "s");
    world.set_backend(Some(HarnessBackend::asked(BackendPace::Late)));
    world.backend().decide = ALLOWS;
    let mut client = patient(world, "c");
    client.send(world, queue("own"), "");
    client.consume(world, 1, queue("*.a"), 100);
    client.consume(world, 2, topic("ActiveMQ.Advisory.Queue"), 100);
    [sender, client]
}

#[test]
fn advisories_and_new_queues_outlast_an_outage_and_hold_up_no_request() {
    for pace in [BackendPace::Late, BackendPace::AtOnce, BackendPace::Never] {
        let world = &mut harness();
        let [mut sender, mut client] = watcher(world);
        (world.backend().decide, world.backend().pace) = (FAILS, pace);
        for number in 0..20 {
            sender.send(world, queue(&format!("q{number}.a")), "");
        }
        client.send(world, queue("own"), "");
        assert_eq!(world.queue_status("own").unwrap().ready, 2, "{pace:?}");
        world.backend().asked.take();
        for _ in 0..600 {
            world.advance_time(1000);
        }
        assert_eq!(client.receive(world).concat(), "", "{pace:?}");
        // A question that hangs is repeated each 30 s.
        let repeats_max = if pace == BackendPace::Never { 140 } else { 35 };
        let repeats = world.backend().asked.take().len();
        assert!((1..=repeats_max).contains(&repeats), "{pace:?} {repeats}");

        world.backend().pace = BackendPace::Late;
        world.backend().decide = |right| match right {
            AskedRight::Queue { name, .. } if &**name == "q7.a" => RightsDecision::deny(TTL_MS),
            _ => RightsDecision::allow(TTL_MS),
        };
        world.advance_time(30_000);
        let received = client.receive(world);
        let dispatched = received.iter().filter(|it| it.starts_with("Dispatch"));
        // A message and an advisory for each permitted queue.
        assert_eq!(dispatched.count(), 2 * 19, "{pace:?} {received:?}");
        assert_eq!(world.closing(client.session), None);
    }
}

#[test]
fn a_watcher_whose_login_has_lapsed_is_closed() {
    let world = &mut harness();
    let [mut sender, client] = watcher(world);
    world.backend().decide = |_| RightsDecision::LAPSED;
    sender.send(world, queue("q.a"), "");
    world.advance_time(1);
    assert!(world.closing(client.session).is_some());
}

#[test]
fn a_login_without_an_answer_blames_no_password() {
    let failing = || {
        let mut backend = HarnessBackend::granting(Grants::everything());
        backend.fails_logins = true;
        Some(backend)
    };
    let world = &mut harness();
    world.set_backend(failing());
    let mut client = OpenwireTestClient::negotiate(world, "a", &OpenwireTestClient::plain());
    let info = ConnectionInfo {
        user_name: Some("guest".into()),
        password: Some("guest".into()),
        ..client.connection_info()
    };
    let answer = client.request(world, OpenwireCommand::ConnectionInfo(info));
    let answer = answer.concat();
    assert!(
        answer.contains(BACKEND_SILENT) && !answer.contains("Security"),
        "{answer}"
    );

    let world = &mut GatewayHarness::new(vec![stream_client::frontend(Default::default())]);
    world.set_backend(failing());
    let answer = StreamPeer::dial(world).say(world, "login guest guest");
    assert!(answer.contains("sasl-authenticate 0x0f"), "{answer}");
}

#[test]
fn a_new_token_without_an_answer_is_not_refused() {
    let world = &mut harness();
    let mut backend = HarnessBackend::granting(Grants::everything());
    backend.expires = Some(world.now().plus(TTL_MS));
    world.set_backend(Some(backend));
    let mut client = AmqpTestClient::open(world);
    world.backend().fails_logins = true;
    let renewal = Method::ConnectionUpdateSecret {
        new_secret: b"guest",
        reason: "",
    };
    let answer = client.call(world, 0, &[renewal]).concat();
    assert!(
        answer.contains("connection.close 320") && answer.contains(BACKEND_SILENT),
        "{answer}"
    );
}
